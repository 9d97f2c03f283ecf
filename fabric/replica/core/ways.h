/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_WAYS_H
#define PETAL_FABRIC_REPLICA_CORE_WAYS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: ways - how a primary's records reach the memory of each backup
 *
 * A backup offers the best way that it has, and its primary takes that way if it can. After any
 * failure, both use the network and the backup's answer. world.h has the I/O of each way.
 *
 * On all other ways, the backup is passive: its records are held when they have landed
 * (fabric/protocol/replication/gate.h), and it looks at them only when its primary announces them.
 * It then checks them, journals them without a further wait, and answers as usual. The primary
 * announces
 *
 *    at once             if somebody waits for the backup's disk or for its answer
 *    with its own batch  otherwise, or when that batch would be due
 */

/* Tells all ways that the connection to a peer has begun, or has ended. */
void replica_ways_meet(struct replica *d, uint32_t peer, bool is_up);

/* Makes a backup's log reachable, if the way to its primary allows that. */
struct daemon_way_offer replica_ways_offer(struct daemon_ring *ring);

/* Takes the offered way to a backup that is about to join, if that is possible. */
void replica_ways_accept(struct daemon_ring *ring, unsigned member,
			 const struct daemon_way_offer *offer);

/* Gives up the way to a backup. */
void replica_ways_leave(struct daemon_ring *ring, unsigned member);

/* Gives up all ways from and to a slot, before its memory is closed. */
void replica_ways_close(struct daemon_ring *ring);

/* The entries "copy" and "landed_pos" of struct petal_primary_port. */
const uint8_t *replica_ways_copy(void *self, unsigned member, uint64_t pos,
				 uint64_t length);
uint64_t replica_ways_landed_pos(void *self, unsigned member);

/* Whether a primary has a passive backup. */
bool replica_ways_has_passive(const struct daemon_ring *ring);

/* A word for the status. */
const char *replica_ways_name(enum daemon_way way);

#endif
