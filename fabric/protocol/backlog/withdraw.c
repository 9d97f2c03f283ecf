/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A queue's next messages wait in slots, and a few long ones can keep all others out of the ring.
 * So when others wait for that memory, the primary withdraws the messages that nobody takes. They
 * come back when a taker finds nothing, which shows in the table whatever its release. They also
 * come back after a rest, for their expiry and for takers that look only once.
 *
 * A taker that polls may miss them again. They are then kept for its next poll: they take turns
 * with the producers, and stay around the time at which that poll is expected. All queues have the
 * same turns, because a producer may need the memory of each.
 *
 * Always true: a message that no taker can get needs no room in the ring to leave the oldest
 * record. If compaction cannot copy it, it is withdrawn with the newer ones of its key, even if it
 * is delayed. Its next load then takes the place of that copy.
 * Checked by the test shelves_memory.
 *
 * They go to a later shelf of their own, which is in the order of the names. The newest messages
 * of a key leave first, and the queue gets nothing from elsewhere until that shelf is empty. So
 * each key keeps its order. The key of the shelf is the last name that had passed the ready shelf,
 * by which the next primary tells the messages before the shelf from those behind it.
 */
#include <errno.h>
#include <stdlib.h>

#include "actors/queue/withdraw.h"
#include "fabric/log/backpressure.h"
#include "fabric/protocol/backlog/private.h"

/* Longer than a new message waits before it spills. */
#define IDLE_NS PETAL_MS(150)
/* A long message may wait although short ones pass, and so keep the ring from looking clogged. */
#define WANTED_NS PETAL_S(1)
#define REST_NS PETAL_S(5)
/* The pause between two looks for takers, because older libraries do not wake the primary. */
#define LOOK_NS PETAL_MS(10)
/* Messages are kept for so long before and after an expected poll, at most. */
#define KEEP_NS PETAL_S(10)
/* The turn of these messages, and that of the producers. */
#define STAY_NS PETAL_MS(500)
#define AWAY_NS PETAL_MS(200)
/* Expected polls make their turn longer, but those of several queues must not add up. */
#define STAY_MAX_NS (2 * STAY_NS + AWAY_NS)

/* When to withdraw. */

/* Whether a taker has searched all slots that the queue had at its last withdrawal. */
static bool has_taker(const struct petal_primary *p, unsigned i)
{
	return petal_queue_searched(&p->log->queues[i]) >=
	       p->retention.shelves->queues[i].withdrawn_end;
}

/* Whether a taker has come back since it found nothing. */
static bool is_served(const struct petal_primary *p, unsigned i)
{
	return petal_queue_stamp(&p->log->queues[i]) !=
	       p->retention.shelves->queues[i].asked_stamp;
}

static bool is_kept(const struct shelves_queue *q, uint64_t now_ns)
{
	return now_ns < q->keep_ns && now_ns + KEEP_NS >= q->poll_ns;
}

static bool stays_for_poll(const struct petal_primary *p, unsigned i,
			   uint64_t now_ns)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct shelves_queue *q = &s->queues[i];

	if (!is_kept(q, now_ns) || is_served(p, i) || now_ns < s->back_ns)
		return false;
	return now_ns < s->back_ns + STAY_NS ||
	       (now_ns + STAY_NS >= q->poll_ns &&
		now_ns < q->poll_ns + AWAY_NS &&
		now_ns < MAX(s->back_ns, s->wanted_ns) + STAY_MAX_NS);
}

/* A taker has searched the table. It has found something if a message has got a slot since. */
static void note_poll(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	bool has_missed = q->looks_empty &&
			  petal_queue_end(table) == q->withdrawn_end;

	q->keep_ns = 0;
	if (has_missed && q->asked_ns != 0) {
		uint64_t pace_ns = now_ns - q->asked_ns;

		q->poll_ns = now_ns + pace_ns;
		q->keep_ns = q->poll_ns + MIN(pace_ns, KEEP_NS);
		if (now_ns >= p->retention.shelves->back_ns + STAY_MAX_NS)
			p->retention.shelves->back_ns = now_ns;
	}
	q->asked_ns = has_missed ? now_ns : 0;
	q->asked_stamp = petal_queue_stamp(table);
}

