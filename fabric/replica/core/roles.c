/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the present list of nodes, which nodes.c keeps up to date. */
#include "fabric/replica/core/roles.h"

bool replica_nodes_is_client(const struct replica *d, uint32_t node)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (d->config.nodes[i].member.node == node)
			return d->config.nodes[i].is_client;
	}
	return false;
}

uint64_t replica_nodes_steady_ns(const struct replica *d, uint32_t node)
{
	uint64_t changed_ns = d->peers[node].changed_ns;

	return d->now_ns - (changed_ns != 0 ? changed_ns : d->started_ns);
}
