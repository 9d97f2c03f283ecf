/* SPDX-License-Identifier: Apache-2.0 */
/* petal replace: moves a member's copy of each ring whose primary is this host's node. */
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/ring/reconfigure.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/config/settings.h"
#include "topology/member.h"

static void usage(FILE *to)
{
	fputs("Usage: petal replace [--dir DIR] OLD NEW\n\n"
	      "Replaces node OLD by node NEW, permanently, in each ring of which OLD is a\n"
	      "member. OLD and NEW are numbers or names of nodes. Run the command on the host\n"
	      "of the rings' primary.\n\n"
	      "  --dir DIR   directory of the node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

/* The primary checks a number itself. Returns 0 after a sentence. */
static uint32_t find_node(const struct cli_reshape *reshape, const char *text)
{
	uint64_t node;

	return petal_settings_parse(text, PETAL_MEMBER_NODE_MAX, &node) == 0 &&
			       node > 0
		       ? (uint32_t)node
		       : cli_reshape_node(reshape, text);
}

/* Returns the exit code. */
static int replace_in(struct cli_reshape *reshape, const json_t *ring,
		      uint32_t from, uint32_t to)
{
	const char *name = cli_ask_text(ring, "name");

	if (strcmp(cli_ask_text(ring, "role"), "primary") != 0) {
		fprintf(stderr,
			"petal: ring '%s': its primary is another node: run "
			"petal replace there\n",
			name);
		return 1;
	}
	if (cli_reshape_replace(reshape, name, from, to) < 0)
		return 1;
	printf("ring %s: node %u has replaced node %u since epoch %" JSON_INTEGER_FORMAT
	       "\n",
	       name, to, from, reshape->epoch);
	return 0;
}

static int replace_all(struct cli_reshape *reshape, uint32_t from, uint32_t to)
{
	const json_t *ring;
	bool is_member = false;
	int code = 0;
	size_t i;

	json_array_foreach (json_object_get(reshape->status, "rings"), i,
			    ring) {
		if (!cli_reshape_is_member(ring, from))
			continue;
		is_member = true;
		code |= replace_in(reshape, ring, from, to);
	}
	if (!is_member)
		printf("node %u is a member of no ring\n", from);
	return code;
}

int cli_replace(int argc, char **argv)
{
	const char *dir = NULL;
	const struct cli_option options[] = { { "dir", .text = &dir }, { 0 } };
	struct cli_reshape reshape;
	uint32_t from, to;
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (argc - optind != 2 || strcmp(argv[optind], argv[optind + 1]) == 0) {
		fputs("petal replace: expected two different nodes, the old one and the new one\n",
		      stderr);
		return 2;
	}
	code = cli_address_find_node(&dir, NULL);
	if (code != 0)
		return code;
	if (cli_reshape_open(dir, &reshape) < 0)
		return 1;
	from = find_node(&reshape, argv[optind]);
	to = from == 0 ? 0 : find_node(&reshape, argv[optind + 1]);
	code = to == 0 ? 2 : replace_all(&reshape, from, to);
	cli_reshape_close(&reshape);
	return code;
}
