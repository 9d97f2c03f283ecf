/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A delayed message with a key spills to the later shelf like any other. Its pack's index has a
 * gate for it: its key, its name and the time at which it is loaded. The log has no gates, so
 * only the disk limits their number. The primary's memory has a bounded part of them:
 *
 *    filter   has each key with a gate on disk, and a few others
 *    ranges   for some keys of the filter: the names whose gates may be only on disk. The range of
 *             any other key of the filter is all names
 *    gates    the other gates of these keys, and those of the messages in the tail or in a LOAD
 *
 * Always true: a message gets no slot while its key has a gate or a range with a lower name. It
 * waits aside, and a load puts the older message before it. Each gate is older than its key's
 * behind shelf.
 * Checked by the invariant shelves.parked_key_has_a_gate, and by the proof sim, in
 * tests/sim/census.c.
 *
 * A lookup (index.c) replaces the ranges of many keys by their gates. So a message waits
 * for reads at worst, and never for the delay of another key. A new message keeps its turn in the
 * queue meanwhile. Two kinds of messages need no lookup, because no older one can be on disk: one
 * that was the oldest of its key when it spilled, and one with a lease of an older epoch.
 *
 * Newer messages cannot pass: if the key turns out to be free, the queue owes its message before
 * the later ones of its producer. Summaries (summaries.c) keep that wait short.
 *
 * A key stalls if it may be in a pack that no member can read. Its messages then lose their turn,
 * and spill with a short delay, so that they hold up neither other messages nor the ring's memory.
 *
 * Followers may spill like their older message, because they cannot be due before it. Long lists
 * of them go to a behind shelf, which needs one entry for all.
 *
 * Rejected: a behind shelf for the delayed message itself. Its packs are not in the order of the
 * due times, and each scan visits all keys. Also rejected: rows of gates in the order of the keys.
 * They would need fewer reads, but also merges, disk space and repairs of their own.
 */
#include <stdlib.h>

#include "actors/queue/keys.h"
#include "fabric/protocol/backlog/private.h"
#include "shm/invariant.h"
#include "shm/mix.h"

#define FIRST_GATES 64u
/* Further gates of one key become a range. */
#define KEPT_GATES 8u
/* Both tables may grow by one entry for so many bytes of the ring, until the next eviction. */
#define RING_BYTES_EACH 2048u
/* The least pause between two looks at all gated messages. */
#define LOOK_NS (SHELVES_NEAR_NS / 2)

/* The tables. */

static void close_table(struct shelves_gates *g)
{
	free(g->at);
	free(g->keys.links);
	*g = (struct shelves_gates){ 0 };
}

static bool grow(struct shelves_gates *g)
{
	uint32_t capacity = MAX(2 * g->keys.slot_count, FIRST_GATES);
	void *links = calloc(1, petal_keys_bytes(capacity));
	void *at = links == NULL ? NULL
				 : realloc(g->at, capacity * sizeof(*g->at));
	const struct petal_keys keys = petal_keys_at(links, capacity);

	if (at == NULL) {
		free(links);
		return false;
	}
	petal_keys_copy(&g->keys, g->end, &keys);
	free(g->keys.links);
	g->keys = keys;
	g->at = at;
	return true;
}

/* Returns the place, plus 1, of the key's last gate up to @name; or 0. */
static uint32_t find_until(const struct shelves_gates *g, uint64_t key,
			   uint64_t name)
{
	uint32_t at = g->count == 0 ? 0 : petal_keys_find(&g->keys, key), next;

	if (at == 0 || g->at[at - 1].name <= name)
		return at;
	next = petal_keys_oldest(&g->keys, key) - 1;
	for (at = 0; g->at[next].name <= name;
	     petal_keys_next(&g->keys, next, &next))
		at = next + 1;
	return at;
}

struct shelves_gate *shelves_gate(const struct shelves_queue *q, uint64_t key,
				  uint64_t name)
{
	uint32_t at = find_until(&q->gates, key, name);

	return at != 0 && q->gates.at[at - 1].name == name
		       ? &q->gates.at[at - 1]
		       : NULL;
}

