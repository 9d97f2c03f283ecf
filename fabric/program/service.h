/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_SERVICE_H
#define PETAL_FABRIC_PROGRAM_SERVICE_H

#include <stdbool.h>

/**
 * DOC: service - the signals of a program that runs for months
 *
 *    SIGTERM, SIGINT    end the program
 *    SIGHUP, SIGUSR1    open the log again, for logrotate(8)
 *
 * The log is standard error, and standard output, where these are files. They keep the names
 * that they had at the start. A pipe or a socket stays as it is.
 *
 * If standard error is a terminal, SIGHUP says that the terminal is closed. Then it ends the
 * program, unless the starter ignores it, like nohup(1).
 *
 * Threads: one. Call petal_service_open() before others begin.
 */

/**
 * petal_service_open() - petal_signals_open() for all four signals
 *
 * Return: a signalfd that does not block; or -errno.
 */
int petal_service_open(void);

/** petal_service_ends() - whether a signal from that descriptor asks for the end */
bool petal_service_ends(int number);

/**
 * petal_service_reopen() - open the log again, and create it if it is missing
 *
 * Return: 1; 0 if the log is no file; -errno, and then the old file stays in use.
 */
int petal_service_reopen(void);

#endif
