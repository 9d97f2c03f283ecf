/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Seccomp filters. A filter may kill the process for any call that its program
 * does not make, and a process cannot read its filter. So kernel_call() refuses
 * all calls under a filter, until a child has made each of them and lived.
 *
 * Before that, the library only opens, reads and maps files, as the loader has
 * just done. It starts the child only if the filter is known to allow that very
 * call. The program's own fork() proves nothing, because its flags differ.
 */

#include <fcntl.h>
#include <gnu/libc-version.h>
#include <linux/futex.h>
#include <linux/netlink.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "rings/socket/private.h"

#define CLONE3 435 /* on all architectures */

struct petal_u32 filter_state;

/* The filter is known to allow these. */
static struct petal_u32 has_children, has_threads_by_libc;
static struct petal_u32 lacks_clone3;

struct status {
	long threads, mode, filters;
};

static bool read_status(const char *path, struct status *ret_status)
{
	static const char *const names[] = { "Threads:", "Seccomp:",
					     "Seccomp_filters:" };
	long fd = RAW(openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC), got;
	long values[3] = { 0 };
	char block[2048], line[40];
	size_t length = 0;

	if (fd < 0)
		return false;
	while ((got = RAW(read, fd, block, sizeof(block))) > 0) {
		for (long at = 0; at < got; at++) {
			if (block[at] != '\n') {
				if (length < sizeof(line) - 1)
					line[length++] = block[at];
				continue;
			}
			line[length] = 0;
			length = 0;
			for (int i = 0; i < 3; i++)
				if (!strncmp(line, names[i], strlen(names[i])))
					values[i] =
						strtol(line + strlen(names[i]),
						       NULL, 10);
		}
	}
	RAW(close, fd);
	*ret_status = (struct status){ values[0], values[1], values[2] };
	return !got && values[0];
}

/* A process only gains filters, so an equal number means the same ones. */
static bool is_vouched_for(const struct status *own, const char *word)
{
	const size_t length = strlen(PETAL_SOCKET_TESTED);

	if (!word)
		return false;
	if (strncmp(word, PETAL_SOCKET_TESTED, length) != 0)
		return !strcmp(word, "1");
	return own->filters && strtol(word + length, NULL, 10) == own->filters;
}

/* Runs at the library's start. @may_fork is that setting, or NULL. */
void filter_start(const char *may_fork)
{
	struct status own;

	if (!read_status("/proc/self/status", &own)) {
		POKE(filter_state, FILTER_SHUT);
	} else if (own.mode) {
		POKE(has_children, is_vouched_for(&own, may_fork));
		POKE(filter_state, FILTER_UNTRIED);
	}
}

/*
 * The library's calls, with the arguments that a filter may look at. None has an
 * effect outside the child. The test `socket` finds a call that is missing here.
 */
#define OPTION(level, name)                     \
	{                                       \
		SYS_getsockopt, -1, level, name \
	}
