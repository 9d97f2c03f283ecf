/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_ROLES_H
#define PETAL_FABRIC_REPLICA_CORE_ROLES_H

#include "fabric/replica/core/state.h"

/* Whether a node has the role "client", so that it must get no copy of a ring. */
bool replica_nodes_is_client(const struct replica *d, uint32_t node);
/* For how long another node has been up, or away, as far as this process has seen. */
uint64_t replica_nodes_steady_ns(const struct replica *d, uint32_t node);

#endif
