/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_PRIVATE_H

#include "fabric/protocol/history.h"
#include "fabric/protocol/lasting.h"
#include "fabric/protocol/primary.h"
#include "fabric/txn.h"
#include "shm/clock.h"

/**
 * DOC: primary_private - the functions that the files of a primary share
 *
 *    primary.c          accept, journal, levels, owners, and the step
 *    primary_ids.c      drop messages whose id is known
 *    primary_known.c    copy ids to the end of the log
 *    primary_dedup.c    execute each numbered call once
 *    primary_tenants.c  the owners of queues
 *    primary_states.c   the values of keys
 *    primary_members.c  the two backups
 *    primary_dispatch.c put messages into the lease tables of their queues
 *    primary_queues.c   leases, and the room that messages take
 *    primary_aside.c    messages that need no slot yet
 *    primary_carry.c    move waiting messages forward in the log
 *    primary_holds.c    which records the messages need
 *    primary_room.c     queues that may go on in a full ring
 *    primary_lapse.c    messages that expired before a taker came, or were purged
 *    primary_memo.c     write times and tries into the log
 *    primary_stamps.c   the random part of the messages' names
 *    primary_recover.c  read what older epochs have left
 *
 * Threads: the ring's replicator.
 */

static inline const uint8_t *
primary_payload(const struct petal_record_durable *record)
{
	return (const uint8_t *)record + PETAL_RECORD_DURABLE_BYTES;
}

static inline uint64_t primary_visible_pos(const struct petal_primary *p)
{
	return petal_load(&p->log->marks->level_pos[PETAL_LEVEL_MEM2],
			  PETAL_RELAXED);
}

/* Whether a member's acknowledgements count (I10). */
static inline bool primary_counts(const struct petal_primary_member *member)
{
	return member->voter && member->whole;
}

/*
 * Returns the position up to which a member's disk counts. The disk counts only
 * when it has everything that was accepted when the member joined. Before that
 * it may be a new disk, which would not have these records after a power cut.
 * And a recovery accepts only a disk that the registry names.
 */
static inline uint64_t
primary_disk_pos(const struct petal_primary_member *member)
{
	return member->disk_unnamed || member->disk_pos < member->joined_pos
		       ? 0
		       : member->disk_pos;
}

/*
 * Completes and publishes a record of the primary itself, whose payload is written. For a copy of
 * older records, set carry.end_pos to the claim's end first. Any other record counts as work.
 */
int primary_publish(struct petal_primary *p,
		    const struct petal_mpsc_claim *claim, uint32_t type,
		    uint32_t length);

/* Publishes a record without a payload. The next step accepts it. */
int primary_put(struct petal_primary *p, uint32_t type);
/*
 * Claims room for a record of the primary up to @fill bytes. Even with its padding, it leaves half
 * of the reserve, because a ring without room for the first record of an epoch stays closed.
 */
int primary_claim(struct petal_primary *p, uint32_t length, uint64_t fill,
		  struct petal_mpsc_claim *ret_claim);

/*
 * Sends each connected member the records that it lacks, as far as its memory
 * has room.
 */
void primary_send_all(struct petal_primary *p);

/*
 * Writes the orders line to members that wait for it, unless they still need
 * the old messages: see carry.h.
 */
void primary_order_members(struct petal_primary *p);

/* Asks the registry to count members that have caught up. */
void primary_admit_learners(struct petal_primary *p);

/*
 * Reads an accepted TXN.
 *
 * Returns 0; 1 if the TXN makes no sense, and then it is empty. Its checksum is
 * good, so all members have the same bytes, and every later primary will find
 * the same. Returns -PETAL_ECORRUPT if it was damaged in this memory, because
 * other members have it undamaged.
 */
int primary_read_txn(const struct petal_primary *p,
		     const struct petal_mpsc_view *view,
		     struct petal_txn *ret_txn);

/*
 * Settles all leases that a TXN acknowledges. Returns 0; or an error, and none
 * is settled.
 */
int primary_settle(struct petal_primary *p, const struct petal_txn *txn,
		   uint32_t owner, uint64_t end_pos);

/* Finds out which queues get the messages of each queue. */
void primary_open_audiences(struct petal_primary *p);

/*
 * Puts visible messages into the tables that have room. Returns 0; 1 if there
 * is more to do at once; -PETAL_ECORRUPT.
 */
int primary_dispatch(struct petal_primary *p, uint64_t now_ns);

/*
 * Counts a message that waits for a slot of the n-th queue, or that has got
 * one.
 */
void primary_count_waiting(struct petal_primary *p, unsigned n,
			   const struct petal_queue_item *item, bool is_more);

/* Returns a bit for each queue that gets the n-th message of a TXN. */
uint32_t primary_audience(const struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn, uint32_t n);

