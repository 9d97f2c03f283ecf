/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/backlog/peek.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"

/* The limits of one step, which holds up the replicator. A longer message comes alone. */
#define COPIES_MAX 4096u
#define COPY_BYTES (1u << 20)
#define WINDOW_BYTES (64u << 10)
#define HEAD_BYTES ((uint32_t)sizeof(struct petal_pack_head))
/* The most packs, and bytes of packs, that a step reads from rows that are not sorted by name. */
#define UNSORTED_PACKS_MAX 1024u
#define UNSORTED_BYTES (32u << 20)

/* A message in a pack, or else in the record at @pos. */
struct found {
	uint64_t name, key;
	const struct petal_pack_entry *entry;
	struct petal_queue_item item;
	uint64_t pos;
};

struct step {
	struct petal_peek *peek;
	struct petal_primary *p;
	uint64_t last; /* messages with a higher name may be missing */
	uint32_t count;
	struct found found[2 * COPIES_MAX];
	uint32_t unsorted_count;
	struct unsorted {
		const struct petal_note *note;
		const struct petal_peek_part *part;
	} unsorted[UNSORTED_PACKS_MAX];
};

/* Collecting. */

static int compare_names(const void *a, const void *b)
{
	const struct found *x = a, *y = b;

	return (x->name > y->name) - (x->name < y->name);
}

static void keep_first(struct step *step)
{
	qsort(step->found, step->count, sizeof(step->found[0]), compare_names);
	if (step->count > COPIES_MAX)
		step->last = MIN(step->last, step->found[COPIES_MAX - 1].name);
	while (step->count > 0 &&
	       (step->count > COPIES_MAX ||
		step->found[step->count - 1].name > step->last))
		step->count--;
}

static bool is_own(const struct step *step, const struct found *found)
{
	const unsigned i = step->peek->queue;

	return found->entry != NULL ? shelves_is_own(step->p, i, found->entry)
				    : primary_home(step->p, i, &found->item,
						   found->key) == PRIMARY_OWN;
}

static void add(struct step *step, struct found found, uint64_t lapse_ns)
{
	if (found.name <= step->peek->after || found.name > step->last ||
	    !is_own(step, &found) ||
	    (lapse_ns != 0 && lapse_ns <= step->p->queues.memos.now_ns))
		return;
	step->found[step->count++] = found;
	if (step->count == 2 * COPIES_MAX)
		keep_first(step);
}

static void add_item(struct step *step, const struct petal_queue_item *item,
		     uint64_t pos, uint64_t key, uint64_t lapse_ns)
{
	add(step, (struct found){ shelves_name(item), key, NULL, *item, pos },
	    lapse_ns);
}

/* Messages in the ring. */

static void add_slots(struct step *step)
{
	unsigned i = step->peek->queue;
	const struct petal_queue *table = &step->p->log->queues[i];
	uint64_t end = petal_queue_end(table);
	struct petal_queue_found found;

	for (uint64_t at =
		     end - MIN(petal_queue_used(table), table->slot_count);
	     at != end; at++) {
		if (petal_queue_look(table, at, &found) != -ENOENT)
			add_item(step, &found.item,
				 petal_holds_at(&step->p->queues.holds[i], at)
					 ->pos,
				 found.key, found.lapse_ns);
	}
}

/* Each message has a hold. After a burst, most places of the table are free. */
static void add_aside(struct step *step)
{
	const struct petal_aside *aside =
		&step->p->queues.aside[step->peek->queue];

	for (unsigned run = 0; run < PETAL_HOLDS_RUNS; run++) {
		for (uint32_t next = aside->holds.oldest[run]; next != 0;) {
			const struct petal_aside_message *m =
				&aside->messages[next - 1];
			const struct petal_hold *hold =
				petal_holds_at(&aside->holds, next - 1);

			add_item(step, &m->item, hold->pos, m->terms.key,
				 m->terms.lapse_ns);
			next = hold->newer;
		}
	}
}

