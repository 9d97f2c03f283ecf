/* SPDX-License-Identifier: Apache-2.0 */
/* petal actors --show and --blocked: the objects of mailbox.h, as text or JSON. */
#include "fabric/cli/actors/inspect.h"

#include <string.h>

#include "fabric/cli/status/overview.h"
#include "fabric/cli/pipeline/text.h"
#include "fabric/program/ask.h"

#define SHOWN_BYTES 60u /* of a message or a state */
#define SHOWN_STEPS 25u /* the last ones of a workflow */

static json_int_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static bool has(const json_t *object, const char *key)
{
	return json_object_get(object, key) != NULL;
}

static bool is_partial(const json_t *actor)
{
	return json_is_true(json_object_get(actor, "partial"));
}

static const char *time_of(const json_t *object, const char *key,
			   char ret_text[CLI_GLANCE_BYTES])
{
	return has(object, key)
		       ? cli_glance_time(
				 json_real_value(json_object_get(object, key)),
				 ret_text)
		       : "-";
}

/* Prints a text of the object, or "-". A cell with a width ends with a space. */
static void print_cell(const json_t *object, const char *key, size_t width)
{
	const char *text = has(object, key) ? cli_ask_text(object, key) : "-";
	size_t used = cli_text_print(stdout, text, strlen(text), false);

	if (width > 0)
		printf("%*s", (int)(used < width ? width - used : 0) + 1, "");
}

/* Ends a line with the start of the bytes that cli_text_set() has set. */
static void print_start(const json_t *object, const char *key)
{
	size_t length;
	const char *text;
	char hex[32];

	snprintf(hex, sizeof(hex), "%s_hex", key);
	text = cli_ask_text(object, has(object, hex) ? hex : key);
	length = strnlen(text, SHOWN_BYTES);
	while ((text[length] & 0xc0) == 0x80)
		length--;
	fputs(has(object, hex) ? "0x" : "", stdout);
	cli_text_print(stdout, text, length, false);
	puts(text[length] != '\0' ? "..." : "");
}

static const char *explain(const char *reason)
{
	static const char *const sentences[][2] = {
		{ "idle", "no message waits" },
		{ "unknown", "no message is in memory" },
		{ "ready", "it waits for a worker to take its message" },
		{ "no-worker",
		  "no worker has taken a message of its kind for 10 s" },
		{ "running", "a turn is running" },
		{ "operator", "an operator is removing its messages" },
		{ "retry", "it waits for another try of its first message" },
		{ "error", "its handler has failed" },
		{ "timeout", "a turn has exceeded its timeout" },
		{ "worker-lost",
		  "a worker died or fell silent during its turn" },
		{ "unknown-method",
		  "it waits for a worker that knows the method" },
		{ "newer-state", "it waits for a worker with a newer version" },
		{ "unserved-kind",
		  "its turn sends to a kind that no worker has served" },
		{ "no-room", "it waits for room for the results of a turn" },
	};

	for (size_t i = 0; i < sizeof(sentences) / sizeof(sentences[0]); i++) {
		if (strcmp(reason, sentences[i][0]) == 0)
			return sentences[i][1];
	}
	return "see petal(1)";
}

static void print_worker(const json_t *worker)
{
	if (has(worker, "host")) {
		printf("process %lld on host ", number(worker, "pid"));
		print_cell(worker, "host", 0);
	} else if (has(worker, "pid")) {
		printf("process %lld on the host of node %s",
		       number(worker, "pid"), cli_ask_text(worker, "node"));
	} else if (has(worker, "remote")) {
		printf("a client of the front of node %s",
		       cli_ask_text(worker, "node"));
	} else {
		fputs("a worker that has yet to reconnect", stdout);
	}
}

static void print_turn(const json_t *actor)
{
	const json_t *turn = json_object_get(actor, "running");
	char time[CLI_GLANCE_BYTES];

	printf("for %s, in ", time_of(turn, "age_s", time));
	print_worker(turn);
}

static void print_tries(const json_t *actor)
{
	char time[CLI_GLANCE_BYTES];

	if (has(actor, "running")) {
		fputs("running      ", stdout);
		print_cell(actor, "method", 1);
		print_turn(actor);
		putchar('\n');
	}
	if (has(actor, "tries") && !has(actor, "tries_max"))
		printf("tries        %lld have failed\n",
		       number(actor, "tries"));
	else if (has(actor, "tries"))
		printf("tries        %lld of %lld have failed\n",
		       number(actor, "tries"), number(actor, "tries_max"));
	if (has(actor, "next_try_s"))
		printf("next try     in %s\n",
		       time_of(actor, "next_try_s", time));
	if (has(actor, "error")) {
		fputs("last error   ", stdout);
		print_cell(actor, "error", 0);
		putchar('\n');
	}
	if (has(actor, "last_worker")) {
		fputs("last worker  ", stdout);
		print_worker(json_object_get(actor, "last_worker"));
		putchar('\n');
	}
}

