/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies some rows of one shelf, the sources, into a new row, the target. Each step builds one pack
 * from the sources' fronts. When the members have it, one record extends the target, and moves
 * these fronts. So a merge may end after any step, and the next primary needs to know nothing of
 * it. Loads from the sources wait during a step.
 *
 * A merge that ends early leaves one more row. So when rows are scarce, its first step lasts until
 * a source has ended, however many packs that takes. These are orphans until the record names them.
 * Rejected: going on in the same row, as a history does. Loads move the fronts, so the next try
 * would give another content to the name of the interrupted pack.
 *
 * Later rows are merged by due time, and others are joined in their order. A merge also drops the
 * loaded entries of a behind shelf, which a stuck key would keep on disk for good. After a split,
 * each older row of the other shelves is merged once, to drop the messages of foreign lanes.
 *
 * The choice is the one that copies the fewest bytes for each row that it frees. So rows of similar
 * size are merged, and a message is copied once more each time that the backlog grows 32-fold.
 */
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"

#define LOOK_NS PETAL_MS(100)
/* A step offers what it has after this time. */
#define STEP_NS PETAL_MS(100)
/* The steps in a row, before another pack has its turn. */
#define STEPS 4u
/* A row with an unreadable pack rests so long. */
#define REST_NS PETAL_S(10)
/* A front that has stood so long will not free the loaded entries behind it. */
#define STUCK_NS PETAL_S(10)
#define READ_BYTES (64u << 10)
/* The last free rows: one for a step that ends a source, and one for a history's merge. */
#define SCARCE_ROWS 2u

struct source {
	struct petal_note note; /* after this step */
	uint64_t lost;
	bool has_moved, has_dropped;
	const struct petal_pack_entry *entry; /* at the front; NULL: not known */
	const struct petal_pack_head *head;   /* before it, or NULL */
	struct shelves_reader reader;
	struct shelves_tries tries;
};

struct shelves_merge {
	uint64_t target; /* 0: there is none yet */
	unsigned steps;
	uint64_t begun_ns; /* of this step; 0: it has moved no front */
	struct petal_pack *pack;
	struct petal_note note;  /* of that pack */
	struct shelves_row held; /* the step's earlier packs; not live: none */
	bool goes_on;            /* the step, after the pack in flight */
	unsigned count;
	struct source sources[SHELVES_SOURCES];
};

void shelves_close_merge(struct petal_shelves *s)
{
	if (s->merge == NULL)
		return;
	for (unsigned n = 0; n < s->merge->count; n++)
		shelves_close_reader(&s->merge->sources[n].reader);
	s->serial += shelves_held_row(s) != NULL;
	petal_pack_close(s->merge->pack);
	free(s->merge);
	s->merge = NULL;
}

struct shelves_reader *shelves_merge_reader(const struct petal_shelves *s,
					    unsigned n)
{
	return s->merge == NULL || n >= s->merge->count
		       ? NULL
		       : &s->merge->sources[n].reader;
}

bool shelves_is_merging(const struct petal_shelves *s,
			const struct shelves_row *row)
{
	const struct shelves_merge *m = s->merge;

	for (unsigned n = 0; m != NULL && m->begun_ns != 0 && n < m->count;
	     n++) {
		if (m->sources[n].note.row == row->note.row)
			return true;
	}
	return false;
}

bool shelves_is_building(const struct petal_shelves *s)
{
	return s->merge != NULL && s->merge->begun_ns != 0;
}

void shelves_drop_step(struct petal_shelves *s)
{
	if (s->merge != NULL && shelves_held_row(s) == NULL)
		s->merge->begun_ns = 0;
}

const struct shelves_row *shelves_held_row(const struct petal_shelves *s)
{
	return s->merge != NULL && petal_note_is_live(&s->merge->held.note)
		       ? &s->merge->held
		       : NULL;
}

bool shelves_step_goes_on(const struct petal_shelves *s)
{
	return s->merge != NULL && s->merge->goes_on;
}

static bool are_scarce(const struct petal_primary *p)
{
	return p->retention.shelves->row_count + SCARCE_ROWS >=
	       shelves_rows_max(p->retention.shelves,
				p->log->geometry.data_bytes);
}

bool shelves_is_target(const struct petal_shelves *s,
		       const struct shelves_row *row)
{
	return s->merge != NULL && s->merge->target == row->note.row;
}

