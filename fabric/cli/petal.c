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
#include "fabric/settings.h"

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

struct command {
	const char *name;
	int (*run)(int argc, char **argv);
	const char *what; /* NULL: petal starts it itself */
};

static const struct command commands[] = {
	{ "init", cli_init,
	  "write the key and the configurations of a new cluster" },
	{ "up", cli_up, "start a cluster whose nodes all run on this host" },
	{ "down", cli_down, "stop a cluster whose nodes all run on this host" },
	{ "status", cli_status,
	  "show the state of the cluster (the default command)" },
	{ "rings", cli_rings, "show each ring with its members and queues" },
	{ "ready", cli_ready,
	  "say whether this host's node has all its records" },
	{ "ring", cli_ring, "create, resize, move or delete a ring" },
	{ "place", cli_place,
	  "plan how to spread the rings over the nodes, and move them" },
	{ "top", cli_top,
	  "show nodes, rings, queues, channels and the bottleneck on one screen" },
	{ "metrics", become_metrics,
	  "serve the state of a node and of channels to Prometheus" },
	{ "channels", cli_channels,
	  "show the channels of this host, and which program holds one up" },
	{ "channel", cli_channel,
	  "send, receive, call or serve through a channel, or remove one" },
	{ "router", become_router,
	  "carry channels between hosts, or show the links" },
	{ "fault", cli_fault,
	  "make routers delay or drop messages, cut links or kill programs" },
	{ "exec", cli_exec,
	  "run an unchanged program, whose local TCP connections take rings" },
	{ "node", cli_node,
	  "add a node to a running cluster, move one, or remove one" },
	{ "client", cli_client,
	  "add, list or revoke the keys of clients on other hosts" },
	{ "certificate", become_certificate,
	  "make the certificate with which a node serves these clients" },
	{ "replace", cli_replace,
	  "replace a member of the rings by another node" },
	{ "recover", cli_recover,
	  "show why a ring has no primary, or accept a loss of records" },
	{ "spill", cli_spill, "show or set whether backlogs spill to disk" },
	{ "backup", cli_backup,
	  "copy running rings into a folder, mirror them, or verify a backup" },
	{ "restore", cli_restore, "create rings again from a backup" },
	{ "doctor", cli_doctor,
	  "find faults of this host, and the commands that repair them" },
	{ "probe", become_probe,
	  "test whether the network between two hosts suffices for replication" },
	{ "run", cli_run,
	  "run a pipeline: queues, and programs that handle messages" },
	{ "key", cli_key,
	  "create or change the key with which a queue is sealed" },
	{ "put", cli_put, "put lines into a queue of a pipeline" },
	{ "take", cli_take, "print the messages of a queue, and remove them" },
	{ "send", cli_send, "send a message to a durable actor" },
	{ "ask", cli_ask,
	  "send a message to a durable actor, and print its answer" },
	{ "actors", cli_actors,
	  "list durable actors, or print the state of one" },
	{ "read", cli_read, "print the messages that a queue has kept" },
	{ "graph", cli_graph,
	  "draw a pipeline, and how many messages wait in it" },
	{ "sim", cli_sim,
	  "predict the queues and latencies of a pipeline, or simulate networks" },
	{ "demo", cli_demo,
	  "start three nodes, kill some, and check that nothing is lost" },
	{ "bench", cli_bench,
	  "measure latency, throughput and CPU time of messages" },
	{ "run-worker", cli_run_worker, NULL },
	{ "run-rest", cli_run_rest, NULL },
	{ "demo-source", cli_demo_source, NULL },
	{ "demo-worker", cli_demo_worker, NULL },
	{ "demo-clerk", cli_demo_clerk, NULL },
	{ "demo-supervisor", cli_demo_supervisor, NULL },
};

static void usage(FILE *to)
{
	fputs("Usage: petal [COMMAND] [OPTION]...\n\n", to);
	for (unsigned i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		if (commands[i].what != NULL)
			fprintf(to, "  %-11s %s\n", commands[i].name,
				commands[i].what);
	}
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
	if (strcmp(argv[1], "--help") == 0) {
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
