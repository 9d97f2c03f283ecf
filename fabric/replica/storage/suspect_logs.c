/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/suspect_logs.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"
#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define MAGIC UINT64_C(0x7462756f64746570) /* "petdoubt" */
#define VERSION 1u
#define NO_EPOCH UINT32_MAX
#define LOOK_NS PETAL_MS(200)

static_assert(offsetof(struct daemon_doubts, version) == 8 &&
		      offsetof(struct daemon_doubts, drop) == 16 &&
		      offsetof(struct daemon_doubts, at) == 32 &&
		      sizeof(struct daemon_doubt) == 16,
	      "layout");

static size_t length_of(const struct daemon_doubts *doubts)
{
	return offsetof(struct daemon_doubts, at) +
	       doubts->count * sizeof(doubts->at[0]);
}

static uint32_t crc_of(const struct daemon_doubts *doubts)
{
	size_t at = offsetof(struct daemon_doubts, drop);

	return petal_crc32c(VERSION, (const uint8_t *)doubts + at,
			    length_of(doubts) - at);
}

static void save(struct replica *d)
{
	struct daemon_doubts *doubts = &d->doubts;

	doubts->magic = MAGIC;
	doubts->version = VERSION;
	doubts->crc = crc_of(doubts);
	d->are_doubts_dirty = d->hang.is_hung ||
			      d->world.files.replace(d, DAEMON_DOUBTS_FILE,
						     doubts,
						     length_of(doubts)) < 0;
}

/* The entry of a ring, or count. */
static uint32_t place_of(const struct daemon_doubts *doubts, uint64_t ring)
{
	uint32_t i = 0;

	while (i < doubts->count && doubts->at[i].ring != ring)
		i++;
	return i;
}

static void add_all(struct daemon_doubts *doubts)
{
	if (doubts->of_all == 0)
		doubts->of_all = PETAL_FAILOVER_DOUBT_ANY;
}

static void add(struct daemon_doubts *doubts, uint64_t ring, uint32_t epoch,
		uint64_t lsn)
{
	uint32_t i = place_of(doubts, ring);

	if (i == DAEMON_DOUBTS_MAX) {
		add_all(doubts);
		return;
	}
	if (i == doubts->count || epoch > doubts->at[i].epoch ||
	    (epoch == doubts->at[i].epoch && lsn > doubts->at[i].lsn))
		doubts->at[i] =
			(struct daemon_doubt){ (uint32_t)ring, epoch, lsn };
	doubts->count += i == doubts->count;
}

static int load(struct replica *d)
{
	struct daemon_doubts *doubts = &d->doubts;
	int length = d->world.files.read(d, DAEMON_DOUBTS_FILE, doubts,
					 sizeof(*doubts));
	bool has_head = length >= (int)offsetof(struct daemon_doubts, at) &&
			doubts->magic == MAGIC;

	/* Later versions have another checksum, so a flipped bit in the version does no harm. */
	if (has_head && (size_t)length == length_of(doubts) &&
	    doubts->crc == crc_of(doubts))
		return 0;
	if (has_head && doubts->version > VERSION) {
		replica_say(d, DAEMON_ERROR,
			    "'%s/" DAEMON_DOUBTS_FILE
			    "' has version %u, expected %u",
			    d->config.dir, doubts->version, VERSION);
		return -PETAL_EVERSION;
	}
	memset(doubts, 0, offsetof(struct daemon_doubts, at));
	if (length != -ENOENT)
		add_all(doubts);
	return 0;
}

int replica_suspect_logs_open(struct replica *d)
{
	const struct petal_journal_range *ranges = NULL;
	struct petal_journal_stats stats;
	int err = load(d), count = -ENODATA;

	d->world.journal.stats(d->journal, &stats);
	if (err < 0 || !stats.may_lack ||
	    (stats.dropped_batches == 0 &&
	     d->doubts.drop == stats.drop_id + UINT64_C(1)))
		return err;
	if (stats.dropped_batches != 0)
		count = d->world.journal.dropped(d->journal, &ranges);
	if (count < 0)
		add_all(&d->doubts);
	for (int i = 0; i < count; i++)
		add(&d->doubts, PETAL_RUNS_KEY_RING(ranges[i].ring),
		    ranges[i].epoch, ranges[i].to_lsn);
	d->doubts.drop = stats.drop_id + UINT64_C(1);
	save(d);
	if (count != 0)
		replica_say(
			d, DAEMON_NOTICE,
			"the journal has dropped its newest batches, which were torn "
			"or damaged: a recovery of their rings may need all three members");
	return 0;
}

