/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_PRIVATE_H
#define PETAL_ACTORS_QUEUE_PRIVATE_H

#include <assert.h>
#include <stdalign.h>
#include <stddef.h>

#include "actors/queue.h"
#include "actors/queue/batch.h"
#include "actors/queue/lasting.h"
#include "actors/queue/rounds.h"
#include "actors/queue/tenancy.h"
#include "shm/atomic.h"

/**
 * DOC: queue_private - the bytes of a queue, and how its files read them
 *
 *    queue.c   messages, from put to collect
 *    fate.c    how far messages have come, for processes that wait for them
 *    marks.c   what only few messages have: an expiry, or leases that ended badly
 *    room.c    messages that wait make room for others
 *    lasting.c leases that go on in the next table
 *    tenancy.c ownership with a deadline
 */

#define NOBODY 0u /* owner of messages that are delayed or BEHIND */
#define HINT_ORDINAL_MASK ((UINT64_C(1) << 48) - 1)
#define OWNER_BITS 12
/* Flags in the owner of a queue: see takeover.h. */
#define OWNER_EVICTABLE 0x2000u
#define OWNER_EVICTED 0x4000u
#define OWNER_FLAGS (OWNER_EVICTABLE | OWNER_EVICTED)
#define GENERATION_SHIFT 16
/*
 * A bit in a slot's offset: the message has a trace. Offsets are smaller than
 * this.
 */
#define TRACED (UINT32_C(1) << 31)

struct petal_queue_slot {
	struct petal_u64 word;
	struct petal_u64 deadline; /* of the lease that its low bits name */

	/*
	 * Written by the keeper. A taker that has lost its lease may still read
	 * them.
	 */
	struct petal_u64 ordinal;
	struct petal_u64 lsn;
	struct petal_u64 pos;
	struct petal_u32 index;
	struct petal_u32 offset;
	struct petal_u32 length;
	/* Low bits of the generation before the first lease. */
	struct petal_u32 put_generation;
	/*
	 * Position of the record that settles the message; or the word of a
	 * lease whose taker has copied the bytes.
	 */
	struct petal_u64 settled_pos;
};
static_assert(sizeof(struct petal_queue_slot) == 64, "layout");

/*
 * The data that only few messages need. Each slot has one mark, which the
 * keeper writes.
 */
struct petal_queue_mark {
	struct petal_u64 lapse_ns; /* when the message expires; 0: never */
	/*
	 * Counts of ended leases: see enum end_shift. Leases that were given
	 * back at once do not count.
	 */
	struct petal_u64 ends;
	/*
	 * How the last of these leases ended, 16 bits each, the newest in the
	 * lowest bits.
	 */
	struct petal_u64 last;
	/*
	 * Written by takers: the reason for a delay, and above it the
	 * generation of the lease. It is never cleared, because the slot's next
	 * message has other generations.
	 */
	struct petal_u64 reason;
};
static_assert(sizeof(struct petal_queue_mark) == 32, "layout");

#define END_BITS 16u
#define REASON_BITS 14u
#define REASON_MAX ((1 << REASON_BITS) - 1)

static_assert(PETAL_ENDS_KEPT * END_BITS == 64, "one word");

/* Returns the newest end in the field "last" of a mark or a history. */
static inline struct petal_end end_of_word(uint64_t word)
{
	return (struct petal_end){
		.kind = word & 3,
		.reason = (int16_t)(-(int)(word >> 2 & REASON_MAX)),
	};
}

/* Places of the counts in ends, which have 16 bits each. */
enum end_shift {
	END_LATE = 0,
	END_DIED = 16,
	END_ALONE = 32,
	END_RETURNED = 48
};

struct petal_queue_shared {
	/* Geometry, written once. */
	uint64_t magic;
	uint32_t version;
	uint32_t id;
	uint32_t slot_count;
	uint32_t known_ids;
	uint64_t lease_ns;
	char name[PETAL_QUEUE_NAME_BYTES];

	/* Written by the keeper. */
	alignas(64) struct petal_u64 end;
	struct petal_u64 low;
	struct petal_u64 redelivered;
	struct petal_u64 expired;
	struct petal_u64 reclaimed;
	struct petal_u64 stale;   /* also written by late takers */
	struct petal_u64 carried; /* messages that were put again */
	struct petal_u32 lifted; /* messages settled to be put again; low bits */
	struct petal_u32 keyed;  /* 1: a message with a key was put */

	/* Written by takers, and by the keeper when a message comes back. */
	alignas(64) struct petal_u64 hint; /* version << 48 | ordinal */
	struct petal_u64 released;
	struct petal_u64 heartbeat_ns; /* of the owner: see takeover.h */
	struct petal_u64
		evicted[2]; /* a bit for each taker that has lost the queue */
	/* See rounds.h. The low bits of two ordinals: end << 32 | next. */
	struct petal_u64 retry_round;
	struct petal_u32 retry_rounds;

