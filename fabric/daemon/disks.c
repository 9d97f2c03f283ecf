/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a log of each ring in this node's journal. fabric/protocol/runs.h
 * decides what is kept, and this file does it. At any time the journal reads a
 * ring from the memory of one slot, and one batch of the ring is in flight.
 *
 * Failure: the journal is full. Normally it drops records when they are
 * finished, and this disk has the record that says so. If a log has begun
 * again, it also keeps the older one until the new one is whole. But a ring
 * must not wait for space forever. So if the journal stays full, the older log
 * is dropped, and this disk has no vote until the new one is whole. If there is
 * no older log, finished records are dropped at once.
 *
 * To avoid that, a ring whose old batches keep the space of others is renewed
 * in time: see fabric/protocol/renewal.h. If the renewal finds a damaged record
 * in memory, the ring needs a new epoch first.
 *
 * A renewal needs free space, and a journal without it would stay full even if
 * most of it is finished. So new batches leave a reserve, and wait instead:
 *
 *    the journal has room for all unfinished   the reserve is
 *    records twice, and for an eighth more     a copy of these records
 *    less than that                            the same, but a quarter at most
 *
 * The reserve does not include the ring with the oldest batch for batches of
 * that ring. So a single ring can use the whole journal.
 */
#include "fabric/daemon/disks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "fabric/daemon/had.h"
#include "fabric/daemon/say.h"
#include "fabric/daemon/slots.h"
#include "fabric/daemon/tie.h"
#include "shm/clock.h"
#include "shm/error.h"

#define FULL_NS PETAL_S(1) /* a ring waits so long for room */
#define TELL_NS PETAL_S(5) /* a log line says then that it is full */
#define LOOK_NS PETAL_S(1)
/*
 * Rings are renewed if so much of the journal is in use, and so much is
 * finished.
 */
#define RENEW_USED(capacity) ((capacity) / 2)
#define RENEW_DONE(capacity) ((capacity) / 4)
/*
 * Rings forget ids if so much is in use, and a renewal would free too little.
 */
#define FORGET_USED(capacity) ((capacity) / 4 * 3)
#define FORGET_NS PETAL_MS(100) /* all members hear of it meanwhile */
/* A renewal leaves so much room, so that other rings go on meanwhile. */
#define RENEW_ROOM(capacity) ((capacity) / 16)
/* The reserve, if the journal is too small for a copy of all unfinished records. */
#define RESERVE_SHORT(capacity) ((capacity) / 4)
/* While batches wait, a renewal is worth its cost if so much is finished. */
#define RESERVE_DONE(capacity) ((capacity) / 8)
/* A waiting batch is tried again sooner, because the loop sleeps 1 s at most. */
#define RETRY_NS PETAL_S(2)
/*
 * A batch takes so much besides its records, at most: the header, and a part of
 * a block at both ends.
 */
#define RENEW_BATCH_BYTES (UINT64_C(3) * PETAL_JOURNAL_BLOCK_BYTES)

static struct daemon_disk *find(struct daemon *d, uint64_t id)
{
	for (unsigned i = 0; i < d->disk_count; i++) {
		if (d->disks[i].ring == id)
			return &d->disks[i];
	}
	return NULL;
}

struct daemon_disk *daemon_disks_of(struct daemon *d, uint64_t id)
{
	struct daemon_disk *disk = find(d, id);

	if (disk == NULL)
		disk = find(d, 0);
	if (disk == NULL && d->disk_count < DAEMON_RESTORED_MAX)
		disk = &d->disks[d->disk_count++];
	if (disk != NULL && disk->ring != id)
		*disk = (struct daemon_disk){
			.ring = id,
			.runs.highest = petal_promise_silent(&d->promise, id),
		};
	return disk;
}

bool daemon_disks_is_new(struct daemon *d, uint64_t id)
{
	const struct daemon_disk *disk = daemon_disks_of(d, id);

	return disk != NULL && disk->runs.highest == 0;
}

