/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/call.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "actors/keys.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/config/quote.h"
#include "fabric/cli/local/petals.h"
#include "fabric/cli/pipeline/why.h"
#include "fabric/cli/pipeline/text.h"
#include "fabric/program/access.h"
#include "fabric/program/cli.h"
#include "fabric/program/patience.h"
#include "shm/clock.h"
#include "shm/duration.h"
#include "shm/error.h"

#define START_NS PETAL_S(2) /* for petal run to begin; then as long again */

void cli_call_print_text(const char *bytes, size_t length)
{
	cli_text_print(stdout, bytes, length, true);
	if (length == 0 || bytes[length - 1] != '\n')
		putchar('\n');
}

bool cli_call_is_line(const char *bytes, size_t length)
{
	return length == 0 || (memchr(bytes, '\0', length) == NULL &&
			       memchr(bytes, '\n', length - 1) == NULL);
}

int cli_call_complain(const struct cli_call *call, const char *what, int err)
{
	fprintf(stderr, "petal %s: %s: %s\n", call->name, what,
		petal_strerror(err));
	return 1;
}

/* A user who began both at once is not refused. */
static bool await_run(const struct cli_call *call)
{
	const char *own = call->plan.own;

	if (cli_petals_await(own, petal_clock_now_ns() + START_NS))
		return true;
	fprintf(stderr, "petal %s: waits until 'petal run' has started '%s'\n",
		call->name, call->plan.path);
	return cli_petals_await(own, petal_clock_now_ns() + START_NS);
}

/* Waits for the ring, and says after two seconds for what. Returns as cli_link_find(). */
static int await_ring(struct cli_call *call, char ret_why[CLI_WHY_BYTES])
{
	const struct cli_plan *plan = &call->plan;
	uint64_t end_ns = petal_clock_after_ns(petal_clock_now_ns(),
					       cli_call_patience(call));
	char said[CLI_WHY_BYTES] = "";

	for (;;) {
		uint64_t soon_ns = petal_clock_now_ns() + CLI_WHY_NS;
		struct cli_patience patience = { .end_fd = -1 };
		bool is_late;
		int err;

		/* A request to a stopped node returns long after the deadline. */
		if (said[0] == '\0' && !cli_plan_is_remote(plan))
			cli_patience_begin_late(
				&patience, plan->dir_count == 1 ? plan->dirs[0]
								: plan->path);
		err = cli_link_find(&call->link,
				    soon_ns < end_ns ? soon_ns : end_ns);
		is_late = soon_ns >= end_ns;
		if (err == -ENODATA)
			snprintf(
				ret_why, CLI_WHY_BYTES,
				"ring '%s' has no queue '%s' yet; petal run --add-queues adds it",
				plan->ring, call->link.missing);
		else if (err == -ENOENT && cli_plan_is_remote(plan))
			snprintf(
				ret_why, CLI_WHY_BYTES,
				"there is no ring '%s' yet; petal run or petal ring "
				"create makes it",
				plan->ring);
		else if (err == -EUSERS)
			snprintf(ret_why, CLI_WHY_BYTES, "%s", call->link.why);
		else if (err == -ETIMEDOUT || err == -ENOENT)
			cli_why(plan, call->link.why, ret_why);
		else
			is_late = true;
		cli_patience_end(&patience);
		if (is_late)
			return err;
		if (strcmp(said, ret_why) != 0)
			fprintf(stderr, "petal %s: waits: %s\n", call->name,
				ret_why);
		strcpy(said, ret_why);
	}
}

