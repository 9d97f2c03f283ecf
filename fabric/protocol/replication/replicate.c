/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends and journals accepted records, and raises the levels. These things can go wrong:
 *
 *    a backup is away                 nothing is sent to it, and levels wait
 *    a backup is slow                 release waits for it, until the caller detaches it
 *    the journal fails                our disk does not count any more
 */
#include "fabric/protocol/replication/private.h"

#include <errno.h>

#include "fabric/log/owner.h"
#include "fabric/log/txn.h"
#include "fabric/protocol/replication/pace.h"
#include "shm/error.h"
#include "shm/invariant.h"

/* Journaling. */

static void freeze(struct petal_primary *p)
{
	p->replication.journal_frozen = true;
	p->replication.renewal = (struct petal_renewal){ 0 };
}

static void journal(struct petal_primary *p)
{
	struct petal_record_cursor to;
	int err;

	if (p->replication.journal_busy || p->replication.journal_frozen ||
	    p->replication.journaled_to.pos == p->accepted.pos)
		return;
	to = petal_pace_batch(p->log, &p->replication.journaled_to,
			      &p->accepted, p->replication.batch_bytes);
	err = p->port.journal(p->port.self, &p->replication.journaled_to, &to,
			      p->trim_pos);
	if (err == -EAGAIN || err == -EBUSY)
		return;
	/* The journal may have failed with the batch of another ring. */
	if (err < 0) {
		freeze(p);
		return;
	}
	p->replication.journal_busy = true;
	p->replication.journaled_to = to;
}

bool petal_primary_flush(struct petal_primary *p)
{
	if (p->halted || p->replication.journal_frozen)
		return false;
	p->replication.hurry_pos = p->accepted.pos;
	journal(p);
	return p->replication.disk_pos >= p->accepted.pos;
}

void petal_primary_journaled(struct petal_primary *p, uint64_t end_pos,
			     int status)
{
	bool stale = p->replication.journal_stale ||
		     !p->replication.journal_busy;

	p->replication.journal_busy = false;
	p->replication.journal_stale = false;
	if (status < 0)
		freeze(p);
	if (status < 0 || stale)
		return;
	end_pos = petal_renewal_journaled(&p->replication.renewal, end_pos);
	if (end_pos > p->replication.disk_pos && end_pos <= p->accepted.pos)
		p->replication.disk_pos = end_pos;
}

int petal_primary_leaves(const struct petal_primary *p,
			 struct petal_recovery *ret_recovery)
{
	if (p->halted)
		return -PETAL_ECORRUPT;
	*ret_recovery = (struct petal_recovery){
		.log = p->log,
		.end = p->accepted,
		.journaled_to = p->replication.journaled_to,
		.disk_pos = p->replication.disk_pos,
		.journal_busy = p->replication.journal_busy,
		.journal_stale = p->replication.journal_stale,
		/* A disk that catches up after a hang is thawed again. */
		.journal_frozen =
			p->replication.journal_frozen ||
			(petal_renewal_goes_on(&p->replication.renewal) &&
			 p->replication.disk_pos < p->head.pos),
		.exact = true,
		.sessions = &p->replication.sessions,
		.clock = p->queues.memos.clock,
	};
	return petal_recovery_begin(ret_recovery, p->trim_pos);
}

void petal_primary_unjournal(struct petal_primary *p, bool busy)
{
	struct petal_recovery left;

	p->replication.journal_busy = busy;
	p->replication.journal_stale = busy;
	p->replication.journaled_to = (struct petal_record_cursor){ 0 };
	p->replication.renewal = (struct petal_renewal){ 0 };
	p->replication.disk_pos = p->trim_pos;
	if (petal_primary_leaves(p, &left) < 0) {
		freeze(p);
		return;
	}
	/* A stop may flush this log. The present run stays until the new one has everything. */
	p->replication.journaled_to = left.base;
	if (left.base.pos < p->accepted.pos)
		petal_renewal_begin(&p->replication.renewal, left.base.pos,
				    p->accepted.pos);
}

void petal_primary_thaw(struct petal_primary *p)
{
	struct petal_recovery left;

	if (p->replication.journal_busy || petal_primary_leaves(p, &left) < 0)
		return;
	p->replication.journal_frozen = false;
	if (p->replication.journaled_to.pos >= p->trim_pos &&
	    p->replication.disk_pos >= p->trim_pos)
		return;
	p->replication.journaled_to = left.journaled_to;
	petal_renewal_begin(&p->replication.renewal,
			    p->replication.journaled_to.pos, p->accepted.pos);
	/* A run needs a record, and all may be done. */
	if (p->trim_pos == p->accepted.pos && !p->deposed)
		primary_put(p, PETAL_RECORD_TYPE_PADDING);
}

