/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How long a thread looks for its next event before it sleeps, by fabric/protocol/poll.h; and
 * how it learns that others want its CPU, by fabric/config/yield.h. With real petalds:
 * system/polls.sh.
 */
#include <pthread.h>
#include <sched.h>

#include "fabric/config/yield.h"
#include "fabric/protocol/poll.h"
#include "shm/atomic.h"
#include "tests/check.h"

#define AUTO PETAL_CONFIG_POLL_AUTO
#define STEP_NS PETAL_US(1)

/* Looks until it is time to sleep, or until an event comes after @event_ns. */
static uint64_t look_out(struct petal_poll *poll, uint16_t us, uint64_t now_ns,
			 uint64_t event_ns, bool wanted)
{
	uint64_t looked_ns = 0;

	petal_poll_begin(poll, us, now_ns);
	while (looked_ns < event_ns &&
	       petal_poll_goes_on(poll, us, now_ns + looked_ns, wanted))
		looked_ns += STEP_NS;
	return looked_ns;
}

static void number__is_how_long_each_event_is_followed(void **state)
{
	struct petal_poll poll = { 0 };

	(void)state;
	assert_false(petal_poll_goes_on(&poll, 50, 0, false));
	for (uint64_t i = 1; i < 100; i++) {
		bool wanted = i % 2 == 0;

		assert_int_equal(look_out(&poll, 50, PETAL_MS(i), PETAL_S(1),
					  wanted),
				 PETAL_US(50));
		assert_false(petal_poll_goes_on(&poll, 50, PETAL_MS(i), false));
	}
}

static void number__begins_anew_with_each_event(void **state)
{
	struct petal_poll poll = { 0 };

	(void)state;
	petal_poll_begin(&poll, 50, PETAL_US(100));
	petal_poll_begin(&poll, 50, PETAL_US(140));
	assert_true(petal_poll_goes_on(&poll, 50, PETAL_US(189), false));
	assert_false(petal_poll_goes_on(&poll, 50, PETAL_US(190), false));
}

static void zero__never_looks(void **state)
{
	struct petal_poll poll = { 0 };

	(void)state;
	petal_poll_begin(&poll, 0, PETAL_S(1));
	assert_false(petal_poll_goes_on(&poll, 0, PETAL_S(1), false));
}

static void auto__ends_as_soon_as_others_want_the_cpu(void **state)
{
	struct petal_poll poll = { 0 };

	(void)state;
	assert_int_equal(look_out(&poll, AUTO, PETAL_S(1), PETAL_S(1), true),
			 0);
	/* And leaves it to them for a while. */
	assert_int_equal(look_out(&poll, AUTO, PETAL_S(1) + PETAL_US(1),
				  PETAL_S(1), false),
			 0);
	assert_int_equal(look_out(&poll, AUTO,
				  PETAL_S(1) + PETAL_POLL_PAUSE_MIN_NS,
				  PETAL_S(1), false),
			 PETAL_POLL_AUTO_NS);
}

static void auto__goes_on_while_events_follow_each_other(void **state)
{
	struct petal_poll poll = { 0 };
	uint64_t now_ns = PETAL_S(1);

	(void)state;
	for (unsigned i = 0; i < 10000; i++) {
		assert_int_equal(look_out(&poll, AUTO, now_ns, PETAL_US(60),
					  false),
				 PETAL_US(60));
		now_ns += PETAL_US(60);
	}
}

/* For a minute, with an event each millisecond: what is spent on looking. */
static uint64_t spent_ns(bool wanted, uint64_t every_ns)
{
	struct petal_poll poll = { 0 };
	uint64_t sum_ns = 0;

	for (uint64_t at_ns = PETAL_S(1); at_ns < PETAL_S(61);
	     at_ns += every_ns)
		sum_ns += look_out(&poll, AUTO, at_ns, every_ns, wanted);
	return sum_ns;
}

static void auto__soon_sleeps_where_looking_is_in_vain(void **state)
{
	(void)state;
	/* Ten on the way to the longest pause, then one a second. */
	assert_in_range(spent_ns(false, PETAL_MS(1)), PETAL_POLL_AUTO_NS,
			71 * PETAL_POLL_AUTO_NS);
	assert_in_range(spent_ns(false, PETAL_US(101)), PETAL_POLL_AUTO_NS,
			71 * PETAL_POLL_AUTO_NS);
	assert_int_equal(spent_ns(true, PETAL_MS(1)), 0);
}

static void auto__looks_again_once_it_pays(void **state)
{
	struct petal_poll poll = { 0 };
	uint64_t now_ns = PETAL_S(1), looked_ns = 0;

	(void)state;
	for (unsigned i = 0; i < 40; i++, now_ns += PETAL_S(1))
		look_out(&poll, AUTO, now_ns, PETAL_S(1), false);
	for (uint64_t end_ns = now_ns + PETAL_S(2); now_ns < end_ns;
	     now_ns += PETAL_US(50))
		looked_ns += look_out(&poll, AUTO, now_ns, PETAL_US(50), false);
	assert_in_range(looked_ns, PETAL_MS(999), PETAL_S(2));
	/* One disturbance does not end that for long. */
	look_out(&poll, AUTO, now_ns, PETAL_US(50), true);
	now_ns += PETAL_POLL_PAUSE_MIN_NS;
	assert_int_equal(look_out(&poll, AUTO, now_ns, PETAL_US(50), false),
			 PETAL_US(50));
}

struct neighbour {
	pthread_t thread;
	struct petal_u32 ends;
};

static void *stay(void *arg)
{
	struct neighbour *neighbour = arg;

	while (!petal_load(&neighbour->ends, PETAL_RELAXED))
		sched_yield();
	return NULL;
}

static void yield__knows_of_a_thread_on_the_same_cpu(void **state)
{
	struct neighbour neighbour = { 0 };
	struct petal_yield yield;
	unsigned taken = 0;
	cpu_set_t before, one;

	(void)state;
	assert_int_equal(sched_getaffinity(0, sizeof(before), &before), 0);
	CPU_ZERO(&one);
	CPU_SET(sched_getcpu(), &one);
	assert_int_equal(sched_setaffinity(0, sizeof(one), &one), 0);
	assert_int_equal(
		pthread_create(&neighbour.thread, NULL, stay, &neighbour), 0);
	petal_yield_begin(&yield, true);
	for (unsigned i = 0; i < 1000; i++)
		taken += petal_yield_cpu(&yield);
	petal_store(&neighbour.ends, 1, PETAL_RELAXED);
	assert_int_equal(pthread_join(neighbour.thread, NULL), 0);
	assert_in_range(taken, 100, 1000);
	/* Now there may be others, but not each time. */
	taken = 0;
	petal_yield_begin(&yield, true);
	for (unsigned i = 0; i < 10000; i++)
		taken += petal_yield_cpu(&yield);
	assert_in_range(taken, 0, 9999);
	petal_yield_begin(&yield, false);
	assert_false(petal_yield_cpu(&yield));
	assert_int_equal(sched_setaffinity(0, sizeof(before), &before), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(number__is_how_long_each_event_is_followed),
		cmocka_unit_test(number__begins_anew_with_each_event),
		cmocka_unit_test(zero__never_looks),
		cmocka_unit_test(auto__ends_as_soon_as_others_want_the_cpu),
		cmocka_unit_test(auto__goes_on_while_events_follow_each_other),
		cmocka_unit_test(auto__soon_sleeps_where_looking_is_in_vain),
		cmocka_unit_test(auto__looks_again_once_it_pays),
		cmocka_unit_test(yield__knows_of_a_thread_on_the_same_cpu),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
