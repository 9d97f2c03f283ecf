/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A ring has one unfinished pack at a time, made of its largest group of waiting messages. These
 * stay in their tail until the record SHELVE is claimed, so giving up a pack loses nothing. While a
 * ready shelf fills, the next pack of its row is in flight, too.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"
#include "shm/invariant.h"
#include "shm/mix.h"

/* Takers that finish a full ring within this time only slow their producers down. */
#define SPILL_NS PETAL_MS(100)
#define REST_NS PETAL_MS(50)
#define OFFER_NS PETAL_MS(250)
/* Takers wait so long for messages of an unfinished pack, and a pack so long for a third disk. */
#define ABORT_NS PETAL_MS(250)
#define PATIENCE_NS PETAL_S(5)
/* Merges and histories get their turn after so many packs of one row. */
#define STREAK 8u
/* The bytes of a record LOAD with one message, besides that message's cost. */
#define LOAD_BYTES                                                         \
	(PETAL_RECORD_ENVELOPE_BYTES + sizeof(struct petal_txn_head) +     \
	 sizeof(struct petal_memo_head) + sizeof(struct petal_memo_date) + \
	 sizeof(struct petal_memo_tries) + sizeof(struct petal_note_step))
/* A key with more messages gets a behind shelf, and not a gate for each. */
#define KEY_GATES 4u
/* A message that waits for a stalled lookup spills for a quarter of the stall, within these. */
#define STALLED_LEAST_NS PETAL_S(4)
#define STALLED_MOST_NS PETAL_S(60)
/* Stands for the keys without a shelf. */
#define NEW_KEYS UINT64_MAX

struct group {
	unsigned queue;
	uint32_t kind;
	uint64_t bytes;
	uint64_t key; /* as in a note, or NEW_KEYS */
};

/* The members. */

static bool copy_counts(const struct petal_primary *p, unsigned m)
{
	return shelves_disk_works(p, m) &&
	       !p->replication.members[m].disk_unnamed &&
	       (m == p->self || primary_counts(&p->replication.members[m]));
}

static unsigned copies_needed(const struct petal_primary *p)
{
	return p->replication.least == PETAL_LEVEL_MEM3 ||
			       p->replication.least == PETAL_LEVEL_DISK3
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
	const struct shelves_unfinished *u = &p->retention.shelves->unfinished;

	if (!petal_pack_is(name_of(u), name))
		u = &p->retention.shelves->next;
	return petal_pack_is(name_of(u), name) ? u->pack : NULL;
}

void petal_shelves_stored(struct petal_primary *p, unsigned m,
			  struct petal_pack_name name, int err)
{
	struct petal_shelves_member *member = &p->replication.members[m].packs;
	int *stored = petal_pack_is(name_of(&p->retention.shelves->next), name)
			      ? &member->stored_next
			      : &member->stored;

	member->is_slow &= err != 0;
	if (petal_shelves_pack(p, name) == NULL || *stored > 0)
		return;
	*stored = err == 0 ? 1 : err;
	p->retention.shelves->next_ns = 0;
}

static bool may_use_reserve(const struct petal_shelves *s)
{
	return s->is_full &&
	       !(s->unfinished.is_merge && shelves_step_goes_on(s)) &&
	       s->bytes + s->unfinished.note.bytes <= s->full_bytes;
}

static void offer(struct petal_primary *p, uint64_t now_ns)
{
	struct shelves_unfinished *u = &p->retention.shelves->unfinished;

	if (now_ns >= u->offer_ns) {
		u->offer_ns = now_ns + OFFER_NS;
		/* A history does not shrink, so only a try without the reserve finds new room. */
		u->uses_reserve |= may_use_reserve(p->retention.shelves) &&
				   (now_ns > u->begun_ns ||
				    !petal_note_is_history(&u->note));
		for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
			if (shelves_disk_works(p, m) &&
			    p->replication.members[m].packs.stored <= 0)
				p->port.shelves.offer(p->port.self, m,
						      name_of(u),
						      u->uses_reserve);
		}
	}
	shelves_wake(p, u->offer_ns);
}

static bool is_stored(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	bool is_full = false, waits = false;
	unsigned copies = 0;

	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		struct petal_shelves_member *member =
			&p->replication.members[m].packs;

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

/* Undoes the choice of messages for a pack. Those of the ready shelf just stay in its tail. */
static void put_back(struct petal_primary *p, const struct petal_note *of)
{
	struct shelves_queue *q = &p->retention.shelves->queues[of->queue - 1];

	for (struct shelf *tail = shelves_tail(p, of, NULL); tail != NULL;
	     tail = shelves_tail(p, of, tail))
		tail->packed = 0;
	q->has_ended_key |= of->kind == PETAL_SHELF_BEHIND;
	while (q->is_withdrawing && q->later.first != 0)
		shelves_give_first(p, &q->later, p->queues.memos.now_ns);
	q->is_withdrawing = false;
	while (q->later.first != 0) {
		struct petal_aside *aside = &p->queues.aside[of->queue - 1];
		uint32_t place = shelves_pop(p, &q->later);

		if (aside->messages[place].terms.key != 0)
			shelves_join_key(p, of->queue - 1, place);
		else
			petal_aside_let(aside, place);
	}
}

static void end_pack(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;

	if (!petal_note_is_history(&s->unfinished.note))
		put_back(p, &s->unfinished.note);
	petal_pack_close(s->unfinished.pack);
	s->unfinished = s->next;
	s->next = (struct shelves_unfinished){ 0 };
	s->serial++;
	if (s->unfinished.pack == NULL) {
		s->streak = 0;
		return;
	}
	s->unfinished.begun_ns = p->queues.memos.now_ns;
	s->queues[s->unfinished.note.queue - 1].ready.packed =
		(uint32_t)s->unfinished.note.count;
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++)
		p->replication.members[m].packs.stored =
			p->replication.members[m].packs.stored_next;
}

