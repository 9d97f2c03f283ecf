/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fills the empty lease tables of a new epoch from the kept log, without the
 * messages that a TXN in this log acknowledges (I14). An acknowledgement comes
 * after its message. So if a message is kept, its acknowledgement is kept, too.
 * The ids that queues know are also read from this log, the lsns of each
 * session's last records, and the stamps and memos of the messages.
 */
#include "fabric/protocol/primary/private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/queues/copy_dates.h"
#include "fabric/log/txn.h"
#include "shm/error.h"

static void recall_origins(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn,
			   const struct petal_memo *memo)
{
	const struct petal_record_durable *record = (void *)view->record;
	uint32_t n = 0;

	if (memo == NULL) {
		for (; n < txn->put_count && n < txn->ack_count; n++)
			petal_past_origin(&p->queues.past, txn->acks[n].lsn,
					  NULL, p->head.lsn + 1);
		return;
	}
	petal_past_memo(&p->queues.past, memo, record->epoch);
	primary_recall_secret(p, memo);
	for (unsigned at = 0; at < memo->head.date_count; at++) {
		const struct petal_memo_date *date = &memo->dates[at];
		uint64_t end = n + (date->which >> PETAL_MEMO_COPIES_SHIFT);

		for (; n < end; n++)
			petal_past_origin(&p->queues.past, txn->acks[n].lsn,
					  date, p->head.lsn + 1);
	}
}

/* Enters a producer's stamp, or a record MEMO. Returns the bytes of that memo, or 0. */
static uint32_t recall_past(struct petal_primary *p,
			    const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;
	struct petal_memo memo;

	if (record->session != 0) {
		petal_past_stamp(&p->queues.past, record->lsn,
				 petal_stamps_make(p->queues.split.cut.origin,
						   record->epoch,
						   record->flags));
		/* The first step dates the records that have no memo. */
		p->queues.memos.work_pos = view->end;
		p->queues.memos.has_timed = true;
		return 0;
	}
	if (view->type != PETAL_RECORD_TYPE_MEMO ||
	    !petal_memo_read(primary_payload(record),
			     view->length - PETAL_RECORD_ENVELOPE_BYTES, &memo))
		return 0;
	if (record->lsn <= p->queues.split.cut.lsn)
		primary_inherit_leases(p, &memo);
	petal_past_memo(&p->queues.past, &memo, record->epoch);
	primary_recall_secret(p, &memo);
	for (unsigned n = 0; n < memo.head.date_count; n++)
		petal_past_date(&p->queues.past, memo.dates[n].which,
				memo.dates[n].accepted_ns);
	return petal_memo_bytes(&memo.head);
}

/* How many messages the TXNs acknowledge, and how many of these they carry. */
struct recall {
	uint32_t done_count;
	uint32_t copy_count;
};

static void recall_copy(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_txn *txn, uint32_t n, uint32_t at,
			const struct petal_memo *memo)
{
	const struct petal_record_durable *record = (void *)view->record;

	p->queues.copies[at] = (struct petal_primary_copy){
		.queue = txn->puts[n].queue,
		.item = { .lsn = txn->acks[n].lsn,
			  .pos = view->pos,
			  .index = txn->acks[n].index,
			  .offset = PETAL_RECORD_DURABLE_BYTES +
				    txn->puts[n].offset,
			  .length = txn->puts[n].length,
			  .is_traced = txn->puts[n].is_traced },
		.expires_ns = txn->puts[n].expires_ns,
		.record_lsn = record->lsn,
		.clock_ns = memo == NULL ? 0 : memo->head.clock_ns,
		.ready_ns = petal_notes_is_load(txn)
				    ? txn->acks[n].ordinal &
					      ~PETAL_NOTES_HAD_SLOT
				    : primary_date_of(txn->acks[n].lease),
		.is_dated = memo != NULL,
	};
	if (txn->puts[n].has_terms)
		p->queues.copies[at].terms = txn->puts[n].terms;
}

