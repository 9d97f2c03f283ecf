/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_PRIVATE_H

#include "fabric/log/redrive.h"
#include "fabric/protocol/replication/private.h"

/**
 * DOC: private - the tables of a primary's queues, and the records that keep them in the log
 *
 *    queues.c              leases, and turns in a full ring
 *    primary_deferred.c    messages that need no slot yet, in the table of deferred.c
 *    primary_pins.c        which records the messages need, in the lists of pins.c
 *    claim.c               room for the primary's own records
 *    expiry.c              messages that expired before a taker came
 *    delivery_state.c      writes times and tries into the log; past.c reads them in a new epoch
 *    acknowledged.c        the messages that older epochs have finished
 *    duplicates.c          drops messages whose id is in the table of dedup_ids.c
 *    primary_dedup_ids.c   copies these ids to the end of the log
 *    dedup.c               executes each numbered call once
 *    states.c              the values of keys
 *    lifecycle.c           limits of backlogs, and removed queues
 *    exclusive_consumer.c  the owners of queues
 *    shard.c               the lanes that a split has given away
 *    parcels.c             drops sends of other shards that have arrived before
 */

/*
 * Settles all leases that a TXN acknowledges. Returns 0; or an error, and none
 * is settled.
 */
int primary_settle(struct petal_primary *p, const struct petal_txn *txn,
		   uint32_t owner, uint64_t end_pos);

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

/* Room for records of the primary: claim.c. */

/*
 * Claims room for a record of the primary up to @fill bytes. Even with its padding, it leaves half
 * of the reserve, because a ring without room for the first record of an epoch stays closed.
 */
int primary_claim(struct petal_primary *p, uint32_t length, uint64_t fill,
		  struct petal_mpsc_claim *ret_claim);
/* As primary_claim(), but leaves @spare_bytes more at the end of the free memory. */
int primary_claim_before(struct petal_primary *p, uint32_t length,
			 uint64_t fill, uint64_t spare_bytes,
			 struct petal_mpsc_claim *ret_claim);
/* Returns the bytes of the acknowledgements that takers owe for the ring's oldest record. */
uint64_t primary_oldest_acks(const struct petal_primary *p);
/* Returns the bytes that the primary's own records have to leave free at the moment. */
uint64_t primary_reserved(const struct petal_primary *p);
/* Whether memory comes free without further records, as soon as the members have caught up. */
bool primary_memory_comes_free(const struct petal_primary *p);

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

/*
 * For a message that has had no try. It spills with the delay of its key's retry, which a repair
 * may end early. In a queue with states, such a message has no delay of its own.
 */
