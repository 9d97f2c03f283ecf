/* SPDX-License-Identifier: Apache-2.0 */
/* Puts messages aside that need no slot yet: see fabric/protocol/queues/deferred.h. */
#include <errno.h>

#include "actors/queue/withdraw.h"
#include "fabric/protocol/queues/private.h"
#include "shm/clock.h"

#define FIRST_PLACES 256u
/*
 * A message that is due within this time keeps its slot. After a search without
 * a result, the next one waits as long.
 */
#define SOON_NS PETAL_MS(100)
/*
 * The same after takers have given back a quarter of the slots, which also ends that wait.
 * Otherwise a queue whose messages all fail would hand out only one table of them in SOON_NS.
 */
#define AT_ONCE_NS PETAL_MS(5)

int primary_make_place(struct petal_aside *aside)
{
	if (aside->messages == NULL)
		return petal_aside_open(aside, FIRST_PLACES);
	return aside->count < aside->capacity ? 0 : petal_aside_grow(aside);
}

/* Whether another message of its key has a slot, and none is aside. */
static bool is_behind(const struct petal_primary *p, unsigned i,
		      const struct petal_queue_terms *terms,
		      uint64_t *ret_ordinal)
{
	return terms != NULL && terms->key != 0 &&
	       !petal_aside_has(&p->queues.aside[i], terms->key) &&
	       petal_queue_newest(&p->log->queues[i], terms->key, ret_ordinal);
}

bool primary_needs_no_slot(const struct petal_primary *p, unsigned i,
			   const struct petal_queue_terms *terms,
			   uint64_t now_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint64_t ordinal;

	return terms != NULL &&
	       (petal_queue_undone(table) >= table->slot_count / 2 ||
		primary_has_enough_slots(p, i)) &&
	       (terms->due_ns > now_ns || is_behind(p, i, terms, &ordinal));
}

/*
 * A ready retry counts as due at @until_ns, so that it comes after those that were due before. With
 * 0, any ready message leaves, and keeps its place in the order.
 */
static int vacate(struct petal_queue *table, uint64_t ordinal,
		  uint64_t until_ns, struct petal_queue_found *ret_found,
		  struct petal_queue_history *ret_history)
{
	if (until_ns != 0 && !petal_queue_is_repeater(table, ordinal))
		return petal_queue_lift(table, ordinal, until_ns, ret_found,
					ret_history);
	if (petal_queue_withdraw(table, ordinal, ret_found, ret_history) < 0)
		return -ENOENT;
	ret_found->due_ns = until_ns;
	return 0;
}

int primary_put_aside(struct petal_primary *p, unsigned i,
		      const struct petal_queue_item *item,
		      const struct petal_queue_terms *terms,
		      const struct petal_queue_history *history)
{
	uint64_t ordinal;
	bool behind = is_behind(p, i, terms, &ordinal);
	bool is_gated = !behind && primary_is_gated(p, i, item, terms) &&
			!petal_aside_has(&p->queues.aside[i], terms->key);
	struct petal_queue_history tried = { 0 };
	struct petal_queue_terms at_once;
	uint32_t place;
	int err = primary_make_place(&p->queues.aside[i]);

	if (err != 0)
		return err;
	if (history != NULL)
		tried = *history;
	/* The table has fewer slots than leases. A lease waits for one like a ready message. */
	if (tried.holder != 0) {
		at_once = *terms;
		at_once.due_ns = 0;
	}
	err = petal_aside_put(&p->queues.aside[i], item,
			      tried.holder != 0 ? &at_once : terms,
			      behind || is_gated, &place);
	if (err != 0)
		return err;
	if (tried.holder != 0)
		p->queues.aside[i].messages[place].terms = *terms;
	p->queues.aside[i].messages[place].history = tried;
	if (is_gated)
		primary_gate(p, i, place, true);
	primary_hold(p, &p->queues.aside[i].holds, place, item->pos,
		     primary_cost(item));
	if (behind)
		petal_holds_follow(&p->queues.holds[i], ordinal, place + 1);
	return 0;
}

