/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/begin.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define SIGNALLED 128 /* plus the signal's number: a shell's exit status */

/*
 * Opens a standard descriptor that is closed. All lower numbers are open, so
 * open() returns this one.
 */
static void fill_descriptor(int number)
{
	int fd = -1;

	if (fcntl(number, F_GETFD) >= 0)
		return;
	if (number == STDERR_FILENO)
		fd = open("/dev/null", O_RDWR);
	/* An O_PATH descriptor can be neither read nor written. */
	if (fd < 0)
		fd = open("/", O_PATH);
}

static void free_signals(void)
{
	sigset_t none;

	signal(SIGCHLD, SIG_DFL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

/*
 * Collects ended processes. When the program itself has ended, exits with its
 * status.
 */
static void bury(pid_t program)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
		if (pid == program)
			_exit(WIFSIGNALED(status) ? SIGNALLED + WTERMSIG(status)
						  : WEXITSTATUS(status));
	}
}

static _Noreturn void be_first(pid_t program, const sigset_t *all)
{
	siginfo_t info;

	/*
	 * A program that waits for the end of a pipe should only wait for our
	 * program.
	 */
	syscall(SYS_close_range, STDERR_FILENO + 1, UINT_MAX, 0);
	for (;;) {
		if (sigwaitinfo(all, &info) < 0)
			continue;
		if (info.si_signo == SIGCHLD)
			bury(program);
		/* A signal from the terminal reaches the program by itself. */
		else if (info.si_code != SI_KERNEL)
			kill(program, info.si_signo);
	}
}

static void leave_first(void)
{
	sigset_t all, before;
	pid_t program;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before);
	program = fork();
	if (program > 0)
		be_first(program, &all);
	sigprocmask(SIG_SETMASK, &before, NULL);
	if (program == 0)
		return;
	fprintf(stderr, "cannot start a process beside process 1: %s\n",
		strerrordesc_np(errno));
	exit(1);
}

void petal_begin(void)
{
	for (int number = 0; number <= STDERR_FILENO; number++)
		fill_descriptor(number);
	free_signals();
	if (getpid() == 1)
		leave_first();
}
