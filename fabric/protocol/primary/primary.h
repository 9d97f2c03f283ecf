/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_PRIMARY_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_PRIMARY_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"
#include "fabric/protocol/primary/audit.h"
#include "fabric/protocol/backlog/peek.h"
#include "fabric/protocol/queues/state.h"
#include "fabric/protocol/replication/state.h"
#include "fabric/protocol/primary/retention.h"
#include "fabric/protocol/replication/recovery.h"

/**
 * DOC: primary - replicates a ring as its primary, for one epoch
 *
 * The primary accepts the records that local producers have published, in the
 * order of their claims. It sends the accepted bytes to the backups and to the
 * journal. From their acknowledgements it computes how far each level has come.
 *
 *    tail       claimed by producers
 *      |  accept: check the record, settle leases, drop messages with known ids,
 *      |          stamp lsn, epoch and checksums
 *    accepted = level LOCAL
 *      |  send to each backup, append to the journal
 *    level_pos[MEM2 MEM3 DISK2 DISK3]
 *      |  dispatch: put visible messages into the lease tables of their queues.
 *      |            A queue with a full table gets its messages later
 *    dispatched
 *      |  trim: these messages are done, and their ids are not needed
 *    trim
 *      |  release: no reader copies from there any more
 *    head
 *
 * The records of older epochs do not count until EPOCH_START, the first record
 * of this epoch, has reached level MEM2 (I7).
 *
 * Always true: head <= trim <= dispatched <= visible <= accepted <= tail, and
 * visible = level_pos[MEM2]. So no taker sees a message that a failover could
 * lose.
 * Checked by the invariants primary.head_within_trim, primary.trim_within_dispatched and
 * primary.level_has_its_copies. The levels and the tail are in shared memory, so
 * tests/sim/trio_check.c checks the rest.
 *
 * A ring may have a least level. Nothing is acknowledged or handed out before
 * it has reached that level. The weaker levels then never go beyond it. The one exception is a
 * request for a state queue, which may be handed out from two memories: see early.h.
 *
 * The code has four folders, of which each calls those before it. The private.h of a folder lists
 * its files:
 *
 *    replication/  copies accepted bytes to the backups and the journal, and raises the levels
 *    queues/       the tables of leases, delays, ids and states
 *    backlog/      messages that wait on disk, and histories
 *    primary/      the stages above, which use all three: accept.c, dispatch.c and retention.c.
 *                  primary.c begins a step, and upkeep.c has the order of its tasks
 *
 * The state has three parts: replication up to the levels, queues up to "dispatched", and retention
 * from there on. struct petal_primary has the positions between them.
 *
 * The primary does no I/O. It asks for I/O through struct petal_primary_port,
 * and events come in as calls. Time is an argument. The same calls in the same
 * order have the same results.
 *
 * Threads: one, the ring's replicator. Shared memory is read and written as
 * fabric/log/log.h says.
 *
 * Source: docs/internals/protocol.md describes the protocol. It has the shape of PacificA
 * (Lin et al., MSR-TR-2008-25): a log with one primary, which a
 * compare-and-swap elsewhere has chosen for an epoch.
 */

/* Which side is told when a write ends. */
enum petal_primary_told {
	PETAL_TOLD_NOBODY,
	/* petal_primary_wrote() is called when it has ended. */
	PETAL_TOLD_PRIMARY,
	PETAL_TOLD_BOTH, /* and petal_backup_landed() at the member, too */
};