void shelves_abort(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;
	struct shelves_row *row = shelves_row(s, s->unfinished.note.row);

	if (row != NULL)
		row->is_open = petal_note_is_merging(&row->note);
	s->is_moved |= row != NULL;
	petal_pack_close(s->next.pack);
	s->next = (struct shelves_unfinished){ 0 };
	if (s->unfinished.is_merge) {
		shelves_close_merge(s);
		s->merge_ns = p->queues.memos.now_ns + SHELVES_MERGE_NS;
		s->merged_pos = 0;
	} else if (!petal_note_is_history(&s->unfinished.note)) {
		s->queues[s->unfinished.note.queue - 1]
			.rest_ns[s->unfinished.note.kind] =
			p->queues.memos.now_ns + ABORT_NS;
	}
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
		if (note.kind == PETAL_SHELF_LATER)
			note.indexed = MAX(note.indexed, pack->indexed);
	} else {
		if (note.kind != PETAL_SHELF_LATER)
			note.base = row->note.base;
		note.taken_count = row->note.count;
		note.taken_bytes = row->note.bytes;
	}
	note.count = row->note.count + pack->count;
	note.bytes = row->note.bytes + pack->bytes;
	return note;
}

void shelves_end(struct petal_primary *p, bool is_first)
{
	unsigned copies = 0;

	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		struct petal_shelves_member *member =
			&p->replication.members[m].packs;

		if (member->stored > 0) {
			member->has_packs |= is_first;
			copies++;
			continue;
		}
		member->has_packs = false;
		member->needs = p->retention.shelves->serial + 1;
	}
	PETAL_INVARIANT("shelves.pack_has_its_copies",
			copies >= copies_needed(p));
	p->retention.shelves->is_full &=
		p->retention.shelves->unfinished.uses_reserve;
	/* Other messages are the oldest ones now. */
	p->retention.carry.look_ns = 0;
	end_pack(p);
}

static uint64_t name_at(const struct petal_primary *p, unsigned i,
			uint32_t place)
{
	return shelves_name(&p->queues.aside[i].messages[place].item);
}

static uint64_t accepted_ns(const struct petal_primary *p, uint64_t lsn)
{
	return (uint64_t)MAX(primary_accepted_ns(p, lsn) +
				     p->queues.memos.clock.offset_ns,
			     0);
}

static bool add_stamp(struct petal_primary *p, uint64_t lsn)
{
	return shelves_add_stamp(
		p->retention.shelves,
		(struct petal_note_stamp){ lsn, petal_primary_stamp(p, lsn),
					   accepted_ns(p, lsn) });
}

static bool add_stamps(struct petal_primary *p)
{
	const struct shelves_unfinished *u = &p->retention.shelves->unfinished;
	const struct petal_pack_entry *entry;
	bool has_memory = add_stamp(p, u->note.low >> 8);

	if (petal_primary_stamp(p, u->note.low >> 8) ==
	    petal_primary_stamp(p, u->note.high >> 8))
		return has_memory;
	for (uint64_t at = sizeof(struct petal_pack_head); at < u->pack->length;
	     at += petal_pack_entry_bytes(entry->flags, entry->length)) {
		entry = (const void *)(u->pack->bytes + at);
		has_memory &= add_stamp(p, entry->name >> 8);
	}
	return has_memory;
}

/* Frees the packed messages of a tail, and lists their names. Returns the end of that list. */
static uint64_t *shelve_tail(struct petal_primary *p, struct shelf *tail,
			     uint64_t *names)
{
	for (; tail->packed > 0; tail->packed--) {
		uint32_t place = shelves_pop(p, tail);

		tail->high = *names++ = name_at(p, tail->queue, place);
		shelves_store_gate(
			p, tail->queue,
			p->queues.aside[tail->queue].messages[place].terms.key,
			tail->high);
		primary_drop_aside(p, tail->queue, place);
		shelves_answer(p, tail->queue, tail->high, true);
	}
	return names;
}

static void extend_key(struct shelves_key *key, const struct petal_note *pack,
		       uint64_t low)
{
	if (!petal_note_key_is_live(&key->note)) {
		key->note.low = low;
		key->row = pack->row;
		key->at = shelves_place(pack->first, 0);
	}
	key->note.high = key->tail.high;
}

static void expect_first(struct petal_primary *p, struct shelf *tail)
{
	const struct petal_aside_message *m =
		&p->queues.aside[tail->queue].messages[tail->first - 1];
	struct shelves_key *key = shelves_key_of(tail);

	if (!petal_note_key_is_live(&key->note))
		shelves_expect(p, key, shelves_ring_ns(p, m->terms.lapse_ns));
}

/* Publishes the record SHELVE. Returns false if there is no room for it. */
static bool shelve(struct petal_primary *p, const struct petal_note *note)
{
	struct petal_shelves *s = p->retention.shelves;
	const struct petal_note *pack = &s->unfinished.note;
	struct petal_notes_about about = { .magic = PETAL_NOTES_MAGIC,
					   .note_count = 1,
					   .name_count =
						   (uint32_t)pack->count };
	const struct petal_note_stamp *stamps;
	struct petal_note_key *keys;
	struct petal_mpsc_claim claim;
	struct shelf *tail = NULL;
	uint64_t *names, *names_end;
	uint32_t length;
	void *to;

	if (!add_stamps(p))
		return false;
	stamps = shelves_stamps(s, pack->low, pack->high, &about.stamp_count);
	while ((tail = shelves_tail(p, pack, tail)) != NULL)
		about.key_count += pack->kind == PETAL_SHELF_BEHIND &&
				   tail->packed > 0;
	to = shelves_claim(p, &about, &claim, &length);
	if (to == NULL)
		return false;
	keys = mempcpy(to, note, sizeof(*note));
	names = mempcpy(keys + about.key_count, stamps,
			about.stamp_count * sizeof(*stamps));
	names_end = names + pack->count;
	while ((tail = shelves_tail(p, pack, tail)) != NULL) {
		const uint64_t *first = names;

		if (pack->kind == PETAL_SHELF_BEHIND && tail->packed > 0)
			expect_first(p, tail);
		names = shelve_tail(p, tail, names);
		if (pack->kind != PETAL_SHELF_BEHIND || names == first)
			continue;
		extend_key(shelves_key_of(tail), pack, *first);
		*keys++ = shelves_key_of(tail)->note;
	}
	PETAL_INVARIANT("shelves.only_packed_messages_leave",
			names == names_end);
	p->queues.aside[pack->queue - 1].recount_ns = 0;
	/* Takers that were fast may have left, and their messages in slots need to be carried. */
	if (pack->kind == PETAL_SHELF_READY)
		petal_carry_forget_speeds(&p->retention.carry);
	/* These messages may have been copies, so that carrying wins something again. */
	p->retention.carry.work_pos = claim.end;
	shelves_set(p, note);
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length, true);
	return true;
}

