/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/storage/stop_timeout.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "fabric/daemon/host/notify.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/replica/loop/stop.h"
#include "shm/clock.h"

#define SAY_FIRST_S 2u
#define SAY_AGAIN_S 5u
#define GIVE_UP_S 10u
#define EXTEND_S (3 * GIVE_UP_S) /* what systemd is asked for */

/* The state that the two threads share. */
static struct {
	pthread_mutex_t lock;
	pthread_cond_t wake;
	pthread_t thread;
	bool runs;
	bool ends;
	unsigned idle_s; /* since the last progress */
	const struct replica *node;
	char lacks[DAEMON_STOP_LACKS_BYTES];
} the_watch = { .lock = PTHREAD_MUTEX_INITIALIZER,
		.wake = PTHREAD_COND_INITIALIZER };

static void say_waiting(void)
{
	daemon_say(DAEMON_NOTICE, "stop: waits for the disk of '%.900s'%s%s",
		   the_watch.node->config.dir,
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
		replica_stop_say_lacks(the_watch.node, the_watch.lacks, why);
	else
		daemon_say(
			DAEMON_ERROR,
			"stop: cannot close the files in '%.900s', because %s",
			the_watch.node->config.dir, why);
	daemon_say(DAEMON_INFO, "end: status 1");
	daemon_say_flush();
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
	replica_stop_describe(&d->node, the_watch.lacks);
	pthread_mutex_unlock(&the_watch.lock);
}

void daemon_stop_begin(struct daemon *d)
{
	sigset_t all, before;

	the_watch.node = &d->node;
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

void daemon_stop_await(struct daemon *d)
{
	uint64_t ended_bytes = 0;

	while (replica_flush(&d->node)) {
		struct pollfd ready = { .fd = petal_journal_fd(d->node.journal),
					.events = POLLIN };

		if (d->node.flush.ended_bytes != ended_bytes)
			note_progress(d);
		ended_bytes = d->node.flush.ended_bytes;
		poll(&ready, 1, 10);
	}
	note_progress(d);
	while (replica_end(&d->node))
		poll(NULL, 0, 1);
}
