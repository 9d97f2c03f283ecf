/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_KNOWN_H
#define PETAL_FABRIC_PROTOCOL_KNOWN_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/seen.h"

/**
 * DOC: known - the newest message ids of a queue, and where their records are
 *
 *    log    ..done.. [a] [b] .. [c] .. [d] [e] ...     one id in each of these
 *                     ^          ^          ^
 *    marks            0          2          4          of each second id, here
 *
 * Only the log outlives a primary. So the log is kept from the oldest known id
 * on. The next primary reads the same ids from it, in the same order.
 *
 * Always true: an id is known until the table is full of newer ones, or until
 * its record is too old to be kept. This does not depend on whether the id
 * comes again, or whether its message is done.
 *
 * Threads: the ring's replicator. Crash: the next primary reads the ids from
 * the log.
 *
 * A repetition does not prolong an id, because a producer could then keep it
 * for ever. A queue without known_ids refuses ids, so that no producer relies
 * on them in vain. Price: the records take up to a quarter of the ring, or a
 * tenth in rings below 128 MiB. Ids that last for days would need a table on
 * disk.
 */

#define PETAL_KNOWN_MARKS 1024u
#define PETAL_KNOWN_ROUNDS 3u

struct petal_known {
	uint64_t dropped; /* ids that came again */
	/* Ids that were forgotten because the ring needed their room. */
	uint64_t early;
	uint32_t stride; /* ids per mark */
	uint32_t reserved;
	uint64_t keys[PETAL_KNOWN_ROUNDS][2]; /* secret: see known.c */
	/* Positions of records, used in turn. */
	uint64_t marks[PETAL_KNOWN_MARKS + 1];
	struct petal_seen seen; /* its table follows this struct */
};

/**
 * petal_known_open() - make an empty table
 * @count: the number of ids that it shall know, 1 to PETAL_SEEN_COUNT_MAX
 *
 * Return: the table, which free() releases; NULL: there is no memory for it.
 */
struct petal_known *petal_known_open(uint32_t count);

/**
 * petal_known_add() - note the id of a message that is put
 * @pos: position of its record, not before that of the last one
 *
 * Return: whether the id is new. If it is known, the call counts it as dropped.
 */
bool petal_known_add(struct petal_known *known, uint64_t id, uint64_t pos);

/**
 * petal_known_has() - whether an id is known
 */
bool petal_known_has(const struct petal_known *known, uint64_t id);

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

#endif
