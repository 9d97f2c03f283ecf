/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/backlog/keyed.h"

#include <errno.h>
#include <string.h>

#include "actors/queue/seizure.h"
#include "fabric/protocol/backlog/private.h"

/* A shorter delay blocks nothing, because workers also use one to pass a message on. */
#define BRIEF_NS PETAL_MS(100)
/* Tries within this time are no fault. An actor has four of them. */
#define BLIP_NS PETAL_S(1)

/* A walk through the messages of one key. */
struct walk {
	struct petal_primary *p;
	unsigned i;
	uint64_t key, now_ns;
	/* The next message in each place, + 1; 0: there is none. */
	uint32_t slot, place;
	const struct shelves_gate *gate; /* only the oldest one */
	bool has_begun;
	/* The last message: its record, and where it waits. */
	struct petal_queue_item item;
	uint64_t pos;
	bool has_slot;
	uint32_t at;
};

static struct walk walk_of(struct petal_primary *p, unsigned i, uint64_t key,
			   uint64_t now_ns)
{
	const struct petal_aside *aside = &p->queues.aside[i];

	return (struct walk){
		.p = p,
		.i = i,
		.key = key,
		.now_ns = now_ns,
		.slot = petal_keys_oldest(&p->log->queues[i].keys, key),
		.place = aside->count == 0
				 ? 0
				 : petal_keys_oldest(&aside->keys, key),
		.gate = shelves_gate_before(&p->retention.shelves->queues[i],
					    key, UINT64_MAX),
	};
}

static uint32_t next_of(const struct petal_keys *keys, uint32_t at)
{
	return petal_keys_next(keys, at, &at) ? at + 1 : 0;
}

static void set_waiting(const struct walk *walk, struct petal_keyed_message *m,
			uint64_t due_ns)
{
	m->delay_ns = due_ns - MIN(due_ns, walk->now_ns);
	m->state = walk->has_begun   ? PETAL_KEYED_BEHIND
		   : m->delay_ns > 0 ? PETAL_KEYED_DELAYED
				     : PETAL_KEYED_READY;
}

static void set_history(struct petal_keyed_message *m,
			const struct petal_queue_history *history)
{
	m->deliveries = history->deliveries;
	for (uint64_t last = history->last; last != 0; last >>= END_BITS)
		m->has_failed |= end_of_word(last).reason != -ECANCELED;
}

/* Returns false if the slot's message is done, or has expired. */
static bool pass_slot(struct walk *walk, struct petal_keyed_message *m)
{
	const struct petal_queue *table = &walk->p->log->queues[walk->i];
	const struct petal_primary_slot *notes =
		&walk->p->queues.memos.slots[walk->i][walk->slot - 1];
	struct petal_queue_history history = { 0 };
	struct petal_queue_found found;
	uint64_t due_ns;

	walk->at = walk->slot - 1;
	walk->slot = next_of(&table->keys, walk->at);
	if (petal_queue_look(table, walk->at, &found) == -ENOENT ||
	    petal_queue_state(&found.lease) == PETAL_QUEUE_LAPSED)
		return false;
	petal_queue_tries(table, walk->at, &history, &due_ns);
	walk->has_slot = true;
	walk->item = found.item;
	walk->pos =
		petal_holds_at(&walk->p->queues.holds[walk->i], walk->at)->pos;
	set_history(m, &history);
	m->taker = petal_queue_taker(table, &found.lease);
	if (m->taker == 0) {
		set_waiting(walk, m, found.due_ns);
		return true;
	}
	m->state = petal_queue_is_seized(table, found.lease.word)
			   ? PETAL_KEYED_SEIZED
			   : PETAL_KEYED_LEASED;
	if (notes->generation == generation_of(found.lease.word))
		m->leased_ns =
			walk->now_ns - MIN(notes->leased_ns, walk->now_ns);
	return true;
}

static void pass_aside(struct walk *walk, struct petal_keyed_message *m)
{
	const struct petal_aside *aside = &walk->p->queues.aside[walk->i];
	const struct petal_aside_message *waiting =
		&aside->messages[walk->place - 1];

	walk->at = walk->place - 1;
	walk->place = next_of(&aside->keys, walk->at);
	walk->has_slot = false;
	walk->item = waiting->item;
	walk->pos = petal_holds_at(&aside->holds, walk->at)->pos;
	set_history(m, &waiting->history);
	set_waiting(walk, m, waiting->terms.due_ns);
}

