/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdlib.h>

#include "fabric/log/backpressure.h"
#include "fabric/protocol/backlog/keyed.h"
#include "fabric/protocol/backlog/private.h"
#include "shm/error.h"

#define LIST_NS PETAL_MS(50)
#define CLOGGED_NS PETAL_S(1)
#define COUNT_NS PETAL_MS(100)

int primary_open_shelves(struct petal_primary *p)
{
	const struct petal_log_geometry *geometry = &p->log->geometry;
	struct petal_shelves *s = calloc(
		1, sizeof(*s) + geometry->queue_count * sizeof(s->queues[0]));

	if (s == NULL)
		return -ENOMEM;
	s->next_ns = PETAL_CLOCK_NEVER;
	s->queue_count = geometry->queue_count;
	for (unsigned i = 0; i < geometry->queue_count; i++) {
		s->queues[i].ready.queue = s->queues[i].later.queue = i;
		s->queues[i].later.kind = PETAL_SHELF_LATER;
	}
	p->retention.shelves = s;
	p->peek = petal_peek_step;
	p->keyed = &petal_keyed;
	return 0;
}

void primary_close_shelves(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;

	if (s == NULL)
		return;
	for (unsigned i = 0; i < s->queue_count; i++) {
		shelves_close_reader(&s->queues[i].reader);
		shelves_close_gates(&s->queues[i]);
		free(s->queues[i].keys);
	}
	shelves_close_merge(s);
	shelves_close_reader(&s->search.reader);
	shelves_close_reader(&s->due.reader);
	for (unsigned n = 0; n < s->row_count; n++)
		shelves_reset_due(p, &s->rows[n]);
	petal_pack_close(s->unfinished.pack);
	petal_pack_close(s->next.pack);
	free(s->rows);
	free(s->stamps);
	free(s);
	p->retention.shelves = NULL;
}

/* An epoch's number comes again after a restore of old directories, but not this tag. */
static void draw_rows(struct petal_primary *p)
{
	if (p->retention.shelves->next_row == 0)
		p->retention.shelves->next_row =
			(uint64_t)p->log->geometry.epoch << 32 |
			p->port.tag(p->port.self) >> 1;
}

uint64_t shelves_new_row(struct petal_primary *p)
{
	draw_rows(p);
	return p->retention.shelves->next_row++;
}

void petal_shelves_allow(struct petal_primary *p, bool is_on)
{
	struct petal_shelves *s = p->retention.shelves;

	if (is_on || s->live_count > 0)
		draw_rows(p);
	s->is_on = is_on;
	s->is_active |= is_on;
}

bool petal_shelves_need_epoch(const struct petal_primary *p)
{
	const struct petal_shelves *s = p->retention.shelves;
	struct petal_queue_counts counts = { 0 };

	if (!p->retention.carry.is_wanted || s->off_ns == 0 ||
	    p->retention.size.is_small || !primary_may_shelve(p) ||
	    s->unfinished.pack != NULL || petal_shelves_has_packs(p) ||
	    p->queues.memos.now_ns <
		    MAX(s->off_ns, p->queues.memos.accepted_ns) + CLOGGED_NS)
		return false;
	/* An epoch would end leases, and takers make room by themselves. */
	for (unsigned i = 0; i < s->queue_count && counts.leased == 0; i++)
		petal_queue_counts(&p->log->queues[i], &counts);
	return counts.leased == 0;
}

bool petal_shelves_has_packs(const struct petal_primary *p)
{
	return p->retention.shelves->live_count >
	       p->retention.shelves->history_count;
}

bool primary_may_shelve(const struct petal_primary *p)
{
	return p->retention.shelves->is_on && !p->retention.shelves->is_full &&
	       p->queues.split.held_end == 0 && shelves_has_disks(p);
}

/* The members. */

void petal_shelves_list(const struct petal_primary *p,
			struct petal_pack_list *list)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct petal_note *pack = &s->unfinished.note;

	list->ring = p->log->geometry.ring;
	list->serial = s->serial;
	list->epoch = p->log->geometry.epoch;
	list->next_row =
		s->unfinished.pack != NULL && pack->first == 0
			? pack->row
			: MAX(s->next_row, (uint64_t)list->epoch << 32);
	if (shelves_held_row(s) != NULL)
		list->next_row = shelves_held_row(s)->note.row;
	list->count = (uint16_t)s->row_count;
	list->may_delete = list->reserved = 0;
	for (unsigned n = 0; n < s->row_count; n++)
		list->rows[n] = (struct petal_pack_span){
			s->rows[n].note.row,
			s->rows[n].kept,
			s->rows[n].note.end |
				(s->rows[n].is_open ? PETAL_PACK_OPEN : 0),
		};
}

