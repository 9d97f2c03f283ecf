/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Backups hold records without a step, in mapped logs or on a device (fabric/replica/core/ways.h).
 */
#include "tests/sim/private.h"

#include "fabric/protocol/replication/device.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/doze.h"
#include "tests/unit/fabric/scene.h"

#define FEW 5u
#define SHORT_NS PETAL_MS(100) /* nobody is missed within this time */
#define SILENCE_NS PETAL_S(3)  /* everybody is */

static bool has_device;

static struct daemon_ring *slot_at(uint32_t node)
{
	return sim_slot(&sim->nodes[node], &sim->rings[RING]);
}

static void begin_mapped(uint32_t mapped, bool keeps)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .mapped = mapped,
					      .has_device = has_device,
					      .keeps = keeps,
					      .heartbeat_ns = PETAL_MS(200) });
	sim_create(sim, 1, &(struct sim_shape){ .data_bytes = 128 << 10 });
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
}

/* These messages are answered before any node misses another. */
static void put_quickly(enum petal_level level)
{
	sim_offer(sim, RING, FEW, level);
	sim_run(sim, SHORT_NS);
	assert_int_equal(sim_unanswered(sim, RING), 0);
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

static void pause_with_a_record(enum sim_point point)
{
	sim_pause(sim, first, point, LONG_NS);
	sim_offer(sim, RING, 1, PETAL_LEVEL_MEM2);
	sim_run(sim, SHORT_NS);
	assert_true(sim_is_paused(sim, first));
}

static void assert_continues_without_acknowledging(void)
{
	const struct daemon_ring *slot = slot_at(first);
	uint64_t accepted_pos = slot->primary.accepted.pos;
	struct petal_log log;

	assert_ok(petal_log_attach(slot->log.segment.fd, 0, &log));
	sim_suspend(sim, first, false);
	sim_run(sim, SHORT_NS);
	assert_true(petal_load(&log.marks->level_pos[PETAL_LEVEL_MEM2],
			       PETAL_RELAXED) < accepted_pos);
	petal_log_close(&log);
}

static void mem3__returns_beside_suspended_backups(void)
{
	begin_mapped(SIM_ALL_NODES, false);
	suspend_backups(true);
	put_quickly(PETAL_LEVEL_MEM3);
	sim_kill(sim, first, SIM_DISK);
	suspend_backups(false);
	sim_start(sim, first);
	assert_keeps(BATCH + FEW);
}

static void mem3__waits_for_a_suspended_backup_on_the_network(void)
{
	begin_mapped(SIM_ALL_NODES & ~(1u << 3), false);
	suspend_backups(true);
	put_quickly(PETAL_LEVEL_MEM2);
	sim_offer(sim, RING, 1, PETAL_LEVEL_MEM3);
	sim_run(sim, SHORT_NS);
	assert_int_equal(sim_unanswered(sim, RING), 1);
	sim_kill(sim, first, SIM_DISK);
	suspend_backups(false);
	sim_start(sim, first);
	assert_keeps(BATCH + FEW + 1);
}

static void depose_at(enum sim_point point)
{
	begin_mapped(SIM_ALL_NODES, false);
	pause_with_a_record(point);
	sim_run(sim, SILENCE_NS);
	assert_open(sim, RING);
	assert_continues_without_acknowledging();
	assert_marked(sim, "finds a gate shut");
	assert_keeps(BATCH + 1);
}

static void primary_deposed_before_its_copy__acknowledges_nothing(void)
{
	depose_at(SIM_BEFORE_COPY);
}

static void primary_deposed_before_the_gate__acknowledges_nothing(void)
{
	depose_at(SIM_BEFORE_GATE);
}

/* Without power, no process is left to shut the gate. */
static void dead_backups__do_not_count(void)
{
	begin_mapped(SIM_ALL_NODES, false);
	pause_with_a_record(SIM_BEFORE_COPY);
	sim_kill(sim, other, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
	assert_continues_without_acknowledging();
	assert_marked(sim, "dead at its gate");
	sim_start(sim, other);
	sim_start(sim, last);
	assert_keeps(BATCH + 1);
}

static void sealed_log__does_not_grow_at_a_restart_with_the_keeper(void)
{
	struct petal_record_cursor sealed, landed;

	begin_mapped(SIM_ALL_NODES, true);
	pause_with_a_record(SIM_BEFORE_COPY);
	sim_isolate(sim, other, true);
	sim_run(sim, SILENCE_NS);
	sim_suspend(sim, first, false);
	sealed = landed = slot_at(other)->backup.cursor;
	assert_ok(petal_record_check(
		petal_log_at(&slot_at(other)->log, sealed.pos),
		petal_log_run(&slot_at(other)->log, sealed.pos, UINT64_MAX),
		&landed));
	sim_kill(sim, other, SIM_PROCESS);
	sim_start(sim, other);
	assert_int_equal(
		sim_check_memory(&sim->nodes[other], &sim->rings[RING]).end.lsn,
		sealed.lsn);
	sim_isolate(sim, other, false);
	assert_keeps(BATCH + 1);
}

/* No process is left that would write the note, and scan for it. */
static void killed_backups__keep_held_records_with_the_keeper(void)
{
	begin_mapped(SIM_ALL_NODES, true);
	suspend_backups(true);
	put_quickly(PETAL_LEVEL_MEM3);
	sim->nodes[other].view.last_word = NULL;
	sim->nodes[last].view.last_word = NULL;
	sim_kill(sim, first, SIM_DISK);
	sim_kill(sim, other, SIM_PROCESS);
	sim_kill(sim, last, SIM_PROCESS);
	sim_start(sim, first);
	sim_run(sim, SILENCE_NS);
	sim_start(sim, other);
	sim_start(sim, last);
	assert_keeps(BATCH + FEW);
}

static void note_after_a_kill__counts_held_records(void)
{
	begin_mapped(SIM_ALL_NODES, false);
	suspend_backups(true);
	put_quickly(PETAL_LEVEL_MEM3);
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, other, SIM_PROCESS);
	sim_kill(sim, last, SIM_PROCESS);
	sim_start(sim, other);
	sim_start(sim, last);
	assert_open(sim, RING);
	assert_int_equal(config()->loss.most, FEW);
}

/* The cut keeps the announcement away. */
static void orderly_stop__writes_held_records(void)
{
	struct sim_node *node;

	begin_mapped(SIM_ALL_NODES, false);
	node = &sim->nodes[other];
	sim_cut(sim, first, other, true);
	put_quickly(PETAL_LEVEL_MEM3);
	assert_true(slot_at(other)->backup.cursor.lsn <
		    slot_at(first)->primary.accepted.lsn);
	assert_ok(sim_stop(sim, other));
	sim_disk_read(node);
	assert_int_equal(node->drive.copies[RING].end.lsn,
			 slot_at(first)->primary.accepted.lsn);
}

static void stuck_journal_at_the_primary__still_announces(void)
{
	begin_mapped(SIM_ALL_NODES, false);
	sim_disk(sim, first, SIM_DISK_HUNG);
	for (unsigned n = 0; n < FEW; n++) {
		sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
		sim_run(sim, PETAL_MS(10));
		assert_int_equal(slot_at(other)->backup.disk_pos,
				 slot_at(first)->primary.accepted.pos);
	}
}

static void idle_ring__rests_and_wakes(void)
{
	begin_mapped(SIM_ALL_NODES, false);
	for (enum petal_level level = PETAL_LEVEL_MEM2;
	     level < PETAL_LEVEL_COUNT; level++) {
		sim_run(sim, 3 * DAEMON_DOZE_NS);
		for (uint32_t node = 1; node <= 3; node++) {
			assert_true(replica_awake_sleeps(slot_at(node)));
			assert_true(replica_doze_is_agreed(slot_at(node)));
		}
		put_quickly(level);
		assert_int_equal(slot_at(last)->backup.disk_pos,
				 slot_at(first)->primary.accepted.pos);
	}
}

/* The backup's scan would end at the bad copy for ever. */
static void overwrite(enum sim_spoil how)
{
	begin_mapped(SIM_ALL_NODES, false);
	sim_spoil(sim, first, how);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	assert_marked(sim, "a producer overwrites");
	assert_keeps(2 * BATCH);
}

static void bad_copy__does_not_count_and_is_replaced(void)
{
	overwrite(SIM_SPOIL_BRIEFLY);
}

static void overwritten_record__does_not_count_and_is_dropped(void)
{
	overwrite(SIM_SPOIL_FOR_GOOD);
}

static void restarted_backups__shut_their_gates_on_the_device(void)
{
	begin_mapped(SIM_ALL_NODES, false);
	pause_with_a_record(SIM_BEFORE_COPY);
	sim_kill(sim, other, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
	sim_start(sim, other);
	sim_start(sim, last);
	sim_suspend(sim, first, false);
	assert_marked(sim, "finds a gate shut");
	assert_keeps(BATCH + 1);
}

static void extent__stays_until_its_dead_backup_is_removed(void)
{
	const uint64_t bytes = 128 << 10;
	uint32_t spare = 2;

	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = 4,
					      .mapped = SIM_ALL_NODES,
					      .has_device = true });
	sim_create(sim, 1, &(struct sim_shape){ .data_bytes = bytes });
	first = sim_member(sim, RING, 0);
	last = sim_member(sim, RING, 2);
	while (is_member(spare))
		spare++;
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_kill(sim, last, SIM_POWER);
	sim_run(sim, SILENCE_NS);
	assert_ok(sim_order(sim, first,
			    "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
			    last, spare));
	sim_run(sim, LONG_NS);
	assert_int_equal(sim->nodes[first].device->used_bytes, 3 * bytes);
	assert_ok(sim_order(sim, first, "{'op':'node-remove','name':'n%u'}",
			    last));
	sim_run(sim, SILENCE_NS);
	assert_int_equal(sim->nodes[first].device->used_bytes, 2 * bytes);
	assert_keeps(BATCH);
}

