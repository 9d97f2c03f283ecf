/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_PRIVATE_H

#include "fabric/log/redrive.h"
#include "fabric/protocol/primary/private.h"

/**
 * DOC: private - the functions that hand out messages
 *
 *    dispatch.c  put messages into the lease tables of their queues
 *    queues.c    leases, and turns in a full ring
 *    primary_deferred.c     messages that need no slot yet
 *    backlog/key_range.c   how long the messages of one key have waited
 *    primary_pins.c     which records the messages need
 *    expiry.c     messages that expired before a taker came, or were purged
 *    lifecycle.c limits of backlogs, and removed queues
 *    delivery_state.c      write times and tries into the log
 *    shard.c     the lanes that a split has given away
 *    exclusive_consumer.c   the owners of queues
 */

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

static inline bool primary_allows_early(const struct petal_primary *p)
{
	return p->retention.states != NULL &&
	       p->replication.least >= PETAL_LEVEL_DISK2;
}

/* Whether a program's TXN is early (fabric/log/early.h). Call it when that is accepted. */
bool primary_accept_early(struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn);
/* Hands out the early records that two members have. Returns 0, or -PETAL_ECORRUPT. */
int primary_dispatch_early(struct petal_primary *p, uint64_t now_ns);

/*
 * Counts a message that waits for a slot of the n-th queue, or that has got
 * one.
 */
void primary_count_waiting(struct petal_primary *p, unsigned n,
			   const struct petal_queue_item *item, bool is_more);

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
	uint64_t pos = (p->queues.late >> n & 1) != 0 ? p->queues.places[n].pos
						      : p->dispatched_pos;

	if (p->queues.copies_from[n] < p->queues.copies_to[n] &&
	    p->queues.copies[p->queues.copies_from[n]].oldest_pos < pos)
		pos = p->queues.copies[p->queues.copies_from[n]].oldest_pos;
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

/*
 * Tells takers which of them may go on in a full ring: fabric/log/backpressure.h.
 */
void primary_tell_turns(struct petal_primary *p, uint64_t now_ns);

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
		.lapse_ns = txn->puts[n].expires_ns == PETAL_COMEBACK_NS
				    ? 0
				    : primary_moment(since_ns,
						     txn->puts[n].expires_ns),
	};

	if (txn->puts[n].has_terms) {
		terms.due_ns =
			primary_moment(since_ns, txn->puts[n].terms.after_ns);
		terms.key = txn->puts[n].terms.key;
	}
	return terms;
}

/* Memos: fabric/log/delivery_state.h. Queues are numbered from 0 on. */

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
/* When that function begins to return 0 for @stamp, which is not 0. */
uint64_t primary_silence_suspected_ns(const struct petal_primary *p,
				      uint32_t stamp);
/* When a holder becomes silent whose signs of life move @end_ns to @ahead_ns from then on. */
uint64_t primary_silence_ns(uint64_t end_ns, uint64_t ahead_ns);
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
	struct petal_primary_memos *memos = &p->queues.memos;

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

/* Turns an opening's note into a memo (fabric/log/lease_transfer.h). Returns 0, or -EINVAL. */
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

/* Notes when a dispatched message expires; 0: never. */
static inline void primary_lapse_at(struct petal_primary *p, uint64_t lapse_ns)
{
	if (lapse_ns != 0 && lapse_ns < p->queues.lapse.look_ns)
		p->queues.lapse.look_ns = lapse_ns;
}

/*
 * Acknowledges expired messages. Returns whether there is more to do at once.
 */
