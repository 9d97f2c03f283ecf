/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_BEGIN_H
#define PETAL_FABRIC_PROGRAM_BEGIN_H

/**
 * petal_begin() - undo what the starter of a program has left
 *
 * Call it first in each program. An exec keeps closed descriptors, blocked
 * signals and an ignored SIGCHLD. After this call:
 * - Descriptors 0, 1 and 2 are open. So no socket and no journal gets one of
 *   these numbers. If 0 was closed, reading from it fails. If 1 was closed,
 *   writing to it fails. So a program notices that it has no input, or that
 *   nobody gets its output. If 2 was closed, text written to it is lost.
 * - No signal is blocked, and the program gets SIGCHLD.
 * - The program is not process 1 of a container. The kernel would ignore SIGTERM
 *   for it, and orphans would come to it. Another process stays behind as
 *   process 1. It passes signals on, collects orphans, and ends with the
 *   program's exit status.
 *
 * Threads: one; call it before other threads exist. If the program was process
 * 1, the call returns in a new process.
 */
void petal_begin(void);

#endif
