/* SPDX-License-Identifier: Apache-2.0 */
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "fabric/cli/common/sharded.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/status/faults.h"
#include "fabric/cli/status/metrics.h"
#include "fabric/cli/status/query.h"
#include "fabric/cli/status/text.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"

#define LOOK_OPTIONS                                                                  \
	CLI_ADDRESS_HELP                                                              \
	"  ADDRESS     a ring, a program of petal run, a pipeline, a directory, or\n" \
	"              petal://HOST,..., which needs a key with the right --watch\n"  \
	"  --json      print one JSON object\n"                                       \
	"  --cluster   add the replies of the other nodes to it\n"

static void status_usage(FILE *to)
{
	fputs("Usage: petal status [ADDRESS | --dir DIR] [--json [--cluster]]\n\n" LOOK_OPTIONS,
	      to);
}

static void rings_usage(FILE *to)
{
	fputs("Usage: petal rings [ADDRESS | --dir DIR] [--json [--cluster]|--metrics]"
	      "\n\n" LOOK_OPTIONS
	      "  --metrics   print metrics for Prometheus\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_look(int argc, char **argv, const char *command,
		     struct cli_query *look)
{
	bool is_rings = strcmp(command, "rings") == 0;
	const struct cli_option options[] = {
		{ "dir", .text = &look->dir },
		{ "json", .flag = &look->json },
		{ "cluster", .flag = &look->cluster },
		{ is_rings ? "metrics" : NULL, .flag = &look->metrics },
		{ 0 },
	};
	static struct cli_address address;
	int code;

	*look = (struct cli_query){ .dir = NULL };
	code = cli_option_read(argc, argv, options,
			       is_rings ? rings_usage : status_usage);
	if (code >= 0)
		return code;
	if (optind + 1 < argc) {
		fprintf(stderr,
			"petal %s: unexpected argument '%s', expected at most one address\n",
			command, argv[optind + 1]);
		return 2;
	}
	if (optind < argc)
		code = cli_address_read(argv[optind], &address);
	else
		code = cli_address_read_dir(look->dir, NULL, &address);
	if (code != 0)
		return optind < argc ? 1 : code;
	look->dir = cli_address_place(&address);
	if (address.is_pipeline && optind < argc)
		look->pipeline = argv[optind];
	else if (address.ring[0] != '\0' && !address.is_pipeline)
		look->ring = address.ring;
	/* By petal rings, scripts decide whether a node may stop. */
	look->omits_others = !is_rings && optind < argc;
	return -1;
}

/* Scripts search the text for keys such as "pid", so those of other nodes come only on request. */
static void print_json(const struct cli_query *look, json_t *answer)
{
	json_t *ring;
	size_t i;

	json_object_del(answer, "dir_option");
	if (!look->cluster) {
		json_object_del(answer, "others");
		json_array_foreach (json_object_get(answer, "rings"), i, ring)
			json_object_del(ring, "primary_says");
	}
	json_dumpf(answer, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER);
	putchar('\n');
}

static void print_sentences(const char *head, const json_t *sentences)
{
	const json_t *sentence;
	size_t i;

	json_array_foreach (sentences, i, sentence)
		printf("%s%-8s %s\n", i == 0 ? "\n" : "", head,
		       json_string_value(sentence));
}

static void print_verdict(const json_t *answer)
{
	print_sentences("advice", json_object_get(answer, "advice"));
	print_sentences("FAULT", json_object_get(answer, "faults"));
}

static void add_verdict(json_t *answer)
{
	json_object_set_new(answer, "sharded", cli_sharded_rings(answer));
	json_object_set_new(answer, "advice", cli_sharded_advice(answer));
	json_object_set_new(answer, "unseen", json_array());
	json_object_set_new(answer, "faults",
			    cli_faults(answer, CLI_FAULTS_ALL));
}

static bool has_faults(const json_t *answer, unsigned kinds)
{
	json_t *faults = cli_faults(answer, kinds);
	bool has = faults == NULL || json_array_size(faults) > 0;

	json_decref(faults);
	return has;
}

int cli_status(int argc, char **argv)
{
	struct cli_query look;
	json_t *answer;
	int code = read_look(argc, argv, "status", &look);

	if (code >= 0)
		return code;
	code = cli_query_ask(&look, CLI_SURVEY_CLUSTER, &answer);
	if (answer == NULL)
		return code;
	code |= has_faults(answer, CLI_FAULTS_ALL);
	add_verdict(answer);
	if (look.json) {
		print_json(&look, answer);
	} else {
		cli_status_print_nodes(answer);
		cli_status_print_rings(answer);
		print_verdict(answer);
	}
	json_decref(answer);
	return code;
}

/* The keys of the operation "rings" in petald(8), and the verdict. */
static json_t *rings_of(const json_t *answer)
{
	return json_pack("{s:O*, s:b, s:O*, s:O*, s:O*, s:O*}", "complete",
			 json_object_get(answer, "complete"), "joins",
			 has_no_vote(json_object_get(answer, "registry")),
			 "rings", json_object_get(answer, "rings"), "sharded",
			 json_object_get(answer, "sharded"), "unseen",
			 json_object_get(answer, "unseen"), "faults",
			 json_object_get(answer, "faults"));
}

int cli_rings(int argc, char **argv)
{
	struct cli_query look;
	json_t *answer, *rings;
	int code = read_look(argc, argv, "rings", &look);

	if (code >= 0)
		return code;
	code = cli_query_ask(&look, CLI_SURVEY_CLUSTER, &answer);
	if (answer == NULL)
		return code;
	/* Scripts wait by this until they may stop the next node, so no absence is an excuse. */
	json_object_del(answer, "balance");
	code |= has_faults(answer, CLI_FAULTS_COPIES);
	add_verdict(answer);
	if (has_no_vote(json_object_get(answer, "registry")))
		fputs("petal: this node has no vote in the registry yet: do "
		      "not stop another node until it has one\n",
		      stderr);
	rings = rings_of(answer);
	if (look.metrics) {
		cli_metrics_print(stdout, CLI_METRICS_TEXT, rings);
	} else if (look.json) {
		print_json(&look, rings);
	} else {
		cli_status_print_rings(answer);
		print_verdict(answer);
	}
	json_decref(rings);
	json_decref(answer);
	return code;
}

static void ready_usage(FILE *to)
{
	fputs("Usage: petal ready [--dir DIR]\n\n"
	      "Exits with 0 if this host's node has its vote and all its records. Faults of\n"
	      "other nodes do not count.\n\n"
	      "  --dir DIR   directory of the node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

int cli_ready(int argc, char **argv)
{
	struct cli_query look = { 0 };
	const struct cli_option options[] = { { "dir", .text = &look.dir },
					      { 0 } };
	json_t *answer, *faults, *fault;
	int code = cli_option_read(argc, argv, options, ready_usage);
	size_t i;

	if (code >= 0)
		return code;
	if (optind < argc) {
		fprintf(stderr,
			"petal ready: unexpected argument '%s', expected "
			"--dir and the directory of a node\n",
			argv[optind]);
		return 2;
	}
	if (cli_address_find_node(&look.dir, NULL) != 0 ||
	    cli_query_ask(&look, CLI_SURVEY_MEMBERS, &answer) != 0)
		return 1;
	faults = cli_faults_own(answer);
	code = faults == NULL || json_array_size(faults) > 0;
	json_array_foreach (faults, i, fault)
		printf("not ready: %s\n", json_string_value(fault));
	if (code == 0)
		printf("node %s is ready\n", text(answer, "name"));
	json_decref(faults);
	json_decref(answer);
	return code;
}
