/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The newest messages of a history, which are still in the ring: see
 * fabric/protocol/backlog/history.h.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/history_private.h"
#include "fabric/log/tail.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define FIRST_SLOTS 64u

static uint64_t name_at(const struct history_tail *tail, uint64_t ordinal)
{
	return shelves_name(&history_message(tail, ordinal)->item);
}

uint64_t history_find(const struct history_tail *tail, uint64_t after,
		      uint64_t from_ns)
{
	uint64_t from = tail->first, to = tail->end;

	while (from < to) {
		uint64_t middle = from + (to - from) / 2;

		if (name_at(tail, middle) <= after ||
		    history_message(tail, middle)->time_ns < from_ns)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

static bool grow(struct history_tail *tail)
{
	uint32_t slots = MAX(2 * tail->holds.slot_count, FIRST_SLOTS);
	struct history_tail grown = *tail;

	if (petal_holds_open(&grown.holds, slots) < 0)
		return false;
	grown.messages = calloc(slots, sizeof(*grown.messages));
	if (grown.messages == NULL) {
		petal_holds_close(&grown.holds);
		return false;
	}
	for (uint64_t at = tail->first; at < tail->end; at++) {
		const struct petal_hold *hold =
			petal_holds_at(&tail->holds, at);

		*history_message(&grown, at) = *history_message(tail, at);
		petal_holds_put(&grown.holds, at, hold->pos, hold->bytes);
	}
	petal_holds_close(&tail->holds);
	free(tail->messages);
	*tail = grown;
	return true;
}

static bool follows_last(const struct history_tail *tail,
			 const struct history_message *message)
{
	return tail->first == tail->end ||
	       (name_at(tail, tail->end - 1) < shelves_name(&message->item) &&
		history_message(tail, tail->end - 1)->time_ns <=
			message->time_ns);
}

/* Skips a message that the history has or had. Returns false if there is no memory. */
static bool append(struct petal_primary *p, struct history *h,
		   struct history_message message)
{
	struct history_tail *tail = &h->tail;

	/* A timer is no message before it fires (states.h). */
	if (shelves_name(&message.item) <= history_newest(h) ||
	    (message.terms.key == 0 &&
	     p->log->geometry.queues[h - p->retention.history->at].has_state))
		return true;
	if (tail->end - tail->first == tail->holds.slot_count && !grow(tail))
		return false;
	message.time_ns = h->newest_ns = MAX(h->newest_ns, message.time_ns);
	PETAL_INVARIANT("history.names_and_times_rise",
			follows_last(tail, &message));
	*history_message(tail, tail->end) = message;
	primary_hold(p, &tail->holds, tail->end++, message.item.pos,
		     primary_cost(&message.item));
	tail->bytes += history_entry_bytes(&message.item);
	return true;
}

void history_drop(struct petal_primary *p, struct history_tail *tail,
		  uint64_t name)
{
	for (; tail->first < tail->end && name_at(tail, tail->first) <= name;
	     tail->first++) {
		tail->bytes -= history_entry_bytes(
			&history_message(tail, tail->first)->item);
		primary_forget_part(p, &tail->holds, tail->first);
		petal_holds_end(&tail->holds, tail->first);
		p->retention.carry.waste_pos = p->accepted.pos;
	}
}

uint32_t primary_pass_history(struct petal_primary *p, uint32_t audience,
			      const struct petal_queue_item *item,
			      const struct petal_queue_terms *terms)
{
	struct petal_history *all = p->retention.history;
	uint32_t kept = audience & all->kept;

	/* An audience has one queue that follows none, or it is a single group. */
	if (kept != 0 && item->pos == p->dispatched_pos &&
	    item->lsn >= p->first_lsn) {
		struct history_message message = {
			.item = *item, .time_ns = history_day_ns(p)
		};

		if (terms != NULL)
			message.terms = *terms;
		all->at[__builtin_ctz(kept)].untaken += (kept & all->untaken) !=
							0;
		p->retention.shelves->is_corrupt |=
			!append(p, &all->at[__builtin_ctz(kept)], message);
	}
	for (uint32_t left = audience & all->groups;
	     left != 0 && (audience & (audience - 1)) != 0; left &= left - 1) {
		unsigned g = (unsigned)__builtin_ctz(left);
		const struct petal_history_entry *entry = &all->at[g].entry;

		if ((entry->flags & PETAL_HISTORY_LIVE) == 0 ||
		    shelves_name(item) <= entry->after)
			audience &= ~(UINT32_C(1) << g);
	}
	return audience & ~all->untaken;
}

/* Carrying. */

const struct petal_holds *primary_history_holds(const struct petal_primary *p,
						unsigned i)
{
	return &p->retention.history->at[i].tail.holds;
}

struct petal_queue_found primary_history_look(const struct petal_primary *p,
					      unsigned i, uint32_t slot)
{
	const struct history_message *message =
		history_message(&p->retention.history->at[i].tail, slot);

	return (struct petal_queue_found){ .item = message->item,
					   .key = message->terms.key,
					   .lapse_ns =
						   message->terms.lapse_ns };
}

void primary_history_mark(const struct petal_primary *p, uint32_t slot,
			  uint64_t now_ns, struct petal_message *old,
			  struct petal_output *copy)
{
	const struct history_message *message = history_message(
		&p->retention.history->at[old->queue - 1].tail, slot);

	old->index |= PETAL_HISTORY_COPY;
	old->ordinal = message->time_ns;
	if (message->terms.due_ns > now_ns)
		copy->after_ns = message->terms.due_ns - now_ns;
}

void primary_history_move(struct petal_primary *p,
			  const struct petal_txn_ack *ack, uint64_t pos,
			  uint32_t offset)
{
	struct history_tail *tail =
		&p->retention.history->at[ack->queue - 1].tail;
	uint64_t name = petal_pack_message(ack->lsn, ack->index & UINT8_MAX);
	uint64_t at = history_find(tail, name - 1, 0);

	if (at == tail->end || name_at(tail, at) != name) {
		p->retention.carry.waste_pos = p->accepted.pos;
		return;
	}
	history_message(tail, at)->item.pos = pos;
	history_message(tail, at)->item.offset = offset;
	primary_move_hold(p, &tail->holds, at, pos);
}

/* Packs. */

static uint8_t *write_entry(const struct petal_primary *p,
			    const struct history_message *m, uint8_t *to)
{
	const uint8_t *bytes =
		petal_log_at(p->log, m->item.pos + m->item.offset);
	const struct petal_pack_entry entry = {
		.length = m->item.length,
		.name = shelves_name(&m->item),
		.accepted_ns = m->time_ns,
		.key = m->terms.key,
		.due_ns = shelves_ring_ns(p, m->terms.due_ns),
		.lapse_ns = shelves_ring_ns(p, m->terms.lapse_ns),
		.flags = PETAL_PACK_STAMPED |
			 (m->item.is_traced ? PETAL_PACK_TRACED : 0),
	};

	return petal_pack_write_stamped(
		to, &entry, petal_primary_stamp(p, m->item.lsn), bytes);
}

int history_copy(struct petal_primary *p, const struct history *h,
		 uint64_t first, uint64_t most, struct petal_pack **ret_pack)
{
	const struct history_tail *tail = &h->tail;
	uint64_t bytes = sizeof(struct petal_pack_head), end = first;
	uint64_t whole_pos = UINT64_MAX;
	struct petal_pack *pack;
	uint8_t *to;

	for (; end < tail->end; end++) {
		const struct petal_queue_item *item =
			&history_message(tail, end)->item;

		if (end > first && bytes + history_entry_bytes(item) > most)
			break;
		if (!primary_is_whole(p, item, item->pos, &whole_pos)) {
			p->damaged = true;
			return -EAGAIN;
		}
		bytes += history_entry_bytes(item);
	}
	pack = petal_pack_open(0, (uint32_t)bytes);
	if (pack == NULL)
		return -ENOMEM;
	*(struct petal_pack_head *)(void *)pack->bytes =
		(struct petal_pack_head){
			.count = (uint32_t)(end - first),
			.low = name_at(tail, first),
			.high = name_at(tail, end - 1),
			.accepted_ns = history_message(tail, end - 1)->time_ns,
			.after = first > tail->first
					 ? name_at(tail, first - 1)
					 : MAX(h->packed, h->entry.after),
		};
	to = pack->bytes + sizeof(struct petal_pack_head);
	for (uint64_t at = first; at < end; at++)
		to = write_entry(p, history_message(tail, at), to);
	*ret_pack = pack;
	return 0;
}

int petal_history_tail(struct petal_primary *p, unsigned i,
		       const struct petal_history_search *search, uint64_t most,
		       struct petal_pack **ret_pack)
{
	const struct history *h = &p->retention.history->at[i];
	uint64_t first = history_find(&h->tail, search->after, search->from_ns);
	int err;

	*ret_pack = NULL;
	if (first == h->tail.end)
		return 0;
	err = history_copy(p, h, first, most, ret_pack);
	if (err == 0)
		petal_pack_seal(*ret_pack);
	return err;
}

/* A new epoch. */

struct recalled {
	struct recalled_message {
		unsigned queue;
		struct history_message message;
	} *at;
	size_t count, room;
	bool is_short; /* of memory */
};

static void recall(const struct petal_primary *p, struct recalled *list,
		   uint32_t queue, const struct history_message *message)
{
	if (queue - 1 >= p->log->geometry.queue_count ||
	    !petal_history_is_kept(p, queue - 1) ||
	    shelves_name(&message->item) <=
		    history_newest(&p->retention.history->at[queue - 1]))
		return;
	if (list->count == list->room) {
		void *at = realloc(list->at, (2 * list->room + FIRST_SLOTS) *
						     sizeof(*list->at));

		list->is_short |= at == NULL;
		if (at == NULL)
			return;
		list->at = at;
		list->room = 2 * list->room + FIRST_SLOTS;
	}
	list->at[list->count++] =
		(struct recalled_message){ queue - 1, *message };
}

static void recall_txn(const struct petal_primary *p, struct recalled *list,
		       const struct petal_mpsc_view *view,
		       const struct petal_txn *txn,
		       struct history_message message, int64_t since_ns)
{
	struct petal_memo memo;

	if (txn->put_count > 0 && primary_is_carried(view, txn, 0) &&
	    primary_read_copies_memo(view, txn, &memo))
		since_ns = (int64_t)(memo.head.clock_ns -
				     (uint64_t)p->queues.memos.clock.offset_ns);
	for (uint32_t n = 0; n < txn->put_count; n++) {
		bool is_copy = primary_is_carried(view, txn, n);

		if (is_copy ? txn->puts[n].is_dropped ||
				      (txn->acks[n].index &
				       PETAL_HISTORY_COPY) == 0
			    : !petal_tail_is_new(p->log, (void *)view->record,
						 txn, n))
			continue;
		message.item.index = is_copy ? txn->acks[n].index & UINT8_MAX
					     : n;
		if (is_copy) {
			message.item.lsn = txn->acks[n].lsn;
			message.time_ns = txn->acks[n].ordinal;
		}
		message.item.offset =
			PETAL_RECORD_DURABLE_BYTES + txn->puts[n].offset;
		message.item.length = txn->puts[n].length;
		message.item.is_traced = txn->puts[n].is_traced;
		message.terms = primary_terms(txn, n, since_ns);
		recall(p, list, txn->puts[n].queue, &message);
	}
}

static int recall_record(const struct petal_primary *p, struct recalled *list,
			 const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;
	int64_t since_ns = primary_accepted_ns(p, record->lsn);
	const struct history_message message = {
		.item = { .lsn = record->lsn,
			  .pos = view->pos,
			  .offset = PETAL_RECORD_DURABLE_BYTES,
			  .length =
				  view->length - PETAL_RECORD_ENVELOPE_BYTES },
		.time_ns = (uint64_t)MAX(since_ns + p->queues.memos.day_ns, 1),
	};
	struct petal_txn txn;

	if (view->type < PETAL_RECORD_TYPE_OURS)
		recall(p, list, record->queue, &message);
	if (view->type != PETAL_RECORD_TYPE_TXN)
		return 0;
	if (primary_read_txn(p, view, &txn) < 0)
		return -PETAL_ECORRUPT;
	recall_txn(p, list, view, &txn, message, since_ns);
	return 0;
}

/* The last copy of a message comes first, so append() skips the others. */
static int compare(const void *a, const void *b)
{
	const struct petal_queue_item
		*x = &((const struct recalled_message *)a)->message.item,
		*y = &((const struct recalled_message *)b)->message.item;

	if (shelves_name(x) != shelves_name(y))
		return shelves_name(x) < shelves_name(y) ? -1 : 1;
	return (x->pos < y->pos) - (x->pos > y->pos);
}

static void recall_rows(struct petal_primary *p)
{
	for (unsigned n = 0; n < p->retention.shelves->row_count; n++) {
		const struct petal_note *note =
			&p->retention.shelves->rows[n].note;
		struct history *h = &p->retention.history->at[note->queue - 1];

		if (!history_has_row(&p->retention.shelves->rows[n],
				     note->queue - 1))
			continue;
		h->packed = MAX(h->packed, note->high);
		h->newest_ns = MAX(h->newest_ns, note->last_due_ns);
		h->tail.first = h->tail.end += note->count - note->taken_count;
	}
}

int history_recall_tails(struct petal_primary *p)
{
	struct recalled list = { 0 };
	struct petal_mpsc_view view;
	int err = 0;

	recall_rows(p);
	for (uint64_t pos = p->trim_pos; err == 0 && pos < p->start_pos;
	     pos = view.end)
		err = petal_mpsc_peek(&p->log->ring, pos, &view) != 0 ||
				      view.length < PETAL_RECORD_ENVELOPE_BYTES
			      ? -PETAL_ECORRUPT
			      : recall_record(p, &list, &view);
	if (list.count > 0)
		qsort(list.at, list.count, sizeof(*list.at), compare);
	for (size_t n = 0; err == 0 && n < list.count; n++)
		list.is_short |=
			!append(p, &p->retention.history->at[list.at[n].queue],
				list.at[n].message);
	free(list.at);
	return list.is_short ? -ENOMEM : err;
}
