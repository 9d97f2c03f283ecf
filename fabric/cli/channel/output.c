/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message goes from the channel's memory to standard output, without a buffer between them. Only
 * a batch is copied, and a message for a terminal, whose control characters are escaped.
 *
 * Bytes in a pipe are lost when its reader ends. So a receiver waits until the pipe is empty, and
 * "petal channel receive NAME | head -n 1" takes only one message. poll(2) reports an empty pipe
 * only if the pipe has one page. A long message needs a larger pipe, which is asked each
 * millisecond instead.
 */
#include "fabric/cli/channel/script.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>

#include "fabric/cli/pipeline/text.h"

#define LONG_BYTES (1 << 20)

/* Returns 0, or -EINTR if the command must end. */
static int be_patient(struct cli_script *script, uint64_t begin_ns)
{
	if (cli_script_signal() != 0)
		return -EINTR;
	if (petal_clock_now_ns() - begin_ns > CLI_SCRIPT_SILENCE_NS &&
	    cli_script_may_speak(script))
		cli_script_say(script, "still waiting: the reader of standard "
				       "output has not read a message");
	return 0;
}

int cli_script_output(struct cli_script *script, int fd,
		      const struct petal_channel_message *message)
{
	struct iovec parts[] = {
		{ (void *)(uintptr_t)message->bytes, message->length },
		{ (char[]){ '\n' }, !script->is_whole },
	};
	struct pollfd room = { .fd = fd, .events = POLLOUT };
	uint64_t begin_ns = petal_clock_now_ns();
	int err = 0;

	while (err == 0 && parts[0].iov_len + parts[1].iov_len > 0) {
		ssize_t written = writev(fd, parts, 2);

		if (written == (ssize_t)(parts[0].iov_len + parts[1].iov_len))
			return 0;
		if (written > 0) {
			parts[0].iov_base = (char *)parts[0].iov_base + written;
			parts[0].iov_len -= (size_t)written;
			begin_ns = petal_clock_now_ns();
		} else if (errno == EAGAIN) {
			poll(&room, 1, -1);
		} else if (errno != EINTR) {
			return -errno;
		}
		err = be_patient(script, begin_ns);
	}
	return err;
}

static int await_reader(struct cli_script *script, bool has_one_page)
{
	struct pollfd out = { .fd = STDOUT_FILENO,
			      .events = has_one_page ? POLLOUT : 0 };
	uint64_t begin_ns = petal_clock_now_ns();
	int unread = 0, err = 0;

	/* The reader may read the message and end, so the bytes are counted last. */
	while (ioctl(out.fd, FIONREAD, &unread) == 0 && unread > 0) {
		if ((out.revents & POLLOUT) != 0)
			return 0; /* these bytes are of another writer */
		if (out.revents != 0)
			return -EPIPE;
		if (err < 0)
			return err;
		poll(&out, 1, has_one_page ? -1 : 1);
		err = be_patient(script, begin_ns);
	}
	return 0;
}

/* The timer interrupts writes to a terminal, which stdio would not repeat. */
static int escaped_output(struct cli_script *script,
			  const struct petal_channel_message *message)
{
	char *text = NULL;
	size_t length;
	FILE *out = open_memstream(&text, &length);
	int err;

	if (out == NULL)
		return -ENOMEM;
	cli_text_print(out, message->bytes, message->length, true);
	err = ferror(out);
	if (fclose(out) != 0 || err != 0 || length > UINT32_MAX)
		err = -ENOMEM;
	else
		err = cli_script_output(script, STDOUT_FILENO,
					&(struct petal_channel_message){
						.bytes = text,
						.length = (uint32_t)length });
	free(text);
	return err;
}

static int bytes_print(struct cli_script *script,
		       const struct petal_channel_message *message)
{
	bool is_receiver = script->role == PETAL_CHANNEL_RECEIVE;
	int page_bytes = getpagesize(), bytes = 0, err;

	if (script->done == 0)
		script->has_terminal = isatty(STDOUT_FILENO);
	if (is_receiver && script->done == 0)
		script->pipe_bytes = fcntl(STDOUT_FILENO, F_GETPIPE_SZ);
	if (script->pipe_bytes > 0)
		bytes = fcntl(STDOUT_FILENO, F_SETPIPE_SZ,
			      message->length < LONG_BYTES / 4 ? page_bytes
							       : LONG_BYTES);
	err = script->has_terminal
		      ? escaped_output(script, message)
		      : cli_script_output(script, STDOUT_FILENO, message);
	if (err == 0 && script->pipe_bytes > 0)
		err = await_reader(script, bytes == page_bytes);
	if (err == 0)
		return 0;
	if (err == -EINTR)
		return cli_script_fail(script, err);
	cli_script_say(script, "cannot write to standard output: %s%s",
		       strerrordesc_np(-err),
		       is_receiver ? "; the message stays in the channel" : "");
	return 1;
}

int cli_script_print(struct cli_script *script,
		     const struct petal_channel_message *message)
{
	char *json = NULL;
	int code, err = script->is_whole
				? -ENODATA
				: cli_script_fields(script, message, &json);

	if (err)
		return err == -ENODATA ? bytes_print(script, message)
				       : cli_script_fail(script, err);
	code = bytes_print(script, &(struct petal_channel_message){
					   .bytes = json,
					   .length = (uint32_t)strlen(json) });
	free(json);
	return code;
}

int cli_script_print_all(struct cli_script *script,
			 const struct petal_channel_message *messages,
			 uint32_t count)
{
	char *text = NULL;
	size_t length;
	FILE *out = open_memstream(&text, &length);
	int code, err = out != NULL ? 0 : -ENOMEM;

	for (uint32_t i = 0; err == 0 && i < count; i++) {
		char *json = NULL;

		err = cli_script_fields(script, &messages[i], &json);
		if (err == 0)
			fputs_unlocked(json, out);
		if (err == -ENODATA)
			fwrite_unlocked(messages[i].bytes, 1,
					messages[i].length, out);
		fputc_unlocked('\n', out);
		free(json);
		err = ferror_unlocked(out) ? -ENOMEM
		      : err == -ENODATA    ? 0
					   : err;
	}
	if (out != NULL && (fclose(out) != 0 || length > UINT32_MAX))
		err = -ENOMEM;
	code = err < 0 ? cli_script_fail(script, err)
		       : bytes_print(script,
				     &(struct petal_channel_message){
					     .bytes = text,
					     .length = (uint32_t)length - 1 });
	free(text);
	return code;
}
