/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/queue/input.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/config/text.h"
#include "shm/invariant.h"

#define ROOM_LEAST ((size_t)64 << 10)

void cli_input_open(int fd, size_t most, struct cli_input *ret_input)
{
	off_t at = lseek(fd, 0, SEEK_CUR);
	struct stat file;

	*ret_input = (struct cli_input){
		.fd = fd,
		.most = most,
		.stop_fd = -1,
		.quiet_ms = -1,
	};
	/* The files of /proc have the size 0. */
	if (at >= 0 && fstat(fd, &file) == 0 && S_ISREG(file.st_mode) &&
	    file.st_size > at)
		ret_input->size = (uint64_t)(file.st_size - at);
}

/* At least one byte more than there is; what was returned makes room first. */
static int make_room(struct cli_input *input)
{
	size_t length = input->end - input->start, room = 2 * input->room;
	char *bytes;

	if (input->start > 0) {
		memmove(input->bytes, input->bytes + input->start, length);
		input->start = 0;
		input->end = length;
	}
	if (length < input->room)
		return 0;
	PETAL_INVARIANT("input.grows_only_for_a_message",
			length <= input->most + PETAL_TEXT_MARK_BYTES + 1);
	if (room < ROOM_LEAST)
		room = ROOM_LEAST;
	bytes = realloc(input->bytes, room);
	if (bytes == NULL)
		return -ENOMEM;
	input->bytes = bytes;
	input->room = room;
	return 0;
}

/* Waits for bytes. Returns 0, CLI_INPUT_QUIET or -ECANCELED. */
static int await(const struct cli_input *input)
{
	struct pollfd wait[] = {
		{ .fd = input->stop_fd, .events = POLLIN },
		{ .fd = input->fd, .events = POLLIN },
	};
	int count;

	do
		count = poll(wait, 2, input->quiet_ms);
	while (count < 0 && errno == EINTR);
	if (wait[0].revents != 0)
		return -ECANCELED;
	return count == 0 ? CLI_INPUT_QUIET : 0;
}

/* Reads on; at_end says whether there was no more. */
static int read_more(struct cli_input *input)
{
	int err = input->end == input->room ? make_room(input) : 0;
	ssize_t n;

	if (err == 0)
		err = await(input);
	if (err != 0)
		return err;
	do
		n = read(input->fd, input->bytes + input->end,
			 input->room - input->end);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return -errno;
	input->end += (size_t)n;
	input->at_end = n == 0;
	return 0;
}

/* Removes what an editor has added to a line. */
static void trim(const char **line, size_t *length)
{
	size_t mark = petal_text_mark(*line, *length);

	*line += mark;
	*length -= mark;
	if (*length > 0 && (*line)[*length - 1] == '\r')
		--*length;
}

int cli_input_line(struct cli_input *input, const char **ret_line,
		   size_t *ret_length)
{
	char *newline = NULL;
	size_t most =
		input->most + (input->raw ? 0 : PETAL_TEXT_MARK_BYTES + 1);
	size_t seen = 0, length;

	for (;;) {
		length = input->end - input->start;
		if (length > seen)
			newline = memchr(input->bytes + input->start + seen,
					 '\n', length - seen);
		if (newline != NULL || input->at_end || length > most)
			break;
		seen = length;
		int err = read_more(input);
		if (err != 0)
			return err;
	}
	input->has_grown = length > 0 && input->size != 0 &&
			   input->returned >= input->size;
	if (length == 0 || input->has_grown)
		return 0;
	if (!input->raw && input->returned == 0 &&
	    petal_text_is_utf16(input->bytes, length))
		return -EILSEQ;
	if (!input->raw && input->returned == 0 && newline == NULL &&
	    memchr(input->bytes, '\r', length - 1) != NULL)
		return -EPROTO;
	*ret_line = input->bytes + input->start;
	if (newline != NULL)
		length = (size_t)(newline - *ret_line);
	input->start += length + (newline != NULL);
	input->returned += length + (newline != NULL);
	if (!input->raw)
		trim(ret_line, &length);
	*ret_length = length > input->most ? input->most + 1 : length;
	return 1;
}

bool cli_input_has_line(const struct cli_input *input)
{
	return input->end > input->start &&
	       memchr(input->bytes + input->start, '\n',
		      input->end - input->start) != NULL;
}

int cli_input_whole(struct cli_input *input, const char **ret_bytes,
		    size_t *ret_length)
{
	int err = 0;

	while (err == 0 && !input->at_end && input->end <= input->most)
		err = read_more(input);
	if (err != 0)
		return err;
	*ret_bytes = input->bytes;
	*ret_length = input->end > input->most ? input->most + 1 : input->end;
	return 0;
}

void cli_input_close(struct cli_input *input)
{
	free(input->bytes);
	input->bytes = NULL;
}