/*
 * A message that an older epoch has carried. Its queue gets it in the place of
 * its name.
 */
struct petal_primary_copy {
	uint32_t queue;
	struct petal_queue_item item;
	struct petal_txn_terms terms;
	uint64_t expires_ns;
	uint64_t record_lsn; /* of the TXN that has the copy */
	uint64_t clock_ns;   /* of the TXN's memo, if is_dated */
	uint64_t ready_ns;   /* on the same clock, if a LOAD says so; or 0 */
	bool is_dated;
	/*
	 * The smallest position of this copy and of all later ones of the
	 * queue.
	 */
	uint64_t oldest_pos;
};

/*
 * Returns the position before which the n-th queue (from 0 on) was given all
 * its messages.
 */
static inline uint64_t primary_given_pos(const struct petal_primary *p,
					 unsigned n)
{
	uint64_t pos = (p->late >> n & 1) != 0 ? p->places[n].pos
					       : p->dispatched_pos;

	if (p->copies_from[n] < p->copies_to[n] &&
	    p->copies[p->copies_from[n]].oldest_pos < pos)
		pos = p->copies[p->copies_from[n]].oldest_pos;
	return pos;
}

/* Returns the position before which all queues were given their messages. */
static inline uint64_t primary_all_given_pos(const struct petal_primary *p)
{
	uint64_t pos = p->dispatched_pos;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (primary_given_pos(p, i) < pos)
			pos = primary_given_pos(p, i);
	}
	return pos;
}

/*
 * Whether a message of the ring's oldest record waits for a slot of queue @i (from 0 on). It may be
 * aside, or yet to be given. Messages that are not due do not wait for a slot.
 */
bool primary_oldest_lacks_slot(const struct petal_primary *p, unsigned i);

/* Keeps the leases of keyed messages for the clients of a front that has ended. */
void primary_orphan(struct petal_primary *p, unsigned i, uint32_t owner);

uint64_t primary_expire_ns(const struct petal_primary *p);
void primary_expire(struct petal_primary *p, uint64_t now_ns);
/* Trims the log. Returns 0, or -PETAL_ECORRUPT. */
int primary_trim(struct petal_primary *p);
/*
 * Tells takers which of them may go on in a full ring: fabric/protocol/room.h.
 */
void primary_tell_turns(struct petal_primary *p, uint64_t now_ns);
void primary_note_sessions(struct petal_primary *p);
void primary_release(struct petal_primary *p);

/* Notes that takers of the acknowledged queues put messages into the others. */
void primary_note_feeds(struct petal_primary *p, const struct petal_txn *txn);

/*
 * Tells producers which queues have little or much in the ring. Returns whether
 * a queue may put again.
 */
bool primary_tell_room(struct petal_primary *p);
/* Tells programs the backlog, and the position up to which that has been counted. */
void primary_tell_backlog(struct petal_primary *p, uint64_t bytes);

/*
 * The content of a TXN of the primary itself: messages to acknowledge, and
 * copies of them.
 */
struct primary_batch {
	uint64_t from_pos; /* of the oldest record */
	struct petal_message old[PETAL_TXN_ACKS_MAX];
	struct petal_output copies[PETAL_TXN_ACKS_MAX];
	unsigned count, copy_count;
	uint32_t keyed; /* a bit for each queue of which a message has a key */
};

/*
 * Adds a message to the batch.
 * @i: the queue, from 0 on
 * @pos: the record that the message needs
 */
static inline void primary_batch_add(struct primary_batch *batch, unsigned i,
				     uint64_t pos,
				     const struct petal_queue_found *found)
{
	const struct petal_queue_item *item = &found->item;

	if (batch->count == 0 || pos < batch->from_pos)
		batch->from_pos = pos;
	if (batch->count == 0)
		batch->keyed = 0;
	batch->keyed |= (uint32_t)(found->key != 0) << i;
	batch->old[batch->count++] = (struct petal_message){
		.queue = i + 1,
		.lsn = item->lsn,
		.index = item->index,
		.ordinal = found->lease.ordinal,
		.lease = found->lease.word,
	};
}

/* Publishes the batch as a TXN. Returns 0, or an error. */
int primary_put_batch(struct petal_primary *p,
		      const struct primary_batch *batch, uint64_t *ret_end_pos);

/* Notes the time at which the newest records were accepted. */
void primary_since_note(struct petal_primary *p, uint64_t now_ns);
/*
 * Returns when a record was accepted, or a little later. For a record of an
 * older epoch, this may be before the monotonic clock began.
 */
int64_t primary_since(const struct petal_primary *p,
		      const struct petal_mpsc_view *view, uint64_t now_ns);

