/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Feeds a consumer group from its leader's history, as fast as its consumers take the messages. The
 * copies keep their key, their trace, and what is left of their delay and their expiry.
 */
#include <errno.h>
#include <string.h>

#include "fabric/protocol/backlog/history_private.h"
#include "fabric/log/backpressure.h"

#define READ_BYTES (512u << 10)
/* A record stays below PETAL_LOG_LONG_BYTES. */
#define RECORD_BYTES (56u << 10)
#define ROOM_NS PETAL_MS(10)
#define UNREADABLE_NS PETAL_S(1)

struct copies {
	struct petal_output outputs[PETAL_TXN_PUTS_MAX];
	unsigned count;
	uint64_t bytes;
	uint64_t passed, after; /* with the messages that were skipped */
	uint32_t offset; /* of the next entry; 0: the pack is at its end */
};

static unsigned leader_of(const struct petal_primary *p, unsigned g)
{
	return p->log->geometry.queues[g].follows - 1;
}

static bool is_replaying(const struct petal_primary *p, unsigned g)
{
	return p->retention.history != NULL &&
	       (p->retention.history->groups >> g & 1) != 0 &&
	       (p->retention.history->at[g].entry.flags & PETAL_HISTORY_LIVE) ==
		       0;
}

uint64_t history_pin(const struct petal_primary *p, unsigned i)
{
	uint64_t least = UINT64_MAX;

	for (uint32_t left = p->retention.history->groups; left != 0;
	     left &= left - 1) {
		unsigned g = (unsigned)__builtin_ctz(left);

		if (is_replaying(p, g) && leader_of(p, g) == i)
			least = MIN(least,
				    p->retention.history->at[g].entry.after);
	}
	return least;
}

uint64_t petal_history_left(const struct petal_primary *p, unsigned g)
{
	const struct history_group *group;
	uint64_t end;

	if (!is_replaying(p, g))
		return 0;
	group = &p->retention.history->at[g].group;
	end = p->retention.history->at[leader_of(p, g)].tail.end;
	return end - MIN(group->ordinal, end) +
	       (p->dispatched_pos < group->end_pos ? group->in_flight : 0);
}

bool primary_purge_history(struct petal_primary *p, unsigned g, uint64_t lsn)
{
	struct history *h = &p->retention.history->at[g];
	struct petal_history_entry entry = h->entry;

	if (!is_replaying(p, g))
		return true;
	entry.after = petal_pack_message(lsn, UINT8_MAX);
	if (entry.after > h->entry.after && history_set(p, entry)) {
		h->group.stage = GROUP_LOST;
		h->group.end_pos = p->retention.history->end_pos;
		h->group.in_flight = h->group.rest_ns = 0;
	}
	return entry.after <= h->entry.after &&
	       p->dispatched_pos >= h->group.end_pos;
}

/* One record. */

static uint64_t left_ns(uint64_t until_ns, uint64_t now_ns)
{
	return until_ns > now_ns ? until_ns - now_ns : 0;
}

static bool wants_more(const struct petal_primary *p, unsigned g)
{
	return (p->queues.late >> g & 1) == 0 && !shelves_is_busy(p, g) &&
	       p->retention.shelves->queues[g].credit >=
		       (int64_t)p->retention.shelves->share / 4;
}