/* Whether enough members have all packs of a merge's step. One that came back may have none. */
static bool has_whole_step(struct petal_primary *p)
{
	bool is_first = shelves_held_row(p->retention.shelves) == NULL;
	unsigned copies = 0;

	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		struct petal_shelves_member *member =
			&p->replication.members[m].packs;

		member->has_step = member->stored > 0 &&
				   (is_first || member->has_step);
		copies += member->has_step && copy_counts(p, m);
	}
	return copies >= copies_needed(p);
}

static bool finish(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;
	const struct petal_note *pack = &s->unfinished.note;
	bool is_first = s->live_count == 0, is_merge = s->unfinished.is_merge;
	const struct petal_note note =
		extend(is_merge && shelves_held_row(s) != NULL
			       ? shelves_held_row(s)
			       : shelves_row(s, pack->row),
		       pack);

	if (is_merge && !has_whole_step(p)) {
		shelves_abort(p);
		return true;
	}
	if (is_merge && shelves_step_goes_on(s)) {
		shelves_hold_pack(s, &note);
		end_pack(p);
		return true;
	}
	if (!shelves_reserve_row(s) ||
	    !(is_merge ? shelves_merged(p, &note) : shelve(p, &note)))
		return false;
	for (unsigned m = 0; is_merge && m < PETAL_LOG_MEMBERS; m++)
		p->replication.members[m].packs.stored =
			p->replication.members[m].packs.has_step;
	shelves_row(s, note.row)->is_open = true;
	shelves_count_stored(p, shelves_row(s, note.row));
	s->queues[note.queue - 1].look_ns = s->queues[note.queue - 1].scan_ns =
		0;
	shelves_end(p, is_first);
	return true;
}

/* Whether takers could have the pack's first message by now. */
static bool is_wanted(struct petal_primary *p, uint64_t now_ns)
{
	const struct petal_note *note = &p->retention.shelves->unfinished.note;
	unsigned i = note->queue - 1;
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	if (petal_note_is_withdrawn(note))
		return q->side_credit > 0;
	if (note->kind == PETAL_SHELF_LATER)
		return q->side_credit > 0 &&
		       shelves_local_ns(p, note->due_ns) <= now_ns;
	if (note->kind == PETAL_SHELF_READY)
		return q->rows[PETAL_SHELF_READY] == 0 && q->credit > 0;
	for (uint32_t n = 0; n < q->key_count; n++) {
		const struct shelves_key *key = &q->keys[n];

		if (key->tail.packed > 0 &&
		    !petal_note_key_is_live(&key->note) &&
		    shelves_key_is_free(p, i, key->note.key))
			return true;
	}
	return false;
}

/* A merge holds up loads, and the packs that may use the reserve of a full disk. */
static bool is_in_the_way(struct petal_primary *p, uint64_t now_ns)
{
	const struct shelves_unfinished *u = &p->retention.shelves->unfinished;

	if (!u->is_merge)
		return now_ns >= u->begun_ns + ABORT_NS && is_wanted(p, now_ns);
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		if (p->replication.members[m].packs.stored == -ENOSPC &&
		    shelves_disk_works(p, m))
			return true;
	}
	return now_ns >= u->begun_ns + SHELVES_MERGE_NS &&
	       (p->retention.shelves->queues[u->note.queue - 1]
			.is_merge_in_the_way ||
		!shelves_has_disks(p));
}

static bool go_on(struct petal_primary *p, uint64_t now_ns)
{
	bool is_history =
		petal_note_is_history(&p->retention.shelves->unfinished.note);

	if (!p->retention.shelves->unfinished.is_merge)
		shelves_drop_step(p->retention.shelves);
	if (is_history ? primary_finish_history(p, is_stored(p, now_ns))
		       : is_stored(p, now_ns) && finish(p))
		return true;
	if (!is_history && is_in_the_way(p, now_ns)) {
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

static bool fits_load(const struct petal_primary *p,
		      const struct petal_queue_item *item)
{
	return primary_cost(item) + LOAD_BYTES <= p->log->ring.length_max;
}

bool shelves_need_longer_records(const struct petal_primary *p)
{
	struct petal_queue_found found;

	if (p->log->ring.length_max + PETAL_RECORD_HEADER_BYTES >=
	    PETAL_LOG_RECORD_BYTES_MAX)
		return false;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const struct petal_queue *table = &p->log->queues[i];
		const struct petal_aside *aside = &p->queues.aside[i];

		for (uint32_t at = 0; at < table->slot_count; at++) {
			if (petal_queue_look(table, at, &found) != -ENOENT &&
			    !fits_load(p, &found.item))
				return true;
		}
		for (uint32_t at = 0; at < aside->end; at++) {
			if (aside->messages[at].item.lsn != 0 &&
			    !fits_load(p, &aside->messages[at].item))
				return true;
		}
	}
	return false;
}

bool shelves_may_pack(const struct petal_primary *p, unsigned i,
		      const struct petal_aside_message *message)
{
	return message->history.holder == 0 &&
	       message->item.lsn > p->queues.lapse.purged_lsn[i] &&
	       fits_load(p, &message->item);
}

/* Returns the same as shelves_order() for the message's entry. */
static uint64_t due_of(const struct petal_primary *p,
		       const struct petal_note *note,
		       const struct petal_aside_message *message)
{
	if (petal_note_is_withdrawn(note))
		return shelves_name(&message->item);
	return shelves_ring_ns(p, shelves_moment(message->terms.due_ns,
						 message->terms.lapse_ns));
}

/* Adds the first messages of a tail to the note of a pack, which may be none. */
static void measure(const struct petal_primary *p, struct shelf *tail,
		    struct petal_note *note)
{
	const struct petal_aside *aside = &p->queues.aside[tail->queue];

	for (uint32_t at = tail->first; at != 0;
	     at = petal_holds_at(&aside->holds, at - 1)->behind) {
		const struct petal_aside_message *m = &aside->messages[at - 1];
		uint64_t bytes =
			petal_pack_entry_bytes(flags_of(m), m->item.length);
		bool is_later = note->kind == PETAL_SHELF_LATER;

		if (!shelves_may_pack(p, tail->queue, m) ||
		    (note->count > 0 &&
		     note->bytes + bytes > shelves_pack_bytes(p)))
			break;
		if (note->count == 0)
			note->due_ns =
				is_later ? due_of(p, note, m)
					 : shelves_ring_ns(
						   p,
						   MAX(m->terms.due_ns,
						       p->queues.memos.now_ns));
		tail->packed++;
		note->count++;
		note->bytes += bytes;
		note->low = MIN(note->low, shelves_name(&m->item));
		note->high = MAX(note->high, shelves_name(&m->item));
		note->longest = MAX(note->longest, primary_cost(&m->item));
		note->last_due_ns =
			MAX(note->last_due_ns,
			    is_later ? due_of(p, note, m)
				     : shelves_ring_ns(p, m->terms.due_ns));
	}
}

/* Whether @row is a better one to extend than @best, which may be NULL. */
static bool is_better(const struct petal_note *row,
		      const struct shelves_row *best)
{
	if (best == NULL)
		return true;
	if (row->kind == PETAL_SHELF_LATER)
		return row->last_due_ns > best->note.last_due_ns;
	return !petal_note_is_live(&best->note) ||
	       (petal_note_is_live(row) &&
		shelves_rank(row) > shelves_rank(&best->note));
}

static bool may_extend(const struct petal_shelves *s,
		       const struct shelves_row *row)
{
	return row->is_open && row->note.end < PETAL_PACK_NUMBER_MAX &&
	       !shelves_is_target(s, row);
}

/* Finds the row that a pack may extend. NULL: it needs a new one, whose base is set. */
static const struct shelves_row *row_for(const struct petal_primary *p,
					 struct petal_note *pack)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct shelves_row *best = NULL;
	unsigned i = pack->queue - 1;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct shelves_row *row = &s->rows[n];

		if (!shelves_is_of(&row->note, i, pack->kind, pack->key))
			continue;
		/* A purge loads a later row to its end. */
		if (pack->kind == PETAL_SHELF_LATER &&
		    (!may_extend(s, row) ||
		     row->note.last_due_ns > pack->due_ns ||
		     row->note.low >> 8 <= p->queues.lapse.purged_lsn[i]))
			continue;
		if (is_better(&row->note, best))
			best = row;
	}
	if (best == NULL || may_extend(s, best))
		return best;
	pack->base = best->note.base + best->note.count;
	return NULL;
}

