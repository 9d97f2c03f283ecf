/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A primary that sends heartbeats, but cannot serve its ring, gives the ring up without a restart.
 * Each fault strikes the next primary at each stage of each kind of epoch change, and lasts.
 */
#include "tests/sim/private.h"

#include "fabric/replica/core/slots.h"
#include "tests/unit/fabric/scene.h"

enum change { HAND_OVER, RESIZE, REPAIR, CHANGES };
enum stage { BEFORE, PROPOSED, INHERITED, STAGES };

static uint32_t heir;

static bool has_reached(const struct sim *self, unsigned stage)
{
	const struct daemon_ring *slot =
		sim_slot(&self->nodes[heir], &self->rings[RING]);

	if (stage == PROPOSED)
		return sim_config(self, RING)->epoch > 1;
	return stage == BEFORE ||
	       (slot->config.epoch > 1 && slot->role == DAEMON_PRIMARY);
}

static void begin_change(enum change change)
{
	heir = change == HAND_OVER ? other : first;
	if (change == HAND_OVER)
		sim_errand_begin(sim, first, PETAL_S(2),
				 "{'op':'ring-move','name':'r0','primary':%u}",
				 other);
	else if (change == RESIZE)
		sim_errand_begin(
			sim, first, PETAL_S(2),
			"{'op':'ring-resize','name':'r0','data_bytes':262144}");
	else
		replica_slots_by_id(sim->nodes[first].d, config()->id)->damaged =
			true;
}

static void strike_each_change(void (*strike)(void), enum stage from)
{
	for (unsigned n = 0; n < CHANGES * STAGES; n++) {
		if (n % STAGES < from)
			continue;
		if (n > from)
			sim_close(sim);
		begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
		load(PETAL_LEVEL_MEM2);
		begin_change(n / STAGES);
		assert_true(sim_await(sim, has_reached, n % STAGES));
		strike();
		sim_run(sim, PETAL_MS(100));
		sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
		assert_all_there(4);
		assert_in_range(config()->epoch, 1, 6);
	}
}

static void fail_disk(void)
{
	sim_disk(sim, heir,
		 seed % 3 == 0   ? SIM_DISK_FULL
		 : seed % 3 == 1 ? SIM_DISK_FAILS
				 : SIM_DISK_HUNG);
}

static void primary__loses_its_disk(void)
{
	strike_each_change(fail_disk, BEFORE);
}

static void starve(void)
{
	sim_starve(sim, heir, true);
}

static void primary__gets_no_memory(void)
{
	strike_each_change(starve, BEFORE);
}

/* As after bytes that make no sense. A scribble would show only when a program puts. */
static void halt(void)
{
	struct daemon_ring *slot =
		replica_slots_by_id(sim->nodes[heir].d, config()->id);

	slot->primary.halted = true;
	petal_store(&slot->log.marks->state, PETAL_LOG_HALTED, PETAL_RELAXED);
	sim_node_wake(&sim->nodes[heir]);
}

static void primary__halts_before_its_epoch_opens(void)
{
	strike_each_change(halt, INHERITED);
}

/* Only the starved node has the last records, which no producer has seen acknowledged. */
static void best_log__has_no_memory(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_starve(sim, first, true);
	sim_isolate(sim, first, true);
	sim_cut(sim, first, other, false);
	sim_suspend(sim, other, true);
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_MS(5));
	sim_disconnect(sim, first, other);
	begin_change(REPAIR);
	sim_isolate(sim, first, false);
	sim_suspend(sim, other, false);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	assert_all_there(3);
	assert_in_range(config()->epoch, 1, 6);
}

/* The backups come back after the halt, so none of them has joined when the primary gives up. */
static void primary__halts_while_its_backups_are_away(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_kill(sim, other, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
	sim_run(sim, PETAL_S(1));
	heir = first;
	halt();
	sim_run(sim, PETAL_S(1));
	sim_start(sim, other);
	if (seed % 2 == 0)
		sim_start(sim, last);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	assert_all_there(2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(primary__loses_its_disk),
		SCENE(primary__gets_no_memory),
		SCENE(primary__halts_before_its_epoch_opens),
		SCENE(best_log__has_no_memory),
		SCENE(primary__halts_while_its_backups_are_away),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
