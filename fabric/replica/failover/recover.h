/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_FAILOVER_RECOVER_H
#define PETAL_FABRIC_REPLICA_FAILOVER_RECOVER_H

#include "fabric/replica/core/state.h"

/* Whether the ring has its primary, as far as this node knows. */
bool replica_recover_serves(const struct replica *d,
			    const struct daemon_ring *ring);
/*
 * The node for which the ring waits, because it may have records that no other
 * node has; 0: there is none.
 */
uint32_t replica_recover_awaited(const struct daemon_ring *ring);
/*
 * The member that becomes the primary if an operator accepts a loss. It has the
 * best log of the members that are up. -ENODATA: there is no log.
 */
int replica_recover_chosen(const struct daemon_ring *ring);
/*
 * petal recover. With @accept_loss the ring goes on with the best log that is
 * there.
 *
 * Return: 0, or a failure; @message explains both.
 */
int replica_recover(struct replica *d, struct daemon_ring *ring,
		    bool accept_loss, char *message, size_t room);

/* Lets a member without a usable log in memory vote by its disk, if the ring stays closed. */
void replica_recover_step(struct replica *d, struct daemon_ring *ring);

#endif
