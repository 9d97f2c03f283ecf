/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A queue loads from one row at a time, and only when dispatch has passed its last loads. Behind
 * and later shelves come first, because their messages have already waited for their turn. But
 * while their loads let the takers run dry, each second load is from the ready shelf.
 *
 * A row is read only at its front. So to summon a key for a repair, the queue loads all messages
 * that are due before the key's first one. The others then spill again, into newer rows.
 */
#include <string.h>

#include "fabric/log/backpressure.h"
#include "fabric/protocol/backlog/private.h"
#include "shm/error.h"

/* A later row is read so long before its front is due, up to the messages within AHEAD_NS. */
#define EARLY_NS PETAL_MS(250)
#define AHEAD_NS PETAL_S(1)
#define LOOK_NS PETAL_MS(1)
#define ROOM_NS PETAL_MS(100)
#define SUMMONS_NS PETAL_S(10)
#define FEW_ROWS 16u
#define DATE_NS PETAL_S(1)
#define READY_BYTES (512u << 10)
#define SIDE_BYTES (16u << 10)
/* A record stays below PETAL_LOG_LONG_BYTES, with its memo. */
#define RECORD_BYTES (56u << 10)

/* Which row. */

static bool is_purged(const struct petal_primary *p,
		      const struct petal_note *note)
{
	return note->low >> 8 <= p->queues.lapse.purged_lsn[note->queue - 1];
}

/* Returns up to which time a row is loaded for a summoned key; 0: it has none of its messages. */
static uint64_t summoned_ns(const struct petal_primary *p,
			    const struct petal_note *note)
{
	const struct shelves_queue *q =
		&p->retention.shelves->queues[note->queue - 1];
	const struct shelves_gate *gate;

	if (!shelves_is_summoned(p, note->queue - 1, q->summons.key) ||
	    note->row >= q->summons.row || !petal_note_is_live(note) ||
	    !petal_note_has_index(note))
		return 0;
	gate = shelves_gate_before(q, q->summons.key, UINT64_MAX);
	return gate != NULL && gate->is_stored && gate->name >= note->low &&
			       gate->name <= note->high &&
			       gate->due_ns >= note->due_ns
		       ? gate->due_ns
		       : 0;
}

bool shelves_summon(struct petal_primary *p, unsigned i, uint64_t key)
{
	const struct petal_shelves *s = p->retention.shelves;
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	const bool lacks_gates = shelves_lacks_gates(q, key, UINT64_MAX);
	bool has_row = false;

	q->summons.key = key;
	q->summons.end_ns = p->queues.memos.now_ns + SUMMONS_NS;
	if (lacks_gates)
		shelves_ask_gates(p, i, key);
	for (unsigned n = 0; n < s->row_count; n++)
		has_row |= s->rows[n].note.queue == i + 1 &&
			   summoned_ns(p, &s->rows[n].note) != 0;
	/* A merge may have moved the message to a newer row. */
	if (!has_row)
		q->summons.row = s->next_row;
	q->look_ns = 0;
	shelves_wake(p, p->queues.memos.now_ns);
	return lacks_gates || shelves_count_gates(q, key, 1) > 0;
}

/* Whether the takers of a queue put results that reach another queue with a backlog. */
static bool feeds_backlog(const struct petal_primary *p, unsigned i)
{
	uint32_t fed = 0;

	for (uint32_t left = p->queues.feeds[i] & ~(UINT32_C(1) << i);
	     left != 0; left &= left - 1)
		fed |= p->queues.audiences[__builtin_ctz(left)];
	for (; fed != 0; fed &= fed - 1) {
		if (primary_queue_bytes(p, (unsigned)__builtin_ctz(fed)) >=
		    petal_room_own_bytes(&p->log->geometry))
			return true;
	}
	return false;
}

/*
 * Returns how many bytes may be loaded: see fabric/log/backpressure.h. A queue whose takers have
 * nothing may exceed the limits by one message, unless they would add to a backlog.
 */
