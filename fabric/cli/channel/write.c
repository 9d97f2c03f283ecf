/* SPDX-License-Identifier: Apache-2.0 */
/* petal channel send, publish and call. */
#include "fabric/cli/channel/script.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/config/quote.h"
#include "rings/channel/type.h"
#include "rings/channel_type.h"

/* Files in /proc and /sys have a wrong size, which is never above this. */
#define DIRECT_BYTES (1 << 16)

struct bytes {
	const void *at;
	void *claimed;
	uint32_t length;
};

static int try_send(struct cli_script *script, void *self, uint64_t timeout_ns)
{
	const struct bytes *bytes = self;

	return petal_channel_send(script->channel, bytes->at, bytes->length,
				  timeout_ns);
}

static int try_claim(struct cli_script *script, void *self, uint64_t timeout_ns)
{
	struct bytes *bytes = self;

	return petal_channel_claim(script->channel, bytes->length, timeout_ns,
				   &bytes->claimed);
}

/* Our own wait for the answer ends first, so that its sentence can name the server. */
static int try_ask(struct cli_script *script, void *self, uint64_t timeout_ns)
{
	const struct bytes *bytes = self;
	uint32_t id;

	return petal_channel_ask(
		script->channel, bytes->at, bytes->length, timeout_ns,
		petal_clock_after_ns(PETAL_S(1), script->timeout_ns), &id);
}

static int call(struct cli_script *script, struct bytes *request)
{
	struct petal_channel_message answer;
	int err = cli_script_wait(script, try_ask, request);

	if (err == 0)
		err = cli_script_next(script, &answer);
	return err < 0 ? cli_script_fail(script, err)
		       : cli_script_print(script, &answer);
}

/* This function and the following ones return the exit code. */
static int say_too_long(struct cli_script *script)
{
	cli_script_say(script,
		       "message %" PRIu64
		       " is too long, expected at most 1 GiB",
		       script->done + 1);
	return 1;
}

static int put_bytes(struct cli_script *script, const void *at, size_t length)
{
	struct bytes bytes = { .at = at, .length = (uint32_t)length };
	int err, code;

	if (length > PETAL_CHANNEL_LENGTH_MAX)
		return say_too_long(script);
	if (script->role == PETAL_CHANNEL_CALL) {
		code = call(script, &bytes);
	} else {
		err = cli_script_wait(script, try_send, &bytes);
		code = err < 0 ? cli_script_fail(script, err) : 0;
	}
	script->done += code == 0;
	return code;
}

static int try_server(struct cli_script *script, void *self,
		      uint64_t timeout_ns)
{
	(void)self;
	return petal_far_server_await(script->channel, timeout_ns);
}

static int try_text(struct cli_script *script, void *self, uint64_t timeout_ns)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(1));
	uint64_t end_ns =
		petal_clock_after_ns(petal_clock_now_ns(), timeout_ns);
	int err;

	(void)self;
	while ((err = petal_far_text_begin(script->channel)) == -EAGAIN) {
		if (petal_clock_has_come(end_ns))
			return -ETIMEDOUT;
		if (nanosleep(&pause, NULL) != 0 || cli_script_signal() != 0)
			return -EINTR;
	}
	return err;
}

/* Sends JSON as the channel's struct, if it has one. */
static int put_typed(struct cli_script *script, const void *at, size_t length)
{
	const struct petal_channel_type *type;
	int code, err = petal_channel_get_type(script->channel, false, &type);
	void *bytes;

	if (err == -ENODATA || (err == 0 && type->fields == NULL))
		return put_bytes(script, at, length);
	bytes = err == 0 ? calloc(1, type->bytes) : NULL;
	if (bytes == NULL)
		return cli_script_fail(script, err < 0 ? err : -ENOMEM);
	code = cli_script_struct(script, type, at, length, bytes);
	if (code == 0)
		code = put_bytes(script, bytes, type->bytes);
	free(bytes);
	return code;
}

