/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The journal is read before the registry has told which rings there are. So
 * the logs that it held wait here until their rings are opened. One log is kept
 * of each ring: see fabric/protocol/replication/runs.h. check.c drops the logs of rings
 * that do not exist any more.
 */
#include "fabric/replica/storage/restore.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/logging.h"
#include "shm/error.h"

/* A running node reads so much of a log in one round, because its other rings wait meanwhile. */
#define STEP_BATCHES 8u
#define STEP_BYTES (UINT64_C(4) << 20)

static struct daemon_restored *find(struct replica *d, uint64_t key)
{
	for (unsigned i = 0; i < d->restored_end; i++) {
		if (d->restored[i].key == key)
			return &d->restored[i];
	}
	return key == 0 && d->restored_end < DAEMON_RESTORED_MAX
		       ? &d->restored[d->restored_end++]
		       : NULL;
}

static void forget(struct daemon_restored *r)
{
	free(r->data);
	*r = (struct daemon_restored){ 0 };
}

static void begin(const struct replica *d, struct daemon_restored *r,
		  const struct petal_journal_range *range)
{
	forget(r);
	/*
	 * A ring that is too large for this host must not keep the others
	 * closed. So its records stay on the disk only.
	 */
	if (d->world.memory.room(d, range->data_bytes) != -ENOMEM)
		r->data = aligned_alloc(PETAL_JOURNAL_BLOCK_BYTES,
					range->data_bytes);
	r->key = range->ring;
	r->data_bytes = range->data_bytes;
	r->first_pos = range->from_pos;
	r->to_pos = range->from_pos;
}

static bool range_is_good(const struct petal_journal_range *range)
{
	return PETAL_RUNS_KEY_RING(range->ring) != 0 &&
	       PETAL_RUNS_KEY_RUN(range->ring) != 0 &&
	       range->data_bytes >= PETAL_LOG_DATA_BYTES_MIN &&
	       range->data_bytes <= PETAL_LOG_DATA_BYTES_MAX &&
	       (range->data_bytes & (range->data_bytes - 1)) == 0 &&
	       range->to_pos - range->from_pos <= range->data_bytes;
}

static bool read_record(const struct daemon_restored *r, uint64_t pos,
			struct petal_record_durable *ret_record)
{
	uint64_t at = pos & (r->data_bytes - 1);

	if (r->data_bytes - at < sizeof(*ret_record))
		return false;
	memcpy((void *)ret_record, r->data + at, sizeof(*ret_record));
	return true;
}

/*
 * Moves the beginning of the log behind the records that the next batch will
 * overwrite. Only the records themselves say where each one begins.
 */
static int make_way(struct daemon_restored *r, uint64_t to_pos)
{
	struct petal_record_durable record;

	while (r->first_pos < r->to_pos &&
	       to_pos - r->first_pos > r->data_bytes) {
		if (!read_record(r, r->first_pos, &record))
			return -PETAL_ECORRUPT;
		r->first_pos += petal_record_extent(record.record.length);
	}
	return 0;
}

static void put_bytes(struct daemon_restored *r,
		      const struct petal_journal_range *range,
		      const void *bytes)
{
	uint64_t length = range->to_pos - range->from_pos;
	uint64_t at = range->from_pos & (range->data_bytes - 1);
	uint64_t run = range->data_bytes - at;

	if (run > length)
		run = length;
	memcpy(r->data + at, bytes, run);
	memcpy(r->data, (const uint8_t *)bytes + run, length - run);
}

