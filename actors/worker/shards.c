/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests for a moving key wait in the new clerk's queue, where the death of a clerk loses none.
 */
#include "actors/shards.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "shm/mix.h"

#define LIST_MAGIC 0x68734c70u
#define DONE_MAGIC 0x68734470u

static_assert(sizeof(struct petal_shards) == 272, "layout");
static_assert(sizeof(struct petal_shards_done) == 16, "layout");

static bool has(const uint32_t *queues, uint32_t count, uint32_t queue)
{
	for (uint32_t i = 0; i < count; i++)
		if (queues[i] == queue)
			return true;
	return false;
}

static bool is_set(const uint32_t *queues, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (has(queues, i, queues[i]))
			return false;
	return true;
}

int petal_shards_init(struct petal_shards *shards,
		      const struct petal_shards *before, const uint32_t *queues,
		      uint32_t count)
{
	struct petal_shards made = {
		.magic = LIST_MAGIC,
		.epoch = 1,
		.count = count,
	};

	if (count == 0 || count > PETAL_SHARDS_MAX || !is_set(queues, count))
		return -EINVAL;
	memcpy(made.queues, queues, count * sizeof(*queues));
	if (before != NULL) {
		made.epoch = before->epoch + 1;
		made.before_count = before->count;
		memcpy(made.before, before->queues, sizeof(made.before));
	}
	*shards = made;
	return 0;
}

/* The 64-bit FNV-1a hash (Fowler, Noll and Vo). */
uint64_t petal_shards_key(const void *bytes, uint32_t length)
{
	const uint8_t *at = bytes;
	uint64_t key = UINT64_C(0xcbf29ce484222325);

	for (uint32_t i = 0; i < length; i++)
		key = (key ^ at[i]) * UINT64_C(0x100000001b3);
	return key;
}

/*
 * The result must not change, because programs of different versions have to
 * agree on it.
 */
static uint32_t heaviest(const uint32_t *queues, uint32_t count, uint64_t key)
{
	uint64_t mixed = petal_mix(key + PETAL_MIX_STEP);
	uint64_t highest = 0;
	uint32_t queue = 0;

	for (uint32_t i = 0; i < count; i++) {
		uint64_t weight =
			petal_mix(mixed ^ petal_mix(UINT64_C(1) + queues[i]));

		if (i > 0 && (weight < highest ||
			      (weight == highest && queues[i] < queue)))
			continue;
		highest = weight;
		queue = queues[i];
	}
	return queue;
}

uint32_t petal_shards_queue(const struct petal_shards *shards, uint64_t key)
{
	return heaviest(shards->queues, shards->count, key);
}

static uint32_t queue_before(const struct petal_shards *shards, uint64_t key)
{
	return heaviest(shards->before, shards->before_count, key);
}

/* ---- the part of a clerk ---- */

void petal_shard_init(struct petal_shard *shard, uint32_t queue)
{
	*shard = (struct petal_shard){ .queue = queue };
}

static bool is_in(const struct petal_shards *list, uint32_t queue)
{
	return has(list->queues, list->count, queue);
}

static bool was_in(const struct petal_shards *list, uint32_t queue)
{
	return has(list->before, list->before_count, queue);
}

/*
 * Whether keys may move from one queue to the other. Between two queues that
 * are in both lists, none does, because their weights stay the same.
 */
static bool inherits(const struct petal_shards *list, uint32_t heir,
		     uint32_t from)
{
	return heir != from && is_in(list, heir) && was_in(list, from) &&
	       (!was_in(list, heir) || !is_in(list, from));
}

static bool awaits(const struct petal_shard *shard, uint32_t queue)
{
	for (uint32_t i = 0; i < shard->list.before_count; i++)
		if (shard->list.before[i] == queue)
			return shard->awaited >> i & 1;
	return false;
}

enum petal_shard_place
petal_shard_place(const struct petal_shard *shard,
		  const struct petal_shard_waiting *waiting, uint64_t key,
		  uint32_t *ret_queue)
{
	const struct petal_shards *list = &shard->list;

	*ret_queue = list->epoch == 0 ? shard->queue
				      : petal_shards_queue(list, key);
	/*
	 * By a newer list the key may belong to this queue. Then a request that
	 * is passed on would come back.
	 */
	if (*ret_queue != shard->queue)
		return waiting->newest > list->epoch ? PETAL_SHARD_SOON
						     : PETAL_SHARD_ELSEWHERE;
	if (list->epoch == 0 ||
	    (shard->awaited != 0 && awaits(shard, queue_before(list, key))))
		return PETAL_SHARD_SOON;
	return PETAL_SHARD_HERE;
}

bool petal_shard_leaves(const struct petal_shard *shard, uint64_t key,
			uint32_t *ret_queue)
{
	*ret_queue = petal_shards_queue(&shard->list, key);
	return *ret_queue != shard->queue &&
	       queue_before(&shard->list, key) == shard->queue;
}

