/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Begins an epoch, and runs the stages of a step: accept.c, and then the tasks of upkeep.c. If
 * shared bytes make no sense, the ring is halted, because guessing could lose records.
 */
#include "fabric/protocol/primary/primary.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/history.h"
#include "fabric/log/owner.h"
#include "fabric/protocol/primary/private.h"
#include "fabric/log/wakeups.h"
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

/* Returns as petal_primary_step(). */
static int serve(struct petal_primary *p, uint64_t now_ns,
		 enum primary_part part)
{
	int count, more = 0;

	if (p->halted)
		return -PETAL_ECORRUPT;
	if (p->deposed)
		return 0;
	count = primary_accept(p, now_ns, part);
	now_ns = primary_now_ns(p, now_ns);
	if (count >= 0)
		more = primary_upkeep(p, now_ns, part);
	if (count >= 0 && more >= 0 &&
	    p->queues.early.pos < p->queues.early.end_pos &&
	    primary_dispatch_early(p, now_ns) < 0)
		more = -PETAL_ECORRUPT;
	if (count < 0 || more < 0) {
		primary_halt(p);
		return count < 0 ? count : more;
	}
	tell_takers(p, now_ns);
	return more > 0 || p->replication.has_more ||
	       count == (int)PETAL_PRIMARY_STEP_RECORDS;
}

int petal_primary_step(struct petal_primary *p, uint64_t now_ns)
{
	int more = serve(p, now_ns, PRIMARY_WHOLE);

	p->moves = sum_moves(p);
	p->stepped_pos = p->accepted.pos;
	return more;
}

int petal_primary_lane(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t bytes = p->log->geometry.data_bytes;
	int more = serve(p, now_ns, PRIMARY_LANE);

	/* In a fuller ring, programs may wait for the room that a step frees. */
	return more != 0 ? more
			 : p->accepted.pos - p->stepped_pos >= bytes / 32 ||
				   p->accepted.pos - p->head.pos > bytes / 4;
}

bool petal_primary_waits(const struct petal_primary *p)
{
	const struct petal_u64 *levels = p->log->marks->level_pos;
	bool waits = primary_visible_pos(p) < p->accepted.pos ||
		     petal_load(&levels[PETAL_LEVEL_DISK2], PETAL_RELAXED) <
			     p->replication.hurry_pos;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&p->replication.members[i];

		waits |= member->attached &&
			 (member->held_pos < p->accepted.pos ||
			  (!member->disk_failed &&
			   member->disk_pos < p->replication.hurry_pos));
	}
	return waits;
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