/* Those that an older epoch has carried, and that have found no slot yet. */
static void add_copies(struct step *step)
{
	const struct petal_primary *p = step->p;
	unsigned i = step->peek->queue;

	for (uint32_t at = p->queues.copies_from[i];
	     at < p->queues.copies_to[i]; at++) {
		const struct petal_primary_copy *copy = &p->queues.copies[at];

		add_item(step, &copy->item, copy->item.pos, copy->terms.key,
			 primary_moment(primary_copied_ns(p, copy),
					copy->expires_ns));
	}
}

static void add_unread(struct step *step, const struct petal_queue_item *item,
		       struct petal_queue_terms terms)
{
	if (!primary_is_done(step->p, step->peek->queue + 1, item))
		add_item(step, item, item->pos, terms.key, terms.lapse_ns);
}

/* Returns false if the record is damaged. */
static bool add_record(struct step *step, const struct petal_mpsc_view *view,
		       uint32_t first_put)
{
	const struct petal_record_durable *record = (void *)view->record;
	const struct petal_primary *p = step->p;
	uint32_t queue = step->peek->queue + 1;
	struct petal_queue_item item;
	struct petal_txn txn;

	if (view->type != PETAL_RECORD_TYPE_TXN) {
		item = primary_data_item(view);
		if (record->queue == queue &&
		    view->type < PETAL_RECORD_TYPE_OURS)
			add_unread(step, &item,
				   (struct petal_queue_terms){ 0 });
		return true;
	}
	if (primary_read_txn(p, view, &txn) < 0)
		return false;
	for (uint32_t n = first_put;
	     n < txn.put_count && !primary_is_carried(view, &txn, 0); n++) {
		item = primary_put_item(view, &txn, n);
		if (txn.puts[n].queue == queue && !txn.puts[n].is_dropped)
			add_unread(
				step, &item,
				primary_terms(
					&txn, n,
					primary_since(p, view,
						      p->queues.memos.now_ns)));
	}
	return true;
}

/* The records that a late queue has yet to read: see primary/dispatch.c. False: one is damaged. */
static bool add_late(struct step *step)
{
	const struct petal_primary *p = step->p;
	const struct petal_primary_place *place =
		&p->queues.places[step->peek->queue];
	struct petal_mpsc_view view;

	if ((p->queues.late >> step->peek->queue & 1) == 0)
		return true;
	for (uint64_t pos = place->pos; pos < p->dispatched_pos;
	     pos = view.end) {
		uint64_t lsn;

		if (petal_mpsc_peek(&p->log->ring, pos, &view) != 0 ||
		    view.length < PETAL_RECORD_ENVELOPE_BYTES)
			return false;
		lsn = ((const struct petal_record_durable *)view.record)->lsn;
		if (lsn > step->last >> 8)
			break;
		if (lsn >= step->peek->after >> 8 &&
		    !add_record(step, &view,
				pos == place->pos ? place->had_puts : 0))
			return false;
	}
	return true;
}

/* Messages in packs. */

static const struct petal_pack_head *head_of(const struct petal_peek_part *part)
{
	return (const void *)part->pack->bytes;
}

static const struct petal_pack_entry *
entry_at(const struct petal_peek_part *part, uint32_t at)
{
	return (const void *)(part->pack->bytes + (at - part->pack->offset));
}

static uint32_t end_of(const struct petal_peek_part *part, uint32_t at)
{
	const struct petal_pack_entry *entry = entry_at(part, at);

	return at +
	       (uint32_t)petal_pack_entry_bytes(entry->flags, entry->length);
}

static void want(struct petal_peek *peek, uint64_t row, uint32_t number,
		 uint32_t offset, uint32_t length)
{
	peek->wanted = (struct petal_pack_name){ row, number, 0 };
	peek->offset = offset;
	peek->length = length;
}

/* A head, or a whole pack. Returns NULL if the part has to be read. */
static const struct petal_peek_part *part_of(struct petal_peek *peek,
					     uint64_t row, uint32_t number,
					     bool with_entries)
{
	want(peek, row, number, 0,
	     with_entries ? PETAL_PACK_BYTES_MAX : HEAD_BYTES);
	for (uint32_t n = 0; n < peek->part_count; n++) {
		const struct petal_peek_part *part = &peek->parts[n];

		if (petal_pack_is(part->name, peek->wanted) &&
		    (part->first != 0) == with_entries)
			return part;
	}
	return NULL;
}

