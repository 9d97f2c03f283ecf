/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How long a thread looks for its next event before it sleeps, by fabric/log/poll.h. With real
 * petalds: system/polls.sh.
 */
#include "fabric/log/poll.h"
#include "tests/check.h"

#define AUTO PETAL_CONFIG_POLL_AUTO
#define SLICE_NS PETAL_MS(3)
#define STEP_NS PETAL_US(1)

/*
 * Looks until it is time to sleep, or until an event comes after @event_ns. @wanted: a busy program
 * keeps the CPU after the first yield.
 */
static uint64_t look_out(struct petal_poll *poll, uint16_t us, uint64_t now_ns,
			 uint64_t event_ns, bool wanted)
{
	uint64_t looked_ns = 0;

	petal_poll_begin(poll, us, now_ns);
	while (looked_ns < event_ns &&
	       petal_poll_goes_on(poll, us,
				  now_ns + looked_ns + (wanted ? SLICE_NS : 0)))
		looked_ns += STEP_NS;
	return looked_ns;
}

static void number__is_how_long_each_event_is_followed(void **state)
{
	struct petal_poll poll = { 0 };

	(void)state;
	assert_false(petal_poll_goes_on(&poll, 50, 0));
	for (uint64_t i = 1; i < 100; i++) {
		assert_int_equal(look_out(&poll, 50, PETAL_MS(i), PETAL_S(1),
					  false),
				 PETAL_US(50));
		assert_false(petal_poll_goes_on(&poll, 50, PETAL_MS(i)));
	}
}

static void number__begins_anew_with_each_event(void **state)
{
	struct petal_poll poll = { 0 };

	(void)state;
	petal_poll_begin(&poll, 50, PETAL_US(100));
	petal_poll_begin(&poll, 50, PETAL_US(140));
	assert_true(petal_poll_goes_on(&poll, 50, PETAL_US(189)));
	assert_false(petal_poll_goes_on(&poll, 50, PETAL_US(190)));
}

static void zero__never_looks(void **state)
{
	struct petal_poll poll = { 0 };

	(void)state;
	petal_poll_begin(&poll, 0, PETAL_S(1));
	assert_false(petal_poll_goes_on(&poll, 0, PETAL_S(1)));
}

static void auto__ends_as_soon_as_others_want_the_cpu(void **state)
{
	struct petal_poll poll = { 0 };
	uint64_t now_ns = PETAL_S(1);

	(void)state;
	assert_int_equal(look_out(&poll, AUTO, now_ns, PETAL_S(1), true), 0);
	/* And leaves it to them, until so many events have made up for that. */
	for (uint64_t i = 1; i < SLICE_NS / PETAL_POLL_WAKE_UP_NS; i++)
		assert_int_equal(look_out(&poll, AUTO, now_ns += PETAL_US(50),
					  PETAL_US(50), false),
				 0);
	look_out(&poll, AUTO, now_ns += PETAL_US(50), PETAL_US(50), false);
	assert_true(petal_poll_is_on(&poll));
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
	assert_in_range(spent_ns(false, PETAL_MS(1)), 55 * PETAL_POLL_AUTO_NS,
			61 * PETAL_POLL_AUTO_NS);
	/* Events that only just come too late cost a wake-up each. */
	assert_in_range(spent_ns(false, PETAL_US(101)), PETAL_POLL_AUTO_NS,
			PETAL_S(6));
	assert_int_equal(spent_ns(true, PETAL_MS(1)), 0);
}

static void auto__looks_again_once_it_pays(void **state)
{
	struct petal_poll poll = { 0 };
	uint64_t now_ns = PETAL_S(1), looked_ns = 0;

	(void)state;
	for (unsigned i = 0; i < 40; i++, now_ns += PETAL_S(1))
		look_out(&poll, AUTO, now_ns, PETAL_S(1), false);
	for (uint64_t end_ns = now_ns + PETAL_MS(100); now_ns < end_ns;
	     now_ns += PETAL_US(50))
		looked_ns += look_out(&poll, AUTO, now_ns, PETAL_US(50), false);
	assert_in_range(looked_ns, PETAL_MS(99), PETAL_MS(100));
	/* One disturbance after such a series does not end it. */
	look_out(&poll, AUTO, now_ns, PETAL_US(50), true);
	now_ns += SLICE_NS;
	assert_int_equal(look_out(&poll, AUTO, now_ns, PETAL_US(50), false),
			 PETAL_US(50));
}

static void auto__mostly_sleeps_if_each_yield_costs_a_time_slice(void **state)
{
	const unsigned events = 100000;
	struct petal_poll poll = { 0 };
	uint64_t lost_ns = 0;

	(void)state;
	for (uint64_t i = 0; i < events; i++) {
		uint64_t now_ns = PETAL_S(1) + i * PETAL_US(50) + lost_ns;

		petal_poll_begin(&poll, AUTO, now_ns);
		if (petal_poll_is_on(&poll) &&
		    !petal_poll_goes_on(&poll, AUTO, now_ns + SLICE_NS))
			lost_ns += SLICE_NS;
	}
	assert_in_range(lost_ns, SLICE_NS,
			events * PETAL_POLL_WAKE_UP_NS + SLICE_NS);
}

static void spins__with_auto_only_beside_a_lane_and_briefly(void **state)
{
	const uint64_t now_ns = PETAL_S(1),
		       late_ns = now_ns + PETAL_POLL_SPIN_NS;
	struct petal_poll poll = { 0 };

	(void)state;
	petal_poll_begin(&poll, AUTO, now_ns);
	assert_false(petal_poll_spins(&poll, AUTO, now_ns, false, true));
	assert_true(petal_poll_spins(&poll, AUTO, now_ns, true, false));
	assert_false(petal_poll_spins(&poll, AUTO, late_ns, true, true));
	petal_poll_begin(&poll, 50, now_ns);
	assert_true(petal_poll_spins(&poll, 50, late_ns, false, true));
	assert_false(petal_poll_spins(&poll, 50, now_ns, false, false));
	assert_false(
		petal_poll_spins(&poll, 50, now_ns + PETAL_US(50), true, true));
}

static void auto__in_debt_spins_beside_a_lane_but_never_yields(void **state)
{
	const uint64_t now_ns = PETAL_S(1), later_ns = now_ns + SLICE_NS;
	struct petal_poll poll = { .has_lane = true };

	(void)state;
	petal_poll_begin(&poll, AUTO, now_ns);
	assert_true(petal_poll_yields(&poll, AUTO));
	assert_false(petal_poll_goes_on(&poll, AUTO, later_ns));
	petal_poll_begin(&poll, AUTO, later_ns);
	assert_true(petal_poll_spins(&poll, AUTO, later_ns, true, true));
	assert_false(petal_poll_yields(&poll, AUTO));
	assert_false(petal_poll_is_on(&poll));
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
		cmocka_unit_test(
			auto__mostly_sleeps_if_each_yield_costs_a_time_slice),
		cmocka_unit_test(
			spins__with_auto_only_beside_a_lane_and_briefly),
		cmocka_unit_test(
			auto__in_debt_spins_beside_a_lane_but_never_yields),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
