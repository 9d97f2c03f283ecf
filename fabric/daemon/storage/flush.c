/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/storage/flush.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/daemon/host/logging.h"

#define REGISTRY_DEPTH 2u /* the registry's directory has directories of logs */

/* Some file systems cannot flush directories, or have nothing to flush. */
static int flush(int fd)
{
	return fsync(fd) == 0 || errno == EINVAL || errno == EROFS ? 0 : -errno;
}

/*
 * Flushes a file, or a directory and its entries. A file that cannot be opened is left to the
 * code that needs it, which can say more.
 *
 * @depth: levels of entries below a directory; 0: only the directory itself
 */
static int flush_at(int at, const char *name,
		    unsigned depth) /* NOLINT(misc-no-recursion) */
{
	const struct dirent *entry;
	struct stat info;
	DIR *entries;
	int fd, err;

	if (fstatat(at, name, &info, 0) < 0 ||
	    !(S_ISREG(info.st_mode) || S_ISDIR(info.st_mode)))
		return 0;
	fd = openat(at, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return 0;
	err = flush(fd);
	entries = depth > 0 && S_ISDIR(info.st_mode) ? fdopendir(fd) : NULL;
	if (entries == NULL) {
		close(fd);
		return err;
	}
	while (err == 0 && (entry = readdir(entries)) != NULL) {
		if (strcmp(entry->d_name, ".") != 0 &&
		    strcmp(entry->d_name, "..") != 0)
			err = flush_at(fd, entry->d_name, depth - 1);
	}
	closedir(entries);
	return err;
}

int daemon_flush_dir(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int err = fd < 0 ? -errno : flush_at(fd, "registry", REGISTRY_DEPTH);

	if (err == 0)
		err = flush_at(fd, ".", 1);
	if (err == 0)
		err = flush_at(fd, "..", 0);
	if (fd >= 0)
		close(fd);
	return err < 0 ? daemon_say_failed("flush the files in", dir, err) : 0;
}
