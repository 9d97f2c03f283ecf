/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts which messages in packs are due. Only the counts of a queue depend on this file.
 *
 * A ready or behind row has its delays in any order, so it has a histogram of their ends. Always
 * true: that covers exactly the waiting entries before the row's cursor. The primary enters its own
 * packs from memory. It reads an older pack only if its head shows a pending delay.
 *
 * A later row is sorted, so its cursor just stops at the first entry that is not due.
 *
 * Rejected: an estimate from the note. One long delay among short ones makes it arbitrarily wrong.
 */
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"

#define HEAD_BYTES 4096u
#define SORTED_BYTES (32u << 10)
#define UNSORTED_BYTES (256u << 10)
/* The cursor of a later row moves so often, and the ready tail is counted. */
#define RECOUNT_NS PETAL_S(1)
/* A row with an unreadable pack rests so long. */
#define REST_NS PETAL_S(10)
/* A bucket is at most this part of a delay wide. So each doubling of delays adds 512 at most. */
#define PRECISION 256u
#define BUCKET_LEAST_NS PETAL_MS(20)

static uint64_t clock_of(const struct petal_primary *p)
{
	return shelves_ring_ns(p, p->queues.memos.now_ns);
}

static struct shelves_queue *queue_of(const struct petal_primary *p,
				      const struct shelves_row *row)
{
	return &p->retention.shelves->queues[row->note.queue - 1];
}

static bool has_histogram(const struct petal_note *note)
{
	return note->kind == PETAL_SHELF_READY ||
	       note->kind == PETAL_SHELF_BEHIND;
}

static uint64_t cursor_of(const struct shelves_row *row)
{
	return MAX(row->due.cursor,
		   shelves_place(row->note.first, row->note.offset));
}

static bool is_at_end(const struct shelves_row *row)
{
	return cursor_of(row) >= shelves_place(row->note.end, 0);
}

/* The histogram. */

uint64_t shelves_bucket_ns(const struct petal_pack_entry *entry)
{
	uint64_t due_ns = shelves_moment(entry->due_ns, entry->lapse_ns);
	uint64_t delay_ns = due_ns - MIN(entry->accepted_ns, due_ns);
	int shift = 63 -
		    __builtin_clzll(MAX(delay_ns / PRECISION, BUCKET_LEAST_NS));

	return due_ns >> shift << shift;
}