static int attach(struct daemon_ring *ring, uint32_t run)
{
	return petal_journal_attach(ring->daemon->journal,
				    PETAL_RUNS_KEY(ring->config.id, run),
				    ring->log.data, ring->config.data_bytes);
}

int daemon_disks_move(struct daemon_ring *ring)
{
	struct daemon_disk *disk =
		daemon_disks_of(ring->daemon, ring->config.id);

	if (disk == NULL)
		return -ENOSPC;
	return disk->runs.run == 0 ? 0 : attach(ring, disk->runs.run);
}

/*
 * Drops all finished batches but the last one. That one tells this disk after a
 * power cut how far the log went.
 */
static void trim(struct daemon *d, struct daemon_disk *disk)
{
	uint64_t pos = disk->runs.trim_pos;

	if (pos >= disk->runs.end.pos && disk->runs.end.pos > 0)
		pos = disk->runs.end.pos - 1;
	if (pos == disk->trimmed_pos)
		return;
	disk->trimmed_pos = pos;
	petal_journal_trim(d->journal,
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
		ring->role == DAEMON_PRIMARY ? &ring->primary.journaled_to
					     : &ring->backup.journaled_to;

	/*
	 * An end without an lsn is from daemon_restore_pass(), and the log is
	 * the same.
	 */
	return runs->end.lsn == 0 ||
	       petal_runs_next(runs, journaled_to) == runs->run;
}

bool daemon_disks_goes_on(const struct daemon_ring *ring,
			  const struct petal_record_cursor *journaled_to)
{
	const struct daemon_disk *disk = find(ring->daemon, ring->config.id);
	uint32_t next;

	if (disk == NULL)
		return false;
	next = petal_runs_next(&disk->runs, journaled_to);
	return next == 1 || (next == disk->runs.run && disk->runs.whole &&
			     disk->data_bytes == ring->config.data_bytes);
}

void daemon_disks_trim(struct daemon_ring *ring, uint64_t done_pos,
		       uint64_t seen_pos, uint64_t disk_pos)
{
	struct daemon_disk *disk = find(ring->daemon, ring->config.id);

	if (disk == NULL || disk->runs.run == 0 ||
	    !is_of_run(ring, &disk->runs))
		return;
	petal_runs_trim(&disk->runs, done_pos, seen_pos, disk_pos);
	trim(ring->daemon, disk);
}

static uint64_t refused_full(const struct daemon *d)
{
	struct petal_journal_stats stats;

	petal_journal_stats(d->journal, &stats);
	return stats.refused_full;
}

/*
 * Drops the last batch of the ring that keeps the oldest space, if all its
 * records are finished. Without a primary, a ring at rest gets no other record
 * that could replace this batch, and other rings cannot wait. The price: after
 * a power cut this disk does not know how far the log went.
 */
static void let_last_go(struct daemon *d)
{
	struct petal_journal_stats stats;
	struct daemon_disk *disk;

	petal_journal_stats(d->journal, &stats);
	disk = find(d, PETAL_RUNS_KEY_RING(stats.oldest_ring));
	if (stats.oldest_ring == 0 || disk == NULL ||
	    disk->runs.run != PETAL_RUNS_KEY_RUN(stats.oldest_ring) ||
	    disk->runs.trim_pos < disk->runs.end.pos)
		return;
	disk->trimmed_pos = disk->runs.end.pos;
	petal_journal_trim(d->journal, stats.oldest_ring, disk->trimmed_pos);
}

/*
 * Promises not to speak by a run that is dropped. The next start may find a
 * part of it in the file.
 */
static bool silence(struct daemon *d, uint64_t id, uint32_t run)
{
	return petal_promise_silence(&d->promise, id, run) == 0 &&
	       petal_promise_flush(&d->promise) == 0;
}

/*
 * Whether the log was restored from this disk, and no primary has completed it
 * yet. It must not be dropped.
 */
static bool is_cold(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_BACKUP && ring->backup.remembers &&
	       !ring->backup.whole;
}

/*
 * Makes room in a full journal, as described above, so that the next try may
 * find some. -PETAL_EDISK: nothing can be promised any more, so nobody may wait
 * for this disk.
 */
static int make_room(struct daemon_ring *ring, struct daemon_disk *disk,
		     uint32_t run)
{
	const struct petal_runs runs = disk->runs;
	struct daemon *d = ring->daemon;
	uint32_t before = 0;

	if (!is_cold(ring))
		before = petal_runs_give_up(&disk->runs, run != disk->runs.run);
	/*
	 * A renewal usually begins when a batch has ended, but there may be no
	 * batch in flight.
	 */
	daemon_disks_renew(d);
	let_last_go(d);
	if (before == 0) {
		disk->runs.next_seen_pos = 0;
		disk->runs.trim_pos = disk->runs.next_trim_pos;
		trim(d, disk);
		return d->promise.failed;
	}
	if (!silence(d, disk->ring, before)) {
		disk->runs = runs;
		return -PETAL_EDISK;
	}
	daemon_say(DAEMON_WARNING,
		   "ring '%s': the journal has no room for the old log beside "
		   "the new one: until the new one is complete, this disk "
		   "does not count after a power cut",
		   ring->config.name);
	petal_journal_detach(d->journal, PETAL_RUNS_KEY(disk->ring, before));
	return 0;
}

/*
 * The space that so many bytes may take. One of the batches may not fit at the
 * end of the file, and leave that unused. A batch has at least one whole
 * record, which may be long.
 */
static uint64_t with_gap(const struct daemon_ring *ring, uint64_t bytes)
{
	uint64_t gap = ring->config.data_bytes / 4 + PETAL_RECORD_ALIGN;

	if (gap > PETAL_LOG_RECORD_BYTES_MAX)
		gap = PETAL_LOG_RECORD_BYTES_MAX;
	if (gap < PETAL_LOG_BATCH_BYTES)
		gap = PETAL_LOG_BATCH_BYTES;
	return bytes + (bytes < gap ? bytes : gap);
}

/* The space that a renewal still needs in the journal. */
static uint64_t renewal_bytes(const struct daemon_ring *ring)
{
	const struct petal_renewal *renewal = ring->role == DAEMON_PRIMARY
						      ? &ring->primary.renewal
						      : &ring->backup.renewal;
	uint64_t bytes = renewal->end_pos - renewal->done_pos;

	return petal_renewal_goes_on(renewal)
		       ? bytes + (bytes / PETAL_LOG_BATCH_BYTES + 1) *
					 RENEW_BATCH_BYTES
		       : 0;
}

/*
 * Whether the log moves. If it stands still, its renewal never ends, and nobody
 * waits for that.
 */
static bool is_stepped(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY
		       ? !ring->primary.halted && !ring->primary.deposed
		       : !ring->backup.fenced;
}

/* The ring that is being renewed, or NULL. There is only one at a time. */
static struct daemon_ring *renewing(struct daemon *d)
{
	struct daemon_ring *ring =
		d->renewing == 0 ? NULL
				 : daemon_slots_journaled(
					   daemon_slots_by_id(d, d->renewing));

	if (ring == NULL || !is_stepped(ring) || renewal_bytes(ring) == 0)
		d->renewing = 0;
	return d->renewing == 0 ? NULL : ring;
}

/*
 * Whether this batch leaves enough room for the renewal of another ring, which
 * has to end before any space is freed. If not, the batch is tried again when
 * the renewal has written another one.
 */
static bool leaves_room(struct daemon_ring *ring,
			const struct petal_journal_range *range)
{
	struct daemon *d = ring->daemon;
	uint64_t bytes = range->to_pos - range->from_pos + RENEW_BATCH_BYTES;
	struct petal_journal_stats stats;
	struct daemon_ring *other;

	if (d->renewing == 0 || d->renewing == ring->config.id)
		return true;
	other = renewing(d);
	if (other == NULL)
		return true;
	petal_journal_stats(d->journal, &stats);
	/* This batch may leave the end of the file unused, too. */
	return with_gap(other, renewal_bytes(other)) + 2 * bytes <=
	       stats.capacity_bytes - stats.used_bytes;
}

/* The space that a ring's unfinished records take in a journal. */
static uint64_t live_bytes(const struct daemon_ring *ring)
{
	uint64_t bytes = 0, batches;

	if (ring->role == DAEMON_PRIMARY)
		bytes = ring->primary.accepted.pos - ring->primary.trim_pos;
	else if (ring->role == DAEMON_BACKUP)
		bytes = ring->backup.cursor.pos - ring->backup.trim_pos;
	batches = bytes / PETAL_LOG_BATCH_BYTES + 1;
	return bytes + batches * RENEW_BATCH_BYTES;
}

static uint64_t all_live_bytes(const struct daemon *d)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used && d->rings[i].journaling)
			bytes += live_bytes(&d->rings[i]);
	}
	return bytes;
}

