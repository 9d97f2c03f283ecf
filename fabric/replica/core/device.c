/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/device.h"

#include <errno.h>
#include <inttypes.h>

#include "fabric/protocol/replication/device.h"
#include "fabric/replica/core/logging.h"
#include "shm/clock.h"

#define LOOK_NS PETAL_MS(100)
#define WIPE_NS PETAL_MS(1)

static_assert(DAEMON_SLOTS_MAX <= PETAL_DEVICE_GATES, "a gate for each slot");

static unsigned slot_of(const struct daemon_ring *ring)
{
	return (unsigned)(ring - ring->daemon->rings);
}

/* An offer leaves nothing behind, and the tokens do not depend on connections. */
static void ignore_peer(struct replica *, uint32_t)
{
}

static void decline(struct replica *, uint32_t, const struct daemon_way_offer *)
{
}

static int offer_gate(struct daemon_ring *ring, struct daemon_way_offer *offer)
{
	struct replica *d = ring->daemon;
	uint64_t random;

	d->world.random(d, &random, sizeof(random));
	ring->backup.device_gate = petal_device_offer(
		d->device.map, slot_of(ring), ring->config.primary, random);
	if (ring->backup.device_gate == NULL)
		return -EXDEV;
	offer->place[0] = ring->backup.device_gate->token;
	return 0;
}

static void withdraw(struct daemon_ring *ring)
{
	petal_device_withdraw(&ring->daemon->device.map->gates[slot_of(ring)]);
}

static int take_extent(struct daemon_ring *ring, unsigned member,
		       const struct daemon_way_offer *offer)
{
	struct replica *d = ring->daemon;
	struct petal_device_extent *extent = NULL;
	int err = petal_device_accept(d->device.map,
				      ring->config.members[member],
				      offer->place[0], ring->config.data_bytes,
				      &extent);

	if (err == -ENOSPC && !d->device.said_full)
		replica_say(d, DAEMON_WARNING,
			    "ring '%s' replicates over the network, because "
			    "this node's share of the device has no room for "
			    "%" PRIu64 " more bytes",
			    ring->config.name, ring->config.data_bytes);
	d->device.said_full = err == -ENOSPC;
	ring->members[member].target = extent;
	return err;
}

static void leave(struct daemon_ring *ring, unsigned member)
{
	struct petal_device_extent *extent = ring->members[member].target;

	extent->state = PETAL_DEVICE_LEFT;
}

static const uint8_t *copy(struct daemon_ring *ring, unsigned member,
			   uint64_t pos, uint64_t length)
{
	return petal_device_copy(ring->daemon->device.map,
				 ring->members[member].target, pos,
				 petal_log_at(&ring->log, pos), length);
}

static uint64_t landed_pos(struct daemon_ring *ring, unsigned member)
{
	return petal_device_is_open(ring->daemon->device.map,
				    ring->members[member].target)
		       ? UINT64_MAX
		       : 0;
}

const struct replica_way daemon_device_way = {
	.meet = ignore_peer,
	.miss = ignore_peer,
	.offer = offer_gate,
	.withdraw = withdraw,
	.accept = take_extent,
	.decline = decline,
	.leave = leave,
	.copy = copy,
	.landed_pos = landed_pos,
};

/* A node that was removed from the cluster never withdraws its gates, and never speaks again. */
static bool is_needed(const struct replica *d,
		      const struct petal_device_extent *extent)
{
	return (!d->checked ||
		petal_member_find(&d->members, extent->backup) != NULL) &&
	       petal_device_is_offered(d->device.map, extent);
}

void replica_device_step(struct replica *d)
{
	struct daemon_device *device = &d->device;

	if (d->now_ns < replica_device_due_ns(d))
		return;
	for (struct petal_device_extent *extent = device->map->first;
	     extent != NULL && !device->is_wiping; extent = extent->next) {
		if (extent->state == PETAL_DEVICE_LEFT && !is_needed(d, extent))
			extent->state = PETAL_DEVICE_RELEASED;
	}
	device->is_wiping = petal_device_wipe(device->map);
	device->step_ns = d->now_ns + (device->is_wiping ? WIPE_NS : LOOK_NS);
}

uint64_t replica_device_next_ns(const struct replica *d)
{
	return d->device.is_wiping ? d->device.step_ns : PETAL_CLOCK_NEVER;
}

uint64_t replica_device_due_ns(const struct replica *d)
{
	return d->device.map != NULL ? d->device.step_ns : PETAL_CLOCK_NEVER;
}
