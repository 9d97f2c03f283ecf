/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/registry/join.h: which verdict each set of reports gives to a voter
 * that has no log, and that no history of such voters has two truths (tests/sim/voters.h).
 *
 * Harder: PETAL_TEST_HARDER=100 plays a hundred times as many histories.
 */
#include "tests/check.h"

#include "fabric/registry/join.h"
#include "tests/sim/voters.h"

#define STEPS 20000u

#define EMPTY                               \
	{                                   \
		.standing = REGISTRY_EMPTY, \
	}
#define VOTER(t, i)                                                        \
	{                                                                  \
		.standing = REGISTRY_VOTER, .term = (t), .last_index = (i) \
	}
#define JOINING(t, i)                                                        \
	{                                                                    \
		.standing = REGISTRY_JOINING, .term = (t), .last_index = (i) \
	}
#define SILENT    \
	{         \
		0 \
	}

static void needed__meets_every_majority_with_us_in_it(void **state)
{
	(void)state;
	for (unsigned voters = 2; voters <= PETAL_REGISTRY_VOTERS_MAX;
	     voters++) {
		unsigned others = voters / 2; /* in the smallest majority */

		assert_int_equal(registry_join_needed(voters) + others, voters);
	}
	assert_int_equal(registry_join_needed(1), 0);
}

struct row {
	unsigned voters;
	enum registry_verdict verdict;
	uint64_t floor;
	struct registry_report reports[5];
};

static void decide__gives_the_verdict_of_each_row(void **state)
{
	static const struct row rows[] = {
		/* A new cluster begins when enough have said that it is new. */
		{ 3, REGISTRY_WAIT, 0, { SILENT, SILENT } },
		{ 3, REGISTRY_WAIT, 0, { EMPTY, SILENT } },
		{ 3, REGISTRY_BEGIN, 0, { EMPTY, EMPTY } },
		{ 3, REGISTRY_BEGIN, 0, { VOTER(1, 1), EMPTY } },
		{ 3, REGISTRY_BEGIN, 0, { VOTER(1, 1), VOTER(0, 1) } },
		{ 5, REGISTRY_WAIT, 0, { EMPTY, EMPTY, SILENT, SILENT } },
		{ 5, REGISTRY_BEGIN, 0, { EMPTY, EMPTY, EMPTY, SILENT } },
		/* One that has run before is joined without a vote. */
		{ 3, REGISTRY_WAIT, 0, { VOTER(7, 90), SILENT } },
		{ 3,
		  REGISTRY_JOIN,
		  9 + REGISTRY_JOIN_MARGIN,
		  { VOTER(7, 90), VOTER(9, 80) } },
		{ 3,
		  REGISTRY_JOIN,
		  2 + REGISTRY_JOIN_MARGIN,
		  { VOTER(1, 1), VOTER(2, 1) } },
		/* A voter that lost its log as well cannot say what there was. */
		{ 3, REGISTRY_WAIT, 0, { VOTER(7, 90), EMPTY } },
		{ 3, REGISTRY_WAIT, 0, { VOTER(7, 90), JOINING(9, 95) } },
		{ 5,
		  REGISTRY_WAIT,
		  0,
		  { VOTER(7, 90), VOTER(7, 90), EMPTY, JOINING(7, 9) } },
		{ 5,
		  REGISTRY_JOIN,
		  8 + REGISTRY_JOIN_MARGIN,
		  { VOTER(7, 90), VOTER(7, 90), VOTER(8, 3), SILENT } },
		/* Without us they have to elect a leader. */
		{ 4, REGISTRY_WAIT, 0, { VOTER(7, 90), VOTER(7, 90), SILENT } },
		{ 4,
		  REGISTRY_JOIN,
		  7 + REGISTRY_JOIN_MARGIN,
		  { VOTER(7, 90), VOTER(7, 90), VOTER(7, 90) } },
		{ 6,
		  REGISTRY_WAIT,
		  0,
		  { VOTER(7, 90), VOTER(7, 90), VOTER(7, 90), SILENT,
		    SILENT } },
		{ 6,
		  REGISTRY_JOIN,
		  7 + REGISTRY_JOIN_MARGIN,
		  { VOTER(7, 90), VOTER(7, 90), VOTER(7, 90), VOTER(7, 90),
		    SILENT } },
		/* Of two voters the other one has all. */
		{ 2, REGISTRY_WAIT, 0, { SILENT } },
		{ 2, REGISTRY_BEGIN, 0, { EMPTY } },
		{ 2, REGISTRY_BEGIN, 0, { VOTER(7, 90) } },
		{ 2, REGISTRY_WAIT, 0, { JOINING(7, 90) } },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		uint64_t floor = 0;

		print_message("row %zu\n", i);
		assert_int_equal(registry_join_decide(rows[i].voters,
						      rows[i].reports, &floor),
				 rows[i].verdict);
		assert_int_equal(floor, rows[i].floor);
	}
}

