/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The experiments of the papers on HyParView and Plumtree, and their limits. They fork, so they are
 * in no library: `petal sim figures` and its test link them.
 */
#ifndef PETAL_TOPOLOGY_OVERLAY_FIGURES_H
#define PETAL_TOPOLOGY_OVERLAY_FIGURES_H

#include "topology/overlay_sim.h"

enum figure_case { FIGURE_IN_TURN, FIGURE_AT_ONCE, FIGURE_SITES, FIGURE_CASES };

enum figure {
	FIGURE_PATH,
	FIGURE_CLUSTERING,
	FIGURE_CUT_OFF,
	FIGURE_FLOOD,
	FIGURE_PAYLOADS,
	FIGURE_CONTROLS,
	FIGURE_REACH_20,
	FIGURE_REACH_80,
	FIGURE_REACH_95,
	/* The figures of FIGURE_SITES. */
	FIGURE_COST,
	FIGURE_REACH_SITES,
	FIGURES,
};

enum { FIGURE_SITES_NODES_MAX = 1000 };

struct figure_limit {
	const char *key, *title;
	const char *paper; /* for 10,000 nodes */
	int decimals;
	bool is_mean; /* the limit is for the mean of the seeds, and not for each */
	double least, most;
};

/* The options of one run, and its results. */
struct figure_run {
	enum figure_case which;
	uint32_t nodes;
	uint64_t seed;
	/* For planted faults: the SENDs that get lost, and the size of the passive view. */
	bool (*is_lost)(const struct petal_overlay_action *action);
	uint32_t spares;

	uint64_t events;
	double values[FIGURES];
};

struct figure_limit figure_limit(enum figure figure, uint32_t nodes);

/* Returns 0, or a negative error. */
int figure_run(struct figure_run *run);

#endif
