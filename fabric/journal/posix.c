/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The engine for systems that forbid io_uring.
 *
 * A thread takes all waiting writes, calls pwritev() for each, and makes them
 * durable by one fdatasync(). So the caller never waits for the disk, and many
 * rings share one flush.
 *
 *    numbers     0 ... reaped ... finished ... submitted
 *                 reported  to report   for the thread
 *
 * Each write has a number. Its place is that number modulo writes_max. The
 * caller fills a place, and posts the semaphore. The thread finishes places in
 * order, and then writes to the eventfd. Neither of them ever holds a lock.
 *
 * A process may get no thread, because of a limit or its scheduling policy.
 * Then the caller does the same work when it reaps, and waits for the disk
 * there. A file in memory is always written like that, because it needs no
 * waiting.
 *
 * If fdatasync() fails, all writes that it covers fail, because nobody can say
 * which of them reached the disk.
 */

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include <sys/eventfd.h>

#include "fabric/journal/io.h"
#include "shm/atomic.h"

struct posix_write {
	struct petal_journal_write what;
	int status;
};

struct petal_journal_io {
	int fd;
	int event_fd;
	bool threaded;
	/* Set before the last post, when no write is in flight. */
	bool closing;
	pthread_t thread;
	/* How many writes the thread has yet to take. */
	sem_t work;
	/* Used by the caller only. */
	uint64_t submitted;
	uint64_t reaped;
	/* Stored by the thread, or by the caller if there is none. */
	struct petal_u64 finished;
	unsigned int writes_max;
	struct posix_write writes[];
};

static struct posix_write *write_at(struct petal_journal_io *io,
				    uint64_t number)
{
	return &io->writes[number % io->writes_max];
}

static int write_pieces(int fd, const struct petal_journal_write *write)
{
	uint64_t bytes = 0;
	ssize_t written;

	for (unsigned int i = 0; i < write->piece_count; i++)
		bytes += write->pieces[i].iov_len;
	written = pwritev(fd, write->pieces, (int)write->piece_count,
			  (off_t)write->offset);
	if (written < 0)
		return -errno;
	return (uint64_t)written == bytes ? 0 : petal_journal_io_short(fd);
}

/* Writes the next @count, and flushes them together. */
static void writes_finish(struct petal_journal_io *io, uint64_t count)
{
	uint64_t from = petal_load(&io->finished, PETAL_RELAXED);
	int flushed = 0;

	for (uint64_t i = from; i < from + count; i++)
		write_at(io, i)->status =
			write_pieces(io->fd, &write_at(io, i)->what);
	if (fdatasync(io->fd))
		flushed = -errno;
	for (uint64_t i = from; flushed && i < from + count; i++) {
		if (!write_at(io, i)->status)
			write_at(io, i)->status = flushed;
	}
	petal_store(&io->finished, from + count, PETAL_RELEASE(FINISH));
	eventfd_write(io->event_fd, 1);
}

/*
 * Runs in the thread. The semaphore makes everything visible here that the
 * caller stored before its post.
 */
static void *thread_main(void *arg)
{
	struct petal_journal_io *io = arg;
	uint64_t count;

	for (;;) {
		while (sem_wait(&io->work))
			;
		if (io->closing)
			return NULL;
		for (count = 1; !sem_trywait(&io->work);)
			count++;
		writes_finish(io, count);
	}
}

static int posix_open(unsigned int writes_max, unsigned int buffers_max,
		      struct petal_journal_io **ret_io)
{
	struct petal_journal_io *io;

	(void)buffers_max;
	io = calloc(1, sizeof(*io) + writes_max * sizeof(io->writes[0]));
	if (!io)
		return -ENOMEM;
	io->writes_max = writes_max;
	io->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (io->event_fd < 0) {
		int err = -errno;

		free(io);
		return err;
	}
	sem_init(&io->work, 0, 0);
	*ret_io = io;
	return 0;
}

/*
 * Starts the thread with all signals blocked, so that the program's own threads
 * get them.
 */
static bool thread_start(struct petal_journal_io *io)
{
	sigset_t all, before;
	int err;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(&io->thread, NULL, thread_main, io);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!err)
		pthread_setname_np(io->thread, "petal-journal");
	return !err;
}

static void posix_use(struct petal_journal_io *io, int fd, bool in_memory)
{
	io->fd = fd;
	io->threaded = !in_memory && thread_start(io);
}

static void posix_close(struct petal_journal_io *io)
{
	if (io->threaded) {
		io->closing = true;
		sem_post(&io->work);
		pthread_join(io->thread, NULL);
	}
	sem_destroy(&io->work);
	close(io->event_fd);
	free(io);
}

static int posix_fd(const struct petal_journal_io *io)
{
	return io->event_fd;
}

static void posix_submit(struct petal_journal_io *io,
			 const struct petal_journal_write *write)
{
	if (io->submitted - io->reaped == io->writes_max)
		abort(); /* the journal never submits more */
	write_at(io, io->submitted++)->what = *write;
	if (io->threaded)
		sem_post(&io->work);
	else
		eventfd_write(io->event_fd, 1);
}

static uint64_t finished(const struct petal_journal_io *io)
{
	return petal_load(&io->finished, PETAL_ACQUIRE(FINISH));
}

static unsigned int posix_reap(struct petal_journal_io *io,
			       struct petal_journal_written *written,
			       unsigned int max, bool wait)
{
	struct pollfd event = { .fd = io->event_fd, .events = POLLIN };
	unsigned int count = 0;
	eventfd_t signals;
	uint64_t end;

	/*
	 * Clear the signal before the work is done. A later completion signals
	 * again.
	 */
	eventfd_read(io->event_fd, &signals);
	if (!io->threaded && io->submitted != io->reaped)
		writes_finish(io, io->submitted - io->reaped);
	while (wait && finished(io) == io->reaped &&
	       io->submitted != io->reaped) {
		poll(&event, 1, -1);
		eventfd_read(io->event_fd, &signals);
	}
	for (end = finished(io); io->reaped < end && count < max; count++) {
		const struct posix_write *write = write_at(io, io->reaped++);

		written[count].cookie = write->what.cookie;
		written[count].status = write->status;
	}
	return count;
}

const struct petal_journal_io_engine petal_journal_posix = {
	.name = "posix",
	.open = posix_open,
	.use = posix_use,
	.close = posix_close,
	.fd = posix_fd,
	.submit = posix_submit,
	.reap = posix_reap,
};
