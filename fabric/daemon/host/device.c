/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/host/device.h"

#include <string.h>
#include <sys/mman.h>

#include "fabric/daemon/host/logging.h"
#include "fabric/protocol/replication/device.h"
#include "fabric/replica/core/device.h"
#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/kernel/device.h"

#define ZERO_IT "; if nothing uses it any more, fill it with zeros"

static const char *reason_of(int err)
{
	switch (err) {
	case -EISDIR:
	case -EMEDIUMTYPE:
		return "it is neither a DAX device nor a regular file";
	case -ERANGE:
		return "it is too small, expected more than 576 KiB for each of device_shares";
	case -EOPNOTSUPP:
		return "this CPU cannot write cache lines back";
	case -EBUSY:
		return "another petald of this host uses this node's share";
	case -ENOTEMPTY:
		return "it holds other data, such as a router's" ZERO_IT;
	case -PETAL_ETAKEN:
		return "it belongs to another cluster" ZERO_IT;
	case -PETAL_EGEOMETRY:
		return "it was divided with another size or another device_shares" ZERO_IT;
	case -PETAL_EVERSION:
		return "another release has written another layout" ZERO_IT;
	case -PETAL_ECORRUPT:
		return "this node's table of extents is damaged" ZERO_IT;
	default:
		return petal_strerror(err);
	}
}

static uint64_t hash(const char *text)
{
	return UINT64_C(1) << 32 | petal_crc32c(0, text, strlen(text));
}

static void *map(size_t bytes, int flags, int fd)
{
	void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, flags, fd, 0);

	return memory == MAP_FAILED ? NULL : memory;
}

static int map_device(struct daemon *d, int fd, uint64_t bytes)
{
	/* No child inherits this kind of lock. */
	struct flock byte = { .l_type = F_WRLCK,
			      .l_start = (off_t)64 * d->node.config.self,
			      .l_len = 1 };
	struct petal_device *device =
		map(sizeof(*device), MAP_PRIVATE | MAP_ANONYMOUS, -1);
	int err;

	if (device == NULL)
		return -errno;
	d->node.device.map = device;
	if (fcntl(fd, F_SETLK, &byte) < 0)
		return errno == EAGAIN || errno == EACCES ? -EBUSY : -errno;
	device->self = d->node.config.self;
	device->shares = d->keys.files.device_shares;
	device->share_bytes = petal_device_share_bytes(bytes, device->shares);
	if (device->share_bytes == 0)
		return -ERANGE;
	err = petal_kernel_device_reserve(fd, 0, PETAL_DEVICE_LABELS_BYTES);
	if (err == 0)
		err = petal_kernel_device_reserve(
			fd,
			PETAL_DEVICE_LABELS_BYTES +
				(device->self - 1) * device->share_bytes,
			device->share_bytes);
	if (err < 0)
		return err;
	device->memory = map(bytes, MAP_SHARED, fd);
	if (device->memory == NULL)
		return -errno;
	d->device_bytes = bytes;
	/* It has the records of other nodes, and may be huge. */
	madvise(device->memory, bytes, MADV_DONTDUMP);
	return petal_device_init(
		device, (struct petal_device_label){
				.cluster = hash(d->node.config.cluster),
				.disk = hash(d->node.disk),
				.address = hash(d->own.member.address),
			});
}

int daemon_device_open(struct daemon *d)
{
	const char *path = d->keys.files.device;
	struct petal_dax dax = { 0 };
	struct stat status;
	int fd, err;

	if (path[0] == '\0')
		return 0;
	err = fd = petal_kernel_device_open(path, &status, &dax);
	if (fd >= 0) {
		d->device_fd = fd;
		err = map_device(d, fd, dax.bytes);
	}
	if (err == 0)
		d->node.world.ways[DAEMON_WAY_DEVICE] = &daemon_device_way;
	else
		daemon_say(DAEMON_ERROR, "cannot use the device '%.900s': %s",
			   path, reason_of(err));
	return err;
}

void daemon_device_close(struct daemon *d)
{
	struct petal_device *device = d->node.device.map;

	if (d->device_fd > 0)
		close(d->device_fd);
	if (device == NULL)
		return;
	if (device->memory != NULL)
		munmap(device->memory, d->device_bytes);
	munmap(device, sizeof(*device));
	d->node.device.map = NULL;
}

json_t *daemon_device_json(const struct daemon *d)
{
	const struct petal_device *device = d->node.device.map;

	if (device == NULL)
		return NULL;
	return json_pack(
		"{s:I, s:I}", "bytes",
		(json_int_t)(device->share_bytes - PETAL_DEVICE_TABLES_BYTES),
		"used_bytes", (json_int_t)device->used_bytes);
}
