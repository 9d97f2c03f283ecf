/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks the registry whether a ring exists, and whether this node is a member.
 * The loop needs this for rings that have no slot.
 */
#include "fabric/replica/tie.h"

#include <string.h>

#include "fabric/replica/former.h"

struct search {
	uint64_t ring;
	uint32_t member;
	enum daemon_tie tie;
};

static bool has_node(const struct petal_ring_config *config, uint32_t node)
{
	return petal_ring_config_member(config, node) >= 0 ||
	       daemon_former_find(config, node) >= 0;
}

static int visit_config(void *arg, const char *key, const void *value,
			uint32_t length, uint64_t version)
{
	const char *name = key + strlen(PETAL_RING_CONFIG_PREFIX);
	struct search *search = arg;
	struct petal_ring_config config;

	/*
	 * A value that this release cannot read may belong to any ring. So the
	 * node takes itself for a member, and drops nothing.
	 */
	if (petal_ring_config_parse(name, value, length, version, &config) < 0)
		search->tie = DAEMON_TIE_MEMBER;
	else if (config.id == search->ring)
		search->tie = has_node(&config, search->member)
				      ? DAEMON_TIE_MEMBER
				      : DAEMON_TIE_LOST;
	return search->tie == DAEMON_TIE_MEMBER;
}

enum daemon_tie daemon_tie_of(struct replica *d, uint64_t id)
{
	struct search search = { .ring = id, .member = d->config.self };

	d->world.registry.each(d->registry, PETAL_RING_CONFIG_PREFIX,
			       visit_config, &search);
	return search.tie;
}

bool daemon_tie_is_back(const struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;
	struct petal_registry_status status;

	d->world.registry.status(d->registry, &status);
	return ring->config.version < status.revision &&
	       daemon_tie_of(d, ring->config.id) == DAEMON_TIE_MEMBER;
}

struct finding {
	uint32_t node;
	bool is_found;
	struct petal_ring_config *config;
};

static int visit_for_node(void *arg, const char *key, const void *value,
			  uint32_t length, uint64_t version)
{
	const char *name = key + strlen(PETAL_RING_CONFIG_PREFIX);
	struct finding *finding = arg;

	finding->is_found = petal_ring_config_parse(name, value, length,
						    version,
						    finding->config) == 0 &&
			    has_node(finding->config, finding->node);
	return finding->is_found;
}

bool daemon_tie_find(struct replica *d, uint32_t node,
		     struct petal_ring_config *ret_config)
{
	struct finding finding = { .node = node, .config = ret_config };

	d->world.registry.each(d->registry, PETAL_RING_CONFIG_PREFIX,
			       visit_for_node, &finding);
	return finding.is_found;
}
