/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_KERNEL_DEVICE_H
#define PETAL_KERNEL_DEVICE_H

#include <sys/stat.h>

#include "shm/dax.h"
#include "shm/kernel/descriptor.h"

/**
 * petal_kernel_device_open() - open memory that hosts share: a DAX device, or a regular file
 *
 * Return: a descriptor; -EMEDIUMTYPE or -EISDIR for any other kind of file; or another error.
 */
static inline int petal_kernel_device_open(const char *path,
					   struct stat *ret_status,
					   struct petal_dax *ret_dax)
{
	int err, fd = petal_descriptor_raise(open(
			 path, O_RDWR | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));

	if (fd < 0)
		return fd;
	err = fstat(fd, ret_status) < 0 ? -errno : 0;
	if (err == 0 && S_ISREG(ret_status->st_mode))
		*ret_dax = (struct petal_dax){ (uint64_t)ret_status->st_size,
					       (uint64_t)getpagesize() };
	else if (err == 0)
		err = petal_dax_look(fd, ret_dax);
	if (err == 0)
		return fd;
	close(fd);
	return err;
}

/**
 * petal_kernel_device_reserve() - fill the holes in a range of a file; a device has none
 *
 * Otherwise a full file system would cause SIGBUS.
 *
 * Return: 0, or -ENOSPC.
 */
static inline int petal_kernel_device_reserve(int fd, uint64_t offset,
					      uint64_t bytes)
{
	int result =
		fallocate(fd, FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)bytes);

	return result < 0 && errno == ENOSPC ? -ENOSPC : 0;
}

#endif