/* The hold says which record the message needs, because the slot may have another position. */
void primary_leave_slot(struct petal_primary *p, unsigned i,
			const struct petal_queue_found *found,
			const struct petal_queue_history *history,
			uint32_t place)
{
	uint64_t ordinal = found->lease.ordinal;
	const struct petal_hold hold =
		*petal_holds_at(&p->queues.holds[i], ordinal);
	struct petal_aside *aside = &p->queues.aside[i];
	struct petal_aside_message *message = &aside->messages[place];

	message->terms = (struct petal_queue_terms){
		.due_ns = found->due_ns,
		.lapse_ns = found->lapse_ns,
		.key = found->key,
	};
	message->history = *history;
	message->had_slot = true;
	aside->lifted++;
	primary_memo_lifted(p, i, ordinal, message);
	petal_holds_follow(&p->queues.holds[i], ordinal, 0);
	primary_unhold(p, i, ordinal);
	primary_hold(p, &aside->holds, place, hold.pos, hold.bytes);
}

/*
 * Whether a slot's message would still be the first of its key aside. In a batch, a newer message
 * may be delayed, too, or be on its way to a slot (actors/queue/batch.h).
 */
static bool stays_first(const struct petal_primary *p, unsigned i,
			uint64_t ordinal)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint64_t key = petal_queue_key(table, ordinal);

	return key == 0 ||
	       (petal_keys_oldest(&table->keys, key) - 1 ==
			(ordinal & (table->slot_count - 1)) &&
		(petal_holds_at(&p->queues.holds[i], ordinal)->behind != 0 ||
		 !petal_aside_has(&p->queues.aside[i], key)));
}

/* Puts a message aside that waits in a slot. It comes before those of its key that are there. */
static bool lift(struct petal_primary *p, unsigned i, uint64_t ordinal,
		 uint64_t until_ns)
{
	struct petal_aside *aside = &p->queues.aside[i];
	struct petal_queue_history history;
	struct petal_queue_found found;
	struct petal_queue_terms terms;
	uint32_t place;

	if (!stays_first(p, i, ordinal) || primary_make_place(aside) < 0 ||
	    vacate(&p->log->queues[i], ordinal, until_ns, &found, &history) < 0)
		return false;
	/* With its key, the message would come behind those others. */
	terms = (struct petal_queue_terms){ .due_ns = found.due_ns,
					    .lapse_ns = found.lapse_ns };
	/* This cannot fail, because a free place was checked above. */
	petal_aside_put(aside, &found.item, &terms, false, &place);
	primary_leave_slot(p, i, &found, &history, place);
	petal_aside_link(aside, place);
	return true;
}

/*
 * A program may watch a message that loses its slot. Until the exact number of messages aside is
 * stored, it has to ask the primary about every message.
 */
static void warn_watchers(struct petal_primary *p, unsigned i)
{
	petal_store(&p->log->marks->aside[i],
		    primary_count_aside(p, i) + p->log->queues[i].slot_count,
		    PETAL_RELAXED);
}

/* Does the same for the newest message of a key in the table, unless that is in @head. */
static bool lift_follower(struct petal_primary *p, unsigned i, uint64_t key,
			  uint64_t head)
{
	struct petal_queue *table = &p->log->queues[i];
	struct petal_aside *aside = &p->queues.aside[i];
	struct petal_queue_history history;
	struct petal_queue_found found;
	uint64_t ordinal;
	uint32_t place;

	if (!petal_queue_newest(table, key, &ordinal) || ordinal == head ||
	    (petal_holds_at(&p->queues.holds[i], ordinal)->behind == 0 &&
	     petal_aside_has(aside, key)) ||
	    primary_make_place(aside) < 0)
		return false;
	warn_watchers(p, i);
	if (petal_queue_withdraw(table, ordinal, &found, &history) < 0 &&
	    petal_queue_lift(table, ordinal, p->queues.memos.now_ns, &found,
			     &history) < 0)
		return false;
	petal_aside_put(aside, &found.item, NULL, true, &place);
	primary_leave_slot(p, i, &found, &history, place);
	petal_aside_link(aside, place);
	petal_queue_newest(table, key, &ordinal);
	petal_holds_follow(&p->queues.holds[i], ordinal, place + 1);
	return true;
}