/* Whether the next message has spilled. It is unknown if its gate is on disk, too. */
static bool pass_gate(struct walk *walk, struct petal_keyed_message *m)
{
	const struct petal_aside_message *next =
		walk->place == 0 ? NULL
				 : &walk->p->queues.aside[walk->i]
					    .messages[walk->place - 1];

	if (walk->gate != NULL &&
	    (next == NULL || walk->gate->name < shelves_name(&next->item))) {
		if (!walk->has_begun && !walk->gate->is_oldest &&
		    shelves_lacks_gates(
			    &walk->p->retention.shelves->queues[walk->i],
			    walk->key, walk->gate->name)) {
			m->state = PETAL_KEYED_SPILLED;
			return true;
		}
		m->name = walk->gate->name;
		set_waiting(walk, m,
			    shelves_local_ns(walk->p, walk->gate->due_ns));
		walk->gate = NULL;
	} else if (walk->has_begun || next == NULL || !next->is_gated ||
		   next->terms.due_ns > walk->now_ns) {
		return false;
	}
	m->state = PETAL_KEYED_SPILLED;
	return true;
}

/* Describes the next message, except for its bytes and its age. Returns false at the end. */
static bool step(struct walk *walk, struct petal_keyed_message *m)
{
	bool has_slot = false;

	*m = (struct petal_keyed_message){ 0 };
	while (walk->slot != 0 && !has_slot)
		has_slot = pass_slot(walk, m);
	if (!has_slot && !pass_gate(walk, m)) {
		if (walk->place == 0)
			return false;
		pass_aside(walk, m);
	}
	if (m->state != PETAL_KEYED_SPILLED) {
		m->name = shelves_name(&walk->item);
		m->length = walk->item.length;
	}
	walk->has_begun = true;
	return true;
}

/* Whether some messages of a queue are not in the lists of their keys yet. */
static bool has_backlog(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	return p->queues.waiting[i] > 0 || p->dispatched_pos < p->start_pos ||
	       q->counts[PETAL_SHELF_READY] > 0 ||
	       q->parked[PETAL_SHELF_READY] > 0 || shelves_has_withdrawn(q) ||
	       q->load_pos != 0;
}

/* Blocked keys. */

enum verdict { MOVES, SLOW, BLOCKED, STUCK };

static uint64_t age_of(const struct walk *walk)
{
	return (uint64_t)MAX((int64_t)walk->now_ns -
				     primary_accepted_ns(walk->p,
							 walk->item.lsn),
			     0);
}

static bool is_stuck(const struct walk *walk,
		     const struct petal_keyed_message *first)
{
	if (first->delay_ns > BLIP_NS)
		return first->has_failed || first->state == PETAL_KEYED_SPILLED;
	return first->has_failed &&
	       first->deliveries - (first->taker != 0) >
		       PETAL_QUEUE_FIRST_TRIES &&
	       age_of(walk) > BLIP_NS;
}

/* @first: the last step of the walk */
static enum verdict judge(struct walk *walk, struct petal_keyed_message first)
{
	const struct shelves_queue *q =
		&walk->p->retention.shelves->queues[walk->i];
	const bool is_slow = first.leased_ns >= PETAL_KEYED_SLOW_NS;
	const bool is_delayed = first.delay_ns > BRIEF_NS;
	struct petal_keyed_message second;

	if (walk->p->log->geometry.queues[walk->i].has_state &&
	    is_stuck(walk, &first))
		return STUCK;
	if (first.deliveries - (first.taker != 0) >= PETAL_QUEUE_FIRST_TRIES ||
	    (is_delayed && first.deliveries > 0))
		return BLOCKED;
	/* In a queue with states, only a retry has both a key and a delay. */
	if (first.state == PETAL_KEYED_SPILLED &&
	    walk->p->log->geometry.queues[walk->i].has_state)
		return BLOCKED;
	if (!is_slow && !is_delayed && first.state != PETAL_KEYED_SPILLED)
		return MOVES;
	if ((step(walk, &second) && second.delay_ns == 0) ||
	    shelves_key(q, walk->key) != NULL)
		return BLOCKED;
	return is_slow ? SLOW : MOVES;
}

/* A search through the keys of a queue. */
struct search {
	struct petal_primary *p;
	unsigned i;
	uint64_t now_ns;
	bool is_unserved;
	struct petal_keyed_page *page; /* NULL: it only counts */
	uint64_t *keys;
	uint64_t blocked, stuck, leased_ns;
};

static void keep_lowest(struct search *search, uint64_t key)
{
	struct petal_keyed_page *page = search->page;
	unsigned at = page->count;

	while (at > 0 && search->keys[at - 1] > key)
		at--;
	if (at == page->most)
		return;
	page->count += page->count < page->most;
	memmove(search->keys + at + 1, search->keys + at,
		(page->count - 1 - at) * sizeof(key));
	search->keys[at] = key;
}

