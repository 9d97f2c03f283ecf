/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Redis by hiredis: a primary and two replicas; SET, and WAIT for one replica or both.
 * Without a file that is a record in two or three memories; with appendfsync
 * always on all three, on two or three disks: a replica answers after its
 * write. WAIT holds up its connection, so a window is two batches on two
 * connections, each of SETs and one WAIT.
 */
#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/method/payload.h"
#include "bench/replicate.h"
#include "bench/peers/redis.h"

#define LINKS 2u
/* Values are overwritten, so that the memory stays the same. */
#define KEYS 4096u

struct redis {
	redisContext *links[LINKS];
	unsigned pending[LINKS];
	unsigned put;   /* where the next record goes */
	unsigned taken; /* where the next answer comes from */
	struct trial_leg leg;
	unsigned batch;
	bool durable;
	uint8_t *payload;
};

static struct redis plain, durable = { .durable = true };

static struct redis *redis_of(const struct trial_system *system)
{
	return system == &replicate_redis ? &plain : &durable;
}

static int redis_open(struct trial_system *system, struct petal_nest *nest)
{
	struct redis *redis = redis_of(system);
	uint16_t port;
	int err;

	redis->payload = malloc(TRIAL_BYTES_MAX);
	err = redis->payload
		      ? petal_redis_start(
				system, nest, PETAL_REDIS_NODES_MAX,
				redis->durable ? PETAL_REDIS_DURABLE : 0, &port)
		      : -ENOMEM;
	for (unsigned i = 0; i < LINKS && err == 0; i++)
		err = petal_redis_open(port, 0, &redis->links[i]);
	return err;
}

static int redis_begin(struct trial_system *system, const struct trial_leg *leg)
{
	struct redis *redis = redis_of(system);

	redis->leg = *leg;
	redis->batch = leg->window > 1 ? leg->window / 2 : 1;
	return 0;
}

static int replicas(const struct redis *redis)
{
	return redis->leg.level == REPLICATE_MEM3 ||
			       redis->leg.level == REPLICATE_DISK3
		       ? 2
		       : 1;
}

static int end_batch(struct redis *redis)
{
	redisContext *link = redis->links[redis->put];
	int is_sent = 0;

	redisAppendCommand(link, "WAIT %d 0", replicas(redis));
	redis->put = (redis->put + 1) % LINKS;
	while (!is_sent)
		if (redisBufferWrite(link, &is_sent) != REDIS_OK)
			return -ENOTCONN;
	return 0;
}

static int redis_post(struct trial_system *system, uint64_t sequence)
{
	struct redis *redis = redis_of(system);
	uint16_t key = sequence % KEYS;
	const char *words[] = { "SET", (const char *)&key,
				(const char *)redis->payload };
	const size_t lengths[] = { 3, sizeof(key), redis->leg.bytes };

	petal_payload_fill(redis->payload, redis->leg.bytes, sequence);
	if (redisAppendCommandArgv(redis->links[redis->put], 3, words,
				   lengths) != REDIS_OK)
		return -ENOMEM;
	return ++redis->pending[redis->put] == redis->batch ? end_batch(redis)
							    : 0;
}

static int take_batch(struct redis *redis)
{
	redisContext *link = redis->links[redis->taken];
	unsigned count = redis->pending[redis->taken];
	int err = 0;

	for (unsigned i = 0; i < count && err == 0; i++)
		err = petal_redis_reply(link, REDIS_REPLY_STATUS, NULL);
	if (err == 0)
		err = petal_redis_count(link);
	if (err >= 0 && err < replicas(redis))
		err = -EBADMSG;
	redis->pending[redis->taken] = 0;
	redis->taken = (redis->taken + 1) % LINKS;
	return err < 0 ? err : (int)count;
}

static int redis_await(struct trial_system *system, unsigned least)
{
	struct redis *redis = redis_of(system);
	int done = 0;

	while (done < (int)least) {
		int got = take_batch(redis);

		if (got < 0)
			return got;
		done += got;
	}
	return done;
}

static void redis_close(struct trial_system *system)
{
	struct redis *redis = redis_of(system);

	for (unsigned i = 0; i < LINKS; i++) {
		petal_redis_close(redis->links[i]);
		redis->links[i] = NULL;
	}
	free(redis->payload);
	redis->payload = NULL;
}

struct trial_system replicate_redis = {
	.impl = "redis-wait",
	.package = "redis-server",
	.levels = 1u << REPLICATE_MEM2 | 1u << REPLICATE_MEM3,
	.peer = true,
	.remark = "hiredis; pipelines of SET and WAIT, nothing on disk",
	TRIAL_CALLS(redis),
};

struct trial_system replicate_redis_aof = {
	.impl = "redis-aof",
	.package = "redis-server",
	.levels = 1u << REPLICATE_DISK2 | 1u << REPLICATE_DISK3,
	.peer = true,
	.remark =
		"hiredis; pipelines of SET and WAIT, appendfsync always on all three",
	TRIAL_CALLS(redis),
};
