/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_REACH_H
#define PETAL_FABRIC_DAEMON_SERVE_REACH_H

#include "fabric/daemon/state.h"

/**
 * DOC: reach - a primary that answers other nodes, but not at its port for clients
 *
 * Heartbeats use another port, so no failover comes. When a program or the front of this node
 * fails to connect to a primary's front, petald probes that port until a connection succeeds. After
 * two seconds, the status names the node, and each ring that a program asks for is moved to a
 * member whose port is not known to be blocked.
 *
 * Rejected: to probe all ports at all times. Clusters with relays need no TCP between their fronts.
 */

/* A program of this node could not connect to the ring's primary at the numeric @address. */
void daemon_reach_complain(struct daemon *d, const struct daemon_ring *ring,
			   const char *address);
void daemon_reach_step(struct daemon *d);
/* The numbers of the nodes that are up, and whose fronts this node cannot reach. */
json_t *daemon_reach_json(const struct daemon *d);
void daemon_reach_close(struct daemon *d);

#endif
