/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/yield.h"
#include "fabric/protocol/poll.h"
#include "fabric/ring/private.h"

/* A thread has one for all its rings, because it has one CPU. */
static _Thread_local struct {
	struct petal_poll poll;
	struct petal_yield yield;
} own;

void ring_look_begin(const struct petal_ring *ring)
{
	uint16_t us = ring_poll_us(ring);

	petal_poll_begin(&own.poll, us, us == 0 ? 0 : petal_clock_now_ns());
	if (petal_poll_is_on(&own.poll))
		petal_yield_begin(&own.yield, us == PETAL_CONFIG_POLL_AUTO);
}

bool ring_looks(const struct petal_ring *ring, uint64_t deadline_ns)
{
	uint16_t us = ring_poll_us(ring);
	bool is_wanted = false;
	uint64_t now_ns;

	if (!petal_poll_is_on(&own.poll))
		return false;
	if (us == PETAL_CONFIG_POLL_ALWAYS)
		petal_yield_core();
	else
		is_wanted = petal_yield_cpu(&own.yield);
	now_ns = petal_clock_now_ns();
	return now_ns < deadline_ns &&
	       petal_poll_goes_on(&own.poll, us, now_ns, is_wanted);
}
