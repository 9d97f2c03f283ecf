/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_PRIVATE_H

#include "fabric/protocol/backlog/state.h"

/**
 * DOC: private - the functions that copy a primary's records to the members and the journal
 *
 *    replicate.c  the journal, the levels, the primary's own records, and the end of the log
 *    members.c    sends records to the two backups, and reads their acknowledgements
 *    stamps.c     the random part of the messages' names
 *
 * Each other file has a header of its own:
 *
 *    backup.c     the other side: a member that receives records
 *    gate.c       lets a backup hold a record as soon as it has landed
 *    device.c     copies through memory that the hosts share
 *    failover.c   chooses the next primary, and its log
 *    recovery.c   takes that log over into the next epoch's memory
 *    repair.c     finds and repairs damaged records
 *    runs.c       the successive logs that a disk has of one ring
 *    quota.c      stops new messages before the journal is full
 *    times.c      how long messages wait, and how long programs work on them
 */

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
 * Completes and publishes a record of the primary itself, whose payload is written. For a copy of
 * older records, set carry.end_pos to the claim's end first. Any other record counts as work.
 */
int primary_publish(struct petal_primary *p,
		    const struct petal_mpsc_claim *claim, uint32_t type,
		    uint32_t length);

/* Publishes a record without a payload. The next step accepts it. */
int primary_put(struct petal_primary *p, uint32_t type);

/*
 * Sends each connected member the records that it lacks, as far as its memory
 * has room.
 */
void primary_send_all(struct petal_primary *p);

/*
 * Writes the orders line to members that wait for it, unless they still need
 * the old messages: see primary/compaction.h.
 */
void primary_order_members(struct petal_primary *p);

/* Asks the registry to count members that have caught up. */
void primary_admit_learners(struct petal_primary *p);

/* Draws the tag of this epoch, and tells takers all stamps: fabric/log/stamps.h. */
void primary_open_stamps(struct petal_primary *p);

/* Sends and journals the accepted records, and raises the levels. */
void primary_replicate(struct petal_primary *p, enum primary_part part);
/* Notes how far this memory goes, for the next petald that finds it. */
void primary_note_last(struct petal_primary *p);
/* Ends the log, because its bytes make no sense. */
void primary_halt(struct petal_primary *p);

/* Whether a connected member still lacks the last copies. Until it has them, nothing is trimmed. */
bool primary_carry_is_under_way(const struct petal_primary *p);
/* Whether memory may come free as soon as the members and their disks have caught up. */
bool primary_waits_for_members(const struct petal_primary *p);

/* The one call up to backlog/: a member that has joined needs a new list of the packs. */
void primary_join_shelves(struct petal_primary *p, unsigned member);

#endif
