/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/stop.h"

#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fabric/daemon/disks.h"
#include "fabric/daemon/end.h"
#include "fabric/daemon/epochs.h"
#include "fabric/daemon/notify.h"
#include "fabric/daemon/rings.h"
#include "fabric/daemon/say.h"
#include "fabric/daemon/slots.h"
#include "fabric/daemon/space.h"
#include "shm/clock.h"

#define SAY_FIRST_S 2u
#define SAY_AGAIN_S 5u
#define GIVE_UP_S 10u
#define EXTEND_S (3 * GIVE_UP_S) /* what systemd is asked for */
#define LEAVE_NS PETAL_MS(250)   /* a longer wait closes the registry */
#define FULL_NS PETAL_S(2)       /* the journal has so long to find room */
#define LACKS_BYTES 900u

/* The state that the two threads share. */
static struct {
	pthread_mutex_t lock;
	pthread_cond_t wake;
	pthread_t thread;
	bool runs;
	bool ends;
	unsigned idle_s; /* since the last progress */
	const char *dir;
	char lacks[LACKS_BYTES]; /* see describe() */
} the_watch = { .lock = PTHREAD_MUTEX_INITIALIZER,
		.wake = PTHREAD_COND_INITIALIZER };

/* Records that the disk lacks. */

/* The log of a slot that has to be written, or NULL. */
static struct daemon_ring *log_of(struct daemon_ring *ring)
{
	struct daemon_ring *log = daemon_slots_is_current(ring)
					  ? daemon_slots_journaled(ring)
					  : NULL;

	/* Memory that has outlived the last petald has no port. The keeper has it. */
	if (log == NULL ||
	    (log->role == DAEMON_BACKUP && log->backup.port.journal == NULL))
		return NULL;
	/* A step does this, too, but a new epoch may have had none yet. */
	daemon_epochs_attach_journal(log);
	return log->role == DAEMON_PRIMARY || daemon_end_speaks_by(log) ? log
									: NULL;
}

static uint64_t lacking_bytes(const struct daemon_ring *log)
{
	bool leads = log->role == DAEMON_PRIMARY;
	uint64_t end_pos = daemon_epochs_end(log).pos;
	uint64_t disk_pos = leads ? log->primary.disk_pos
				  : log->backup.disk_pos;

	return end_pos > disk_pos ? end_pos - disk_pos : 0;
}

/* Writes "the last 5 KiB of ring 'a', 1 KiB of ring 'b'"; "": nothing is missing. */
static void describe(struct daemon *d, char text[LACKS_BYTES])
{
	unsigned more = 0;
	size_t at = 0;

	text[0] = '\0';
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *log = log_of(&d->rings[i]);
		uint64_t bytes = log == NULL ? 0 : lacking_bytes(log);

		if (bytes == 0)
			continue;
		if (at + sizeof(log->config.name) + 80 > LACKS_BYTES) {
			more++;
			continue;
		}
		at += (size_t)snprintf(text + at, LACKS_BYTES - at,
				       "%s %" PRIu64 " KiB of ring '%s'",
				       at == 0 ? "the last" : ",",
				       (bytes + 1023) >> 10, log->config.name);
	}
	if (more > 0)
		snprintf(text + at, LACKS_BYTES - at, ", and %u more rings",
			 more);
}

static void say_lacks(const char *dir, const char *lacks, const char *why)
{
	daemon_say(DAEMON_ERROR,
		   "stop: cannot write %s to '%.900s', because %s: only other "
		   "nodes can have these records",
		   lacks, dir, why);
}

/* The second thread. */

static void say_waiting(void)
{
	daemon_say(DAEMON_NOTICE, "stop: waits for the disk of '%.900s'%s%s",
		   the_watch.dir,
		   the_watch.lacks[0] == '\0' ? "" : ", which lacks ",
		   the_watch.lacks);
	daemon_notify_extend(EXTEND_S);
}

static void give_up(void)
{
	char why[64];

	snprintf(why, sizeof(why), "the disk has made no progress for %u s",
		 GIVE_UP_S);
	if (the_watch.lacks[0] != '\0')
		say_lacks(the_watch.dir, the_watch.lacks, why);
	else
		daemon_say(
			DAEMON_ERROR,
			"stop: cannot close the files in '%.900s', because %s",
			the_watch.dir, why);
	daemon_say(DAEMON_INFO, "end: status 1");
	_exit(1);
}

