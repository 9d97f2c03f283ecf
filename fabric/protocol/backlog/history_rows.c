/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows of a history are in the order of their names. In a note, accepted_ns is no later than
 * the first message, and last_due_ns is the time of the last one.
 */
#include <errno.h>
#include <string.h>

#include "fabric/protocol/backlog/history_private.h"

/* A ring that can grow does so, rather than write a small pack more often. */
#define SMALL_NS PETAL_S(60)
/* Merges leave a row with an unreadable pack alone for so long. */
#define REST_NS PETAL_S(10)

struct shelves_row *history_row(const struct petal_primary *p, unsigned i,
				uint64_t after, uint64_t from_ns)
{
	struct shelves_row *first = NULL;

	for (unsigned n = 0; n < p->retention.shelves->row_count; n++) {
		struct shelves_row *row = &p->retention.shelves->rows[n];

		if (history_has_row(row, i) && row->note.high > after &&
		    row->note.last_due_ns >= from_ns &&
		    (first == NULL || row->note.high < first->note.high))
			first = row;
	}
	return first;
}

bool history_note(struct petal_primary *p, const struct petal_note *notes,
		  uint32_t count)
{
	const struct petal_notes_about about = { .magic = PETAL_NOTES_MAGIC,
						 .note_count = count };
	struct petal_mpsc_claim claim;
	uint32_t length;
	void *to = shelves_reserve_row(p->retention.shelves)
			   ? shelves_claim(p, &about, &claim, &length)
			   : NULL;

	if (to == NULL) {
		shelves_wake(p, p->queues.memos.now_ns + PETAL_MS(10));
		return false;
	}
	memcpy(to, notes, count * sizeof(*notes));
	for (uint32_t n = 0; n < count; n++)
		shelves_set(p, &notes[n]);
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length, true);
	return true;
}

struct petal_note history_behind(struct petal_note note,
				 const struct petal_pack_head *head)
{
	/* The first stub of a gap skips its messages. */
	note.lost -= MIN(head->count_before -
				 MIN(note.taken_count, head->count_before),
			 note.lost);
	note.low = head->high + 1;
	note.accepted_ns = head->accepted_ns;
	note.taken_count = MIN(head->count_before + head->count, note.count);
	note.taken_bytes = MIN(head->bytes_before + head->bytes, note.bytes);
	note.first = head->name.number;
	shelves_leave_pack(&note);
	return note;
}

/* Searching. */

static int probe(struct petal_history_search *search, uint32_t number)
{
	search->name.number = number;
	return PETAL_HISTORY_READ;
}

int petal_history_search(const struct petal_primary *p, unsigned i,
			 struct petal_history_search *search)
{
	uint64_t floor = petal_history_floor(p, i);
	const struct shelves_row *row =
		history_row(p, i, MAX(search->after, floor), search->from_ns);

	if (search->after != 0 && search->after < floor)
		return -ERANGE;
	if (row == NULL)
		return PETAL_HISTORY_IN_TAIL;
	search->low = row->note.first;
	search->high = row->note.end - 1;
	search->bad = 0;
	if (search->name.row == row->note.row &&
	    search->name.number >= search->low &&
	    search->name.number <= search->high)
		return PETAL_HISTORY_READ;
	search->name.row = row->note.row;
	return probe(search, search->low);
}

int petal_history_search_on(const struct petal_primary *p, unsigned i,
			    struct petal_history_search *search,
			    const struct petal_pack_head *head)
{
	const struct shelves_row *row =
		shelves_row(p->retention.shelves, search->name.row);
	uint64_t floor = petal_history_floor(p, i);
	uint64_t after = MAX(search->after, floor);
	uint32_t number = search->name.number;

	/* The floor or a merge has moved the row's front meanwhile. */
	if (row == NULL || row->note.first > search->low ||
	    (search->after != 0 && search->after < floor))
		return petal_history_search(p, i, search);
	if (head == NULL && search->bad == 0)
		search->bad = number + 1;
	if (head == NULL && number < search->high)
		return probe(search, number + 1);
	if (head != NULL &&
	    (head->high <= after || head->accepted_ns < search->from_ns)) {
		if (number == search->high)
			return petal_history_search(p, i, search);
		search->low = number + 1;
	} else if (head != NULL &&
		   (number == search->low || head->after <= after)) {
		if (head->count > 0)
			return PETAL_HISTORY_IN_PACK;
		search->after = head->high;
		search->name.number++;
		return petal_history_search(p, i, search);
	} else if (search->bad == search->low + 1) {
		return -EIO;
	} else {
		search->high = search->bad != 0 ? search->bad - 1 : number;
	}
	search->bad = 0;
	return probe(search, search->low + (search->high - search->low) / 2);
}

