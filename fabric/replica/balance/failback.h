/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_BALANCE_FAILBACK_H
#define PETAL_FABRIC_REPLICA_BALANCE_FAILBACK_H

#include "fabric/replica/core/state.h"

/**
 * DOC: failback - a ring returns to the member that a failure has taken it from
 *
 * A failover notes the old primary as the ring's home (fabric/config/ring_config.h). When that node
 * has been healthy for failback_ms, the present primary hands the ring over, as for an operator
 * (admin/reconfigure.h). Each planned handover erases the note, so an operator's choice stays. A
 * node that replaces the home as a member inherits it.
 *
 * Always true: a ring moves back at most once for each failure of a primary. A node that fails
 * again and again has to be healthy twice as long each time, up to 64 times failback_ms. Checked by
 * tests/unit/fabric/failback_test.c.
 *
 * A ring waits while a lease is older than a second, because a new primary may hand that message
 * out again (fabric/log/lease_transfer.h).
 *
 * The balancer (balance.h) counts such a ring at its home, and leaves its primary to this file.
 */

void replica_failback_step(struct replica *d);

/* Programs of this host reach a primary on another host only at its address for clients. */
bool replica_failback_would_strand(const struct replica *d,
				   const struct daemon_ring *ring,
				   uint32_t home);

/* Whether another node has been healthy for long enough to get rings. */
bool replica_failback_is_steady(const struct replica *d, uint32_t node);

/* Whether a message was leased at the last call, and still is. */
bool replica_failback_has_long_lease(struct daemon_ring *ring);

#endif
