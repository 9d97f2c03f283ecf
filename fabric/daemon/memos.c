/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/memos.h"

#include <sodium.h>

#include "shm/clock.h"

static int64_t day_offset_ns(void)
{
	return petal_memo_day_offset(petal_clock_realtime_ns(),
				     petal_clock_now_ns());
}

void daemon_memos_open(struct daemon *d)
{
	d->day_offset_ns = day_offset_ns();
}

struct petal_memo_day daemon_memos_day(void *self)
{
	const struct daemon_ring *ring = self;
	int64_t first_ns = ring->daemon->day_offset_ns, ns = day_offset_ns();

	return ns < first_ns ? (struct petal_memo_day){ ns, first_ns }
			     : (struct petal_memo_day){ first_ns, ns };
}

uint64_t daemon_memos_now_ns(void *self)
{
	(void)self;
	return petal_clock_now_ns();
}

/*
 * All nodes count, because workers may run on any host. A node that is away
 * counts with the release that it had.
 */
uint32_t daemon_memos_tag(void *self)
{
	const struct daemon_ring *ring = self;

	for (unsigned i = 0; i < PETAL_WIRE_PEER_MAX; i++) {
		if (ring->daemon->peers[i].lacks_stamps)
			return 0;
	}
	return (1 + randombytes_uniform(INT32_MAX)) << 1;
}
