/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_ROW_H
#define PETAL_BENCH_METHOD_ROW_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "bench/method/machine.h"
#include "bench/method/usl.h"
#include "fabric/cli/report/row.h"
#include "shm/histogram.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: row - one result, as a line
 *
 * Every bench program prints the same lines: first the machine, then one row
 * per thing measured. As JSON each is one object on one line, with these keys
 * always there and always in this order, so that a reader needs no schema:
 *
 *    {"machine":{"cpu":"...","cpus":2,"kernel":"...","hugepages":true,
 *     "busy":false,"verdict":"","date":"...","commit":"..."}}
 *    {"bench":"rpc","case":"","impl":"af_unix","peer":true,"floor":false,
 *     "bytes":256,"producers":1,"consumers":1,"window":1,"wait":"sleep",
 *     "level":"none","rounds":10,"n":4000,"p50_ns":0,"p99_ns":0,"p999_ns":0,
 *     "max_ns":0,"msgs_per_s":0,"cpu_ns_per_msg":0,"floor_ratio":0,
 *     "version":"...","note":""}
 *
 * More keys follow in the rows that have them: way, floor_ratio_min, floor_ratio_max, due_per_s,
 * far_cpu_ns_per_msg, energy_nj_per_msg, and from a histogram mean_ns, deviation_ns and
 * percentiles, which is a list of [parts per million, nanoseconds].
 *
 * As text, the rows are a table (fabric/cli/report/table.h). Its notes and its
 * headline follow when the program exits. Something that could not run is a row
 * too: n is 0 and the note says why.
 *
 * Strings are bytes of UTF-8; what JSON cannot hold is escaped.
 */

/**
 * struct petal_row_sink - where rows go
 * @out: the stream, which stays the caller's
 * @json: one object per line, not text
 * @headed: the heading has been printed; start with false
 */
struct petal_row_sink {
	FILE *out;
	bool json;
	bool headed;
};

/**
 * petal_row_init() - a row of which nothing is known yet
 * @row: the caller's memory
 * @bench: the question
 *
 * One producer, one consumer, one message in flight, level "none", wait
 * "sleep", all other strings empty.
 */
void petal_row_init(struct petal_row *row, const char *bench);

/**
 * petal_row_set_way() - the way of the rows that petal_row_init() begins from now on
 *
 * Peers and baselines are printed without a way.
 */
void petal_row_set_way(const char *way);

/**
 * petal_row_take() - take n, the percentiles, the mean and the deviation from samples
 * @row: whose fields are written
 * @histogram: of nanoseconds
 */
void petal_row_take(struct petal_row *row,
		    const struct petal_histogram *histogram);

/**
 * petal_row_print() - print one row and flush it
 * @sink: where to; the text heading comes before the first row
 * @row: what
 *
 * Return: 0, or -errno if the stream did not take it (-ENOSPC, -EPIPE).
 */
int petal_row_print(struct petal_row_sink *sink, const struct petal_row *row);

/**
 * petal_row_usl_print() - print how the rows of a contender scale
 * @sink: where to
 * @row: one of them
 * @points: how many of them there are
 * @usl: the law that fits them
 *
 * Return: 0, or -errno if the stream did not take it.
 */
int petal_row_usl_print(struct petal_row_sink *sink,
			const struct petal_row *row, unsigned points,
			const struct petal_usl *usl);

/**
 * petal_row_ticks_print() - print how often a row's samples fell where
 * @sink: where to
 * @row: whose samples
 * @ticks: how many samples were in each interval, the first from 0 on; the last
 *	   one holds all that were longer, too
 * @count: how many intervals
 * @tick_ns: how long each is
 *
 * As JSON {"ticks":{"bench","case","impl","level","tick_ns","counts":[[interval,
 * samples],...]}}, as text a bar for each; in both cases without those that
 * are empty.
 *
 * Return: 0, or -errno if the stream did not take it.
 */
int petal_row_ticks_print(struct petal_row_sink *sink,
			  const struct petal_row *row, const unsigned *ticks,
			  unsigned count, uint64_t tick_ns);

/**
 * petal_row_machine_print() - judge this machine, and print the line that describes it
 * @sink: where to
 *
 * The call takes 200 ms. The date is UTC. The commit is the one of the build.
 *
 * Return: 0, or -errno if the stream did not take it.
 */
int petal_row_machine_print(struct petal_row_sink *sink);

/**
 * petal_row_host_print() - the same for a machine that is already judged
 * @key: "machine" for this one, or "listener"
 */
int petal_row_host_print(struct petal_row_sink *sink, const char *key,
			 const struct petal_machine *machine);

/**
 * petal_row_finish() - print the notes and the headline of the text rows so far
 *
 * For standard output, exit() makes this call. A second call prints nothing.
 *
 * Return: 0, or -errno if the stream did not take it.
 */
int petal_row_finish(struct petal_row_sink *sink);

#ifdef __cplusplus
}
#endif

#endif
