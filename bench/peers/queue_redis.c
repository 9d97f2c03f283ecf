/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Redis streams by hiredis: XADD, XREADGROUP, XACK. One pipeline has the new puts, the
 * acknowledgements of messages that were read ahead, and the next read. So a busy queue costs one
 * round trip, and one XTRIM, for each batch. With three servers, one WAIT for a replica ends the
 * pipeline. On disk, each of them syncs its log before it answers.
 *
 * For turns, three servers keep all in memory, and a script takes the place of XACK. It
 * acknowledges one message and changes one state. So the handler runs inside Redis, which saves the
 * round trip in which a program would read the state.
 */
#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/port.h"
#include "bench/method/payload.h"
#include "bench/peers/redis.h"
#include "bench/queue.h"

#define ID_BYTES 48u
#define STATES 10000u
#define SCRIPT                                                                 \
	"if redis.call('XACK', KEYS[1], 'g', ARGV[1]) == 0 then return 0 end " \
	"local old = redis.call('GET', KEYS[2]) or string.rep('0', 100) "      \
	"redis.call('SET', KEYS[2], old:sub(2) .. ARGV[1]:sub(-1)) return 1"

struct redis {
	redisContext *link;
	unsigned posted;                      /* in the pipeline */
	unsigned taken;                       /* read, and not acknowledged */
	char ids[TRIAL_WINDOW_MAX][ID_BYTES]; /* of the taken messages */
	uint64_t bytes;
	unsigned kept; /* entries, after a trim */
	uint8_t *payload;
	char script[ID_BYTES]; /* its hash */
	unsigned next;         /* state */
};

static struct redis memory, disk, turns, three, valkey, three_disks,
	valkey_disks;

static struct redis *of(const struct trial_system *system)
{
	if (system == &queue_redis_turns)
		return &turns;
	if (system == &queue_redis_three)
		return &three;
	if (system == &queue_valkey_three)
		return &valkey;
	if (system == &queue_redis_three_disks)
		return &three_disks;
	if (system == &queue_valkey_three_disks)
		return &valkey_disks;
	return system == &queue_redis ? &memory : &disk;
}

static int redis_open(struct trial_system *system, struct petal_nest *nest)
{
	struct redis *redis = of(system);
	unsigned count = redis != &memory ? PETAL_REDIS_NODES_MAX : 1;
	bool is_durable = redis == &disk || redis == &three_disks ||
			  redis == &valkey_disks;
	redisReply *reply;
	uint16_t port;
	int err;

	redis->payload = malloc(TRIAL_BYTES_MAX);
	err = redis->payload ? petal_redis_start(system, nest, count,
						 is_durable, &port)
			     : -ENOMEM;
	if (err == 0)
		err = petal_redis_open(port, &redis->link);
	if (err < 0)
		return err;
	redisAppendCommand(redis->link, "SCRIPT LOAD %s", SCRIPT);
	err = petal_redis_reply(redis->link, REDIS_REPLY_STRING, &reply);
	if (err < 0)
		return err;
	snprintf(redis->script, sizeof(redis->script), "%s", reply->str);
	freeReplyObject(reply);
	redisAppendCommand(redis->link, "XGROUP CREATE q g $ MKSTREAM");
	return petal_redis_reply(redis->link, REDIS_REPLY_STATUS, NULL);
}

static int redis_begin(struct trial_system *system, const struct trial_leg *leg)
{
	of(system)->bytes = leg->bytes;
	/* A long stream of large entries would leave the caches. */
	of(system)->kept = leg->bytes == TRIAL_BYTES_MAX ? 2 * leg->window
							 : TRIAL_WINDOW_MAX;
	return 0;
}

static int redis_post(struct trial_system *system, uint64_t sequence)
{
	struct redis *redis = of(system);
	const char *words[] = { "XADD", "q", "*", "m",
				(const char *)redis->payload };
	const size_t lengths[] = { 4, 1, 1, 1, redis->bytes };

	petal_payload_fill(redis->payload, redis->bytes, sequence);
	redis->posted++;
	return redisAppendCommandArgv(redis->link, 5, words, lengths) ==
			       REDIS_OK
		       ? 0
		       : -ENOMEM;
}

/* Returns element @at of an array, or NULL. */
static const redisReply *part(const redisReply *reply, size_t at)
{
	return reply && reply->type == REDIS_REPLY_ARRAY && at < reply->elements
		       ? reply->element[at]
		       : NULL;
}

/* An entry is [id, [field, payload]]. */
static int take_entry(struct redis *redis, const redisReply *entry)
{
	const redisReply *id = part(entry, 0), *value = part(part(entry, 1), 1);

	if (!id || !id->str || !value || !value->str ||
	    value->len != redis->bytes || redis->taken == TRIAL_WINDOW_MAX)
		return -EPROTO;
	snprintf(redis->ids[redis->taken++], ID_BYTES, "%s", id->str);
	return petal_payload_check(value->str, redis->bytes,
				   petal_payload_sequence(value->str));
}

/* The reply is [[stream, entries]]. */
static int take_entries(struct redis *redis, unsigned count)
{
	redisReply *reply;
	int err = petal_redis_reply(redis->link, REDIS_REPLY_ARRAY, &reply);

	if (err < 0)
		return err;
	for (unsigned i = 0; i < count && err == 0; i++)
		err = take_entry(redis, part(part(part(reply, 0), 1), i));
	freeReplyObject(reply);
	return err;
}

