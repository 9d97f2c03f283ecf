/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A second failure hits a ring during its recovery. The ring keeps what the levels promise, and
 * reports each loss. Most assertions are those of the simulator's checker.
 */
#include "tests/sim/private.h"
#include "tests/sim/sim.h"
#include "tests/unit/fabric/scene.h"

#define RUN_UNTIL(condition)                                             \
	for (uint64_t end_ns = sim_now_ns(sim) + LONG_NS; !(condition);) \
	SIM_EXPECT(sim, petal_kernel_step(sim->kernel, end_ns),          \
		   "this does not happen: " #condition)

static void assert_reports_loss(void)
{
	assert_open(sim, RING);
	assert_true(config()->loss.epoch > 1);
	sim_take(sim, RING);
}

static void survivor_is_lost__next_heir_does_not_go_on_alone(void)
{
	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM3);
	load(PETAL_LEVEL_MEM3);
	sim_isolate(sim, first, true);
	sim_isolate(sim, other, true);
	RUN_UNTIL(sim_marks(sim, "goes on with this member alone") == 1);
	sim_kill(sim, last, SIM_POWER);
	sim_isolate(sim, first, false);
	sim_isolate(sim, other, false);
	RUN_UNTIL(config()->primary != last);
	assert_int_equal(config()->source, PETAL_RING_CONFIG_MEMORY);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_all_there(3);
}

static void primary_that_loses_both_backups__replaces_them(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM3);
	load(PETAL_LEVEL_MEM3);
	sim_kill(sim, other, SIM_DISK);
	sim_kill(sim, last, SIM_DISK);
	RUN_UNTIL(is_member(spares[0]) && is_member(spares[1]));
	assert_whole(sim, RING);
	assert_all_there(3);
}

/* The two others may have gone on without it, unless each record needs all three. */
static void primary_that_loses_both_backups__waits_below_mem3(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
	sim_kill(sim, other, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
	sim_run(sim, LONG_NS);
	assert_int_equal(config()->epoch, 1);
}

/* The epoch of the two disks cannot open, because the level waits for a third member. */
static void survivor_of_a_recovery_from_disks__reports_its_loss(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM3);
	load(PETAL_LEVEL_MEM3);
	/* A disk with a torn batch would wait for the third one. */
	sim_run(sim, PETAL_MS(50));
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, other, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
	sim_start(sim, other);
	sim_start(sim, last);
	RUN_UNTIL(sim_marks(sim, "is recovered from disks") == 1);
	sim_run(sim, PETAL_MS(500));
	sim_kill(sim, config()->primary, SIM_POWER);
	assert_reports_loss();
	assert_marked(sim, "goes on with this member alone");
}

static void second_disk_is_lost_in_a_recovery__loss_is_reported(void)
{
	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_kill(sim, last, SIM_POWER);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill(sim, first, SIM_DISK);
	sim_kill(sim, other, SIM_POWER);
	sim_start(sim, first);
	sim_start(sim, other);
	sim_start(sim, last);
	RUN_UNTIL(config()->epoch == 2);
	sim_kill(sim, other, SIM_DISK);
	sim_start(sim, other);
	assert_reports_loss();
}

/* Two members know that they lack nothing. But one of them was replaced by a node with more. */
static void former_member__cannot_bound_a_loss(void)
{
	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_disk(sim, spares[0], SIM_DISK_FAILS);
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		last, spares[0]);
	RUN_UNTIL(is_member(spares[0]));
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	assert_ok(sim_stop(sim, last));
	assert_ok(sim_stop(sim, other));
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_kill(sim, first, SIM_DISK);
	sim_kill(sim, spares[0], SIM_POWER);
	sim_start(sim, first);
	sim_start(sim, other);
	sim_start(sim, last);
	sim_start(sim, spares[0]);
	assert_reports_loss();
	assert_marked(sim, "former member comes back");
}

static bool has_joined(uint32_t node)
{
	const struct daemon_ring *slot =
		sim_slot(&sim->nodes[node], &sim->rings[RING]);

	return slot != NULL && slot->backup.started;
}

/* START gives a backup the primary's table of sessions before the records. */
static void heir_that_was_catching_up__confirms_only_its_records(void)
{
	const struct petal_backup *heir;

	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_kill(sim, other, SIM_POWER);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill(sim, last, SIM_POWER);
	sim_offer(sim, RING, 8, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_MS(50));
	sim_start(sim, last);
	sim_slow(sim, last, SIM_SLOW_LINK);
	RUN_UNTIL(has_joined(last));
	sim_isolate(sim, first, true);
	sim_kill(sim, first, SIM_DISK);
	sim_slow(sim, last, SIM_SLOW_NOT);
	sim_run(sim, PETAL_S(1));
	heir = &sim_slot(&sim->nodes[last], &sim->rings[RING])->backup;
	assert_true(heir->cursor.pos < heir->whole_pos);
	sim_isolate(sim, first, false);
	sim_start(sim, first);
	sim_start(sim, other);
	assert_reports_loss();
}

