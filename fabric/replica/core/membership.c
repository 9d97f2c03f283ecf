/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks the registry whether a ring exists, and whether this node is a member.
 * The loop needs this for rings that have no slot.
 */
#include "fabric/replica/core/membership.h"

#include <stdio.h>
#include <string.h>

#include "fabric/replica/core/former.h"
#include "fabric/replica/core/slots.h"
#include "shm/crc32c.h"

struct search {
	struct replica *daemon;
	uint64_t ring;
	uint32_t member;
	enum daemon_tie tie;
};

static bool has_node(const struct petal_ring_config *config, uint32_t node)
{
	return petal_ring_config_member(config, node) >= 0 ||
	       replica_former_find(config, node) >= 0;
}

static int visit_config(void *arg, const char *key, const void *value,
			uint32_t length, uint64_t version)
{
	const char *name = key + strlen(PETAL_RING_CONFIG_PREFIX);
	struct search *search = arg;
	const struct daemon_ring *known =
		replica_slots_find(search->daemon, name);
	struct petal_ring_config config;

	/* Parsing the values of all other rings would take milliseconds. */
	if (known != NULL && known->config.version == version &&
	    known->config.id != search->ring)
		return 0;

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

static uint64_t own_revision(const struct replica *d)
{
	struct petal_registry_status status;

	d->world.registry.status(d->registry, &status);
	return status.revision;
}

void replica_tie_note_deleted(struct replica *d, uint64_t id, uint64_t revision)
{
	struct daemon_deleted *deleted = &d->deleted;

	replica_ahead_drop(d, replica_ahead_find(d, id));
	if (own_revision(d) >= deleted->revision)
		deleted->count = 0;
	if (own_revision(d) >= revision || replica_tie_is_deleted(d, id) ||
	    deleted->count == DAEMON_RINGS_MAX)
		return;
	deleted->ids[deleted->count++] = id;
	if (revision > deleted->revision)
		deleted->revision = revision;
}

bool replica_tie_is_deleted(const struct replica *d, uint64_t id)
{
	for (unsigned i = 0; i < d->deleted.count; i++) {
		if (d->deleted.ids[i] == id)
			return own_revision(d) < d->deleted.revision;
	}
	return false;
}

void replica_tie_note_birth(struct replica *d,
			    const struct petal_ring_config *config)
{
	struct daemon_births *births = &d->births;
	struct daemon_birth *birth = births->at;

	while (birth < births->at + DAEMON_RINGS_MAX && birth->id != config->id)
		birth++;
	if (birth == births->at + DAEMON_RINGS_MAX) {
		birth = &births->at[births->next++ % DAEMON_RINGS_MAX];
		*birth = (struct daemon_birth){
			.id = (uint32_t)config->id,
			.name_crc = petal_crc32c(0, config->name,
						 strlen(config->name)),
		};
	}
	/* A registry that starts shows rings that are long gone. */
	if (birth->whole_ns == 0 && d->checked &&
	    config->stage == PETAL_RING_CONFIG_WHOLE)
		birth->whole_ns = d->now_ns;
}

bool replica_tie_was_born(const struct replica *d, const char *name,
			  uint64_t id, uint64_t since_ns)
{
	const uint32_t crc = petal_crc32c(0, name, strlen(name));

	for (unsigned i = 0; i < DAEMON_RINGS_MAX; i++) {
		const struct daemon_birth *birth = &d->births.at[i];

		if (birth->id != 0 && birth->name_crc == crc &&
		    (birth->id == id || birth->whole_ns > since_ns))
			return true;
	}
	return false;
}

enum daemon_tie replica_tie_of(struct replica *d, uint64_t id)
{
	struct search search = { .daemon = d,
				 .ring = id,
				 .member = d->config.self };
	const struct daemon_ring *ring = replica_slots_by_id(d, id);
	char key[PETAL_REGISTRY_KEY_MAX + 1];

	if (replica_tie_is_deleted(d, id))
		return DAEMON_TIE_NONE;
	if (replica_ahead_outranks(d, replica_ahead_find(d, id), NULL))
		return DAEMON_TIE_MEMBER;
	if (ring != NULL) {
		snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s",
			 ring->config.name);
		d->world.registry.each(d->registry, key, visit_config, &search);
	}
	if (search.tie != DAEMON_TIE_MEMBER)
		d->world.registry.each(d->registry, PETAL_RING_CONFIG_PREFIX,
				       visit_config, &search);
	return search.tie;
}

bool replica_tie_is_back(const struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	return ring->config.version < own_revision(d) &&
	       replica_tie_of(d, ring->config.id) == DAEMON_TIE_MEMBER;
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

bool replica_tie_find(struct replica *d, uint32_t node,
		      struct petal_ring_config *ret_config)
{
	struct finding finding = { .node = node, .config = ret_config };

	d->world.registry.each(d->registry, PETAL_RING_CONFIG_PREFIX,
			       visit_for_node, &finding);
	return finding.is_found;
}

bool replica_tie_read(struct replica *d, const char *name,
		      struct petal_ring_config *ret_config)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1], value[PETAL_REGISTRY_VALUE_MAX];
	uint64_t version;
	uint32_t length;

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%.31s", name);
	return d->world.registry.get(d->registry, key, value, sizeof(value),
				     &length, &version) == 0 &&
	       petal_ring_config_parse(name, value, length, version,
				       ret_config) == 0 &&
	       !replica_tie_is_deleted(d, ret_config->id);
}