enum place { SLOTS, ASIDE, GATES };

/* Each key is judged once, by its newest entry in the first place that has it. */
static void search_place(struct search *search, enum place place,
			 const struct petal_keys *keys, uint64_t from,
			 uint64_t end)
{
	for (uint64_t at = from; at < end; at++) {
		bool is_newest;
		uint64_t key = petal_keys_of(keys, (uint32_t)at, &is_newest);
		struct petal_keyed_message first;
		enum verdict verdict;
		struct walk walk;

		if (key == 0 || !is_newest ||
		    (search->page != NULL && key <= search->page->after))
			continue;
		walk = walk_of(search->p, search->i, key, search->now_ns);
		if ((place > SLOTS && walk.slot != 0) ||
		    (place > ASIDE && walk.place != 0) || !step(&walk, &first))
			continue;
		verdict = search->is_unserved &&
					  first.state == PETAL_KEYED_READY
				  ? BLOCKED
				  : judge(&walk, first);
		search->blocked += verdict >= BLOCKED;
		search->stuck += verdict == STUCK;
		search->leased_ns = MAX(search->leased_ns, first.leased_ns);
		/* A caller could not tell the actor without the message's name. */
		if (verdict != MOVES && search->page != NULL && first.name != 0)
			keep_lowest(search, key);
	}
}

/* A queue that has never had a key in a slot must not touch the memory of its keys. */
static struct petal_keyed_counts search_all(struct search *search)
{
	const struct petal_queue *table = &search->p->log->queues[search->i];
	const struct petal_aside *aside = &search->p->queues.aside[search->i];
	const struct shelves_queue *q =
		&search->p->retention.shelves->queues[search->i];
	bool has_keys = petal_load(&table->shared->keyed, PETAL_RELAXED) != 0;
	uint64_t end = petal_queue_end(table);

	if (has_keys)
		search_place(search, SLOTS, &table->keys,
			     end - petal_queue_used(table), end);
	search_place(search, ASIDE, &aside->keys, 0, aside->end);
	search_place(search, GATES, &q->gates.keys, 0, q->gates.end);
	return (struct petal_keyed_counts){
		search->blocked,
		q->has_indexes ||
			(has_keys && has_backlog(search->p, search->i)),
		search->stuck, search->leased_ns
	};
}

static struct petal_keyed_counts count_blocked(struct petal_primary *p,
					       unsigned i, uint64_t now_ns,
					       bool is_unserved)
{
	struct search search = { p, i, now_ns, is_unserved, .page = NULL };

	return search_all(&search);
}

static struct petal_keyed_counts list_blocked(struct petal_primary *p,
					      unsigned i, uint64_t now_ns,
					      bool is_unserved,
					      struct petal_keyed_page *page,
					      uint64_t *ret_keys)
{
	struct search search = { p,           i,    now_ns,
				 is_unserved, page, .keys = ret_keys };

	page->count = 0;
	return search_all(&search);
}

/* One key. */

static bool may_have_more(const struct petal_primary *p, unsigned i,
			  uint64_t key)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	return has_backlog(p, i) || shelves_key(q, key) != NULL ||
	       shelves_count_gates(q, key, 1) > 0 ||
	       shelves_lacks_gates(q, key, UINT64_MAX);
}

static void add_bytes(const struct walk *walk, struct petal_keyed_message *m)
{
	uint64_t whole_pos = UINT64_MAX;

	m->age_ns = age_of(walk);
	if (primary_is_whole(walk->p, &walk->item, walk->pos, &whole_pos))
		m->bytes = petal_log_at(walk->p->log,
					walk->item.pos + walk->item.offset);
}

static struct petal_keyed_counts
read_key(struct petal_primary *p, unsigned i, uint64_t key, uint64_t now_ns,
	 struct petal_keyed_page *page,
	 struct petal_keyed_message *ret_messages)
{
	struct petal_keyed_counts counts = { .is_partial =
						     may_have_more(p, i, key) };
	struct walk walk = walk_of(p, i, key, now_ns);
	struct petal_keyed_message m;

	if (shelves_lacks_gates(&p->retention.shelves->queues[i], key,
				UINT64_MAX))
		shelves_ask_gates(p, i, key);
	for (page->count = 0; step(&walk, &m);) {
		counts.count += m.name != 0;
		if (page->count == page->most ||
		    (page->after != 0 && m.name <= page->after))
			continue;
		if (m.state != PETAL_KEYED_SPILLED)
			add_bytes(&walk, &m);
		ret_messages[page->count++] = m;
	}
	return counts;
}

