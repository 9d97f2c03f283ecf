/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a primary's log and its packs with a reader of its own, and compares their messages with
 * the ledger. Each open message has to be there exactly once, in a record or behind a note:
 *
 * - in the whole log, which the next primary may get;
 * - in the cut that a backup would take now, with only the packs that it would fetch.
 */
#include <inttypes.h>

#include "tests/sim/private.h"

#include "fabric/protocol/backlog/history.h"
#include "fabric/log/intact.h"
#include "fabric/protocol/backlog/private.h"
#include "fabric/log/txn.h"

/* A record puts a message into the log, or takes it out. */
struct event {
	uint64_t name;
	size_t order;
	uint32_t queue;
	uint32_t number; /* 0: it leaves */
	bool is_load;
};

struct census {
	struct sim_ring *ring;
	const char *what;
	const struct petal_primary *primary; /* NULL: it has newer notes */
	SIM_LIST(struct event) events;
	SIM_LIST(struct petal_note) notes;
	SIM_LIST(struct petal_note_key) keys;
	struct petal_pack_list packs;
	struct sim_tally *found;
	uint64_t on_disk[SIM_QUEUES + 1];
	/* The waiting entries before the cursor of the present row: all, and those with a delay. */
	uint64_t passed, early;
};

static uint32_t number_of(const struct census *c, const uint8_t *body)
{
	uint32_t number;

	memcpy(&number, body + 4, sizeof(number));
	SIM_EXPECT(c->ring->sim, number > 0 && number < c->ring->messages.count,
		   "%s of r%u has a message that nobody has put", c->what,
		   c->ring->index);
	return number;
}

static struct event *add(struct census *c, uint32_t queue, uint64_t name,
			 const uint8_t *body)
{
	struct event *event = SIM_PUSH(c->events);

	*event = (struct event){ name, c->events.count, queue,
				 body == NULL ? 0 : number_of(c, body), false };
	return event;
}

static void add_put(struct census *c, uint32_t queue, uint64_t name,
		    const uint8_t *body)
{
	add(c, queue, name, body);
	if (queue == SIM_WORK && c->ring->shape.is_followed)
		add(c, SIM_COPY, name, body);
}

static void note_loaded(struct census *c, uint32_t queue, uint64_t key,
			uint64_t name)
{
	for (size_t n = c->keys.count; n-- > 0;) {
		if (c->keys.at[n].queue == queue && c->keys.at[n].key == key) {
			c->keys.at[n].low = name + 1;
			return;
		}
	}
}

static void read_step(struct census *c,
		      const struct petal_record_durable *record,
		      const struct petal_note_step *step)
{
	struct petal_note *note = NULL;
	struct petal_txn txn;

	for (size_t n = 0; n < c->notes.count; n++)
		note = c->notes.at[n].row == step->row ? &c->notes.at[n] : note;
	if (note == NULL)
		return;
	petal_note_step(note, step);
	assert_ok(petal_txn_check(
		record + 1, record->record.length - PETAL_RECORD_ENVELOPE_BYTES,
		PETAL_LOG_QUEUES_MAX, &txn));
	for (uint32_t n = 0;
	     note->kind == PETAL_SHELF_BEHIND && n < txn.put_count; n++)
		note_loaded(c, note->queue, txn.puts[n].terms.key,
			    petal_pack_message(txn.acks[n].lsn,
					       txn.acks[n].index));
}

static void read_txn(struct census *c,
		     const struct petal_record_durable *record)
{
	const uint8_t *payload = (const uint8_t *)(record + 1);
	struct petal_txn txn;

	assert_ok(petal_txn_check(
		payload, record->record.length - PETAL_RECORD_ENVELOPE_BYTES,
		PETAL_LOG_QUEUES_MAX, &txn));
	for (uint32_t n = 0; n < txn.ack_count; n++) {
		bool is_copy = record->session == 0 && n < txn.put_count;

		if ((txn.acks[n].index & PETAL_HISTORY_COPY) != 0)
			continue;
		add(c, txn.acks[n].queue,
		    petal_pack_message(txn.acks[n].lsn, txn.acks[n].index),
		    is_copy ? payload + txn.puts[n].offset : NULL)
			->is_load = petal_notes_is_load(&txn);
	}
	for (uint32_t n = 0; record->session != 0 && n < txn.put_count; n++) {
		if (!txn.puts[n].is_dropped)
			add_put(c, txn.puts[n].queue,
				petal_pack_message(record->lsn, n),
				payload + txn.puts[n].offset);
	}
}

