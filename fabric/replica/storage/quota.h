/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_QUOTA_H
#define PETAL_FABRIC_REPLICA_STORAGE_QUOTA_H

#include "fabric/replica/core/state.h"

/**
 * DOC: quota - tell all primaries how much new work this node's journal takes
 *
 *    this journal's load --> d->quota -- QUOTA --> peers[this node].quota at each other node
 *                               |                      |
 *                      rings that this node leads      rings that the other node leads
 *
 * fabric/protocol/replication/quota.h has the rules.
 */

/* Call it after each step of the rings. */
void replica_quota_step(struct replica *d);

/* A peer has sent its HELLO, so both sides begin without a quota. */
void replica_quota_greeted(struct replica *d, uint32_t peer);

/* Takes the message QUOTA, and returns whether it is valid. */
bool replica_quota_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length);

/* Whether a node's journal refuses new messages, as far as this node knows. */
bool replica_quota_refuses(const struct replica *d, uint32_t node);

/* Adds the key full_journals to the status of a ring. */
void replica_quota_add_json(struct replica *d, const struct daemon_ring *ring,
			    json_t *object);

#endif