static void recall_txn(struct petal_primary *p,
		       const struct petal_mpsc_view *view,
		       const struct petal_txn *txn, struct recall *recall)
{
	const struct petal_record_durable *record = (void *)view->record;
	bool carries = txn->put_count > 0 && primary_is_carried(view, txn, 0);
	struct petal_memo room;
	const struct petal_memo *memo =
		carries && primary_read_copies_memo(view, txn, &room) ? &room
								      : NULL;

	if (memo != NULL && record->lsn <= p->queues.split.cut.lsn)
		primary_inherit_leases(p, &room);
	if (carries && p->queues.done == NULL)
		recall_origins(p, view, txn, memo);
	for (uint32_t n = 0; n < txn->ack_count; n++, recall->done_count++) {
		if (p->queues.done != NULL)
			p->queues.done[recall->done_count] =
				(struct petal_primary_done){
					.lsn = txn->acks[n].lsn,
					.index = txn->acks[n].index,
					.queue = txn->acks[n].queue,
					.by_lsn = record->lsn,
				};
	}
	for (uint32_t n = 0; n < txn->put_count; n++) {
		if (!primary_is_carried(view, txn, n) ||
		    (txn->acks[n].index & PETAL_HISTORY_COPY) != 0)
			continue;
		if (p->queues.copies != NULL)
			recall_copy(p, view, txn, n, recall->copy_count, memo);
		recall->copy_count++;
	}
}

/* A message that has entered a pack is done for the log. */
static void recall_shelved(struct petal_primary *p,
			   const struct primary_kept *kept,
			   struct recall *recall)
{
	const struct petal_record_durable *record = (void *)kept->view->record;
	const struct petal_notes *notes = kept->notes;

	for (uint32_t n = 0;
	     p->queues.done != NULL && n < notes->about.name_count; n++)
		p->queues.done[recall->done_count + n] =
			(struct petal_primary_done){
				.lsn = notes->names[n] >> 8,
				.index = notes->names[n] & 0xff,
				.queue = notes->notes[0].queue,
				.by_lsn = record->lsn,
			};
	recall->done_count += notes->about.name_count;
}

/* Enters what the first pass needs of a record. Returns 0, or an error. */
static int recall_record(struct petal_primary *p, struct primary_kept *kept)
{
	const struct petal_record_durable *record = (void *)kept->view->record;

	primary_note_lsn(p,
			 petal_sessions_place(&p->replication.sessions,
					      record->session),
			 record->sequence, record->lsn);
	kept->memo_bytes = recall_past(p, kept->view);
	return primary_upkeep_recall(p, kept);
}

/* Reads the log. The first pass counts the acknowledgements, and the second one lists them. */
static int read_log(struct petal_primary *p, uint64_t from_pos, uint64_t to_pos,
		    struct recall *ret_recall)
{
	bool is_first = p->queues.done == NULL;
	const struct petal_record_durable *record;
	struct petal_mpsc_view view;
	struct petal_notes notes;
	struct petal_txn txn;
	int err;

	*ret_recall = (struct recall){ 0 };
	for (uint64_t pos = from_pos; pos < to_pos; pos = view.end) {
		struct primary_kept kept = { .view = &view };

		if (petal_mpsc_peek(&p->log->ring, pos, &view) != 0 ||
		    view.length < PETAL_RECORD_ENVELOPE_BYTES)
			return -PETAL_ECORRUPT;
		record = (void *)view.record;
		if (petal_notes_read(record, view.length, &notes))
			kept.notes = &notes;
		if (view.type == PETAL_RECORD_TYPE_TXN &&
		    (is_first || p->retention.states == NULL ||
		     !primary_has_only_states(&view)))
			kept.txn = &txn;
		if (kept.txn != NULL && primary_read_txn(p, &view, &txn) < 0)
			return -PETAL_ECORRUPT;
		err = is_first ? recall_record(p, &kept) : 0;
		if (err < 0)
			return err;
		if (kept.notes != NULL)
			recall_shelved(p, &kept, ret_recall);
		if (kept.txn == NULL)
			continue;
		/* A member that was away may lack these copies: see compaction.h. */
		if (record->session == 0)
			p->retention.carry.end_pos = view.end;
		recall_txn(p, &view, &txn, ret_recall);
	}
	return 0;
}

