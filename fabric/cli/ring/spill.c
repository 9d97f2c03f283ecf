/* SPDX-License-Identifier: Apache-2.0 */
/* petal spill: shows or sets the switch of fabric/replica/storage/spill.h. */
#include "fabric/cli/ring/switch.h"
#include "fabric/program/cli.h"

static void usage(FILE *to)
{
	fputs("Usage: petal spill [--dir DIR] [on|off]\n\n"
	      "Shows or sets whether the backlogs of this cluster spill to disk.\n\n"
	      "  on         a backlog may be as large as the disks.\n"
	      "  off        a full ring applies backpressure. Messages on disk still arrive\n"
	      "  --dir DIR  directory of a node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

static void print(const json_t *answer)
{
	puts(json_is_true(json_object_get(answer, "on"))
		     ? "on: backlogs spill to disk"
		     : "off: producers wait when a ring is full");
}

int cli_spill(int argc, char **argv)
{
	static const struct cli_switch command = { "spill", usage, print };

	return cli_switch_run(&command, argc, argv);
}
