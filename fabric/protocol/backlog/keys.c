/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocked keys share the behind shelves of their queue, so their number needs no rows. The log says
 * for each key which of its messages still wait there. A load skips the entries of other keys
 * (scan.c), and a merge drops those that were loaded (merge.c).
 *
 * More shelves make a scan shorter, and the packs smaller. Rejected: rewriting a shelf to get at
 * one key, because a load must not need disk space.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"
#include "shm/error.h"

/* Returns the index of the first key from @key on. */
static uint32_t find(const struct shelves_queue *q, uint64_t key)
{
	uint32_t from = 0, to = q->key_count;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;

		if (q->keys[middle].note.key < key)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

struct shelves_key *shelves_key(const struct shelves_queue *q, uint64_t key)
{
	uint32_t at = find(q, key);

	return at < q->key_count && q->keys[at].note.key == key ? &q->keys[at]
								: NULL;
}

/* Adds a key, or replaces one without a tail. The call moves other keys. NULL: no memory. */
static struct shelves_key *enter(struct petal_shelves *s,
				 const struct petal_note_key *note)
{
	struct shelves_queue *q = &s->queues[note->queue - 1];
	struct shelves_key *keys = q->keys;
	uint32_t at = find(q, note->key);

	if (at == q->key_count || keys[at].note.key != note->key) {
		keys = realloc(q->keys, (q->key_count + 1) * sizeof(*keys));
		if (keys == NULL)
			return NULL;
		memmove(keys + at + 1, keys + at,
			(q->key_count++ - at) * sizeof(*keys));
		q->keys = keys;
		s->key_count++;
	}
	keys[at] = (struct shelves_key){
		.note = *note,
		.tail = { .key = note->shelf,
			  .queue = note->queue - 1u,
			  .kind = PETAL_SHELF_BEHIND },
	};
	return &keys[at];
}

bool shelves_entry_waits(const struct petal_shelves *s,
			 const struct petal_note *note,
			 const struct petal_pack_entry *entry)
{
	const struct shelves_key *key;

	if (note->kind != PETAL_SHELF_BEHIND)
		return true;
	key = shelves_key(&s->queues[note->queue - 1], entry->key);
	return key != NULL && key->note.tag == entry->tag &&
	       key->note.shelf == note->key && entry->name >= key->note.low;
}

bool shelves_key_is_free(struct petal_primary *p, unsigned i, uint64_t key)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t ordinal;

	/* Its messages are held or dropped, in any order. */
	if (!petal_shard_has_key(&p->queues.shard, i + 1, key))
		return true;
	if (petal_aside_has(&p->queues.aside[i], key) ||
	    shelves_gate_before(q, key, UINT64_MAX) != NULL ||
	    petal_queue_newest(&p->log->queues[i], key, &ordinal))
		return false;
	if (!shelves_lacks_gates(q, key, UINT64_MAX))
		return true;
	shelves_ask_gates(p, i, key);
	return false;
}

void shelves_move_keys(struct petal_shelves *s, const struct petal_note *from,
		       uint64_t until, uint64_t row, uint64_t at)
{
	struct shelves_queue *q = &s->queues[from->queue - 1];

	for (uint32_t n = 0; n < q->key_count; n++) {
		struct shelves_key *key = &q->keys[n];

		if (key->row == from->row && key->at < until) {
			key->row = row;
			key->at = at;
		}
	}
}

/* Keys that join a shelf. */

struct candidate {
	uint64_t bytes;
	uint32_t first; /* the place of the key's first message aside */
};

static int compare(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	if (x->bytes != y->bytes)
		return x->bytes > y->bytes ? -1 : 1;
	return (x->first > y->first) - (x->first < y->first);
}

/* All behind shelves together need an eighth of the rows. */
static uint32_t shelf_count(const struct petal_primary *p)
{
	const struct petal_shelves *s = p->retention.shelves;
	unsigned rows = shelves_rows_max(s, p->log->geometry.data_bytes) / 8;

	return MIN(rows / s->queue_count, PETAL_NOTES_SHELVES_MAX);
}