/*
 * Returns the time at which a delay or an expiry ends; 0: there is none. A time
 * before the monotonic clock began becomes 1.
 */
static inline uint64_t primary_moment(int64_t since_ns, uint64_t after_ns)
{
	uint64_t before_ns = -(uint64_t)since_ns;

	if (after_ns == 0)
		return 0;
	if (since_ns >= 0)
		return petal_clock_after_ns((uint64_t)since_ns, after_ns);
	return after_ns > before_ns ? after_ns - before_ns : 1;
}

/* Returns the key and the times of the n-th put of a TXN that was accepted at @since_ns. */
static inline struct petal_queue_terms
primary_terms(const struct petal_txn *txn, uint32_t n, int64_t since_ns)
{
	struct petal_queue_terms terms = {
		.lapse_ns = primary_moment(since_ns, txn->puts[n].expires_ns),
	};

	if (txn->puts[n].has_terms) {
		terms.due_ns =
			primary_moment(since_ns, txn->puts[n].terms.after_ns);
		terms.key = txn->puts[n].terms.key;
	}
	return terms;
}

/* Memos: fabric/protocol/memo.h. Queues are numbered from 0 on. */

/* Returns 0, or -ENOMEM. */
int primary_open_memos(struct petal_primary *p);
void primary_close_memos(struct petal_primary *p);
/* Sets the ring's clock, if this is the first step. */
void primary_memo_begin(struct petal_primary *p);
/* Returns the head of an empty memo, with the times of this step. */
struct petal_memo_head primary_memo_head(const struct petal_primary *p);
/* The stamp of a holder whose last sign of life was @age_ns ago; 0 if that is no silence yet. */
uint32_t primary_silence_stamp(const struct petal_primary *p, uint64_t age_ns);
/* Returns @stamp, or 0 if its front would have closed the silent connection by now. */
uint32_t primary_silence_suspected(const struct petal_primary *p,
				   uint32_t stamp);
/* How much of @grace_ns a new epoch leaves to a holder with @stamp, which may be 0. */
uint64_t primary_silence_left_ns(const struct petal_primary *p, uint32_t stamp,
				 uint64_t grace_ns, uint64_t least_ns);
/* Notes the time of the records that this step has accepted. */
void primary_memo_puts(struct petal_primary *p);

/*
 * Whether this step has nothing to do for memos, except to note the time of
 * new records. This is true of nearly all steps of a busy ring.
 */
static inline bool primary_memo_rests(struct petal_primary *p)
{
	struct petal_primary_memos *memos = &p->memos;

	if (memos->now_ns >= memos->look_ns || memos->now_ns >= memos->due_ns ||
	    memos->has_timed || memos->wants_all)
		return false;
	if (memos->work_pos == memos->seen_pos)
		return true;
	if (memos->due_ns == PETAL_CLOCK_NEVER)
		return false;
	memos->seen_pos = memos->work_pos;
	memos->accepted_ns = memos->now_ns;
	return true;
}

/* Turns an opening's note into a memo (fabric/protocol/lasting.h). Returns 0, or -EINVAL. */
int primary_accept_note(struct petal_primary *p,
			const struct petal_mpsc_view *view);
/* Reads the secret of an older epoch's memo. */
void primary_recall_secret(struct petal_primary *p,
			   const struct petal_memo *memo);
/* Tells the openings that secret, or a new one. */
void primary_open_secret(struct petal_primary *p);
/* Publishes the memos that are due. Returns whether there are any. */
bool primary_memo(struct petal_primary *p);
uint64_t primary_memo_ns(const struct petal_primary *p);
/* Makes the memo for a batch's copies. Returns its bytes; 0: there is none. */
uint32_t primary_memo_copies(const struct petal_primary *p,
			     const struct primary_batch *batch,
			     struct petal_memo *ret_memo);
/*
 * Notes that a message of an older epoch, or one that was aside, has got a slot.
 * @ready_ns: on the ring's clock, or 0; unlike @due_ns, it may be before this host's start
 * @noted: its tries, if a memo has them; or NULL
 */
void primary_memo_slot(struct petal_primary *p, unsigned n, uint64_t ordinal,
		       const struct petal_queue_item *item, uint64_t due_ns,
		       uint64_t ready_ns,
		       const struct petal_queue_history *noted);
/* Notes that a message has lost its slot. */
void primary_memo_lifted(struct petal_primary *p, unsigned n, uint64_t ordinal,
			 struct petal_aside_message *message);
/*
 * Returns by when a record was accepted. A record of this epoch may look
 * younger by 1/64 of its age.
 */
int64_t primary_accepted_ns(const struct petal_primary *p, uint64_t lsn);
/* Returns when the delay and the expiry of a copy began. */
int64_t primary_copied_ns(const struct petal_primary *p,
			  const struct petal_primary_copy *copy);
