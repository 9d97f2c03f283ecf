/* SPDX-License-Identifier: Apache-2.0 */
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "fabric/cli/common/json.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/status/metrics.h"
#include "fabric/cli/status/query.h"
#include "fabric/cli/status/text.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"

#define QUERY_OPTIONS                                                                 \
	CLI_ADDRESS_HELP                                                              \
	"  ADDRESS     a ring, a program of petal run, a pipeline, a directory, or\n" \
	"              petal://HOST,..., which needs a key with the right --watch\n"  \
	"  --json      print one JSON object\n"                                       \
	"  --cluster   add the replies of the other nodes to it\n"

static void status_usage(FILE *to)
{
	fputs("Usage: petal status [ADDRESS | --dir DIR] [--json [--cluster]]\n\n" QUERY_OPTIONS,
	      to);
}

static void rings_usage(FILE *to)
{
	fputs("Usage: petal rings [ADDRESS | --dir DIR] [--json [--cluster]|--metrics]"
	      "\n\n" QUERY_OPTIONS
	      "  --metrics   print metrics for Prometheus\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_query(int argc, char **argv, const char *command,
		      struct cli_query *query)
{
	bool is_rings = strcmp(command, "rings") == 0;
	const struct cli_option options[] = {
		{ "dir", .text = &query->dir },
		{ "json", .flag = &query->json },
		{ "cluster", .flag = &query->cluster },
		{ is_rings ? "metrics" : NULL, .flag = &query->metrics },
		{ 0 },
	};
	static struct cli_address address;
	int code;

	*query = (struct cli_query){ .dir = NULL };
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
		code = cli_address_read_dir(query->dir, NULL, &address);
	if (code != 0)
		return optind < argc ? 1 : code;
	query->dir = cli_address_place(&address);
	if (address.is_pipeline && optind < argc)
		query->pipeline = argv[optind];
	else if (address.ring[0] != '\0' && !address.is_pipeline)
		query->ring = address.ring;
	/* By petal rings, scripts decide whether a node may stop, so nothing is excused. */
	query->omits_others = !is_rings && optind < argc;
	query->omits_absences = is_rings;
	return -1;
}

/* Adds the keys of petal(1) to the answer of petald. */
static void add_verdict(const struct cli_status *status)
{
	json_t *advice = json_array(), *faults = json_array();

	CLI_STATUS_EACH (sentence, status->advice)
		json_array_append_new(advice, json_string(*sentence));
	CLI_STATUS_EACH (fault, status->faults) {
		if (fault->kinds & CLI_FAULT_ANY)
			json_array_append_new(faults, json_string(fault->text));
	}
	json_object_update_new(status->json,
			       json_pack("{s:o, s:o, s:[], s:o}", "sharded",
					 cli_status_sums_json(status), "advice",
					 advice, "unseen", "faults", faults));
}

/* The keys of the operation "rings" in petald(8), and the verdict. */
static json_t *rings_of(const json_t *answer)
{
	return json_pack("{s:O*, s:b, s:O*, s:O*, s:O*, s:O*}", "complete",
			 json_object_get(answer, "complete"), "joins",
			 cli_json_is_true(answer, "registry.joins"), "rings",
			 json_object_get(answer, "rings"), "sharded",
			 json_object_get(answer, "sharded"), "unseen",
			 json_object_get(answer, "unseen"), "faults",
			 json_object_get(answer, "faults"));
}

/* Scripts search the text for keys such as "pid", so those of other nodes come only on request. */
static void print_json(const struct cli_query *query,
		       const struct cli_status *status, bool has_only_rings)
{
	json_t *answer, *ring;
	size_t i;

	add_verdict(status);
	answer = has_only_rings ? rings_of(status->json)
				: json_copy(status->json);
	json_object_del(answer, "dir_option");
	if (!query->cluster) {
		json_object_del(answer, "others");
		json_array_foreach (json_object_get(answer, "rings"), i, ring)
			json_object_del(ring, "primary_says");
	}
	json_dumpf(answer, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER);
	putchar('\n');
	json_decref(answer);
}

static void print_verdict(const struct cli_status *status)
{
	const char *gap = "\n";

	CLI_STATUS_EACH (sentence, status->advice)
		printf("%sadvice   %s\n",
		       sentence == status->advice.at ? "\n" : "", *sentence);
	CLI_STATUS_EACH (fault, status->faults) {
		if (fault->kinds & CLI_FAULT_ANY) {
			printf("%sFAULT    %s\n", gap, fault->text);
			gap = "";
		}
	}
}

int cli_status(int argc, char **argv)
{
	struct cli_status *status;
	struct cli_query query;
	int code = read_query(argc, argv, "status", &query);

	if (code >= 0)
		return code;
	code = cli_query_ask(&query, CLI_SURVEY_CLUSTER, &status);
	if (status == NULL)
		return code;
	code |= cli_status_fault(status, CLI_FAULT_ANY) != NULL;
	if (query.json) {
		print_json(&query, status, false);
	} else {
		cli_status_print_nodes(status);
		cli_status_print_rings(status);
		print_verdict(status);
	}
	cli_status_free(status);
	return code;
}

int cli_rings(int argc, char **argv)
{
	struct cli_status *status;
	struct cli_query query;
	int code = read_query(argc, argv, "rings", &query);

	if (code >= 0)
		return code;
	code = cli_query_ask(&query, CLI_SURVEY_CLUSTER, &status);
	if (status == NULL)
		return code;
	code |= cli_status_fault(status, CLI_FAULT_COPIES) != NULL;
	if (status->self.lacks_vote)
		fputs("petal: this node has no vote in the registry yet: do "
		      "not stop another node until it has one\n",
		      stderr);
	if (query.metrics) {
		cli_metrics_rings(stdout, CLI_METRICS_TEXT, status);
	} else if (query.json) {
		print_json(&query, status, true);
	} else {
		cli_status_print_rings(status);
		print_verdict(status);
	}
	cli_status_free(status);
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
	struct cli_query query = { 0 };
	const struct cli_option options[] = { { "dir", .text = &query.dir },
					      { 0 } };
	struct cli_status *status;
	int code = cli_option_read(argc, argv, options, ready_usage);

	if (code >= 0)
		return code;
	if (optind < argc) {
		fprintf(stderr,
			"petal ready: unexpected argument '%s', expected "
			"--dir and the directory of a node\n",
			argv[optind]);
		return 2;
	}
	if (cli_address_find_node(&query.dir, NULL) != 0 ||
	    cli_query_ask(&query, CLI_SURVEY_MEMBERS, &status) != 0)
		return 1;
	code = cli_status_print_unready(stdout, status);
	if (code == 0)
		printf("node %s is ready\n", status->self.node.name);
	cli_status_free(status);
	return code;
}