/* Adds an entry, or replaces the one with its name. NULL: there is no memory. */
static struct shelves_gate *enter(struct shelves_gates *g, uint64_t key,
				  struct shelves_gate gate)
{
	uint32_t older = find_until(g, key, gate.name), at = older - 1;

	if (older == 0 || g->at[at].name != gate.name) {
		if (g->count == g->keys.slot_count && !grow(g))
			return NULL;
		at = g->free != 0 ? g->free - 1 : g->end++;
		if (g->free != 0)
			g->free = g->at[at].next_free;
		petal_keys_insert(&g->keys, at, key, older);
		g->count++;
	}
	g->at[at] = gate;
	return &g->at[at];
}

static void drop(struct shelves_gates *g, struct shelves_gate *gate)
{
	uint32_t at = (uint32_t)(gate - g->at), oldest;

	petal_keys_remove(&g->keys, at, &oldest);
	*gate = (struct shelves_gate){ .next_free = g->free };
	g->free = at + 1;
	if (--g->count == 0)
		close_table(g);
}

/* Returns the entry of a key that has @n older ones, or NULL. */
static struct shelves_gate *nth(const struct shelves_gates *g, uint64_t key,
				uint32_t n)
{
	uint32_t at =
		(g->count == 0 ? 0 : petal_keys_oldest(&g->keys, key)) - 1;

	if (at == UINT32_MAX)
		return NULL;
	for (; n > 0; n--) {
		if (!petal_keys_next(&g->keys, at, &at))
			return NULL;
	}
	return &g->at[at];
}

const struct shelves_gate *shelves_gate_before(const struct shelves_queue *q,
					       uint64_t key, uint64_t name)
{
	const struct shelves_gate *first = nth(&q->gates, key, 0);

	return first != NULL && first->name < name ? first : NULL;
}

uint32_t shelves_count_gates(const struct shelves_queue *q, uint64_t key,
			     uint32_t most)
{
	uint32_t count = 0;

	while (count < most && nth(&q->gates, key, count) != NULL)
		count++;
	return count;
}

bool shelves_add_gate(struct shelves_queue *q, uint64_t key,
		      struct shelves_gate gate)
{
	return enter(&q->gates, key, gate) != NULL;
}

void shelves_drop_gate(struct shelves_queue *q, struct shelves_gate *gate)
{
	drop(&q->gates, gate);
}

/* Ranges. */

static const struct shelves_gate all_names = { .last = UINT64_MAX };
static const struct shelves_gate no_names = { .name = UINT64_MAX };

static bool may_be_on_disk(const struct shelves_queue *q, uint64_t key)
{
	return q->has_indexes && shelves_filter_has(&q->filter, key);
}

static const struct shelves_gate *range_of(const struct shelves_queue *q,
					   uint64_t key)
{
	const struct shelves_gate *range;

	if (!may_be_on_disk(q, key))
		return &no_names;
	range = nth(&q->ranges, key, 0);
	return range == NULL || range->is_asked ? &all_names : range;
}

/* NULL: there is no memory. */
static struct shelves_gate *enter_range(struct shelves_queue *q, uint64_t key)
{
	struct shelves_gate *range = nth(&q->ranges, key, 0);

	return range != NULL ? range
			     : enter(&q->ranges, key, *range_of(q, key));
}

bool shelves_lacks_gates(const struct shelves_queue *q, uint64_t key,
			 uint64_t name)
{
	return range_of(q, key)->name < name;
}

uint64_t shelves_last_gate(const struct shelves_queue *q, uint64_t key)
{
	uint32_t at = find_until(&q->gates, key, UINT64_MAX);
	uint64_t last = range_of(q, key)->last;

	return at == 0 ? last : MAX(last, q->gates.at[at - 1].name);
}

/* Keeps only the oldest gates of a key, now that one more is stored. */
static void limit_gates(struct shelves_queue *q, uint64_t key,
			struct shelves_gate *range, struct shelves_gate *stored)
{
	struct shelves_gate *gate = nth(&q->gates, key, KEPT_GATES);

	if (gate != NULL && gate->name < stored->name)
		gate = stored;
	if (gate == NULL || !gate->is_stored)
		return;
	range->name = MIN(range->name, gate->name);
	range->last = MAX(range->last, gate->name);
	drop(&q->gates, gate);
}