/*
 * Returns the tries of a message in older epochs, and sets @due_ns to the time
 * of its next try. NULL: it was not tried.
 */
const struct petal_queue_history *
primary_recall_tries(const struct petal_primary *p, unsigned n,
		     const struct petal_queue_item *item, uint64_t *due_ns);

/* Draws the tag of this epoch, and tells takers all stamps: fabric/protocol/stamps.h. */
void primary_open_stamps(struct petal_primary *p);

/* Notes when a dispatched message expires; 0: never. */
static inline void primary_lapse_at(struct petal_primary *p, uint64_t lapse_ns)
{
	if (lapse_ns != 0 && lapse_ns < p->lapse.look_ns)
		p->lapse.look_ns = lapse_ns;
}

/*
 * Acknowledges expired messages. Returns whether there is more to do at once.
 */
bool primary_lapse(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_lapse_ns(const struct petal_primary *p);

static inline uint64_t primary_part_of(const struct petal_primary *p,
				       uint64_t pos)
{
	return pos >> __builtin_ctzll(p->log->geometry.data_bytes /
				      PETAL_PRIMARY_PARTS);
}

/* Returns the bytes that a message needs when it is put again. */
uint32_t primary_cost(const struct petal_queue_item *item);

/* Begins and ends a compaction, and tells consumers how much room they have (primary_compact.c). */
void primary_plan_compaction(struct petal_primary *p, uint64_t now_ns);
/* Whether memory may come free as soon as the members and their disks have caught up. */
bool primary_waits_for_members(const struct petal_primary *p);

/*
 * Each queue has two lists of holds: for messages with a slot, and for messages
 * aside. In a ring with histories, a list for each queue's history follows.
 */
static inline unsigned primary_holds_count(const struct petal_primary *p)
{
	return (p->history != NULL ? 3 : 2) * p->log->geometry.queue_count;
}

static inline bool primary_holds_are_history(const struct petal_primary *p,
					     unsigned at)
{
	return at >= 2 * p->log->geometry.queue_count;
}

static inline unsigned primary_holds_queue(const struct petal_primary *p,
					   unsigned at)
{
	return primary_holds_are_history(p, at)
		       ? at - 2 * p->log->geometry.queue_count
		       : at / 2;
}

const struct petal_holds *primary_history_holds(const struct petal_primary *p,
						unsigned i);

static inline uint64_t primary_history_bytes(const struct petal_primary *p,
					     unsigned i)
{
	return p->history != NULL ? primary_history_holds(p, i)->bytes : 0;
}

static inline const struct petal_holds *
primary_holds_at(const struct petal_primary *p, unsigned at)
{
	if (primary_holds_are_history(p, at))
		return primary_history_holds(p, primary_holds_queue(p, at));
	return at % 2 == 0 ? &p->holds[at / 2] : &p->aside[at / 2].holds;
}

/*
 * Begins or moves the hold of a message on its record: fabric/protocol/holds.h.
 */
void primary_hold(struct petal_primary *p, struct petal_holds *holds,
		  uint64_t slot, uint64_t pos, uint32_t bytes);
void primary_move_hold(struct petal_primary *p, struct petal_holds *holds,
		       uint64_t slot, uint64_t pos);
/*
 * Ends the hold of a slot. If a message aside waits for this one, it may go on.
 * @n: the queue, from 0 on
 */
void primary_unhold(struct petal_primary *p, unsigned n, uint64_t slot);
/* Lets a key's first message aside go on, unless a slot or a gate of that key comes first. */
void primary_let(struct petal_primary *p, unsigned i, uint32_t place);
/* Whether an older message of the key may be in a later row. @terms may be NULL. */
bool primary_is_gated(const struct petal_primary *p, unsigned i,
		      const struct petal_queue_item *item,
		      const struct petal_queue_terms *terms);
/* Lets such a message aside wait. @is_new: it has not waited for its key, so it keeps its turn. */
void primary_gate(struct petal_primary *p, unsigned i, uint32_t place,
		  bool is_new);
/* Whether a message has to wait for the lookup of an older one's key. */
bool primary_awaits_lookup(const struct petal_primary *p, unsigned i,
			   const struct petal_queue_item *item);

void primary_forget_part(struct petal_primary *p,
			 const struct petal_holds *holds, uint64_t slot);

/*
 * Whether a message can leave its slot to others: see fabric/protocol/aside.h.
 */
bool primary_needs_no_slot(const struct petal_primary *p, unsigned n,
			   const struct petal_queue_terms *terms,
			   uint64_t now_ns);
/*
 * Puts a message aside. Returns 0, -EAGAIN or -ENOMEM.
 * @history: its tries in older epochs, or NULL
 */
int primary_put_aside(struct petal_primary *p, unsigned n,
		      const struct petal_queue_item *item,
		      const struct petal_queue_terms *terms,
		      const struct petal_queue_history *history);
/*
 * Puts all messages of a table aside that were given back for later. Returns
 * false if there is none.
 */
bool primary_lift(struct petal_primary *p, unsigned n, uint64_t now_ns);
/* Puts the messages aside that have a slot behind one that is delayed beyond @until_ns. */
void primary_lift_followers(struct petal_primary *p, unsigned i,
			    uint64_t until_ns);
/* Puts the retries aside that are delayed, or have had their try in the takers' round. */
void primary_lift_retries(struct petal_primary *p, unsigned i, uint64_t now_ns);
/*
 * Removes the first ready message, which has a slot. Returns the message that
 * follows it, + 1, or 0.
 */
uint32_t primary_take_aside(struct petal_primary *p, unsigned n,
			    uint64_t *ret_pos);
/* Returns when the next message aside becomes ready. */
uint64_t primary_aside_ns(const struct petal_primary *p);
/* Lets expired messages pass the blocked ones of their keys, on their way to a slot. */
void primary_sweep_aside(struct petal_primary *p, uint64_t now_ns);
/* Hands a message that has just lost its slot over to its @place aside. */
void primary_leave_slot(struct petal_primary *p, unsigned i,
			const struct petal_queue_found *found,
			const struct petal_queue_history *history,
			uint32_t place);
/*
 * Puts some of the messages aside that a late queue has yet to be given.
 * Returns 1 if there are more, 0, or -PETAL_ECORRUPT.
 */
int primary_put_late_aside(struct petal_primary *p, unsigned n,
			   uint64_t now_ns);

/*
 * Returns the oldest record that a message of any queue needs; UINT64_MAX:
 * none. Messages that their queue has yet to be given do not count.
 */
uint64_t primary_held_pos(const struct petal_primary *p);

/* Returns the bytes that all waiting messages need when they are put again. */
uint64_t primary_waiting_bytes(const struct petal_primary *p);

/* Counts a finished message of the n-th queue, from 0 on. */
void primary_count_done(struct petal_primary *p, unsigned n);
/* Begins these counts again. */
void primary_forget_speeds(struct petal_primary *p);

/*
 * Carries messages forward: see fabric/protocol/carry.h. Returns 1 if there is
 * more to do at once, 0, or -PETAL_ECORRUPT.
 */
int primary_carry(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_carry_ns(const struct petal_primary *p);
/* Forgets finished readers. Returns the oldest record of the others, or UINT64_MAX. */
uint64_t primary_trim_readers(struct petal_primary *p);
/* Returns a lease that reads a carried message in the ring's oldest record, or NULL. */
const struct petal_carry_reader *
primary_oldest_reader(const struct petal_primary *p);

/*
 * Notes each accepted record. If the log has only copies, carrying them again
 * wins nothing.
 */
void primary_carry_note(struct petal_primary *p,
			const struct petal_mpsc_view *view);

/*
 * Checks a TXN that carries messages. Returns 0; -ESTALE if one of them is done
 * already.
 */
int primary_check_carried(const struct petal_primary *p,
			  const struct petal_txn *txn);

/*
 * Points the slot of a carried message to its copy, because the TXN is visible.
 */
void primary_move(struct petal_primary *p, const struct petal_mpsc_view *view,
		  const struct petal_txn *txn, unsigned n);

/*
 * Whether a connected member still lacks the last copies. Until it has them,
 * nothing is trimmed.
 */
bool primary_carry_is_under_way(const struct petal_primary *p);

/* Tells the backups how far the log is trimmed. */
void primary_order(struct petal_primary *p, uint64_t now_ns);

/* A message that the kept log acknowledges. */
struct petal_primary_done {
	uint64_t lsn;
	uint32_t index;
	uint32_t queue;  /* the queue that is done with it; others may not be */
	uint64_t by_lsn; /* the record that acknowledges it */
};

/*
 * Notes the lsn of a session's record.
 * @place: of the session in the table, or -ENOENT
 */
void primary_note_lsn(struct petal_primary *p, int place, uint64_t sequence,
		      uint64_t lsn);

/*
 * Reads acknowledgements, ids and lsns between two positions. Returns 0, or an
 * error.
 */
int primary_recall(struct petal_primary *p, uint64_t from_pos, uint64_t to_pos);

/* Whether an accepted TXN is the primary's, and acknowledges nothing. Then it has only states. */
static inline bool primary_has_only_states(const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;
	const struct petal_txn_head *head = (const void *)(record + 1);

	return record->session == 0 &&
	       view->length >= PETAL_RECORD_ENVELOPE_BYTES + sizeof(*head) &&
	       head->ack_count == 0;
}

/* The message of a record that is no TXN. */
static inline struct petal_queue_item
primary_data_item(const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;

	return (struct petal_queue_item){
		.lsn = record->lsn,
		.pos = view->pos,
		.offset = PETAL_RECORD_DURABLE_BYTES,
		.length = view->length - PETAL_RECORD_ENVELOPE_BYTES,
	};
}

/* The n-th message of a program's TXN. */
static inline struct petal_queue_item
primary_put_item(const struct petal_mpsc_view *view,
		 const struct petal_txn *txn, uint32_t n)
{
	const struct petal_record_durable *record = (void *)view->record;

	return (struct petal_queue_item){
		.lsn = record->lsn,
		.pos = view->pos,
		.index = n,
		.offset = PETAL_RECORD_DURABLE_BYTES + txn->puts[n].offset,
		.length = txn->puts[n].length,
		.is_traced = txn->puts[n].is_traced,
	};
}

/* Whether the n-th message of a TXN is a copy that the primary made. */
static inline bool primary_is_carried(const struct petal_mpsc_view *view,
				      const struct petal_txn *txn, uint32_t n)
{
	const struct petal_record_durable *record = (void *)view->record;

	return record->session == 0 && n < txn->ack_count;
}

/*
 * Whether a later record acknowledges the message of an older epoch: see
 * fabric/protocol/carry.h.
 */
bool primary_is_done(const struct petal_primary *p, uint32_t queue,
		     const struct petal_queue_item *item);
void primary_forget_done(struct petal_primary *p);

/* Makes a table for each queue that knows ids. Returns 0, or -ENOMEM. */
int primary_open_ids(struct petal_primary *p);
void primary_close_ids(struct petal_primary *p);

/*
 * Checks the ids of a TXN before it is accepted. Returns 0; -EINVAL if a queue
 * without ids gets a message with one, or if a producer has marked a message as
 * dropped.
 */
int primary_check_ids(const struct petal_primary *p,
		      const struct petal_txn *txn);

/*
 * Marks each message of an accepted TXN as dropped if its queue knows the id.
 */
void primary_drop_known(struct petal_primary *p, const struct petal_txn *txn,
			const struct petal_mpsc_view *view);

/* Notes the ids of a TXN that an earlier epoch accepted. */
void primary_recall_ids(struct petal_primary *p, const struct petal_txn *txn,
			uint64_t pos);

/* Returns from where on the log is kept for ids, or UINT64_MAX. */
uint64_t primary_trim_ids(struct petal_primary *p);

/* Returns how much of the log may be kept for ids, before they are copied or forgotten. */
uint64_t primary_ids_span(const struct petal_primary *p);

/* Copies ids that keep too much of the log. Returns whether there is more to do at once. */
bool primary_carry_ids(struct petal_primary *p, uint64_t now_ns);
/* Lets the next steps copy the ids of a part of the log. Returns false if that wins nothing. */
bool primary_clear_ids(struct petal_primary *p, uint64_t from_pos,
		       uint64_t to_pos);
/* Completes a record of the primary itself if it has copies of ids. */
void primary_accept_ids(struct petal_primary *p,
			const struct petal_mpsc_view *view);
/* Whether a record has copies of ids. */
bool primary_has_ids(const struct petal_primary *p,
		     const struct petal_mpsc_view *view);
/* Reads the ids again, with their copies and times. Returns 0, or an error. */
int primary_recall_known(struct petal_primary *p, uint64_t from_pos,
			 uint64_t to_pos);

/* The dedup table: fabric/protocol/dedup.h. */

/* The trailer of a TXN. */
struct primary_calls {
	uint32_t count;  /* 0: there is none */
	bool is_single;  /* it has one call */
	bool is_ordered; /* they only put, so none may follow a later one */
	struct petal_dedup_calls at[PETAL_DEDUP_CALLS_MAX];
};

void primary_open_dedup(struct petal_primary *p);
/* Returns 0, or -EINVAL. */
int primary_read_calls(const struct petal_mpsc_view *view,
		       const struct petal_txn *txn,
		       struct primary_calls *ret_calls);
/* Returns 0, or -EALREADY if the TXN must be refused for a repeated call. */
int primary_check_calls(const struct petal_primary *p,
			const struct petal_txn *txn,
			const struct primary_calls *calls);
/* Enters the new calls. With @txn, drops the puts of the others, and returns whether it did. */
bool primary_enter_calls(struct petal_primary *p,
			 const struct petal_mpsc_view *view, uint64_t lsn,
			 const struct primary_calls *calls,
			 struct petal_txn *txn);
void primary_recall_calls(struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn);
/* Reads a snapshot, if a record MEMO has one behind the first @offset bytes of its payload. */
void primary_recall_dedup(struct petal_primary *p,
			  const struct petal_mpsc_view *view, uint32_t offset);
/* Returns from where on the log is kept for the dedup table, or UINT64_MAX. */
uint64_t primary_trim_dedup(struct petal_primary *p);
/* Writes a snapshot if one is due. Returns whether there is more to do at once. */
bool primary_carry_dedup(struct petal_primary *p);

/* Shelves: fabric/protocol/shelves.h. Queues are numbered from 0 on. */

/* Returns 0, or -ENOMEM. */
int primary_open_shelves(struct petal_primary *p);
void primary_close_shelves(struct petal_primary *p);
/* Enters the notes of an older epoch's record. Returns 0, or an error. */
int primary_recall_notes(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_notes *notes);
/* The log from @from_pos on has no more notes. Returns 0, or -ENOMEM. */
int primary_recalled_notes(struct petal_primary *p, uint64_t from_pos);
/* Whether a queue has leases of an older epoch, and later rows with keys. */
bool primary_wants_leased_keys(const struct petal_primary *p, unsigned i);
/* Notes that no older message of a key is in a later row. Returns false without memory. */
bool primary_recall_leased_key(struct petal_primary *p, unsigned i,
			       const struct petal_queue_item *item,
			       uint64_t key);
void primary_join_shelves(struct petal_primary *p, unsigned member);
/* Returns 1 if there is more to do at once, 0, or -PETAL_ECORRUPT. */
int primary_shelves(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_shelves_ns(const struct petal_primary *p);
/* Returns from where on the log is kept for notes, or UINT64_MAX. */
uint64_t primary_shelves_pos(const struct petal_primary *p);
/* The free bytes that a repeat of the notes needs, besides those of older records. */
uint64_t primary_shelves_need(const struct petal_primary *p);
/* Whether queues have credits. */
bool primary_has_shelves(const struct petal_primary *p);
bool primary_may_shelve(const struct petal_primary *p);
/* Whether a pack will soon free the oldest record, so that nothing needs to be carried. */
bool primary_spills_oldest(struct petal_primary *p, uint64_t now_ns);
/* Whether a record may have notes, so that it must not become padding for its damage. */
bool primary_needs_record(const struct petal_primary *p,
			  const struct petal_mpsc_view *view);
/* Both renew the credits of all queues. */
void primary_begin_dispatch(struct petal_primary *p);
void primary_grant(struct petal_primary *p);
/*
 * Reserves the room to finish a message (room.h). Returns false if it has to wait for its slot.
 * @is_leased: an older epoch has handed it out, so it cannot wait
 */
bool primary_reserve(struct petal_primary *p, unsigned i, uint32_t cost,
		     bool is_leased);
/* Returns the bytes that the primary's own records have to leave free at the moment. */
uint64_t primary_reserved(const struct petal_primary *p);
/* Whether further messages that no taker can get should go aside. */
bool primary_has_enough_slots(const struct petal_primary *p, unsigned i);
/*
 * Lets a message wait behind a shelf, if it has to. Returns 1 if it is parked; 0 if the queue gets
 * it; or an error, and then it stays in the log.
 * @may_wait: the queue may become late for it
 */
int primary_park(struct petal_primary *p, unsigned i,
		 const struct petal_queue_item *item,
		 const struct petal_queue_terms *terms,
		 const struct petal_queue_history *history, bool may_wait);
/* The same for a message that has passed the ready shelf. */
int primary_park_keyed(struct petal_primary *p, unsigned i,
		       const struct petal_queue_item *item,
		       const struct petal_queue_terms *terms,
		       const struct petal_queue_history *history);
/* Gives a queue a message from a shelf. Returns false if there is no memory. */
bool primary_give(struct petal_primary *p, unsigned i,
		  const struct petal_aside_message *message, uint64_t now_ns);
/* Gives a queue the messages of a visible LOAD. */
void primary_give_loaded(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_txn *txn, uint64_t now_ns);
/* Returns the number of messages aside and on disk. */
uint32_t primary_count_aside(const struct petal_primary *p, unsigned i);
/* Drops the packs up to a record. Returns whether none is left, and that cannot be lost. */
bool primary_purge_shelves(struct petal_primary *p, unsigned i, uint64_t lsn);
/* Whether the takers of a queue put results that reach another queue with a backlog. */
bool primary_feeds_backlog(const struct petal_primary *p, unsigned i);
/* Makes sure that a place aside is free. Returns 0, or -ENOMEM. */
int primary_make_place(struct petal_aside *aside);
/*
 * Whether the record is undamaged in memory. Otherwise a copy would get a valid checksum for
 * damaged bytes. @whole_pos: the last record that was checked
 */
bool primary_is_whole(struct petal_primary *p,
		      const struct petal_queue_item *item, uint64_t pos,
		      uint64_t *whole_pos);
/* Reads the memo behind the copies of a TXN. False: a node before 0.3.0 has made them. */
bool primary_read_copies_memo(const struct petal_mpsc_view *view,
			      const struct petal_txn *txn,
			      struct petal_memo *ret_memo);

/* States: fabric/protocol/states.h. */

/* Returns 0, or -ENOMEM. */
int primary_open_states(struct petal_primary *p);
void primary_close_states(struct petal_primary *p);
/* Enters the states of an older epoch's record. Returns 0, or -PETAL_ECORRUPT. */
int primary_recall_states(struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn);
/* Checks a program's TXN. Returns 0, -EINVAL, -EDQUOT, -ENOBUFS, or -EAGAIN if room may come. */
int primary_check_states(struct petal_primary *p, const struct petal_txn *txn);
void primary_accept_states(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn);
/* Applies the primary's copies or deletions, and drops those that have come too late. */
void primary_accept_own_states(struct petal_primary *p,
			       const struct petal_mpsc_view *view,
			       const struct petal_txn *txn);
/* A step notes the visible values, signals the owners that wait for them, and tells all readers. */
void primary_dispatch_states(struct petal_primary *p,
			     const struct petal_txn *txn);
bool primary_has_states_for(const struct petal_primary *p, uint32_t owner);
void primary_tell_states(struct petal_primary *p);
/* Both return from where on the log is needed for states, or UINT64_MAX. The first one lags. */
uint64_t primary_trim_states(struct petal_primary *p);
uint64_t primary_states_pos(const struct petal_primary *p);
/* Copies old values, and deletes expired ones. Returns whether there is more to do at once. */
bool primary_states(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_states_ns(const struct petal_primary *p);
/* Returns the charges of all values, and the size of a ring that has room to spare for them. */
uint64_t primary_states_bytes(const struct petal_primary *p);
uint64_t primary_states_need(const struct petal_primary *p);
/* Whether a value has an expiry. */
bool primary_states_expire(const struct petal_primary *p);

/* Histories: fabric/protocol/history.h. All but the first two need p->history. */

/* Reads the entries of an older epoch's record. @txn may be NULL. Returns 0, or an error. */
int primary_recall_history(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn);
void primary_close_history(struct petal_primary *p);
/* Fills the tails before the epoch's first dispatch. Returns 0, or an error. */
int primary_begin_history(struct petal_primary *p, uint64_t now_ns);
/* Returns whether there is more to do at once. */
bool primary_history(struct petal_primary *p);
/* Returns from where on the log is kept for the entries, or UINT64_MAX. */
uint64_t primary_history_pos(const struct petal_primary *p);
/* Keeps a new message. Returns @audience without the groups that get it from the history. */
uint32_t primary_pass_history(struct petal_primary *p, uint32_t audience,
			      const struct petal_queue_item *item,
			      const struct petal_queue_terms *terms);
/* Lets a group skip the history up to a record. Returns whether that cannot be lost. */
bool primary_purge_history(struct petal_primary *p, unsigned i, uint64_t lsn);
/* These three find a message of a tail, complete its copy, and point the tail to that copy. */
struct petal_queue_found primary_history_look(const struct petal_primary *p,
					      unsigned i, uint32_t slot);
void primary_history_mark(const struct petal_primary *p, uint32_t slot,
			  uint64_t now_ns, struct petal_message *old,
			  struct petal_output *copy);
void primary_history_move(struct petal_primary *p,
			  const struct petal_txn_ack *ack, uint64_t pos,
			  uint32_t offset);

/* Tenants: primary_tenants.c. */

/* As primary_recall_dedup(). */
void primary_recall_tenants(struct petal_primary *p,
			    const struct petal_mpsc_view *view,
			    uint32_t offset);
void primary_open_tenants(struct petal_primary *p);
/* Call this before an opening that has ended loses queue @i (from 0 on). */
/* Lets each tenancy last until respite_ns at least, unless its tenant has ended it. */
void primary_spare_tenants(struct petal_primary *p);
/* An opening has ended. @may_live: its program, or the clients of a front, may come back. */
void primary_untie_tenant(struct petal_primary *p, unsigned i, uint32_t owner,
			  bool may_live);
/* Grants and ends tenancies. Returns whether there is more to do at once. */
bool primary_tenants(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_tenants_ns(const struct petal_primary *p);

/* Returns from where on the log is kept for tenants, or UINT64_MAX. */
static inline uint64_t primary_tenants_pos(const struct petal_primary *p)
{
	return (p->tenants.granted | p->tenants.changing) == 0 ? UINT64_MAX
							       : p->tenants.pos;
}

#endif