/* Whether a message aside cannot join its key's shelf. @is_first: of its key aside */
static bool stays(const struct petal_primary *p, unsigned i, uint32_t place,
		  bool is_first)
{
	const struct petal_aside_message *m =
		&p->queues.aside[i].messages[place];

	return (is_first && !m->is_gated) ||
	       shelves_name(&m->item) <
		       shelves_last_gate(&p->retention.shelves->queues[i],
					 m->terms.key);
}

/* A key joins a shelf only behind its last gate. Followers of a long delay need no shelf. */
static void ask_for_last_gate(struct petal_primary *p, unsigned i,
			      uint32_t first)
{
	const struct petal_aside_message *m =
		&p->queues.aside[i].messages[first];
	uint64_t ordinal;
	uint32_t next;

	if (petal_keys_next(&p->queues.aside[i].keys, first, &next) &&
	    shelves_last_gate(&p->retention.shelves->queues[i], m->terms.key) ==
		    UINT64_MAX &&
	    (!shelves_is_far_off(p, &m->terms) ||
	     petal_queue_newest(&p->log->queues[i], m->terms.key, &ordinal)))
		shelves_ask_gates(p, i, m->terms.key);
}

/* Lists the keys without a shelf that have messages for one. */
static uint32_t list_keys(struct petal_primary *p, unsigned i, bool *follows,
			  struct candidate *list)
{
	const struct petal_aside *aside = &p->queues.aside[i];
	uint32_t count = 0, next;

	for (uint32_t at = 0; at < aside->end; at++) {
		if (petal_keys_next(&aside->keys, at, &next))
			follows[next] = true;
	}
	for (uint32_t at = 0; at < aside->end; at++) {
		uint64_t bytes = 0;
		bool is_leased = false;

		if (!follows[at])
			ask_for_last_gate(p, i, at);
		next = at;
		for (bool has = !follows[at] && aside->keys.links[at].key != 0;
		     has; has = petal_keys_next(&aside->keys, next, &next)) {
			if (stays(p, i, next, next == at))
				continue;
			bytes += petal_holds_at(&aside->holds, next)->bytes;
			is_leased |= aside->messages[next].history.holder != 0;
		}
		if (bytes > 0 && !is_leased &&
		    shelves_key(&p->retention.shelves->queues[i],
				aside->keys.links[at].key) == NULL)
			list[count++] = (struct candidate){ bytes, at };
	}
	return count;
}

/* Returns the largest keys for free(), as many as one shelf should get. */
static struct candidate *choose(struct petal_primary *p, unsigned i,
				uint32_t *ret_count, uint64_t *ret_bytes)
{
	const struct petal_shelves *s = p->retention.shelves;
	bool *follows = calloc(p->queues.aside[i].end + 1, sizeof(*follows));
	struct candidate *list =
		calloc(p->queues.aside[i].end + 1, sizeof(*list));
	uint32_t count = follows == NULL || list == NULL
				 ? 0
				 : list_keys(p, i, follows, list);
	uint32_t most = (count + s->queues[i].key_count) / shelf_count(p),
		 n = 0;

	free(follows);
	if (count > 0)
		qsort(list, count, sizeof(*list), compare);
	*ret_bytes = 0;
	for (; n < MIN(count, MAX(most, 1)) &&
	       *ret_bytes < shelves_pack_bytes(p) &&
	       list[n].bytes >= list[0].bytes / 8 && n < shelves_keys_room(p);
	     n++)
		*ret_bytes += list[n].bytes;
	*ret_count = n;
	return list;
}

uint64_t shelves_measure_keys(struct petal_primary *p, unsigned i)
{
	uint64_t bytes;
	uint32_t count;

	free(choose(p, i, &count, &bytes));
	return bytes;
}

static uint32_t emptiest_shelf(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint32_t counts[PETAL_NOTES_SHELVES_MAX] = { 0 }, best = 0;

	for (uint32_t n = 0; n < q->key_count; n++)
		counts[q->keys[n].note.shelf]++;
	for (uint32_t n = 1; n < shelf_count(p); n++)
		best = counts[n] < counts[best] ? n : best;
	return best;
}

/* Each message leaves the front of the key's list, and those that stay join its end again. */
static void park_followers(struct petal_primary *p, struct shelves_key *key,
			   uint32_t first)
{
	const struct petal_keys *keys = &p->queues.aside[key->tail.queue].keys;
	uint32_t last = petal_keys_find(keys, key->note.key) - 1, at;

	do {
		uint32_t next;

		at = petal_keys_oldest(keys, key->note.key) - 1;
		petal_keys_remove(keys, at, &next);
		if (stays(p, key->tail.queue, at, at == first))
			petal_keys_add(keys, at, key->note.key);
		else
			shelves_append(p, &key->tail, at);
	} while (at != last);
}

