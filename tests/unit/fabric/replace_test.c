/* SPDX-License-Identifier: Apache-2.0 */
/* Four nodes, a ring on three, and an operator who replaces a member by the fourth node. */
#include "tests/unit/fabric/scene.h"

#define REPLACE "{'op':'ring-replace','name':'r0','from':%u,'to':%u}"

static void begin_loaded(void)
{
	begin(4, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
}

static void assert_refused(uint32_t at, uint32_t from, uint32_t to,
			   const char *why)
{
	assert_true(sim_ask(sim, at, REPLACE, from, to) < 0);
	assert_marked(sim, why);
}

static void mistakes__change_nothing(void)
{
	begin_loaded();
	assert_refused(other, last, spares[0], "only the ring's primary");
	assert_refused(first, first, spares[0], "is the ring's primary");
	assert_refused(first, last, other, "a member of the ring already");
	assert_refused(first, last, 200, "no node of that number");
	sim_kill(sim, spares[0], SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	assert_refused(first, last, spares[0], "the new node is not up");
	sim_run(sim, LONG_NS);
	assert_int_equal(config()->epoch, 1);
	assert_all_there(3);
}

static void replace_last(void)
{
	sim_kill(sim, last, SIM_POWER);
	assert_ok(sim_order(sim, first, REPLACE, last, spares[0]));
	assert_whole(sim, RING);
	assert_true(is_member(spares[0]) && !is_member(last));
}

static void new_member__is_one_of_two_after_a_failover(void)
{
	begin_loaded();
	replace_last();
	sim_start(sim, last);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_kill(sim, first, SIM_DISK);
	assert_all_there(4);
}

static void former_member__is_no_second_member(void)
{
	begin_loaded();
	replace_last();
	sim_start(sim, last);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, spares[0], SIM_POWER);
	sim_run(sim, LONG_NS);
	assert_closed(sim, RING);
	sim_start(sim, first);
	sim_start(sim, spares[0]);
	assert_whole(sim, RING);
	assert_false(is_member(last));
	assert_int_equal(sim_take(sim, RING), 4 * BATCH);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(mistakes__change_nothing),
		SCENE(new_member__is_one_of_two_after_a_failover),
		SCENE(former_member__is_no_second_member),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