static int add_batch(const struct replica *d, struct daemon_restored *r,
		     const struct petal_journal_range *range, const void *bytes)
{
	int err = 0;

	if (!range_is_good(range))
		return -PETAL_ECORRUPT;
	if (r->key == 0 || r->to_pos != range->from_pos ||
	    r->data_bytes != range->data_bytes)
		begin(d, r, range);
	if (r->data != NULL)
		err = make_way(r, range->to_pos);
	if (err < 0)
		return err;
	if (r->data != NULL)
		put_bytes(r, range, bytes);
	r->to_pos = range->to_pos;
	r->epoch = range->epoch;
	r->trim_pos = range->trim_pos;
	r->whole_pos = range->whole_pos;
	r->whole |= range->to_pos >= range->whole_pos;
	return 0;
}

static int visit(void *arg, const struct petal_journal_range *range,
		 const void *bytes)
{
	struct replica *d = arg;
	struct daemon_restored *r = find(d, range->ring);

	if (r == NULL)
		r = find(d, 0);
	return r == NULL ? -ENOSPC : add_batch(d, r, range, bytes);
}

/*
 * Which one of two runs of a ring speaks for the disk: a whole one before
 * others, and then the later one.
 */
static bool speaks_before(const struct daemon_restored *a,
			  const struct daemon_restored *b)
{
	if (a->whole != b->whole)
		return a->whole;
	return a->key > b->key;
}

static struct daemon_restored *speaker_of(struct replica *d, uint64_t id)
{
	struct daemon_restored *best = NULL;

	for (unsigned i = 0; i < d->restored_end; i++) {
		struct daemon_restored *r = &d->restored[i];

		if (r->key != 0 && PETAL_RUNS_KEY_RING(r->key) == id &&
		    (best == NULL || speaks_before(r, best)))
			best = r;
	}
	return best;
}

static void drop(struct replica *d, struct daemon_restored *r)
{
	d->world.journal.detach(d->journal, r->key);
	forget(r);
}

/*
 * Drops the runs by which this node has promised not to speak. Some of their
 * batches may be missing, and nobody knows which. @only: one ring; 0: all.
 */
static void drop_silent(struct replica *d, uint64_t only)
{
	for (unsigned i = 0; i < d->restored_end; i++) {
		struct daemon_restored *r = &d->restored[i];
		uint64_t id = PETAL_RUNS_KEY_RING(r->key);

		if (r->key != 0 && (only == 0 || id == only) &&
		    PETAL_RUNS_KEY_RUN(r->key) <=
			    petal_promise_silent(&d->promise, id))
			drop(d, r);
	}
}

/* Adds a run of which the journal has no batch any more: see log_ends.h. */
static int add_rest(struct replica *d, const struct daemon_rest *rest)
{
	const struct petal_journal_range range = {
		.ring = rest->key,
		.data_bytes = rest->data_bytes,
		.from_pos = rest->end.pos,
		.to_pos = rest->end.pos,
	};
	struct daemon_restored *r =
		speaker_of(d, PETAL_RUNS_KEY_RING(rest->key));

	if (!range_is_good(&range) || rest->end.lsn == 0 ||
	    rest->end.pos % PETAL_RECORD_ALIGN != 0)
		return -PETAL_ECORRUPT;
	if ((r != NULL && r->whole) || find(d, rest->key) != NULL)
		return 0;
	r = find(d, 0);
	if (r == NULL)
		return -ENOSPC;
	begin(d, r, &range);
	r->trim_pos = rest->end.pos;
	r->epoch = rest->end.epoch;
	r->whole = true;
	r->rest = rest->end;
	return 0;
}

/*
 * Keeps one run of each ring: the one with everything that this disk has
 * acknowledged.
 */
static int choose(struct replica *d)
{
	drop_silent(d, 0);
	for (unsigned i = 0; i < d->restored_end; i++) {
		struct daemon_restored *r = &d->restored[i];
		struct daemon_restored *speaker;
		struct daemon_disk *disk;
		uint32_t run = PETAL_RUNS_KEY_RUN(r->key);

		if (r->key == 0)
			continue;
		speaker = speaker_of(d, PETAL_RUNS_KEY_RING(r->key));
		disk = replica_disks_of(d, PETAL_RUNS_KEY_RING(r->key));
		if (disk == NULL)
			return -ENOSPC;
		if (run > disk->runs.highest)
			disk->runs.highest = run;
		disk->runs.before = PETAL_RUNS_KEY_RUN(speaker->key);
		if (r != speaker)
			drop(d, r);
	}
	return 0;
}

