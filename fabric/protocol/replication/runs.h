/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_RUNS_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_RUNS_H

#include <stdbool.h>
#include <stdint.h>

#include "rings/record.h"

/**
 * DOC: runs - the successive logs that a disk has of one ring
 *
 * A member's log sometimes begins again: its old log was not the beginning of
 * the primary's log, or went beyond the end of an epoch. The old log has
 * records that this disk has acknowledged. So the journal must keep it until
 * the new log has as much. Batches that follow each other without a gap form a
 * run. Each run has its own key in the journal. When the new run is complete,
 * the old one is dropped.
 *
 *    run 1  [batch][batch][batch]...........  speaks for the disk
 *    run 2       [batch][batch]...^ whole_pos  until run 2 is on disk up to there
 *
 * Always true: each batch continues the previous batch of its run, by position,
 * lsn and checksum. The last complete run has every record that this disk has
 * acknowledged, and that is not done. If no run is complete, and the first run
 * is there, the disk has never acknowledged anything.
 * Checked by the invariant runs.complete_run_is_kept, and by the test runs.
 *
 * The journal may forget finished messages. But a later record says that a
 * message is done. So the disk must keep the message until it has that record,
 * because otherwise a power cut would leave neither.
 *
 * The functions do no I/O. Threads: one.
 *
 * A new log may have lower positions than the old one. Under one key, the journal could free
 * batches that the new log still needs.
 */

/* The journal's key of a run. The id of a ring has 32 bits. */
#define PETAL_RUNS_KEY(ring, run) ((uint64_t)(run) << 32 | (ring))
#define PETAL_RUNS_KEY_RING(key) ((key) & UINT32_MAX)
#define PETAL_RUNS_KEY_RUN(key) ((uint32_t)((key) >> 32))

struct petal_runs {
	uint32_t run; /* the run that gets the batches; 0: none yet */
	/* The run that speaks until the present one is complete; 0: none. */
	uint32_t before;
	uint32_t highest; /* the highest number that any run had */
	bool whole;
	struct petal_record_cursor end; /* end of the last batch of this run */
	uint64_t whole_pos;             /* the run is complete from here on */
	uint64_t trim_pos; /* the run may forget everything before it */
	/* The next trim_pos, when the disk has next_seen_pos. */
	uint64_t next_trim_pos;
	uint64_t next_seen_pos;
};

/**
 * petal_runs_resume() - continue with what the journal had at the start
 * @run: the last complete run, or any if none is complete; 0: there is none
 * @highest: the highest number of any run in the journal
 * @end: the end of the log that was restored from it
 */
void petal_runs_resume(struct petal_runs *runs, uint32_t run, uint32_t highest,
		       bool whole, const struct petal_record_cursor *end,
		       uint64_t trim_pos);

/**
 * petal_runs_next() - say which run a batch will belong to
 *
 * The call changes nothing.
 */
uint32_t petal_runs_next(const struct petal_runs *runs,
			 const struct petal_record_cursor *from);

/**
 * petal_runs_given() - note that the journal was given a batch
 * @from, @to: its ends; a new run begins where the log begins
 * @whole_pos: from there on, the log has everything that its primary had
 *	accepted when this member joined
 *
 * Return: a run that is not needed any more, so the caller detaches it; or 0.
 */
uint32_t petal_runs_given(struct petal_runs *runs,
			  const struct petal_record_cursor *from,
			  const struct petal_record_cursor *to,
			  uint64_t whole_pos);

/**
 * petal_runs_durable() - note that a batch is on disk
 * @run: its run; if that is not the present one, nothing changes
 *
 * Return: the previous run if the present one is complete by this batch, so the
 * caller detaches it; or 0.
 */
uint32_t petal_runs_durable(struct petal_runs *runs, uint32_t run,
			    uint64_t to_pos);

/**
 * petal_runs_trim() - note which messages are done, and set trim_pos
 * @done_pos: all messages before it are done
 * @seen_pos: the records that say so end before it
 * @disk_pos: this disk has the log up to there
 */
void petal_runs_trim(struct petal_runs *runs, uint64_t done_pos,
		     uint64_t seen_pos, uint64_t disk_pos);

/**
 * petal_runs_done() - say what a batch may call done in its header
 * @done_pos, @seen_pos: the present values, as for petal_runs_trim()
 * @to_pos: the end of that batch, which is about to be written
 *
 * trim_pos waits until records are on disk, and the batch brings some of them.
 * If a batch named only trim_pos, the log after a power cut could have more
 * unfinished bytes than the ring has room for.
 */
uint64_t petal_runs_done(const struct petal_runs *runs, uint64_t done_pos,
			 uint64_t seen_pos, uint64_t to_pos);

#endif