static int64_t room_of(const struct petal_primary *p,
		       const struct petal_note *note, bool is_early)
{
	const struct petal_shelves *s = p->retention.shelves;
	int64_t whole = (int64_t)p->log->geometry.data_bytes;
	int64_t backlog = (int64_t)primary_waiting_bytes(p), front = 0, room;
	unsigned i = note->queue - 1;

	for (unsigned n = 0; n < p->log->geometry.queue_count; n++) {
		backlog += (int64_t)s->queues[n].load_bytes;
		front += (int64_t)(p->queues.holds[n].bytes +
				   p->queues.aside[n].holds.bytes -
				   s->queues[n].parked_bytes +
				   s->queues[n].load_bytes);
	}
	backlog += (int64_t)primary_states_bytes(p);
	room = MIN(whole / 2 - backlog,
		   (is_early ? whole / 8 : whole / 8 * 3) - front);
	if (room >= (int64_t)note->longest)
		return room - (int64_t)note->longest + 1;
	return !is_early && backlog <= whole / 16 * 9 &&
	       petal_queue_foremost(&p->log->queues[i]) == 0 &&
	       !feeds_backlog(p, i) &&
	       (front < whole / 8 * 3 || (note->kind != PETAL_SHELF_READY &&
					  !petal_note_is_withdrawn(note)));
}

/*
 * Returns how long before their time the messages of a later row are loaded. Retries that crowd the
 * ring must not come so early that they spill again.
 */
static uint64_t ahead_ns(const struct petal_primary *p,
			 const struct petal_note *note)
{
	if (room_of(p, note, true) <= 0)
		return 0;
	return p->queues.memos.now_ns <
			       p->retention.shelves->queues[note->queue - 1]
				       .crowded_ns
		       ? SHELVES_RETRY_NS / 2
		       : AHEAD_NS;
}

static bool is_due(struct petal_primary *p, const struct shelves_row *row,
		   const struct shelves_row *ready, uint64_t now_ns)
{
	const struct petal_note *note = &row->note;
	uint64_t due_ns = shelves_local_ns(p, note->due_ns),
		 early_ns = EARLY_NS;

	if (now_ns < row->tries.again_ns) {
		shelves_wake(p, row->tries.again_ns);
		return false;
	}
	if (note->kind != PETAL_SHELF_LATER)
		return row == ready;
	if (due_ns > now_ns && due_ns <= now_ns + early_ns)
		early_ns = MIN(early_ns, ahead_ns(p, note) / 2);
	if (due_ns > now_ns + early_ns)
		shelves_wake(p, due_ns - early_ns);
	return due_ns <= now_ns + early_ns || is_purged(p, note) ||
	       summoned_ns(p, note) != 0;
}

static bool has_credit(const struct petal_primary *p,
		       const struct petal_note *note)
{
	const struct shelves_queue *q =
		&p->retention.shelves->queues[note->queue - 1];
	int64_t credit = note->kind == PETAL_SHELF_READY ? q->credit
							 : q->side_credit;

	return credit >= (q->is_starved || q->has_turn
				  ? 1
				  : (int64_t)p->retention.shelves->share / 4);
}

static bool is_before(const struct shelves_queue *q, const struct petal_note *a,
		      const struct petal_note *b)
{
	if (a->kind == b->kind)
		return a->due_ns < b->due_ns;
	return a->kind == (q->has_turn ? PETAL_SHELF_READY : PETAL_SHELF_LATER);
}

/* A ready row without room must not stop the loads that free the followers' memory. */
static bool fills_gap(const struct petal_primary *p,
		      const struct petal_note *note)
{
	const struct shelves_queue *q =
		&p->retention.shelves->queues[note->queue - 1];

	return note->kind == PETAL_SHELF_READY && q->has_run_dry &&
	       q->load_kind != PETAL_SHELF_READY && room_of(p, note, false) > 0;
}

static void note_due(struct petal_primary *p, const struct shelves_row *row,
		     uint64_t now_ns)
{
	struct shelves_queue *q =
		&p->retention.shelves->queues[row->note.queue - 1];
	bool is_later = row->note.kind == PETAL_SHELF_LATER;
	uint64_t due_ns = is_later ? shelves_local_ns(p, row->note.due_ns) : 1;

	if ((is_later || q->has_turn) && row->tries.failures == 0 &&
	    due_ns <= now_ns && (q->first_ns == 0 || due_ns < q->first_ns))
		q->first_ns = due_ns;
}

