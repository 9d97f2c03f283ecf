/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_PRIVATE_H

#include "fabric/protocol/backlog/private.h"

/**
 * DOC: private - the stages of a primary, which use replication, the queues and the backlog
 *
 *    primary.c            begins an epoch, and runs the stages of a step
 *    recover.c            reads what older epochs have left, and the outcomes of their records
 *    accept.c             checks and stamps published records, and passes them to replication
 *    owners.c             local programs, and the claims and leases that a dead one leaves
 *    upkeep.c             the table of all later tasks: they keep the log, or have a deadline
 *    dispatch.c           gives visible messages to their queues, or to the backlog
 *    backpressure.c       tells producers which queues may go on in a full ring
 *    purge.c              drops a queue's messages, wherever they wait
 *    retention.c          trims the log, and releases its memory
 *    compaction.c         moves waiting messages forward in the log
 *    compaction_policy.c  decides when to do that for the consumers
 *    size.c               how much memory the ring needs
 *    shrink.c             prepares the log for a smaller ring
 *
 * The private.h of each folder includes that of the folder below it, and lists its files. It also
 * declares the few functions that the folder calls against this order (tests/source/upward.list).
 *
 * Threads: the ring's replicator.
 */

/* upkeep.c */

/* A record of an older epoch. */
struct primary_kept {
	const struct petal_mpsc_view *view;
	const struct petal_txn *txn;     /* NULL: it is no TXN */
	const struct petal_notes *notes; /* NULL: it has none */
	uint32_t memo_bytes; /* of the memo with which a record MEMO begins; or 0 */
};

/* Lets each task read the record. Returns 0, or an error. */
int primary_upkeep_recall(struct petal_primary *p,
			  const struct primary_kept *kept);
/* Steps the tasks that have work. Returns as petal_primary_step(). */
int primary_upkeep(struct petal_primary *p, uint64_t now_ns,
		   enum primary_part part);

/* accept.c */

/* Accepts the published records, and replicates them. Returns how many, or an error. */
int primary_accept(struct petal_primary *p, uint64_t now_ns,
		   enum primary_part part);
/* Publishes and accepts the first record of the epoch. Returns 0, or an error. */
int primary_put_epoch_start(struct petal_primary *p);
/*
 * Notes the lsn of a session's record.
 * @place: of the session in the table, or -ENOENT
 */
void primary_note_lsn(struct petal_primary *p, int place, uint64_t sequence,
		      uint64_t lsn);

/* owners.c */

/* Turns the claims of dead owners into padding. Returns 0, or an error. */
int primary_bury_dead(struct petal_primary *p, uint64_t now_ns);
/* Frees the numbers of dead owners whose records are all accepted. */
void primary_free_buried(struct petal_primary *p);
/* Returns when to look at the claims of dead owners again. */
uint64_t primary_bury_ns(const struct petal_primary *p);

/* purge.c */

/* Goes on with the purges of removed queues, if it is time. */
void primary_purge_tombstones(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_tombstones_ns(const struct petal_primary *p);

/* dispatch.c */

/* Finds out which queues get the messages of each queue. */
void primary_open_audiences(struct petal_primary *p);
/*
 * Puts visible messages into the tables that have room. Returns 0; 1 if there
 * is more to do at once; -PETAL_ECORRUPT.
 */
int primary_dispatch(struct petal_primary *p, uint64_t now_ns);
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

/* backpressure.c */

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

/* retention.c */

/* Trims the log up to the first position that a task needs. Returns 0, or -PETAL_ECORRUPT. */
int primary_trim(struct petal_primary *p, uint64_t trim_pos);
void primary_note_sessions(struct petal_primary *p);
void primary_release(struct petal_primary *p);
/* Tells the backups how far the log is trimmed. */
void primary_order(struct petal_primary *p, uint64_t now_ns);

/* compaction.c and compaction_policy.c */

/* Begins and ends a compaction, and tells consumers how much room they have. */
void primary_plan_compaction(struct petal_primary *p, uint64_t now_ns);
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

/* recover.c */

/*
 * Reads acknowledgements, ids and lsns between two positions. Returns 0, or an
 * error.
 */
int primary_recall(struct petal_primary *p, uint64_t from_pos, uint64_t to_pos);

#endif