static const long calls[][5] = {
	{ SYS_getpid },
	{ SYS_gettid },
	{ SYS_geteuid },
	{ SYS_sysinfo },
	{ SYS_sched_getaffinity },
	{ SYS_sched_yield },
	{ SYS_clock_gettime, CLOCK_MONOTONIC },
	{ SYS_prlimit64, 0, RLIMIT_NOFILE },
	{ SYS_rt_sigaction, SIGUSR1, 0, 0, 8 },
	{ SYS_rt_tgsigqueueinfo, -1, -1 },
	{ SYS_sigaltstack },
	{ SYS_tgkill, -1, -1 },
	{ SYS_futex, 1, FUTEX_WAIT_PRIVATE },
	{ SYS_futex, 1, FUTEX_WAKE_PRIVATE },
	{ SYS_prctl, PR_SET_NAME },
	{ SYS_madvise, 1, 0, MADV_WIPEONFORK },
	{ SYS_madvise, 1, 0, MADV_DONTDUMP },
	{ SYS_mmap, 0, 0, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED },
	{ SYS_mremap, 1, 0, 0, MREMAP_MAYMOVE | MREMAP_FIXED },
	{ SYS_munmap, 1 },
	{ SYS_memfd_create, 0, MFD_CLOEXEC | MFD_ALLOW_SEALING },
	{ SYS_fchmod, -1, 0600 },
	{ SYS_ftruncate, -1 },
	{ SYS_fstat, -1 },
	{ SYS_fstatfs, -1 },
	{ SYS_newfstatat, -1 },
	{ SYS_lseek, -1 },
	{ SYS_pread64, -1 },
	{ SYS_pwrite64, -1 },
	{ SYS_ppoll, 1, 1 },
	{ SYS_ioctl, -1, FIONREAD },
	{ SYS_fcntl, -1, F_GETFD },
	{ SYS_fcntl, -1, F_GETFL },
	{ SYS_fcntl, -1, F_SETLK },
	{ SYS_fcntl, -1, F_GETSIG },
	{ SYS_fcntl, -1, F_SETSIG },
	{ SYS_fcntl, -1, F_ADD_SEALS },
	{ SYS_fcntl, -1, F_GET_SEALS },
	{ SYS_fcntl, -1, F_DUPFD_CLOEXEC },
	{ SYS_bind, -1 },
	{ SYS_listen, -1 },
	{ SYS_connect, -1 },
	{ SYS_accept4, -1, 0, 0, SOCK_CLOEXEC },
	{ SYS_getsockname, -1 },
	{ SYS_getpeername, -1 },
	{ SYS_sendto, -1, 0, 0, MSG_DONTWAIT | MSG_NOSIGNAL },
	{ SYS_recvfrom, -1, 0, 0, MSG_DONTWAIT },
	{ SYS_sendmsg, -1, 0, MSG_DONTWAIT | MSG_NOSIGNAL },
	{ SYS_recvmsg, -1, 0, MSG_DONTWAIT | MSG_CMSG_CLOEXEC },
	{ SYS_setsockopt, -1, IPPROTO_TCP, TCP_NODELAY },
	{ SYS_setsockopt, -1, IPPROTO_TCP, TCP_QUICKACK },
	{ SYS_setsockopt, -1, IPPROTO_TCP, TCP_NOTSENT_LOWAT },
	OPTION(IPPROTO_TCP, TCP_INFO),
	OPTION(IPPROTO_TCP, TCP_INQ),
	OPTION(IPPROTO_TCP, TCP_NODELAY),
	OPTION(IPPROTO_TCP, TCP_NOTSENT_LOWAT),
	OPTION(IPPROTO_TCP, TCP_ULP),
	OPTION(SOL_SOCKET, SO_COOKIE),
	OPTION(SOL_SOCKET, SO_NETNS_COOKIE),
	OPTION(SOL_SOCKET, SO_PEEK_OFF),
	OPTION(SOL_SOCKET, SO_PEERCRED),
	OPTION(SOL_SOCKET, SO_PROTOCOL),
	OPTION(SOL_SOCKET, SO_RCVLOWAT),
	OPTION(SOL_SOCKET, SO_RCVTIMEO),
	OPTION(SOL_SOCKET, SO_SNDBUF),
	OPTION(SOL_SOCKET, SO_SNDTIMEO),
	OPTION(SOL_SOCKET, SO_TIMESTAMP),
	OPTION(SOL_SOCKET, SO_TIMESTAMPING),
	OPTION(SOL_SOCKET, SO_TIMESTAMPNS),
	OPTION(SOL_SOCKET, SO_TYPE),
	OPTION(SOL_SOCKET, SO_ZEROCOPY),
};

/* The child's notes, in shared memory. */
struct trial {
	bool can_reap, passed;
};

static void *do_nothing(void *unused)
{
	return unused;
}