static bool is_sorted(const struct petal_note *note)
{
	return note->kind == PETAL_SHELF_READY || petal_note_is_withdrawn(note);
}

static void add_part(struct step *step, const struct petal_note *note,
		     const struct petal_peek_part *part)
{
	const uint32_t front = part->name.number == note->first ? note->offset
								: 0;

	for (uint32_t at = MAX(part->first, front); at <= part->last;
	     at = end_of(part, at)) {
		const struct petal_pack_entry *entry = entry_at(part, at);

		if (entry->name > step->last && is_sorted(note))
			return;
		if (entry->name > step->peek->after &&
		    shelves_entry_waits(step->p->retention.shelves, note,
					entry))
			add(step,
			    (struct found){ .name = entry->name,
					    .key = entry->key,
					    .entry = entry },
			    shelves_local_ns(step->p, entry->lapse_ns));
	}
}

/* Asks for a window of a sorted row before which no name is above the position, or for a head. */
static void want_window(struct step *step, const struct petal_note *note)
{
	const struct shelves_bookmark *marks =
		step->p->retention.shelves->bookmarks;
	struct petal_peek *peek = step->peek;
	uint32_t from = note->first,
		 to = note->low > peek->after ? from : note->end - 1;
	uint32_t offset = HEAD_BYTES;

	for (unsigned n = 0; n < SHELVES_BOOKMARKS; n++) {
		if (marks[n].row == note->row &&
		    marks[n].number >= note->first &&
		    marks[n].low <= peek->after &&
		    peek->after <= marks[n].high) {
			from = to = marks[n].number;
			offset = marks[n].offset;
		}
	}
	while (from < to) {
		uint32_t middle = from + (to - from) / 2;
		const struct petal_peek_part *part =
			part_of(peek, note->row, middle, false);

		if (part == NULL)
			return;
		if (head_of(part)->high <= peek->after)
			from = middle + 1;
		else
			to = middle;
	}
	want(peek, note->row, from,
	     from == note->first ? MAX(offset, note->offset) : offset,
	     WINDOW_BYTES);
}

/* Returns the row's latest window, unless consumers have finished its pack. */
static const struct petal_peek_part *window_of(const struct petal_peek *peek,
					       const struct petal_note *note)
{
	for (uint32_t n = peek->part_count; n-- > 0;) {
		const struct petal_peek_part *part = &peek->parts[n];

		if (part->name.row == note->row &&
		    part->name.number >= note->first && part->first != 0)
			return part;
	}
	return NULL;
}

static void remember(struct petal_shelves *s, struct shelves_bookmark mark)
{
	s->bookmarks[s->next_bookmark++ % SHELVES_BOOKMARKS] = mark;
}

/* Adds the row's first window with a message above the position. False: a part has to be read. */
static bool add_row(struct step *step, const struct petal_note *note)
{
	const struct petal_peek_part *part = window_of(step->peek, note);
	const struct petal_pack_entry *last;
	struct shelves_bookmark next;
	bool ends_pack;

	if (part == NULL) {
		want_window(step, note);
		return false;
	}
	last = entry_at(part, part->last);
	ends_pack = (last->flags & PETAL_PACK_LAST) != 0;
	next = (struct shelves_bookmark){ note->row, last->name, last->name,
					  part->name.number + ends_pack,
					  ends_pack
						  ? HEAD_BYTES
						  : end_of(part, part->last) };
	if (next.number < note->end && last->name <= step->peek->after) {
		want(step->peek, next.row, next.number, next.offset,
		     WINDOW_BYTES);
		return false;
	}
	remember(step->p->retention.shelves,
		 (struct shelves_bookmark){ note->row, step->peek->after,
					    last->name - 1, part->name.number,
					    part->first });
	if (next.number < note->end) {
		remember(step->p->retention.shelves, next);
		step->last = MIN(step->last, last->name);
	}
	add_part(step, note, part);
	return true;
}

