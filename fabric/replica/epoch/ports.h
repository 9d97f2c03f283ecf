/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_PORTS_H
#define PETAL_FABRIC_REPLICA_EPOCH_PORTS_H

#include "fabric/replica/core/state.h"

/* @recovery: the log that the primary begins with; NULL: an empty one */
int replica_ports_open_primary(struct daemon_ring *ring,
			       const struct petal_recovery *recovery);
/* Tells the primary whether the registry names the present disk of member @i. */
void replica_ports_name_disk(struct daemon_ring *ring, unsigned i);
void replica_ports_open_backup(struct daemon_ring *ring);

/* Writes a few bytes into a member's acks or orders, where our log has @place. Returns as a put. */
int replica_ports_put(struct daemon_ring *ring, unsigned member,
		      const void *place, const void *bytes, uint32_t length);

/* Writes the primary's orders to a member's memory; an order that fails is due again. */
void replica_ports_order(void *ring, unsigned member);

/* Wakes all processes that wait for the ring, so that they see that nothing more will come. */
void replica_ports_signal_all(struct daemon_ring *ring);

/*
 * Waits for all writes from the ring's memory to end. Call it again while it
 * returns true.
 */
bool replica_ports_flush(struct daemon_ring *ring);

/* While the ports are plugged, all rings share one send to each peer, and one journal write. */
void replica_ports_plug(struct replica *d, bool is_on);

/* Tells passive backups of their new records, if that is due: see ways.h. */
void replica_ports_announce(struct daemon_ring *ring);

#endif
