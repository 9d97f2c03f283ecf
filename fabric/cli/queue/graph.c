/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal graph: a pipeline drawn, with the depths of its queues if it runs.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>

#include "fabric/cli/local/petals.h"
#include "fabric/cli/pipeline/call.h"
#include "fabric/program/cli.h"
#include "shm/clock.h"

#define FIND_NS PETAL_S(2)

static int graph(struct cli_call *call)
{
	const struct cli_pipeline *pipeline = &call->plan.pipeline;
	FILE *to = call->svg ? popen("dot -Tsvg", "we") : stdout;
	const char *own = call->plan.own;
	int err = own[0] != '\0' && !cli_petals_await(own, 0)
			  ? -ETIMEDOUT
			  : cli_link_find(&call->link,
					  petal_clock_now_ns() + FIND_NS);

	cli_link_close(&call->link);
	if (err == -ENODATA || err == -ENOTUNIQ)
		cli_link_say_other(&call->link);
	else if (err < 0 && own[0] == '\0')
		fprintf(stderr, "petal graph: the graph has no counts: %s\n",
			call->link.why);
	/* The program dot may be missing. */
	signal(SIGPIPE, SIG_IGN);
	if (to == NULL)
		return cli_call_complain(call, "cannot start dot", -errno);
	petal_graph_draw(CLI_GRAPH(pipeline),
			 err == 0 ? call->link.look.counts : NULL, to);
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
	fputs("Usage: petal graph [--svg] [--url URL] FILE\n\n"
	      "Prints a pipeline in the language of Graphviz. If the pipeline is running, the\n"
	      "graph also shows how many messages wait in each queue.\n\n"
	      "  --svg       print an SVG image, which the program dot draws\n"
	      "  --url URL   use the nodes at petal://HOST,HOST, whatever FILE says\n",
	      to);
}

int cli_graph(int argc, char **argv)
{
	static struct cli_call call;
	const struct cli_option options[] = {
		{ "svg", .flag = &call.svg },
		{ "url", .text = &call.given.url },
		{ 0 },
	};
	int code = cli_call_read(argc, argv, options, usage, false, &call);

	return code < 0 ? graph(&call) : code;
}
