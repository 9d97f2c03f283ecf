/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <sodium.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/pipeline/remains.h"
#include "fabric/program/begin.h"
#include "fabric/program/cli.h"
#include "fabric/program/program.h"
#include "fabric/config/settings.h"

/* A program of its own, for libfabric takes its time to load. */
static int become_probe(int argc, char **argv)
{
	(void)argc;
	return cli_program_become("fabric", "petal-probe", argv);
}

/* Also one, for its library for HTTP. */
static int become_metrics(int argc, char **argv)
{
	(void)argc;
	return cli_program_become("fabric", "petal-metrics", argv);
}

/* And for its library for TLS. */
static int become_router(int argc, char **argv)
{
	(void)argc;
	return cli_program_become("fabric", "petal-router", argv);
}

static int become_certificate(int argc, char **argv)
{
	(void)argc;
	return cli_program_become("fabric/front", "petal-certificate", argv);
}

enum group {
	START,
	QUEUES,
	CHANNELS,
	SETUP,
	SECURITY,
	MONITOR,
	RECOVER,
	HIDDEN
};

static const char *const headings[HIDDEN] = {
	[START] = "Start here",
	[QUEUES] = "Queues and durable actors",
	[CHANNELS] = "Channels and sockets",
	[SETUP] = "Set up a cluster",
	[SECURITY] = "Security",
	[MONITOR] = "Monitor and diagnose",
	[RECOVER] = "Back up and recover",
};

struct command {
	const char *name;
	int (*run)(int argc, char **argv);
	enum group group;
	const char *what; /* NULL: petal starts it itself */
};

static const struct command commands[] = {
	{ "run", cli_run, START,
	  "run durable actors, or a pipeline of queues and workers" },
	{ "ask", cli_ask, START,
	  "send a message to a durable actor, and print its reply" },
	{ "send", cli_send, START, "send a message to a durable actor" },
	{ "channel", cli_channel, START,
	  "send, receive, call or serve on a zero-copy channel, or remove it" },
	{ "bench", cli_bench, START,
	  "measure latency, throughput and CPU time of messages" },
	{ "demo", cli_demo, START,
	  "start three nodes, kill some, and check that nothing is lost" },
	{ "put", cli_put, QUEUES, "put lines into a queue" },
	{ "take", cli_take, QUEUES,
	  "consume the messages of a queue, and print them" },
	{ "read", cli_read, QUEUES,
	  "print the messages that a queue has retained" },
	{ "actors", cli_actors, QUEUES,
	  "list durable actors, or print the state of one" },
	{ "graph", cli_graph, QUEUES,
	  "draw a pipeline, and how many messages wait in it" },
	{ "sim", cli_sim, QUEUES,
	  "predict a pipeline's backlogs and latencies, or simulate networks" },
	{ "channels", cli_channels, CHANNELS,
	  "show the channels of this host, and which program stalls one" },
	{ "router", become_router, CHANNELS,
	  "extend channels across hosts, or show the links" },
	{ "exec", cli_exec, CHANNELS,
	  "run an unmodified program with its local TCP in shared memory" },
	{ "fault", cli_fault, CHANNELS,
	  "inject delays, losses, partitions and crashes at the routers" },
	{ "init", cli_init, SETUP,
	  "write the key and the configurations of a new cluster" },
	{ "up", cli_up, SETUP,
	  "start a cluster whose nodes all run on this host" },
	{ "down", cli_down, SETUP,
	  "stop a cluster whose nodes all run on this host" },
	{ "ring", cli_ring, SETUP,
	  "create, resize, split, move or delete a ring" },
	{ "node", cli_node, SETUP,
	  "add a node to a running cluster, move one, or remove one" },
	{ "place", cli_place, SETUP,
	  "plan how to spread the rings over the nodes, and move them" },
	{ "balance", cli_balance, SETUP,
	  "show or set whether rings spread over the nodes by themselves" },
	{ "spill", cli_spill, SETUP,
	  "show or set whether backlogs spill to disk" },
	{ "key", cli_key, SECURITY,
	  "create or rotate the keys for end-to-end encryption" },
	{ "client", cli_client, SECURITY,
	  "add, list or revoke the keys of clients on other hosts" },
	{ "certificate", become_certificate, SECURITY,
	  "create the TLS certificate with which a node serves clients" },
	{ "status", cli_status, MONITOR,
	  "show the state of the cluster (the default command)" },
	{ "top", cli_top, MONITOR,
	  "watch nodes, queues, channels and the bottleneck on one screen" },
	{ "rings", cli_rings, MONITOR,
	  "show each ring with its members and queues" },
	{ "ready", cli_ready, MONITOR,
	  "say whether this host's node has all its records" },
	{ "metrics", become_metrics, MONITOR,
	  "serve the state of a node and of channels to Prometheus" },
	{ "doctor", cli_doctor, MONITOR,
	  "check this host, and print the commands that fix its problems" },
	{ "probe", become_probe, MONITOR,
	  "test whether the network between two hosts suits replication" },
	{ "backup", cli_backup, RECOVER,
	  "back up or mirror running rings, or verify a backup" },
	{ "restore", cli_restore, RECOVER, "create rings again from a backup" },
	{ "replace", cli_replace, RECOVER,
	  "replace a member of the rings by another node" },
	{ "recover", cli_recover, RECOVER,
	  "show why a ring has no primary, or accept a loss of records" },
	{ "run-worker", cli_run_worker, HIDDEN, NULL },
	{ "run-rest", cli_run_rest, HIDDEN, NULL },
};