/* Returns the withdrawn row with the lowest name, apart from @other; or NULL. */
static struct shelves_row *first_withdrawn(const struct petal_shelves *s,
					   unsigned i,
					   const struct shelves_row *other)
{
	struct shelves_row *best = NULL;

	for (struct shelves_row *row = s->rows; row < s->rows + s->row_count;
	     row++) {
		if (row != other && row->note.queue == i + 1 &&
		    petal_note_is_live(&row->note) &&
		    petal_note_is_withdrawn(&row->note) &&
		    (best == NULL || row->note.due_ns < best->note.due_ns))
			best = row;
	}
	return best;
}

static struct shelves_row *choose_withdrawn(struct petal_primary *p, unsigned i,
					    uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_row *row =
		first_withdrawn(p->retention.shelves, i, NULL);

	if (row == NULL || q->is_withdrawing || !has_credit(p, &row->note))
		return NULL;
	if (now_ns < row->tries.again_ns) {
		shelves_wake(p, row->tries.again_ns);
		return NULL;
	}
	q->is_merge_in_the_way = shelves_is_merging(p->retention.shelves, row);
	return q->is_merge_in_the_way ? NULL : row;
}

/* A read that was begun keeps its turn, or two rows could take the reader from each other. */
static struct shelves_row *choose(struct petal_primary *p, unsigned i,
				  uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	struct shelves_queue *q = &s->queues[i];
	const struct shelves_row *ready =
		shelves_front(s, i, PETAL_SHELF_READY, 0);
	struct shelves_row *best = NULL, *filler = NULL, *behind;

	q->is_merge_in_the_way = false;
	q->first_ns = 0;
	if (shelves_has_withdrawn(q))
		return choose_withdrawn(p, i, now_ns);
	behind = shelves_choose_key(p, i, now_ns);
	q->has_due = behind != NULL;
	if (behind != NULL && !has_credit(p, &behind->note))
		behind = NULL;
	if (behind != NULL && behind->note.row == q->reader.name.row &&
	    q->is_reading)
		return behind;
	for (unsigned n = 0; n < s->row_count; n++) {
		struct shelves_row *row = &s->rows[n];

		if (row->note.queue != i + 1 ||
		    petal_note_is_history(&row->note) ||
		    !petal_note_is_live(&row->note) ||
		    !is_due(p, row, ready, now_ns))
			continue;
		q->has_due = true;
		note_due(p, row, now_ns);
		if (!has_credit(p, &row->note))
			continue;
		if (shelves_is_merging(s, row)) {
			q->is_merge_in_the_way = true;
			continue;
		}
		if (row->note.row == q->reader.name.row && q->is_reading)
			return row;
		if (best == NULL || is_before(q, &row->note, &best->note))
			best = row;
		if (fills_gap(p, &row->note))
			filler = row;
	}
	if (filler != NULL)
		return filler;
	if (behind == NULL || best == NULL)
		return behind != NULL ? behind : best;
	/* Many free keys could keep the reader for good. */
	return q->scan_yields || (q->load_kind == PETAL_SHELF_BEHIND &&
				  q->first_ns != 0)
		       ? best
		       : behind;
}

/* One record. */

static uint64_t left_ns(uint64_t until_ns, uint64_t now_ns)
{
	if (until_ns == 0)
		return 0;
	return until_ns > now_ns ? until_ns - now_ns : 1;
}

static uint64_t own_due_ns(const struct petal_pack_entry *entry)
{
	return (entry->flags & PETAL_PACK_BORROWED) != 0 ? 0 : entry->due_ns;
}