/*
 * The ring that has the oldest batch, and so keeps all space behind it. NULL: a
 * renewal of that ring cannot help.
 */
static struct daemon_ring *oldest_ring(struct daemon *d,
				       const struct petal_journal_stats *stats)
{
	uint64_t id = PETAL_RUNS_KEY_RING(stats->oldest_ring);
	struct daemon_disk *disk = id == 0 ? NULL : find(d, id);
	struct daemon_ring *ring;

	if (disk == NULL || !disk->runs.whole ||
	    disk->runs.run != PETAL_RUNS_KEY_RUN(stats->oldest_ring))
		return NULL;
	ring = daemon_slots_journaled(daemon_slots_by_id(d, id));
	return ring != NULL && ring->journaling ? ring : NULL;
}

static bool fits_again(const struct daemon_ring *ring,
		       const struct petal_journal_stats *stats)
{
	return with_gap(ring, live_bytes(ring)) <=
	       stats->capacity_bytes - stats->used_bytes;
}

/*
 * The space that a batch of @ring has to leave for renewals.
 *
 * @ring: NULL: any ring but the one with the oldest batch
 */
static uint64_t reserve_bytes(struct daemon *d, const struct daemon_ring *ring,
			      const struct petal_journal_stats *stats)
{
	const struct daemon_ring *oldest = oldest_ring(d, stats);
	uint64_t all = stats->capacity_bytes, live = all_live_bytes(d);
	uint64_t copied = live, need = 0;

	if (ring != NULL &&
	    ring->config.id == PETAL_RUNS_KEY_RING(stats->oldest_ring))
		copied -= live_bytes(ring) < live ? live_bytes(ring) : live;
	/* The copies pass the end of the file once, so the largest gap counts. */
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used && d->rings[i].journaling &&
		    with_gap(&d->rings[i], copied) > need)
			need = with_gap(&d->rings[i], copied);
	}
	if (need <= RESERVE_SHORT(all) ||
	    (live + need + RESERVE_DONE(all) <= all && oldest != NULL &&
	     is_stepped(oldest) && !oldest->damaged &&
	     fits_again(oldest, stats)))
		return need;
	return RESERVE_SHORT(all);
}

