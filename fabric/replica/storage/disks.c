/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a log of each ring in this node's journal. fabric/protocol/replication/runs.h
 * decides what is kept, and this file does it. At any time the journal reads a
 * ring from the memory of one slot, and one batch of the ring is in flight.
 *
 * The journal drops records when they are finished, and this disk has the record that says so. If
 * a log has begun again, it also keeps the older one until the new one is whole. A batch that finds
 * no room waits until the journal has moved older ones (fabric/journal/bases.h).
 */
#include "fabric/replica/storage/disks.h"

#include <errno.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/storage/high_water.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/checksums.h"
#include "fabric/replica/core/membership.h"
#include "shm/error.h"
#include "shm/invariant.h"

/* Notes it only once, because each look at the log reads all of it. */
void replica_disks_note_damage(struct daemon_ring *ring, const char *when)
{
	if (ring->damaged)
		return;
	ring->damaged = true;
	replica_say(ring->daemon, DAEMON_WARNING,
		    "ring '%s': a record is damaged in this node's memory, "
		    "found %s: the next epoch repairs it",
		    ring->config.name, when);
}

/* The next epoch writes the log from memory again, as after a repair of that memory. */
static void replace_run(struct replica *d, uint64_t key)
{
	struct daemon_disk *disk =
		replica_slots_disk(d, PETAL_RUNS_KEY_RING(key));
	struct daemon_ring *ring =
		replica_slots_by_id(d, PETAL_RUNS_KEY_RING(key));

	if (disk == NULL || disk->runs.run != PETAL_RUNS_KEY_RUN(key) ||
	    disk->bad_run == disk->runs.run || ring == NULL ||
	    ring->config.recovering ||
	    !(ring->role == DAEMON_PRIMARY ||
	      (ring->role == DAEMON_BACKUP && ring->backup.whole)))
		return;
	disk->bad_run = disk->runs.run;
	replica_awake_ring(ring)->damaged = true;
	ring->mended = true;
	replica_say(
		d, DAEMON_WARNING,
		"ring '%s': the journal in '%.900s' has damaged records, so "
		"the next epoch writes them again from memory: check the disk",
		ring->config.name, d->config.dir);
}

void replica_disks_repair(struct replica *d)
{
	uint64_t key = 0;

	while ((key = d->world.journal.bases_lost(d->journal, key)) != 0)
		replace_run(d, key);
}

struct daemon_disk *replica_disks_of(struct replica *d, uint64_t id)
{
	struct daemon_disk *disk = replica_slots_disk(d, id);

	if (disk == NULL)
		disk = replica_slots_disk(d, 0);
	if (disk == NULL && d->disk_count < DAEMON_RESTORED_MAX)
		disk = &d->disks[d->disk_count++];
	if (disk != NULL && disk->ring != id)
		*disk = (struct daemon_disk){
			.ring = id,
			.runs.highest = petal_promise_silent(&d->promise, id),
		};
	return disk;
}

bool replica_disks_is_new(struct replica *d, uint64_t id)
{
	const struct daemon_disk *disk = replica_disks_of(d, id);

	return disk != NULL && disk->runs.highest == 0;
}

static int attach(struct daemon_ring *ring, uint32_t run)
{
	const struct replica_journal *journal = &ring->daemon->world.journal;

	return (petal_log_is_sparse(&ring->log) ? journal->attach_sparse
						: journal->attach)(
		ring->daemon->journal, PETAL_RUNS_KEY(ring->config.id, run),
		ring->log.data, ring->config.data_bytes);
}

int replica_disks_move(struct daemon_ring *ring)
{
	struct daemon_disk *disk =
		replica_disks_of(ring->daemon, ring->config.id);

	if (disk == NULL)
		return -ENOSPC;
	if (disk->open_bytes != ring->config.data_bytes)
		ring->daemon->journal_look_ns = 0; /* for the reserve */
	disk->open_bytes = ring->config.data_bytes;
	return disk->runs.run == 0 ? 0 : attach(ring, disk->runs.run);
}

/*
 * Drops all finished batches but the last one. That one tells this disk after a
 * power cut how far the log went.
 */
static void trim(struct replica *d, struct daemon_disk *disk)
{
	uint64_t pos = disk->runs.trim_pos;

	if (pos >= disk->runs.end.pos && disk->runs.end.pos > 0)
		pos = disk->runs.end.pos - 1;
	if (pos == disk->trimmed_pos)
		return;
	disk->trimmed_pos = pos;
	d->world.journal.trim(d->journal,
			      PETAL_RUNS_KEY(disk->ring, disk->runs.run), pos);
}

