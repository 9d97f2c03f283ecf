/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_FAILOVER_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_FAILOVER_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"
#include "rings/record.h"

/**
 * DOC: failover - which member becomes the next primary, and with which log
 *
 *    member                          candidate                       registry
 *    misses the primary,     ----->  misses it, too, and has the better log
 *      and tells the others          F1 compare-and-swap: the next
 *                                       epoch is recovering  ---------->
 *                            <-----  F2 FENCE: asks for a promise
 *    writes the promise to disk,
 *      and ends its part in the
 *      old epoch
 *    FENCED: where its log ends ---> F3 two answers count. The best log is
 *                                       its own: it goes on
 *                                       another one: F1 for that member
 *                            <-----  F4 CALL: it has copied its log into new
 *                                       memory, and added EPOCH_START
 *    copies its log, offers it,
 *      and gets the rest     <---->     until EPOCH_START is at mem2
 *                                    F5 compare-and-swap: the epoch is
 *                                       open, the older ones end here --->
 *
 * A suspicion decides nothing. Only the registry's compare-and-swap makes a
 * primary (I2). Two members decide what the log was (I5, I6). Both have made
 * the promise, the registry names their memory (I10), and their logs are whole.
 *
 * The better one of two logs ends in the later epoch, or in the same epoch with
 * the larger lsn. One primary wrote all records of an epoch, in one order (I3).
 * So the better log has each record of the other log that ever counted.
 *
 * The candidate takes no records from others, except for those that are damaged
 * in its own memory (fabric/protocol/replication/repair.h). If another log is better, its
 * owner becomes the candidate of the next epoch. So no log is overwritten by
 * one that has less (I11). Damage inside a log does not make it worse. If a
 * member reported a shorter log because of damage, the others could drop
 * acknowledged records.
 *
 * A log speaks for its member until the log of a later epoch is whole. A member
 * may have been away for so long that its log is not the beginning of the
 * primary's log. Then it drops its log. Until it has the primary's log, it is
 * mute: the registry names its memory, but the member has no log to report. It
 * tells the others so, because they would wait for it otherwise.
 *
 * If only one memory is left, it waits for the missing member. That member may
 * be alive, and may have more than a disk and a memory that lagged behind. When
 * all members have answered, no other log can have more:
 *
 * - One memory is lost. The other two had every record that counts, and the
 *   better one of their logs goes on. This is also true if one of them has
 *   dropped its log for the primary's.
 * - Two memories are lost. The best of all logs goes on, from memory or from a
 *   disk, and records may be lost.
 *
 * If all memories are lost, the disks speak. The registry names the journal of
 * each member. A member that has this journal speaks by the log that it
 * restored from there, with D instead of M. Any two of the three disks have
 * every record at disk2. But the third member may only be slow to start, and
 * may have more. So three members go on at once, and two wait for the third for
 * some time.
 *
 * If another member's memory outlived this member's memory, the ring may have
 * acknowledged records that this disk lacks. Then this member's disk speaks
 * only to members that have their memory. It speaks to all members if all three
 * are there, and none of them has its memory. If one were missing, a member
 * that cannot see the surviving memory might go on with this disk.
 *
 * A disk is in doubt if it may lack records that it has acknowledged
 * (fabric/replica/storage/suspect_logs.h). Its log may be the best one, but does not prove that
 * no better one exists. So the candidate waits for the third member, unless
 * another log has all records that are in doubt.
 *
 * The size of a loss has a limit. Each record that counts was in two memories.
 * So it is not beyond the end of the second longest log that the three members
 * ever had. A member knows how much its last process had in memory, unless its
 * host went down, too (fabric/replica/storage/shutdown_marker.c). It reports how many of these
 * records its log lacks.
 *
 * An operator may accept a loss, at any member. Then one log is enough. The
 * best log that is known at this member makes its owner the candidate. The
 * candidate first hears all members that are there. One that does not answer at
 * once may have been cut off by the candidate itself, like the old primary.
 *
 * A single member goes on alone if it cannot lack an acknowledged record. This
 * is so if its log ends in an epoch in which the ring acknowledged only what
 * all three members had. The others may be alive behind a network failure. But
 * no record that only they have was acknowledged, and without this member none
 * will be. The single member waits longer than others, because they may be
 * about to come back.
 *
 * A ring may be created while one member is away. Until that one has joined,
 * each of the other two has every acknowledged record. So either goes on with
 * the third member as soon as both miss the primary.
 *
 * The functions do no I/O, and get the time as an argument. Time decides who
 * tries when, and nothing else (I17).
 *
 * Threads: one.
 */

