/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_SOCKET_REAL_H
#define PETAL_RINGS_SOCKET_REAL_H

/*
 * The functions that the library replaces. HOOK() defines a replacement, and
 * REAL() names the next definition, usually that of libc.
 */

/* clang-format off */
#define REAL_NAMES(X) \
	X(read) X(readv) X(recv) X(recvfrom) X(recvmsg) X(recvmmsg) \
	X(__read_chk) X(__recv_chk) X(__recvfrom_chk) \
	X(write) X(writev) X(send) X(sendto) X(sendmsg) X(sendmmsg) \
	X(sendfile) X(sendfile64) X(splice) \
	X(preadv2) X(preadv64v2) X(pwritev2) X(pwritev64v2) \
	X(poll) X(ppoll) X(__poll_chk) X(__ppoll_chk) X(select) X(pselect) \
	X(epoll_create) X(epoll_create1) X(epoll_ctl) \
	X(epoll_wait) X(epoll_pwait) X(epoll_pwait2) \
	X(socket) X(connect) X(accept) X(accept4) X(shutdown) X(setsockopt) \
	X(close) X(close_range) X(closefrom) X(dup) X(dup2) X(dup3) \
	X(fcntl) X(fcntl64) X(ioctl) X(fdopen) X(syscall) X(prctl) \
	X(execve) X(execveat) X(fexecve) X(execv) X(execvp) X(execvpe) \
	X(posix_spawn) X(posix_spawnp) X(posix_spawn_file_actions_adddup2) \
	X(system) X(popen) X(pthread_exit) X(_exit) X(_Exit) \
	X(pthread_create) X(thrd_exit) X(setcontext) X(mlockall) \
	X(setuid) X(setgid) X(seteuid) X(setegid) X(setreuid) X(setregid) \
	X(setresuid) X(setresgid) X(setgroups) X(initgroups) \
	X(capset) X(setns) X(unshare) \
	X(sigaction) X(signal) X(__sysv_signal) X(sysv_signal) \
	X(bsd_signal) X(ssignal) X(sigset) \
	X(longjmp) X(_longjmp) X(siglongjmp) X(__longjmp_chk)
/* clang-format on */

#define REAL_INDEX(name) REAL_##name,
enum real_index { REAL_NAMES(REAL_INDEX) REAL_COUNT };

typedef void (*real_function)(void);

extern real_function real_functions[REAL_COUNT];

real_function real_find(enum real_index index);

/* Another library's constructor may call us before ours has run. */
static inline real_function real_get(enum real_index index)
{
	return real_functions[index] ? real_functions[index] : real_find(index);
}

#define REAL(name) ((__typeof__(&hook_##name))real_get(REAL_##name))

/* The C name differs from the symbol, so libc's declarations do not interfere. */
#define HOOK(type, name, ...)                         \
	__attribute__((visibility("default")))        \
	type hook_##name(__VA_ARGS__) __asm__(#name); \
	type hook_##name(__VA_ARGS__)

#endif