static void add_to_memo(const struct petal_primary *p,
			struct shelves_load *load,
			const struct petal_pack_entry *entry)
{
	struct petal_memo *memo = &load->memo;
	struct petal_memo_date *date = &memo->dates[memo->head.date_count];
	uint64_t accepted_ns = MIN(entry->accepted_ns, memo->head.clock_ns);
	uint64_t stamp = petal_primary_stamp(p, entry->name >> 8);

	/* A shared date is that of its newest message, so no message looks older than it is. */
	if (date > memo->dates &&
	    date[-1].which % PETAL_MEMO_ONE_COPY == stamp &&
	    accepted_ns / DATE_NS == date[-1].accepted_ns / DATE_NS)
		date[-1] = (struct petal_memo_date){
			date[-1].which + PETAL_MEMO_ONE_COPY,
			MAX(date[-1].accepted_ns, accepted_ns)
		};
	else
		memo->dates[memo->head.date_count++] =
			(struct petal_memo_date){ PETAL_MEMO_ONE_COPY | stamp,
						  accepted_ns };
	if ((entry->flags & PETAL_PACK_TRIED) != 0)
		memo->tries[memo->head.tries_count++] =
			(struct petal_memo_tries){
				entry->name >> 8,
				entry->name & 0xff,
				load->note.queue,
				own_due_ns(entry),
				*(const struct petal_queue_history *)(entry +
								      1),
			};
}

void shelves_begin_load(const struct petal_primary *p,
			const struct petal_note *note, int64_t credit,
			struct shelves_load *load)
{
	load->note = *note;
	load->credit = credit;
	load->bytes = load->lost = load->count = 0;
	load->memo.head = primary_memo_head(p);
	load->memo.secret.magic = 0;
}

static bool is_full(const struct petal_primary *p,
		    const struct shelves_load *load, uint32_t length)
{
	uint64_t most = MIN(p->log->geometry.data_bytes / 64, RECORD_BYTES);

	if (p->retention.shrink.bytes != 0)
		most = MIN(most, p->retention.shrink.bytes / 64);
	return load->count == PETAL_TXN_ACKS_MAX ||
	       (int64_t)load->bytes >= load->credit ||
	       (load->count > 0 && load->bytes + length > most);
}

bool shelves_add_to_load(const struct petal_primary *p,
			 struct shelves_load *load,
			 const struct petal_pack_entry *entry)
{
	const uint8_t *bytes = petal_pack_payload(entry);
	uint64_t clock_ns = load->memo.head.clock_ns,
		 due_ns = own_due_ns(entry);
	struct petal_note *note = &load->note;
	const struct petal_queue_item item = {
		.length = entry->length,
		.is_traced = (entry->flags & PETAL_PACK_TRACED) != 0,
	};
	bool had_slot = (entry->flags & PETAL_PACK_HAD_SLOT) != 0 &&
			note->row >> 32 == p->log->geometry.epoch;

	if (is_full(p, load, entry->length))
		return false;
	load->names[load->count] = (struct petal_message){
		.queue = note->queue,
		.lsn = entry->name >> 8,
		.index = entry->name & 0xff,
		.ordinal = (due_ns & ~PETAL_NOTES_HAD_SLOT) | had_slot,
		.lease = PETAL_NOTES_LOADED,
	};
	load->entries[load->count] = entry;
	load->copies[load->count++] = (struct petal_output){
		.queue = note->queue,
		.length = entry->length,
		.bytes = bytes,
		.after_ns = due_ns > clock_ns ? due_ns - clock_ns : 0,
		.expires_ns = left_ns(entry->lapse_ns, clock_ns),
		.key = entry->key,
		.trace = item.is_traced ? petal_txn_trace(bytes) : NULL,
		.has_span = true,
	};
	add_to_memo(p, load, entry);
	load->bytes += primary_cost(&item);
	shelves_take(note, entry);
	return true;
}

/* Adds the entries that the reader has, beginning with @entry. Later ones than @until_ns stay. */
static void gather(const struct petal_primary *p, struct shelves_load *load,
		   const struct petal_pack_entry *entry,
		   const struct shelves_reader *reader, uint64_t until_ns)
{
	struct petal_note *note = &load->note;
	bool is_later = note->kind == PETAL_SHELF_LATER;

	do {
		note->due_ns = is_later
				       ? shelves_order(note, entry)
				       : MAX(entry->due_ns, entry->accepted_ns);
		if ((is_later && note->due_ns > until_ns) ||
		    !shelves_add_to_load(p, load, entry))
			return;
		shelves_pass(note, entry);
	} while (note->offset != 0 &&
		 petal_pack_entry(reader->part, reader->name, note->offset,
				  &entry) == 0);
}

