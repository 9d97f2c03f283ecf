/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Five nodes, and a ring that loses two members at once. The last member goes on alone if it cannot
 * lack an acknowledged record. Otherwise it waits for another member, or for an operator.
 */
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

static void lose_two(void)
{
	sim_kill(sim, first, SIM_PROCESS);
	sim_kill(sim, other, SIM_PROCESS);
}

static void assert_others_serve(void)
{
	assert_whole(sim, RING);
	assert_true(is_member(last) && is_member(spares[0]) &&
		    is_member(spares[1]));
}

static void member_with_all_records__goes_on_alone(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM3);
	load(PETAL_LEVEL_MEM2);
	lose_two();
	assert_others_serve();
	assert_marked(sim, "goes on with this member alone");
	assert_all_there(3);
}

static void member_that_may_lack_records__waits_for_an_operator(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM3);
	lose_two();
	assert_waits(last, -PETAL_EDATALOSS, "two members are needed");
	assert_ok(sim_order(sim, last, ACCEPT_LOSS));
	assert_others_serve();
	assert_true(config()->loss.epoch > 1);
	/* The producer may not learn what became of its last messages. */
	assert_true(sim_take(sim, RING) >= 2 * BATCH);
}

/* The primary is back with its disk. One memory lacks records, and the other one is suspended. */
static void member_that_may_have_more__is_waited_for(void)
{
	char why[64];

	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_suspend(sim, last, true);
	sim_run(sim, PETAL_S(1));
	load(PETAL_LEVEL_MEM2);
	sim_suspend(sim, other, true);
	sim_kill(sim, first, SIM_PROCESS);
	sim_suspend(sim, last, false);
	sim_start(sim, first);
	snprintf(why, sizeof(why), "the ring waits for node %u", other);
	assert_waits(last, -PETAL_EDATALOSS, why);
	sim_suspend(sim, other, false);
	assert_whole(sim, RING);
	assert_all_there(3);
}

/* The last member is out, and the two others acknowledge. */
static void degrade(enum petal_level least, enum petal_level now)
{
	begin(5, PETAL_RING_CONFIG_DEGRADE, least);
	load(now);
	sim_kill(sim, last, SIM_PROCESS);
	sim_put(sim, RING, BATCH, now);
	assert_int_equal(config()->degraded.epoch, 2);
	assert_int_equal(config()->degraded.node, last);
	assert_int_equal(config()->level.least, least);
	assert_int_equal(petal_ring_config_least(config()), now);
}

static void member_that_was_out__does_not_go_on(void)
{
	degrade(PETAL_LEVEL_DISK3, PETAL_LEVEL_DISK2);
	lose_two();
	sim_start(sim, last);
	assert_waits(last, -PETAL_EDATALOSS, "two disks are needed");
	sim_start(sim, first);
	sim_start(sim, other);
	assert_whole(sim, RING);
	assert_all_there(4);
}

static void member_that_came_back__goes_on(void)
{
	degrade(PETAL_LEVEL_MEM3, PETAL_LEVEL_MEM2);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_int_equal(config()->epoch, 3);
	assert_int_equal(petal_ring_config_least(config()), PETAL_LEVEL_MEM3);
	/* It has all records again, so it opens the ring when one more member is there. */
	lose_two();
	sim_run(sim, LONG_NS);
	assert_closed(sim, RING);
	assert_int_equal(config()->primary, last);
	assert_int_equal(petal_ring_config_least(config()), PETAL_LEVEL_MEM2);
	sim_start(sim, other);
	assert_open(sim, RING);
	sim_start(sim, first);
	assert_whole(sim, RING);
	assert_all_there(4);
}

static void registry_without_a_majority__lets_nothing_recover(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM3);
	load(PETAL_LEVEL_MEM3);
	lose_two();
	sim_kill(sim, spares[0], SIM_PROCESS);
	sim_run(sim, LONG_NS);
	assert_int_equal(config()->epoch, 1);
	sim_start(sim, spares[0]);
	assert_others_serve();
	assert_all_there(3);
}

/* The third member keeps its memory, so the ring is not recovered from disks alone. */
static void two_power_cuts__lose_nothing_at_disk2(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, seed % 2 == 0 ? other : last, SIM_POWER);
	sim_start(sim, first);
	sim_start(sim, seed % 2 == 0 ? other : last);
	assert_whole(sim, RING);
	assert_int_equal(config()->loss.epoch, 0);
	assert_int_equal(sim_take(sim, RING), BATCH);
}

static void one_disk__is_enough_at_disk3(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_DISK3);
	load(PETAL_LEVEL_MEM2);
	for (uint32_t node = 1; node <= 5; node++)
		sim_kill(sim, node, SIM_PROCESS);
	sim_start(sim, last);
	sim_start(sim, spares[0]);
	sim_start(sim, spares[1]);
	assert_others_serve();
	assert_int_equal(config()->loss.epoch, 0);
	assert_true(sim_take(sim, RING) >= 2 * BATCH);
}

/* The batch looks torn, and yet all three disks had acknowledged it. */
static void one_disk_that_dropped_its_newest_batch__waits(void)
{
	struct sim_directory *directory;

	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_DISK3);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	for (uint32_t node = 1; node <= 5; node++)
		sim_kill(sim, node, SIM_PROCESS);
	directory = &sim->nodes[last].drive.directory;
	directory->journal[directory->newest + 256] ^= 1;
	/* The checker must not ask for three copies, now that the scene has broken one. */
	sim->rings[RING].acked[PETAL_LEVEL_DISK3] = (struct sim_spot){ 0 };
	sim_start(sim, last);
	sim_start(sim, spares[0]);
	sim_start(sim, spares[1]);
	assert_waits(last, -PETAL_EDATALOSS, "batches could not be read");
	sim_kill(sim, last, SIM_PROCESS);
	sim_start(sim, last);
	assert_waits(last, -PETAL_EDATALOSS, "batches could not be read");
	sim_start(sim, first);
	sim_start(sim, other);
	assert_all_there(1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(member_with_all_records__goes_on_alone),
		SCENE(member_that_may_lack_records__waits_for_an_operator),
		SCENE(member_that_may_have_more__is_waited_for),
		SCENE(member_that_was_out__does_not_go_on),
		SCENE(member_that_came_back__goes_on),
		SCENE(registry_without_a_majority__lets_nothing_recover),
		SCENE(two_power_cuts__lose_nothing_at_disk2),
		SCENE(one_disk__is_enough_at_disk3),
		SCENE(one_disk_that_dropped_its_newest_batch__waits),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
