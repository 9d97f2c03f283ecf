/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where a ring's memory and disks have room, and where they have none: who
 * holds whom back, a log that is journalled again, disks that fail.
 */
#include "tests/unit/fabric/primary.h"

#define POS_OFFSET 32u /* in a queue's slot */

/* ---- space ---- */

static void space__many_laps_of_a_small_ring(void **state)
{
	struct duo *f = *state;
	struct petal_message message;
	static uint8_t bytes[12000];
	uint64_t random = 5;

	while (end_of(f) < 40 * DUO_DATA_BYTES) {
		uint32_t length =
			(uint32_t)(petal_test_random(&random) % sizeof(bytes));

		memset(bytes, (int)length, sizeof(bytes));
		assert_true(trio_put(&f->source, WORK, bytes, length) > 0);
		trio_rest(&f->t);
		assert_int_equal(trio_take(&f->worker, WORK, &message), 0);
		assert_int_equal(message.length, length);
		assert_memory_equal(message.bytes, bytes, length);
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	assert_true(f->t.primary.counts.padding > 0);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	assert_true(end_of(f) - f->t.primary.head.pos < DUO_DATA_BYTES / 64);
	assert_int_equal(f->t.disks[1].batch_count, f->t.disks[2].batch_count);
}

static unsigned fill(struct duo *f)
{
	static const uint8_t bytes[1000];
	unsigned count = 0;

	while (trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0) {
		trio_rest(&f->t);
		count++;
		assert_true(count < 100000);
	}
	return count;
}

static void space__backup_that_lags_holds_the_producer_back(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];
	uint64_t head;

	f->t.hold[TRIO_ACK][2] = true;
	fill(f);
	head = f->t.primary.head.pos;
	assert_true(reached(f, PETAL_LEVEL_MEM2));
	assert_false(reached(f, PETAL_LEVEL_MEM3));
	assert_int_equal(trio_put(&f->source, 0, bytes, sizeof(bytes)), 0);
	f->t.hold[TRIO_ACK][2] = false;
	trio_rest(&f->t);
	assert_true(f->t.primary.head.pos > head);
	assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
}

/* Nobody waits for a disk that failed, and everybody for its memory. */
static void
space__backup_without_a_disk_holds_the_producer_back_too(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];

	f->t.disks[2].failed = true;
	put(f, 0, "it learns it now");
	trio_rest(&f->t);
	assert_true(f->t.primary.replication.members[2].disk_failed);
	f->t.hold[TRIO_ACK][2] = true;
	fill(f);
	assert_true(f->t.primary.head.pos <=
		    f->t.primary.replication.members[2].memory_pos);
	f->t.hold[TRIO_ACK][2] = false;
	trio_rest(&f->t);
	assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
}

static void space__backup_that_is_away_holds_nobody_back(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];

	trio_cut(&f->t, 2);
	for (unsigned i = 0; i < 500; i++) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	assert_true(reached(f, PETAL_LEVEL_DISK2));
	assert_false(reached(f, PETAL_LEVEL_MEM3));
}

static void space__write_under_way_keeps_its_bytes(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];
	struct trio_flight *first, *second;

	for (unsigned i = 0; i < 2; i++) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		for (unsigned n = 0; n < 16; n++)
			trio_step(&f->t);
	}
	first = trio_find(&f->t, TRIO_WRITE, 1);
	assert_non_null(first);
	second = first + 1;
	while (second->kind != TRIO_WRITE || second->member != 1 ||
	       !second->used)
		second++;
	/* All has arrived, but only the later write is told about. */
	trio_deliver(&f->t, first, UINT64_MAX);
	trio_deliver(&f->t, second, UINT64_MAX);
	trio_complete(&f->t, second);
	f->t.hold[TRIO_WRITE][1] = true;
	trio_rest(&f->t);
	assert_true(f->t.primary.replication.members[1].memory_pos >
		    first->pos);
	assert_true(f->t.primary.replication.members[1].wrote_pos <=
		    first->pos);
	f->t.hold[TRIO_WRITE][1] = false;
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.replication.members[1].wrote_pos,
			 end_of(f));
}

static void space__waits_for_the_disk_of_an_attached_backup(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];

	f->t.hold_disk[1] = true;
	fill(f);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	f->t.hold_disk[1] = false;
	trio_rest(&f->t);
	assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void step__batch_for_the_disk_is_bounded(void **state)
{
	struct trio_options big = options;
	static const uint8_t bytes[65536];
	struct duo *f;

	big.data_bytes = UINT64_C(16) << 20;
	setup_with(state, &big);
	f = *state;
	duo_link(f);
	for (unsigned i = 0; i < 3; i++)
		f->t.hold_disk[i] = true;
	while (end_of(f) < big.data_bytes / 4 * 3) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	for (unsigned i = 0; i < 3; i++) {
		f->t.hold_disk[i] = false;
		trio_disk_end(&f->t, i, 0);
	}
	trio_step(&f->t);
	trio_step_backup(&f->t, 1);
	/* The journal takes no more than a part of its file in one piece. */
	for (unsigned i = 0; i < 2; i++) {
		assert_true(f->t.disks[i].busy);
		assert_true(f->t.disks[i].to.pos - f->t.disks[i].from.pos <=
			    UINT64_C(4) << 20);
	}
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	teardown(state);
}

