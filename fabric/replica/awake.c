/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/awake.h"

#include "fabric/replica/slots.h"
#include "shm/clock.h"

static_assert(DAEMON_SLOTS_MAX % 64 == 0, "each bit has a slot");

static unsigned slot_of(const struct daemon_ring *ring)
{
	return (unsigned)(ring - ring->daemon->rings);
}

static void wake(struct replica *d, unsigned slot)
{
	d->awake.skipped[slot / 64] &= ~(UINT64_C(1) << slot % 64);
	if (d->awake.sleepers[slot].until_ns == 0)
		return;
	d->awake.sleepers[slot] = (struct daemon_sleeper){ 0 };
}

bool daemon_awake_sleeps(const struct daemon_ring *ring)
{
	return ring->daemon->awake.sleepers[slot_of(ring)].until_ns != 0;
}

struct daemon_ring *daemon_awake_ring(struct daemon_ring *ring)
{
	if (ring == NULL || !ring->used)
		return ring;
	wake(ring->daemon, slot_of(ring));
	ring->has_more = true;
	return ring;
}

struct daemon_ring *daemon_awake_find(struct replica *d, uint64_t id)
{
	return daemon_awake_ring(daemon_slots_by_id(d, id));
}

void daemon_awake_all(struct replica *d)
{
	for (unsigned i = 0; i < d->slots_end; i++)
		daemon_awake_ring(&d->rings[i]);
}

void daemon_awake_due(struct replica *d)
{
	d->awake.count = 0;
	DAEMON_EACH_AWAKE (d, i)
		d->awake.count++;
	if (d->now_ns < d->awake.next_ns)
		return;
	d->awake.next_ns = PETAL_CLOCK_NEVER;
	for (unsigned i = 0; i < d->slots_end; i++) {
		uint64_t until_ns = d->awake.sleepers[i].until_ns;

		if (until_ns != 0 && until_ns <= d->now_ns)
			wake(d, i);
		else if (until_ns != 0 && until_ns < d->awake.next_ns)
			d->awake.next_ns = until_ns;
	}
}

void daemon_awake_skip(struct daemon_ring *ring,
		       const struct daemon_sleeper *sleeper)
{
	struct daemon_awake *awake = &ring->daemon->awake;
	unsigned slot = slot_of(ring);

	wake(ring->daemon, slot);
	awake->skipped[slot / 64] |= UINT64_C(1) << slot % 64;
	if (sleeper == NULL)
		return;
	awake->sleepers[slot] = *sleeper;
	if (sleeper->until_ns < awake->next_ns)
		awake->next_ns = sleeper->until_ns;
}
