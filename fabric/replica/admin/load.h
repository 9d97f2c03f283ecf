/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_LOAD_H
#define PETAL_FABRIC_REPLICA_ADMIN_LOAD_H

#include "fabric/config/shape.h"
#include "fabric/replica/core/state.h"

/* The answer to the request "load" of petald(8): the room and the work of this node. */
json_t *replica_load_json(struct replica *d, const json_t *request,
			  uint64_t free_bytes);

/* Whether programs of this host use a ring through shared memory, or have just done so. */
bool replica_load_is_local(const struct daemon_ring *ring);

/* A number from 1 to 255 that all shards of a ring share (topology/balance.h); 0: no shard. */
uint8_t replica_load_group(const struct petal_ring_config *config);

/* Whether programs of other hosts can use a ring whose primary is @node. */
bool replica_load_may_lead(const struct replica *d, uint32_t node);

/* Each member of a shard needs a front for its courier. Return: 0, or -EOPNOTSUPP with @why. */
int replica_load_check_fronts(const struct replica *d,
			      const struct petal_ring_config *config,
			      char why[PETAL_SHAPE_WHY]);

#endif