bool shelves_rests(struct petal_primary *p, unsigned i)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t now_ns = p->queues.memos.now_ns;

	if (!shelves_has_withdrawn(q) || q->offer_ns == 0)
		return false;
	if (is_kept(q, now_ns)) {
		/* The producers get their memory only when the pack is stored. */
		if (q->is_withdrawing)
			p->retention.shelves->back_ns = now_ns + AWAY_NS;
		q->offer_ns = p->retention.shelves->back_ns;
	}
	if (now_ns < q->offer_ns && (is_kept(q, now_ns) || !has_taker(p, i))) {
		shelves_wake(p, MIN(q->offer_ns, now_ns + LOOK_NS));
		return true;
	}
	if (has_taker(p, i))
		note_poll(p, i, now_ns);
	q->offer_ns = 0;
	return false;
}

/* Whether records find no memory, and none comes free. A long message may be too long to carry. */
static bool is_stuck(const struct petal_primary *p, uint64_t now_ns)
{
	return p->retention.shelves->stuck_ns != 0 &&
	       now_ns >= p->retention.shelves->stuck_ns + IDLE_NS;
}

/* Returns the bytes of idle messages from which on others wait for them; UINT64_MAX: none waits. */
static uint64_t bytes_in_the_way(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	uint64_t whole = p->log->geometry.data_bytes;
	bool waits = p->retention.carry.is_wanted || s->stuck_ns != 0;

	for (unsigned i = 0; s->clog_ns != 0 && i < s->queue_count; i++)
		waits |= shelves_lacks_memory(p, i) && has_taker(p, i);
	if (!waits || !primary_may_shelve(p))
		return UINT64_MAX;
	/* A ring grows instead, if it can. */
	if (!shelves_stay_small(p) &&
	    (s->withdrawn_ns == 0 || now_ns >= s->withdrawn_ns + 2 * REST_NS))
		return UINT64_MAX;
	if (s->halted_ns != 0 && now_ns >= s->halted_ns + IDLE_NS)
		return whole / 64;
	if (is_stuck(p, now_ns) ||
	    (s->clog_ns != 0 &&
	     now_ns + SHELVES_GROW_NS >= s->clog_ns + IDLE_NS))
		return whole / 16;
	shelves_wake(p, now_ns + IDLE_NS / 4);
	return s->wanted_ns != 0 && now_ns >= s->wanted_ns + WANTED_NS
		       ? whole / 8
		       : UINT64_MAX;
}

static void watch_waits(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	bool lacks = (p->retention.carry.is_wanted ||
		      now_ns < p->retention.carry.compaction.asked_ns) &&
		     p->accepted.pos - p->trim_pos >
			     p->log->geometry.data_bytes / 16 * 7 &&
		     s->unfinished.pack == NULL &&
		     !primary_waits_for_members(p);
	bool is_halted = p->retention.carry.is_wanted &&
			 s->unfinished.pack == NULL && !s->reserve.is_open;

	if (!p->retention.carry.is_wanted || s->wanted_ns == 0)
		s->wanted_ns = p->retention.carry.is_wanted ? now_ns : 0;
	if (!is_halted || s->halted_ns == 0 ||
	    s->halted_pos != p->queues.memos.work_pos)
		s->halted_ns = is_halted ? now_ns : 0;
	s->halted_pos = p->queues.memos.work_pos;
	if (!lacks || s->stuck_ns == 0 || s->stuck_pos != p->trim_pos)
		s->stuck_ns = lacks ? now_ns : 0;
	s->stuck_pos = p->trim_pos;
}

