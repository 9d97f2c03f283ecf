/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers actors/age.h: the estimate is never too high, and too low by at most a look and a seventh
 * of the highest estimate. It is closer for a queue that stands still or moves steadily.
 */
#include "tests/check.h"

#include "actors/age.h"
#include "shm/clock.h"

#define LOOK_NS PETAL_MS(100)

static void look__nothing_is_ready_for_no_time(void **state)
{
	struct petal_age age = { 0 };

	(void)state;
	assert_int_equal(petal_age_look(&age, LOOK_NS, 7, 7), 0);
	assert_int_equal(petal_age_look(&age, 2 * LOOK_NS, 7, 8), 0);
	assert_int_equal(petal_age_look(&age, 3 * LOOK_NS, 7, 8), LOOK_NS);
	assert_int_equal(petal_age_look(&age, 4 * LOOK_NS, 8, 8), 0);
	assert_int_equal(petal_age_look(&age, 5 * LOOK_NS, 8, 9), 0);
}

/* However many come behind it. */
static void look__of_what_stands_still_it_is_exact(void **state)
{
	struct petal_age age = { 0 };

	(void)state;
	for (uint64_t i = 0; i < 10000; i++)
		assert_int_equal(petal_age_look(&age, (i + 1) * LOOK_NS, 3,
						4 + i * 5),
				 i * LOOK_NS);
}

/* One comes with each look, and is taken @wait looks later. */
static void follow(uint64_t wait)
{
	struct petal_age age = { 0 };

	for (uint64_t i = 1; i < 20 * wait; i++) {
		uint64_t oldest = i > wait ? i - wait : 0;
		uint64_t looks =
			petal_age_look(&age, i * LOOK_NS, oldest, i) / LOOK_NS;
		/* Message n was put just before look n + 1. */
		uint64_t waited = i - oldest - 1;

		assert_in_range(looks, waited - waited / 8, waited);
	}
}

static void look__follows_a_queue_that_moves(void **state)
{
	(void)state;
	follow(1);
	follow(7);
	follow(100);
	follow(3000);
}

static void look__after_a_backlog_errs_by_a_seventh_of_it(void **state)
{
	struct petal_age age = { 0 };
	const uint64_t end = 1146;
	uint64_t highest = 0;

	(void)state;
	for (uint64_t i = 1; i <= end; i++)
		highest = petal_age_look(&age, i, 0, i);
	for (uint64_t oldest = 0; oldest < end; oldest++) {
		uint64_t estimate = petal_age_look(&age, end, oldest, end);

		assert_in_range(end - oldest - 1, estimate,
				estimate + highest / 7);
	}
}

static void look__another_keeper_begins_anew(void **state)
{
	struct petal_age age = { 0 };

	(void)state;
	petal_age_look(&age, LOOK_NS, 100, 200);
	assert_int_equal(petal_age_look(&age, 9 * LOOK_NS, 0, 50), 0);
	assert_int_equal(petal_age_look(&age, 10 * LOOK_NS, 0, 50), LOOK_NS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(look__nothing_is_ready_for_no_time),
		cmocka_unit_test(look__of_what_stands_still_it_is_exact),
		cmocka_unit_test(look__follows_a_queue_that_moves),
		cmocka_unit_test(look__after_a_backlog_errs_by_a_seventh_of_it),
		cmocka_unit_test(look__another_keeper_begins_anew),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
