/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user's channels are files in one folder of that user. A program holds a
 * lock on the folder while it joins or leaves any of them.
 */
#include "rings/channel/old/private.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/kernel/descriptor.h"

#define LOCK_PATIENCE_NS PETAL_S(10)
#define LOCK_PAUSE_NS PETAL_MS(1)

/* ---- the folder ---- */

static void path_of(const char *name, const char *suffix,
		    char path[CHANNEL_PATH_BYTES])
{
	snprintf(path, CHANNEL_PATH_BYTES, "/dev/shm/petalith.%u/%s%s",
		 geteuid(), name, suffix);
}

/* The name of a channel cannot contain "+". */
void old_pipe_path(const char *name, uint32_t index,
		   char path[CHANNEL_PATH_BYTES])
{
	char suffix[16];

	snprintf(suffix, sizeof(suffix), "+%u", index);
	path_of(name, suffix, path);
}

static int folder_open(void)
{
	struct stat status;
	char path[CHANNEL_PATH_BYTES];
	int fd, err = 0;

	path_of("", "", path);
	if (mkdir(path, 0700) && errno != EEXIST)
		return -errno;
	/*
	 * Remove the slash at the end. With it, open() would follow a symbolic
	 * link.
	 */
	path[strlen(path) - 1] = '\0';
	fd = petal_descriptor_raise(
		open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
	if (fd < 0)
		return fd == -ENOENT ? -EAGAIN : fd;
	if (fstat(fd, &status))
		err = -errno;
	else if (status.st_uid != geteuid())
		err = -EACCES;
	else if (status.st_nlink == 0)
		err = -EAGAIN;
	if (err)
		close(fd);
	return err ? err : fd;
}

/*
 * Return: the locked folder. -EAGAIN: another program has the lock, or has
 * removed the folder meanwhile.
 */
static int folder_try(void)
{
	struct stat status;
	int fd = folder_open(), err = 0;

	if (fd < 0)
		return fd;
	if (flock(fd, LOCK_EX | LOCK_NB))
		err = errno == EINTR ? -EAGAIN : -errno;
	else if (fstat(fd, &status))
		err = -errno;
	else if (status.st_nlink == 0)
		err = -EAGAIN;
	if (err)
		close(fd);
	return err ? err : fd;
}

int old_folder_lock(void)
{
	const struct timespec pause = petal_clock_timespec(LOCK_PAUSE_NS);
	uint64_t deadline_ns = petal_clock_now_ns() + LOCK_PATIENCE_NS;
	int fd;

	while ((fd = folder_try()) == -EAGAIN) {
		if (petal_clock_now_ns() > deadline_ns)
			return -ETIMEDOUT;
		nanosleep(&pause, NULL);
	}
	return fd;
}

void old_folder_unlock(int folder)
{
	char path[CHANNEL_PATH_BYTES];

	path_of("", "", path);
	/* This fails while the folder contains files. */
	rmdir(path);
	/* Unlock, because close() does not if a child was forked meanwhile. */
	flock(folder, LOCK_UN);
	close(folder);
}

/* ---- a file ---- */

int old_file_attach(const char *name, struct petal_segment *ret_segment)
{
	char path[CHANNEL_PATH_BYTES];
	int err;

	path_of(name, "", path);
	err = petal_segment_attach_path(path, true, geteuid(), ret_segment);
	if (err == -EINVAL)
		return -PETAL_EKIND;
	return err == -PETAL_EAUTH ? -EACCES : err;
}

/* Removes the named pipes of programs that were killed. */
static void pipes_remove(const char *name, const struct petal_segment *segment)
{
	const struct channel_shared *shared = petal_segment_body(segment);
	uint64_t fds = petal_load(&shared->fds, PETAL_RELAXED);
	char path[CHANNEL_PATH_BYTES];

	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		old_pipe_path(name, i, path);
		if (fds >> i & 1)
			unlink(path);
	}
}

void old_file_remove(const char *name, const struct petal_segment *segment)
{
	struct stat ours, there;
	char path[CHANNEL_PATH_BYTES];

	path_of(name, "", path);
	if (fstat(segment->fd, &ours) == 0 && lstat(path, &there) == 0 &&
	    ours.st_ino == there.st_ino && ours.st_dev == there.st_dev) {
		pipes_remove(name, segment);
		unlink(path);
	}
}

bool old_channel_is_one(int fd)
{
	struct petal_segment_header header;
	uint64_t magic = 0;

	return pread(fd, &header, sizeof(header), 0) ==
		       (ssize_t)sizeof(header) &&
	       pread(fd, &magic, sizeof(magic), header.header_bytes) > 0 &&
	       magic == CHANNEL_MAGIC;
}

bool old_channel_sweep(const char *name)
{
	struct old_channel *channel = calloc(1, sizeof(*channel));
	int folder = channel ? old_folder_lock() : -ENOMEM;
	int err = folder < 0 ? folder
			     : old_file_attach(name, &channel->segment);
	bool is_left = !err && old_shape_load(channel) == 0 &&
		       old_is_left(channel);

	if (is_left)
		old_file_remove(name, &channel->segment);
	if (!err)
		petal_segment_close(&channel->segment);
	if (folder >= 0)
		old_folder_unlock(folder);
	free(channel);
	return is_left || err == -ENOENT;
}