/* A message keeps its key blocked until dispatch has reached its LOAD. */
static bool gate_copy(struct shelves_queue *q, const struct shelves_load *load,
		      unsigned n, uint64_t name)
{
	const struct petal_output *copy = &load->copies[n];

	return shelves_add_gate(
		q, copy->key,
		(struct shelves_gate){
			.name = name,
			.due_ns = petal_clock_after_ns(
				load->memo.head.clock_ns,
				shelves_moment(copy->after_ns,
					       copy->expires_ns)),
			.is_oldest = (load->entries[n]->flags &
				      PETAL_PACK_OLDEST) != 0 });
}

bool shelves_publish_load(struct petal_primary *p,
			  const struct shelves_load *load)
{
	const struct petal_note_step step = {
		.row = load->note.row,
		.taken_count = load->note.taken_count,
		.taken_bytes = load->note.taken_bytes,
		.due_ns = load->note.due_ns,
		.first = load->note.first,
		.offset = load->note.offset,
		.magic = PETAL_NOTES_MAGIC,
	};
	unsigned i = load->note.queue - 1;
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct petal_mpsc_claim claim;
	uint32_t txn_bytes = 0, length;
	uint8_t *to;

	petal_txn_bytes(load->count, load->copies, load->count, &txn_bytes);
	length = (uint32_t)(PETAL_RECORD_ENVELOPE_BYTES + txn_bytes +
			    petal_memo_length(&load->memo) + sizeof(step));
	if (primary_claim_before(p, length, petal_room_fill(p->log, length),
				 SHELVES_LAST_BYTES + primary_oldest_acks(p),
				 &claim) != 0) {
		/* The primary compacts the ring, as for a consumer's record. */
		petal_store(&p->log->marks->lacks_memory, 1, PETAL_RELAXED);
		return false;
	}
	to = (uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES;
	petal_txn_write(to, load->names, load->count, load->copies, load->count,
			0);
	petal_memo_write(to + txn_bytes, &load->memo);
	to += txn_bytes + petal_memo_length(&load->memo);
	memcpy(to, &step, sizeof(step));
	shelves_count_loaded(p, load);
	shelves_set(p, &load->note);
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_TXN, length,
			!petal_note_is_live(&load->note));
	if (q->load_pos == 0) {
		q->load_low = UINT64_MAX;
		q->load_high = 0;
	}
	q->load_pos = claim.end;
	q->load_kind = load->note.kind;
	q->loads_withdrawn = petal_note_is_withdrawn(&load->note);
	if (load->note.kind == PETAL_SHELF_READY)
		shelves_end_turn(q);
	q->load_bytes += load->bytes;
	q->load_count += load->count;
	q->lost += load->lost;
	for (unsigned n = 0; n < load->count; n++) {
		uint64_t name = petal_pack_message(load->names[n].lsn,
						   load->names[n].index);

		if (petal_note_has_index(&load->note) &&
		    load->copies[n].key != 0)
			p->retention.shelves->is_corrupt |=
				!gate_copy(q, load, n, name);
		q->load_low = MIN(q->load_low, name);
		q->load_high = MAX(q->load_high, name);
		shelves_answer(p, i, name, false);
	}
	return true;
}

/* Estimates what a later row has until a time. A row of random delays has little that is due. */
static uint32_t bytes_until(const struct petal_note *note, uint64_t until_ns)
{
	double bytes = (double)(note->bytes - note->taken_bytes);

	if (until_ns < note->last_due_ns)
		bytes *= until_ns <= note->due_ns
				 ? 0
				 : (double)(until_ns - note->due_ns) /
					   (double)(note->last_due_ns -
						    note->due_ns);
	return (uint32_t)MIN(bytes + SIDE_BYTES, READY_BYTES);
}

