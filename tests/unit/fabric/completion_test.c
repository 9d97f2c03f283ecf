/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A primary counts its completed writes (fabric/replica/core/completion.h). The simulator checks
 * I4.
 */
#include "tests/sim/private.h"

#include "tests/unit/fabric/scene.h"

#define FEW 5u
#define SHORT_NS PETAL_MS(100)

static struct daemon_ring *slot_at(uint32_t node)
{
	return sim_slot(&sim->nodes[node], &sim->rings[RING]);
}

/* No node is missed for several seconds. */
static void begin_with(struct sim_shape shape)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 80 << 20,
					      .completes = SIM_ALL_NODES,
					      .heartbeat_ns = PETAL_S(1) });
	sim_run(sim, 2 * SHORT_NS);
	/* The registry's leader would be the first to know of each epoch. */
	sim_create(sim, sim->leader % 3 + 1, &shape);
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
	sim_put(sim, RING, FEW, PETAL_LEVEL_DISK3);
}

static void begin_small(void)
{
	begin_with((struct sim_shape){ .data_bytes = 128 << 10 });
}

static void assert_keeps(unsigned count)
{
	assert_whole(sim, RING);
	assert_int_equal(sim_take(sim, RING), count);
	assert_int_equal(config()->loss.epoch, 0);
}

static void suspend_backups(bool is_suspended)
{
	sim_suspend(sim, other, is_suspended);
	sim_suspend(sim, last, is_suspended);
}

static void mem3__takes_two_writes_beside_suspended_backups(void)
{
	begin_small();
	suspend_backups(true);
	for (unsigned n = 0; n < FEW; n++) {
		uint64_t writes = slot_at(first)->primary.counts.writes;

		sim_offer(sim, RING, 1, PETAL_LEVEL_MEM3);
		sim_run(sim, SHORT_NS / FEW);
		assert_int_equal(sim_unanswered(sim, RING), 0);
		assert_int_equal(slot_at(first)->primary.counts.writes - writes,
				 2);
	}
	sim_kill(sim, first, SIM_DISK);
	suspend_backups(false);
	sim_start(sim, first);
	assert_keeps(2 * FEW);
}

static void depose_at(enum sim_point point)
{
	begin_small();
	sim_pause(sim, first, point, LONG_NS);
	sim_offer(sim, RING, 1, PETAL_LEVEL_MEM2);
	sim_run(sim, SHORT_NS);
	assert_true(sim_is_paused(sim, first));
	sim_run(sim, LONG_NS);
	assert_int_not_equal(config()->primary, first);
	sim_suspend(sim, first, false);
	assert_keeps(FEW + 1);
}

static void primary_deposed_before_its_copy__loses_nothing(void)
{
	depose_at(SIM_BEFORE_COPY);
}

static void primary_deposed_before_the_gate__loses_nothing(void)
{
	depose_at(SIM_BEFORE_GATE);
}

/* The writes of a new connection land before the backup has taken START. */
static void backup_that_has_not_started__does_not_count(void)
{
	const struct petal_primary_member *member;

	begin_small();
	member = &slot_at(first)
			  ->primary.replication.members[slot_at(other)->self];
	sim_disconnect(sim, other, first);
	while (member->attached)
		sim_run(sim, PETAL_US(10));
	while (!member->attached)
		sim_run(sim, PETAL_US(10));
	sim_suspend(sim, other, true);
	assert_false(slot_at(other)->backup.started);
	sim_offer(sim, RING, 1, PETAL_LEVEL_MEM3);
	sim_run(sim, SHORT_NS);
	assert_int_equal(sim_unanswered(sim, RING), 1);
	sim_suspend(sim, other, false);
	assert_keeps(FEW + 1);
}

/* Its adapter would go on completing writes while its last records go to the disk. */
static void backup_that_stops__does_not_count(void)
{
	begin_small();
	sim_disk(sim, other, SIM_DISK_HUNG);
	sim_put(sim, RING, FEW, PETAL_LEVEL_MEM3);
	sim_node_term(&sim->nodes[other]);
	sim_run(sim, SHORT_NS);
	assert_true(sim_is_up(sim, other));
	sim_offer(sim, RING, 1, PETAL_LEVEL_MEM3);
	sim_run(sim, SHORT_NS);
	assert_int_equal(sim_unanswered(sim, RING), 1);
}

/* The registry has the next epoch, and its primary does not know that yet. */
static void resize_behind_the_primary(void)
{
	begin_small();
	sim_errand_begin(
		sim, first, LONG_NS,
		"{'op':'ring-resize','name':'r0','data_bytes':262144}");
	while (config()->epoch == 1)
		sim_run(sim, PETAL_US(10));
	sim_suspend(sim, first, true);
	assert_int_equal(slot_at(first)->config.epoch, 1);
	sim_run(sim, SHORT_NS);
	assert_true(slot_at(other)->backup.started);
	assert_int_equal(slot_at(other)->config.epoch, 1);
}

static void resize__waits_for_the_primary_and_keeps_the_connection(void)
{
	resize_behind_the_primary();
	sim_suspend(sim, first, false);
	sim_offer(sim, RING, FEW, PETAL_LEVEL_MEM3);
	assert_keeps(2 * FEW);
	assert_int_equal(config()->epoch, 2);
	assert_int_equal(sim->nodes[other].d->counts.shut_out, 0);
}

static void resize__shuts_a_silent_primary_out(void)
{
	resize_behind_the_primary();
	sim_run(sim, PETAL_S(1));
	assert_int_equal(sim->nodes[other].d->counts.shut_out, 1);
	assert_true(slot_at(other)->config.epoch > 1);
	sim_suspend(sim, first, false);
	assert_keeps(FEW);
}

/* Return: how many of the messages have to wait for the backups. */
static unsigned put_long_ones(uint64_t copy_bytes)
{
	unsigned unanswered;

	begin_with((struct sim_shape){ .data_bytes = 4 << 20,
				       .message_bytes = 16000,
				       .has_long_ones = true });
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		slot_at(first)->primary.replication.members[i].copy_bytes =
			copy_bytes;
	suspend_backups(true);
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	sim_run(sim, 5 * SHORT_NS);
	unanswered = sim_unanswered(sim, RING);
	suspend_backups(false);
	assert_keeps(FEW + BATCH);
	return unanswered;
}

static void more_than_the_staging_area__needs_no_answer(void)
{
	assert_int_equal(put_long_ones(PETAL_LOG_LONG_BYTES), 0);
}

/* Each second message is too long here, and the short ones count only behind it. */
static void long_record__holds_back_later_ones(void)
{
	assert_in_range(put_long_ones(8192), BATCH - 1, BATCH);
}

static void bad_copy__does_not_count_and_is_replaced(void)
{
	begin_small();
	sim_spoil(sim, first, SIM_SPOIL_BRIEFLY);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	assert_marked(sim, "a producer overwrites");
	assert_keeps(FEW + BATCH);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(mem3__takes_two_writes_beside_suspended_backups),
		SCENE(primary_deposed_before_its_copy__loses_nothing),
		SCENE(primary_deposed_before_the_gate__loses_nothing),
		SCENE(backup_that_has_not_started__does_not_count),
		SCENE(backup_that_stops__does_not_count),
		SCENE(resize__waits_for_the_primary_and_keeps_the_connection),
		SCENE(resize__shuts_a_silent_primary_out),
		SCENE(more_than_the_staging_area__needs_no_answer),
		SCENE(long_record__holds_back_later_ones),
		SCENE(bad_copy__does_not_count_and_is_replaced),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
