/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts a process that shares the memory of this one, so that our sockets
 * close as soon as we are killed.
 *
 * C-Raft writes by Linux AIO. When the last process that uses such a memory
 * ends, the kernel first waits for RCU twice, some 32 ms. Only then does it
 * close the descriptors. Until then, nobody can see that a killed process is
 * gone. Here another process is the last user of the memory. So our descriptors
 * are closed at once, and that process waits for the kernel.
 *
 *    this process:   killed, descriptors closed, pidfd becomes readable
 *    the other one:  sleeps until then ........... ends, and the memory with it
 *
 * The other process keeps only two descriptors. One has the lock of the
 * directory. AIO writes in flight may still reach the log, and the next
 * registry must not read it before. The other one is our pidfd, which tells
 * when all of our threads have ended. A death signal would come after the first
 * thread.
 *
 * The memory also has the mappings of RDMA adapters, which keep our queue pairs
 * alive. A primary would count writes that complete behind the last word, so the
 * other process unmaps these first.
 *
 * If this process cannot be made, or is killed, an end takes 32 ms longer.
 * Nothing else changes.
 *
 * The process also shares the thread-local storage of the thread that made it,
 * including errno. So it makes only system calls that cannot fail, and no
 * sanitizer may look at its code. It blocks all signals except faults, like the
 * thread that made it. When we have ended, it is alone with the memory, and may
 * do more: petal_registry_last_word().
 */
#include "fabric/registry/private.h"

#include <limits.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fabric/wire/adapters.h"

#define STACK_BYTES (16u << 10)

/*
 * ThreadSanitizer takes each clone() for a fork(), and then damages its own state in the shared
 * memory. It does not watch the C library's other name for the function.
 */
#ifdef __SANITIZE_THREAD__
int __clone(int (*run)(void *), void *stack, int flags, void *arg, ...);
#define clone __clone

/* A killed thread may hold one of the sanitizer's own locks, so the last word gets a time limit. */
PETAL_BARE static void last_word_limit(void)
{
	static const struct sigevent end = { .sigev_notify = SIGEV_SIGNAL,
					     .sigev_signo = SIGKILL };
	static const struct itimerspec limit = { .it_value.tv_sec = 5 };
	int timer;

	if (syscall(SYS_timer_create, CLOCK_MONOTONIC, &end, &timer) == 0)
		syscall(SYS_timer_settime, timer, 0, &limit, NULL);
}
#else
#define last_word_limit() ((void)0)
#endif

/* Closes all descriptors from @from to before @to. */
PETAL_BARE static void close_between(unsigned from, unsigned to)
{
	if (from < to)
		syscall(SYS_close_range, from, to - 1, 0);
}

PETAL_BARE static int linger_main(void *arg)
{
	const struct petal_registry *registry = arg;
	unsigned end_fd = (unsigned)registry->linger_fd;
	unsigned dir_fd = (unsigned)registry->dir_fd;
	unsigned low = end_fd < dir_fd ? end_fd : dir_fd;
	unsigned high = end_fd < dir_fd ? dir_fd : end_fd;
	struct pollfd end = { .fd = (int)end_fd, .events = POLLIN };

	close_between(0, low);
	close_between(low + 1, high);
	close_between(high + 1, UINT_MAX);
	syscall(SYS_prctl, PR_SET_NAME, "petal-memory", 0, 0, 0);
	/* A new session, so that a ^Z on the terminal does not stop it. */
	syscall(SYS_setsid);
	if (syscall(SYS_ppoll, &end, 1, NULL, NULL, 0) == 1 &&
	    petal_adapters_unmap() && registry->last_word != NULL) {
		last_word_limit();
		registry->last_word(registry->last_word_arg);
	}
	return 0;
}

void registry_linger_start(struct petal_registry *registry)
{
	void *stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
			   MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);

	registry->linger_fd = (int)syscall(SYS_pidfd_open, getpid(), 0);
	if (stack == MAP_FAILED || registry->linger_fd < 0)
		return;
	registry->linger_stack = stack;
	/*
	 * Its end sends no signal, so a program that waits for its children
	 * does not see it.
	 */
	registry->linger_pid = clone(linger_main, (char *)stack + STACK_BYTES,
				     CLONE_VM, registry);
}

void petal_registry_last_word(struct petal_registry *registry,
			      void (*say)(void *arg), void *arg)
{
	registry->last_word_arg = arg;
	registry->last_word = say;
}

void registry_linger_end(struct petal_registry *registry)
{
	if (registry->linger_pid > 0) {
		kill(registry->linger_pid, SIGKILL);
		waitpid(registry->linger_pid, NULL, __WALL);
	}
	registry->linger_pid = 0;
	if (registry->linger_stack != NULL)
		munmap(registry->linger_stack, STACK_BYTES);
	registry->linger_stack = NULL;
	if (registry->linger_fd >= 0)
		close(registry->linger_fd);
	registry->linger_fd = -1;
}
