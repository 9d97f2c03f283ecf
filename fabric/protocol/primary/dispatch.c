/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts visible messages into the lease tables. One cursor goes through the log
 * for all queues, and never waits for a queue. If the table of a queue is full,
 * the queue is late from there on, and the cursor skips its messages.
 *
 *    log    [a][b][a][a][b][a][b]
 *                     ^          ^ dispatched: b has all of its messages
 *                     a had room for two, and continues here
 *
 * When a late queue has room again, a walk gives it its own messages only,
 * until it has reached the cursor. So each queue gets its messages in order.
 *
 * A message goes to its queue, and to each queue that follows it. The record
 * exists once, and each table has a slot for it.
 *
 * A consumer group is a queue that follows another one, and so has all features
 * of a queue. A later group begins in a history (backlog/history.h). Price: a message
 * takes room until all groups have finished it.
 *
 * A queue with a full lease table is skipped, and the log is read again for it
 * later. Otherwise the slowest takers would slow down the whole ring. Rejected:
 * a list of the skipped messages, because it has no limit.
 */
#include "fabric/protocol/primary/private.h"

#include <errno.h>
#include <limits.h>
#include <sys/param.h>

#include "actors/queue/batch.h"
#include "fabric/log/log.h"
#include "fabric/log/intact.h"
#include "fabric/log/states.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"

/* One walk through some records, for the cursor or for a late queue. */
struct turn {
	uint64_t clock_ns;
	/*
	 * clock_ns; or for a late queue, when the cursor passed its last
	 * message.
	 */
	uint64_t now_ns;
	bool to_aside;   /* put the messages of a late queue aside */
	uint32_t queues; /* a bit for each queue that gets messages */
	/* They already have so many messages of the first record. */
	uint32_t had_puts;
	uint32_t copies; /* how many copies they were given */
	bool is_short;   /* there are more copies than one step may give */
	unsigned woken[PETAL_LOG_QUEUES_MAX];
	bool is_corrupt; /* a lease table makes no sense */
};

void primary_open_audiences(struct petal_primary *p)
{
	const struct petal_log_geometry *geometry = &p->log->geometry;

	for (unsigned i = 0; i < geometry->queue_count; i++) {
		uint32_t follows = geometry->queues[i].follows;

		p->queues.audiences[i] |= UINT32_C(1) << i;
		if (follows != 0)
			p->queues.audiences[follows - 1] |= UINT32_C(1) << i;
	}
}

/* Whether the cursor visits the record, and not a late queue. */
static bool is_new(const struct petal_primary *p,
		   const struct petal_mpsc_view *view)
{
	return view->pos == p->dispatched_pos;
}

/*
 * Marks a queue as late.
 * @now_ns: the time of the walk in which it had no room
 */
static void be_late(struct petal_primary *p, unsigned i, uint64_t pos,
		    uint32_t had_puts, uint64_t now_ns)
{
	p->queues.late |= UINT32_C(1) << i;
	p->queues.places[i] =
		(struct petal_primary_place){ pos, had_puts, now_ns };
}

void primary_count_waiting(struct petal_primary *p, unsigned i,
			   const struct petal_queue_item *item, bool is_more)
{
	p->queues.waiting[i] += is_more ? 1 : UINT64_MAX;
	p->queues.waiting_bytes[i] += is_more ? primary_cost(item)
					      : -(uint64_t)primary_cost(item);
}

static void count_delay(struct petal_primary *p, unsigned i,
			const struct petal_queue_terms *terms, bool is_more)
{
	if (terms == NULL || terms->due_ns == 0)
		return;
	if (is_more)
		petal_delays_put(&p->queues.delays[i], terms->due_ns);
	else
		petal_delays_take(&p->queues.delays[i]);
}

static bool is_own(const struct petal_primary *p, unsigned i,
		   const struct petal_queue_item *item,
		   const struct petal_queue_terms *terms)
{
	return primary_home(p, i, item, terms == NULL ? 0 : terms->key) ==
	       PRIMARY_OWN;
}

/* Notes the messages that the cursor leaves to late queues. */
static void pass_over(struct petal_primary *p, uint32_t queues,
		      const struct petal_queue_item *item,
		      const struct petal_queue_terms *terms, uint64_t now_ns)
{
	for (; queues != 0; queues &= queues - 1) {
		unsigned i = (unsigned)__builtin_ctz(queues);

		p->queues.places[i].passed_ns = now_ns;
		if (primary_is_done(p, i + 1, item) ||
		    !is_own(p, i, item, terms))
			continue;
		primary_count_waiting(p, i, item, true);
		count_delay(p, i, terms, true);
	}
}