/* Creates a ring that shares one member with the first ring, and lets that member be "other". */
static unsigned create_neighbour(void)
{
	unsigned ring = sim_create(
		sim, spares[0], &(struct sim_shape){ .message_bytes = 1500 });
	uint32_t members[] = { first, other, last };

	for (unsigned i = 0; i < 3; i++) {
		if (petal_ring_config_member(sim_config(sim, ring),
					     members[i]) < 0)
			continue;
		other = members[i];
		first = members[(i + 1) % 3];
		last = members[(i + 2) % 3];
	}
	assert_ok(sim_order(sim, config()->primary,
			    "{'op':'ring-move','name':'r0','primary':%u}",
			    first));
	assert_whole(sim, RING);
	return ring;
}

/* The ring is closed and empty, and another ring needs the space of its last batch. */
static void disk_without_its_last_batch__knows_where_the_log_ends(void)
{
	unsigned busy;

	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	busy = create_neighbour();
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_kill(sim, last, SIM_POWER);
	assert_int_equal(sim_take(sim, RING), BATCH);
	sim_run(sim, PETAL_S(1));
	sim_kill(sim, first, SIM_DISK);
	for (unsigned i = 0; i < 16; i++) {
		sim_put(sim, busy, BATCH, PETAL_LEVEL_DISK3);
		sim_take(sim, busy);
	}
	/* A power cut in the middle of a write would rightly be reported as a possible loss. */
	sim_run(sim, PETAL_S(1));
	/* The second start has to find what the first one has found. */
	for (unsigned i = 0; i < 2; i++) {
		sim_kill(sim, other, SIM_POWER);
		sim_start(sim, other);
		sim_run(sim, PETAL_S(1));
	}
	sim_start(sim, first);
	sim_start(sim, last);
	assert_whole(sim, RING);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	assert_all_there(2);
}

/* The two others cannot tell this from a power cut of all three. */
static void last_memory_is_out_of_reach__disks_go_on_and_report_a_loss(void)
{
	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_disk(sim, other, SIM_DISK_HUNG);
	sim_disk(sim, last, SIM_DISK_HUNG);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	sim_isolate(sim, first, true);
	/* The writes in flight end, because a torn one would make the disks wait. */
	sim_disk(sim, other, SIM_DISK_WELL);
	sim_disk(sim, last, SIM_DISK_WELL);
	sim_kill(sim, other, SIM_PROCESS);
	sim_kill(sim, last, SIM_PROCESS);
	sim_kill(sim, other, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
	sim_start(sim, other);
	sim_start(sim, last);
	RUN_UNTIL(config()->epoch > 1);
	assert_reports_loss();
}

/* Only one memory is lost, so a record at mem2 must survive. It is with the silent primary. */
static void lagging_memory_and_a_disk__wait_for_the_primary(void)
{
	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_isolate(sim, last, true);
	sim_disk(sim, other, SIM_DISK_HUNG);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_isolate(sim, last, false);
	sim_isolate(sim, first, true);
	sim_disk(sim, other, SIM_DISK_WELL);
	sim_kill(sim, other, SIM_PROCESS);
	sim_kill(sim, other, SIM_POWER);
	sim_start(sim, other);
	sim_run(sim, LONG_NS);
	assert_int_equal(config()->epoch, 1);
	sim_isolate(sim, first, false);
	assert_whole(sim, RING);
	assert_all_there(2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(survivor_is_lost__next_heir_does_not_go_on_alone),
		SCENE(primary_that_loses_both_backups__replaces_them),
		SCENE(primary_that_loses_both_backups__waits_below_mem3),
		SCENE(survivor_of_a_recovery_from_disks__reports_its_loss),
		SCENE(second_disk_is_lost_in_a_recovery__loss_is_reported),
		SCENE(former_member__cannot_bound_a_loss),
		SCENE(heir_that_was_catching_up__confirms_only_its_records),
		SCENE(disk_without_its_last_batch__knows_where_the_log_ends),
		SCENE(last_memory_is_out_of_reach__disks_go_on_and_report_a_loss),
		SCENE(lagging_memory_and_a_disk__wait_for_the_primary),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
