/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message in a slot normally stays in the ring. So a queue has a credit, and gets only as many
 * messages as its takers need. The others wait in the log, like those of any late queue
 * (primary/dispatch.c). They enter the tail only when the queue begins to spill.
 *
 * Messages whose delay has ended come before the backlog, in the order in which they were due. But
 * retries could keep the takers busy for good. Within the table, takers give each message its turn
 * (actors/queue/rounds.h). While others wait for a slot, a retry that has had its turn goes aside,
 * behind them. After each round, the backlog gets a credit of half a share. None of this depends on
 * the time that a round takes.
 *
 * Due messages that cannot keep the takers busy do not hold up the backlog. A slow primary finds
 * some in each step, so it remembers that the takers have run dry. The backlog then gets the rest
 * of the share, whatever waits behind keys, and each second load (load.c).
 */
#include <errno.h>
#include <stdlib.h>

#include "fabric/log/backpressure.h"
#include "fabric/protocol/backlog/private.h"

struct shelf *shelves_tail(const struct petal_primary *p,
			   const struct petal_note *of, struct shelf *tail)
{
	struct shelves_queue *q = &p->retention.shelves->queues[of->queue - 1];
	size_t n = 0;

	if (of->kind != PETAL_SHELF_BEHIND) {
		if (tail != NULL)
			return NULL;
		return of->kind == PETAL_SHELF_READY ? &q->ready : &q->later;
	}
	if (tail != NULL)
		n = (size_t)(shelves_key_of(tail) - q->keys) + 1;
	while (n < q->key_count && q->keys[n].note.shelf != of->key)
		n++;
	return n < q->key_count ? &q->keys[n].tail : NULL;
}

void shelves_append(struct petal_primary *p, struct shelf *shelf,
		    uint32_t place)
{
	struct shelves_queue *q = &p->retention.shelves->queues[shelf->queue];
	struct petal_holds *holds = &p->queues.aside[shelf->queue].holds;

	p->queues.aside[shelf->queue].messages[place].is_gated = false;
	petal_holds_follow(holds, place, 0);
	if (shelf->first != 0)
		petal_holds_follow(holds, shelf->last - 1, place + 1);
	else
		shelf->first = place + 1;
	shelf->last = place + 1;
	shelf->bytes += petal_holds_at(holds, place)->bytes;
	q->parked_bytes += petal_holds_at(holds, place)->bytes;
	q->parked[shelf->kind]++;
	if (shelf->kind == PETAL_SHELF_READY)
		q->early_tail += shelves_is_early(
			q, &p->queues.aside[shelf->queue].messages[place]);
	if (shelf->kind == PETAL_SHELF_BEHIND)
		q->behind_bytes[shelf->key] +=
			petal_holds_at(holds, place)->bytes;
}

uint32_t shelves_pop(struct petal_primary *p, struct shelf *shelf)
{
	struct shelves_queue *q = &p->retention.shelves->queues[shelf->queue];
	struct petal_holds *holds = &p->queues.aside[shelf->queue].holds;
	uint32_t place = shelf->first - 1;

	shelf->first = petal_holds_at(holds, place)->behind;
	petal_holds_follow(holds, place, 0);
	shelf->bytes -= petal_holds_at(holds, place)->bytes;
	q->parked_bytes -= petal_holds_at(holds, place)->bytes;
	q->parked[shelf->kind]--;
	if (shelf->kind == PETAL_SHELF_READY && q->early_tail > 0)
		q->early_tail -= shelves_is_early(
			q, &p->queues.aside[shelf->queue].messages[place]);
	if (shelf->kind == PETAL_SHELF_BEHIND)
		q->behind_bytes[shelf->key] -=
			petal_holds_at(holds, place)->bytes;
	return place;
}

static bool park(struct petal_primary *p, struct shelf *shelf,
		 const struct petal_queue_item *item,
		 const struct petal_queue_terms *terms,
		 const struct petal_queue_history *history)
{
	struct petal_aside *aside = &p->queues.aside[shelf->queue];
	uint32_t place;

	if (primary_make_place(aside) < 0)
		return false;
	petal_aside_put(aside, item, NULL, true, &place);
	aside->delayed_behind += terms != NULL && terms->key != 0 &&
				 terms->due_ns != 0;
	if (terms != NULL)
		aside->messages[place].terms = *terms;
	if (shelf->kind == PETAL_SHELF_BEHIND)
		petal_aside_expect(aside, terms);
	if (history != NULL)
		aside->messages[place].history = *history;
	primary_hold(p, &aside->holds, place, item->pos, primary_cost(item));
	shelves_append(p, shelf, place);
	return true;
}

