/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_UPKEEP_H
#define PETAL_FABRIC_REPLICA_LOOP_UPKEEP_H

#include "fabric/replica/core/state.h"

/**
 * DOC: upkeep - the table of all that a node does besides moving records
 *
 * Most rounds of a busy node follow a bell, a write, a batch or an acknowledgement. Such a round is
 * short: it steps the rings that are awake, and only those tasks for which a ring has work. A round
 * is whole, and runs all tasks, after any other event (d->has_news), and at a task's deadline.
 * Heartbeats are such events.
 *
 * Always true: a task that a short round skips would have no effect. So code that gives a task work
 * outside a whole round has to set d->has_news, as replica_awake_ring() does. Checked by
 * tests/sim/check.c, through fabric/protocol/primary/audit.h.
 */

/* When the tasks of a whole round run. */
enum daemon_upkeep_phase {
	DAEMON_UPKEEP_BEFORE, /* before the rings' steps */
	DAEMON_UPKEEP_RINGS,  /* after each pass over the rings */
	DAEMON_UPKEEP_AFTER,
};

/* Begins a round. Return: whether it is a whole one. */
bool replica_upkeep_begin(struct replica *d);

/* Runs all tasks of a phase. */
void replica_upkeep_run(struct replica *d, enum daemon_upkeep_phase phase);

/* Ends a whole round, and notes the deadlines. */
void replica_upkeep_end(struct replica *d);

/* After each pass of a short round: runs the tasks for which a ring has work. */
void replica_upkeep_follow(struct replica *d);

/* The first deadline for which the loop has to wake up. */
uint64_t replica_upkeep_next_ns(const struct replica *d);

#endif
