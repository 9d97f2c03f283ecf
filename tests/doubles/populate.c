/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For qemu-user (LD_PRELOAD), which reports success for MADV_POPULATE_WRITE but allocates nothing.
 * This library refuses the advice, as Linux before 5.14 does.
 */
#include "shm/kernel/calls.h"

int madvise(void *address, size_t bytes, int advice)
{
	if (advice != MADV_POPULATE_READ && advice != MADV_POPULATE_WRITE)
		return (int)syscall(SYS_madvise, address, bytes, advice);
	errno = EINVAL;
	return -1;
}
