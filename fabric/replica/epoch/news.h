/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_NEWS_H
#define PETAL_FABRIC_REPLICA_EPOCH_NEWS_H

#include "fabric/replica/core/state.h"

/*
 * Names the primary of the ring's epoch, and this node's role.
 * @before: the primary of the epoch before; 0: it is not known here
 */
void replica_news_role(const struct daemon_ring *ring, uint32_t before);

/* Says from which logs the new primary has recovered the ring, and what may be lost. */
void replica_news_cold(const struct daemon_ring *ring,
		       const struct petal_recovery *recovery);

/*
 * Says and counts which records of this node the ring goes on without.
 * @end: where the node's own log ends
 */
void replica_news_given_up(const struct daemon_ring *ring,
			   const struct petal_record_cursor *end);

#endif
