/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/loop/stop.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/core/completion.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/storage/shutdown_marker.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/cluster/rejoin.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define LEAVE_NS PETAL_MS(250) /* a longer wait closes the registry */
#define FULL_NS PETAL_S(2)     /* the journal has so long to find room */

/* The log of a slot that has to be written, or NULL. */
static struct daemon_ring *log_of(struct daemon_ring *ring)
{
	struct daemon_ring *log = replica_slots_is_current(ring)
					  ? replica_slots_journaled(ring)
					  : NULL;

	/* Memory that has outlived the last petald has no port. The keeper has it. */
	if (log == NULL ||
	    (log->role == DAEMON_BACKUP && log->backup.port.journal == NULL))
		return NULL;
	/* A step does this, too, but a new epoch may have had none yet. */
	replica_epochs_attach_journal(log);
	return log->role == DAEMON_PRIMARY || replica_end_speaks_by(log) ? log
									 : NULL;
}

static uint64_t lacking_bytes(const struct daemon_ring *log)
{
	bool leads = log->role == DAEMON_PRIMARY;
	uint64_t end_pos = replica_epochs_end(log).pos;
	uint64_t disk_pos = leads ? log->primary.replication.disk_pos
				  : log->backup.disk_pos;

	return end_pos > disk_pos ? end_pos - disk_pos : 0;
}

void replica_stop_describe(struct replica *d,
			   char text[DAEMON_STOP_LACKS_BYTES])
{
	unsigned more = 0;
	size_t at = 0;

	text[0] = '\0';
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *log = log_of(&d->rings[i]);
		uint64_t bytes = log == NULL ? 0 : lacking_bytes(log);

		if (bytes == 0)
			continue;
		if (at + sizeof(log->config.name) + 80 >
		    DAEMON_STOP_LACKS_BYTES) {
			more++;
			continue;
		}
		at += (size_t)snprintf(text + at, DAEMON_STOP_LACKS_BYTES - at,
				       "%s %" PRIu64 " KiB of ring '%s'",
				       at == 0 ? "the last" : ",",
				       (bytes + 1023) >> 10, log->config.name);
	}
	if (more > 0)
		snprintf(text + at, DAEMON_STOP_LACKS_BYTES - at,
			 ", and %u more rings", more);
}

void replica_stop_say_lacks(const struct replica *d, const char *lacks,
			    const char *why)
{
	replica_say(d, DAEMON_ERROR,
		    "stop: cannot write %s to '%.900s', because %s: only other "
		    "nodes can have these records",
		    lacks, d->config.dir, why);
}

/* Records that a backup holds have to reach its disk, even if it has not seen them yet. */
static void stop_backups(struct replica *d)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (!d->rings[i].used || d->rings[i].role != DAEMON_BACKUP)
			continue;
		replica_completion_shut(&d->rings[i]);
		petal_backup_stop(&d->rings[i].backup);
	}
}

/* Gives the journal the next records of each ring. Returns whether the disk has all. */
static bool write_more(struct replica *d)
{
	bool has_all = true;

	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *log = log_of(&d->rings[i]);

		if (log == NULL)
			continue;
		if (log->role == DAEMON_PRIMARY) {
			replica_disks_trim(log, log->primary.trim_pos,
					   log->primary.accepted.pos,
					   log->primary.replication.disk_pos);
			petal_primary_flush(&log->primary);
		} else {
			replica_disks_trim(log, log->backup.trim_pos,
					   log->backup.seen_pos,
					   log->backup.disk_pos);
			petal_backup_flush(&log->backup);
		}
		has_all &= lacking_bytes(log) == 0;
	}
	return has_all;
}

static void take_ended(struct replica *d)
{
	struct petal_journal_done done[PETAL_JOURNAL_INFLIGHT_MAX];
	int count;

	count = d->world.journal.poll(d->journal, done,
				      PETAL_JOURNAL_INFLIGHT_MAX);
	d->now_ns = d->world.now_ns(d);
	for (int i = 0; i < count; i++)
		replica_rings_journaled(d, &done[i]);
	replica_hang_step(d);
}

/*
 * Other nodes send their changes to the petald of the registry's leader, and
 * this one does not answer any more. The registry also owns the process that
 * would leave the note of storage/shutdown_marker.c after a kill.
 */
static void leave_registry(struct replica *d)
{
	replica_rejoin_close(d);
	d->world.registry.close(d->registry);
	d->registry = NULL;
	replica_end_killed(d);
}

bool replica_stop_flush(struct replica *d)
{
	struct daemon_flush *flush = &d->flush;
	char lacks[DAEMON_STOP_LACKS_BYTES];
	struct petal_journal_stats stats;
	uint64_t now_ns, ended_bytes;

	if (flush->begun_ns == 0) {
		flush->begun_ns = flush->busy_ns = d->world.now_ns(d);
		stop_backups(d);
	} else {
		take_ended(d);
	}
	if (write_more(d))
		return false;
	now_ns = d->world.now_ns(d);
	if (d->world.journal.progress(d->journal, &ended_bytes) ||
	    ended_bytes != flush->ended_bytes)
		flush->busy_ns = now_ns;
	flush->ended_bytes = ended_bytes;
	d->world.journal.stats(d->journal, &stats);
	if (stats.frozen || now_ns >= flush->busy_ns + FULL_NS) {
		replica_stop_describe(d, lacks);
		replica_stop_say_lacks(d, lacks,
				       stats.frozen
					       ? "a write has failed"
					       : "the journal takes no more");
		d->stop_failed = true;
		return false;
	}
	if (d->registry != NULL && now_ns >= flush->begun_ns + LEAVE_NS)
		leave_registry(d);
	return true;
}