void shelves_store_gate(struct petal_primary *p, unsigned i, uint64_t key,
			uint64_t name)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_gate *gate = shelves_gate(q, key, name), *range;

	if (gate == NULL)
		return;
	/* Without memory for the filter, a lookup builds it. */
	if (!q->has_indexes)
		shelves_open_filter(p, i, &q->filter);
	range = enter_range(q, key);
	if (range != NULL && !may_be_on_disk(q, key)) {
		range->name = no_names.name;
		range->last = no_names.last;
	}
	q->has_indexes = true;
	shelves_filter_add(&q->filter, key);
	shelves_filter_add(&q->lookup.filter, key);
	gate->is_stored = true;
	if (range != NULL)
		limit_gates(q, key, range, gate);
	else
		drop(&q->gates, gate);
}

void shelves_found_gate(struct petal_primary *p, unsigned i,
			const struct petal_pack_gate *found)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_gate *gate =
		enter(&q->gates, found->key,
		      (struct shelves_gate){ .name = found->name,
					     .due_ns = found->due_ns,
					     .is_stored = true });

	p->retention.shelves->is_corrupt |= gate == NULL;
	if (gate != NULL)
		limit_gates(q, found->key, nth(&q->ranges, found->key, 0),
			    gate);
}

void shelves_ask_gates(struct petal_primary *p, unsigned i, uint64_t key)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_gate *range = enter_range(q, key);

	p->retention.shelves->is_corrupt |= range == NULL;
	if (range == NULL || range->is_asked || range->is_wanted ||
	    range->is_stalled)
		return;
	range->is_wanted = q->wants_lookup = true;
	shelves_wake(p, p->queues.memos.now_ns);
}

void shelves_stall_keys(struct shelves_queue *q,
			const struct shelves_filter *filter)
{
	for (uint32_t at = 0; at < q->ranges.end; at++) {
		if (q->ranges.at[at].is_asked &&
		    shelves_filter_has(filter, q->ranges.keys.links[at].key))
			q->ranges.at[at].is_stalled = true;
	}
}

uint64_t shelves_stalled_ns(const struct shelves_queue *q, uint64_t key)
{
	const struct shelves_gate *range = nth(&q->ranges, key, 0);

	return range != NULL && range->is_stalled && q->lost_ns != 0
		       ? q->lost_ns
		       : q->lookup.stalled_ns;
}

bool primary_wants_leased_keys(const struct petal_primary *p, unsigned i)
{
	return p->retention.shelves->queues[i].has_indexes &&
	       p->queues.past.leases[i].count > 0;
}

bool primary_recall_leased_key(struct petal_primary *p, unsigned i,
			       const struct petal_queue_item *item,
			       uint64_t key)
{
	struct shelves_gate *range =
		enter_range(&p->retention.shelves->queues[i], key);

	if (range != NULL)
		range->name = MAX(range->name, shelves_name(item));
	return range != NULL;
}

/* The messages aside. */

bool primary_is_gated(const struct petal_primary *p, unsigned i,
		      const struct petal_queue_item *item,
		      const struct petal_queue_terms *terms)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	return terms != NULL && terms->key != 0 &&
	       (shelves_gate_before(q, terms->key, shelves_name(item)) !=
			NULL ||
		shelves_lacks_gates(q, terms->key, shelves_name(item)));
}

/* 0 stands for no name. */
static uint64_t older_of(uint64_t a, uint64_t b)
{
	return a - 1 < b - 1 ? a : b;
}

void primary_gate(struct petal_primary *p, unsigned i, uint32_t place,
		  bool is_new)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_aside_message *m = &p->queues.aside[i].messages[place];
	uint64_t name = shelves_name(&m->item);
	uint64_t moment_ns = shelves_moment(m->terms.due_ns, m->terms.lapse_ns);

	m->is_gated = true;
	if (shelves_gate_before(q, m->terms.key, name) != NULL)
		return;
	if (shelves_is_far_off(p, &m->terms)) {
		q->gates_ns =
			MIN(q->gates_ns, MAX(moment_ns - SHELVES_NEAR_NS,
					     p->queues.memos.now_ns + LOOK_NS));
		shelves_wake(p, q->gates_ns);
		return;
	}
	shelves_ask_gates(p, i, m->terms.key);
	if (is_new && m->terms.due_ns <= PETAL_ASIDE_AGAIN_NS) {
		q->wanted_name = older_of(q->wanted_name, name);
		q->wants_lookup = true;
	}
}