/* The last rows are for merges, and those before them for ready shelves. */
static bool has_free_row(const struct petal_primary *p, uint32_t kind)
{
	unsigned most = shelves_rows_max(p->retention.shelves,
					 p->log->geometry.data_bytes);

	return p->retention.shelves->row_count <
	       most - most / (kind == PETAL_SHELF_READY ? 8 : 6);
}

/* Returns when a message is or was due, on the ring's clock. The terms sort a later row. */
static uint64_t date_of(const struct petal_primary *p,
			const struct petal_note *note,
			const struct petal_aside_message *m)
{
	bool is_sorted = note->kind == PETAL_SHELF_LATER &&
			 !petal_note_is_withdrawn(note);

	return m->terms.due_ns > (is_sorted ? 0 : PETAL_ASIDE_AGAIN_NS)
		       ? shelves_ring_ns(p, m->terms.due_ns)
		       : m->ready_ns;
}

static uint8_t *write_entry(const struct petal_primary *p,
			    const struct petal_note *note,
			    const struct petal_aside_message *m,
			    struct shelf *tail, uint8_t *to)
{
	const struct shelves_gate *gate =
		shelves_gate(&p->retention.shelves->queues[tail->queue],
			     m->terms.key, shelves_name(&m->item));
	const uint8_t *bytes =
		petal_log_at(p->log, m->item.pos + m->item.offset);
	const struct petal_pack_entry entry = {
		.length = m->item.length,
		.name = shelves_name(&m->item),
		.accepted_ns = accepted_ns(p, m->item.lsn),
		.key = m->terms.key,
		.due_ns = date_of(p, note, m),
		.lapse_ns = shelves_ring_ns(p, m->terms.lapse_ns),
		.flags = flags_of(m) |
			 (gate != NULL && gate->is_oldest ? PETAL_PACK_OLDEST
							  : 0) |
			 (gate != NULL && gate->is_borrowed
				  ? PETAL_PACK_BORROWED
				  : 0),
		.tag = tail->kind == PETAL_SHELF_BEHIND
			       ? shelves_key_of(tail)->note.tag
			       : 0,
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

/* The records of a pack whose checksums are good. Its messages may come from them in any order. */
struct checked {
	uint64_t mask;
	uint64_t positions[]; /* a hash table; UINT64_MAX: free */
};

static struct checked *open_checked(uint64_t count)
{
	uint64_t size = UINT64_C(2) << (64 - __builtin_clzll(count));
	struct checked *set = malloc(sizeof(*set) + size * sizeof(uint64_t));

	if (set == NULL)
		return NULL;
	set->mask = size - 1;
	memset(set->positions, 0xff, size * sizeof(uint64_t));
	return set;
}

static uint64_t *find_checked(struct checked *set, uint64_t pos)
{
	uint64_t at = petal_mix(pos) & set->mask;

	while (set->positions[at] != pos && set->positions[at] != UINT64_MAX)
		at = (at + 1) & set->mask;
	return &set->positions[at];
}

/* Returns the end of the entries; NULL: a record is damaged in this memory. */
static uint8_t *write_tail(struct petal_primary *p,
			   const struct petal_note *note, struct shelf *tail,
			   struct checked *checked, uint8_t *to)
{
	const struct petal_aside *aside = &p->queues.aside[tail->queue];
	uint32_t at = tail->first;

	for (uint32_t n = 0; n < tail->packed; n++) {
		const struct petal_hold *hold =
			petal_holds_at(&aside->holds, at - 1);

		if (!primary_is_whole(p, &aside->messages[at - 1].item,
				      hold->pos,
				      find_checked(checked, hold->pos)))
			return NULL;
		to = write_entry(p, note, &aside->messages[at - 1], tail, to);
		at = hold->behind;
	}
	return to;
}

/* Copies the measured messages of @only, or else of all tails of a shelf. NULL: that failed. */
static struct petal_pack *build(struct petal_primary *p,
				const struct petal_note *note,
				struct shelf *only)
{
	struct petal_pack *pack = petal_pack_open(0, (uint32_t)note->bytes);
	struct checked *checked = open_checked(note->count);
	struct shelf *tail = only != NULL ? only : shelves_tail(p, note, NULL);
	uint8_t *to = pack == NULL || checked == NULL
			      ? NULL
			      : pack->bytes + sizeof(struct petal_pack_head);

	while (to != NULL && tail != NULL) {
		to = write_tail(p, note, tail, checked, to);
		p->damaged |= to == NULL;
		tail = shelves_tail(p, note, tail);
	}
	free(checked);
	if (to != NULL)
		return pack;
	petal_pack_close(pack);
	return NULL;
}

void shelves_begin(struct petal_primary *p, struct petal_pack *pack,
		   const struct petal_note *note)
{
	const struct shelves_row *row =
		shelves_row(p->retention.shelves, note->row);

	PETAL_INVARIANT("pack.name_is_new",
			row == NULL || note->first >= row->note.end);
	p->retention.shelves->unfinished.pack = pack;
	p->retention.shelves->unfinished.note = *note;
	p->retention.shelves->unfinished.begun_ns = p->queues.memos.now_ns;
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++)
		p->replication.members[m].packs.stored = 0;
	offer(p, p->queues.memos.now_ns);
}

/* Returns the note with the name of the pack. */
static struct petal_note seal(struct petal_primary *p,
			      const struct shelves_row *row,
			      struct petal_note note, struct petal_pack *pack)
{
	struct petal_shelves *s = p->retention.shelves;
	struct petal_pack_head *head = (void *)pack->bytes;
	bool is_later = note.kind == PETAL_SHELF_LATER;