/* Levels. */

static void order(uint64_t *high, uint64_t *low)
{
	uint64_t a = *high, b = *low;

	*high = a > b ? a : b;
	*low = a > b ? b : a;
}

static inline void sort3(uint64_t v[3])
{
	order(&v[0], &v[1]);
	order(&v[1], &v[2]);
	order(&v[0], &v[1]);
}

/* Whether the backups that a level needs have acknowledged a position. */
static inline bool has_copies(const struct petal_primary *p,
			      enum petal_level level, uint64_t pos)
{
	bool needs_both = level == PETAL_LEVEL_MEM3 ||
			  level == PETAL_LEVEL_DISK3;
	unsigned count = 0;

#pragma GCC unroll 3
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&p->replication.members[i];

		if ((level >= PETAL_LEVEL_DISK2 ? member->disk_pos
						: member->held_pos) >= pos &&
		    i != p->self && primary_counts(member))
			count++;
	}
	return count > needs_both;
}

/* Raises a level. It never goes back, even if a member loses its memory. */
static inline __attribute__((always_inline)) bool
raise_level(struct petal_primary *p, enum petal_level level, uint64_t pos)
{
	struct petal_u64 *mark = &p->log->marks->level_pos[level];

	/*
	 * I7: records of older epochs count when EPOCH_START of this epoch
	 * does.
	 */
	if (pos < p->start_pos || pos <= petal_load(mark, PETAL_RELAXED))
		return false;
	PETAL_INVARIANT("primary.level_has_its_copies",
			level < PETAL_LEVEL_MEM2 || has_copies(p, level, pos));
	/* [MARK] All outcomes before this position are stored. */
	petal_store(mark, pos, PETAL_RELEASE(MARK));
	return true;
}

/*
 * Wakes each owner whose own level has reached its position. To wake it for
 * each level on the way would cost two context switches each time.
 */
static void tell_owners(struct petal_primary *p)
{
	petal_owner_look();
	for (uint32_t i = 1; i < p->replication.owners_end; i++) {
		struct petal_log_owner *line = &p->log->owners[i];

		if (!p->replication.owners[i].attached)
			continue;
		if (petal_log_waited(p->log->marks,
				     petal_load(&line->wait, PETAL_RELAXED)))
			petal_doorbell_ring(&line->bell, PETAL_DOORBELL_ALL);
		if (petal_load(&line->wants, PETAL_RELAXED) == 0 &&
		    petal_owner_take(line, p->log->marks))
			p->port.signal(p->port.self, i);
	}
}

static uint64_t lower(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/*
 * Returns how far the ring's least level has come, which limits all levels
 * above local.
 */
static uint64_t least_pos(const struct petal_primary *p,
			  const uint64_t memory[PETAL_LOG_MEMBERS],
			  const uint64_t disk[PETAL_LOG_MEMBERS])
{
	switch (p->replication.least) {
	case PETAL_LEVEL_MEM3:
		return memory[2];
	case PETAL_LEVEL_DISK2:
		return disk[1];
	case PETAL_LEVEL_DISK3:
		return disk[2];
	default:
		return p->accepted.pos;
	}
}

void primary_note_last(struct petal_primary *p)
{
	if (p->accepted.pos != p->replication.noted_pos)
		petal_log_mark_last(p->log, &p->accepted);
	p->replication.noted_pos = p->accepted.pos;
	petal_store(&p->log->marks->accepted_lsn, p->accepted.lsn,
		    PETAL_RELAXED);
}

static void mark(struct petal_primary *p)
{
	uint64_t memory[PETAL_LOG_MEMBERS] = { 0 };
	uint64_t disk[PETAL_LOG_MEMBERS] = { 0 };
	uint64_t most;
	bool moved;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i == p->self) {
			memory[i] = p->accepted.pos;
			disk[i] = p->replication.members[i].disk_unnamed
					  ? 0
					  : p->replication.disk_pos;
		} else if (primary_counts(&p->replication.members[i])) {
			memory[i] = p->replication.members[i].held_pos;
			disk[i] = primary_disk_pos(&p->replication.members[i]);
		}
	}
	sort3(memory);
	sort3(disk);
	p->replication.mem2_pos = memory[1];
	PETAL_INVARIANT("early.two_members_have_the_record",
			!primary_allows_early(p) ||
				p->replication.mem2_pos == 0 ||
				has_copies(p, PETAL_LEVEL_MEM2,
					   p->replication.mem2_pos));
	most = least_pos(p, memory, disk);
	/* An older message may be in a pack that only two members have. */
	for (unsigned i = 0;
	     p->retention.shelves->live_count > 0 &&
	     p->replication.least != PETAL_LEVEL_MEM3 &&
	     p->replication.least != PETAL_LEVEL_DISK3 && i < PETAL_LOG_MEMBERS;
	     i++) {
		if (petal_shelves_lacks(p, i))
			memory[2] = disk[2] = 0;
	}
	primary_note_last(p);
	moved = raise_level(p, PETAL_LEVEL_NONE, p->accepted.pos);
	moved |= raise_level(p, PETAL_LEVEL_LOCAL, p->accepted.pos);
	moved |= raise_level(p, PETAL_LEVEL_MEM2, lower(memory[1], most));
	moved |= raise_level(p, PETAL_LEVEL_MEM3, lower(memory[2], most));
	moved |= raise_level(p, PETAL_LEVEL_DISK2, lower(disk[1], most));
	moved |= raise_level(p, PETAL_LEVEL_DISK3, lower(disk[2], most));
	if (!moved)
		return;
	petal_doorbell_ring(&p->log->marks->bell, PETAL_DOORBELL_ALL);
	tell_owners(p);
}

