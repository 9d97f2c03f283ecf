/* SPDX-License-Identifier: Apache-2.0 */

/*
 * deny: runs a command whose system calls the kernel refuses, as the seccomp
 * profile of a container does.
 *
 *   deny SYSCALL[,SYSCALL...] ERRNO COMMAND [ARGUMENT...]
 *   deny io_uring_setup EPERM petald DIR
 *   deny futex_waitv,449 38 ./program
 *   deny --linux-5.14 COMMAND [ARGUMENT...]
 *
 * Each SYSCALL is a name of the table below or a number, and each ERRNO a name
 * or a number. The children of COMMAND are refused the same calls. Two filters
 * add up: `deny mbind EPERM deny membarrier ENOSYS COMMAND`.
 *
 * --linux-5.14 refuses all later calls, and the later flags of the calls that
 * Petalith makes, with the errors of that kernel.
 *
 * The exit status is that of COMMAND; 125 for bad arguments, 126 if COMMAND
 * cannot be run, and 77 if this kernel takes no filter, so that a test that
 * hands the status on is skipped.
 */

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "shm/kernel/calls.h"

enum {
	CALLS_MAX = 64,
	/* The kernel passes errors as -1 to -4095. */
	ERRNO_MAX = 4095,
	CALL_NUMBER_MAX = 4095,
	EXIT_SKIPPED = 77,
	EXIT_USAGE = 125,
	EXIT_NOT_RUN = 126,
};

#define CALL(name)                \
	{                         \
#name, SYS_##name \
	}

static const struct {
	const char *name;
	uint32_t number;
} calls[] = {
	CALL(bpf),
	CALL(clone3),
	CALL(close_range),
	CALL(copy_file_range),
	CALL(epoll_pwait2),
	CALL(eventfd2),
	CALL(faccessat2),
	CALL(fallocate),
	CALL(flock),
	CALL(futex_waitv),
	CALL(get_mempolicy),
	CALL(getrandom),
	CALL(io_uring_enter),
	CALL(io_uring_register),
	CALL(io_uring_setup),
	CALL(kcmp),
	CALL(madvise),
	CALL(mbind),
	CALL(membarrier),
	CALL(memfd_create),
	CALL(mlock),
	CALL(mlock2),
	CALL(move_pages),
	CALL(openat2),
	CALL(perf_event_open),
	CALL(pidfd_getfd),
	CALL(pidfd_open),
	CALL(pidfd_send_signal),
	CALL(prlimit64),
	CALL(process_vm_readv),
	CALL(process_vm_writev),
	CALL(ptrace),
	CALL(renameat2),
	CALL(rseq),
	CALL(sched_getaffinity),
	CALL(sched_setaffinity),
	CALL(sched_setattr),
	CALL(sched_setscheduler),
	CALL(set_mempolicy),
	CALL(setns),
	CALL(setpriority),
	CALL(signalfd4),
	CALL(statx),
	CALL(timerfd_create),
	CALL(unshare),
	CALL(userfaultfd),
};

/* Return: the number in @text, or -1 if it is none from 0 to @max. */
static long number_parse(const char *text, long max)
{
	char *end;
	long number;

	errno = 0;
	number = strtol(text, &end, 10);
	if (end == text || *end || errno || number < 0 || number > max)
		return -1;
	return number;
}

static long call_parse(const char *text)
{
	for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
		if (!strcmp(calls[i].name, text))
			return calls[i].number;
	}
	return number_parse(text, CALL_NUMBER_MAX);
}

static long errno_parse(const char *text)
{
	for (int i = 1; i <= ERRNO_MAX; i++) {
		const char *name = strerrorname_np(i);

		if (name && !strcmp(name, text))
			return i;
	}
	return number_parse(text, ERRNO_MAX);
}

static int filter_install(const struct sock_fprog *program)
{
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) ||
	    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program)) {
		printf("skipped: this kernel takes no seccomp filter: %s\n",
		       strerror(errno));
		return EXIT_SKIPPED;
	}
	return 0;
}

