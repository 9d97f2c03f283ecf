/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_RETENTION_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_RETENTION_PRIVATE_H

#include "fabric/protocol/queues/private.h"

/**
 * DOC: retention_private - the functions that free the log
 *
 *    retention.c  trim and release
 *    compaction.c      move waiting messages forward in the log
 *    compaction_policy.c    decide when to do that for the consumers
 *    backpressure.c       queues that may go on in a full ring
 *    queues/duplicates.c        drop messages whose id is known
 *    queues/primary_dedup_ids.c      copy ids to the end of the log
 *    queues/dedup.c      execute each numbered call once
 *    queues/parcels.c    drop sends of other shards that have arrived before
 *    queues/states.c     the values of keys
 *    shelves*.c           backlogs on disk
 *    history*.c           messages that a queue keeps after their acknowledgement
 */

/* Trims the log up to the first position that a task needs. Returns 0, or -PETAL_ECORRUPT. */
int primary_trim(struct petal_primary *p, uint64_t trim_pos);

void primary_note_sessions(struct petal_primary *p);
void primary_release(struct petal_primary *p);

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

/* Notes that takers of the acknowledged queues put messages into the others. */
void primary_note_feeds(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_txn *txn);

/*
 * Tells producers which queues have little or much in the ring. Returns whether
 * a queue may put again.
 */
bool primary_tell_room(struct petal_primary *p);
/* Tells programs the backlog, and the position up to which that has been counted. */
void primary_tell_backlog(struct petal_primary *p, uint64_t bytes);

/*
 * Begins and ends a compaction, and tells consumers how much room they have
 * (compaction_policy.c).
 */
void primary_plan_compaction(struct petal_primary *p, uint64_t now_ns);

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

/* Counts a finished message of the n-th queue, from 0 on. */
void primary_count_done(struct petal_primary *p, unsigned n);

/*
 * Carries messages forward: see fabric/protocol/primary/compaction.h. Returns 1 if there is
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

/* Tells the backups how far the log is trimmed. */
void primary_order(struct petal_primary *p, uint64_t now_ns);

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

/* Shelves: fabric/protocol/backlog/backlog.h. Queues are numbered from 0 on. */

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
bool primary_shelves_have_work(const struct petal_primary *p, uint64_t now_ns);
uint64_t primary_shelves_ns(const struct petal_primary *p);
bool primary_may_shelve(const struct petal_primary *p);
/* Whether a pack will soon free the oldest record, so that nothing needs to be carried. */
bool primary_spills_oldest(struct petal_primary *p, uint64_t now_ns);
/* Both renew the credits of all queues. */
void primary_begin_dispatch(struct petal_primary *p);
void primary_grant(struct petal_primary *p);
/*
 * Reserves the room to finish a message (log/backpressure.h). Returns false if it has to wait for
 * its slot.
 * @is_leased: an older epoch has handed it out, so it cannot wait
 */
bool primary_reserve(struct petal_primary *p, unsigned i, uint32_t cost,
		     bool is_leased);
/* Returns the bytes that the primary's own records have to leave free at the moment. */
uint64_t primary_reserved(const struct petal_primary *p);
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

/* Gives a queue the messages of a visible LOAD. */
void primary_give_loaded(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_txn *txn, uint64_t now_ns);
/* Returns the number of messages aside and on disk. */
uint32_t primary_count_aside(const struct petal_primary *p, unsigned i);
/* Drops the packs up to a record. Returns whether none is left, and that cannot be lost. */
bool primary_purge_shelves(struct petal_primary *p, unsigned i, uint64_t lsn);

/*
 * Whether the record is undamaged in memory. Otherwise a copy would get a valid checksum for
 * damaged bytes. @whole_pos: the last record that was checked
 */
bool primary_is_whole(struct petal_primary *p,
		      const struct petal_queue_item *item, uint64_t pos,
		      uint64_t *whole_pos);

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

/* Histories: fabric/protocol/backlog/history.h. All but the first two need p->retention.history. */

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

/* queues/parcels.c */

/* If a shard's record is a parcel, drops its manifest and its repeats. Returns 0 or a refusal. */
int primary_sift_parcel(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			struct petal_txn *txn);

#endif
