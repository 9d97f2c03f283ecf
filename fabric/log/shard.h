/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_SHARD_H
#define PETAL_FABRIC_LOG_SHARD_H

#include "fabric/log/hash_slots.h"
#include "fabric/log/states.h"

/**
 * DOC: shard - which messages and states belong to a shard
 *
 *    a message or state with a key    the lane of its key
 *    a timer                          the lane of the key with which its bytes begin
 *    a new message with only an id    the lane of its id; once stored, it has no lane
 *    any other message                the shard that got it
 *
 * The outbox and the answers of actors are exempt, so each shard has its own contents there.
 *
 * An opening refuses calls for foreign lanes, and the primary checks each record again. The foreign
 * contents that a split leaves behind are the business of queues/shard.c.
 *
 * A lease follows its message, and the child treats it as after a failover (lease_transfer.h). Its
 * holder knows the key's lane, and so resumes it and sends its heartbeats there
 * (fabric/client/core/held.h). The receipt still names the parent. That shard does not know where
 * the message went, so it answers PETAL_LANES_MOVED for any lease from before a split that it
 * lacks. The client then tries the next shards.
 *
 * The leases of the outbox and of actors end at the cut instead. Their holders have all effects in
 * records that need a mark or the lease, and one commit may span both shards. Nothing marks a queue
 * or a lease as that of actors, so this applies to each state queue of a ring with their answers.
 */

/* The range of one epoch. */
struct petal_shard {
	struct petal_lanes lanes;
	uint32_t outbox; /* its number; 0: the ring is no shard */
	uint32_t ranged; /* bit n: queue n has only the shard's own lanes */
	uint32_t moving; /* bit n: its leases follow their messages */
};

static inline struct petal_shard
petal_shard_of(const struct petal_log_geometry *geometry)
{
	struct petal_shard shard = { 0 };
	uint32_t answers = 0;

	shard.outbox = petal_lanes_of(geometry->queues, geometry->queue_count,
				      &shard.lanes);
	if (shard.outbox == 0)
		return shard;
	for (uint32_t n = 1; n <= geometry->queue_count; n++) {
		if (strcmp(geometry->queues[n - 1].name,
			   PETAL_STATES_ANSWERS) == 0)
			answers = n;
		else if (n != shard.outbox)
			shard.ranged |= UINT32_C(1) << n;
	}
	shard.moving = shard.ranged;
	if (answers != 0)
		shard.moving &= ~(petal_states_queues(geometry) << 1);
	return shard;
}

/** petal_shard_moves_leases() - whether leases of @queue, any number, follow their messages */
static inline bool petal_shard_moves_leases(const struct petal_shard *shard,
					    uint32_t queue)
{
	return queue <= PETAL_LOG_QUEUES_MAX &&
	       (shard->moving >> queue & 1) != 0;
}

/** petal_shard_is_ranged() - whether the range applies to @queue, which may be any number */
static inline bool petal_shard_is_ranged(const struct petal_shard *shard,
					 uint32_t queue)
{
	return queue <= PETAL_LOG_QUEUES_MAX &&
	       (shard->ranged >> queue & 1) != 0;
}

/** petal_shard_has_key() - whether a key of a queue belongs here. The key 0 belongs everywhere */
static inline bool petal_shard_has_key(const struct petal_shard *shard,
				       uint32_t queue, uint64_t key)
{
	return !petal_shard_is_ranged(shard, queue) || key == 0 ||
	       petal_lanes_have(shard->lanes, petal_lane(key));
}

/** petal_shard_key() - get the key that decides the lane of a stored message; 0: it has none */
static inline uint64_t petal_shard_key(const struct petal_log *log,
				       uint32_t queue, uint64_t key,
				       const void *bytes, uint32_t length)
{
	if (key == 0 && length >= sizeof(key) && petal_states_has(log, queue))
		memcpy(&key, bytes, sizeof(key));
	return key;
}

/* Both shards of a split keep this in their logs: see lifecycle.h. */
struct petal_shard_cut {
	uint64_t lsn; /* the messages without a lane up to this record are another shard's */
	uint64_t origin; /* the ring's id for stamps.h, so that messages keep their names */
	uint64_t epoch; /* packs of earlier epochs may have foreign messages; 0: no split yet */
};

static_assert(sizeof(struct petal_shard_cut) == 24, "layout");

/* The primary's state. */
struct petal_shard_past {
	struct petal_shard_cut cut;
	uint8_t held_end; /* the lanes from the range's end up to here are held */
	bool is_splitting; /* the registry's flag, which the caller keeps up to date */
	uint64_t held_states;
	uint64_t sweep_slot; /* of the index, where their removal goes on */
	uint32_t held[PETAL_LOG_QUEUES_MAX]; /* messages aside */
	uint64_t held_bytes[PETAL_LOG_QUEUES_MAX];
};

/** petal_shard_is_unborn() - whether this is a child that no client can reach yet */
static inline bool petal_shard_is_unborn(const struct petal_shard_past *past)
{
	return past->is_splitting && past->held_end == 0;
}

#endif
