/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each key remembers how far its behind shelf has none of its messages. Free keys take turns to go
 * on from there, and all other keys in that part of the pack move along. So keys that become free
 * together read each pack together. The row's front follows the last of them.
 *
 * A blocked key takes part when its next message has expired, and gets only such messages.
 *
 * These places are not in the log: the next primary begins at the front.
 */
#include "fabric/protocol/backlog/private.h"

#define OWN_BYTES (64u << 10)
#define SHARED_BYTES (256u << 10)
#define LOOK_NS PETAL_MS(1)
#define FEW_KEYS 16u
/* The pause after a search without a result, for each key. */
#define KEY_NS PETAL_US(1)
/* Expired messages wait so long, so that one scan finds several. */
#define LAPSE_NS PETAL_MS(500)

static uint64_t front_of(const struct petal_note *note)
{
	return shelves_place(note->first, note->offset);
}

static uint32_t number_of(uint64_t at)
{
	return (uint32_t)(at >> 32);
}

/* Moves a key's place to an entry, and returns the row. NULL: the shelf ends there. */
static struct shelves_row *locate(const struct petal_shelves *s,
				  struct shelves_key *key)
{
	struct shelves_row *row = key->row != 0
					  ? shelves_row(s, key->row)
					  : shelves_front(s, key->tail.queue,
							  PETAL_SHELF_BEHIND,
							  key->note.shelf);

	if (row != NULL && number_of(key->at) >= row->note.end) {
		row = shelves_next(s, &row->note);
		key->at = 0;
	}
	key->row = row == NULL ? 0 : row->note.row;
	if (row != NULL)
		key->at = MAX(key->at, front_of(&row->note));
	return row;
}

static struct shelves_tries *tries_at(struct shelves_row *row, uint64_t at)
{
	return number_of(at) == row->note.first ? &row->tries
						: &row->inner_tries;
}

void shelves_expect(const struct petal_primary *p, struct shelves_key *key,
		    uint64_t lapse_ns)
{
	key->lapse_ns =
		lapse_ns == 0
			? PETAL_CLOCK_NEVER
			: petal_clock_after_ns(shelves_local_ns(p, lapse_ns),
					       LAPSE_NS);
}

static bool may_get_some(struct petal_primary *p, const struct shelves_key *key)
{
	if (p->queues.memos.now_ns >= key->lapse_ns)
		return true;
	shelves_wake(p, key->lapse_ns);
	return shelves_key_is_free(p, key->tail.queue, key->note.key);
}

struct shelves_row *shelves_choose_key(struct petal_primary *p, unsigned i,
				       uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	struct shelves_queue *q = &s->queues[i];

	if (now_ns < q->scan_ns) {
		shelves_wake(p, q->scan_ns);
		return NULL;
	}
	for (uint32_t n = 0; n < q->key_count; n++, q->turn++) {
		struct shelves_key *key = &q->keys[q->turn %= q->key_count];
		struct shelves_row *row;

		if (!petal_note_key_is_live(&key->note) ||
		    !may_get_some(p, key))
			continue;
		row = locate(s, key);
		if (row == NULL) {
			/* Its last messages were purged, or lost. */
			key->note.low = key->note.high + 1;
			q->has_ended_key = true;
			shelves_wake(p, now_ns);
		} else if (shelves_is_merging(s, row)) {
			q->is_merge_in_the_way = true;
		} else if (now_ns < tries_at(row, key->at)->again_ns) {
			shelves_wake(p, tries_at(row, key->at)->again_ns);
		} else {
			return row;
		}
	}
	if (q->key_count > FEW_KEYS && !q->is_merge_in_the_way)
		q->scan_ns = now_ns + MAX(LOOK_NS, q->key_count * KEY_NS);
	return NULL;
}

/* One pass through a part of a pack, which gives one record at most. */
struct scan {
	struct shelves_queue *q;
	struct shelves_row *row;
	uint64_t from, at;
	uint32_t wanted; /* keys in this pack that may get more */
	bool is_full;    /* the record */
	struct shelves_load load;
};