uint32_t shelves_park_keys(struct petal_primary *p, unsigned i)
{
	const struct petal_keys *keys = &p->queues.aside[i].keys;
	struct petal_note_key note = { .low = 1,
				       .tag = (uint32_t)p->accepted.lsn,
				       .queue = (uint16_t)(i + 1),
				       .shelf =
					       (uint16_t)emptiest_shelf(p, i) };
	uint64_t bytes;
	uint32_t count;
	struct candidate *list = choose(p, i, &count, &bytes);

	for (uint32_t n = 0; n < count; n++) {
		struct shelves_key *key;

		note.key = keys->links[list[n].first].key;
		key = enter(p->retention.shelves, &note);
		if (key == NULL)
			break;
		park_followers(p, key, list[n].first);
	}
	free(list);
	return note.shelf;
}

/* Keys that leave. */

bool shelves_is_orphan(const struct petal_shelves *s,
		       const struct petal_note *note)
{
	const struct shelves_queue *q = &s->queues[note->queue - 1];

	if (note->kind != PETAL_SHELF_BEHIND || !petal_note_is_live(note))
		return false;
	for (uint32_t n = 0; n < q->key_count; n++) {
		if (q->keys[n].note.shelf == note->key &&
		    petal_note_key_is_live(&q->keys[n].note))
			return false;
	}
	return true;
}

/* A purge or a loss ends rows, and leaves their keys. */
static void end_keys_without_rows(struct petal_shelves *s, unsigned i)
{
	struct shelves_queue *q = &s->queues[i];
	uint32_t with_rows = 0;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (petal_note_is_live(note) &&
		    shelves_is_of(note, i, PETAL_SHELF_BEHIND, note->key))
			with_rows |= UINT32_C(1) << note->key;
	}
	for (uint32_t n = 0; n < q->key_count; n++) {
		struct petal_note_key *key = &q->keys[n].note;

		if ((with_rows >> key->shelf & 1) == 0)
			key->low = key->high + 1;
	}
}

void shelves_forget_keys(struct petal_shelves *s, unsigned i)
{
	struct shelves_queue *q = &s->queues[i];
	uint32_t left = 0;

	end_keys_without_rows(s, i);
	for (uint32_t n = 0; n < q->key_count; n++) {
		if (petal_note_key_is_live(&q->keys[n].note) ||
		    q->keys[n].tail.first != 0)
			q->keys[left++] = q->keys[n];
	}
	s->key_count -= q->key_count - left;
	q->key_count = left;
}

bool shelves_end_keys(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	bool has_given = false;

	end_keys_without_rows(p->retention.shelves, i);
	for (uint32_t n = 0; n < q->key_count; n++) {
		struct shelves_key *key = &q->keys[n];

		if (petal_note_key_is_live(&key->note) || key->tail.packed > 0)
			continue;
		/* No message waits for this key any more. */
		key->note.high = UINT64_MAX - 1;
		key->note.low = UINT64_MAX;
		has_given |= key->tail.first != 0;
		while (key->tail.first != 0)
			shelves_give_first(p, &key->tail, now_ns);
	}
	shelves_forget_keys(p->retention.shelves, i);
	q->has_ended_key = !shelves_drop_orphans(p);
	return has_given;
}

int shelves_recall_keys(struct petal_shelves *s,
			const struct petal_notes *notes)
{
	if ((notes->about.flags & PETAL_NOTES_ALL) != 0) {
		for (unsigned i = 0; i < s->queue_count; i++)
			s->queues[i].key_count = 0;
		s->key_count = 0;
	}
	for (uint32_t n = 0; n < notes->about.key_count; n++) {
		const struct petal_note_key *key = &notes->keys[n];

		if (key->queue - 1u >= s->queue_count ||
		    key->shelf >= PETAL_NOTES_SHELVES_MAX)
			return -PETAL_ECORRUPT;
		if (enter(s, key) == NULL)
			return -ENOMEM;
	}
	return 0;
}