	note.row = row == NULL ? s->next_row++ : row->note.row;
	note.first = row == NULL ? 0 : row->note.end;
	note.end = note.first + 1;
	note.accepted_ns = ((struct petal_pack_entry *)(head + 1))->accepted_ns;
	*head = (struct petal_pack_head){
		.name = { note.row, note.first, 0 },
		.count = (uint32_t)note.count,
		.low = note.low,
		.high = note.high,
		.count_before = row == NULL ? 0 : row->note.count,
		.bytes_before = row == NULL ? 0 : row->note.bytes,
		.accepted_ns = note.accepted_ns,
		.index = is_later ? head->index : 0,
		.blocks = is_later ? head->blocks : 0,
	};
	if (!is_later)
		head->last_due = petal_pack_time(note.last_due_ns);
	petal_pack_seal(pack);
	return note;
}

void shelves_offer(struct petal_primary *p, const struct shelves_row *row,
		   struct petal_note note, struct petal_pack *pack)
{
	note = seal(p, row, note, pack);
	shelves_summarize(p->retention.shelves, &note, pack);
	shelves_begin(p, pack, &note);
}

static bool has_room_for_stamps(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;
	uint64_t whole = p->log->geometry.data_bytes;

	if (!shelves_list_fits(whole, s->stamp_count + 1, sizeof(*s->stamps)))
		shelves_prune_stamps(s);
	return shelves_list_fits(whole, s->stamp_count + 1, sizeof(*s->stamps));
}

/* Begins a pack with the tails of a shelf. */
static bool begin(struct petal_primary *p, struct petal_note note)
{
	const struct shelves_row *row;
	struct shelf *tail = NULL;
	struct petal_pack *pack;

	while ((tail = shelves_tail(p, &note, tail)) != NULL)
		measure(p, tail, &note);
	row = row_for(p, &note);
	if (note.count == 0 || (row == NULL && !has_free_row(p, note.kind)) ||
	    !has_room_for_stamps(p))
		return false;
	pack = build(p, &note, NULL);
	if (pack == NULL || !shelves_add_index(&pack, &note)) {
		petal_pack_close(pack);
		return false;
	}
	shelves_offer(p, row, note, pack);
	return true;
}

/* Whether the ready tail has a whole pack behind the unfinished one, which is on its way well. */
static bool wants_next(const struct petal_primary *p)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct shelves_unfinished *u = &s->unfinished;

	return u->note.kind == PETAL_SHELF_READY && !u->is_merge &&
	       s->next.pack == NULL && s->streak < STREAK && s->is_on &&
	       !s->is_full && u->note.end < PETAL_PACK_NUMBER_MAX &&
	       s->queues[u->note.queue - 1].ready.bytes >=
		       u->note.bytes + shelves_pack_bytes(p);
}

static void begin_next(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;
	const struct petal_note *first = &s->unfinished.note;
	const struct shelves_row row = {
		.note = extend(shelves_row(s, first->row), first)
	};
	struct shelf rest = s->queues[first->queue - 1].ready;
	struct petal_note note = { .low = UINT64_MAX,
				   .bytes = sizeof(struct petal_pack_head),
				   .queue = first->queue };
	struct petal_pack *pack;

	for (; rest.packed > 0; rest.packed--)
		rest.first = petal_holds_at(&p->queues.aside[rest.queue].holds,
					    rest.first - 1)
				     ->behind;
	measure(p, &rest, &note);
	pack = note.count > 0 && has_room_for_stamps(p) ? build(p, &note, &rest)
							: NULL;
	if (pack == NULL) {
		s->streak = STREAK;
		return;
	}
	s->streak++;
	s->next = (struct shelves_unfinished){
		.pack = pack,
		.note = seal(p, &row, note, pack),
		.offer_ns = p->queues.memos.now_ns + OFFER_NS
	};
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		p->replication.members[m].packs.stored_next = 0;
		if (shelves_disk_works(p, m))
			p->port.shelves.offer(p->port.self, m,
					      name_of(&s->next), false);
	}
}

/* Delayed messages. */

struct later {
	uint64_t due_ns, name, pos;
	uint64_t after_ns; /* a follower is not due before; or 0 */
	uint32_t place;
};

static int compare_later(const void *a, const void *b)
{
	const struct later *x = a, *y = b;

	if (x->due_ns != y->due_ns)
		return x->due_ns < y->due_ns ? -1 : 1;
	return (x->name > y->name) - (x->name < y->name);
}

static int compare_positions(const void *a, const void *b)
{
	const struct later *x = a, *y = b;

	return x->pos != y->pos ? (x->pos > y->pos) - (x->pos < y->pos)
				: compare_later(a, b);
}

/* Retries come before other messages, so a ring that is full of them would serve only these. */
static uint64_t near_ns(const struct petal_primary *p,
			const struct petal_aside_message *m)
{
	return m->history.deliveries > 0 && p->retention.shelves->is_crowded
		       ? SHELVES_RETRY_NS
		       : SHELVES_NEAR_NS;
}

static uint64_t moment_of(const struct petal_aside_message *m)
{
	return shelves_moment(m->terms.due_ns, m->terms.lapse_ns);
}

