/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_TALLY_H
#define PETAL_FABRIC_REPLICA_ADMIN_TALLY_H

#include "fabric/replica/core/state.h"

/**
 * DOC: tally - count the data of all shards before a deletion or a purge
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
 */

/*
 * For "ring-delete" and "queue-purge". With false, the client has got a refusal, or the request is
 * held. It is then served again when the counts are there, or after some seconds without them.
 */
bool replica_tally_passes(struct replica *d, struct daemon_client *client,
			  const json_t *request);

/* Goes on with the count for a client's held request. Return: whether the count has ended. */
bool replica_tally_step(struct replica *d, struct daemon_client *client);

/* Takes the answer of another node, if it has the cookie of this client's count. */
void replica_tally_heard(struct daemon_client *client, uint64_t cookie,
			 const json_t *answer);

/* Serves "ring-count" and "ring-pause" at the ring's primary, and returns the answer. */
json_t *replica_tally_count(struct daemon_ring *ring, const json_t *request);

#endif