/* Unwanted entries are passed in any case, so that the count of the others is right. */
static void gather(const struct petal_primary *p, unsigned g,
		   const struct petal_pack *part, struct petal_pack_name name,
		   uint32_t offset, struct copies *copies)
{
	const struct petal_history_entry *cursor =
		&p->retention.history->at[g].entry;
	uint64_t most = MIN(p->log->geometry.data_bytes / 64, RECORD_BYTES);
	uint64_t clock_ns = shelves_ring_ns(p, p->queues.memos.now_ns);
	unsigned most_count = wants_more(p, g) ? PETAL_TXN_PUTS_MAX : 0;
	const struct petal_pack_entry *entry;

	if (p->retention.shrink.bytes != 0)
		most = MIN(most, p->retention.shrink.bytes / 64);
	copies->count = 0;
	copies->bytes = copies->passed = 0;
	copies->after = cursor->after;
	copies->offset = offset;
	while (copies->offset != 0 &&
	       petal_pack_entry(part, name, copies->offset, &entry) == 0) {
		uint64_t bytes =
			petal_pack_entry_bytes(entry->flags, entry->length);
		bool is_wanted =
			entry->name > cursor->after &&
			entry->accepted_ns >= cursor->from_ns &&
			(entry->lapse_ns == 0 || entry->lapse_ns > clock_ns);

		if (is_wanted &&
		    (copies->count == most_count ||
		     (copies->count > 0 && copies->bytes + bytes > most)))
			return;
		copies->offset = (entry->flags & PETAL_PACK_LAST) != 0
					 ? 0
					 : copies->offset + (uint32_t)bytes;
		copies->passed++;
		copies->after = MAX(copies->after, entry->name);
		if (!is_wanted)
			continue;
		copies->bytes += bytes;
		copies->outputs[copies->count++] = (struct petal_output){
			.queue = g + 1,
			.length = entry->length,
			.bytes = petal_pack_payload(entry),
			.after_ns = left_ns(entry->due_ns, clock_ns),
			.expires_ns = left_ns(entry->lapse_ns, clock_ns),
			.key = entry->key,
			.trace = (entry->flags & PETAL_PACK_TRACED) != 0
					 ? petal_txn_trace(
						   petal_pack_payload(entry))
					 : NULL,
			.has_span = true,
		};
	}
}

/* Copies are new messages. But like a load, they may pass a full ring's producers. */
static bool has_room(const struct petal_primary *p, unsigned g, uint64_t bytes)
{
	uint64_t whole = p->log->geometry.data_bytes;

	return primary_waiting_bytes(p) + bytes <= whole / 8 * 3 ||
	       (primary_waiting_bytes(p) <= whole / 2 &&
		p->queues.holds[g].bytes + p->queues.aside[g].holds.bytes == 0);
}

static bool publish(struct petal_primary *p, unsigned g,
		    const struct copies *copies)
{
	const struct petal_history_about about = { PETAL_HISTORY_MAGIC, 1 };
	struct history *h = &p->retention.history->at[g];
	struct petal_history_entry entry = h->entry;
	struct petal_mpsc_claim claim;
	uint32_t txn_bytes = 0, length;
	uint8_t *to;

	entry.after = copies->after;
	if (copies->count == 0)
		return entry.after == h->entry.after || history_set(p, entry);
	petal_txn_bytes(0, copies->outputs, copies->count, &txn_bytes);
	length = (uint32_t)(PETAL_RECORD_ENVELOPE_BYTES + txn_bytes +
			    sizeof(about) + sizeof(entry));
	if (!has_room(p, g, copies->bytes))
		return false;
	if (primary_claim(p, length, petal_room_fill(p->log, length), &claim) !=
	    0) {
		/* The primary compacts the ring, as for a consumer's record. */
		petal_store(&p->log->marks->lacks_memory, 1, PETAL_RELAXED);
		return false;
	}
	to = (uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES;
	petal_txn_write(to, NULL, 0, copies->outputs, copies->count, 0);
	memcpy(mempcpy(to + txn_bytes, &about, sizeof(about)), &entry,
	       sizeof(entry));
	h->entry = entry;
	h->group.in_flight = copies->count;
	h->group.end_pos = claim.end;
	/* The delays of the copies begin now, so they need a date like a producer's record. */
	p->queues.memos.work_pos = claim.end;
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_TXN, length, false);
	return true;
}

/* Returns whether the cursor has moved. */
static bool feed(struct petal_primary *p, unsigned g,
		 const struct petal_pack *part, struct petal_pack_name name)
{
	struct history_group *group = &p->retention.history->at[g].group;
	struct copies copies;

	gather(p, g, part, name, group->offset, &copies);
	if (!publish(p, g, &copies)) {
		group->rest_ns = p->queues.memos.now_ns + ROOM_NS;
		shelves_wake(p, group->rest_ns);
		return false;
	}
	group->offset = copies.offset;
	group->ordinal += copies.passed;
	return copies.passed > 0;
}

/* The sources. */

