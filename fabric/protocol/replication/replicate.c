/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Accepts records, sends and journals them, and raises the levels. These things can go wrong:
 *
 *    a producer dies with a claim     the claim becomes padding, accept goes on
 *    a record is refused              it becomes padding, and the producer is told
 *    a backup is away                 nothing is sent to it, and levels wait
 *    a backup is slow                 release waits for it, until the caller detaches it
 *    the journal fails                our disk does not count any more
 */
#include "fabric/protocol/backlog/private.h"

#include <errno.h>
#include <string.h>

#include "fabric/log/early.h"
#include "fabric/log/owner.h"
#include "fabric/protocol/replication/pace.h"
#include "fabric/log/states.h"
#include "fabric/log/wakeups.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define BURY_NS PETAL_MS(1)

/* Accepting records. */

/* A refused record keeps its place in the log, as padding. */
static void make_padding(struct petal_record_durable *record)
{
	record->record.type = PETAL_RECORD_TYPE_PADDING;
	record->queue = 0;
	record->session = 0;
	record->sequence = 0;
	record->payload_crc = 0;
	record->flags = 0;
}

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

/* Lets all journals wait for the commit that follows an early record: see early.h. */
static void mark_early(struct petal_primary *p,
		       const struct petal_mpsc_view *view,
		       const struct petal_txn *txn, bool has_repeats)
{
	struct petal_record_durable *record = (void *)view->record;

	if ((record->flags & PETAL_EARLY_FLAG) != 0 && !has_repeats &&
	    primary_accept_early(p, view, txn))
		record->flags &= ~PETAL_LOG_FLAG_DISK;
}

static bool is_tombstone(const struct petal_primary *p, uint32_t queue)
{
	return (p->queues.lifecycle.removed << 1 >> queue & 1) != 0;
}

static int check_tombstones(const struct petal_primary *p,
			    const struct petal_txn *txn)
{
	for (unsigned n = 0; n < txn->put_count; n++) {
		if (is_tombstone(p, txn->puts[n].queue))
			return -ENXIO;
	}
	return 0;
}

static int check_for_shard(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   struct petal_txn *txn)
{
	int err = primary_check_lanes(p, view, txn);

	return err < 0 ? err : primary_sift_parcel(p, view, txn);
}

/* Returns 0; the positive error number of the calls that it has dropped; or a refusal. */
static int judge_txn(struct petal_primary *p,
		     const struct petal_mpsc_view *view)
{
	struct primary_calls calls;
	struct petal_txn txn;
	bool has_repeats;
	int err = petal_txn_check(primary_payload((void *)view->record),
				  view->length - PETAL_RECORD_ENVELOPE_BYTES,
				  p->log->geometry.queue_count, &txn);

	if (err == 0)
		err = primary_check_ids(p, &txn);
	if (err == 0 && view->owner == 0 && txn.ack_count > 0 &&
	    txn.put_count > 0)
		return primary_check_carried(p, &txn);
	if (err == 0 && view->owner == 0 && txn.put_count > 0 &&
	    txn.puts[0].state != 0 && p->retention.states != NULL) {
		primary_accept_own_states(p, view, &txn);
		return 0;
	}
	if (err == 0 && p->queues.lifecycle.removed != 0)
		err = check_tombstones(p, &txn);
	if (err == 0)
		err = primary_read_calls(view, &txn, &calls);
	if (err == 0)
		err = primary_check_contents(p, view, &txn, &calls);
	if (err == 0)
		err = primary_check_calls(p, &txn, &calls);
	if (err == 0 && primary_is_shard(p))
		err = check_for_shard(p, view, &txn);
	if (err == 0)
		err = primary_check_states(p, &txn);
	if (err == 0)
		err = primary_settle(p, &txn, view->owner, view->end);
	if (err != 0)
		return err;
	has_repeats =
		primary_enter_calls(p, view, p->accepted.lsn + 1, &calls, &txn);
	primary_drop_known(p, &txn, view);
	if (p->retention.states != NULL)
		primary_accept_states(p, view, &txn);
	if (view->owner != 0 && primary_allows_early(p))
		mark_early(p, view, &txn, has_repeats);
	for (unsigned n = 0; n < txn.put_count; n++)
		p->queues.memos.has_timed |= txn.puts[n].expires_ns != 0 ||
					     (txn.puts[n].has_terms &&
					      txn.puts[n].terms.after_ns != 0);
	return calls.has_refused ? EEXIST : has_repeats ? EALREADY : 0;
}

