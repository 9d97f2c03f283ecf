/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waking other programs. Programs that know only a channel's name cannot pass an eventfd to each
 * other, but each of them can open a named pipe beside the channel's file. A named pipe stays with
 * its seat, so a writer can keep it open.
 *
 * Subscribers in wait sets also watch a common pipe, edge-triggered, so one byte wakes them all. A
 * reader may drain that byte before another one has seen it, and epoll drops an event whose cause
 * is gone. So the sets ask for EPOLLOUT, too, which an empty pipe reports. Publishers that cannot
 * open the common pipe use the pipes of the seats.
 *
 * A ringer without a fence may miss a sleeper that arms while the message is still in the ringer's
 * store buffer. So a sleeper sets is_polled, and from then on the ringers execute a fence. In a
 * dense stream nobody sleeps on the futex, and a ringer clears the word again.
 *
 * A sleeper on a futex sends no membarrier(2) when it sets the word, because that would interrupt
 * unrelated programs. It waits for the store buffers instead, and looks once more. No CPU promises
 * a time for them, so the first sleep is only a nap.
 *
 * A sleep in epoll cannot begin with a nap, so that sleeper sends one barrier, and the word stays.
 * The barrier does not reach programs that spin, so the sleeper also waits for their store buffers,
 * and repeats its call once a second in any case.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/barrier.h"
#include "shm/kernel/descriptor.h"

#define BEHIND_REQUESTS 4u
/* The common pipe has the name of a reader's seat that does not exist. */
#define COMMON CHANNEL_SEATS
/* After so many rings in a row without a sleeper, a ringer gives up the fence. */
#define IDLE_RINGS 256u

/* The word is_polled. Once it is settled, all stores of ringers without a fence are visible. */
enum { UNFENCED, EPOLL_ASKED, EPOLL_SETTLED, FUTEX_ASKED, FUTEX_SETTLED };

/* The name of a channel contains neither "+" nor "~". */
static void fifo_path(const struct petal_channel *channel,
		      enum channel_side side, uint32_t index,
		      const char *suffix, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s+%c%u%s", channel->path, "wr"[side], index,
		 suffix);
}

/* A pipe that is open for reading and writing reports no end of file, and raises no SIGPIPE. */
static int fifo_open(const char *path)
{
	int fd = petal_descriptor_raise(open(
		path, O_RDWR | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY));
	struct stat status;

	if (fd < 0 || (fstat(fd, &status) == 0 && S_ISFIFO(status.st_mode)))
		return fd;
	close(fd);
	return -PETAL_EKIND;
}

/* A new pipe gets its name only when it has its rights. */
static int fifo_make(const struct petal_channel *channel,
		     enum channel_side side, uint32_t index)
{
	char path[PATH_MAX], half[PATH_MAX];
	int fd, err;

	fifo_path(channel, side, index, "", path);
	fd = fifo_open(path);
	if (fd != -ENOENT)
		return fd;
	fifo_path(channel, channel->side, channel->index, "~new", half);
	unlink(half);
	if (mkfifo(half, 0600))
		return -errno;
	fd = fifo_open(half);
	/* The umask may take away even the owner's rights. */
	if (fd == -EACCES &&
	    fchmodat(AT_FDCWD, half, 0600, AT_SYMLINK_NOFOLLOW) == 0)
		fd = fifo_open(half);
	err = fd < 0 ? fd : channel_rights_give(channel, fd);
	if (!err)
		err = channel_rename(AT_FDCWD, half, path);
	if (!err)
		return fd;
	if (fd >= 0)
		close(fd);
	unlink(half);
	return err == -EEXIST ? fifo_open(path) : err;
}

void channel_fifos_remove(const struct petal_channel *channel)
{
	char path[PATH_MAX];

	for (enum channel_side side = CHANNEL_WRITERS; side <= CHANNEL_READERS;
	     side++) {
		channel_set_for_each (i, &channel_shared(channel)->made[side]) {
			fifo_path(channel, side, i, "", path);
			unlink(path);
			fifo_path(channel, side, i, "~new", path);
			unlink(path);
		}
	}
	fifo_path(channel, CHANNEL_READERS, 0, "", path);
	unlink(path);
	fifo_path(channel, CHANNEL_READERS, COMMON, "", path);
	unlink(path);
}

/* A write fails only if the pipe is full, and then it is readable anyway. */
static void fifo_write(int fd)
{
	ssize_t written = write(fd, "", 1);

	(void)written;
}

static bool fifo_ring(struct petal_channel *channel, enum channel_side side,
		      uint32_t index)
{
	char path[PATH_MAX];
	int fd;

	if (channel->host)
		channel->host->has_rung = true;
	if (side != channel->side && channel->fifos[index]) {
		fifo_write(channel->fifos[index]);
		return true;
	}
	fifo_path(channel, side, index, "", path);
	fd = fifo_open(path);
	if (fd < 0)
		return false;
	fifo_write(fd);
	if (side != channel->side && channel_fd_is_spare(fd))
		channel->fifos[index] = fd;
	else
		close(fd);
	return true;
}