/* The functions that petald has for the primary. */
struct petal_primary_port {
	void *self;
	/*
	 * Write [pos, pos + length) to the same offsets of a member's data. The
	 * range does not wrap. A side that is told of this write knows that all
	 * earlier writes to this member have ended, too. Returns 0, or -EAGAIN.
	 */
	int (*write)(void *self, unsigned member, uint64_t pos, uint64_t length,
		     enum petal_primary_told told);
	/*
	 * The same for a passive member, with whole records, and without a report.
	 * Returns the bytes that the member gets, which no producer can change; or
	 * NULL, and a later step tries again.
	 */
	const uint8_t *(*copy)(void *self, unsigned member, uint64_t pos,
			       uint64_t length);
	/*
	 * A passive member will find the copies before this position, because they
	 * have landed while its gate was open: see fabric/protocol/replication/gate.h.
	 */
	uint64_t (*landed_pos)(void *self, unsigned member);
	/*
	 * Whether the link to a member can carry more than the @writes that are
	 * in flight: see fabric/protocol/replication/window.h. NULL: never more than
	 * PETAL_WINDOW_LEAST.
	 */
	bool (*carries_more)(void *self, unsigned member, unsigned writes);
	/*
	 * Write our orders line into the member's orders line. Nobody is told.
	 */
	void (*order)(void *self, unsigned member);
	/*
	 * Journal whole records. Returns 0, and then calls
	 * petal_primary_journaled(); or -EAGAIN, and a later step asks again,
	 * with more records.
	 */
	int (*journal)(void *self, const struct petal_record_cursor *from,
		       const struct petal_record_cursor *to, uint64_t trim_pos);
	/*
	 * Ask the registry to name the present memory of a member that has
	 * caught up, so that the member counts.
	 */
	void (*admit)(void *self, unsigned member);
	/*
	 * Signal an owner that its level has reached the position that it waits
	 * for.
	 */
	void (*signal)(void *self, uint32_t owner);
	/*
	 * Read the time of day: see fabric/log/delivery_state.h. NULL: the primary
	 * writes and reads no memos.
	 */
	struct petal_memo_day (*day)(void *self);
	/* Read the monotonic clock. It is needed together with day. */
	uint64_t (*now_ns)(void *self);
	/* Draw a tag: see fabric/log/stamps.h. NULL: always 0. */
	uint32_t (*tag)(void *self);
	/* The age at which the queues forget an id; 0: none. */
	uint64_t known_ns;
	/* A known id drops a message whatever its content, as Amazon SQS does. */
	bool ignores_content;
	/* During a split, the end of the child's range; else 0. See petal_shard_past. */
	uint8_t held_end;
	/* They are needed after petal_shelves_allow(), and for a log with notes. */
	struct petal_shelves_port shelves;
	struct petal_audit audit;
};

struct petal_primary_counts {
	uint64_t accepted;
	uint64_t refused;
	uint64_t padding;
	uint64_t stale; /* refused, because a lease had ended */
	/* Accepted, but skipped, because they make no sense. */
	uint64_t malformed;
	uint64_t repaired;
	uint64_t writes;
	uint64_t write_bytes;
};

/*
 * Sums that tell a step that has worked from one that has not. Only their equality has a meaning.
 * Work of a step may give work to the next one, which is not urgent enough for the result 1. So
 * petal_primary_next_ns() covers everything only after a step that has moved nothing.
 */
struct petal_primary_moves {
	uint64_t records; /* how far the members have the records in memory */
	uint64_t others; /* the other positions, and the messages without a slot */
};

struct petal_primary {
	struct petal_log *log;
	struct petal_primary_port port;
	struct petal_record_cursor accepted;
	struct petal_record_cursor head;
	uint64_t dispatched_pos;
	struct petal_primary_moves moves; /* at the end of the last step */
	uint64_t stepped_pos;             /* accepted.pos at that time */
	/*
	 * End of EPOCH_START; older records do not count before it does (I7).
	 */
	uint64_t start_pos;
	uint64_t first_lsn; /* of EPOCH_START */
	uint64_t trim_pos;
	unsigned self; /* this member's index */
	/* Published records wait, because petald is about to end this epoch. */
	bool is_paused;
	bool halted;
	bool deposed;
	/* A record is damaged in this memory; a new epoch repairs it. */
	bool damaged;
	bool has_loss; /* the ring has a warning of a loss; the caller sets this */
	/* petal_peek_step() */
	int (*peek)(struct petal_peek *peek, struct petal_primary *primary,
		    struct petal_pack **ret_pack);
	const struct petal_keyed *keyed; /* fabric/protocol/backlog/keyed.h */
	struct petal_primary_counts counts;
	struct petal_primary_replication replication;
	struct petal_primary_queues queues;
	struct petal_primary_retention retention;
};

/**
 * petal_primary_open() - begin an epoch
 * @log: made by petal_log_open(); the caller keeps it
 * @self: this member's index
 * @recovery: petal_recovery_copy() has copied it into @log; NULL: the log is
 *	empty
 *
 * The first record is EPOCH_START. Messages that the kept log acknowledges are
 * not handed out again. All others are, from the oldest one on (I14).
 *
 * Return: 0; -ENOMEM; -PETAL_ECORRUPT if a kept TXN makes no sense; or the
 * error of petal_mpsc_claim() if the ring is too small.
 */
int petal_primary_open(struct petal_primary *primary, struct petal_log *log,
		       unsigned self, const struct petal_primary_port *port,
		       const struct petal_recovery *recovery);

/**
 * petal_primary_least() - set the ring's least level
 *
 * It holds for the whole epoch, so call this before the first step.
 */
