/* SPDX-License-Identifier: Apache-2.0 */
/* petal balance: shows or sets the switch of fabric/replica/balance/balance.h. */
#include "fabric/cli/cluster/balance.h"

#include <string.h>

#include "fabric/cli/status/overview.h"
#include "fabric/cli/ring/switch.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"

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

static void print(const json_t *answer)
{
	cli_balance_print(json_object_get(answer, "balance"), "");
}

int cli_balance(int argc, char **argv)
{
	static const struct cli_switch command = { "balance", usage, print };

	return cli_switch_run(&command, argc, argv);
}