/* A message on its way into a slot. */
struct entry {
	const struct petal_queue_item *item;
	const struct petal_queue_terms *terms;     /* NULL: none */
	const struct petal_queue_history *history; /* NULL: never tried */
	/* The message, if it is the first ready one there; or NULL. */
	const struct petal_aside_message *aside;
	/* The end of its delay, also if that is over and not in the terms. */
	uint64_t due_ns;
	/* When it became ready, if it has waited without a slot; on the ring's clock. */
	uint64_t ready_ns;
	/* An older epoch has handed it out, and a batch may still have others of its key. */
	bool is_returning;
};

/* Whether the message keeps its lease of an older epoch: see fabric/log/lease_transfer.h. */
static bool is_kept(const struct entry *e)
{
	return e->history != NULL && e->history->holder != 0 &&
	       e->terms->due_ns != 0 && !e->is_returning;
}

/*
 * Returns how many slots are reserved for such leases of later messages. Without a slot, a holder
 * could neither acknowledge its message nor show that it lives.
 */
static uint32_t reserved_slots(const struct petal_primary *p, unsigned i)
{
	return p->queues.past.leases[i].count;
}

static int put_into(struct petal_queue *table, const struct entry *e)
{
	if (e->aside != NULL && e->aside->had_slot)
		return petal_queue_put_again(table, e->item, e->terms,
					     &e->aside->history);
	return e->history == NULL ? petal_queue_put(table, e->item, e->terms)
				  : petal_queue_put_tried(table, e->item,
							  e->terms, e->history);
}

/*
 * Finds a free slot for a message. The table may have finished messages behind
 * others that wait, so it is collected first. Then messages that were given
 * back for later move to the end. Each message moves at most once. More moves
 * mean that a process has damaged the counts.
 */
static int find_slot(struct petal_primary *p, unsigned i, struct turn *turn,
		     const struct entry *e)
{
	struct petal_queue *table = &p->log->queues[i];
	uint32_t turns = 0;
	int err;

	if (reserved_slots(p, i) > 0 && !is_kept(e) && !e->is_returning &&
	    petal_queue_used(table) + reserved_slots(p, i) >= table->slot_count)
		return -EAGAIN;
	if (!primary_reserve(p, i, primary_cost(e->item),
			     is_kept(e) || e->is_returning))
		return -EAGAIN;
	err = put_into(table, e);
	while (err == -EAGAIN && !turn->is_corrupt) {
		petal_queue_collect(table, primary_visible_pos(p));
		err = put_into(table, e);
		if (err == -EAGAIN && petal_queue_turn(table))
			turn->is_corrupt = ++turns > table->slot_count;
		else if (err == -EAGAIN && !primary_lift(p, i, turn->clock_ns))
			break;
	}
	return err;
}

/* Puts a message into a slot. Returns false if there is none. */
static bool put_slot(struct petal_primary *p, unsigned i, struct turn *turn,
		     const struct entry *e)
{
	const struct petal_queue_item *item = e->item;
	const struct petal_aside_message *aside = e->aside;
	int err = find_slot(p, i, turn, e);
	uint64_t slot, pos = item->pos;
	uint32_t behind = 0;

	if (err < 0)
		return false;
	/*
	 * This comes first. To end a hold may make another message the first
	 * one there.
	 */
	if (aside != NULL)
		behind = primary_take_aside(p, i, &pos);
	slot = petal_queue_end(&p->log->queues[i]) - 1;
	primary_unhold(p, i, slot);
	primary_hold(p, &p->queues.holds[i], slot, pos, primary_cost(item));
	petal_holds_follow(&p->queues.holds[i], slot, 0);
	if (behind != 0)
		primary_let(p, i, behind - 1);
	turn->woken[i] += err == 0;
	if (e->terms != NULL)
		primary_lapse_at(p, e->terms->lapse_ns);
	if (item->lsn < p->first_lsn || e->history != NULL || e->due_ns != 0 ||
	    e->ready_ns != 0)
		primary_memo_slot(
			p, i, slot, item, e->due_ns, e->ready_ns,
			aside != NULL && aside->lacks_memo ? NULL : e->history);
	return true;
}

/* This is not inlined, because most queues have nothing aside. */
__attribute__((noinline)) static bool
put_from_aside(struct petal_primary *p, unsigned i, struct turn *turn)
{
	struct petal_aside *aside = &p->queues.aside[i];
	uint32_t place;

	while (aside->count > 0 &&
	       petal_aside_first(aside, turn->clock_ns, &place) &&
	       !primary_awaits_lookup(p, i, &aside->messages[place].item)) {
		struct petal_aside_message message = aside->messages[place];
		const struct entry e = {
			.item = &message.item,
			.terms = &message.terms,
			.history = message.history.deliveries == 0
					   ? NULL
					   : &message.history,
			.aside = &message,
			.due_ns = message.terms.due_ns,
			.ready_ns = message.ready_ns,
		};

		if (message.terms.due_ns <= turn->clock_ns)
			message.terms.due_ns = 0;
		if (!put_slot(p, i, turn, &e))
			return false;
	}
	return true;
}

