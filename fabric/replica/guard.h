/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_GUARD_H
#define PETAL_FABRIC_REPLICA_GUARD_H

#include "fabric/config/retention.h"
#include "fabric/config/shape.h"
#include "fabric/replica/state.h"

/**
 * DOC: guard - refuse a request that would destroy stored data, unless it has "discard": true
 *
 * The refusal is -ENOTEMPTY, with the numbers of messages, states and messages in histories.
 *
 * Only a primary can count, and a ring may have many shards. So a node holds a request that
 * deletes a ring or purges a queue, and asks the primary of each shard in turn:
 *
 *    process -- request --> this node -- "ring-count" --> the primary of a shard
 *            <-- refusal --           <-- its counts ----
 *
 * If all shards are empty, the node asks them again with "ring-pause". Each primary then accepts no
 * record until the deletion, so that none is confirmed after the count. If a message has come
 * between the two rounds, the other shards go on after some seconds. A purge is refused even if
 * the queue is empty, and so needs no second round.
 *
 * A history and a kind of actors are guarded at their primary, in the step that changes them.
 */

/* Whether the request lets its data go. */
bool daemon_guard_is_waived(const json_t *request);

/*
 * For "ring-delete" and "queue-purge". With false, the client has got a refusal, or the request is
 * held. It is then served again when the counts are there, or after some seconds without them.
 */
bool daemon_guard_passes(struct replica *d, struct daemon_client *client,
			 const json_t *request);

/* Goes on with the count for a client's held request. Return: whether the count has ended. */
bool daemon_guard_step(struct replica *d, struct daemon_client *client);

/* Takes the answer of another node, if it has the cookie of this client's count. */
void daemon_guard_heard(struct daemon_client *client, uint64_t cookie,
			const json_t *answer);

/* Serves "ring-count" and "ring-pause" at the ring's primary, and returns the answer. */
json_t *daemon_guard_count(struct daemon_ring *ring, const json_t *request);

/* Return: 0, or -ENOTEMPTY if queue @i has messages. */
int daemon_guard_kind(const struct daemon_ring *ring, unsigned i,
		      char why[PETAL_SHAPE_WHY]);

/* Return: 0, or -ENOTEMPTY if @keep would delete messages of the history of queue @i at once. */
int daemon_guard_history(const struct daemon_ring *ring, unsigned i,
			 struct petal_retention keep,
			 char why[PETAL_SHAPE_WHY]);

#endif