static int put(struct cli_script *script, const void *at, size_t length,
	       bool is_claimed)
{
	const struct petal_channel_type *type;
	int code, err = 0;

	if (script->is_whole)
		return put_bytes(script, at, length);
	if (petal_channel_get_type(script->channel, false, &type) == 0 &&
	    type->fields != NULL)
		return put_typed(script, at, length);
	/* A call waits for its server anyway, which may bring a type. */
	if (script->role == PETAL_CHANNEL_CALL)
		err = cli_script_wait(script, try_server, NULL);
	/* A wait for space must not keep out the typed receiver that would make some. */
	else if (!is_claimed && length <= PETAL_CHANNEL_LENGTH_MAX)
		err = cli_script_wait(
			script, try_claim,
			&(struct bytes){ .length = (uint32_t)length });
	if (err == 0)
		err = cli_script_wait(script, try_text, NULL);
	code = err < 0 ? cli_script_fail(script, err)
		       : put_typed(script, at, length);
	petal_far_text_end(script->channel);
	return code;
}

static int say_unreadable(struct cli_script *script, const char *path, int err)
{
	if (cli_script_signal() != 0)
		return cli_script_fail(script, -EINTR);
	cli_script_say(script, "cannot read %s: %s",
		       path == NULL ? "standard input" : PETAL_QUOTED(path),
		       strerrordesc_np(-err));
	return 1;
}

/* The kernel copies the file straight into the channel's memory. */
static int put_direct(struct cli_script *script, int fd, const char *path,
		      uint64_t length)
{
	struct bytes bytes = { .length = (uint32_t)length };
	size_t got = 0;
	ssize_t more = 1;
	int err;

	if (length > PETAL_CHANNEL_LENGTH_MAX)
		return say_too_long(script);
	err = cli_script_wait(script, try_claim, &bytes);
	if (err < 0)
		return cli_script_fail(script, err);
	while (got < length && more != 0) {
		more = read(fd, (char *)bytes.claimed + got, length - got);
		if (more < 0 && (errno != EINTR || cli_script_signal() != 0))
			return say_unreadable(script, path, -errno);
		got += more < 0 ? 0 : (size_t)more;
	}
	return put(script, bytes.claimed, got, true);
}

static void open_input(struct cli_script *script, int fd,
		       struct cli_input *ret_input)
{
	cli_input_open(fd, PETAL_CHANNEL_LENGTH_MAX, ret_input);
	ret_input->stop_fd = script->stop_fd;
	ret_input->raw = true;
	if (isatty(fd))
		cli_script_say(script, "type the input; Ctrl-D ends it");
}

static int put_whole(struct cli_script *script, int fd, const char *path)
{
	off_t at = lseek(fd, 0, SEEK_CUR);
	struct cli_input input;
	struct stat file;
	const char *bytes;
	size_t length;
	int err, code;

	if (at >= 0 && fstat(fd, &file) == 0 && S_ISREG(file.st_mode) &&
	    file.st_size - at > DIRECT_BYTES)
		return put_direct(script, fd, path,
				  (uint64_t)(file.st_size - at));
	open_input(script, fd, &input);
	err = cli_input_whole(&input, &bytes, &length);
	code = err < 0 ? say_unreadable(script, path, err)
		       : put(script, bytes, length, false);
	cli_input_close(&input);
	return code;
}

static int put_file(struct cli_script *script, const char *path)
{
	int fd, code;

	/* A named pipe waits for its writer. */
	do
		fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
	while (fd < 0 && errno == EINTR && cli_script_signal() == 0);
	if (fd < 0)
		return say_unreadable(script, path, -errno);
	code = put_whole(script, fd, path);
	close(fd);
	return code;
}