/*
 * The disk gives up each run whose base is damaged, and all earlier ones, which may be incomplete.
 * It has no vote in that ring until the other members have filled a new run.
 */
static int silence_lost(struct replica *d)
{
	uint64_t key;

	while ((key = d->world.journal.bases_lost(d->journal, 0)) != 0) {
		int err = petal_promise_silence(&d->promise,
						PETAL_RUNS_KEY_RING(key),
						PETAL_RUNS_KEY_RUN(key));

		if (err == 0)
			err = petal_promise_flush(&d->promise);
		if (err == 0)
			err = d->world.journal.detach(d->journal, key);
		if (err < 0)
			return err;
		replica_say(
			d, DAEMON_WARNING,
			"'%.900s/bases.0' has damaged records of ring id %" PRIu64
			", or is missing: this disk does not count for that ring until the "
			"other members have sent its log again",
			d->config.dir, PETAL_RUNS_KEY_RING(key));
	}
	return 0;
}

int replica_restore_logs(struct replica *d)
{
	int err = d->world.journal.replay(d->journal, visit, d);

	if (err == 0)
		err = silence_lost(d);
	if (err == 0)
		err = replica_log_ends_read(d);
	for (unsigned i = 0; err == 0 && i < DAEMON_RESTS_MAX; i++) {
		if (d->rests.at[i].key != 0)
			err = add_rest(d, &d->rests.at[i]);
	}
	return err == 0 ? choose(d) : err;
}

static int restore_piece(struct petal_backup *backup,
			 const struct daemon_restored *r,
			 struct petal_record_cursor *from, uint64_t end)
{
	uint64_t at = from->pos & (r->data_bytes - 1);
	int err = petal_backup_restore(backup, from, r->data + at,
				       end - from->pos, r->trim_pos);

	*from = backup->cursor;
	return err;
}

static bool adopt(struct daemon_restored *r, struct petal_backup *backup)
{
	struct petal_record_cursor from = { .pos = r->first_pos,
					    .epoch = r->epoch };
	struct petal_record_durable first;
	uint64_t wrap;

	if (r->rest.lsn != 0) {
		petal_backup_restore_end(backup, &r->rest);
		return true;
	}
	/*
	 * Records that the journal has dropped were finished, even if its last
	 * header does not say so. The same is true for records that later ones
	 * have overwritten.
	 */
	if (r->first_pos > r->trim_pos)
		r->trim_pos = r->first_pos;
	/* This record is checked with all others when it is restored. */
	if (!read_record(r, r->first_pos, &first))
		return false;
	from.lsn = first.lsn - 1;
	wrap = (from.pos | (r->data_bytes - 1)) + 1;
	if (wrap >= r->to_pos)
		return restore_piece(backup, r, &from, r->to_pos) == 0;
	return restore_piece(backup, r, &from, wrap) == 0 &&
	       restore_piece(backup, r, &from, r->to_pos) == 0;
}

static struct petal_record_cursor find_end(const struct daemon_restored *r)
{
	struct petal_record_cursor end = r->rest;
	struct petal_record_durable record;

	for (uint64_t pos = r->first_pos;
	     r->data != NULL && pos < r->to_pos && read_record(r, pos, &record);
	     pos = end.pos)
		end = (struct petal_record_cursor){
			pos + petal_record_extent(record.record.length),
			record.lsn, record.epoch, record.hdr_crc
		};
	return end;
}