/* The scan sees all waiting messages of such a key, beginning with the oldest. */
static bool takes_part(const struct scan *scan, const struct shelves_key *key)
{
	return key->row == scan->row->note.row && key->at >= scan->from &&
	       petal_note_key_is_live(&key->note);
}

/* The credit of one key leaves room for the others. Returns how many keys the shelf has. */
static uint32_t grant(struct petal_primary *p, struct shelves_queue *q,
		      const struct petal_note *note)
{
	uint32_t count = 0;

	for (uint32_t n = 0; n < q->key_count; n++) {
		struct shelves_key *key = &q->keys[n];

		if (key->note.shelf != note->key ||
		    !petal_note_key_is_live(&key->note))
			continue;
		count++;
		if (key->row == 0 || key->row == note->row)
			locate(p->retention.shelves, key);
		key->is_blocked =
			!shelves_key_is_free(p, note->queue - 1, key->note.key);
		key->credit = !key->is_blocked || p->queues.memos.now_ns >=
							  key->lapse_ns
				      ? (int64_t)(p->retention.shelves->share /
							  q->key_count +
						  1)
				      : 0;
	}
	return count;
}

/* Begins at the first free key in a pack. */
static void begin(struct scan *scan, uint32_t number)
{
	scan->from = UINT64_MAX;
	scan->wanted = 0;
	scan->is_full = false;
	for (uint32_t n = 0; n < scan->q->key_count; n++) {
		struct shelves_key *key = &scan->q->keys[n];

		key->stop = 0;
		if (key->row != scan->row->note.row ||
		    number_of(key->at) != number || key->credit <= 0 ||
		    !petal_note_key_is_live(&key->note))
			continue;
		scan->from = MIN(scan->from, key->at);
		scan->wanted++;
	}
}

/* Loads an entry, or skips it. Returns false if the record is full. */
static bool visit(const struct petal_primary *p, struct scan *scan,
		  const struct petal_pack_entry *entry)
{
	struct shelves_key *key = shelves_key(scan->q, entry->key);
	uint64_t bytes = scan->load.bytes;

	if (key == NULL || key->stop != 0 || !takes_part(scan, key) ||
	    !shelves_entry_waits(p->retention.shelves, &scan->row->note, entry))
		return true;
	if (key->credit <= 0 ||
	    (key->is_blocked &&
	     entry->lapse_ns - 1 >= scan->load.memo.head.clock_ns)) {
		if (key->credit > 0 || key->lapse_ns != 0)
			shelves_expect(p, key, entry->lapse_ns);
		scan->wanted -= key->credit > 0;
		key->credit = 0;
		key->stop = scan->at;
		return true;
	}
	if (!shelves_add_to_load(p, &scan->load, entry))
		return false;
	/* The expiry of the next entry is not known yet. */
	key->lapse_ns = key->is_blocked ? 0 : p->queues.memos.now_ns + LAPSE_NS;
	scan->load.note.due_ns = MAX(entry->due_ns, entry->accepted_ns);
	key->credit -= (int64_t)(scan->load.bytes - bytes);
	if (entry->name >= key->note.high)
		key->credit = 0;
	scan->wanted -= key->credit <= 0;
	return true;
}

static void pass(const struct petal_primary *p, struct scan *scan,
		 const struct petal_pack_entry *entry)
{
	const struct shelves_reader *reader = &scan->q->reader;

	do {
		scan->is_full = !visit(p, scan, entry);
		if (scan->is_full)
			return;
		if ((entry->flags & PETAL_PACK_LAST) != 0) {
			scan->at = shelves_place(number_of(scan->at) + 1, 0);
			return;
		}
		scan->at += petal_pack_entry_bytes(entry->flags, entry->length);
	} while (scan->wanted > 0 &&
		 petal_pack_entry(reader->part, reader->name,
				  (uint32_t)scan->at, &entry) == 0);
}

