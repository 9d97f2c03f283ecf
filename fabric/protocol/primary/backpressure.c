/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which queues may use their own part of a full ring: see
 * fabric/log/backpressure.h.
 */
#include <errno.h>
#include <sys/param.h>

#include "fabric/log/backpressure.h"
#include "fabric/protocol/primary/private.h"

void primary_note_feeds(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_txn *txn)
{
	const uint8_t *payload = primary_payload((void *)view->record);
	uint32_t outputs = 0;

	for (unsigned n = 0; n < txn->put_count; n++) {
		unsigned to;

		if (txn->puts[n].state != 0)
			continue;
		outputs |= UINT32_C(1) << (txn->puts[n].queue - 1);
		if (txn->puts[n].queue != p->queues.shard.outbox ||
		    txn->puts[n].length == 0)
			continue;
		/* The first byte of struct petal_outbox_head. */
		to = payload[txn->puts[n].offset] - 1u;
		if (to < p->log->geometry.queue_count)
			p->queues.lifecycle.sent_to |= p->queues.audiences[to];
	}
	for (unsigned n = 0; n < txn->ack_count; n++)
		p->queues.feeds[txn->acks[n].queue - 1] |= outputs;
}

/*
 * Returns the queue, and all queues that get its messages or results of them.
 */
static uint32_t downstream(const struct petal_primary *p, unsigned i)
{
	uint32_t all = UINT32_C(1) << i, seen = 0;

	while (all != seen) {
		uint32_t next = all & ~seen;

		seen = all;
		for (; next != 0; next &= next - 1) {
			unsigned n = (unsigned)__builtin_ctz(next);

			all |= p->queues.feeds[n] | p->queues.audiences[n];
		}
	}
	return all;
}

/* Returns the bytes of the messages that takers have. */
static uint64_t taken_bytes(const struct petal_primary *p, uint32_t queues)
{
	struct petal_queue_found found;
	struct petal_holds_walk walk;
	uint64_t bytes = 0;
	uint32_t slot;

	for (; queues != 0; queues &= queues - 1) {
		unsigned i = (unsigned)__builtin_ctz(queues);
		const struct petal_holds *holds = &p->queues.holds[i];

		petal_holds_begin(holds, &walk);
		while (petal_holds_peek(holds, &walk, &slot) != UINT64_MAX) {
			if (petal_queue_look(&p->log->queues[i], slot,
					     &found) != -ENOENT &&
			    petal_queue_lease_owner(&found.lease) != 0)
				bytes += petal_holds_at(holds, slot)->bytes;
			petal_holds_step(holds, &walk, slot);
		}
	}
	return bytes;
}

/*
 * Finds queues with an old message, from before the last three eighths of the
 * log. The search may take some time for each slot. So it is done once for each
 * 64th of the ring, and more often only while there are such queues.
 */
static void find_stale(struct petal_primary *p)
{
	uint64_t bytes = p->log->geometry.data_bytes;

	if (p->retention.stale_queues == 0 &&
	    p->accepted.pos - p->retention.stale_pos < bytes / 64)
		return;
	p->retention.stale_pos = p->accepted.pos;
	p->retention.stale_queues = 0;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint64_t lsn = petal_queue_foremost(&p->log->queues[i]);

		if (lsn == 0 || lsn > p->retention.stale[i].lsn)
			p->retention.stale[i] = p->accepted;
		else if (p->accepted.pos - p->retention.stale[i].pos >
			 bytes / 8 * 3)
			p->retention.stale_queues |= UINT32_C(1) << i;
	}
}

/*
 * Returns all queues whose messages, or results of them, go to one of these
 * queues.
 */
static uint32_t upstream(const struct petal_primary *p, uint32_t queues)
{
	uint32_t all = 0;

	for (unsigned i = 0; queues != 0 && i < p->log->geometry.queue_count;
	     i++)
		all |= (uint32_t)((downstream(p, i) & queues) != 0) << i;
	return all;
}

static bool tell(struct petal_u32 *mark, uint32_t queues)
{
	if (petal_load(mark, PETAL_RELAXED) == queues)
		return false;
	petal_store(mark, queues, PETAL_RELAXED);
	return true;
}

/*
 * Returns the queues that have used up their part of a full journal's window:
 * see fabric/protocol/replication/quota.h.
 */
static uint32_t over_quota(const struct petal_primary *p)
{
	unsigned count = p->log->geometry.queue_count;
	uint32_t queues = 0;

	for (unsigned i = 0;
	     p->retention.quota.stage >= PETAL_QUOTA_FULL && i < count; i++) {
		if (primary_queue_bytes(p, i) * count >=
		    p->retention.quota.window_bytes)
			queues |= UINT32_C(1) << i;
	}
	return queues;
}

/* Returns all queues whose messages these queues get, too. */
static uint32_t with_leaders(const struct petal_primary *p, uint32_t queues)
{
	uint32_t all = 0;

	for (unsigned i = 0; queues != 0 && i < p->log->geometry.queue_count;
	     i++)
		all |= (uint32_t)((p->queues.audiences[i] & queues) != 0) << i;
	return all;
}

