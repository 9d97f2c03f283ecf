/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/report/bench.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/program/cli.h"
#include "fabric/program/program.h"

enum group { START, RINGS, ACTORS, QUEUES, REPLICATION, GROUPS };

static const char *const headings[GROUPS] = {
	[START] = "Start here",
	[RINGS] = "Shared-memory rings and transports",
	[ACTORS] = "Actors",
	[QUEUES] = "Replicated queues and their clients",
	[REPLICATION] = "Replication and storage",
};

static const struct cli_bench_program programs[] = {
	{ "rpc",
	  "request/reply by channel, socket and gRPC, on one host or two",
	  false, START },
	{ "rtt", "round trip between two processes", false, RINGS },
	{ "channel", "channels in C, C++, Rust and Python, beside their peers",
	  false, START },
	{ "load", "latency at 25 % to 90 % of the highest rate", true, RINGS },
	{ "stream", "throughput from one producer to one consumer", false,
	  RINGS },
	{ "fanin", "many producers to one consumer", false, RINGS },
	{ "actors", "programs with many actors in one process", false, START },
	{ "reach", "messages to an actor in another process", false, ACTORS },
	{ "loan",
	  "zero-copy requests of up to 64 MiB to an actor in another process",
	  false, ACTORS },
	{ "far_loan", "a stream of loans over 20 ms, and calls beside it",
	  false, ACTORS },
	{ "wake", "wake-up latency of a sleeping consumer", false, RINGS },
	{ "queue", "latency of a queue: put, take and acknowledge", false,
	  START },
	{ "front", "a queue from another host, through a front with TLS", false,
	  QUEUES },
	{ "sqs",
	  "a queue through the SQS API, in batches of 10 on 64 connections",
	  false, QUEUES },
	{ "spread", "traffic that is spread over 100 rings, beside JetStream",
	  false, QUEUES },
	{ "levels", "what the default level costs a queue", false, QUEUES },
	{ "crowd", "a front with 10,000 waiting consumers", false, QUEUES },
	{ "calls", "system calls for a message through a front", false,
	  QUEUES },
	{ "python", "queues from Python, beside Redis and RabbitMQ", false,
	  QUEUES },
	{ "log", "from a put to the readers of a log", false, REPLICATION },
	{ "ladder", "latency of each durability level", false, REPLICATION },
	{ "turns", "durable actors, beside a plain queue and Redis", false,
	  START },
	{ "bank", "the README's Python actors under petal run", false, ACTORS },
	{ "nodes", "durable actors on 3 to 9 nodes with equal CPU quotas",
	  false, ACTORS },
	{ "takeover", "pause of durable actors after the loss of a host", false,
	  ACTORS },
	{ "replicate", "records with three copies, at each level", false,
	  REPLICATION },
	{ "puts", "a put by memory and by TCP, beside a gRPC call", false,
	  REPLICATION },
	{ "bindings", "a put and an ask from C, C++, Rust and Python", false,
	  REPLICATION },
	{ "polls", "records with three copies, while petald polls", false,
	  REPLICATION },
	{ "costs", "instructions and system calls of a put", false,
	  REPLICATION },
	{ "distance", "large records with three copies, 20 ms apart", false,
	  REPLICATION },
	{ "backlog", "a backlog on disk: fill, drain, memory and failover",
	  false, QUEUES },
	{ "mirror", "lag of petal backup --follow, 50 ms away", false,
	  REPLICATION },
	{ "encrypt", "records with three copies, with and without TLS", false,
	  REPLICATION },
	{ "failover", "time without service after kill -9 of the primary",
	  false, START },
	{ "idle", "CPU time of a node that has nothing to do", false,
	  REPLICATION },
	{ "many", "1,000 queues, while idle and when nodes fail", false,
	  QUEUES },
	{ "hosts", "each transport of channels between two network namespaces",
	  false, RINGS },
	{ "exec", "unmodified programs under petal exec, beside plain TCP",
	  false, RINGS },
	{ "rpc_grpc", "only the rows of gRPC from rpc", false, RINGS },
};

