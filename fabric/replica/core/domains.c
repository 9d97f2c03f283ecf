/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/domains.h"

#include <string.h>

#include "fabric/config/host.h"

/* A node that was removed is in no domain. */
static bool share_domain(const struct replica *d, uint32_t a, uint32_t b)
{
	const struct petal_member_node *one = petal_member_find(&d->members, a);
	const struct petal_member_node *other =
		petal_member_find(&d->members, b);

	return one != NULL && other != NULL &&
	       strcmp(one->domain, other->domain) == 0;
}

static uint64_t boot_of(const struct replica *d, uint32_t node)
{
	return node == d->config.self ? d->host : d->peers[node].host;
}

bool replica_domains_share_host(const struct replica *d, uint32_t a, uint32_t b)
{
	const struct petal_member_node *one = petal_member_find(&d->members, a);
	const struct petal_member_node *other =
		petal_member_find(&d->members, b);

	/* Nodes of different domains share a host only in a trial: see peers.c. */
	if (one == NULL || other == NULL ||
	    (!d->config.allow_same_host && !share_domain(d, a, b)))
		return false;
	return (boot_of(d, a) != 0 && boot_of(d, a) == boot_of(d, b)) ||
	       petal_host_alike(one->address, other->address);
}

/* A node that has not sent its HELLO since this one started may be on any host of its domain. */
static bool may_share_host(const struct replica *d, uint32_t member,
			   uint32_t node)
{
	return member != d->config.self && !d->peers[member].known &&
	       share_domain(d, member, node);
}

static uint32_t member_after(const struct petal_ring_config *config, unsigned i,
			     unsigned steps)
{
	return config->members[(i + steps) % PETAL_LOG_MEMBERS];
}

const char *replica_domains_refusal(const struct replica *d,
				    const struct petal_ring_config *config,
				    unsigned leaves, uint32_t node)
{
	uint32_t one = member_after(config, leaves, 1);
	uint32_t other = member_after(config, leaves, 2);
	unsigned shared =
		share_domain(d, one, node) + share_domain(d, other, node);

	if (shared == 0 || d->config.allow_same_host)
		return NULL;
	if (replica_domains_share_host(d, one, node) ||
	    replica_domains_share_host(d, other, node))
		return "the new node is on the host of a member that stays: "
		       "choose a node of another host";
	if (shared == 2)
		return "all three copies would be in one failure domain: "
		       "choose a node of another domain";
	if (d->keeps_domains_apart)
		return "the new node is in the failure domain of a member that "
		       "stays, and allow_same_domain is no";
	if (may_share_host(d, one, node) || may_share_host(d, other, node))
		return "the new node is in the failure domain of a member that "
		       "stays, and whose host is unknown: choose a node of "
		       "another domain";
	return NULL;
}

/* Whether @node is in the domain of a member other than @i. */
static bool has_neighbour(const struct replica *d,
			  const struct petal_ring_config *config, unsigned i,
			  uint32_t node)
{
	return share_domain(d, member_after(config, i, 1), node) ||
	       share_domain(d, member_after(config, i, 2), node);
}

bool replica_domains_narrows(const struct replica *d,
			     const struct petal_ring_config *config,
			     unsigned leaves, uint32_t node)
{
	return has_neighbour(d, config, leaves, node) &&
	       !has_neighbour(d, config, leaves, config->members[leaves]);
}

const char *replica_domains_say_no_spare(const struct replica *d)
{
	return d->keeps_domains_apart
		       ? "no other node is up in a failure domain of its own, and "
			 "allow_same_domain is no: start one, or add one"
		       : "no other node is up in a failure domain of its own, or on "
			 "a second host of one: start one, or add one";
}

const char *replica_domains_shared(const struct replica *d,
				   const struct petal_ring_config *config)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (has_neighbour(d, config, i, config->members[i]))
			return petal_member_find(&d->members,
						 config->members[i])
				->domain;
	}
	return NULL;
}
