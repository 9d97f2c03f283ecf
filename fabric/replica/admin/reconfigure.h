/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_RECONFIGURE_H
#define PETAL_FABRIC_REPLICA_ADMIN_RECONFIGURE_H

#include "fabric/replica/core/state.h"

/**
 * DOC: reconfigure - give a ring another size, level, primary or member
 *
 * Each function gets the state that the caller wants, and makes one step towards it. The caller
 * repeats its request until the ring has that state. So a caller can go on at the next primary
 * after a failover, and a caller that is killed leaves nothing half done.
 *
 * Each change is one new epoch, which begins like the epoch of a failover. The ring must have
 * this node as its primary in the registry.
 *
 * Return, for all: 0: the ring has the state; 1: this call has begun the change;
 * -EAGAIN: ask again; any other error: the change is refused. With an error, @ret_why has a
 * sentence.
 */

#define DAEMON_RESHAPE_WHY_BYTES 256u

/* Whether the ring is open and may begin another epoch, and all members are in. Never returns 1. */
int replica_reconfigure_check(const struct daemon_ring *ring,
			      char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/* Gives the ring the "data_bytes" or the "slots" of a request. */
int replica_reconfigure_size(struct daemon_ring *ring, const json_t *request,
			     char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/* Gives the ring the least "level" of a request. All members then have the log. */
int replica_reconfigure_level(struct daemon_ring *ring, const json_t *request,
			      char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/* Lets the primary accept no record for some time, while the registry decides a change. */
void replica_reconfigure_pause(struct daemon_ring *ring, uint64_t for_ns);

/* The two changes of a ring that sizes itself (sizing.h). They never return 0. */
#define DAEMON_RESHAPE_BUDGET \
	1u /* -EDQUOT if a member would exceed its ring_memory */
#define DAEMON_RESHAPE_HASTY \
	2u /* a backup that catches up counts as one that is away */
int replica_reconfigure_grow(struct daemon_ring *ring, uint64_t data_bytes,
			     unsigned flags,
			     char ret_why[DAEMON_RESHAPE_WHY_BYTES]);
int replica_reconfigure_shrink(struct daemon_ring *ring, uint64_t data_bytes,
			       char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/*
 * Serves "queue-purge" with "delete". It returns 1 while it works, and -ENOENT when the queue is
 * gone. A plain queue becomes a tombstone (fabric/log/lifecycle.h). A queue that could keep
 * states must have none, and first loses its timers. While other messages wait there, the call
 * returns -EMLINK, and purges nothing. A shard returns 0 when a plain queue is gone: see shards.h.
 */
int replica_reconfigure_delete(struct daemon_ring *ring, const json_t *request,
			       uint64_t *ret_lsn,
			       char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/* Hands the ring to the member @node. */
int replica_reconfigure_primary(struct daemon_ring *ring, uint32_t node,
				char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/* Gives the place of the backup @from to the node @to. */
int replica_reconfigure_member(struct daemon_ring *ring, uint32_t from,
			       uint32_t to,
			       char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/* Sets whether balancing has to leave the ring where it is. This needs no new epoch. */
int replica_reconfigure_pin(struct daemon_ring *ring, bool is_pinned,
			    char ret_why[DAEMON_RESHAPE_WHY_BYTES]);

/* Whether a primary with a stated size is asked to grow. Only a parcel does that. */
bool replica_reconfigure_is_asked(const struct daemon_ring *ring);

/* Goes on with handovers, and ends preparations for which nobody asks any more. */
void replica_reconfigure_step(struct replica *d);

#endif