int main(void)
{
	const struct CMUnitTest by_memory[] = {
		SCENE(dead_backups__do_not_count),
		SCENE(sealed_log__does_not_grow_at_a_restart_with_the_keeper),
	};
	const struct CMUnitTest by_device[] = {
		SCENE(restarted_backups__shut_their_gates_on_the_device),
		SCENE(extent__stays_until_its_dead_backup_is_removed),
	};
	const struct CMUnitTest tests[] = {
		SCENE(mem3__returns_beside_suspended_backups),
		SCENE(mem3__waits_for_a_suspended_backup_on_the_network),
		SCENE(primary_deposed_before_its_copy__acknowledges_nothing),
		SCENE(primary_deposed_before_the_gate__acknowledges_nothing),
		SCENE(killed_backups__keep_held_records_with_the_keeper),
		SCENE(note_after_a_kill__counts_held_records),
		SCENE(orderly_stop__writes_held_records),
		SCENE(stuck_journal_at_the_primary__still_announces),
		SCENE(idle_ring__rests_and_wakes),
		SCENE(bad_copy__does_not_count_and_is_replaced),
		SCENE(overwritten_record__does_not_count_and_is_dropped),
	};
	int failed = cmocka_run_group_tests(tests, NULL, NULL) +
		     cmocka_run_group_tests(by_memory, NULL, NULL);

	has_device = true;
	return failed + cmocka_run_group_tests(tests, NULL, NULL) +
	       cmocka_run_group_tests(by_device, NULL, NULL);
}