static void rehearse(volatile struct trial *trial, bool has_threads)
{
	uint64_t all = UINT64_MAX;
	pthread_t thread;
	long timeless[2] = { 0 };

	/* Its death by SIGSYS should leave no core. */
	RAW(prctl, PR_SET_DUMPABLE, 0);
	if (RAW(rt_sigprocmask, SIG_SETMASK, &all, 0, sizeof(all)))
		return;
	trial->can_reap = RAW(wait4, INT32_MAX, 0, __WALL) == -ECHILD;
	for (size_t i = 0; i < sizeof(calls) / sizeof(*calls); i++) {
		const long *call = calls[i];
		long result = kernel_raw(call[0], call[1], call[2], call[3],
					 call[4], 0, 0);

		if (result == -EPERM || result == -EACCES || result == -ENOSYS)
			return;
	}
	/* These may fail, if they do not kill. */
	RAW(socket, AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
	RAW(socket, AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK);
	RAW(pselect6, 0, 0, 0, 0, timeless);
	if (process.folder) {
		RAW(unlinkat, -1);
		RAW(fchmodat, -1, 0, 0666);
		fchmodat(AT_FDCWD, "/proc/self/fd/", 0500, AT_SYMLINK_NOFOLLOW);
	}
	/* Another thread may have held a lock of libc, but it has proved as much. */
	if (!has_threads && !pthread_create(&thread, NULL, do_nothing, NULL))
		pthread_join(thread, NULL);
	trial->passed = trial->can_reap;
}

/*
 * The child sends no SIGCHLD, and the program's wait() does not see it. Returns
 * -ENOSYS if no call is known to be safe.
 */
static long start_child(void)
{
#ifdef __x86_64__
	const char *first_with_clone3 = "2.34";
#else
	const char *first_with_clone3 = "2.38";
#endif
	const uint64_t arguments[8] = { CLONE_VFORK };
	long pid = -ENOSYS;

	/* libc has tried this call for a thread, and no filter can see its flags. */
	if (PEEK(has_threads_by_libc) &&
	    strverscmp(gnu_get_libc_version(), first_with_clone3) >= 0)
		pid = kernel_raw(CLONE3, (long)arguments, sizeof(arguments), 0,
				 0, 0, 0);
	if (pid != -ENOSYS)
		return pid;
	/* A filter may allow clone() for threads alone. */
	POKE(lacks_clone3, PEEK(has_threads_by_libc));
	return PEEK(has_children) ? RAW(clone, CLONE_VFORK) : pid;
}

/* Returns 0 if the kernel does not tell. */
static uint64_t namespace_at(const char *path)
{
	long fd = RAW(openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC);
	struct stat status = { 0 };

	if (fd >= 0) {
		fstat((int)fd, &status);
		RAW(close, fd);
	}
	return status.st_ino;
}

/* Returns the next state. */
static uint32_t judge(void)
{
	struct trial *trial;
	struct status own;
	bool passed;
	long pid;

	/* After unshare(), our child would be the first of a namespace, and end it. */
	if (namespace_at("/proc/thread-self/ns/pid") !=
	    namespace_at("/proc/thread-self/ns/pid_for_children")) {
		POKE(has_children, false);
		POKE(has_threads_by_libc, false);
		return FILTER_UNTRIED;
	}
	trial = mmap(NULL, sizeof(*trial), PROT_READ | PROT_WRITE,
		     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (trial == MAP_FAILED || !read_status("/proc/self/status", &own))
		return FILTER_SHUT;
	pid = start_child();
	if (!pid) {
		rehearse(trial, own.threads > 1);
		RAW(exit_group, 0);
		__builtin_trap();
	}
	while (pid > 0 && trial->can_reap &&
	       RAW(wait4, pid, 0, __WALL) == -EINTR)
		continue;
	passed = trial->passed;
	munmap(trial, sizeof(*trial));
	if (pid == -ENOSYS && !PEEK(has_children))
		return FILTER_UNTRIED;
	return passed && process_awake() ? FILTER_OPEN : FILTER_SHUT;
}

/* Tests an inherited filter, once that is safe. Early is best: the process is small. */
void filter_try(void)
{
	uint32_t state = FILTER_UNTRIED;
	int saved = errno, cancel;

	if (PEEK(filter_state) != FILTER_UNTRIED ||
	    !(PEEK(has_children) ||
	      (PEEK(has_threads_by_libc) && !PEEK(lacks_clone3))) ||
	    PEEK(signal_depth) ||
	    !petal_cas(&filter_state, &state, FILTER_ON_TRIAL, PETAL_RELAXED))
		return;
	pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
	state = FILTER_ON_TRIAL;
	petal_cas(&filter_state, &state, judge(), PETAL_SEQ_CST(START));
	pthread_setcancelstate(cancel, NULL);
	errno = saved;
}

void filter_allows_threads(void)
{
	POKE(has_threads_by_libc, true);
}
