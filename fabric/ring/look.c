/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/yield.h"
#include "fabric/log/poll.h"
#include "fabric/ring/private.h"

/* A thread has one for all its rings, because it has one CPU. */
static _Thread_local struct petal_poll own;

void ring_look_begin(const struct petal_ring *ring)
{
	uint16_t us = ring_begin_wait(ring, &own);

	petal_poll_begin(&own, us, us == 0 ? 0 : petal_clock_now_ns());
}

bool ring_looks(const struct petal_ring *ring, uint64_t deadline_ns)
{
	uint16_t us = ring_poll_us(ring);
	uint64_t now_ns = petal_poll_is_on(&own) ? petal_clock_now_ns() : 0;

	if (now_ns >= deadline_ns || !petal_poll_goes_on(&own, us, now_ns))
		return false;
	if (petal_poll_spins(&own, us, now_ns, ring_has_lane(ring),
			     us == PETAL_CONFIG_POLL_ALWAYS))
		petal_yield_core();
	else if (petal_poll_yields(&own, us))
		sched_yield();
	return petal_poll_goes_on(&own, us, petal_clock_now_ns());
}