/* The choice. */

struct candidate {
	struct shelves_row *row;
	uint64_t shelf, order;
};

static uint64_t bytes_of(const struct petal_note *note)
{
	return note->bytes - note->taken_bytes;
}

static int compare(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	if (x->shelf != y->shelf)
		return x->shelf < y->shelf ? -1 : 1;
	if (x->order != y->order)
		return x->order < y->order ? -1 : 1;
	return (x->row > y->row) - (x->row < y->row);
}

static bool rests(struct petal_primary *p, const struct shelves_row *row)
{
	const struct petal_note *note = &row->note;

	if (p->queues.memos.now_ns < row->rest_ns) {
		shelves_wake(p, row->rest_ns);
		return true;
	}
	/* A purge loads a later row to its end. */
	return note->kind == PETAL_SHELF_LATER &&
	       note->low >> 8 <= p->queues.lapse.purged_lsn[note->queue - 1];
}

/* Finds the cheapest neighbours on one shelf. Returns their number, which may be 0. */
static unsigned choose_many(struct petal_primary *p, struct candidate *list,
			    unsigned count, unsigned *ret_first)
{
	uint64_t least = UINT64_MAX;
	/* Many later rows may all end in the last pack. */
	unsigned most = are_scarce(p) ? 2 : SHELVES_SOURCES, best = 0;

	qsort(list, count, sizeof(*list), compare);
	for (unsigned first = 0; first < count; first++) {
		uint64_t bytes = 0;

		for (unsigned n = 0;
		     n < most && first + n < count &&
		     list[first + n].shelf == list[first].shelf &&
		     !rests(p, list[first + n].row);
		     n++) {
			bytes += bytes_of(&list[first + n].row->note);
			if (n > 0 && bytes / n <= least) {
				least = bytes / n;
				best = n + 1;
				*ret_first = first;
			}
		}
	}
	return best;
}

/* Whether most entries in the packs of a row were loaded, and its front does not reach them. */
static bool is_wasteful(struct petal_primary *p, const struct shelves_row *row)
{
	const struct petal_note *note = &row->note;
	uint64_t pack = shelves_pack_bytes(p), waiting = bytes_of(note) + pack;
	uint64_t on_disk = MIN(note->bytes, (note->end - note->first) *
						    MAX(pack, note->longest));

	if (note->kind != PETAL_SHELF_BEHIND || on_disk < 2 * waiting)
		return false;
	if (on_disk >= 8 * waiting ||
	    p->queues.memos.now_ns >= row->moved_ns + STUCK_NS)
		return true;
	shelves_wake(p, row->moved_ns + STUCK_NS);
	return false;
}

static bool is_before_split(struct petal_primary *p,
			    const struct petal_note *note)
{
	if (note->row >> 32 >= p->queues.split.cut.epoch ||
	    note->kind == PETAL_SHELF_BEHIND ||
	    !petal_shard_is_ranged(&p->queues.shard, note->queue))
		return false;
	/* A child's reads fail until it has got its parent's packs. */
	if (!petal_shelves_lacks(p, p->self))
		return true;
	shelves_wake(p, p->retention.shelves->merge_ns);
	return false;
}

static void open_merge(struct petal_shelves *s, const struct candidate *list,
		       unsigned count)
{
	s->merge = count == 0 ? NULL : calloc(1, sizeof(*s->merge));
	for (unsigned n = 0; s->merge != NULL && n < count; n++) {
		s->merge->sources[s->merge->count++].note = list[n].row->note;
		list[n].row->is_open = list[n].row->is_torn = false;
	}
}

static void choose(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;
	unsigned most = shelves_rows_max(s, p->log->geometry.data_bytes);
	struct candidate list[PETAL_PACK_ROWS_MAX];
	unsigned count = 0, first = 0, chosen = 0;

	if (s->row_count >= most)
		return;
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (petal_note_is_live(note) && note->kind < PETAL_SHELF_KINDS)
			list[count++] = (struct candidate){
				&s->rows[n],
				(uint64_t)note->queue << 40 |
					(uint64_t)note->kind << 32 |
					MIN(note->key, UINT8_MAX),
				note->kind == PETAL_SHELF_LATER
					? bytes_of(note)
					: shelves_rank(note),
			};
	}
	if (s->is_on && count > most / 8 * 3)
		chosen = choose_many(p, list, count, &first);
	for (unsigned n = 0; chosen == 0 && n < count; n++) {
		first = n;
		chosen = (list[n].row->is_torn ||
			  (s->is_on && !are_scarce(p) &&
			   (is_wasteful(p, list[n].row) ||
			    is_before_split(p, &list[n].row->note)))) &&
			 !rests(p, list[n].row);
	}
	open_merge(s, list + first, chosen);
}

