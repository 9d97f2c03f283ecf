/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_SIZE_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_SIZE_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"

/**
 * DOC: size - how much memory a ring needs for its work
 *
 * A ring without a stated size has one of these sizes, and fabric/replica/admin/sizing.h changes
 * it:
 *
 *    least     256 KiB
 *    full       16 MiB
 *    longest    64 MiB   for a message that is too long for the full size
 *    most      256 MiB   for messages that cannot spill: see petal_shelves_are_clogged()
 *
 * Only its states make a ring larger than that.
 *
 * A ring below its full size is small. Its lease tables and id tables are cut to what its memory
 * can use, so the marks tell programs the numbers that the ring was created with.
 *
 * Always true: a small ring forgets no id that a full one would know. It takes no new messages
 * while its ids need a larger size, and the messages in flight cannot use up the rest of the table.
 * Checked by the case ids of tests/system/sizes.py.
 *
 * The functions do no I/O. Threads: the ring's replicator, except for the inline functions.
 */

#define PETAL_SIZE_LEAST_PART 64u
#define PETAL_SIZE_LONGEST_TIMES 4u
#define PETAL_SIZE_MOST_TIMES 16u
/* A small ring has a slot for so many bytes. Each message takes at least half of that. */
#define PETAL_SIZE_SLOT_BYTES 128u

/* The values of the mark cannot_grow. */
enum petal_size_limit {
	PETAL_SIZE_FREE,
	PETAL_SIZE_BUDGET, /* a member has used up its ring_memory */
	PETAL_SIZE_OTHER,  /* petald's log says why */
};

/* These marks lie in the page of the geometry, which older releases leave 0 there. */
#define PETAL_SIZE_MARKS_BACK 512u /* bytes before the log's other marks */

struct petal_size_marks {
	struct petal_u64 full_bytes;    /* 0: the ring has a stated size */
	struct petal_u64 longest_bytes; /* its size for the longest message */
	struct petal_u64
		wanted_bytes; /* a program's request, for a long message */
	struct petal_u32 cannot_grow; /* enum petal_size_limit */
	/* For each queue: its slots and known_ids at the full size. */
	struct petal_u32 full_slots[PETAL_LOG_QUEUES_MAX];
	struct petal_u32 full_ids[PETAL_LOG_QUEUES_MAX];
	/* A member of this sparse ring is above its ring_memory, so producers may have to wait. */
	struct petal_u32 is_short_of_pages;
};

static_assert(sizeof(struct petal_size_marks) <= PETAL_SIZE_MARKS_BACK,
	      "layout");

static inline struct petal_size_marks *
petal_size_marks(const struct petal_log *log)
{
	return (void *)((uint8_t *)log->marks - PETAL_SIZE_MARKS_BACK);
}

struct petal_primary;

struct petal_size {
	bool is_small;
	bool is_growing; /* the next epoch has more memory */
	bool yields; /* it is idle, and spills because other rings need its memory */
};

/* Sizes in bytes, each a power of two. */
struct petal_size_need {
	uint64_t ids;
	uint64_t backlog;
	uint64_t producers; /* for their sequence numbers: see dedup.h */
	uint64_t states;
	uint64_t message; /* that a program waits to put */
};

/** petal_size_need() - the least sizes at which the ring has no reason to grow */
struct petal_size_need petal_size_need(const struct petal_primary *primary);

/** petal_size_is_closed() - whether new messages wait until the ring has grown */
bool petal_size_is_closed(const struct petal_primary *primary);

/** petal_size_round() - the smallest size of a ring that is at least @bytes */
static inline uint64_t petal_size_round(uint64_t bytes)
{
	if (bytes <= PETAL_LOG_DATA_BYTES_MIN)
		return PETAL_LOG_DATA_BYTES_MIN;
	return bytes >= PETAL_LOG_DATA_BYTES_MAX
		       ? PETAL_LOG_DATA_BYTES_MAX
		       : UINT64_C(2) << (63 - __builtin_clzll(bytes - 1));
}

/** petal_size_full() - the size up to which the ring grows under load; 0: it has a stated size */
static inline uint64_t petal_size_full(const struct petal_log *log)
{
	return petal_load(&petal_size_marks(log)->full_bytes, PETAL_RELAXED);
}

/** petal_size_more() - by how many bytes a record may exceed the longest one of the present size */
static inline uint32_t petal_size_more(const struct petal_log *log)
{
	uint64_t bytes = petal_load(&petal_size_marks(log)->longest_bytes,
				    PETAL_RELAXED);

	if (bytes <= log->geometry.data_bytes ||
	    bytes > 4 * PETAL_LOG_RECORD_BYTES_MAX)
		return 0;
	/* The largest record includes its header. */
	if (bytes == 4 * PETAL_LOG_RECORD_BYTES_MAX)
		bytes -= 4 * PETAL_RECORD_HEADER_BYTES;
	return (uint32_t)((bytes - log->geometry.data_bytes) / 4);
}

/** petal_size_is_cut() - whether a small journal keeps the ring from its longest messages */
static inline bool petal_size_is_cut(const struct petal_log *log)
{
	uint64_t bytes = petal_load(&petal_size_marks(log)->longest_bytes,
				    PETAL_RELAXED);

	return bytes < PETAL_SIZE_LONGEST_TIMES * petal_size_full(log) &&
	       bytes < 4 * PETAL_LOG_RECORD_BYTES_MAX;
}

/**
 * petal_size_ask() - ask for a ring whose longest record has at least @more bytes more
 *
 * Return: whether the caller has to wake the primary.
 */
static inline bool petal_size_ask(struct petal_log *log, uint64_t more)
{
	uint64_t bytes = petal_size_round(log->geometry.data_bytes + 4 * more);

	if (petal_load(&petal_size_marks(log)->wanted_bytes, PETAL_RELAXED) >=
	    bytes)
		return false;
	petal_store(&petal_size_marks(log)->wanted_bytes, bytes, PETAL_RELAXED);
	return true;
}

/** petal_size_queue() - the settings with which a queue was created; @i counts from 0 */
static inline struct petal_queue_geometry
petal_size_queue(const struct petal_log *log, unsigned i)
{
	struct petal_queue_geometry queue = log->geometry.queues[i];

	if (petal_size_full(log) != 0) {
		queue.slot_count = petal_load(
			&petal_size_marks(log)->full_slots[i], PETAL_RELAXED);
		queue.known_ids = petal_load(
			&petal_size_marks(log)->full_ids[i], PETAL_RELAXED);
	}
	return queue;
}

#endif