bool primary_awaits_lookup(const struct petal_primary *p, unsigned i,
			   const struct petal_queue_item *item)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t name = older_of(q->wanted_name, q->lookup.first_name);

	return name != 0 && name < shelves_name(item) &&
	       q->lookup.stalled_ns == 0;
}

/* Returns the place, plus 1, of the key's first message aside; or 0. */
static uint32_t first_aside(const struct petal_aside *aside, uint64_t key)
{
	return aside->count == 0 ? 0 : petal_keys_oldest(&aside->keys, key);
}

bool shelves_leave_key(struct petal_primary *p, unsigned i, uint32_t place,
		       uint64_t due_ns, bool is_free)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_aside *aside = &p->queues.aside[i];
	const struct petal_aside_message *m = &aside->messages[place];
	uint64_t key = m->terms.key, name = shelves_name(&m->item), older;
	bool is_first = first_aside(aside, key) == place + 1;
	/* In a batch, an older message of the key may have a slot. */
	bool has_slot = petal_queue_newest(&p->log->queues[i], key, &older);
	const struct shelves_gate gate = {
		.name = name,
		.due_ns = shelves_ring_ns(p, due_ns),
		.is_oldest = is_free && is_first && !has_slot &&
			     !shelves_has_withdrawn(q) &&
			     shelves_gate_before(q, key, name) == NULL,
		.is_borrowed = !is_free &&
			       m->terms.due_ns <= p->queues.memos.now_ns &&
			       m->history.deliveries > 0 &&
			       p->log->geometry.queues[i].has_state,
	};
	uint32_t next;

	if (!shelves_add_gate(q, key, gate))
		return false;
	if (is_first && has_slot)
		petal_holds_follow(&p->queues.holds[i], older, 0);
	if (petal_keys_remove(&aside->keys, place, &next) && is_first)
		primary_let(p, i, next);
	return true;
}

/* The table may have forgotten the key of a finished slot that still has its hold. */
static void replace_follower(struct petal_primary *p, unsigned i, uint64_t key,
			     uint32_t from, uint32_t to)
{
	struct petal_holds *holds = &p->queues.holds[i];
	uint64_t slot = 0;

	petal_queue_newest(&p->log->queues[i], key, &slot);
	for (uint32_t n = 0; n < holds->slot_count; n++, slot++) {
		if (petal_holds_at(holds, slot)->behind == from) {
			petal_holds_follow(holds, slot, to);
			return;
		}
	}
}

void shelves_join_key(struct petal_primary *p, unsigned i, uint32_t place)
{
	struct petal_aside *aside = &p->queues.aside[i];
	struct petal_aside_message *m = &aside->messages[place];
	uint64_t key = m->terms.key;
	uint32_t first = first_aside(aside, key);
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_gate *gate =
		shelves_gate(q, key, shelves_name(&m->item));
	bool is_oldest;

	PETAL_INVARIANT("shelves.parked_key_has_a_gate", gate != NULL);
	is_oldest = gate->is_oldest;
	if (gate->is_borrowed)
		m->terms.due_ns = PETAL_ASIDE_AGAIN_NS;
	drop(&q->gates, gate);
	if (m->history.deliveries == 0)
		primary_end_borrowed_delay(p, i, &m->terms);
	petal_aside_link(aside, place);
	if (first_aside(aside, key) != place + 1)
		return;
	if (first != 0 && !aside->messages[first - 1].is_gated) {
		replace_follower(p, i, key, first, place + 1);
		return;
	}
	if (first != 0)
		aside->messages[first - 1].is_gated = false;
	if (is_oldest)
		petal_aside_let(aside, place);
	else
		primary_let(p, i, place);
}

