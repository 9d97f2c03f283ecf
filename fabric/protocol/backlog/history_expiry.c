/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Retention. The floor moves first, and then the packs and the holds below it go, so that no prefix
 * of the log promises a message that is gone. A pack that no member can read expires with the next.
 */
#include "fabric/protocol/backlog/history_private.h"
#include "shm/invariant.h"

/* A tail expires in steps of this part of its retention, and not with a record for each message. */
#define TAIL_PART 16u
/* The time of day may jump. */
#define LOOK_NS PETAL_S(60)

/* The time from which the age of a message counts. */
static uint64_t aging_ns(const struct petal_history_entry *entry,
			 uint64_t time_ns)
{
	return MAX(time_ns, MIN(time_ns + PETAL_S(entry->pause.for_s),
				PETAL_S(entry->pause.end_s)));
}

/* The time of the oldest message that may stay. */
static uint64_t oldest_ns(const struct petal_primary *p,
			  const struct petal_history_entry *entry)
{
	uint64_t ns = history_day_ns(p) - PETAL_MS(entry->retention.ms) + 1;

	return ns > PETAL_S(entry->pause.end_s)
		       ? ns
		       : ns - MIN(ns, PETAL_S(entry->pause.for_s));
}

/* Whether a message of this time is too old. If not, the step comes again by then. */
static bool is_old(struct petal_primary *p,
		   const struct petal_history_entry *entry, uint64_t time_ns,
		   uint64_t for_ms)
{
	uint64_t end_ns = aging_ns(entry, time_ns) + PETAL_MS(for_ms);

	if (for_ms == 0)
		return false;
	if (end_ns > history_day_ns(p))
		shelves_wake(p,
			     p->queues.memos.now_ns +
				     MIN(end_ns - history_day_ns(p), LOOK_NS));
	return end_ns <= history_day_ns(p);
}

static bool raise_floor(struct petal_primary *p, unsigned i, uint64_t name)
{
	struct petal_history_entry entry = p->retention.history->at[i].entry;

	if (name <= entry.after)
		return true;
	entry.after = name;
	return name <= history_pin(p, i) && history_set(p, entry);
}

static void expire_tail(struct petal_primary *p, unsigned i)
{
	const struct history *h = &p->retention.history->at[i];
	const struct petal_retention retention = h->entry.retention;
	const struct history_tail *tail = &h->tail;
	uint64_t end = tail->first, bytes = tail->bytes;

	if (retention.bytes != 0 && bytes > retention.bytes) {
		while (bytes > retention.bytes - retention.bytes / TAIL_PART)
			bytes -= history_entry_bytes(
				&history_message(tail, end++)->item);
	} else if (bytes > 0 &&
		   is_old(p, &h->entry, history_message(tail, end)->time_ns,
			  retention.ms + retention.ms / TAIL_PART)) {
		end = history_find(tail, 0, oldest_ns(p, &h->entry));
	}
	if (end > tail->first)
		raise_floor(
			p, i,
			shelves_name(&history_message(tail, end - 1)->item));
}

/* Returns the head of the row's first readable pack; NULL: there is none, or not yet. */
static const struct petal_pack_head *
read_front(struct petal_primary *p, unsigned i, const struct petal_note *note)
{
	struct history *h = &p->retention.history->at[i];
	struct history_front *front = &h->front;
	const struct petal_pack_entry *entry;
	const struct petal_pack_head *head;

	if (front->name.row != note->row || front->name.number < note->first) {
		*front = (struct history_front){ .name = { note->row,
							   note->first, 0 } };
		h->tries = (struct shelves_tries){ 0 };
	}
	if (front->is_read)
		return &front->head;
	if (h->tries.failures >= 2 && front->name.number + 1 < note->end) {
		front->name.number++;
		h->tries = (struct shelves_tries){ 0 };
	}
	entry = shelves_entry(p, HISTORY_READERS + i, &h->tries, front->name, 0,
			      HISTORY_HEAD_BYTES, &head);
	if (entry == NULL)
		return NULL;
	front->head = *head;
	front->oldest_ns = entry->accepted_ns;
	front->is_read = true;
	shelves_close_reader(&h->reader);
	return &front->head;
}

/* Whether a history is too large, even without so many bytes. */
static bool is_large(const struct petal_primary *p, unsigned i,
		     uint64_t less_bytes)
{
	uint64_t most = p->retention.history->at[i].entry.retention.bytes;

	return most != 0 && petal_history_count(p, i).bytes > most + less_bytes;
}

static bool expire_row(struct petal_primary *p, unsigned i,
		       struct petal_note note)
{
	const struct petal_history_entry *entry =
		&p->retention.history->at[i].entry;
	const struct petal_pack_head *head;

	if ((note.high <= entry->after ||
	     is_old(p, entry, note.last_due_ns, entry->retention.ms) ||
	     is_large(p, i, note.bytes - note.taken_bytes)) &&
	    raise_floor(p, i, note.high)) {
		note.first = note.end - 1;
		shelves_leave_pack(&note);
		return history_note(p, &note, 1);
	}
	head = read_front(p, i, &note);
	if (head == NULL ||
	    !(head->high <= entry->after ||
	      is_old(p, entry, head->accepted_ns, entry->retention.ms) ||
	      is_large(p, i, 0)) ||
	    !raise_floor(p, i, head->high))
		return false;
	note = history_behind(note, head);
	return history_note(p, &note, 1);
}

bool history_expire(struct petal_primary *p, unsigned i)
{
	struct history *h = &p->retention.history->at[i];
	const struct shelves_row *row = history_row(p, i, 0, 0);
	uint64_t floor = h->entry.after;
	bool has_moved;

	if (row == NULL)
		expire_tail(p, i);
	history_drop(p, &h->tail, h->entry.after);
	has_moved = row != NULL && expire_row(p, i, row->note);
	PETAL_INVARIANT("history.floor_stays_behind_groups",
			h->entry.after == floor ||
				h->entry.after <= history_pin(p, i));
	return has_moved;
}
