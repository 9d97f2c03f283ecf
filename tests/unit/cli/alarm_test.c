/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests what fabric/cli/pipeline/alarm.h promises: too many messages, or too old a one, is said
 * once, and so is its end, which is at half of both.
 */
#include "tests/check.h"

#include "actors/queue.h"
#include "fabric/cli/pipeline/alarm.h"
#include "shm/clock.h"

#define SLOTS 64u

struct fixture {
	void *memory;
	struct petal_queue queue;
	struct cli_alarm alarm;
	struct cli_plan_alarm plan;
	uint64_t now_ns;
};

static int setup(void **state)
{
	const struct petal_queue_geometry geometry = {
		.name = "q", .slot_count = SLOTS, .lease_ns = PETAL_S(60)
	};
	struct fixture *f = calloc(1, sizeof(*f));
	uint64_t bytes = petal_queue_bytes(SLOTS);

	assert_non_null(f);
	f->memory = aligned_alloc(64, bytes);
	assert_non_null(f->memory);
	memset(f->memory, 0, bytes);
	assert_ok(petal_queue_format(f->memory, &geometry));
	assert_ok(petal_queue_attach(f->memory, bytes, &f->queue));
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	free(f->memory);
	free(f);
	return 0;
}

static void put(struct fixture *f, unsigned count)
{
	const struct petal_queue_item item = { .lsn = 1 };

	while (count-- > 0)
		assert_ok(petal_queue_put(&f->queue, &item, NULL));
}

static void take(struct fixture *f, unsigned count)
{
	struct petal_queue_item item;
	struct petal_queue_lease lease;
	uint32_t redelivered;

	while (count-- > 0)
		assert_ok(petal_queue_take(&f->queue, 1, f->now_ns, &item,
					   &lease, &redelivered));
}

/* A second later: whether there is something new to say. */
static bool look(struct fixture *f)
{
	struct petal_queue_counts counts;

	f->now_ns += PETAL_S(1);
	petal_queue_counts(&f->queue, &counts);
	return cli_alarm_look(&f->alarm, &f->plan, f->now_ns, &counts);
}

static void look__too_many_is_said_once_and_over_at_half(void **state)
{
	struct fixture *f = *state;

	f->plan.ready = 10;
	put(f, 10);
	assert_false(look(f));
	put(f, 1);
	assert_true(look(f));
	assert_true(f->alarm.is_on);
	assert_int_equal(f->alarm.ready, 11);
	take(f, 5);
	assert_false(look(f));
	put(f, 5);
	assert_false(look(f));
	take(f, 6);
	assert_true(look(f));
	assert_false(f->alarm.is_on);
	assert_false(look(f));
}

static void look__too_old_is_said_once_and_over_at_half(void **state)
{
	struct fixture *f = *state;

	f->plan.age_ns = PETAL_S(4);
	put(f, 1);
	for (unsigned i = 0; i < 5; i++)
		assert_false(look(f));
	assert_true(look(f));
	assert_int_equal(f->alarm.age_ns, PETAL_S(5));
	put(f, 1);
	assert_false(look(f));
	take(f, 1);
	assert_true(look(f));
	assert_false(f->alarm.is_on);
}

static void look__without_limits_it_says_nothing(void **state)
{
	struct fixture *f = *state;

	put(f, SLOTS);
	for (unsigned i = 0; i < 100; i++)
		assert_false(look(f));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(look__too_many_is_said_once_and_over_at_half),
		TEST(look__too_old_is_said_once_and_over_at_half),
		TEST(look__without_limits_it_says_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