void replica_suspect_logs_restored(struct replica *d)
{
	d->doubts.of_all = PETAL_FAILOVER_DOUBT_COPY;
	d->had_count = 0; /* that note is as old as the copy */
	save(d);
}

uint32_t replica_suspect_logs_of(const struct daemon_ring *speaker)
{
	const struct daemon_doubts *doubts;
	const struct petal_record_cursor *end;
	const struct daemon_doubt *doubt;

	if (speaker == NULL || speaker->role != DAEMON_BACKUP ||
	    speaker->backup.whole)
		return 0;
	doubts = &speaker->daemon->doubts;
	doubt = doubts->at + place_of(doubts, speaker->config.id);
	end = &speaker->backup.cursor;
	if (doubt == doubts->at + doubts->count)
		return doubts->of_all;
	if (doubt->epoch == NO_EPOCH && doubt->lsn > doubts->of_all)
		return (uint32_t)doubt->lsn;
	if (doubts->of_all != 0 || doubt->epoch < end->epoch ||
	    (doubt->epoch == end->epoch && doubt->lsn <= end->lsn))
		return doubts->of_all;
	return doubt->epoch == end->epoch &&
			       doubt->lsn - end->lsn < PETAL_FAILOVER_DOUBT_ANY
		       ? (uint32_t)(doubt->lsn - end->lsn)
		       : PETAL_FAILOVER_DOUBT_ANY;
}

/* Whether the disk has all that the ring had when this member joined it, or the ring is gone. */
static bool is_over(struct replica *d, uint64_t id)
{
	const struct daemon_ring *ring = replica_slots_by_id(d, id);

	if (ring == NULL || (ring->role == DAEMON_NOT_MEMBER && !ring->retains))
		return d->reopen_ns == 0 && replica_slots_disk(d, id) == NULL;
	if (ring->config.recovering)
		return false;
	if (ring->role == DAEMON_PRIMARY)
		return ring->primary.replication.disk_pos >=
			       ring->primary.start_pos &&
		       replica_disks_goes_on(
			       ring, &ring->primary.replication.journaled_to);
	return ring->role == DAEMON_BACKUP && ring->backup.whole &&
	       ring->backup.disk_pos >= ring->backup.whole_pos &&
	       replica_disks_goes_on(ring, &ring->backup.journaled_to);
}

bool replica_suspect_logs_has_all(struct replica *d)
{
	bool has_all = d->checked && !d->is_sweep_due && d->reopen_ns == 0;

	for (unsigned i = 0; has_all && i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		has_all = !replica_slots_is_current(ring) ||
			  is_over(d, ring->config.id);
	}
	return has_all;
}

/* Gives each ring a doubt of its own, so that later rings have none. */
static void spread(struct replica *d)
{
	uint32_t doubt = d->doubts.of_all;

	d->doubts.of_all = 0;
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (replica_slots_is_current(&d->rings[i]))
			add(&d->doubts, d->rings[i].config.id, NO_EPOCH, doubt);
	}
	for (unsigned i = 0; i < d->disk_count; i++) {
		if (d->disks[i].ring != 0)
			add(&d->doubts, d->disks[i].ring, NO_EPOCH, doubt);
	}
	d->are_doubts_dirty = true;
}

void replica_suspect_logs_step(struct replica *d)
{
	struct daemon_doubts *doubts = &d->doubts;

	if (d->now_ns < d->doubts_ns || !d->checked || d->is_sweep_due)
		return;
	d->doubts_ns = d->now_ns + LOOK_NS;
	/* A ring that waits for memory may have no slot yet. */
	if (doubts->of_all != 0 && d->reopen_ns == 0)
		spread(d);
	for (uint32_t i = doubts->count; i-- > 0;) {
		if (!is_over(d, doubts->at[i].ring))
			continue;
		PETAL_INVARIANT("suspect_logs.doubt_ends_with_the_whole_log",
				replica_suspect_logs_of(replica_slots_by_id(
					d, doubts->at[i].ring)) == 0);
		doubts->at[i] = doubts->at[--doubts->count];
		d->are_doubts_dirty = true;
	}
	if (d->are_doubts_dirty)
		save(d);
}
