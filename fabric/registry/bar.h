/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_BAR_H
#define PETAL_FABRIC_REGISTRY_BAR_H

#include "fabric/registry/registry.h"

/* How petald keeps logs with different histories apart: see fabric/replica/cluster/rejoin.h. */

/*
 * Stops or resumes all messages of Raft from and to a node. A member that bars itself may have been
 * given up. It keeps its list of nodes to itself: it hands out no base (generation.h), and tells no
 * node that it was removed.
 */
void petal_registry_bar(struct petal_registry *registry, uint32_t node,
			bool is_barred);

/*
 * This member's log may lack entries that it has confirmed. A leader never sends those again, so
 * the member makes the first leader that it hears step down.
 */
void petal_registry_doubt(struct petal_registry *registry);

#endif