static void read_notes(struct census *c, const struct petal_notes *notes)
{
	if ((notes->about.flags & PETAL_NOTES_ALL) != 0)
		c->notes.count = c->keys.count = 0;
	for (uint32_t n = 0; n < notes->about.note_count; n++) {
		size_t at = 0;

		while (at < c->notes.count &&
		       c->notes.at[at].row != notes->notes[n].row)
			at++;
		*(at < c->notes.count ? &c->notes.at[at] : SIM_PUSH(c->notes)) =
			notes->notes[n];
	}
	for (uint32_t n = 0; n < notes->about.key_count; n++)
		*SIM_PUSH(c->keys) = notes->keys[n];
	for (uint32_t n = 0; n < notes->about.name_count; n++)
		add(c, notes->notes->queue, notes->names[n], NULL);
	assert_true(petal_notes_list(notes, &c->packs));
}

/* Returns the last record. Its lsn is 0 if there is none, or if the memory is damaged. */
static struct sim_spot read_log(struct census *c, const struct petal_primary *p,
				uint64_t end_pos)
{
	struct sim_spot last = { 0 };
	struct petal_notes notes;

	for (uint64_t pos = p->trim_pos, extent; pos < end_pos; pos += extent) {
		struct petal_record_durable *record =
			(void *)petal_log_at(p->log, pos);

		extent = petal_record_extent(record->record.length);
		if (!petal_intact_header(record))
			return (struct sim_spot){ 0 };
		if (extent > end_pos - pos)
			break;
		last = (struct sim_spot){ record->epoch, record->lsn };
		if (record->record.type == PETAL_RECORD_TYPE_PADDING)
			continue;
		if (petal_intact_check(record, extent) != 0)
			return (struct sim_spot){ 0 };
		if (record->record.type == PETAL_RECORD_TYPE_TXN)
			read_txn(c, record);
		else if (record->queue != 0 &&
			 record->record.type < PETAL_RECORD_TYPE_OURS)
			add_put(c, record->queue,
				petal_pack_message(record->lsn, 0),
				(const uint8_t *)(record + 1));
		if (!petal_notes_read(record, record->record.length, &notes))
			continue;
		read_notes(c, &notes);
		if (notes.step != NULL)
			read_step(c, record, notes.step);
	}
	return last;
}

static int compare(const void *a, const void *b)
{
	const struct event *x = a, *y = b;

	if (x->queue != y->queue)
		return x->queue < y->queue ? -1 : 1;
	if (x->name != y->name)
		return x->name < y->name ? -1 : 1;
	return x->order < y->order ? -1 : 1;
}

static void count_events(struct census *c)
{
	const struct event *at = c->events.at;

	if (c->events.count > 0)
		qsort(c->events.at, c->events.count, sizeof(*at), compare);
	for (size_t n = 0; n < c->events.count; n++) {
		bool is_last = n + 1 == c->events.count ||
			       at[n + 1].queue != at[n].queue ||
			       at[n + 1].name != at[n].name;

		SIM_EXPECT(c->ring->sim,
			   is_last || at[n].number == 0 || !at[n + 1].is_load,
			   "r%u loads message %u, which is in the log",
			   c->ring->index, at[n].number);
		if (at[n].queue <= SIM_QUEUES)
			c->found[at[n].number].counts[at[n].queue] += is_last;
	}
}

static bool waits(const struct census *c, const struct petal_note *note,
		  const struct petal_pack_entry *entry)
{
	for (size_t n = c->keys.count;
	     note->kind == PETAL_SHELF_BEHIND && n-- > 0;) {
		const struct petal_note_key *key = &c->keys.at[n];

		if (key->queue == note->queue && key->key == entry->key)
			return key->tag == entry->tag &&
			       key->low <= entry->name &&
			       entry->name <= key->high;
	}
	return note->kind != PETAL_SHELF_BEHIND;
}