void primary_lift_followers(struct petal_primary *p, unsigned i,
			    uint64_t until_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint64_t end = petal_queue_end(table);
	struct petal_queue_found head;

	for (uint64_t at = end - petal_queue_used(table); at < end; at++) {
		uint64_t key = petal_queue_key(table, at);

		if (key == 0 ||
		    petal_keys_oldest(&table->keys, key) - 1 !=
			    (at & (table->slot_count - 1)) ||
		    petal_queue_look(table, at, &head) != 0 ||
		    petal_queue_lease_owner(&head.lease) != 0 ||
		    shelves_moment(head.due_ns, head.lapse_ns) <= until_ns)
			continue;
		while (lift_follower(p, i, key, head.lease.ordinal))
			;
	}
}

/* @lifts_ready: also retries that have had their try in the takers' round */
static bool lift_after(struct petal_primary *p, unsigned i, uint64_t until_ns,
		       bool lifts_ready)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint32_t next = petal_queue_rounds(table).next;
	uint64_t end = petal_queue_end(table);
	uint32_t told = petal_load(&p->log->marks->aside[i], PETAL_RELAXED);
	unsigned count = 0;

	warn_watchers(p, i);
	for (uint64_t at = end - petal_queue_used(table); at < end; at++) {
		if (!petal_queue_is_repeater(table, at) ||
		    (lifts_ready && (int32_t)(next - at) > 0))
			count += lift(p, i, at, until_ns);
	}
	if (count == 0)
		petal_store(&p->log->marks->aside[i], told, PETAL_RELAXED);
	return count > 0;
}

void primary_lift_retries(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	lift_after(p, i, now_ns, true);
}

bool primary_lift(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint64_t *released = &p->retention.shelves->queues[i].released;
	uint64_t until_ns = now_ns + SOON_NS;

	if (petal_queue_released(table) - *released > table->slot_count / 4) {
		*released = petal_queue_released(table);
		until_ns = now_ns + AT_ONCE_NS;
	} else if (now_ns < p->queues.lift_ns[i]) {
		return false;
	}
	if (lift_after(p, i, until_ns, false))
		return true;
	p->queues.lift_ns[i] = now_ns + SOON_NS;
	return false;
}

uint32_t primary_take_aside(struct petal_primary *p, unsigned i,
			    uint64_t *ret_pos)
{
	struct petal_aside *aside = &p->queues.aside[i];
	uint32_t place = aside->ready.places[0], next;

	*ret_pos = petal_holds_at(&aside->holds, place)->pos;
	aside->lifted -= aside->messages[place].had_slot;
	primary_forget_part(p, &aside->holds, place);
	return petal_aside_take(aside, &next) ? next + 1 : 0;
}

void primary_drop_aside(struct petal_primary *p, unsigned i, uint32_t place)
{
	primary_forget_part(p, &p->queues.aside[i].holds, place);
	petal_aside_drop(&p->queues.aside[i], place);
}

static bool is_ready(const struct petal_queue *table, uint64_t ordinal)
{
	struct petal_queue_found found;

	return petal_queue_look(table, ordinal, &found) == 0 &&
	       petal_queue_state(&found.lease) == PETAL_QUEUE_READY;
}

/*
 * Slots come free in order, so a message that nobody takes keeps those of all later ones that have
 * expired. Then the ready messages go aside, from where they get new slots in the same order. The
 * newest goes first, because a taker may come meanwhile.
 */
void primary_close_gaps(struct petal_primary *p, unsigned i)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint64_t end = petal_queue_end(table), low = end - table->slot_count;

	if (petal_queue_used(table) < table->slot_count ||
	    petal_queue_undone(table) > table->slot_count / 2 ||
	    !is_ready(table, low) || petal_queue_is_repeater(table, low))
		return;
	warn_watchers(p, i);
	for (uint64_t at = end; at-- > low;) {
		uint64_t key = petal_queue_key(table, at);

		if (!is_ready(table, at))
			continue;
		while (key != 0 && lift_follower(p, i, key, at))
			;
		if (!lift(p, i, at, 0))
			return;
	}
}

uint64_t primary_aside_ns(const struct petal_primary *p)
{
	uint64_t next_ns = UINT64_MAX;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const struct petal_aside *aside = &p->queues.aside[i];

		if (aside->later.count > 0)
			next_ns = MIN(next_ns, petal_aside_due_ns(aside));
		if (aside->lapse_ns != 0)
			next_ns = MIN(next_ns, petal_aside_sweep_ns(aside));
	}
	return next_ns;
}
