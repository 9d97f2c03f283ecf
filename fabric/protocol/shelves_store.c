/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A ring has one unfinished pack at a time, made of its largest group of waiting messages. These
 * stay in their tail until the record SHELVE is claimed, so giving up a pack loses nothing.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/shelves_private.h"

/* Takers that finish a full ring within this time only slow their producers down. */
#define SPILL_NS PETAL_MS(100)
#define REST_NS PETAL_MS(50)
#define RETRY_NS PETAL_MS(100)
#define OFFER_NS PETAL_MS(250)
/* Takers wait so long for messages of an unfinished pack, and a pack so long for a third disk. */
#define ABORT_NS PETAL_MS(250)
#define PATIENCE_NS PETAL_S(5)
/* The bytes of a record LOAD with one message, besides that message's cost. */
#define LOAD_BYTES 320u

struct group {
	unsigned queue;
	uint32_t kind;
	uint64_t bytes;
	uint64_t key;   /* 0 for a key without a shelf */
	uint32_t first; /* the place of that key's first message aside */
};

static uint64_t pack_bytes(const struct petal_primary *p)
{
	return MIN(p->log->geometry.data_bytes / 8, PETAL_PACK_FULL_BYTES);
}

/* The members. */

static bool copy_counts(const struct petal_primary *p, unsigned m)
{
	return shelves_disk_works(p, m) && !p->members[m].disk_unnamed &&
	       (m == p->self || primary_counts(&p->members[m]));
}

static unsigned copies_needed(const struct petal_primary *p)
{
	return p->least == PETAL_LEVEL_MEM3 || p->least == PETAL_LEVEL_DISK3
		       ? 3
		       : 2;
}

bool shelves_has_disks(const struct petal_primary *p)
{
	unsigned count = 0;

	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++)
		count += copy_counts(p, m);
	return count >= copies_needed(p);
}

static struct petal_pack_name name_of(const struct shelves_unfinished *u)
{
	return (struct petal_pack_name){ u->note.row, u->note.first, 0 };
}

struct petal_pack *petal_shelves_pack(const struct petal_primary *p,
				      struct petal_pack_name name)
{
	const struct shelves_unfinished *u = &p->shelves->unfinished;

	return petal_pack_is(name_of(u), name) ? u->pack : NULL;
}

void petal_shelves_stored(struct petal_primary *p, unsigned m,
			  struct petal_pack_name name, int err)
{
	struct petal_shelves_member *member = &p->members[m].packs;

	member->is_slow &= err != 0;
	if (petal_shelves_pack(p, name) == NULL || member->stored > 0)
		return;
	member->stored = err == 0 ? 1 : err;
	p->shelves->next_ns = 0;
}

static bool may_use_reserve(const struct petal_shelves *s)
{
	return s->is_full &&
	       s->bytes + s->unfinished.note.bytes <= s->full_bytes;
}

static void offer(struct petal_primary *p, uint64_t now_ns)
{
	struct shelves_unfinished *u = &p->shelves->unfinished;

	if (now_ns >= u->offer_ns) {
		u->offer_ns = now_ns + OFFER_NS;
		u->uses_reserve |= may_use_reserve(p->shelves);
		for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
			if (shelves_disk_works(p, m) &&
			    p->members[m].packs.stored <= 0)
				p->port.shelves.offer(p->port.self, m,
						      name_of(u),
						      u->uses_reserve);
		}
	}
	shelves_wake(p, u->offer_ns);
}

static bool is_stored(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->shelves;
	bool is_full = false, waits = false;
	unsigned copies = 0;

	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		struct petal_shelves_member *member = &p->members[m].packs;

		if (!shelves_disk_works(p, m))
			continue;
		member->is_slow |= member->stored == 0 &&
				   now_ns >=
					   s->unfinished.begun_ns + PATIENCE_NS;
		copies += member->stored > 0 && copy_counts(p, m);
		is_full |= member->stored == -ENOSPC;
		waits |= member->stored == 0 && !member->is_slow;
	}
	if (is_full && !s->is_full)
		s->full_bytes = s->bytes;
	s->is_full |= is_full;
	return copies >= copies_needed(p) && !is_full && !waits;
}

