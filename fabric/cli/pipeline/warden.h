/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_WARDEN_H
#define PETAL_FABRIC_CLI_PIPELINE_WARDEN_H

#include "actors/pipeline.h"
#include "fabric/cli/pipeline/board.h"

/**
 * DOC: warden - petal run-worker as the parent of a program that serves durable actors
 *
 * The servers are the processes of the command that have slots (actors/durable/watch.h), one for
 * each handle. A handle shows there from when on it counts as hung, and the warden only acts on it.
 *
 * Always true: a hang ends no turn that is within its timeout. So the warden kills a hung server
 * only when it has no such turn left, and signals no other process meanwhile. Checked by
 * tests/system/run_actors.py (dreaming_beside_a_late_turn).
 *
 * A hang, the end of the command, and the warden's own SIGTERM all begin the same stop:
 *
 * 1. It drains the servers through their shared page.
 * 2. When none is busy, each server gets one SIGTERM, wherever it is in the tree.
 * 3. When they have ended, scripts and pipes get a second to follow. After a failure, the rest is
 *    then killed. Otherwise each child of the warden gets SIGTERM, and after them their orphans.
 *
 * A turn may be long, and may even wait for the process that has failed. So a warden that drains
 * busy servers after a failure says so on the board, and petal run starts a stand-in meanwhile,
 * if the worker's count allows it.
 *
 * A server that the warden has seen does not outlive it.
 */

/**
 * cli_warden_run() - run a line of the shell; SIGTERM must be blocked
 * @place: of the worker in the plan
 *
 * Return: its exit status, or -errno if it cannot start. If a signal ends the line, the same signal
 * ends the caller.
 */
int cli_warden_run(const struct petal_pipeline_worker *worker,
		   const struct cli_board *board, unsigned place,
		   const char *line);

#endif