static void print_messages(const json_t *actor)
{
	const json_t *messages = json_object_get(actor, "messages"), *message;
	char time[CLI_GLANCE_BYTES];
	size_t i;

	printf(is_partial(actor)
		       ? "messages     at least %lld; the backlog may have more\n"
		       : "messages     %lld\n",
	       number(actor, "waiting"));
	json_array_foreach (messages, i, message) {
		if (i == 0)
			printf("  %-10s %-5s %-16s %-16s %7s  %s\n", "id",
			       "type", "method", "from", "age", "message");
		fputs("  ", stdout);
		print_cell(message, "id", 10);
		print_cell(message, "type", 5);
		print_cell(message, "method", 16);
		print_cell(message, "from", 16);
		printf("%7s  ", time_of(message, "age_s", time));
		if (has(message, "type"))
			print_start(message, "message");
		else
			puts(has(message, "on_disk")
				     ? "(in the backlog on disk)"
				     : "(of an unknown format)");
	}
	if ((json_int_t)i < number(actor, "waiting"))
		printf("  and %lld more\n",
		       number(actor, "waiting") - (json_int_t)i);
}

static void print_timers(const json_t *timers)
{
	char time[CLI_GLANCE_BYTES];
	const json_t *timer;
	size_t i;

	printf("timers       %zu\n", json_array_size(timers));
	json_array_foreach (timers, i, timer) {
		if (i == 0)
			printf("  %-16s %-16s %8s %8s  %s\n", "name", "method",
			       "due in", "every", "message");
		fputs("  ", stdout);
		print_cell(timer, "name", 16);
		print_cell(timer, "method", 16);
		printf("%8s ", time_of(timer, "due_s", time));
		printf("%8s  ", time_of(timer, "every_s", time));
		print_start(timer, "message");
	}
}

static void print_workflow(const json_t *workflow)
{
	const json_t *steps = json_object_get(workflow, "steps"), *step;
	const size_t count = json_array_size(steps);
	char time[CLI_GLANCE_BYTES];
	size_t i;

	fputs("workflow     ", stdout);
	print_cell(workflow, "method", 0);
	printf(", %zu step%s", count, count == 1 ? "" : "s");
	if (has(workflow, "due_s"))
		printf(", its timer is due in %s",
		       time_of(workflow, "due_s", time));
	printf("\n  %5s %-36s %-8s %s\n", "", "step", "state", "result");
	json_array_foreach (steps, i, step) {
		if (i + SHOWN_STEPS < count)
			continue;
		printf("  %5zu ", i + 1);
		print_cell(step, "step", 36);
		print_cell(step, "state", 8);
		print_start(step, "result");
	}
}

static void print_actor(const json_t *actor)
{
	const char *reason = cli_ask_text(actor, "reason");
	const json_t *workflow;
	size_t i;

	fputs("actor        ", stdout);
	print_cell(actor, "actor", 0);
	printf("\nreason       %s: %s\n", reason, explain(reason));
	print_tries(actor);
	if (has(actor, "version")) {
		printf("state        version %lld, %lld bytes: ",
		       number(actor, "version"), number(actor, "bytes"));
		print_start(actor, "state");
	} else {
		puts("state        none yet");
	}
	print_messages(actor);
	print_timers(json_object_get(actor, "timers"));
	json_array_foreach (json_object_get(actor, "workflows"), i, workflow)
		print_workflow(workflow);
}

int cli_inspect_show(struct cli_inspect *inspect)
{
	struct cli_mailbox box;
	json_t *actor;
	int err = cli_mailbox_find(&inspect->boxes, inspect->to, &box);

	if (err == 0)
		err = cli_mailbox_read(&inspect->boxes, &box, &actor);
	if (err < 0)
		return err;
	if (inspect->is_json)
		cli_text_print_json(json_incref(actor));
	else
		print_actor(actor);
	json_decref(actor);
	return 0;
}

static void print_row(const json_t *actor, bool is_first)
{
	char waiting[32], tries[32] = "-", time[CLI_GLANCE_BYTES];

	if (is_first)
		printf("%-24s %7s %-12s %-14s %5s %8s  %s\n", "actor",
		       "waiting", "method", "reason", "tries", "next try",
		       "last error");
	snprintf(waiting, sizeof(waiting), "%lld%s", number(actor, "waiting"),
		 is_partial(actor) ? "+" : "");
	if (has(actor, "tries"))
		snprintf(tries, sizeof(tries),
			 has(actor, "tries_max") ? "%lld/%lld" : "%lld",
			 number(actor, "tries"), number(actor, "tries_max"));
	print_cell(actor, has(actor, "actor") ? "actor" : "kind", 24);
	printf("%7s ", waiting);
	print_cell(actor, "method", 12);
	print_cell(actor, "reason", 14);
	printf("%5s %8s  ", tries, time_of(actor, "next_try_s", time));
	if (has(actor, "running"))
		print_turn(actor);
	else
		print_cell(actor, "error", 0);
	putchar('\n');
}

static int on_blocked(void *context, const struct cli_mailbox *box,
		      const json_t *first)
{
	struct cli_inspect *inspect = context;
	json_t *actor;
	int err = cli_mailbox_sum_up(&inspect->boxes, box, first, &actor);

	if (err < 0)
		return err;
	if (inspect->is_json)
		cli_text_print_json(json_incref(actor));
	else
		print_row(actor, inspect->count == 0);
	inspect->count++;
	json_decref(actor);
	return 0;
}

int cli_inspect_blocked(struct cli_inspect *inspect)
{
	int result = cli_mailboxes_blocked(&inspect->boxes, inspect->to,
					   on_blocked, inspect);

	if (result > 0)
		fputs("petal actors: the backlog on disk may hide further blocked actors\n",
		      stderr);
	else if (result == 0 && inspect->count == 0 && !inspect->is_json)
		fputs("petal actors: no actor is blocked\n", stderr);
	return result < 0 ? result : 0;
}