/* The end of the unfinished pack. */

static struct shelf *shelf_of(const struct petal_primary *p,
			      const struct petal_note *note)
{
	return shelves_shelf(p, note->queue - 1, note->kind, note->key);
}

/* Undoes the choice of messages for a pack. Those of the ready shelf just stay in its tail. */
static void put_back(struct petal_primary *p, struct shelf *shelf)
{
	p->shelves->queues[shelf->queue].has_ended_key |= shelf->kind ==
							  PETAL_SHELF_BEHIND;
	while (shelf->kind == PETAL_SHELF_LATER && shelf->first != 0)
		petal_aside_let(&p->aside[shelf->queue], shelves_pop(p, shelf));
}

static void end_pack(struct petal_primary *p)
{
	struct petal_shelves *s = p->shelves;

	put_back(p, shelf_of(p, &s->unfinished.note));
	petal_pack_close(s->unfinished.pack);
	s->unfinished = (struct shelves_unfinished){ 0 };
	s->serial++;
}

void shelves_abort(struct petal_primary *p)
{
	struct petal_shelves *s = p->shelves;
	struct shelves_row *row = shelves_row(s, s->unfinished.note.row);

	if (row != NULL)
		row->is_open = false;
	s->is_moved |= row != NULL;
	s->queues[s->unfinished.note.queue - 1]
		.rest_ns[s->unfinished.note.kind] = p->memos.now_ns + ABORT_NS;
	end_pack(p);
}

/* Returns the note of a row with one more pack. */
static struct petal_note extend(const struct shelves_row *row,
				const struct petal_note *pack)
{
	struct petal_note note = *pack;

	if (row == NULL)
		return note;
	if (petal_note_is_live(&row->note)) {
		note = row->note;
		note.low = MIN(note.low, pack->low);
		note.high = MAX(note.high, pack->high);
		note.longest = MAX(note.longest, pack->longest);
		note.last_due_ns = MAX(note.last_due_ns, pack->last_due_ns);
		note.end = pack->end;
	} else {
		note.taken_count = row->note.count;
		note.taken_bytes = row->note.bytes;
	}
	note.count = row->note.count + pack->count;
	note.bytes = row->note.bytes + pack->bytes;
	return note;
}

static void note_holders(struct petal_primary *p)
{
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		struct petal_shelves_member *member = &p->members[m].packs;

		if (member->stored > 0) {
			member->has_packs |= p->shelves->live_count == 0;
			continue;
		}
		member->has_packs = false;
		member->needs = p->shelves->serial + 1;
	}
}

static bool finish(struct petal_primary *p)
{
	struct petal_shelves *s = p->shelves;
	const struct petal_note *pack = &s->unfinished.note;
	const struct petal_note note = extend(shelves_row(s, pack->row), pack);
	const struct petal_notes_about about = { PETAL_NOTES_MAGIC, 0, 1,
						 (uint32_t)pack->count };
	struct shelf *shelf = shelf_of(p, pack);
	struct petal_mpsc_claim claim;
	uint32_t length;
	uint8_t *to = shelves_reserve_row(s)
			      ? shelves_claim(p, &about, &claim, &length)
			      : NULL;

	if (to == NULL)
		return false;
	to = mempcpy(to, &note, sizeof(note));
	for (uint64_t n = 0; n < pack->count; n++) {
		uint32_t place = shelves_pop(p, shelf);
		uint64_t name = shelves_name(
			&p->aside[shelf->queue].messages[place].item);

		to = mempcpy(to, &name, sizeof(name));
		shelves_drop(p, shelf->queue, place);
		shelves_answer(p, shelf->queue, name, true);
	}
	note_holders(p);
	shelves_set(p, &note)->is_open = true;
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length, true);
	shelf->high = MAX(shelf->high, pack->high);
	s->is_full = s->is_full && s->unfinished.uses_reserve;
	s->queues[shelf->queue].look_ns = 0;
	end_pack(p);
	return true;
}