/* Returns the bytes that it has loaded. */
static uint64_t load_once(struct petal_primary *p, struct shelves_row *row,
			  int64_t credit, uint64_t until_ns)
{
	const struct petal_pack_name name = { row->note.row, row->note.first,
					      0 };
	unsigned i = row->note.queue - 1;
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_pack_head *head = NULL;
	const struct petal_pack_entry *entry = shelves_entry(
		p, i, &row->tries, name, row->note.offset,
		row->note.kind == PETAL_SHELF_READY
			? READY_BYTES
			: (uint32_t)MIN(bytes_until(&row->note, until_ns),
					credit + SIDE_BYTES),
		&head);
	struct shelves_load load;

	q->is_reading = q->reader.end_ns != 0;
	q->scan_yields &= q->is_reading;
	if (entry == NULL)
		return 0;
	shelves_begin_load(p, &row->note, credit, &load);
	if (head != NULL)
		load.lost = shelves_pass_head(&load.note, head);
	gather(p, &load, entry, &q->reader, until_ns);
	/* The note knew only that the front is not due before the last load. */
	if (load.count == 0)
		row->note.due_ns = load.note.due_ns;
	if (load.count > 0 && shelves_publish_load(p, &load))
		return load.bytes;
	shelves_wake(p, p->queues.memos.now_ns + LOOK_NS);
	return 0;
}

bool shelves_load(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t until_ns = shelves_ring_ns(p, now_ns), bytes = 1;
	struct shelves_row *row;
	int64_t credit = 0;

	if (now_ns < q->look_ns) {
		shelves_wake(p, q->look_ns);
		return false;
	}
	row = choose(p, i, now_ns);
	q->lacks_room = false;
	if (row == NULL) {
		q->look_ns = p->retention.shelves->row_count > FEW_ROWS
				     ? now_ns + LOOK_NS
				     : 0;
		return false;
	}
	if (row->note.kind == PETAL_SHELF_LATER)
		credit = room_of(p, &row->note, true);
	if (credit > 0)
		until_ns += ahead_ns(p, &row->note);
	else
		credit = room_of(p, &row->note, false);
	until_ns = MAX(until_ns, summoned_ns(p, &row->note));
	if (is_purged(p, &row->note))
		until_ns = UINT64_MAX;
	if (petal_note_is_withdrawn(&row->note)) {
		const struct shelves_row *next =
			first_withdrawn(p->retention.shelves, i, row);

		until_ns = next == NULL ? UINT64_MAX : next->note.due_ns;
	}
	credit = MIN(credit, row->note.kind == PETAL_SHELF_READY
				     ? q->credit
				     : q->side_credit);
	q->lacks_room = credit <= 0;
	/* Newer messages that cannot spill may wait for this load. Then the ring has to grow. */
	if (q->lacks_room && q->is_starved && p->retention.shelves->is_full &&
	    p->accepted.pos - p->trim_pos > p->log->geometry.data_bytes / 2)
		petal_store(&p->log->marks->lacks_memory, 1, PETAL_RELAXED);
	if (q->lacks_room)
		shelves_wake(p, now_ns + ROOM_NS);
	if (credit > 0 && row->note.kind == PETAL_SHELF_BEHIND) {
		shelves_scan(p, row, credit);
		credit = 0;
	}
	while (credit > 0 && bytes > 0 && petal_note_is_live(&row->note)) {
		bytes = load_once(p, row, credit, until_ns);
		credit -= (int64_t)bytes;
	}
	if (p->retention.shelves->queues[i].bytes == 0)
		shelves_close_reader(&q->reader);
	return q->load_pos != 0;
}

/* A record of an older epoch. */