static void space__orders_may_be_ahead_of_a_slow_backup_for_ever(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];

	f->t.hold[TRIO_WRITE][2] = true;
	while (end_of(f) < 3 * DUO_DATA_BYTES) {
		struct trio_flight *flight = trio_find(&f->t, TRIO_WRITE, 2);
		uint64_t pos = f->t.members[2].backup.cursor.pos;

		/* It gets the record before when it hears of this one. */
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		f->t.now_ns += PETAL_MS(60);
		trio_rest(&f->t);
		if (flight == NULL)
			continue;
		trio_deliver(&f->t, flight, UINT64_MAX);
		trio_complete(&f->t, flight);
		trio_rest(&f->t);
		assert_true(f->t.members[2].backup.cursor.pos > pos);
		assert_true(f->t.members[2].backup.cursor.pos < end_of(f));
	}
}

/* All members would trim to there, and nobody could begin a log with it. */
static void space__table_that_lies_moves_nothing(void **state)
{
	struct duo *f = *state;

	for (unsigned i = 0; i < 3; i++) {
		struct petal_message message;
		uint64_t *pos, waits_pos;

		put(f, WORK, "done");
		waits_pos = end_of(f);
		put(f, WORK, "waits");
		trio_rest(&f->t);
		message = take(&f->worker, WORK, "done");
		/* In the second slot. */
		pos = (void *)((uint8_t *)f->t.log.queues[WORK - 1].slots + 64 +
			       POS_OFFSET);
		*pos = (const uint64_t[]){ 0, *pos + 64, end_of(f) + 64 }[i];
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
		assert_ok(f->t.step);
		assert_int_equal(f->t.primary.trim_pos, waits_pos);
		teardown(state);
		setup(state);
		f = *state;
	}
}

/* ---- a log is journalled again ---- */

/* Where the primary has trimmed, the others know at the next order. */
static void order_trim(struct duo *f)
{
	f->t.now_ns += PETAL_MS(60);
	trio_rest(&f->t);
}

/* One message is done, one waits; returns that one, leased. */
static struct petal_message put_two(struct duo *f)
{
	struct petal_message message;

	put(f, WORK, "done");
	put(f, WORK, "waits");
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "done");
	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "waits");
	order_trim(f);
	assert_int_equal(f->t.primary.trim_pos, message.pos);
	return message;
}

static void renew__what_is_left_is_written_and_d_stands_still(void **state)
{
	struct duo *f = *state;
	uint64_t from = put_two(f).pos, end = end_of(f);

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		assert_ok(trio_renew(&f->t, i));
		f->t.hold_disk[i] = true;
	}
	trio_rest(&f->t);
	put(f, 0, "meanwhile");
	trio_rest(&f->t);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		assert_true(f->t.disks[i].busy);
		assert_int_equal(f->t.disks[i].from.pos, from);
		assert_int_equal(f->t.disks[i].to.pos, end);
	}
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_int_equal(trio_level(&f->t, PETAL_LEVEL_DISK3), end);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		f->t.hold_disk[i] = false;
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

/* Half of it is durable, and says nothing: the run before does. */
static void renew__does_not_count_before_it_is_whole(void **state)
{
	struct trio_options big = options;
	static const uint8_t bytes[65536];
	struct duo *f;
	uint64_t end;

	big.data_bytes = UINT64_C(16) << 20;
	setup_with(state, &big);
	f = *state;
	duo_link(f);
	put(f, WORK, "waits");
	trio_rest(&f->t);
	take(&f->worker, WORK, "waits");
	while (end_of(f) < big.data_bytes / 4 * 3) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	end = end_of(f);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		f->t.hold_disk[i] = true;
		assert_ok(trio_renew(&f->t, i));
	}
	trio_rest(&f->t);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		assert_true(trio_disk_end(&f->t, i, 0));
	put(f, 0, "meanwhile");
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.replication.disk_pos, end);
	assert_int_equal(f->t.members[1].backup.disk_pos, end);
	assert_true(f->t.disks[1].busy && f->t.disks[1].from.pos < end);
	/* With its memory gone, the disk still has all of it. */
	trio_crash(&f->t, 1, true);
	assert_int_equal(f->t.members[1].backup.disk_pos, end);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		f->t.hold_disk[i] = false;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	teardown(state);
}

/* It is done, and on disk; but a journal reads it once more. */
static void renew__nothing_that_it_reads_is_written_over(void **state)
{
	struct duo *f = *state;
	struct petal_message message = put_two(f);

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		assert_ok(trio_renew(&f->t, i));
		f->t.hold_disk[i] = true;
	}
	trio_rest(&f->t);
	assert_true(forward(f, &message, 0, NULL) > 0);
	fill(f);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		f->t.hold_disk[i] = false;
	trio_rest(&f->t);
	order_trim(f);
	put(f, 0, "there is room again");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void renew__ends_where_the_disk_fails(void **state)
{
	struct duo *f = *state;

	put_two(f);
	assert_ok(trio_renew(&f->t, 1));
	f->t.hold_disk[1] = true;
	trio_rest(&f->t);
	assert_true(trio_disk_end(&f->t, 1, -EIO));
	fill(f);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_false(petal_renewal_goes_on(&f->t.members[1].backup.renewal));
}