/* Whether each log that can still be recovered has the records that the list relies on. */
static bool may_delete(const struct petal_primary *p, unsigned m)
{
	uint64_t pos = MAX(p->retention.shelves->safe_pos, p->start_pos);
	const struct petal_primary_member *member = &p->replication.members[m];

	return petal_load(&p->log->marks->level_pos[PETAL_LEVEL_DISK2],
			  PETAL_RELAXED) >= pos &&
	       (m == p->self
			? p->replication.disk_pos >= pos
			: member->disk_pos >= MAX(pos, member->joined_pos));
}

static void tell_members(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	bool is_time = now_ns >= s->list_ns;
	struct petal_pack_list list;

	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		struct petal_shelves_member *member =
			&p->replication.members[m].packs;
		bool deletes = may_delete(p, m);

		if ((m != p->self && !p->replication.members[m].attached) ||
		    (member->told == s->serial &&
		     (member->told_deletes || !deletes)))
			continue;
		if (!is_time) {
			shelves_wake(p, s->list_ns);
			continue;
		}
		s->list_ns = now_ns + LIST_NS;
		petal_shelves_list(p, &list);
		list.may_delete = deletes;
		if (p->port.shelves.list(p->port.self, m, &list) < 0) {
			shelves_wake(p, s->list_ns);
			continue;
		}
		member->told = s->serial;
		member->told_deletes = deletes;
	}
}

void primary_join_shelves(struct petal_primary *p, unsigned m)
{
	p->retention.shelves->serial += p->retention.shelves->serial != 0;
	p->replication.members[m].packs.needs = p->retention.shelves->serial;
	/* Nobody offers it a finished pack, so it must not seem to owe an answer. */
	if (p->retention.shelves->unfinished.pack == NULL)
		p->replication.members[m].packs.stored = -ENOENT;
}

void petal_shelves_surveyed(struct petal_primary *p, unsigned m,
			    uint64_t serial, uint64_t missing,
			    uint64_t free_bytes)
{
	struct petal_shelves_member *member = &p->replication.members[m].packs;

	p->retention.shelves->next_ns = 0;
	if (serial == 0) {
		p->retention.shelves->serial =
			MAX(p->retention.shelves->serial, 1);
		member->told = 0;
	} else if (serial >= member->needs) {
		member->missing = missing;
		member->free_bytes = free_bytes;
		member->has_packs |= missing == 0;
	}
}

bool petal_shelves_await_links(const struct petal_primary *p)
{
	return p->queues.split.cut.epoch == p->log->geometry.epoch &&
	       petal_shelves_lacks(p, p->self) &&
	       p->replication.members[p->self].packs.missing == 0;
}

bool petal_shelves_fit(const struct petal_primary *p, uint64_t bytes)
{
	const struct petal_shelves *s = p->retention.shelves;

	for (unsigned n = 0; n < s->row_count; n++) {
		if (petal_note_is_live(&s->rows[n].note) &&
		    s->rows[n].note.longest > petal_recovery_extent_max(bytes))
			return false;
	}
	return s->row_count < shelves_rows_max(s, bytes) &&
	       shelves_list_fits(bytes, s->key_count,
				 sizeof(struct petal_note_key)) &&
	       shelves_list_fits(bytes, s->stamp_count, sizeof(*s->stamps)) &&
	       MAX(s->unfinished.note.longest, s->next.note.longest) <=
		       petal_recovery_extent_max(bytes);
}

/* Counts. */

static uint64_t count_of(const struct shelves_queue *q, uint32_t kind)
{
	return q->counts[kind] + (q->load_kind == kind ? q->load_count : 0);
}

uint64_t petal_shelves_early(struct petal_primary *p, unsigned i,
			     uint64_t now_ns)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	/* This includes the ready tail. */
	uint64_t aside =
		petal_aside_delayed_behind(&p->queues.aside[i], now_ns);

	return aside - MIN(q->early_tail, aside) + q->early[PETAL_SHELF_BEHIND];
}