/*
 * Whether the positions of the ring's log are those of its run in the journal.
 * A log that has begun again has other positions, and gets a run of its own
 * with its first batch.
 */
static bool is_of_run(const struct daemon_ring *ring,
		      const struct petal_runs *runs)
{
	const struct petal_record_cursor *journaled_to =
		ring->role == DAEMON_PRIMARY
			? &ring->primary.replication.journaled_to
			: &ring->backup.journaled_to;

	/*
	 * An end without an lsn is from replica_restore_pass(), and the log is
	 * the same.
	 */
	return runs->end.lsn == 0 ||
	       petal_runs_next(runs, journaled_to) == runs->run;
}

bool replica_disks_goes_on(const struct daemon_ring *ring,
			   const struct petal_record_cursor *journaled_to)
{
	const struct daemon_disk *disk =
		replica_slots_disk(ring->daemon, ring->config.id);
	uint32_t next;

	if (disk == NULL)
		return false;
	next = petal_runs_next(&disk->runs, journaled_to);
	return next == 1 || (next == disk->runs.run && disk->runs.whole &&
			     disk->data_bytes == ring->config.data_bytes);
}

void replica_disks_trim(struct daemon_ring *ring, uint64_t done_pos,
			uint64_t seen_pos, uint64_t disk_pos)
{
	struct daemon_disk *disk =
		replica_slots_disk(ring->daemon, ring->config.id);

	if (disk == NULL || disk->runs.run == 0 ||
	    !is_of_run(ring, &disk->runs))
		return;
	petal_runs_trim(&disk->runs, done_pos, seen_pos, disk_pos);
	trim(ring->daemon, disk);
}

/*
 * Promises not to speak by a run that is dropped. The next start may find a
 * part of it in the file.
 */
static bool silence(struct replica *d, uint64_t id, uint32_t run)
{
	return petal_promise_silence(&d->promise, id, run) == 0 &&
	       petal_promise_flush(&d->promise) == 0;
}

/*
 * Lets the journal stop reading the run before, if another one has begun, and
 * drop the run that is not needed.
 */
static void put_away(struct replica *d, const struct daemon_disk *disk,
		     uint32_t before, uint32_t dropped)
{
	if (before != disk->runs.run && before != dropped && before != 0)
		d->world.journal.retire(d->journal,
					PETAL_RUNS_KEY(disk->ring, before));
	if (dropped != 0)
		d->world.journal.detach(d->journal,
					PETAL_RUNS_KEY(disk->ring, dropped));
}

/* The trim position for the header of a batch that ends at @to_pos. */
static uint64_t done_with(const struct daemon_ring *ring,
			  const struct petal_runs *runs, uint64_t to_pos)
{
	const struct petal_primary *primary = &ring->primary;
	const struct petal_backup *backup = &ring->backup;

	if (ring->role == DAEMON_PRIMARY)
		return petal_runs_done(runs, primary->trim_pos,
				       primary->accepted.pos, to_pos);
	return petal_runs_done(runs, backup->trim_pos, backup->seen_pos,
			       to_pos);
}

/*
 * Whether a batch has a damaged record. Records are checked when they arrive, and usually go to the
 * disk at once. Those of a new run, of an earlier epoch or after a hang may have been in memory for
 * long, and must neither replace nor spoil a good run.
 */
static bool is_damaged(const struct daemon_ring *ring,
		       const struct petal_runs *runs,
		       const struct petal_record_cursor *from,
		       const struct petal_record_cursor *to)
{
	const struct petal_recovery batch = { .log = &ring->log,
					      .base = *from,
					      .end = *to };
	bool is_fresh = runs->whole &&
			petal_runs_next(runs, from) == runs->run &&
			!ring->superseded && ring->daemon->hang.since_ns == 0;

	return !is_fresh && petal_recovery_check(&batch, NULL) < 0;
}

static int append(const struct daemon_ring *ring,
		  const struct petal_journal_range *range)
{
	struct petal_journal_sum sums[DAEMON_SUMS_MAX];
	unsigned count = replica_checksums_find(&ring->log, range->from_pos,
						range->to_pos, sums);

	return ring->daemon->world.journal.append_summed(ring->daemon->journal,
							 range, sums, count);
}

