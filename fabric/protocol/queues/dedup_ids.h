/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_DEDUP_IDS_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_DEDUP_IDS_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/seen.h"

/**
 * DOC: dedup_ids - the newest message ids of a queue, and where their records are
 *
 *    log    ..done.. [a] [b] .. [c] .. [d] [e] ...     one id in each of these
 *                     ^          ^          ^
 *    marks            0          2          4          of each second id, here
 *
 * Only the log outlives a primary. So the log is kept from the oldest known id
 * on. The next primary reads the same ids from it, in the same order.
 *
 * The records may take a quarter of the ring, or a tenth in rings below 128 MiB.
 * Beyond that, the primary copies the ids alone to the end of the log, behind
 * the head of a record MEMO (fabric/log/delivery_state.h), and moves their marks:
 *
 *    | memo's head 24 | petal_known_copy 16 | run 8 | ids, 8 each | run 8 | ids ...
 *
 * Each id has the digest of its message (fabric/log/digest.h). While a ring has at most one id
 * for each 256 bytes, a copy ends with these digests. Without them, its ids stand for any content.
 *
 *    ... | petal_known_digests 8 | digests, 8 each |
 *
 * Ids are numbered in the order in which they were accepted. A copy says by how
 * many ids its first one lies back, so the next primary finds the same order.
 * The primary copies again when finished records take half as much as the ids.
 *
 * Always true: an id is known until the table is full of newer ones, or until it
 * has the table's age limit. This does not depend on whether the id comes again,
 * or whether its message is done. An id is forgotten early only if:
 * - the ids of all queues need more than an eighth of the ring;
 * - they keep a record of nearly the greatest length out of an empty ring; or
 * - a member's journal is full, and a copy would win nothing.
 * Checked by the invariant known.forgets_only_when_full, and by the test known_copy.
 *
 * Threads: the ring's replicator. Crash: the next primary reads the ids from
 * the log.
 *
 * A repetition does not prolong an id, because a producer could then keep it
 * for ever. A queue without known_ids refuses ids, so that no producer relies
 * on them in vain. Price: with as many ids as the ring allows, the copies take
 * twice the bytes of all other records.
 */

#define PETAL_KNOWN_MARKS 1024u
#define PETAL_KNOWN_ROUNDS 3u
#define PETAL_KNOWN_MAGIC UINT32_C(0x31736469) /* "ids1" */

struct petal_known_copy {
	uint32_t magic;
	uint32_t queue; /* from 1 on */
	/* The ids that the queue has accepted before this record, from the first copied one on. */
	uint32_t back;
	uint32_t words; /* of 8 bytes, which follow */
};

/* The head of some ids that were accepted at about the same time. */
struct petal_known_run {
	uint32_t count;
	uint32_t age_ms; /* at the time of the memo; 0 without an age limit */
};

#define PETAL_KNOWN_DIGESTS_MAGIC UINT32_C(0x31676964) /* "dig1" */

struct petal_known_digests {
	uint32_t magic;
	uint32_t count; /* one for each id of the copy */
};

static_assert(sizeof(struct petal_known_digests) == 8, "layout");
static_assert(sizeof(struct petal_known_copy) == 16, "layout");
static_assert(sizeof(struct petal_known_run) == 8, "layout");

/* The numbers of some ids; "to" is not among them. */
struct petal_known_range {
	uint64_t from, to;
};

struct petal_known {
	uint64_t dropped; /* ids that came again */
	/* Ids that were forgotten because the ring needed their room. */
	uint64_t early;
	uint64_t for_ns; /* the age limit; 0: none */
	uint64_t now_ns; /* the time that a new id gets */
	/* From this number on, the marks are in the order of the log. */
	uint64_t sorted;
	/* The stride with the lowest mark, + 1, while some are not sorted; 0: not known. */
	uint64_t lowest;
	uint32_t stride; /* ids per mark */
	bool has_undated;
	uint64_t keys[PETAL_KNOWN_ROUNDS][2]; /* secret: see dedup_ids.c */
	/* Positions of records, used in turn. */
	uint64_t marks[PETAL_KNOWN_MARKS + 1];
	struct petal_seen seen; /* its table follows this struct */
};

/**
 * petal_known_open_for() - make an empty table; unused places cost no memory
 * @count: the number of ids that it shall know, 1 to PETAL_SEEN_COUNT_MAX
 * @for_ns: the age limit; 0: none
 *
 * Return: the table, which free() releases; NULL: there is no memory for it.
 */
struct petal_known *petal_known_open_for(uint32_t count, uint64_t for_ns);

static inline struct petal_known *petal_known_open(uint32_t count)
{
	return petal_known_open_for(count, 0);
}

/**
 * petal_known_age() - forget the ids that have the age limit, and set the time of new ones
 * @now_ns: the ring's clock. Recalled ids with a later time get this one
 */
void petal_known_age(struct petal_known *known, uint64_t now_ns);

/**
 * petal_known_add() - note the id of a message that is put
 * @pos: position of its record, not before that of the last one
 *
 * Return: whether the id is new. If it is known, the call counts it as dropped.
 */
bool petal_known_add(struct petal_known *known, uint64_t id, uint64_t pos);

/** petal_known_set_digest() - give the newest id its digest, which is 0 until then */
void petal_known_set_digest(struct petal_known *known, uint64_t digest);

/** petal_known_digest() - find the digest of an id; NULL: the id is not known */
const uint64_t *petal_known_digest(const struct petal_known *known,
				   uint64_t id);

static inline bool petal_known_has(const struct petal_known *known, uint64_t id)
{
	return petal_known_digest(known, id) != nullptr;
}

/**
 * petal_known_recall() - note an id that an earlier primary accepted
 *
 * That primary did not know the id then. If this table knows it, the earlier
 * primary had forgotten it, and all ids before it. So this call forgets them,
 * too.
 */
void petal_known_recall(struct petal_known *known, uint64_t id, uint64_t pos);

/**
 * petal_known_trim() - forget ids whose records are too old
 * @least_pos: nothing before this position is kept for ids
 *
 * Return: the position of the record from which on the log has to be kept;
 * UINT64_MAX: no id is known.
 */
uint64_t petal_known_trim(struct petal_known *known, uint64_t least_pos);

/** petal_known_forget() - forget the oldest id early; there must be one */
void petal_known_forget(struct petal_known *known);

/** petal_known_clear() - forget all ids, before they are recalled */
void petal_known_clear(struct petal_known *known);

/** petal_known_recalled() - note that the recalled ids may lie in the log in any order */
void petal_known_recalled(struct petal_known *known);

/**
 * petal_known_oldest() - find the ids that need the oldest record, and some that follow
 * @most: ids; but the range has whole strides, and at least one. The table must not be empty
 */
struct petal_known_range petal_known_oldest(struct petal_known *known,
					    uint64_t most);

/**
 * petal_known_write() - write the runs and ids of a copy
 * @to: NULL: only count
 *
 * Return: the number of words.
 */
uint32_t petal_known_write(const struct petal_known *known,
			   struct petal_known_range range, uint64_t now_ns,
			   uint8_t *to);

/** petal_known_write_digests() - write a struct petal_known_digests, and the digests */
void petal_known_write_digests(const struct petal_known *known,
			       struct petal_known_range range, uint8_t *to);

/** petal_known_copied() - note that the log has these ids from @pos on */
void petal_known_copied(struct petal_known *known,
			struct petal_known_range range, uint64_t pos);

#endif