static bool is_backlog(const struct step *step, const struct petal_note *note)
{
	return petal_note_is_live(note) && !petal_note_is_history(note) &&
	       note->queue == step->peek->queue + 1;
}

static bool overlaps(const struct step *step, uint64_t low, uint64_t high)
{
	return high > step->peek->after && low <= step->last;
}

static bool is_ahead(const struct step *step, const struct petal_note *note)
{
	return is_backlog(step, note) && overlaps(step, note->low, note->high);
}

/* The lowest row comes first, because its window usually excludes the others. As add_row(). */
static bool add_rows(struct step *step)
{
	const struct petal_shelves *s = step->p->retention.shelves;
	const struct petal_note *lowest = NULL;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (is_sorted(note) && is_ahead(step, note) &&
		    (lowest == NULL || note->low < lowest->low))
			lowest = note;
	}
	if (lowest != NULL && !add_row(step, lowest))
		return false;
	keep_first(step);
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (note != lowest && is_sorted(note) && is_ahead(step, note) &&
		    !add_row(step, note))
			return false;
	}
	return true;
}

/* Any pack of a later or behind shelf may have the next name. The heads tell which ones do. */

/* Lists the packs that have names in the step's range. Returns 0, PETAL_PEEK_READ or -ERANGE. */
static int list_unsorted(struct step *step)
{
	const struct petal_shelves *s = step->p->retention.shelves;
	unsigned count = 0;

	step->unsorted_count = 0;
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (is_sorted(note) || !is_ahead(step, note))
			continue;
		if (note->end - note->first > UNSORTED_PACKS_MAX - count)
			return -ERANGE;
		count += note->end - note->first;
		for (uint32_t number = note->first; number < note->end;
		     number++) {
			const struct petal_peek_part *part =
				part_of(step->peek, note->row, number, false);

			if (part == NULL)
				return PETAL_PEEK_READ;
			if (!overlaps(step, head_of(part)->low,
				      head_of(part)->high))
				continue;
			step->unsorted[step->unsorted_count++] =
				(struct unsorted){ note, part };
		}
	}
	return 0;
}

static int compare_lows(const void *a, const void *b)
{
	const uint64_t x = head_of(((const struct unsorted *)a)->part)->low;
	const uint64_t y = head_of(((const struct unsorted *)b)->part)->low;

	return (x > y) - (x < y);
}

/* Ends the step's range where the packs become too many, and reads them. As list_unsorted(). */
static int read_unsorted(struct step *step)
{
	uint64_t bytes = 0, further_bytes = 0;
	int err = list_unsorted(step);

	if (err != 0)
		return err;
	qsort(step->unsorted, step->unsorted_count, sizeof(step->unsorted[0]),
	      compare_lows);
	for (uint32_t n = 0; n < step->unsorted_count; n++) {
		const struct petal_pack_head *head =
			head_of(step->unsorted[n].part);
		bool is_further = head->low - 1 > step->peek->after;

		bytes += head->bytes;
		if (bytes > UNSORTED_BYTES && !is_further)
			return -ERANGE;
		if (bytes > UNSORTED_BYTES || further_bytes > COPY_BYTES) {
			step->last = head->low - 1;
			step->unsorted_count = n;
		}
		further_bytes += is_further ? head->bytes : 0;
	}
	for (uint32_t n = 0; n < step->unsorted_count; n++) {
		struct unsorted *one = &step->unsorted[n];
		const struct petal_pack_name name = one->part->name;

		one->part = part_of(step->peek, name.row, name.number, true);
		if (one->part == NULL)
			return PETAL_PEEK_READ;
	}
	return 0;
}

/* Copying. */

static struct petal_pack_entry entry_of(const struct found *found)
{
	bool is_traced = found->entry != NULL ? (found->entry->flags &
						 PETAL_PACK_TRACED) != 0
					      : found->item.is_traced;