bool primary_lapse(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_lapse_ns(const struct petal_primary *p);

/* Returns the bytes that a message needs when it is put again. */
uint32_t primary_cost(const struct petal_queue_item *item);

/*
 * Each queue has two lists of holds: for messages with a slot, and for messages
 * aside. In a ring with histories, a list for each queue's history follows.
 */
static inline unsigned primary_holds_count(const struct petal_primary *p)
{
	return (p->retention.history != NULL ? 3 : 2) *
	       p->log->geometry.queue_count;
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
	return p->retention.history != NULL ? primary_history_holds(p, i)->bytes
					    : 0;
}

/* Returns the bytes that the messages of queue @i in the ring need when they are put again. */
static inline uint64_t primary_queue_bytes(const struct petal_primary *p,
					   unsigned i)
{
	return p->queues.holds[i].bytes + p->queues.aside[i].holds.bytes +
	       p->queues.waiting_bytes[i] + primary_history_bytes(p, i);
}

static inline const struct petal_holds *
primary_holds_at(const struct petal_primary *p, unsigned at)
{
	if (primary_holds_are_history(p, at))
		return primary_history_holds(p, primary_holds_queue(p, at));
	return at % 2 == 0 ? &p->queues.holds[at / 2]
			   : &p->queues.aside[at / 2].holds;
}

/*
 * Begins or moves the hold of a message on its record: fabric/protocol/queues/pins.h.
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

void primary_forget_part(struct petal_primary *p,
			 const struct petal_holds *holds, uint64_t slot);

/*
 * Whether a message can leave its slot to others: see fabric/protocol/queues/deferred.h.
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
/* Frees a place aside that is in no heap, no list of a key and no tail. */
void primary_drop_aside(struct petal_primary *p, unsigned i, uint32_t place);
/* Frees the slots of expired messages behind one that nobody takes. */
void primary_close_gaps(struct petal_primary *p, unsigned i);
/* Returns when the next message aside becomes ready. */
uint64_t primary_aside_ns(const struct petal_primary *p);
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

/* A message that the kept log acknowledges. */
struct petal_primary_done {
	uint64_t lsn;
	uint32_t index;
	uint32_t queue;  /* the queue that is done with it; others may not be */
	uint64_t by_lsn; /* the record that acknowledges it */
};

/*
 * Reads acknowledgements, ids and lsns between two positions. Returns 0, or an
 * error.
 */
int primary_recall(struct petal_primary *p, uint64_t from_pos, uint64_t to_pos);

/* Prepares a complete list of them for primary_is_done(). */
void primary_sort_done(struct petal_primary *p);
/*
 * Whether a later record acknowledges the message of an older epoch: see
 * fabric/protocol/primary/compaction.h.
 */
bool primary_is_done(const struct petal_primary *p, uint32_t queue,
		     const struct petal_queue_item *item);
void primary_forget_done(struct petal_primary *p);

/* Gives a queue a message from a shelf. Returns false if there is no memory. */
bool primary_give(struct petal_primary *p, unsigned i,
		  const struct petal_aside_message *message, uint64_t now_ns);

/* Makes sure that a place aside is free. Returns 0, or -ENOMEM. */
int primary_make_place(struct petal_aside *aside);

/* Reads the memo behind the copies of a TXN. False: a node before 0.3.0 has made them. */
bool primary_read_copies_memo(const struct petal_mpsc_view *view,
			      const struct petal_txn *txn,
			      struct petal_memo *ret_memo);

/* Whether queue @i may have an unfinished message of @key that was accepted by @before_ns. */
bool primary_has_backlog(struct petal_primary *p, unsigned i, uint64_t key,
			 uint64_t before_ns);

/* Limits and tombstones: lifecycle.c. */

/* As primary_recall_dedup(). */
void primary_recall_lifecycle(struct petal_primary *p,
			      const struct petal_mpsc_view *view,
			      uint32_t offset);
void primary_open_lifecycle(struct petal_primary *p);
/* Returns those of @queues whose backlog, with @more_bytes, has reached its limit. */
uint32_t primary_at_limit(const struct petal_primary *p, uint32_t queues,
			  uint64_t more_bytes);
/* Returns the queues that reach their limits with the outbox. @senders: those that feed it */
uint32_t primary_at_limit_by_sends(const struct petal_primary *p,
				   uint32_t senders);
/* Records the purge of a queue with states. Returns false until the log has that record. */
bool primary_note_purge(struct petal_primary *p, unsigned i, uint64_t lsn);
/* Returns whether there is more to do at once. */
bool primary_lifecycle(struct petal_primary *p);

/* Returns from where on the log is kept for the memo, or UINT64_MAX. */
static inline uint64_t primary_lifecycle_pos(const struct petal_primary *p)
{
	return p->queues.lifecycle.end_pos == 0 ? UINT64_MAX
						: p->queues.lifecycle.pos;
}

/* The same for the cut in such a memo. */
void primary_recall_cut(struct petal_primary *p,
			const struct petal_mpsc_view *view, uint32_t offset);

/* Shards: shard.c. */

enum primary_home { PRIMARY_OWN, PRIMARY_HELD, PRIMARY_FOREIGN };

/* Call it before the log is read. */
void primary_open_shard(struct petal_primary *p,
			const struct petal_recovery *recovery);
/* @queue: from 1 on */
enum primary_home primary_home_of_key(const struct petal_primary *p,
				      uint32_t queue, uint64_t key);
/* The same for a message of queue @i, from 0 on. */
enum primary_home primary_home_of(const struct petal_primary *p, unsigned i,
				  uint64_t lsn, uint64_t key, const void *bytes,
				  uint32_t length);

static inline bool primary_is_shard(const struct petal_primary *p)
{
	return p->queues.shard.outbox != 0;
}

static inline enum primary_home
primary_home(const struct petal_primary *p, unsigned i,
	     const struct petal_queue_item *item, uint64_t key)
{
	return primary_is_shard(p)
		       ? primary_home_of(p, i, item->lsn, key,
					 petal_log_at(p->log,
						      item->pos + item->offset),
					 item->length)
		       : PRIMARY_OWN;
}

/* Returns 0, or the refusal of a program's TXN that has a put for a foreign lane. */
int primary_check_lanes(const struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_txn *txn);
/* Keeps a message of a held lane. Returns 0, or -ENOMEM. */
int primary_hold_foreign(struct petal_primary *p, unsigned i,
			 const struct petal_aside_message *message);
/* Changes the leases in a memo from before the cut. */
void primary_inherit_leases(const struct petal_primary *p,
			    struct petal_memo *memo);
/* These two drop the held lanes after a split. */
bool primary_shard_has_work(const struct petal_primary *p, uint64_t now_ns);
int primary_step_shard(struct petal_primary *p, uint64_t now_ns);
/* Removes some of their states from the index. */
void primary_drop_held_states(struct petal_primary *p);

/* Tenants: exclusive_consumer.c. */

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
	return (p->queues.tenants.granted | p->queues.tenants.changing) == 0
		       ? UINT64_MAX
		       : p->queues.tenants.pos;
}

/* Whether memory comes free without further records, as soon as the members have caught up. */
bool primary_memory_comes_free(const struct petal_primary *p);

#endif