/* Whether the ring has the oldest batch, and needs none of its records. */
static bool frees_oldest(const struct daemon_ring *ring,
			 const struct petal_journal_range *range,
			 const struct petal_journal_stats *stats)
{
	uint64_t done_pos = ring->role == DAEMON_PRIMARY
				    ? ring->primary.trim_pos
				    : ring->backup.trim_pos;

	return range->ring == stats->oldest_ring &&
	       done_pos >= stats->oldest_to_pos;
}

/*
 * Whether this batch leaves the reserve, or may use it. Batches that free space
 * may use it: those of a run that replaces another one, and those that finish
 * the oldest batch.
 */
static bool leaves_reserve(struct daemon_ring *ring,
			   const struct daemon_disk *disk,
			   const struct petal_journal_range *range)
{
	uint64_t bytes = range->to_pos - range->from_pos + RENEW_BATCH_BYTES;
	struct petal_journal_stats stats;
	uint64_t reserve;

	if (disk->runs.before != 0 ||
	    (disk->runs.run != 0 &&
	     disk->runs.run != PETAL_RUNS_KEY_RUN(range->ring)))
		return true;
	petal_journal_stats(ring->daemon->journal, &stats);
	bytes += stats.used_bytes;
	if (bytes < RENEW_USED(stats.capacity_bytes) || stats.frozen ||
	    stats.live_batches == 0 || frees_oldest(ring, range, &stats))
		return true;
	reserve = reserve_bytes(ring->daemon, ring, &stats);
	return reserve == 0 || bytes + reserve <= stats.capacity_bytes;
}

