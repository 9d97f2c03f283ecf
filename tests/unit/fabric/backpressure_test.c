/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenes of fabric/log/backpressure.h: workers whose results are larger than their inputs wait for
 * their consumers, and the ring drains without an operator.
 */
#include "tests/sim/private.h"

#define KIB(count) (UINT64_C(count) << 10)

/* Fills the ring with inputs before any worker starts. Returns its size after it has drained. */
static uint64_t drain(const struct sim_shape *shape, unsigned count)
{
	struct sim *sim =
		sim_open(&(struct sim_options){ .journal_bytes = KIB(8192) });
	unsigned ring = sim_create(sim, 1, shape);
	uint64_t data_bytes;

	sim_offer(sim, ring, count, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(2));
	assert_int_equal(sim_take(sim, ring), count);
	data_bytes = sim_config(sim, ring)->data_bytes;
	sim_close(sim);
	return data_bytes;
}

static const struct sim_shape large_results = {
	.data_bytes = KIB(256),
	.result_percent = 20000,
	.consumer_ns = PETAL_MS(20),
};

static void large_results__wait_for_a_slow_consumer(void **state)
{
	(void)state;
	assert_int_equal(drain(&large_results, 1000), KIB(256));
}

static void large_results__pass_a_consumer_group_and_a_stuck_key(void **state)
{
	struct sim_shape shape = large_results;

	(void)state;
	shape.is_followed = true;
	shape.delay_ns = PETAL_S(2);
	shape.stuck_ns = PETAL_S(10);
	assert_int_equal(drain(&shape, 600), KIB(256));
}

static void large_results__pass_inputs_that_have_no_slot(void **state)
{
	struct sim_shape shape = large_results;

	(void)state;
	shape.slots = 4;
	assert_int_equal(drain(&shape, 1000), KIB(256));
}

/* After a failover, all workers may have newer messages than the ring's oldest. */
static void full_ring__drains_through_failovers(void **state)
{
	const struct sim_shape shape = { .consumer_ns = PETAL_MS(2) };

	(void)state;
	for (uint64_t seed = 1; seed <= petal_test_rounds(3); seed++) {
		struct sim *sim =
			sim_open(&(struct sim_options){ .seed = seed });
		unsigned index = sim_create(sim, 1, &shape);

		sim_offer(sim, index, 2000, PETAL_LEVEL_MEM2);
		sim->rings[index].takes = true;
		sim_programs_wake(&sim->rings[index]);
		for (unsigned kills = 0; kills < 4; kills++) {
			uint32_t primary;

			sim_run(sim, PETAL_MS(200));
			assert_true(sim_unanswered(sim, index) > 0);
			primary = sim_primary(sim, index);
			sim_kill(sim, primary, SIM_PROCESS);
			assert_open(sim, index);
			sim_start(sim, primary);
			assert_whole(sim, index);
		}
		assert_int_equal(sim_take(sim, index), 2000);
		assert_int_equal(sim_config(sim, index)->data_bytes, KIB(64));
		sim_close(sim);
	}
}

static void longest_results__drain(void **state)
{
	const struct sim_shape shape = { .result_percent = 100000,
					 .consumer_ns = PETAL_MS(20) };

	(void)state;
	assert_in_range(drain(&shape, 300), KIB(64), KIB(128));
}

/* As before 0.4.0, the workers may use all of the ring. */
static void jam(struct sim *sim, unsigned index)
{
	struct sim_ring *ring = &sim->rings[index];
	const struct daemon_ring *slot =
		sim_slot(&sim->nodes[sim_primary(sim, index)], ring);

	sim_put(sim, index, 500, PETAL_LEVEL_MEM2);
	ring->takes = true;
	sim_programs_wake(ring);
	for (unsigned still_ms = 0; still_ms < 100;) {
		uint64_t pos = slot->primary.accepted.pos;

		assert_true(sim_now_ns(sim) < SIM_PATIENCE_NS);
		for (unsigned i = 0; i < SIM_PROGRAMS; i++)
			ring->programs[i].handle.ignores_limits = true;
		sim_run(sim, PETAL_MS(1));
		still_ms = pos == slot->primary.accepted.pos &&
					   pos - slot->primary.trim_pos >=
						   KIB(252) - 128
				   ? still_ms + 1
				   : 0;
	}
}

