/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entries in memory are those of the last record that was claimed, as with notes
 * (manifest.c). Only inherited settings and a purge are in memory before their record.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/history_private.h"
#include "shm/error.h"

#define SLACK_BYTES (32u << 10)
#define ROOM_NS PETAL_MS(10)
#define CLAIM_NS PETAL_MS(500)
/* A client's clock may be so far ahead. */
#define SKEW_NS PETAL_S(60)

static struct petal_history *open_history(struct petal_primary *p)
{
	if (p->retention.history == NULL &&
	    (p->retention.history = calloc(1, sizeof(*p->retention.history))) !=
		    NULL) {
		p->retention.history->pos = p->trim_pos;
		/* A history that begins in a running epoch has no older messages. */
		p->retention.history->has_begun =
			p->dispatched_pos >= p->start_pos && p->start_pos != 0;
	}
	return p->retention.history;
}

void primary_close_history(struct petal_primary *p)
{
	if (p->retention.history == NULL)
		return;
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		struct history *h = &p->retention.history->at[i];

		shelves_close_reader(&h->reader);
		petal_holds_close(&h->tail.holds);
		free(h->tail.messages);
	}
	shelves_close_reader(&p->retention.history->merge.reader);
	shelves_close_reader(&p->retention.history->recount.reader);
	free(p->retention.history);
	p->retention.history = NULL;
}

struct shelves_reader *primary_history_reader(const struct petal_primary *p,
					      unsigned n)
{
	if (n < HISTORY_READERS)
		return NULL;
	if (n == HISTORY_RECOUNT_READER)
		return &p->retention.history->recount.reader;
	return n == HISTORY_MERGE_READER
		       ? &p->retention.history->merge.reader
		       : &p->retention.history->at[n - HISTORY_READERS].reader;
}

/* Entries. */

/* The entry of a group that was only prepared counts for no other kind of queue. */
static void enter(struct petal_primary *p, struct petal_history_entry entry)
{
	const struct petal_log_geometry *geometry = &p->log->geometry;
	struct petal_history *all = p->retention.history;
	unsigned i = entry.queue - 1;
	bool exists = i < geometry->queue_count;
	bool follows = exists && geometry->queues[i].follows != 0;
	bool is_group = (entry.flags & PETAL_HISTORY_GROUP) != 0;
	bool is_kept = exists && !follows &&
		       petal_retention_is_on(entry.retention);

	all->at[i].entry = entry;
	all->kept = (all->kept & ~(UINT32_C(1) << i)) | (uint32_t)is_kept << i;
	all->groups |= (uint32_t)(is_group && follows) << i;
	all->untaken =
		(all->untaken & ~(UINT32_C(1) << i)) |
		(uint32_t)(is_kept && (entry.flags & PETAL_HISTORY_UNTAKEN) != 0)
			<< i;
	petal_store(&p->log->marks->with_history, all->kept, PETAL_RELAXED);
	petal_store(&p->log->marks->without_takers, all->untaken,
		    PETAL_RELAXED);
}

/* Writes all entries, with @change in the place of its queue's. */
static bool write_entries(struct petal_primary *p,
			  const struct petal_history_entry *change)
{
	const struct petal_memo_head head = primary_memo_head(p);
	struct petal_history_entry entries[PETAL_LOG_QUEUES_MAX];
	struct petal_history_about about = { PETAL_HISTORY_MAGIC, 0 };
	struct petal_history *all = p->retention.history;
	struct petal_mpsc_claim claim;
	uint32_t length;
	uint8_t *to;

	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		entries[about.count] = change != NULL && change->queue == i + 1
					       ? *change
					       : all->at[i].entry;
		about.count += entries[about.count].queue != 0;
	}
	length = (uint32_t)(PETAL_RECORD_ENVELOPE_BYTES + sizeof(head) +
			    sizeof(about) + about.count * sizeof(entries[0]));
	if (p->is_paused ||
	    primary_claim(p, length, p->log->geometry.data_bytes, &claim) !=
		    0) {
		shelves_wake(p, p->queues.memos.now_ns + ROOM_NS);
		return false;
	}
	to = (uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES;
	to = mempcpy(mempcpy(to, &head, sizeof(head)), &about, sizeof(about));
	memcpy(to, entries, about.count * sizeof(entries[0]));
	all->pos = p->accepted.pos;
	all->end_pos = claim.end;
	all->is_dirty = false;
	shelves_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length, true);
	return true;
}

