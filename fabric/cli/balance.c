/* SPDX-License-Identifier: Apache-2.0 */
/* petal balance: shows or sets the switch of fabric/replica/balance.h. */
#include "fabric/cli/balance.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "fabric/cli/glance.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/patience.h"
#include "shm/clock.h"
#include "shm/error.h"

#define AGAIN_NS PETAL_MS(100)
#define LIMIT_NS PETAL_S(5) /* the balancer writes the same key */

static void usage(FILE *to)
{
	fputs("Usage: petal balance [--dir DIR] [on|off]\n\n"
	      "Shows or sets whether this cluster spreads its rings over its nodes by itself.\n\n"
	      "  on         primaries and copies move to the least loaded nodes (default)\n"
	      "  off        rings move only after a failure, or by hand\n"
	      "  --dir DIR  directory of a node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

void cli_balance_print(const json_t *balance, const char *head)
{
	const char *state = cli_ask_text(balance, "state");
	const char *detail = cli_ask_text(balance, "detail");
	char time[CLI_GLANCE_BYTES];
	const json_t *node;
	size_t i;

	if (!json_is_object(balance))
		return;
	printf("%s%s%s%s\n", head, state,
	       *detail == '\0'                ? ""
	       : strcmp(state, "moving") == 0 ? " "
					      : ", because ",
	       detail);
	json_array_foreach (json_object_get(balance, "away"), i, node)
		printf("%*snode '%s' may be away for another %s, and is not replaced meanwhile\n",
		       (int)strlen(head), "", cli_ask_text(node, "name"),
		       cli_glance_time(json_number_value(json_object_get(
					       node, "left_ms")) /
					       1000,
				       time));
}

static int ask(const char *dir, struct petal_node *node, const char *word)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	json_t *request = json_pack("{s:s}", "op", "balance"), *answer;
	uint64_t end_ns = petal_clock_now_ns() + LIMIT_NS;
	struct cli_patience patience;
	int err;

	if (word != NULL)
		json_object_set_new(request, "on",
				    json_boolean(strcmp(word, "on") == 0));
	cli_patience_begin(&patience, dir);
	while ((err = petal_node_request(node, request, NULL, 0, &answer)) ==
		       -EAGAIN &&
	       petal_clock_now_ns() < end_ns)
		nanosleep(&pause, NULL);
	cli_patience_end(&patience);
	json_decref(request);
	if (err < 0) {
		fprintf(stderr, "petal balance: %s\n",
			err == -EINVAL ? "this node has a release before 0.5.0"
			: node->error[0] != '\0' ? node->error
						 : petal_strerror(err));
		return 1;
	}
	cli_balance_print(json_object_get(answer, "balance"), "");
	json_decref(answer);
	return 0;
}

int cli_balance(int argc, char **argv)
{
	const char *dir = NULL, *word;
	const struct cli_option options[] = { { "dir", .text = &dir }, { 0 } };
	int code = cli_option_read(argc, argv, options, usage);
	struct petal_node node;

	if (code >= 0)
		return code;
	word = argv[optind];
	if (optind + 1 < argc || (word != NULL && strcmp(word, "on") != 0 &&
				  strcmp(word, "off") != 0)) {
		fputs("petal balance: expected on, off or nothing\n", stderr);
		return 2;
	}
	code = cli_address_find_node(&dir, NULL);
	if (code != 0)
		return code;
	if (cli_ask_attach(dir, &node) != 0)
		return 1;
	code = ask(dir, &node, word);
	petal_node_detach(&node);
	return code;
}