void petal_primary_least(struct petal_primary *primary, enum petal_level least);

/**
 * petal_primary_close() - free its memory; the log stays
 */
void petal_primary_close(struct petal_primary *primary);

/**
 * petal_primary_started() - whether EPOCH_START is at level MEM2
 *
 * Then all records before it are safe, and the epoch may be opened (I6, I7).
 */
bool petal_primary_started(const struct petal_primary *primary);

/**
 * petal_shard_is_cut() - whether two disks have a copied log, and the memo of its cut
 */
static inline bool petal_shard_is_cut(const struct petal_primary *primary)
{
	return petal_load(&primary->log->marks->level_pos[PETAL_LEVEL_DISK2],
			  PETAL_RELAXED) >=
	       primary->queues.lifecycle.changed_pos;
}

/**
 * petal_primary_stalled_ns() - when the claim was made that stops all others
 *
 * Its producer lives, or it has died and nobody knows yet which one it was. If
 * the claim is too old, the caller begins an epoch, which goes on without the
 * claim.
 *
 * Return: a monotonic time; PETAL_CLOCK_NEVER: there is no such claim.
 */
uint64_t petal_primary_stalled_ns(const struct petal_primary *primary);

/**
 * petal_primary_staller() - find the owner of that claim
 *
 * Return: the same as petal_mpsc_claimant().
 */
int petal_primary_staller(struct petal_primary *primary, uint32_t *ret_owner);

/**
 * petal_primary_expel() - take that claim away from its owner
 * @ret_owner: whose it is
 *
 * Call it after petal_primary_depose(). The owner's publish then returns
 * -ESTALE.
 *
 * Return: the same as petal_mpsc_fence().
 */
int petal_primary_expel(struct petal_primary *primary, uint32_t *ret_owner);

/**
 * petal_primary_depose() - end the work, because a later epoch has begun
 *
 * Nothing is accepted, sent or counted any more. The log is closed, so programs
 * that wait learn that the outcome of their records is not known.
 */
void petal_primary_depose(struct petal_primary *primary);

/* A new epoch reads so much of a log in about a millisecond. */
#define PETAL_PRIMARY_SHORT_BYTES (1u << 20)

/**
 * petal_primary_shorten() - begin to copy all states forward, so that the log loses its slack
 *
 * @backlog: see petal_room_backlog()
 *
 * A new epoch reads the whole log while the ring is closed. This pass runs beside the programs, and
 * only if it gains enough. It is over when trim_pos is not below carry.short_pos. A message that
 * keeps the log's oldest record ends it early.
 */
static inline void petal_primary_shorten(struct petal_primary *primary,
					 uint64_t backlog)
{
	if (primary->retention.states != NULL &&
	    primary->accepted.pos - primary->trim_pos >=
		    backlog + backlog / 4 + PETAL_PRIMARY_SHORT_BYTES)
		primary->retention.carry.short_pos = primary->dispatched_pos;
}

/**
 * petal_primary_leaves() - say what is left to the next epoch
 *
 * Return: 0; -PETAL_ECORRUPT if the log is halted, or if its first kept record
 * is not valid.
 */
int petal_primary_leaves(const struct petal_primary *primary,
			 struct petal_recovery *ret_recovery);

/**
 * petal_primary_outcome() - say what became of a record of any opening
 *
 * The answer "not in the ring" has to be true for ever. But some disk may have
 * a record beyond the end of an older epoch, and bring it back after a power
 * cut. It cannot come back when two disks have EPOCH_START of this epoch,
 * because any two disks then have the better log. So the answer waits until
 * disk2 has reached start_pos.
 *
 * Return: 0 if the record is in the log; -ENOENT if it is not, and never will
 * be; 1 if this is not decided, because its opening still works, or because of
 * the disks; -ENODATA if nobody knows any more; -PETAL_ENOTPRIMARY if the
 * record is of a later epoch, of which this node has not heard.
 */
int petal_primary_outcome(const struct petal_primary *primary, uint64_t session,
			  uint64_t sequence);

/**
 * petal_primary_lsn() - find the lsn of a record that is in the log
 * @session, @sequence: petal_primary_outcome() has found the record
 *
 * Return: the lsn; 0 if the record was done, and not kept, when the epoch
 * began, and is not the last one of its session.
 */
uint64_t petal_primary_lsn(const struct petal_primary *primary,
			   uint64_t session, uint64_t sequence);

/**
 * petal_primary_stamp() - find the stamp of a record whose message is not done
 */