/* One member stays away. */
static void jammed_ring__grows_by_itself(void **state)
{
	struct sim *sim =
		sim_open(&(struct sim_options){ .journal_bytes = KIB(8192) });
	unsigned index = sim_create(sim, 1, &large_results);

	(void)state;
	jam(sim, index);
	sim_kill(sim, 1, SIM_POWER);
	assert_int_equal(sim_take(sim, index), 500);
	assert_marked(sim, "doubles its size");
	assert_int_equal(sim_config(sim, index)->data_bytes, KIB(512));
	sim_start(sim, 1);
	assert_whole(sim, index);
	sim_close(sim);
}

/* Each epoch adds a record, and none lasts long enough to free any. */
static void jammed_ring__opens_when_epochs_have_filled_it(void **state)
{
	struct sim *sim =
		sim_open(&(struct sim_options){ .journal_bytes = KIB(8192) });
	unsigned index = sim_create(sim, 1, &large_results);

	(void)state;
	jam(sim, index);
	sim->rings[index].takes = false;
	for (unsigned n = 0; sim_config(sim, index)->data_bytes == KIB(256);
	     n++) {
		uint32_t primary = sim_primary(sim, index);

		assert_in_range(n, 0, 100);
		sim_kill(sim, primary, SIM_PROCESS);
		sim_start(sim, primary);
		assert_open(sim, index);
	}
	assert_marked(sim, "has no room to begin an epoch");
	assert_int_equal(sim_take(sim, index), 500);
	sim_close(sim);
}

static void jammed_ring__grows_without_a_link_to_the_leader(void **state)
{
	struct sim *sim =
		sim_open(&(struct sim_options){ .journal_bytes = KIB(8192) });
	unsigned index = sim_create(sim, 1, &large_results);
	uint32_t primary = sim->leader % 3 + 1;

	(void)state;
	assert_ok(sim_order(sim, 1,
			    "{'op':'ring-move','name':'r0','primary':%u}",
			    primary));
	sim_cut(sim, primary, sim->leader, true);
	sim_run(sim, PETAL_S(5));
	jam(sim, index);
	for (unsigned i = 0; i < SIM_PROGRAMS; i++)
		sim->rings[index].programs[i].handle.ignores_limits = false;
	assert_int_equal(sim_take(sim, index), 500);
	assert_int_equal(sim_config(sim, index)->data_bytes, KIB(512));
	sim_close(sim);
}

/* The ring could not grow while a member was catching up, and it never caught up. */
static void member__comes_back_without_a_link_to_the_leader(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ .nodes = 5 });
	unsigned index = 0, i = 0;

	(void)state;
	do
		index = sim_create(sim, 1, &(struct sim_shape){ 0 });
	while (petal_ring_config_member(sim_config(sim, index), sim->leader) >=
	       0);
	while (sim_member(sim, index, i) == sim_primary(sim, index))
		i++;
	sim_cut(sim, sim_primary(sim, index), sim->leader, true);
	sim_run(sim, PETAL_S(5));
	sim_kill(sim, sim_member(sim, index, i), SIM_POWER);
	sim_start(sim, sim_member(sim, index, i));
	sim_put(sim, index, 10, PETAL_LEVEL_MEM3);
	assert_whole(sim, index);
	sim_close(sim);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(large_results__wait_for_a_slow_consumer),
		cmocka_unit_test(
			large_results__pass_a_consumer_group_and_a_stuck_key),
		cmocka_unit_test(large_results__pass_inputs_that_have_no_slot),
		cmocka_unit_test(full_ring__drains_through_failovers),
		cmocka_unit_test(longest_results__drain),
		cmocka_unit_test(jammed_ring__grows_by_itself),
		cmocka_unit_test(jammed_ring__opens_when_epochs_have_filled_it),
		cmocka_unit_test(
			jammed_ring__grows_without_a_link_to_the_leader),
		cmocka_unit_test(
			member__comes_back_without_a_link_to_the_leader),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
