/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/memos.h"

#include "shm/clock.h"

static int64_t day_offset_ns(const struct replica *d)
{
	return petal_memo_day_offset(d->world.day_ns(d), d->world.now_ns(d));
}

void daemon_memos_open(struct replica *d)
{
	d->day_offset_ns = day_offset_ns(d);
}

struct petal_memo_day daemon_memos_day(void *self)
{
	const struct daemon_ring *ring = self;
	int64_t first_ns = ring->daemon->day_offset_ns,
		ns = day_offset_ns(ring->daemon);

	return ns < first_ns ? (struct petal_memo_day){ ns, first_ns }
			     : (struct petal_memo_day){ first_ns, ns };
}

uint64_t daemon_memos_now_ns(void *self)
{
	const struct daemon_ring *ring = self;

	return ring->daemon->world.now_ns(ring->daemon);
}

uint32_t daemon_memos_tag(void *self)
{
	const struct daemon_ring *ring = self;
	uint64_t random;

	ring->daemon->world.random(ring->daemon, &random, sizeof(random));
	return (uint32_t)(1 + random % INT32_MAX) << 1;
}
