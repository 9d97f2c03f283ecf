/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The product's way "device" on plain memory, which outlives all processes and power cuts.
 * unit/fabric/device_test.c has the caches.
 *
 * The checker scans the extents by itself, and takes the state of a gate from its backup:
 *
 * - I4: a primary counts only records that were intact in the extent while the backup was started,
 *   or that the backup has acknowledged. A dead backup counts until its node starts again.
 * - An extent is zero when a new log gets it.
 */
#include "tests/sim/private.h"

#include <sys/mman.h>
#include <sys/param.h>

#include "fabric/protocol/replication/device.h"
#include "fabric/replica/core/device.h"

#define SHARE_BYTES (PETAL_DEVICE_TABLES_BYTES + (UINT64_C(4) << 20))
#define SMALL_SHARE_BYTES (PETAL_DEVICE_TABLES_BYTES + (UINT64_C(640) << 10))
#define DEVICE_BYTES (PETAL_DEVICE_LABELS_BYTES + SIM_NODES * SHARE_BYTES)

enum { MARK_EXTENT = 24, MARK_FULL, MARK_DEAD, MARK_SHUT };

/* The checker. */

static struct sim_extent *find_extent(const struct sim *sim, uint64_t token)
{
	for (size_t i = sim->ways.extents.count; i-- > 0;) {
		if (sim->ways.extents.at[i].token == token)
			return &sim->ways.extents.at[i];
	}
	return NULL;
}

static uint64_t token_of(const struct daemon_ring *slot)
{
	return slot->used && slot->role == DAEMON_BACKUP &&
			       slot->backup.device_gate != NULL
		       ? slot->backup.device_gate->token
		       : 0;
}

bool sim_device_scan(const struct daemon_ring *backup,
		     struct petal_record_cursor *ret_end)
{
	const struct petal_backup *b = &backup->backup;
	struct sim_extent *extent =
		find_extent(sim_node_of(backup->daemon)->sim, token_of(backup));
	struct petal_record_cursor *end;

	if (extent == NULL || !b->started)
		return false;
	end = &extent->end;
	if (extent->starts != b->counts.starts || end->pos < b->cursor.pos)
		*end = b->cursor;
	extent->starts = b->counts.starts;
	while (petal_record_check(
		       extent->data + end->pos % b->log->geometry.data_bytes,
		       petal_log_run(b->log, end->pos, UINT64_MAX), end) == 0)
		continue;
	*ret_end = *end;
	return true;
}

/* Returns how far the backup has been seen to hold records. */
static uint64_t observe(const struct daemon_ring *ring, unsigned member)
{
	struct sim *sim = sim_node_of(ring->daemon)->sim;
	const struct petal_device_extent *target = ring->members[member].target;
	struct sim_extent *extent = find_extent(sim, target->token);
	const struct replica *d = sim->nodes[target->backup].d;
	struct petal_record_cursor end = { 0 };

	if (d == NULL)
		end = ring->primary.replication.members[member].copied;
	for (unsigned i = 0; d != NULL && i < d->slots_end; i++) {
		if (token_of(&d->rings[i]) == target->token)
			sim_device_scan(&d->rings[i], &end);
	}
	return extent->seen_pos = MAX(extent->seen_pos, end.pos);
}

void sim_device_check(const struct sim_ring *ring,
		      const struct daemon_ring *slot)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&slot->primary.replication.members[i];

		if (slot->members[i].way != DAEMON_WAY_DEVICE ||
		    member->held_pos <= member->memory_pos)
			continue;
		SIM_EXPECT(
			ring->sim, member->held_pos <= observe(slot, i),
			"I4: epoch %u of r%u counts n%u up to position %" PRIu64
			", which it does not hold on the device",
			slot->config.epoch, ring->index,
			slot->config.members[i], member->held_pos);
	}
}

/* The way. */

static bool is_zero(const uint8_t *bytes, size_t length)
{
	return bytes[0] == 0 && memcmp(bytes, bytes + 1, length - 1) == 0;
}

static int take_extent(struct daemon_ring *ring, unsigned member,
		       const struct daemon_way_offer *offer)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	int err = daemon_device_way.accept(ring, member, offer);
	const struct petal_device_extent *target = ring->members[member].target;
	const uint8_t *data;

	if (err == -ENOSPC)
		sim_ways_mark(node, MARK_FULL, "finds its share full");
	if (err < 0 || find_extent(node->sim, target->token) != NULL)
		return err;
	data = node->sim->ways.device + PETAL_DEVICE_LABELS_BYTES +
	       (node->id - 1) * node->device->share_bytes + target->offset;
	SIM_EXPECT(node->sim, is_zero(data, target->bytes),
		   "n%u gives a new log an extent with old records", node->id);
	*SIM_PUSH(node->sim->ways.extents) =
		(struct sim_extent){ .token = target->token, .data = data };
	sim_ways_mark(node, MARK_EXTENT, "takes an extent of the device");
	return 0;
}

static const uint8_t *copy(struct daemon_ring *ring, unsigned member,
			   uint64_t pos, uint64_t length)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	const uint8_t *bytes;
	uint8_t *spoilt;

	sim_pause_at(node, SIM_BEFORE_COPY);
	spoilt = sim_ways_spoilt_byte(ring, member, pos);
	if (spoilt != NULL)
		*spoilt ^= 0x80;
	bytes = daemon_device_way.copy(ring, member, pos, length);
	if (spoilt != NULL && node->spoil == SIM_SPOIL_BRIEFLY)
		*spoilt ^= 0x80;
	if (spoilt != NULL)
		node->spoil = SIM_SPOIL_NONE;
	return bytes;
}

static uint64_t landed_pos(struct daemon_ring *ring, unsigned member)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	uint64_t pos;

	sim_pause_at(node, SIM_BEFORE_GATE);
	observe(ring, member);
	pos = daemon_device_way.landed_pos(ring, member);
	if (pos != 0 &&
	    node->sim->nodes[ring->config.members[member]].d == NULL)
		sim_ways_mark(node, MARK_DEAD,
			      "counts a dead backup on the device");
	if (pos == 0 && ring->primary.replication.members[member].has_spoken)
		sim_ways_mark(node, MARK_SHUT, "finds a gate shut");
	return pos;
}

void sim_device_open(struct sim_node *node)
{
	static struct replica_way way;
	struct sim_ways *ways = &node->sim->ways;

	way = daemon_device_way;
	way.accept = take_extent;
	way.copy = copy;
	way.landed_pos = landed_pos;
	if (ways->device == NULL)
		ways->device = mmap(NULL, DEVICE_BYTES, PROT_READ | PROT_WRITE,
				    MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (node->device == NULL)
		node->device = aligned_alloc(64, sizeof(*node->device));
	if (ways->device == MAP_FAILED || node->device == NULL)
		abort();
	memset(node->device, 0, offsetof(struct petal_device, copy));
	node->device->memory = ways->device;
	node->device->share_bytes = ways->are_flaky ? SMALL_SHARE_BYTES
						    : SHARE_BYTES;
	node->device->shares = SIM_NODES;
	node->device->self = node->id;
	assert_ok(petal_device_init(
		node->device, (struct petal_device_label){
				      .cluster = 1, .disk = 1, .address = 1 }));
	node->d->device.map = node->device;
	node->d->world.ways[DAEMON_WAY_DEVICE] = &way;
}

void sim_device_close(struct sim *sim)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++)
		free(sim->nodes[id].device);
	if (sim->ways.device != NULL)
		munmap(sim->ways.device, DEVICE_BYTES);
	free(sim->ways.extents.at);
}
