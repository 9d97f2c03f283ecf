/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_CLOCKS_H
#define PETAL_FABRIC_REPLICA_CORE_CLOCKS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: clocks - the cluster's time of day, which no single host can move
 *
 * Histories, retention and the downtime of a ring are measured in the cluster's time. A node begins
 * with its host's time, and continues it by the monotonic clock. Every two seconds it asks the
 * other nodes for their hosts' times, and then applies one of two rules:
 *
 * 1. If its own host is within a second of most hosts, that is the time.
 * 2. Otherwise the time moves only as far as most hosts say that it must.
 *
 * So one of three hosts is outvoted, one of two moves nothing, and a correction of all clocks takes
 * effect within seconds. A round trip bounds each reading, so a slow network moves nothing either.
 *
 * Nodes refuse one that starts with a wrong clock (fabric/auth/seal.h), and it may connect after a
 * correction. Until most hosts have confirmed its time, a node therefore takes that of a confirmed
 * node, or else the earlier one, which deletes nothing. It asks before it can begin an epoch.
 */

void replica_clocks_open(struct replica *d);

/* Call it when a peer's ABOUT has been accepted on a new connection. */
void replica_clocks_ask(struct replica *d, uint32_t peer);

void replica_clocks_step(struct replica *d);

/* Returns false if the message is malformed. */
bool replica_clocks_heard(struct replica *d, uint32_t peer, const void *bytes,
			  uint32_t length);

/* The cluster's time, in ns since 1970. */
uint64_t replica_clocks_day_ns(const struct replica *d);

/* How far a node's host is certainly ahead of that time, or behind it; 0 if that is unknown. */
int64_t replica_clocks_ahead_ns(const struct replica *d, uint32_t node);

/* Whether operators should hear of such a difference. */
bool replica_clocks_is_wrong(int64_t ahead_ns);

#endif
