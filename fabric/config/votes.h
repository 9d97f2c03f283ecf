/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_VOTES_H
#define PETAL_FABRIC_CONFIG_VOTES_H

#include <string.h>

#include "fabric/config/config.h"

/**
 * petal_votes_give() - choose the nodes that vote in the registry
 * @nodes: the candidates, none of which has a vote yet
 * @count: up to PETAL_MEMBER_MAX
 *
 * At most PETAL_REGISTRY_VOTERS_MAX candidates get a vote. The votes are spread
 * evenly over the domains. If there are three domains or more, a majority
 * survives the loss of any one of them. So some candidates may get no vote.
 * A client gets none, and its domain does not count.
 */
void petal_votes_give(struct petal_config_node *nodes, unsigned count);

/** petal_votes_servers() - count the nodes that are no clients */
unsigned petal_votes_servers(const struct petal_config_node *nodes,
			     unsigned count);

/** petal_votes_domains() - count the domains of the nodes that are no clients */
unsigned petal_votes_domains(const struct petal_config_node *nodes,
			     unsigned count);

/** petal_votes_in_domain() - count the votes in the domain of @nodes[@i] */
static inline unsigned
petal_votes_in_domain(const struct petal_config_node *nodes, unsigned count,
		      unsigned i)
{
	unsigned votes = 0;

	for (unsigned j = 0; j < count; j++)
		votes += nodes[j].votes && strcmp(nodes[i].member.domain,
						  nodes[j].member.domain) == 0;
	return votes;
}

/** petal_votes_role_name() - "client" or "server" */
const char *petal_votes_role_name(bool is_client);

/** petal_votes_role_parse() - read such a name; returns 0 or -EINVAL */
int petal_votes_role_parse(const char *name, bool *ret_is_client);

#endif
