/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/promise_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "shm/error.h"

static int put(void *self, const void *block, int64_t offset, bool is_patient)
{
	const struct petal_promise *p = self;

	(void)is_patient;
	return pwrite(p->fd, block, PETAL_PROMISE_BLOCK_BYTES, offset) ==
			       PETAL_PROMISE_BLOCK_BYTES
		       ? 0
		       : -PETAL_EDISK;
}

static int read_blocks(struct petal_promise *p)
{
	uint8_t bytes[2 * PETAL_PROMISE_BLOCK_BYTES];
	ssize_t length = pread(p->fd, bytes, sizeof(bytes), 0);

	return length < 0 ? -errno
			  : petal_promise_read(p, bytes, (size_t)length);
}

/* A new name is durable only when its directory is. */
static int sync_dir(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int err = 0;

	if (fd < 0)
		return -errno;
	if (fsync(fd) < 0)
		err = -errno;
	close(fd);
	return err;
}

/*
 * Makes a new file. It gets its name only when both blocks are whole, so no
 * promise was ever made by a file with another name.
 */
static int begin(struct petal_promise *p, const char *dir, const char *path)
{
	char fresh[PATH_MAX];
	int err;

	if (snprintf(fresh, sizeof(fresh), "%s.new", path) >=
	    (int)sizeof(fresh))
		return -ENAMETOOLONG;
	p->fd = open(fresh, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_DSYNC,
		     0600);
	if (p->fd < 0)
		return -errno;
	err = petal_promise_begin(p);
	if (err == 0 && rename(fresh, path) < 0)
		err = -errno;
	if (err == 0)
		err = sync_dir(dir);
	return err;
}

int petal_promise_open(const char *dir, struct petal_promise *ret_promise)
{
	struct petal_promise p = { .fd = -1, .put = put, .put_self = &p };
	char path[PATH_MAX];
	int err;

	if (snprintf(path, sizeof(path), "%s/%s", dir, PETAL_PROMISE_FILE) >=
	    (int)sizeof(path))
		return -ENAMETOOLONG;
	p.fd = open(path, O_RDWR | O_CLOEXEC | O_DSYNC);
	if (p.fd >= 0)
		err = read_blocks(&p);
	else
		err = errno == ENOENT ? begin(&p, dir, path) : -errno;
	if (err < 0) {
		petal_promise_close(&p);
		return err;
	}
	*ret_promise = p;
	ret_promise->put_self = ret_promise;
	return 0;
}

void petal_promise_close(struct petal_promise *p)
{
	if (p->fd >= 0)
		close(p->fd);
	p->fd = -1;
}
