/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A lock belongs to an open file description, and lasts while any process has a descriptor or a
 * mapping of that description. But the lock of a seat must end with its program. So the descriptor
 * lock_fd is never mapped, and a child of fork(2) closes it at once.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/kernel/descriptor.h"

/* O_NONBLOCK, because a named pipe with this name would make open() wait. */
#define OPEN_FLAGS (O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)

static pthread_mutex_t list_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_once_t list_once = PTHREAD_ONCE_INIT;
static struct petal_channel *list;

static void fork_before(void)
{
	pthread_mutex_lock(&list_lock);
}

static void fork_parent(void)
{
	pthread_mutex_unlock(&list_lock);
}

static void fork_child(void)
{
	for (struct petal_channel *channel = list; channel;
	     channel = channel->next) {
		if (channel->lock_fd)
			close(channel->lock_fd);
		channel->lock_fd = 0;
		channel->mode = CHANNEL_GONE;
		channel->lone = NULL;
	}
	pthread_mutex_unlock(&list_lock);
}

static void fork_watch(void)
{
	pthread_atfork(fork_before, fork_parent, fork_child);
}

static void list_enter(struct petal_channel *channel)
{
	pthread_once(&list_once, fork_watch);
	pthread_mutex_lock(&list_lock);
	if (channel->previous || list == channel)
		return;
	channel->next = list;
	if (list)
		list->previous = channel;
	list = channel;
}

struct petal_channel *channel_new(enum channel_mode mode)
{
	struct petal_channel *channel = calloc(1, sizeof(*channel));

	if (!channel)
		return NULL;
	channel->mode = mode;
	channel->index = CHANNEL_NONE;
	channel->adopted = CHANNEL_NONE;
	channel->relay = CHANNEL_NONE;
	channel->claim.entry = CHANNEL_NONE;
	return channel;
}

static int file_check(const struct petal_channel *channel)
{
	struct stat status;

	if (fstat(channel->lock_fd, &status))
		return -errno;
	if (!S_ISREG(status.st_mode))
		return -PETAL_EKIND;
	if (status.st_mode & S_IWOTH)
		return channel_refuse(
			-EACCES,
			"everybody may write to the file '%s': expected a channel "
			"of one user or group",
			channel->path);
	if (channel->rights.is_private && status.st_uid != channel->rights.uid)
		return channel_refuse(
			-EACCES,
			"the file '%s' belongs to the user %u: expected this user, %u",
			channel->path, status.st_uid, channel->rights.uid);
	return 0;
}

int channel_file_open(struct petal_channel *channel, int folder,
		      const char *name, int flags)
{
	int fd;

	list_enter(channel);
	fd = petal_descriptor_raise(
		openat(folder, name, flags | OPEN_FLAGS, S_ISVTX | 0600));
	if (fd > 0)
		channel->lock_fd = fd;
	pthread_mutex_unlock(&list_lock);
	if (fd == -EISDIR || fd == -ENXIO)
		return -PETAL_EKIND;
	if (fd < 0)
		return fd;
	/* The umask may have taken away the rights for the second open. */
	if (flags & O_CREAT && fchmod(fd, S_ISVTX | 0600))
		return -errno;
	fd = file_check(channel);
	if (fd || channel->mode == CHANNEL_LOOKER)
		return fd;
	fd = petal_descriptor_raise(openat(folder, name, O_RDWR | OPEN_FLAGS));
	if (fd < 0)
		return fd == -ENOENT ? -EAGAIN : fd;
	channel->map_fd = fd;
	/* This checks that both descriptors are of one file. */
	return channel_file_borrow(channel) < 0 ? -EAGAIN : 0;
}

static void fd_close(int *fd)
{
	if (*fd > 0)
		close(*fd);
	*fd = 0;
}

void channel_file_close(struct petal_channel *channel)
{
	struct flock all = { .l_type = F_UNLCK };
	int fd = (int)petal_swap(&channel->fd, 0, PETAL_RELAXED);

	/* A child of posix_spawn(3) has the descriptor until it calls execve(2). */
	if (channel->lock_fd && channel->mode != CHANNEL_LOOKER)
		fcntl(channel->lock_fd, F_OFD_SETLK, &all);
	list_enter(channel);
	fd_close(&channel->lock_fd);
	*(channel->previous ? &channel->previous->next : &list) = channel->next;
	if (channel->next)
		channel->next->previous = channel->previous;
	channel->next = channel->previous = NULL;
	pthread_mutex_unlock(&list_lock);
	fd_close(&channel->map_fd);
	fd_close(&channel->device_fd);
	fd_close(&fd);
	fd_close(&channel->common_fd);
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++)
		fd_close(&channel->fifos[i]);
}

/*
 * A channel needs one descriptor. It keeps more of them only while the process has used less than
 * an eighth of its limit. With them, it need not open files by their paths later.
 */
bool channel_fd_is_spare(int fd)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_NOFILE, &limit) == 0 &&
	       (rlim_t)fd < limit.rlim_cur / 8;
}

int channel_file_borrow(struct petal_channel *channel)
{
	int fd = channel->map_fd;
	struct stat ours, there;

	if (!fd)
		fd = petal_descriptor_raise(
			open(channel->path, O_RDWR | OPEN_FLAGS));
	if (fd < 0)
		return fd == -ENOENT ? -EIDRM : fd;
	if (fstat(channel->lock_fd, &ours) == 0 && fstat(fd, &there) == 0 &&
	    ours.st_ino == there.st_ino && ours.st_dev == there.st_dev)
		return fd;
	channel_file_return(channel, fd);
	return -EIDRM;
}

void channel_file_return(struct petal_channel *channel, int fd)
{
	if (fd != channel->map_fd)
		close(fd);
}

int channel_lock(const struct petal_channel *channel, uint32_t byte, short type)
{
	struct flock lock = { .l_type = type, .l_start = byte, .l_len = 1 };

	if (fcntl(channel->lock_fd, F_OFD_SETLK, &lock) == 0)
		return 0;
	return errno == EACCES ? -EAGAIN : -errno;
}

bool channel_is_locked(const struct petal_channel *channel, uint32_t byte)
{
	struct flock lock = { .l_type = F_WRLCK, .l_start = byte, .l_len = 1 };

	return fcntl(channel->lock_fd, F_OFD_GETLK, &lock) ||
	       lock.l_type != F_UNLCK;
}

bool channel_must_yield(const struct petal_channel *channel)
{
	uint64_t until_ns =
		channel->is_routed && channel->table
			? petal_load(&channel_shared(channel)->yield_ns,
				     PETAL_RELAXED)
			: 0;

	return until_ns &&
	       until_ns - (petal_clock_now_ns() - channel_clock_offset_ns()) <=
		       CHANNEL_YIELD_NS;
}

bool channel_file_is_removed(const struct petal_channel *channel)
{
	struct stat status;

	return channel_must_yield(channel) ||
	       (fstat(channel->lock_fd, &status) == 0 && status.st_nlink == 0);
}