/* The bit in the bell orders this word. */
static bool is_listening(const struct petal_channel *channel, uint32_t index)
{
	const struct channel_seat *seat =
		channel_seat(channel, CHANNEL_READERS, index);
	uint64_t listening = petal_load(&seat->listening, PETAL_RELAXED);

	return listening &&
	       listening == petal_load(&seat->sitting, PETAL_RELAXED);
}

/* Return: a descriptor, which the caller closes unless it is "common_fd"; or an error. */
static int common_borrow(struct petal_channel *channel)
{
	char path[PATH_MAX];
	int fd;

	if (channel->common_fd)
		return channel->common_fd;
	fifo_path(channel, CHANNEL_READERS, COMMON, "", path);
	fd = fifo_open(path);
	if (fd > 0 && channel->side == CHANNEL_WRITERS &&
	    channel_fd_is_spare(fd))
		channel->common_fd = fd;
	return fd;
}

static void pollers_wake(struct petal_channel *channel,
			 struct channel_bell *bell)
{
	enum channel_side side = bell == &channel_shared(channel)->news
					 ? CHANNEL_READERS
					 : CHANNEL_WRITERS;
	int saved = errno, common = 0;

	channel_set_for_each (i, &bell->armed) {
		if (!channel_set_drop(&bell->armed, i))
			continue;
		if (side == CHANNEL_READERS && is_listening(channel, i)) {
			common = common ? common : common_borrow(channel);
			if (common > 0)
				continue;
		}
		/* If this program cannot open the named pipe, another one may. */
		if (!fifo_ring(channel, side, i))
			channel_set_add(&bell->armed, i);
	}
	/* The byte follows the last bit, because a subscriber that it wakes sets its bit again. */
	if (common > 0)
		fifo_write(common);
	if (common > 0 && common != channel->common_fd)
		close(common);
	errno = saved;
}

/* Whether an embedded router sends now. A server that is far behind sends its answers together. */
static bool is_urgent(const struct petal_channel *channel)
{
	if (channel->mode != CHANNEL_SERVER)
		return channel->mode == CHANNEL_WRITER;
	for (uint32_t i = 0; i < channel->polled_count; i++) {
		const struct channel_way *way = channel->polled[i];
		uint64_t ticket = way->pos + BEHIND_REQUESTS - 1;

		if (petal_load(&channel_slot(way, ticket)->ticket,
			       PETAL_RELAXED) == ticket)
			return false;
	}
	return true;
}

bool channel_bell_settle(const struct petal_channel *channel, uint32_t seen)
{
	/*
	 * A publisher waits for its slowest subscriber, but each one rings. If that ended the wait,
	 * the publisher would never sleep, and each of their messages would cost a system call.
	 */
	bool ends_early = channel->kind != CHANNEL_BROADCAST ||
			  channel->mode != CHANNEL_WRITER;
	struct channel_bell *bell = channel->bell;
	uint32_t state = petal_load(&bell->is_polled, PETAL_RELAXED);
	uint64_t begin;

	if (state != UNFENCED && state != FUTEX_ASKED)
		return false;
	petal_cas(&bell->is_polled, &state, FUTEX_ASKED, PETAL_RELAXED);
	begin = petal_waiter_ticks();
	while (petal_waiter_ticks() - begin < CHANNEL_SETTLE_TICKS) {
		if (ends_early &&
		    petal_load(&bell->doorbell.sequence, PETAL_RELAXED) != seen)
			return true;
		petal_waiter_pause();
	}
	state = FUTEX_ASKED;
	petal_cas(&bell->is_polled, &state, FUTEX_SETTLED, PETAL_RELAXED);
	return true;
}

/* Return: whether the ringers have given up the fence, so that all sleepers must ask again. */
static bool unfence(struct petal_channel *channel, struct channel_bell *bell,
		    uint32_t state)
{
	if (petal_load(&bell->doorbell.armed, PETAL_RELAXED) & 1)
		channel->idle_rings = 0;
	return ++channel->idle_rings % IDLE_RINGS == 0 &&
	       petal_cas(&bell->is_polled, &state, UNFENCED, PETAL_RELAXED);
}

void channel_wake(struct petal_channel *channel, struct channel_bell *bell,
		  bool all)
{
	bool one = !all && petal_load(&bell->is_pool, PETAL_RELAXED);
	uint32_t state = petal_load(&bell->is_polled, PETAL_RELAXED);

	if (!all && channel->flags & PETAL_CHANNEL_NO_WAKE)
		return;
	if (state >= FUTEX_ASKED && unfence(channel, bell, state))
		one = false;
	if (all || state)
		petal_fence(PETAL_SEQ_CST(POLL));
	petal_doorbell_ring(&bell->doorbell, one ? 1 : PETAL_DOORBELL_ALL);
	if (all || state)
		pollers_wake(channel, bell);
	if (channel->host && !all)
		channel->host->push(channel->host, is_urgent(channel));
}

