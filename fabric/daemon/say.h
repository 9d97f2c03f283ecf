/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SAY_H
#define PETAL_FABRIC_DAEMON_SAY_H

#include <stddef.h>

#include "fabric/replica/world.h"

/**
 * DOC: daemon_say - log lines of petald on standard error, one for each event
 *
 *    2026-12-22T15:54:52.118Z info petald: node 2 'b' is up, at 10.0.0.2:7101
 *    <6>node 2 'b' is up, at 10.0.0.2:7101              to the journal of systemd
 *
 * The journal of systemd adds the time and the program's name, and takes the
 * level from "<6>" (see sd-daemon(3)). JOURNAL_STREAM tells whether standard
 * error goes there.
 *
 * A line is written whole, by one write(2), and control characters are
 * replaced. The loop waits for no reader: while a pipe is full, lines are
 * dropped, and the next line says how many. If another process fills a shared
 * pipe at the same moment, SIGALRM ends the write after 5 ms.
 *
 * Threads: the loop's thread, processes that it has forked, and the thread of stopwatch.h.
 */

/**
 * daemon_say() - log a line; @format has no newline
 */
void daemon_say(enum daemon_level level, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/**
 * daemon_say_start() - log the first line of a petald
 *
 * The line is held back until the next one, but has its own time. If the next
 * line is an error, the first one is dropped, because a failed start is told in
 * one sentence.
 */
void daemon_say_start(const char *format, ...)
	__attribute__((format(printf, 1, 2)));

/**
 * daemon_say_failed() - log "cannot WHAT 'OF': ..."; Return: @err
 */
int daemon_say_failed(const char *what, const char *of, int err);

#endif