/* Building a pack. */

static void begin_pack(struct shelves_merge *m, const struct petal_note *of)
{
	m->note = (struct petal_note){ .key = of->key,
				       .base = shelves_rank(of),
				       .low = UINT64_MAX,
				       .bytes = sizeof(struct petal_pack_head),
				       .queue = of->queue,
				       .kind = of->kind };
}

/* Loads may have moved the fronts since the last step. Returns false if all sources have ended. */
static bool begin_step(const struct petal_shelves *s, struct shelves_merge *m)
{
	bool has_any = false;

	petal_pack_close(m->pack);
	m->pack = NULL;
	m->begun_ns = 0;
	for (unsigned n = m->count; n-- > 0;) {
		struct source *source = &m->sources[n];
		const struct shelves_row *row =
			shelves_row(s, source->note.row);

		source->entry = NULL;
		source->has_moved = source->has_dropped = false;
		source->lost = 0;
		if (row == NULL || !petal_note_is_live(&row->note)) {
			source->note.first = source->note.end;
			continue;
		}
		has_any = true;
		source->note = row->note;
		begin_pack(m, &row->note);
	}
	return has_any;
}

/* Returns the source of the next entry. NULL: there is none, or @ret_waits for a read. */
static struct source *next_source(struct petal_primary *p,
				  struct shelves_merge *m, bool *ret_waits)
{
	bool is_later = m->note.kind == PETAL_SHELF_LATER;
	struct source *best = NULL;

	*ret_waits = false;
	for (unsigned n = 0; n < m->count; n++) {
		struct source *source = &m->sources[n];
		const struct petal_note *note = &source->note;

		if (!petal_note_is_live(note)) {
			shelves_close_reader(&source->reader);
			continue;
		}
		if (source->entry == NULL)
			source->entry = shelves_entry(
				p, SHELVES_MERGE_READER + n, &source->tries,
				(struct petal_pack_name){ note->row,
							  note->first, 0 },
				note->offset,
				is_later ? READ_BYTES : 8 * READ_BYTES,
				&source->head);
		if (source->entry == NULL)
			*ret_waits = true;
		else if (best == NULL ||
			 shelves_order(note, source->entry) <
				 shelves_order(note, best->entry))
			best = source;
		if (!is_later)
			break;
	}
	return *ret_waits ? NULL : best;
}

/* Returns false if the pack is full, or there is no memory. */
static bool copy(const struct petal_primary *p, struct shelves_merge *m,
		 const struct source *source)
{
	const struct petal_pack_entry *entry = source->entry;
	uint64_t bytes = petal_pack_entry_bytes(entry->flags, entry->length);
	const struct petal_queue_item item = {
		.length = entry->length,
		.is_traced = (entry->flags & PETAL_PACK_TRACED) != 0,
	};
	struct petal_note *note = &m->note;
	bool is_later = note->kind == PETAL_SHELF_LATER;
	struct petal_pack_entry *to;

	if (m->pack == NULL) {
		m->pack =
			petal_pack_open(0, (uint32_t)MAX(shelves_pack_bytes(p),
							 note->bytes + bytes));
		note->due_ns = is_later
				       ? shelves_order(note, entry)
				       : MAX(entry->due_ns, entry->accepted_ns);
	}
	if (m->pack == NULL || note->bytes + bytes > m->pack->length)
		return false;
	to = memcpy(m->pack->bytes + note->bytes, entry, bytes);
	to->flags &= ~PETAL_PACK_LAST;
	if (source->note.row >> 32 != p->log->geometry.epoch)
		to->flags &= ~PETAL_PACK_HAD_SLOT;
	note->count++;
	note->bytes += bytes;
	note->low = MIN(note->low, entry->name);
	note->high = MAX(note->high, entry->name);
	note->longest = MAX(note->longest, primary_cost(&item));
	note->last_due_ns =
		MAX(note->last_due_ns,
		    is_later ? shelves_order(note, entry) : entry->due_ns);
	return true;
}

