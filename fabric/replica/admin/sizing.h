/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_SIZING_H
#define PETAL_FABRIC_REPLICA_ADMIN_SIZING_H

#include "fabric/replica/core/state.h"
#include "shm/clock.h"

/**
 * DOC: sizing - a ring without a stated size follows its work
 *
 * The primary chooses a size from the needs of fabric/protocol/primary/size.h, and reconfigure.h
 * makes the change, as it does for an operator.
 *
 *    the ring grows                                   to             within ring_memory
 *    for a backlog, or many producers                 4 times        yes
 *    for a second reason within a second, or when
 *      it is written once through in a second         the full size  yes
 *    for a message that is too long                   what it needs  yes
 *    for messages that cannot spill                   2 times        yes
 *    for its ids                                      4 times        no
 *    for a program that would notice a new epoch      the full size  no
 *
 * It shrinks when a smaller size would have been enough for DAEMON_SIZING_QUIET_NS. Both shards of
 * a split begin with the parent's size, so each tries half of that at once, and the split waits.
 *
 * A node that refuses a growth for its ring_memory tells all nodes so, by the message NEED. For the
 * next seconds, each idle ring with a copy on that node spills its backlog, and shrinks to what the
 * rest needs. A smaller ring keeps fewer messages in slots, so this may take several steps.
 *
 * A program that does not follow a resize by itself gets the ring at its full size, which stays
 * while the program has it open. If the ring cannot grow, such a program gets it as it is. It sees
 * a resize only if messages that cannot spill stall the ring, and while it has no lease.
 *
 * Price: a pause of one epoch change for each step. Rejected: memory that grows in place, because
 * the offset of each record depends on the size.
 */

#define DAEMON_SIZING_QUIET_NS PETAL_S(30)

/* Gives a new ring its first size. */
void replica_sizing_begin(struct petal_ring_config *config);

/*
 * Whether a program that would notice a resize has to wait before it opens the ring. The ring then
 * grows. @ring may be NULL.
 */
bool replica_sizing_holds(struct daemon_ring *ring);

/* Whether a shard that this node leads has yet to shrink after its split. @ring may be NULL. */
bool replica_sizing_halves(struct daemon_ring *ring);

/* Writes the ring's sizes into its marks, before a program gets it. */
void replica_sizing_tell(struct daemon_ring *ring);

void replica_sizing_step(struct replica *d);

/* When the primary of a ring has to think about its size again, if no event comes. */
uint64_t replica_sizing_next_ns(const struct replica *d,
				const struct daemon_ring *ring);

#endif