struct petal_queue_counts petal_shelves_outside(const struct petal_primary *p,
						unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];
	uint64_t later = count_of(q, PETAL_SHELF_LATER);
	uint64_t withdrawn =
		q->withdrawn + (q->loads_withdrawn ? q->load_count : 0);
	uint64_t overdue =
		MIN(q->overdue, aside->later.count) +
		MIN(q->overdue_rows + withdrawn, later) +
		(q->is_withdrawing ? q->parked[PETAL_SHELF_LATER] : 0);
	/* These wait among the ready ones, but are not due. */
	uint64_t early =
		MIN(p->queues.delays[i].count + p->queues.copy_delays[i].count,
		    p->queues.waiting[i]) +
		MIN(q->early_tail, q->parked[PETAL_SHELF_READY]) +
		q->early[PETAL_SHELF_READY];

	return (struct petal_queue_counts){
		.ready = petal_history_left(p, i) + p->queues.waiting[i] +
			 aside->ready.count + overdue +
			 q->parked[PETAL_SHELF_READY] +
			 count_of(q, PETAL_SHELF_READY) - early,
		.delayed = aside->later.count + q->parked[PETAL_SHELF_LATER] +
			   later - overdue + early,
		.behind = aside->count - p->queues.split.held[i] -
			  aside->ready.count - aside->later.count -
			  q->parked[PETAL_SHELF_READY] -
			  q->parked[PETAL_SHELF_LATER] +
			  count_of(q, PETAL_SHELF_BEHIND),
	};
}

struct petal_shelves_counts petal_shelves_count(const struct petal_primary *p,
						unsigned i)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct shelves_queue *q = &s->queues[i];
	struct petal_shelves_counts counts = { .bytes = q->bytes,
					       .purged = q->purged,
					       .lost = q->lost };

	for (uint32_t kind = 0; kind < PETAL_SHELF_KINDS; kind++)
		counts.messages += q->counts[kind];
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (note->queue != i + 1 || petal_note_is_history(note))
			continue;
		counts.packs += note->end - note->first;
		counts.has_delayed_keys |= petal_note_is_live(note) &&
					   petal_note_has_index(note);
		counts.is_missing |= shelves_is_missing(&s->rows[n]);
	}
	return counts;
}

struct petal_shelves_counts petal_shelves_total(const struct petal_primary *p)
{
	const struct petal_shelves *s = p->retention.shelves;
	struct petal_shelves_counts counts = { .bytes = s == NULL ? 0
								  : s->bytes };

	for (unsigned n = 0; s != NULL && n < s->row_count; n++)
		counts.packs += s->rows[n].note.end - s->rows[n].note.first;
	return counts;
}

/* Returns for how long the fronts of a queue's ready and later rows have been due. */
static uint64_t age_in_packs(const struct petal_primary *p, unsigned i,
			     uint64_t now_ns)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct shelves_row *ready =
		shelves_front(s, i, PETAL_SHELF_READY, 0);
	uint64_t clock_ns = shelves_ring_ns(p, now_ns), first_ns = clock_ns;

	for (const struct shelves_row *row = s->rows;
	     row < s->rows + s->row_count; row++) {
		const struct petal_note *note = &row->note;

		if (row == ready ||
		    (petal_note_is_live(note) &&
		     shelves_is_of(note, i, PETAL_SHELF_LATER, 0)))
			first_ns = MIN(first_ns,
				       MAX(note->due_ns, note->accepted_ns));
	}
	return clock_ns - first_ns;
}

/*
 * The age of the oldest ready message that has waited without a slot. Due messages and the backlog
 * take turns, so it need not be the next one. Returns 0 if no slot is ready, or nothing spills.
 */
static uint64_t oldest_age_ns(const struct petal_primary *p, unsigned i,
			      uint64_t now_ns)
{
	const struct petal_queue *table = &p->log->queues[i];
	const struct petal_aside *aside = &p->queues.aside[i];
	uint64_t end, at = petal_queue_oldest(table, &end), age_ns;
	struct petal_queue_found found;

	if (p->retention.shelves == NULL || !p->retention.shelves->is_active ||
	    at == end)
		return 0;
	age_ns = age_in_packs(p, i, now_ns);
	for (end = at + MIN(end - at, table->slot_count); at < end; at++) {
		if (petal_queue_look(table, at, &found) == 0 &&
		    petal_queue_state(&found.lease) == PETAL_QUEUE_READY)
			age_ns = MAX(age_ns, primary_waited_in_slot_ns(p, i, at,
								       now_ns));
	}
	for (uint32_t n = 0; n < aside->ready.count; n++)
		age_ns = MAX(age_ns,
			     primary_waited_aside_ns(
				     p, i, aside->ready.places[n], now_ns));
	if (aside->later.count > 0)
		age_ns = MAX(age_ns,
			     primary_waited_aside_ns(
				     p, i, aside->later.places[0], now_ns));
	return age_ns;
}