	alignas(64) struct petal_doorbell bell;

	alignas(64) struct petal_u32 owner; /* 0: any process may take */
	struct petal_u32 round;             /* see petal_queue_join_round() */
	struct petal_u64 due_ns; /* of messages delayed since the last expire */
	struct petal_u64 lapsed;
	struct petal_u32 marked;  /* 1: a message with a mark was put */
	struct petal_u32 lasting; /* 1: owners have the parts of lasting.h */
	struct petal_u64 tenant, term_ns, tenancy_ns; /* see tenancy.h */
	struct petal_u32 tied;     /* the taker with which the tenancy ends */
	struct petal_u32 orphaned; /* 1: petal_queue_orphan() was called */

	/*
	 * Written by the keeper so often that it has a cache line which takers
	 * do not need.
	 */
	alignas(64) struct petal_u64 settled;
	struct petal_u32 batched; /* 1: see batch.h; also written by takers */

	/*
	 * Written by the keeper once in each step. A process that looks often
	 * reads only this cache line.
	 */
	alignas(64) struct petal_u64 depth;
	struct petal_u64 outside_ready; /* messages without a slot */
	struct petal_u64 outside_delayed;
	struct petal_u64 outside_behind;

	alignas(64) struct petal_queue_slot slots[];
};
static_assert(offsetof(struct petal_queue_shared, end) == 64, "layout");
static_assert(offsetof(struct petal_queue_shared, hint) == 128, "layout");
static_assert(offsetof(struct petal_queue_shared, bell) == 192, "layout");
static_assert(offsetof(struct petal_queue_shared, owner) == 256, "layout");
static_assert(offsetof(struct petal_queue_shared, settled) == 320, "layout");
static_assert(offsetof(struct petal_queue_shared, depth) == 384, "layout");
static_assert(offsetof(struct petal_queue_shared, slots) == 448, "layout");

static inline uint64_t word_of(enum petal_queue_state state, uint32_t owner,
			       uint64_t generation)
{
	return (uint64_t)state | (uint64_t)owner << 4 |
	       generation << GENERATION_SHIFT;
}

static inline enum petal_queue_state state_of(uint64_t word)
{
	return (enum petal_queue_state)(word & 0xf);
}

static inline uint32_t owner_of(uint64_t word)
{
	return (uint32_t)(word >> 4) & ((1u << OWNER_BITS) - 1);
}

static inline uint64_t generation_of(uint64_t word)
{
	return word >> GENERATION_SHIFT;
}

/* A deadline has the low bits of its lease's generation in these bits. */
#define DEADLINE_MASK UINT64_C(0xff)

static inline bool deadline_is_of(uint64_t deadline, uint64_t word)
{
	return deadline != 0 &&
	       ((deadline ^ generation_of(word)) & DEADLINE_MASK) == 0;
}

static inline struct petal_queue_slot *slot_at(const struct petal_queue *queue,
					       uint64_t ordinal)
{
	return &queue->slots[ordinal & (queue->slot_count - 1)];
}

static inline struct petal_queue_mark *mark_at(const struct petal_queue *queue,
					       uint64_t ordinal)
{
	return &queue->marks[ordinal & (queue->slot_count - 1)];
}

/* If no message had a mark yet, the memory of the marks is not touched. */
static inline bool has_marks(const struct petal_queue *queue)
{
	return petal_load(&queue->shared->marked, PETAL_RELAXED) != 0;
}

static inline uint64_t lapse_of(const struct petal_queue *queue,
				uint64_t ordinal)
{
	return has_marks(queue) ? petal_load(&mark_at(queue, ordinal)->lapse_ns,
					     PETAL_RELAXED)
				: 0;
}

/*
 * Ordinal of the next message. A damaged value is limited to the size of the
 * table.
 */
static inline uint64_t end_of(const struct petal_queue *queue, uint64_t low)
{
	uint64_t end = petal_load(&queue->shared->end, PETAL_RELAXED);

	return end - low > queue->slot_count ? low + queue->slot_count : end;
}

/*
 * [REUSE] Acquire: if any of these values is newer than the lease, the word is,
 * too.
 */
static inline struct petal_queue_item
item_of(const struct petal_queue_slot *slot)
{
	uint32_t offset = petal_load(&slot->offset, PETAL_ACQUIRE(REUSE));

	return (struct petal_queue_item){
		.lsn = petal_load(&slot->lsn, PETAL_ACQUIRE(REUSE)),
		.pos = petal_load(&slot->pos, PETAL_ACQUIRE(REUSE)),
		.index = petal_load(&slot->index, PETAL_ACQUIRE(REUSE)),
		.offset = offset & ~TRACED,
		.length = petal_load(&slot->length, PETAL_ACQUIRE(REUSE)),
		.is_traced = (offset & TRACED) != 0,
	};
}

