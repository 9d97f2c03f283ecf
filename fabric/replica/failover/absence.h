/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_FAILOVER_ABSENCE_H
#define PETAL_FABRIC_REPLICA_FAILOVER_ABSENCE_H

#include "fabric/replica/core/state.h"

/*
 * Watches the backups of a ring that this node leads, and applies when_out to a
 * backup that stays away.
 */
void replica_out_step(struct replica *d, struct daemon_ring *ring);
uint64_t replica_out_next_ns(const struct replica *d,
			     const struct daemon_ring *ring);
/*
 * Applies when_out to the missing members of an epoch that one member begins
 * alone.
 */
void replica_out_leave(struct replica *d, struct petal_ring_config *config);
/* Whether the ring has a member that it did not have in the older epoch. */
bool replica_out_changed(const struct daemon_ring *ring,
			 const struct daemon_ring *older);

#endif