void shelves_watch_takers(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;

	watch_waits(p, now_ns);
	/* Takers write the lines that this look reads. */
	if (s->wanted_ns == 0 && s->clog_ns == 0 && s->stuck_ns == 0)
		return;
	for (unsigned i = 0; i < s->queue_count; i++) {
		struct shelves_queue *q = &s->queues[i];
		uint64_t end,
			oldest = petal_queue_oldest(&p->log->queues[i], &end);
		uint64_t released = petal_queue_released(&p->log->queues[i]);

		if (oldest == end &&
		    !petal_aside_is_held_back(&p->queues.aside[i], now_ns))
			q->idle_ns = 0;
		else if (q->idle_ns == 0 || oldest != q->idle_ordinal ||
			 released != q->idle_released)
			q->idle_ns = now_ns + IDLE_NS;
		q->idle_ordinal = oldest;
		q->idle_released = released;
	}
}

/* A key without packs is about to get its tail, which would then come first. */
static bool has_loose_tail(const struct petal_primary *p, unsigned i,
			   uint64_t key)
{
	const struct shelves_key *found =
		shelves_key(&p->retention.shelves->queues[i], key);

	return found != NULL && !petal_note_key_is_live(&found->note);
}

/* Whether a slot's message waits only for a taker, as do the older ones of its key. */
static bool is_idle(const struct petal_primary *p, unsigned i, uint64_t ordinal,
		    struct petal_queue_found *ret_found)
{
	const struct petal_queue *table = &p->log->queues[i];
	struct petal_queue_found head;

	if (petal_queue_look(table, ordinal, ret_found) != 0)
		return false;
	if (ret_found->key == 0)
		return petal_queue_state(&ret_found->lease) ==
		       PETAL_QUEUE_READY;
	return !has_loose_tail(p, i, ret_found->key) &&
	       petal_queue_look(
		       table,
		       petal_keys_oldest(&table->keys, ret_found->key) - 1,
		       &head) == 0 &&
	       petal_queue_state(&head.lease) == PETAL_QUEUE_READY;
}

static uint64_t idle_bytes(const struct petal_primary *p, unsigned i,
			   uint64_t now_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];
	uint64_t end = petal_queue_end(table), bytes = aside->ready.bytes;
	struct petal_queue_found found;

	if (q->idle_ns == 0 || now_ns < q->idle_ns || q->load_pos != 0 ||
	    !shelves_is_given(p, i) || stays_for_poll(p, i, now_ns))
		return 0;
	bytes += petal_aside_due_bytes(aside, now_ns);
	for (uint64_t at = end - petal_queue_used(table); at < end; at++) {
		const struct petal_hold *hold =
			petal_holds_at(&p->queues.holds[i], at);
		uint32_t place = hold->behind - 1;

		if (!is_idle(p, i, at, &found))
			continue;
		bytes += hold->bytes;
		for (bool has = hold->behind != 0; has;
		     has = petal_keys_next(&aside->keys, place, &place))
			bytes += petal_holds_at(&aside->holds, place)->bytes;
	}
	return bytes;
}

/* The messages of one pack. All have to be in it, or newer ones would come back before it. */

struct chosen {
	uint64_t name;
	uint32_t place;
};

struct choice {
	unsigned queue;
	uint32_t count;
	uint64_t bytes;
	bool is_full;
	struct chosen list[];
};

static bool has_room(const struct petal_primary *p, struct choice *c,
		     const struct petal_aside_message *m)
{
	uint64_t bytes = petal_pack_entry_bytes(
		PETAL_PACK_TRIED | PETAL_PACK_TRACED, m->item.length);

	c->is_full |= c->count > 0 && c->bytes + bytes > shelves_pack_bytes(p);
	if (c->is_full || !shelves_may_pack(p, c->queue, m))
		return false;
	c->bytes += bytes;
	return true;
}

static void add(const struct petal_primary *p, struct choice *c, uint32_t place)
{
	c->list[c->count++] = (struct chosen){
		shelves_name(&p->queues.aside[c->queue].messages[place].item),
		place
	};
}

/*
 * Adds a key's messages aside, from the newest on, except for the oldest one. Returns its place,
 * or UINT32_MAX if others are left, too.
 */
