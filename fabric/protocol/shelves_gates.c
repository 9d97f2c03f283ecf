/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A delayed message with a key spills to the later shelf like any other, and leaves a gate: its
 * key, its name and the time at which it is loaded. The log lists the gates with the keys of the
 * behind shelves, so a failover reads no pack.
 *
 * Always true: a message gets no slot while its key has a gate with a lower name. It waits aside,
 * and a load puts the older message before it. Each gate is older than its key's behind shelf.
 *
 * Followers may take the same way, because they cannot be due before the message ahead of them.
 * Long lists of them go to a behind shelf, which needs one entry for all.
 *
 * Rejected: a behind shelf for the delayed message itself. Its packs are not in the order of the
 * due times, and each scan visits all keys.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "actors/queue/keys.h"
#include "fabric/protocol/shelves_private.h"

#define FIRST_GATES 64u
/* A search for gates without a message visits all of them. */
#define SWEEP_NS PETAL_S(1)

/* The table. */

void shelves_close_gates(struct petal_shelves *s, unsigned i)
{
	struct shelves_gates *g = &s->queues[i].gates;

	s->gate_count -= g->count;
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

const struct shelves_gate *shelves_first_gate(const struct shelves_queue *q,
					      uint64_t key)
{
	uint32_t at = q->gates.count == 0
			      ? 0
			      : petal_keys_oldest(&q->gates.keys, key);

	return at == 0 ? NULL : &q->gates.at[at - 1];
}

uint64_t shelves_last_gate(const struct shelves_queue *q, uint64_t key)
{
	uint32_t at = find_until(&q->gates, key, UINT64_MAX);

	return at == 0 ? 0 : q->gates.at[at - 1].name;
}

uint32_t shelves_count_gates(const struct shelves_queue *q, uint64_t key,
			     uint32_t most)
{
	const struct shelves_gate *first = shelves_first_gate(q, key);
	uint32_t count = 1, at;

	if (first == NULL)
		return 0;
	at = (uint32_t)(first - q->gates.at);
	while (count < most && petal_keys_next(&q->gates.keys, at, &at))
		count++;
	return count;
}

bool shelves_add_gate(struct petal_shelves *s, unsigned i, uint64_t key,
		      struct shelves_gate gate)
{
	struct shelves_gates *g = &s->queues[i].gates;
	uint32_t older = find_until(g, key, gate.name), at;

	if (older != 0 && g->at[older - 1].name == gate.name) {
		g->at[older - 1] = gate;
		return true;
	}
	if (g->count == g->keys.slot_count && !grow(g))
		return false;
	at = g->free != 0 ? g->free - 1 : g->end++;
	if (g->free != 0)
		g->free = g->at[at].next_free;
	g->at[at] = gate;
	petal_keys_insert(&g->keys, at, key, older);
	g->count++;
	s->gate_count++;
	return true;
}

void shelves_drop_gate(struct petal_shelves *s, unsigned i,
		       struct shelves_gate *gate)
{
	struct shelves_gates *g = &s->queues[i].gates;
	uint32_t at = (uint32_t)(gate - g->at), oldest;

	petal_keys_remove(&g->keys, at, &oldest);
	*gate = (struct shelves_gate){ .next_free = g->free };
	g->free = at + 1;
	s->gate_count--;
	if (--g->count == 0)
		shelves_close_gates(s, i);
}

/* The log. */

uint32_t shelves_gates_room(const struct petal_primary *p)
{
	const struct petal_shelves *s = p->shelves;
	uint64_t most = shelves_list_max(p->log->geometry.data_bytes,
					 sizeof(struct petal_note_key));

	return (uint32_t)MIN(most - MIN(s->gate_count, most),
			     shelves_keys_room(p));
}

struct petal_note_key shelves_note_gate(const struct shelves_queue *q,
					const struct shelves_gate *gate)
{
	return (struct petal_note_key){
		.key = q->gates.keys.links[gate - q->gates.at].key,
		.low = gate->name,
		.due_ns = gate->due_ns,
		.queue = (uint16_t)(q->later.queue + 1),
		.shelf = PETAL_NOTES_GATE,
	};
}

uint32_t shelves_list_gates(const struct petal_shelves *s,
			    struct petal_note_key *to)
{
	uint32_t count = 0;

	for (const struct shelves_queue *q = s->queues;
	     q < s->queues + s->queue_count; q++) {
		for (uint32_t at = 0; at < q->gates.end; at++) {
			if (!q->gates.at[at].is_stored)
				continue;
			if (to != NULL)
				to[count] =
					shelves_note_gate(q, &q->gates.at[at]);
			count++;
		}
	}
	return count;
}

/* The messages aside. */

bool primary_is_gated(const struct petal_primary *p, unsigned i,
		      const struct petal_queue_item *item,
		      const struct petal_queue_terms *terms)
{
	const struct shelves_gate *first =
		terms == NULL || terms->key == 0
			? NULL
			: shelves_first_gate(&p->shelves->queues[i],
					     terms->key);

	return first != NULL && first->name < shelves_name(item);
}

/* Returns the place, plus 1, of the key's first message aside; or 0. */
static uint32_t first_aside(const struct petal_aside *aside, uint64_t key)
{
	return aside->count == 0 ? 0 : petal_keys_oldest(&aside->keys, key);
}

bool shelves_leave_key(struct petal_primary *p, unsigned i, uint32_t place,
		       uint64_t due_ns)
{
	struct petal_aside *aside = &p->aside[i];
	const struct petal_aside_message *m = &aside->messages[place];
	bool is_first = first_aside(aside, m->terms.key) == place + 1;
	uint64_t older;
	uint32_t next;

	if (!shelves_add_gate(p->shelves, i, m->terms.key,
			      (struct shelves_gate){
				      .name = shelves_name(&m->item),
				      .due_ns = shelves_ring_ns(p, due_ns) }))
		return false;
	/* In a batch, an older message of the key may have a slot. */
	if (is_first &&
	    petal_queue_newest(&p->log->queues[i], m->terms.key, &older))
		petal_holds_follow(&p->holds[i], older, 0);
	if (petal_keys_remove(&aside->keys, place, &next) && is_first)
		primary_let(p, i, next);
	return true;
}

/* The table may have forgotten the key of a finished slot that still has its hold. */
static void replace_follower(struct petal_primary *p, unsigned i, uint64_t key,
			     uint32_t from, uint32_t to)
{
	struct petal_holds *holds = &p->holds[i];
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
	struct petal_aside *aside = &p->aside[i];
	const struct petal_aside_message *m = &aside->messages[place];
	uint64_t key = m->terms.key;
	uint32_t first = first_aside(aside, key);

	shelves_drop_gate(p->shelves, i,
			  shelves_gate(&p->shelves->queues[i], key,
				       shelves_name(&m->item)));
	petal_aside_link(aside, place);
	if (first_aside(aside, key) != place + 1)
		return;
	if (first != 0 && !aside->messages[first - 1].is_gated) {
		replace_follower(p, i, key, first, place + 1);
		return;
	}
	if (first != 0)
		aside->messages[first - 1].is_gated = false;
	primary_let(p, i, place);
}

bool shelves_give_gated(struct petal_primary *p, unsigned i,
			const struct petal_aside_message *message)
{
	struct petal_aside *aside = &p->aside[i];
	struct petal_aside_message *m;
	uint32_t place;

	if (primary_make_place(aside) < 0)
		return false;
	petal_aside_put(aside, &message->item, NULL, true, &place);
	m = &aside->messages[place];
	*m = *message;
	if (m->item.lsn <= p->lapse.purged_lsn[i])
		m->terms.lapse_ns = 1;
	if (m->terms.due_ns == 0 && m->history.deliveries > 0)
		m->terms.due_ns = PETAL_ASIDE_AGAIN_NS;
	primary_hold(p, &aside->holds, place, m->item.pos,
		     primary_cost(&m->item));
	shelves_join_key(p, i, place);
	return true;
}

/* Gates whose message was purged with its row, or lost. */

static void open_gate(struct petal_primary *p, unsigned i, uint32_t at)
{
	struct shelves_gates *g = &p->shelves->queues[i].gates;
	uint32_t first = first_aside(&p->aside[i], g->keys.links[at].key);

	shelves_drop_gate(p->shelves, i, &g->at[at]);
	if (first != 0 && p->aside[i].messages[first - 1].is_gated) {
		p->aside[i].messages[first - 1].is_gated = false;
		primary_let(p, i, first - 1);
	}
}

bool shelves_open_gates(struct petal_primary *p, unsigned i)
{
	struct petal_shelves *s = p->shelves;
	struct shelves_gates *g = &s->queues[i].gates;
	uint64_t due_ns = UINT64_MAX, low = UINT64_MAX;
	uint32_t count = g->count;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (!petal_note_is_live(note) ||
		    !shelves_is_of(note, i, PETAL_SHELF_LATER, 0))
			continue;
		due_ns = MIN(due_ns, note->due_ns);
		low = MIN(low, note->low);
	}
	for (uint32_t at = 0; at < g->end; at++) {
		if (g->at[at].is_stored &&
		    (g->at[at].due_ns < due_ns || g->at[at].name < low))
			open_gate(p, i, at);
	}
	s->queues[i].has_moved_later = false;
	return g->count < count;
}

bool shelves_sweep_gates(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->shelves->queues[i];

	/* A failover could still undo the purge. */
	if (q->gates.count == 0 || !q->has_moved_later ||
	    primary_visible_pos(p) < p->shelves->purge_pos)
		return false;
	if (now_ns < q->gates_ns) {
		shelves_wake(p, q->gates_ns);
		return false;
	}
	q->gates_ns = now_ns + SWEEP_NS;
	return shelves_open_gates(p, i);
}
