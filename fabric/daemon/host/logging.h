/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_LOGGING_H
#define PETAL_FABRIC_DAEMON_HOST_LOGGING_H

#include <stddef.h>

#include "fabric/replica/core/world.h"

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
 * A line is written whole, by one write(2), and control characters are replaced. The log never
 * blocks the node. A thread writes it, because a write to a file on a hung disk cannot be
 * interrupted. While a pipe or the thread's queue is full, lines are dropped, and a later line
 * says how many.
 *
 * A caller waits for its line, so that the log is complete if petald crashes right afterwards. But
 * all callers together wait for at most 5 ms in each second.
 *
 * Threads: the loop's thread, processes that it has forked, and the thread of
 * storage/stop_timeout.h.
 */

/**
 * daemon_say_open() - let a thread write the log, from the next line on
 *
 * Before this call, in a forked process, and if the kernel refuses the thread, callers write their
 * lines themselves. They do not wait for a pipe either (fabric/program/outlet.h).
 */
void daemon_say_open(void);

/**
 * daemon_say_flush() - wait until the queued lines are written, for at most a second
 */
void daemon_say_flush(void);

/**
 * daemon_say_reopen() - let the log's thread call @reopen, after the queued lines
 *
 * @reopen may wait for the disk, and may log. Its argument is @number.
 */
void daemon_say_reopen(void (*reopen)(int number), int number);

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
