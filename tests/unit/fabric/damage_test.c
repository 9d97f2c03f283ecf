/* SPDX-License-Identifier: Apache-2.0 */
/* Memory goes bad, and then another copy is lost. No node is restarted to help. */
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

static unsigned reads;

static void put_and_damage(uint32_t node)
{
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(1));
	assert_true(sim_damage(sim, RING, node));
}

static int read_nothing(struct petal_journal *journal, uint64_t ring,
			uint64_t after_pos, petal_journal_visit visit,
			void *arg)
{
	(void)journal;
	(void)ring;
	(void)after_pos;
	(void)visit;
	(void)arg;
	return -PETAL_ECORRUPT;
}

static void fail_reads(uint32_t node)
{
	sim->nodes[node].d->world.journal.read = read_nothing;
}

static int read_counted(struct petal_journal *journal, uint64_t ring,
			uint64_t after_pos, petal_journal_visit visit,
			void *arg)
{
	reads++;
	return petal_journal_read(journal, ring, after_pos, visit, arg);
}

static void count_reads(uint32_t node)
{
	reads = 0;
	sim->nodes[node].d->world.journal.read = read_counted;
}

/* The checker compares each byte that a taker gets. */
static void waiting_message__is_repaired_before_a_taker_gets_it(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	put_and_damage(first);
	assert_all_there(1);
	assert_marked(sim, "is repaired");
	assert_whole(sim, RING);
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
	fail_reads(other);
	fail_reads(last);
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

/* The readable disk is the heir's for some seeds, and its backup's for the others. */
static void same_record__is_repaired_from_either_disk(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	put_and_damage(other);
	assert_true(sim_damage(sim, RING, last));
	fail_reads(seed % 2 == 0 ? other : last);
	sim_kill(sim, first, SIM_DISK);
	assert_all_there(1);
	assert_marked(sim, "is repaired");
}

static void long_record__is_read_once_for_all_its_parts(void)
{
	const struct daemon_ring *slot;
	uint64_t pos;

	sim = sim_open(&(struct sim_options){
		.seed = seed, .nodes = 3, .journal_bytes = 4 << 20 });
	sim_create(sim, 1,
		   &(struct sim_shape){ .data_bytes = 512 << 10,
					.message_bytes = 16000 });
	slot = sim_slot(&sim->nodes[1], &sim->rings[RING]);
	do {
		sim_take(sim, RING);
		pos = slot->primary.accepted.pos;
		sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	} while (slot->primary.accepted.pos - pos < 2 * DAEMON_PART_BYTES);
	sim_run(sim, PETAL_MS(100));
	for (uint32_t node = 2; node <= 3; node++) {
		assert_true(sim_damage(sim, RING, node));
		count_reads(node);
	}
	sim_kill(sim, 1, SIM_DISK);
	sim_take(sim, RING);
	assert_marked(sim, "is repaired");
	assert_int_equal(reads, 1);
}

/* A record at mem2 loses both its copies, and no disk has it. */
static void record_on_no_disk__is_reported_as_lost(void)
{
	struct daemon_ring *slot;
	uint64_t pos;

	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_isolate(sim, last, true);
	sim_disk(sim, first, SIM_DISK_HUNG);
	sim_disk(sim, other, SIM_DISK_HUNG);
	sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_MS(100)); /* both journals hang in this batch */
	slot = sim_slot(&sim->nodes[other], &sim->rings[RING]);
	pos = slot->backup.cursor.pos;
	sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
	petal_log_at(&slot->log, pos)[sizeof(struct petal_record_durable)] ^= 1;
	sim_kill(sim, first, SIM_POWER);
	sim_run(sim, PETAL_S(3));
	sim_isolate(sim, last, false);
	sim_disk(sim, first, SIM_DISK_WELL);
	sim_disk(sim, other, SIM_DISK_WELL);
	assert_waits(other, -PETAL_ECORRUPT, "is damaged on this node");
	sim_start(sim, first);
	assert_whole(sim, RING);
	assert_marked(sim, "offers the log on its disk");
	assert_true(sim_take(sim, RING) > BATCH);
	assert_int_not_equal(config()->loss.epoch, 0);
}

/* Only the primary and one backup have the second batch. The one halts, and the other dies. */
static void halt_and_lose(enum petal_level level, enum sim_death death)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, level);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_take(sim, RING);
	sim_isolate(sim, last, true);
	for (unsigned i = 0; i < BATCH; i += 3)
		sim_put(sim, RING, 3, PETAL_LEVEL_DISK2);
	assert_true(sim_scribble(sim, RING));
	sim_run(sim, PETAL_MS(seed % 3 * 50)); /* it may hand the ring over */
	sim_kill(sim, other, death);
	sim_isolate(sim, last, false);
}

static void halted_primary__offers_its_disk(void)
{
	halt_and_lose(PETAL_LEVEL_DISK2, SIM_DISK);
	count_reads(first);
	assert_all_there(2);
	assert_true(reads > 1); /* in steps, so that other rings go on */
	assert_marked(sim, "offers the log on its disk");
	sim_start(sim, other);
	assert_whole(sim, RING);
}

static void halted_primary__does_not_count_as_memory(void)
{
	halt_and_lose(PETAL_LEVEL_MEM2, SIM_DISK);
	assert_waits(last, -PETAL_EDATALOSS, "the ring waits for node");
	sim_start(sim, other);
	assert_whole(sim, RING);
	assert_int_equal(sim_take(sim, RING), 2 * BATCH);
	assert_int_not_equal(config()->loss.epoch, 0);
}

static void halted_primary__tries_an_unreadable_disk_once(void)
{
	halt_and_lose(PETAL_LEVEL_MEM2, SIM_POWER);
	fail_reads(first);
	sim_run(sim, LONG_NS);
	assert_int_equal(sim_marks(sim, "the journal has no usable log"), 1);
	sim_start(sim, other);
	assert_whole(sim, RING);
	assert_int_equal(sim_take(sim, RING), 2 * BATCH);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(waiting_message__is_repaired_before_a_taker_gets_it),
		SCENE(different_records__are_repaired_by_the_other_backup),
		SCENE(same_record__closes_the_ring_until_the_third_disk_is_back),
		SCENE(same_record__is_repaired_from_either_disk),
		SCENE(long_record__is_read_once_for_all_its_parts),
		SCENE(record_on_no_disk__is_reported_as_lost),
		SCENE(halted_primary__offers_its_disk),
		SCENE(halted_primary__does_not_count_as_memory),
		SCENE(halted_primary__tries_an_unreadable_disk_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