static void aside__gives_the_verdict_of_each_row(void **state)
{
	static const struct row rows[] = {
		/* The voters say whether this is a new cluster. */
		{ 3, REGISTRY_WAIT, 0, { SILENT, SILENT, SILENT } },
		{ 3, REGISTRY_WAIT, 0, { EMPTY, SILENT, SILENT } },
		{ 3, REGISTRY_BEGIN, 0, { EMPTY, EMPTY, SILENT } },
		{ 1, REGISTRY_BEGIN, 0, { EMPTY } },
		/* A majority of them knows the latest term. */
		{ 3, REGISTRY_WAIT, 0, { VOTER(7, 90), SILENT, SILENT } },
		{ 3,
		  REGISTRY_JOIN,
		  9 + REGISTRY_JOIN_MARGIN,
		  { VOTER(7, 90), VOTER(9, 80), SILENT } },
		{ 1, REGISTRY_JOIN, 7 + REGISTRY_JOIN_MARGIN, { VOTER(7, 90) } },
		{ 4, REGISTRY_WAIT, 0, { VOTER(7, 90), VOTER(7, 90), SILENT } },
		/* One that lost its log may have known a later one. */
		{ 3,
		  REGISTRY_WAIT,
		  0,
		  { VOTER(7, 90), JOINING(9, 95), SILENT } },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		uint64_t floor = 0;

		print_message("row %zu\n", i);
		assert_int_equal(registry_join_aside(rows[i].voters,
						     rows[i].reports, &floor),
				 rows[i].verdict);
		assert_int_equal(floor, rows[i].floor);
	}
}

static void term__is_the_latest_that_the_others_know(void **state)
{
	const struct registry_report reports[] = { VOTER(7, 90), VOTER(9, 80) };
	uint64_t floor = 0;

	(void)state;
	assert_int_equal(registry_join_decide(3, reports, &floor),
			 REGISTRY_JOIN);
	assert_int_equal(registry_join_term(floor), 9);
	assert_int_equal(registry_join_term(0), 1);
}

static void history__keeps_what_was_committed(void **state)
{
	uint64_t seeds = petal_test_rounds(200);
	struct voters_counts c = { 0 };

	(void)state;
	for (uint64_t seed = 1; seed <= seeds; seed++)
		voters_run(seed, STEPS, &c);
	/* Otherwise nothing was tried. */
	assert_true(c.leaders > seeds && c.entries > seeds);
	assert_true(c.joined > seeds && c.returns > seeds);
}

/*
 * A voter that lost its log meets a leader that was cut off, and does not know yet that
 * another one has followed by that voter's vote.
 */
static void history__old_leader_is_refused(void **state)
{
	struct voters_counts c = { 0 };

	(void)state;
	voters_run(1076, STEPS, &c);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(needed__meets_every_majority_with_us_in_it),
		cmocka_unit_test(decide__gives_the_verdict_of_each_row),
		cmocka_unit_test(aside__gives_the_verdict_of_each_row),
		cmocka_unit_test(term__is_the_latest_that_the_others_know),
		cmocka_unit_test(history__keeps_what_was_committed),
		cmocka_unit_test(history__old_leader_is_refused),
	};

	return cmocka_run_group_tests_name("registry_join", tests, NULL, NULL);
}
