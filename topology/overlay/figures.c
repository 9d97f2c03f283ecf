/* SPDX-License-Identifier: Apache-2.0 */
#include "topology/overlay/figures.h"

#include <errno.h>
#include <math.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "shm/clock.h"
#include "shm/mix.h"

enum { CYCLES = 50, NEIGHBOURS = 5 };

struct world {
	struct figure_run *run;
	struct petal_overlay_sim *sim;
	struct petal_overlay_sim_graph graph;
	uint32_t nodes;
	bool has_no_seed;
	int error;
};

struct figure_limit figure_limit(enum figure figure, uint32_t nodes)
{
	/* Each hop reaches four times as many nodes. */
	double n = nodes, hops = log(n / 10000) / log(NEIGHBOURS - 1);
	const struct figure_limit limits[FIGURES] = {
		{ "path", "mean shortest path", "6.385", 3, false, 6.33 + hops,
		  6.45 + hops },
		{ "clustering", "clustering", "0.00092", 4, false, 0, 30 / n },
		{ "cut_off", "nodes cut off after 50 cycles", "", 0, false, 0,
		  0 },
		{ "flood", "payloads of a flood", "39984", 0, false, 3.9 * n,
		  4 * n + 1 },
		{ "payloads", "third broadcast: payloads", "9999", 0, false,
		  n - 1, n - 1 },
		{ "controls", "third broadcast: control", "29987", 0, false, 0,
		  3 * n + 2 },
		{ "reach_20", "% of connected after 20 % die", "", 2, false,
		  100, 100 },
		{ "reach_80", "% reached after 80 % die", "about 100", 2, true,
		  99.8, INFINITY },
		{ "reach_95", "% reached after 95 % die", "about 90", 1, true,
		  85, INFINITY },
		{ "cost", "delay of a link, X-BOT : random", "", 2, false, 0,
		  0.5 },
		{ "reach", "% reached, all broadcasts", "", 2, false, 100,
		  100 },
	};

	return limits[figure];
}

static bool watch(void *context, uint32_t node,
		  const struct petal_overlay_action *action)
{
	const struct world *w = context;

	(void)node;
	if (action->type == PETAL_OVERLAY_SEND)
		return w->run->is_lost == NULL || !w->run->is_lost(action);
	return action->type != PETAL_OVERLAY_SEEK || !w->has_no_seed;
}

static void note(struct world *w, int64_t outcome)
{
	if (outcome < 0)
		w->error = (int)outcome;
	else
		w->run->events += (uint64_t)outcome;
}

static void run_for(struct world *w, uint64_t ns)
{
	note(w, petal_overlay_sim_run(w->sim, ns));
}

static void measure(struct world *w)
{
	w->graph.size = sizeof(w->graph);
	note(w, petal_overlay_sim_measure(w->sim, &w->graph));
}

static void set_cycle(struct world *w, uint64_t ns)
{
	const struct petal_overlay_event event = { .type = PETAL_OVERLAY_CYCLE,
						   .number = ns };

	for (uint32_t i = 0; i < w->nodes; i++)
		note(w, petal_overlay_sim_step(w->sim, i, &event));
}

/* Returns the counts of this broadcast alone. */
static struct petal_overlay_counters broadcast(struct world *w, uint32_t node,
					       uint64_t for_ns)
{
	const struct petal_overlay_event event = {
		.type = PETAL_OVERLAY_BROADCAST
	};
	struct petal_overlay_counters before = *petal_overlay_sim_counters(
					      w->sim),
				      sums;

	note(w, petal_overlay_sim_step(w->sim, node, &event));
	run_for(w, for_ns);
	sums = *petal_overlay_sim_counters(w->sim);
	sums.payloads -= before.payloads;
	sums.controls -= before.controls;
	sums.delivered -= before.delivered;
	return sums;
}

/* As in the papers, no cycle runs while the nodes join. */
static int join(struct world *w, uint32_t sites, uint64_t near_ns,
		uint64_t gap_ns)
{
	const struct petal_overlay_options each = { .seed = w->run->seed,
						    .neighbours = NEIGHBOURS,
						    .spares = w->run->spares,
						    .cycle_ns =
							    PETAL_CLOCK_NEVER,
						    .near_ns = near_ns };
	const struct petal_overlay_sim_options options = { .size = sizeof(
								   options),
							   .nodes = w->nodes,
							   .sites = sites,
							   .node = &each,
							   .watch = watch,
							   .context = w };
	int outcome = petal_overlay_sim_open(&options, &w->sim);

	if (outcome < 0)
		return outcome;
	for (uint32_t i = 0; i < w->nodes; i++) {
		note(w, petal_overlay_sim_start(w->sim, i));
		run_for(w, gap_ns);
	}
	set_cycle(w, PETAL_S(1));
	return 0;
}