void channel_announce(struct petal_channel *channel)
{
	struct channel_shared *shared = channel_shared(channel);

	petal_add(&shared->changes, 1, PETAL_RELEASE(SEATED));
	channel_wake(channel, &shared->news, true);
	channel_set_for_each (i, &shared->present[CHANNEL_WRITERS])
		channel_wake(channel,
			     &channel_seat(channel, CHANNEL_WRITERS, i)->bell,
			     true);
}

int channel_fd_open(struct petal_channel *channel)
{
	int fd = (int)petal_load(&channel->fd, PETAL_RELAXED);

	if (fd)
		return fd;
	if (petal_barrier_heavy())
		return -EOPNOTSUPP;
	fd = fifo_make(channel, channel->side, channel->index);
	if (fd < 0)
		return fd;
	petal_store(&channel->fd, (uint32_t)fd, PETAL_RELAXED);
	channel->calm_ns = channel->free_looks = 0;
	/* Messages may have come before. */
	fifo_write(fd);
	return fd;
}

int channel_common_open(struct petal_channel *channel)
{
	int fd = channel->common_fd
			 ? 0
			 : fifo_make(channel, CHANNEL_READERS, COMMON);

	if (fd > 0 && channel_fd_is_spare(fd))
		channel->common_fd = fd;
	else if (fd > 0)
		close(fd);
	return channel->common_fd;
}

void channel_common_listen(struct petal_channel *channel, bool listens)
{
	struct channel_seat *seat = channel->seat;

	if (channel->mode != CHANNEL_SUBSCRIBER || !channel->common_fd)
		return;
	petal_store(&seat->listening,
		    listens ? petal_load(&seat->sitting, PETAL_RELAXED) : 0,
		    PETAL_RELAXED);
	/* A publisher may have taken the bit for a byte in the common pipe. */
	if (!listens)
		channel_fd_poke(channel);
}

static void fd_drain(struct petal_channel *channel, int fd)
{
	char bytes[256];
	ssize_t length = sizeof(bytes);

	/* The limit is the size of a pipe, in case a faulty program keeps writing. */
	for (int i = 0; i < 256 && length == (ssize_t)sizeof(bytes); i++) {
		length = read(fd, bytes, sizeof(bytes));
		channel->was_rung |= length > 0;
	}
}

void channel_fd_want(struct petal_channel *channel)
{
	struct channel_bell *bell = channel->bell;

	channel_set_add(&bell->armed, channel->index);
	if (petal_load(&bell->is_polled, PETAL_SEQ_CST(POLL)) !=
	    EPOLL_SETTLED) {
		uint32_t told = EPOLL_ASKED;

		petal_store(&bell->is_polled, told, PETAL_SEQ_CST(POLL));
		petal_barrier_heavy();
		channel_pause(CHANNEL_SETTLE_TICKS);
		petal_cas(&bell->is_polled, &told, EPOLL_SETTLED,
			  PETAL_SEQ_CST(POLL));
	}
	petal_fence(PETAL_SEQ_CST(POLL));
}

void channel_fd_arm(struct petal_channel *channel)
{
	/* A wait set would miss the bytes that this call reads. */
	if (channel->member.wake)
		channel->member.wake(channel);
	fd_drain(channel, (int)petal_load(&channel->fd, PETAL_RELAXED));
	if (channel->member.has_tried_common && channel->common_fd)
		fd_drain(channel, channel->common_fd);
	channel_fd_want(channel);
}

/* The caller announces the change next. That wakes the other pollers, which set is_polled again. */
void channel_fd_forget(struct petal_channel *channel, enum channel_side side,
		       uint32_t index)
{
	struct channel_bell *bell =
		side == CHANNEL_READERS
			? &channel_shared(channel)->news
			: &channel_seat(channel, side, index)->bell;

	channel_set_drop(&bell->armed, index);
	petal_store(&bell->is_polled, UNFENCED, PETAL_SEQ_CST(POLL));
}

void channel_fd_prepare(struct petal_channel *channel)
{
	int fd = channel->map_fd ? fifo_make(channel, CHANNEL_READERS, 0) : -1;

	if (fd > 0)
		channel->fifos[0] = fd;
}

void channel_fd_poke(const struct petal_channel *channel)
{
	int fd = (int)petal_load(&channel->fd, PETAL_RELAXED);

	if (fd)
		fifo_write(fd);
}

void petal_channel_interrupt(struct petal_channel *channel)
{
	int saved = errno;

	if (channel->mode == CHANNEL_GONE)
		return;
	petal_store(&channel->is_interrupted, 1, PETAL_SEQ_CST(POLL));
	petal_fence(PETAL_SEQ_CST(POLL));
	if (channel->bell)
		petal_doorbell_ring(&channel->bell->doorbell,
				    PETAL_DOORBELL_ALL);
	channel_fd_poke(channel);
	errno = saved;
}
