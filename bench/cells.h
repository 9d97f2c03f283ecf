/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_CELLS_H
#define PETAL_BENCH_CELLS_H

#include "bench/method/trial.h"
#include "bench/method/trio.h"
#include "fabric/actors.h"

/**
 * DOC: cells - three petald, and durable actors with states of 100 bytes
 *
 * Each turn changes its state, and answers with 8 bytes. Node 1 leads the ring.
 */

#define CELLS_RING "cells"
#define CELLS_FIRST "cell/00000000"
#define CELLS_FEW 10000u
#define CELLS_STATE_BYTES 100u

struct cells;

/* The calls to the actors that a first split leaves in their shard, or to those that it moves. */
struct cells_half {
	unsigned flights;
	uint64_t longest_ns;
};

struct cells_call {
	struct petal_durable_call call;
	struct cells *cells;
	uint64_t begun_ns;
	struct cells_half *half; /* or NULL */
	struct cells_call *next; /* of the idle ones */
};

struct cells {
	struct petal_trio
		trio;   /* the caller may set its name, fronts and times */
	unsigned count; /* of actors */
	struct petal_durable *durable;
	uint64_t begun, ended; /* calls */
	uint64_t skipped;      /* actors, because they were of the other half */
	uint64_t turns;        /* that this process has run */
	uint64_t longest_ns;   /* of the calls that have ended */
	struct cells_half staying, moving;
	int err;
	char why[256];
	struct cells_call calls[TRIAL_WINDOW_MAX], *idle;
};

/* A million, or $PETAL_BENCH_ACTORS. */
unsigned cells_many(void);

/* Starts the nodes, and creates all actors. Leaves a handle at node 1 that is also their worker. */
int cells_start(struct cells *cells, struct petal_nest *nest);

/* Replaces the handle by one at these nodes, such as "23". */
int cells_open(struct cells *cells, const char *nodes, bool is_worker);

/* Begins a call to the next actor. Their order is scattered, and reaches each of them in turn. */
int cells_post(struct cells *cells, enum petal_durable_verb verb,
	       const void *bytes, size_t length);

/* The name of the actor that cells_post() would call. */
void cells_name_next(const struct cells *cells, char name[sizeof(CELLS_FIRST)]);

/* Makes one step. Returns 0, or the first error so far. */
int cells_step(struct cells *cells);

/* The calls that have ended, and whose turns this process has stored. */
uint64_t cells_done(const struct cells *cells);

void cells_close(struct cells *cells);

#endif