static bool is_waiting(const struct daemon *d, const struct daemon_disk *disk)
{
	return disk->ring != 0 && disk->waits_ns != 0 &&
	       d->now_ns < disk->refused_ns + RETRY_NS;
}

static void note_waiting(const struct daemon *d, struct daemon_disk *disk)
{
	if (!is_waiting(d, disk))
		disk->waits_ns = d->now_ns;
	disk->refused_ns = d->now_ns;
}

/* Since when a ring waits for room; or PETAL_CLOCK_NEVER. */
static uint64_t waiting_since_ns(const struct daemon *d)
{
	uint64_t since_ns = PETAL_CLOCK_NEVER;

	for (unsigned i = 0; i < d->disk_count; i++) {
		if (is_waiting(d, &d->disks[i]) &&
		    d->disks[i].waits_ns < since_ns)
			since_ns = d->disks[i].waits_ns;
	}
	return since_ns;
}

/* Unlike make_room(), this gives up no record. */
static void wait_for_reserve(struct daemon *d, struct daemon_disk *disk)
{
	d->refused_reserve += !is_waiting(d, disk);
	note_waiting(d, disk);
	if (d->now_ns - disk->waits_ns >= FULL_NS)
		let_last_go(d);
	petal_journal_reclaim(d->journal);
}

static int append(struct daemon_ring *ring, struct daemon_disk *disk,
		  const struct petal_journal_range *range)
{
	struct daemon *d = ring->daemon;
	int err;

	if (!leaves_room(ring, range))
		return -EAGAIN;
	if (!leaves_reserve(ring, disk, range)) {
		wait_for_reserve(d, disk);
		return -EAGAIN;
	}
	err = petal_journal_append(d->journal, range);
	if (err == 0) {
		disk->full_ns = 0;
		disk->waits_ns = 0;
		d->journaled_bytes += range->to_pos - range->from_pos +
				      PETAL_JOURNAL_BLOCK_BYTES;
		disk->batch_at = d->journaled_bytes;
	}
	if (err != -EAGAIN || refused_full(d) == d->refused_full)
		return err;
	d->refused_full = refused_full(d);
	note_waiting(d, disk);
	/*
	 * Usually the journal only has to write a note first that says what is
	 * free.
	 */
	if (disk->full_ns == 0)
		disk->full_ns = d->now_ns;
	else if (d->now_ns - disk->full_ns >= FULL_NS &&
		 make_room(ring, disk, PETAL_RUNS_KEY_RUN(range->ring)) < 0)
		return -PETAL_EDISK;
	return err;
}

/*
 * Lets the journal stop reading the run before, if another one has begun, and
 * drop the run that is not needed.
 */