/* Returns the first bucket from @due_ns on. */
static uint32_t find(const struct shelves_due *due, uint64_t due_ns)
{
	uint32_t from = 0, to = due->bucket_count;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;

		if (due->buckets[middle].due_ns < due_ns)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

/* Without memory, the message counts as due. */
static void add(struct petal_primary *p, struct shelves_row *row,
		uint64_t due_ns)
{
	struct shelves_due *due = &row->due;
	struct shelves_bucket *buckets = due->buckets;
	uint32_t at = find(due, due_ns);

	if (due_ns <= clock_of(p))
		return;
	if (at == due->bucket_count || buckets[at].due_ns != due_ns) {
		buckets = realloc(buckets,
				  (due->bucket_count + 1) * sizeof(*buckets));
		if (buckets == NULL)
			return;
		memmove(buckets + at + 1, buckets + at,
			(due->bucket_count++ - at) * sizeof(*buckets));
		buckets[at] = (struct shelves_bucket){ due_ns, 0 };
		due->buckets = buckets;
	}
	buckets[at].count++;
	queue_of(p, row)->early[row->note.kind]++;
}

static void subtract(struct petal_primary *p, struct shelves_row *row,
		     uint64_t due_ns)
{
	struct shelves_due *due = &row->due;
	uint32_t at = find(due, due_ns);

	if (at == due->bucket_count || due->buckets[at].due_ns != due_ns ||
	    due->buckets[at].count == 0)
		return;
	due->buckets[at].count--;
	queue_of(p, row)->early[row->note.kind]--;
}

static void drop_first(struct petal_primary *p, struct shelves_row *row,
		       uint32_t count)
{
	struct shelves_due *due = &row->due;

	if (count == 0)
		return;
	for (uint32_t n = 0; n < count; n++)
		queue_of(p, row)->early[row->note.kind] -=
			due->buckets[n].count;
	due->bucket_count -= count;
	memmove(due->buckets, due->buckets + count,
		due->bucket_count * sizeof(*due->buckets));
}

void shelves_reset_due(struct petal_primary *p, struct shelves_row *row)
{
	drop_first(p, row, row->due.bucket_count);
	free(row->due.buckets);
	row->due = (struct shelves_due){ 0 };
}

/* Adds or subtracts the last @count entries of the unfinished pack. */
static void apply(struct petal_primary *p, struct shelves_row *row,
		  uint64_t count,
		  void (*change)(struct petal_primary *p,
				 struct shelves_row *row, uint64_t due_ns))
{
	const struct shelves_unfinished *u = &p->retention.shelves->unfinished;
	uint64_t at = sizeof(struct petal_pack_head);

	if (count == 0 || u->note.last_due_ns <= clock_of(p))
		return;
	for (uint64_t left = u->note.count; left > 0; left--) {
		const struct petal_pack_entry *entry =
			(const void *)(u->pack->bytes + at);

		if (left <= count)
			change(p, row, shelves_bucket_ns(entry));
		at += petal_pack_entry_bytes(entry->flags, entry->length);
	}
}

void shelves_count_stored(struct petal_primary *p, struct shelves_row *row)
{
	const struct petal_note *pack = &p->retention.shelves->unfinished.note;

	if (!has_histogram(pack) ||
	    cursor_of(row) != shelves_place(pack->first, 0))
		return;
	apply(p, row, pack->count, add);
	row->due.cursor = shelves_place(pack->end, 0);
}

void shelves_count_loaded(struct petal_primary *p,
			  const struct shelves_load *load)
{
	struct shelves_row *row =
		shelves_row(p->retention.shelves, load->note.row);
	const struct shelves_reader *reader = &queue_of(p, row)->reader;

	for (unsigned n = 0; row->due.bucket_count > 0 && n < load->count;
	     n++) {
		const uint8_t *at = (const uint8_t *)load->entries[n];
		uint32_t offset = reader->part->offset +
				  (uint32_t)(at - reader->part->bytes);

		if (shelves_place(reader->name.number, offset) <
		    row->due.cursor)
			subtract(p, row, shelves_bucket_ns(load->entries[n]));
	}
}

void shelves_count_merged(struct petal_primary *p,
			  const struct petal_note *source, bool has_lost)
{
	struct shelves_row *row =
		shelves_row(p->retention.shelves, source->row);

	if (!has_histogram(source) || !petal_note_is_live(source))
		return;
	/* Such rows are copied one after the other, so one that goes on has ended the pack. */
	if (is_at_end(row) && !has_lost &&
	    shelves_held_row(p->retention.shelves) == NULL)
		apply(p, row, source->taken_count - row->note.taken_count,
		      subtract);
	else
		shelves_reset_due(p, row);
}

/* The cursors. */

static const struct petal_pack_entry *
read_at(struct petal_primary *p, const struct shelves_row *row, uint64_t at,
	uint32_t ahead, const struct petal_pack_head **ret_head)
{
	const struct petal_pack_name name = { row->note.row,
					      (uint32_t)(at >> 32), 0 };

	return shelves_entry(p, SHELVES_DUE_READER,
			     &p->retention.shelves->due.tries, name,
			     (uint32_t)at,
			     (uint32_t)at == 0 ? HEAD_BYTES : ahead, ret_head);
}

static uint64_t next_pack(uint64_t at)
{
	return (at | UINT32_MAX) + 1;
}

static uint64_t next_entry(uint64_t at, const struct petal_pack_entry *entry)
{
	if ((entry->flags & PETAL_PACK_LAST) != 0)
		return next_pack(at);
	return at + ((uint32_t)at == 0 ? sizeof(struct petal_pack_head) : 0) +
	       petal_pack_entry_bytes(entry->flags, entry->length);
}

/* Passes an entry or a pack. Returns false if it waits for a read. */
static bool advance_unsorted(struct petal_primary *p, struct shelves_row *row)
{
	uint64_t at = cursor_of(row);
	const struct petal_pack_head *head = NULL;
	const struct petal_pack_entry *entry =
		read_at(p, row, at, UNSORTED_BYTES, &head);

	if (entry == NULL)
		return false;
	if (head != NULL && head->last_due < petal_pack_time(clock_of(p))) {
		row->due.cursor = next_pack(at);
		return true;
	}
	if (shelves_entry_waits(p->retention.shelves, &row->note, entry))
		add(p, row, shelves_bucket_ns(entry));
	row->due.cursor = next_entry(at, entry);
	return true;
}

/* The same for a later row. If the first entry of the next pack is due, this whole pack is. */
static bool advance_sorted(struct petal_primary *p, struct shelves_row *row)
{
	struct shelves_due *due = &row->due;
	uint64_t at = cursor_of(row), due_ns;
	bool skips = clock_of(p) >= due->next_pack_ns &&
		     (at >> 32) + 1 < row->note.end;
	const struct petal_pack_head *head = NULL;
	const struct petal_pack_entry *entry;

	if (skips)
		at = next_pack(at);
	entry = read_at(p, row, at, SORTED_BYTES, &head);
	if (entry == NULL)
		return false;
	due_ns = shelves_order(&row->note, entry);
	if (due_ns <= clock_of(p)) {
		due->passed =
			1 + MAX(head != NULL ? head->count_before : due->passed,
				row->note.taken_count);
		due->cursor = next_entry(at, entry);
	} else if (skips) {
		due->next_pack_ns = due_ns;
	} else {
		due->rest_ns = MAX(due_ns, clock_of(p) + RECOUNT_NS);
	}
	return true;
}

/* Whether due messages stay on disk. Otherwise the next load takes them. */
static bool lacks_credit(const struct petal_primary *p,
			 const struct shelves_row *row)
{
	return row->note.kind == PETAL_SHELF_LATER &&
	       !petal_note_is_withdrawn(&row->note) &&
	       queue_of(p, row)->side_credit <
		       (int64_t)p->retention.shelves->share / 4;
}

static bool needs_reads(const struct petal_primary *p,
			const struct shelves_row *row)
{
	uint64_t clock_ns = clock_of(p);

	return !is_at_end(row) && clock_ns >= row->due.rest_ns &&
	       clock_ns < row->note.last_due_ns &&
	       (has_histogram(&row->note) ||
		(lacks_credit(p, row) && clock_ns >= row->note.due_ns));
}

void shelves_read_due(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;

	for (unsigned n = 0; s->due.row != 0 && n < s->row_count; n++) {
		struct shelves_row *row = &s->rows[n];

		if (row->note.row < s->due.row)
			continue;
		s->due.row = row->note.row;
		while (needs_reads(p, row)) {
			if (s->due.tries.failures >= 2)
				row->due.rest_ns = clock_of(p) + REST_NS;
			else if (has_histogram(&row->note)
					 ? !advance_unsorted(p, row)
					 : !advance_sorted(p, row))
				return;
		}
		s->due.tries = (struct shelves_tries){ 0 };
	}
	if (s->due.row != 0)
		shelves_close_reader(&s->due.reader);
	s->due.row = 0;
}

/* The passing of time. */

static uint64_t overdue_of(const struct petal_primary *p,
			   const struct shelves_row *row)
{
	const struct petal_note *note = &row->note;
	uint64_t passed = clock_of(p) >= note->last_due_ns ? note->count
							   : row->due.passed;

	return passed - MIN(note->taken_count, passed);
}

static void recount_tail(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];
	uint32_t at = q->early_tail > 0 ? q->ready.first : 0;

	q->tail_ns = now_ns;
	q->early_tail = 0;
	for (; at != 0; at = petal_holds_at(&aside->holds, at - 1)->behind)
		q->early_tail += shelves_is_early(q, &aside->messages[at - 1]);
}

void shelves_count_due(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;

	for (unsigned i = 0; i < s->queue_count; i++) {
		struct shelves_queue *q = &s->queues[i];

		q->overdue = petal_aside_overdue(&p->queues.aside[i], now_ns);
		q->overdue_rows = 0;
		if (now_ns >= q->tail_ns + RECOUNT_NS)
			recount_tail(p, i, now_ns);
	}
	for (unsigned n = 0; n < s->row_count; n++) {
		struct shelves_row *row = &s->rows[n];

		drop_first(p, row, find(&row->due, clock_of(p) + 1));
		if (lacks_credit(p, row))
			queue_of(p, row)->overdue_rows += overdue_of(p, row);
		if (s->due.row == 0 && needs_reads(p, row))
			s->due.row = row->note.row;
	}
}