static bool read_list(const void *bytes, uint32_t length,
		      struct petal_shards *ret_list)
{
	if (length != sizeof(*ret_list))
		return false;
	memcpy(ret_list, bytes, sizeof(*ret_list));
	return ret_list->magic == LIST_MAGIC && ret_list->epoch != 0 &&
	       ret_list->count != 0 && ret_list->count <= PETAL_SHARDS_MAX &&
	       ret_list->before_count <= PETAL_SHARDS_MAX &&
	       is_set(ret_list->queues, ret_list->count) &&
	       is_set(ret_list->before, ret_list->before_count);
}

static bool read_done(const void *bytes, uint32_t length,
		      struct petal_shards_done *ret_done)
{
	if (length != sizeof(*ret_done))
		return false;
	memcpy(ret_done, bytes, sizeof(*ret_done));
	return ret_done->magic == DONE_MAGIC;
}

static enum petal_shard_news check_list(const struct petal_shard *shard,
					const struct petal_shards *list)
{
	uint32_t epoch = shard->list.epoch;

	if (list->epoch < epoch)
		return PETAL_SHARD_OLD;
	if (list->epoch == epoch)
		return shard->leaving ? PETAL_SHARD_LEAVE : PETAL_SHARD_OLD;
	/*
	 * A new clerk begins with a list whose predecessor did not have its
	 * queue.
	 */
	if (epoch == 0)
		return was_in(list, shard->queue) ? PETAL_SHARD_EARLY
						  : PETAL_SHARD_NEW;
	/*
	 * Only one move at a time, because keys that come in this one may leave
	 * in the next.
	 */
	return list->epoch == epoch + 1 && shard->awaited == 0 &&
			       !shard->leaving
		       ? PETAL_SHARD_NEW
		       : PETAL_SHARD_EARLY;
}

static enum petal_shard_news check_done(const struct petal_shard *shard,
					const struct petal_shards_done *done)
{
	if (done->epoch > shard->list.epoch)
		return PETAL_SHARD_EARLY;
	if (done->epoch < shard->list.epoch)
		return PETAL_SHARD_OLD;
	return (done->queue == shard->queue ? shard->leaving != 0
					    : awaits(shard, done->queue))
		       ? PETAL_SHARD_NEW
		       : PETAL_SHARD_OLD;
}

enum petal_shard_news petal_shard_check(const struct petal_shard *shard,
					struct petal_shard_waiting *waiting,
					const void *bytes, uint32_t length)
{
	struct petal_shards list;
	struct petal_shards_done done;

	if (read_list(bytes, length, &list)) {
		if (list.epoch > waiting->newest)
			waiting->newest = list.epoch;
		return check_list(shard, &list);
	}
	if (read_done(bytes, length, &done))
		return check_done(shard, &done);
	return PETAL_SHARD_FOREIGN;
}

static void apply_list(struct petal_shard *shard,
		       const struct petal_shards *list)
{
	shard->list = *list;
	for (uint32_t i = 0; i < list->before_count; i++)
		if (inherits(list, shard->queue, list->before[i]))
			shard->awaited |= 1u << i;
	for (uint32_t i = 0; i < list->count; i++)
		if (inherits(list, list->queues[i], shard->queue))
			shard->leaving = 1;
}

static void apply_done(struct petal_shard *shard, uint32_t queue)
{
	if (queue == shard->queue)
		shard->leaving = 0;
	for (uint32_t i = 0; i < shard->list.before_count; i++)
		if (shard->list.before[i] == queue)
			shard->awaited &= ~(1u << i);
}

void petal_shard_apply(struct petal_shard *shard, const void *bytes,
		       uint32_t length)
{
	struct petal_shards list;
	struct petal_shards_done done;

	if (read_list(bytes, length, &list)) {
		if (check_list(shard, &list) == PETAL_SHARD_NEW)
			apply_list(shard, &list);
	} else if (read_done(bytes, length, &done)) {
		if (check_done(shard, &done) == PETAL_SHARD_NEW)
			apply_done(shard, done.queue);
	}
}

int petal_shard_done(const struct petal_shard *shard,
		     struct petal_outputs *outputs,
		     struct petal_shards_done *ret_done)
{
	struct petal_shards_done done = {
		.magic = DONE_MAGIC,
		.epoch = shard->list.epoch,
		.queue = shard->queue,
	};
	int err = 0;

	for (uint32_t i = 0; err == 0 && i < shard->list.count; i++) {
		uint32_t heir = shard->list.queues[i];

		if (inherits(&shard->list, heir, shard->queue))
			err = petal_outputs_put(outputs, heir, &done,
						sizeof(done));
	}
	if (err == 0)
		*ret_done = done;
	return err;
}

int petal_shard_wait(struct petal_shard_waiting *waiting,
		     const struct petal_shard *shard,
		     const struct petal_message *message, uint32_t most)
{
	assert(most <= PETAL_SHARD_WAITING_MAX);
	if (waiting->epoch != shard->list.epoch ||
	    waiting->awaited != shard->awaited) {
		waiting->epoch = shard->list.epoch;
		waiting->awaited = shard->awaited;
		waiting->count = 0;
	}
	for (uint32_t i = 0; i < waiting->count; i++)
		if (waiting->ordinals[i] == message->ordinal)
			return 0;
	if (waiting->count >= most)
		return -ENOBUFS;
	waiting->ordinals[waiting->count++] = message->ordinal;
	return 0;
}