/*
 * Gives slots to messages aside that are ready. Returns false if some find
 * none.
 */
static bool put_ready(struct petal_primary *p, unsigned i, struct turn *turn)
{
	return p->queues.aside[i].count == 0 || put_from_aside(p, i, turn);
}

/*
 * Gives a message of an older epoch the tries that it had. A delay that is over
 * leaves the terms, so that the message keeps its place in the queue.
 */
static void resume(struct petal_primary *p, unsigned i, uint64_t now_ns,
		   struct entry *e, struct petal_queue_terms *terms)
{
	*terms = e->terms == NULL ? (struct petal_queue_terms){ 0 } : *e->terms;
	petal_past_pass(&p->queues.past, i + 1, e->item->lsn, e->item->index);
	e->history = primary_recall_tries(p, i, e->item, &terms->due_ns);
	if (e->history == NULL)
		primary_end_borrowed_delay(p, i, terms);
	e->due_ns = terms->due_ns;
	if (terms->due_ns <= now_ns)
		terms->due_ns = 0;
	if (e->terms != NULL || e->history != NULL)
		e->terms = terms;
}

/* Lets a message expire at once, and drops its lease. */
static void purge(struct entry *e, struct petal_queue_terms *terms)
{
	*terms = (struct petal_queue_terms){
		.key = e->terms == NULL ? 0 : e->terms->key,
		.lapse_ns = 1,
	};
	e->terms = terms;
}

/*
 * Keeps the slot of a keyed message whose lease has ended. Later messages of its batch may still be
 * leased, and cannot pass it on their way into the table.
 */
static bool put_returning(struct petal_primary *p, unsigned i,
			  struct turn *turn, struct entry e)
{
	struct petal_queue_terms terms = *e.terms;

	if (terms.key == 0 || terms.due_ns != 0 || reserved_slots(p, i) == 0 ||
	    (e.history->holder == 0 && e.due_ns != 0))
		return false;
	terms.due_ns = PETAL_QUEUE_RETURNING_NS;
	e.terms = &terms;
	e.is_returning = true;
	return put_slot(p, i, turn, &e);
}

/* Dates the message that has just been put aside, whose terms have lost a delay that is over. */
static void date_aside(struct petal_primary *p, unsigned i,
		       const struct entry *e)
{
	p->queues.aside[i].messages[p->queues.aside[i].newest].ready_ns =
		e->ready_ns != 0 ||
				(e->history != NULL && e->history->holder != 0)
			? e->ready_ns
			: primary_moment(p->queues.memos.clock.offset_ns,
					 e->due_ns);
}

static int put_aside(struct petal_primary *p, unsigned i, const struct entry *e)
{
	int err = primary_put_aside(p, i, e->item, e->terms, e->history);

	if (err == 0)
		date_aside(p, i, e);
	return err;
}

bool primary_give(struct petal_primary *p, unsigned i,
		  const struct petal_aside_message *message, uint64_t now_ns)
{
	struct petal_queue_terms terms = message->terms;
	struct turn turn = { .clock_ns = now_ns };
	struct entry e = {
		.item = &message->item,
		.terms = &terms,
		.history = message->history.deliveries == 0 ? NULL
							    : &message->history,
		.due_ns = terms.due_ns,
		.ready_ns = message->ready_ns,
	};
	struct petal_aside *aside = &p->queues.aside[i];
	int err;

	if (terms.due_ns <= now_ns)
		terms.due_ns = 0;
	if (e.item->lsn <= p->queues.lapse.purged_lsn[i])
		purge(&e, &terms);
	petal_aside_expire(&terms, &message->history, now_ns);
	err = primary_park_keyed(p, i, e.item, &terms, e.history);
	if (err > 0)
		date_aside(p, i, &e);
	if (err != 0)
		return err > 0;
	if (message->had_slot || petal_aside_has(aside, terms.key) ||
	    primary_is_gated(p, i, e.item, &terms) ||
	    primary_awaits_lookup(p, i, e.item) ||
	    primary_needs_no_slot(p, i, &terms, now_ns) ||
	    !put_ready(p, i, &turn) || !put_slot(p, i, &turn, &e)) {
		if (terms.due_ns == 0 && e.history != NULL &&
		    e.history->holder == 0)
			terms.due_ns = PETAL_ASIDE_AGAIN_NS;
		err = put_aside(p, i, &e);
		if (err == 0)
			aside->messages[aside->newest].had_slot =
				message->had_slot;
	}
	p->queues.woken[i] += turn.woken[i];
	return err == 0 && !turn.is_corrupt;
}

