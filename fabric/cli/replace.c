/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal replace: of each ring whose primary is here, another node in the place
 * of a member; then wait until that one has the log in memory and on disk.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "fabric/cli/reshape.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "shm/error.h"
#include "topology/member.h"

struct replace {
	struct cli_reshape reshape;
	const char *dir;
	json_int_t from, to;
};

static void usage(FILE *to)
{
	fputs("Usage: petal replace [--dir DIR] OLD NEW\n\n"
	      "Replaces node OLD by node NEW, permanently, in each ring of which OLD is a\n"
	      "member. OLD and NEW are numbers of nodes. Run the command on the host of the\n"
	      "rings' primary.\n\n"
	      "  --dir DIR   directory of the node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

static bool read_node(const char *text, json_int_t *ret_node)
{
	char *end;

	*ret_node = strtol(text, &end, 10);
	return *text >= '0' && *text <= '9' && *end == '\0' && *ret_node >= 1 &&
	       *ret_node <= PETAL_MEMBER_NODE_MAX;
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct replace *r)
{
	const struct cli_option options[] = {
		{ "dir", .text = &r->dir },
		{ 0 },
	};
	int code;

	*r = (struct replace){ .dir = CLI_DIR_DEFAULT };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (argc - optind == 2 && read_node(argv[optind], &r->from) &&
	    read_node(argv[optind + 1], &r->to) && r->from != r->to)
		return -1;
	fputs("petal replace: expected two different nodes' numbers, the old "
	      "one and the new one\n",
	      stderr);
	return 2;
}

static const char *name_of(const json_t *ring)
{
	return json_string_value(json_object_get(ring, "name"));
}

/* The state of a member, or NULL. */
static const char *state_of(const json_t *ring, json_int_t node)
{
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		if (json_integer_value(json_object_get(member, "node")) == node)
			return json_string_value(
				json_object_get(member, "state"));
	}
	return NULL;
}

static bool is_primary(const json_t *ring)
{
	const char *role = json_string_value(json_object_get(ring, "role"));

	return role != NULL && strcmp(role, "primary") == 0;
}

static int request(struct replace *r, const char *name)
{
	json_t *object = json_pack("{s:s, s:s, s:I, s:I}", "op", "ring-replace",
				   "name", name, "from", r->from, "to", r->to);
	json_t *answer = NULL;
	int err =
		petal_node_request(&r->reshape.node, object, NULL, 0, &answer);

	json_decref(object);
	if (err == 0)
		json_decref(answer);
	else
		fprintf(stderr, "petal: ring '%s': %s\n", name,
			r->reshape.node.error[0] != '\0' ? r->reshape.node.error
							 : petal_strerror(err));
	return err;
}

static int await(struct replace *r, const char *name)
{
	json_t *ring;

	if (cli_reshape_await(&r->reshape, name, (uint32_t)r->from,
			      (uint32_t)r->to) < 0)
		return 1;
	ring = cli_ask_ring(&r->reshape.node, name);
	printf("ring %s: node %" JSON_INTEGER_FORMAT " has replaced "
	       "node %" JSON_INTEGER_FORMAT " since epoch %" JSON_INTEGER_FORMAT
	       "\n",
	       name, r->to, r->from,
	       json_integer_value(json_object_get(ring, "epoch")));
	json_decref(ring);
	return 0;
}

/* The exit code. */
static int replace_in(struct replace *r, const json_t *ring)
{
	if (!is_primary(ring)) {
		fprintf(stderr,
			"petal: ring '%s': its primary is another node: run "
			"petal replace there\n",
			name_of(ring));
		return 1;
	}
	return request(r, name_of(ring)) < 0 ? 1 : await(r, name_of(ring));
}

static int replace_all(struct replace *r)
{
	const json_t *ring;
	unsigned met = 0;
	int code = 0;
	size_t i;

	json_array_foreach (json_object_get(r->reshape.status, "rings"), i,
			    ring) {
		if (name_of(ring) == NULL || state_of(ring, r->from) == NULL)
			continue;
		met++;
		if (replace_in(r, ring) != 0)
			code = 1;
	}
	if (met == 0)
		printf("node %" JSON_INTEGER_FORMAT " is a member of no ring\n",
		       r->from);
	return code;
}

int cli_replace(int argc, char **argv)
{
	struct replace r;
	int code = read_options(argc, argv, &r);

	if (code >= 0)
		return code;
	if (cli_reshape_open(r.dir, &r.reshape) < 0)
		return 1;
	code = replace_all(&r);
	cli_reshape_close(&r.reshape);
	return code;
}