/* Whether takers will not get a delayed message soon. */
static bool is_for_later(const struct petal_primary *p, unsigned i,
			 const struct petal_aside_message *m)
{
	return p->retention.shelves->queues[i].is_sated ||
	       moment_of(m) > p->queues.memos.now_ns + near_ns(p, m);
}

/* The messages of a queue that may go to the later shelf. */
struct laters {
	unsigned queue;
	uint32_t count;
	uint64_t bytes;
	struct later *list; /* NULL: they are only counted */
};

/* Whether the log may show a lease for one of the tried messages from a place on, + 1. */
static bool looks_leased(const struct petal_aside *aside, uint32_t at,
			 bool is_tail)
{
	while (at != 0 && aside->messages[at - 1].history.deliveries > 0) {
		uint32_t next;

		if (aside->messages[at - 1].lacks_memo ||
		    aside->messages[at - 1].history.holder != 0)
			return true;
		if (is_tail)
			at = petal_holds_at(&aside->holds, at - 1)->behind;
		else
			at = petal_keys_next(&aside->keys, at - 1, &next)
				     ? next + 1
				     : 0;
	}
	return false;
}

/* The next primary concludes from a lease that no older message of its key is in a later row. */
static bool precedes_lease(const struct petal_primary *p, unsigned i,
			   uint32_t place)
{
	const struct petal_aside *aside = &p->queues.aside[i];
	const struct petal_aside_message *m = &aside->messages[place];
	const struct shelves_key *key;
	uint32_t next;

	if (m->terms.key == 0)
		return false;
	key = shelves_key(&p->retention.shelves->queues[i], m->terms.key);
	return (petal_keys_next(&aside->keys, place, &next) &&
		looks_leased(aside, next + 1, false)) ||
	       (key != NULL && looks_leased(aside, key->tail.first, true));
}

static void add_later(const struct petal_primary *p, struct laters *l,
		      uint32_t place, uint64_t after_ns)
{
	const struct petal_aside *aside = &p->queues.aside[l->queue];
	const struct petal_aside_message *m = &aside->messages[place];

	if (!shelves_may_pack(p, l->queue, m) ||
	    precedes_lease(p, l->queue, place) ||
	    shelves_is_summoned(p, l->queue, m->terms.key))
		return;
	if (l->list != NULL)
		l->list[l->count] = (struct later){
			shelves_moment(MAX(m->terms.due_ns, after_ns),
				       m->terms.lapse_ns),
			shelves_name(&m->item),
			petal_holds_at(&aside->holds, place)->pos,
			after_ns,
			place,
		};
	l->count++;
	l->bytes += primary_cost(&m->item);
}

/* Adds the messages of a key from @place on, which wait for an older one until @moment_ns. */
static void add_followers(struct petal_primary *p, struct laters *l,
			  uint32_t place, uint64_t moment_ns)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[l->queue];
	const struct petal_aside *aside = &p->queues.aside[l->queue];
	uint64_t key = aside->messages[place].terms.key, until = UINT64_MAX;
	uint32_t count = shelves_count_gates(q, key, KEY_GATES) + 1;

	for (uint32_t at = place;
	     count <= KEY_GATES && petal_keys_next(&aside->keys, at, &at);)
		count++;
	/* Messages before a gate or a shelf of their key cannot join a shelf. */
	if (count > KEY_GATES && shelves_key(q, key) == NULL &&
	    shelves_keys_room(p) > 0) {
		until = shelves_last_gate(q, key);
		if (until == UINT64_MAX && shelves_stalled_ns(q, key) == 0) {
			shelves_ask_gates(p, l->queue, key);
			return;
		}
	}
	while (name_at(p, l->queue, place) < until) {
		add_later(p, l, place, moment_ns + 1);
		if (!petal_keys_next(&aside->keys, place, &place))
			return;
	}
}

/* Even if the older message is due, because its load may need this memory. */
static void add_gated(struct petal_primary *p, struct laters *l, uint32_t place)
{
	const struct petal_aside_message *m =
		&p->queues.aside[l->queue].messages[place];
	const struct shelves_queue *q = &p->retention.shelves->queues[l->queue];
	const struct shelves_gate *gate =
		shelves_gate_before(q, m->terms.key, shelves_name(&m->item));
	uint64_t now_ns = p->queues.memos.now_ns;
	uint64_t stalled_ns = shelves_stalled_ns(q, m->terms.key);

	if (gate != NULL &&
	    gate->name >> 8 > p->queues.lapse.purged_lsn[l->queue])
		add_followers(p, l, place, shelves_local_ns(p, gate->due_ns));
	/* Its lookup can wait until it is loaded. */
	else if (gate == NULL && shelves_is_far_off(p, &m->terms))
		add_followers(p, l, place, moment_of(m) - 1);
	else if (gate == NULL && stalled_ns != 0)
		add_followers(p, l, place,
			      now_ns + MIN(MAX((now_ns - stalled_ns) / 4,
					       STALLED_LEAST_NS),
					   STALLED_MOST_NS));
}

static struct laters list_later(struct petal_primary *p, unsigned i,
				struct later *list)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];
	struct laters l = { .queue = i, .list = list };

	for (uint32_t n = 0; n < aside->later.count; n++) {
		uint32_t place = aside->later.places[n], next;
		const struct petal_aside_message *m = &aside->messages[place];

		if (!is_for_later(p, i, m))
			continue;
		add_later(p, &l, place, 0);
		if (petal_keys_next(&aside->keys, place, &next))
			add_followers(p, &l, next, moment_of(m));
	}
	for (uint32_t place = 0;
	     (q->has_indexes || q->gates.count > 0) && place < aside->end;
	     place++) {
		if (aside->messages[place].is_gated)
			add_gated(p, &l, place);
	}
	return l;
}

/*
 * Keeps the oldest messages of the log that fit into a pack, and returns their number. A choice by
 * due time would leave some messages in each record, and the primary would have to carry these.
 */
static uint32_t keep_oldest(const struct petal_primary *p, unsigned i,
			    struct later *list, uint32_t count)
{
	uint64_t bytes = sizeof(struct petal_pack_head);

	qsort(list, count, sizeof(*list), compare_positions);
	for (uint32_t n = 0; n < count; n++) {
		const struct petal_aside_message *m =
			&p->queues.aside[i].messages[list[n].place];

		bytes += petal_pack_entry_bytes(flags_of(m), m->item.length);
		if (n > 0 && bytes > shelves_pack_bytes(p))
			return n;
	}
	return count;
}