static void append_turn(struct redis *redis, const char *id)
{
	char key[16];
	const char *words[] = { "EVALSHA", redis->script, "2", "q", key, id };

	snprintf(key, sizeof(key), "cell/%u", redis->next++ % STATES);
	redisAppendCommandArgv(redis->link, 6, words, NULL);
}

static void append_acks(struct redis *redis, unsigned count)
{
	const char *words[3 + TRIAL_WINDOW_MAX] = { "XACK", "q", "g" };

	for (unsigned i = 0; i < count; i++)
		words[3 + i] = redis->ids[i];
	for (unsigned i = 0; redis == &turns && i < count; i++)
		append_turn(redis, redis->ids[i]);
	if (redis != &turns)
		redisAppendCommandArgv(redis->link, 3 + (int)count, words,
				       NULL);
	redis->taken -= count;
	memmove(redis->ids, redis->ids + count,
		(size_t)redis->taken * ID_BYTES);
}

static int expect_count(struct redis *redis, unsigned least)
{
	int count = petal_redis_count(redis->link);

	return count < 0 ? count : count < (int)least ? -EPROTO : 0;
}

/* One round trip: the posted puts, @acks acknowledgements, and a read of what was put. */
static int exchange(struct redis *redis, unsigned acks)
{
	bool waits = redis != &memory && acks > 0;
	unsigned puts = redis->posted;
	int err = 0;

	redis->posted = 0;
	if (acks > 0) {
		append_acks(redis, acks);
		redisAppendCommand(redis->link, "XTRIM q MAXLEN ~ %u",
				   redis->kept);
	}
	if (puts > 0)
		redisAppendCommand(redis->link,
				   "XREADGROUP GROUP g c COUNT %u STREAMS q >",
				   puts);
	if (waits)
		redisAppendCommand(redis->link, "WAIT 1 0");
	for (unsigned i = 0; i < puts && err == 0; i++)
		err = petal_redis_reply(redis->link, REDIS_REPLY_STRING, NULL);
	for (unsigned i = 0; redis == &turns && i < acks && err == 0; i++)
		err = expect_count(redis, 1);
	if (err == 0 && acks > 0 && redis != &turns)
		err = expect_count(redis, acks);
	if (err == 0 && acks > 0)
		err = expect_count(redis, 0);
	if (err == 0 && puts > 0)
		err = take_entries(redis, puts);
	return err == 0 && waits ? expect_count(redis, 1) : err;
}

static int redis_await(struct trial_system *system, unsigned least)
{
	struct redis *redis = of(system);
	int err = redis->taken < least ? exchange(redis, 0) : 0;

	if (err == 0)
		err = exchange(redis, least);
	return err < 0 ? err : (int)least;
}

static void redis_close(struct trial_system *system)
{
	struct redis *redis = of(system);

	redisFree(redis->link);
	redis->link = NULL;
	free(redis->payload);
	redis->payload = NULL;
}

struct trial_system queue_redis = {
	.impl = "redis-stream",
	.package = "redis-server",
	.levels = 1u << QUEUE_MEMORY,
	.peer = true,
	.remark = "hiredis; one pipeline of XADD, XACK and XREADGROUP",
	TRIAL_CALLS(redis),
};

#define THREE(name, program)                                                 \
	{                                                                    \
		.impl = (name),                                              \
		.package = (program),                                        \
		.levels = 1u << PETAL_LEVEL_MEM2,                            \
		.peer = true,                                                \
		.large = true,                                               \
		.remark = "hiredis; one pipeline of XADD, XACK, XREADGROUP " \
			  "and WAIT 1; three servers, no TLS",               \
		TRIAL_CALLS(redis),                                          \
	}

struct trial_system queue_redis_three = THREE("redis-r3", "redis-server");
struct trial_system queue_valkey_three = THREE("valkey-r3", "valkey-server");

#define THREE_DISKS(name, program)                                             \
	{                                                                      \
		.impl = (name),                                                \
		.package = (program),                                          \
		.levels = 1u << PETAL_LEVEL_DISK2,                             \
		.peer = true,                                                  \
		.remark =                                                      \
			"hiredis; one pipeline of XADD, XACK, XREADGROUP "     \
			"and WAIT 1; appendfsync always on all three, no TLS", \
		TRIAL_CALLS(redis),                                            \
	}

struct trial_system queue_redis_three_disks =
	THREE_DISKS("redis-aof", "redis-server");
struct trial_system queue_valkey_three_disks =
	THREE_DISKS("valkey-aof", "valkey-server");

struct trial_system queue_redis_turns = {
	.impl = "redis-script",
	.package = "redis-server",
	.levels = 1u << PETAL_LEVEL_MEM2,
	.peer = true,
	.remark =
		"hiredis; one pipeline of XADD, a script with XACK, GET and SET for each "
		"message, XREADGROUP and WAIT 1; three servers",
	TRIAL_CALLS(redis),
};

struct trial_system queue_redis_disk = {
	.impl = "redis-stream-aof",
	.package = "redis-server",
	.levels = 1u << QUEUE_DISK,
	.peer = true,
	.remark = "hiredis; one pipeline of XADD, XACK, XREADGROUP and WAIT 1; "
		  "appendfsync always on all three",
	TRIAL_CALLS(redis),
};
