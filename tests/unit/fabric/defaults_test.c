/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The default level, changes of a level, and the guard of stored data
 * (fabric/replica/admin/guard.h), on simulated nodes.
 */
#include <errno.h>

#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define LEVEL "{'op':'ring-level','name':'r0','level':'%s'}"
#define DELETE "{'op':'ring-delete','name':'r0','shards':true,'force':true"
#define PURGE "{'op':'queue-purge','name':'r0','queue':'work'"
#define KEEP "{'op':'queue-keep','name':'r0','queue':'work'"

static void set_disks(enum sim_disk state)
{
	for (uint32_t node = 1; node <= 3; node++)
		sim_disk(sim, node, state);
}

static void cut_power(void)
{
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	set_disks(SIM_DISK_WELL);
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	assert_whole(sim, RING);
}

static void raised_level__covers_earlier_and_later_messages(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	set_disks(SIM_DISK_SLOW);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	assert_ok(sim_order(sim, other, LEVEL, "disk2"));
	assert_false(config()->level.is_changed);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	cut_power();
	assert_all_there(2);
}

static void raised_level__hides_no_loss_before_its_epoch_opens(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	set_disks(SIM_DISK_SLOW);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_errand_begin(sim, first, PETAL_S(10), LEVEL, "disk2");
	while (!config()->level.is_changed)
		sim_run(sim, PETAL_US(50));
	cut_power();
	assert_int_equal(config()->level.least, PETAL_LEVEL_DISK2);
	assert_int_not_equal(config()->loss.epoch, 0);
}

static void level__changes_under_load_and_needs_all_members(void)
{
	begin(3, PETAL_RING_CONFIG_DEGRADE, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
	assert_ok(sim_order(sim, last, LEVEL, "mem3"));
	assert_int_equal(config()->level.epoch, config()->epoch);
	assert_ok(sim_order(sim, last, LEVEL, "mem2"));
	assert_int_equal(config()->level.epoch, 0);
	assert_outcome(sim_order(sim, last, LEVEL, "local"), -EINVAL);
	assert_all_there(3);
	sim_kill(sim, other, SIM_POWER);
	sim_run(sim, PETAL_S(1));
	assert_outcome(sim_order(sim, last, LEVEL, "disk3"), -EHOSTDOWN);
}

static uint64_t lines_of(uint32_t node)
{
	return sim_slot(&sim->nodes[node], &sim->rings[RING])
		->backup.counts.acks;
}

/* A client's default is mem2, which means the ring's least level. */
static void disk_level__costs_a_backup_one_line_for_a_put(void)
{
	uint64_t before;

	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	before = lines_of(other) + lines_of(last);
	for (unsigned i = 0; i < BATCH; i++) {
		sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
		sim_run(sim, PETAL_MS(10));
	}
	assert_in_range(lines_of(other) + lines_of(last) - before, 2 * BATCH,
			2 * BATCH + BATCH / 2);
}

static void disk_level__lets_mem3_pass_a_hung_disk(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	sim_disk(sim, last, SIM_DISK_HUNG);
	sim_offer(sim, RING, 1, PETAL_LEVEL_MEM3);
	sim_run(sim, PETAL_MS(60));
	assert_int_equal(sim_unanswered(sim, RING), 0);
}

static void deletion__needs_an_empty_ring_or_discard(void)
{
	begin(4, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	for (uint32_t node = 1; node <= 4; node++)
		assert_outcome(sim_ask(sim, node, DELETE "}"), -ENOTEMPTY);
	assert_marked(sim, "60 messages wait in ring 'r0'");
	assert_all_there(1);
	assert_ok(sim_ask(sim, spares[0], DELETE "}"));
	assert_null(config());
}

static void deletion__lets_no_put_be_confirmed_after_its_count(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	assert_all_there(1);
	sim_errand_begin(sim, other, PETAL_S(10), DELETE "}");
	while (!sim_slot(&sim->nodes[first], &sim->rings[RING])
			->primary.is_paused)
		sim_run(sim, PETAL_US(10));
	/* The registry never hears of the deletion. */
	sim_isolate(sim, other, true);
	sim_offer(sim, RING, 1, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(10));
	assert_int_equal(sim_unanswered(sim, RING), 1);
	sim_run(sim, LONG_NS);
	assert_int_equal(sim_unanswered(sim, RING), 0);
}

static void deletion__is_refused_without_a_count(void)
{
	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, other, SIM_POWER);
	assert_outcome(sim_ask(sim, last, DELETE "}"), -EAGAIN);
	assert_marked(sim, "cannot count its messages");
	assert_ok(sim_order(sim, last, DELETE ",'discard':true}"));
	assert_null(config());
}

static void purge_and_lower_keep__need_discard(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed, .spills = true });
	sim_create(sim, 1, &(struct sim_shape){ .keep_ms = 3600000 });
	assert_ok(sim_order(sim, 2, KEEP ",'keep_ms':600000}"));
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_run(sim, PETAL_S(5));
	assert_outcome(sim_order(sim, 2, PURGE "}"), -ENOTEMPTY);
	assert_marked(sim, "60 messages wait in queue 'work'");
	assert_outcome(sim_order(sim, 2, PURGE ",'delete':true}"), -ENOTEMPTY);
	assert_outcome(sim_order(sim, 2, KEEP "}"), -ENOTEMPTY);
	assert_outcome(sim_order(sim, 2, KEEP ",'keep_ms':1000}"), -ENOTEMPTY);
	assert_marked(sim, "holds a history of 60 messages");
	assert_ok(sim_order(sim, 2, KEEP ",'keep_ms':300000}"));
	assert_int_equal(sim_read(sim, RING, 0, 0), BATCH);
	assert_all_there(1);
	assert_ok(sim_order(sim, 2, KEEP ",'discard':true}"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(raised_level__covers_earlier_and_later_messages),
		SCENE(raised_level__hides_no_loss_before_its_epoch_opens),
		SCENE(level__changes_under_load_and_needs_all_members),
		SCENE(disk_level__costs_a_backup_one_line_for_a_put),
		SCENE(disk_level__lets_mem3_pass_a_hung_disk),
		SCENE(deletion__needs_an_empty_ring_or_discard),
		SCENE(deletion__lets_no_put_be_confirmed_after_its_count),
		SCENE(deletion__is_refused_without_a_count),
		SCENE(purge_and_lower_keep__need_discard),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
