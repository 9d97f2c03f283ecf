/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/report/bench_change.h"

#include <math.h>
#include <stdlib.h>

#define PAIRS_MAX CLI_BENCH_CHANGE_PAIRS_MAX
#define WEIGHT_MAX (PAIRS_MAX * (PAIRS_MAX / 4 + 1))

static int by_value(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

/* By distance from 0; of equal distances the positive one first. */
static int by_distance(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;
	double further = fabs(x) - fabs(y);

	return further != 0 ? (further > 0) - (further < 0) : (x < y) - (x > y);
}

/* Of sorted values: the one at a part of the way from the first to the last. */
static double at_part(const double *values, unsigned count, double part)
{
	double place = part * (count - 1);
	unsigned below = (unsigned)place;
	unsigned above = below + 1 < count ? below + 1 : below;

	return values[below] +
	       (place - below) * (values[above] - values[below]);
}

static double median(double *values, unsigned count)
{
	if (count == 0)
		return 0;
	qsort(values, count, sizeof(*values), by_value);
	return at_part(values, count, 0.5);
}

/*
 * How likely the positive ones weigh so much if each sign is a coin's toss. The weight
 * is the rank, up to a quarter of the count: a few runs that somebody else disturbed
 * are the furthest, and would else decide. Equal distances are ranked against the
 * positive ones, so that ties never make a difference.
 */
static double chance_of(double *logs, unsigned count)
{
	double ways[WEIGHT_MAX + 1] = { 1 }, above = 0;
	unsigned sum = 0, most = 0;

	qsort(logs, count, sizeof(*logs), by_distance);
	for (unsigned i = 0; i < count; i++) {
		unsigned weight = i < count / 4 ? i + 1 : count / 4 + 1;

		sum += logs[i] > 0 ? weight : 0;
		most += weight;
		for (unsigned s = most; s >= weight; s--)
			ways[s] += ways[s - weight];
	}
	for (unsigned s = sum; s <= most; s++)
		above += ways[s];
	return ldexp(above, -(int)count);
}

/* How far neighbours of one build are apart, as a logarithm. */
static double spread_of(const double *old_runs, const double *new_runs,
			unsigned pairs)
{
	double apart[PAIRS_MAX];
	unsigned count = 0;

	for (unsigned i = 0; i + 1 < pairs; i++) {
		const double *runs = i % 2 == 0 ? new_runs : old_runs;

		if (runs[i] > 0 && runs[i + 1] > 0)
			apart[count++] = fabs(log(runs[i + 1] / runs[i]));
	}
	return median(apart, count);
}

static enum cli_bench_verdict verdict_of(double *logs, unsigned count,
					 double least, double chance)
{
	double middle = median(logs, count);

	if (ldexp(1, -(int)count) > chance)
		return CLI_BENCH_UNKNOWN;
	if (fabs(middle) <= least)
		return CLI_BENCH_SAME;
	for (unsigned i = 0; middle < 0 && i < count; i++)
		logs[i] = -logs[i];
	if (chance_of(logs, count) > chance)
		return CLI_BENCH_SAME;
	return middle > 0 ? CLI_BENCH_SLOWER : CLI_BENCH_FASTER;
}

struct cli_bench_change
cli_bench_change_judge(const double *old_runs, const double *new_runs,
		       unsigned pairs, bool more_is_faster, double chance)
{
	double logs[PAIRS_MAX], olds[PAIRS_MAX], news[PAIRS_MAX];
	double spread = spread_of(old_runs, new_runs, pairs);
	struct cli_bench_change change = { .verdict = CLI_BENCH_UNKNOWN };
	unsigned count = 0;

	for (unsigned i = 0; i < pairs; i++) {
		if (!(old_runs[i] > 0 && new_runs[i] > 0))
			continue;
		olds[count] = old_runs[i];
		news[count] = new_runs[i];
		logs[count++] = log(new_runs[i] / old_runs[i]);
	}
	if (count == 0)
		return change;
	change.pairs = count;
	change.old_median = median(olds, count);
	change.new_median = median(news, count);
	change.ratio = exp(median(logs, count));
	change.ratio_low = exp(at_part(logs, count, 0.25));
	change.ratio_high = exp(at_part(logs, count, 0.75));
	change.spread = exp(spread);
	/* From here on a higher one is a slower one. */
	for (unsigned i = 0; more_is_faster && i < count; i++)
		logs[i] = -logs[i];
	change.verdict = verdict_of(
		logs, count, fmax(spread, log(CLI_BENCH_CHANGE_LEAST)), chance);
	return change;
}
