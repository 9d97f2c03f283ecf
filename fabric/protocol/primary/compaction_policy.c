/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when the primary compacts its ring for the consumers (fabric/log/backpressure.h).
 * compaction.c writes the copies. A pass usually ends as soon as enough is free. Otherwise:
 *
 *    each message was copied once    the ring is compact, whatever else it has to keep
 *    the oldest one cannot be copied the reserve opens for that message's consumer
 *    consumers still find no room    the ring is jammed, and the node doubles its size
 */
#include "fabric/protocol/primary/private.h"

#include <errno.h>
#include <limits.h>

#include "fabric/log/backpressure.h"
#include "shm/clock.h"

/* Waiting consumers ask again well within this time. */
#define ASKED_NS PETAL_MS(500)
/* Longer than any pause between two looks for messages to carry. */
#define BLOCKED_NS PETAL_MS(200)
#define JAMMED_NS PETAL_S(1)

static uint64_t fill_of(const struct petal_primary *p)
{
	return p->accepted.pos - p->trim_pos;
}

static uint64_t compact_bytes(const struct petal_primary *p)
{
	uint64_t packed_pos = p->retention.carry.compaction.packed_pos;
	uint64_t bytes = petal_room_backlog(p->log);

	if (packed_pos > p->trim_pos + bytes)
		bytes = packed_pos - p->trim_pos;
	return bytes + p->log->geometry.data_bytes / 16;
}

/* A pass begins a little before the consumers' limit. A long record has to ask for one. */
static bool is_due(const struct petal_primary *p, uint64_t now_ns)
{
	uint64_t whole = p->log->geometry.data_bytes;

	return fill_of(p) + whole / 64 > compact_bytes(p) &&
	       (fill_of(p) > whole / 64 * 29 ||
		now_ns < p->retention.carry.compaction.asked_ns);
}

static bool is_oldest_read_in_place(const struct petal_primary *p, unsigned i)
{
	const struct petal_carry_reader *reader = primary_oldest_reader(p);
	const struct petal_holds *holds = &p->queues.holds[i];
	struct petal_queue_found found;
	struct petal_holds_walk walk;
	uint32_t slot;

	if (reader != NULL && reader->queue == i)
		return true;
	petal_holds_begin(holds, &walk);
	while (petal_holds_peek(holds, &walk, &slot) <= p->trim_pos) {
		if (petal_queue_look(&p->log->queues[i], slot, &found) ==
		    -EBUSY)
			return true;
		petal_holds_step(holds, &walk, slot);
	}
	return false;
}

/* A consumer that reads the oldest record in place needs the reserve before its lease ends. */
static bool is_blocked(const struct petal_primary *p, uint64_t now_ns)
{
	uint64_t moved_ns = p->retention.carry.compaction.moved_ns;

	if (now_ns >= moved_ns + BLOCKED_NS)
		return true;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (now_ns >= moved_ns + p->log->queues[i].lease_ns / 4 &&
		    is_oldest_read_in_place(p, i))
			return true;
	}
	return false;
}

static void plan_pass(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_compaction *c = &p->retention.carry.compaction;

	if (!is_due(p, now_ns)) {
		c->end_pos = 0;
	} else if (c->end_pos == 0) {
		c->end_pos = p->accepted.pos;
		c->moved_ns = now_ns;
	} else if (p->queues.memos.work_pos > c->end_pos) {
		c->end_pos = p->accepted.pos;
	} else if (!primary_carry_is_under_way(p) &&
		   p->retention.carry.reader_count == 0 &&
		   primary_held_pos(p) >= c->end_pos &&
		   primary_states_pos(p) >= c->end_pos &&
		   primary_all_given_pos(p) >= c->end_pos) {
		c->packed_pos = p->accepted.pos;
		c->end_pos = 0;
	}
	if (c->end_pos != 0 &&
	    (primary_carry_is_under_way(p) ||
	     (!is_blocked(p, now_ns) && primary_waits_for_members(p))))
		c->moved_ns = now_ns;
}

/*
 * Whether no consumer waits, and delays keep the memory. Long ones would spill, so their messages
 * will soon be taken or withdrawn.
 */
static bool waits_for_delay(const struct petal_primary *p)
{
	struct petal_queue_counts counts;
	bool has_delays = false;

	if (!primary_may_shelve(p) || fill_of(p) > compact_bytes(p))
		return false;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		petal_queue_counts(&p->log->queues[i], &counts);
		if (counts.leased > 0)
			return false;
		has_delays |= counts.delayed > 0 ||
			      p->queues.aside[i].later.count > 0;
	}
	return has_delays;
}

/*
 * A ring that an earlier release has filled to its end is jammed even if nobody asks. But loads may
 * fill one that spills as far, and it withdraws their messages as soon as somebody needs the room.
 */
static bool lacks_room(const struct petal_primary *p, uint64_t now_ns)
{
	uint64_t whole = p->log->geometry.data_bytes;

	/* A taker's view may pin the oldest record, while it waits with another message. */
	if (now_ns < p->retention.carry.compaction.asked_ns)
		return fill_of(p) > whole / 2
			       ? !waits_for_delay(p)
			       : now_ns < p->queues.turn.foremost_ns + ASKED_NS;
	return fill_of(p) > whole / 8 * 7 &&
	       (!primary_may_shelve(p) || p->retention.carry.is_wanted ||
		p->queues.turn.lsn != 0);
}

static void note_jam(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_compaction *c = &p->retention.carry.compaction;

	if (!lacks_room(p, now_ns) || c->stuck_ns == 0 ||
	    c->work_pos != p->queues.memos.work_pos ||
	    c->moved_ns > c->stuck_ns)
		c->stuck_ns = now_ns;
	c->work_pos = p->queues.memos.work_pos;
	c->is_jammed = now_ns >= c->stuck_ns + JAMMED_NS &&
		       !primary_waits_for_members(p);
}

void primary_plan_compaction(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_compaction *c = &p->retention.carry.compaction;
	struct petal_log_marks *marks = p->log->marks;
	uint64_t packed_pos = c->packed_pos;
	bool keeps;

	/* A consumer that has asked may have found room since. */
	if (c->work_pos != p->queues.memos.work_pos)
		c->asked_ns = 0;
	if (petal_load(&marks->lacks_memory, PETAL_RELAXED) != 0) {
		petal_store(&marks->lacks_memory, 0, PETAL_RELAXED);
		c->asked_ns = now_ns + ASKED_NS;
	}
	/* The primary is the consumer of expired messages. */
	if (p->queues.lapse.had_no_room)
		c->asked_ns = now_ns + ASKED_NS;
	plan_pass(p, now_ns);
	note_jam(p, now_ns);
	keeps = c->end_pos == 0 || !is_blocked(p, now_ns);
	if (petal_load(&marks->keeps_reserve, PETAL_RELAXED) != keeps)
		petal_store(&marks->keeps_reserve, keeps, PETAL_RELAXED);
	if (petal_load(&marks->compact_bytes, PETAL_RELAXED) !=
	    compact_bytes(p))
		petal_store(&marks->compact_bytes, compact_bytes(p),
			    PETAL_RELAXED);
	if (c->packed_pos != packed_pos)
		petal_doorbell_ring(&marks->bell, INT_MAX);
}