bool history_set(struct petal_primary *p, struct petal_history_entry entry)
{
	if (!write_entries(p, &entry))
		return false;
	enter(p, entry);
	return true;
}

/* Returns where the entries of one of the primary's records would be; 0: it has none. */
static uint64_t entries_offset(const struct petal_mpsc_view *view,
			       const struct petal_txn *txn)
{
	const struct petal_memo_head *head =
		(const void *)primary_payload((void *)view->record);

	if (txn != NULL && txn->ack_count == 0 && txn->put_count > 0)
		return ((uint64_t)txn->puts[txn->put_count - 1].offset +
			txn->puts[txn->put_count - 1].length + 7) &
		       ~UINT64_C(7);
	return view->type == PETAL_RECORD_TYPE_MEMO &&
			       view->length >= PETAL_RECORD_ENVELOPE_BYTES +
						       sizeof(*head) &&
			       head->date_count == 0 && head->tries_count == 0
		       ? sizeof(*head)
		       : 0;
}

int primary_recall_history(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn)
{
	const struct petal_record_durable *record = (void *)view->record;
	uint64_t length = view->length - PETAL_RECORD_ENVELOPE_BYTES;
	uint64_t offset = record->session == 0 ? entries_offset(view, txn) : 0;
	const struct petal_history_about *about =
		(const void *)(primary_payload(record) + offset);
	const struct petal_history_entry *entries = (const void *)(about + 1);

	if (offset == 0 || offset + sizeof(*about) > length ||
	    about->magic != PETAL_HISTORY_MAGIC)
		return 0;
	if (about->count * sizeof(*entries) > length - offset - sizeof(*about))
		return -PETAL_ECORRUPT;
	if (open_history(p) == NULL)
		return -ENOMEM;
	for (uint32_t n = 0; n < about->count; n++) {
		if (entries[n].queue - 1 >= PETAL_LOG_QUEUES_MAX ||
		    !petal_retention_is_valid(entries[n].retention))
			return -PETAL_ECORRUPT;
		enter(p, entries[n]);
	}
	/* A group's copies are new messages, which have the stamp of this record. */
	if (txn != NULL)
		petal_past_stamp(&p->queues.past, record->lsn,
				 petal_stamps_make(p->log->geometry.ring,
						   record->epoch,
						   record->flags));
	else
		p->retention.history->pos = view->pos;
	p->retention.history->end_pos = p->retention.carry.end_pos = view->end;
	return 0;
}

uint64_t primary_history_pos(const struct petal_primary *p)
{
	return p->retention.history->end_pos != 0 ||
			       p->retention.history->is_dirty
		       ? p->retention.history->pos
		       : UINT64_MAX;
}

/* Settings. */

int petal_history_inherit(struct petal_primary *p, unsigned i,
			  struct petal_retention retention, bool has_takers)
{
	if (open_history(p) == NULL)
		return -ENOMEM;
	if (p->retention.history->at[i].entry.queue != 0)
		return 0;
	enter(p, (struct petal_history_entry){
			 .queue = i + 1,
			 .flags = has_takers ? 0 : PETAL_HISTORY_UNTAKEN,
			 .retention = retention,
			 .after = p->head.lsn == 0
					  ? 0
					  : petal_pack_message(p->head.lsn,
							       UINT8_MAX),
		 });
	p->retention.history->is_dirty = true;
	return 0;
}