/* Puts a message into a slot, or aside. Returns false if there is no slot. */
static bool put(struct petal_primary *p, unsigned i, struct turn *turn,
		const struct petal_queue_item *item,
		const struct petal_queue_terms *terms, uint64_t ready_ns)
{
	struct entry e = { .item = item,
			   .terms = terms,
			   .due_ns = terms == NULL ? 0 : terms->due_ns,
			   .ready_ns = ready_ns };
	struct petal_queue_terms resumed;
	bool is_behind = terms != NULL &&
			 (petal_aside_has(&p->queues.aside[i], terms->key) ||
			  primary_is_gated(p, i, item, terms));
	bool has_to = turn->to_aside || is_behind;

	if (item->lsn < p->first_lsn)
		resume(p, i, turn->clock_ns, &e, &resumed);
	if (item->lsn <= p->queues.lapse.purged_lsn[i])
		purge(&e, &resumed);
	if (primary_has_shelves(p)) {
		int parked = primary_park(p, i, item, e.terms, e.history,
					  !turn->to_aside);

		if (parked > 0)
			date_aside(p, i, &e);
		if (parked != 0)
			return parked > 0;
		has_to |= primary_awaits_lookup(p, i, item);
	}
	if (is_kept(&e) && !is_behind && put_slot(p, i, turn, &e))
		return true;
	if (e.history != NULL && !is_behind && put_returning(p, i, turn, e))
		return true;
	if ((has_to ||
	     (!is_kept(&e) &&
	      primary_needs_no_slot(p, i, e.terms, turn->clock_ns))) &&
	    put_aside(p, i, &e) == 0)
		return true;
	if (has_to || is_kept(&e))
		return false;
	return (put_ready(p, i, turn) && put_slot(p, i, turn, &e)) ||
	       (reserved_slots(p, i) > 0 && put_aside(p, i, &e) == 0);
}

/* As put(), for a message of a lane that the shard has given away: see queues/shard.c. */
static bool put_foreign(struct petal_primary *p, unsigned i, struct turn *turn,
			const struct petal_queue_item *item,
			const struct petal_queue_terms *terms,
			uint64_t ready_ns)
{
	struct entry e = { .item = item, .terms = terms, .ready_ns = ready_ns };
	struct petal_aside_message held = { .item = *item };

	resume(p, i, turn->clock_ns, &e, &held.terms);
	if (primary_home(p, i, item, held.terms.key) != PRIMARY_HELD)
		return true;
	if (e.history != NULL)
		held.history = *e.history;
	if (primary_hold_foreign(p, i, &held) < 0)
		return false;
	date_aside(p, i, &e);
	return true;
}

/* Whether message a was put before message b, by their names. */
static bool is_older(const struct petal_queue_item *a,
		     const struct petal_queue_item *b)
{
	return a->lsn != b->lsn ? a->lsn < b->lsn : a->index < b->index;
}

/*
 * Gives a queue the messages that an older epoch has carried. The name of such
 * a message decides its place, so it comes before messages that were put later.
 * Returns false if some have no slot, or have to wait for the next step.
 * @before: the next message of the log; NULL: there is none
 */
static bool put_copies(struct petal_primary *p, unsigned i, struct turn *turn,
		       const struct petal_queue_item *before)
{
	for (; p->queues.copies_from[i] < p->queues.copies_to[i];
	     p->queues.copies_from[i]++) {
		const struct petal_primary_copy *copy =
			&p->queues.copies[p->queues.copies_from[i]];
		struct petal_queue_terms terms = { .key = copy->terms.key };
		int64_t since_ns;
		bool is_ours;

		if (before != NULL && !is_older(&copy->item, before))
			break;
		if (turn->copies == p->queues.walk_records && !turn->to_aside) {
			turn->is_short = true;
			return false;
		}
		since_ns = primary_copied_ns(p, copy);
		terms.due_ns = primary_moment(since_ns, copy->terms.after_ns);
		/* This delay had ended before the copy was made. */
		if (copy->terms.after_ns == 1 && copy->ready_ns != 0)
			terms.due_ns =
				primary_moment(-p->queues.memos.clock.offset_ns,
					       copy->ready_ns);
		terms.lapse_ns = primary_moment(since_ns, copy->expires_ns);
		is_ours = is_own(p, i, &copy->item, &terms);
		if (!(is_ours ? put : put_foreign)(p, i, turn, &copy->item,
						   &terms, copy->ready_ns))
			return false;
		turn->copies++;
		if (!is_ours)
			continue;
		if (terms.due_ns != 0)
			petal_delays_take(&p->queues.copy_delays[i]);
		primary_count_waiting(p, i, &copy->item, false);
	}
	return true;
}

