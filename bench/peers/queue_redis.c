/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Redis streams by hiredis: XADD, XREADGROUP, XACK. One pipeline has the new puts, the
 * acknowledgements of messages that were read ahead, and the next read. So a busy queue costs one
 * round trip, and one XTRIM, for each batch. With three servers, one WAIT for a replica ends the
 * pipeline, so that no message is used before it has two copies, as with ours. On disk, each of
 * them syncs its log before it answers.
 *
 * Over several streams, the puts go to each in turn, a read covers all, and a batch trims one.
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
	const struct trial_system *system;
	unsigned flags;
	unsigned stream_count;
	redisContext *link;
	unsigned posted; /* in the pipeline */
	unsigned taken;  /* read, and not acknowledged */
	struct {
		char id[ID_BYTES];
		unsigned stream;
	} entries[TRIAL_WINDOW_MAX]; /* the taken ones */
	uint64_t bytes;
	unsigned kept; /* entries of a stream, after a trim */
	uint8_t *payload;
	char script[ID_BYTES]; /* its hash */
	unsigned next_state, next_put, next_trim;
};

#define DEFAULTS (PETAL_REDIS_DURABLE | PETAL_REDIS_TLS)
#define SERVERS(name, its_flags, streams) \
	{ .system = &queue_##name,        \
	  .flags = (its_flags),           \
	  .stream_count = (streams) }

static struct redis all[] = {
	SERVERS(redis_three, 0, 1),
	SERVERS(valkey_three, 0, 1),
	SERVERS(redis_three_disks, DEFAULTS, 1),
	SERVERS(valkey_three_disks, DEFAULTS, 1),
	SERVERS(redis_tls, PETAL_REDIS_TLS, 1),
	SERVERS(valkey_tls, PETAL_REDIS_TLS, 1),
	SERVERS(redis_several, 0, QUEUE_SEVERAL),
	SERVERS(valkey_several, 0, QUEUE_SEVERAL),
	SERVERS(redis_spread, 0, QUEUE_SPREAD),
	SERVERS(valkey_spread, 0, QUEUE_SPREAD),
	SERVERS(redis_turns, 0, 1),
	SERVERS(redis_disk, PETAL_REDIS_DURABLE, 1),
	SERVERS(redis, 0, 1),
};

static char streams[QUEUE_SPREAD][4]; /* their names are their numbers */

static struct redis *of(const struct trial_system *system)
{
	struct redis *redis = all;

	while (redis->system != system)
		redis++;
	return redis;
}

