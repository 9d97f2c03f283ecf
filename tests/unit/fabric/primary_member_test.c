/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A primary and its backups: how one comes and goes, what its journal gives
 * back, what its line says, and bytes that land late or in pieces.
 */
#include "tests/unit/fabric/primary.h"

/* ---- members come and go ---- */

static void join__backup_with_its_memory_goes_on_where_it_was(void **state)
{
	struct duo *f = *state;
	uint64_t bytes;

	put(f, WORK, "before");
	trio_rest(&f->t);
	trio_cut(&f->t, 1);
	put(f, WORK, "meanwhile");
	trio_rest(&f->t);
	assert_false(reached(f, PETAL_LEVEL_MEM3));
	bytes = f->t.primary.counts.write_bytes;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	assert_int_equal(f->t.primary.counts.write_bytes - bytes, 128);
}

/* Its disk is behind its memory; to believe otherwise would be a lie. */
static void join__disk_of_a_backup_counts_only_as_far_as_it_says(void **state)
{
	struct duo *f = *state;

	f->t.hold_disk[0] = f->t.hold_disk[1] = f->t.hold_disk[2] = true;
	put(f, WORK, "in memory");
	trio_rest(&f->t);
	trio_cut(&f->t, 1);
	f->t.hold_disk[1] = false;
	trio_disk_end(&f->t, 1, 0);
	put(f, WORK, "more");
	trio_rest(&f->t);
	trio_cut(&f->t, 2);
	f->t.hold_disk[0] = false;
	trio_rest(&f->t);
	assert_true(f->t.primary.replication.disk_pos == end_of(f));
	assert_false(reached(f, PETAL_LEVEL_DISK2));
	trio_disk_end(&f->t, 2, -EIO); /* so that it may be linked again */
	assert_true(trio_link(&f->t, 2));
	for (unsigned n = 0; n < 32; n++) {
		trio_step(&f->t);
		assert_false(reached(f, PETAL_LEVEL_DISK2));
	}
	trio_rest(&f->t);
	assert_false(reached(f, PETAL_LEVEL_DISK2));
	assert_int_equal(f->t.bad_acks, 0);
}

static uint64_t disk2_when_member_2_says(struct duo *f, uint64_t disk_pos)
{
	const struct petal_log_line line = { { end_of(f), disk_pos, 0 } };

	petal_log_line_write(&f->t.log.acks[2], &line);
	assert_ok(petal_primary_acked(&f->t.primary, 2));
	petal_primary_step(&f->t.primary, f->t.now_ns);
	return trio_level(&f->t, PETAL_LEVEL_DISK2);
}

/* Before that it is one disk of two that has what was acknowledged. */
static void join__new_disk_counts_when_it_has_what_was_accepted(void **state)
{
	struct duo *f = *state;
	uint64_t before, end;

	put(f, WORK, "kept on three disks");
	trio_rest(&f->t);
	before = end_of(f);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	trio_cut(&f->t, 1);
	trio_crash(&f->t, 2, false);
	f->t.hold_disk[2] = true;
	put(f, WORK, "on one");
	put(f, WORK, "as well");
	trio_rest(&f->t);
	end = end_of(f);
	assert_true(trio_link(&f->t, 2));
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM2));
	assert_int_equal(disk2_when_member_2_says(f, end - 64), before);
	assert_int_equal(disk2_when_member_2_says(f, end), end);
}

static void join__backup_away_too_long_begins_at_the_head(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];

	trio_cut(&f->t, 1);
	for (unsigned i = 0; i < 500; i++) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	assert_true(f->t.members[1].backup.cursor.pos < f->t.primary.head.pos);
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	assert_int_equal(f->t.bad_acks, 0);
}

static uint64_t under_way(const struct duo *f, unsigned member)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < TRIO_FLIGHTS; i++) {
		const struct trio_flight *flight = &f->t.flights[i];

		if (flight->used && flight->kind == TRIO_WRITE &&
		    flight->member == member)
			bytes += flight->length;
	}
	return bytes;
}

/*
 * What it lacks goes to it a MiB at a time, so that whatever else has to go that way
 * waits for no more; and the other one has what is new at once.
 */
