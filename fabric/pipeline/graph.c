/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal graph: a pipeline drawn, with the depths of its queues if it runs.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>

#include "fabric/pipeline/call.h"
#include "fabric/program/cli.h"
#include "fabric/ring.h"
#include "shm/clock.h"

static int graph(struct cli_call *call)
{
	const struct cli_pipeline *pipeline = &call->plan.pipeline;
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX] = { 0 };
	struct petal_node node;
	struct petal_ring ring;
	FILE *to = call->svg ? popen("dot -Tsvg", "we") : stdout;
	struct petal_ring_depths depths;
	bool live = cli_plan_find(&call->plan, 0, &node, &ring) == 0;

	/* Of a dot that is not there. */
	signal(SIGPIPE, SIG_IGN);
	if (to == NULL)
		return cli_call_complain(call, "cannot start dot", -errno);
	if (live)
		petal_ring_depths(&ring, &depths, counts);
	petal_graph_draw(CLI_GRAPH(pipeline), live ? counts : NULL, to);
	if (live) {
		petal_ring_close(&ring);
		petal_node_detach(&node);
	}
	if (call->svg && pclose(to) != 0) {
		fputs("petal graph: dot failed; apt-get install graphviz "
		      "installs it\n",
		      stderr);
		return 1;
	}
	return 0;
}

static void usage(FILE *to)
{
	fputs("Usage: petal graph [--svg] FILE\n\n"
	      "Prints a pipeline in the language of Graphviz. If the pipeline is running, the\n"
	      "graph also shows how many messages wait in each queue.\n\n"
	      "  --svg       print an SVG image, which the program dot draws\n",
	      to);
}

int cli_graph(int argc, char **argv)
{
	static struct cli_call call;
	const struct cli_option options[] = {
		{ "svg", .flag = &call.svg },
		{ 0 },
	};
	int code = cli_call_read(argc, argv, options, usage, false, &call);

	return code < 0 ? graph(&call) : code;
}
