/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A node that has lost its directory has forgotten which primaries it had left. It must not serve
 * such a primary again, which would then hand out messages that others have finished.
 */
#include "tests/unit/fabric/scene.h"

static unsigned times_served(uint32_t node, uint32_t epoch)
{
	char line[64];

	snprintf(line, sizeof(line), "n%u: ring 'r0': the primary in epoch %u ",
		 node, epoch);
	return sim_marks(sim, line);
}

/* Node @lost comes back without its directory, and meets only a primary that was cut off. */
static void lose(uint32_t lost, unsigned restarts)
{
	uint32_t old = sim_primary(sim, RING), epoch = config()->epoch;
	unsigned served = times_served(lost, epoch);

	assert_true(served > 0);
	load(PETAL_LEVEL_MEM2);
	sim_isolate(sim, old, true);
	sim_run(sim, PETAL_S(5));
	assert_open(sim, RING);
	assert_true(config()->epoch > epoch);
	for (uint32_t node = 1; node <= 4; node++) {
		if (node != old)
			sim_kill(sim, node,
				 node == lost ? SIM_DISK : SIM_PROCESS);
	}
	sim_isolate(sim, old, false);
	sim_start(sim, lost);
	for (unsigned i = 0; i < restarts; i++) {
		sim_run(sim, PETAL_S(1));
		sim_kill(sim, lost, SIM_PROCESS);
		sim_start(sim, lost);
	}
	sim_run(sim, LONG_NS);
	assert_closed(sim, RING);
	assert_int_equal(times_served(lost, epoch), served);
	for (uint32_t node = 1; node <= 4; node++) {
		if (!sim_is_up(sim, node))
			sim_start(sim, node);
	}
	assert_whole(sim, RING);
	assert_int_equal(times_served(lost, epoch), served);
	assert_int_equal(sim_take(sim, RING), 3 * BATCH);
}

/*
 * Nodes 1 to 3 vote in the registry, and node 4 stands by. The ring is on 1, 2 and 4, and beyond
 * its first epoch, because only then does a primary call the members that have not come.
 */
static void begin_on_1_2_4(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed, .nodes = 4 });
	sim_kill(sim, 3, SIM_PROCESS);
	sim_run(sim, PETAL_S(2));
	sim_create(sim, 1, &(struct sim_shape){ .data_bytes = 128 << 10 });
	sim_start(sim, 3);
	assert_ok(sim_order(sim, 1,
			    "{'op':'ring-move','name':'r0','primary':2}"));
	assert_whole(sim, RING);
}

static void voter__serves_no_former_primary(void)
{
	begin_on_1_2_4();
	lose(1, 0);
}

static void node_that_stands_by__serves_none_after_a_restart_either(void)
{
	begin_on_1_2_4();
	lose(4, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(voter__serves_no_former_primary),
		SCENE(node_that_stands_by__serves_none_after_a_restart_either),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
