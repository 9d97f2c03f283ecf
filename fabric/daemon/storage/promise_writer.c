/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/storage/promise_writer.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/replica/storage/hang.h"
#include "shm/atomic.h"
#include "shm/clock.h"
#include "shm/error.h"

#define TRY_NS PETAL_MS(20) /* other nodes do not miss this one meanwhile */
#define FULL_NS PETAL_MS(200)

/* The two semaphores hand the block, its offset and the result over. */
struct daemon_scribe {
	pthread_t thread;
	sem_t work;
	sem_t done;
	int fd;
	bool closing;
	struct petal_u32 gives_up; /* on a full disk */
	bool busy;                 /* only the loop uses it */
	uint64_t begun_ns;
	int64_t offset; /* -1: no block was written yet */
	int result;
	size_t length;
	uint8_t block[PETAL_PROMISE_WIDE_BYTES];
};

/* A copy-on-write file system may have no room for the block. That looks like a hung disk. */
static int write_block(struct daemon_scribe *s)
{
	struct timespec pause = petal_clock_timespec(FULL_NS);

	for (size_t done = 0; done < s->length;) {
		ssize_t put = pwrite(s->fd, s->block + done, s->length - done,
				     s->offset + (int64_t)done);

		if (put > 0) {
			done += (size_t)put;
			continue;
		}
		if (put == 0 || (errno != ENOSPC && errno != EDQUOT) ||
		    petal_load(&s->gives_up, PETAL_RELAXED))
			return -PETAL_EDISK;
		done = 0;
		nanosleep(&pause, NULL);
	}
	return 0;
}

static void *thread_main(void *arg)
{
	struct daemon_scribe *s = arg;

	for (;;) {
		while (sem_wait(&s->work) != 0)
			continue;
		if (s->closing)
			return NULL;
		if (write_block(s) < 0)
			s->result = -PETAL_EDISK;
		sem_post(&s->done);
	}
}

/* Waits until the write is @age_ns old. Returns whether it has ended. */
static bool await(struct daemon_scribe *s, uint64_t age_ns)
{
	struct timespec end = petal_clock_timespec(s->begun_ns + age_ns);
	int value;

	while (s->busy && sem_clockwait(&s->done, CLOCK_MONOTONIC, &end) != 0) {
		if (errno != EINTR)
			return false;
	}
	/* ThreadSanitizer does not know sem_clockwait(). This call shows it the hand-over. */
	sem_getvalue(&s->done, &value);
	s->busy = false;
	return true;
}

static int put(void *self, const void *block, size_t length, int64_t offset,
	       bool is_patient)
{
	struct daemon_scribe *s = self;
	uint64_t age_ns = is_patient ? DAEMON_HANG_NS : TRY_NS;

	if (!await(s, age_ns))
		return -EAGAIN;
	/* An earlier call may have given up on this very block. */
	if (s->result < 0 || (offset == s->offset && length == s->length &&
			      memcmp(block, s->block, s->length) == 0))
		return s->result;
	s->length = length;
	memcpy(s->block, block, s->length);
	s->offset = offset;
	s->busy = true;
	s->begun_ns = petal_clock_now_ns();
	sem_post(&s->work);
	return await(s, age_ns) ? s->result : -EAGAIN;
}

struct daemon_scribe *daemon_scribe_open(struct petal_promise *promise)
{
	struct daemon_scribe *s = calloc(1, sizeof(*s));
	sigset_t all, before;
	int err;

	if (s == NULL)
		return NULL;
	s->fd = promise->fd;
	s->offset = -1;
	sem_init(&s->work, 0, 0);
	sem_init(&s->done, 0, 0);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(&s->thread, NULL, thread_main, s);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (err != 0) {
		free(s);
		return NULL;
	}
	pthread_setname_np(s->thread, "petal-promise");
	promise->put = put;
	promise->put_self = s;
	return s;
}

bool daemon_scribe_is_busy(struct daemon_scribe *s)
{
	if (s != NULL && s->busy && sem_trywait(&s->done) == 0)
		s->busy = false;
	return s != NULL && s->busy;
}

void daemon_scribe_close(struct daemon_scribe *s)
{
	if (s == NULL)
		return;
	petal_store(&s->gives_up, 1, PETAL_RELAXED);
	while (s->busy && sem_wait(&s->done) != 0)
		continue;
	s->closing = true;
	sem_post(&s->work);
	pthread_join(s->thread, NULL);
	sem_destroy(&s->work);
	sem_destroy(&s->done);
	free(s);
}