/* Copies the entries that the readers have. Returns whether the pack waits for more. */
static bool build(struct petal_primary *p, struct shelves_merge *m)
{
	struct source *source;
	bool waits;

	while ((source = next_source(p, m, &waits)) != NULL) {
		struct petal_note *note = &source->note;
		bool stays = shelves_entry_waits(p->retention.shelves, note,
						 source->entry);
		/* The keys of a behind shelf count on their entries. */
		bool is_dropped =
			note->kind != PETAL_SHELF_BEHIND &&
			!shelves_is_own(p, note->queue - 1, source->entry);
		uint64_t left;

		if (stays && !is_dropped && !copy(p, m, source))
			return false;
		source->has_dropped |= is_dropped;
		if (m->begun_ns == 0)
			m->begun_ns = p->queues.memos.now_ns;
		if (source->head != NULL)
			source->lost += shelves_pass_head(note, source->head);
		if (stays)
			shelves_take(note, source->entry);
		if (note->kind == PETAL_SHELF_LATER)
			note->due_ns = shelves_order(note, source->entry);
		left = note->count - note->taken_count;
		shelves_pass(note, source->entry);
		source->lost += petal_note_is_live(note) ? 0 : left;
		source->has_moved = true;
		source->entry = NULL;
	}
	return waits;
}

void shelves_hold_pack(struct petal_shelves *s, const struct petal_note *note)
{
	s->merge->held.note = *note;
	begin_pack(s->merge, note);
}

/* The record. */

static void move_keys(struct petal_shelves *s, const struct petal_note *source,
		      const struct petal_note *target)
{
	shelves_move_keys(
		s, source,
		petal_note_is_live(source)
			? shelves_place(source->first, source->offset)
			: UINT64_MAX,
		target->row,
		shelves_place(shelves_held_row(s) != NULL ? 0 : target->end - 1,
			      0));
}

bool shelves_merged(struct petal_primary *p, const struct petal_note *target)
{
	struct petal_shelves *s = p->retention.shelves;
	struct shelves_merge *m = s->merge;
	struct petal_notes_about about = { .magic = PETAL_NOTES_MAGIC,
					   .note_count = target != NULL };
	struct petal_mpsc_claim claim;
	struct petal_note *to;
	uint32_t length;

	for (unsigned n = 0; n < m->count; n++)
		about.note_count += m->sources[n].has_moved;
	to = shelves_claim(p, &about, &claim, &length);
	if (to == NULL)
		return false;
	for (unsigned n = 0; target != NULL && n < m->count; n++) {
		if (m->sources[n].has_moved)
			move_keys(s, &m->sources[n].note, target);
	}
	if (target != NULL) {
		shelves_set(p, target);
		m->target = target->row;
		*to++ = *target;
	}
	for (unsigned n = 0; n < m->count; n++) {
		if (!m->sources[n].has_moved)
			continue;
		s->queues[m->note.queue - 1].lost += m->sources[n].lost;
		shelves_count_merged(p, &m->sources[n].note,
				     m->sources[n].lost != 0 ||
					     m->sources[n].has_dropped);
		if (m->sources[n].has_dropped)
			shelves_ask_again(p, m->note.queue - 1);
		shelves_set(p, &m->sources[n].note);
		*to++ = m->sources[n].note;
	}
	/* The next step replaces these notes, so carrying wins something again. */
	p->retention.carry.work_pos = claim.end;
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length, true);
	m->held.note.end = 0;
	m->begun_ns = 0;
	m->steps++;
	return true;
}

/* The step. */

static bool frees_row(const struct shelves_merge *m)
{
	for (unsigned n = 0; n < m->count; n++) {
		if (m->sources[n].has_moved &&
		    !petal_note_is_live(&m->sources[n].note))
			return true;
	}
	return false;
}

/* Ends a step with held packs. Other rows get the next try. */
static bool give_way(struct petal_primary *p, const struct shelves_merge *m)
{
	for (unsigned n = 0; n < m->count; n++) {
		struct shelves_row *row = shelves_row(p->retention.shelves,
						      m->sources[n].note.row);

		if (row != NULL)
			row->rest_ns = p->queues.memos.now_ns + REST_NS;
	}
	return false;
}