/* Whether takers could have the pack's first message by now. */
static bool is_wanted(const struct petal_primary *p, uint64_t now_ns)
{
	const struct petal_note *note = &p->shelves->unfinished.note;
	unsigned i = note->queue - 1;
	const struct shelves_queue *q = &p->shelves->queues[i];

	if (note->kind == PETAL_SHELF_LATER)
		return q->side_credit > 0 &&
		       shelves_local_ns(p, note->due_ns) <= now_ns;
	if (shelves_front(p->shelves, i, note->kind, note->key) != NULL)
		return false;
	return note->kind == PETAL_SHELF_READY
		       ? q->credit > 0
		       : shelves_key_is_free(p, i, note->key);
}

static bool go_on(struct petal_primary *p, uint64_t now_ns)
{
	if (is_stored(p, now_ns) && finish(p))
		return true;
	if (now_ns >= p->shelves->unfinished.begun_ns + ABORT_NS &&
	    is_wanted(p, now_ns)) {
		shelves_abort(p);
		return true;
	}
	offer(p, now_ns);
	return false;
}

/* Building a pack. */

static uint32_t flags_of(const struct petal_aside_message *message)
{
	return (message->history.deliveries > 0 ? PETAL_PACK_TRIED : 0) |
	       (message->item.is_traced ? PETAL_PACK_TRACED : 0) |
	       (message->had_slot ? PETAL_PACK_HAD_SLOT : 0);
}

/* Whether a message may be in a pack with this stamp. */
static bool fits(const struct petal_primary *p, unsigned i,
		 const struct petal_aside_message *message, uint64_t stamp)
{
	return message->history.holder == 0 &&
	       message->item.lsn > p->lapse.purged_lsn[i] &&
	       primary_cost(&message->item) + LOAD_BYTES <=
		       p->log->ring.length_max &&
	       petal_primary_stamp(p, message->item.lsn) == stamp;
}

static uint64_t due_of(const struct petal_primary *p,
		       const struct petal_aside_message *message)
{
	return shelves_ring_ns(p, shelves_moment(message->terms.due_ns,
						 message->terms.lapse_ns));
}

/* Describes a pack of the first messages of a tail, which may be none. */
static struct petal_note measure(const struct petal_primary *p,
				 const struct shelf *shelf)
{
	const struct petal_aside *aside = &p->aside[shelf->queue];
	const struct petal_aside_message *first =
		&aside->messages[shelf->first - 1];
	struct petal_note note = {
		.key = shelf->key,
		.stamp = petal_primary_stamp(p, first->item.lsn),
		.low = UINT64_MAX,
		.bytes = sizeof(struct petal_pack_head),
		.queue = shelf->queue + 1,
		.kind = shelf->kind,
	};

	for (uint32_t at = shelf->first; at != 0;
	     at = petal_holds_at(&aside->holds, at - 1)->behind) {
		const struct petal_aside_message *m = &aside->messages[at - 1];
		uint64_t bytes =
			petal_pack_entry_bytes(flags_of(m), m->item.length);

		if (!fits(p, shelf->queue, m, note.stamp) ||
		    (note.count > 0 && note.bytes + bytes > pack_bytes(p)))
			break;
		note.count++;
		note.bytes += bytes;
		note.low = MIN(note.low, shelves_name(&m->item));
		note.high = MAX(note.high, shelves_name(&m->item));
		note.longest = MAX(note.longest, primary_cost(&m->item));
		if (shelf->kind == PETAL_SHELF_LATER) {
			note.due_ns = due_of(p, first);
			note.last_due_ns = due_of(p, m);
		} else {
			note.due_ns = shelves_ring_ns(
				p, MAX(first->terms.due_ns, p->memos.now_ns));
			note.last_due_ns =
				MAX(note.last_due_ns,
				    shelves_ring_ns(p, m->terms.due_ns));
		}
	}
	return note;
}