#define PROGRAMS (sizeof(programs) / sizeof(*programs))

static void list_group(FILE *to, enum group group)
{
	fprintf(to, "\n%s:\n", headings[group]);
	for (size_t i = 0; i < PROGRAMS; i++) {
		char path[PATH_MAX];

		if (programs[i].group != group)
			continue;
		fprintf(to, "  %-9s %s%s\n", programs[i].name,
			programs[i].question,
			cli_program_find("bench", programs[i].name, path)
				? ""
				: " (not built here)");
	}
}

static void usage(FILE *to)
{
	fputs("Usage: petal bench NAME [OPTION]...\n"
	      "       petal bench NAME [OPTION]... --report DIR\n"
	      "       petal bench --report DIR [NAME]... [-- OPTION...]\n"
	      "       petal bench --compare [--json] OLD NEW [NAME]... [-- OPTION...]\n\n"
	      "Measures latency, throughput and CPU time with one of these programs.\n",
	      to);
	for (enum group group = START; group < GROUPS; group++)
		list_group(to, group);
	fputs("\n"
	      "  --report   run all programs, or only the named ones, and write tables and\n"
	      "             plots to DIR/index.html\n"
	      "  --compare  run the programs of two builds in turns, and report what is slower\n"
	      "             in NEW than in OLD. OLD and NEW are build directories, or the\n"
	      "             programs petal of two installed copies\n\n"
	      "petal bench NAME --help lists the options of a program, such as --quick.\n",
	      to);
}

const struct cli_bench_program *cli_bench_named(const char *name)
{
	for (size_t i = 0; i < PROGRAMS; i++)
		if (strcmp(programs[i].name, name) == 0)
			return &programs[i];
	return NULL;
}

static int become(char **argv)
{
	char path[PATH_MAX];

	if (!cli_bench_named(argv[0]) ||
	    !cli_program_find("bench", argv[0], path)) {
		fprintf(stderr,
			"petal: there is no bench '%s' here; petal bench "
			"lists them\n",
			argv[0]);
		return 2;
	}
	return cli_program_become("bench", argv[0], argv);
}

/* ---- the report ---- */

struct report {
	const char *directory;
	const struct cli_bench_program *chosen[PROGRAMS];
	size_t count;
	char *options[CLI_BENCH_OPTIONS_MAX];
	unsigned option_count;
	bool plots_missing;
	bool is_one; /* the command names one program, and then its options */
	bool prints; /* the terminal gets the table, too */
};

static FILE *rows_file(const struct report *report, const char *name)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s.jsonl", report->directory, name);
	return fopen(path, "we");
}

static int run_one(struct report *report,
		   const struct cli_bench_program *program, json_t *rows)
{
	struct cli_bench_run run = { .options = report->options };
	char path[PATH_MAX];
	int err;

	run.copy = rows_file(report, program->name);
	if (!run.copy)
		return -errno;
	cli_program_find("bench", program->name, path);
	err = cli_bench_run(path, &run, rows);
	if (fclose(run.copy) != 0 && err == 0)
		err = -errno;
	return err;
}

static int report_program(struct report *report, FILE *page,
			  const struct cli_bench_program *program)
{
	json_t *rows = json_array();
	int err;

	if (!rows)
		return -ENOMEM;
	if (!report->is_one)
		fprintf(stderr, "petal: bench %s\n", program->name);
	err = run_one(report, program, rows);
	/* A program that has failed in one row may have measured the others. */
	if (err == 0 || (err == -ECHILD && json_array_size(rows) > 1)) {
		int added = cli_bench_report_add(page, report->directory,
						 program, rows);

		if (added >= 0 && report->prints &&
		    cli_bench_print(stdout, rows) < 0)
			added = -ENOMEM;
		report->plots_missing |= added > 0;
		err = added < 0 ? added : err;
	}
	if (err < 0)
		fprintf(stderr, "petal: bench %s: %s\n", program->name,
			err == -ECHILD ? "the program failed"
				       : strerrordesc_np(-err));
	json_decref(rows);
	return err < 0 ? err : 0;
}

