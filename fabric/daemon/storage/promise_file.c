/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/storage/promise_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/replace.h"
#include "shm/error.h"

static int put(void *self, const void *block, size_t length, int64_t offset,
	       bool is_patient)
{
	const struct petal_promise *p = self;

	(void)is_patient;
	return pwrite(p->fd, block, length, offset) == (ssize_t)length
		       ? 0
		       : -PETAL_EDISK;
}

static int read_blocks(struct petal_promise *p)
{
	uint8_t bytes[2 * PETAL_PROMISE_WIDE_BYTES];
	ssize_t length = pread(p->fd, bytes, sizeof(bytes), 0);

	return length < 0 ? -errno
			  : petal_promise_read(p, bytes, (size_t)length);
}

static int put_aside(void *self, const void *block, size_t length,
		     int64_t offset, bool is_patient)
{
	(void)is_patient;
	memcpy((uint8_t *)self + offset, block, length);
	return 0;
}

/* Makes a new file, which gets its name only when both blocks are whole. */
static int begin(const char *path)
{
	uint8_t bytes[2 * PETAL_PROMISE_BLOCK_BYTES];
	struct petal_promise fresh = { .put = put_aside, .put_self = bytes };
	int err = petal_promise_begin(&fresh);

	if (err == 0)
		err = petal_file_replace(path, bytes, sizeof(bytes));
	return err == -EIO ? -PETAL_EDISK : err;
}

int petal_promise_open(const char *dir, struct petal_promise *ret_promise)
{
	struct petal_promise p = { .fd = -1, .put = put, .put_self = &p };
	char path[PATH_MAX];
	int err;

	if (snprintf(path, sizeof(path), "%s/%s", dir, PETAL_PROMISE_FILE) >=
	    (int)sizeof(path))
		return -ENAMETOOLONG;
	if (access(path, F_OK) < 0 && errno == ENOENT &&
	    (err = begin(path)) < 0)
		return err;
	p.fd = open(path, O_RDWR | O_CLOEXEC | O_DSYNC);
	err = p.fd < 0 ? -errno : read_blocks(&p);
	if (err < 0) {
		petal_promise_close(&p);
		return err;
	}
	/* The wide copies must not need new space. */
	fallocate(p.fd, FALLOC_FL_KEEP_SIZE, 0, 2 * PETAL_PROMISE_WIDE_BYTES);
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
