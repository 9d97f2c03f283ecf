/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_KEEP_H
#define PETAL_FABRIC_REPLICA_STORAGE_KEEP_H

#include "fabric/replica/core/state.h"

/*
 * Takes over the memory of the last petald. If any part of it is missing or
 * damaged, it takes nothing, and this node has a new incarnation.
 *
 * Return: 0; or a failure that may pass, such as a lack of memory. In that case
 * everything is still kept.
 */
int replica_keep_find(struct replica *d);
/*
 * The epoch of the log that was kept of a ring; 0: there is none, or a slot has
 * taken it.
 */
uint32_t replica_keep_epoch(struct replica *d, uint64_t id);
/* Drops the log that was kept of a ring. */
void replica_keep_discard(struct replica *d, uint64_t id);
/*
 * Moves the log that was kept of a ring into this slot. The slot gets the epoch
 * of that log.
 */
void replica_keep_take(struct replica *d, struct daemon_ring *ring);
/* Undoes replica_keep_take(), and frees the slot. */
void replica_keep_return(struct daemon_ring *ring);
/* Gives the new memory of this slot to the keeper. */
void replica_keep_put(struct daemon_ring *ring);
/*
 * Tells the keeper if the log in this memory has become whole, or a primary's.
 */
void replica_keep_tell(struct daemon_ring *ring);
/* Lets the keeper forget the memory of this slot. */
void replica_keep_drop(struct daemon_ring *ring);
/* Lets the keeper forget all memory of a deleted ring. */
void replica_keep_forget(struct replica *d, uint64_t id);
/* Drops the logs that were kept of unknown rings. */
void replica_keep_sweep(struct replica *d,
			bool (*is_known)(struct replica *d, uint64_t id));
/* Closes the logs that no slot has taken. */
void replica_keep_close(struct replica *d);

/* Frees only the list of kept logs. */
void replica_keep_free(struct replica *d);

#endif
