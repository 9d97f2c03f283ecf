/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/replace.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/clock.h"

static int give_rights(int fd, const struct petal_file_rights *rights)
{
	struct stat fresh;

	if (fstat(fd, &fresh) < 0)
		return -errno;
	/* The filter of the systemd unit may forbid fchown(). */
	if (rights->has_owner &&
	    (fresh.st_uid != rights->uid || fresh.st_gid != rights->gid) &&
	    fchown(fd, rights->uid, rights->gid) < 0)
		return -errno;
	return fchmod(fd, rights->mode) < 0 ? -errno : 0;
}

int petal_file_fill(int fd, const void *bytes, size_t length)
{
	for (size_t done = 0; done < length;) {
		ssize_t put =
			write(fd, (const char *)bytes + done, length - done);

		if (put == 0)
			return -ENOSPC;
		if (put > 0)
			done += (size_t)put;
		else if (errno != EINTR)
			return -errno;
	}
	return fsync(fd) < 0 ? -errno : 0;
}

int petal_file_flush_name(int dir_fd, const char *path)
{
	char copy[PATH_MAX];
	int fd, err;

	if (snprintf(copy, sizeof(copy), "%s", path) >= (int)sizeof(copy))
		return -ENAMETOOLONG;
	fd = openat(dir_fd, dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	err = fsync(fd) < 0 ? -errno : 0;
	close(fd);
	return err;
}

uint64_t petal_file_birth(int fd)
{
	struct statx file;

	if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME | STATX_INO, &file) < 0)
		return 0;
	if (!(file.stx_mask & STATX_BTIME) || file.stx_btime.tv_sec == 0)
		return file.stx_ino;
	return PETAL_S((uint64_t)file.stx_btime.tv_sec) +
	       file.stx_btime.tv_nsec;
}

bool petal_file_is_copy(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	uint64_t birth, noted;

	if (fd < 0)
		return false;
	birth = petal_file_birth(fd);
	if (lseek(fd, -(off_t)sizeof(noted), SEEK_END) < 0 ||
	    read(fd, &noted, sizeof(noted)) != sizeof(noted))
		noted = 0;
	close(fd);
	return birth != 0 && noted != 0 && birth != noted;
}

static int write_birth(int fd, size_t offset)
{
	uint64_t birth = petal_file_birth(fd);
	ssize_t put = pwrite(fd, &birth, sizeof(birth), (off_t)offset);

	if (put < 0)
		return -errno;
	return put == sizeof(birth) ? 0 : -ENOSPC;
}

static int replace_at(int dir_fd, const char *path,
		      const struct petal_file_rights *rights, const void *bytes,
		      size_t length, bool with_birth)
{
	char fresh[PATH_MAX];
	int fd, err;

	if (snprintf(fresh, sizeof(fresh), "%s.new", path) >=
	    (int)sizeof(fresh))
		return -ENAMETOOLONG;
	/* Root may write into a directory of another user, so it follows no link there. */
	unlinkat(dir_fd, fresh, 0);
	fd = openat(dir_fd, fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
		    0600);
	if (fd < 0)
		return -errno;
	err = rights == NULL ? 0 : give_rights(fd, rights);
	if (err == 0 && with_birth)
		err = write_birth(fd, length);
	if (err == 0)
		err = petal_file_fill(fd, bytes, length);
	close(fd);
	if (err == 0 && renameat(dir_fd, fresh, dir_fd, path) < 0)
		err = -errno;
	if (err == 0)
		return petal_file_flush_name(dir_fd, path);
	unlinkat(dir_fd, fresh, 0);
	return err;
}

int petal_file_replace_at(int dir_fd, const char *path,
			  const struct petal_file_rights *rights,
			  const void *bytes, size_t length)
{
	return replace_at(dir_fd, path, rights, bytes, length, false);
}

static int replace(const char *path, const void *bytes, size_t length,
		   bool with_birth)
{
	struct petal_file_rights rights;
	struct stat old;

	if (stat(path, &old) < 0)
		return errno != ENOENT ? -errno
				       : replace_at(AT_FDCWD, path, NULL, bytes,
						    length, with_birth);
	rights = (struct petal_file_rights){ .mode = old.st_mode & 0777,
					     .has_owner = geteuid() == 0,
					     .uid = old.st_uid,
					     .gid = old.st_gid };
	return replace_at(AT_FDCWD, path, &rights, bytes, length, with_birth);
}

int petal_file_replace(const char *path, const void *bytes, size_t length)
{
	return replace(path, bytes, length, false);
}

int petal_file_replace_original(const char *path, const void *bytes,
				size_t length)
{
	return replace(path, bytes, length, true);
}
