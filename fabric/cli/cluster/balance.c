/* SPDX-License-Identifier: Apache-2.0 */
/* petal balance: shows or sets the switch of fabric/replica/balance/balance.h. */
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

static void print(const json_t *answer)
{
	cli_balance_print(json_object_get(answer, "balance"), "");
}

int cli_balance(int argc, char **argv)
{
	static const struct cli_switch command = { "balance", usage, print };

	return cli_switch_run(&command, argc, argv);
}
