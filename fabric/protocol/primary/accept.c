/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first stage of a step. It visits the published records in the order of their claims, lets the
 * queues check each one and apply it, and stamps it with its lsn. Replication then sends and
 * journals the accepted bytes, without a look at their content. These things can go wrong:
 *
 *    a record is refused              it becomes padding, and the producer is told
 *    a claim is not published         later records wait, until the caller begins an epoch
 *    a producer dies with a claim     the claim becomes padding (owners.c), and this stage goes on
 */
#include "fabric/protocol/primary/private.h"

#include <errno.h>
#include <string.h>

#include "fabric/log/early.h"
#include "fabric/log/states.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"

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

/*
 * Tells compaction of new work, because a log that has only copies gains nothing from more. Padding
 * before a copy is the primary's own, and is no work. primary_publish() notes its TXNs and memos.
 */
static void note_work(struct petal_primary *p,
		      const struct petal_mpsc_view *view)
{
	if ((view->owner != 0 || view->type == PETAL_RECORD_TYPE_EPOCH_START) &&
	    view->end > p->retention.carry.work_pos)
		p->retention.carry.work_pos = view->end;
	if (view->type == PETAL_RECORD_TYPE_PADDING)
		p->retention.carry.waste_pos = view->end;
}

void primary_note_lsn(struct petal_primary *p, int place, uint64_t sequence,
		      uint64_t lsn)
{
	struct petal_primary_last *last;
	uint64_t session;

	if (place < 0)
		return;
	last = &p->replication.last[place];
	session = p->replication.sessions.at[place].session;
	/* The place belonged to another session. */
	if (last->session != session)
		*last = (struct petal_primary_last){ .session = session };
	last->lsns[sequence % PETAL_SESSION_WINDOW] = lsn;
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
	note_work(p, view);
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

/* Whether a record may have notes, so that it must not become padding for its damage. */
static bool may_have_notes(const struct petal_primary *p,
			   const struct petal_mpsc_view *view)
{
	return view->owner == 0 && view->pos < p->retention.shelves->end_pos;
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
		if (may_have_notes(p, &view) && !has_its_crc(&view))
			return -PETAL_ECORRUPT;
		accept_one(p, &view);
		count++;
	}
	note_stall(p, outcome == PETAL_RING_PENDING, now_ns);
	return outcome < 0 ? outcome : (int)count;
}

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

int primary_accept(struct petal_primary *p, uint64_t now_ns,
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
	count = p->replication.dead_count > 0 ? primary_bury_dead(p, now_ns)
					      : 0;
	if (count == 0)
		count = accept_with_memos(p, now_ns);
	if (count < 0)
		return count;
	now_ns = primary_now_ns(p, now_ns);
	primary_since_note(p, now_ns);
	petal_times_accepted(p->queues.times, p->accepted.lsn, now_ns);
	if (p->replication.dead_count > 0)
		primary_free_buried(p);
	primary_replicate(p, part);
	return count;
}

int primary_put_epoch_start(struct petal_primary *p)
{
	int err = primary_put(p, PETAL_RECORD_TYPE_EPOCH_START);

	if (err == 0)
		err = accept_published(p, 0);
	p->start_pos = p->accepted.pos;
	return err < 0 ? err : 0;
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
