/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_RINGS_H
#define PETAL_FABRIC_FRONT_RINGS_H

#include <sys/queue.h>

#include "fabric/front/front.h"

struct client_held;

/* A user of a ring that wants to know when its queues, its epoch or its primary change. */
struct front_follower {
	/* Must not remove another follower. */
	void (*changed)(struct front_follower *follower);
	/* The ring is a shard, and out of reach. Must not remove any follower. */
	void (*away)(struct front_follower *follower);
	LIST_ENTRY(front_follower) link;
};

void front_ring_follow(struct front_ring *ring,
		       struct front_follower *follower);
void front_ring_unfollow(struct front_ring *ring,
			 struct front_follower *follower);
/* For changed(): resumes the leases of the last epoch, if the ring has kept its primary. */
void front_ring_resume(struct front_ring *ring, struct client_held *held);
/* The address of the front to which the ring's calls go; "": they stay at this node. */
const char *front_ring_primary(const struct front_ring *ring);
/* Whether the ring is in this host's memory. */
bool front_ring_is_here(const struct front_ring *ring);
/* Whether this node leads the ring, but its petald is stopped or cut off from the other members. */
bool front_ring_is_cut_off(const struct front_ring *ring);
/*
 * Whether this node leads the shard, and no backup has paused its courier
 * (fabric/client/local/cut.h).
 */
bool front_ring_may_deliver(const struct front_ring *ring);

#endif