/* The copies come first here, too, because the leases of older epochs are passed by name. */
static void give_foreign(struct petal_primary *p, unsigned i, struct turn *turn,
			 const struct petal_queue_item *item, uint32_t n,
			 const struct petal_queue_terms *terms)
{
	if (put_copies(p, i, turn, item) &&
	    put_foreign(p, i, turn, item, terms, 0))
		return;
	be_late(p, i, item->pos, n, turn->now_ns);
	turn->queues &= ~(UINT32_C(1) << i);
}

/*
 * Gives the n-th message of a record to those queues of its audience that take
 * part in this walk.
 */
static void give(struct petal_primary *p, struct turn *turn, uint32_t audience,
		 const struct petal_queue_item *item, uint32_t n,
		 const struct petal_queue_terms *terms)
{
	bool is_first = item->pos == p->dispatched_pos;
	uint32_t left;

	left = audience & turn->queues;
	if (is_first)
		pass_over(p, audience & p->queues.late, item, terms,
			  turn->now_ns);
	for (; left != 0; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);

		if (primary_is_done(p, i + 1, item))
			continue;
		if (!is_own(p, i, item, terms)) {
			give_foreign(p, i, turn, item, n, terms);
			continue;
		}
		if (put_copies(p, i, turn, item) &&
		    put(p, i, turn, item, terms, 0)) {
			if (!is_first)
				primary_count_waiting(p, i, item, false);
			count_delay(p, i, is_first ? NULL : terms, false);
			continue;
		}
		be_late(p, i, item->pos, n, turn->now_ns);
		turn->queues &= ~(UINT32_C(1) << i);
		if (is_first)
			primary_count_waiting(p, i, item, true);
		count_delay(p, i, is_first ? terms : NULL, true);
	}
}

/* Returns the queues that get a new message for @queue now. Its history gets it, too. */
static uint32_t find_audience(struct petal_primary *p, uint32_t queue,
			      const struct petal_queue_item *item,
			      const struct petal_queue_terms *terms)
{
	uint32_t audience = p->queues.audiences[queue - 1];

	return p->retention.history == NULL
		       ? audience
		       : primary_pass_history(p, audience, item, terms);
}

/*
 * The queues have all messages of older epochs, except for the last copies.
 * Gives them these.
 */
static void end_copies(struct petal_primary *p, uint64_t pos, struct turn *turn)
{
	for (uint32_t left = turn->queues; left != 0; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);

		if (i >= p->log->geometry.queue_count)
			return;
		if (put_copies(p, i, turn, NULL)) {
			p->queues.past.leases[i].count = 0;
			continue;
		}
		be_late(p, i, pos, 0, turn->now_ns);
		turn->queues &= ~(UINT32_C(1) << i);
	}
}

/*
 * Finishes the acknowledgements of a visible TXN. They are final, so the next
 * message of the same key may go, and the record is not needed. This is only
 * for TXNs of this epoch, because others name leases of an earlier primary.
 */
static void finish(struct petal_primary *p, const struct petal_txn *txn)
{
	for (unsigned n = 0; n < txn->ack_count; n++) {
		const struct petal_txn_ack *ack = &txn->acks[n];
		const struct petal_queue_lease lease = { ack->ordinal,
							 ack->lease };

		primary_count_done(p, ack->queue - 1);
		if (petal_queue_finish(&p->log->queues[ack->queue - 1], &lease))
			primary_unhold(p, ack->queue - 1, ack->ordinal);
	}
}

/*
 * Points the slots of carried messages to their copies. The queues have these
 * messages already.
 */
static void pass_carried(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_txn *txn)
{
	for (unsigned n = 0; n < txn->ack_count && is_new(p, view); n++)
		primary_move(p, view, txn, n);
}

static void give_put(struct petal_primary *p,
		     const struct petal_mpsc_view *view, struct turn *turn,
		     const struct petal_txn *txn, uint32_t n)
{
	const struct petal_queue_item item = primary_put_item(view, txn, n);
	struct petal_queue_terms terms =
		primary_terms(txn, n, primary_since(p, view, turn->now_ns));
	bool is_plain = !txn->puts[n].has_terms && txn->puts[n].expires_ns == 0;
	const struct petal_queue_terms *given = is_plain ? NULL : &terms;
	uint32_t queue = txn->puts[n].queue;

	give(p, turn,
	     petal_comeback_is(p->log, txn, n)
		     ? UINT32_C(1) << (queue - 1)
		     : find_audience(p, queue, &item, given),
	     &item, n, given);
}

