/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A channel among the descriptors of epoll. Programs that know only the
 * channel's name cannot pass an eventfd to each other. But each of them can
 * open a named pipe beside the channel's file. A program that waits there sets
 * a bit, and arms the doorbell like every sleeper. So a message to a program
 * that is awake costs no system call.
 */
#include "rings/channel/old/private.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/barrier.h"
#include "shm/kernel/descriptor.h"

/* The receiver's named pipe has the number 0. */
#define RECEIVER_BIT UINT64_C(1)

static void pipe_empty(int fd)
{
	char bytes[64];

	while (read(fd, bytes, sizeof(bytes)) == (ssize_t)sizeof(bytes))
		continue;
}

static int pipe_open(const char *path)
{
	if (mkfifo(path, 0600) && errno != EEXIST)
		return -errno;
	/*
	 * Open it for writing, too. Then it never reports an end of file, and
	 * this program can write the first byte.
	 */
	return petal_descriptor_raise(
		open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW));
}

int old_channel_fd(struct old_channel *channel)
{
	char path[CHANNEL_PATH_BYTES];
	int fd;

	if (channel->role != PETAL_CHANNEL_RECEIVE)
		return -EINVAL;
	if (channel->fd > 0)
		return channel->fd;
	/*
	 * Without the heavy half, a sleeper would have to wake up again and
	 * again.
	 */
	if (petal_barrier_heavy())
		return -EOPNOTSUPP;
	/*
	 * Set the bit first. If this program dies, others find its named pipe
	 * by that bit.
	 */
	petal_or(&channel->shared->fds, RECEIVER_BIT, PETAL_RELAXED);
	old_pipe_path(channel->name, 0, path);
	fd = pipe_open(path);
	if (fd < 0)
		return fd;
	channel->fd = fd;
	/*
	 * Make the descriptor readable once, because messages may have come
	 * before.
	 */
	return write(fd, "", 1) == 1 ? fd : -errno;
}

void old_fd_forget(struct old_channel *channel)
{
	char path[CHANNEL_PATH_BYTES];

	if (channel->role != PETAL_CHANNEL_RECEIVE ||
	    !(petal_load(&channel->shared->fds, PETAL_RELAXED) & RECEIVER_BIT))
		return;
	old_pipe_path(channel->name, 0, path);
	unlink(path);
	petal_and(&channel->shared->fds, ~RECEIVER_BIT, PETAL_RELAXED);
}

void old_fd_close(struct old_channel *channel)
{
	if (channel->fd <= 0)
		return;
	close(channel->fd);
	if (channel->pid == getpid())
		old_fd_forget(channel);
}

void old_fd_arm(struct old_channel *channel)
{
	struct petal_doorbell *news = &channel->shared->news;

	pipe_empty(channel->fd);
	/*
	 * The second arm runs the heavy half, so that the caller may sleep for
	 * any time.
	 */
	if (petal_doorbell_arm_fd(news) >= 0)
		petal_doorbell_arm_fd(news);
}

static void pipe_ring(const char *path)
{
	/*
	 * Open it for reading, too. Otherwise SIGPIPE would kill this program if
	 * the pipe's reader closed it before the write.
	 */
	int fd = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW);

	/*
	 * open() fails if the pipe was removed. A write fails if the pipe is
	 * full, but then it is readable anyway.
	 */
	if (fd < 0)
		return;
	if (write(fd, "", 1) < 0)
		errno = 0;
	close(fd);
}

void old_wake(struct old_channel *channel)
{
	char path[CHANNEL_PATH_BYTES];
	int saved = errno;

	/*
	 * Wake the sleepers in futexes first, because this call also disarms
	 * the doorbell. Otherwise a program that a named pipe has woken may arm
	 * again too early, and this call would clear that arm.
	 */
	petal_doorbell_wake(&channel->shared->news, PETAL_DOORBELL_ALL);
	if (petal_load(&channel->shared->fds, PETAL_RELAXED) & RECEIVER_BIT) {
		old_pipe_path(channel->name, 0, path);
		pipe_ring(path);
	}
	errno = saved;
}
