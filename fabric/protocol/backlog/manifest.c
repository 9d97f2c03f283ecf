/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows in memory are those of the last record that was claimed. The primary never refuses its
 * own records with notes, so the log will have the same rows, or the epoch ends.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define ROWS_LEAST 32u
#define ROWS_FOR_QUEUE 10u
#define SLACK_BYTES (32u << 10)

struct shelves_row *shelves_row(const struct petal_shelves *s, uint64_t id)
{
	unsigned from = 0, to = s->row_count;

	while (from < to) {
		unsigned middle = from + (to - from) / 2;

		if (s->rows[middle].note.row == id)
			return &s->rows[middle];
		if (s->rows[middle].note.row < id)
			from = middle + 1;
		else
			to = middle;
	}
	return NULL;
}

static struct shelves_row *first_from(const struct petal_shelves *s, unsigned i,
				      uint32_t kind, uint64_t key,
				      uint64_t rank)
{
	struct shelves_row *best = NULL;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (petal_note_is_live(note) &&
		    shelves_is_of(note, i, kind, key) &&
		    shelves_rank(note) >= rank &&
		    (best == NULL ||
		     shelves_rank(note) < shelves_rank(&best->note)))
			best = &s->rows[n];
	}
	return best;
}

struct shelves_row *shelves_front(const struct petal_shelves *s, unsigned i,
				  uint32_t kind, uint64_t key)
{
	return first_from(s, i, kind, key, 0);
}

struct shelves_row *shelves_next(const struct petal_shelves *s,
				 const struct petal_note *note)
{
	return first_from(s, note->queue - 1, note->kind, note->key,
			  shelves_rank(note) + 1);
}

unsigned shelves_rows_max(const struct petal_shelves *s, uint64_t bytes)
{
	uint64_t rows = bytes / 64 / sizeof(struct petal_note);
	unsigned least = MAX(ROWS_LEAST, ROWS_FOR_QUEUE * s->queue_count);

	return (unsigned)MIN(MAX(rows, least), PETAL_PACK_ROWS_MAX);
}

bool shelves_reserve_row(struct petal_shelves *s)
{
	void *rows = realloc(s->rows, (s->row_count + 1) * sizeof(*s->rows));

	if (rows != NULL)
		s->rows = rows;
	return rows != NULL;
}

/* @sign: 1, or UINT64_MAX to subtract. */
static void count(struct petal_shelves *s, const struct petal_note *note,
		  uint64_t sign)
{
	struct shelves_queue *q = &s->queues[note->queue - 1];

	if (!petal_note_is_live(note))
		return;
	s->live_count += (unsigned)sign;
	s->bytes += sign * (note->bytes - note->taken_bytes);
	if (petal_note_is_history(note)) {
		s->history_count += (unsigned)sign;
		return;
	}
	if (petal_note_is_withdrawn(note)) {
		q->withdrawn += sign * (note->count - note->taken_count);
		q->passed = note->key;
	}
	q->rows[note->kind] += sign;
	q->counts[note->kind] += sign * (note->count - note->taken_count);
	q->bytes += sign * (note->bytes - note->taken_bytes);
}

struct shelves_row *shelves_set(struct petal_primary *p,
				const struct petal_note *note)
{
	struct petal_shelves *s = p->retention.shelves;
	struct shelves_row *row = shelves_row(s, note->row);

	if (row == NULL) {
		PETAL_INVARIANT("shelves.rows_fit_into_a_list",
				s->row_count < PETAL_PACK_ROWS_MAX);
		row = &s->rows[s->row_count++];
		for (; row > s->rows && row[-1].note.row > note->row; row--)
			*row = row[-1];
		*row = (struct shelves_row){ .kept = note->first,
					     .marked = note->first,
					     .moved_ns =
						     p->queues.memos.now_ns };
	} else {
		count(s, &row->note, UINT64_MAX);
		if (row->note.first != note->first) {
			s->is_moved = true;
			row->moved_ns = p->queues.memos.now_ns;
			row->tries = (struct shelves_tries){ 0 };
		}
	}
	if (note->kind == PETAL_SHELF_BEHIND && !petal_note_is_live(note) &&
	    petal_note_is_live(&row->note)) {
		const struct shelves_row *next = shelves_next(s, &row->note);

		shelves_move_keys(s, note, UINT64_MAX,
				  next == NULL ? 0 : next->note.row, 0);
		s->queues[note->queue - 1].has_ended_key = true;
	}
	s->queues[note->queue - 1].has_moved_later |= note->kind ==
						      PETAL_SHELF_LATER;
	row->note = *note;
	count(s, note, 1);
	if (!petal_note_is_live(note))
		shelves_reset_due(p, row);
	return row;
}

