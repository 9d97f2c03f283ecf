/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A ring goes on while a disk hangs, and the disk catches up when it is back:
 * petal_primary_thaw(), petal_backup_thaw() and fabric/protocol/replication/pace.h.
 */
#include "tests/unit/fabric/primary.h"

#include "fabric/protocol/replication/pace.h"

static void hang(struct duo *f, unsigned member)
{
	if (member == 0)
		f->t.primary.replication.journal_frozen = true;
	else
		f->t.members[member].backup.journal_frozen = true;
}

static void thaw(struct duo *f, unsigned member)
{
	if (member == 0)
		petal_primary_thaw(&f->t.primary);
	else
		petal_backup_thaw(&f->t.members[member].backup);
}

static uint64_t disk_pos(const struct duo *f, unsigned member)
{
	return member == 0 ? f->t.primary.replication.disk_pos
			   : f->t.members[member].backup.disk_pos;
}

static void rest(struct duo *f)
{
	for (unsigned i = 0; i < 2; i++) {
		f->t.now_ns += PETAL_MS(60);
		trio_rest(&f->t);
	}
}

/* Puts and finishes messages, until the memory was overwritten twice. */
static void lap(struct duo *f)
{
	uint64_t end_pos = end_of(f) + 2 * f->t.data_bytes;

	while (end_of(f) < end_pos) {
		struct petal_message message;

		put(f, WORK, "done");
		trio_rest(&f->t);
		message = take(&f->worker, WORK, "done");
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	rest(f);
	assert_true(reached(f, PETAL_LEVEL_DISK2));
	assert_false(reached(f, PETAL_LEVEL_DISK3));
}

static void thaw__goes_on_where_the_disk_was(void **state)
{
	struct duo *f = *state;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint64_t before = end_of(f);

		hang(f, i);
		put(f, WORK, "waits");
		rest(f);
		assert_int_equal(disk_pos(f, i), before);
		thaw(f, i);
		rest(f);
		assert_int_equal(f->t.disks[i].from.pos, before);
		assert_true(reached(f, PETAL_LEVEL_DISK3));
	}
}

/* No message is left, so the new run needs a record of its own. */
static void thaw__reaches_disk3_in_a_ring_at_rest(void **state)
{
	struct duo *f = *state;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		hang(f, i);
		lap(f);
		thaw(f, i);
		rest(f);
		assert_true(reached(f, PETAL_LEVEL_DISK3));
		assert_false(f->t.primary.replication.members[i].disk_failed);
		trio_check_bytes(&f->t);
	}
}

/* The run before speaks for the disk until the new run has all waiting messages. */
static void assert_counts_only_when_complete(struct duo *f, unsigned member)
{
	uint64_t before = disk_pos(f, member);
	unsigned batches = 0;

	hang(f, member);
	lap(f);
	for (unsigned i = 0; i < 4; i++)
		put(f, WORK, "waits");
	rest(f);
	f->t.primary.replication.batch_bytes = 1;
	f->t.members[1].backup.batch_bytes = 1;
	f->t.hold_disk[member] = true;
	thaw(f, member);
	for (rest(f); f->t.disks[member].busy; rest(f), batches++) {
		assert_int_equal(disk_pos(f, member), before);
		assert_int_equal(
			f->t.primary.replication.members[1].disk_failed,
			member == 1);
		trio_disk_end(&f->t, member, 0);
	}
	assert_int_equal(batches, 4);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	trio_check_bytes(&f->t);
}

static void thaw__counts_the_primary_when_its_run_is_complete(void **state)
{
	assert_counts_only_when_complete(*state, 0);
}

static void thaw__counts_a_backup_when_its_run_is_complete(void **state)
{
	assert_counts_only_when_complete(*state, 1);
}

static void thaw__waits_for_the_batch_in_flight(void **state)
{
	struct duo *f = *state;

	for (unsigned i = 0; i < 2; i++)
		f->t.hold_disk[i] = true;
	put(f, WORK, "hangs");
	rest(f);
	for (unsigned i = 0; i < 2; i++) {
		hang(f, i);
		thaw(f, i);
	}
	assert_true(f->t.primary.replication.journal_frozen);
	assert_true(f->t.members[1].backup.journal_frozen);
}

/* Otherwise the primary would overwrite what the journal reads. */
static void acked__ignores_a_late_report_of_the_hang(void **state)
{
	struct duo *f = *state;
	struct petal_log_line late;

	hang(f, 1);
	rest(f);
	assert_true(petal_log_line_read(&f->t.log.acks[1], &late));
	assert_true(late.words[2] & PETAL_LOG_DISK_FAILED);
	lap(f);
	thaw(f, 1);
	rest(f);
	petal_log_line_write(&f->t.log.acks[1], &late);
	assert_ok(petal_primary_acked(&f->t.primary, 1));
	assert_false(f->t.primary.replication.members[1].disk_failed);
}

/* Returns the size of batches after 20 writes at this speed. */
static uint64_t settled(uint64_t bytes, uint64_t bytes_per_s, uint64_t wait_ns)
{
	for (unsigned i = 0; i < 20; i++)
		bytes = petal_pace_next(bytes, bytes,
					wait_ns + PETAL_S(bytes) / bytes_per_s);
	return bytes;
}

static void pace__follows_the_speed_of_the_disk(void **state)
{
	const uint64_t most = PETAL_LOG_BATCH_BYTES;

	(void)state;
	assert_int_equal(settled(PETAL_PACE_BYTES_MIN, 100000000, 0), most);
	assert_int_equal(
		settled(PETAL_PACE_BYTES_MIN, 100000000, PETAL_MS(600)), most);
	assert_in_range(settled(most, 100000, 0), 140000, 150000);
	assert_int_equal(settled(most, 1000, 0), PETAL_PACE_BYTES_MIN);
	/* A short write says nothing about long ones. */
	assert_int_equal(petal_pace_next(most / 4, 4096, 0), most / 4);
}

static uint64_t piece_for(uint64_t latency_ns, uint64_t bytes_a_second)
{
	uint64_t bytes = PETAL_LOG_BATCH_BYTES;

	for (unsigned i = 0; i < 100; i++)
		bytes = petal_pace_piece(bytes,
					 latency_ns + bytes * PETAL_S(1) /
							      bytes_a_second);
	return bytes;
}

static void piece__is_as_short_as_its_rate_allows(void **state)
{
	(void)state;
	assert_int_equal(piece_for(PETAL_US(200), 300 << 20),
			 PETAL_PACE_BYTES_MIN);
	/* 10 ms of latency and 2.7 ms for the bytes, at 32 MiB a second. */
	assert_in_range(piece_for(PETAL_MS(10), 150 << 20), 350 << 10,
			470 << 10);
	assert_int_equal(piece_for(0, 20 << 20), PETAL_LOG_BATCH_BYTES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(thaw__goes_on_where_the_disk_was),
		TEST(thaw__reaches_disk3_in_a_ring_at_rest),
		TEST(thaw__counts_the_primary_when_its_run_is_complete),
		TEST(thaw__counts_a_backup_when_its_run_is_complete),
		TEST(thaw__waits_for_the_batch_in_flight),
		TEST(acked__ignores_a_late_report_of_the_hang),
		cmocka_unit_test(pace__follows_the_speed_of_the_disk),
		cmocka_unit_test(piece__is_as_short_as_its_rate_allows),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