static void join__who_lacks_much_gets_it_in_portions(void **state)
{
	static const uint8_t bytes[60000];
	const uint64_t most = UINT64_C(1) << 20;
	struct duo *f = *state;

	trio_cut(&f->t, 1);
	for (unsigned i = 0; i < 50; i++) {
		assert_true(trio_put(&f->source, WORK, bytes, sizeof(bytes)) >
			    0);
		trio_rest(&f->t);
	}
	f->t.hold[TRIO_WRITE][1] = true;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_in_range(under_way(f, 1), most / 2, most);
	put(f, WORK, "new");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM2));
	assert_in_range(under_way(f, 1), most / 2, most);
	/* A longer link gets more. */
	f->t.more_writes = 4;
	trio_rest(&f->t);
	assert_in_range(under_way(f, 1), most + 1, 2 * most);
	f->t.hold[TRIO_WRITE][1] = false;
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void deliver_writes(struct duo *f)
{
	for (unsigned i = 0; i < TRIO_FLIGHTS; i++) {
		struct trio_flight *flight = &f->t.flights[i];

		if (!flight->used || flight->kind != TRIO_WRITE)
			continue;
		trio_deliver(&f->t, flight, UINT64_MAX);
		trio_complete(&f->t, flight);
	}
}

/* Each connection ends when more than 8 KiB are in flight, as if they delayed the heartbeats. */
static void join__backlog_gets_through_a_narrow_link(void **state)
{
	static const uint8_t bytes[1000];
	struct duo *f = *state;
	unsigned losses = 0;

	trio_cut(&f->t, 1);
	for (unsigned i = 0; i < 20; i++) {
		assert_true(trio_put(&f->source, WORK, bytes, sizeof(bytes)) >
			    0);
		trio_rest(&f->t);
	}
	f->t.hold[TRIO_WRITE][1] = true;
	assert_true(trio_link(&f->t, 1));
	for (unsigned n = 0; n < 20; n++) {
		trio_rest(&f->t);
		if (under_way(f, 1) > 8192) {
			trio_cut(&f->t, 1);
			assert_true(trio_link(&f->t, 1));
			losses++;
		} else {
			deliver_writes(f);
		}
	}
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_in_range(losses, 1, 3);
}

/* All is done, and its disk has nothing of that before it has one record more. */
static void join__disk_counts_when_it_has_a_record_of_the_new_log(void **state)
{
	struct duo *f = *state;
	static const uint8_t bytes[1000];
	uint64_t before;

	trio_cut(&f->t, 1);
	do {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	} while (f->t.primary.head.pos < end_of(f));
	before = end_of(f);
	trio_crash(&f->t, 1, false);
	f->t.hold_disk[1] = true;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_true(f->t.primary.replication.members[1].voter);
	assert_true(trio_level(&f->t, PETAL_LEVEL_DISK3) < before);
	f->t.hold_disk[1] = false;
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

/* Its disk was behind, and all is done: there is nothing to journal anew. */
static void join__memory_that_was_kept_says_nothing_of_its_disk(void **state)
{
	struct duo *f = *state;
	struct petal_backup *backup = &f->t.members[1].backup;
	uint64_t before;

	f->t.hold_disk[1] = true;
	put(f, 0, "on its way to the disk");
	trio_rest(&f->t);
	put(f, 0, "in memory");
	trio_rest(&f->t);
	before = end_of(f);
	assert_int_equal(f->t.primary.trim_pos, before);
	assert_true(trio_disk_end(&f->t, 1, 0));
	trio_restart(&f->t, 1);
	/* As petal_backup_resume() finds it. */
	backup->journaled_to = backup->cursor;
	backup->disk_pos = backup->cursor.pos;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_true(trio_level(&f->t, PETAL_LEVEL_DISK3) < before);
	f->t.hold_disk[1] = false;
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void
join__backup_without_its_memory_does_not_count_until_admitted(void **state)
{
	struct duo *f = *state;

	put(f, WORK, "held by 1");
	trio_rest(&f->t);
	trio_cut(&f->t, 2);
	trio_crash(&f->t, 1, false);
	f->t.hold[TRIO_ADMIT][1] = true;
	put(f, WORK, "after the loss");
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	/* It holds everything, and was asked for, and yet does not vote. */
	assert_true(f->t.members[1].backup.cursor.pos == end_of(f));
	assert_non_null(trio_find(&f->t, TRIO_ADMIT, 1));
	assert_false(reached(f, PETAL_LEVEL_MEM2));
	f->t.hold[TRIO_ADMIT][1] = false;
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM2));
}

