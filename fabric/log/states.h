/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_STATES_H
#define PETAL_FABRIC_LOG_STATES_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "fabric/log/log.h"
#include "shm/mix.h"

/**
 * DOC: states - the index from a key to its value in the log
 *
 * A queue with has_state keeps one value for each key. A value is a put of a TXN
 * (fabric/log/txn.h), so it takes effect together with that record's acknowledgements and
 * messages. The log is the whole truth, and this index only says where the newest value of each key
 * is:
 *
 *    | head 12 KiB | slots, 24 bytes each | data of the log |
 *
 * The index is a hash table with linear probing, in the ring's shared memory. So a consumer reads a
 * state without a request. Only the primary has an index, and each epoch builds its own.
 * queues/states.c copies old values to the end of the log, and deletes expired ones.
 *
 * The primary changes the index when it accepts a record, which a failover may still lose. So a
 * reader keeps its result until the log is visible up to the position that the read has returned.
 *
 * Budget: a value is charged its bytes in the log, but at least 128. That also bounds the load of
 * the table. The limits are parts of the ring's size:
 *
 *    a new key without an expiry       11/64, counting values without an expiry
 *    a longer value for such a key     13/64, likewise
 *    all values                        14/64; a record waits until others have expired
 *
 * Values that expire within ten seconds, such as answers, must always find room soon. So a ring
 * that cannot grow keeps the last part of the budget for them, and refuses others with -ENOBUFS.
 *
 * Long answers of durable actors must not take the room of their short ids. So in such a ring, they
 * may last longer than ten seconds only while they take at most half of what the other values leave
 * of 11/64. Otherwise they get -ENOBUFS. They do not count towards the room that ids always have.
 *
 * The ids of durable actors last for a day (actors/durable/claim.h). From 10/64 on, a ring that
 * cannot grow evicts the oldest of them, but none that is younger than five minutes.
 *
 * A large ring needs less room for its longest record, so each of its limits is 6/64 higher.
 *
 * Threads: the ring's replicator writes, and any process reads.
 *
 * Ordering:
 *    [SLOT]    the replicator marks a slot as busy, fences, stores its fields, and then its word
 *              (release) -> a reader loads the word (acquire) and the fields, fences, and loads the
 *              word again. An entry that moves is counted in "moves" before its old slot changes,
 *              so a reader that has missed it knows
 *    [CHANGE]  the replicator stores a value and its hash, then "changes" (release)
 *              -> a waiting reader loads "changes" (acquire), then the hashes and the slots
 *
 * Crash: a busy slot of a dead primary gives -EAGAIN, and the reader goes to the next epoch.
 */

#define PETAL_STATES_CHARGE_MIN 128u
#define PETAL_STATES_BRIEF_NS UINT64_C(10000000000)
/* A long answer is a longer value with an expiry, in this queue. */
#define PETAL_STATES_SHORT_BYTES 1024u
#define PETAL_STATES_ANSWERS "actor-answers"
#define PETAL_STATES_LARGE_BYTES (16 * PETAL_LOG_RECORD_BYTES_MAX)
#define PETAL_STATES_DRAIN_NS UINT64_C(1000000000)
#define PETAL_STATES_CHANGES 2048u
#define PETAL_STATES_HEAD_BYTES 12288u

struct petal_states_slot {
	struct petal_u64 word; /* position, expiry bit and queue; 0: empty */
	struct petal_u64 key;
	struct petal_u64 about; /* length, and the CRC above it */
};

struct petal_states_head {
	/* The ends of the last records that have written a value, and deleted one. */
	struct petal_u64 written_pos, deleted_pos;
	struct petal_u64 moves;
	struct petal_u64 changes;
	struct petal_u64 rotation; /* bytes: see petal_states_rotation() */