static void put_away(struct daemon *d, const struct daemon_disk *disk,
		     uint32_t before, uint32_t dropped)
{
	if (before != disk->runs.run && before != dropped && before != 0)
		petal_journal_retire(d->journal,
				     PETAL_RUNS_KEY(disk->ring, before));
	if (dropped != 0)
		petal_journal_detach(d->journal,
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

int daemon_disks_journal(struct daemon_ring *ring,
			 const struct petal_record_cursor *from,
			 const struct petal_record_cursor *to,
			 uint64_t whole_pos)
{
	struct daemon *d = ring->daemon;
	struct daemon_disk *disk = find(d, ring->config.id);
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
		err = append(ring, disk, &range);
	if (err < 0 && run != before)
		petal_journal_detach(d->journal, range.ring);
	if (err < 0)
		return err;
	if (run != before)
		disk->trimmed_pos = 0;
	disk->data_bytes = ring->config.data_bytes;
	put_away(d, disk, before,
		 petal_runs_given(&disk->runs, from, to, whole_pos));
	return 0;
}

void daemon_disks_durable(struct daemon *d,
			  const struct petal_journal_done *done)
{
	struct daemon_disk *disk = find(d, PETAL_RUNS_KEY_RING(done->ring));

	if (disk == NULL || done->status < 0)
		return;
	put_away(d, disk, 0,
		 petal_runs_durable(&disk->runs, PETAL_RUNS_KEY_RUN(done->ring),
				    done->to_pos));
	/* The batch before this one may be dropped. */
	trim(d, disk);
}

/* Notes it only once, because each look at the log reads all of it. */
void daemon_disks_note_damage(struct daemon_ring *ring, const char *when)
{
	if (ring->damaged)
		return;
	ring->damaged = true;
	daemon_say(DAEMON_WARNING,
		   "ring '%s': a record is damaged in this node's memory, "
		   "found %s: the next epoch repairs it",
		   ring->config.name, when);
}

/* Many small batches may fill the journal's table long before its file. */
static bool is_table_full(const struct petal_journal_stats *stats)
{
	return stats->table_used >= RENEW_USED(stats->table_batches);
}

/*
 * Adds a record to rings at rest, so that their last batch can be dropped. Only
 * rings whose last batch is in the older half of the used space get one.
 */
static void refresh_old(struct daemon *d, uint64_t used_bytes)
{
	for (unsigned i = 0; i < d->disk_count; i++) {
		const struct daemon_disk *disk = &d->disks[i];
		struct daemon_ring *ring;

		if (disk->ring == 0 ||
		    disk->runs.trim_pos < disk->runs.end.pos ||
		    d->journaled_bytes - disk->batch_at < used_bytes / 2)
			continue;
		ring = daemon_slots_by_id(d, disk->ring);
		if (ring == NULL)
			continue;
		if (ring->role == DAEMON_PRIMARY)
			petal_primary_refresh(&ring->primary);
		else if (ring->role == DAEMON_BACKUP)
			petal_backup_refresh(&ring->backup);
	}
}

/* Whether batches wait for room, or soon will. */
static bool is_tight(struct daemon *d, const struct petal_journal_stats *stats)
{
	uint64_t all = stats->capacity_bytes;

	return waiting_since_ns(d) != PETAL_CLOCK_NEVER ||
	       stats->used_bytes + reserve_bytes(d, NULL, stats) +
			       RENEW_ROOM(all) >
		       all;
}

static bool is_worth_renewing(struct daemon *d, const struct daemon_ring *ring,
			      const struct petal_journal_stats *stats)
{
	uint64_t all = stats->capacity_bytes, live = all_live_bytes(d);

	if (live + RESERVE_DONE(all) <= stats->used_bytes &&
	    fits_again(ring, stats) && is_tight(d, stats))
		return true;
	return (is_table_full(stats) ||
		live + RENEW_DONE(all) <= stats->used_bytes) &&
	       with_gap(ring, live_bytes(ring)) + RENEW_ROOM(all) <=
		       all - stats->used_bytes;
}

bool daemon_disks_has_room(const struct daemon_ring *ring)
{
	struct petal_journal_stats stats;

	petal_journal_stats(ring->daemon->journal, &stats);
	return fits_again(ring, &stats);
}

/*
 * Lets rings forget known ids, because the finished records of these ids may be
 * most of what the journal keeps. Each ring may keep its share of the space
 * that a renewal has to free. The ring with the oldest batch forgets in any
 * case, because it may have found no room for a renewal. If enough is finished,
 * only that ring is in the way, and the others keep their ids.
 */
static void forget_ids(struct daemon *d, const struct daemon_ring *oldest,
		       const struct petal_journal_stats *stats)
{
	uint64_t shared = RENEW_DONE(stats->capacity_bytes);
	bool is_one = stats->table_used < FORGET_USED(stats->table_batches) &&
		      all_live_bytes(d) + shared <= stats->used_bytes;

	if (d->now_ns < d->forget_ns ||
	    (stats->used_bytes < FORGET_USED(stats->capacity_bytes) &&
	     stats->table_used < FORGET_USED(stats->table_batches) &&
	     waiting_since_ns(d) == PETAL_CLOCK_NEVER))
		return;
	d->forget_ns = d->now_ns + FORGET_NS;
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (!ring->used || !ring->journaling ||
		    (ring != oldest &&
		     (is_one || live_bytes(ring) * d->slots_end < shared)))
			continue;
		if (ring->role == DAEMON_PRIMARY)
			petal_primary_forget(&ring->primary,
					     ring->primary.trim_pos);
		else if (ring->role == DAEMON_BACKUP)
			petal_backup_forget(&ring->backup);
	}
}

void daemon_disks_renew(struct daemon *d)
{
	struct petal_journal_stats stats;
	struct daemon_ring *ring;
	int err = -EBUSY;

	petal_journal_stats(d->journal, &stats);
	if (stats.used_bytes < RENEW_USED(stats.capacity_bytes) &&
	    !is_table_full(&stats) && waiting_since_ns(d) == PETAL_CLOCK_NEVER)
		return;
	refresh_old(d, stats.used_bytes);
	if (renewing(d) != NULL)
		return;
	ring = oldest_ring(d, &stats);
	if (ring == NULL || ring->damaged ||
	    !is_worth_renewing(d, ring, &stats)) {
		forget_ids(d, ring, &stats);
		return;
	}
	if (ring->role == DAEMON_PRIMARY)
		err = petal_primary_renew(&ring->primary);
	else if (ring->role == DAEMON_BACKUP)
		err = petal_backup_renew(&ring->backup);
	if (err == -PETAL_ECORRUPT)
		daemon_disks_note_damage(
			ring, "while its log was written to the journal again");
	if (err < 0)
		return;
	d->renewing = ring->config.id;
	d->counts.renewals++;
}

const char *daemon_disks_oldest(const struct daemon *d)
{
	struct petal_journal_stats stats;

	petal_journal_stats(d->journal, &stats);
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used &&
		    d->rings[i].config.id ==
			    PETAL_RUNS_KEY_RING(stats.oldest_ring))
			return d->rings[i].config.name;
	}
	return "";
}