static uint32_t add_followers(struct petal_primary *p, struct choice *c,
			      uint64_t key)
{
	struct petal_aside *aside = &p->queues.aside[c->queue];
	uint32_t oldest = petal_keys_oldest(&aside->keys, key) - 1, place;

	while ((place = petal_keys_find(&aside->keys, key) - 1) != oldest) {
		if (!has_room(p, c, &aside->messages[place]))
			return UINT32_MAX;
		petal_keys_remove(&aside->keys, place, &oldest);
		add(p, c, place);
	}
	return oldest;
}

/* Adds the messages aside that follow a hold. Returns whether its key has none left. */
static bool add_behind(struct petal_primary *p, struct choice *c,
		       struct petal_holds *holds, uint64_t slot, uint64_t key)
{
	struct petal_aside *aside = &p->queues.aside[c->queue];
	uint32_t place = petal_holds_at(holds, slot)->behind - 1, oldest;

	if (!petal_aside_has(aside, key))
		return true;
	if (place == UINT32_MAX || add_followers(p, c, key) != place ||
	    !has_room(p, c, &aside->messages[place]))
		return false;
	petal_keys_remove(&aside->keys, place, &oldest);
	petal_holds_follow(holds, slot, 0);
	add(p, c, place);
	return true;
}

/* Adds the last message that waits for a slot. Returns false if it stays. */
static bool add_ready(struct petal_primary *p, struct choice *c)
{
	struct petal_aside *aside = &p->queues.aside[c->queue];
	uint32_t place = petal_aside_last(aside);
	uint64_t key = aside->messages[place].terms.key;
	bool is_alone = key == 0;

	if (key != 0 && !has_loose_tail(p, c->queue, key))
		is_alone = add_followers(p, c, key) == place;
	if (!is_alone || !has_room(p, c, &aside->messages[place]))
		return false;
	petal_aside_park_last(aside);
	add(p, c, place);
	return true;
}

/* Adds a delayed or gated message aside, after its followers. petal_aside_sift() has to follow. */
static void add_delayed(struct petal_primary *p, struct choice *c,
			uint32_t place)
{
	struct petal_aside *aside = &p->queues.aside[c->queue];
	struct petal_aside_message *m = &aside->messages[place];
	uint32_t oldest;

	if ((m->terms.key != 0 && add_followers(p, c, m->terms.key) != place) ||
	    !has_room(p, c, m))
		return;
	petal_keys_remove(&aside->keys, place, &oldest);
	m->leaves = !m->is_gated;
	add(p, c, place);
}

static void add_slot(struct petal_primary *p, struct choice *c,
		     struct petal_queue_found found)
{
	unsigned i = c->queue;
	struct petal_queue *table = &p->log->queues[i];
	struct petal_aside *aside = &p->queues.aside[i];
	uint64_t ordinal = found.lease.ordinal;
	struct petal_queue_history history;
	uint32_t place;

	if (!add_behind(p, c, &p->queues.holds[i], ordinal, found.key) ||
	    !has_room(p, c,
		      &(struct petal_aside_message){ .item = found.item }) ||
	    primary_make_place(aside) < 0 ||
	    (petal_queue_withdraw(table, ordinal, &found, &history) < 0 &&
	     petal_queue_lift(table, ordinal, p->queues.memos.now_ns, &found,
			      &history) < 0))
		return;
	petal_aside_put(aside, &found.item, NULL, true, &place);
	primary_leave_slot(p, i, &found, &history, place);
	add(p, c, place);
}

static void add_idle(struct petal_primary *p, struct choice *c)
{
	const struct petal_queue *table = &p->log->queues[c->queue];
	struct petal_aside *aside = &p->queues.aside[c->queue];
	uint64_t end = petal_queue_end(table), used = petal_queue_used(table);
	struct petal_queue_found found;

	while ((aside->ready.count > 0 ||
		petal_aside_promote(aside, p->queues.memos.now_ns)) &&
	       add_ready(p, c))
		;
	for (uint64_t n = 1; n <= used && !c->is_full; n++) {
		if (is_idle(p, c->queue, end - n, &found))
			add_slot(p, c, found);
	}
}