static inline void primary_end_borrowed_delay(const struct petal_primary *p,
					      unsigned i,
					      struct petal_queue_terms *terms)
{
	if (p->log->geometry.queues[i].has_state && terms->key != 0)
		terms->due_ns = 0;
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
/* As petal_primary_waited_ns(), for a message in a slot, and for one aside. */
uint64_t primary_waited_in_slot_ns(const struct petal_primary *p, unsigned i,
				   uint64_t ordinal, uint64_t now_ns);
uint64_t primary_waited_aside_ns(const struct petal_primary *p, unsigned i,
				 uint32_t place, uint64_t now_ns);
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

/* Returns the holds of a history's messages in the ring. This is a call up to backlog/. */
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
 * Returns the oldest record that a message of any queue needs; UINT64_MAX:
 * none. Messages that their queue has yet to be given do not count.
 */
uint64_t primary_held_pos(const struct petal_primary *p);

/* Returns a lease that reads a carried message in the ring's oldest record, or NULL. */
const struct petal_carry_reader *
primary_oldest_reader(const struct petal_primary *p);
/*
 * Whether the record is undamaged in memory. Otherwise a copy would get a valid checksum for
 * damaged bytes. @whole_pos: the last record that was checked
 */
bool primary_is_whole(struct petal_primary *p,
		      const struct petal_queue_item *item, uint64_t pos,
		      uint64_t *whole_pos);

/* Returns the bytes that all waiting messages need when they are put again. */
uint64_t primary_waiting_bytes(const struct petal_primary *p);

/* A message that the kept log acknowledges. */
struct petal_primary_done {
	uint64_t lsn;
	uint32_t index;
	uint32_t queue;  /* the queue that is done with it; others may not be */
	uint64_t by_lsn; /* the record that acknowledges it */
};

/* Prepares a complete list of them for primary_is_done(). */
void primary_sort_done(struct petal_primary *p);
/*
 * Whether a later record acknowledges the message of an older epoch: see
 * fabric/protocol/primary/compaction.h.
 */
bool primary_is_done(const struct petal_primary *p, uint32_t queue,
		     const struct petal_queue_item *item);
void primary_forget_done(struct petal_primary *p);

/* Makes sure that a place aside is free. Returns 0, or -ENOMEM. */
int primary_make_place(struct petal_aside *aside);

/* Reads the memo behind the copies of a TXN. False: a node before 0.3.0 has made them. */
bool primary_read_copies_memo(const struct petal_mpsc_view *view,
			      const struct petal_txn *txn,
			      struct petal_memo *ret_memo);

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
/* Lets each tenancy last until respite_ns at least, unless its tenant has ended it. */
void primary_spare_tenants(struct petal_primary *p);
/*
 * Call this before an opening that has ended loses queue @i (from 0 on).
 * @may_live: its program, or the clients of a front, may come back
 */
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

/* Parcels: parcels.c. */

/* If a shard's record is a parcel, drops its manifest and its repeats. Returns 0 or a refusal. */
int primary_sift_parcel(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			struct petal_txn *txn);

/* Ids: duplicates.c and primary_dedup_ids.c. */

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

/* Returns the digest of put @n of an accepted TXN: see fabric/log/digest.h. */
uint64_t primary_digest(const struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_txn *txn, unsigned n);

struct primary_calls;

/*
 * Returns -EEXIST if a producer's message has the id of another content. If the TXN has several
 * numbered calls, it only notes such puts in @calls, so that the other calls keep their order.
 */
int primary_check_contents(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn,
			   struct primary_calls *calls);

/*
 * Marks each message of an accepted TXN as dropped if its queue knows the id.
 */
void primary_drop_known(struct petal_primary *p, const struct petal_txn *txn,
			const struct petal_mpsc_view *view);

/* Notes the ids of a TXN that an earlier epoch accepted. */
void primary_recall_ids(struct petal_primary *p, const struct petal_txn *txn,
			const struct petal_mpsc_view *view);

/* Returns from where on the log is kept for ids, or UINT64_MAX. */
uint64_t primary_trim_ids(struct petal_primary *p);

/* Returns how much of the log may be kept for ids, before they are copied or forgotten. */
uint64_t primary_ids_span(const struct petal_primary *p);

/* Copies ids that keep too much of the log. Returns whether there is more to do at once. */
bool primary_carry_ids(struct petal_primary *p, uint64_t now_ns);
/* Completes a record of the primary itself if it has copies of ids. */
void primary_accept_ids(struct petal_primary *p,
			const struct petal_mpsc_view *view);
/* Whether a record has copies of ids. */
bool primary_has_ids(const struct petal_primary *p,
		     const struct petal_mpsc_view *view);
/* Reads the ids again, with their copies and times. Returns 0, or an error. */
int primary_recall_known(struct petal_primary *p, uint64_t from_pos,
			 uint64_t to_pos);

/* The dedup table: fabric/log/dedup.h. */

/* The trailer of a TXN. */
struct primary_calls {
	uint32_t count;  /* 0: there is none */
	bool is_single;  /* it has one call */
	bool is_ordered; /* they only put, so none may follow a later one */
	bool has_refused;
	bool is_refused[PETAL_TXN_PUTS_MAX]; /* of each put; valid if has_refused */
	struct petal_dedup_calls at[PETAL_DEDUP_CALLS_MAX];
};

/* Notes that the call of put @n must have no effect. */
void primary_note_refused(struct primary_calls *calls, uint32_t n);

void primary_open_dedup(struct petal_primary *p);
/* Returns 0, or -EINVAL. */
int primary_read_calls(const struct petal_mpsc_view *view,
		       const struct petal_txn *txn,
		       struct primary_calls *ret_calls);
/* Returns 0, or -EALREADY if the TXN must be refused for a repeated call. */
int primary_check_calls(const struct petal_primary *p,
			const struct petal_txn *txn,
			const struct primary_calls *calls);
/* Marks puts of a record as dropped, also in @txn. */
void primary_drop_puts(const struct petal_mpsc_view *view,
		       struct petal_txn *txn, uint32_t from, uint32_t count);
/* Enters the new calls. With @txn, drops the puts of the others, and returns whether it did. */
bool primary_enter_calls(struct petal_primary *p,
			 const struct petal_mpsc_view *view, uint64_t lsn,
			 const struct primary_calls *calls,
			 struct petal_txn *txn);
void primary_recall_calls(struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn);
/* Enters the progress of an input, if a record of the primary itself has one. */
void primary_accept_input(struct petal_primary *p,
			  const struct petal_mpsc_view *view, uint64_t lsn);
/* Reads a snapshot or a progress, if a record MEMO has one at @offset of its payload. */
void primary_recall_dedup(struct petal_primary *p,
			  const struct petal_mpsc_view *view, uint32_t offset);
/* Returns from where on the log is kept for the dedup table, or UINT64_MAX. */
uint64_t primary_trim_dedup(struct petal_primary *p);
/* Writes a progress or a snapshot if one is due. Returns whether there is more to do at once. */
bool primary_carry_dedup(struct petal_primary *p);

/* States: fabric/log/states.h. */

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

/*
 * Calls up to backlog/. A key's order, and the count that watchers read, include the messages on
 * disk.
 */

/* Whether an older message of the key may be in a later row. @terms may be NULL. */
bool primary_is_gated(const struct petal_primary *p, unsigned i,
		      const struct petal_queue_item *item,
		      const struct petal_queue_terms *terms);
/* Lets such a message aside wait. @is_new: it has not waited for its key, so it keeps its turn. */
void primary_gate(struct petal_primary *p, unsigned i, uint32_t place,
		  bool is_new);
/* Returns the number of messages aside and on disk. */
uint32_t primary_count_aside(const struct petal_primary *p, unsigned i);
/* Whether queue @i may have an unfinished message of @key that was accepted by @before_ns. */
bool primary_has_backlog(struct petal_primary *p, unsigned i, uint64_t key,
			 uint64_t before_ns);

#endif