#define PETAL_FAILOVER_QUORUM 2u
/* How long a suspicion counts. Members repeat it much more often. */
#define PETAL_FAILOVER_FRESH_NS UINT64_C(200000000)
/* How long only the member with the better log may try. */
#define PETAL_FAILOVER_PATIENCE_NS UINT64_C(150000000)
/* How long two disks wait for the third member. */
#define PETAL_FAILOVER_COLD_NS UINT64_C(2000000000)
/*
 * How long a candidate waits for members that are there, if one log is enough.
 */
#define PETAL_FAILOVER_HEAR_NS UINT64_C(8000000000)

#define PETAL_FAILOVER_UNKNOWN UINT64_MAX

/* A doubt is a number of records behind the end of a log, or one of these. */
#define PETAL_FAILOVER_DOUBT_ANY 0x3ffffffeu  /* their number is unknown */
#define PETAL_FAILOVER_DOUBT_COPY 0x3fffffffu /* the disk was restored */

/*
 * The reasons for which a member has a voice, from the weakest to the
 * strongest.
 */
enum petal_failover_voice {
	PETAL_FAILOVER_NONE,
	/* Its memory has dropped the log; counts like NONE */
	PETAL_FAILOVER_EMPTY,
	PETAL_FAILOVER_DISK,
	PETAL_FAILOVER_MEMORY, /* and its disk, too */
};

struct petal_failover_member {
	/* The suspicion that it last reported. */
	uint32_t suspects; /* the epoch that lost its primary; 0: none */
	uint64_t suspects_ns;
	enum petal_failover_voice voice;
	struct petal_record_cursor suspects_end; /* where its log ended then */
	uint64_t suspects_lacks; /* like lacks below; the daemon sets it */
	/* It has no log to report, even if the registry names its memory. */
	bool mute;
	/* The member's answer to FENCE. */
	bool answered;
	enum petal_failover_voice speaks; /* NONE: it has no log that counts */
	struct petal_record_cursor end;
	uint64_t lacks; /* records that its memory had beyond end; or UNKNOWN */
	uint32_t doubt; /* records beyond end that its disk may have had */
};

struct petal_failover {
	unsigned self;
	bool outlived; /* our memory was lost, and another member's was not */
	uint32_t suspected; /* the epoch whose primary we miss; 0: none */
	uint64_t suspected_ns;
	/* A member that is up gets so much more time for its turn. The caller sets it. */
	uint64_t leeway_ns;
	/* The epoch that is to be promised; 0: none. */
	uint32_t fencing;
	unsigned quorum;                 /* how many answers have to count */
	enum petal_failover_voice least; /* the least voice that counts */
	struct petal_failover_member members[PETAL_LOG_MEMBERS];
};

void petal_failover_open(struct petal_failover *failover, unsigned self);

/* How long a suspicion counts. Members with many rings repeat it less often. */
static inline uint64_t petal_failover_fresh_ns(const struct petal_failover *f)
{
	return PETAL_FAILOVER_FRESH_NS + f->leeway_ns / 8;
}

/**
 * petal_failover_better() - whether a log that ends at @a has more than at @b
 */
bool petal_failover_better(const struct petal_record_cursor *a,
			   const struct petal_record_cursor *b);

/**
 * petal_failover_suspect() - note that this member misses the primary
 *
 * Call it repeatedly while the primary is missing.
 */
void petal_failover_suspect(struct petal_failover *failover, uint32_t epoch,
			    uint64_t now_ns);

/**
 * petal_failover_trust() - note that the primary is there
 */
void petal_failover_trust(struct petal_failover *failover);

/**
 * petal_failover_mute() - note whether a member has no log to report
 *
 * This holds until the next call for the member, or until the primary is there
 * again.
 */
void petal_failover_mute(struct petal_failover *failover, unsigned member,
			 bool mute);

/**
 * petal_failover_weigh() - set a member's voice by what the registry says now
 *
 * The member's suspicion may have arrived before this node knew that the member
 * has a vote.
 */
void petal_failover_weigh(struct petal_failover *failover, unsigned member,
			  enum petal_failover_voice voice);

/**
 * petal_failover_heard() - note that another member misses the primary
 * @voice: what it may report its log from
 * @end: where its log ends
 */
void petal_failover_heard(struct petal_failover *failover, unsigned member,
			  uint32_t epoch, enum petal_failover_voice voice,
			  const struct petal_record_cursor *end,
			  uint64_t now_ns);

/**
 * petal_failover_note() - note which named memories still exist
 * @ours: this member has its memory
 * @others: another member has its memory, or has worked since this one started
 *
 * Call it whenever this may have changed, also while the primary is there.
 */