static void park_one(struct petal_primary *p, unsigned i,
		     const struct later *later)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_aside_message *m =
		&p->queues.aside[i].messages[later->place];

	if (m->terms.key != 0 &&
	    !shelves_leave_key(p, i, later->place, later->due_ns,
			       later->after_ns == 0))
		return;
	if (near_ns(p, m) < SHELVES_NEAR_NS)
		q->crowded_ns = p->queues.memos.now_ns + SHELVES_NEAR_NS;
	m->terms.due_ns = MAX(m->terms.due_ns, later->after_ns);
	m->leaves = later->after_ns == 0;
	shelves_append(p, &q->later, later->place);
}

static void park_later(struct petal_primary *p, unsigned i, uint64_t least)
{
	struct later *list =
		calloc(p->queues.aside[i].count + 1, sizeof(*list));
	struct laters l;

	if (list == NULL)
		return;
	l = list_later(p, i, list);
	if (l.count > 0 && l.bytes >= least) {
		l.count = keep_oldest(p, i, list, l.count);
		qsort(list, l.count, sizeof(*list), compare_later);
		for (uint32_t n = 0; n < l.count; n++)
			park_one(p, i, &list[n]);
		petal_aside_sift(&p->queues.aside[i]);
	}
	free(list);
}

/* The choice. */

/* The oldest message of the ready shelf's tail, or of those that wait in the log. */
static uint64_t oldest_lsn(const struct petal_primary *p, unsigned i)
{
	const struct shelf *shelf = &p->retention.shelves->queues[i].ready;
	const struct petal_record_durable *record =
		(void *)petal_log_at(p->log, primary_given_pos(p, i));

	return shelf->first != 0
		       ? p->queues.aside[i].messages[shelf->first - 1].item.lsn
		       : record->lsn;
}

static uint64_t ready_bytes(struct petal_primary *p, unsigned i,
			    uint64_t now_ns)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t bytes = q->ready.bytes + p->queues.waiting_bytes[i];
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
	uint64_t rest_ns =
		p->retention.shelves->queues[group.queue].rest_ns[group.kind];

	if (group.bytes <= best->bytes)
		return;
	if (p->queues.memos.now_ns < rest_ns)
		shelves_wake(p, rest_ns);
	else
		*best = group;
}

/* Whether a message aside is in the later tail, or waits only for its time and may go there. */
static bool goes_later(const struct petal_primary *p, unsigned i,
		       uint32_t place)
{
	const struct petal_aside_message *m =
		&p->queues.aside[i].messages[place];
	uint64_t key = m->terms.key, ordinal;

	if (shelves_gate(&p->retention.shelves->queues[i], key,
			 name_at(p, i, place)))
		return true;
	return m->terms.due_ns != 0 && shelves_may_pack(p, i, m) &&
	       is_for_later(p, i, m) &&
	       (key == 0 ||
		(petal_keys_oldest(&p->queues.aside[i].keys, key) ==
			 place + 1 &&
		 shelves_gate_before(&p->retention.shelves->queues[i], key,
				     name_at(p, i, place)) == NULL &&
		 !petal_queue_newest(&p->log->queues[i], key, &ordinal)));
}

/* Returns the group of the oldest message aside. It has no bytes if that message cannot spill. */
static struct group group_aside(struct petal_primary *p, unsigned i,
				uint64_t now_ns)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];
	const struct petal_aside_message *m;
	const struct shelves_key *key;
	struct petal_holds_walk walk;
	uint32_t place;

	petal_holds_begin(&aside->holds, &walk);
	petal_holds_peek(&aside->holds, &walk, &place);
	m = &aside->messages[place];
	key = shelves_key(q, m->terms.key);
	if (goes_later(p, i, place))
		return (struct group){ i, PETAL_SHELF_LATER,
				       aside->later.bytes + q->later.bytes, 0 };
	if (q->ready.first != 0 &&
	    shelves_name(&m->item) >= name_at(p, i, q->ready.first - 1))
		return (struct group){ i, PETAL_SHELF_READY,
				       ready_bytes(p, i, now_ns), 0 };
	if (key != NULL && shelves_name(&m->item) > key->note.high)
		return (struct group){ i, PETAL_SHELF_BEHIND,
				       q->behind_bytes[key->note.shelf],
				       key->note.shelf };
	return (struct group){ 0 };
}

/*
 * Returns the group that keeps the oldest record of a ring that is short of room. Its pack frees
 * that memory, whereas a copy in the ring would write the messages once more. The group has no
 * bytes if it is too small for a pack.
 */
static struct group oldest_group(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t whole = p->log->geometry.data_bytes;
	uint64_t pos = MIN(primary_held_pos(p), primary_all_given_pos(p));
	struct group best = { .bytes = whole / 64 };

	if (!petal_carry_is_short(whole, p->accepted.pos - pos))
		return (struct group){ 0 };
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (petal_holds_pos(&p->queues.aside[i].holds) == pos)
			consider(p, &best, group_aside(p, i, now_ns));
		else if (primary_given_pos(p, i) == pos)
			consider(p, &best,
				 (struct group){ i, PETAL_SHELF_READY,
						 ready_bytes(p, i, now_ns),
						 0 });
	}
	return best.bytes > whole / 64 ? best : (struct group){ 0 };
}

bool primary_spills_oldest(struct petal_primary *p, uint64_t now_ns)
{
	const struct petal_shelves *s = p->retention.shelves;

	return (s->unfinished.pack != NULL
			? now_ns < s->unfinished.begun_ns + ABORT_NS
			: shelves_is_building(s)) &&
	       primary_may_shelve(p) && oldest_group(p, now_ns).bytes > 0;
}

