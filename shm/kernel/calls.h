/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_KERNEL_CALLS_H
#define PETAL_KERNEL_CALLS_H

/*
 * System calls and flags that are newer than the oldest supported glibc and its kernel headers.
 * They all have the same numbers on x86-64 and aarch64.
 */

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif
#ifndef SYS_futex_waitv
#define SYS_futex_waitv 449
#endif

#ifndef CLONE_PIDFD
#define CLONE_PIDFD 0x1000
#endif
#ifndef F_SEAL_FUTURE_WRITE
#define F_SEAL_FUTURE_WRITE 0x10
#endif
#ifndef MADV_POPULATE_READ
#define MADV_POPULATE_READ 22
#define MADV_POPULATE_WRITE 23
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

/* Linux has futex_waitv(2) from 5.16 on, and an older seccomp profile refuses it with EPERM. */
static inline bool petal_futex_has_waitv(void)
{
	return syscall(SYS_futex_waitv, NULL, 0, 0, NULL, 0) < 0 &&
	       errno == EINVAL;
}

#endif