bool shelves_is_busy(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	return q->ready.first != 0 || q->rows[PETAL_SHELF_READY] > 0 ||
	       (q->load_pos != 0 && q->load_kind == PETAL_SHELF_READY) ||
	       shelves_has_withdrawn(q);
}

int primary_park_keyed(struct petal_primary *p, unsigned i,
		       const struct petal_queue_item *item,
		       const struct petal_queue_terms *terms,
		       const struct petal_queue_history *history)
{
	struct shelves_key *key =
		terms == NULL || terms->key == 0
			? NULL
			: shelves_key(&p->retention.shelves->queues[i],
				      terms->key);

	if (key == NULL || shelves_name(item) <= key->note.high)
		return 0;
	return park(p, &key->tail, item, terms, history) ? 1 : -ENOMEM;
}

int primary_park(struct petal_primary *p, unsigned i,
		 const struct petal_queue_item *item,
		 const struct petal_queue_terms *terms,
		 const struct petal_queue_history *history, bool may_wait)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	bool is_busy = shelves_is_busy(p, i);

	/*
	 * A lease of an older epoch needs its slot, and the messages before it keep their order.
	 * A message without a key has no order to keep while it is delayed.
	 */
	if (shelves_name(item) <= q->ready.high ||
	    (history != NULL && history->holder != 0) ||
	    (!is_busy && p->queues.past.leases[i].count > 0) ||
	    (terms != NULL && terms->key == 0 && shelves_is_far_off(p, terms)))
		return primary_park_keyed(p, i, item, terms, history);
	if (!is_busy && q->credit > 0) {
		q->credit -= primary_cost(item);
		shelves_end_turn(q);
		return primary_park_keyed(p, i, item, terms, history);
	}
	if (!is_busy && may_wait) {
		q->is_held_back = true;
		return -EAGAIN;
	}
	return park(p, &q->ready, item, terms, history) ? 1 : -ENOMEM;
}

/* Credits. */

/* Estimates the bytes of the slots from the oldest ready one on, without a look at each. */
static uint64_t ready_in_slots(const struct petal_primary *p, unsigned i)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint64_t end, oldest = petal_queue_oldest(table, &end);
	uint64_t undone = petal_queue_undone(table);

	if (oldest == end)
		return 0;
	return end - oldest >= undone
		       ? p->queues.holds[i].bytes
		       : p->queues.holds[i].bytes / undone * (end - oldest);
}

/* Returns the memory that loads and results can use before they have to wait for a compaction. */
static int64_t room_for_consumers(const struct petal_primary *p)
{
	uint64_t whole = p->log->geometry.data_bytes;
	uint64_t used = p->accepted.pos - p->head.pos;

	/* Producers may still fill their part, and the primary writes memos and notes. */
	used = MAX(used, whole / 8 * 3) + whole / 128;
	return (int64_t)petal_room_fill(p->log, 0) - (int64_t)used;
}

/* A message needs room for its load, and twice as much for its result or acknowledgement. */
static int64_t credit_for(struct petal_primary *p, unsigned i, int64_t room)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	if (room >= (int64_t)p->retention.shelves->share || !q->is_starved ||
	    (q->bytes == 0 && p->queues.aside[i].count == 0 &&
	     p->queues.waiting[i] == 0))
		return room / 3;
	/* The primary compacts the ring, as for a consumer's record. */
	if (p->accepted.pos - p->trim_pos <= p->log->geometry.data_bytes / 2)
		petal_store(&p->log->marks->lacks_memory, 1, PETAL_RELAXED);
	return primary_waits_for_members(p) ? room / 3 : MAX(room / 3, 1);
}

/* Whether a load is due before the delayed messages aside, which would use up its credit. */
static bool is_disk_first(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];

	/* Nothing may wait for a load that needs its memory. From a slot, it can be withdrawn. */
	if (p->retention.shelves->stuck_ns != 0 &&
	    petal_holds_pos(&aside->holds) <= p->trim_pos)
		return false;
	if (q->rows[PETAL_SHELF_BEHIND] > 0 && q->has_due)
		return !q->lacks_room;
	return q->bytes > 0 && q->first_ns != 0 && !q->lacks_room &&
	       aside->later.count > 0 &&
	       q->first_ns <
		       aside->messages[aside->later.places[0]].terms.due_ns;
}