static int judge_content(struct petal_primary *p,
			 const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;

	if (petal_record_payload_crc(record, view->length) !=
	    record->payload_crc)
		return -PETAL_ECORRUPT;
	if (view->type == PETAL_RECORD_TYPE_TXN)
		return judge_txn(p, view);
	if (view->type == PETAL_RECORD_TYPE_MEMO && view->owner == 0) {
		primary_accept_ids(p, view);
		primary_accept_input(p, view, p->accepted.lsn + 1);
	}
	if (view->type >= PETAL_RECORD_TYPE_OURS)
		return view->owner == 0 ? 0 : -EINVAL;
	if (record->queue > p->log->geometry.queue_count ||
	    petal_states_has(p->log, record->queue))
		return -EINVAL;
	return is_tombstone(p, record->queue) ? -ENXIO : 0;
}

/*
 * Tells a producer what became of its record. A refusal wakes it, because there
 * is no level to wait for.
 */
static void tell(struct petal_primary *p, uint32_t owner, uint64_t sequence,
		 int64_t outcome)
{
	struct petal_log_owner *line = &p->log->owners[owner];

	petal_store(&line->outcomes[sequence % PETAL_LOG_WINDOW].lsn, outcome,
		    PETAL_RELAXED);
	/* [OUTCOME] The outcome is stored before its sequence. */
	petal_store(&line->accepted_sequence, sequence, PETAL_RELEASE(OUTCOME));
	if (outcome < 0)
		petal_doorbell_ring(&line->bell, PETAL_DOORBELL_ALL);
}

/*
 * Decides whether a published record may enter the log. Returns as
 * judge_txn(). A record with a wrong sequence has no place for an outcome,
 * so @ret_known stays false.
 */
static int judge(struct petal_primary *p, const struct petal_mpsc_view *view,
		 bool *ret_known)
{
	const struct petal_record_durable *record = (void *)view->record;
	struct petal_primary_owner *owner = &p->replication.owners[view->owner];

	*ret_known = false;
	if (view->length < PETAL_RECORD_ENVELOPE_BYTES)
		return -PETAL_ECORRUPT;
	if (view->owner != 0 && view->type == PETAL_RECORD_TYPE_MEMO &&
	    record->session == 0)
		return primary_accept_note(p, view);
	if (view->owner != 0) {
		if (!owner->attached || record->session != owner->session)
			return -PETAL_EFENCED;
		if (record->sequence != owner->sequence + 1)
			return -PETAL_ECONFLICT;
		owner->sequence++;
		*ret_known = true;
	}
	return judge_content(p, view);
}

/*
 * Clears the bytes between the payload and the next line. No checksum covers
 * them, so the backup expects zeros there. Otherwise it could not tell whether
 * they have arrived.
 */
static void clear_rest(struct petal_record_durable *record, uint32_t length)
{
	uint64_t used = PETAL_RECORD_HEADER_BYTES + (uint64_t)length;

	memset((uint8_t *)record + used, 0, petal_record_extent(length) - used);
}

/*
 * Returns the length of a record. Padding may be shorter than an envelope, but
 * needs one to be sent.
 */
static uint32_t length_of(const struct petal_mpsc_view *view)
{
	return view->length < PETAL_RECORD_ENVELOPE_BYTES
		       ? PETAL_RECORD_ENVELOPE_BYTES
		       : view->length;
}