/* Finds the row that a pack may extend; NULL: it needs a new one. */
static const struct shelves_row *row_for(const struct petal_shelves *s,
					 const struct petal_note *pack)
{
	const struct shelves_row *best = NULL;

	for (unsigned n = s->row_count; n-- > 0;) {
		const struct shelves_row *row = &s->rows[n];
		bool is_open = row->is_open && row->note.stamp == pack->stamp &&
			       row->note.end < PETAL_PACK_NUMBER_MAX;

		if (!shelves_is_of(&row->note, pack->queue - 1, pack->kind,
				   pack->key))
			continue;
		if (pack->kind != PETAL_SHELF_LATER)
			return is_open ? row : NULL;
		if (is_open && row->note.last_due_ns <= pack->due_ns &&
		    (best == NULL ||
		     row->note.last_due_ns > best->note.last_due_ns))
			best = row;
	}
	return best;
}

/* The last eighth of the rows is for ready shelves, which need one for each epoch. */
static bool has_free_row(const struct petal_primary *p, uint32_t kind)
{
	unsigned most = shelves_rows_max(p->log->geometry.data_bytes);

	return p->shelves->row_count <
	       (kind == PETAL_SHELF_READY ? most : most - most / 8);
}

static uint8_t *write_entry(const struct petal_primary *p,
			    const struct petal_aside_message *m, uint8_t *to)
{
	const uint8_t *bytes =
		petal_log_at(p->log, m->item.pos + m->item.offset);
	const struct petal_pack_entry entry = {
		.length = m->item.length,
		.name = shelves_name(&m->item),
		.accepted_ns =
			(uint64_t)MAX(primary_accepted_ns(p, m->item.lsn) +
					      p->memos.clock.offset_ns,
				      0),
		.key = m->terms.key,
		.due_ns = shelves_ring_ns(p, m->terms.due_ns),
		.lapse_ns = shelves_ring_ns(p, m->terms.lapse_ns),
		.flags = flags_of(m),
	};
	uint8_t *end = to + petal_pack_entry_bytes(entry.flags, entry.length);

	to = mempcpy(to, &entry, sizeof(entry));
	if ((entry.flags & PETAL_PACK_TRIED) != 0)
		to = mempcpy(to, &m->history, sizeof(m->history));
	if ((entry.flags & PETAL_PACK_TRACED) != 0)
		to = mempcpy(to, petal_txn_trace(bytes),
			     sizeof(struct petal_trace));
	to = mempcpy(to, bytes, entry.length);
	memset(to, 0, (size_t)(end - to));
	return end;
}

/* Returns false if a record is damaged in this memory. */
static bool write_pack(struct petal_primary *p, const struct shelf *shelf,
		       const struct shelves_row *row, struct petal_note *note,
		       struct petal_pack *pack)
{
	const struct petal_aside *aside = &p->aside[shelf->queue];
	struct petal_pack_head *head = (void *)pack->bytes;
	uint8_t *to = (uint8_t *)(head + 1);
	uint64_t whole_pos = UINT64_MAX;
	uint32_t at = shelf->first;

	for (uint64_t n = 0; n < note->count; n++) {
		const struct petal_hold *hold =
			petal_holds_at(&aside->holds, at - 1);

		if (!primary_is_whole(p, &aside->messages[at - 1].item,
				      hold->pos, &whole_pos))
			return false;
		to = write_entry(p, &aside->messages[at - 1], to);
		at = hold->behind;
	}
	note->accepted_ns =
		((struct petal_pack_entry *)(head + 1))->accepted_ns;
	*head = (struct petal_pack_head){
		.name = { note->row, note->first, 0 },
		.count = (uint32_t)note->count,
		.low = note->low,
		.high = note->high,
		.count_before = row == NULL ? 0 : row->note.count,
		.bytes_before = row == NULL ? 0 : row->note.bytes,
		.accepted_ns = note->accepted_ns,
	};
	petal_pack_seal(pack);
	return true;
}