bool shelves_give_gated(struct petal_primary *p, unsigned i,
			const struct petal_aside_message *message)
{
	struct petal_aside *aside = &p->queues.aside[i];
	struct petal_aside_message *m;
	uint32_t place;

	if (primary_make_place(aside) < 0)
		return false;
	petal_aside_put(aside, &message->item, NULL, true, &place);
	m = &aside->messages[place];
	*m = *message;
	if (m->item.lsn <= p->queues.lapse.purged_lsn[i])
		m->terms.lapse_ns = 1;
	if (m->terms.due_ns == 0 && m->history.deliveries > 0)
		m->terms.due_ns = PETAL_ASIDE_AGAIN_NS;
	primary_hold(p, &aside->holds, place, m->item.pos,
		     primary_cost(&m->item));
	shelves_join_key(p, i, place);
	return true;
}

void shelves_look_at_gated(struct petal_primary *p, unsigned i, uint32_t place)
{
	if (!p->queues.aside[i].messages[place].is_gated)
		return;
	p->queues.aside[i].messages[place].is_gated = false;
	primary_let(p, i, place);
}

/* Lookups. */

static void close_lookup(struct shelves_lookup *lookup)
{
	shelves_close_reader(&lookup->reader);
	free(lookup->hashes);
	free(lookup->filter.words);
	free(lookup->summary.filter.words);
	*lookup = (struct shelves_lookup){ 0 };
}

void shelves_close_gates(struct shelves_queue *q)
{
	close_lookup(&q->lookup);
	shelves_close_summaries(&q->summaries);
	close_table(&q->gates);
	close_table(&q->ranges);
	free(q->filter.words);
}

static int compare(const void *a, const void *b)
{
	const uint64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

/* Returns false if there is no memory. */
static bool begin_lookup(struct petal_primary *p, unsigned i)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_lookup *lookup = &q->lookup;

	lookup->hashes =
		calloc(q->ranges.count + 1, 2 * sizeof(*lookup->hashes));
	if (lookup->hashes == NULL ||
	    (q->filter.room <= 0 &&
	     !shelves_open_filter(p, i, &lookup->filter)))
		return false;
	for (uint32_t at = 0; at < q->ranges.end; at++) {
		uint64_t key = q->ranges.keys.links[at].key;

		if (!q->ranges.at[at].is_wanted)
			continue;
		q->ranges.at[at] = no_names;
		q->ranges.at[at].is_asked = true;
		/* The key may have been wanted before there was a filter. */
		if (may_be_on_disk(q, key))
			lookup->hashes[lookup->count++] = petal_mix(key);
	}
	qsort(lookup->hashes, lookup->count, sizeof(*lookup->hashes), compare);
	lookup->sought = lookup->hashes + lookup->count;
	lookup->first_name = q->wanted_name;
	q->wanted_name = 0;
	q->wants_lookup = false;
	return true;
}

static void end_lookup(struct petal_primary *p, unsigned i)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];

	if (q->lookup.filter.words != NULL) {
		free(q->filter.words);
		q->filter = q->lookup.filter;
		q->lookup.filter.words = NULL;
	}
	q->lost_ns = q->lookup.lost_ns;
	if (q->lost_ns != 0 && q->retry_ns == 0)
		q->retry_ns = p->queues.memos.now_ns + LOOK_NS;
	close_lookup(&q->lookup);
	for (uint32_t at = 0; at < q->ranges.end; at++) {
		uint32_t first;

		if (!q->ranges.at[at].is_asked)
			continue;
		q->ranges.at[at].is_asked = false;
		if (q->ranges.at[at].is_stalled) {
			q->ranges.at[at] = all_names;
			q->ranges.at[at].is_stalled = true;
		}
		first = first_aside(&p->queues.aside[i],
				    q->ranges.keys.links[at].key);
		if (first != 0)
			shelves_look_at_gated(p, i, first - 1);
	}
	q->look_ns = q->scan_ns = 0;
}

/* Lets the stalled keys ask again. A lookup tries the lost packs even if none does. */
static void retry(struct shelves_queue *q)
{
	for (uint32_t at = 0; at < q->ranges.end; at++)
		q->ranges.at[at].is_stalled = false;
	q->retry_ns = q->gates_ns = q->look_ns = q->scan_ns = 0;
	q->wants_lookup = true;
}

