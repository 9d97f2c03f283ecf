/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ROLES_H
#define PETAL_FABRIC_REPLICA_ROLES_H

#include "fabric/replica/state.h"

/* Whether a node has the role "client", so that it must get no copy of a ring. */
bool daemon_nodes_is_client(const struct replica *d, uint32_t node);

/*
 * Whether the release of a peer understands the present list. A node of 0.1.0 cannot read a changed
 * list, and one of 0.2.0 no host names. Both would give a client a vote and copies.
 */
bool daemon_nodes_can_follow(const struct replica *d, uint32_t peer);

#endif