/* Counts its own waits, so the time of a suspension does not count. */
static void *watch(void *arg)
{
	pthread_mutex_lock(&the_watch.lock);
	for (unsigned s = 1; !the_watch.ends; s++) {
		struct timespec end =
			petal_clock_timespec(petal_clock_now_ns() + PETAL_S(1));

		while (!the_watch.ends &&
		       pthread_cond_clockwait(&the_watch.wake, &the_watch.lock,
					      CLOCK_MONOTONIC, &end) == 0)
			continue;
		if (the_watch.ends)
			break;
		if (++the_watch.idle_s > GIVE_UP_S)
			give_up();
		if (s % SAY_AGAIN_S == SAY_FIRST_S)
			say_waiting();
	}
	pthread_mutex_unlock(&the_watch.lock);
	return arg;
}

static void note_progress(struct daemon *d)
{
	pthread_mutex_lock(&the_watch.lock);
	the_watch.idle_s = 0;
	describe(d, the_watch.lacks);
	pthread_mutex_unlock(&the_watch.lock);
}

void daemon_stop_begin(struct daemon *d)
{
	sigset_t all, before;

	the_watch.dir = d->config.dir;
	the_watch.ends = false;
	note_progress(d);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	the_watch.runs = pthread_create(&the_watch.thread, NULL, watch, NULL) ==
			 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void daemon_stop_end(void)
{
	if (!the_watch.runs)
		return;
	pthread_mutex_lock(&the_watch.lock);
	the_watch.ends = true;
	pthread_cond_signal(&the_watch.wake);
	pthread_mutex_unlock(&the_watch.lock);
	pthread_join(the_watch.thread, NULL);
	the_watch.runs = false;
}

/* Writing. */

/* Gives the journal the next records of each ring. Returns whether the disk has all. */
static bool write_more(struct daemon *d)
{
	bool has_all = true;

	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *log = log_of(&d->rings[i]);

		if (log == NULL)
			continue;
		if (log->role == DAEMON_PRIMARY) {
			daemon_disks_trim(log, log->primary.trim_pos,
					  log->primary.accepted.pos,
					  log->primary.disk_pos);
			petal_primary_flush(&log->primary);
		} else {
			daemon_disks_trim(log, log->backup.trim_pos,
					  log->backup.seen_pos,
					  log->backup.disk_pos);
			petal_backup_flush(&log->backup);
		}
		has_all &= lacking_bytes(log) == 0;
	}
	return has_all;
}

static void take_ended(struct daemon *d)
{
	struct petal_journal_done done[PETAL_JOURNAL_INFLIGHT_MAX];
	struct pollfd ready = { .fd = petal_journal_fd(d->journal),
				.events = POLLIN };
	int count;

	poll(&ready, 1, 10);
	count = petal_journal_poll(d->journal, done,
				   PETAL_JOURNAL_INFLIGHT_MAX);
	d->now_ns = petal_clock_now_ns();
	for (int i = 0; i < count; i++)
		daemon_rings_journaled(d, &done[i]);
	daemon_space_renew(d);
	daemon_hang_step(d);
}

/*
 * Other nodes send their changes to the petald of the registry's leader, and
 * this one does not answer any more. The registry also owns the process that
 * would leave the note of end.c after a kill.
 */
static void leave_registry(struct daemon *d)
{
	petal_registry_close(d->registry);
	d->registry = NULL;
	daemon_end_killed(d);
}

void daemon_stop_flush(struct daemon *d)
{
	uint64_t begun_ns = petal_clock_now_ns(), busy_ns = begun_ns;
	uint64_t before = 0, ended_bytes;
	struct petal_journal_stats stats;
	char lacks[LACKS_BYTES];

	while (!write_more(d)) {
		uint64_t now_ns = petal_clock_now_ns();
		bool is_busy = petal_journal_progress(d->journal, &ended_bytes);

		if (is_busy || ended_bytes != before)
			busy_ns = now_ns;
		if (ended_bytes != before)
			note_progress(d);
		before = ended_bytes;
		petal_journal_stats(d->journal, &stats);
		if (stats.frozen || now_ns >= busy_ns + FULL_NS) {
			describe(d, lacks);
			say_lacks(d->config.dir, lacks,
				  stats.frozen ? "a write has failed"
					       : "the journal takes no more");
			d->stop_failed = true;
			break;
		}
		if (d->registry != NULL && now_ns >= begun_ns + LEAVE_NS)
			leave_registry(d);
		take_ended(d);
	}
	note_progress(d);
}
