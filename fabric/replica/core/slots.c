/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of rings. Each ring has a slot for its present epoch, and others
 * for what is left of earlier ones.
 */
#include "fabric/replica/core/slots.h"

#include <string.h>

#include "fabric/config/shape.h"
#include "shm/crc32c.h"

static bool has_name(const struct daemon_ring *ring, const char *name)
{
	return replica_slots_is_current(ring) &&
	       strcmp(ring->config.name, name) == 0;
}

struct daemon_ring *replica_slots_find(struct replica *d, const char *name)
{
	uint16_t *hint = &d->name_hints[replica_slots_hint(
		petal_crc32c(0, name, strlen(name)))];

	if (has_name(&d->rings[*hint], name))
		return &d->rings[*hint];
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (has_name(&d->rings[i], name)) {
			*hint = (uint16_t)i;
			return &d->rings[i];
		}
	}
	return NULL;
}

static bool has_id(const struct daemon_ring *ring, uint64_t id)
{
	return replica_slots_is_current(ring) && ring->config.id == id;
}

struct daemon_ring *replica_slots_by_id(struct replica *d, uint64_t id)
{
	uint16_t *hint = &d->id_hints[replica_slots_hint(id)];

	if (has_id(&d->rings[*hint], id))
		return &d->rings[*hint];
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (has_id(&d->rings[i], id)) {
			*hint = (uint16_t)i;
			return &d->rings[i];
		}
	}
	return NULL;
}

/*
 * A deleted ring counts until its slot is closed. The slot of an older epoch
 * does not count, because its ring has a newer one.
 */
unsigned replica_slots_rings(const struct replica *d)
{
	unsigned count = 0;

	for (unsigned i = 0; i < d->slots_end; i++)
		count += d->rings[i].used && !d->rings[i].superseded;
	return count;
}

bool replica_slots_full(const struct replica *d)
{
	return d->slots_end >= DAEMON_RINGS_MAX &&
	       replica_slots_rings(d) >= DAEMON_RINGS_MAX;
}

uint64_t replica_slots_bytes(const struct petal_ring_config *config)
{
	struct petal_log_geometry geometry = petal_ring_config_geometry(config);

	return petal_log_bytes(&geometry) -
	       (config->is_sparse ? config->data_bytes : 0);
}

bool replica_slots_may_grow(const struct replica *d, uint64_t id,
			    uint64_t data_bytes)
{
	uint64_t bytes = data_bytes;

	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) ||
		    ring->config.full_order == 0 ||
		    ring->role == DAEMON_NOT_MEMBER || ring->config.id == id)
			continue;
		bytes += ring->swapping && ring->reshape.data_bytes >
						   ring->config.data_bytes
				 ? ring->reshape.data_bytes
				 : ring->config.data_bytes;
	}
	return bytes <= d->budget_bytes;
}

/*
 * A ring with memory takes over the journal's state from its older slot. So it
 * is the one to be told of a batch, even if the batch was read from the older
 * slot.
 */
struct daemon_ring *replica_slots_journaled(struct daemon_ring *ring)
{
	if (ring == NULL || ring->log.marks != NULL)
		return ring;
	return ring->older;
}

uint32_t replica_slots_journal_kib(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	return stats.range_bytes_max >= PETAL_LOG_RECORD_BYTES_MAX
		       ? UINT32_MAX
		       : (uint32_t)(stats.capacity_bytes >> 10);
}

struct daemon_disk *replica_slots_disk(struct replica *d, uint64_t id)
{
	uint16_t *hint = &d->disk_hints[replica_slots_hint(id)];

	if (id != 0 && d->disks[*hint].ring == id)
		return &d->disks[*hint];
	for (unsigned i = 0; i < d->disk_count; i++) {
		if (d->disks[i].ring == id) {
			*hint = (uint16_t)i;
			return &d->disks[i];
		}
	}
	return NULL;
}

int replica_slots_have_memory(struct replica *d, uint64_t bytes,
			      const struct daemon_ring *resized)
{
	int err = d->world.memory.room(d, bytes), refusal = 0;

	if (err >= 0 && resized != NULL && resized->role != DAEMON_NOT_MEMBER &&
	    bytes > resized->config.data_bytes)
		refusal = d->world.memory.may_grow(
			d, bytes - resized->config.data_bytes);
	return refusal < 0 ? refusal : err;
}

const struct daemon_import *replica_slots_import(const struct daemon_ring *ring)
{
	const struct daemon_import *import = &ring->daemon->import;

	return ring->config.is_restoring && import->ring == ring->config.id &&
			       import->epoch == ring->config.epoch
		       ? import
		       : NULL;
}

struct daemon_ring *replica_slots_parent(const struct daemon_ring *child)
{
	char name[PETAL_QUEUE_NAME_BYTES], other[PETAL_QUEUE_NAME_BYTES];
	struct replica *d = child->daemon;
	unsigned first;

	if (!petal_shape_is_unborn(&child->config))
		return NULL;
	first = petal_lanes_ring(child->config.name, name);
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) ||
		    !ring->config.is_splitting || ring->config.is_restoring)
			continue;
		petal_lanes_ring(ring->config.name, other);
		if (strcmp(name, other) == 0 &&
		    petal_shape_lanes(&ring->config).end == first)
			return ring;
	}
	return NULL;
}

bool replica_slots_may_take_cut(const struct daemon_ring *ring)
{
	return petal_shape_is_unborn(&ring->config) && ring->older != NULL &&
	       ring->older->role == DAEMON_PRIMARY &&
	       ring->older->config.epoch == 1;
}

bool replica_slots_is_open(const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;

	return ring->role == DAEMON_PRIMARY && !ring->config.recovering &&
	       !ring->config.is_restoring && !p->deposed && !p->halted &&
	       p->dispatched_pos >= p->start_pos;
}