/* The unfinished pack. */

static const struct shelves_row *open_row(const struct petal_primary *p,
					  uint64_t id)
{
	const struct shelves_row *row = shelves_row(p->retention.shelves, id);

	return row != NULL && row->is_open &&
			       row->note.end < PETAL_PACK_NUMBER_MAX
		       ? row
		       : NULL;
}

static unsigned free_rows(const struct petal_primary *p)
{
	unsigned most = shelves_rows_max(p->retention.shelves,
					 p->log->geometry.data_bytes);

	return most - MIN(p->retention.shelves->row_count, most);
}

/* The last free rows are for merges. */
static bool has_row_for_tail(const struct petal_primary *p)
{
	return free_rows(p) > 2;
}

/*
 * A merge can wait for a full disk, but the ring's other packs cannot. If these have no row, only
 * the merge can find out that the disk has room again.
 */
static bool yields_to_disk(const struct petal_primary *p)
{
	return p->retention.shelves->is_full && has_row_for_tail(p);
}

/* Names a pack as the next one of @row, or as the first of a new row, and offers it. */
static void begin(struct petal_primary *p, unsigned i,
		  const struct shelves_row *row, struct petal_pack *pack)
{
	struct petal_pack_head *head = (void *)pack->bytes;
	const struct petal_pack_entry *entry = (const void *)(head + 1);
	struct petal_note note = {
		.row = row != NULL ? row->note.row : shelves_new_row(p),
		.base = p->retention.history->merge.source != 0
				? p->retention.history->merge.until
				: 0,
		.low = head->low,
		.high = head->high,
		.count = head->count,
		.bytes = pack->length,
		.accepted_ns = entry->accepted_ns,
		.last_due_ns = head->accepted_ns,
		.first = row != NULL ? row->note.end : 0,
		.end = row != NULL ? row->note.end + 1 : 1,
		.queue = i + 1,
		.kind = PETAL_SHELF_HISTORY,
	};

	for (uint32_t n = 0; n < head->count; n++) {
		const struct petal_queue_item item = {
			.length = entry->length,
			.is_traced = (entry->flags & PETAL_PACK_TRACED) != 0,
		};

		note.longest = MAX(note.longest, primary_cost(&item));
		entry = (const void *)((const uint8_t *)entry +
				       history_entry_bytes(&item));
	}
	head->name = (struct petal_pack_name){ note.row, note.first, 0 };
	head->count_before = row != NULL ? row->note.count : 0;
	head->bytes_before = row != NULL ? row->note.bytes : 0;
	petal_pack_seal(pack);
	shelves_begin(p, pack, &note);
}

/* Returns the note of a row with one more pack. */
static struct petal_note extend(const struct shelves_row *row,
				struct petal_note note)
{
	bool is_live = row != NULL && petal_note_is_live(&row->note);

	if (row == NULL)
		return note;
	note.count += row->note.count;
	note.bytes += row->note.bytes;
	note.taken_count = row->note.taken_count;
	note.taken_bytes = row->note.taken_bytes;
	if (is_live) {
		note.first = row->note.first;
		note.low = row->note.low;
		note.lost = row->note.lost;
		note.accepted_ns = row->note.accepted_ns;
		note.longest = MAX(note.longest, row->note.longest);
	}
	return note;
}

static void end_merge(struct petal_primary *p)
{
	struct history_merge *merge = &p->retention.history->merge;

	shelves_close_reader(&merge->reader);
	*merge = (struct history_merge){ 0 };
}

static bool finish(struct petal_primary *p)
{
	const struct petal_note *pack = &p->retention.shelves->unfinished.note;
	struct history_merge *merge = &p->retention.history->merge;
	struct history *h = &p->retention.history->at[pack->queue - 1];
	bool is_first = p->retention.shelves->live_count == 0;
	struct petal_note notes[2] = { extend(
		shelves_row(p->retention.shelves, pack->row), *pack) };

	if (merge->source != 0)
		notes[1] = history_behind(
			shelves_row(p->retention.shelves, merge->source)->note,
			(const void *)merge->reader.part->bytes);
	if (!history_note(p, notes, merge->source != 0 ? 2 : 1))
		return false;
	shelves_row(p->retention.shelves, pack->row)->is_open =
		merge->source == 0 || petal_note_is_merging(pack);
	/* Later notes replace this one, so carrying wins something again. */
	p->retention.carry.work_pos = p->retention.shelves->end_pos;
	if (merge->source != 0) {
		merge->row = pack->row;
		merge->copied = pack->high;
		merge->source = 0;
	} else {
		h->row = pack->row;
		h->packed = pack->high;
		history_drop(p, &h->tail, pack->high);
		p->retention.history->is_dirty |=
			(h->entry.flags & PETAL_HISTORY_PACKED) == 0;
		h->entry.flags |= PETAL_HISTORY_PACKED;
	}
	shelves_end(p, is_first);
	return true;
}

