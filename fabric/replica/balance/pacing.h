/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_BALANCE_PACING_H
#define PETAL_FABRIC_REPLICA_BALANCE_PACING_H

#include "fabric/replica/balance/speedtest.h"
#include "fabric/replica/core/state.h"

/**
 * DOC: pacing - lets a ring run at the pace of its two fastest members
 *
 * lag.h finds the slow member of each ring that this node leads, and this file acts:
 *
 *    a slow backup        is detached: it gets no records, and its offers get no answer. It
 *                         keeps its log, like a backup whose connection has ended
 *    ... that is needed   stays attached, or returns at once: calls wait for three members, or
 *                         one of the two others is not complete
 *    ... that stays slow  is replaced after member_out_ms, if when_out is replace
 *    a slow primary       hands the ring to a backup that is not known as slow. It is slow if its
 *                         disk holds up the backups, or if no record gets through its connections
 *    ... or an overload   it waits for a CPU, or both backups are behind. Then it counts as slow
 *                         only if the heir passes the test of speedtest.h
 */

void replica_pacing_step(struct replica *d);

/* The next sample. The loop wakes up for it only while rings have traffic, or a slow member. */
static inline uint64_t replica_pacing_next_ns(const struct replica *d)
{
	return d->pacing.is_busy || replica_speedtest_is_running(d)
		       ? d->pacing.look_ns
		       : PETAL_CLOCK_NEVER;
}

#endif