/* The origin of the earlier broadcasts survives. No seed answers, and no cycle runs. */
static double reach(struct world *w, uint32_t percent)
{
	uint64_t random = petal_mix(w->run->seed) + percent;
	uint32_t origin = w->graph.hub;
	double delivered;

	for (uint32_t left = (uint32_t)((uint64_t)w->nodes * percent / 100);
	     left > 0;) {
		uint32_t node = (uint32_t)(petal_mix(random += PETAL_MIX_STEP) %
					   w->nodes);

		left -= node != origin &&
			petal_overlay_sim_node(w->sim, node) != NULL;
		if (node != origin)
			petal_overlay_sim_kill(w->sim, node);
	}
	run_for(w, PETAL_S(2));
	measure(w);
	delivered = (double)broadcast(w, percent == 20 ? origin : w->graph.hub,
				      PETAL_S(5))
			    .delivered;
	return 100 * delivered /
	       (percent == 20 ? w->graph.connected : w->graph.running);
}

/* Each failure begins from the same network. A child process has the cheapest copy of it. */
static void fail_a_copy(struct world *w, enum figure figure, uint32_t percent)
{
	struct answer {
		double value;
		uint64_t events;
		int error;
	} *answer = mmap(NULL, sizeof(*answer), PROT_READ | PROT_WRITE,
			 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t child;

	if (answer == MAP_FAILED) {
		w->error = -errno;
		return;
	}
	answer->error = -ECHILD;
	child = fork();
	if (child == 0) {
		answer->value = reach(w, percent);
		answer->events = w->run->events;
		answer->error = w->error;
		_exit(0);
	}
	if (child < 0)
		answer->error = -errno;
	else
		TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
	w->run->values[figure] = answer->value;
	w->run->events = answer->events;
	w->error = answer->error;
	munmap(answer, sizeof(*answer));
}

static int papers(struct world *w)
{
	double *values = w->run->values;
	struct petal_overlay_counters third;
	int outcome = join(w, 1, 0,
			   w->run->which == FIGURE_AT_ONCE
				   ? PETAL_S(1) / w->nodes
				   : PETAL_MS(20));

	if (outcome < 0)
		return outcome;
	run_for(w, PETAL_S(CYCLES));
	w->has_no_seed = true;
	set_cycle(w, PETAL_CLOCK_NEVER);
	run_for(w, PETAL_S(1));
	measure(w);
	values[FIGURE_PATH] = w->graph.path;
	values[FIGURE_CLUSTERING] = w->graph.clustering;
	values[FIGURE_CUT_OFF] = w->nodes - w->graph.connected;
	values[FIGURE_FLOOD] =
		(double)broadcast(w, w->graph.hub, PETAL_S(1)).payloads;
	broadcast(w, w->graph.hub, PETAL_S(1));
	third = broadcast(w, w->graph.hub, PETAL_S(1));
	values[FIGURE_PAYLOADS] = (double)third.payloads;
	values[FIGURE_CONTROLS] = (double)third.controls;
	fail_a_copy(w, FIGURE_REACH_95, 95);
	fail_a_copy(w, FIGURE_REACH_80, 80);
	values[FIGURE_REACH_20] = reach(w, 20);
	petal_overlay_sim_close(w->sim);
	return w->error;
}

/* The same network without X-BOT and with it. Five nodes broadcast while the links change. */
static int sites(struct world *w)
{
	double random_ns;
	int outcome = join(w, 3, PETAL_CLOCK_NEVER, PETAL_MS(20));

	if (outcome < 0)
		return outcome;
	run_for(w, PETAL_S(CYCLES));
	measure(w);
	random_ns = w->graph.delay_ns;
	petal_overlay_sim_close(w->sim);
	outcome = join(w, 3, 0, PETAL_MS(20));
	if (outcome < 0)
		return outcome;
	for (uint32_t i = 0; i < CYCLES; i++)
		broadcast(w, i % 5, PETAL_S(1));
	measure(w);
	run_for(w, PETAL_S(2));
	w->run->values[FIGURE_COST] = w->graph.delay_ns / random_ns;
	w->run->values[FIGURE_REACH_SITES] =
		100 * (double)petal_overlay_sim_counters(w->sim)->delivered /
		CYCLES / w->nodes;
	petal_overlay_sim_close(w->sim);
	return w->error;
}

int figure_run(struct figure_run *run)
{
	struct world w = { .run = run, .nodes = run->nodes };

	if (run->which != FIGURE_SITES)
		return papers(&w);
	if (w.nodes > FIGURE_SITES_NODES_MAX)
		w.nodes = FIGURE_SITES_NODES_MAX;
	return sites(&w);
}
