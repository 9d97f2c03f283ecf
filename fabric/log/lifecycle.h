/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_LIFECYCLE_H
#define PETAL_FABRIC_LOG_LIFECYCLE_H

#include "fabric/protocol/primary/size.h"
#include "fabric/log/states.h"

/**
 * DOC: lifecycle - the limit of a queue's backlog, its removal, and the reuse of its number
 *
 *    queue --- new epoch ---> tombstone --- purge ---> vacant --- memo, new epoch ---> successor
 *
 * Records name a queue by its number, so a removed queue keeps its place in the ring, as a
 * tombstone. The registry decides the removal, and producers need no pause for it. Each primary
 * refuses messages for a tombstone, and purges its messages and its history.
 *
 * Before a successor gets the place, the primary notes the ring's last lsn for it. Ids, dead
 * letters and clients' numbers from up to that lsn belong to earlier queues. These lsns and the
 * limits are in a MEMO, which the primary repeats before the trim passes it:
 *
 *    | memo's head 24 | magic 4 | count 4 | since_lsn 8, limit_bytes 8: for each queue |
 *
 * After a split, the memo ends with a struct petal_shard_cut (shard.h).
 *
 * Always true: when a successor's epoch begins, two disks have this memo, and before it the end of
 * each message and pack of the earlier queues.
 * Checked by the test lifecycle.
 *
 * A backlog is all of a queue's unfinished messages, in memory and on disk. At its limit, the queue
 * and the queue that it follows get no new messages. Results of other queues wait, too, unless
 * their workers wait for each other in a cycle (backpressure.h). The primary counts a message when
 * it dispatches it, so the messages in flight may exceed the limit.
 *
 * A shard's outbox (outbox.h) counts for each queue that has had a send in this epoch, because
 * packs do not tell the bytes of each. The excess over that limit counts for the queues that feed
 * the outbox, where it would wait in a ring without shards. This stops only producers. If results
 * or parcels waited for an outbox, two shards could wait for each other.
 *
 * A purge leaves the states of a queue, which may rely on its delayed messages. So such a queue,
 * which has no limit, keeps the lsn of its last purge in that field, and takes report it.
 *
 * An encrypted queue accepts only sealed messages (fabric/ring/encrypted.h). The first producer of
 * such a message sets the queue's bit in the marks, and the primary copies it into the memo.
 *
 * Rejected: these settings in the registry, because backups would not have them.
 *
 * Threads: the ring's replicator writes, and any process reads the marks, or sets "encrypted".
 */

/* Older rings may have a real queue with the name of a tombstone, but none has this lease. */
#define PETAL_LIFECYCLE_TOMB_LEASE_NS (UINT64_C(3600000000000) - 1)
#define PETAL_LIFECYCLE_TOMB_SLOTS 256u
/* Added to the lsn of a purge, so that an older primary sees a limit that no backlog reaches. */
#define PETAL_LIFECYCLE_PURGED (UINT64_C(1) << 62)

struct petal_lifecycle_entry {
	uint64_t since_lsn;        /* 0: the place was never reused */
	uint64_t limit_bytes : 63; /* 0: none */
	uint64_t is_encrypted
		: 1; /* an older primary sees a limit that no backlog reaches */
};

static_assert(sizeof(struct petal_lifecycle_entry) == 16, "layout");

/* The primary's state. Each mask has a bit for each queue. */
struct petal_lifecycle {
	struct petal_lifecycle_entry at[PETAL_LOG_QUEUES_MAX];
	uint32_t removed; /* tombstones */
	uint32_t purging; /* those that are not vacant yet */
	uint32_t limited;
	uint32_t sent_to;   /* the final queues of the outbox's messages */
	uint32_t encrypted; /* as the marks have shown it */
	uint64_t look_ns;   /* the next look at the purges */
	uint64_t pos;       /* the last memo is not before it */
	uint64_t end_pos;   /* of that memo; 0: there is none */
	uint64_t changed_pos; /* end of the last one with a change; UINT64_MAX: one is due */
};

/* These marks lie before those of size.h. Older releases leave them 0. */
struct petal_lifecycle_marks {
	struct petal_u32 at_limit;  /* a bit for each queue */
	struct petal_u32 encrypted; /* the same; producers set bits, too */
	struct petal_u64 since_lsn[PETAL_LOG_QUEUES_MAX];
	struct petal_u64 origin, split_epoch; /* of struct petal_shard_cut */
	struct petal_u32
		by_sends; /* as at_limit, but with the outbox, and only for producers */
	/* The messages in each queue's history. */
	alignas(64) struct petal_u64 history[PETAL_LOG_QUEUES_MAX];
};

static_assert(sizeof(struct petal_lifecycle_marks) == 448, "layout");

static inline struct petal_lifecycle_marks *
petal_lifecycle_marks(const struct petal_log *log)
{
	return (struct petal_lifecycle_marks *)(void *)petal_size_marks(log) -
	       1;
}

/** petal_lifecycle_is_tombstone() - whether a queue without states has been removed */
static inline bool petal_lifecycle_is_tombstone(const char *name,
						uint64_t lease_ns)
{
	return lease_ns == PETAL_LIFECYCLE_TOMB_LEASE_NS &&
	       petal_states_is_unused(name);
}

/** petal_lifecycle_is_removed() - whether a queue of any kind has been removed */
static inline bool
petal_lifecycle_is_removed(const struct petal_queue_geometry *queue)
{
	return queue->has_state ? petal_states_is_unused(queue->name)
				: petal_lifecycle_is_tombstone(queue->name,
							       queue->lease_ns);
}

/** petal_lifecycle_blockers() - those of @queues and their groups that are at their limits */
static inline uint32_t petal_lifecycle_blockers(const struct petal_log *log,
						uint32_t queues)
{
	const struct petal_lifecycle_marks *marks = petal_lifecycle_marks(log);
	uint32_t at_limit = petal_load(&marks->at_limit, PETAL_RELAXED) |
			    petal_load(&marks->by_sends, PETAL_RELAXED);

	for (unsigned i = 0; at_limit != 0 && i < log->geometry.queue_count;
	     i++) {
		uint32_t follows = log->geometry.queues[i].follows;

		if (follows != 0)
			queues |= (queues >> (follows - 1) & 1) << i;
	}
	return at_limit & queues;
}

/** petal_lifecycle_news() - the queues that only the marks call encrypted, a bit for each */
static inline uint32_t petal_lifecycle_news(const struct petal_lifecycle *life,
					    const struct petal_log *log)
{
	return petal_load(&petal_lifecycle_marks(log)->encrypted,
			  PETAL_RELAXED) &
	       ((UINT32_C(1) << log->geometry.queue_count) - 1) &
	       ~life->encrypted & ~life->removed;
}

/**
 * petal_lifecycle_set() - change the entry of queue @i, from 0 on; the next step writes the memo
 *
 * Return: whether two disks have the entry. Until then, the caller asks again.
 */
static inline bool petal_lifecycle_set(struct petal_lifecycle *life,
				       const struct petal_log *log, unsigned i,
				       struct petal_lifecycle_entry entry)
{
	if (memcmp(&life->at[i], &entry, sizeof(entry)) != 0) {
		life->at[i] = entry;
		life->changed_pos = UINT64_MAX;
	}
	return petal_load(&log->marks->level_pos[PETAL_LEVEL_DISK2],
			  PETAL_RELAXED) >= life->changed_pos;
}

#endif
