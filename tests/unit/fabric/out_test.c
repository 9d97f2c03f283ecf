/* SPDX-License-Identifier: Apache-2.0 */
/* A member stays away under load at mem3. The ring degrades, blocks, or replaces the member. */
#include "tests/unit/fabric/scene.h"

static void lose_a_backup(enum petal_ring_config_out when_out)
{
	begin(4, when_out, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM3);
	sim_kill(sim, last, SIM_PROCESS);
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	sim_run(sim, MEMBER_OUT_NS - PETAL_MS(100));
	assert_int_equal(config()->epoch, 1);
	sim_run(sim, LONG_NS);
}

static void degrade__goes_on_with_two_members(void)
{
	lose_a_backup(PETAL_RING_CONFIG_DEGRADE);
	assert_int_equal(config()->epoch, 2);
	assert_int_equal(config()->degraded.node, last);
	assert_int_equal(sim_unanswered(sim, RING), 0);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_int_equal(config()->epoch, 3);
	assert_all_there(4);
}

static void block__waits_for_the_member(void)
{
	lose_a_backup(PETAL_RING_CONFIG_BLOCK);
	assert_int_equal(config()->epoch, 1);
	assert_int_equal(config()->degraded.epoch, 0);
	assert_true(sim_unanswered(sim, RING) >= BATCH);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_all_there(4);
}

static void replace__takes_a_spare_or_says_that_there_is_none(void)
{
	lose_a_backup(PETAL_RING_CONFIG_REPLACE);
	assert_whole(sim, RING);
	assert_true(is_member(spares[0]) && !is_member(last));
	assert_int_equal(sim_marks(sim, "takes the place of node"), 1);
	assert_int_equal(sim_unanswered(sim, RING), 0);

	sim_kill(sim, spares[0], SIM_PROCESS);
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	sim_run(sim, LONG_NS);
	assert_int_equal(sim_marks(sim, "no node can take its place"), 1);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_true(is_member(last) && !is_member(spares[0]));
	assert_int_equal(config()->degraded.epoch, 0);
	assert_all_there(5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(degrade__goes_on_with_two_members),
		SCENE(block__waits_for_the_member),
		SCENE(replace__takes_a_spare_or_says_that_there_is_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
