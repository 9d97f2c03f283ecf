/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_SLOTS_H
#define PETAL_FABRIC_REPLICA_SLOTS_H

#include "fabric/replica/state.h"

/* Whether this is the newest slot of a ring that was not deleted. */
bool daemon_slots_is_current(const struct daemon_ring *ring);

/* The current slot of a ring, or NULL. */
struct daemon_ring *daemon_slots_find(struct replica *d, const char *name);
struct daemon_ring *daemon_slots_by_id(struct replica *d, uint64_t id);

/* The slot from whose memory the journal writes this ring, or NULL. */
struct daemon_ring *daemon_slots_journaled(struct daemon_ring *ring);

/* Whether there are as many rings as a cluster may have. */
bool daemon_slots_full(const struct replica *d);

/* The number of queues of all rings. */
unsigned daemon_slots_queues(const struct replica *d);

#endif