static int give_txn(struct petal_primary *p, const struct petal_mpsc_view *view,
		    struct turn *turn)
{
	bool is_ours = view->pos >= p->start_pos;
	struct petal_txn txn;
	int err;

	if (p->retention.states != NULL &&
	    (primary_has_only_states(view) ||
	     (is_new(p, view) && view->pos < p->queues.early.pos)))
		return 0;
	err = primary_read_txn(p, view, &txn);
	if (err < 0)
		return err;
	if (is_new(p, view))
		p->counts.malformed += err > 0;
	if (primary_is_carried(view, &txn, 0) && txn.put_count > 0) {
		if (is_ours && !petal_notes_is_load(&txn))
			pass_carried(p, view, &txn);
		else if (is_ours && is_new(p, view))
			primary_give_loaded(p, view, &txn, turn->clock_ns);
		return 0;
	}
	if (is_new(p, view) && is_ours) {
		finish(p, &txn);
		primary_note_feeds(p, view, &txn);
		if (p->retention.states != NULL && view->owner != 0)
			primary_dispatch_states(p, &txn);
	}
	if (is_new(p, view) && view->pos == p->queues.early.pos)
		turn->had_puts = p->queues.early.had_puts;
	for (uint32_t n = turn->had_puts; n < txn.put_count; n++) {
		if (!txn.puts[n].is_dropped)
			give_put(p, view, turn, &txn, n);
	}
	return 0;
}

/*
 * Whether the record's checksums are good, so that all members have the same
 * bytes.
 */
static bool is_as_accepted(const struct petal_mpsc_view *view)
{
	return petal_intact_check((void *)view->record,
				  view->end - view->pos) == 0;
}

/* A late queue reads old records. Takers verify the payload of a single message themselves. */
static bool is_readable(const struct petal_mpsc_view *view)
{
	return view->type == PETAL_RECORD_TYPE_TXN
		       ? is_as_accepted(view)
		       : petal_intact_header((void *)view->record);
}

static int give_data(struct petal_primary *p,
		     const struct petal_mpsc_view *view, struct turn *turn)
{
	const struct petal_record_durable *record = (void *)view->record;
	uint32_t queue = record->queue;
	const struct petal_queue_item item = primary_data_item(view);

	if (queue == 0 || view->type >= PETAL_RECORD_TYPE_OURS)
		return 0;
	if (queue > p->log->geometry.queue_count) {
		p->counts.malformed += is_new(p, view);
		return is_as_accepted(view) ? 0 : -PETAL_ECORRUPT;
	}
	give(p, turn, find_audience(p, queue, &item, NULL), &item, 0, NULL);
	return 0;
}

/*
 * Visits one record. Returns 0; -EAGAIN if it is not visible yet;
 * -PETAL_ECORRUPT.
 */
static int pass_record(struct petal_primary *p, uint64_t *pos,
		       struct turn *turn)
{
	struct petal_mpsc_view view;
	int err;

	if (petal_mpsc_peek(&p->log->ring, *pos, &view) != 0 ||
	    view.length < PETAL_RECORD_ENVELOPE_BYTES ||
	    (!is_new(p, &view) && !is_readable(&view)))
		return -PETAL_ECORRUPT;
	/*
	 * The level counts bytes, and may end inside of a record. A record is
	 * visible when all of it is.
	 */
	if (view.end > primary_visible_pos(p))
		return -EAGAIN;
	if (view.end == p->start_pos)
		end_copies(p, view.pos, turn);
	if (view.type == PETAL_RECORD_TYPE_TXN)
		err = give_txn(p, &view, turn);
	else
		err = give_data(p, &view, turn);
	turn->had_puts = 0;
	if (err == 0)
		*pos = view.end;
	return err;
}

/*
 * Gives a late queue its next messages. Returns 1 if there is more to do at
 * once, 0, or -PETAL_ECORRUPT.
 */
static int catch_up(struct petal_primary *p, unsigned i, struct turn *turn)
{
	uint64_t pos = p->queues.places[i].pos;

	turn->queues = UINT32_C(1) << i;
	turn->copies = 0;
	turn->had_puts = p->queues.places[i].had_puts;
	/*
	 * Delays and expiries count from then, however late the queue gets the
	 * messages.
	 */
	turn->now_ns = p->queues.places[i].passed_ns;
	p->queues.late &= ~turn->queues;
	for (unsigned n = 0; pos < p->dispatched_pos; n++) {
		if (n == p->queues.walk_records) {
			be_late(p, i, pos, 0, turn->now_ns);
			return 1;
		}
		if (pass_record(p, &pos, turn) < 0)
			return -PETAL_ECORRUPT;
		if (turn->queues == 0)
			return 0;
	}
	return 0;
}

