/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_AWAKE_H
#define PETAL_FABRIC_REPLICA_CORE_AWAKE_H

#include "fabric/replica/core/state.h"

/**
 * DOC: awake - which slots the loop steps
 *
 * A round of the loop visits only the slots that are awake. So its time does not grow with the
 * number of rings that wait. idle.h lets a slot sleep at the end of a round. These events wake it:
 *
 *    this slot    its bell, its timer, a write to a word that it watches, a request, a message, a
 *                 batch of the journal, a change of its value in the registry, the end of a program
 *                 that has it open, the end or the return of its tenure
 *    all slots    a node comes or goes, the disk hangs, a journal gets full or has room again
 *
 * Code that changes a ring outside its step must wake it. The slot then gets a step before it may
 * sleep again, even if this round has passed it. A needless call costs one step.
 */

/* The first slot from @slot on that is awake; d->slots_end or more: there is none. */
static inline unsigned replica_awake_next(const struct replica *d,
					  unsigned slot)
{
	while (slot < d->slots_end) {
		uint64_t awake = ~d->awake.skipped[slot / 64] >> slot % 64;

		if (awake != 0)
			return slot + (unsigned)__builtin_ctzll(awake);
		slot += 64 - slot % 64;
	}
	return slot;
}

/* The body may open, close and wake slots. It has to skip slots that are not used. */
#define DAEMON_EACH_AWAKE(d, slot)                      \
	for (unsigned(slot) = replica_awake_next(d, 0); \
	     (slot) < (d)->slots_end;                   \
	     (slot) = replica_awake_next(d, (slot) + 1))

bool replica_awake_sleeps(const struct daemon_ring *ring);

/* Wakes a slot that is used. @ring may be NULL. Returns @ring. */
struct daemon_ring *replica_awake_ring(struct daemon_ring *ring);

/* The same for a bell or a write, which need only a short round: upkeep.h. */
struct daemon_ring *replica_awake_for_records(struct daemon_ring *ring);

/* The same for a batch or a watched word. The ring may sleep after one step that moves nothing. */
struct daemon_ring *replica_awake_for_positions(struct daemon_ring *ring);

/* replica_slots_by_id(), which also wakes the slot. */
struct daemon_ring *replica_awake_find(struct replica *d, uint64_t id);

void replica_awake_all(struct replica *d);

/* Begins a round: counts the slots that are awake, and wakes those whose time has come. */
void replica_awake_due(struct replica *d);

/* The first deadline of a sleeping slot, or PETAL_CLOCK_NEVER. */
uint64_t replica_awake_next_ns(const struct replica *d);

/*
 * Wakes as many slots whose batch was refused as the journal can take now. They take turns.
 * Return: whether there was one.
 */
bool replica_awake_refused(struct replica *d);

/* Wakes the slots whose watched words another member has changed. Return: whether there was one. */
bool replica_awake_written(struct replica *d);

/*
 * For a loop that polls, and so hears bells late: looks for a published record in the next few
 * sleeping slots, and wakes that slot. Return: whether there was one.
 */
bool replica_awake_published(struct replica *d);

/* The loop skips the slot from now on. @sleeper: NULL if the slot is closed. */
void replica_awake_skip(struct daemon_ring *ring,
			const struct daemon_sleeper *sleeper);

#endif