/* Lets a delayed message that is aside get the next slot, in which it waits until @due_ns. */
static void hurry(struct petal_primary *p, unsigned i, uint32_t place,
		  uint64_t due_ns)
{
	struct petal_aside *aside = &p->queues.aside[i];
	struct petal_aside_message *m = &aside->messages[place];
	bool is_later = false;

	for (uint32_t at = 0; at < aside->later.count; at++)
		is_later |= aside->later.places[at] == place;
	if (is_later) {
		m->leaves = true;
		petal_aside_sift(aside);
	}
	m->terms.due_ns = 0;
	if (is_later)
		petal_aside_let(aside, place);
	else /* The next look at a gated message would come only near its former time. */
		shelves_look_at_gated(p, i, place);
	m->terms.due_ns = due_ns;
}

static bool summon_key(struct petal_primary *p, unsigned i, uint64_t key)
{
	return petal_states_has(p->log, i + 1) && shelves_summon(p, i, key);
}

static bool retry_first(struct petal_primary *p, unsigned i, uint64_t key,
			uint64_t now_ns)
{
	struct petal_queue *table = &p->log->queues[i];
	struct walk walk = walk_of(p, i, key, now_ns);
	struct petal_keyed_message first;
	struct petal_queue_found found;

	if (!step(&walk, &first) || first.state != PETAL_KEYED_DELAYED)
		return false;
	if (walk.has_slot)
		return petal_queue_look(table, walk.at, &found) == 0 &&
		       petal_queue_extend(table, &found.lease, now_ns) == 0;
	hurry(p, i, walk.at, now_ns);
	return true;
}

static bool pauses_for(int reason, const struct petal_queue_history *history,
		       uint64_t due_ns, uint64_t now_ns)
{
	return due_ns > now_ns && history->holder == 0 &&
	       end_of_word(history->last).reason == reason;
}

static uint64_t retry_all(struct petal_primary *p, unsigned i, int reason,
			  uint64_t now_ns)
{
	struct petal_queue *table = &p->log->queues[i];
	struct petal_aside *aside = &p->queues.aside[i];
	uint64_t end = petal_queue_end(table), count = 0, due_ns;
	struct petal_queue_history history;
	struct petal_queue_found found;

	for (uint64_t at = end - petal_queue_used(table); at < end; at++)
		count += petal_queue_look(table, at, &found) == 0 &&
			 petal_queue_lease_owner(&found.lease) == 0 &&
			 petal_queue_tries(table, at, &history, &due_ns) &&
			 pauses_for(reason, &history, due_ns, now_ns) &&
			 petal_queue_extend(table, &found.lease, now_ns) == 0;
	/* One sift for all, because hurry() would take quadratic time. */
	for (uint32_t place = 0; place < aside->end; place++) {
		struct petal_aside_message *m = &aside->messages[place];
		bool is_newest;

		/* A message that has left the list of its key is on its way to the disk. */
		if (petal_keys_of(&aside->keys, place, &is_newest) == 0 ||
		    !pauses_for(reason, &m->history, m->terms.due_ns, now_ns))
			continue;
		m->terms.due_ns = now_ns;
		count++;
	}
	petal_aside_sift(aside);
	p->retention.shelves->queues[i].gates_ns = 0;
	return count;
}

static unsigned seize_first(struct petal_primary *p, unsigned i, uint64_t key,
			    uint64_t now_ns, unsigned most)
{
	struct walk walk = walk_of(p, i, key, now_ns);
	struct petal_keyed_message m;
	uint32_t behind, last = 0;
	unsigned count = 0;

	for (; count < most && step(&walk, &m); count++) {
		if (m.state == PETAL_KEYED_DELAYED && !walk.has_slot)
			hurry(p, i, walk.at, now_ns + m.delay_ns);
		if (m.state == PETAL_KEYED_SPILLED || !walk.has_slot ||
		    !petal_queue_seize(&p->log->queues[i], walk.at,
				       p->log->geometry.epoch,
				       now_ns + PETAL_KEYED_SEIZURE_NS))
			break;
		last = walk.at;
	}
	/* A batch gets further slots, although its first message is not done. */
	behind = petal_holds_at(&p->queues.holds[i], last)->behind;
	if (count > 0 && count < most && behind != 0) {
		petal_holds_follow(&p->queues.holds[i], last, 0);
		primary_let(p, i, behind - 1);
	}
	return count;
}

const struct petal_keyed petal_keyed = {
	.count = count_blocked,
	.list = list_blocked,
	.read = read_key,
	.summon = summon_key,
	.retry = retry_first,
	.retry_all = retry_all,
	.seize = seize_first,
};
