/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_DEMO_LINE_H
#define PETAL_FABRIC_CLI_DEMO_LINE_H

#include "fabric/cli/demo/stanza.h"

/**
 * DOC: line - the demo's messages, which petal put and petal take carry as lines
 *
 *    a record    its number, a space, and its bytes, with \n for a newline and \\ for a backslash
 *    a result    the bytes of stanza_result_write(), in hexadecimal digits
 *
 * One record is marked, by a ! in place of the space. The worker that gets it writes its pid into
 * LINE_FIFO, and waits to be killed.
 */

#define LINE_FIFO "hung" /* beside the pipeline's file */
#define LINE_RECORD_BYTES (2 * STANZA_BYTES_MAX + 32)
#define LINE_RESULT_BYTES (2 * STANZA_RESULT_BYTES_MAX + 1)

struct line_record {
	uint64_t number;
	bool is_marked;
	const char *bytes;
	size_t length;
};

/** line_record_write() - returns the length of the line, which includes its newline */
size_t line_record_write(const struct line_record *record,
			 char line[LINE_RECORD_BYTES]);

/**
 * line_record_read() - read a line without its newline
 * @room: gets the record's bytes
 *
 * Return: 0, or -EINVAL.
 */
int line_record_read(const char *line, size_t length,
		     char room[LINE_RECORD_BYTES],
		     struct line_record *ret_record);

/** line_result_write() - returns the length of the line, which has no newline */
size_t line_result_write(const struct stanza_result *result,
			 char line[LINE_RESULT_BYTES]);

/** line_result_read() - read a line without its newline; returns 0 or -EINVAL */
int line_result_read(const char *line, struct stanza_result *ret_result);

#endif
