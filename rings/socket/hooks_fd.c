/* SPDX-License-Identifier: Apache-2.0 */

/* The calls that make, copy, change and close descriptors. */

#include <fcntl.h>
#include <linux/close_range.h>
#include <linux/seccomp.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>

#include "rings/socket/private.h"

static struct link *lock_fd(int fd)
{
	struct slot *slot = slot_find(fd);

	return slot && PEEK(slot->link) && process_ready() ? link_lock(slot)
							   : NULL;
}

static void flush(int fd)
{
	struct link *link = lock_fd(fd);

	if (link) {
		send_flush(link);
		link_unlock(link);
	}
}

static int opened(int fd)
{
	slot_opened(fd);
	return fd;
}

/* In the forcing mode, this is the first step of the meeting. */
static int connected(int fd)
{
	if (process.force)
		slot_for_io(fd);
	return fd;
}

HOOK(int, socket, int family, int type, int protocol)
{
	return opened(REAL(socket)(family, type, protocol));
}

HOOK(int, accept, int fd, struct sockaddr *address, socklen_t *size)
{
	return connected(opened(REAL(accept)(fd, address, size)));
}

HOOK(int, accept4, int fd, struct sockaddr *address, socklen_t *size, int flags)
{
	return connected(opened(REAL(accept4)(fd, address, size, flags)));
}

HOOK(int, connect, int fd, const struct sockaddr *address, socklen_t size)
{
	struct slot *slot = slot_find(fd);
	int result;

	/* AF_UNSPEC dissolves a connection. */
	if (slot && PEEK(slot->link) && address &&
	    size >= sizeof(address->sa_family) &&
	    address->sa_family == AF_UNSPEC)
		slot_recall(fd, PETAL_SOCKET_OPTION);
	result = REAL(connect)(fd, address, size);
	if (!result || errno == EINPROGRESS)
		connected(fd);
	return result;
}

HOOK(int, shutdown, int fd, int how)
{
	struct link *link = lock_fd(fd);

	if (link && how != SHUT_RD)
		send_finish(link);
	if (link && (how == SHUT_RD || how == SHUT_RDWR) &&
	    link_is_ours(link)) {
		/* Bytes that come after this call would reset the connection. */
		petal_store(&link_inbound(link)->closed, 1,
			    PETAL_SEQ_CST(NOTES));
		link_end(link, 0);
		link_recall(link, 100 * MS);
	}
	if (link)
		link_unlock(link);
	return REAL(shutdown)(fd, how);
}

static bool needs_kernel(int level, int name)
{
	if (level == IPPROTO_TCP)
		return name == TCP_ULP || name == TCP_NOTSENT_LOWAT ||
		       name == TCP_REPAIR;
	return level == SOL_SOCKET &&
	       (name == SO_RCVLOWAT || name == SO_PEEK_OFF ||
		name == SO_ZEROCOPY || name == SO_TIMESTAMP_OLD ||
		name == SO_TIMESTAMP_NEW || name == SO_TIMESTAMPNS_OLD ||
		name == SO_TIMESTAMPNS_NEW || name == SO_TIMESTAMPING_OLD ||
		name == SO_TIMESTAMPING_NEW);
}

HOOK(int, setsockopt, int fd, int level, int name, const void *value,
     socklen_t size)
{
	bool is_buffer = level == SOL_SOCKET &&
			 (name == SO_SNDBUF || name == SO_SNDBUFFORCE);
	struct link *link;
	int result;

	if (needs_kernel(level, name))
		slot_recall(fd, PETAL_SOCKET_OPTION);
	if (is_buffer)
		flush(fd);
	result = REAL(setsockopt)(fd, level, name, value, size);
	if ((is_buffer || (level == IPPROTO_TCP &&
			   (name == TCP_NODELAY || name == TCP_INQ))) &&
	    (link = lock_fd(fd))) {
		if (!link->heir)
			link_read_options(link);
		link_unlock(link);
	}
	return result;
}

HOOK(int, close, int fd)
{
	slot_close(fd);
	return REAL(close)(fd);
}

static void before_close_range(unsigned first, unsigned last, int flags)
{
	if (!(flags & ~CLOSE_RANGE_UNSHARE))
		slot_close_range(first, last);
}

HOOK(int, close_range, unsigned first, unsigned last, int flags)
{
	before_close_range(first, last, flags);
	return REAL(close_range)(first, last, flags);
}

