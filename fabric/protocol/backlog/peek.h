/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_PEEK_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_PEEK_H

#include <stdlib.h>

#include "fabric/log/pack.h"

/**
 * DOC: peek - copies of a queue's open messages, in the order of their names, without leases
 *
 * A message moves between slots, the table aside, the log and packs, but keeps its name. So a
 * reader's position is just a name, and holds in any epoch. Each step looks at all these places at
 * one moment. If it lacks a part of a pack, its caller reads that part, and repeats the step.
 *
 * Always true: a step changes nothing in the queue, and leaves out no open message between the
 * position and its last copy.
 * Checked by the test spill, which lists dead letters.
 *
 * A step holds up the replicator, so it reads only a window of a sorted row. The primary remembers
 * where the last windows began and ended, and the next request of a listing goes on from there.
 *
 * The packs of later and behind shelves are not sorted by name. A step needs all their heads, and
 * each pack whose names overlap those that it copies.
 *
 * The functions do no I/O. Threads: the ring's replicator.
 */

struct petal_primary;

/* A head, or checked entries. */
struct petal_peek_part {
	struct petal_pack *pack;
	struct petal_pack_name name;
	uint32_t first,
		last; /* offsets of these entries in the file; 0: there are none */
};

/* Begin with the first two fields, and zeros. The caller owns the parts and their array. */
struct petal_peek {
	unsigned queue; /* from 0 on */
	uint64_t after;
	struct petal_pack_name wanted;
	uint32_t offset,
		length; /* of the wanted bytes: a head, a whole pack, or a window */
	struct petal_peek_part
		*parts; /* in the order in which they were wanted */
	uint32_t part_count;
};

enum petal_peek_result {
	PETAL_PEEK_END,
	PETAL_PEEK_COPIED,
	PETAL_PEEK_READ, /* the step needs the wanted part */
};

static inline void petal_peek_drop_parts(struct petal_peek *peek)
{
	while (peek->part_count > 0)
		petal_pack_close(peek->parts[--peek->part_count].pack);
}

/** petal_peek_close() - free a peek from malloc(), with its parts; @peek may be NULL */
static inline void petal_peek_close(struct petal_peek *peek)
{
	if (peek == NULL)
		return;
	petal_peek_drop_parts(peek);
	free(peek->parts);
	free(peek);
}

/**
 * petal_peek_step() - copy the first messages above the position
 * @ret_pack: for PETAL_PEEK_COPIED, a pack with the name 0 and with stamps, as of a history
 *
 * The library does not export it, so petald calls it as primary->peek().
 *
 * Return: enum petal_peek_result, or one of these:
 *
 *    -EAGAIN    the next messages are on their way, or damaged until the next epoch
 *    -ERANGE    the step would need too many packs that are not sorted by name
 *    -ENOMEM
 */
__attribute__((visibility("hidden"))) int
petal_peek_step(struct petal_peek *peek, struct petal_primary *primary,
		struct petal_pack **ret_pack);

#endif