void petal_failover_note(struct petal_failover *failover, bool ours,
			 bool others);

/**
 * petal_failover_is_late() - whether our disk may lack acknowledged records
 * @others: how many other members are there
 *
 * If so, our disk speaks only to members that have their memory.
 */
bool petal_failover_is_late(const struct petal_failover *failover,
			    unsigned others);

/**
 * petal_failover_may_run() - whether to propose the next epoch now
 * @end: where our log ends
 *
 * A single member that misses the primary may be cut off itself. So two members
 * have to miss it, and both need their memory. The one with the better log
 * tries first. If the logs are equal, the one with the lower number does.
 */
bool petal_failover_may_run(const struct petal_failover *failover,
			    const struct petal_record_cursor *end,
			    uint64_t now_ns);

/**
 * petal_failover_may_run_last() - whether to propose it with the last memory
 *
 * All other members have to be there, and each of them has lost its memory or
 * its log.
 */
bool petal_failover_may_run_last(const struct petal_failover *failover,
				 uint64_t now_ns);

/**
 * petal_failover_may_run_cold() - whether to propose it with disks
 * @end: where our log ends
 * @memories: members, including this one, that are there with memory that may
 *	have more than the disks. If there is any, the disks do not speak.
 */
bool petal_failover_may_run_cold(const struct petal_failover *failover,
				 const struct petal_record_cursor *end,
				 unsigned memories, uint64_t now_ns);

/**
 * petal_failover_has_all() - whether a log has every acknowledged record
 * @end: where the log ends; the log may speak for its member
 * @all_epoch: from this epoch on, all members had every acknowledged record; 0:
 *	there is no such epoch
 */
bool petal_failover_has_all(const struct petal_record_cursor *end,
			    uint32_t all_epoch);

/**
 * petal_failover_may_run_alone() - whether to propose it without other members
 * @patience_ns: how long to wait for the others
 *
 * The caller's log must have every acknowledged record.
 */
bool petal_failover_may_run_alone(const struct petal_failover *failover,
				  uint64_t patience_ns, uint64_t now_ns);

/**
 * petal_failover_fence() - begin to collect answers to FENCE(@epoch)
 * @quorum: PETAL_FAILOVER_QUORUM; or 1 if an operator accepts a loss, or if
 *	this member may go on alone
 * @least: the least voice with which an answer counts
 */
void petal_failover_fence(struct petal_failover *failover, uint32_t epoch,
			  unsigned quorum, enum petal_failover_voice least);

/**
 * petal_failover_fenced() - note that a member has made its promise
 * @epoch: the promised epoch. The call does nothing if FENCE asked for another
 *	one.
 * @voice: what the log comes from; NONE: the member has no log, or no vote
 * @end: where its log ends
 */
void petal_failover_fenced(struct petal_failover *failover, unsigned member,
			   uint32_t epoch, enum petal_failover_voice voice,
			   const struct petal_record_cursor *end);

/**
 * petal_failover_lacks() - note how many records a member has lost
 * @records: how many more its memory once had than its log has; 0: it still has
 *	that memory
 *
 * Call it after petal_failover_fenced(), which sets the number to unknown.
 */
void petal_failover_lacks(struct petal_failover *failover, unsigned member,
			  uint32_t epoch, uint64_t records);

/**
 * petal_failover_doubt() - note that a member's log comes from a disk in doubt
 *
 * Call it after petal_failover_fenced().
 */
void petal_failover_doubt(struct petal_failover *failover, unsigned member,
			  uint32_t epoch, uint32_t doubt);

/**
 * petal_failover_is_doubted() - whether a member may have had more than all logs that have answered
 */
bool petal_failover_is_doubted(const struct petal_failover *failover,
			       unsigned member);

/**
 * petal_failover_best() - find the member with the best log
 *
 * The function compares the answers that count. If these are too few, it waits
 * for all members, and compares all their logs.
 *
 * Return: a member, which is this one if no other log is better; -EAGAIN until
 * enough members have answered.
 */
int petal_failover_best(const struct petal_failover *failover);

/**
 * petal_failover_may_lack() - whether the best log may lack records
 *
 * This is possible if petal_failover_best() had to decide without a quorum.
 */
bool petal_failover_may_lack(const struct petal_failover *failover);

/**
 * petal_failover_lost() - how many acknowledged records the best log may lack
 * @best: the result of petal_failover_best()
 *
 * Return: the most that may be lost; 0: nothing is lost; or
 * PETAL_FAILOVER_UNKNOWN.
 */
uint64_t petal_failover_lost(const struct petal_failover *failover,
			     unsigned best);

#endif