static void list_group(FILE *to, enum group group)
{
	fprintf(to, "\n%s:\n", headings[group]);
	for (unsigned i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		if (commands[i].group == group)
			fprintf(to, "  %-11s %s\n", commands[i].name,
				commands[i].what);
	}
}

static void usage(FILE *to)
{
	fputs("Usage: petal [COMMAND] [OPTION]...\n", to);
	for (enum group group = START; group < HIDDEN; group++)
		list_group(to, group);
	fputs("\npetal COMMAND --help lists the options of a command. petal(1) "
	      "describes them.\n",
	      to);
}

static int say_unknown(const char *name)
{
	char names[512] = "", nearest[PETAL_SETTINGS_ERROR_BYTES];

	for (unsigned i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		size_t used = strlen(names);

		snprintf(names + used, sizeof(names) - used, "%s, ",
			 commands[i].name);
	}
	fprintf(stderr, "petal: there is no command '%s'; ", name);
	if (petal_settings_nearest(name, names, nearest))
		fprintf(stderr, "did you mean '%s'?\n", nearest);
	else
		fputs("petal --help lists them\n", stderr);
	return 2;
}

static int run(const char *name, int argc, char **argv)
{
	for (unsigned i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		if (strcmp(commands[i].name, name) == 0)
			return commands[i].run(argc, argv);
	}
	return say_unknown(name);
}

static bool is_command(const char *name)
{
	for (unsigned i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		if (strcmp(commands[i].name, name) == 0)
			return true;
	}
	return false;
}

/* "petal --dir DIR rings" means "petal rings --dir DIR". */
static void put_command_first(int argc, char **argv)
{
	int at = argc > 1 && strcmp(argv[1], "--dir") == 0 ? 3 : 2;

	if (argc <= at || strncmp(argv[1], "--dir", strlen("--dir")) != 0 ||
	    !is_command(argv[at]))
		return;
	for (char *name = argv[at]; at > 0; at--)
		argv[at] = at == 1 ? name : argv[at - 1];
}

static int choose(int argc, char **argv)
{
	put_command_first(argc, argv);
	if (argc < 2 || (argv[1][0] == '-' && strcmp(argv[1], "--help") != 0 &&
			 strcmp(argv[1], "--version") != 0))
		return run("status", argc, argv);
	if (strcmp(argv[1], "help") == 0 && argc > 2) {
		static char help[] = "--help";

		return run(argv[2], 2, (char *[]){ argv[2], help, NULL });
	}
	if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "help") == 0) {
		usage(stdout);
		return 0;
	}
	if (strcmp(argv[1], "--version") == 0) {
		puts("petal " PETAL_VERSION);
		return 0;
	}
	return run(argv[1], argc - 1, argv + 1);
}

int main(int argc, char **argv)
{
	/* Its program must find the process as we found it. */
	if (argc > 1 && strcmp(argv[1], "exec") == 0)
		return cli_end(cli_exec(argc - 1, argv + 1));
	petal_begin();
	if (sodium_init() < 0) {
		fputs("petal: cannot start libsodium\n", stderr);
		return 1;
	}
	return cli_end(choose(argc, argv));
}
