/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/space.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "fabric/replica/awake.h"
#include "fabric/replica/doze.h"
#include "fabric/replica/say.h"
#include "fabric/replica/slots.h"
#include "shm/error.h"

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
/* The longest batch, unless its first record is longer. */
#define BATCH_BYTES(capacity) ((capacity) / 16)
/* A waiting batch is tried again sooner, because the loop sleeps 1 s at most. */
#define RETRY_NS PETAL_S(2)
/*
 * A batch takes so much besides its records, at most: the header, and a part of
 * a block at both ends.
 */
#define RENEW_BATCH_BYTES (UINT64_C(3) * PETAL_JOURNAL_BLOCK_BYTES)

struct daemon_disk *daemon_space_find(struct replica *d, uint64_t id)
{
	uint16_t *hint = &d->disk_hints[daemon_slots_hint(id)];

	if (id != 0 && d->disks[*hint].ring == id)
		return &d->disks[*hint];
	for (unsigned i = 0; i < d->disk_count; i++) {
		if (d->disks[i].ring == id) {
			*hint = (uint16_t)i;
			return &d->disks[i];
		}
	}
	return NULL;
}

uint64_t daemon_space_batch_bytes(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	return BATCH_BYTES(stats.capacity_bytes);
}

/*
 * The space that a copy of so many bytes may leave unused, because one of its
 * batches does not fit at the end of the file. A batch has at least one whole
 * record, which may be long.
 */
static uint64_t gap_of(uint64_t data_bytes, uint64_t bytes,
		       uint64_t batch_bytes)
{
	uint64_t gap = data_bytes / 4 + PETAL_RECORD_ALIGN;

	if (gap > PETAL_LOG_RECORD_BYTES_MAX)
		gap = PETAL_LOG_RECORD_BYTES_MAX;
	if (gap < batch_bytes)
		gap = batch_bytes;
	return bytes < gap ? bytes : gap;
}

/* The quota and the reserve count on the longest batches, which gives a small journal a margin. */
static uint64_t gap_bytes(uint64_t data_bytes, uint64_t bytes)
{
	return gap_of(data_bytes, bytes, PETAL_LOG_BATCH_BYTES);
}