/* Retries that cannot leave their slots may use up all credit and room, round after round. */
static void grant_turns(const struct petal_primary *p, struct shelves_queue *q)
{
	int64_t least = (int64_t)p->retention.shelves->share / 4;

	q->has_side_turn &= q->bytes > 0 && (q->load_pos == 0 ||
					     q->load_kind == PETAL_SHELF_READY);
	if (primary_waits_for_members(p))
		return;
	if (q->has_turn)
		q->credit = MAX(q->credit, least);
	if (q->has_side_turn)
		q->side_credit = MAX(q->side_credit, least);
}

/*
 * Retries that wait for their turn must not fill the ring. A ration for a few of them does not end
 * that state, or each try to spill them could meet such a moment.
 */
static bool are_retries_piled_up(const struct petal_primary *p, unsigned i,
				 bool was_sated)
{
	const struct petal_aside *aside = &p->queues.aside[i];
	uint64_t now_ns = p->queues.memos.now_ns;

	if (aside->lifted == 0 ||
	    aside->later.bytes <= 2 * p->retention.shelves->share)
		return false;
	return petal_aside_is_held_back(aside, now_ns) ||
	       (was_sated &&
		aside->messages[aside->later.places[0]].terms.due_ns <= now_ns);
}

/*
 * Whether takers have nothing, and nothing of the backlog is on its way.
 * @in_slots: at least the ready bytes there
 */
static bool is_dry(const struct petal_primary *p, unsigned i, uint64_t in_slots)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];

	if (q->load_bytes > 0 && q->load_kind == PETAL_SHELF_READY)
		return false;
	if (aside->ready.count > 0 &&
	    !primary_awaits_lookup(
		    p, i, &aside->messages[aside->ready.places[0]].item))
		return false;
	return in_slots == 0 ||
	       (q->rows[PETAL_SHELF_READY] > 0 && ready_in_slots(p, i) == 0);
}

/* @room: the queue's part of the consumers' room */
static void grant(struct petal_primary *p, unsigned i, int64_t room)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_aside *aside = &p->queues.aside[i];
	int64_t share = (int64_t)p->retention.shelves->share;
	uint64_t behind = shelves_behind_bytes(p, i);
	uint64_t ready = p->queues.holds[i].bytes;
	bool was_sated = q->is_sated;

	/* Takers write the lines that this look reads, so a short queue does without it. */
	if (ready + behind >= (uint64_t)share / 2 ||
	    (ready > 0 && (int64_t)ready > room / 4))
		ready = ready_in_slots(p, i);
	q->has_run_dry |= is_dry(p, i, ready);
	ready += aside->ready.bytes + q->load_bytes;
	q->is_starved = ready == 0;
	q->credit = share - (int64_t)(ready + (q->has_run_dry ? 0 : behind));
	q->side_credit = 2 * share - (int64_t)ready;
	q->is_sated = q->side_credit <= 0;
	q->has_turn = q->retried > 0;
	/* Messages that only wait behind their keys do not use up a turn. */
	q->fills_turn = q->has_turn || (q->fills_turn && behind > 0 &&
					q->side_credit > -share / 4);
	if (q->fills_turn)
		q->credit = MAX(q->credit,
				MIN(q->side_credit + share / 2, share / 2));
	room = credit_for(p, i, room - 2 * (int64_t)ready);
	q->credit = MIN(q->credit, room);
	q->side_credit = MIN(q->side_credit, room);
	aside->is_rationed = p->retention.shelves->is_active;
	aside->ration = q->side_credit;
	if (is_disk_first(p, i))
		aside->ration -= share / 2;
	q->is_sated |= are_retries_piled_up(p, i, was_sated);
	if (q->has_turn || q->has_side_turn)
		grant_turns(p, q);
	/* Messages that become due keep their ration, so that they can be withdrawn, too. */
	if (shelves_rests(p, i)) {
		q->side_credit = MIN(q->side_credit, 0);
		q->is_sated = true;
	}
}

void primary_begin_dispatch(struct petal_primary *p)
{
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		p->retention.shelves->queues[i].is_held_back = false;
		p->retention.shelves->queues[i].refused = 0;
	}
	primary_grant(p);
}

