/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOCAL_LASTWORD_H
#define PETAL_FABRIC_LOCAL_LASTWORD_H

#include <stddef.h>

/**
 * cli_lastword_read() - find the last error in the log of a petald that has ended
 * @name: of the petald, for people
 * @log: the file
 * @from: where this life of the petald begins in it; then where the log ends
 * @ret_error: the line without its time and level, or a line of another form, such as the
 *	loader's. Without an error: that it ended without a word, or that the disk is full
 */
void cli_lastword_read(const char *name, const char *log, long *from,
		       char *ret_error, size_t room);

#endif