uint64_t petal_primary_waited_ns(const struct petal_primary *p, unsigned i,
				 uint64_t ordinal, uint64_t now_ns)
{
	return ordinal == PETAL_PRIMARY_OLDEST
		       ? oldest_age_ns(p, i, now_ns)
		       : primary_waited_in_slot_ns(p, i, ordinal, now_ns);
}

uint32_t primary_count_aside(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];
	uint64_t count = p->queues.aside[i].count + q->load_count;

	if (p->retention.history != NULL)
		count += petal_history_left(p, i);
	for (uint32_t kind = 0; kind < PETAL_SHELF_KINDS; kind++)
		count += q->counts[kind];
	return (uint32_t)MIN(count, INT32_MAX);
}

/* Whether a taker that finds nothing should wake the primary, and wait a moment. */
static bool has_more(const struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	if (q->load_pos != 0 || q->is_held_back || q->refused != 0 ||
	    shelves_has_withdrawn(q) || petal_history_left(p, i) > 0 ||
	    q->wants_lookup || q->lookup.count > 0 ||
	    (q->credit <= 0 && p->queues.waiting[i] > 0) ||
	    petal_aside_is_held_back(&p->queues.aside[i], now_ns))
		return true;
	return (!q->lacks_room || q->is_starved) &&
	       (shelves_is_busy(p, i) || q->is_reading ||
		(q->has_due && q->bytes > 0));
}

static void tell_takers(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_log_marks *marks = p->log->marks;
	uint32_t queues = 0;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		queues |= (uint32_t)has_more(p, i, now_ns) << i;
	/* [GIVEN] A taker that finds the bit cleared finds the messages, too. */
	if (petal_load(&marks->with_more, PETAL_RELAXED) != queues)
		petal_store(&marks->with_more, queues, PETAL_RELEASE(GIVEN));
	if (petal_load(&marks->is_disk_full, PETAL_RELAXED) !=
	    p->retention.shelves->is_full)
		petal_store(&marks->is_disk_full, p->retention.shelves->is_full,
			    PETAL_RELAXED);
}

/* Messages that cannot spill. */

bool shelves_lacks_memory(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	return (q->lacks_room && q->is_starved && q->bytes > 0) ||
	       shelves_lacks_reserve(p, i);
}

static bool waits_for_backlog(const struct petal_primary *p)
{
	const struct petal_shelves *s = p->retention.shelves;
	bool waits = p->retention.carry.is_wanted;

	for (unsigned i = 0; i < s->queue_count; i++)
		waits |= shelves_lacks_memory(p, i);
	/* A ring is also full while a member or a journal is slow. */
	return waits && s->unfinished.pack == NULL && primary_may_shelve(p) &&
	       petal_load(&p->log->marks->with_backlog, PETAL_RELAXED) != 0 &&
	       p->retention.quota.stage < PETAL_QUOTA_FULL &&
	       p->accepted.pos - p->head.pos <=
		       2 * (primary_waiting_bytes(p) +
			    primary_states_bytes(p)) +
			       p->log->geometry.data_bytes / 8;
}

static void watch_clog(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;

	if (!waits_for_backlog(p)) {
		s->clog_ns = 0;
		p->retention.needs_longer_records = false;
		return;
	}
	/* Takers that finish a whole ring meanwhile only slow their producers down. */
	if (s->clog_ns == 0 ||
	    p->queues.memos.work_pos >
		    s->clog_pos + p->log->geometry.data_bytes) {
		s->clog_ns = now_ns + SHELVES_GROW_NS;
		s->clog_pos = p->accepted.pos;
	}
	if (now_ns < s->clog_ns) {
		shelves_wake(p, s->clog_ns);
	} else if (now_ns >= s->lengths_ns) {
		s->lengths_ns = now_ns + SHELVES_GROW_NS;
		p->retention.needs_longer_records =
			shelves_need_longer_records(p);
	}
}

