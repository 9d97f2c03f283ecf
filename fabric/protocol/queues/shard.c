/* SPDX-License-Identifier: Apache-2.0 */
/*
 * After a split, the logs and packs of both shards have the contents of all their lanes. A shard
 * drops a foreign message or state wherever it meets one. That needs no record, because each later
 * primary decides the same from the range. Counts include the foreign messages in packs, so the
 * shard rewrites its older packs without them (backlog/merge.c).
 *
 * Until the child has its copy, the parent holds the lanes that it has given away. Their messages
 * wait aside, in no heap and in no list of a key, and their states stay in the index. So compaction
 * keeps them in the log, with their times and tries, but nobody gets or counts them. The parent
 * writes no pack meanwhile, because a pack would imply an order that ignores the held messages.
 */
#include <errno.h>

#include "fabric/protocol/queues/private.h"

/* The begin of an epoch. */

/* The stamps of all records depend on the cut, whose memo may be anywhere in the log. */
static void find_cut(struct petal_primary *p, const struct petal_recovery *r)
{
	struct petal_mpsc_view view;
	struct petal_memo memo;

	for (uint64_t pos = r->base.pos;
	     pos < r->end.pos &&
	     petal_mpsc_peek(&p->log->ring, pos, &view) == 0;
	     pos = view.end) {
		const struct petal_record_durable *record = (void *)view.record;

		if (view.type == PETAL_RECORD_TYPE_MEMO &&
		    view.length >= PETAL_RECORD_ENVELOPE_BYTES &&
		    petal_memo_read(primary_payload(record),
				    view.length - PETAL_RECORD_ENVELOPE_BYTES,
				    &memo))
			primary_recall_cut(p, &view,
					   petal_memo_bytes(&memo.head));
	}
}

void primary_open_shard(struct petal_primary *p,
			const struct petal_recovery *recovery)
{
	struct petal_shard_past *past = &p->queues.split;

	p->queues.shard = petal_shard_of(&p->log->geometry);
	past->is_splitting = p->port.held_end > p->queues.shard.lanes.end;
	past->held_end = past->is_splitting ? p->port.held_end : 0;
	past->cut.origin = p->log->geometry.ring;
	if (recovery == NULL || !primary_is_shard(p))
		return;
	if (recovery->parent != 0)
		past->cut.origin = recovery->parent;
	find_cut(p, recovery);
	if (recovery->parent != 0)
		past->cut.lsn = recovery->end.lsn;
	else if (!past->is_splitting)
		return;
	past->cut.epoch = p->log->geometry.epoch;
	p->queues.lifecycle.changed_pos = UINT64_MAX;
}

/* Own and foreign lanes. */

enum primary_home primary_home_of_key(const struct petal_primary *p,
				      uint32_t queue, uint64_t key)
{
	const struct petal_lanes held = { p->queues.shard.lanes.end,
					  p->queues.split.held_end };

	if (petal_shard_has_key(&p->queues.shard, queue, key))
		return PRIMARY_OWN;
	return petal_lanes_have(held, petal_lane(key)) ? PRIMARY_HELD
						       : PRIMARY_FOREIGN;
}

enum primary_home primary_home_of(const struct petal_primary *p, unsigned i,
				  uint64_t lsn, uint64_t key, const void *bytes,
				  uint32_t length)
{
	if (!petal_shard_is_ranged(&p->queues.shard, i + 1))
		return PRIMARY_OWN;
	key = petal_shard_key(p->log, i + 1, key, bytes, length);
	if (key != 0)
		return primary_home_of_key(p, i + 1, key);
	return lsn <= p->queues.split.cut.lsn ? PRIMARY_FOREIGN : PRIMARY_OWN;
}

int primary_check_lanes(const struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_txn *txn)
{
	const uint8_t *payload = primary_payload((void *)view->record);

	for (unsigned n = 0; n < txn->put_count; n++) {
		const uint32_t queue = txn->puts[n].queue;
		uint64_t key = petal_shard_key(
			p->log, queue,
			txn->puts[n].has_terms ? txn->puts[n].terms.key : 0,
			payload + txn->puts[n].offset, txn->puts[n].length);

		if (!petal_shard_has_key(&p->queues.shard, queue, key))
			return txn->ack_count > 0 ? -EXDEV : PETAL_LANES_MOVED;
	}
	return 0;
}

/* Holding. */

int primary_hold_foreign(struct petal_primary *p, unsigned i,
			 const struct petal_aside_message *message)
{
	struct petal_aside *aside = &p->queues.aside[i];
	const uint32_t bytes = primary_cost(&message->item);
	uint32_t place;

	if (primary_make_place(aside) < 0)
		return -ENOMEM;
	petal_aside_put(aside, &message->item, NULL, true, &place);
	aside->messages[place] = *message;
	primary_hold(p, &aside->holds, place, message->item.pos, bytes);
	p->queues.split.held[i]++;
	p->queues.split.held_bytes[i] += bytes;
	return 0;
}

static void drop_held(struct petal_primary *p, unsigned i)
{
	const struct petal_aside *aside = &p->queues.aside[i];

	for (uint32_t place = 0;
	     place < aside->end && p->queues.split.held[i] > 0; place++) {
		const struct petal_aside_message *m = &aside->messages[place];

		if (m->item.lsn != 0 &&
		    primary_home(p, i, &m->item, m->terms.key) != PRIMARY_OWN)
			primary_drop_aside(p, i, place);
	}
	p->queues.split.held[i] = 0;
	p->queues.split.held_bytes[i] = 0;
}

bool primary_shard_has_work(const struct petal_primary *p, uint64_t now_ns)
{
	const struct petal_shard_past *past = &p->queues.split;

	(void)now_ns;
	return (past->held_end | past->held_states) != 0 && !past->is_splitting;
}

int primary_step_shard(struct petal_primary *p, uint64_t now_ns)
{
	if (!primary_shard_has_work(p, now_ns))
		return 0;
	p->queues.split.held_end = 0;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		drop_held(p, i);
	if (p->queues.split.held_states > 0)
		primary_drop_held_states(p);
	return 1;
}

/* The leases that end at the cut: see shard.h. */

void primary_inherit_leases(const struct petal_primary *p,
			    struct petal_memo *memo)
{
	for (unsigned n = 0; n < memo->head.tries_count; n++) {
		struct petal_memo_tries *tries = &memo->tries[n];

		if (tries->history.holder != 0 &&
		    !petal_shard_moves_leases(&p->queues.shard, tries->queue))
			tries->due_ns = 0;
	}
}
