/* SPDX-License-Identifier: Apache-2.0 */
/*
 * takeover - how long durable actors do not answer after a failure, or during a split
 *
 * The primary's node and the next one each have a worker. A program at the third node keeps 64 asks
 * in flight, and a sample is the longest of them around a failure. Each round has a new cluster,
 * with the default heartbeats.
 *
 * A host falls silent by SIGSTOP of its node, its front and its worker, so no connection ends.
 *
 * The case "split" gives half of the actors to a new shard. Each half has 32 of the asks, so the
 * pause of one cannot hide that of the other. Its floor is kill -9 of the primary.
 */
#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "actors/durable/format.h"
#include "bench/cells.h"
#include "bench/method/options.h"
#include "bench/method/ratios.h"
#include "bench/method/row.h"
#include "fabric/node.h"
#include "fabric/log/hash_slots.h"
#include "shm/atomic.h"

#define WINDOW 64u
#define WARM_NS PETAL_S(1)

enum event { SILENCE, KILL, SPLIT };

struct failure {
	const char *question, *note;
	unsigned node; /* 1: that of the primary */
	enum event event;
};

static const struct failure failures[] = {
	{ "primary", "the primary's host falls silent; leases of 2 s", 1,
	  SILENCE },
	{ "backup", "a backup's host falls silent; leases of 2 s", 2, SILENCE },
	{ "million", "kill -9 of the primary's petald", 1, KILL },
};

static struct petal_u32 is_split; /* the thread that asks for it has ended */
static struct cells cells;

static void work(void *node)
{
	if (cells_open(&cells, node, true) == 0)
		petal_durable_serve(cells.durable);
}

/* Asks the next actor of the half that lacks a call. */
static void ask_next(void)
{
	const bool moves = cells.moving.flights < WINDOW / 2;
	struct cells_call *call = cells.idle;
	char name[sizeof(CELLS_FIRST)];

	for (;; cells.skipped++) {
		cells_name_next(&cells, name);
		if ((petal_lane(durable_key(name, strlen(name))) >=
		     PETAL_LANES / 2) == moves)
			break;
	}
	cells_post(&cells, PETAL_DURABLE_ASK, NULL, 0);
	call->half = moves ? &cells.moving : &cells.staying;
	call->half->flights++;
}

