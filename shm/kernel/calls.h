/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_KERNEL_CALLS_H
#define PETAL_KERNEL_CALLS_H

/*
 * System calls that are newer than the oldest supported glibc and its kernel headers. A call that
 * was added after Linux 5.0 has the same number on x86-64 and aarch64.
 */

#include <stddef.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif
#ifndef SYS_close_range
#define SYS_close_range 436
#endif
#ifndef SYS_futex_waitv
#define SYS_futex_waitv 449
#endif

/* P_PIDFD of waitid(2), which glibc has from 2.36 on. */
#define PETAL_P_PIDFD ((idtype_t)3)

/* Return: a close-on-exec pidfd; or -1, with the reason in errno. */
static inline int petal_pidfd_open(pid_t pid)
{
	return (int)syscall(SYS_pidfd_open, pid, 0);
}

/* Return: 0; or -1, with the reason in errno. */
static inline int petal_pidfd_signal(int pidfd, int signal)
{
	return (int)syscall(SYS_pidfd_send_signal, pidfd, signal, NULL, 0);
}

#endif
