/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a regular file stand for a DAX device with pages of 2 MiB. Link with --wrap for both
 * functions of shm/dax.h. A real device still works.
 */
#include "shm/dax.h"

#include <fcntl.h>
#include <sys/stat.h>

__typeof__(petal_dax_look) __real_petal_dax_look, __wrap_petal_dax_look;
__typeof__(petal_dax_open) __real_petal_dax_open, __wrap_petal_dax_open;

int __wrap_petal_dax_look(int fd, struct petal_dax *ret_dax)
{
	struct stat status;

	if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode))
		return __real_petal_dax_look(fd, ret_dax);
	*ret_dax = (struct petal_dax){ .bytes = (uint64_t)status.st_size,
				       .align_bytes = 2u << 20 };
	return 0;
}

int __wrap_petal_dax_open(const char *path, int *ret_fd)
{
	struct stat status;

	if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
		return __real_petal_dax_open(path, ret_fd);
	*ret_fd = open(path, O_RDWR | O_CLOEXEC);
	return *ret_fd < 0 ? -1 : 0;
}
