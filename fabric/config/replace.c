/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/replace.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static int take_rights(int fd, const char *path)
{
	struct stat old, fresh;

	if (stat(path, &old) < 0)
		return errno == ENOENT ? 0 : -errno;
	if (fstat(fd, &fresh) < 0 || fchmod(fd, old.st_mode & 0777) < 0)
		return -errno;
	/* The filter of the systemd unit may forbid the call. */
	if (fresh.st_uid == old.st_uid && fresh.st_gid == old.st_gid)
		return 0;
	return geteuid() == 0 && fchown(fd, old.st_uid, old.st_gid) < 0 ? -errno
									: 0;
}

static int fill(int fd, const void *bytes, size_t length)
{
	ssize_t written = write(fd, bytes, length);

	if (written < 0 || fsync(fd) < 0)
		return -errno;
	return (size_t)written == length ? 0 : -ENOSPC;
}

static int flush_dir(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int err = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return err;
}

int petal_file_replace(const char *path, const void *bytes, size_t length)
{
	char fresh[PATH_MAX];
	int fd, err;

	if (snprintf(fresh, sizeof(fresh), "%s.new", path) >=
	    (int)sizeof(fresh))
		return -ENAMETOOLONG;
	/* Root may write into a directory of another user, so it follows no link there. */
	unlink(fresh);
	fd = open(fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	err = take_rights(fd, path);
	if (err == 0)
		err = fill(fd, bytes, length);
	close(fd);
	if (err == 0 && rename(fresh, path) < 0)
		err = -errno;
	if (err == 0)
		return flush_dir(dirname(fresh));
	unlink(fresh);
	return err;
}
