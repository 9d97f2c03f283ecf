/* SPDX-License-Identifier: Apache-2.0 */
/*
 * takeover - how long durable actors do not answer after a failure
 *
 * The primary's node and the next one each have a worker. A program at the third node keeps 64 asks
 * in flight, and a sample is the longest of them around a failure. Each round has a new cluster,
 * with the default heartbeats.
 *
 * A host falls silent by SIGSTOP of its node, its front and its worker, so no connection ends.
 */
#include <errno.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/cells.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "fabric/node.h"

#define WINDOW 64u
#define WARM_NS PETAL_S(1)

struct failure {
	const char *question, *note;
	unsigned node; /* 1: that of the primary */
	bool is_silent, has_many;
};

static const struct failure failures[] = {
	{ "primary", "the primary's host falls silent; leases of 2 s", 1, true,
	  false },
	{ "backup", "a backup's host falls silent; leases of 2 s", 2, true,
	  false },
	{ "million", "kill -9 of the primary's petald", 1, false, true },
};

static struct cells cells;

static void work(void *node)
{
	if (cells_open(&cells, node, true) == 0)
		petal_durable_serve(cells.durable);
}

static int ask_for(uint64_t for_ns)
{
	uint64_t end_ns = petal_clock_now_ns() + for_ns;

	while (cells.err == 0 && !petal_clock_has_come(end_ns)) {
		while (cells.err == 0 && cells.begun - cells.ended < WINDOW)
			cells_post(&cells, PETAL_DURABLE_ASK, NULL, 0);
		cells_step(&cells);
	}
	return cells.err;
}

/* A server's children are in its group. */
static void signal_host(const struct petal_nest *nest, unsigned node,
			int number)
{
	kill(-nest->children[cells.trio.first + PETAL_TRIO + node - 1], number);
	kill(-nest->children[cells.trio.first + node - 1], number);
}

/* Returns the index of the primary's node. Making a large ring can cause a first failover. */
static int find_primary(void)
{
	int found = -EBUSY;

	for (int i = 0; i < (int)PETAL_TRIO; i++) {
		const char *role = "";
		struct petal_node node;
		json_t *answer = NULL;

		if (petal_node_attach(cells.trio.dirs[i], &node) < 0)
			continue;
		if (petal_ring_list(&node, &answer) == 0)
			json_unpack(answer, "{s:[{s:s}]}", "rings", "role",
				    &role);
		if (strcmp(role, "primary") == 0)
			found = i;
		json_decref(answer);
		petal_node_detach(&node);
	}
	return found;
}

static int measure(struct petal_nest *nest, const struct failure *failure)
{
	static char nodes[PETAL_TRIO][2];
	int err = cells_start(&cells, nest);
	int first = err < 0 ? err : find_primary();
	unsigned node;

	cells_close(&cells);
	if (first < 0)
		return first;
	for (unsigned i = 0; i < PETAL_TRIO; i++)
		nodes[i][0] = (char)('1' + ((unsigned)first + i) % PETAL_TRIO);
	node = (unsigned)(nodes[failure->node - 1][0] - '0');
	/* The worker of a dead petald has nothing to do. */
	for (unsigned i = 0; err == 0 && i < 2; i++)
		err = petal_nest_fork(nest, work,
				      nodes[failure->is_silent ? i : 1]);
	if (err == 0)
		err = cells_open(&cells, nodes[2], false);
	if (err < 0 || ask_for(WARM_NS) < 0)
		return err < 0 ? err : cells.err;
	while (cells.ended < cells.begun && cells_step(&cells) == 0)
		continue;
	if (find_primary() != first)
		return -EBUSY;
	cells.longest_ns = 0;
	ask_for(PETAL_MS(100));
	if (failure->is_silent)
		signal_host(nest, node, SIGSTOP);
	else
		petal_trio_kill(&cells.trio, node);
	ask_for(PETAL_MS(100));
	while (cells.ended < cells.begun && cells_step(&cells) == 0)
		continue;
	if (failure->is_silent)
		signal_host(nest, node, SIGKILL);
	return cells.err;
}

static int run_failure(struct petal_row_sink *sink,
		       const struct petal_options *options,
		       const struct failure *failure)
{
	static struct petal_histogram samples;
	unsigned count = failure->has_many ? cells_many() : CELLS_FEW;
	struct petal_nest nest;
	struct petal_row row;
	char note[128];
	int err = 0;

	petal_histogram_init(&samples);
	for (unsigned round = 0; err == 0 && round < options->rounds; round++) {
		cells = (struct cells){ .trio = { .fronts = true, .times = "" },
					.count = count };
		err = petal_nest_open(&nest, options->dir);
		if (err < 0)
			return err;
		err = measure(&nest, failure);
		if (cells.err < 0)
			fprintf(stderr, "takeover: %s\n", cells.why);
		petal_histogram_record(&samples, cells.longest_ns);
		cells_close(&cells);
		petal_nest_close(&nest);
	}
	snprintf(note, sizeof(note), "%u actors; %s", count, failure->note);
	petal_row_init(&row, "takeover");
	row.question = failure->question;
	row.impl = "petal-ask";
	row.level = "mem2";
	row.window = WINDOW;
	row.rounds = options->rounds;
	row.note = note;
	petal_row_take(&row, &samples);
	return err < 0 ? err : petal_row_print(sink, &row);
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	int err = 0;

	for (size_t i = 0; err == 0 && i < sizeof(failures) / sizeof(*failures);
	     i++) {
		if (options->question == NULL ||
		    strcmp(options->question, failures[i].question) == 0)
			err = run_failure(sink, options, &failures[i]);
	}
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 5,
		.quick_rounds = 1,
		.rounds_help = "failures of each kind",
		.stores = true,
		.cases = true,
		.cases_help = "only primary, backup or million",
	};

	return petal_options_main("takeover", &form, argc, argv, run_all);
}
