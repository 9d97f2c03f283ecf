/* SPDX-License-Identifier: Apache-2.0 */
/* Records go bad in the memory of both backups, and then the primary is lost. */
#include "tests/unit/fabric/scene.h"

static void put_and_damage(uint32_t node)
{
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(1));
	assert_true(sim_damage(sim, RING, node));
}

static void different_records__are_repaired_by_the_other_backup(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	put_and_damage(other);
	put_and_damage(last);
	sim_kill(sim, first, SIM_PROCESS);
	assert_all_there(2);
	assert_marked(sim, "is repaired");
	sim_start(sim, first);
	assert_whole(sim, RING);
}

static void same_record__closes_the_ring_until_the_third_disk_is_back(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	put_and_damage(other);
	assert_true(sim_damage(sim, RING, last));
	sim_kill(sim, first, SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	assert_marked(sim, "'r0' is halted: record lsn");
	assert_waits(sim_member(sim, RING, 0), -PETAL_ECORRUPT,
		     "no other member that is up has it intact");
	sim_start(sim, first);
	assert_all_there(1);
	assert_marked(sim, "is repaired");
	assert_whole(sim, RING);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(different_records__are_repaired_by_the_other_backup),
		SCENE(same_record__closes_the_ring_until_the_third_disk_is_back),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