void shelves_leave_pack(struct petal_note *note)
{
	note->first++;
	note->offset = 0;
	if (petal_note_is_live(note))
		return;
	note->taken_count = note->count;
	note->taken_bytes = note->bytes;
}

/* Only the keys know which entries of a behind shelf wait. */
uint64_t shelves_pass_head(struct petal_note *note,
			   const struct petal_pack_head *head)
{
	uint64_t taken = note->taken_count;

	note->offset = sizeof(*head);
	if (note->kind == PETAL_SHELF_BEHIND)
		return 0;
	note->taken_count = MIN(head->count_before, note->count);
	note->taken_bytes =
		MIN(head->bytes_before + sizeof(*head), note->bytes);
	return head->count_before - taken;
}

void shelves_take(struct petal_note *note, const struct petal_pack_entry *entry)
{
	uint64_t size = petal_pack_entry_bytes(entry->flags, entry->length);

	note->taken_bytes = MIN(note->taken_bytes + size, note->bytes);
	note->taken_count = MIN(note->taken_count + 1, note->count);
	if (note->kind == PETAL_SHELF_READY) {
		note->low = entry->name + 1;
		note->accepted_ns = entry->accepted_ns;
	}
}

void shelves_pass(struct petal_note *note, const struct petal_pack_entry *entry)
{
	note->offset +=
		(uint32_t)petal_pack_entry_bytes(entry->flags, entry->length);
	if (note->taken_count == note->count)
		note->first = note->end - 1;
	if ((entry->flags & PETAL_PACK_LAST) != 0 ||
	    note->taken_count == note->count)
		shelves_leave_pack(note);
}

/* Records. */

void *shelves_claim(struct petal_primary *p,
		    const struct petal_notes_about *about,
		    struct petal_mpsc_claim *ret_claim, uint32_t *ret_length)
{
	const struct petal_memo_head head = primary_memo_head(p);
	uint64_t acks = primary_oldest_acks(p);
	uint8_t *to;

	*ret_length = (uint32_t)(PETAL_RECORD_ENVELOPE_BYTES + sizeof(head) +
				 petal_notes_bytes(about));
	if (p->retention.shelves->owes_repeat &&
	    (about->flags & PETAL_NOTES_ALL) == 0)
		return NULL;
	/* No note frees a leased message, and its taker cannot use the log's reserve. */
	if (primary_claim_before(p, *ret_length, p->log->geometry.data_bytes,
				 acks == 0 ? 0
					   : acks + PETAL_LOG_RESERVE_BYTES / 2,
				 ret_claim) != 0)
		return NULL;
	if (p->retention.shelves->live_count == 0 ||
	    (about->flags & PETAL_NOTES_ALL) != 0)
		p->retention.shelves->pos = p->accepted.pos;
	to = (uint8_t *)ret_claim->record + PETAL_RECORD_DURABLE_BYTES;
	return mempcpy(mempcpy(to, &head, sizeof(head)), about, sizeof(*about));
}

/* A cut that ends before this position may need packs: see fabric/client/local/cut.h. */
static void tell_cuts(struct petal_primary *p)
{
	petal_store(&p->log->marks->shelved_pos,
		    p->retention.shelves->live_count > 0
			    ? UINT64_MAX
			    : p->retention.shelves->end_pos,
		    PETAL_RELAXED);
}

