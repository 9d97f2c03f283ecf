/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_BACKLOG_PETAL_H
#define PETAL_BENCH_BACKLOG_PETAL_H

#include <jansson.h>

#include "bench/backlog.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/trio.h"
#include "fabric/client.h"

/** DOC: backlog_petal - what the cases of `petal bench backlog` share */

#define BACKLOG_PATIENCE_NS PETAL_S(60)
#define BACKLOG_PER_MIB ((1u << 20) / BACKLOG_BYTES)

/* A producer and consumer of queue 1. Its messages are numbered, and have to come in order. */
struct backlog_user {
	struct petal_client *client;
	enum petal_level level;
	bool delays;   /* each message by one hour to one day, at random */
	bool has_keys; /* each message has one of its own */
	uint64_t patience_ns; /* of a call; 0: BACKLOG_PATIENCE_NS */
	uint64_t posted, stored, taken, acked;
};

/* Puts @puts messages, and finishes @takes at the same time. Returns 0 or -errno. */
int backlog_pump(struct backlog_user *user, uint64_t puts, uint64_t takes);

/* Creates a ring of 16 MiB, and opens a client on the nodes' host. The caller closes it. */
int backlog_create(const struct petal_trio *trio, const char *ring,
		   struct petal_client **ret_client);

/* Sends @request to a node, from 0 on, and releases it. Returns the answer, or NULL. */
json_t *backlog_ask(const struct petal_trio *trio, unsigned node,
		    json_t *request);

/* Sets whether backlogs spill, as soon as the nodes have met. */
int backlog_spill(const struct petal_trio *trio, bool is_on);

/* Sleeps a moment. Returns 0, -EINTR after a signal, or -ETIMEDOUT from @end_ns on. */
int backlog_pause(uint64_t end_ns);

/* One figure of each round. */
struct backlog_series {
	double values[PETAL_OPTIONS_ROUNDS_MAX];
	unsigned count;
};

static inline void backlog_add(struct backlog_series *series, double value)
{
	series->values[series->count++] = value;
}

double backlog_median(const struct backlog_series *series);

/*
 * Adds "; MEDIAN (LOW to HIGH) x @words" to a note: the ratios of @series and @other in the same
 * rounds. Returns the median.
 */
double backlog_compare(const struct backlog_series *series,
		       const struct backlog_series *other, const char *words,
		       char *note, size_t size);

struct petal_row backlog_row(const char *question, const char *impl,
			     enum petal_level level, unsigned rounds,
			     const char *note);

/*
 * Measures a cluster with one full ring, then one for each of @count backlogs of @mibs, and then
 * one with so many @delayed messages, unless that is 0.
 */
int backlog_depths(struct petal_row_sink *sink,
		   const struct petal_options *options, const uint64_t *mibs,
		   unsigned count, uint64_t delayed);

/* Measures how fast a history of @mibs is read. */
int backlog_history(struct petal_row_sink *sink,
		    const struct petal_options *options, uint64_t mibs);

/* Measures how fast a backlog of @mibs becomes dead letters, if each try fails. */
int backlog_retries(struct petal_row_sink *sink,
		    const struct petal_options *options, uint64_t mibs);

#endif