static int report_run(struct report *report)
{
	FILE *page;
	int err = 0;

	if (mkdir(report->directory, 0777) != 0 && errno != EEXIST)
		page = NULL;
	else
		page = cli_bench_report_begin(report->directory);
	if (!page) {
		fprintf(stderr, "petal: cannot write to %s: %s\n",
			report->directory, strerrordesc_np(errno));
		return 1;
	}
	for (size_t i = 0; i < report->count; i++)
		if (report_program(report, page, report->chosen[i]) < 0)
			err = 1;
	if (cli_bench_report_end(page) < 0)
		err = 1;
	if (report->plots_missing)
		fputs("petal: some plots are missing, because gnuplot is not installed "
		      "(package gnuplot-nox)\n",
		      stderr);
	printf("%s%s/index.html\n", report->prints ? "\n" : "",
	       report->directory);
	return err;
}

/* --report DIR [NAME]... [-- OPTION...] */
static int report_parse(struct report *report, int argc, char **argv)
{
	int i = 2;

	if (argc < 2)
		return -EINVAL;
	report->directory = argv[1];
	for (; i < argc && strcmp(argv[i], "--") != 0; i++) {
		const struct cli_bench_program *program =
			cli_bench_named(argv[i]);

		if (!program || report->count == PROGRAMS)
			return -EINVAL;
		report->chosen[report->count++] = program;
	}
	for (i++; i < argc; i++) {
		if (report->option_count == CLI_BENCH_OPTIONS_MAX - 1)
			return -E2BIG;
		report->options[report->option_count++] = argv[i];
	}
	for (size_t p = 0; report->count == 0 && p < PROGRAMS; p++)
		report->chosen[p] = &programs[p];
	report->count = report->count ? report->count : PROGRAMS;
	return 0;
}

/* NAME [OPTION]..., with --report DIR among the options. Returns 1 without --report. */
static int report_parse_one(struct report *report, int argc, char **argv)
{
	int at = 1;

	while (at < argc && strcmp(argv[at], "--report") != 0)
		at++;
	report->chosen[0] = cli_bench_named(argv[0]);
	if (at == argc || !report->chosen[0])
		return 1;
	if (at + 1 == argc || argc - 3 >= CLI_BENCH_OPTIONS_MAX)
		return -EINVAL;
	report->directory = argv[at + 1];
	report->count = 1;
	report->is_one = report->prints = true;
	for (int i = 1; i < argc; i++) {
		if (strcmp(argv[i], "--json") == 0)
			report->prints = false;
		else if (i != at && i != at + 1)
			report->options[report->option_count++] = argv[i];
	}
	return 0;
}

/* What is not built here is left out, and said. */
static void report_trim(struct report *report)
{
	size_t kept = 0;

	for (size_t i = 0; i < report->count; i++) {
		char path[PATH_MAX];

		if (cli_program_find("bench", report->chosen[i]->name, path))
			report->chosen[kept++] = report->chosen[i];
		else
			fprintf(stderr, "petal: bench %s is not built here\n",
				report->chosen[i]->name);
	}
	report->count = kept;
}

int cli_bench(int argc, char **argv)
{
	struct report report = { 0 };
	int err;

	if (argc < 2 || strcmp(argv[1], "--help") == 0) {
		usage(stdout);
		return 0;
	}
	if (strcmp(argv[1], "--compare") == 0)
		return cli_bench_compare(argc - 1, argv + 1, programs,
					 PROGRAMS);
	err = strcmp(argv[1], "--report") == 0
		      ? report_parse(&report, argc - 1, argv + 1)
		      : report_parse_one(&report, argc - 1, argv + 1);
	if (err > 0)
		return become(argv + 1);
	if (err < 0) {
		usage(stderr);
		return 2;
	}
	report_trim(&report);
	return report_run(&report);
}
