/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_KERNEL_CGROUP_H
#define PETAL_SHM_KERNEL_CGROUP_H

#include <stdint.h>

/**
 * DOC: cgroup - the memory that control groups leave to this process
 *
 * When a control group exceeds its memory limit, the kernel does not refuse the
 * memory, but kills a process of that group. So a process should check the
 * limit before it allocates much memory. The limits of all parent groups apply,
 * too. cgroup_memory_left() supports cgroup versions 1 and 2, and systems that
 * use both.
 */

/**
 * cgroup_memory_left() - estimate how much memory this process may still
 * allocate
 * @root: normally the empty string. A test passes the path of a folder with its
 *	own versions of /proc and /sys.
 *
 * Memory in the page cache counts as free, because the kernel can drop these
 * pages. The result is only an estimate, because other processes of the group
 * may allocate memory at the same time.
 *
 * Return: the number of bytes; UINT64_MAX: there is no limit, or the limit
 * cannot be read.
 */
uint64_t cgroup_memory_left(const char *root);

#endif