/* The step, and the ends of an epoch. */

void primary_replicate(struct petal_primary *p, enum primary_part part)
{
	primary_send_all(p);
	/* The journal may need a system call, for which no producer should wait. */
	mark(p);
	if (part == PRIMARY_WHOLE ||
	    p->replication.least >= PETAL_LEVEL_DISK2 ||
	    p->replication.hurry_pos > p->replication.journaled_to.pos)
		journal(p);
	if (part == PRIMARY_WHOLE)
		primary_admit_learners(p);
}

/* Ends the log. All programs that wait look at its state. */
static void end(struct petal_primary *p, enum petal_log_state state)
{
	petal_store(&p->log->marks->state, state, PETAL_RELAXED);
	/* This time is long ago, so nothing more is handed out. */
	petal_store(&p->log->marks->tenure_ns, 1, PETAL_RELAXED);
	petal_doorbell_ring(&p->log->marks->bell, PETAL_DOORBELL_ALL);
	for (uint32_t i = 1; i < p->replication.owners_end; i++) {
		if (p->replication.owners[i].attached)
			petal_doorbell_ring(&p->log->owners[i].bell,
					    PETAL_DOORBELL_ALL);
	}
}

void primary_halt(struct petal_primary *p)
{
	p->halted = true;
	end(p, PETAL_LOG_HALTED);
}

void petal_primary_depose(struct petal_primary *p)
{
	p->deposed = true;
	if (!p->halted)
		end(p, PETAL_LOG_CLOSED);
}

void petal_primary_least(struct petal_primary *p, enum petal_level least)
{
	p->replication.least = least;
}

/* Records. */

int primary_read_txn(const struct petal_primary *p,
		     const struct petal_mpsc_view *view,
		     struct petal_txn *ret_txn)
{
	const struct petal_record_durable *record = (void *)view->record;

	if (petal_txn_check(primary_payload(record),
			    view->length - PETAL_RECORD_ENVELOPE_BYTES,
			    p->log->geometry.queue_count, ret_txn) == 0)
		return 0;
	ret_txn->ack_count = 0;
	ret_txn->put_count = 0;
	return petal_record_payload_crc(record, view->length) ==
			       record->payload_crc
		       ? 1
		       : -PETAL_ECORRUPT;
}

int primary_publish(struct petal_primary *p,
		    const struct petal_mpsc_claim *claim, uint32_t type,
		    uint32_t length)
{
	struct petal_record_durable *record = (void *)claim->record;

	/* By the time this record is accepted, carry.end_pos may belong to a later copy. */
	if (claim->end != p->retention.carry.end_pos)
		p->retention.carry.work_pos = claim->end;
	record->record.type = type;
	record->queue = 0;
	record->session = 0;
	record->sequence = 0;
	record->flags = 0;
	record->payload_crc = petal_record_payload_crc(record, length);
	return petal_mpsc_publish(&p->log->ring, claim);
}

int primary_put(struct petal_primary *p, uint32_t type)
{
	struct petal_record_durable *record;
	struct petal_mpsc_claim claim;
	int err;

	err = petal_mpsc_claim(&p->log->ring, PETAL_RECORD_ENVELOPE_BYTES,
			       &claim);
	if (err < 0)
		return err;
	record = (void *)claim.record;
	record->record.type = type;
	record->flags = PETAL_LOG_FLAG_DISK;
	return petal_mpsc_publish(&p->log->ring, &claim);
}

void petal_primary_refresh(struct petal_primary *p)
{
	if (p->trim_pos < p->accepted.pos ||
	    p->replication.disk_pos < p->accepted.pos ||
	    p->replication.refreshed_pos == p->accepted.pos ||
	    primary_put(p, PETAL_RECORD_TYPE_PADDING) < 0)
		return;
	p->replication.refreshed_pos = p->accepted.pos;
}