int cli_call_find(struct cli_call *call)
{
	char reason[CLI_ACCESS_BYTES], why[CLI_WHY_BYTES];
	int err;

	if (!cli_plan_is_remote(&call->plan) &&
	    cli_call_is_denied(&call->plan, reason)) {
		fprintf(stderr, "petal %s: %s\n", call->name, reason);
		return 1;
	}
	if (call->plan.own[0] != '\0' && call->patience_ns == 0 &&
	    !await_run(call)) {
		fprintf(stderr,
			"petal %s: '%s' is not running: start it with 'petal "
			"run' in another terminal\n",
			call->name, call->plan.path);
		return 1;
	}
	cli_link_close(&call->link);
	err = await_ring(call, why);
	if (err == 0)
		call->queue = petal_graph_queue(CLI_GRAPH(&call->plan.pipeline),
						call->queue_name);
	else if (err == -ENODATA || err == -ENOTUNIQ)
		cli_link_say_other(&call->link);
	else if (err == -ETIMEDOUT || err == -ENOENT || err == -EUSERS)
		fprintf(stderr, "petal %s: gives up: %s\n", call->name, why);
	else if (err == -PETAL_EVERSION)
		fprintf(stderr, "petal %s: %s\n", call->name, call->link.why);
	else
		fprintf(stderr, "petal %s: cannot open the ring '%s': %s\n",
			call->name, call->plan.ring, call->link.why);
	return err < 0;
}

bool cli_call_outwaits(const struct cli_call *call, uint64_t since_ns)
{
	return petal_clock_now_ns() - since_ns < cli_call_patience(call) ||
	       (call->patience_ns == 0 &&
		(call->plan.own[0] == '\0' ||
		 cli_petals_await(call->plan.own, 0)));
}

bool cli_call_read_patience(const char *command, const char *text,
			    uint64_t *ret_ns)
{
	*ret_ns = text == NULL ? 0 : PETAL_CLOCK_NEVER;
	if (text == NULL || strcmp(text, "forever") == 0 ||
	    (petal_duration_parse(text, PETAL_S(1), ret_ns) && *ret_ns > 0))
		return true;
	fprintf(stderr,
		"petal %s: --patience is '%s', expected seconds above "
		"0, a duration such as 10m, or forever\n",
		command, text);
	return false;
}

static bool read_count(struct cli_call *call, const char *text)
{
	if (text == NULL ||
	    (petal_settings_parse(text, UINT64_MAX, &call->count) == 0 &&
	     call->count > 0))
		return true;
	fprintf(stderr,
		"petal %s: --count is '%s', expected a number from 1 on\n",
		call->name, text);
	return false;
}

static bool read_ms(const struct cli_call *call, const char *option,
		    const char *text, uint64_t *ret_ms)
{
	if (text == NULL ||
	    petal_duration_count(text, PETAL_MS(1), 1, UINT64_MAX, ret_ms))
		return true;
	fprintf(stderr,
		"petal %s: --%s is '%s', expected milliseconds "
		"above 0, or a duration such as 10m\n",
		call->name, option, text);
	return false;
}

/* An empty one is a shell's variable that is not set, and would be the same for all. */
static bool read_hash(const struct cli_call *call, const char *option,
		      const char *text, uint64_t *ret_hash)
{
	if (text == NULL)
		return true;
	*ret_hash = petal_keys_hash(text, strlen(text));
	if (text[0] != '\0')
		return true;
	fprintf(stderr, "petal %s: --%s is empty, expected a text\n",
		call->name, option);
	return false;
}

static bool read_values(struct cli_call *call)
{
	const struct cli_call_texts *given = &call->given;

	return cli_call_read_patience(call->name, given->patience,
				      &call->patience_ns) &&
	       read_count(call, given->count) &&
	       read_ms(call, "delay", given->delay, &call->delay_ms) &&
	       read_ms(call, "expire", given->expire, &call->expire_ms) &&
	       read_hash(call, "key", given->key, &call->key) &&
	       read_hash(call, "id", given->id, &call->id);
}

static int read_queue(struct cli_call *call, const char *name)
{
	call->queue_name = name;
	call->queue = petal_graph_queue(CLI_GRAPH(&call->plan.pipeline), name);
	if (call->queue != 0) {
		call->level = cli_plan_level(&call->plan, &call->queue, 1);
		return -1;
	}
	fprintf(stderr, "petal %s: queue is '%s', expected one of %s, dead\n",
		call->name, name, call->plan.queues);
	return 2;
}

