/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_QUEUE_INPUT_H
#define PETAL_FABRIC_CLI_QUEUE_INPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/**
 * DOC: input - messages from a descriptor, each a line or all that comes
 *
 *    descriptor --> [ returned | the next message | read ahead ]
 *
 * Always true: a message ends with its line or with the input. What was read before an error
 * is not a message. Memory grows up to the longest message, whatever comes.
 *
 * A line ends with LF or CRLF, and may begin with a byte-order mark. These bytes are no part of the
 * message. If a file grows, the lines that begin behind its first size are not read. Otherwise a
 * worker that appends to the file would feed the reader for ever.
 *
 * Threads: one.
 */

#define CLI_INPUT_QUIET 2

struct cli_input {
	int fd;
	size_t most;    /* bytes of a message */
	int stop_fd;    /* when readable, reading ends; -1: there is none */
	int quiet_ms;   /* the longest wait for bytes; -1: no limit */
	bool raw;       /* a line keeps all bytes before its LF */
	bool has_grown; /* the file has more lines than were returned */
	/* Private. */
	uint64_t size;     /* of the file's rest, at first; 0: not known */
	uint64_t returned; /* bytes of the lines so far */
	char *bytes;
	size_t room;
	size_t start; /* of the next message */
	size_t end;   /* of what was read */
	bool at_end;  /* of the input */
};

/**
 * cli_input_open() - get ready to read
 * @most: bytes of the longest message; a longer one is cut to one byte more
 *
 * The caller may then set stop_fd, quiet_ms and raw.
 */
void cli_input_open(int fd, size_t most, struct cli_input *ret_input);

/**
 * cli_input_line() - read the next line
 * @ret_line: without its newline; the input's, until the next call
 *
 * Return: 1; 0 at the end; CLI_INPUT_QUIET after quiet_ms without bytes; -ECANCELED because of
 * stop_fd; -EILSEQ when the input is in UTF-16; -EPROTO when its lines end with a carriage return
 * alone; or -errno.
 */
int cli_input_line(struct cli_input *input, const char **ret_line,
		   size_t *ret_length);

/** cli_input_has_line() - whether the next line is read already, so that earlier ones stay valid */
bool cli_input_has_line(const struct cli_input *input);

/**
 * cli_input_whole() - read all that comes, as one message
 *
 * Return: 0; or as cli_input_line().
 */
int cli_input_whole(struct cli_input *input, const char **ret_bytes,
		    size_t *ret_length);

/** cli_input_close() - free its memory; the descriptor stays open */
void cli_input_close(struct cli_input *input);

#endif
