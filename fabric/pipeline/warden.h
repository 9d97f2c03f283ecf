/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PIPELINE_WARDEN_H
#define PETAL_FABRIC_PIPELINE_WARDEN_H

#include "actors/pipeline.h"

/**
 * DOC: warden - petal run-worker as the parent of a program that serves durable actors
 *
 * The program shows the leases of its turns (actors/durable/watch.h). So the warden kills it when a
 * turn outlasts its lease by silence_ms, and lets it finish its turns after SIGTERM.
 *
 * SIGTERM goes down the tree one level at a time: a process gets it when its parent has ended. So
 * it reaches a program under a script, and spares the subprocesses of a turn.
 */

/**
 * cli_warden_run() - run a line of the shell; SIGTERM must be blocked
 *
 * Return: its exit status, or -errno if it cannot start. If a signal ends the line, the same signal
 * ends the caller.
 */
int cli_warden_run(const struct petal_pipeline_worker *worker,
		   const char *line);

#endif
