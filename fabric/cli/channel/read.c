/* SPDX-License-Identifier: Apache-2.0 */
/* petal channel receive, subscribe and serve. */
#include "fabric/cli/channel/script.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/quote.h"

struct losses {
	uint64_t count;
	uint64_t said_ns;
	bool has_gap;
	bool has_keys;
};

static void note(struct cli_script *script,
		 const struct petal_channel_message *message,
		 struct losses *losses)
{
	if (message->again)
		cli_script_say(script,
			       "message %" PRIu64 " comes again, because "
			       "another program did not finish it",
			       script->done + 1);
	/* From the first last value on, the publisher has keys, and no value is missed. */
	losses->has_keys |= message->is_latest;
	if (script->setup.flags & PETAL_CHANNEL_NEWEST || losses->has_keys)
		return;
	if (message->after_gap)
		cli_script_say(
			script,
			"an unknown number of messages may be lost before message %" PRIu64
			", because their host has restarted or was cut off",
			script->done + 1);
	/* A script may start before the other host does. */
	losses->has_gap |= message->after_gap && script->done > 0;
	losses->count += message->lost;
	/* A line for each gap would make this subscriber slower still. */
	if (message->lost == 0 ||
	    (losses->said_ns != 0 &&
	     petal_clock_now_ns() - losses->said_ns < PETAL_S(1)))
		return;
	losses->said_ns = petal_clock_now_ns();
	cli_script_say(script,
		       "%" PRIu64 " messages are lost before message %" PRIu64,
		       message->lost, script->done + 1);
}

/* Turns a result of cli_script_run() into an exit code. */
static int end_run(struct cli_script *script, int err)
{
	if (err >= 0)
		return err;
	if (err == -EINTR)
		return cli_script_fail(script, err);
	cli_script_say(script, "cannot run %s: %s",
		       PETAL_QUOTED(script->words[0]), strerrordesc_np(-err));
	return 1;
}

/* A request that fails gets no answer, and the server goes on. */
static int serve(struct cli_script *script,
		 const struct petal_channel_message *request)
{
	struct cli_input output;
	const char *bytes = "";
	size_t length = 0;
	int err = cli_script_run(script, request, &output), refusal = 0;

	if (err == 0)
		err = cli_input_whole(&output, &bytes, &length);
	if (!script->is_whole && length > 0 && bytes[length - 1] == '\n')
		length--;
	if (err == 0)
		refusal = petal_channel_answer(script->channel, bytes,
					       (uint32_t)length);
	if (refusal < 0)
		cli_script_fail(script, refusal);
	cli_input_close(&output);
	return err < 0 ? end_run(script, err) : 0;
}

static int work(struct cli_script *script,
		const struct petal_channel_message *message)
{
	if (script->role == PETAL_CHANNEL_SERVE)
		return serve(script, message);
	if (script->words[0] != NULL)
		return end_run(script, cli_script_run(script, message, NULL));
	return cli_script_print(script, message);
}

/* A receiver confirms each line when it is written, so that a failure repeats at most one. */
static bool prints_batches(const struct cli_script *script)
{
	return script->role == PETAL_CHANNEL_SUBSCRIBE &&
	       script->words[0] == NULL && !script->is_whole &&
	       script->set == NULL && !isatty(STDOUT_FILENO);
}

static int try_batch(struct cli_script *script, void *messages,
		     uint64_t timeout_ns)
{
	const uint64_t left = script->count - script->done;

	return petal_channel_next_batch(
		script->channel, messages,
		left < CLI_SCRIPT_BATCH ? (uint32_t)left : CLI_SCRIPT_BATCH,
		timeout_ns);
}

int cli_script_read(struct cli_script *script)
{
	struct petal_channel_message messages[CLI_SCRIPT_BATCH];
	const bool in_batches = prints_batches(script);
	struct losses losses = { 0 };
	int err = 0, code = 0;

	while (code == 0 && script->done < script->count &&
	       (err = in_batches ? cli_script_wait(script, try_batch, messages)
				 : cli_script_next(script, messages)) >= 0) {
		const uint32_t count = in_batches ? (uint32_t)err : 1;

		/* Only the first message of a batch can follow a loss. */
		note(script, messages, &losses);
		code = count > 1 ? cli_script_print_all(script, messages, count)
				 : work(script, messages);
		script->done += code == 0 ? count : 0;
	}
	if (code != 0)
		cli_script_close(script, false);
	/* Without --count, a signal or a silence is the ordinary end. */
	if (err < 0 && (script->count != UINT64_MAX ||
			(err != -EINTR && err != -ETIMEDOUT)))
		code = cli_script_fail(script, err);
	if (losses.count == 0)
		return code == 0 ? losses.has_gap : code;
	cli_script_say(script,
		       "%" PRIu64 " messages were lost, and %" PRIu64
		       " have arrived (%s)",
		       losses.count, script->done,
		       strstr(script->name, "@*") != NULL
			       ? "a larger --size helps with bursts"
			       : "with --lossless, publishers wait");
	return code == 0 ? 1 : code;
}
