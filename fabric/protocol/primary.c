/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Begins an epoch, and steps the three parts of a primary: replication, queues and retention. If
 * shared bytes make no sense, the ring is halted, because guessing could lose records.
 */
#include "fabric/protocol/primary.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/history.h"
#include "fabric/protocol/owner.h"
#include "fabric/protocol/queues_private.h"
#include "fabric/protocol/replication_private.h"
#include "fabric/protocol/retention_private.h"
#include "fabric/protocol/wants.h"
#include "shm/clock.h"
#include "shm/error.h"

/*
 * How many records dispatch visits in one step. A new epoch finds the whole
 * kept log visible at once, and other rings wait for this thread. The number is
 * larger than what a step accepts, because otherwise a late queue could never
 * catch up.
 */
#define WALK_RECORDS (2 * PETAL_PRIMARY_STEP_RECORDS)

/*
 * Signals each owner for which a queue has a message. An owner that waits for messages learns of
 * its level only here, so that one signal tells it of its put and of the new messages.
 */
static void tell_takers(struct petal_primary *p, uint64_t now_ns)
{
	petal_owner_look();
	for (uint32_t i = 1; i < p->replication.owners_end; i++) {
		struct petal_log_owner *line = &p->log->owners[i];
		bool has_news;

		if (!p->replication.owners[i].attached)
			continue;
		has_news = primary_has_states_for(p, i);
		if (petal_load(&line->wants, PETAL_RELAXED) != 0) {
			has_news |= petal_owner_take(line, p->log->marks);
			has_news |= petal_wants_take(p->log, i, now_ns);
		}
		if (has_news)
			p->port.signal(p->port.self, i);
	}
	primary_tell_states(p);
}

/* Whether the next acknowledgement from memory will make accepted records visible. */
static bool is_visible_soon(const struct petal_primary *p)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (p->replication.members[i].attached &&
		    primary_counts(&p->replication.members[i]))
			return p->replication.least <= PETAL_LEVEL_MEM2;
	}
	return false;
}

/* In a fuller ring, programs may wait for the room that an acknowledgement frees. */
static bool has_room(const struct petal_primary *p)
{
	return p->accepted.pos - p->head.pos <= p->log->geometry.data_bytes / 8;
}

static struct petal_primary_moves sum_moves(const struct petal_primary *p)
{
	struct petal_primary_moves moves = {
		p->accepted.pos, p->dispatched_pos + p->trim_pos + p->head.pos
	};

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		moves.records += p->replication.members[i].memory_pos;
		moves.others += p->replication.members[i].disk_pos;
	}
	/* The shifts keep a message that changes its place from cancelling itself out. */
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		moves.others +=
			(p->queues.waiting[i] << 48) +
			((uint64_t)primary_count_aside(p, i) << 32) +
			(primary_history_bytes(p, i) << 16) +
			petal_load(&p->log->marks->aside[i], PETAL_RELAXED);
	return moves;
}

int petal_primary_step(struct petal_primary *p, uint64_t now_ns,
		       enum petal_primary_cause cause)
{
	uint64_t visible_pos = primary_visible_pos(p);
	bool may_wait;
	int count, more = 0;

	if (p->halted)
		return -PETAL_ECORRUPT;
	if (p->deposed)
		return 0;
	count = primary_replicate(p, now_ns);
	may_wait = count > 0 ? cause != PETAL_CAUSE_ALL && is_visible_soon(p)
			     : cause == PETAL_CAUSE_ACKS;
	now_ns = primary_now_ns(p, now_ns);
	/* Shelves and histories wait for the disks of the backups. */
	if (count >= 0 &&
	    (!may_wait || primary_visible_pos(p) != visible_pos ||
	     !has_room(p) ||
	     (count == 0 && primary_shelves_have_work(p, now_ns))))
		more = primary_upkeep(p, now_ns);
	if (count >= 0 && more >= 0 &&
	    p->queues.early.pos < p->queues.early.end_pos &&
	    primary_dispatch_early(p, now_ns) < 0)
		more = -PETAL_ECORRUPT;
	if (count < 0 || more < 0) {
		primary_halt(p);
		return count < 0 ? count : more;
	}
	tell_takers(p, now_ns);
	p->moves = sum_moves(p);
	return more > 0 || p->replication.has_more ||
	       count == (int)PETAL_PRIMARY_STEP_RECORDS;
}

static int take_over(struct petal_primary *p, const struct petal_recovery *r)
{
	p->accepted = r->end;
	p->head = r->base;
	p->replication.journaled_to = r->journaled_to;
	p->replication.disk_pos = r->disk_pos;
	petal_renewal_resume(&p->replication.renewal, r->journaled_to.pos,
			     r->disk_pos, r->end.pos);
	p->replication.journal_busy = r->journal_busy;
	p->replication.journal_stale = r->journal_stale;
	p->replication.journal_frozen = r->journal_frozen;
	p->trim_pos = r->base.pos;
	p->dispatched_pos = r->base.pos;
	p->replication.sessions = *r->sessions;
	p->queues.memos.clock = r->clock;
	return primary_recall(p, r->base.pos, r->end.pos);
}

int petal_primary_open(struct petal_primary *p, struct petal_log *log,
		       unsigned self, const struct petal_primary_port *port,
		       const struct petal_recovery *recovery)
{
	int err;

	memset(p, 0, sizeof(*p));
	p->log = log;
	p->port = *port;
	p->self = self;
	p->queues.walk_records = WALK_RECORDS;
	p->replication.stalled_ns = PETAL_CLOCK_NEVER;
	p->queues.lapse.look_ns = PETAL_CLOCK_NEVER;
	primary_open_audiences(p);
	primary_open_shard(p, recovery);
	primary_open_dedup(p);
	p->queues.times = petal_times_open();
	p->replication.last =
		calloc(PETAL_SESSIONS_MAX, sizeof(*p->replication.last));
	err = p->replication.last == NULL ? -ENOMEM : primary_open_ids(p);
	for (unsigned i = 0; err == 0 && i < log->geometry.queue_count; i++)
		err = petal_holds_open(&p->queues.holds[i],
				       log->queues[i].slot_count);
	if (err == 0)
		err = primary_open_memos(p);
	if (err == 0)
		err = primary_open_shelves(p);
	if (err == 0)
		err = primary_open_states(p);
	if (err == 0 && recovery != NULL)
		err = take_over(p, recovery);
	p->accepted.epoch = log->geometry.epoch;
	p->first_lsn = p->accepted.lsn + 1;
	if (err == 0)
		err = primary_put_epoch_start(p);
	if (err < 0) {
		petal_primary_close(p);
		return err;
	}
	if (recovery != NULL && recovery->age_ns != 0)
		petal_history_pause(p, recovery->age_ns);
	primary_open_stamps(p);
	primary_open_secret(p);
	primary_open_tenants(p);
	primary_open_lifecycle(p);
	primary_note_sessions(p);
	primary_note_last(p);
	petal_store(&log->marks->trim_pos, p->trim_pos, PETAL_RELAXED);
	petal_store(&log->marks->state, PETAL_LOG_OPEN, PETAL_RELAXED);
	return 0;
}