/* Sends as many lines as fit at once, unless they need a conversion. Returns their number. */
static uint32_t put_text(struct cli_script *script, const struct iovec *lines,
			 uint32_t count)
{
	const struct petal_channel_type *type;
	int sent = 0;

	if (script->role == PETAL_CHANNEL_CALL || cli_script_signal() != 0)
		return 0;
	if (petal_far_text_begin(script->channel) == 0) {
		const int err =
			petal_channel_get_type(script->channel, false, &type);

		if (err == -ENODATA || (err == 0 && type->fields == NULL))
			sent = petal_channel_send_batch(script->channel, lines,
							count, 0);
	}
	petal_far_text_end(script->channel);
	return sent > 0 ? (uint32_t)sent : 0;
}

/* A line that does not go with the others waits, is converted or is refused on its own. */
static int put_batch(struct cli_script *script, const struct iovec *lines,
		     uint32_t count)
{
	const struct petal_channel_type *type;
	int code = 0;

	for (uint32_t i = 0; code == 0 && i < count;) {
		uint32_t sent;

		code = put(script, lines[i].iov_base, lines[i].iov_len, false);
		if (++i == count || code != 0 ||
		    (petal_channel_get_type(script->channel, false, &type) ==
			     0 &&
		     type->fields != NULL))
			continue;
		sent = put_text(script, lines + i, count - i);
		script->done += sent;
		i += sent;
	}
	return code;
}

static int put_lines(struct cli_script *script)
{
	struct iovec lines[CLI_SCRIPT_BATCH];
	struct cli_input input;
	uint32_t count = 0;
	const char *line;
	size_t length;
	int more = 0, code = 0;

	open_input(script, STDIN_FILENO, &input);
	while (code == 0 && script->done < script->count &&
	       (more = cli_input_line(&input, &line, &length)) > 0) {
		lines[count++] = (struct iovec){ (void *)line, length };
		if (count < CLI_SCRIPT_BATCH &&
		    script->done + count < script->count &&
		    cli_input_has_line(&input))
			continue;
		code = put_batch(script, lines, count);
		count = 0;
	}
	if (code == 0)
		code = put_batch(script, lines, count);
	if (input.has_grown)
		cli_script_say(script, "the input has grown meanwhile, and its "
				       "new lines were not read");
	cli_input_close(&input);
	return more < 0 ? say_unreadable(script, NULL, more) : code;
}

static int put_all(struct cli_script *script)
{
	int code = 0;

	if (script->files.count == 0 && script->words[0] == NULL)
		return script->is_whole ? put_whole(script, STDIN_FILENO, NULL)
					: put_lines(script);
	while (code == 0 && script->done < script->count) {
		uint64_t i = script->done;

		if (i < script->files.count)
			code = put_file(script, script->files.at[i]);
		else if (script->files.count == 0 && script->words[i] != NULL)
			code = put(script, script->words[i],
				   strlen(script->words[i]), false);
		else
			break;
	}
	return code;
}

static int try_flush(struct cli_script *script, void *self, uint64_t timeout_ns)
{
	(void)self;
	return petal_channel_flush(script->channel, timeout_ns);
}

/* The status 0 says that the channel on the other host has the messages. */
static int flush(struct cli_script *script)
{
	int err = cli_script_wait(script, try_flush, NULL), code;

	if (err == 0)
		return 0;
	code = cli_script_fail(script, err);
	cli_script_say(
		script,
		"the messages wait on this host, and the router will deliver "
		"them: do not send them again");
	return code;
}

int cli_script_write(struct cli_script *script)
{
	bool is_alone = script->role == PETAL_CHANNEL_PUBLISH &&
			petal_channel_peers(script->channel, 0, 0) == 0;
	int code;

	if (is_alone)
		cli_script_say(script, "the channel has no subscriber yet "
				       "(--wait 1 waits for one)");
	code = put_all(script);
	if (code != 0 && (script->done > 0 || cli_script_signal() != 0))
		cli_script_say(script, "%s so far: %" PRIu64,
			       script->role == PETAL_CHANNEL_CALL
				       ? "requests answered"
				       : "messages sent",
			       script->done);
	if (code == 0 && script->role != PETAL_CHANNEL_CALL &&
	    strchr(script->name, '@') != NULL)
		code = flush(script);
	return code;
}