/* Moves the cursor. Returns the same as catch_up(). */
static int go_on(struct petal_primary *p, struct turn *turn)
{
	int err = 0;

	for (unsigned n = 0;
	     err == 0 && p->dispatched_pos < primary_visible_pos(p); n++)
		err = n < p->queues.walk_records
			      ? pass_record(p, &p->dispatched_pos, turn)
			      : 1;
	return err == -EAGAIN ? 0 : err;
}

/* Early records: fabric/log/early.h. */

/* Whether queue @i has all older messages in its table, and is the only one to get a new one. */
static bool is_up_to_date(const struct petal_primary *p, unsigned i)
{
	return p->queues.late == 0 && p->retention.history == NULL &&
	       p->queues.audiences[i] == UINT32_C(1) << i &&
	       primary_count_aside(p, i) == 0;
}

static uint32_t early_takes(const struct petal_primary *p)
{
	uint32_t queues = 0;

	for (uint32_t i = 1; i < p->replication.owners_end; i++) {
		if (p->replication.owners[i].attached &&
		    !p->replication.owners[i].dead)
			queues |= petal_load(&p->log->owners[i].wants_early,
					     PETAL_RELAXED);
	}
	return queues;
}

bool primary_accept_early(struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn)
{
	struct petal_primary_early *early = &p->queues.early;
	uint32_t queues;

	if (view->pos != MAX(p->dispatched_pos, early->end_pos) ||
	    txn->ack_count > 0 || p->replication.stamps.tag == 0)
		return false;
	queues = early_takes(p);
	for (uint32_t n = 0; n < txn->put_count; n++) {
		const unsigned i = txn->puts[n].queue - 1;

		if ((queues >> i & 1) == 0 ||
		    !petal_states_has(p->log, i + 1) || !is_up_to_date(p, i) ||
		    txn->puts[n].state != 0 || txn->puts[n].id != 0 ||
		    txn->puts[n].terms.after_ns != 0 ||
		    txn->puts[n].expires_ns != 0)
			return false;
	}
	if (view->pos == p->dispatched_pos)
		*early = (struct petal_primary_early){ .pos = view->pos };
	early->end_pos = view->end;
	return true;
}

/* Returns the number of messages that the queues have got, from the first one on. */
static uint32_t give_early(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn, struct turn *turn)
{
	uint32_t n = 0;

	petal_store(&petal_states_of(p->log).head->early_pos, view->end,
		    PETAL_RELAXED);
	for (; n < txn->put_count; n++) {
		const struct petal_queue_item item =
			primary_put_item(view, txn, n);
		const struct petal_queue_terms terms = {
			.key = txn->puts[n].terms.key
		};
		const unsigned i = txn->puts[n].queue - 1;

		if (!is_up_to_date(p, i) || !put(p, i, turn, &item, &terms, 0))
			break;
	}
	return n;
}

int primary_dispatch_early(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_primary_early *early = &p->queues.early;
	struct turn turn = { .clock_ns = now_ns, .now_ns = now_ns };
	struct petal_mpsc_view view;
	struct petal_txn txn;

	early->pos = MAX(early->pos, p->dispatched_pos);
	while (early->pos < MIN(early->end_pos, p->replication.mem2_pos)) {
		uint32_t count;

		if (petal_mpsc_peek(&p->log->ring, early->pos, &view) != 0 ||
		    primary_read_txn(p, &view, &txn) != 0)
			return -PETAL_ECORRUPT;
		if (view.end > p->replication.mem2_pos)
			break;
		count = give_early(p, &view, &txn, &turn);
		if (count == txn.put_count) {
			early->pos = view.end;
		} else {
			/* The cursor hands out the rest, when it is visible. */
			early->had_puts = count;
			early->end_pos = view.pos;
		}
	}
	return turn.is_corrupt ? -PETAL_ECORRUPT : 0;
}

int primary_put_late_aside(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct turn turn = { .clock_ns = now_ns, .to_aside = true };

	return catch_up(p, i, &turn);
}

/* Updates how many messages that a late queue has yet to read are not due. */
static void count_unread_delays(struct petal_primary *p, unsigned i,
				uint64_t now_ns)
{
	struct petal_delays *copies = &p->queues.copy_delays[i];

	/* The first look lists the copies. */
	if (copies->seen_ns == 0) {
		copies->seen_ns = 1;
		for (uint64_t at = p->queues.copies_from[i];
		     at < p->queues.copies_to[i]; at++)
			if (p->queues.copies[at].terms.after_ns != 0 &&
			    primary_home(p, i, &p->queues.copies[at].item,
					 p->queues.copies[at].terms.key) ==
				    PRIMARY_OWN)
				petal_delays_put(
					copies,
					primary_moment(
						primary_copied_ns(
							p,
							&p->queues.copies[at]),
						p->queues.copies[at]
							.terms.after_ns));
	}
	petal_delays_count(&p->queues.delays[i], now_ns);
	petal_delays_count(copies, now_ns);
}