	/* The end of a record, up to which the log is visible. */
	alignas(64) struct petal_u64 visible_pos;
	struct petal_u32
		is_full; /* not 0: the budget has no room for a new key */
	struct petal_u32 is_crowded; /* not 0: see PETAL_STATE_ROOM */
	/* The end of the last record that was handed out early, stored before its slots. */
	struct petal_u64 early_pos;

	alignas(64) struct {
		struct petal_u64 count, bytes; /* of the values themselves */
	} queues[PETAL_LOG_QUEUES_MAX];

	/* The low bits of the hash of change n are at n % PETAL_STATES_CHANGES. */
	struct petal_u32 changed[PETAL_STATES_CHANGES];

	/*
	 * Until this time, only the client that deletes the queue takes from it. Otherwise workers
	 * that give their messages back could win them again and again.
	 */
	struct petal_u64 drain_ns[PETAL_LOG_QUEUES_MAX];

	/* The lsn of each queue's last purge; 0: none. See lifecycle.h. */
	struct petal_u64 purged_lsn[PETAL_LOG_QUEUES_MAX];
};

static_assert(sizeof(struct petal_states_slot) == 24, "layout");
static_assert(sizeof(struct petal_states_head) <= PETAL_STATES_HEAD_BYTES,
	      "layout");

/* The content of a slot. */
struct petal_state {
	uint64_t key;
	uint64_t pos; /* of the value's bytes */
	uint32_t length;
	uint32_t crc;
	uint32_t queue; /* from 1 on */
	bool expires;
};

/* One process's view of an index. */
struct petal_states {
	struct petal_states_head *head;
	struct petal_states_slot *slots;
	uint64_t slot_count;
	unsigned shift; /* from a hash to its home slot */
};

/** petal_states_queues() - a bit for each queue that keeps states */
static inline uint32_t
petal_states_queues(const struct petal_log_geometry *geometry)
{
	uint32_t queues = 0;

	for (unsigned i = 0;
	     i < geometry->queue_count && i < PETAL_LOG_QUEUES_MAX; i++)
		queues |= (uint32_t)(geometry->queues[i].has_state != 0) << i;
	return queues;
}

/** petal_states_has() - whether @queue, which may be any number, is one that keeps states */
static inline bool petal_states_has(const struct petal_log *log, uint32_t queue)
{
	return queue - 1 < log->geometry.queue_count &&
	       log->geometry.queues[queue - 1].has_state != 0;
}

/* A deleted queue has this name and its number, until another queue with states gets its place. */
#define PETAL_STATES_UNUSED "unused-queue-"

/** petal_states_is_unused() - whether a queue with states and this name has been deleted */
static inline bool petal_states_is_unused(const char *name)
{
	return name[0] == PETAL_STATES_UNUSED[0] &&
	       strncmp(name, PETAL_STATES_UNUSED,
		       strlen(PETAL_STATES_UNUSED)) == 0;
}

/** petal_states_count() - how many values a queue with states has; @i: its index */
static inline uint64_t petal_states_count(const struct petal_states *states,
					  unsigned i)
{
	return petal_load(&states->head->queues[i].count, PETAL_RELAXED);
}

static inline uint64_t petal_states_slots(uint64_t data_bytes)
{
	return data_bytes / (data_bytes < PETAL_STATES_LARGE_BYTES ? 512 : 256);
}

/** petal_states_bytes() - the size of the index, a multiple of 4 KiB */
static inline uint64_t petal_states_bytes(uint64_t data_bytes)
{
	uint64_t bytes = petal_states_slots(data_bytes) *
			 sizeof(struct petal_states_slot);

	return PETAL_STATES_HEAD_BYTES + ((bytes + 4095) & ~UINT64_C(4095));
}

/** petal_states_of() - the index of a log that has one */
static inline struct petal_states petal_states_of(const struct petal_log *log)
{
	uint8_t *at = log->data - petal_states_bytes(log->geometry.data_bytes);
	uint64_t count = petal_states_slots(log->geometry.data_bytes);

	return (struct petal_states){
		.head = (void *)at,
		.slots = (void *)(at + PETAL_STATES_HEAD_BYTES),
		.slot_count = count,
		.shift = 64u - (unsigned)__builtin_ctzll(count),
	};
}

