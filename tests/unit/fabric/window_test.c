/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The window of writes, on a simulated link with a bandwidth, a delay and a queue. With real nodes:
 * petal bench distance.
 */
#include "tests/check.h"

#include "fabric/protocol/replication/window.h"

#define RINGS_MAX 8u
#define FLIGHTS 256u

struct link {
	uint64_t write_ns; /* the link is busy with one write for so long */
	uint64_t trip_ns;
	unsigned rings;
	struct petal_window window;
	uint64_t now_ns, free_ns;
	struct {
		uint64_t begun_ns, end_ns;
		unsigned ring, flights;
	} flights[FLIGHTS];
	uint64_t begun, ended;
	unsigned writes[RINGS_MAX];
	/* The results of the last run. */
	uint64_t done[RINGS_MAX];
	uint64_t longest_wait_ns;
};

static void begin_writes(struct link *l, unsigned ring)
{
	while (petal_window_allows(&l->window, l->writes[ring], l->rings)) {
		uint64_t wait_ns =
			l->free_ns > l->now_ns ? l->free_ns - l->now_ns : 0;
		unsigned at = l->begun % FLIGHTS;

		l->free_ns = l->now_ns + wait_ns + l->write_ns;
		l->flights[at].begun_ns = l->now_ns;
		l->flights[at].end_ns = l->free_ns + l->trip_ns;
		l->flights[at].ring = ring;
		l->flights[at].flights = (unsigned)(++l->begun - l->ended);
		l->writes[ring]++;
		if (wait_ns > l->longest_wait_ns)
			l->longest_wait_ns = wait_ns;
	}
}

static void end_write(struct link *l)
{
	unsigned at = l->ended++ % FLIGHTS;

	l->now_ns = l->flights[at].end_ns;
	l->writes[l->flights[at].ring]--;
	l->done[l->flights[at].ring]++;
	petal_window_ended(&l->window, l->flights[at].begun_ns, l->now_ns,
			   l->flights[at].flights);
}

/* All rings have records all the time. Returns the percentage of the time that the link is busy. */
static uint64_t run(struct link *l, uint64_t for_ns)
{
	uint64_t end_ns = l->now_ns + for_ns, before = l->ended;

	memset(l->done, 0, sizeof(l->done));
	l->longest_wait_ns = 0;
	while (l->now_ns < end_ns) {
		for (unsigned ring = 0; ring < l->rings; ring++)
			begin_writes(l, ring);
		assert_true(l->begun - l->ended <= PETAL_WINDOW_MOST);
		end_write(l);
	}
	return (l->ended - before) * l->write_ns * 100 / for_ns;
}

static void window__fills_a_long_link_within_some_round_trips(void **state)
{
	struct link l = { PETAL_MS(1), PETAL_MS(20), .rings = 1 };

	(void)state;
	run(&l, 8 * l.trip_ns);
	assert_in_range(run(&l, PETAL_S(60)), 99, 100);
	assert_true(l.longest_wait_ns < l.trip_ns);
}

/* With 100 Mbit/s, each further write would delay the heartbeats by 21 ms. */
static void window__stays_small_on_a_slow_link(void **state)
{
	struct link l = { PETAL_MS(21), PETAL_US(200), .rings = 1 };

	(void)state;
	run(&l, PETAL_S(1));
	assert_in_range(run(&l, PETAL_S(100)), 99, 100);
	assert_true(l.longest_wait_ns < PETAL_WINDOW_LEAST * l.write_ns);
}

static void window__shrinks_when_the_link_becomes_slow(void **state)
{
	struct link l = { PETAL_US(100), PETAL_MS(20), .rings = 1 };

	(void)state;
	run(&l, PETAL_S(1));
	assert_int_equal(l.writes[0] + 1, PETAL_WINDOW_MOST);
	l.write_ns = PETAL_MS(21);
	run(&l, PETAL_S(2));
	run(&l, PETAL_S(60));
	assert_true(l.longest_wait_ns < PETAL_WINDOW_LEAST * l.write_ns);
}

static void window__follows_a_route_that_has_become_longer(void **state)
{
	struct link l = { PETAL_MS(1), PETAL_MS(1), .rings = 1 };

	(void)state;
	run(&l, PETAL_S(1));
	l.trip_ns = PETAL_MS(20);
	assert_true(run(&l, PETAL_WINDOW_STALE_NS) < 50);
	while (l.ended < l.begun)
		end_write(&l);
	assert_true(run(&l, PETAL_S(10)) > 95);
}

static void window__is_shared_equally_by_the_rings(void **state)
{
	struct link l = { PETAL_US(100), PETAL_MS(20), .rings = 5 };

	(void)state;
	run(&l, PETAL_S(10));
	for (unsigned ring = 1; ring < l.rings; ring++)
		assert_in_range(l.done[ring], l.done[0] - 20, l.done[0] + 20);
	assert_true(l.done[0] > 2 * PETAL_WINDOW_LEAST * 480);
}

static void window__does_not_grow_while_no_ring_fills_it(void **state)
{
	struct petal_window window = { 0 };

	(void)state;
	for (uint64_t n = 0; n < 1000; n++)
		petal_window_ended(&window, PETAL_MS(20) * n,
				   PETAL_MS(20) * (n + 1), 1);
	assert_false(petal_window_allows(&window, PETAL_WINDOW_LEAST, 1));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			window__fills_a_long_link_within_some_round_trips),
		cmocka_unit_test(window__stays_small_on_a_slow_link),
		cmocka_unit_test(window__shrinks_when_the_link_becomes_slow),
		cmocka_unit_test(
			window__follows_a_route_that_has_become_longer),
		cmocka_unit_test(window__is_shared_equally_by_the_rings),
		cmocka_unit_test(window__does_not_grow_while_no_ring_fills_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