static struct group choose(struct petal_primary *p, bool is_pressed,
			   uint64_t least, uint64_t now_ns)
{
	const struct petal_shelves *s = p->retention.shelves;
	struct group best = { .bytes = least - 1 };

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const struct petal_aside *aside = &p->queues.aside[i];

		consider(p, &best,
			 (struct group){ i, PETAL_SHELF_READY,
					 ready_bytes(p, i, now_ns), 0 });
		consider(p, &best,
			 (struct group){ i, PETAL_SHELF_LATER,
					 aside->later.bytes, 0 });
		for (unsigned n = 0;
		     s->queues[i].key_count > 0 && n < PETAL_NOTES_SHELVES_MAX;
		     n++)
			consider(p, &best,
				 (struct group){ i, PETAL_SHELF_BEHIND,
						 s->queues[i].behind_bytes[n],
						 n });
	}
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		struct shelves_queue *q = &p->retention.shelves->queues[i];
		uint64_t bytes, later;

		if ((!is_pressed && !q->is_starved) ||
		    shelves_behind_bytes(p, i) <= best.bytes)
			continue;
		if (now_ns < q->keys_ns) {
			shelves_wake(p, q->keys_ns);
			continue;
		}
		/* These searches visit all messages aside. Delays that end soon make no pack. */
		later = list_later(p, i, NULL).bytes;
		bytes = shelves_measure_keys(p, i);
		if (MAX(bytes, later) < least ||
		    (MAX(bytes, later) <= best.bytes &&
		     best.kind != PETAL_SHELF_LATER))
			q->keys_ns = now_ns + REST_NS;
		consider(p, &best,
			 (struct group){ i, PETAL_SHELF_LATER, later, 0 });
		consider(p, &best,
			 (struct group){ i, PETAL_SHELF_BEHIND, bytes,
					 NEW_KEYS });
	}
	return best;
}

/* Whether loads have left a tail behind, which would be carried again and again. */
static bool is_left_behind(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t whole = p->log->geometry.data_bytes;

	return q->ready.bytes >= whole / 256 && q->bytes >= whole / 4 &&
	       p->accepted.pos - petal_holds_at(&p->queues.aside[i].holds,
						q->ready.first - 1)
					 ->pos >
		       whole / 8;
}

static void begin_group(struct petal_primary *p, const struct group *group,
			uint64_t least, uint64_t now_ns)
{
	unsigned i = group->queue;
	const struct petal_note note = {
		.key = group->key == NEW_KEYS ? shelves_park_keys(p, i)
					      : group->key,
		.low = UINT64_MAX,
		.bytes = sizeof(struct petal_pack_head),
		.queue = i + 1,
		.kind = group->kind,
	};

	if (group->kind == PETAL_SHELF_LATER && group->key == 0)
		park_later(p, i, least);
	if (begin(p, note))
		return;
	put_back(p, &note);
	p->retention.shelves->queues[i].rest_ns[group->kind] = now_ns + REST_NS;
}

/* A short retry may keep long followers in memory. */
static uint64_t liftable_bytes(const struct petal_primary *p, unsigned i)
{
	return p->queues.holds[i].bytes + shelves_behind_bytes(p, i);
}

/* Retries leave their slots, and so become a part of the later group. A look visits all slots. */
static void lift(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t share = p->retention.shelves->share,
		 bytes = liftable_bytes(p, i);
	uint64_t arrivals;

	if (bytes <= share)
		return;
	arrivals = petal_queue_end(&p->log->queues[i]) +
		   petal_queue_released(&p->log->queues[i]);
	if (now_ns < q->lift_ns && bytes < q->lifted_bytes + share) {
		if (bytes != q->lifted_bytes || arrivals != q->lifted_arrivals)
			shelves_wake(p, q->lift_ns);
		return;
	}
	q->lifted_arrivals = arrivals;
	p->queues.lift_ns[i] = 0;
	primary_lift_followers(p, i, now_ns + SHELVES_NEAR_NS);
	primary_lift(p, i, now_ns);
	q->lift_ns = now_ns + REST_NS;
	q->lifted_bytes = liftable_bytes(p, i);
}

/* A small ring would write many small packs. */
static bool grows(const struct petal_primary *p)
{
	return p->retention.size.is_small && !p->retention.size.yields &&
	       petal_load(&petal_size_marks(p->log)->cannot_grow,
			  PETAL_RELAXED) == PETAL_SIZE_FREE;
}

/* A load behind padding may leave room for few records. They are for the ring's oldest messages. */
static bool takes_last_room(const struct petal_primary *p, unsigned i)
{
	return p->accepted.pos - p->trim_pos >
		       p->log->geometry.data_bytes - PETAL_LOG_RESERVE_BYTES &&
	       MIN(petal_holds_pos(&p->queues.aside[i].holds),
		   primary_given_pos(p, i)) > p->trim_pos;
}

int shelves_store(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	uint64_t whole = p->log->geometry.data_bytes;
	uint64_t backlog = primary_waiting_bytes(p) + primary_states_bytes(p),
		 least;
	bool is_pressed =
		backlog >= whole / 4 || p->retention.size.yields ||
		(p->retention.carry.is_wanted && backlog >= whole / 16);
	struct group group;
	int idle;

	if (s->unfinished.pack != NULL && go_on(p, now_ns))
		return 1;
	if (s->unfinished.pack != NULL) {
		if (wants_next(p))
			begin_next(p);
		return 0;
	}
	if (shelves_merge(p, now_ns))
		return 0;
	idle = shelves_withdraw(p, now_ns);
	if (idle >= 0) {
		group = (struct group){ (unsigned)idle, PETAL_SHELF_LATER, 0,
					s->queues[idle].passed };
		begin_group(p, &group, 0, now_ns);
		return 1;
	}
	s->is_crowded = is_pressed;
	s->is_full &= primary_waiting_bytes(p) >= whole / 8 ||
		      s->bytes > s->full_bytes / 2;
	for (unsigned i = 0; s->live_count > 0 && !is_pressed &&
			     i < p->log->geometry.queue_count;
	     i++)
		is_pressed = is_left_behind(p, i) || (s->queues[i].lacks_room &&
						      s->queues[i].bytes > 0);
	if (!s->is_on || grows(p) || !shelves_has_disks(p) ||
	    (!is_pressed && backlog < whole / 8 &&
	     (!petal_shelves_has_packs(p) ||
	      oldest_group(p, now_ns).bytes == 0)))
		return 0;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		lift(p, i, now_ns);
	least = is_pressed ? whole / 2048
			   : MIN(whole / 16, shelves_pack_bytes(p));
	group = oldest_group(p, now_ns);
	if (group.bytes > 0)
		least = MIN(least, whole / 64);
	else
		group = choose(p, is_pressed, least, now_ns);
	if (group.bytes < least || takes_last_room(p, group.queue))
		return 0;
	if (group.kind == PETAL_SHELF_READY &&
	    (p->queues.late >> group.queue & 1) != 0 &&
	    s->queues[group.queue].ready.bytes < shelves_pack_bytes(p)) {
		int more = primary_put_late_aside(p, group.queue, now_ns);

		if (more != 0)
			return more;
	}
	begin_group(p, &group, least, now_ns);
	return 1;
}