/* Refuse the calls named in @names, which is cut up, from now on. */
static int calls_deny(char *names, uint32_t error)
{
	struct sock_filter code[2 * CALLS_MAX + 2];
	struct sock_fprog program = { .filter = code };
	char *save = NULL;

	code[program.len++] = (struct sock_filter)BPF_STMT(
		BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr));
	for (char *name = strtok_r(names, ",", &save); name;
	     name = strtok_r(NULL, ",", &save)) {
		long call = call_parse(name);

		if (call < 0 || program.len > 2 * CALLS_MAX) {
			fprintf(stderr,
				"deny: '%s' is no system call known here; "
				"give its number\n",
				name);
			return EXIT_USAGE;
		}
		code[program.len++] = (struct sock_filter)BPF_JUMP(
			BPF_JMP | BPF_JEQ | BPF_K, (uint32_t)call, 0, 1);
		code[program.len++] = (struct sock_filter)BPF_STMT(
			BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error);
	}
	code[program.len++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K,
							   SECCOMP_RET_ALLOW);
	return filter_install(&program);
}

#define LOAD(field) \
	BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define IF(test, value, length) \
	BPF_JUMP(BPF_JMP | (test) | BPF_K, value, 0, length)
#define FAIL(error) BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | (error))
#define FAIL_IF(call, n, test, value, error)                 \
	LOAD(nr), IF(BPF_JEQ, SYS_##call, 3), LOAD(args[n]), \
		IF(test, value, 1), FAIL(error)

static int later_calls_deny(void)
{
	struct sock_filter code[] = {
		/* the calls after memfd_secret */
		LOAD(nr),
		IF(BPF_JGT, 447, 1),
		FAIL(ENOSYS),
		/* the advice after MADV_POPULATE_WRITE */
		FAIL_IF(madvise, 2, BPF_JGT, 23, EINVAL),
		/* MFD_NOEXEC_SEAL and MFD_EXEC */
		FAIL_IF(memfd_create, 1, BPF_JSET, 0x18, EINVAL),
		/* SO_PASSPIDFD and SO_PEERPIDFD */
		FAIL_IF(setsockopt, 2, BPF_JEQ, 76, ENOPROTOOPT),
		FAIL_IF(getsockopt, 2, BPF_JEQ, 77, ENOPROTOOPT),
		/* PIDFD_THREAD */
		FAIL_IF(pidfd_open, 1, BPF_JSET, O_EXCL, EINVAL),
		/* MEMBARRIER_CMD_GET_REGISTRATIONS */
		FAIL_IF(membarrier, 0, BPF_JGE, 1 << 9, EINVAL),
		/* RHEL 9 switches io_uring off, and a filter cannot see its later flags. */
		LOAD(nr),
		IF(BPF_JEQ, SYS_io_uring_setup, 1),
		FAIL(EPERM),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};

	return filter_install(
		&(struct sock_fprog){ sizeof(code) / sizeof(code[0]), code });
}

/* Runs @command, unless the filter has failed with @status. */
static int command_run(int status, char **command)
{
	if (status) {
		fflush(stdout);
		return status;
	}
	execvp(command[0], command);
	fprintf(stderr, "deny: cannot run '%s': %s\n", command[0],
		strerror(errno));
	return EXIT_NOT_RUN;
}

int main(int argc, char **argv)
{
	long error;

	if (argc > 2 && !strcmp(argv[1], "--linux-5.14"))
		return command_run(later_calls_deny(), argv + 2);
	if (argc < 4 || !argv[1][strspn(argv[1], ",")]) {
		fputs("usage: deny SYSCALL[,SYSCALL...] ERRNO COMMAND...\n",
		      stderr);
		return EXIT_USAGE;
	}
	error = errno_parse(argv[2]);
	if (error <= 0) {
		fprintf(stderr, "deny: '%s' is no error, as EPERM is\n",
			argv[2]);
		return EXIT_USAGE;
	}
	return command_run(calls_deny(argv[1], (uint32_t)error), argv + 3);
}
