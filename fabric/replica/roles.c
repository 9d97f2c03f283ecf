/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the present list of nodes, which nodes.c keeps up to date. */
#include "fabric/replica/roles.h"

#include "fabric/registry/nodes.h"

bool daemon_nodes_is_client(const struct replica *d, uint32_t node)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (d->config.nodes[i].member.node == node)
			return d->config.nodes[i].is_client;
	}
	return false;
}

bool daemon_nodes_can_follow(const struct replica *d, uint32_t peer)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct petal_config_node *node = &d->config.nodes[i];

		if (node->is_client ||
		    (d->nodes_version != 0 && petal_nodes_has_name(node)))
			return d->peers[peer].has_marks;
	}
	return d->nodes_version == 0 || d->peers[peer].follows_nodes;
}