static uint64_t place_after(const struct scan *scan,
			    const struct shelves_key *key)
{
	if (!takes_part(scan, key))
		return key->at;
	return MAX(key->at, key->stop != 0 ? key->stop : scan->at);
}

/* Moves the front of the shelf's first row to the last of the keys, and ends an empty row. */
static void follow(const struct petal_primary *p, struct scan *scan)
{
	struct petal_note *note = &scan->load.note;
	bool is_first = scan->row == shelves_front(p->retention.shelves,
						   note->queue - 1, note->kind,
						   note->key);
	uint64_t at = is_first ? shelves_place(note->end, 0) : 0;

	for (uint32_t n = 0; n < scan->q->key_count; n++) {
		const struct shelves_key *key = &scan->q->keys[n];

		if (key->row == note->row && petal_note_key_is_live(&key->note))
			at = MIN(at, place_after(scan, key));
	}
	if (note->taken_count == note->count || number_of(at) >= note->end) {
		scan->load.lost = note->count - note->taken_count;
		note->first = note->end - 1;
		shelves_leave_pack(note);
	} else if (at > front_of(note)) {
		note->first = number_of(at);
		note->offset = (uint32_t)at;
	}
}

static void advance(struct scan *scan)
{
	struct shelves_queue *q = scan->q;

	for (uint32_t n = 0; n < q->key_count; n++)
		q->keys[n].at = place_after(scan, &q->keys[n]);
	for (unsigned n = 0; n < scan->load.count; n++) {
		const struct petal_message *m = &scan->load.names[n];
		struct petal_note_key *note =
			&shelves_key(q, scan->load.copies[n].key)->note;

		note->low = petal_pack_message(m->lsn, m->index) + 1;
		q->has_ended_key |= !petal_note_key_is_live(note);
	}
}

/* Returns whether the scan has made progress. */
static bool scan_once(struct petal_primary *p, struct scan *scan,
		      int64_t credit, uint32_t ahead)
{
	struct shelves_row *row = scan->row;
	const struct petal_pack_name name = { row->note.row,
					      number_of(scan->from), 0 };
	const struct petal_pack_head *head = NULL;
	const struct petal_pack_entry *entry =
		shelves_entry(p, row->note.queue - 1, tries_at(row, scan->from),
			      name, (uint32_t)scan->from, ahead, &head);

	scan->q->is_reading = scan->q->reader.end_ns != 0;
	/* Only the front can be given up, so a merge has to take the packs before this one. */
	if (name.number != row->note.first && row->inner_tries.failures >= 2) {
		row->is_torn = true;
		p->retention.shelves->merged_pos = 0;
	}
	if (entry == NULL)
		return false;
	scan->at = scan->from + (head != NULL ? sizeof(*head) : 0);
	shelves_begin_load(p, &row->note, credit, &scan->load);
	pass(p, scan, entry);
	if (scan->load.count > 0) {
		follow(p, scan);
		if (!shelves_publish_load(p, &scan->load))
			return false;
	}
	advance(scan);
	return true;
}

void shelves_scan(struct petal_primary *p, struct shelves_row *row,
		  int64_t credit)
{
	struct shelves_queue *q =
		&p->retention.shelves->queues[row->note.queue - 1];
	uint32_t number = number_of(q->keys[q->turn].at);
	uint32_t ahead = grant(p, q, &row->note) > 1 ? SHARED_BYTES : OWN_BYTES;
	bool has_moved;
	struct scan scan;

	scan.q = q;
	scan.row = row;
	do {
		begin(&scan, number);
		has_moved = scan.wanted > 0 &&
			    scan_once(p, &scan, credit, ahead);
		credit -= has_moved ? (int64_t)scan.load.bytes : 0;
	} while (has_moved && scan.is_full && credit > 0 &&
		 petal_note_is_live(&row->note));
	if (q->is_reading)
		return;
	q->turn++;
	q->scan_yields = q->load_pos == 0;
	shelves_wake(p, p->queues.memos.now_ns + (has_moved ? 0 : LOOK_NS));
}
