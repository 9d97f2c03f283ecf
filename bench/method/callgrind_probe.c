/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into a program under callgrind (callgrind.h). A thread takes the commands of the
 * benchmark, so the program needs no change, and may be that of another release.
 *
 * It also stands in for the system calls that valgrind 3.19 refuses.
 */
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

#include "bench/method/callgrind.h"

static int commands_fd;

static void *obey(void *unused)
{
	char command;

	do {
		if (read(commands_fd, &command, 1) != 1)
			break;
		if (command == PETAL_CALLGRIND_ON)
			CALLGRIND_START_INSTRUMENTATION;
		else if (command == PETAL_CALLGRIND_OFF)
			CALLGRIND_STOP_INSTRUMENTATION;
		else if (command == PETAL_CALLGRIND_ZERO)
			CALLGRIND_ZERO_STATS;
		else
			CALLGRIND_DUMP_STATS;
	} while (send(commands_fd, &command, 1, MSG_NOSIGNAL) == 1);
	return unused;
}

/* Valgrind's own launcher loads this file, too. */
__attribute__((constructor)) static void begin(void)
{
	struct sockaddr_un address = { AF_UNIX, PETAL_CALLGRIND_SOCKET };
	sigset_t all, before;
	pthread_t thread;

	if (!RUNNING_ON_VALGRIND)
		return;
	commands_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	if (connect(commands_fd, (struct sockaddr *)&address,
		    sizeof(address)) ||
	    pthread_create(&thread, NULL, obey, NULL))
		_exit(127);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
}

/* Valgrind would end the program at the clone of registry/linger.c, which petald can do without. */
__attribute__((visibility("default"))) int
clone(int (*run)(void *), void *stack, int flags, void *arg, ...)
{
	(void)run;
	(void)stack;
	(void)flags;
	(void)arg;
	errno = ENOSYS;
	return -1;
}

/* Runs on the real CPU, where libc and errno must not be used. Returns -errno on failure. */
static long real_pidfd_open(long thread, long pid, long flags)
{
	(void)thread;
#if defined(__x86_64__)
	long result = SYS_pidfd_open;

	__asm__ volatile("syscall"
			 : "+a"(result)
			 : "D"(pid), "S"(flags)
			 : "rcx", "r11", "memory");
	return result;
#elif defined(__aarch64__)
	register long number __asm__("x8") = SYS_pidfd_open;
	register long result __asm__("x0") = pid;
	register long second __asm__("x1") = flags;

	__asm__ volatile("svc 0"
			 : "+r"(result)
			 : "r"(number), "r"(second)
			 : "memory");
	return result;
#else
	(void)pid;
	(void)flags;
	return -ENOSYS;
#endif
}

static long open_pidfd(long pid, long flags)
{
	long fd = (long)VALGRIND_NON_SIMD_CALL2(real_pidfd_open, pid, flags);

	if (fd < 0)
		errno = (int)-fd;
	return fd < 0 ? -1 : fd;
}

static long wait_for_events(const long *words)
{
	struct pollfd any = { .fd = (int)words[0], .events = POLLIN };
	int ready = ppoll(&any, 1, (const struct timespec *)words[3],
			  (const sigset_t *)words[4]);

	return ready <= 0 ? ready
			  : epoll_wait(any.fd, (struct epoll_event *)words[1],
				       (int)words[2], 0);
}

__attribute__((visibility("default"))) long syscall(long number, ...)
{
	static long (*next)(long, ...);
	long words[6];
	va_list args;

	va_start(args, number);
	for (unsigned i = 0; i < 6; i++)
		words[i] = va_arg(args, long);
	va_end(args);
	if (number == SYS_epoll_pwait2)
		return wait_for_events(words);
	if (number == SYS_pidfd_open && RUNNING_ON_VALGRIND)
		return open_pidfd(words[0], words[1]);
	if (!next)
		*(void **)&next = dlsym(RTLD_NEXT, "syscall");
	return next(number, words[0], words[1], words[2], words[3], words[4],
		    words[5]);
}
