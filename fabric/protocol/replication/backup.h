/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_BACKUP_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_BACKUP_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"
#include "fabric/protocol/replication/recovery.h"
#include "fabric/protocol/replication/renewal.h"
#include "fabric/log/sessions.h"
#include "rings/record.h"

/**
 * DOC: backup - replicates a ring as one of its two backups
 *
 * The primary writes its records into the backup's memory, at the same offsets,
 * by one-sided writes. It does not say when they arrive. So the backup's CPU
 * looks at the place of the next record. The record is there if its lsn, its
 * epoch and all checksums are right. Then M moves past it. The journal writes
 * the record from the same memory, and then D moves.
 *
 *    D <= M <= what has arrived
 *
 * A primary that copies and checks the records by itself does not wait for M
 * (fabric/protocol/replication/gate.h). Its backup is passive: it looks only at records
 * that the primary has announced. Records that have landed on a device
 * (fabric/protocol/replication/device.h) are pulled into the log before each look.
 *
 * The log is whole when it has everything that the primary had accepted when
 * this member joined. Only then may it speak for this member if the primary is
 * lost: see fabric/protocol/replication/failover.h. A log that was restored from the
 * journal speaks for this member's disk, until it begins again.
 *
 * The backup does no I/O: see struct petal_backup_port.
 *
 * Threads: one.
 */

struct petal_backup_port {
	void *self;
	/*
	 * Write our acknowledgement line into the primary's memory. Returns 0,
	 * or -EAGAIN.
	 */
	int (*acknowledge)(void *self);
	/*
	 * The same as in struct petal_primary_port. petal_backup_journaled()
	 * follows.
	 */
	int (*journal)(void *self, const struct petal_record_cursor *from,
		       const struct petal_record_cursor *to, uint64_t trim_pos);
	/*
	 * The log has become whole, and this is not acknowledged yet. May be
	 * NULL.
	 */
	void (*whole)(void *self);
	/* Read the monotonic clock, when a memo has come. May be NULL. */
	uint64_t (*now_ns)(void *self);
};

struct petal_backup_counts {
	uint64_t records;
	uint64_t bytes;
	uint64_t corrupt; /* looks that found a damaged record */
	/* Lines to the primary; one may acknowledge many records. */
	uint64_t acks;
	uint64_t starts;
};

struct petal_backup {
	struct petal_log *log;
	struct petal_backup_port port;
	/* Set by petald before a start; NULL: all records land in the log. */
	struct petal_device_gate *device_gate;
	struct petal_record_cursor cursor; /* M */
	/* The journal was given everything before it. */
	struct petal_record_cursor journaled_to;
	uint64_t disk_pos; /* D */
	uint64_t trim_pos;
	uint64_t seen_pos; /* the records that say so end before it */
	uint64_t told_memory_pos;
	uint64_t told_disk_pos;
	uint64_t told_trim_pos;
	uint64_t whole_pos;
	uint64_t hurry_pos; /* end of the last record that waits for a disk */
	uint64_t prompt_pos; /* end of the last record that is not early (early.h) */
	uint64_t noted_pos;     /* sessions were noted up to here */
	uint64_t announced_pos; /* as a passive backup has read it last */
	uint64_t asks_pos;      /* M when the journal asked for a record */
	/* This member's index, and that of its acknowledgement line. */
	unsigned self;
	bool started;    /* the primary has said where the log continues */
	bool is_passive; /* set by petald */
	/* A write has ended since a long record was last found incomplete. */
	bool landed;
	bool fenced; /* a later epoch has begun, so nothing moves */
	bool whole;
	/* Has everything that its disk had at the start; set by petald. */
	bool remembers;
	bool exact; /* sessions has the records of this log, and no others */
	bool told;  /* the told_ fields are from this connection */
	uint64_t told_words; /* of the journal: PETAL_LOG_DISK_WORDS */
	bool journal_busy;
	bool journal_stale; /* the batch in flight belongs to an earlier log */
	/*
	 * The journal gets no batch, and reads nothing from this memory. petald
	 * sets it while the disk hangs: see petal_backup_thaw().
	 */
	bool journal_frozen;
	uint64_t batch_bytes; /* set by petald: see fabric/protocol/replication/pace.h */
	struct petal_renewal renewal;
	struct petal_sessions sessions;
	struct petal_memo_clock clock;
	struct petal_backup_counts counts;
};

void petal_backup_open(struct petal_backup *backup, struct petal_log *log,
		       unsigned self, const struct petal_backup_port *port);

/**
 * petal_backup_restore() - read records back from the journal at the start
 * @from: where they begin; its crc is not used
 * @bytes: whole records
 * @length: bytes of these records
 * @trim_pos: everything before it was done when the journal wrote its newest
 *	batch
 *
 * Call it for each batch, the oldest one first. If a batch does not follow the
 * previous one, the log begins again there. This is allowed only if everything
 * before the batch is done. Otherwise this member would claim records that it
 * does not have.
 *
 * Return: 0; -PETAL_ECORRUPT if the log may not begin there, or if the bytes
 * are not valid records. Earlier batches stay, and also the valid records at
 * the start of this one.
 */
int petal_backup_restore(struct petal_backup *backup,
			 const struct petal_record_cursor *from,
			 const void *bytes, uint64_t length, uint64_t trim_pos);

/**
 * petal_backup_restore_end() - take a log from the disk of which all records are done and dropped
 */