/* Returns false if the ring has no row or no room for it. */
static bool end_step(struct petal_primary *p, struct shelves_merge *m)
{
	struct petal_shelves *s = p->retention.shelves;
	const struct shelves_row *target = shelves_row(s, m->target);
	struct petal_pack *pack = m->pack;

	if (pack == NULL && shelves_held_row(s) != NULL)
		return give_way(p, m);
	if (pack == NULL) {
		shelves_wake(p, p->queues.memos.now_ns);
		return shelves_merged(p, NULL);
	}
	if (target == NULL
		    ? s->row_count >=
			      shelves_rows_max(s, p->log->geometry.data_bytes)
		    : target->note.end == PETAL_PACK_NUMBER_MAX)
		return false;
	pack->length = (uint32_t)m->note.bytes;
	if (!shelves_add_index(&pack, &m->note))
		return false;
	m->pack = NULL;
	s->unfinished.is_merge = true;
	/* A single source is one whose lost pack has to reach its front. */
	m->goes_on = target == NULL && m->count > 1 && are_scarce(p) &&
		     !frees_row(m);
	/* A merge in order frees a pack for each one that it writes. */
	s->unfinished.uses_reserve = s->is_full && !m->goes_on &&
				     m->note.kind != PETAL_SHELF_LATER;
	shelves_offer(p, target != NULL ? target : shelves_held_row(s), m->note,
		      pack);
	return true;
}

/* Lets the sources rest whose front can be read nowhere. Returns whether there are any. */
static bool has_failed(struct petal_primary *p, const struct shelves_merge *m)
{
	bool has = false;

	for (unsigned n = 0; n < m->count; n++) {
		struct shelves_row *row = shelves_row(p->retention.shelves,
						      m->sources[n].note.row);

		if (m->sources[n].tries.failures < 2 || row == NULL)
			continue;
		row->rest_ns = p->queues.memos.now_ns + REST_NS;
		has = true;
	}
	return has;
}

/* Returns false if the merge is over. */
static bool go_on(struct petal_primary *p, struct shelves_merge *m,
		  uint64_t now_ns)
{
	bool holds = shelves_held_row(p->retention.shelves) != NULL, waits;

	if (m->begun_ns == 0 && !begin_step(p->retention.shelves, m))
		return false;
	if (holds && now_ns >= m->begun_ns + SHELVES_MERGE_NS &&
	    p->retention.shelves->queues[m->note.queue - 1].is_merge_in_the_way)
		return give_way(p, m);
	waits = build(p, m);
	if (m->begun_ns == 0 || (holds && waits))
		return waits && !has_failed(p, m);
	if (!waits || now_ns >= m->begun_ns + STEP_NS)
		return end_step(p, m);
	shelves_wake(p, m->begun_ns + STEP_NS);
	return true;
}

bool shelves_merges_pause(struct petal_primary *p)
{
	uint64_t whole = p->log->geometry.data_bytes;

	if (p->retention.carry.compaction.end_pos == 0 ||
	    p->accepted.pos - p->trim_pos <= whole / 2 ||
	    p->retention.shelves->row_count >=
		    shelves_rows_max(p->retention.shelves, whole) / 4 * 3)
		return false;
	shelves_wake(p, p->queues.memos.now_ns + LOOK_NS);
	return true;
}

bool shelves_merge(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;

	if (s->live_count == 0 || !shelves_has_disks(p)) {
		shelves_close_merge(s);
		return false;
	}
	if (!shelves_is_building(s) && shelves_merges_pause(p))
		return false;
	if (s->merge == NULL && now_ns >= s->merge_ns) {
		s->merge_ns = now_ns + LOOK_NS;
		s->merged_pos = s->end_pos;
		choose(p);
	}
	if (s->merge != NULL && s->merge->steps == STEPS) {
		s->merge->steps = 0;
		shelves_wake(p, now_ns);
		return false;
	}
	if (s->merge != NULL && !go_on(p, s->merge, now_ns)) {
		if (s->merge->target != 0)
			s->merge_ns = now_ns;
		shelves_close_merge(s);
		s->merged_pos = 0;
	}
	if (s->merge == NULL && s->merged_pos != s->end_pos)
		shelves_wake(p, s->merge_ns);
	/* Other packs use the time in which a long step reads. */
	return shelves_is_building(s) &&
	       (shelves_held_row(s) == NULL || s->unfinished.pack != NULL);
}