/* A message that keeps the oldest record, and that no taker can get. */
struct blocker {
	uint64_t name, key;
};

static bool goes_with(const struct blocker *b,
		      const struct petal_queue_item *item, uint64_t key)
{
	return b->key != 0 ? key == b->key : shelves_name(item) == b->name;
}

static void add_blocker(struct petal_primary *p, struct choice *c,
			const struct blocker *b)
{
	const struct petal_queue *table = &p->log->queues[c->queue];
	struct petal_aside *aside = &p->queues.aside[c->queue];
	uint64_t end = petal_queue_end(table), used = petal_queue_used(table);
	struct petal_queue_found found;

	for (uint32_t n = 0; n < aside->later.count; n++) {
		uint32_t place = aside->later.places[n];
		const struct petal_aside_message *m = &aside->messages[place];

		if (goes_with(b, &m->item, m->terms.key))
			add_delayed(p, c, place);
	}
	petal_aside_sift(aside);
	if (petal_aside_has(aside, b->key)) {
		uint32_t place = petal_keys_oldest(&aside->keys, b->key) - 1;

		if (aside->messages[place].is_gated)
			add_delayed(p, c, place);
	}
	for (uint64_t n = 1; n <= used && !c->is_full; n++) {
		if (petal_queue_look(table, end - n, &found) != -ENOENT &&
		    goes_with(b, &found.item, found.key))
			add_slot(p, c, found);
	}
}

static int compare(const void *a, const void *b)
{
	const struct chosen *x = a, *y = b;

	return (x->name > y->name) - (x->name < y->name);
}

/* Returns the name before the next message that has to pass the ready shelf, or its packs. */
static uint64_t passed_name(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	bool is_late = (p->queues.late >> i & 1) != 0;
	uint64_t pos = primary_given_pos(p, i);
	const struct petal_record_durable *next =
		(void *)petal_log_at(p->log, pos);

	if (q->ready.first != 0)
		return shelves_name(&p->queues.aside[i]
					     .messages[q->ready.first - 1]
					     .item) -
		       1;
	return petal_pack_message(pos < p->accepted.pos ? next->lsn
							: p->accepted.lsn + 1,
				  0) +
	       (is_late ? p->queues.places[i].had_puts : 0) - 1;
}

/*
 * Moves messages of a queue to the tail of its later shelf. Returns whether there are any.
 * @blocker: NULL: the idle ones
 */
static bool withdraw(struct petal_primary *p, unsigned i,
		     const struct blocker *blocker, uint64_t now_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_log_marks *marks = p->log->marks;
	uint64_t end = petal_queue_end(table), used = petal_queue_used(table);
	struct choice *c =
		calloc(1, sizeof(*c) + (used + p->queues.aside[i].count) *
					       sizeof(c->list[0]));
	bool was_served = is_served(p, i);

	if (c == NULL)
		return false;
	c->queue = i;
	c->bytes = sizeof(struct petal_pack_head);
	/* Programs must take the queue neither for empty, nor a message without a slot for done. */
	petal_store(&marks->with_more,
		    petal_load(&marks->with_more, PETAL_RELAXED) | 1u << i,
		    PETAL_RELAXED);
	petal_store(&marks->aside[i],
		    primary_count_aside(p, i) + table->slot_count,
		    PETAL_RELAXED);
	if (blocker != NULL)
		add_blocker(p, c, blocker);
	else
		add_idle(p, c);
	if (blocker != NULL && c->count == 0) {
		free(c);
		return false;
	}
	if (was_served)
		q->asked_ns = q->keep_ns = 0;
	q->withdrawn_end = end;
	qsort(c->list, c->count, sizeof(c->list[0]), compare);
	for (uint32_t n = 0; n < c->count; n++)
		shelves_append(p, &q->later, c->list[n].place);
	if (q->withdrawn == 0)
		q->passed = passed_name(p, i);
	q->looks_empty = petal_queue_oldest(table, &end) == q->withdrawn_end &&
			 !has_taker(p, i);
	q->is_withdrawing = c->count > 0;
	q->offer_ns = now_ns + REST_NS;
	if (q->is_withdrawing && is_kept(q, now_ns))
		p->retention.shelves->back_ns = now_ns + AWAY_NS;
	free(c);
	return q->is_withdrawing;
}