void primary_grant(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;
	int busy = __builtin_popcount(
		petal_load(&p->log->marks->with_backlog, PETAL_RELAXED));
	int64_t room = room_for_consumers(p);

	/* The queues have to share it only while none comes free. */
	if (busy > 1 &&
	    (primary_carry_is_under_way(p) ||
	     p->trim_pos - p->head.pos > p->log->geometry.data_bytes / 4))
		room /= busy;
	shelves_count_reserve(p);
	s->share = p->log->geometry.data_bytes / 16 / (unsigned)MAX(busy, 2);
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		grant(p, i, room);
}

/* Retries. */

static bool others_wait(const struct petal_primary *p, unsigned i)
{
	return p->queues.waiting[i] > 0 || p->queues.aside[i].ready.count > 0 ||
	       (petal_load(&p->log->marks->with_more, PETAL_RELAXED) >> i &
		1) != 0;
}

/* Lets messages in from each place where they may wait. */
static void end_round(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_aside *aside = &p->queues.aside[i];
	uint32_t place;

	q->retried++;
	q->has_side_turn = true;
	/* The log waits for a free slot, and retries aside would get each one. */
	if ((p->queues.late >> i & 1) != 0)
		p->retention.shelves->is_corrupt |=
			primary_put_late_aside(p, i, now_ns) < 0;
	if (aside->ready.count == 0 &&
	    petal_aside_is_held_back(aside, now_ns)) {
		aside->ration = (int64_t)p->retention.shelves->share / 4;
		petal_aside_first(aside, now_ns, &place);
	}
}

bool shelves_take_turns(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_queue_rounds rounds;
	uint64_t released, end;

	/* Right after the look at the leases, takers do not have the expired ones again. */
	if ((now_ns < q->turn_ns && p->queues.expired_ns != now_ns) ||
	    !others_wait(p, i))
		return false;
	/* A look costs as much as one at the leases. */
	q->turn_ns = now_ns + p->queues.expire_gap_ns;
	rounds = petal_queue_rounds(table);
	released = petal_queue_released(table);
	if (rounds.count == q->rounds.count && rounds.next == q->rounds.next &&
	    released == q->turn_released)
		return false;
	/* A release without a delay does not wake the primary. */
	shelves_wake(p, q->turn_ns);
	if (rounds.count != q->rounds.count)
		end_round(p, i, now_ns);
	q->rounds = rounds;
	q->turn_released = released;
	if (petal_queue_oldest(table, &end) != end)
		primary_lift_retries(p, i, now_ns);
	return true;
}

/* Tails that need no pack. */

void shelves_give_first(struct petal_primary *p, struct shelf *shelf,
			uint64_t now_ns)
{
	uint32_t place = shelves_pop(p, shelf);
	struct petal_aside_message message =
		p->queues.aside[shelf->queue].messages[place];
	uint64_t pos =
		petal_holds_at(&p->queues.aside[shelf->queue].holds, place)->pos;

	/* A message from a slot may have a position inside the record of its copy. */
	message.item.offset += (uint32_t)(message.item.pos - pos);
	message.item.pos = pos;
	/* The free place keeps this from failing. */
	primary_drop_aside(p, shelf->queue, place);
	p->retention.shelves->is_corrupt |=
		!primary_give(p, shelf->queue, &message, now_ns);
}

void shelves_sweep_tails(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_aside *aside = &p->queues.aside[i];

	for (uint32_t n = 0; n < q->key_count; n++) {
		struct shelf *tail = &q->keys[n].tail;

		while (tail->first != 0 && tail->packed == 0) {
			struct petal_aside_message *m =
				&aside->messages[tail->first - 1];

			if (!petal_aside_expire(&m->terms, &m->history, now_ns))
				break;
			petal_aside_let(aside, shelves_pop(p, tail));
		}
	}
}

bool shelves_give_tails(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	bool has_given;

	if (shelves_has_withdrawn(q))
		return false;
	has_given = q->has_ended_key && shelves_end_keys(p, i, now_ns);
	if (q->rows[PETAL_SHELF_READY] > 0 || q->ready.packed > 0)
		return has_given;
	while (q->ready.first != 0 && q->credit > 0) {
		q->credit -= petal_holds_at(&p->queues.aside[i].holds,
					    q->ready.first - 1)
				     ->bytes;
		shelves_give_first(p, &q->ready, now_ns);
		shelves_end_turn(q);
		has_given = true;
	}
	return has_given;
}
