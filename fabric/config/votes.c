/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/votes.h"

#include <errno.h>
#include <string.h>

#include "fabric/registry/registry.h"

static bool is_same_domain(const struct petal_config_node *one,
			   const struct petal_config_node *other)
{
	return strcmp(one->member.domain, other->member.domain) == 0;
}

/* Returns how many servers of the same domain come before this one. */
static unsigned rank(const struct petal_config_node *nodes, unsigned i)
{
	unsigned before = 0;

	for (unsigned j = 0; j < i; j++)
		before += !nodes[j].is_client &&
			  is_same_domain(&nodes[i], &nodes[j]);
	return before;
}

unsigned petal_votes_domains(const struct petal_config_node *nodes,
			     unsigned count)
{
	unsigned domains = 0;

	for (unsigned i = 0; i < count; i++)
		domains += !nodes[i].is_client && rank(nodes, i) == 0;
	return domains;
}

/*
 * Finds a domain that has at least half of the votes. Returns its last voter,
 * or NULL.
 */
static struct petal_config_node *too_many(struct petal_config_node *nodes,
					  unsigned count, unsigned given)
{
	for (unsigned i = count; i-- > 0;) {
		unsigned votes = petal_votes_in_domain(nodes, count, i);

		if (nodes[i].votes && votes > 1 && 2 * votes >= given)
			return &nodes[i];
	}
	return NULL;
}

void petal_votes_give(struct petal_config_node *nodes, unsigned count)
{
	struct petal_config_node *node;
	unsigned given = 0;

	for (unsigned turn = 0; turn < count; turn++) {
		for (unsigned i = 0; i < count; i++) {
			if (given == PETAL_REGISTRY_VOTERS_MAX ||
			    nodes[i].is_client || rank(nodes, i) != turn)
				continue;
			nodes[i].votes = true;
			given++;
		}
	}
	while (petal_votes_domains(nodes, count) >= 3 &&
	       (node = too_many(nodes, count, given)) != NULL) {
		node->votes = false;
		given--;
	}
}

unsigned petal_votes_servers(const struct petal_config_node *nodes,
			     unsigned count)
{
	unsigned servers = 0;

	for (unsigned i = 0; i < count; i++)
		servers += !nodes[i].is_client;
	return servers;
}

const char *petal_votes_role_name(bool is_client)
{
	return is_client ? "client" : "server";
}

int petal_votes_role_parse(const char *name, bool *ret_is_client)
{
	if (strcmp(name, "client") != 0 && strcmp(name, "server") != 0)
		return -EINVAL;
	*ret_is_client = strcmp(name, "client") == 0;
	return 0;
}
