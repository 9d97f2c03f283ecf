/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/host/logging.h"

#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fabric/program/outlet.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

/* Time, level, the program's name, and a newline. */
#define HEAD_BYTES 64u
#define LINE_BYTES (HEAD_BYTES + DAEMON_SAY_BYTES)
/* The failover of a thousand rings logs about so much. */
#define QUEUE_BYTES (128u << 10)
#define WAIT_NS PETAL_MS(5) /* in each second */
#define FLUSH_NS PETAL_S(1)

static _Thread_local char the_start[LINE_BYTES]; /* not yet written; "": none */
static _Thread_local uint64_t
	the_dropped; /* lines that standard error has refused */

/* The lines that wait for the log's thread. */
static struct {
	pid_t pid; /* of the process that has called daemon_say_open() */
	bool is_journal;
	pthread_mutex_t lock;
	pthread_cond_t filled, written;
	pthread_t thread;
	bool runs;
	char bytes[QUEUE_BYTES]; /* each line ends with a 0 */
	size_t length;
	uint64_t dropped; /* lines after those in bytes, for which there was no room */
	void (*reopen)(int number); /* NULL: not requested */
	int number;
	uint64_t requests,
		done; /* calls that gave the thread work, and those that it has finished */
	uint64_t second_ns,
		waited_ns; /* start of the present second, and the waits in it */
} the_queue = {
	.lock = PTHREAD_MUTEX_INITIALIZER,
	.filled = PTHREAD_COND_INITIALIZER,
	.written = PTHREAD_COND_INITIALIZER,
};

static const char *name_of(enum daemon_level level)
{
	switch (level) {
	case DAEMON_ERROR:
		return "error";
	case DAEMON_WARNING:
		return "warning";
	case DAEMON_NOTICE:
		return "notice";
	case DAEMON_INFO:
		break;
	}
	return "info";
}

/*
 * Whether standard error is the stream that systemd has made. systemd names its
 * device and inode.
 */
static bool is_journal(void)
{
	const char *stream = getenv("JOURNAL_STREAM");
	uint64_t device, inode;
	struct stat file;

	return stream != NULL &&
	       sscanf(stream, "%" SCNu64 ":%" SCNu64, &device, &inode) == 2 &&
	       fstat(STDERR_FILENO, &file) == 0 && file.st_dev == device &&
	       file.st_ino == inode;
}

static size_t write_head(char *line, enum daemon_level level)
{
	struct timespec now;
	struct tm utc;
	char when[32];

	/* Even fstat() may wait for a hung file system. */
	if (the_queue.pid != 0 ? the_queue.is_journal : is_journal())
		return (size_t)snprintf(line, HEAD_BYTES, "<%u>",
					(unsigned)level);
	clock_gettime(CLOCK_REALTIME, &now);
	gmtime_r(&now.tv_sec, &utc);
	strftime(when, sizeof(when), "%Y-%m-%dT%H:%M:%S", &utc);
	return (size_t)snprintf(line, HEAD_BYTES, "%s.%03uZ %s petald: ", when,
				(unsigned)(now.tv_nsec / 1000000),
				name_of(level));
}

/*
 * The text may have names that others have chosen. Their control characters
 * must not reach a terminal.
 */
static void compose(char line[LINE_BYTES], enum daemon_level level,
		    const char *format, va_list args)
{
	size_t at = write_head(line, level);

	vsnprintf(line + at, DAEMON_SAY_BYTES, format, args);
	for (; line[at] != '\0'; at++) {
		if ((unsigned char)line[at] < ' ' || line[at] == 127)
			line[at] = '?';
	}
	line[at] = '\n';
	line[at + 1] = '\0';
}

static bool put(const char *line)
{
	return petal_outlet_put(line, strlen(line));
}

static void put_dropped(const char *format, ...)
{
	char line[LINE_BYTES];
	va_list args;

	va_start(args, format);
	compose(line, DAEMON_WARNING, format, args);
	va_end(args);
	if (put(line))
		the_dropped = 0;
}

static void put_count(void)
{
	if (the_dropped > 0)
		put_dropped("%" PRIu64 " lines are missing here, because "
			    "the log was full or blocked",
			    the_dropped);
}

static void put_line(const char *line)
{
	put_count();
	if (the_dropped > 0 || !put(line))
		the_dropped++;
}

/* The log's thread. It holds the lock only while it copies the queue. */

