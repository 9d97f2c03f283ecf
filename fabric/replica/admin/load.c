/* SPDX-License-Identifier: Apache-2.0 */
/* Says what the balancer and "petal place" have to know about this node. */
#include "fabric/replica/admin/load.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "fabric/replica/core/doze.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/core/slots.h"
#include "shm/crc32c.h"

/* So many rings fit into one message. With more, the answer omits the idle ones. */
#define RINGS_TOLD 64u

/* A program uses all shards of its ring, and only the first one stays beside it. */
static bool may_stay(const struct daemon_ring *ring)
{
	return strchr(ring->config.name, '.') == NULL;
}

static bool is_open_here(const struct daemon_ring *ring)
{
	if (!may_stay(ring))
		return false;
	for (uint32_t owner = 1;
	     ring->open_count > 0 && owner < PETAL_LOG_OWNERS; owner++) {
		if (ring->owners[owner].is_open &&
		    !ring->owners[owner].is_front)
			return true;
	}
	return false;
}

bool replica_load_is_local(const struct daemon_ring *ring)
{
	const struct replica *d = ring->daemon;

	/* A short program may come and go between two surveys. */
	return is_open_here(ring) ||
	       (ring->local_ns != 0 && may_stay(ring) &&
		d->now_ns < ring->local_ns + d->failback.wait_ns / 3);
}

bool replica_load_may_lead(const struct replica *d, uint32_t node)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (d->config.nodes[i].member.node == node)
			return d->config.nodes[i].clients[0] != '\0';
	}
	return false;
}

int replica_load_check_fronts(const struct replica *d,
			      const struct petal_ring_config *config,
			      char why[PETAL_SHAPE_WHY])
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_member_node *member =
			petal_member_find(&d->members, config->members[i]);

		if (replica_load_may_lead(d, config->members[i]))
			continue;
		snprintf(why, PETAL_SHAPE_WHY,
			 "node '%s' has no address for clients, which shards "
			 "need to reach each other: see petald.conf(5)",
			 member == NULL ? "?" : member->name);
		return -EOPNOTSUPP;
	}
	return 0;
}

uint8_t replica_load_group(const struct petal_ring_config *config)
{
	char ring[PETAL_QUEUE_NAME_BYTES];

	if (petal_shape_outbox(config) == 0)
		return 0;
	petal_lanes_ring(config->name, ring);
	return (uint8_t)(1 + petal_crc32c(0, ring, strlen(ring)) % UINT8_MAX);
}

static json_t *group_json(const struct daemon_ring *ring)
{
	const uint8_t group = replica_load_group(&ring->config);

	return group == 0 ? NULL : json_integer(group);
}

json_t *replica_load_json(struct replica *d, const json_t *request,
			  uint64_t free_bytes)
{
	bool (*is_used)(const struct daemon_ring *) =
		json_is_true(json_object_get(request, "lately"))
			? replica_load_is_local
			: is_open_here;
	struct petal_journal_stats stats;
	json_t *rings = json_array();

	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring) &&
		    ring->role == DAEMON_PRIMARY &&
		    json_array_size(rings) < RINGS_TOLD &&
		    (d->slots_end <= RINGS_TOLD ||
		     !replica_doze_is_agreed(ring) || is_used(ring)))
			json_array_append_new(
				rings,
				json_pack(
					"{s:s, s:I, s:b, s:o*, s:I}", "name",
					ring->config.name, "lsn",
					(json_int_t)ring->primary.accepted.lsn,
					"used_here", is_used(ring), "group",
					group_json(ring), "disk_kib",
					(json_int_t)howmany(
						replica_place_disk_bytes(ring),
						1024)));
	}
	d->world.journal.stats(d->journal, &stats);
	return json_pack("{s:b, s:I, s:I, s:I, s:I, s:I, s:b, s:b, s:o}", "ok",
			 1, "now_ns", (json_int_t)d->now_ns, "free_bytes",
			 (json_int_t)free_bytes, "journal_bytes",
			 (json_int_t)stats.capacity_bytes, "ring_bytes_max",
			 (json_int_t)replica_slots_journal_kib(d) << 9,
			 "disk_room_bytes",
			 (json_int_t)MIN(replica_place_disk_room(d), INT64_MAX),
			 "clients", replica_load_may_lead(d, d->config.self),
			 "allow_same_host", d->config.allow_same_host, "rings",
			 rings);
}