static int ask_for(uint64_t for_ns)
{
	uint64_t end_ns = petal_clock_now_ns() + for_ns;

	while (cells.err == 0 && !petal_clock_has_come(end_ns)) {
		while (cells.err == 0 && cells.begun - cells.ended < WINDOW)
			ask_next();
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

/* Repeats the request as petal does. Sets *@ret_err. */
static void *ask_to_split(void *ret_err)
{
	const uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	json_t *request = json_pack("{s:s, s:s, s:i}", "op", "ring-split",
				    "name", CELLS_RING, "lane",
				    PETAL_LANES / 2);
	struct petal_node node;
	int err = petal_node_attach(cells.trio.dirs[0], &node);

	for (bool goes_on = err == 0; goes_on;) {
		json_t *answer = NULL;

		poll(NULL, 0, 10);
		err = petal_node_request(&node, request, NULL, 0, &answer);
		if (err == 0 && !json_is_true(json_object_get(answer, "done")))
			err = -EAGAIN;
		json_decref(answer);
		goes_on = (err == -EAGAIN || err == -EHOSTDOWN) &&
			  !petal_clock_has_come(end_ns);
		if (!goes_on && err < 0)
			fprintf(stderr, "takeover: %s\n", node.error);
		if (!goes_on)
			petal_node_detach(&node);
	}
	json_decref(request);
	*(int *)ret_err = err;
	petal_store(&is_split, 1, PETAL_RELAXED);
	return NULL;
}

static int split(void)
{
	pthread_t thread;
	int err = 0;

	petal_store(&is_split, 0, PETAL_RELAXED);
	if (pthread_create(&thread, NULL, ask_to_split, &err) != 0)
		return -EAGAIN;
	while (!petal_load(&is_split, PETAL_RELAXED) &&
	       ask_for(PETAL_MS(10)) == 0)
		continue;
	pthread_join(thread, NULL);
	return err;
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
				      nodes[failure->event == SILENCE ? i : 1]);
	if (err == 0)
		err = cells_open(&cells, nodes[2], false);
	if (err < 0 || ask_for(WARM_NS) < 0)
		return err < 0 ? err : cells.err;
	while (cells.ended < cells.begun && cells_step(&cells) == 0)
		continue;
	if (find_primary() != first)
		return -EBUSY;
	cells.longest_ns = cells.moving.longest_ns = cells.staying.longest_ns =
		0;
	ask_for(PETAL_MS(100));
	if (failure->event == SILENCE)
		signal_host(nest, node, SIGSTOP);
	else if (failure->event == KILL)
		petal_trio_kill(&cells.trio, node);
	else
		err = split();
	ask_for(PETAL_MS(100));
	while (cells.ended < cells.begun && cells_step(&cells) == 0)
		continue;
	if (failure->event == SILENCE)
		signal_host(nest, node, SIGKILL);
	return err < 0 ? err : cells.err;
}

/* Leaves the samples in "cells". */
static int run_round(const struct petal_options *options,
		     const struct failure *failure, unsigned count)
{
	struct petal_nest nest;
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	cells = (struct cells){ .trio = { .fronts = true, .times = "" },
				.count = count };
	err = measure(&nest, failure);
	if (cells.err < 0)
		fprintf(stderr, "takeover: %s\n", cells.why);
	cells_close(&cells);
	petal_nest_close(&nest);
	return err;
}

static struct petal_row row_of(const struct petal_options *options,
			       const char *question, const char *impl,
			       const struct petal_histogram *samples,
			       const char *note)
{
	struct petal_row row;

	petal_row_init(&row, "takeover");
	row.question = question;
	row.impl = impl;
	row.level = "mem2";
	row.window = WINDOW;
	row.rounds = options->rounds;
	row.note = note;
	petal_row_take(&row, samples);
	return row;
}

static int run_failure(struct petal_row_sink *sink,
		       const struct petal_options *options,
		       const struct failure *failure)
{
	static struct petal_histogram samples;
	unsigned count = failure->event == KILL ? cells_many() : CELLS_FEW;
	struct petal_row row;
	char note[128];
	int err = 0;

	petal_histogram_init(&samples);
	for (unsigned round = 0; err == 0 && round < options->rounds; round++) {
		err = run_round(options, failure, count);
		petal_histogram_record(&samples, cells.longest_ns);
	}
	snprintf(note, sizeof(note), "%u actors; %s", count, failure->note);
	row = row_of(options, failure->question, "petal-ask", &samples, note);
	return err < 0 ? err : petal_row_print(sink, &row);
}

static int run_split(struct petal_row_sink *sink,
		     const struct petal_options *options)
{
	enum { FAILOVER, MOVING, STAYING, ROWS };
	static const char *const impls[ROWS] = { "failover", "moving-keys",
						 "other-keys" };
	static const struct failure killing = { .node = 1, .event = KILL };
	static const struct failure splitting = { .node = 1, .event = SPLIT };
	static struct petal_histogram samples[ROWS];
	const unsigned count = MAX(cells_many() / 10, 100);
	struct petal_ratios ratios[ROWS] = { 0 };
	int err = 0;

	for (unsigned i = 0; err == 0 && i < ROWS; i++) {
		petal_histogram_init(&samples[i]);
		err = petal_ratios_init(&ratios[i], options->rounds);
	}
	for (unsigned round = 0; err == 0 && round < options->rounds; round++) {
		uint64_t ns[ROWS];

		err = run_round(options, &killing, count);
		ns[FAILOVER] = cells.longest_ns;
		if (err == 0)
			err = run_round(options, &splitting, count);
		ns[MOVING] = cells.moving.longest_ns;
		ns[STAYING] = cells.staying.longest_ns;
		for (unsigned i = 0; err == 0 && i < ROWS; i++) {
			petal_histogram_record(&samples[i], ns[i]);
			petal_ratios_add(&ratios[i], (double)ns[i],
					 (double)ns[FAILOVER],
					 (double)ns[FAILOVER]);
		}
	}
	for (unsigned i = 0; err == 0 && i < ROWS; i++) {
		char note[96] = "";
		struct petal_row row =
			row_of(options, "split", impls[i], &samples[i], note);

		snprintf(note, sizeof(note), "%u actors", count);
		row.floor = i == FAILOVER;
		if (!row.floor) {
			petal_ratios_note(&ratios[i], false, note,
					  sizeof(note));
			row.floor_ratio = petal_ratios_median(&ratios[i]);
		}
		err = petal_row_print(sink, &row);
	}
	for (unsigned i = 0; i < ROWS; i++)
		petal_ratios_fini(&ratios[i]);
	return err;
}

static bool wants(const struct petal_options *options, const char *question)
{
	return options->question == NULL ||
	       strcmp(options->question, question) == 0;
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	int err = 0;

	for (size_t i = 0; err == 0 && i < sizeof(failures) / sizeof(*failures);
	     i++) {
		if (wants(options, failures[i].question))
			err = run_failure(sink, options, &failures[i]);
	}
	return err == 0 && wants(options, "split") ? run_split(sink, options)
						   : err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 5,
		.quick_rounds = 1,
		.rounds_help = "failures of each kind",
		.stores = true,
		.cases = true,
		.cases_help = "only primary, backup, million or split",
	};

	return petal_options_main("takeover", &form, argc, argv, run_all);
}
