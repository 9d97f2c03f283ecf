/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_SIGNALS_H
#define PETAL_FABRIC_PROGRAM_SIGNALS_H

#include <errno.h>
#include <signal.h>
#include <stdbool.h>
#include <sys/signalfd.h>

/**
 * DOC: signals - how our programs handle signals
 *
 * Libraries do not use this, because signal handlers belong to the program.
 */

/**
 * petal_signals_reset() - undo what libraries have set before main()
 *
 * libfabric loads libraries (libpsm_infinipath) that install handlers for these
 * signals before main(). Call this first in main() to get the kernel's own
 * behaviour back, such as a core dump.
 */
static inline void petal_signals_reset(void)
{
	static const int numbers[] = { SIGSEGV, SIGBUS, SIGILL,
				       SIGABRT, SIGINT, SIGTERM };

	for (unsigned i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		signal(numbers[i], SIG_DFL);
}

/* Whether the starter of this program ignores a signal, like nohup(1). */
static inline bool petal_signals_ignored(int number)
{
	struct sigaction action;

	return sigaction(number, NULL, &action) == 0 &&
	       action.sa_handler == SIG_IGN;
}

/**
 * petal_signals_open() - get signals to end by a descriptor
 *
 * SIGINT, SIGTERM and SIGHUP can be read there, and do not end the program. If
 * the starter ignores SIGHUP, it does not come. Writing to a peer that is gone
 * returns an error.
 *
 * Return: the descriptor, which does not block; or -errno.
 */
static inline int petal_signals_open(void)
{
	sigset_t set;
	int fd;

	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGTERM);
	if (!petal_signals_ignored(SIGHUP))
		sigaddset(&set, SIGHUP);
	sigprocmask(SIG_BLOCK, &set, NULL);
	fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	return fd < 0 ? -errno : fd;
}

#endif
