/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_SPLIT_H
#define PETAL_FABRIC_REPLICA_ADMIN_SPLIT_H

#include "fabric/config/shape.h"
#include "fabric/replica/core/state.h"

/**
 * DOC: split - gives the upper lanes of a shard to a new shard
 *
 *         parent                              child
 *    1.   [first, end)                        [mid, end), empty and tiny, restoring and splitting
 *    2.   [first, mid), splitting, new epoch
 *    3.                                       a new epoch, with the parent's size and log
 *    4.                                       loses both flags, and opens
 *    5.   loses its flag
 *
 * Each step is one swap of the registry, by the parent's primary. The child has the same members
 * and the same primary, so its log is a copy in memory (epochs.c), and its packs are hard links
 * (packs.c). From step 2 to step 5 the parent neither changes nor drops anything of the child's
 * lanes, and deletes no pack. So any cut of its log from that time is as good as another.
 *
 * A request drives steps 1 and 2, and its caller repeats it, as in reconfigure.h. The registry
 * drives the others, so the next primary goes on after a failover. An unfinished child is never
 * repaired: if it no longer fits its parent, or nobody asks for it, it is deleted.
 *
 * Always true: a child loses its flags only when two disks have its log and its packs, and two
 * disks of the parent have that log, too. So no power cut separates the two histories.
 * Checked by tests/sim/shards.c for both logs, whenever a child opens.
 *
 * Price: steps 2 and 3 each read the whole log, and pause the lanes that stay. So the log loses its
 * slack first, and the parent serves between the two steps. Rejected: a change of the range within
 * an epoch, because programs write records by the range that they have seen.
 */

/*
 * Serves "ring-split" at the ring's primary. Without "lane", the request only asks for the range.
 *
 * Return: as the functions of reconfigure.h.
 */
int replica_split_request(struct daemon_ring *ring, const json_t *request,
			  char why[PETAL_SHAPE_WHY]);

/* Goes on with the splits that this node leads, and prepares memory for the others. */
void replica_split_step(struct replica *d);

#endif
