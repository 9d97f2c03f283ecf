/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/queue/window.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "shm/clock.h"
#include "shm/error.h"

static struct cli_window_message *message_of(struct cli_window *window,
					     uint64_t number)
{
	return &window->messages[number % CLI_WINDOW];
}

static bool is_put(const struct cli_window_message *message)
{
	return message->call.verb == PETAL_CLIENT_FORWARD;
}

void cli_window_fail(struct cli_window *window, int err, const char *why)
{
	if (window->err != 0)
		return;
	window->err = err;
	snprintf(window->why, sizeof(window->why), "%s",
		 why != NULL && why[0] != '\0' ? why : petal_strerror(err));
	/* The newest goes first, so that no message takes the room of an older one. */
	for (uint64_t n = window->end; n-- > window->first;) {
		struct cli_window_message *message = message_of(window, n);

		if (!message->is_over && is_put(message) &&
		    window->link->client != NULL)
			petal_client_cancel(window->link->client,
					    &message->call);
	}
}

static void has_ended(struct petal_client_call *call)
{
	/* The call is the first field. */
	struct cli_window_message *message = (struct cli_window_message *)call;
	struct cli_window *window = call->context;

	window->answers += call->result >= 0;
	/* Without an lsn, the ring has forgotten the record, so nobody can wait for it. */
	if (call->result >= 0 && is_put(message) &&
	    window->until != PETAL_FATE_WAITS && call->lsn != 0) {
		*call = (struct petal_client_call){
			.size = sizeof(*call),
			.verb = PETAL_CLIENT_AWAIT,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = has_ended,
			.context = window,
			.queue = message->output.queue,
			.until = window->until,
			.index = call->index,
			.lsn = call->lsn,
		};
		call->result = petal_client_start(window->link->client, call);
		if (call->result == 0)
			return;
	}
	message->is_over = true;
	if (call->result < 0 && call->result != -ECANCELED &&
	    !(is_put(message) && cli_link_is_gone(call->result)))
		cli_window_fail(window, call->result, call->why);
}

static int start(struct cli_window *window, struct cli_window_message *message)
{
	int err;

	message->is_over = false;
	message->call = (struct petal_client_call){
		.size = sizeof(message->call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.done = has_ended,
		.context = window,
		.outputs = &message->output,
		.output_count = 1,
		.level = window->level,
	};
	err = petal_client_start(window->link->client, &message->call);
	if (err == -ENOKEY)
		cli_window_fail(window, err,
				petal_client_why(window->link->client));
	return err;
}

int cli_window_add(struct cli_window *window, const struct petal_output *output,
		   uint64_t line)
{
	struct cli_window_message *message = message_of(window, window->end);
	int err;

	free(message->bytes);
	message->bytes = malloc(output->length + (size_t)1);
	if (message->bytes == NULL)
		return -ENOMEM;
	if (output->length > 0)
		memcpy(message->bytes, output->bytes, output->length);
	message->output = *output;
	message->output.bytes = message->bytes;
	if (output->trace != NULL) {
		message->trace = *output->trace;
		message->output.trace = &message->trace;
	}
	message->line = line;
	err = start(window, message);
	window->end += err == 0;
	window->bytes += err == 0 ? output->length : 0;
	return err;
}

void cli_window_repeat(struct cli_window *window, uint32_t queue)
{
	for (uint64_t n = window->first; n < window->end; n++) {
		struct cli_window_message *message = message_of(window, n);
		int err = window->err;

		message->output.queue = queue;
		if (err == 0)
			err = start(window, message);
		if (err < 0) {
			message->is_over = true;
			message->call.result = -EIDRM;
			cli_window_fail(window, err, NULL);
		}
	}
}

/* Whether it is certain that the ring does not have the message. */
static bool is_refused(const struct cli_window_message *message)
{
	int err = message->call.result;

	return is_put(message) &&
	       (err == -EAGAIN || err == -EMSGSIZE || err == -EINVAL ||
		err == -EACCES || err == -EEXIST || cli_link_is_gone(err));
}

bool cli_window_step(struct cli_window *window, uint64_t deadline_ns)
{
	if (window->link->client != NULL)
		petal_client_step(window->link->client, deadline_ns);
	for (; window->first < window->end; window->first++) {
		struct cli_window_message *message =
			message_of(window, window->first);

		if (!message->is_over)
			break;
		if (window->err == 0 && cli_link_is_gone(message->call.result))
			return true;
		window->bytes -= message->output.length;
		free(message->bytes);
		message->bytes = NULL;
		if (message->call.result >= 0 &&
		    window->acknowledged == window->first) {
			window->acknowledged++;
		} else if (!is_refused(message)) {
			window->unsure =
				window->first + 1 - window->acknowledged;
			window->rest_line = 0;
		} else if (window->rest_line == 0) {
			window->rest_line = message->line;
		}
	}
	return false;
}

bool cli_window_puts(const struct cli_window *window)
{
	for (uint64_t n = window->first; n < window->end; n++) {
		const struct cli_window_message *message =
			&window->messages[n % CLI_WINDOW];

		if (!message->is_over && is_put(message))
			return true;
	}
	return false;
}

void cli_window_close(struct cli_window *window)
{
	cli_link_close(window->link);
	for (unsigned i = 0; i < CLI_WINDOW; i++)
		free(window->messages[i].bytes);
}