void petal_history_pause(struct petal_primary *p, uint64_t for_ns)
{
	/* The memos get the time of day only in the first step. */
	uint64_t day_ns = p->port.now_ns(p->port.self) +
			  (uint64_t)p->port.day(p->port.self).late_ns;
	uint64_t end_s = day_ns / PETAL_S(1) + 1;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint64_t for_s = for_ns / PETAL_S(1) + 1;
		struct petal_history_entry *entry;

		if (!petal_history_is_kept(p, i))
			continue;
		entry = &p->retention.history->at[i].entry;
		/* The messages of an earlier restore may still be there. */
		if (entry->pause.end_s + entry->retention.ms / 1000 + for_s >
		    end_s)
			for_s += entry->pause.for_s;
		entry->pause.end_s = (uint32_t)MIN(end_s, UINT32_MAX);
		entry->pause.for_s = (uint32_t)MIN(for_s, entry->pause.end_s);
		p->retention.history->is_dirty = true;
	}
}

/* Returns 0 if the log has the entry for good, or 1. */
static int settle(struct petal_primary *p, struct petal_history_entry entry)
{
	struct petal_history *all = p->retention.history;
	enum petal_level level = shelves_has_disks(p) ? PETAL_LEVEL_DISK2
						      : PETAL_LEVEL_MEM2;

	if (memcmp(&entry, &all->at[entry.queue - 1].entry, sizeof(entry)) !=
	    0) {
		if (history_set(p, entry))
			all->asked_pos = all->end_pos;
		return 1;
	}
	return petal_load(&p->log->marks->level_pos[level], PETAL_RELAXED) <
	       MAX(all->asked_pos, p->start_pos);
}

int petal_history_keep(struct petal_primary *p, unsigned i,
		       struct petal_retention retention)
{
	bool was_on = petal_history_is_kept(p, i);
	bool is_on = petal_retention_is_on(retention);
	struct petal_history_entry entry;

	if (!is_on && (p->retention.history == NULL ||
		       p->retention.history->at[i].entry.queue == 0))
		return 0;
	if (p->dispatched_pos < p->start_pos)
		return 1;
	if (open_history(p) == NULL)
		return -ENOMEM;
	if (!is_on && history_pin(p, i) != UINT64_MAX)
		return -EBUSY;
	entry = p->retention.history->at[i].entry;
	entry.queue = i + 1;
	entry.flags &= PETAL_HISTORY_PACKED |
		       (is_on ? PETAL_HISTORY_UNTAKEN : 0);
	entry.retention = retention;
	if (is_on != was_on)
		entry.after = petal_pack_message(p->accepted.lsn, UINT8_MAX);
	return settle(p, entry);
}

int petal_history_prepare(struct petal_primary *p,
			  const struct petal_history_start *start)
{
	struct history_claim *claim;
	bool is_new;

	if (!petal_history_is_kept(p, (unsigned)start->leader))
		return -ENOENT;
	if (p->dispatched_pos < p->start_pos)
		return 1;
	if (start->after != 0 &&
	    start->after < petal_history_floor(p, (unsigned)start->leader))
		return -ERANGE;
	if (start->after >> 8 > p->accepted.lsn ||
	    start->from_ns > history_day_ns(p) + SKEW_NS)
		return -EINVAL;
	claim = &p->retention.history->claim;
	is_new = memcmp(start, &claim->start, sizeof(*start)) != 0;
	if (is_new && claim->checked >= 0 &&
	    p->queues.memos.now_ns < claim->end_ns)
		return 1;
	claim->end_ns = p->queues.memos.now_ns + CLAIM_NS;
	if (is_new || claim->checked == -EAGAIN) {
		claim->start = *start;
		claim->checked = start->stamp != 0;
		if (start->stamp != 0)
			return PETAL_HISTORY_CHECK;
	}
	if (claim->checked != 0)
		return claim->checked;
	return settle(p, (struct petal_history_entry){
				 .queue = (uint32_t)start->group + 1,
				 .flags = PETAL_HISTORY_GROUP,
				 .after = start->after,
				 .from_ns = start->from_ns,
			 });
}

void petal_history_checked(struct petal_primary *p,
			   const struct petal_history_start *start, int err)
{
	if (memcmp(start, &p->retention.history->claim.start, sizeof(*start)) ==
	    0)
		p->retention.history->claim.checked = err;
}