/* @aside: the result of primary_count_aside() */
static void tell_outside(struct petal_primary *p, unsigned i, uint32_t aside,
			 uint64_t now_ns)
{
	static const struct petal_queue_counts none;
	struct petal_queue_counts outside;
	uint64_t behind;

	if (aside == 0 && p->queues.waiting[i] == 0) {
		p->queues.aside[i].asked_ns = now_ns;
		petal_queue_tell_outside(&p->log->queues[i], &none);
		return;
	}
	/* Like SQS, clients count these as delayed. The status counts them as behind. */
	behind = petal_shelves_early(p, i, now_ns);
	if (p->queues.waiting[i] > 0)
		count_unread_delays(p, i, now_ns);
	outside = petal_shelves_outside(p, i);
	behind = MIN(behind, outside.behind);
	outside.behind -= behind;
	outside.delayed += behind;
	petal_queue_tell_outside(&p->log->queues[i], &outside);
}

static void tell_takers(struct petal_primary *p, const struct turn *turn)
{
	struct petal_log_marks *marks = p->log->marks;
	bool has_room = primary_tell_room(p);

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint64_t given_pos = primary_given_pos(p, i);
		uint32_t aside = primary_count_aside(p, i);

		has_room |= petal_load(&marks->with_little, PETAL_RELAXED) !=
				    0 &&
			    petal_load(&marks->given_pos[i], PETAL_RELAXED) !=
				    given_pos;
		if (petal_load(&marks->aside[i], PETAL_RELAXED) != aside)
			petal_store(&marks->aside[i], aside, PETAL_RELAXED);
		tell_outside(p, i, aside, turn->clock_ns);
		/*
		 * [GIVEN] All messages before this position are in the table,
		 * or counted as put aside.
		 */
		petal_store(&marks->given_pos[i], given_pos,
			    PETAL_RELEASE(GIVEN));
		if (turn->woken[i] + p->queues.woken[i] > 0)
			petal_doorbell_ring(
				petal_queue_bell(&p->log->queues[i]),
				turn->woken[i] + p->queues.woken[i]);
		p->queues.woken[i] = 0;
	}
	/*
	 * Producers of these queues sleep on this bell while the ring is full.
	 */
	if (has_room)
		petal_doorbell_ring(&marks->bell, INT_MAX);
}

/* Lets expired messages pass the blocked ones of their keys, on their way to a slot. */
static void sweep_aside(struct petal_primary *p, uint64_t now_ns)
{
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (p->queues.lapse.has_expired >> i & 1)
			primary_close_gaps(p, i);
		if (p->queues.aside[i].lapse_ns == 0 ||
		    now_ns < petal_aside_sweep_ns(&p->queues.aside[i]))
			continue;
		shelves_sweep_tails(p, i, now_ns);
		petal_aside_sweep(&p->queues.aside[i], &p->queues.holds[i],
				  now_ns);
	}
}

int primary_dispatch(struct petal_primary *p, uint64_t now_ns)
{
	struct turn turn = { .clock_ns = now_ns };
	int more = 0, err;

	if (p->dispatched_pos < p->start_pos)
		p->queues.since.start_ns = now_ns;
	sweep_aside(p, now_ns);
	if (primary_has_shelves(p))
		primary_begin_dispatch(p);
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if ((!put_ready(p, i, &turn) && reserved_slots(p, i) == 0) ||
		    (p->queues.late >> i & 1) == 0)
			continue;
		err = catch_up(p, i, &turn);
		if (err < 0)
			return err;
		more |= err;
	}
	turn.queues = ~p->queues.late;
	turn.copies = 0;
	turn.now_ns = now_ns;
	err = go_on(p, &turn);
	/*
	 * Messages that were finished in this step may let others of their key
	 * go.
	 */
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		put_ready(p, i, &turn);
	tell_takers(p, &turn);
	/* [GIVEN] The visible part of the log may end inside a record. */
	if (more == 0 && !turn.is_short && p->dispatched_pos >= p->start_pos)
		petal_store(&p->log->marks->offered_pos,
			    err == 0 ? primary_visible_pos(p)
				     : p->dispatched_pos,
			    PETAL_RELEASE(GIVEN));
	if (primary_all_given_pos(p) >= p->start_pos)
		primary_forget_done(p);
	if (turn.is_corrupt)
		return -PETAL_ECORRUPT;
	return err < 0 ? err : more | err | turn.is_short;
}
