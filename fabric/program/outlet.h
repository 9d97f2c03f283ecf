/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_OUTLET_H
#define PETAL_FABRIC_PROGRAM_OUTLET_H

#include <stdbool.h>
#include <stddef.h>

/**
 * DOC: outlet - a standard error that never waits for a reader
 *
 * While a pipe is full, text is dropped. If another process fills a shared pipe
 * at the same moment, SIGALRM ends the write after 5 ms. If the kernel refuses
 * a timer (RLIMIT_SIGPENDING, seccomp), that write waits.
 *
 * Threads: one at a time.
 */

/**
 * petal_outlet_put() - write to standard error by one write(2)
 *
 * Return: whether all of it was written.
 */
bool petal_outlet_put(const char *bytes, size_t length);

/**
 * petal_outlet_open() - let the stream stderr write in this way
 * @program: the name before the line that counts dropped text; must stay valid
 *
 * Text is written at the end of each line. If there is no memory, the stream
 * stays as it was.
 */
void petal_outlet_open(const char *program);

#endif