/* A directory may have the name of a ring or a queue. */
static bool is_file(const char *path)
{
	struct stat file;

	return stat(path, &file) == 0 && !S_ISDIR(file.st_mode);
}

/* Names the nodes of a folder behind '@', or the default nodes for a ring that has no others. */
static int expand(char **word, const char *dir,
		  char room[sizeof(struct cli_address)])
{
	const char *text = *word;
	bool is_alone = cli_plan_is_name(text) && !cli_plan_has_no_file(text);
	int code;

	if (dir == NULL &&
	    (is_file(text) || !(is_alone || text[strcspn(text, "@/")] == '@')))
		return 0;
	code = cli_address_for_client(&text, dir);
	*word = strcpy(room, text);
	return code;
}

int cli_call_read(int argc, char **argv, const struct cli_option *options,
		  void (*usage)(FILE *to), bool wants_queue,
		  struct cli_call *call)
{
	static char address[sizeof(struct cli_address)];
	char error[PETAL_SETTINGS_ERROR_BYTES];
	bool has_url;
	int code;

	call->name = argv[0];
	call->is_terminal = isatty(STDOUT_FILENO);
	call->link.plan = &call->plan;
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (!read_values(call))
		return 2;
	if (argc - optind != (wants_queue ? 2 : 1)) {
		fprintf(stderr,
			"petal %s: expected %s; petal %s --help says more\n",
			call->name,
			!wants_queue ? "FILE"
			: strcmp(call->name, "put") != 0
				? "FILE and QUEUE"
				: "FILE and QUEUE, and the messages on standard input",
			call->name);
		return 2;
	}
	has_url = wants_queue && cli_plan_is_url(argv[optind]);
	if (has_url && call->given.url != NULL) {
		fprintf(stderr, "petal %s: expected --url only with a FILE\n",
			call->name);
		return 2;
	}
	if (call->given.dir != NULL &&
	    (call->given.url != NULL || !cli_plan_is_name(argv[optind]))) {
		fprintf(stderr,
			"petal %s: expected --dir only with the name of a ring, and no --url\n",
			call->name);
		return 2;
	}
	if (wants_queue && !has_url && !is_file(argv[optind]) &&
	    is_file(argv[optind + 1])) {
		fprintf(stderr,
			"petal %s: the file comes first: petal %s %s %s\n",
			call->name, call->name, PETAL_QUOTED(argv[optind + 1]),
			PETAL_QUOTED(argv[optind]));
		return 2;
	}
	code = wants_queue && !has_url && call->given.url == NULL
		       ? expand(&argv[optind], call->given.dir, address)
		       : 0;
	if (code != 0)
		return code;
	has_url = wants_queue && cli_plan_is_url(argv[optind]);
	if ((has_url ? cli_plan_of_url(argv[optind], argv[optind + 1],
				       &call->plan, error)
	     : wants_queue && cli_plan_has_no_file(argv[optind])
		     ? cli_plan_of_ring(argv[optind], call->given.url,
					argv[optind + 1], &call->plan, error)
		     : cli_plan_load_at(argv[optind], call->given.url,
					&call->plan, error)) < 0) {
		fprintf(stderr, "petal %s: %s\n", call->name, error);
		return 2;
	}
	if (error[0] != '\0')
		fprintf(stderr, "petal %s: %s\n", call->name, error);
	return wants_queue ? read_queue(call, argv[optind + 1]) : -1;
}

bool cli_call_is_denied(const struct cli_plan *plan,
			char ret_reason[CLI_ACCESS_BYTES])
{
	if (cli_plan_is_remote(plan)) {
		snprintf(
			ret_reason, CLI_ACCESS_BYTES,
			"this command needs a node on this host, but the "
			"pipeline uses %.100s: run it there, or use petal graph",
			plan->url);
		return true;
	}
	if (plan->own[0] != '\0')
		return cli_access_refused(plan->own, ret_reason);
	for (unsigned i = 0; i < plan->dir_count; i++) {
		if (!cli_access_refused(plan->dirs[i], ret_reason))
			return false;
	}
	return true;
}
