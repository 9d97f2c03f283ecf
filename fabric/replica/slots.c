/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of rings. Each ring has a slot for its present epoch, and others
 * for what is left of earlier ones.
 */
#include "fabric/replica/slots.h"

#include <string.h>

bool daemon_slots_is_current(const struct daemon_ring *ring)
{
	return ring->used && !ring->closing && !ring->superseded;
}

struct daemon_ring *daemon_slots_find(struct replica *d, const char *name)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (daemon_slots_is_current(&d->rings[i]) &&
		    strcmp(d->rings[i].config.name, name) == 0)
			return &d->rings[i];
	}
	return NULL;
}

struct daemon_ring *daemon_slots_by_id(struct replica *d, uint64_t id)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (daemon_slots_is_current(&d->rings[i]) &&
		    d->rings[i].config.id == id)
			return &d->rings[i];
	}
	return NULL;
}

/*
 * A deleted ring counts until its slot is closed. The slot of an older epoch
 * does not count, because its ring has a newer one.
 */
bool daemon_slots_full(const struct replica *d)
{
	unsigned count = 0;

	for (unsigned i = 0; i < d->slots_end; i++)
		count += d->rings[i].used && !d->rings[i].superseded;
	return count >= DAEMON_RINGS_MAX;
}

unsigned daemon_slots_queues(const struct replica *d)
{
	unsigned count = 0;

	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used && !d->rings[i].superseded)
			count += d->rings[i].config.queue_count;
	}
	return count;
}

/*
 * A ring with memory takes over the journal's state from its older slot. So it
 * is the one to be told of a batch, even if the batch was read from the older
 * slot.
 */
struct daemon_ring *daemon_slots_journaled(struct daemon_ring *ring)
{
	if (ring == NULL || ring->log.marks != NULL)
		return ring;
	return ring->older;
}