bool petal_history_has_passed(const struct petal_primary *p, uint64_t lsn)
{
	const struct petal_record_durable *next =
		(void *)petal_log_at(p->log, p->dispatched_pos);

	return p->dispatched_pos < p->accepted.pos ? lsn < next->lsn
						   : lsn <= p->accepted.lsn;
}

/* Counts. */

bool petal_history_is_kept(const struct petal_primary *p, unsigned i)
{
	return p->retention.history != NULL &&
	       (p->retention.history->kept >> i & 1) != 0;
}

uint64_t petal_history_floor(const struct petal_primary *p, unsigned i)
{
	return p->retention.history->at[i].entry.after;
}

uint64_t history_newest(const struct history *h)
{
	const struct history_tail *tail = &h->tail;

	return tail->first < tail->end
		       ? shelves_name(
				 &history_message(tail, tail->end - 1)->item)
		       : MAX(h->packed, h->entry.after);
}

struct petal_history_counts petal_history_count(const struct petal_primary *p,
						unsigned i)
{
	struct petal_history_counts counts = { 0 };
	const struct shelves_row *row;
	const struct history *h;

	if (!petal_history_is_kept(p, i))
		return counts;
	h = &p->retention.history->at[i];
	counts.retention = h->entry.retention;
	counts.untaken = h->untaken;
	counts.next = MAX(history_newest(h) + 1, petal_pack_message(1, 0));
	/* The stamps of older epochs are known only for the records that the ring still holds. */
	if ((counts.next & UINT8_MAX) != 0 &&
	    (h->tail.first < h->tail.end || counts.next >> 8 >= p->first_lsn))
		counts.stamp = petal_primary_stamp(p, counts.next >> 8);
	counts.messages = h->tail.end - h->tail.first;
	counts.bytes = h->tail.bytes;
	if (counts.messages > 0)
		counts.oldest_ns =
			history_message(&h->tail, h->tail.first)->time_ns;
	for (unsigned n = 0; n < p->retention.shelves->row_count; n++) {
		row = &p->retention.shelves->rows[n];
		if (!history_has_row(row, i))
			continue;
		counts.messages += row->note.count -
				   MIN(row->note.taken_count + row->note.lost,
				       row->note.count);
		counts.bytes += row->note.bytes - row->note.taken_bytes;
		counts.packs += row->note.end - row->note.first;
		counts.rows++;
		counts.longest = MAX(counts.longest, row->note.longest);
	}
	row = history_row(p, i, 0, 0);
	if (row != NULL)
		counts.oldest_ns =
			MAX(row->note.accepted_ns,
			    h->front.is_read ? h->front.oldest_ns : 0);
	return counts;
}

/* The step. */

int primary_begin_history(struct petal_primary *p, uint64_t now_ns)
{
	if (p->retention.history->has_begun)
		return 0;
	p->retention.history->has_begun = true;
	p->queues.since.start_ns = now_ns;
	return history_recall_tails(p);
}

static bool holds_trim(const struct petal_primary *p)
{
	uint64_t most = MIN(SLACK_BYTES, p->log->geometry.data_bytes / 32) +
			2 * sizeof(p->retention.history->at[0].entry) *
				p->log->geometry.queue_count;

	return primary_history_pos(p) <= p->trim_pos &&
	       (p->accepted.pos - p->trim_pos > most ||
		p->trim_pos < petal_shrink_clear_pos(p));
}

bool primary_history(struct petal_primary *p)
{
	struct petal_history *all = p->retention.history;
	uint64_t end_pos = p->retention.shelves->end_pos;
	bool more = false;

	p->retention.shelves->is_active = true;
	if (all->is_dirty || holds_trim(p))
		write_entries(p, NULL);
	if (p->is_paused || p->dispatched_pos < p->start_pos)
		return p->retention.shelves->end_pos != end_pos;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if ((all->groups >> i & 1) != 0)
			more |= history_replay(p, i);
		else if (all->at[i].entry.queue != 0)
			more |= history_expire(p, i);
		petal_store(&petal_lifecycle_marks(p->log)->history[i],
			    petal_history_count(p, i).messages, PETAL_RELAXED);
	}
	history_recount(p);
	history_store(p);
	return more || p->retention.shelves->end_pos != end_pos;
}