int replica_disks_journal(struct daemon_ring *ring,
			  const struct petal_record_cursor *from,
			  const struct petal_record_cursor *to,
			  uint64_t whole_pos)
{
	struct replica *d = ring->daemon;
	struct daemon_disk *disk = replica_slots_disk(d, ring->config.id);
	struct petal_journal_range range = {
		.from_pos = from->pos,
		.to_pos = to->pos,
		.from_lsn = from->lsn + 1,
		.to_lsn = to->lsn,
		.whole_pos = whole_pos,
		.epoch = ring->config.epoch,
	};
	uint32_t run, before;
	int err = 0;

	if (!ring->journaling || disk == NULL)
		return -EAGAIN;
	/*
	 * All batches of a run have one size, because restore.c reads them into
	 * one ring. No log goes on from this lsn, so another run begins.
	 */
	if (disk->data_bytes != ring->config.data_bytes)
		disk->runs.end.lsn = UINT64_MAX;
	/* A log without unfinished records would continue its damaged run. */
	if (disk->bad_run != 0 && disk->bad_run == disk->runs.run &&
	    disk->runs.whole && whole_pos > from->pos &&
	    from->pos <= (ring->role == DAEMON_PRIMARY ? ring->primary.trim_pos
						       : ring->backup.trim_pos))
		disk->runs.end.lsn = UINT64_MAX;
	if (is_damaged(ring, &disk->runs, from, to)) {
		replica_disks_note_damage(ring,
					  "before it was written to disk");
		return -EAGAIN;
	}
	before = disk->runs.run;
	run = petal_runs_next(&disk->runs, from);
	range.ring = PETAL_RUNS_KEY(ring->config.id, run);
	range.trim_pos = run == before ? done_with(ring, &disk->runs, to->pos)
				       : from->pos;
	/*
	 * A run that is whole stays so, even if the batch that said it is
	 * dropped.
	 */
	if (run == before && disk->runs.whole)
		range.whole_pos = from->pos;
	if (run != before)
		err = attach(ring, run);
	if (err == 0)
		err = append(ring, &range);
	if (err < 0 && run != before)
		d->world.journal.detach(d->journal, range.ring);
	if (err < 0)
		return err;
	d->batches++;
	if (run != before)
		disk->trimmed_pos = 0;
	disk->data_bytes = ring->config.data_bytes;
	disk->last = *to;
	put_away(d, disk, before,
		 petal_runs_given(&disk->runs, from, to, whole_pos));
	return 0;
}

void replica_disks_durable(struct replica *d,
			   const struct petal_journal_done *done)
{
	struct daemon_disk *disk =
		replica_slots_disk(d, PETAL_RUNS_KEY_RING(done->ring));

	PETAL_INVARIANT("journal.reports_each_batch_once", d->batches > 0);
	d->batches--;
	if (disk == NULL || done->status < 0)
		return;
	put_away(d, disk, 0,
		 petal_runs_durable(&disk->runs, PETAL_RUNS_KEY_RUN(done->ring),
				    done->to_pos));
	/* The batch before this one may be dropped. */
	trim(d, disk);
}

bool replica_disks_retire(struct replica *d, uint64_t id)
{
	const struct daemon_disk *disk = replica_slots_disk(d, id);

	return disk == NULL || disk->runs.run == 0 ||
	       d->world.journal.retire(d->journal,
				       PETAL_RUNS_KEY(id, disk->runs.run)) !=
		       -EBUSY;
}

bool replica_disks_forget(struct replica *d, uint64_t id)
{
	struct daemon_disk *disk = replica_slots_disk(d, id);
	enum daemon_tie tie = replica_tie_of(d, id);
	uint64_t keys[2];

	replica_high_water_forget(d, id);
	if (disk == NULL)
		return true;
	/*
	 * The ring goes on without this node, which may become a member again.
	 * This old log must not speak then.
	 */
	if (tie != DAEMON_TIE_NONE && !silence(d, id, disk->runs.highest))
		return false;
	keys[0] = PETAL_RUNS_KEY(id, disk->runs.before);
	keys[1] = PETAL_RUNS_KEY(id, disk->runs.run);
	for (unsigned i = 0; i < 2; i++) {
		if (d->world.journal.detach(d->journal, keys[i]) == -EBUSY)
			return false;
	}
	disk->ring = 0;
	return true;
}