/* The run goes on where its log ends. */
static void resume(struct replica *d, const struct daemon_restored *r,
		   const struct petal_record_cursor *end, uint64_t trim_pos)
{
	struct daemon_disk *disk =
		replica_disks_of(d, PETAL_RUNS_KEY_RING(r->key));

	petal_runs_resume(&disk->runs, PETAL_RUNS_KEY_RUN(r->key),
			  disk->runs.highest, r->whole, end, trim_pos);
	disk->data_bytes = r->data_bytes;
	disk->last = end->lsn != 0 ? *end : find_end(r);
}

bool replica_restore_lacks(struct replica *d, uint64_t id)
{
	const struct daemon_restored *r = speaker_of(d, id);

	return r != NULL && r->data == NULL;
}

uint64_t replica_restore_bytes(struct replica *d,
			       const struct petal_ring_config *config)
{
	const struct daemon_restored *r;

	drop_silent(d, config->id);
	r = speaker_of(d, config->id);
	return r == NULL || r->data == NULL || r->epoch > config->epoch
		       ? config->data_bytes
		       : r->data_bytes;
}

/*
 * A kept incarnation without a log of the ring speaks by its disk, too. It has acknowledged
 * nothing from memory, or else the keeper would have that log (keep.c).
 */
void replica_restore_adopt(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_restored *r;
	bool good;

	/*
	 * The log may have waited here since this node was replaced in the
	 * ring.
	 */
	drop_silent(d, ring->config.id);
	r = speaker_of(d, ring->config.id);
	if (r == NULL) {
		/*
		 * A disk that never had a record of the ring lacks nothing, so
		 * it may speak.
		 */
		ring->backup.remembers =
			replica_disks_is_new(d, ring->config.id);
		return;
	}
	/* Our registry may be behind. Then a later epoch is about to come. */
	if (r->data == NULL || r->epoch > ring->config.epoch ||
	    r->data_bytes != ring->config.data_bytes)
		return;
	good = adopt(r, &ring->backup);
	/*
	 * A first run that is not whole may speak, too, because this disk has
	 * not acknowledged anything yet.
	 */
	ring->backup.remembers = good &&
				 (r->whole || PETAL_RUNS_KEY_RUN(r->key) == 1);
	if (good)
		resume(d, r, &ring->backup.cursor, ring->backup.trim_pos);
	else
		replica_say(d, DAEMON_WARNING,
			    "the journal's records of ring '%s' cannot be "
			    "read: this disk does not count when the ring is "
			    "recovered",
			    ring->config.name);
	forget(r);
}

/* The run that has all that this disk has acknowledged; 0: none. */
static uint32_t speaking_run(const struct petal_runs *runs)
{
	return runs->whole || runs->run == 1 ? runs->run : runs->before;
}

bool replica_restore_has_log(struct replica *d, uint64_t id)
{
	const struct daemon_disk *disk = replica_disks_of(d, id);
	uint32_t run;

	if (disk == NULL || speaker_of(d, id) != NULL)
		return false;
	run = speaking_run(&disk->runs);
	return disk->runs.highest == 0 ||
	       (run > petal_promise_silent(&d->promise, id) &&
		run != disk->bad_run);
}

struct step {
	struct daemon_ring *ring;
	unsigned batches;
	uint64_t bytes;
};

static int visit_again(void *arg, const struct petal_journal_range *range,
		       const void *bytes)
{
	struct step *step = arg;

	if (step->batches == STEP_BATCHES || step->bytes >= STEP_BYTES)
		return 1;
	step->batches++;
	step->bytes += range->to_pos - range->from_pos;
	return add_batch(step->ring->daemon, &step->ring->reread, range, bytes);
}

