/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_PROPOSE_H
#define PETAL_FABRIC_REPLICA_EPOCH_PROPOSE_H

#include "fabric/replica/core/state.h"

/*
 * Prepares a swap that gives the ring a later epoch or another state. The
 * caller may add to the swap before the next replica_swaps_step(). NULL: no swap
 * is free.
 */
struct daemon_swap *
replica_propose_draft(struct daemon_ring *ring,
		      const struct petal_ring_config *config);

/* Does the same, and submits the swap at once. */
void replica_propose(struct daemon_ring *ring,
		     const struct petal_ring_config *config);

/* Moves a configuration on to the next epoch. */
void replica_propose_next(struct petal_ring_config *config);

/* Proposes an epoch in which the former member of the place @i is a member again. */
void replica_propose_former(struct daemon_ring *ring, unsigned i);

/* The swap is over. This node begins the ring's new epoch or state. */
void replica_propose_swapped(struct replica *d, const struct daemon_swap *swap,
			     int status);

/*
 * Completes the configuration of a primary's next epoch, or of its opening. It keeps what was lost
 * in this epoch, and names memory as its source.
 */
void replica_propose_settle(const struct daemon_ring *ring,
			    struct petal_ring_config *config);

/* A failure takes the ring from the primary of @config, which gets it back: see failback.h. */
void replica_propose_home(struct petal_ring_config *config);

#endif