static void say_full(const struct daemon *d,
		     const struct petal_journal_stats *stats)
{
	const char *name = daemon_disks_oldest(d);
	char advice[128] = "take messages, or delete rings";

	if (name[0] != '\0')
		snprintf(advice, sizeof(advice),
			 "take the messages of ring '%s', which has the oldest "
			 "ones, or delete that ring",
			 name);
	daemon_say(DAEMON_WARNING,
		   "the journal is full, %" PRIu64 " of %" PRIu64 " MiB and a "
		   "reserve, so levels disk2 and disk3 wait: %s",
		   stats->used_bytes >> 20, stats->capacity_bytes >> 20,
		   advice);
}

void daemon_disks_look(struct daemon *d)
{
	uint64_t since_ns = waiting_since_ns(d), all, used;
	struct petal_journal_stats stats;

	/* While all batches wait, none ends and begins a renewal. */
	if (since_ns != PETAL_CLOCK_NEVER)
		daemon_disks_renew(d);
	if (d->now_ns < d->journal_look_ns)
		return;
	d->journal_look_ns = d->now_ns + LOOK_NS;
	petal_journal_stats(d->journal, &stats);
	all = stats.capacity_bytes;
	used = stats.used_bytes;
	/* Deleted rings may leave no batch that would free their space. */
	if (used >= RENEW_USED(all)) {
		petal_journal_reclaim(d->journal);
		daemon_disks_renew(d);
	}
	if (used + RENEW_ROOM(all) <= all &&
	    (since_ns == PETAL_CLOCK_NEVER || d->now_ns - since_ns < FULL_NS)) {
		if (d->journal_full)
			daemon_say(DAEMON_NOTICE,
				   "the journal has room again: %" PRIu64
				   " of %" PRIu64 " MiB are in use",
				   used >> 20, all >> 20);
		d->journal_full = false;
		d->journal_full_ns = 0;
	} else if (d->journal_full_ns == 0) {
		d->journal_full_ns = since_ns < d->now_ns ? since_ns
							  : d->now_ns;
	} else if (!d->journal_full &&
		   d->now_ns - d->journal_full_ns >= TELL_NS) {
		d->journal_full = true;
		say_full(d, &stats);
	}
}