uint64_t petal_primary_stamp(const struct petal_primary *primary, uint64_t lsn);

#define PETAL_PRIMARY_OLDEST UINT64_MAX

/**
 * petal_primary_waited_ns() - how long a message has been ready
 * @queue: from 0 on
 * @ordinal: of a ready message; PETAL_PRIMARY_OLDEST: visit all those of a ring that spills
 *
 * Return: the time; 0 for a message of this epoch, unless it has waited aside or in a pack.
 */
uint64_t petal_primary_waited_ns(const struct petal_primary *primary,
				 unsigned queue, uint64_t ordinal,
				 uint64_t now_ns);

/**
 * petal_primary_purge() - let all messages of a queue up to a record expire, also leased ones
 * @queue: from 0 on
 * @lsn: at most that of the last accepted record
 *
 * The next steps acknowledge these messages. The next epoch knows only these acknowledgements, so
 * repeat the call until it returns true.
 *
 * Return: whether all these messages are done.
 */
bool petal_primary_purge(struct petal_primary *primary, unsigned queue,
			 uint64_t lsn);

/**
 * petal_primary_input() - get the progress of an input of petal put, and perhaps advance it
 * @queue: from 0 on
 * @progress: the next step writes it into the log, if it has more messages than the stored one
 *
 * Return: 0; or -EAGAIN while another progress waits for its record.
 */
int petal_primary_input(struct petal_primary *primary, unsigned queue,
			uint64_t input, struct petal_dedup_progress progress,
			struct petal_dedup_progress *ret_stored);

/* The idempotency ids of a ring's durable actors. */
struct petal_primary_actor_ids {
	uint64_t oldest_ns; /* the age of the oldest one; 0: there is none */
	uint64_t evicted;   /* before their time, in this epoch */
};

struct petal_primary_actor_ids
petal_primary_actor_ids(const struct petal_primary *primary, uint64_t now_ns);

/**
 * petal_primary_note_all() - let the next step write all times and tries
 *
 * Call it before a planned end of the epoch: see fabric/log/delivery_state.h.
 */
void petal_primary_note_all(struct petal_primary *primary);

/**
 * petal_primary_step() - do the work that is possible now
 *
 * One call accepts at most PETAL_PRIMARY_STEP_RECORDS records.
 *
 * Return: 0; 1 if there is more to do at once; -PETAL_ECORRUPT if the log's
 * bytes make no sense, and the ring is halted.
 */
int petal_primary_step(struct petal_primary *primary, uint64_t now_ns);
#define PETAL_PRIMARY_STEP_RECORDS 1024u

/**
 * petal_primary_lane() - do the part of a step for which a producer or a taker can wait
 *
 * It accepts and sends records, raises the levels, dispatches, and signals. It gives the journal
 * only records that wait for a disk. A step has to follow before the thread sleeps.
 *
 * Return: as petal_primary_step(); 1 also if a step is due, because the ring fills up.
 */
int petal_primary_lane(struct petal_primary *primary, uint64_t now_ns);

/**
 * petal_primary_waits() - whether a level may be awaited that needs another node or a disk
 */
bool petal_primary_waits(const struct petal_primary *primary);

/**
 * petal_primary_next_ns() - the latest time for the next step
 */
uint64_t petal_primary_next_ns(const struct petal_primary *primary);

/* Owners are local processes that claim and take. */

/**
 * petal_primary_attach() - let a process publish with an owner number
 * @owner: 1 to PETAL_LOG_OWNERS - 1
 * @session: a new number, which is in each record of this process
 *
 * Return: 0, or -EBUSY.
 */
int petal_primary_attach(struct petal_primary *primary, uint32_t owner,
			 uint64_t session);

/**
 * petal_primary_bury() - note that an owner is dead
 *
 * Its published records count. Its claims become padding, and its leased
 * messages come back. After that its number is free again, and "attached" is
 * false.
 */
void petal_primary_bury(struct petal_primary *primary, uint32_t owner);

/**
 * petal_primary_quit() - note that an owner has closed the ring
 *
 * Does the same as petal_primary_bury(), but its messages do not count as those
 * of a dead process.
 */
void petal_primary_quit(struct petal_primary *primary, uint32_t owner);

/* Members are the other two nodes of the ring. */