/* Until then the log of the process before speaks for it, and has no more. */
static void
join__memory_of_a_process_before_counts_when_it_is_whole(void **state)
{
	struct duo *f = *state;
	struct trio_flight *flight;
	uint64_t before;

	f->t.stream = true;
	put(f, WORK, "held by all");
	trio_rest(&f->t);
	before = end_of(f);
	trio_cut(&f->t, 2);
	trio_restart(&f->t, 1);
	put(f, WORK, "meanwhile");
	put(f, WORK, "as well");
	f->t.hold[TRIO_WRITE][1] = true;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	flight = trio_find(&f->t, TRIO_WRITE, 1);
	assert_non_null(flight);
	trio_deliver(&f->t, flight, 128);
	trio_rest(&f->t);
	assert_int_equal(f->t.members[1].backup.cursor.pos, before + 128);
	assert_false(f->t.members[1].backup.whole);
	assert_int_equal(trio_level(&f->t, PETAL_LEVEL_MEM2), before);
	f->t.hold[TRIO_WRITE][1] = false;
	trio_rest(&f->t);
	assert_true(f->t.members[1].backup.whole);
	assert_true(reached(f, PETAL_LEVEL_MEM2));
}

static void join__learner_is_not_proposed_before_it_caught_up(void **state)
{
	struct duo *f = *state;

	put(f, WORK, "old");
	trio_rest(&f->t);
	trio_crash(&f->t, 1, false);
	f->t.hold[TRIO_WRITE][1] = true;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_null(trio_find(&f->t, TRIO_ADMIT, 1));
	assert_false(f->t.primary.replication.members[1].asked);
	f->t.hold[TRIO_WRITE][1] = false;
	trio_rest(&f->t);
	assert_true(f->t.primary.replication.members[1].voter);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void join__crash_during_admission_begins_again(void **state)
{
	struct duo *f = *state;

	trio_crash(&f->t, 1, false);
	f->t.hold[TRIO_ADMIT][1] = true;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	trio_crash(&f->t, 1, false);
	assert_true(trio_link(&f->t, 1));
	f->t.hold[TRIO_ADMIT][1] = false;
	trio_rest(&f->t);
	assert_true(f->t.primary.replication.members[1].voter);
	assert_int_equal(f->t.members[1].votes_as, f->t.members[1].inc);
}

/* ---- from the journal ---- */

static void restore__journal_is_a_prefix_and_only_the_rest_is_sent(void **state)
{
	struct duo *f = *state;
	uint64_t bytes;

	for (unsigned i = 0; i < 50; i++)
		put(f, WORK, "kept on disk");
	trio_rest(&f->t);
	trio_crash(&f->t, 1, true);
	assert_true(f->t.members[1].backup.cursor.pos == end_of(f));
	bytes = f->t.primary.counts.write_bytes;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.counts.write_bytes, bytes);
	assert_true(f->t.primary.replication.members[1].voter);
	put(f, WORK, "and on");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

/* The bytes of a journal, for petal_backup_restore() to be tried on. */
static void journal_fill(struct duo *f)
{
	for (unsigned i = 0; i < 6; i++) {
		put(f, WORK, "a batch each");
		trio_rest(&f->t);
	}
	assert_true(f->t.disks[1].batch_count >= 4);
}

static int restore_batch(struct duo *f, unsigned n, uint64_t trim_pos)
{
	const struct trio_batch *batch = &f->t.disks[1].batches[n];

	return petal_backup_restore(&f->t.members[2].backup, &batch->from,
				    batch->bytes,
				    batch->to_pos - batch->from.pos, trim_pos);
}

/*
 * A log with a hole before it is no prefix, whatever its end looks like: it
 * would be counted for records that it does not hold.
 */
static void
restore__what_begins_after_the_trim_position_is_refused(void **state)
{
	struct duo *f = *state;
	const struct petal_backup *b = &f->t.members[2].backup;
	uint64_t trim_pos, end;

	journal_fill(f);
	trim_pos = f->t.primary.trim_pos;
	assert_true(f->t.disks[1].batches[0].from.pos <= trim_pos);
	trio_crash(&f->t, 2, false);
	assert_outcome(restore_batch(f, 2, trim_pos), -PETAL_ECORRUPT);
	assert_int_equal(b->cursor.pos, 0);
	assert_ok(restore_batch(f, 0, trim_pos));
	assert_ok(restore_batch(f, 1, trim_pos));
	end = b->cursor.pos;
	assert_outcome(restore_batch(f, 3, trim_pos), -PETAL_ECORRUPT);
	assert_int_equal(b->cursor.pos, end);
	assert_int_equal(b->disk_pos, end);
	/* The hole is filled again, and then it is as good as any. */
	memcpy(f->t.disks[2].image, f->t.disks[1].image, DUO_DATA_BYTES);
	assert_true(trio_link(&f->t, 2));
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	/* Where all before a batch is known to be done, it may begin. */
	trio_crash(&f->t, 2, false);
	assert_ok(restore_batch(f, 3, f->t.disks[1].batches[3].from.pos));
}

static void
restore__bytes_that_are_no_records_leave_what_was_there(void **state)
{
	struct duo *f = *state;
	const struct petal_backup *b = &f->t.members[2].backup;
	struct trio_batch *batches = f->t.disks[1].batches;
	struct petal_record_cursor from, before;
	uint64_t random = 3;

	journal_fill(f);
	batches = f->t.disks[1].batches;
	trio_crash(&f->t, 2, false);
	assert_ok(restore_batch(f, 0, UINT64_MAX));
	before = b->cursor;
	for (unsigned n = 0; n < 2000; n++) {
		/* One that follows, and one that would begin anew. */
		const struct trio_batch *batch = &batches[1 + n % 2];
		uint64_t length = batch->to_pos - batch->from.pos;
		uint8_t *bytes = malloc(length);

		memcpy(bytes, batch->bytes, length);
		/* Beyond the commit word, which no CRC covers. */
		bytes[8 + petal_test_random(&random) % 56] ^=
			(uint8_t)(1 + petal_test_random(&random) % 255);
		assert_outcome(petal_backup_restore(&f->t.members[2].backup,
						    &batch->from, bytes, length,
						    UINT64_MAX),
			       -PETAL_ECORRUPT);
		free(bytes);
		assert_memory_equal(&b->cursor, &before, sizeof(before));
		assert_int_equal(b->disk_pos, before.pos);
	}
	from = batches[1].from;
	assert_outcome(petal_backup_restore(&f->t.members[2].backup, &from,
					    batches[1].bytes, 63, UINT64_MAX),
		       -PETAL_ECORRUPT);
	from.epoch++;
	assert_outcome(petal_backup_restore(&f->t.members[2].backup, &from,
					    batches[1].bytes, 64, UINT64_MAX),
		       -PETAL_ECORRUPT);
	assert_ok(restore_batch(f, 1, UINT64_MAX));
}

/* ---- the acknowledgement line ---- */

static void
acked__beyond_what_was_accepted_is_corrupt_and_not_believed(void **state)
{
	struct duo *f = *state;
	uint64_t end = end_of(f);

	lie(f, end + 64, end);
	assert_outcome(petal_primary_acked(&f->t.primary, 1), -PETAL_ECORRUPT);
	lie(f, end, end + 64);
	assert_outcome(petal_primary_acked(&f->t.primary, 1), -PETAL_ECORRUPT);
	lie(f, UINT64_MAX, UINT64_MAX);
	assert_outcome(petal_primary_acked(&f->t.primary, 1), -PETAL_ECORRUPT);
	trio_step(&f->t);
	assert_int_equal(trio_level(&f->t, PETAL_LEVEL_MEM3), end);
}

/*
 * One-sided writes may overtake each other, and may be seen half landed: a
 * line that goes back is old news, not a reason to cut off a good member.
 */
static void acked__going_back_changes_nothing(void **state)
{
	struct duo *f = *state;
	uint64_t end = end_of(f);

	lie(f, 0, 0);
	assert_ok(petal_primary_acked(&f->t.primary, 1));
	assert_int_equal(f->t.primary.replication.members[1].memory_pos, end);
	assert_int_equal(f->t.primary.replication.members[1].disk_pos, end);
	put(f, WORK, "next");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

/* The link ended when the bytes were there and nobody had looked at them. */
static void acked__what_an_earlier_link_left_is_no_lie(void **state)
{
	struct duo *f = *state;
	struct trio_flight *flight;

	put(f, WORK, "first");
	for (unsigned n = 0; n < 16; n++)
		trio_step(&f->t);
	flight = trio_find(&f->t, TRIO_WRITE, 1);
	assert_non_null(flight);
	trio_deliver(&f->t, flight, UINT64_MAX);
	trio_cut(&f->t, 1);
	f->t.hold[TRIO_WRITE][1] = true;
	assert_true(trio_link(&f->t, 1));
	trio_rest(&f->t);
	assert_int_equal(f->t.bad_acks, 0);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

/* One more record for backup 1, which looks at it and posts its line. */
static void put_to_one(struct duo *f, const char *text)
{
	struct trio_flight *flight;

	put(f, WORK, text);
	for (unsigned n = 0; n < 16; n++)
		trio_step(&f->t);
	flight = trio_find(&f->t, TRIO_WRITE, 1);
	assert_non_null(flight);
	trio_deliver(&f->t, flight, UINT64_MAX);
	trio_complete(&f->t, flight);
	trio_step_backup(&f->t, 1);
}

/*
 * A wire reads the line when it has room to, part by part, and the backup may
 * have stored the next by then: a low byte of the one and a high byte of the
 * other are more than either.
 */
static void acked__line_of_two_times_is_not_believed(void **state)
{
	struct duo *f = *state;
	struct trio_flight *first;

	assert_int_equal(end_of(f), 0x40);
	put_to_one(f, "to 0xc0");
	first = trio_find(&f->t, TRIO_ACK, 1);
	assert_non_null(first);
	trio_deliver(&f->t, first, 1);
	put_to_one(f, "to 0x140");
	put(f, WORK, "to 0x1c0, which is not sent");
	trio_deliver(&f->t, first, UINT64_MAX);
	trio_complete(&f->t, first);
	assert_true(f->t.primary.replication.members[1].memory_pos <= 0x140);
	assert_int_equal(f->t.bad_acks, 0);
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void orders__line_of_two_times_is_not_believed(void **state)
{
	struct duo *f = *state;
	struct petal_backup *b = &f->t.members[1].backup;
	struct petal_log_orders *line = f->t.members[1].log.orders;

	for (unsigned i = 0; i < 100; i++) {
		put(f, 0, "done at once");
		f->t.now_ns += PETAL_MS(60);
		trio_rest(&f->t);
	}
	put(f, WORK, "not done");
	trio_rest(&f->t);
	assert_true(b->trim_pos > 0);
	assert_true(b->trim_pos < b->cursor.pos);
	petal_store(&line->trim_pos, b->cursor.pos, PETAL_RELAXED);
	petal_backup_step(b);
	assert_true(b->trim_pos < b->cursor.pos);
}

static void acked__of_a_member_that_left_is_ignored(void **state)
{
	struct duo *f = *state;

	trio_cut(&f->t, 1);
	lie(f, UINT64_MAX, UINT64_MAX);
	assert_ok(petal_primary_acked(&f->t.primary, 1));
}

/* ---- bytes that land late ---- */

/*
 * No CRC of a record covers what lies between its payload and the next line,
 * nor the payload of a padding. If the backup went on before these have
 * landed, they would change under its journal.
 */
static void land__record_counts_when_its_last_byte_is_there(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;
	struct trio_flight *flight;
	uint64_t before = end_of(f);

	f->t.stream = true;
	memset(petal_log_at(&f->t.members[1].log, before), 0xa5, 128);
	assert_ok(trio_claim(&f->source, 5, &claim));
	memset((uint8_t *)claim.record + 64, 0x5a, 64);
	trio_publish(&f->source, &claim, 0, WORK, 5);
	for (unsigned n = 0; n < 16; n++)
		trio_step(&f->t);
	flight = trio_find(&f->t, TRIO_WRITE, 1);
	assert_non_null(flight);
	while (!flight->landed) {
		trio_deliver(&f->t, flight, 1);
		trio_step_backup(&f->t, 1);
		if (!flight->landed)
			assert_int_equal(f->t.members[1].backup.cursor.pos,
					 before);
	}
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void land__payload_of_a_padding_is_not_sent(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;
	uint64_t before = end_of(f), bytes = f->t.primary.counts.write_bytes;

	memset(petal_log_at(&f->t.members[1].log, before), 0xa5, 4096);
	assert_ok(trio_claim(&f->source, 3000, &claim));
	memset(trio_payload(&claim), 0x5a, 3000);
	assert_ok(petal_mpsc_abort(&f->source.log.ring, &claim));
	put(f, WORK, "after it");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	/* A header and a record of two lines, to two backups. */
	assert_int_equal(f->t.primary.counts.write_bytes - bytes,
			 2 * (64 + 128));
	assert_int_equal(*petal_log_at(&f->t.members[1].log, before + 64),
			 0xa5);
	take(&f->worker, WORK, "after it");
}

static void land__torn_write_counts_only_when_whole(void **state)
{
	struct duo *f = *state;
	static uint8_t bytes[10000];
	uint64_t random = 1;

	for (unsigned n = 0; n < 200; n++) {
		struct trio_flight *flight;

		memset(bytes, (int)n, sizeof(bytes));
		trio_put(
			&f->source, 0, bytes,
			(uint32_t)(petal_test_random(&random) % sizeof(bytes)));
		trio_step(&f->t);
		for (flight = trio_find(&f->t, TRIO_WRITE, 1);
		     flight != NULL && !flight->landed;) {
			trio_deliver(&f->t, flight,
				     petal_test_random(&random) % 300);
			trio_step_backup(&f->t, 1);
			trio_check_bytes(&f->t);
		}
		trio_rest(&f->t);
	}
}

/* ---- news ---- */

static void news__are_what_a_step_would_find(void **state)
{
	struct duo *f = *state;
	struct petal_backup *b = &f->t.members[1].backup;
	struct trio_flight *flight;

	assert_false(petal_backup_news(b));
	put(f, WORK, "new");
	flight = trio_find(&f->t, TRIO_WRITE, 1);
	while (flight == NULL) {
		trio_step(&f->t);
		flight = trio_find(&f->t, TRIO_WRITE, 1);
	}
	assert_false(petal_backup_news(b));
	trio_deliver(&f->t, flight, UINT64_MAX);
	assert_true(petal_backup_news(b));
	petal_backup_step(b);
	assert_false(petal_backup_news(b));
	assert_false(petal_primary_news(&f->t.primary));
	flight = trio_find(&f->t, TRIO_ACK, 1);
	assert_non_null(flight);
	trio_deliver(&f->t, flight, UINT64_MAX);
	assert_true(petal_primary_news(&f->t.primary));
	assert_ok(petal_primary_acked(&f->t.primary, 1));
	assert_false(petal_primary_news(&f->t.primary));
}

static void news__long_record_is_looked_at_when_it_may_be_whole(void **state)
{
	struct duo *f = *state;
	struct petal_backup *b = &f->t.members[1].backup;
	const uint32_t length = PETAL_LOG_LONG_BYTES + 1000;
	uint8_t *bytes = calloc(1, length);
	struct trio_flight *flight = NULL;
	uint64_t pos;

	f->t.stream = true;
	bytes[0] = 1;
	assert_true(trio_put(&f->source, 0, bytes, length) > 0);
	while (flight == NULL) {
		trio_step(&f->t);
		flight = trio_find(&f->t, TRIO_WRITE, 1);
	}
	assert_true(flight->told);
	pos = b->cursor.pos;
	trio_deliver(&f->t, flight, length / 2);
	petal_backup_step(b);
	assert_int_equal(b->cursor.pos, pos);
	/* The rest comes by itself, and nobody looks before it is told of. */
	flight->told = false;
	trio_deliver(&f->t, flight, UINT64_MAX);
	petal_backup_step(b);
	assert_int_equal(b->cursor.pos, pos);
	assert_false(petal_backup_news(b));
	petal_backup_landed(b);
	assert_true(petal_backup_news(b));
	petal_backup_step(b);
	assert_int_equal(b->cursor.pos, end_of(f));
	flight->told = true;
	free(bytes);
}

/* Of a padding only the header comes, and nobody is told of that. */
static void news__long_padding_does_not_hold_back_what_follows(void **state)
{
	struct duo *f = *state;
	const struct petal_backup *b = &f->t.members[1].backup;
	struct petal_mpsc_claim claim;

	f->t.stream = true;
	trio_rest(&f->t);
	assert_ok(trio_claim(&f->source, PETAL_LOG_LONG_BYTES + 1000, &claim));
	assert_ok(petal_mpsc_abort(&f->source.log.ring, &claim));
	put(f, WORK, "short");
	trio_rest(&f->t);
	assert_int_equal(b->cursor.pos, end_of(f));
}

/* What they cover counts, not what is sent of them. */
static void room__of_aborted_claims_comes_back(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	for (unsigned n = 0; n < 20; n++) {
		assert_ok(trio_claim(&f->source, PETAL_LOG_LONG_BYTES * 2,
				     &claim));
		assert_ok(petal_mpsc_abort(&f->source.log.ring, &claim));
		trio_rest(&f->t);
	}
}

static void news__order_to_trim_is_one(void **state)
{
	struct duo *f = *state;
	struct petal_backup *b = &f->t.members[1].backup;
	struct petal_log_line line = { { b->cursor.pos, 0, 0 } };

	assert_false(petal_backup_news(b));
	petal_log_line_write(b->log->orders, &line);
	assert_int_equal(petal_backup_news(b), b->cursor.pos > b->trim_pos);
	put(f, WORK, "more");
	trio_rest(&f->t);
	line.words[0] = b->cursor.pos;
	petal_log_line_write(b->log->orders, &line);
	assert_true(petal_backup_news(b));
	/* No place at all. */
	line.words[0] = b->cursor.pos - 1;
	petal_log_line_write(b->log->orders, &line);
	assert_false(petal_backup_news(b));
	/* Beyond what is there: all that is there. */
	line.words[0] = b->cursor.pos + 4096;
	petal_log_line_write(b->log->orders, &line);
	assert_true(petal_backup_news(b));
	petal_backup_step(b);
	assert_int_equal(b->trim_pos, b->cursor.pos);
	assert_false(petal_backup_news(b));
}

#define TEST_LARGE(name) \
	cmocka_unit_test_setup_teardown(name, setup_large, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(join__backup_with_its_memory_goes_on_where_it_was),
		TEST(join__disk_of_a_backup_counts_only_as_far_as_it_says),
		TEST(join__new_disk_counts_when_it_has_what_was_accepted),
		TEST(join__backup_away_too_long_begins_at_the_head),
		TEST(join__backlog_gets_through_a_narrow_link),
		cmocka_unit_test_setup_teardown(
			join__who_lacks_much_gets_it_in_portions, setup_huge,
			teardown),
		TEST(join__disk_counts_when_it_has_a_record_of_the_new_log),
		TEST(join__memory_that_was_kept_says_nothing_of_its_disk),
		TEST(join__backup_without_its_memory_does_not_count_until_admitted),
		TEST(join__memory_of_a_process_before_counts_when_it_is_whole),
		TEST(join__learner_is_not_proposed_before_it_caught_up),
		TEST(join__crash_during_admission_begins_again),
		TEST(restore__journal_is_a_prefix_and_only_the_rest_is_sent),
		TEST(restore__what_begins_after_the_trim_position_is_refused),
		TEST(restore__bytes_that_are_no_records_leave_what_was_there),
		TEST(acked__beyond_what_was_accepted_is_corrupt_and_not_believed),
		TEST(acked__what_an_earlier_link_left_is_no_lie),
		TEST(acked__going_back_changes_nothing),
		TEST(acked__line_of_two_times_is_not_believed),
		TEST(orders__line_of_two_times_is_not_believed),
		TEST(acked__of_a_member_that_left_is_ignored),
		TEST(land__record_counts_when_its_last_byte_is_there),
		TEST(land__payload_of_a_padding_is_not_sent),
		TEST(land__torn_write_counts_only_when_whole),
		TEST(news__are_what_a_step_would_find),
		TEST(news__order_to_trim_is_one),
		TEST_LARGE(news__long_record_is_looked_at_when_it_may_be_whole),
		TEST_LARGE(news__long_padding_does_not_hold_back_what_follows),
		TEST_LARGE(room__of_aborted_claims_comes_back),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