static int compare_copies(const void *a, const void *b)
{
	const struct petal_primary_copy *x = a, *y = b;

	if (x->queue != y->queue)
		return x->queue < y->queue ? -1 : 1;
	if (x->item.lsn != y->item.lsn)
		return x->item.lsn < y->item.lsn ? -1 : 1;
	return x->item.index < y->item.index ? -1
					     : x->item.index > y->item.index;
}

/*
 * Removes copies that were acknowledged, or carried again. Returns how many are
 * left.
 */
static uint32_t drop_done(struct petal_primary *p, uint32_t count)
{
	uint32_t left = 0;

	for (uint32_t at = 0; at < count; at++) {
		if (!primary_is_done(p, p->queues.copies[at].queue,
				     &p->queues.copies[at].item))
			p->queues.copies[left++] = p->queues.copies[at];
	}
	return left;
}

static void sort_copies(struct petal_primary *p, uint32_t count)
{
	qsort(p->queues.copies, count, sizeof(*p->queues.copies),
	      compare_copies);
	for (uint32_t at = count; at-- > 0;) {
		struct petal_primary_copy *copy = &p->queues.copies[at];
		unsigned i = copy->queue - 1;

		copy->oldest_pos = copy->item.pos;
		if (p->queues.copies_to[i] == 0)
			p->queues.copies_to[i] = at + 1;
		else if (copy[1].oldest_pos < copy->oldest_pos)
			copy->oldest_pos = copy[1].oldest_pos;
		p->queues.copies_from[i] = at;
		if (primary_home(p, i, &copy->item, copy->terms.key) ==
		    PRIMARY_OWN)
			primary_count_waiting(p, i, &copy->item, true);
	}
}

static bool recall_lease(struct petal_primary *p, unsigned i,
			 const struct petal_queue_item *item, uint64_t key)
{
	const struct petal_memo_tries *tries = petal_past_tries(
		&p->queues.past, i + 1, item->lsn, item->index);

	return key == 0 || tries == NULL || tries->history.holder == 0 ||
	       primary_is_done(p, i + 1, item) ||
	       primary_recall_leased_key(p, i, item, key);
}

/*
 * A holder must find its message in a slot, and so the lease cannot wait for a lookup of its key.
 * Returns false if there is no memory.
 */
static bool recall_leases(struct petal_primary *p, unsigned i,
			  uint64_t from_pos, uint64_t to_pos)
{
	uint32_t follows = p->log->geometry.queues[i].follows;
	struct petal_mpsc_view view;
	struct petal_txn txn;
	bool fits = true;

	for (uint64_t pos = from_pos;
	     pos < to_pos && petal_mpsc_peek(&p->log->ring, pos, &view) == 0;
	     pos = view.end) {
		const struct petal_record_durable *record = (void *)view.record;

		if (view.type != PETAL_RECORD_TYPE_TXN ||
		    primary_read_txn(p, &view, &txn) < 0)
			continue;
		for (uint32_t n = 0; n < txn.put_count; n++) {
			bool is_copy = primary_is_carried(&view, &txn, n);
			const struct petal_queue_item item = {
				.lsn = is_copy ? txn.acks[n].lsn : record->lsn,
				.pos = pos,
				.index = is_copy ? txn.acks[n].index : n,
			};

			if (txn.puts[n].has_terms &&
			    (txn.puts[n].queue == i + 1 ||
			     (txn.puts[n].queue == follows && !is_copy)))
				fits &= recall_lease(p, i, &item,
						     txn.puts[n].terms.key);
		}
	}
	return fits;
}