/**
 * petal_primary_join() - a backup is connected, and says how far its log goes
 * @theirs: the end of the log in its memory; lsn 0: it has none. Its first
 *	acknowledgement says how far its disk goes.
 * @voter: the registry names its present memory
 * @exact: its table of sessions belongs to exactly that log
 * @whole: it speaks by that log. Otherwise it may speak by the memory of an
 *	earlier process, which we have counted.
 * @ret_start: where its log has to continue
 * @ret_exact: its sessions may stay; otherwise it has to get ours with the
 *	start
 *
 * If its log is the beginning of the kept log, it continues there. Otherwise it
 * starts at the head, because everything before that is done. Then its memory
 * may have records that were never in our log, but would fit behind it. So the
 * backup has to clear its memory, and to offer itself again, before we send.
 */
void petal_primary_join(struct petal_primary *primary, unsigned member,
			const struct petal_record_cursor *theirs, bool voter,
			bool exact, bool whole,
			struct petal_record_cursor *ret_start, bool *ret_exact);

/**
 * petal_primary_use_copies() - reach a backup that has just joined by copies, and not by writes
 */
void petal_primary_use_copies(struct petal_primary *primary, unsigned member);

/**
 * petal_primary_leave() - the connection to a backup has ended
 *
 * Its last acknowledgement still counts, because its memory may be intact.
 */
void petal_primary_leave(struct petal_primary *primary, unsigned member);

/**
 * petal_primary_admitted() - count a member, as the registry names its memory
 */
void petal_primary_admitted(struct petal_primary *primary, unsigned member);

/**
 * petal_primary_exclude() - stop counting a member's acknowledgements
 *
 * The member is about to be replaced. petal_primary_admitted() lets it count
 * again.
 */
void petal_primary_exclude(struct petal_primary *primary, unsigned member);

/**
 * petal_primary_probe() - add an empty record, which each disk has to write
 *
 * Return: a position that only this record, or a later one, lets a member reach.
 */
uint64_t petal_primary_probe(struct petal_primary *primary);

/** petal_shelves_lacks() - whether a member is not known to have all packs */
bool petal_shelves_lacks(const struct petal_primary *primary, unsigned member);

/**
 * petal_primary_covered() - whether another member has every record
 *
 * The member has to count. Its memory has to reach level MEM2, and its disk
 * DISK2.
 */
bool petal_primary_covered(const struct petal_primary *primary);

/**
 * petal_primary_wrote() - a write has ended, of which the primary is told
 * @end_pos: writes in flight read nothing before this position; 0: the write
 *	failed
 */
void petal_primary_wrote(struct petal_primary *primary, unsigned member,
			 uint64_t end_pos);

/**
 * petal_primary_acked() - read a member's acknowledgement line
 *
 * One-sided writes may overtake each other, and may be seen while they arrive.
 * So a line with lower positions is an old one, and changes nothing.
 *
 * Return: 0; -PETAL_ECORRUPT if the line claims more than was accepted. Then
 * the caller ends the connection to the member.
 */
int petal_primary_acked(struct petal_primary *primary, unsigned member);

/**
 * petal_primary_published() - whether a producer has published the next record
 */
static inline bool petal_primary_published(const struct petal_primary *primary)
{
	const struct petal_mpsc *ring = &primary->log->ring;

	return !primary->halted && !primary->deposed &&
	       petal_load(
		       &petal_mpsc_record(ring, primary->accepted.pos)->commit,
		       PETAL_RELAXED) != 0;
}

/**
 * petal_primary_news() - whether the line of a connected member has changed
 */
bool petal_primary_news(const struct petal_primary *primary);

/**
 * petal_primary_flush() - journal everything that was accepted at once
 *
 * The batch does not wait for more records. Call this again whenever a batch
 * was journaled.
 *
 * Return: whether our disk has everything that was accepted.
 */
bool petal_primary_flush(struct petal_primary *primary);

/**
 * petal_primary_journaled() - our own journal has finished a batch
 * @end_pos: the end of the batch
 * @status: 0; or an error, after which our disk does not count any more
 */
void petal_primary_journaled(struct petal_primary *primary, uint64_t end_pos,
			     int status);

/**
 * petal_primary_unjournal() - the journal has begun another log for this ring
 * @busy: a batch of the old log is in flight, and its end does not count here
 *
 * Use it for a deposed primary. The kept records of its log are journaled again
 * from their beginning.
 */
void petal_primary_unjournal(struct petal_primary *primary, bool busy);

/**
 * petal_primary_thaw() - use our disk again after a hang: see petal_backup_thaw()
 */
void petal_primary_thaw(struct petal_primary *primary);

/**
 * petal_primary_refresh() - add a record if everything is done and on our disk
 *
 * A backup asks for it if a new run needs a record.
 */
void petal_primary_refresh(struct petal_primary *primary);

#endif