/* The log joins d->restored only when all is read, so that no epoch adopts a part of it. */
static int read_step(struct daemon_ring *ring, uint64_t key)
{
	struct daemon_restored *part = &ring->reread, *r;
	struct step step = { .ring = ring };
	struct replica *d = ring->daemon;
	int err;

	if (part->key != key)
		forget(part);
	err = d->world.journal.read(d->journal, key, part->to_pos, visit_again,
				    &step);
	if (err == 1)
		return -EINPROGRESS;
	/* Each step leaves a batch for the next. If that is gone, the whole run was trimmed. */
	if (err < 0 || step.batches == 0)
		return err;
	r = find(d, 0);
	if (r == NULL)
		return -ENOMEM;
	*r = *part;
	*part = (struct daemon_restored){ 0 };
	return 0;
}

void replica_restore_cancel(struct daemon_ring *ring)
{
	if (ring->reread.key != 0)
		forget(&ring->reread);
}

void replica_restore_free_record(struct daemon_ring *ring)
{
	free(ring->found.record);
	ring->found.record = NULL;
}

static int read_run(struct daemon_ring *ring, uint64_t key)
{
	struct replica *d = ring->daemon;
	const struct daemon_restored *r;
	int err = read_step(ring, key);

	for (unsigned i = 0; err == 0 && i < DAEMON_RESTS_MAX; i++) {
		if (d->rests.at[i].key == key)
			err = add_rest(d, &d->rests.at[i]);
	}
	if (err < 0)
		return err;
	r = find(d, key);
	if (r == NULL)
		return -ENODATA;
	return r->data == NULL ? -ENOMEM : 0;
}

int replica_restore_again(struct daemon_ring *ring,
			  int (*recall)(struct daemon_ring *ring))
{
	struct replica *d = ring->daemon;
	uint64_t id = ring->config.id;
	struct daemon_disk *disk = replica_disks_of(d, id);
	uint32_t latest = disk->runs.run, run = speaking_run(&disk->runs);
	int err = run == 0 ? 0 : read_run(ring, PETAL_RUNS_KEY(id, run));
	struct daemon_restored *r;

	if (err == -EINPROGRESS)
		return err;
	if (err == 0) {
		err = recall(ring);
	} else if (err != -ENOMEM) {
		replica_say(d, DAEMON_WARNING,
			    "ring '%s': the journal has no usable log (%s), so "
			    "this disk does not count in the recovery",
			    ring->config.name, petal_strerror(err));
		err = 0;
	}
	r = speaker_of(d, id);
	if (r != NULL)
		forget(r);
	if (err == 0 && ring->older == NULL)
		disk->bad_run = run;
	/* A later run that was never completed is dropped, as in choose(). */
	if (disk->runs.run != latest) {
		d->world.journal.detach(d->journal, PETAL_RUNS_KEY(id, latest));
		disk->trimmed_pos = 0;
	}
	return err;
}

void replica_restore_pass(struct replica *d, uint64_t id)
{
	struct daemon_restored *r = speaker_of(d, id);
	struct petal_record_cursor end = { 0 };

	if (r == NULL)
		return;
	/*
	 * The log in memory goes to the journal as another run, because no run
	 * goes on after lsn 0. But a ring at rest writes nothing, and so begins
	 * no run. Then this one has to be trimmed, or it would keep the space
	 * of all others.
	 */
	end.pos = r->to_pos;
	resume(d, r, &end, r->trim_pos);
	forget(r);
}

void replica_restore_sweep(struct replica *d,
			   bool (*is_known)(struct replica *d, uint64_t id))
{
	for (unsigned i = 0; i < d->restored_end; i++) {
		struct daemon_restored *r = &d->restored[i];

		if (r->key == 0 || is_known(d, PETAL_RUNS_KEY_RING(r->key)))
			continue;
		replica_disks_forget(d, PETAL_RUNS_KEY_RING(r->key));
		forget(r);
	}
}

void replica_restore_drop(struct replica *d)
{
	for (unsigned i = 0; i < d->restored_end; i++)
		forget(&d->restored[i]);
	for (unsigned i = 0; i < d->slots_end; i++) {
		replica_restore_cancel(&d->rings[i]);
		replica_restore_free_record(&d->rings[i]);
	}
}