static bool feed_tail(struct petal_primary *p, unsigned g)
{
	const struct history *leader =
		&p->retention.history->at[leader_of(p, g)];
	struct history *h = &p->retention.history->at[g];
	struct petal_history_entry entry = h->entry;
	struct petal_pack *pack;
	bool has_fed;

	h->group.ordinal =
		history_find(&leader->tail, entry.after, entry.from_ns);
	if (h->group.ordinal == leader->tail.end) {
		entry.after = MAX(entry.after, history_newest(leader));
		entry.flags |= PETAL_HISTORY_LIVE;
		shelves_close_reader(&h->reader);
		return history_set(p, entry);
	}
	if (!wants_more(p, g) ||
	    petal_history_tail(p, leader_of(p, g), &h->group.search,
			       RECORD_BYTES, &pack) < 0)
		return false;
	h->group.offset = sizeof(struct petal_pack_head);
	has_fed = feed(p, g, pack, (struct petal_pack_name){ 0 });
	petal_pack_close(pack);
	return has_fed;
}

static bool feed_pack(struct petal_primary *p, unsigned g)
{
	struct history *h = &p->retention.history->at[g];
	struct history_group *group = &h->group;
	const struct petal_pack_head *head;

	/* A merge may have moved the pack. */
	if (group->offset == 0 || h->tries.failures >= 2) {
		group->search.name.number += group->offset == 0;
		group->stage = GROUP_LOST;
		return true;
	}
	return shelves_entry(p, HISTORY_READERS + g, &h->tries,
			     group->search.name, group->offset, READ_BYTES,
			     &head) != NULL &&
	       feed(p, g, h->reader.part, group->search.name);
}

static void enter_pack(struct petal_primary *p, unsigned g,
		       const struct petal_pack_head *head)
{
	const struct history_tail *tail =
		&p->retention.history->at[leader_of(p, g)].tail;
	struct history_group *group = &p->retention.history->at[g].group;

	group->stage = GROUP_IN_PACK;
	group->offset = sizeof(*head);
	group->ordinal = tail->first;
	for (unsigned n = 0; n < p->retention.shelves->row_count; n++) {
		const struct shelves_row *row = &p->retention.shelves->rows[n];

		if (history_has_row(row, leader_of(p, g)) &&
		    row->note.high >= head->high)
			group->ordinal -= row->note.count -
					  (row->note.row == head->name.row
						   ? head->count_before
						   : row->note.taken_count);
	}
}

static bool search(struct petal_primary *p, unsigned g)
{
	struct history *h = &p->retention.history->at[g];
	struct history_group *group = &h->group;
	const struct petal_pack_head *head = NULL;
	int found;

	if (group->stage == GROUP_LOST) {
		group->search.after = h->entry.after;
		group->search.from_ns = h->entry.from_ns;
		found = petal_history_search(p, leader_of(p, g),
					     &group->search);
	} else if (h->tries.failures >= 2 ||
		   shelves_entry(p, HISTORY_READERS + g, &h->tries,
				 group->search.name, 0, HISTORY_HEAD_BYTES,
				 &head) != NULL) {
		found = petal_history_search_on(p, leader_of(p, g),
						&group->search, head);
	} else {
		return false;
	}
	h->tries = (struct shelves_tries){ 0 };
	group->stage = found == PETAL_HISTORY_READ ? GROUP_SEARCHES
						   : GROUP_LOST;
	if (found == PETAL_HISTORY_IN_PACK)
		enter_pack(p, g, head);
	if (found == PETAL_HISTORY_IN_TAIL)
		return feed_tail(p, g);
	if (found < 0)
		group->rest_ns = p->queues.memos.now_ns + UNREADABLE_NS;
	return true;
}

bool history_replay(struct petal_primary *p, unsigned g)
{
	struct history *h = &p->retention.history->at[g];

	if (!is_replaying(p, g) || p->dispatched_pos < h->group.end_pos)
		return false;
	if (p->queues.memos.now_ns < h->group.rest_ns) {
		shelves_wake(p, h->group.rest_ns);
		return false;
	}
	/* The group begins at the start, or the floor has moved before the group existed. */
	h->entry.after =
		MAX(h->entry.after, petal_history_floor(p, leader_of(p, g)));
	return h->group.stage == GROUP_IN_PACK ? feed_pack(p, g) : search(p, g);
}
