/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_ATTACH_H
#define PETAL_FABRIC_RING_ATTACH_H

#include "fabric/node.h"
#include "shm/clock.h"

/**
 * DOC: attach - connects to a node without waiting long for one that is stopped
 *
 * The socket of a stopped petald accepts connections, and never answers. A caller that has a choice
 * of nodes therefore asks each one briefly at first.
 */

#define PETAL_NODE_BRIEF_NS PETAL_MS(500)

/**
 * petal_node_attach_within() - petal_node_attach() with another time limit
 * @patience_ns: the limit, at least a microsecond
 */
int petal_node_attach_within(const char *dir, uint64_t patience_ns,
			     struct petal_node *ret_node);

/**
 * petal_node_attach_any() - connect to the first node that answers at once, or else to a slow one
 *
 * Return: 0, or the error of petal_node_attach() for the last directory.
 */
int petal_node_attach_any(const char *const *dirs, unsigned dir_count,
			  struct petal_node *ret_node);

#endif
