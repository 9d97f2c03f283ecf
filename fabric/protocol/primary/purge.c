/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Purges a queue: its messages expire in the slots, aside, in the backlog and in the history. A
 * removed queue is purged until its tombstone is empty: see fabric/log/lifecycle.h.
 */
#include "fabric/protocol/primary/private.h"

#define LOOK_NS PETAL_MS(10)

/* Whether a queue has got all its messages up to a record. */
static bool has_got(const struct petal_primary *p, unsigned i, uint64_t lsn)
{
	uint64_t pos = (p->queues.late >> i & 1) != 0 ? p->queues.places[i].pos
						      : p->dispatched_pos;
	const struct petal_record_durable *next =
		(void *)petal_log_at(p->log, pos);

	if (p->queues.copies_from[i] < p->queues.copies_to[i] &&
	    p->queues.copies[p->queues.copies_from[i]].item.lsn <= lsn)
		return false;
	return pos == p->accepted.pos || next->lsn > lsn;
}

bool petal_primary_purge(struct petal_primary *p, unsigned i, uint64_t lsn)
{
	/* This comes first, so that no log has the end of the messages without it. */
	const bool is_noted = primary_note_purge(p, i, lsn);
	struct petal_queue *table = &p->log->queues[i];
	uint64_t from = 0;
	bool is_off_disk;

	if (lsn > p->queues.lapse.purged_lsn[i]) {
		p->queues.lapse.purged_lsn[i] = lsn;
		petal_aside_purge(&p->queues.aside[i], lsn);
	}
	is_off_disk = primary_purge_shelves(p, i, lsn);
	if (p->retention.history != NULL)
		is_off_disk &= primary_purge_history(p, i, lsn);
	petal_queue_purge(table, lsn);
	primary_lapse_at(p, 1);
	return is_noted && is_off_disk && has_got(p, i, lsn) &&
	       !petal_aside_has_name(&p->queues.aside[i], lsn, UINT32_MAX) &&
	       petal_queue_is_done(table, lsn, primary_visible_pos(p), &from);
}

static bool has_rows(const struct petal_shelves *s, unsigned i)
{
	for (unsigned n = 0; n < s->row_count; n++) {
		if (s->rows[n].note.queue == i + 1 &&
		    petal_note_is_live(&s->rows[n].note))
			return true;
	}
	return s->unfinished.pack != NULL && s->unfinished.note.queue == i + 1;
}

/* Returns whether a tombstone has nothing left that a successor could inherit. */
static bool vacate(struct petal_primary *p, unsigned i)
{
	if (petal_history_is_kept(p, i))
		petal_history_keep(p, i, (struct petal_retention){ 0 });
	return petal_primary_purge(p, i, p->first_lsn) &&
	       !petal_history_is_kept(p, i) &&
	       primary_history_bytes(p, i) == 0 &&
	       !has_rows(p->retention.shelves, i) &&
	       p->queues.tenants.at[i].tenant == 0;
}

void primary_purge_tombstones(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_lifecycle *life = &p->queues.lifecycle;

	if (now_ns < primary_tombstones_ns(p))
		return;
	life->look_ns = now_ns + LOOK_NS;
	for (uint32_t left = life->purging; left != 0; left &= left - 1) {
		if (vacate(p, (unsigned)__builtin_ctz(left)))
			life->purging &= ~(left & -left);
	}
}

uint64_t primary_tombstones_ns(const struct petal_primary *p)
{
	return p->queues.lifecycle.purging == 0 || p->is_paused ||
			       p->dispatched_pos < p->start_pos
		       ? PETAL_CLOCK_NEVER
		       : p->queues.lifecycle.look_ns;
}