/* The space that a copy needs now. Shorter batches leave a smaller gap, but have more headers. */
static uint64_t with_gap(const struct daemon_ring *ring, uint64_t bytes)
{
	uint64_t batch_bytes = daemon_space_batch_bytes(ring->daemon);
	uint64_t most = gap_bytes(ring->config.data_bytes, bytes);
	uint64_t gap = gap_of(ring->config.data_bytes, bytes, batch_bytes) +
		       bytes / batch_bytes * RENEW_BATCH_BYTES;

	return bytes + (gap < most ? gap : most);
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
static struct daemon_ring *renewing(struct replica *d)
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
 * The space that a resized ring still needs to write its log again. It is twice the bytes,
 * because of headers and the end of the file. Without this space, a disk would give up the old log.
 */
static uint64_t resized_bytes(const struct daemon_ring *ring)
{
	const struct daemon_disk *disk;

	/* A log that stands still would hold the other rings back for ever. */
	if (!ring->used || !ring->journaling || !is_stepped(ring) ||
	    (ring->role == DAEMON_BACKUP && !ring->backup.started))
		return 0;
	disk = daemon_space_find(ring->daemon, ring->config.id);
	if (disk == NULL || !disk->is_resized || disk->runs.before == 0 ||
	    disk->runs.end.pos >= disk->runs.whole_pos)
		return 0;
	return 2 *
	       (disk->runs.whole_pos - disk->runs.end.pos + RENEW_BATCH_BYTES);
}

/* Whether a ring may take @bytes of the journal beside the resized rings. */
static bool spares_resized(const struct daemon_ring *ring, uint64_t bytes)
{
	struct replica *d = ring->daemon;
	struct petal_journal_stats stats;
	uint64_t needed = 0;
	bool any = false;

	for (unsigned i = 0; d->has_resized && i < d->disk_count; i++)
		any |= d->disks[i].is_resized;
	d->has_resized = any;
	for (unsigned i = 0; any && i < d->slots_end; i++)
		needed += resized_bytes(&d->rings[i]);
	if (needed == 0 || resized_bytes(ring) != 0)
		return true;
	d->world.journal.stats(d->journal, &stats);
	return needed + bytes <= stats.capacity_bytes - stats.used_bytes;
}

bool daemon_space_leaves_room(struct daemon_ring *ring,
			      const struct petal_journal_range *range)
{
	struct replica *d = ring->daemon;
	uint64_t bytes = range->to_pos - range->from_pos + RENEW_BATCH_BYTES;
	struct petal_journal_stats stats;
	struct daemon_ring *other;

	if (d->renewing != ring->config.id && !spares_resized(ring, bytes))
		return false;
	if (d->renewing == 0 || d->renewing == ring->config.id)
		return true;
	other = renewing(d);
	if (other == NULL)
		return true;
	d->world.journal.stats(d->journal, &stats);
	/* This batch may leave the end of the file unused, too. */
	return with_gap(other, renewal_bytes(other)) + 2 * bytes <=
	       stats.capacity_bytes - stats.used_bytes;
}

/* The bytes from a ring's oldest unfinished record to the end of its log. */
static uint64_t kept_bytes(const struct daemon_ring *ring)
{
	if (ring->role == DAEMON_PRIMARY)
		return ring->primary.accepted.pos - ring->primary.trim_pos;
	return ring->role == DAEMON_BACKUP
		       ? ring->backup.cursor.pos - ring->backup.trim_pos
		       : 0;
}

/* The space that these bytes take in a journal. */
static uint64_t with_headers(uint64_t bytes)
{
	return bytes + (bytes / PETAL_LOG_BATCH_BYTES + 1) * RENEW_BATCH_BYTES;
}

static uint64_t live_bytes(const struct daemon_ring *ring)
{
	return with_headers(kept_bytes(ring));
}

/*
 * Whether the journal reads a log from this slot. A start may open a past epoch, whose slot gets no
 * log. That slot stays attached to the journal until the ring opens.
 */
static bool is_read(const struct daemon_ring *ring)
{
	return ring->used && ring->journaling &&
	       !(ring->closing && ring->role == DAEMON_BACKUP &&
		 ring->backup.cursor.lsn == 0);
}

/*
 * Whether the journal keeps the records of this slot. A closed ring may have only a log from before
 * the start, which the journal has never read from memory. A new primary gets the journal only in
 * its first step.
 */
static bool is_kept(struct replica *d, const struct daemon_ring *ring)
{
	const struct daemon_disk *disk;

	if (!ring->used || ring->journaling || ring->closing ||
	    (!ring->superseded && ring->role != DAEMON_PRIMARY))
		return is_read(ring);
	disk = daemon_space_find(d, ring->config.id);
	return disk == NULL || disk->reader == NULL || !is_read(disk->reader) ||
	       disk->reader->config.id != ring->config.id;
}

static void add_load(struct daemon_load *load, uint64_t kept,
		     uint64_t data_bytes, bool dozes)
{
	uint64_t live = with_headers(kept);
	/* Empty rings must not fill a small journal by their headers. */
	uint64_t bytes = kept < RENEW_BATCH_BYTES ? kept : live;

	if (gap_bytes(data_bytes, bytes) > load->quota_gap)
		load->quota_gap = gap_bytes(data_bytes, bytes);
	if (gap_bytes(data_bytes, live) > load->live_gap)
		load->live_gap = gap_bytes(data_bytes, live);
	load->quota_bytes += bytes;
	load->live_bytes += live;
	load->memory_bytes += data_bytes;
	load->count++;
	load->dozing += dozes;
}

void daemon_space_note_load(const struct daemon_ring *ring,
			    struct daemon_sleeper *sleeper)
{
	sleeper->kept_bytes = kept_bytes(ring);
	sleeper->data_bytes = ring->journaling ? ring->config.data_bytes : 0;
}

static struct daemon_load load_of(struct replica *d)
{
	struct daemon_load load = { 0 };

	for (unsigned i = 0; !d->awake.has_load && i < d->slots_end; i++) {
		const struct daemon_sleeper *sleeper = &d->awake.sleepers[i];

		if (sleeper->data_bytes != 0)
			add_load(&load, sleeper->kept_bytes,
				 sleeper->data_bytes, true);
	}
	if (!d->awake.has_load)
		d->awake.load = load;
	d->awake.has_load = true;
	load = d->awake.load;
	DAEMON_EACH_AWAKE (d, i) {
		const struct daemon_ring *ring = &d->rings[i];

		if (is_kept(d, ring))
			add_load(&load, kept_bytes(ring),
				 ring->config.data_bytes,
				 daemon_doze_is_agreed(ring));
	}
	return load;
}

bool daemon_space_is_crowded(const struct replica *d)
{
	return d->disk_count > DAEMON_OLD_RINGS_MAX;
}

struct petal_quota_journal daemon_space_load(struct replica *d)
{
	struct petal_quota_journal journal = { .is_blocked = d->journal_full };
	struct daemon_load load = load_of(d);
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	journal.capacity_bytes = stats.capacity_bytes;
	if (stats.frozen)
		return journal;
	journal.load_bytes = 2 * load.quota_bytes + load.quota_gap;
	journal.memory_bytes = load.memory_bytes;
	journal.ring_count = load.count;
	if (daemon_space_is_crowded(d) && d->quota.stage == PETAL_QUOTA_ROOMY &&
	    load.dozing > 0)
		journal.ring_count -=
			load.dozing - 1 - load.dozing / DAEMON_SPACE_DOZING;
	return journal;
}

static uint64_t all_live_bytes(struct replica *d)
{
	return load_of(d).live_bytes;
}

/*
 * The ring that has the oldest batch, and so keeps all space behind it. NULL: a
 * renewal of that ring cannot help.
 */
static struct daemon_ring *oldest_ring(struct replica *d,
				       const struct petal_journal_stats *stats)
{
	uint64_t id = PETAL_RUNS_KEY_RING(stats->oldest_ring);
	struct daemon_disk *disk = id == 0 ? NULL : daemon_space_find(d, id);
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

static bool may_renew(const struct daemon_ring *ring)
{
	return ring != NULL && is_stepped(ring) && !ring->damaged;
}

/*
 * The space that a batch of @ring has to leave for renewals.
 *
 * @ring: NULL: any ring but the one with the oldest batch
 */
static uint64_t reserve_bytes(struct replica *d, const struct daemon_ring *ring,
			      const struct petal_journal_stats *stats)
{
	const struct daemon_ring *oldest = oldest_ring(d, stats);
	struct daemon_load load = load_of(d);
	uint64_t all = stats->capacity_bytes, live = load.live_bytes;
	uint64_t copied = live, gap = load.live_gap, need;
	bool is_oldest = ring != NULL &&
			 ring->config.id ==
				 PETAL_RUNS_KEY_RING(stats->oldest_ring);
	/* A closed ring needs its renewal when it opens, so the others keep the room for it. */
	bool is_useful = may_renew(oldest) ? fits_again(oldest, stats)
					   : !is_oldest;

	if (is_oldest)
		copied -= live_bytes(ring) < live ? live_bytes(ring) : live;
	/* The copies pass the end of the file once, so the largest gap counts. */
	need = copied + (copied < gap ? copied : gap);
	if (need <= RESERVE_SHORT(all) ||
	    (live + need + RESERVE_DONE(all) <= all && is_useful))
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
 * Whether the ring stays closed until this batch is on disks. Nobody can take
 * the messages of a closed ring, so waiting would free no space. Large batches
 * of other rings than the oldest one could use up the reserve, and still wait.
 */
static bool opens_ring(const struct daemon_ring *ring,
		       const struct petal_journal_range *range,
		       const struct petal_journal_stats *stats)
{
	return ring->config.recovering &&
	       petal_ring_config_least(&ring->config) >= PETAL_LEVEL_DISK2 &&
	       (range->ring == stats->oldest_ring ||
		range->to_pos - range->from_pos <= PETAL_JOURNAL_BLOCK_BYTES);
}

/*
 * Whether only the takers of this ring can free the journal: it has the oldest batch, and no room
 * for a renewal. At a disk level, their acknowledgements count only when they are on disks. The
 * quota keeps new messages out of the reserve.
 */
static bool unblocks_takers(const struct daemon_ring *ring,
			    const struct petal_journal_range *range,
			    const struct petal_journal_stats *stats)
{
	return range->ring == stats->oldest_ring &&
	       petal_ring_config_least(&ring->config) >= PETAL_LEVEL_DISK2 &&
	       ring->daemon->quota.stage >= PETAL_QUOTA_FULL &&
	       !fits_again(ring, stats);
}

/*
 * Whether the ring has the oldest batch, and its next batch would take the room of a renewal that
 * frees space. While the batch waits, the renewal begins and writes these records, too.
 *
 * @used_bytes: of the journal, with that batch
 */
static bool awaits_renewal(struct daemon_ring *ring,
			   const struct daemon_disk *disk, uint64_t used_bytes,
			   const struct petal_journal_stats *stats)
{
	struct replica *d = ring->daemon;
	uint64_t all = stats->capacity_bytes;

	/* A backup begins no renewal before its log is whole, which may need this batch. */
	if (daemon_space_is_waiting(d, disk) &&
	    d->now_ns - disk->waits_ns >= DAEMON_SPACE_FULL_NS)
		return false;
	return ring == oldest_ring(d, stats) && may_renew(ring) &&
	       fits_again(ring, stats) &&
	       used_bytes + with_gap(ring, live_bytes(ring)) > all &&
	       load_of(d).live_bytes + RESERVE_DONE(all) <= stats->used_bytes;
}

bool daemon_space_leaves_reserve(struct daemon_ring *ring,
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
	ring->daemon->world.journal.stats(ring->daemon->journal, &stats);
	bytes += stats.used_bytes;
	if (bytes < RENEW_USED(stats.capacity_bytes) || stats.frozen ||
	    stats.live_batches == 0 || frees_oldest(ring, range, &stats) ||
	    opens_ring(ring, range, &stats) ||
	    unblocks_takers(ring, range, &stats))
		return true;
	if (awaits_renewal(ring, disk, bytes, &stats))
		return false;
	reserve = reserve_bytes(ring->daemon, ring, &stats);
	return reserve == 0 || bytes + reserve <= stats.capacity_bytes;
}

bool daemon_space_is_waiting(const struct replica *d,
			     const struct daemon_disk *disk)
{
	return disk->ring != 0 && disk->waits_ns != 0 &&
	       d->now_ns < disk->refused_ns + RETRY_NS;
}

void daemon_space_note_waiting(struct replica *d, struct daemon_disk *disk)
{
	if (!daemon_space_is_waiting(d, disk))
		disk->waits_ns = d->now_ns;
	disk->refused_ns = d->now_ns;
	d->waiting_end_ns = d->now_ns + RETRY_NS;
}

/* Since when a ring waits for room; or PETAL_CLOCK_NEVER. */
static uint64_t waiting_since_ns(const struct replica *d)
{
	uint64_t since_ns = PETAL_CLOCK_NEVER;

	for (unsigned i = 0; d->now_ns < d->waiting_end_ns && i < d->disk_count;
	     i++) {
		if (daemon_space_is_waiting(d, &d->disks[i]) &&
		    d->disks[i].waits_ns < since_ns)
			since_ns = d->disks[i].waits_ns;
	}
	return since_ns;
}

/* Notes it only once, because each look at the log reads all of it. */
void daemon_space_note_damage(struct daemon_ring *ring, const char *when)
{
	if (ring->damaged)
		return;
	ring->damaged = true;
	replica_say(ring->daemon, DAEMON_WARNING,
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
static void refresh_old(struct replica *d, uint64_t used_bytes)
{
	for (unsigned i = 0; i < d->disk_count; i++) {
		const struct daemon_disk *disk = &d->disks[i];
		struct daemon_ring *ring;

		if (disk->ring == 0 ||
		    disk->runs.trim_pos < disk->runs.end.pos ||
		    disk->has_left ||
		    d->journaled_bytes - disk->batch_at < used_bytes / 2)
			continue;
		ring = daemon_awake_find(d, disk->ring);
		if (ring == NULL)
			continue;
		if (ring->role == DAEMON_PRIMARY)
			petal_primary_refresh(&ring->primary);
		else if (ring->role == DAEMON_BACKUP)
			petal_backup_refresh(&ring->backup);
	}
}

/* Whether a sleeping ring has a batch in the journal only to tell where its log ends. */
static bool may_leave(struct replica *d, const struct daemon_disk *disk)
{
	const struct daemon_ring *ring;

	if (disk == NULL || disk->ring == 0 || disk->has_left ||
	    !disk->runs.whole || disk->last.lsn == 0 ||
	    disk->runs.trim_pos < disk->runs.end.pos)
		return false;
	ring = daemon_slots_by_id(d, disk->ring);
	return ring != NULL && daemon_awake_sleeps(ring);
}

/*
 * A record for each of many idle rings, in each lap of the journal, would slow the busy rings down.
 * So one write of a file notes where all their logs end: see rests.h.
 */
static bool let_sleepers_go(struct replica *d,
			    const struct petal_journal_stats *stats)
{
	if (d->hang.is_hung || d->now_ns < d->leave_ns ||
	    !may_leave(d, daemon_space_find(
				  d, PETAL_RUNS_KEY_RING(stats->oldest_ring))))
		return false;
	daemon_rests_sweep(d);
	for (unsigned i = 0; i < d->disk_count; i++) {
		const struct daemon_disk *disk = &d->disks[i];

		if (may_leave(d, disk))
			daemon_rests_put(
				d, &(struct daemon_rest){
					   PETAL_RUNS_KEY(disk->ring,
							  disk->runs.run),
					   disk->data_bytes, disk->last });
	}
	if (!daemon_rests_write(d)) {
		d->leave_ns = d->now_ns + RETRY_NS;
		return false;
	}
	for (unsigned i = 0; i < d->disk_count; i++) {
		struct daemon_disk *disk = &d->disks[i];

		if (!may_leave(d, disk) ||
		    !daemon_rests_have(d, disk->ring, &disk->last))
			continue;
		disk->has_left = true;
		d->world.journal.trim(
			d->journal, PETAL_RUNS_KEY(disk->ring, disk->runs.run),
			disk->runs.end.pos);
	}
	return true;
}

/* Whether batches wait for room, or soon will. */
static bool is_tight(struct replica *d, const struct petal_journal_stats *stats)
{
	uint64_t all = stats->capacity_bytes;

	return waiting_since_ns(d) != PETAL_CLOCK_NEVER ||
	       stats->used_bytes + reserve_bytes(d, NULL, stats) +
			       RENEW_ROOM(all) >
		       all;
}

/* Free space in one piece needs no margin for the end of the file, but only room for headers. */
static bool fits_exactly(const struct daemon_ring *ring,
			 const struct petal_journal_stats *stats)
{
	uint64_t all = stats->capacity_bytes, bytes = live_bytes(ring);
	uint64_t batches = 2 * (bytes / BATCH_BYTES(all) + 1);

	return stats->is_wrapped &&
	       bytes + batches * RENEW_BATCH_BYTES <= all - stats->used_bytes;
}

static bool is_worth_renewing(struct replica *d, const struct daemon_ring *ring,
			      const struct petal_journal_stats *stats)
{
	uint64_t all = stats->capacity_bytes, live = all_live_bytes(d);

	if (live + RESERVE_DONE(all) <= stats->used_bytes &&
	    fits_again(ring, stats) && is_tight(d, stats))
		return true;
	if (d->journal_full && live + RENEW_DONE(all) <= stats->used_bytes &&
	    fits_exactly(ring, stats))
		return true;
	return (is_table_full(stats) ||
		live + RENEW_DONE(all) <= stats->used_bytes) &&
	       with_gap(ring, live_bytes(ring)) + RENEW_ROOM(all) <=
		       all - stats->used_bytes;
}

bool daemon_space_has_room(const struct daemon_ring *ring)
{
	struct petal_journal_stats stats;

	ring->daemon->world.journal.stats(ring->daemon->journal, &stats);
	return fits_again(ring, &stats) &&
	       spares_resized(ring, with_gap(ring, live_bytes(ring)));
}

/*
 * Lets rings forget known ids, because the finished records of these ids may be
 * most of what the journal keeps. Each ring may keep its share of the space
 * that a renewal has to free. The ring with the oldest batch forgets in any
 * case, because it may have found no room for a renewal. If enough is finished,
 * only that ring is in the way, and the others keep their ids.
 */
static void forget_ids(struct replica *d, const struct daemon_ring *oldest,
		       const struct petal_journal_stats *stats)
{
	uint64_t shared = RENEW_DONE(stats->capacity_bytes);
	bool refuses = d->quota.stage >= PETAL_QUOTA_FULL;
	bool is_one = !refuses &&
		      stats->table_used < FORGET_USED(stats->table_batches) &&
		      all_live_bytes(d) + shared <= stats->used_bytes;

	if (d->now_ns < d->forget_ns ||
	    (!refuses &&
	     stats->used_bytes < FORGET_USED(stats->capacity_bytes) &&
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
		if (ring == oldest || kept_bytes(ring) > 0)
			daemon_awake_ring(ring);
		if (ring->role == DAEMON_PRIMARY)
			petal_primary_forget(&ring->primary,
					     ring->primary.trim_pos);
		else if (ring->role == DAEMON_BACKUP)
			petal_backup_forget(&ring->backup);
	}
}

void daemon_space_renew(struct replica *d)
{
	struct petal_journal_stats stats;
	struct daemon_ring *ring;
	int err = -EBUSY;

	d->world.journal.stats(d->journal, &stats);
	if (stats.used_bytes < RENEW_USED(stats.capacity_bytes) &&
	    !is_table_full(&stats) && waiting_since_ns(d) == PETAL_CLOCK_NEVER)
		return;
	if (daemon_space_is_crowded(d) && let_sleepers_go(d, &stats))
		d->world.journal.stats(d->journal, &stats);
	refresh_old(d, stats.used_bytes);
	if (renewing(d) != NULL)
		return;
	ring = oldest_ring(d, &stats);
	if (ring == NULL || ring->damaged ||
	    !is_worth_renewing(d, ring, &stats)) {
		forget_ids(d, ring, &stats);
		return;
	}
	daemon_awake_ring(ring);
	if (ring->role == DAEMON_PRIMARY)
		err = petal_primary_renew(&ring->primary);
	else if (ring->role == DAEMON_BACKUP)
		err = petal_backup_renew(&ring->backup);
	if (err == -PETAL_ECORRUPT)
		daemon_space_note_damage(
			ring, "while its log was written to the journal again");
	if (err < 0)
		return;
	d->renewing = ring->config.id;
	d->counts.renewals++;
}

const char *daemon_space_oldest(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used &&
		    d->rings[i].config.id ==
			    PETAL_RUNS_KEY_RING(stats.oldest_ring))
			return d->rings[i].config.name;
	}
	return "";
}

static void say_full(const struct replica *d,
		     const struct petal_journal_stats *stats)
{
	const char *name = daemon_space_oldest(d);
	char advice[128] = "take messages, or delete rings";

	if (name[0] != '\0')
		snprintf(advice, sizeof(advice),
			 "take the messages of ring '%s', which has the oldest "
			 "ones, or delete that ring",
			 name);
	replica_say(d, DAEMON_WARNING,
		    "the journal is full, %" PRIu64 " of %" PRIu64 " MiB and a "
		    "reserve, so levels disk2 and disk3 wait: %s",
		    stats->used_bytes >> 20, stats->capacity_bytes >> 20,
		    advice);
}

/* A busy journal may refuse for a moment, which is not worth a line. */
static void say_refusal(struct replica *d)
{
	if (d->quota.stage < PETAL_QUOTA_FULL) {
		if (d->said_refuses)
			replica_say(d, DAEMON_NOTICE,
				    "the journal takes new messages again");
		d->said_refuses = false;
		d->refuses_ns = 0;
	} else if (d->refuses_ns == 0) {
		d->refuses_ns = d->now_ns;
	} else if (!d->said_refuses && d->now_ns - d->refuses_ns >= TELL_NS) {
		d->said_refuses = true;
		replica_say(
			d, DAEMON_WARNING,
			"the journal is full for new messages, so producers "
			"wait: let takers finish messages, or raise "
			"journal_bytes");
	}
}

void daemon_space_look(struct replica *d)
{
	uint64_t since_ns = waiting_since_ns(d), all, used;
	struct petal_journal_stats stats;

	/* While all batches wait, none ends and begins a renewal. */
	if (since_ns != PETAL_CLOCK_NEVER)
		daemon_space_renew(d);
	if (d->quota.stage >= PETAL_QUOTA_FULL && d->now_ns >= d->forget_ns) {
		d->world.journal.stats(d->journal, &stats);
		forget_ids(d, NULL, &stats);
	}
	if (d->now_ns < d->journal_look_ns)
		return;
	d->journal_look_ns = d->now_ns + LOOK_NS;
	say_refusal(d);
	d->world.journal.stats(d->journal, &stats);
	all = stats.capacity_bytes;
	used = stats.used_bytes;
	/* Deleted rings may leave no batch that would free their space. */
	if (used >= RENEW_USED(all)) {
		d->world.journal.reclaim(d->journal);
		daemon_space_renew(d);
	}
	if (used + RENEW_ROOM(all) <= all &&
	    (since_ns == PETAL_CLOCK_NEVER ||
	     d->now_ns - since_ns < DAEMON_SPACE_FULL_NS)) {
		if (d->journal_full)
			replica_say(d, DAEMON_NOTICE,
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

/* The memory of the rings of which a node is a member. */
struct memory {
	uint64_t bytes;
	uint64_t largest_bytes;
};

static struct memory memory_of(const struct replica *d, uint32_t node,
			       uint64_t more_bytes)
{
	struct memory memory = { more_bytes, more_bytes };

	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (!ring->used || ring->closing || ring->superseded ||
		    ring->config.is_sparse ||
		    petal_ring_config_member(&ring->config, node) < 0)
			continue;
		memory.bytes += ring->config.data_bytes;
		if (ring->config.data_bytes > memory.largest_bytes)
			memory.largest_bytes = ring->config.data_bytes;
	}
	return memory;
}

static bool is_small(const struct replica *d, uint32_t node,
		     struct memory memory)
{
	uint64_t bytes = (uint64_t)d->peers[node].journal_kib << 10;
	struct petal_journal_stats stats;

	if (node == d->config.self) {
		d->world.journal.stats(d->journal, &stats);
		bytes = stats.capacity_bytes;
	}
	return bytes != 0 &&
	       petal_quota_is_small(bytes, memory.bytes, memory.largest_bytes);
}

bool daemon_space_is_small(struct replica *d, uint32_t node)
{
	struct daemon_peer *peer = &d->peers[node];

	/* A list of many rings asks for each of them. */
	if (peer->small_ns != d->now_ns || !daemon_space_is_crowded(d))
		peer->is_small = is_small(d, node, memory_of(d, node, 0));
	peer->small_ns = d->now_ns;
	return peer->is_small;
}

void daemon_space_warn(struct replica *d, const char *name, uint64_t data_bytes)
{
	struct memory memory = memory_of(d, d->config.self, data_bytes);

	if (is_small(d, d->config.self, memory))
		replica_say(d, DAEMON_WARNING,
			    "ring '%s' may fill the journal, because all rings "
			    "together have %" PRIu64 " MiB of memory: expected "
			    "journal_bytes of at least four times that",
			    name, memory.bytes >> 20);
}

bool daemon_space_is_half_full(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	return stats.used_bytes >= RENEW_USED(stats.capacity_bytes);
}