static bool begin(struct petal_primary *p, const struct shelf *shelf,
		  uint64_t now_ns)
{
	struct petal_shelves *s = p->shelves;
	struct petal_note note = measure(p, shelf);
	const struct shelves_row *row = row_for(s, &note);
	struct petal_pack *pack;

	if (note.count == 0 || (row == NULL && !has_free_row(p, note.kind)))
		return false;
	note.row = row == NULL ? s->next_row : row->note.row;
	note.first = row == NULL ? 0 : row->note.end;
	note.end = note.first + 1;
	pack = petal_pack_open(0, (uint32_t)note.bytes);
	if (pack == NULL)
		return false;
	if (!write_pack(p, shelf, row, &note, pack)) {
		p->damaged = true;
		petal_pack_close(pack);
		return false;
	}
	s->next_row += row == NULL;
	s->unfinished = (struct shelves_unfinished){ .pack = pack,
						     .note = note,
						     .begun_ns = now_ns };
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++)
		p->members[m].packs.stored = 0;
	offer(p, now_ns);
	return true;
}

/* Delayed messages. */

struct later {
	uint64_t due_ns, name;
	uint32_t place;
};

static int compare_later(const void *a, const void *b)
{
	const struct later *x = a, *y = b;

	if (x->due_ns != y->due_ns)
		return x->due_ns < y->due_ns ? -1 : 1;
	return (x->name > y->name) - (x->name < y->name);
}

/* Retries come before other messages, so a ring that is full of them would serve only these. */
static uint64_t near_ns(const struct petal_primary *p,
			const struct petal_aside_message *m)
{
	return m->history.deliveries > 0 && p->shelves->is_crowded
		       ? RETRY_NS
		       : SHELVES_NEAR_NS;
}

/* Lists the messages that takers will not get soon, and that share the stamp of the first one. */
static uint32_t list_later(const struct petal_primary *p, unsigned i,
			   uint64_t now_ns, struct later *list,
			   uint64_t *ret_bytes)
{
	const struct petal_aside *aside = &p->aside[i];
	uint64_t stamp = 0;
	uint32_t count = 0;

	*ret_bytes = 0;
	for (uint32_t n = 0; n < aside->later.count; n++) {
		uint32_t place = aside->later.places[n];
		const struct petal_aside_message *m = &aside->messages[place];
		uint64_t due_ns =
			shelves_moment(m->terms.due_ns, m->terms.lapse_ns);

		if (m->terms.key != 0 ||
		    (due_ns <= now_ns + near_ns(p, m) &&
		     p->shelves->queues[i].side_credit > 0))
			continue;
		if (count == 0)
			stamp = petal_primary_stamp(p, m->item.lsn);
		if (!fits(p, i, m, stamp))
			continue;
		list[count++] =
			(struct later){ due_ns, shelves_name(&m->item), place };
		*ret_bytes += primary_cost(&m->item);
	}
	return count;
}

static struct shelf *park_later(struct petal_primary *p, unsigned i,
				uint64_t least, uint64_t now_ns)
{
	struct shelf *shelf = &p->shelves->queues[i].later;
	struct petal_aside *aside = &p->aside[i];
	struct later *list = calloc(aside->later.count, sizeof(*list));
	uint64_t bytes = 0;
	uint32_t count = list == NULL ? 0
				      : list_later(p, i, now_ns, list, &bytes);

	/* A few messages of an older epoch must not keep the others in the ring. */
	if (count > 0 && (bytes >= least || list[0].name >> 8 < p->first_lsn)) {
		qsort(list, count, sizeof(*list), compare_later);
		for (uint32_t n = 0; n < count && shelf->bytes < pack_bytes(p);
		     n++) {
			aside->messages[list[n].place].leaves = true;
			shelves_append(p, shelf, list[n].place);
		}
		petal_aside_sift(aside);
	}
	free(list);
	return shelf;
}

/* The followers of a key. */

