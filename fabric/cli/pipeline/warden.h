/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_WARDEN_H
#define PETAL_FABRIC_CLI_PIPELINE_WARDEN_H

#include <signal.h>

#include "actors/pipeline.h"
#include "fabric/cli/pipeline/board.h"

/**
 * DOC: warden - petal run-worker as the parent of a program that serves durable actors
 *
 * The servers are the processes of the command that show the leases of their turns
 * (actors/durable/watch.h), in one slot for each handle. A slot is late when each turn that may
 * have its thread has outlasted its lease. It hangs when it has been late for silence_ms. If no
 * turn with an unsent commit has a lease left, it hangs as soon as anything waits for it: a stop,
 * or messages (CLI_WARDEN_HURRY). Messages do not shorten one try of each message, in which a slow
 * handler can warm up. They count only if a handle of their kind has started.
 *
 * A program may also report a hang of asynchronous work, while its slot still runs other turns.
 *
 * Always true: a hang ends no protected turn of a slot that does not hang. So the warden kills a
 * server only when its other slots have finished those, and signals no other process meanwhile.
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
 * Always true: a hang stops no healthy slot for more than DRAIN_NS and a restart, unless healthy
 * copies of the command serve, and no kind stalls. Otherwise the servers begin provisional turns
 * while any protected turn runs. After the last of those, the provisional turns get DRAIN_NS and
 * are then aborted, because overlapping long turns would keep the hung command for ever.
 *
 * If the slots that hung return before any server has ended or got a signal, the drain is undone.
 *
 * A server that the warden has seen does not outlive it.
 */

/* From petal run, while messages of a kind wait and none of its turns ends. */
#define CLI_WARDEN_HURRY SIGUSR1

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