	return (struct petal_pack_entry){
		.length = found->entry != NULL ? found->entry->length
					       : found->item.length,
		.name = found->name,
		.key = found->key,
		.flags = PETAL_PACK_STAMPED |
			 (is_traced ? PETAL_PACK_TRACED : 0),
	};
}

static const uint8_t *bytes_of(const struct petal_primary *p,
			       const struct found *found)
{
	return found->entry != NULL
		       ? petal_pack_payload(found->entry)
		       : petal_log_at(p->log,
				      found->item.pos + found->item.offset);
}

/* Returns as petal_peek_step(). */
static int copy(struct step *step, struct petal_pack **ret_pack)
{
	uint64_t bytes = sizeof(struct petal_pack_head), whole_pos = UINT64_MAX;
	struct petal_primary *p = step->p;
	uint32_t count = 0;
	uint8_t *to;

	for (; count < step->count && bytes < COPY_BYTES; count++) {
		const struct found *found = &step->found[count];
		const struct petal_pack_entry entry = entry_of(found);
		uint64_t more =
			petal_pack_entry_bytes(entry.flags, entry.length);

		if (count > 0 && more > COPY_BYTES)
			break;
		if (found->entry == NULL &&
		    !primary_is_whole(p, &found->item, found->pos,
				      &whole_pos)) {
			p->damaged = true;
			return -EAGAIN;
		}
		bytes += more;
	}
	*ret_pack = petal_pack_open(0, (uint32_t)bytes);
	if (*ret_pack == NULL)
		return -ENOMEM;
	to = mempcpy((*ret_pack)->bytes,
		     &(struct petal_pack_head){ .count = count },
		     sizeof(struct petal_pack_head));
	for (uint32_t n = 0; n < count; n++) {
		const struct found *found = &step->found[n];
		const struct petal_pack_entry entry = entry_of(found);

		to = petal_pack_write_stamped(
			to, &entry, petal_primary_stamp(p, found->name >> 8),
			bytes_of(p, found));
	}
	petal_pack_seal(*ret_pack);
	return PETAL_PEEK_COPIED;
}

/* Returns as petal_peek_step(); or -EINTR: the position has moved past expired messages. */
static int search(struct step *step, struct petal_pack **ret_pack)
{
	struct petal_peek *peek = step->peek;
	const struct petal_primary *p = step->p;
	const struct shelves_queue *q =
		&p->retention.shelves->queues[peek->queue];
	int err;

	step->count = 0;
	/* The messages of a load have left their row, and have no place until it is visible. */
	step->last = q->load_pos != 0 && q->load_high > peek->after
			     ? q->load_low - 1
			     : UINT64_MAX;
	if (step->last <= peek->after)
		return -EAGAIN;
	err = read_unsorted(step);
	if (err != 0)
		return err;
	if (!add_rows(step))
		return PETAL_PEEK_READ;
	for (uint32_t n = 0; n < step->unsorted_count; n++)
		add_part(step, step->unsorted[n].note, step->unsorted[n].part);
	add_slots(step);
	add_aside(step);
	add_copies(step);
	if (!add_late(step)) {
		step->p->damaged = true;
		return -EAGAIN;
	}
	keep_first(step);
	if (step->count > 0)
		return copy(step, ret_pack);
	if (step->last == UINT64_MAX)
		return PETAL_PEEK_END;
	peek->after = step->last;
	petal_peek_drop_parts(peek);
	return -EINTR;
}

int petal_peek_step(struct petal_peek *peek, struct petal_primary *p,
		    struct petal_pack **ret_pack)
{
	uint64_t purged_lsn = p->queues.lapse.purged_lsn[peek->queue];
	struct step *step = malloc(sizeof(*step));
	int result = -ENOMEM;

	*ret_pack = NULL;
	if (step == NULL)
		return result;
	step->peek = peek;
	step->p = p;
	peek->after =
		MAX(peek->after, petal_pack_message(purged_lsn, UINT8_MAX));
	do
		result = search(step, ret_pack);
	while (result == -EINTR);
	free(step);
	return result;
}