/* ---- disks that fail ---- */

static void disk__own_failure_freezes_d_and_memory_goes_on(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];
	uint64_t disk_pos;

	put(f, 0, "before");
	trio_rest(&f->t);
	disk_pos = f->t.primary.replication.disk_pos;
	put(f, 0, "lost on disk");
	assert_true(trio_disk_end(&f->t, 0, -EIO));
	/* Laps: it does not hold the ring back. */
	while (end_of(f) < 3 * DUO_DATA_BYTES) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	assert_int_equal(f->t.primary.replication.disk_pos, disk_pos);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_true(reached(f, PETAL_LEVEL_DISK2)); /* the two others */
	assert_int_equal(trio_level(&f->t, PETAL_LEVEL_DISK3), disk_pos);
}

/* The journal may have met its error with another ring's batch. */
static void disk__refusal_of_a_batch_freezes_too(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];

	trio_rest(&f->t);
	for (unsigned i = 0; i < 3; i++)
		f->t.disks[i].failed = true;
	for (unsigned i = 0; i < 300; i++) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	assert_true(f->t.primary.replication.journal_frozen);
	assert_true(f->t.members[1].backup.journal_frozen);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_false(reached(f, PETAL_LEVEL_DISK2));
}

static void disk__full_one_waits_and_goes_on(void **state)
{
	struct duo *f = *state;

	f->t.disks[0].full = f->t.disks[1].full = true;
	put(f, WORK, "waits");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_false(reached(f, PETAL_LEVEL_DISK2));
	f->t.disks[0].full = f->t.disks[1].full = false;
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

/*
 * The ring is full because of a backup's disk, which fails then: there is no
 * record any more whose acknowledgement could carry the news.
 */
static void disk__failure_of_a_backup_is_told_without_a_record(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];

	f->t.hold_disk[1] = true;
	fill(f);
	assert_int_equal(trio_put(&f->source, 0, bytes, sizeof(bytes)), 0);
	assert_true(trio_disk_end(&f->t, 1, -EIO));
	trio_rest(&f->t);
	assert_true(f->t.primary.replication.members[1].disk_failed);
	assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
	for (unsigned i = 0; i < 300; i++) {
		put(f, 0, "on");
		trio_rest(&f->t);
	}
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_true(reached(f, PETAL_LEVEL_DISK2));
	assert_false(reached(f, PETAL_LEVEL_DISK3));
}

/* A batch of the log that was is no news about the log that is. */
static void disk__batch_from_before_a_new_start_does_not_count(void **state)
{
	struct duo *f = *state;
	struct petal_backup *b = &f->t.members[1].backup;
	struct petal_record_cursor start;
	uint64_t end;

	f->t.hold_disk[1] = true;
	for (unsigned i = 0; i < 4; i++)
		put(f, WORK, "batch");
	trio_rest(&f->t);
	assert_true(f->t.disks[1].busy);
	end = f->t.disks[1].to.pos;
	start = (struct petal_record_cursor){ 0 };
	/* From nothing, as the primary says: what is there was another log. */
	assert_int_equal(petal_backup_start(b, &start, end, NULL), 1);
	petal_backup_step(b);
	assert_int_equal(b->cursor.pos, 0);
	petal_backup_journaled(b, end, 0);
	f->t.disks[1].busy = false;
	assert_int_equal(b->disk_pos, 0);
	assert_int_equal(petal_backup_start(b, &start, end, NULL), 0);
	petal_backup_step(b);
	assert_int_equal(b->cursor.pos, 0);
	assert_false(b->whole);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(space__many_laps_of_a_small_ring),
		TEST(space__backup_that_lags_holds_the_producer_back),
		TEST(space__backup_without_a_disk_holds_the_producer_back_too),
		TEST(space__backup_that_is_away_holds_nobody_back),
		TEST(space__write_under_way_keeps_its_bytes),
		TEST(space__orders_may_be_ahead_of_a_slow_backup_for_ever),
		TEST(space__waits_for_the_disk_of_an_attached_backup),
		TEST(space__table_that_lies_moves_nothing),
		cmocka_unit_test(step__batch_for_the_disk_is_bounded),
		TEST(renew__what_is_left_is_written_and_d_stands_still),
		cmocka_unit_test(renew__does_not_count_before_it_is_whole),
		TEST(renew__nothing_that_it_reads_is_written_over),
		TEST(renew__ends_where_the_disk_fails),
		TEST(disk__own_failure_freezes_d_and_memory_goes_on),
		TEST(disk__refusal_of_a_batch_freezes_too),
		TEST(disk__full_one_waits_and_goes_on),
		TEST(disk__failure_of_a_backup_is_told_without_a_record),
		TEST(disk__batch_from_before_a_new_start_does_not_count),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