HOOK(void, closefrom, int first)
{
	slot_close_range(first < 0 ? 0 : (unsigned)first, UINT32_MAX);
	REAL(closefrom)(first);
}

/* @target is the number that the copy will replace, or -1. */
static void before_copy(int fd, int target)
{
	struct link *link;

	if (fd == target || (target >= 0 && KERNEL(fcntl, fd, F_GETFD) < 0))
		return;
	if (!target && process_ready())
		slot_check_debt(fd);
	slot_bar(fd, PETAL_SOCKET_SHARED);
	/* A child of vfork() cannot give the copy a link. */
	link = lock_fd(fd);
	if (link) {
		if (process_borrowed() && link_is_ours(link))
			target ? link_bequeath(link)
			       : link_hand_over(link, PETAL_SOCKET_SHARED);
		link_unlock(link);
	}
	slot_close(target);
}

static int copied(int fd, int copy)
{
	if (copy >= 0 && copy != fd)
		slot_copied(fd, copy);
	return copy;
}

HOOK(int, dup, int fd)
{
	before_copy(fd, -1);
	return copied(fd, REAL(dup)(fd));
}

HOOK(int, dup2, int fd, int target)
{
	before_copy(fd, target);
	return copied(fd, REAL(dup2)(fd, target));
}

HOOK(int, dup3, int fd, int target, int flags)
{
	before_copy(fd, flags & ~O_CLOEXEC ? fd : target);
	return copied(fd, REAL(dup3)(fd, target, flags));
}

static int control(int (*real)(int, int, ...), int fd, int command,
		   long argument)
{
	if (command == F_DUPFD || command == F_DUPFD_CLOEXEC) {
		before_copy(fd, -1);
		return copied(fd, real(fd, command, argument));
	}
	if (command == F_SETFL && argument & O_ASYNC)
		slot_recall(fd, PETAL_SOCKET_OPTION);
	return real(fd, command, argument);
}

/* Reads the arguments after @last as libc does, whether or not they were passed. */
#define READ_ARGUMENTS(array, last)                                           \
	do {                                                                  \
		va_list list;                                                 \
		va_start(list, last);                                         \
		for (size_t i = 0; i < sizeof(array) / sizeof(*(array)); i++) \
			(array)[i] = va_arg(list, long);                      \
		va_end(list);                                                 \
	} while (0)

static void *as_pointer(long argument)
{
	void *pointer;

	memcpy(&pointer, &argument, sizeof(pointer));
	return pointer;
}

HOOK(int, fcntl, int fd, int command, ...)
{
	long a[1];

	READ_ARGUMENTS(a, command);
	return control(REAL(fcntl), fd, command, a[0]);
}

HOOK(int, fcntl64, int fd, int command, ...)
{
	long a[1];

	READ_ARGUMENTS(a, command);
	return control(REAL(fcntl64), fd, command, a[0]);
}

HOOK(int, ioctl, int fd, unsigned long request, ...)
{
	struct link *link;
	long a[1];

	READ_ARGUMENTS(a, request);
	if (request == FIONREAD && a[0] && (link = lock_fd(fd))) {
		int result = receive_queued(link, as_pointer(a[0]));

		link_unlock(link);
		if (!result)
			return 0;
	}
	/* After a take-back, the kernel's answer is the whole truth. */
	if (request == SIOCOUTQ || request == SIOCOUTQNSD)
		flush(fd);
	if (request == FIOASYNC)
		slot_recall(fd, PETAL_SOCKET_OPTION);
	return REAL(ioctl)(fd, request, a[0]);
}

HOOK(FILE *, fdopen, int fd, const char *mode)
{
	if (mode && mode[0] != 'r' && !strchr(mode, '+')) {
		slot_bar(fd, PETAL_SOCKET_UNSEEN);
	} else if (process_ready()) {
		slot_check_debt(fd);
		slot_hand_over(fd, PETAL_SOCKET_UNSEEN);
	}
	return REAL(fdopen)(fd, mode);
}

/* Says whether a call changes only its own thread, or needs it to be the only one. */
static bool is_personal(long number, const long *a)
{
	switch (number) {
	case SYS_prctl:
		return a[0] == PR_SET_KEEPCAPS || a[0] == PR_SET_SECUREBITS ||
		       a[0] == PR_CAPBSET_DROP || a[0] == PR_SET_NO_NEW_PRIVS;
	case SYS_setuid:
	case SYS_setgid:
	case SYS_setreuid:
	case SYS_setregid:
	case SYS_setresuid:
	case SYS_setresgid:
	case SYS_setgroups:
	case SYS_capset:
	case SYS_setns:
	case SYS_unshare:
#ifdef SYS_landlock_restrict_self
	case SYS_landlock_restrict_self:
#endif
		return true;
	default:
		return false;
	}
}