/* Without a gate, the next primary would let newer messages of the key pass. */
static bool has_gate(const struct petal_pack *pack,
		     const struct petal_pack_entry *entry)
{
	const struct petal_pack_head *head = (const void *)pack->bytes;

	for (uint32_t n = 0; n < head->blocks; n++) {
		const struct petal_pack_entry *block =
			(const void *)(pack->bytes + head->index +
				       (size_t)n * PETAL_PACK_BLOCK_BYTES);
		const struct petal_pack_gate *gates = (const void *)(block + 1);

		for (uint32_t at = 0; at < block->length / sizeof(*gates);
		     at++) {
			if (pack->bytes + gates[at].offset ==
			    (const uint8_t *)entry)
				return gates[at].key == entry->key &&
				       gates[at].name == entry->name;
		}
	}
	return false;
}

static void check_gate(const struct census *c, const struct petal_note *note,
		       const struct petal_pack *pack,
		       const struct petal_pack_entry *entry)
{
	const struct petal_primary *p = c->primary;
	const struct petal_queue_item newer = {
		.lsn = (entry->name + 1) >> 8, .index = (entry->name + 1) & 0xff
	};
	struct petal_queue_found found;
	unsigned i = note->queue - 1;
	uint64_t ordinal;

	if (note->kind != PETAL_SHELF_LATER || petal_note_is_withdrawn(note) ||
	    entry->key == 0)
		return;
	SIM_EXPECT(c->ring->sim,
		   has_gate(pack, entry) && note->indexed >= entry->name,
		   "%s of r%u does not block a delayed key", c->what,
		   c->ring->index);
	if (p == NULL)
		return;
	SIM_EXPECT(c->ring->sim,
		   primary_is_gated(
			   p, i, &newer,
			   &(struct petal_queue_terms){ .key = entry->key }),
		   "the primary of r%u has forgotten a delayed key",
		   c->ring->index);
	SIM_EXPECT(
		c->ring->sim,
		!petal_queue_newest(&p->log->queues[i], entry->key, &ordinal) ||
			petal_queue_look(&p->log->queues[i], ordinal, &found) !=
				0 ||
			shelves_name(&found.item) < entry->name,
		"a message of r%u has passed a delayed one of its key",
		c->ring->index);
}

static void count_due(struct census *c, const struct petal_note *note,
		      uint64_t place, const struct petal_pack_entry *entry)
{
	const struct petal_primary *p = c->primary;

	if (p == NULL ||
	    place >= shelves_row(p->retention.shelves, note->row)->due.cursor)
		return;
	c->passed++;
	c->early += shelves_bucket_ns(entry) >
		    shelves_ring_ns(p, p->queues.memos.now_ns);
}

/* Compares these counts with those of backlog/due.c. */
static void check_due(const struct census *c, const struct petal_note *note)
{
	const struct petal_primary *p = c->primary;
	const struct shelves_due *due;
	uint64_t early = 0;

	if (p == NULL || !petal_note_is_live(note))
		return;
	due = &shelves_row(p->retention.shelves, note->row)->due;
	for (uint32_t n = 0; n < due->bucket_count; n++) {
		if (due->buckets[n].due_ns >
		    shelves_ring_ns(p, p->queues.memos.now_ns))
			early += due->buckets[n].count;
	}
	SIM_EXPECT(c->ring->sim,
		   early == c->early && (note->kind != PETAL_SHELF_LATER ||
					 MAX(due->passed, note->taken_count) ==
						 note->taken_count + c->passed),
		   "r%u miscounts the delays in row %" PRIx64, c->ring->index,
		   note->row);
}