static int redis_open(struct trial_system *system, struct petal_nest *nest)
{
	struct redis *redis = of(system);
	unsigned count = system != &queue_redis ? PETAL_REDIS_NODES_MAX : 1;
	redisReply *reply;
	uint16_t port;
	int err;

	redis->payload = malloc(TRIAL_BYTES_MAX);
	err = redis->payload ? petal_redis_start(system, nest, count,
						 redis->flags, &port)
			     : -ENOMEM;
	if (err == 0)
		err = petal_redis_open(port, redis->flags, &redis->link);
	if (err < 0)
		return err;
	redisAppendCommand(redis->link, "SCRIPT LOAD %s", SCRIPT);
	err = petal_redis_reply(redis->link, REDIS_REPLY_STRING, &reply);
	if (err < 0)
		return err;
	snprintf(redis->script, sizeof(redis->script), "%s", reply->str);
	freeReplyObject(reply);
	for (uint8_t i = 0; err == 0 && i < redis->stream_count; i++) {
		snprintf(streams[i], sizeof(streams[i]), "%u", i);
		redisAppendCommand(redis->link, "XGROUP CREATE %s g $ MKSTREAM",
				   streams[i]);
		err = petal_redis_reply(redis->link, REDIS_REPLY_STATUS, NULL);
	}
	return err;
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
	const char *stream = streams[redis->next_put++ % redis->stream_count];
	const char *words[] = { "XADD", stream, "*", "m",
				(const char *)redis->payload };
	const size_t lengths[] = { 4, strlen(stream), 1, 1, redis->bytes };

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
static int take_entry(struct redis *redis, unsigned stream,
		      const redisReply *entry)
{
	const redisReply *id = part(entry, 0), *value = part(part(entry, 1), 1);

	if (!id || !id->str || !value || !value->str ||
	    value->len != redis->bytes || redis->taken == TRIAL_WINDOW_MAX)
		return -EPROTO;
	redis->entries[redis->taken].stream = stream;
	snprintf(redis->entries[redis->taken++].id, ID_BYTES, "%s", id->str);
	return petal_payload_check(value->str, redis->bytes,
				   petal_payload_sequence(value->str));
}

/* The reply is a list of [stream, entries]. */
static int take_entries(struct redis *redis, unsigned count)
{
	const unsigned end = redis->taken + count;
	redisReply *reply;
	int err = petal_redis_reply(redis->link, REDIS_REPLY_ARRAY, &reply);

	if (err < 0)
		return err;
	for (size_t s = 0; s < reply->elements; s++) {
		const redisReply *name = part(part(reply, s), 0), *entry;

		for (size_t i = 0;
		     err == 0 && (entry = part(part(part(reply, s), 1), i));
		     i++)
			err = take_entry(redis,
					 (unsigned)strtoul(name->str, NULL, 10),
					 entry);
	}
	freeReplyObject(reply);
	return err == 0 && redis->taken != end ? -EPROTO : err;
}

static void append_read(struct redis *redis)
{
	const char *words[5 + 2 * QUEUE_SPREAD] = { "XREADGROUP", "GROUP", "g",
						    "c", "STREAMS" };

	for (unsigned i = 0; i < redis->stream_count; i++) {
		words[5 + i] = streams[i];
		words[5 + redis->stream_count + i] = ">";
	}
	redisAppendCommandArgv(redis->link, 5 + 2 * (int)redis->stream_count,
			       words, NULL);
}

static void append_turn(struct redis *redis, const char *id)
{
	char key[16];
	const char *words[] = { "EVALSHA",  redis->script, "2",
				streams[0], key,           id };

	snprintf(key, sizeof(key), "cell/%u", redis->next_state++ % STATES);
	redisAppendCommandArgv(redis->link, 6, words, NULL);
}

/* Returns the number of commands: one for each run of entries of a stream, or for each turn. */
static unsigned append_acks(struct redis *redis, unsigned count)
{
	const char *words[3 + TRIAL_WINDOW_MAX] = { "XACK", NULL, "g" };
	unsigned commands = 0;

	for (unsigned i = 0; i < count; commands++) {
		const unsigned stream = redis->entries[i].stream;
		int length = 3;

		if (redis->system == &queue_redis_turns) {
			append_turn(redis, redis->entries[i++].id);
			continue;
		}
		words[1] = streams[stream];
		while (i < count && redis->entries[i].stream == stream)
			words[length++] = redis->entries[i++].id;
		redisAppendCommandArgv(redis->link, length, words, NULL);
	}
	redis->taken -= count;
	memmove(redis->entries, redis->entries + count,
		redis->taken * sizeof(*redis->entries));
	return commands;
}

/* Reads @replies numbers, which must add up to @least or more. */
static int expect_count(struct redis *redis, unsigned replies, unsigned least)
{
	unsigned sum = 0;

	while (replies-- > 0) {
		int count = petal_redis_count(redis->link);

		if (count < 0)
			return count;
		sum += (unsigned)count;
	}
	return sum < least ? -EPROTO : 0;
}

/* One round trip: the posted puts, @acks acknowledgements, and a read of what was put. */
static int exchange(struct redis *redis, unsigned acks)
{
	bool waits = redis->system != &queue_redis;
	unsigned puts = redis->posted, commands = append_acks(redis, acks);
	int err = 0;

	redis->posted = 0;
	if (acks > 0)
		redisAppendCommand(
			redis->link, "XTRIM %s MAXLEN ~ %u",
			streams[redis->next_trim++ % redis->stream_count],
			redis->kept);
	if (puts > 0)
		append_read(redis);
	if (waits)
		redisAppendCommand(redis->link, "WAIT 1 0");
	for (unsigned i = 0; i < puts && err == 0; i++)
		err = petal_redis_reply(redis->link, REDIS_REPLY_STRING, NULL);
	if (err == 0)
		err = expect_count(redis, commands, acks);
	if (err == 0)
		err = expect_count(redis, acks > 0, 0);
	if (err == 0 && puts > 0)
		err = take_entries(redis, puts);
	return err == 0 ? expect_count(redis, waits, waits) : err;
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

	petal_redis_close(redis->link);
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

#define THREE(server, name, suffix, level, words)                            \
	struct trial_system queue_##server##_##name = {                      \
		.impl = #server "-" suffix,                                  \
		.package = #server "-server",                                \
		.levels = 1u << (level),                                     \
		.peer = true,                                                \
		.large = true,                                               \
		.remark = "hiredis; one pipeline of XADD, XACK, XREADGROUP " \
			  "and WAIT 1; three servers, " words,               \
		TRIAL_CALLS(redis),                                          \
	}
#define BOTH(...)                  \
	THREE(redis, __VA_ARGS__); \
	THREE(valkey, __VA_ARGS__)

BOTH(three, "r3", PETAL_LEVEL_MEM2, "no TLS");
BOTH(three_disks, "aof", PETAL_LEVEL_DISK2,
     "appendfsync always, TLS on all links");
BOTH(tls, "tls", QUEUE_WITH_TLS, "TLS on all links");
BOTH(several, "20", QUEUE_OVER_SEVERAL, "20 streams, no TLS");
BOTH(spread, "100", PETAL_LEVEL_MEM2, "100 streams, no TLS");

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
