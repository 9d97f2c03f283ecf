/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/pipeline/call.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "actors/keys.h"
#include "fabric/config/quote.h"
#include "fabric/local/petals.h"
#include "fabric/pipeline/why.h"
#include "fabric/program/access.h"
#include "fabric/program/cli.h"
#include "shm/clock.h"
#include "shm/error.h"

#define START_NS PETAL_S(2) /* for petal run to begin; then as long again */
#define LONGEST_MS (UINT64_MAX / PETAL_MS(1))

int cli_call_complain(const struct cli_call *call, const char *what, int err)
{
	fprintf(stderr, "petal %s: %s: %s\n", call->name, what,
		petal_strerror(err));
	return 1;
}

int cli_call_refused(const struct cli_call *call, const struct petal_node *node,
		     int err)
{
	fprintf(stderr, "petal %s: cannot open the pipeline's ring: %s\n",
		call->name,
		node->error[0] != '\0' ? node->error : petal_strerror(err));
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

int cli_call_find(struct cli_call *call, struct petal_node *node,
		  struct petal_ring *ring)
{
	const char *own = call->plan.own;
	char reason[CLI_ACCESS_BYTES], why[CLI_WHY_BYTES];
	int err;

	if (cli_call_is_denied(&call->plan, reason)) {
		fprintf(stderr, "petal %s: %s\n", call->name, reason);
		return 1;
	}
	if (own[0] != '\0' && !await_run(call)) {
		fprintf(stderr,
			"petal %s: '%s' is not running: start it with 'petal "
			"run' in another terminal\n",
			call->name, call->plan.path);
		return 1;
	}
	err = cli_why_find(call->name, &call->plan,
			   petal_clock_now_ns() + CLI_CALL_PATIENCE_NS, node,
			   ring);
	if (err == -EINVAL)
		return 1;
	if (err == -ETIMEDOUT) {
		cli_why(&call->plan, node->error, why);
		fprintf(stderr, "petal %s: gives up: %s\n", call->name, why);
		return 1;
	}
	if (err < 0)
		return cli_call_refused(call, node, err);
	call->queue = petal_graph_queue(CLI_GRAPH(&call->plan.pipeline),
					call->queue_name);
	return 0;
}

int cli_call_work(struct petal_ring *ring, uint64_t *ret_done,
		  uint64_t *ret_held)
{
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX] = { 0 };
	struct petal_ring_depths depths;
	int err = petal_ring_depths(ring, &depths, counts);

	if (err < 0)
		return err;
	*ret_done = 0;
	*ret_held = 0;
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		*ret_done += counts[i].done;
		*ret_held += counts[i].leased + counts[i].delayed;
	}
	return 0;
}

static bool read_number(const struct cli_call *call, const char *option,
			const char *text, uint64_t most, uint64_t *ret_number)
{
	if (text == NULL ||
	    (petal_settings_parse(text, most, ret_number) == 0 &&
	     *ret_number > 0))
		return true;
	fprintf(stderr,
		"petal %s: --%s is '%s', expected a number%s from 1 on\n",
		call->name, option, text,
		most == LONGEST_MS ? " of milliseconds" : "");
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

	return read_number(call, "count", given->count, UINT64_MAX,
			   &call->count) &&
	       read_number(call, "delay", given->delay, LONGEST_MS,
			   &call->delay_ms) &&
	       read_number(call, "expire", given->expire, LONGEST_MS,
			   &call->expire_ms) &&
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

int cli_call_read(int argc, char **argv, const struct cli_option *options,
		  void (*usage)(FILE *to), bool wants_queue,
		  struct cli_call *call)
{
	char error[PETAL_SETTINGS_ERROR_BYTES];
	int code;

	*call = (struct cli_call){ .name = argv[0] };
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
	if (wants_queue && access(argv[optind], F_OK) < 0 &&
	    access(argv[optind + 1], F_OK) == 0) {
		fprintf(stderr,
			"petal %s: the file comes first: petal %s %s %s\n",
			call->name, call->name, PETAL_QUOTED(argv[optind + 1]),
			PETAL_QUOTED(argv[optind]));
		return 2;
	}
	if (cli_plan_load(argv[optind], &call->plan, error) < 0) {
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
	if (plan->own[0] != '\0')
		return cli_access_refused(plan->own, ret_reason);
	for (unsigned i = 0; i < plan->dir_count; i++) {
		if (!cli_access_refused(plan->dirs[i], ret_reason))
			return false;
	}
	return true;
}