/* Finds the key without a shelf that has the most bytes behind its first message aside. */
static uint64_t largest_key(const struct petal_primary *p, unsigned i,
			    uint32_t *ret_first)
{
	const struct petal_aside *aside = &p->aside[i];
	bool *follows = calloc(aside->capacity, sizeof(*follows));
	uint64_t most = 0;
	uint32_t next;

	for (uint32_t at = 0; follows != NULL && at < aside->end; at++) {
		if (petal_keys_next(&aside->keys, at, &next))
			follows[next] = true;
	}
	for (uint32_t at = 0; follows != NULL && at < aside->end; at++) {
		uint64_t bytes = 0;
		bool is_leased = false;

		for (next = at; !follows[at] &&
				petal_keys_next(&aside->keys, next, &next);) {
			bytes += petal_holds_at(&aside->holds, next)->bytes;
			is_leased |= aside->messages[next].history.holder != 0;
		}
		if (bytes > most && !is_leased &&
		    shelves_shelf(p, i, PETAL_SHELF_BEHIND,
				  aside->keys.links[at].key) == NULL) {
			most = bytes;
			*ret_first = at;
		}
	}
	free(follows);
	return most;
}

static struct shelf *park_key(struct petal_primary *p, unsigned i,
			      uint32_t first)
{
	const struct petal_keys *keys = &p->aside[i].keys;
	uint64_t key = keys->links[first].key;
	struct shelf *shelf = shelves_add_key(p, i, key);

	if (shelf == NULL)
		return NULL;
	for (uint32_t at = first; petal_keys_remove(keys, at, &at);)
		shelves_append(p, shelf, at);
	petal_keys_add(keys, first, key);
	return shelf;
}

/* The choice. */

/* The oldest message of the ready shelf's tail, or of those that wait in the log. */
static uint64_t oldest_lsn(const struct petal_primary *p, unsigned i)
{
	const struct shelf *shelf = &p->shelves->queues[i].ready;
	const struct petal_record_durable *record =
		(void *)petal_log_at(p->log, primary_given_pos(p, i));

	return shelf->first != 0
		       ? p->aside[i].messages[shelf->first - 1].item.lsn
		       : record->lsn;
}

static uint64_t ready_bytes(struct petal_primary *p, unsigned i,
			    uint64_t now_ns)
{
	const struct shelves_queue *q = &p->shelves->queues[i];
	uint64_t bytes = q->ready.bytes + p->waiting_bytes[i];
	int64_t spill_ns;

	if (bytes == 0 || q->rows[PETAL_SHELF_READY] > 0)
		return bytes;
	spill_ns = primary_accepted_ns(p, oldest_lsn(p, i)) + (int64_t)SPILL_NS;
	if (spill_ns <= (int64_t)now_ns)
		return bytes;
	shelves_wake(p, (uint64_t)spill_ns);
	return 0;
}

static void consider(struct petal_primary *p, struct group *best,
		     struct group group)
{
	uint64_t rest_ns = p->shelves->queues[group.queue].rest_ns[group.kind];

	if (group.bytes <= best->bytes)
		return;
	if (p->memos.now_ns < rest_ns)
		shelves_wake(p, rest_ns);
	else
		*best = group;
}

static struct group choose(struct petal_primary *p, bool is_pressed,
			   uint64_t least, uint64_t now_ns)
{
	const struct petal_shelves *s = p->shelves;
	struct group best = { .bytes = least - 1 };

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const struct petal_aside *aside = &p->aside[i];

		consider(p, &best,
			 (struct group){ i, PETAL_SHELF_READY,
					 ready_bytes(p, i, now_ns), 0, 0 });
		consider(p, &best,
			 (struct group){ i, PETAL_SHELF_LATER,
					 aside->later.bytes, 0, 0 });
	}
	for (unsigned n = 0; n < s->key_count; n++) {
		consider(p, &best,
			 (struct group){ s->keys[n].queue, PETAL_SHELF_BEHIND,
					 s->keys[n].bytes, s->keys[n].key, 0 });
	}
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const struct petal_aside *aside = &p->aside[i];
		struct shelves_queue *q = &p->shelves->queues[i];
		uint32_t first = 0;
		uint64_t bytes;

		if ((!is_pressed && !q->is_starved) ||
		    !has_free_row(p, PETAL_SHELF_BEHIND) ||
		    aside->holds.bytes - q->parked_bytes - aside->ready.bytes -
				    aside->later.bytes <=
			    best.bytes)
			continue;
		if (now_ns < q->keys_ns) {
			shelves_wake(p, q->keys_ns);
			continue;
		}
		bytes = largest_key(p, i, &first);
		/* The search visits all messages aside. */
		if (bytes <= best.bytes)
			q->keys_ns = now_ns + REST_NS;
		consider(p, &best,
			 (struct group){ i, PETAL_SHELF_BEHIND, bytes, 0,
					 first });
	}
	return best;
}