static void accept_one(struct petal_primary *p,
		       const struct petal_mpsc_view *view)
{
	struct petal_record_durable *record = (void *)view->record;
	bool known = false;
	int err = 0, place;

	if (view->type == PETAL_RECORD_TYPE_PADDING) {
		make_padding(record);
		p->counts.padding++;
	} else {
		/* Whatever level the program has named, it waits for the ring's least one. */
		if (view->owner != 0 &&
		    p->replication.least >= PETAL_LEVEL_DISK2 &&
		    view->length >= PETAL_RECORD_ENVELOPE_BYTES)
			record->flags |= PETAL_LOG_FLAG_DISK;
		err = judge(p, view, &known);
		if (err < 0)
			make_padding(record);
		/*
		 * The primary tries its own records again, and nobody waits for
		 * their outcome.
		 */
		if (err < 0 && view->owner != 0) {
			p->counts.refused++;
			p->counts.stale += err == -ESTALE;
			petal_add(&p->log->marks->refused, 1, PETAL_RELAXED);
		}
	}
	record->record.length = length_of(view);
	clear_rest(record, length_of(view));
	record->flags = (record->flags & ~PETAL_STAMPS_TAG) |
			p->replication.stamps.tag;
	petal_record_stamp(record, &p->accepted);
	if (view->owner != 0)
		p->queues.memos.work_pos = view->end;
	primary_carry_note(p, view);
	if (record->flags & PETAL_LOG_FLAG_DISK)
		p->replication.hurry_pos = p->accepted.pos;
	place = petal_sessions_note(&p->replication.sessions, record->session,
				    record->sequence, p->accepted.lsn);
	primary_note_lsn(p, place, record->sequence, p->accepted.lsn);
	p->counts.accepted++;
	if (!petal_early_may_be(record))
		p->replication.prompt_pos = p->accepted.pos;
	/* The calls of this record have different outcomes, so the producer has to ask for each. */
	if (err > 0)
		err = -err;
	if (known)
		tell(p, view->owner,
		     p->replication.owners[view->owner].sequence,
		     err < 0 ? err : (int64_t)p->accepted.lsn);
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

static void note_stall(struct petal_primary *p, bool pending, uint64_t now_ns)
{
	if (!pending) {
		p->replication.stalled_ns = PETAL_CLOCK_NEVER;
	} else if (p->replication.stalled_ns == PETAL_CLOCK_NEVER ||
		   p->replication.stalled_pos != p->accepted.pos) {
		p->replication.stalled_pos = p->accepted.pos;
		p->replication.stalled_ns = now_ns;
	}
}

static bool has_its_crc(const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;

	return view->type == PETAL_RECORD_TYPE_PADDING ||
	       (view->length >= PETAL_RECORD_ENVELOPE_BYTES &&
		petal_record_payload_crc(record, view->length) ==
			record->payload_crc);
}

/* Accepts published records. Returns their number, or -PETAL_ECORRUPT. */
static int accept_published(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_mpsc_view view;
	unsigned count = 0;
	int outcome = 0;

	if (p->is_paused)
		return 0;
	while (count < PETAL_PRIMARY_STEP_RECORDS) {
		outcome =
			petal_mpsc_peek(&p->log->ring, p->accepted.pos, &view);
		if (outcome != 0)
			break;
		if (view.owner >= PETAL_LOG_OWNERS)
			return -PETAL_ECORRUPT;
		if (primary_needs_record(p, &view) && !has_its_crc(&view))
			return -PETAL_ECORRUPT;
		accept_one(p, &view);
		count++;
	}
	note_stall(p, outcome == PETAL_RING_PENDING, now_ns);
	return outcome < 0 ? outcome : (int)count;
}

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

/* Owners. */

int petal_primary_attach(struct petal_primary *p, uint32_t owner,
			 uint64_t session)
{
	struct petal_log_owner *line = &p->log->owners[owner];

	if (p->replication.owners[owner].attached)
		return -EBUSY;
	p->replication.owners[owner] = (struct petal_primary_owner){
		.attached = true,
		.session = session,
	};
	if (owner >= p->replication.owners_end)
		p->replication.owners_end = owner + 1;
	petal_store(&line->accepted_sequence, 0, PETAL_RELAXED);
	petal_store(&line->signal_pos, 0, PETAL_RELAXED);
	petal_store(&line->wait, 0, PETAL_RELAXED);
	petal_store(&line->wanted_keys, 0, PETAL_RELAXED);
	petal_wants_open(line);
	return 0;
}

void petal_primary_bury(struct petal_primary *p, uint32_t owner)
{
	if (!p->replication.owners[owner].attached)
		return;
	p->replication.dead_count += !p->replication.owners[owner].dead;
	p->replication.owners[owner].dead = true;
	p->replication.bury_ns = 0;
	p->replication.owners[owner].dead_tail = petal_mpsc_tail(&p->log->ring);
}

void petal_primary_quit(struct petal_primary *p, uint32_t owner)
{
	p->replication.owners[owner].quits = true;
	petal_primary_bury(p, owner);
}

static void list_dead(const struct petal_primary *p,
		      uint64_t dead[PETAL_MPSC_OWNERS_MAX / 64])
{
	memset(dead, 0, PETAL_MPSC_OWNERS_MAX / 8);
	for (unsigned i = 0; i < p->replication.owners_end; i++) {
		if (p->replication.owners[i].attached &&
		    p->replication.owners[i].dead)
			dead[i / 64] |= UINT64_C(1) << i % 64;
	}
}

/*
 * If a process died with exactly one message in hand, it may have died of that
 * message.
 */
static void blame(struct petal_primary *p, uint32_t owner)
{
	unsigned queue_count = p->log->geometry.queue_count, held = 0;

	for (unsigned q = 0; q < queue_count; q++)
		held += petal_queue_held(&p->log->queues[q], owner);
	for (unsigned q = 0; held == 1 && q < queue_count; q++)
		petal_queue_blame(&p->log->queues[q], owner);
}

/*
 * Frees an owner's number after its published records are accepted, and gives
 * its leased messages back.
 */
static void free_owner(struct petal_primary *p, uint32_t i)
{
	bool is_front =
		petal_load(&p->log->owners[i].is_shared, PETAL_RELAXED) != 0;
	bool quits = p->replication.owners[i].quits || is_front;

	if (!quits)
		blame(p, i);
	for (unsigned q = 0; q < p->log->geometry.queue_count; q++) {
		primary_untie_tenant(p, q, i, is_front);
		if (is_front)
			primary_orphan(p, q, i);
		if (quits)
			petal_queue_quit(&p->log->queues[q], i);
		petal_queue_reclaim(&p->log->queues[q], i);
	}
	p->queues.memos.wants_look = true;
	p->replication.owners[i].attached = false;
	p->replication.owners[i].dead = false;
	p->replication.dead_count--;
}

static void free_buried(struct petal_primary *p)
{
	for (uint32_t i = 1; i < p->replication.owners_end; i++) {
		if (p->replication.owners[i].attached &&
		    p->replication.owners[i].dead &&
		    p->accepted.pos >= p->replication.owners[i].dead_tail)
			free_owner(p, i);
	}
}

/*
 * Turns the claims of dead producers into padding. A living producer may have
 * an unpublished record before them. Then this is tried again later, without
 * spinning.
 */
static int bury_dead(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t dead[PETAL_MPSC_OWNERS_MAX / 64];
	int count;

	if (now_ns < primary_bury_ns(p))
		return 0;
	list_dead(p, dead);
	p->replication.bury_ns = now_ns + BURY_NS;
	count = petal_mpsc_repair(&p->log->ring, p->accepted.pos, dead);
	/*
	 * A producer was stopped in the middle of a claim, so try again later.
	 */
	if (count == -EAGAIN)
		return 0;
	if (count >= 0)
		p->counts.repaired += (unsigned)count;
	return count >= 0 ? 0 : count;
}

uint64_t primary_bury_ns(const struct petal_primary *p)
{
	return p->replication.dead_count > 0 ? p->replication.bury_ns
					     : PETAL_CLOCK_NEVER;
}

/* The step, and the ends of an epoch. */

/* A history's times must not be before the puts, and petald may have been stopped in this step. */
static int accept_and_date(struct petal_primary *p, uint64_t now_ns)
{
	int count = accept_published(p, now_ns);

	if (count > 0 && p->retention.history != NULL)
		p->queues.memos.now_ns = p->port.now_ns(p->port.self);
	return count;
}

/* A memo goes to the backups and to the journal together with its messages. */
static int accept_with_memos(struct petal_primary *p, uint64_t now_ns)
{
	int count = accept_and_date(p, now_ns), more;

	if (count < 0 || primary_memo_rests(p) || !primary_memo(p))
		return count;
	more = accept_and_date(p, now_ns);
	primary_memo_puts(p);
	return more < 0 || more > count ? more : count;
}

int primary_replicate(struct petal_primary *p, uint64_t now_ns,
		      enum primary_part part)
{
	int count;

	petal_times_step(p->queues.times, p->log->queues,
			 p->log->geometry.queue_count, now_ns);
	if (now_ns > p->queues.memos.now_ns)
		p->queues.memos.now_ns = now_ns;
	if (p->retention.dedup.begun_ns == 0)
		p->retention.dedup.begun_ns = now_ns;
	p->retention.dedup.table.now_ns =
		(int64_t)(p->queues.memos.now_ns - p->retention.dedup.begun_ns);
	primary_memo_begin(p);
	count = bury_dead(p, now_ns);
	if (count == 0)
		count = accept_with_memos(p, now_ns);
	if (count < 0)
		return count;
	now_ns = primary_now_ns(p, now_ns);
	primary_since_note(p, now_ns);
	petal_times_accepted(p->queues.times, p->accepted.lsn, now_ns);
	if (p->replication.dead_count > 0)
		free_buried(p);
	primary_send_all(p);
	/* The journal may need a system call, for which no producer should wait. */
	mark(p);
	if (part == PRIMARY_WHOLE ||
	    p->replication.least >= PETAL_LEVEL_DISK2 ||
	    p->replication.hurry_pos > p->replication.journaled_to.pos)
		journal(p);
	if (part == PRIMARY_WHOLE)
		primary_admit_learners(p);
	return count;
}

uint64_t petal_primary_stalled_ns(const struct petal_primary *p)
{
	return p->replication.stalled_ns;
}

int petal_primary_staller(struct petal_primary *p, uint32_t *ret_owner)
{
	return petal_mpsc_claimant(&p->log->ring, p->accepted.pos, ret_owner);
}

int petal_primary_expel(struct petal_primary *p, uint32_t *ret_owner)
{
	return petal_mpsc_fence(&p->log->ring, p->accepted.pos, ret_owner);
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

int primary_put_epoch_start(struct petal_primary *p)
{
	int err = primary_put(p, PETAL_RECORD_TYPE_EPOCH_START);

	if (err == 0)
		err = accept_published(p, 0);
	p->start_pos = p->accepted.pos;
	return err < 0 ? err : 0;
}