void daemon_disks_warn(struct daemon *d, const char *name, uint64_t data_bytes)
{
	struct petal_journal_stats stats;

	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (ring->used && !ring->closing && !ring->superseded &&
		    ring->role != DAEMON_NOT_MEMBER)
			data_bytes += ring->config.data_bytes;
	}
	petal_journal_stats(d->journal, &stats);
	if (data_bytes > stats.capacity_bytes)
		daemon_say(DAEMON_WARNING,
			   "ring '%s' may fill the journal, because all rings "
			   "together have %" PRIu64 " MiB of memory: expected "
			   "journal_bytes of at least that",
			   name, data_bytes >> 20);
}

bool daemon_disks_retire(struct daemon *d, uint64_t id)
{
	const struct daemon_disk *disk = find(d, id);

	return disk == NULL || disk->runs.run == 0 ||
	       petal_journal_retire(d->journal,
				    PETAL_RUNS_KEY(id, disk->runs.run)) !=
		       -EBUSY;
}

bool daemon_disks_is_half_full(const struct daemon *d)
{
	struct petal_journal_stats stats;

	petal_journal_stats(d->journal, &stats);
	return stats.used_bytes >= RENEW_USED(stats.capacity_bytes);
}

bool daemon_disks_forget(struct daemon *d, uint64_t id)
{
	struct daemon_disk *disk = find(d, id);
	enum daemon_tie tie = daemon_tie_of(d, id);
	uint64_t keys[2];

	daemon_had_forget(d, id);
	if (disk == NULL)
		return true;
	/*
	 * The ring goes on without this node, which may become a member again.
	 * This old log must not speak then.
	 */
	if (tie == DAEMON_TIE_LOST && !silence(d, id, disk->runs.highest))
		return false;
	/*
	 * The journal keeps the records for a while, and the next start has to
	 * know that they may be dropped.
	 */
	if (tie == DAEMON_TIE_NONE && daemon_disks_is_half_full(d) &&
	    d->promise.count < PETAL_PROMISE_RINGS_MAX / 2)
		silence(d, id, disk->runs.highest);
	keys[0] = PETAL_RUNS_KEY(id, disk->runs.before);
	keys[1] = PETAL_RUNS_KEY(id, disk->runs.run);
	for (unsigned i = 0; i < 2; i++) {
		if (petal_journal_detach(d->journal, keys[i]) == -EBUSY)
			return false;
	}
	disk->ring = 0;
	return true;
}