/* Whether loads have left a tail behind, which would be carried again and again. */
static bool is_left_behind(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->shelves->queues[i];
	uint64_t whole = p->log->geometry.data_bytes;

	return q->ready.bytes >= whole / 256 && q->bytes >= whole / 4 &&
	       p->accepted.pos - petal_holds_at(&p->aside[i].holds,
						q->ready.first - 1)
					 ->pos >
		       whole / 8;
}

static void begin_group(struct petal_primary *p, const struct group *group,
			uint64_t least, uint64_t now_ns)
{
	unsigned i = group->queue;
	struct shelf *shelf = shelves_shelf(p, i, group->kind, group->key);

	if (group->kind == PETAL_SHELF_LATER)
		shelf = park_later(p, i, least, now_ns);
	else if (shelf == NULL)
		shelf = park_key(p, i, group->first);
	if (shelf != NULL && shelf->first != 0 && begin(p, shelf, now_ns))
		return;
	if (shelf != NULL)
		put_back(p, shelf);
	p->shelves->queues[i].rest_ns[group->kind] = now_ns + REST_NS;
}

/* A small ring would write many small packs. */
static bool grows(const struct petal_primary *p)
{
	return p->size.is_small &&
	       petal_load(&petal_size_marks(p->log)->cannot_grow,
			  PETAL_RELAXED) == PETAL_SIZE_FREE;
}

int shelves_store(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->shelves;
	uint64_t whole = p->log->geometry.data_bytes;
	uint64_t backlog = primary_waiting_bytes(p) + primary_states_bytes(p),
		 least;
	bool is_pressed = backlog >= whole / 4 ||
			  (p->carry.is_wanted && backlog >= whole / 16);
	struct group group;

	if (s->unfinished.pack != NULL)
		return go_on(p, now_ns);
	s->is_crowded = is_pressed;
	s->is_full &= backlog >= whole / 8 || s->bytes > s->full_bytes / 2;
	for (unsigned i = 0; s->live_count > 0 && !is_pressed &&
			     i < p->log->geometry.queue_count;
	     i++)
		is_pressed = is_left_behind(p, i) || (s->queues[i].lacks_room &&
						      s->queues[i].bytes > 0);
	if (!s->is_on || (!is_pressed && backlog < whole / 8) || grows(p) ||
	    !shelves_has_disks(p))
		return 0;
	/* Retries leave their slots, and so become a part of the later group. */
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (p->holds[i].bytes > 2 * s->share &&
		    now_ns >= s->queues[i].lift_ns) {
			s->queues[i].lift_ns = now_ns + REST_NS;
			primary_lift(p, i, now_ns);
		}
	}
	least = is_pressed ? whole / 2048 : MIN(whole / 16, pack_bytes(p));
	group = choose(p, is_pressed, least, now_ns);
	if (group.bytes < least)
		return 0;
	if (group.kind == PETAL_SHELF_READY &&
	    (p->late >> group.queue & 1) != 0 &&
	    s->queues[group.queue].ready.bytes < pack_bytes(p)) {
		int more = primary_put_late_aside(p, group.queue, now_ns);

		if (more != 0)
			return more;
	}
	begin_group(p, &group, least, now_ns);
	return 1;
}