void shelves_publish(struct petal_primary *p,
		     const struct petal_mpsc_claim *claim, uint32_t type,
		     uint32_t length, bool is_needed)
{
	p->retention.shelves->end_pos = claim->end;
	tell_cuts(p);
	/* Nothing is trimmed until the members have this record: see primary/compaction.h. */
	if (is_needed)
		p->retention.carry.end_pos = claim->end;
	if (primary_publish(p, claim, type, length) != 0)
		p->retention.shelves->is_corrupt = true;
}

static uint32_t count_live_keys(const struct petal_shelves *s)
{
	uint32_t count = 0;

	for (unsigned i = 0; i < s->queue_count; i++) {
		for (uint32_t n = 0; n < s->queues[i].key_count; n++)
			count += petal_note_key_is_live(
				&s->queues[i].keys[n].note);
	}
	return count;
}

static uint8_t *write_live_keys(const struct petal_shelves *s, uint8_t *to)
{
	for (unsigned i = 0; i < s->queue_count; i++) {
		for (uint32_t n = 0; n < s->queues[i].key_count; n++) {
			const struct petal_note_key *key =
				&s->queues[i].keys[n].note;

			if (petal_note_key_is_live(key))
				to = mempcpy(to, key, sizeof(*key));
		}
	}
	return to;
}

static void stop_merge(struct petal_primary *p)
{
	if (p->retention.shelves->unfinished.is_merge)
		shelves_abort(p);
	shelves_close_merge(p->retention.shelves);
}

static bool is_purged(const struct petal_primary *p,
		      const struct petal_note *note)
{
	return !petal_note_is_history(note) &&
	       note->high >> 8 <= p->queues.lapse.purged_lsn[note->queue - 1];
}

/*
 * Writes all notes. @change may alter each of them first, and is only called if the ring has room.
 * Returns whether it had.
 */
static bool write_all(struct petal_primary *p,
		      void (*change)(const struct petal_primary *p,
				     const struct shelves_row *row,
				     struct petal_note *note))
{
	struct petal_shelves *s = p->retention.shelves;
	struct petal_notes_about about = { .magic = PETAL_NOTES_MAGIC,
					   .flags = PETAL_NOTES_ALL,
					   .note_count = s->live_count,
					   .key_count = count_live_keys(s) };
	struct petal_mpsc_claim claim;
	uint32_t length;
	uint8_t *to;

	shelves_prune_stamps(s);
	about.stamp_count = s->stamp_count;
	to = shelves_claim(p, &about, &claim, &length);
	if (to == NULL)
		return false;
	for (unsigned n = 0; n < s->row_count; n++) {
		struct shelves_row *row = &s->rows[n];
		struct petal_note note = row->note;

		if (!petal_note_is_live(&note))
			continue;
		if (change != NULL)
			change(p, row, &note);
		if (note.first != row->note.first) {
			struct shelves_queue *q = &s->queues[note.queue - 1];

			if (shelves_is_merging(s, row))
				stop_merge(p);
			*(is_purged(p, &note) ? &q->purged : &q->lost) +=
				note.taken_count - row->note.taken_count;
			if (petal_note_has_index(&note))
				q->stale_pos = claim.end;
			shelves_ask_again(p, note.queue - 1);
			shelves_reset_due(p, row);
			shelves_set(p, &note);
		}
		to = mempcpy(to, &note, sizeof(note));
	}
	to = write_live_keys(s, to);
	if (s->stamp_count > 0)
		memcpy(to, s->stamps, s->stamp_count * sizeof(*s->stamps));
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length, true);
	return true;
}

int shelves_repeat(struct petal_primary *p)
{
	uint64_t most = MIN(SLACK_BYTES, p->log->geometry.data_bytes / 32) +
			2 * shelves_repeat_bytes(p->retention.shelves);

	if (primary_shelves_pos(p) > p->trim_pos ||
	    (p->accepted.pos - p->trim_pos <= most &&
	     p->trim_pos >= petal_shrink_clear_pos(p)))
		return 0;
	return write_all(p, NULL) ? 1 : -EAGAIN;
}

/* Purges and losses. */