/* Libraries probe for filters with a null program. */
static void before_prctl(const long *a)
{
	if (a[0] == PR_SET_SECCOMP && (a[1] == SECCOMP_MODE_STRICT || a[2]))
		process_confine();
}

HOOK(int, prctl, int option, ...)
{
	long rest[4];

	READ_ARGUMENTS(rest, option);
	const long a[] = { option, (int)rest[0], rest[1] };

	before_prctl(a);
	if (is_personal(SYS_prctl, a))
		return ALONE(REAL(prctl)(option, rest[0], rest[1], rest[2],
					 rest[3]));
	return REAL(prctl)(option, rest[0], rest[1], rest[2], rest[3]);
}

/* Ends the rings of a descriptor that syscall() is about to use. */
static void used_raw(int fd, void (*end)(int fd, int reason))
{
	struct slot *slot = slot_find(fd);

	if (slot && PEEK(slot->link))
		end(fd, PETAL_SOCKET_UNSEEN);
}

/* Returns whether the call's result needs a look. */
static bool before_syscall(long number, const long *a)
{
	switch (number) {
	case SYS_splice:
		used_raw((int)a[2], slot_bar);
		used_raw((int)a[0], slot_hand_over);
		break;
	case SYS_sendfile:
		used_raw((int)a[1], slot_hand_over);
		used_raw((int)a[0], slot_bar);
		break;
	case SYS_read:
	case SYS_readv:
	case SYS_recvfrom:
	case SYS_recvmsg:
	case SYS_recvmmsg:
		used_raw((int)a[0], slot_hand_over);
		break;
	case SYS_write:
	case SYS_writev:
	case SYS_sendto:
	case SYS_sendmsg:
	case SYS_sendmmsg:
	case SYS_shutdown:
	case SYS_setsockopt:
	case SYS_ioctl:
	case SYS_fcntl:
		used_raw((int)a[0], slot_recall);
		break;
	case SYS_close:
		slot_close((int)a[0]);
		break;
	case SYS_close_range:
		before_close_range((unsigned)a[0], (unsigned)a[1], (int)a[2]);
		break;
	case SYS_dup:
		before_copy((int)a[0], -1);
		return true;
#ifdef SYS_dup2
	case SYS_dup2:
#endif
	case SYS_dup3:
		before_copy((int)a[0], (int)a[1]);
		return true;
	case SYS_execve:
	case SYS_execveat:
		process_exec();
		break;
	case SYS_exit_group:
		process_exit();
		break;
	case SYS_seccomp:
		/* Libraries probe for filters with a null program. */
		if ((a[0] == SECCOMP_SET_MODE_FILTER && a[2]) ||
		    (a[0] == SECCOMP_SET_MODE_STRICT && !a[1]))
			process_confine();
		break;
	case SYS_prctl:
		before_prctl(a);
		break;
	case SYS_mlockall:
		process_lock_memory();
		break;
	case SYS_socket:
	case SYS_accept:
	case SYS_accept4:
	case SYS_epoll_create1:
	case SYS_epoll_ctl:
	case SYS_io_uring_setup:
		return true;
	default:
		break;
	}
	return false;
}

HOOK(long, syscall, long number, ...)
{
	long a[6], result;

	READ_ARGUMENTS(a, number);
	if (is_personal(number, a))
		return ALONE(REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4],
					   a[5]));
	if (!before_syscall(number, a))
		return REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4],
				     a[5]);

	result = REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
	if (number == SYS_epoll_ctl)
		epoll_changed((int)a[0], (int)a[1], (int)a[2], as_pointer(a[3]),
			      result ? errno : 0);
	else if (result < 0)
		return result;
	else if (number == SYS_io_uring_setup)
		process_bar(PETAL_SOCKET_IO_URING);
	else if (number == SYS_epoll_create1)
		epoll_created((int)result);
	else if (number == SYS_socket || number == SYS_accept ||
		 number == SYS_accept4)
		opened((int)result);
	else
		copied((int)a[0], (int)result);
	return result;
}
