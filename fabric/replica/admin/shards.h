/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_SHARDS_H
#define PETAL_FABRIC_REPLICA_ADMIN_SHARDS_H

#include "fabric/config/retention.h"
#include "fabric/config/shape.h"
#include "fabric/replica/core/state.h"

/**
 * DOC: shards - keeps the shards of a ring together as one ring
 *
 * The registry changes one key at a time, and each shard has its own key. So shard 0 speaks for the
 * ring. It is created first and deleted last, and its "stage" says whether the others are there:
 *
 *    (no ring) --> creating ------------------> whole
 *        ^           |   |                      ^   |
 *        |           |   +----> abandoned ------+   |
 *        |           v              |               |
 *        +------- deleting <--------+---------------+
 *
 * Programs can open a ring only while it is whole. The node that got the request takes the steps.
 * If that node dies, the primary of shard 0 deletes the rest.
 *
 * But a forced recovery of the registry may bring back "creating" for a ring that has data by now.
 * So that primary first writes "abandoned". A registry that has this value also lists all earlier
 * recoveries, and if there is none, the ring was never whole. Otherwise the ring becomes whole if
 * it has all its shards, or else waits for an operator.
 *
 * Queues are appended and removed at shard 0, and the primary of each other shard copies that from
 * there. The place of a removed queue is never reused, so all shards give a queue the same number,
 * and couriers drop the sends for it.
 *
 * Other requests change one shard. Their answers name the next shard, and the caller goes on there.
 */

#define DAEMON_SHARDS_PARTIAL "the ring's shards are being created or deleted"
#define DAEMON_SHARDS_UNAWARE                                                   \
	"the ring has shards, which this program does not know: upgrade it to " \
	"0.5.0 or later"

/* Makes a new ring the first of @count shards. Return: 0, or -EINVAL with @why. */
int replica_shards_plan(struct petal_ring_config *config,
			const struct petal_retention *retentions,
			unsigned count, char why[PETAL_SHAPE_WHY]);

/* Returns an empty shard with the settings of @first, for replica_place_ring(). */
struct petal_ring_config
replica_shards_sibling(const struct petal_ring_config *first,
		       struct petal_lanes lanes);

/* Grants a request for shards. The reply differs from that of a node that ignores them. */
void replica_shards_agree(struct replica *d, struct daemon_client *client);

/* Ends the creation of the ring with this id, and answers the client. */
void replica_shards_finish(struct replica *d, struct daemon_client *client,
			   const char *name, uint64_t id);

/* Finds a shard of @ring other than the first one. A value that cannot be read gives the id 0. */
bool replica_shards_find_other(struct replica *d, const char *ring,
			       struct petal_ring_config *ret_config);

/*
 * Deletes the ring with this id and all its shards.
 * @client: gets the answer; NULL: the ring stays if it is whole
 */
void replica_shards_delete(struct replica *d, struct daemon_client *client,
			   const char *name, uint64_t id);

/* The registry has deleted a ring or a shard. */
void replica_shards_deleted(struct replica *d, const struct daemon_swap *swap);

/* Returns 0 if the primary may serve a request of proxy.h; or an error with @why. */
int replica_shards_check(const struct daemon_ring *ring, const json_t *request,
			 char why[PETAL_SHAPE_WHY]);

/* Adds the key "next_shard" to @answer, unless the ring has the last lane. Returns @answer. */
json_t *replica_shards_name_next(const struct daemon_ring *ring,
				 json_t *answer);

/* Copies changed queues, and deletes rings that stay incomplete, when d->shards_ns is due. */
void replica_shards_step(struct replica *d);

#endif