int shelves_recall_load(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_note_step *step)
{
	const struct shelves_row *row =
		shelves_row(p->retention.shelves, step->row);
	struct petal_memo memo;
	struct petal_note note;
	struct petal_txn txn;

	/* The log begins behind the row's note, so a later record has all notes. */
	if (row == NULL || !petal_note_is_live(&row->note))
		return 0;
	note = row->note;
	petal_note_step(&note, step);
	if (!petal_note_is_valid(&note, p->log->geometry.queue_count) ||
	    primary_read_txn(p, view, &txn) != 0 || txn.put_count == 0 ||
	    !primary_read_copies_memo(view, &txn, &memo))
		return -PETAL_ECORRUPT;
	for (uint32_t n = 0; n < txn.put_count; n++) {
		uint64_t name =
			petal_pack_message(txn.acks[n].lsn, txn.acks[n].index);
		struct shelves_queue *q =
			&p->retention.shelves->queues[note.queue - 1];
		uint64_t id = txn.puts[n].has_terms ? txn.puts[n].terms.key : 0;
		struct shelves_key *key = note.kind == PETAL_SHELF_BEHIND
						  ? shelves_key(q, id)
						  : NULL;

		if (key != NULL)
			key->note.low = name + 1;
		if (note.kind == PETAL_SHELF_READY) {
			note.low = name + 1;
			note.accepted_ns =
				memo.dates[memo.head.date_count - 1].accepted_ns;
		}
	}
	shelves_set(p, &note);
	return 0;
}

/* The record is visible. */

/* Returns false if there is no memory. */
static bool give(struct petal_primary *p, unsigned i,
		 const struct petal_aside_message *message, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_gate *gate = shelves_gate(q, message->terms.key,
						 shelves_name(&message->item));
	enum primary_home home =
		primary_home(p, i, &message->item, message->terms.key);

	if (home == PRIMARY_OWN)
		return gate != NULL ? shelves_give_gated(p, i, message)
				    : primary_give(p, i, message, now_ns);
	if (gate != NULL)
		shelves_drop_gate(q, gate);
	return home == PRIMARY_FOREIGN ||
	       primary_hold_foreign(p, i, message) == 0;
}

void primary_give_loaded(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_txn *txn, uint64_t now_ns)
{
	unsigned i = txn->acks[0].queue - 1, tries = 0, date = 0;
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t dated = 0;
	struct petal_memo memo;
	int64_t since_ns;

	if (!primary_read_copies_memo(view, txn, &memo)) {
		p->retention.shelves->is_corrupt = true;
		return;
	}
	since_ns = (int64_t)(memo.head.clock_ns -
			     (uint64_t)p->queues.memos.clock.offset_ns);
	for (uint32_t n = 0; n < txn->put_count; n++) {
		const struct petal_txn_ack *ack = &txn->acks[n];
		struct petal_aside_message message = {
			.item = { .lsn = ack->lsn,
				  .pos = view->pos,
				  .index = ack->index,
				  .offset = PETAL_RECORD_DURABLE_BYTES +
					    txn->puts[n].offset,
				  .length = txn->puts[n].length,
				  .is_traced = txn->puts[n].is_traced },
			.terms.lapse_ns = primary_moment(
				since_ns, txn->puts[n].expires_ns),
			.ready_ns = ack->ordinal & ~PETAL_NOTES_HAD_SLOT,
			.had_slot = (ack->ordinal & PETAL_NOTES_HAD_SLOT) != 0,
		};

		if (txn->puts[n].has_terms) {
			message.terms.key = txn->puts[n].terms.key;
			message.terms.due_ns = primary_moment(
				since_ns, txn->puts[n].terms.after_ns);
		}
		if (tries < memo.head.tries_count &&
		    memo.tries[tries].lsn == ack->lsn &&
		    memo.tries[tries].index == ack->index)
			message.history = memo.tries[tries++].history;
		if (message.history.deliveries == 0)
			primary_end_borrowed_delay(p, i, &message.terms);
		if (n == dated) {
			dated += memo.dates[date].which >>
				 PETAL_MEMO_COPIES_SHIFT;
			if (dated > n &&
			    txn->acks[dated - 1].lsn < p->first_lsn)
				petal_past_learn(&p->queues.past,
						 txn->acks[dated - 1].lsn,
						 memo.dates[date].accepted_ns);
			date++;
		}
		/* Such a message has waited much longer than its slot will. */
		if (message.ready_ns == 0 &&
		    q->load_kind == PETAL_SHELF_READY &&
		    ack->lsn >= p->first_lsn)
			message.ready_ns = memo.dates[date - 1].accepted_ns;
		q->load_bytes -= primary_cost(&message.item);
		q->load_count--;
		p->retention.shelves->is_corrupt |=
			!give(p, i, &message, now_ns);
	}
	if (view->end == q->load_pos)
		q->load_pos = 0;
}
