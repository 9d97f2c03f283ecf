/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_CHILD_H
#define PETAL_FABRIC_DAEMON_SERVE_CHILD_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "shm/atomic.h"

/**
 * DOC: child - a program that petald keeps running
 *
 * petald starts the program again when it has ended. If it ends again and again, the pause before
 * the next start grows to four seconds. fabric/program/below.h has the program's side.
 *
 * The program counts the turns of its loop in shared memory, at least once a second. petald kills a
 * child whose loop stands still at DAEMON_CHILD_LOOKS looks in a row, unless the child only waits
 * for a CPU or a disk. petald counts its own looks, and not the time, because the whole host may
 * have been suspended.
 */

#define DAEMON_CHILD_FDS 4u
#define DAEMON_CHILD_LOOKS 5u

struct daemon_child {
	/* The caller sets these fields. */
	char path[PATH_MAX];
	const char *name;
	const char *option; /* the first argument, or NULL */
	const char *dir;
	int shared_fd;
	int fds[DAEMON_CHILD_FDS]; /* further ones that the child gets; -1: none */
	const struct petal_u64 *turns;

	int pid;       /* 0: no child runs */
	int ended_pid; /* of the child before */
	int pidfd;     /* readable when the child has ended */
	uint64_t starts, stalls;
	unsigned failures; /* starts in a row that have not come to a turn */
	uint64_t started_ns, pause_ns;
	uint64_t due_ns; /* the next start, or the next look */
	uint64_t first_turns, seen_turns, seen_ticks;
	unsigned stalled_looks;
};

/**
 * daemon_child_step() - start the child, or look whether it hangs, if that is due
 *
 * Return: 1 if a child was started, so that @pidfd is new; 0; or the error of a start.
 */
int daemon_child_step(struct daemon_child *child, uint64_t now_ns);

/* Cleans up after a child that has ended. Returns the status of waitpid(). */
int daemon_child_reap(struct daemon_child *child, uint64_t now_ns);

/* Whether the last starts have failed, and the present child has not come further yet. */
bool daemon_child_is_down(const struct daemon_child *child);

/* Kills the child, if there is one, and waits for its end. */
void daemon_child_end(struct daemon_child *child);

#endif