/* The oldest record. */

static bool find_blocker(const struct petal_primary *p, unsigned i,
			 struct blocker *ret_blocker)
{
	const struct petal_aside *aside = &p->queues.aside[i];
	const struct petal_aside_message *m;
	struct petal_queue_found found;
	struct petal_holds_walk walk;
	uint32_t at;

	petal_holds_begin(&p->queues.holds[i], &walk);
	if (petal_holds_peek(&p->queues.holds[i], &walk, &at) <= p->trim_pos &&
	    petal_queue_look(&p->log->queues[i], at, &found) == 0 &&
	    petal_queue_state(&found.lease) != PETAL_QUEUE_READY &&
	    petal_queue_lease_owner(&found.lease) == 0) {
		*ret_blocker = (struct blocker){ shelves_name(&found.item),
						 found.key };
		return true;
	}
	petal_holds_begin(&aside->holds, &walk);
	if (petal_holds_peek(&aside->holds, &walk, &at) > p->trim_pos)
		return false;
	m = &aside->messages[at];
	*ret_blocker = (struct blocker){ shelves_name(&m->item), m->terms.key };
	return true;
}

/* Whether records wait for a compaction that cannot go on. */
static bool is_blocked(const struct petal_primary *p, uint64_t now_ns)
{
	return (p->retention.carry.is_wanted ||
		now_ns < p->retention.carry.compaction.asked_ns) &&
	       petal_load(&p->log->marks->keeps_reserve, PETAL_RELAXED) == 0 &&
	       primary_may_shelve(p) && !primary_waits_for_members(p);
}

static int withdraw_blocker(struct petal_primary *p, uint64_t now_ns)
{
	struct blocker blocker;

	for (unsigned i = 0; i < p->retention.shelves->queue_count; i++) {
		if (p->retention.shelves->queues[i].load_pos != 0 ||
		    !shelves_is_given(p, i) || !find_blocker(p, i, &blocker) ||
		    has_loose_tail(p, i, blocker.key) ||
		    !withdraw(p, i, &blocker, now_ns))
			continue;
		/* The ring is not jammed while this goes on. */
		p->retention.carry.compaction.stuck_ns = now_ns;
		return (int)i;
	}
	return -1;
}

int shelves_withdraw(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	uint64_t least = bytes_in_the_way(p, now_ns), sum = 0, most = 0;
	unsigned best = 0;
	int queue;

	if (least == UINT64_MAX && !is_blocked(p, now_ns))
		return -1;
	if (now_ns < s->withdraw_ns) {
		shelves_wake(p, s->withdraw_ns);
		return -1;
	}
	s->withdraw_ns = now_ns + IDLE_NS / 4;
	shelves_wake(p, s->withdraw_ns);
	queue = is_blocked(p, now_ns) ? withdraw_blocker(p, now_ns) : -1;
	if (queue >= 0 || least == UINT64_MAX)
		return queue;
	for (unsigned i = 0; i < s->queue_count; i++) {
		uint64_t bytes = idle_bytes(p, i, now_ns);

		/* In a stuck ring, even a short message may find no room for its copy. */
		if (bytes > 0 && is_stuck(p, now_ns) &&
		    MIN(petal_holds_pos(&p->queues.holds[i]),
			petal_holds_pos(&p->queues.aside[i].holds)) <=
			    p->trim_pos)
			bytes += p->log->geometry.data_bytes;
		sum += bytes;
		best = bytes > most ? i : best;
		most = MAX(most, bytes);
	}
	if (sum < least)
		return -1;
	s->withdrawn_ns = now_ns;
	if (withdraw(p, best, NULL, now_ns))
		return (int)best;
	/* Another queue has the next try. */
	s->queues[best].idle_ns = now_ns + 2 * IDLE_NS;
	return -1;
}
