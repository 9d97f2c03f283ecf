/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells from memory alone how far back the waiting messages of one key may reach. The keys of a
 * ready shelf, and of records that a queue has yet to be given, are unknown, so they count for all.
 */
#include "fabric/protocol/backlog/private.h"

/* These two return the lowest name that a message of the key may have there, or UINT64_MAX. */

static uint64_t first_in_memory(const struct petal_primary *p, unsigned i,
				uint64_t key)
{
	const struct petal_queue *table = &p->log->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];
	const uint64_t pos = (p->queues.late >> i & 1) != 0
				     ? p->queues.places[i].pos
				     : p->dispatched_pos;
	const struct petal_record_durable *next =
		(void *)petal_log_at(p->log, pos);
	uint64_t name = pos == p->accepted.pos
				? UINT64_MAX
				: petal_pack_message(next->lsn, 0);
	struct petal_queue_found found;
	uint64_t newest;
	uint32_t at;

	if (p->queues.copies_from[i] < p->queues.copies_to[i])
		return 0;
	if (petal_aside_has(aside, key)) {
		at = petal_keys_oldest(&aside->keys, key) - 1;
		name = MIN(name, shelves_name(&aside->messages[at].item));
	}
	if (!petal_queue_newest(table, key, &newest))
		return name;
	at = petal_keys_oldest(&table->keys, key) - 1;
	/* Settled messages stay in the list for a moment. The bound is for a damaged table. */
	for (uint32_t n = 0; n < table->slot_count; n++) {
		if (petal_queue_look(table, at, &found) != -ENOENT)
			return MIN(name, shelves_name(&found.item));
		if (!petal_keys_next(&table->keys, at, &at))
			break;
	}
	return name;
}

static uint64_t first_of_tail(const struct petal_aside *aside,
			      const struct shelf *tail)
{
	return tail->first == 0
		       ? UINT64_MAX
		       : shelves_name(&aside->messages[tail->first - 1].item);
}

static uint64_t first_on_shelves(struct petal_primary *p, unsigned i,
				 uint64_t key)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct petal_aside *aside = &p->queues.aside[i];
	const struct shelves_queue *q = &s->queues[i];
	const struct shelves_key *behind = shelves_key(q, key);
	const struct shelves_gate *gate =
		shelves_gate_before(q, key, UINT64_MAX);
	uint64_t name = gate != NULL ? gate->name : UINT64_MAX;

	if (shelves_lacks_gates(q, key, name)) {
		shelves_ask_gates(p, i, key);
		return 0;
	}
	if (q->is_withdrawing)
		return 0;
	name = MIN(name, first_of_tail(aside, &q->ready));
	if (q->load_pos != 0)
		name = MIN(name, q->load_low);
	if (behind != NULL)
		name = MIN(name, first_of_tail(aside, &behind->tail));
	if (behind != NULL && behind->note.low <= behind->note.high)
		name = MIN(name, behind->note.low);
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (note->queue == i + 1 && petal_note_is_live(note) &&
		    (note->kind == PETAL_SHELF_READY ||
		     petal_note_is_withdrawn(note)))
			name = MIN(name, note->low);
	}
	return name;
}

bool primary_has_backlog(struct petal_primary *p, unsigned i, uint64_t key,
			 uint64_t before_ns)
{
	const uint64_t in_memory = first_in_memory(p, i, key);
	const uint64_t on_shelves = first_on_shelves(p, i, key);
	const uint64_t name = MIN(in_memory, on_shelves);
	const uint64_t now_ns = p->queues.memos.now_ns;
	uint64_t accepted_ns;

	if (name == UINT64_MAX)
		return false;
	/* A record of an older epoch may have no date. */
	if (name < petal_pack_message(p->first_lsn, 0))
		return true;
	/* Twice as much as the date may be late: see times.h. */
	accepted_ns = MIN((uint64_t)primary_accepted_ns(p, name >> 8), now_ns);
	return accepted_ns <= before_ns + (now_ns - accepted_ns) / 32;
}
