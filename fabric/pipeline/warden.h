/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PIPELINE_WARDEN_H
#define PETAL_FABRIC_PIPELINE_WARDEN_H

#include "actors/pipeline.h"

/**
 * DOC: warden - petal run-worker as the parent of a program that serves durable actors
 *
 * The program shows the leases of its turns (actors/durable/watch.h). So the warden kills it when a
 * turn outlasts its lease by silence_ms.
 *
 * After its own SIGTERM, the warden signals no process while a turn runs:
 *
 * 1. It drains the servers, which are the processes with a slot, through their shared page.
 * 2. When none is busy, each server gets one SIGTERM, wherever it is in the tree.
 * 3. When they have ended, scripts and pipes get a second to follow. Then each child of the warden
 *    gets SIGTERM, and after them their orphans.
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