bool primary_finish_history(struct petal_primary *p, bool is_stored)
{
	const struct petal_note *pack = &p->retention.shelves->unfinished.note;
	const struct history_merge *merge = &p->retention.history->merge;
	const struct shelves_row *source =
		shelves_row(p->retention.shelves, merge->source);

	if (pack->high > petal_history_floor(p, pack->queue - 1) &&
	    (merge->source == 0 ||
	     (!yields_to_disk(p) && source != NULL &&
	      source->note.first == merge->reader.name.number)))
		return is_stored && finish(p);
	if (merge->source != 0)
		end_merge(p);
	shelves_abort(p);
	return true;
}

/* New packs. */

static bool may_grow(const struct petal_primary *p)
{
	return p->retention.size.is_small &&
	       petal_load(&petal_size_marks(p->log)->cannot_grow,
			  PETAL_RELAXED) == PETAL_SIZE_FREE;
}

static bool is_due(struct petal_primary *p, const struct history *h,
		   uint64_t all_bytes)
{
	uint64_t whole = p->log->geometry.data_bytes;
	uint64_t age_ns = history_day_ns(p) -
			  history_message(&h->tail, h->tail.first)->time_ns;

	if ((h->entry.flags & PETAL_HISTORY_PACKED) == 0)
		return true;
	if (h->tail.holds.bytes < whole / 512)
		return false;
	if (!may_grow(p))
		return all_bytes >= MIN(whole / 16, PETAL_PACK_FULL_BYTES) ||
		       (p->retention.carry.is_wanted &&
			all_bytes >= whole / 64);
	if (all_bytes >= whole / 16 && age_ns < SMALL_NS)
		shelves_wake(p, p->queues.memos.now_ns + SMALL_NS - age_ns);
	return all_bytes >= whole / 16 && age_ns >= SMALL_NS;
}

static bool store_tail(struct petal_primary *p)
{
	uint64_t most =
		MIN(p->log->geometry.data_bytes / 8, PETAL_PACK_FULL_BYTES);
	struct history *at = p->retention.history->at, *best = NULL;
	uint64_t all_bytes = 0;
	struct petal_pack *pack;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		all_bytes += at[i].tail.holds.bytes;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (at[i].tail.bytes > (best == NULL ? 0 : best->tail.bytes) &&
		    is_due(p, &at[i], all_bytes) &&
		    (has_row_for_tail(p) || open_row(p, at[i].row) != NULL))
			best = &at[i];
	}
	if (best == NULL)
		return false;
	/* Retention drops whole packs. */
	if (best->entry.retention.bytes != 0)
		most = MIN(most, best->entry.retention.bytes / 8);
	if (history_copy(p, best, best->tail.first, most, &pack) < 0)
		return false;
	begin(p, (unsigned)(best - at), open_row(p, best->row), pack);
	return true;
}

/* Merges. */

static bool rests(struct petal_primary *p, const struct shelves_row *row)
{
	struct history_merge *merge = &p->retention.history->merge;

	if (p->queues.memos.now_ns >= row->rest_ns)
		return false;
	if (merge->rest_ns == 0 || row->rest_ns < merge->rest_ns)
		merge->rest_ns = row->rest_ns;
	return true;
}

static uint64_t packs_of(const struct shelves_row *row)
{
	return row->note.end - row->note.first;
}

/* Counts the packs that an interrupted merge has yet to copy. */
static uint64_t packs_left(const struct petal_shelves *s,
			   const struct petal_note *target)
{
	uint64_t count = 0;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct shelves_row *row = &s->rows[n];

		if (history_has_row(row, target->queue - 1) &&
		    row->note.high > target->high &&
		    row->note.low <= target->base)
			count += packs_of(row);
	}
	return count;
}

/* Returns how much the sizes of two neighbours differ; 0: their merge cannot begin. */
static uint64_t ratio_of(struct petal_primary *p, const struct shelves_row *row,
			 const struct shelves_row *next)
{
	uint64_t a = packs_of(row), b = packs_of(next);

	if (free_rows(p) == 0 || row->is_open || next->is_open ||
	    a + b > PETAL_PACK_NUMBER_MAX || rests(p, row))
		return 0;
	return MAX(a, b) / MIN(a, b);
}