/* The step. */

/* A wanted key whose messages have spilled asks again when they are loaded. */
static bool is_in_use(const struct petal_primary *p, unsigned i, uint32_t at)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t key = q->ranges.keys.links[at].key, ordinal;

	return q->ranges.at[at].is_asked ||
	       petal_aside_has(&p->queues.aside[i], key) ||
	       shelves_key(q, key) != NULL ||
	       petal_queue_newest(&p->log->queues[i], key, &ordinal);
}

/* Drops the stored gates of the keys without a range. */
static void drop_stored(struct shelves_queue *q)
{
	for (uint32_t at = 0; at < q->gates.end; at++) {
		if (q->gates.at[at].is_stored &&
		    nth(&q->ranges, q->gates.keys.links[at].key, 0) == NULL)
			drop(&q->gates, &q->gates.at[at]);
	}
	q->kept_gates = q->gates.count + q->ranges.count;
}

static void evict(struct petal_primary *p, unsigned i)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint32_t count = q->gates.count + q->ranges.count;

	q->kept_gates = MIN(q->kept_gates, count);
	if (count - q->kept_gates <=
		    q->kept_gates +
			    p->log->geometry.data_bytes / RING_BYTES_EACH ||
	    !shelves_is_given(p, i))
		return;
	for (uint32_t at = 0; at < q->ranges.end; at++) {
		if (q->ranges.keys.links[at].key != 0 && !is_in_use(p, i, at))
			drop(&q->ranges, &q->ranges.at[at]);
	}
	drop_stored(q);
}

/* Forgets the indexes, because a purge or a loss has dropped some, or all have ended. */
static void forget(struct petal_primary *p, unsigned i)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];

	q->has_indexes = shelves_count_indexed(p->retention.shelves, i) > 0;
	q->wanted_name =
		q->has_indexes ? older_of(q->wanted_name, q->lookup.first_name)
			       : 0;
	q->lost_ns = q->has_indexes ? q->lost_ns : 0;
	q->wants_lookup = q->wanted_name != 0 || q->lost_ns != 0;
	close_lookup(&q->lookup);
	close_table(&q->ranges);
	drop_stored(q);
	shelves_prune_summaries(p->retention.shelves, i);
	q->stale_pos = q->gates_ns = q->look_ns = q->scan_ns = 0;
	if (q->has_indexes)
		return;
	free(q->filter.words);
	q->filter = (struct shelves_filter){ 0 };
}

static bool go_on(struct petal_primary *p, unsigned i)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];

	if (q->lookup.hashes == NULL && !q->wants_lookup && q->filter.room > 0)
		return false;
	if (q->lookup.hashes == NULL && !begin_lookup(p, i)) {
		p->retention.shelves->is_corrupt = true;
		return false;
	}
	if ((q->lookup.count > 0 || q->lookup.filter.words != NULL ||
	     q->lost_ns != 0) &&
	    !shelves_look_up(p, i))
		return false;
	end_lookup(p, i);
	return true;
}

bool shelves_step_gates(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	bool more;

	/* A failover could still undo the purge. */
	if (!q->has_indexes || primary_visible_pos(p) < q->stale_pos)
		return false;
	if (q->stale_pos != 0 ||
	    (q->has_moved_later &&
	     shelves_count_indexed(p->retention.shelves, i) == 0))
		forget(p, i);
	q->has_moved_later = false;
	if (q->retry_ns != 0 && now_ns >= q->retry_ns &&
	    q->lookup.hashes == NULL && q->has_indexes)
		retry(q);
	more = now_ns >= q->gates_ns;
	if (more) {
		q->gates_ns = PETAL_CLOCK_NEVER;
		for (uint32_t place = 0; place < p->queues.aside[i].end;
		     place++)
			shelves_look_at_gated(p, i, place);
	}
	if (!q->has_indexes)
		return more;
	shelves_wake(p, q->gates_ns);
	if (now_ns < q->retry_ns)
		shelves_wake(p, q->retry_ns);
	evict(p, i);
	return go_on(p, i) || more;
}
