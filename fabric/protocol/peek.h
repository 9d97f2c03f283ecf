/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PEEK_H
#define PETAL_FABRIC_PROTOCOL_PEEK_H

#include "fabric/protocol/pack.h"

/**
 * DOC: peek - copies of a queue's open messages, in the order of their names, without leases
 *
 * A message moves between slots, the table aside, the log and packs, but keeps its name. So a
 * reader's position is just a name, and holds in any epoch. Each step looks at all these places at
 * one moment. If it lacks a part of a pack, its caller reads that part, and repeats the step.
 *
 * Always true: a step changes nothing in the queue, and leaves out no open message between the
 * position and its last copy.
 *
 * The packs of later and behind shelves are not sorted by name, and are left out.
 *
 * The functions do no I/O. Threads: the ring's replicator.
 */

struct petal_primary;
struct petal_peek;

enum petal_peek_result {
	PETAL_PEEK_END,
	PETAL_PEEK_COPIED,
	PETAL_PEEK_READ, /* the step needs petal_peek_wanted() */
};

/** petal_peek_open() - @queue: from 0 on. Return: NULL if there is no memory */
struct petal_peek *petal_peek_open(unsigned queue, uint64_t after);
/** petal_peek_close() - @peek may be NULL */
void petal_peek_close(struct petal_peek *peek);

/**
 * petal_peek_step() - copy the first messages above the position
 * @ret_pack: for PETAL_PEEK_COPIED, a pack with the name 0 and with stamps, as of a history
 *
 * Return: enum petal_peek_result, or one of these:
 *
 *    -EAGAIN    the next messages are on their way, or damaged until the next epoch
 *    -ERANGE    as PETAL_PEEK_END, but packs that are left out have messages
 *    -ENOMEM
 */
int petal_peek_step(struct petal_peek *peek, struct petal_primary *primary,
		    struct petal_pack **ret_pack);

/** petal_peek_wanted() - the pack to read. Return: the most bytes that are needed from its start */
uint32_t petal_peek_wanted(const struct petal_peek *peek,
			   struct petal_pack_name *ret_name);

/** petal_peek_add() - share the wanted bytes. Return: 0, -PETAL_ECORRUPT or -ENOMEM */
int petal_peek_add(struct petal_peek *peek, struct petal_pack *part);

#endif
