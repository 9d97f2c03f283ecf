/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_REPLACE_H
#define PETAL_FABRIC_REPLICA_ADMIN_REPLACE_H

#include "fabric/replica/core/state.h"
#include "shm/clock.h"

/* A probed disk that has not failed by then is only slow, or its journal is full. */
#define DAEMON_REPLACE_PROBE_NS PETAL_S(5)

/*
 * Begins to replace the member @from by the node @to. Return: 0, or a failure
 * with its sentence in @ret_why.
 */
int replica_replace_begin(struct replica *d, struct daemon_ring *ring,
			  uint32_t from, uint32_t to, const char **ret_why);
/*
 * Begins to replace a node that is down, in each ring that this node leads. The
 * caller repeats the call until no ring has the node.
 */
void replica_replace_leaver(struct replica *d, uint32_t node);
/* Takes an answer to the question ROOM. Without disk space, the replacement ends. */
void replica_replace_room(struct replica *d, uint32_t node, uint64_t cookie,
			  int err);
void replica_replace_step(struct replica *d);

#endif
