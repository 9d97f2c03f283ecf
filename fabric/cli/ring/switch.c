/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/ring/switch.h"

#include <errno.h>
#include <getopt.h>
#include <string.h>
#include <time.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/program/ask.h"
#include "fabric/program/option.h"
#include "fabric/program/patience.h"
#include "shm/clock.h"
#include "shm/error.h"

#define AGAIN_NS PETAL_MS(100)
#define LIMIT_NS PETAL_S(5) /* the nodes may write the same key */

static int ask(const struct cli_switch *command, const char *dir,
	       struct petal_node *node, const char *word)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	json_t *request = json_pack("{s:s}", "op", command->name), *answer;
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
		fprintf(stderr, "petal %s: %s\n", command->name,
			node->error[0] != '\0' ? node->error
					       : petal_strerror(err));
		return 1;
	}
	command->print(answer);
	json_decref(answer);
	return 0;
}

int cli_switch_run(const struct cli_switch *command, int argc, char **argv)
{
	const char *dir = NULL, *word;
	const struct cli_option options[] = { { "dir", .text = &dir }, { 0 } };
	int code = cli_option_read(argc, argv, options, command->usage);
	struct petal_node node;

	if (code >= 0)
		return code;
	word = argv[optind];
	if (optind + 1 < argc || (word != NULL && strcmp(word, "on") != 0 &&
				  strcmp(word, "off") != 0)) {
		fprintf(stderr, "petal %s: expected on, off or nothing\n",
			command->name);
		return 2;
	}
	code = cli_address_find_node(&dir, NULL);
	if (code != 0)
		return code;
	if (cli_ask_attach(dir, &node) != 0)
		return 1;
	code = ask(command, dir, &node, word);
	petal_node_detach(&node);
	return code;
}