bool petal_shelves_are_clogged(const struct petal_primary *p)
{
	return p->retention.shelves->clog_ns != 0 &&
	       p->queues.memos.now_ns >= p->retention.shelves->clog_ns;
}

/* The step. */

/* Returns 1 if there is more to do at once, 0, or -PETAL_ECORRUPT. */
static int step_queue(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	bool more = shelves_ends_refusal(p, i) ||
		    (q->is_held_back && q->credit > 0) ||
		    petal_aside_due_ns(&p->queues.aside[i]) <= now_ns;

	more |= shelves_take_turns(p, i, now_ns);
	more |= shelves_step_gates(p, i, now_ns);
	if ((p->queues.late >> i & 1) != 0 &&
	    (shelves_is_busy(p, i) ||
	     (q->bytes > 0 && !shelves_is_given(p, i)))) {
		int err = primary_put_late_aside(p, i, now_ns);

		if (err != 0)
			return err;
		more |= (p->queues.late >> i & 1) == 0;
	}
	if (q->load_pos != 0 || !shelves_is_given(p, i))
		return more;
	more |= shelves_give_tails(p, i, now_ns);
	return (q->bytes > 0 && !p->is_paused && shelves_load(p, i, now_ns)) ||
	       more;
}

int primary_shelves(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_shelves *s = p->retention.shelves;
	int more = 0, err = 0, repeated;

	s->next_ns = PETAL_CLOCK_NEVER;
	if (!s->is_on)
		s->off_ns = now_ns;
	if (p->retention.history != NULL)
		more = primary_history(p);
	if (s->is_active) {
		/* Dispatch has used the credits, perhaps for messages that no taker can get. */
		primary_grant(p);
		repeated = p->is_paused ? 0 : shelves_repeat(p);
		s->owes_repeat = repeated < 0;
		more |= repeated > 0;
		shelves_watch_members(p, now_ns);
		shelves_watch_takers(p, now_ns);
		for (unsigned i = 0;
		     i < p->log->geometry.queue_count && err >= 0; i++) {
			err = step_queue(p, i, now_ns);
			more |= err > 0;
		}
		if (err >= 0 && !p->is_paused &&
		    p->queues.split.held_end == 0) {
			err = shelves_store(p, now_ns);
			more |= err > 0;
		}
		more |= shelves_search(p);
		shelves_release(p);
		if (now_ns >= s->count_ns) {
			s->count_ns = now_ns + COUNT_NS;
			shelves_count_due(p, now_ns);
		}
		shelves_read_due(p);
		tell_takers(p, now_ns);
		watch_clog(p, now_ns);
	} else {
		for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
			more |= shelves_take_turns(p, i, now_ns);
	}
	if (s->serial != 0)
		tell_members(p, now_ns);
	return err < 0 || s->is_corrupt ? -PETAL_ECORRUPT : more;
}

/* Whether nothing is on disk or on its way there, and nobody has waited for that lately. */
static bool are_unused(const struct petal_shelves *s)
{
	return s->is_on && s->serial == 0 && s->row_count == 0 &&
	       s->unfinished.pack == NULL && s->question_count == 0 &&
	       s->next_ns == PETAL_CLOCK_NEVER && !s->is_crowded &&
	       !s->is_full && !s->is_corrupt &&
	       (s->wanted_ns | s->halted_ns | s->stuck_ns | s->clog_ns |
		s->reserve.open_ns) == 0;
}

/* Most rings keep up with their producers. Dispatch then renews their credits by itself. */
bool primary_shelves_have_work(const struct petal_primary *p, uint64_t now_ns)
{
	const struct petal_shelves *s = p->retention.shelves;
	const struct petal_carry *carry = &p->retention.carry;
	uint64_t little = p->log->geometry.data_bytes / 8;

	if (!are_unused(s) || p->retention.history != NULL ||
	    carry->is_wanted || now_ns < carry->compaction.asked_ns ||
	    p->accepted.pos - p->head.pos > little || p->queues.late != 0 ||
	    !shelves_reserve_is_least(p) ||
	    petal_load(&p->log->marks->with_more, PETAL_RELAXED) != 0)
		return true;
	for (unsigned i = 0; i < s->queue_count; i++) {
		if (p->queues.aside[i].count > 0 || p->queues.waiting[i] > 0)
			return true;
	}
	return petal_room_backlog(p->log) >= little;
}

uint64_t primary_shelves_ns(const struct petal_primary *p)
{
	return p->retention.shelves->next_ns;
}