static int recall_done(struct petal_primary *p, uint64_t from_pos,
		       uint64_t to_pos, struct recall recall)
{
	int err;

	p->queues.done = calloc(recall.done_count, sizeof(*p->queues.done));
	/* The + 1 gives an empty list memory, too. */
	p->queues.copies =
		calloc(recall.copy_count + 1, sizeof(*p->queues.copies));
	if (p->queues.done == NULL || p->queues.copies == NULL)
		return -ENOMEM;
	err = read_log(p, from_pos, to_pos, &recall);
	if (err < 0)
		return err;
	p->queues.done_count = recall.done_count;
	primary_sort_done(p);
	sort_copies(p, drop_done(p, recall.copy_count));
	return 0;
}

int primary_recall(struct petal_primary *p, uint64_t from_pos, uint64_t to_pos)
{
	struct recall recall;
	int err = read_log(p, from_pos, to_pos, &recall);

	if (err == 0)
		err = primary_recalled_notes(p, from_pos);
	if (err == 0)
		err = petal_past_end(&p->queues.past);
	if (err == 0 && (p->retention.ids.has_copies || p->port.known_ns != 0 ||
			 p->queues.lifecycle.end_pos != 0))
		err = primary_recall_known(p, from_pos, to_pos);
	if (err == 0 && recall.done_count > 0)
		err = recall_done(p, from_pos, to_pos, recall);
	for (unsigned i = 0; err == 0 && i < p->log->geometry.queue_count;
	     i++) {
		if (primary_wants_leased_keys(p, i) &&
		    !recall_leases(p, i, from_pos, to_pos))
			err = -ENOMEM;
	}
	return err;
}

void petal_primary_close(struct petal_primary *p)
{
	primary_forget_done(p);
	primary_close_ids(p);
	petal_dedup_fini(&p->retention.dedup.table);
	primary_close_memos(p);
	primary_close_history(p);
	primary_close_shelves(p);
	primary_close_states(p);
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		petal_holds_close(&p->queues.holds[i]);
		petal_aside_close(&p->queues.aside[i]);
	}
	free(p->replication.last);
	p->replication.last = NULL;
	petal_times_close(p->queues.times);
	p->queues.times = NULL;
}

bool petal_primary_started(const struct petal_primary *p)
{
	return primary_visible_pos(p) >= p->start_pos;
}

static bool is_attached(const struct petal_primary *p, uint64_t session)
{
	for (uint32_t i = 1; i < PETAL_LOG_OWNERS; i++) {
		if (p->replication.owners[i].attached &&
		    p->replication.owners[i].session == session)
			return true;
	}
	return false;
}

/* Whether every log that can be recovered has EPOCH_START of this epoch. */
static bool is_settled(const struct petal_primary *p)
{
	const struct petal_u64 *marks = p->log->marks->level_pos;

	return petal_load(&marks[PETAL_LEVEL_DISK2], PETAL_RELAXED) >=
	       p->start_pos;
}

int petal_primary_outcome(const struct petal_primary *p, uint64_t session,
			  uint64_t sequence)
{
	uint32_t epoch = p->log->geometry.epoch;
	int found;

	if (PETAL_SESSION_EPOCH(session) > epoch)
		return -PETAL_ENOTPRIMARY;
	found = petal_sessions_find(&p->replication.sessions, session,
				    sequence);
	if (found < 0 && is_attached(p, session))
		return 1;
	/*
	 * No member has a record of this epoch that the primary did not accept.
	 */
	if (found == -ENOENT && PETAL_SESSION_EPOCH(session) < epoch &&
	    !is_settled(p))
		return 1;
	return found;
}

uint64_t petal_primary_lsn(const struct petal_primary *p, uint64_t session,
			   uint64_t sequence)
{
	int place = petal_sessions_place(&p->replication.sessions, session);

	if (place >= 0 &&
	    p->replication.sessions.at[place].sequence == sequence)
		return p->replication.sessions.at[place].lsn;
	return place >= 0 && p->replication.last[place].session == session
		       ? p->replication.last[place]
				 .lsns[sequence % PETAL_SESSION_WINDOW]
		       : 0;
}
