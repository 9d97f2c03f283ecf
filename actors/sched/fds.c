/* SPDX-License-Identifier: Apache-2.0 */
/*
 * File descriptors that actors wait for. One thread, which starts at the first
 * watch, sleeps in epoll for all of them. It sends each actor the letter that
 * was written when the actor asked. So no other thread makes a system call when
 * a descriptor is ready.
 *
 * A descriptor may be closed, and its number may be used again, before the
 * event is handled. So each watch has a number, too, which the event brings
 * back. The letter of a closed descriptor stays here until its number is
 * watched again.
 *
 * A thread of its own waits in epoll. So the other threads sleep on a futex,
 * and a sender reads one word to know whether it must wake one. Price: one more
 * wake-up for each ready socket.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "actors/sched/private.h"

#define FDS_MAX \
	(1 << 20) /* the limit of a process, unless Linux is told otherwise */
#define EVENTS_MAX 64
#define CLOSING UINT64_MAX

struct sched_fds {
	int epoll_fd;
	int closing_fd;
	pthread_t thread;
	uint32_t asked;                        /* number of watches so far */
	struct petal_letter *letters[FDS_MAX]; /* by fd; NULL: no actor waits */
};

static struct petal_letter *swap_letter(struct petal_sched *sched, int fd,
					struct petal_letter *letter)
{
	struct petal_letter *before = sched->fds->letters[fd];

	sched->fds->letters[fd] = letter;
	return before;
}

static struct petal_sched_ready *ready_of(struct petal_letter *letter)
{
	return (void *)letter->bytes;
}

/*
 * Takes the letter for an event. Until then, its member "events" has the number
 * of the watch. Return: NULL: no actor waits, or it waits for another event.
 */
static struct petal_letter *take_letter(struct petal_sched *sched, int fd,
					uint32_t asking)
{
	struct petal_letter *letter;

	pthread_mutex_lock(&sched->fds_lock);
	letter = sched->fds->letters[fd];
	if (letter != NULL && ready_of(letter)->events == asking)
		swap_letter(sched, fd, NULL);
	else
		letter = NULL;
	pthread_mutex_unlock(&sched->fds_lock);
	return letter;
}

static void tell(struct petal_sched *sched, const struct epoll_event *event)
{
	struct petal_letter *letter =
		take_letter(sched, (int)(uint32_t)event->data.u64,
			    (uint32_t)(event->data.u64 >> 32));
	struct petal_address to;
	struct cell *cell;
	struct thread *t;

	if (letter == NULL)
		return;
	ready_of(letter)->events = event->events;
	to = letter->from;
	t = enter(sched);
	/* Without memory for a trace, the message comes without one. */
	if (t->traces)
		sched_trace_letter(t, &letter);
	cell = cell_of(sched, to);
	if (cell == NULL)
		drop_letter(t, letter);
	else
		put(t, cell, to, letter);
	leave(t);
}

static void *await_fds(void *arg)
{
	struct epoll_event events[EVENTS_MAX];
	struct petal_sched *sched = arg;
	int epoll_fd, n;

	pthread_mutex_lock(&sched->fds_lock);
	epoll_fd = sched->fds->epoll_fd;
	pthread_mutex_unlock(&sched->fds_lock);
	for (;;) {
		n = epoll_wait(epoll_fd, events, EVENTS_MAX, -1);
		for (int i = 0; i < n; i++) {
			if (events[i].data.u64 == CLOSING)
				return NULL;
			tell(sched, &events[i]);
		}
	}
}

static void free_fds(struct sched_fds *fds)
{
	if (fds->epoll_fd >= 0)
		close(fds->epoll_fd);
	if (fds->closing_fd >= 0)
		close(fds->closing_fd);
	free(fds);
}

static int open_epoll(struct sched_fds *fds)
{
	struct epoll_event closing = { .events = EPOLLIN, .data.u64 = CLOSING };

	fds->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	fds->closing_fd = eventfd(0, EFD_CLOEXEC);
	if (fds->epoll_fd < 0 || fds->closing_fd < 0 ||
	    epoll_ctl(fds->epoll_fd, EPOLL_CTL_ADD, fds->closing_fd, &closing) <
		    0)
		return -errno;
	return 0;
}

/*
 * Call this with the lock. The new thread gets no signals, because the thread
 * that starts it has blocked them.
 */
static int open_fds(struct petal_sched *sched)
{
	struct sched_fds *fds = calloc(1, sizeof(*fds));
	int err;

	if (fds == NULL)
		return -ENOMEM;
	err = open_epoll(fds);
	if (err == 0) {
		sched->fds = fds;
		err = -pthread_create(&fds->thread, NULL, await_fds, sched);
	}
	if (err < 0) {
		sched->fds = NULL;
		free_fds(fds);
	}
	return err;
}

void sched_close_fds(struct petal_sched *sched)
{
	if (sched->fds != NULL) {
		eventfd_write(sched->fds->closing_fd, 1);
		pthread_join(sched->fds->thread, NULL);
		free_fds(sched->fds);
	}
	pthread_mutex_destroy(&sched->fds_lock);
}

/*
 * Most descriptors are watched again and again, so first try to change the
 * watch. When a descriptor was closed, the kernel has forgotten it.
 */
static int arm(struct sched_fds *fds, int fd, uint32_t events,
	       struct petal_letter *letter)
{
	uint32_t asking = ++fds->asked;
	struct epoll_event event = {
		.events = events | EPOLLONESHOT,
		.data.u64 = (uint64_t)asking << 32 | (uint32_t)fd,
	};

	ready_of(letter)->events = asking;
	if (epoll_ctl(fds->epoll_fd, EPOLL_CTL_MOD, fd, &event) == 0 ||
	    (errno == ENOENT &&
	     epoll_ctl(fds->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0))
		return 0;
	return -errno;
}

int petal_sched_watch(struct petal_sched *sched, int fd, uint32_t events,
		      uint32_t type)
{
	const struct petal_sched_ready ready = { .fd = fd };
	struct thread *t = behaving(sched);
	struct petal_letter *letter;
	int err = t == NULL || sched->options.threads == 0 || fd < 0 ||
				  fd >= FDS_MAX
			  ? -EINVAL
			  : sched_check(type, sizeof(ready));

	if (err == 0)
		err = sched_write(t, type, &ready, sizeof(ready), &letter);
	if (err < 0)
		return err;
	pthread_mutex_lock(&sched->fds_lock);
	if (sched->fds == NULL)
		err = open_fds(sched);
	if (err == 0)
		err = arm(sched->fds, fd, events, letter);
	if (err == 0)
		letter = swap_letter(sched, fd, letter);
	pthread_mutex_unlock(&sched->fds_lock);
	if (letter != NULL)
		drop_letter(t, letter);
	return err;
}

int petal_sched_unwatch(struct petal_sched *sched, int fd)
{
	struct petal_letter *letter = NULL;
	struct thread *t;

	if (fd < 0 || fd >= FDS_MAX)
		return -EINVAL;
	pthread_mutex_lock(&sched->fds_lock);
	if (sched->fds != NULL) {
		letter = swap_letter(sched, fd, NULL);
		epoll_ctl(sched->fds->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
	}
	pthread_mutex_unlock(&sched->fds_lock);
	if (letter == NULL)
		return -ENOENT;
	t = enter(sched);
	drop_letter(t, letter);
	leave(t);
	return 0;
}
