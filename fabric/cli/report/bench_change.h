/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_REPORT_BENCH_CHANGE_H
#define PETAL_FABRIC_CLI_REPORT_BENCH_CHANGE_H

#include <stdbool.h>

/**
 * DOC: bench_change - decides whether a new build is faster or slower than an old one
 *
 * The two builds run in pairs, and every second pair begins with the new build:
 *
 *    old new   new old   old new   new old   ...
 *       pair      pair      pair      pair
 *           same      same      same
 *
 * So most runs have one neighbour of the other build, and one of the same build. If the machine
 * becomes slower, or is busy for a while, both kinds of neighbours differ equally. So the ratios
 * between neighbours of the same build show how much runs differ by chance. These ratios are the
 * spread.
 *
 * The new build is faster or slower if all of these conditions are true:
 *
 * - The pairs agree. With two equal builds, the new one would be slower in about half of the pairs.
 *   A signed-rank test, similar to Wilcoxon's, calculates how likely equal builds would agree at
 *   least as well by chance. This probability must not be higher than the caller's limit. The test
 *   does not assume any distribution of the noise.
 * - The median ratio of the pairs is further from 1 than the median ratio of the spread.
 * - The median ratio of the pairs is further from 1 than CLI_BENCH_CHANGE_LEAST.
 */

#define CLI_BENCH_CHANGE_PAIRS_MAX 64u
/* Code that only lies elsewhere in memory is faster or slower by some percent. */
#define CLI_BENCH_CHANGE_LEAST 1.03

enum cli_bench_verdict {
	CLI_BENCH_SAME,
	CLI_BENCH_SLOWER,
	CLI_BENCH_FASTER,
	CLI_BENCH_UNKNOWN, /* too few pairs have both */
};

/**
 * struct cli_bench_change - what the pairs say together
 * @old_median: of the old build's runs
 * @new_median: of the new build's runs
 * @ratio: the median of new over old
 * @ratio_low: a quarter of the pairs are below
 * @ratio_high: a quarter of the pairs are above
 * @spread: half of the same build's neighbours differ by more than this factor
 * @pairs: how many had both values
 */
struct cli_bench_change {
	double old_median;
	double new_median;
	double ratio;
	double ratio_low;
	double ratio_high;
	double spread;
	unsigned pairs;
	enum cli_bench_verdict verdict;
};

/**
 * cli_bench_change_judge() - compare the runs of two builds
 * @old_runs: a value for each pair, in the order of the runs; 0 if it has none
 * @new_runs: the same of the new build
 * @pairs: at most CLI_BENCH_CHANGE_PAIRS_MAX
 * @more_is_faster: as a rate, unlike a time
 * @chance: how often equal builds may be called slower, such as 0.001; and how
 *	    often faster
 */
struct cli_bench_change
cli_bench_change_judge(const double *old_runs, const double *new_runs,
		       unsigned pairs, bool more_is_faster, double chance);

#endif