/*
 * Chooses an interrupted merge, or else the neighbours whose sizes differ least, and the smaller
 * ones of equal pairs. When rows are scarce, it chooses the shortest merge of either kind.
 */
static void choose_rows(struct petal_primary *p)
{
	const struct petal_shelves *s = p->retention.shelves;
	struct history_merge *merge = &p->retention.history->merge;
	uint64_t best = UINT64_MAX;
	unsigned most = shelves_rows_max(s, p->log->geometry.data_bytes);
	bool are_scarce = free_rows(p) <= most / 4;
	bool are_many = s->history_count >= most / 8 * 3 || free_rows(p) <= 3;

	merge->seen_pos = s->end_pos;
	merge->rest_ns = 0;
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct shelves_row *row = &s->rows[n], *next;
		bool goes_on = petal_note_is_merging(&row->note);
		unsigned i = row->note.queue - 1;
		uint64_t ratio, cost;

		if (!history_has_row(row, i) || (!goes_on && !are_many))
			continue;
		next = history_row(p, i, row->note.high, 0);
		if (next == NULL || rests(p, next))
			continue;
		ratio = ratio_of(p, row, next);
		cost = goes_on ? packs_left(s, &row->note)
			       : (are_scarce ? 0 : ratio << 32) |
					 (packs_of(row) + packs_of(next));
		if ((goes_on ? cost : ratio) == 0 || cost >= best)
			continue;
		best = cost;
		merge->queue = i;
		merge->row = goes_on ? row->note.row : 0;
		merge->copied = goes_on ? row->note.high : row->note.low - 1;
		merge->until = goes_on ? row->note.base : next->note.high;
	}
}

/* Once the copies have expired, the next pack may not be the one that their name stands for. */
static bool may_copy(const struct petal_primary *p,
		     const struct shelves_row *source,
		     const struct shelves_row *target)
{
	const struct history_merge *merge = &p->retention.history->merge;

	if (source == NULL || source->note.low > merge->until ||
	    p->queues.memos.now_ns < source->rest_ns)
		return false;
	return merge->row == 0
		       ? free_rows(p) > 0
		       : target != NULL && petal_note_is_live(&target->note);
}

static void copy_pack(struct petal_primary *p)
{
	struct history_merge *merge = &p->retention.history->merge;
	struct shelves_row *row =
		history_row(p, merge->queue, merge->copied, 0);
	const struct shelves_row *target = open_row(p, merge->row);
	const struct petal_pack_head *head;
	struct petal_pack_name name;
	struct petal_pack *copy;

	if (row != NULL && merge->tries.failures >= 2)
		row->rest_ns = p->queues.memos.now_ns + REST_NS;
	if (!may_copy(p, row, target)) {
		end_merge(p);
		shelves_wake(p, p->queues.memos.now_ns);
		return;
	}
	name = (struct petal_pack_name){ row->note.row, row->note.first, 0 };
	if (shelves_entry(p, HISTORY_MERGE_READER, &merge->tries, name, 0,
			  PETAL_PACK_BYTES_MAX, &head) == NULL)
		return;
	if (!petal_pack_is_whole(merge->reader.part, name)) {
		merge->reader.has_failed = true;
		shelves_wake(p, p->queues.memos.now_ns);
		return;
	}
	copy = petal_pack_open(0, head->bytes);
	if (copy == NULL)
		return;
	memcpy(copy->bytes, head, head->bytes);
	merge->source = name.row;
	begin(p, merge->queue, target, copy);
}

void history_store(struct petal_primary *p)
{
	const struct history_merge *merge = &p->retention.history->merge;

	if (p->retention.shelves->unfinished.pack != NULL ||
	    !shelves_has_disks(p) || store_tail(p))
		return;
	/* Producers that wait go first, unless they wait for a row. */
	if (yields_to_disk(p) ||
	    (p->retention.carry.is_wanted && free_rows(p) > 4) ||
	    shelves_merges_pause(p))
		return;
	if (merge->until == 0 &&
	    (merge->seen_pos != p->retention.shelves->end_pos ||
	     (merge->rest_ns != 0 && p->queues.memos.now_ns >= merge->rest_ns)))
		choose_rows(p);
	if (merge->until != 0)
		copy_pack(p);
	else if (merge->rest_ns != 0)
		shelves_wake(p, merge->rest_ns);
}
