/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_REMAINS_H
#define PETAL_FABRIC_CLI_PIPELINE_REMAINS_H

#include <stdbool.h>
#include <sys/types.h>

/**
 * DOC: remains - ends the processes that a pipeline's programs have started
 *
 *    process                      its environment
 *    petal run                    PETAL_RUN=RUN
 *      +-- petal run-worker       PETAL_RUN=RUN
 *            +-- program          PETAL_RUN=RUN.WORKER.START
 *                  +-- others     PETAL_RUN=RUN.WORKER.START
 *
 *    RUN: a random number. WORKER: the worker's pid. START: how many programs this worker has
 *    started, including this one.
 *
 * When a worker dies, the kernel also kills the worker's program, but not the processes that this
 * program has started. These processes have inherited the variable PETAL_RUN, and keep it even in
 * another process group or session. So the functions search /proc for processes with this variable,
 * and kill them. They cannot find a process of another user, or a process that was started with a
 * new environment.
 *
 * Threads: only one thread of a process may call these functions.
 *
 * Rejected: a control group, because a user needs a permission to create one.
 */

/** cli_remains_name() - name this run for its children; for petal run */
void cli_remains_name(void);

/**
 * cli_remains_watch() - outlive petal run for a moment; for a worker with a program
 *
 * When petal run is killed, the worker becomes a process that ends all programs of the run.
 * Without this call the kernel kills the worker.
 */
void cli_remains_watch(void);

/**
 * cli_remains_mark() - name the next program of this worker
 * @start: a number of the worker's own, from 1
 */
void cli_remains_mark(unsigned start);

/** enum cli_remains - whose processes */
enum cli_remains {
	/** All programs of the run. */
	CLI_REMAINS_RUN,
	/** Those whose worker has ended. */
	CLI_REMAINS_DEAD,
	/** Those of this worker. */
	CLI_REMAINS_WORKER,
};

/**
 * cli_remains_end() - kill them, and wait until they have ended
 * @start: of CLI_REMAINS_WORKER, those of that start; 0 for all
 *
 * It returns after a second at most: a process may hang in the kernel.
 */
void cli_remains_end(enum cli_remains whose, unsigned start);

/** cli_remains_children() - find up to @most children of a process; returns their number */
unsigned cli_remains_children(pid_t parent, pid_t *ret_pids, unsigned most);

/** cli_remains_is_descendant() - whether @pid is below this process, and has not ended */
bool cli_remains_is_descendant(pid_t pid);

/** cli_run_rest() - the program that a worker becomes: see cli_remains_watch() */
int cli_run_rest(int argc, char **argv);

#endif