/* Tells which queues are closed, by a full journal, their limits or their old messages. */
static bool tell_closed(struct petal_primary *p, uint32_t stale,
			uint32_t without_growth)
{
	struct petal_log_marks *marks = p->log->marks;
	bool is_overfull = p->retention.quota.stage == PETAL_QUOTA_OVERFULL;
	uint32_t over = over_quota(p), closed = upstream(p, stale | over);
	const struct petal_lifecycle *life = &p->queues.lifecycle;
	const uint32_t outbox = UINT32_C(1) << p->queues.shard.outbox >> 1;
	uint32_t at_limit = 0, by_sends = 0;
	bool is_new;

	if ((life->limited & life->sent_to) != 0)
		by_sends = primary_at_limit_by_sends(p, upstream(p, outbox));
	if (life->limited != 0) {
		at_limit = primary_at_limit(p, UINT32_MAX, 0);
		closed |= with_leaders(p, at_limit | by_sends);
	}
	if (is_overfull &&
	    p->accepted.pos - p->trim_pos >= p->retention.quota.window_bytes)
		closed = UINT32_MAX;
	if (petal_size_is_closed(p))
		closed = UINT32_MAX;
	is_new = tell(&marks->with_much, closed);
	is_new |= tell(&petal_lifecycle_marks(p->log)->at_limit, at_limit);
	is_new |= tell(&petal_lifecycle_marks(p->log)->by_sends, by_sends);
	is_new |= tell(&marks->is_journal_full,
		       p->retention.quota.stage >= PETAL_QUOTA_FULL);
	is_new |= tell(&marks->is_compacting,
		       is_overfull && p->retention.carry.is_busy);
	is_new |= tell(&marks->without_growth,
		       is_overfull ? with_leaders(p, over) : without_growth);
	return is_new;
}

/*
 * Copies and memos in flight add nothing to the backlog, so they count as known. Otherwise a long
 * result would wait for as long as the primary carries messages, which may never end.
 */
void primary_tell_backlog(struct petal_primary *p, uint64_t bytes)
{
	uint64_t pos = p->dispatched_pos;
	struct petal_mpsc_view view;

	while (pos < p->retention.carry.end_pos &&
	       petal_mpsc_peek(&p->log->ring, pos, &view) == 0 &&
	       view.owner == 0 &&
	       (view.type != PETAL_RECORD_TYPE_TXN ||
		view.end == p->retention.carry.end_pos))
		pos = view.end;
	petal_room_tell_backlog(p->log, pos, bytes);
}

/*
 * Whether a shard's outbox can spill more. Results may wait for that, but not for the targets of
 * the sends, which may wait for this shard in turn.
 */
static bool spills_sends(const struct petal_primary *p, uint64_t own_bytes)
{
	const unsigned i = p->queues.shard.outbox - 1;

	return p->queues.shard.outbox != 0 && primary_may_shelve(p) &&
	       !petal_shelves_are_clogged(p) &&
	       p->queues.aside[i].holds.bytes + p->queues.waiting_bytes[i] >=
		       own_bytes;
}

bool primary_tell_room(struct petal_primary *p)
{
	const struct petal_log_geometry *geometry = &p->log->geometry;
	uint64_t own_bytes = petal_room_own_bytes(geometry), stale_bytes = 0;
	uint64_t stale_max = petal_room_stale_bytes(geometry->data_bytes);
	uint32_t all = (uint32_t)((UINT64_C(1) << geometry->queue_count) - 1);
	uint64_t backlog = primary_waiting_bytes(p) + primary_states_bytes(p);
	uint32_t not_little = 0, stale = 0, with_little = 0, with_backlog;
	bool is_new;

	find_stale(p);
	for (unsigned i = 0; i < geometry->queue_count; i++) {
		bool is_stale = (p->retention.stale_queues >> i & 1) != 0;

		if (primary_queue_bytes(p, i) < own_bytes)
			continue;
		not_little |= UINT32_C(1) << i;
		stale |= (uint32_t)is_stale << i;
		stale_bytes += is_stale ? primary_queue_bytes(p, i) : 0;
	}
	if (stale_bytes <= stale_max || primary_may_shelve(p) ||
	    stale_bytes - taken_bytes(p, stale) <= stale_max)
		stale = 0;
	with_backlog = spills_sends(p, own_bytes) ? all
						  : with_leaders(p, not_little);
	is_new = tell_closed(p, stale,
			     backlog > geometry->data_bytes / 2 ? with_backlog
								: 0);
	is_new |= tell(&p->log->marks->with_backlog, with_backlog);
	is_new |= backlog < petal_room_backlog(p->log);
	primary_tell_backlog(p, backlog);
	/* While the common part has room for the longest record, nobody needs this mark. */
	if (p->accepted.pos - p->head.pos >= geometry->data_bytes / 8)
		with_little = all & ~upstream(p, not_little);
	return tell(&p->log->marks->with_little, with_little) | is_new;
}