/* Whether a message that was put for later still waits for its first taker. */
static inline bool is_untouched(const struct petal_queue_slot *slot,
				uint64_t word)
{
	return state_of(word) == PETAL_QUEUE_LEASED &&
	       owner_of(word) == NOBODY &&
	       (uint32_t)generation_of(word) ==
		       petal_load(&slot->put_generation, PETAL_RELAXED);
}

/* Whether the rules of batch.h apply to a message. */
static inline bool is_batched(const struct petal_queue *queue, uint64_t ordinal)
{
	return petal_queue_key(queue, ordinal) != 0 &&
	       petal_load(&queue->shared->batched, PETAL_RELAXED) != 0;
}

static inline bool is_returning(uint64_t word, uint64_t deadline)
{
	return state_of(word) == PETAL_QUEUE_LEASED &&
	       owner_of(word) == NOBODY && deadline_is_of(deadline, word) &&
	       (deadline & ~DEADLINE_MASK) == DEADLINE_MASK + 1;
}

static inline bool allows_lasting(const struct petal_queue *queue)
{
	return petal_load(&queue->shared->lasting, PETAL_RELAXED) != 0;
}

static inline uint32_t taker_of(const struct petal_queue *queue, uint32_t owner)
{
	return owner > PETAL_QUEUE_TAKER && allows_lasting(queue)
		       ? owner & PETAL_QUEUE_TAKER
		       : owner;
}

static inline bool was_evicted(const struct petal_queue *queue, uint32_t owner)
{
	return owner <= PETAL_QUEUE_TAKER &&
	       (petal_load(&queue->shared->evicted[owner / 64],
			   PETAL_RELAXED) >>
			owner % 64 &
		1) != 0;
}

static inline void set_evicted(struct petal_queue *queue, uint32_t owner,
			       bool is_evicted)
{
	while (owner <= PETAL_QUEUE_TAKER) {
		struct petal_u64 *bits = &queue->shared->evicted[owner / 64];
		uint64_t seen = petal_load(bits, PETAL_RELAXED);
		uint64_t bit = UINT64_C(1) << owner % 64;

		if (((seen & bit) != 0) == is_evicted ||
		    petal_cas(bits, &seen, seen ^ bit, PETAL_RELAXED))
			return;
	}
}

static inline bool is_lasting(const struct petal_queue *queue, uint64_t word)
{
	return (owner_of(word) & PETAL_QUEUE_LASTING) != 0 &&
	       allows_lasting(queue);
}

static inline bool is_detached(const struct petal_queue *queue, uint64_t word)
{
	return (owner_of(word) & PETAL_QUEUE_DETACHED) != 0 &&
	       is_lasting(queue, word);
}

/* Whether the lease has come from an earlier table, so that no taker reads its message. */
static inline bool is_absent(const struct petal_queue *queue, uint64_t word)
{
	return (owner_of(word) & PETAL_QUEUE_TAKER) == PETAL_QUEUE_ABSENT &&
	       is_lasting(queue, word);
}

/* queue.c. Lets takers search from the oldest slot on. */
void queue_rewind(struct petal_queue *queue);

/* queue.c. Gives a lease this deadline, whether it has one or not. */
void queue_set_deadline(struct petal_queue *queue,
			const struct petal_queue_lease *lease,
			uint64_t deadline_ns);

/* marks.c. Sets the time from which on no taker gets the message. */
void queue_set_lapse(struct petal_queue *queue, uint64_t ordinal,
		     uint64_t lapse_ns);

/*
 * For the keeper: counts how a lease ended. No taker may be able to get the
 * message yet, because the next holder has to see the count.
 */
void queue_count_end(struct petal_queue *queue, uint64_t ordinal,
		     enum end_shift what);

/* The same, and adds it to the last ends that the next holder can read. */
void queue_note_end(struct petal_queue *queue, uint64_t ordinal,
		    enum petal_end_kind kind, int reason);

/*
 * For takers: notes why a lease is about to end. If it has ended, nothing
 * changes.
 */
void queue_set_reason(struct petal_queue *queue, uint64_t ordinal,
		      uint64_t generation, int reason);

/* The reason that was set for that lease; 0: none. */
int queue_reason(const struct petal_queue *queue, uint64_t ordinal,
		 uint64_t generation);

/*
 * Saves how the leases of a delayed message ended, and restores that in its
 * next slot.
 */
void queue_keep_history(struct petal_queue *queue, uint64_t ordinal,
			struct petal_queue_history *ret_history);
void queue_set_history(struct petal_queue *queue, uint64_t ordinal,
		       const struct petal_queue_history *history);

/*
 * Restores the history of a message that is still delayed. Its last end is
 * counted again when the delay is over, so only the reason of that end stays.
 */
void queue_set_delayed(struct petal_queue *queue, uint64_t ordinal,
		       uint64_t generation,
		       const struct petal_queue_history *history);

/* Clears a slot's mark, so that the next message does not get it. */
void queue_clear_mark(struct petal_queue *queue, uint64_t ordinal);

#endif
