/* SPDX-License-Identifier: Apache-2.0 */
/* Says what "petal place" has to know about this node. */
#include "fabric/daemon/load.h"

#include "fabric/daemon/front.h"
#include "fabric/daemon/stock.h"
#include "fabric/replica/doze.h"
#include "fabric/replica/opens.h"
#include "fabric/replica/slots.h"
#include "fabric/replica/space.h"

/* An unknown amount is told as this one, which JSON and all readers can hold. */
/* So many rings fit into one message. With more, the answer omits the idle ones. */
#define RINGS_TOLD 80u
#define FREE_BYTES_MAX (UINT64_C(1) << 50)

static uint64_t free_bytes(const struct daemon *d)
{
	uint64_t bytes = petal_segment_room_bytes();

	return bytes < FREE_BYTES_MAX ? bytes + daemon_stock_bytes(d)
				      : FREE_BYTES_MAX;
}

/* Whether a program of this host uses the ring through shared memory. */
static bool is_used_here(const struct daemon *d, const struct daemon_ring *ring)
{
	for (uint32_t owner = 1; owner < PETAL_LOG_OWNERS; owner++) {
		int pid = ring->primary.replication.owners[owner].attached
				  ? daemon_opens_pid(ring, owner)
				  : 0;

		if (pid != 0 && !daemon_front_is(d, pid))
			return true;
	}
	return false;
}

static bool has_clients(const struct daemon *d)
{
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		if (d->node.config.nodes[i].member.node == d->node.config.self)
			return d->node.config.nodes[i].clients[0] != '\0';
	}
	return false;
}

json_t *daemon_load_json(const struct daemon *d)
{
	struct petal_journal_stats stats;
	json_t *rings = json_array();

	for (unsigned i = 0; i < d->node.slots_end; i++) {
		const struct daemon_ring *ring = &d->node.rings[i];

		if (daemon_slots_is_current(ring) &&
		    ring->role == DAEMON_PRIMARY &&
		    json_array_size(rings) < RINGS_TOLD &&
		    (d->node.slots_end <= RINGS_TOLD ||
		     !daemon_doze_is_agreed(ring)))
			json_array_append_new(
				rings,
				json_pack("{s:s, s:I, s:b}", "name",
					  ring->config.name, "lsn",
					  (json_int_t)ring->primary.accepted.lsn,
					  "used_here", is_used_here(d, ring)));
	}
	petal_journal_stats(d->node.journal, &stats);
	return json_pack("{s:b, s:I, s:I, s:I, s:I, s:b, s:b, s:o}", "ok", 1,
			 "now_ns", (json_int_t)d->node.now_ns, "free_bytes",
			 (json_int_t)free_bytes(d), "journal_bytes",
			 (json_int_t)stats.capacity_bytes, "ring_bytes_max",
			 (json_int_t)daemon_slots_journal_kib(&d->node) << 9,
			 "clients", has_clients(d), "allow_same_host",
			 d->node.config.allow_same_host, "rings", rings);
}
