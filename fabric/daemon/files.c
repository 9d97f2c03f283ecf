/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/files.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/replace.h"

#define PATH_BYTES sizeof(((struct daemon_files *)NULL)->jot_path)

/* It takes no lock of the C library. The names are short literals. */
static const char *path_of(const struct replica *node, const char *name,
			   char path[PATH_BYTES])
{
	stpcpy(stpcpy(stpcpy(path, node->config.dir), "/"), name);
	return path;
}

static int sync_dir(const struct replica *node)
{
	int fd = open(node->config.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int err = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return err;
}

int daemon_files_read(struct replica *node, const char *name, void *bytes,
		      size_t room)
{
	char path[PATH_BYTES];
	int fd = open(path_of(node, name, path), O_RDONLY | O_CLOEXEC);
	int length = fd < 0 ? -1 : (int)read(fd, bytes, room);

	if (length < 0)
		length = -errno;
	if (fd >= 0)
		close(fd);
	return length;
}

static int write_file(const struct replica *node, const char *name,
		      const void *bytes, size_t length)
{
	char path[PATH_BYTES];

	path_of(node, name, path);
	return strcmp(name, DAEMON_LINEAGE_FILE) == 0
		       ? petal_file_replace_original(path, bytes, length)
		       : petal_file_replace(path, bytes, length);
}

int daemon_files_replace(struct replica *node, const char *name,
			 const void *bytes, size_t length)
{
	int err = write_file(node, name, bytes, length);

	if (err != -ENOSPC && err != -EDQUOT)
		return err;
	petal_reserve_lend(&daemon_of(node)->reserve, length, true);
	return write_file(node, name, bytes, length);
}

bool daemon_files_are_overwritten(const struct replica *node)
{
	char path[PATH_BYTES];

	return petal_file_is_copy(path_of(node, DAEMON_LINEAGE_FILE, path));
}

static void *replace(void *node)
{
	struct daemon_files *files = &daemon_of(node)->files;

	files->err = daemon_files_replace(node, files->name, files->bytes,
					  files->length);
	return NULL;
}

int daemon_files_begin(struct replica *node, const char *name,
		       const void *bytes, size_t length)
{
	struct daemon_files *files = &daemon_of(node)->files;

	files->name = name;
	files->bytes = bytes;
	files->length = length;
	return -pthread_create(&files->writer, NULL, replace, node);
}

int daemon_files_end(struct replica *node)
{
	struct daemon_files *files = &daemon_of(node)->files;

	return pthread_tryjoin_np(files->writer, NULL) != 0 ? -EINPROGRESS
							    : files->err;
}

int daemon_files_remove(struct replica *node, const char *name)
{
	char path[PATH_BYTES];

	return unlink(path_of(node, name, path)) < 0 ? -errno : sync_dir(node);
}

/*
 * After a kill this runs in another process, on a small stack. So the path is not there. That
 * process creates no file, because an operator may already be removing the directory.
 */
void daemon_files_jot(struct replica *node, const char *name, const void *bytes,
		      size_t length, bool is_durable)
{
	int create = is_durable || length == 0 ? O_CREAT : 0;
	int fd;

	if (is_durable)
		petal_reserve_lend(&daemon_of(node)->reserve, length, false);
	fd = open(path_of(node, name, daemon_of(node)->files.jot_path),
		  O_WRONLY | create | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	if (write(fd, bytes, length) >= 0 && is_durable && fsync(fd) == 0)
		sync_dir(node);
	close(fd);
}