/**
 * petal_states_rotation() - by how much each process has to rotate its mapping of the log's data
 *
 * petald sets it before it shares the log: see fabric/daemon/host/preallocation.h.
 */
static inline uint64_t petal_states_rotation(const struct petal_log *log)
{
	return petal_states_queues(&log->geometry) == 0
		       ? 0
		       : petal_load(&petal_states_of(log).head->rotation,
				    PETAL_RELAXED);
}

/* The keys of one queue have different hashes. A scan returns them in that order. */
static inline uint64_t petal_states_hash(uint32_t queue, uint64_t key)
{
	return petal_mix(key + queue * PETAL_MIX_STEP);
}

/** petal_states_bit() - the bit of a hash in the field wanted_keys of an owner */
static inline uint64_t petal_states_bit(uint64_t hash)
{
	return UINT64_C(1) << hash % 64;
}

static inline void petal_states_prefetch(const struct petal_states *states,
					 uint32_t queue, uint64_t key)
{
	const struct petal_states_slot *home =
		&states->slots[petal_states_hash(queue, key) >> states->shift];

	/* Most probes end within two lines. GCC drops a function that only prefetches. */
	__builtin_prefetch(home);
	__builtin_prefetch((const uint8_t *)home + 64);
	__asm__ volatile("");
}

/**
 * petal_states_find() - look a key up
 * @ret_slot: its slot; after -ENOENT, the slot that it would get
 *
 * Return: 0; -ENOENT; or -EAGAIN if the table has kept changing, or makes no sense.
 */
int petal_states_find(const struct petal_states *states, uint32_t queue,
		      uint64_t key, uint64_t *ret_slot,
		      struct petal_state *ret_state);

/** petal_states_at() - read a slot. Return: as petal_states_find() */
int petal_states_at(const struct petal_states *states, uint64_t slot,
		    struct petal_state *ret_state);

/**
 * petal_states_copy() - copy a value that petal_states_find() has found
 *
 * Return: 0; -ESTALE if the value has moved, so that the caller looks it up again; or
 * -PETAL_ECORRUPT if it is damaged.
 */
int petal_states_copy(const struct petal_log *log,
		      const struct petal_state *state, void *to);

/**
 * petal_states_scan() - list the next keys of a queue
 * @cursor: the least hash that is wanted. It is set for the next call; 0: there are no more keys
 * @ret_keys: room for @most keys
 *
 * One call looks at a bounded part of the table, so it may find nothing.
 *
 * Return: the number of keys, or -EAGAIN as above.
 */
int petal_states_scan(const struct petal_states *states, uint32_t queue,
		      uint64_t *cursor, unsigned most, uint64_t *ret_keys);

/** petal_states_set() - fill the slot that petal_states_find() has returned */
void petal_states_set(const struct petal_states *states, uint64_t slot,
		      const struct petal_state *state);

/**
 * petal_states_remove() - empty a slot, and close the gap
 * @notes: a word for each slot, which moves with an entry that expires
 *
 * Return: the least note that has moved, or UINT64_MAX.
 */
uint64_t petal_states_remove(const struct petal_states *states, uint64_t slot,
			     uint64_t *notes);

/** petal_states_announce() - tell waiting readers that the key of @hash has got a value */
void petal_states_announce(const struct petal_states *states, uint64_t hash);

/**
 * petal_states_fit() - whether a ring of @bytes has a slot for each value between two positions
 *
 * The next epoch replays these records, so replaced values count, too.
 */
bool petal_states_fit(const struct petal_log *log, uint64_t from_pos,
		      uint64_t end_pos, uint64_t bytes);

#endif