static void count_pack(struct census *c, const struct petal_note *note,
		       uint32_t number)
{
	const struct petal_pack_name name = { note->row, number, 0 };
	const struct petal_pack *pack = sim_written(c->ring, name)->pack;
	const struct petal_pack_entry *entry;
	uint64_t at = number == note->first && note->offset != 0
			      ? note->offset
			      : sizeof(struct petal_pack_head);

	SIM_EXPECT(c->ring->sim, petal_pack_list_has(&c->packs, name),
		   "a backup of r%u would lack pack %" PRIx64 "-%u",
		   c->ring->index, name.row, number);
	/* reader.c checks the histories. */
	for (; at < pack->length && !petal_note_is_history(note);
	     at += petal_pack_entry_bytes(entry->flags, entry->length)) {
		entry = (const void *)(pack->bytes + at);
		if ((entry->flags & PETAL_PACK_BLOCK) != 0 ||
		    !waits(c, note, entry))
			continue;
		SIM_EXPECT(c->ring->sim,
			   entry->name >= note->low &&
				   entry->name <= note->high,
			   "a note of r%u does not cover its messages",
			   c->ring->index);
		check_gate(c, note, pack, entry);
		count_due(c, note, shelves_place(number, (uint32_t)at), entry);
		if (note->queue > SIM_QUEUES)
			continue;
		c->found[number_of(c, petal_pack_payload(entry))]
			.counts[note->queue]++;
		c->on_disk[note->queue]++;
	}
}

static void compare_with_ledger(const struct census *c, struct sim_spot last)
{
	const struct sim_ring *ring = c->ring;
	struct sim_tally *tallies = sim_ledger_count(ring, last);
	/* A group that may have begun late has a part of its messages only in the history. */
	uint32_t last_queue =
		ring->shape.is_followed && ring->shape.keep_ms == 0 ? SIM_COPY
								    : SIM_DONE;

	for (uint32_t n = 1; n < ring->messages.count; n++) {
		const uint8_t *counts = tallies[n].counts;

		for (uint32_t queue = SIM_WORK; queue <= last_queue; queue++) {
			int open = counts[queue == SIM_DONE ? SIM_WORK : 0] -
				   counts[queue];
			int found = c->found[n].counts[queue];

			/* The same exceptions as in the ledger's audit. */
			SIM_EXPECT(
				ring->sim,
				found == open ||
					(found < open &&
					 (ring->loss_epoch != 0 ||
					  sim_message_expires(ring, n, queue))),
				"%s of r%u has message %u of queue %u %d times, "
				"and it is open %d times",
				c->what, ring->index, n, queue, found, open);
		}
	}
	free(tallies);
}

static void take(struct sim_ring *ring, const struct petal_primary *p,
		 uint64_t end_pos, const char *what)
{
	struct census c = {
		.ring = ring,
		.what = what,
		.primary = end_pos >= p->retention.shelves->end_pos ? p : NULL,
		.found = calloc(ring->messages.count, sizeof(*c.found))
	};
	struct sim_spot last = read_log(&c, p, end_pos);

	if (c.found == NULL)
		abort();
	if (last.lsn != 0) {
		count_events(&c);
		for (size_t n = 0; n < c.notes.count; n++) {
			c.passed = c.early = 0;
			for (uint32_t number = c.notes.at[n].first;
			     number < c.notes.at[n].end; number++)
				count_pack(&c, &c.notes.at[n], number);
			check_due(&c, &c.notes.at[n]);
		}
		compare_with_ledger(&c, last);
	}
	for (uint32_t i = 0;
	     last.lsn != 0 && end_pos >= p->retention.shelves->end_pos &&
	     i < MIN(p->log->geometry.queue_count, SIM_QUEUES);
	     i++)
		SIM_EXPECT(ring->sim,
			   petal_shelves_count(p, i).messages ==
				   c.on_disk[i + 1],
			   "r%u miscounts the %" PRIu64
			   " messages of queue %u on disk",
			   ring->index, c.on_disk[i + 1], i + 1);
	free(c.events.at);
	free(c.notes.at);
	free(c.keys.at);
	free(c.found);
}

void sim_census(struct sim *sim, unsigned index)
{
	struct sim_ring *ring = &sim->rings[index];
	const struct daemon_ring *slot =
		ring->exists ? sim_slot(&sim->nodes[ring->config.primary], ring)
			     : NULL;

	if (slot == NULL || slot->role != DAEMON_PRIMARY ||
	    slot->primary.halted || slot->config.epoch != ring->config.epoch ||
	    slot->config.epoch >= ring->epochs.count)
		return;
	sim_ledger_note(ring, slot);
	take(ring, &slot->primary, slot->primary.accepted.pos, "the log");
	take(ring, &slot->primary,
	     petal_load(&slot->log.marks->level_pos[PETAL_LEVEL_MEM2],
			PETAL_RELAXED),
	     "a cut");
}