static void purge_row(const struct petal_primary *p,
		      const struct shelves_row *row, struct petal_note *note)
{
	if (!is_purged(p, &row->note))
		return;
	note->first = note->end - 1;
	shelves_leave_pack(note);
}

bool primary_purge_shelves(struct petal_primary *p, unsigned i, uint64_t lsn)
{
	struct petal_shelves *s = p->retention.shelves;
	const struct shelves_queue *q = &s->queues[i];
	bool has_any = false, has_whole = false;

	if (s->unfinished.pack != NULL && s->unfinished.note.queue == i + 1 &&
	    !petal_note_is_history(&s->unfinished.note) &&
	    s->unfinished.note.low >> 8 <= lsn)
		shelves_abort(p);
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (!petal_note_is_live(note) || note->queue != i + 1 ||
		    petal_note_is_history(note))
			continue;
		has_any |= note->low >> 8 <= lsn &&
			   (note->kind != PETAL_SHELF_BEHIND ||
			    is_purged(p, note));
		has_whole |= is_purged(p, note);
	}
	for (uint32_t n = 0; n < q->key_count; n++)
		has_any |= petal_note_key_is_live(&q->keys[n].note) &&
			   q->keys[n].note.low >> 8 <= lsn;
	if (has_whole && write_all(p, purge_row))
		s->purge_pos = s->end_pos;
	s->queues[i].look_ns = s->queues[i].gates_ns = 0;
	/* The rest of a row has to be loaded. */
	if (has_any)
		s->queues[i].offer_ns = 0;
	return !has_any && (q->load_pos == 0 || q->load_low >> 8 > lsn) &&
	       primary_visible_pos(p) >= s->purge_pos;
}

const struct petal_note *petal_shelves_missing(const struct petal_primary *p)
{
	const struct petal_note *oldest = NULL;

	for (unsigned n = 0; n < p->retention.shelves->row_count; n++) {
		const struct shelves_row *row = &p->retention.shelves->rows[n];

		if (shelves_is_missing(row) &&
		    (oldest == NULL || row->note.low < oldest->low))
			oldest = &row->note;
	}
	return oldest;
}

/* The head of the next pack corrects the counts. */
static void skip_pack(const struct petal_primary *p,
		      const struct shelves_row *row, struct petal_note *note)
{
	if (row->note.row == p->retention.shelves->given_up_row)
		shelves_leave_pack(note);
}

int petal_shelves_give_up(struct petal_primary *p,
			  const struct petal_history_gap *gap)
{
	const struct petal_note *note = petal_shelves_missing(p);

	if (gap != NULL)
		primary_give_up_history(p, gap);
	if (gap != NULL || note == NULL)
		return 0;
	p->retention.shelves->given_up_row = note->row;
	return write_all(p, skip_pack) ? 0 : -EAGAIN;
}

static void drop_orphan(const struct petal_primary *p,
			const struct shelves_row *row, struct petal_note *note)
{
	if (!shelves_is_orphan(p->retention.shelves, &row->note))
		return;
	note->first = note->end - 1;
	shelves_leave_pack(note);
}

bool shelves_drop_orphans(struct petal_primary *p)
{
	for (unsigned n = 0; n < p->retention.shelves->row_count; n++) {
		if (shelves_is_orphan(p->retention.shelves,
				      &p->retention.shelves->rows[n].note))
			return !p->is_paused && write_all(p, drop_orphan);
	}
	return true;
}

/* The end of packs. */

static bool is_on_disks(const struct petal_primary *p, uint64_t pos)
{
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		if (shelves_disk_works(p, m) &&
		    (m == p->self ? p->replication.disk_pos
				  : p->replication.members[m].disk_pos) < pos)
			return false;
	}
	return petal_load(&p->log->marks->level_pos[PETAL_LEVEL_DISK2],
			  PETAL_RELAXED) >= pos;
}

static void forget_rows(struct petal_shelves *s)
{
	unsigned left = 0;

	for (unsigned n = 0; n < s->row_count; n++) {
		struct shelves_row *row = &s->rows[n];

		PETAL_INVARIANT("shelves.needed_pack_stays_listed",
				row->marked <= row->note.first);
		row->kept = row->marked;
		if (row->kept < row->note.end ||
		    (s->unfinished.pack != NULL &&
		     s->unfinished.note.row == row->note.row))
			s->rows[left++] = *row;
	}
	s->row_count = left;
}