static void *write_lines(void *arg)
{
	static char bytes[QUEUE_BYTES];

	pthread_mutex_lock(&the_queue.lock);
	for (;;) {
		void (*reopen)(int) = the_queue.reopen;
		uint64_t requests = the_queue.requests;
		uint64_t dropped = the_queue.dropped;
		size_t length = the_queue.length;
		int number = the_queue.number;

		if (requests == the_queue.done) {
			pthread_cond_wait(&the_queue.filled, &the_queue.lock);
			continue;
		}
		memcpy(bytes, the_queue.bytes, length);
		the_queue.length = the_queue.dropped = 0;
		the_queue.reopen = NULL;
		pthread_mutex_unlock(&the_queue.lock);
		for (size_t at = 0; at < length; at += strlen(bytes + at) + 1)
			put_line(bytes + at);
		the_dropped += dropped;
		if (dropped > 0)
			put_count();
		if (reopen != NULL)
			reopen(number);
		pthread_mutex_lock(&the_queue.lock);
		the_queue.done = requests;
		pthread_cond_broadcast(&the_queue.written);
	}
	return arg;
}

/* The thread starts with the first line, which usually comes after petald's forks. */
static void start_thread(void)
{
	sigset_t all, before;

	sigfillset(&all);
	sigdelset(&all, SIGALRM); /* for outlet.h */
	pthread_sigmask(SIG_SETMASK, &all, &before);
	the_queue.runs =
		pthread_create(&the_queue.thread, NULL, write_lines, NULL) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (the_queue.runs)
		pthread_detach(the_queue.thread);
}

/* Returns true, and holds the lock, if another thread writes the caller's lines. */
static bool lock_queue(void)
{
	if (the_queue.pid != getpid())
		return false;
	pthread_mutex_lock(&the_queue.lock);
	if (!the_queue.runs)
		start_thread();
	if (the_queue.runs && !pthread_equal(the_queue.thread, pthread_self()))
		return true;
	pthread_mutex_unlock(&the_queue.lock);
	return false;
}

static void await_thread(uint64_t end_ns)
{
	const struct timespec end = petal_clock_timespec(end_ns);

	while (the_queue.done != the_queue.requests &&
	       pthread_cond_clockwait(&the_queue.written, &the_queue.lock,
				      CLOCK_MONOTONIC, &end) == 0)
		continue;
}

/* Wakes the thread, waits for it as far as this second allows, and releases the lock. */
static void submit(void)
{
	uint64_t now_ns = petal_clock_now_ns();

	the_queue.requests++;
	pthread_cond_signal(&the_queue.filled);
	if (now_ns >= the_queue.second_ns + PETAL_S(1)) {
		the_queue.second_ns = now_ns;
		the_queue.waited_ns = 0;
	}
	if (the_queue.waited_ns < WAIT_NS) {
		await_thread(now_ns + WAIT_NS - the_queue.waited_ns);
		the_queue.waited_ns += petal_clock_now_ns() - now_ns;
	}
	pthread_mutex_unlock(&the_queue.lock);
}

static void log_line(const char *line)
{
	size_t bytes = strlen(line) + 1;

	if (!lock_queue()) {
		put_line(line);
		return;
	}
	if (the_queue.dropped > 0 || the_queue.length + bytes > QUEUE_BYTES) {
		the_queue.dropped++;
	} else {
		memcpy(the_queue.bytes + the_queue.length, line, bytes);
		the_queue.length += bytes;
	}
	submit();
}

void daemon_say_open(void)
{
	the_queue.is_journal = is_journal();
	the_queue.pid = getpid();
}

void daemon_say_flush(void)
{
	if (the_queue.pid != getpid())
		return;
	pthread_mutex_lock(&the_queue.lock);
	await_thread(petal_clock_now_ns() + FLUSH_NS);
	pthread_mutex_unlock(&the_queue.lock);
}

void daemon_say_reopen(void (*reopen)(int number), int number)
{
	if (!lock_queue()) {
		reopen(number);
		return;
	}
	the_queue.reopen = reopen;
	the_queue.number = number;
	submit();
}

void daemon_say(enum daemon_level level, const char *format, ...)
{
	char line[LINE_BYTES];
	va_list args;

	va_start(args, format);
	compose(line, level, format, args);
	va_end(args);
	if (the_start[0] != '\0' && level != DAEMON_ERROR)
		log_line(the_start);
	the_start[0] = '\0';
	log_line(line);
}

void daemon_say_start(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	compose(the_start, DAEMON_INFO, format, args);
	va_end(args);
}

int daemon_say_failed(const char *what, const char *of, int err)
{
	daemon_say(DAEMON_ERROR, "cannot %s '%s': %s", what, of,
		   petal_strerror(err));
	return err;
}

void petal_invariant_log(const char *text)
{
	daemon_say(DAEMON_ERROR, "%s; this is a bug, and the node stops", text);
	daemon_say_flush();
}
