/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When two builds differ: by runs made up from a seed, whose noise is known. How often
 * equal ones are called slower is counted over many comparisons.
 */
#include "tests/check.h"

#include <math.h>

#include "fabric/cli/report/bench_change.h"

#define PAIRS 24
#define CHANCE 0.001

static double old_runs[PAIRS], new_runs[PAIRS];
static uint64_t seed = 1;

/* Up to 1, and never 0. */
static double any(void)
{
	seed = seed * 6364136223846793005u + 1442695040888963407u;
	return ((double)(seed >> 40) + 1) / 16777217;
}

/* A normal deviate, and now and then a run that somebody else disturbs. */
static double noise(double width)
{
	double bell = sqrt(-2 * log(any())) * cos(6.283185307 * any());

	return exp(width * bell + (any() < 0.1 ? any() : 0));
}

/* One run after the other, while the machine becomes twice as slow and fast again. */
static double run(unsigned turn, double width)
{
	return 100 * (1 + sin(3.14159 * turn / (2 * PAIRS))) * noise(width);
}

static void measure(double factor, double width)
{
	for (unsigned i = 0; i < PAIRS; i++) {
		bool new_first = i % 2;

		old_runs[i] = run(2 * i + new_first, width);
		new_runs[i] = run(2 * i + !new_first, width) * factor;
	}
}

static struct cli_bench_change judge(bool more_is_faster)
{
	return cli_bench_change_judge(old_runs, new_runs, PAIRS, more_is_faster,
				      CHANCE);
}

static unsigned count(double factor, double width, unsigned tries,
		      enum cli_bench_verdict verdict)
{
	unsigned found = 0;

	for (unsigned i = 0; i < tries; i++) {
		measure(factor, width);
		found += judge(false).verdict == verdict;
	}
	return found;
}

static void equal_builds__are_slower_as_rarely_as_was_asked_for(void **state)
{
	(void)state;
	assert_in_range(count(1, 0.02, 20000, CLI_BENCH_SLOWER), 0, 40);
	assert_in_range(count(1, 0.3, 20000, CLI_BENCH_SLOWER), 0, 40);
	assert_in_range(count(1, 0.3, 20000, CLI_BENCH_FASTER), 0, 40);
}

static void a_fifth__is_found_through_noise_of_a_quarter_of_that(void **state)
{
	(void)state;
	assert_in_range(count(1.2, 0.05, 1000, CLI_BENCH_SLOWER), 850, 1000);
	assert_in_range(count(1 / 1.2, 0.05, 1000, CLI_BENCH_FASTER), 850,
			1000);
	assert_in_range(count(1.1, 0.02, 1000, CLI_BENCH_SLOWER), 800, 1000);
}

static void what_is_within_the_spread__is_the_same(void **state)
{
	(void)state;
	/* All pairs agree on 10 %, but the machine does 30 % from run to run. */
	for (unsigned i = 0; i < PAIRS; i++) {
		old_runs[i] = pow(1.3, i % 8);
		new_runs[i] = 1.1 * old_runs[i];
	}
	assert_int_equal(judge(false).verdict, CLI_BENCH_SAME);
}

static void two_percent__are_nothing_on_the_quietest_machine(void **state)
{
	(void)state;
	for (unsigned i = 0; i < PAIRS; i++)
		new_runs[i] = 1.02 * (old_runs[i] = 7);
	assert_int_equal(judge(false).verdict, CLI_BENCH_SAME);
	for (unsigned i = 0; i < PAIRS; i++)
		new_runs[i] = 1.05 * old_runs[i];
	assert_int_equal(judge(false).verdict, CLI_BENCH_SLOWER);
}

static void a_higher_rate__is_a_faster_one(void **state)
{
	struct cli_bench_change change;

	(void)state;
	for (unsigned i = 0; i < PAIRS; i++) {
		old_runs[i] = 100;
		new_runs[i] = 150;
	}
	change = judge(true);
	assert_int_equal(change.verdict, CLI_BENCH_FASTER);
	assert_float_equal(change.old_median, 100, 1e-9);
	assert_float_equal(change.new_median, 150, 1e-9);
	assert_float_equal(change.ratio, 1.5, 1e-9);
	assert_float_equal(change.spread, 1, 1e-9);
	assert_int_equal(judge(false).verdict, CLI_BENCH_SLOWER);
}

static void too_few_pairs__say_nothing(void **state)
{
	(void)state;
	for (unsigned i = 0; i < PAIRS; i++) {
		old_runs[i] = 1;
		new_runs[i] = i < 9 ? 2 : 0;
	}
	assert_int_equal(judge(false).verdict, CLI_BENCH_UNKNOWN);
	assert_int_equal(judge(false).pairs, 9);
	new_runs[9] = 2;
	assert_int_equal(judge(false).verdict, CLI_BENCH_SLOWER);
	for (unsigned i = 0; i < PAIRS; i++)
		old_runs[i] = 0;
	assert_int_equal(judge(false).verdict, CLI_BENCH_UNKNOWN);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			equal_builds__are_slower_as_rarely_as_was_asked_for),
		cmocka_unit_test(
			a_fifth__is_found_through_noise_of_a_quarter_of_that),
		cmocka_unit_test(what_is_within_the_spread__is_the_same),
		cmocka_unit_test(
			two_percent__are_nothing_on_the_quietest_machine),
		cmocka_unit_test(a_higher_rate__is_a_faster_one),
		cmocka_unit_test(too_few_pairs__say_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