void shelves_release(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;

	if (s->mark_pos != 0 && is_on_disks(p, s->mark_pos)) {
		forget_rows(s);
		s->safe_pos = s->mark_pos;
		s->mark_pos = 0;
		s->serial++;
		s->merged_pos = 0;
	}
	if (s->mark_pos != 0 || !s->is_moved)
		return;
	for (unsigned n = 0; n < s->row_count; n++)
		s->rows[n].marked = s->rows[n].note.first;
	s->mark_pos = MAX(s->end_pos, p->start_pos);
	s->is_moved = false;
	shelves_wake(p, p->queues.memos.now_ns + PETAL_MS(1));
}

/* A new epoch. */

static void forget_ended(struct petal_shelves *s)
{
	for (unsigned n = 0; n < s->row_count; n++)
		s->rows[n].marked = s->rows[n].note.first;
	forget_rows(s);
	s->is_moved = false;
}

int primary_recall_notes(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_notes *notes)
{
	struct petal_shelves *s = p->retention.shelves;

	/* The log may begin with notes of rows whose end it never had. */
	for (unsigned n = 0;
	     (notes->about.flags & PETAL_NOTES_ALL) != 0 && n < s->row_count;
	     n++) {
		count(s, &s->rows[n].note, UINT64_MAX);
		s->rows[n].note.first = s->rows[n].note.end;
	}
	for (uint32_t n = 0; n < notes->about.note_count; n++) {
		if (n == 0 || s->row_count == PETAL_PACK_ROWS_MAX)
			forget_ended(s);
		if (!petal_note_is_valid(&notes->notes[n],
					 p->log->geometry.queue_count) ||
		    (s->row_count == PETAL_PACK_ROWS_MAX &&
		     shelves_row(s, notes->notes[n].row) == NULL))
			return -PETAL_ECORRUPT;
		if (!shelves_reserve_row(s))
			return -ENOMEM;
		shelves_set(p, &notes->notes[n]);
	}
	for (uint32_t n = 0; n < notes->about.stamp_count; n++) {
		if (!shelves_add_stamp(s, notes->stamps[n]))
			return -ENOMEM;
	}
	s->end_pos = p->retention.carry.end_pos = view->end;
	return notes->step != NULL ? shelves_recall_load(p, view, notes->step)
				   : shelves_recall_keys(s, notes);
}

int primary_recalled_notes(struct petal_primary *p, uint64_t from_pos)
{
	struct petal_shelves *s = p->retention.shelves;

	forget_ended(s);
	s->pos = from_pos;
	s->serial = s->end_pos != 0;
	s->is_active = s->row_count > 0;
	tell_cuts(p);
	shelves_prune_stamps(s);
	for (uint32_t n = 0; n < s->stamp_count; n++) {
		const struct petal_memo_date date = {
			s->stamps[n].stamp, s->stamps[n].accepted_ns
		};

		petal_past_origin(&p->queues.past, s->stamps[n].lsn, &date,
				  p->head.lsn + 1);
	}
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;
		struct shelves_queue *q = &s->queues[note->queue - 1];

		s->rows[n].is_open = petal_note_is_merging(note);
		if (petal_note_is_history(note))
			continue;
		petal_past_date(&p->queues.past, note->low >> 8,
				note->accepted_ns);
		/* Older messages have passed the ready shelf, and must not enter it again. */
		q->ready.high =
			MAX(q->ready.high, note->kind == PETAL_SHELF_LATER
						   ? note->indexed
						   : note->high);
		if (petal_note_is_withdrawn(note))
			q->ready.high = MAX(q->ready.high, note->key);
		q->has_ended_key |= note->kind == PETAL_SHELF_BEHIND;
		q->has_indexes |= petal_note_has_index(note);
	}
	for (unsigned i = 0; i < s->queue_count; i++)
		shelves_forget_keys(s, i);
	return 0;
}
