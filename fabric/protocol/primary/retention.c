/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Trims finished records, releases their memory, and tells the backups. A slow reader of this
 * memory delays the release, and nothing else.
 */
#include "fabric/protocol/primary/private.h"

#include <limits.h>

#include "fabric/log/early.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define ORDER_NS PETAL_MS(50)

/*
 * Notes the sessions for the next petald that finds this memory, because it
 * cannot read trimmed records.
 */
void primary_note_sessions(struct petal_primary *p)
{
	if (!p->log->outlives)
		return;
	petal_log_note_sessions(p->log, p->accepted.pos,
				&p->replication.sessions);
	p->retention.sessions_pos = p->accepted.pos;
}

static uint64_t lower(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

int primary_trim(struct petal_primary *p, uint64_t trim_pos)
{
	struct petal_mpsc_view view;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		petal_queue_collect(&p->log->queues[i], primary_visible_pos(p));
	if (trim_pos <= p->trim_pos || primary_carry_is_under_way(p))
		return 0;
	if (trim_pos < p->dispatched_pos &&
	    petal_mpsc_peek(&p->log->ring, trim_pos, &view) != 0)
		return -PETAL_ECORRUPT;
	if (trim_pos > p->retention.sessions_pos)
		primary_note_sessions(p);
	PETAL_INVARIANT("primary.trim_within_dispatched",
			trim_pos <= p->dispatched_pos);
	PETAL_INVARIANT("shelves.notes_are_kept",
			trim_pos <= primary_shelves_pos(p));
	p->trim_pos = trim_pos;
	/* [TRIM] A backup that sees this trim also sees the level that allows it. */
	petal_store(&p->log->marks->trim_pos, trim_pos, PETAL_RELEASE(TRIM));
	return 0;
}

/* Returns the position before which nobody reads this memory any more. */
static uint64_t releasable_pos(const struct petal_primary *p)
{
	uint64_t pos = p->trim_pos;

	if (!p->replication.journal_frozen)
		pos = lower(pos,
			    petal_renewal_read_pos(&p->replication.renewal,
						   p->replication.disk_pos));
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&p->replication.members[i];

		if (i == p->self || !member->attached)
			continue;
		if (member->wrote_pos < pos)
			pos = member->wrote_pos;
		if (member->memory_pos < pos)
			pos = member->memory_pos;
		if (!member->disk_failed && member->disk_pos < pos)
			pos = member->disk_pos;
	}
	return pos;
}

/*
 * The last release has left the page in which it ended. No program can claim the rest of that page
 * meanwhile, because it lies in the ring's reserve.
 */
static void give_back(void *arg, uint64_t from_pos, uint64_t to_pos)
{
	const struct petal_log *log = arg;
	uint64_t page_pos = from_pos - from_pos % PETAL_LOG_RESERVE_BYTES;

	if (petal_mpsc_tail(&log->ring) <= page_pos + log->geometry.data_bytes)
		from_pos = page_pos;
	petal_log_clear(log, from_pos, to_pos);
}

void primary_release(struct petal_primary *p)
{
	uint64_t to_pos = releasable_pos(p);
	uint64_t bytes = p->log->geometry.data_bytes;
	/*
	 * In a full ring, queues work in a small part, so it is released in
	 * small steps: see fabric/log/backpressure.h.
	 */
	uint64_t least = p->accepted.pos - p->head.pos < bytes / 8 * 3
				 ? bytes / 64
				 : bytes / 1024;

	if (to_pos < p->head.pos + least)
		return;
	petal_log_walk(p->log, &p->head, to_pos);
	PETAL_INVARIANT("primary.head_within_trim", p->head.pos <= p->trim_pos);
	PETAL_INVARIANT("renewal.primary_keeps_its_memory",
			p->replication.journal_frozen ||
				p->head.pos <=
					petal_renewal_read_pos(
						&p->replication.renewal,
						p->replication.disk_pos));
	petal_mpsc_release_by(&p->log->ring, p->head.pos,
			      petal_log_is_sparse(p->log) ? give_back : NULL,
			      p->log);
	/* Producers that found the ring full sleep on this bell, too. */
	petal_doorbell_ring(&p->log->marks->bell, INT_MAX);
}

void primary_order(struct petal_primary *p, uint64_t now_ns)
{
	const uint64_t flags = primary_allows_early(p) ? PETAL_EARLY_ORDER : 0;
	struct petal_log_line line = { { p->trim_pos, primary_visible_pos(p),
					 flags } };

	primary_order_members(p);
	if (p->trim_pos == p->replication.ordered_trim_pos)
		return;
	if (now_ns < p->replication.order_ns &&
	    p->trim_pos - p->replication.ordered_trim_pos <
		    p->log->geometry.data_bytes / 32)
		return;
	petal_log_line_write(p->log->orders, &line);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		p->replication.members[i].order_due =
			p->replication.members[i].attached;
	primary_order_members(p);
	p->replication.ordered_trim_pos = p->trim_pos;
	p->replication.order_ns = now_ns + ORDER_NS;
}