void petal_backup_restore_end(struct petal_backup *backup,
			      const struct petal_record_cursor *end);

/**
 * petal_backup_resume() - take over the log of an earlier process
 * @was_primary: that process was the ring's primary, and not a backup
 *
 * The function checks every kept record. After that the log is fenced, and
 * speaks for this member. A sealed log keeps its end, whatever has landed there.
 *
 * Return: 0; -PETAL_ECORRUPT if the log may lack records that the process has
 * acknowledged.
 */
int petal_backup_resume(struct petal_backup *backup, bool was_primary);

/**
 * petal_backup_seed() - begin with the log that the last epoch has left
 * @recovery: petal_recovery_copy() has copied it. If its log is NULL, only the
 *	state of the journal is taken over.
 */
void petal_backup_seed(struct petal_backup *backup,
		       const struct petal_recovery *recovery);

/**
 * petal_backup_start() - the primary says where the log continues
 * @whole_pos: the log is whole from there on
 * @sessions: the primary's table, for the log up to @whole_pos; NULL: our own
 *	table is right. A whole log that goes on keeps its own table, too.
 *
 * The primary may write into this memory at once, if the log continues at our
 * end, or if ours is empty. Offer the log only while no batch is in flight
 * (journal_busy), or while the journal is frozen. The answer may clear this
 * memory, and the journal reads the batch from there.
 *
 * Only the answer to the newest offer counts, because an older one was for
 * another log.
 *
 * Return: 0; 1 if our log was a different one, so it is cleared, and has to be
 * offered again before records come; -EBUSY if it should be cleared, but a
 * renewal has begun to read it after the offer. Then offer it again.
 */
int petal_backup_start(struct petal_backup *backup,
		       const struct petal_record_cursor *start,
		       uint64_t whole_pos,
		       const struct petal_sessions *sessions);

/**
 * petal_backup_expects() - whether the backup has to watch for its next record
 *
 * A passive one does so only if an announcement has overtaken the records.
 */
static inline bool petal_backup_expects(const struct petal_backup *backup)
{
	return !backup->is_passive ||
	       backup->cursor.pos < backup->announced_pos;
}

/**
 * petal_backup_stop() - the primary is gone: take what has landed, and acknowledge nothing more
 */
void petal_backup_stop(struct petal_backup *backup);

/**
 * petal_backup_held() - shut the gate, and find the end of the records that this member holds
 *
 * It takes no lock, and does not change @backup. So another process can call it after a kill.
 */
struct petal_record_cursor petal_backup_held(const struct petal_backup *backup);

/**
 * petal_backup_begin_new() - let the empty log of a new ring speak
 *
 * This member has acknowledged nothing, so its log is whole. Otherwise a ring would stay closed
 * whose primary is lost before a backup has joined.
 */
void petal_backup_begin_new(struct petal_backup *backup);

/**
 * petal_backup_fence() - a later epoch has begun: look a last time (I8)
 *
 * Valid records that have arrived still count. After that, M does not move, and
 * nothing is acknowledged.
 */
void petal_backup_fence(struct petal_backup *backup);

/**
 * petal_backup_leaves() - say what a fenced log leaves to the next epoch
 *
 * Return: 0; -PETAL_ECORRUPT if the first kept record is not valid.
 */
int petal_backup_leaves(const struct petal_backup *backup,
			struct petal_recovery *ret_recovery);

/**
 * petal_backup_step() - do all work that is possible now
 *
 * One call looks at PETAL_BACKUP_STEP_RECORDS records at most.
 *
 * Return: 0; 1 if there is more to do at once.
 */
int petal_backup_step(struct petal_backup *backup);
#define PETAL_BACKUP_STEP_RECORDS 4096u

/**
 * petal_backup_landed() - a write has arrived of which the primary is told
 *
 * A record of PETAL_LOG_LONG_BYTES or more comes in several writes, and in many
 * packets. This call says that its last part has arrived. So the backup does
 * not compute its checksum for each packet.
 */
void petal_backup_landed(struct petal_backup *backup);

/**
 * petal_backup_news() - whether a step may find a record or new orders
 */
bool petal_backup_news(const struct petal_backup *backup);

/**
 * petal_backup_flush() - journal everything that we have at once
 *
 * The batch does not wait for more records. Call this again whenever a batch
 * was journaled.
 *
 * Return: whether our disk has all of the log.
 */
bool petal_backup_flush(struct petal_backup *backup);

/**
 * petal_backup_journaled() - the journal has finished a batch, or has failed
 */
void petal_backup_journaled(struct petal_backup *backup, uint64_t end_pos,
			    int status);

/**
 * petal_backup_unjournal() - the journal has begun another log for this ring
 * @busy: a batch of the old log is in flight, and its end does not count here
 *
 * Use it for a fenced log. The kept records of this log are journaled again
 * from their beginning.
 */
void petal_backup_unjournal(struct petal_backup *backup, bool busy);

/**
 * petal_backup_thaw() - use the disk again after a hang
 *
 * If the log still has all records that the disk lacks, the journal goes on
 * where it was. Otherwise the rest of the log becomes a new run, as in a
 * renewal. The primary is told that the disk has failed until that run is
 * complete.
 *
 * The call does nothing while a batch is in flight, or if the log is damaged.
 */
void petal_backup_thaw(struct petal_backup *backup);

#endif
