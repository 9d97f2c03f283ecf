/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests fabric/protocol/primary/primary.h and fabric/protocol/replication/backup.h together,
 * on three logs in one process: see tests/sim/trio.h. Here, what becomes of a record: its levels,
 * what is refused, transactions, dispatch. Space, members, and owners have a
 * test each: primary_space_test.c, primary_member_test.c, primary_owner_test.c.
 * At last whole worlds of sources, workers and clerks with everything going
 * wrong at random: see tests/sim/world.h.
 *
 * Harder: PETAL_TEST_HARDER=100 runs a hundred times as many seeds. A world
 * that fails prints its seed; PETAL_TEST_SEED=n runs that one alone.
 */
#include "tests/unit/fabric/primary.h"

#include "fabric/log/txn.h"
#include "tests/sim/world.h"

#define DONE 2u

/* ---- the beginning ---- */

static void open__first_record_is_epoch_start(void **state)
{
	struct duo *f = *state;

	trio_step(&f->t);
	assert_int_equal(record_at(f, 0)->record.type,
			 PETAL_RECORD_TYPE_EPOCH_START);
	assert_int_equal(record_at(f, 0)->lsn, 1);
	assert_int_equal(record_at(f, 0)->epoch, 1);
	assert_int_equal(put(f, WORK, "second"), 2);
	assert_int_equal(petal_load(&f->t.log.marks->state, PETAL_RELAXED),
			 PETAL_LOG_OPEN);
	/* Nothing of it counts before EPOCH_START has a second copy. */
	assert_int_equal(trio_level(&f->t, PETAL_LEVEL_MEM2), 0);
	assert_none(&f->worker, WORK);
}

/* ---- levels ---- */

/*
 * Every combination of who holds the record in memory and on disk, and the
 * level that counts so many copies; none before the ring's least one.
 */
static void count_copies(enum petal_level least)
{
	for (unsigned mask = 0; mask < 32; mask++) {
		bool memory[3] = { true, mask & 1, mask & 2 };
		bool disk[3] = { mask & 4, mask & 8, mask & 16 };
		unsigned memories, disks;
		struct duo *f;
		void *fresh;
		bool any;

		if ((disk[1] && !memory[1]) || (disk[2] && !memory[2]))
			continue;
		memories = 1u + memory[1] + memory[2];
		disks = 0u + disk[0] + disk[1] + disk[2];
		any = least == PETAL_LEVEL_NONE || least == PETAL_LEVEL_MEM2 ||
		      (least == PETAL_LEVEL_MEM3 && memories == 3) ||
		      (least == PETAL_LEVEL_DISK2 && disks >= 2) ||
		      (least == PETAL_LEVEL_DISK3 && disks == 3);
		setup(&fresh);
		f = fresh;
		petal_primary_least(&f->t.primary, least);
		for (unsigned i = 0; i < 3; i++) {
			f->t.hold[TRIO_WRITE][i] = !memory[i];
			f->t.hold_disk[i] = !disk[i];
		}
		assert_true(put(f, WORK, "counted") > 0);
		assert_true(reached(f, PETAL_LEVEL_LOCAL));
		assert_false(reached(f, PETAL_LEVEL_MEM2));
		trio_rest(&f->t);
		assert_int_equal(reached(f, PETAL_LEVEL_MEM2),
				 any && memories >= 2);
		assert_int_equal(reached(f, PETAL_LEVEL_MEM3),
				 any && memories == 3);
		assert_int_equal(reached(f, PETAL_LEVEL_DISK2),
				 any && disks >= 2);
		assert_int_equal(reached(f, PETAL_LEVEL_DISK3),
				 any && disks == 3);
		if (!reached(f, PETAL_LEVEL_MEM2))
			assert_none(&f->worker, WORK);
		teardown(&fresh);
	}
}

static void level__is_reached_by_so_many_copies_and_not_before(void **state)
{
	(void)state;
	count_copies(PETAL_LEVEL_NONE);
}

/* What nobody was told of and nobody saw, one member may be without. */
static void least__nothing_is_acknowledged_or_seen_below_it(void **state)
{
	(void)state;
	for (unsigned least = PETAL_LEVEL_MEM2; least < PETAL_LEVEL_COUNT;
	     least++)
		count_copies((enum petal_level)least);
}

static int run_lane(struct duo *f)
{
	int more = petal_primary_lane(&f->t.primary, f->t.now_ns);

	trio_check(&f->t);
	return more;
}

static void deliver_all(struct duo *f)
{
	for (unsigned i = 0; i < TRIO_FLIGHTS; i++)
		trio_deliver(&f->t, &f->t.flights[i], UINT64_MAX);
}

static void lane__hands_a_message_out_and_leaves_the_disk_alone(void **state)
{
	struct duo *f = *state;

	trio_rest(&f->t);
	assert_false(petal_primary_waits(&f->t.primary));
	assert_true(trio_put(&f->source, WORK, "quick", 5) > 0);
	assert_int_equal(run_lane(f), 0);
	assert_true(petal_primary_waits(&f->t.primary));
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		/* This wire refuses some writes at first. */
		while (trio_find(&f->t, TRIO_WRITE, i) == NULL)
			run_lane(f);
		deliver_all(f);
		trio_step_backup(&f->t, i);
		deliver_all(f);
		assert_ok(petal_primary_acked(&f->t.primary, i));
	}
	assert_int_equal(run_lane(f), 0);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
	assert_false(petal_primary_waits(&f->t.primary));
	take(&f->worker, WORK, "quick");
	assert_false(f->t.disks[0].busy);

	f->source.hurries = true;
	assert_true(trio_put(&f->source, WORK, "safe", 4) > 0);
	assert_int_equal(run_lane(f), 0);
	assert_true(f->t.disks[0].busy);
}

static void lane__asks_for_a_step_before_the_ring_fills_up(void **state)
{
	struct duo *f = *state;
	uint64_t start;

	trio_rest(&f->t);
	start = end_of(f);
	do
		assert_true(trio_put(&f->source, WORK, "more", 4) > 0);
	while (run_lane(f) == 0);
	assert_int_equal(end_of(f) - start, DUO_DATA_BYTES / 32);
	trio_step(&f->t);
	assert_int_equal(run_lane(f), 0);
}

/* Whoever drives a journal by them may let other records wait a little. */
static void hurry__is_known_of_the_records_that_ask_for_a_disk(void **state)
{
	struct duo *f = *state;
	const struct petal_backup *backup = &f->t.members[1].backup;
	uint64_t start = end_of(f);

	assert_int_equal(f->t.primary.replication.hurry_pos,
			 start); /* EPOCH_START */
	assert_int_equal(backup->hurry_pos, start);
	assert_true(put(f, WORK, "in no hurry") > 0);
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.replication.hurry_pos, start);
	assert_int_equal(backup->hurry_pos, start);
	f->source.hurries = true;
	assert_true(put(f, WORK, "in a hurry") > 0);
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.replication.hurry_pos, end_of(f));
	assert_int_equal(backup->hurry_pos, end_of(f));
}

static void visibility__message_is_not_handed_out_before_mem2(void **state)
{
	struct duo *f = *state;

	f->t.hold[TRIO_ACK][1] = f->t.hold[TRIO_ACK][2] = true;
	put(f, WORK, "unseen");
	trio_rest(&f->t);
	assert_true(f->t.members[1].backup.cursor.pos == end_of(f));
	assert_none(&f->worker, WORK);
	f->t.hold[TRIO_ACK][2] = false;
	trio_rest(&f->t);
	take(&f->worker, WORK, "unseen");
}

/* All that has come is in one line. Two who put what they may at once cost few of them. */
static void acknowledge__one_line_is_for_64_records_of_a_burst(void **state)
{
	enum { BURST = 640 };
	struct duo *f = *state;
	const struct petal_backup_counts *counts =
		&f->t.members[1].backup.counts;
	uint64_t acks = counts->acks, records = counts->records;

	for (unsigned sent = 0; sent < BURST;) {
		if (trio_put(&f->source, 0, "x", 1) > 0 ||
		    trio_put(&f->worker, 0, "x", 1) > 0)
			sent++;
		else
			trio_rest(&f->t);
	}
	trio_rest(&f->t);
	assert_int_equal(counts->records - records, BURST);
	assert_in_range(counts->acks - acks, 1, BURST / 64);
}

/* A line seen half landed may name a place in the middle of a record. */
static void visibility__part_of_a_record_is_nothing(void **state)
{
	struct duo *f = *state;
	uint64_t before = end_of(f);

	f->t.hold[TRIO_WRITE][1] = f->t.hold[TRIO_WRITE][2] = true;
	put(f, WORK, "two lines long");
	for (unsigned n = 0; n < 16; n++)
		trio_step(&f->t);
	lie(f, before + 64, 0);
	assert_ok(petal_primary_acked(&f->t.primary, 1));
	assert_ok(petal_primary_step(&f->t.primary, f->t.now_ns));
	assert_int_equal(f->t.primary.dispatched_pos, before);
	assert_none(&f->worker, WORK);
}

static void visibility__acknowledgement_is_final_only_at_mem2(void **state)
{
	struct duo *f = *state;
	struct petal_message message;
	uint64_t trim_pos;

	put(f, WORK, "input");
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "input");
	f->t.hold[TRIO_WRITE][1] = f->t.hold[TRIO_WRITE][2] = true;
	assert_true(forward(f, &message, DONE, "output") > 0);
	trio_rest(&f->t);
	trim_pos = f->t.primary.trim_pos;
	assert_true(trim_pos <= message.pos);
	assert_none(&f->worker, DONE);
	f->t.hold[TRIO_WRITE][1] = false;
	trio_rest(&f->t);
	assert_true(f->t.primary.trim_pos > message.pos);
	take(&f->worker, DONE, "output");
}

/* ---- what is refused ---- */

/* A record as put() makes it, to be spoilt before it is published. */
static struct petal_record_durable *
draft(struct duo *f, struct petal_mpsc_claim *claim, uint32_t length)
{
	struct petal_record_durable *record;

	assert_ok(trio_claim(&f->source, length, claim));
	record = (void *)claim->record;
	memset(trio_payload(claim), 'p', length);
	record->record.type = 0;
	record->queue = WORK;
	record->session = f->source.session;
	record->sequence = ++f->source.sequence;
	record->flags = 0;
	record->payload_crc = petal_record_payload_crc(
		record, length + PETAL_RECORD_ENVELOPE_BYTES);
	return record;
}

/* Publish it; it must become padding, everywhere. */
static int64_t refused(struct duo *f, const struct petal_mpsc_claim *claim)
{
	uint64_t before = f->t.primary.counts.refused;

	assert_ok(petal_mpsc_publish(&f->source.log.ring, claim));
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.counts.refused, before + 1);
	assert_int_equal(record_at(f, claim->pos)->record.type,
			 PETAL_RECORD_TYPE_PADDING);
	assert_int_equal(record_at(f, claim->pos)->session, 0);
	assert_true(f->t.members[1].backup.cursor.pos == claim->end);
	assert_none(&f->worker, WORK);
	return trio_outcome(&f->source, f->source.sequence);
}

static void refuse__payload_crc_that_does_not_match(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	draft(f, &claim, 100)->payload_crc ^= 1;
	assert_int_equal(refused(f, &claim), -PETAL_ECORRUPT);
	assert_true(put(f, WORK, "next") > 0);
}

static void refuse__queue_that_the_ring_has_not(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	draft(f, &claim, 100)->queue = 3;
	assert_int_equal(refused(f, &claim), -EINVAL);
}

static void refuse__type_that_only_the_replicator_writes(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	draft(f, &claim, 100)->record.type = PETAL_RECORD_TYPE_EPOCH_START;
	assert_int_equal(refused(f, &claim), -EINVAL);
}

static void refuse__session_of_somebody_else_and_without_a_word(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	draft(f, &claim, 100)->session++;
	assert_int_equal(refused(f, &claim), 0);
	/* Its sequence was not used up. */
	f->source.sequence--;
	assert_true(put(f, WORK, "next") > 0);
}

static void refuse__gap_and_repetition_of_a_sequence(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	assert_true(put(f, 0, "first") > 0);
	draft(f, &claim, 100)->sequence++;
	assert_int_equal(refused(f, &claim), 0);
	f->source.sequence--;
	draft(f, &claim, 100)->sequence--;
	assert_int_equal(refused(f, &claim), 0);
	f->source.sequence--;
	assert_true(put(f, WORK, "next") > 0);
}

static void refuse__record_shorter_than_its_envelope(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	for (uint32_t length = 0; length < PETAL_RECORD_ENVELOPE_BYTES;
	     length += 16) {
		assert_ok(
			petal_mpsc_claim(&f->source.log.ring, length, &claim));
		claim.record->type = 0;
		refused(f, &claim);
	}
	/* And one that nobody published. */
	assert_ok(petal_mpsc_claim(&f->source.log.ring, 0, &claim));
	assert_ok(petal_mpsc_abort(&f->source.log.ring, &claim));
	assert_true(put(f, WORK, "next") > 0);
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	take(&f->worker, WORK, "next");
}

static void refuse__transaction_that_makes_no_sense(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;

	draft(f, &claim, 100)->record.type = PETAL_RECORD_TYPE_TXN;
	assert_int_equal(refused(f, &claim), -PETAL_ECORRUPT);
}

static void outcome__is_told_in_order_for_a_whole_window(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;
	uint64_t first = f->source.sequence + 1;

	for (unsigned i = 0; i < PETAL_LOG_WINDOW; i++)
		assert_true(trio_put(&f->source, 0, "x", 1) > 0);
	assert_outcome(trio_claim(&f->source, 1, &claim), -EAGAIN);
	assert_int_equal(trio_outcome(&f->source, first), 0);
	trio_step(&f->t);
	for (unsigned i = 0; i < PETAL_LOG_WINDOW; i++)
		assert_int_equal(trio_outcome(&f->source, first + i), 2 + i);
	assert_ok(trio_claim(&f->source, 1, &claim));
	assert_ok(petal_mpsc_abort(&f->source.log.ring, &claim));
}

/* ---- transactions ---- */

static void txn__acknowledges_and_puts_in_one_record(void **state)
{
	struct duo *f = *state;
	struct petal_message in[2], out;
	const struct petal_output outputs[] = {
		{ .queue = DONE, .length = 3, .bytes = "one" },
		{ .queue = WORK, .length = 3, .bytes = "two" },
		{ .queue = DONE, .length = 0, .bytes = "" },
	};
	uint64_t sequence;

	put(f, WORK, "a");
	put(f, WORK, "b");
	trio_rest(&f->t);
	in[0] = take(&f->worker, WORK, "a");
	in[1] = take(&f->worker, WORK, "b");
	sequence = trio_forward(&f->worker, in, 2, outputs, 3);
	trio_rest(&f->t);
	assert_true(trio_outcome(&f->worker, sequence) > 0);
	out = take(&f->worker, DONE, "one");
	assert_int_equal(out.lsn, trio_outcome(&f->worker, sequence));
	assert_int_equal(out.index, 0);
	out = take(&f->worker, WORK, "two");
	assert_int_equal(out.index, 1);
	out = take(&f->worker, DONE, "");
	assert_int_equal(out.index, 2);
	assert_none(&f->worker, WORK);
	assert_none(&f->worker, DONE);
}

static void txn__message_for_later_is_there_and_not_handed_out(void **state)
{
	struct duo *f = *state;
	const struct petal_output outputs[] = {
		{ .queue = WORK,
		  .length = 5,
		  .bytes = "later",
		  .after_ns = PETAL_MS(30) },
		{ .queue = WORK, .length = 3, .bytes = "now" },
	};
	struct petal_queue_counts counts;
	struct petal_message message;

	assert_true(trio_forward(&f->source, NULL, 0, outputs, 2) > 0);
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	petal_queue_counts(&f->t.log.queues[0], &counts);
	assert_int_equal(counts.delayed, 1);
	assert_int_equal(petal_queue_depth(&f->t.log.queues[0]), 2);
	message = take(&f->worker, WORK, "now");
	assert_true(forward(f, &message, 0, NULL) > 0);
	f->t.now_ns += PETAL_MS(30) - 1;
	trio_rest(&f->t);
	assert_int_equal(petal_queue_depth(&f->t.log.queues[0]), 1);
	assert_none(&f->worker, WORK);
	assert_true(petal_primary_next_ns(&f->t.primary) <=
		    f->t.now_ns + PETAL_MS(1));
	f->t.now_ns += PETAL_MS(1);
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "later");
	assert_int_equal(message.redelivered, 0);
	assert_int_equal(message.index, 0);
}

/* The next of a key comes when no failover can bring back the one before. */
static void txn__key_waits_until_its_acknowledgement_is_final(void **state)
{
	struct duo *f = *state;
	const struct petal_output outputs[] = {
		{ .queue = WORK, .length = 4, .bytes = "slow" },
		{ .queue = WORK, .length = 3, .bytes = "one", .key = 9 },
		{ .queue = WORK, .length = 3, .bytes = "two", .key = 9 },
		{ .queue = WORK, .length = 5, .bytes = "other", .key = 8 },
	};
	struct petal_message message;

	assert_true(trio_forward(&f->source, NULL, 0, outputs, 4) > 0);
	trio_rest(&f->t);
	take(&f->worker, WORK, "slow");
	message = take(&f->worker, WORK, "one");
	take(&f->worker, WORK, "other");
	f->t.hold[TRIO_WRITE][1] = f->t.hold[TRIO_WRITE][2] = true;
	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
	assert_none(&f->worker, WORK);
	f->t.hold[TRIO_WRITE][2] = false;
	trio_rest(&f->t);
	take(&f->worker, WORK, "two");
}

static void txn__one_stale_lease_undoes_all(void **state)
{
	struct duo *f = *state;
	struct petal_output output = { .queue = DONE,
				       .length = 5,
				       .bytes = "never" };
	struct petal_message in[4];
	struct petal_queue_counts counts;
	uint64_t sequence;

	for (unsigned i = 0; i < 3; i++)
		put(f, WORK, "m");
	trio_rest(&f->t);
	for (unsigned i = 0; i < 3; i++)
		in[i] = take(&f->worker, WORK, "m");
	in[3] = in[1]; /* twice in one transaction */
	sequence = trio_forward(&f->worker, in, 4, &output, 1);
	trio_rest(&f->t);
	assert_int_equal(trio_outcome(&f->worker, sequence), -ESTALE);
	assert_int_equal(f->t.primary.counts.stale, 1);
	assert_none(&f->worker, DONE);
	petal_queue_counts(&f->t.log.queues[0], &counts);
	assert_int_equal(counts.leased, 3);
	/* All three are still held, and can be acknowledged. */
	sequence = trio_forward(&f->worker, in, 3, &output, 1);
	trio_rest(&f->t);
	assert_true(trio_outcome(&f->worker, sequence) > 0);
	take(&f->worker, DONE, "never");
}

static void txn__lease_of_another_owner_is_refused(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	put(f, WORK, "mine");
	trio_rest(&f->t);
	message = take(&f->source, WORK, "mine");
	assert_int_equal(forward(f, &message, DONE, "stolen"), -EPERM);
	trio_rest(&f->t);
	assert_none(&f->worker, DONE);
}

static void
txn__expired_lease_is_refused_and_the_next_holder_counts(void **state)
{
	struct duo *f = *state;
	struct petal_message late, again;

	put(f, WORK, "slow");
	trio_rest(&f->t);
	late = take(&f->worker, WORK, "slow");
	f->t.now_ns += 2 * options.lease_ns;
	trio_step(&f->t);
	again = take(&f->worker, WORK, "slow");
	assert_int_equal(again.redelivered, 1);
	assert_int_equal(forward(f, &late, DONE, "late"), -ESTALE);
	assert_true(forward(f, &again, DONE, "again") > 0);
	trio_rest(&f->t);
	take(&f->worker, DONE, "again");
	assert_none(&f->worker, DONE);
}

static void
txn__published_before_the_deadline_and_seen_after_it_counts(void **state)
{
	struct duo *f = *state;
	struct petal_message message;
	uint64_t sequence;

	put(f, WORK, "just");
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "just");
	sequence = trio_forward(&f->worker, &message, 1, NULL, 0);
	f->t.now_ns += 2 * options.lease_ns;
	trio_step(&f->t);
	assert_true(trio_outcome(&f->worker, sequence) > 0);
}

/* ---- dispatch ---- */

static void dispatch__full_lease_table_waits_and_loses_nothing(void **state)
{
	struct trio_options small = options;
	struct petal_message message;
	struct duo *f;
	unsigned got = 0;

	small.slots = 2;
	setup_with(state, &small);
	f = *state;
	duo_link(f);
	for (unsigned i = 0; i < 20; i++)
		put(f, WORK, "m");
	trio_rest(&f->t);
	for (; trio_take(&f->worker, WORK, &message) == 0; got++) {
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	assert_int_equal(got, 20);
	teardown(state);
}

/* Messages of one byte, acknowledged one after the other. */
static void work_off(struct duo *f, uint32_t queue, const char *texts)
{
	for (; *texts != '\0'; texts++) {
		const char text[] = { *texts, '\0' };
		struct petal_message message = take(&f->worker, queue, text);

		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	assert_none(&f->worker, queue);
}

/* Nobody takes from the one, and the other goes on. */
static void dispatch__full_table_holds_up_no_other_queue(void **state)
{
	struct trio_options small = options;
	struct duo *f;

	small.slots = 2;
	setup_with(state, &small);
	f = *state;
	duo_link(f);
	for (const char *text = "abcdefgh"; *text != '\0'; text++) {
		const char one[] = { *text, '\0' };

		put(f, WORK, one);
		put(f, DONE, one);
		trio_rest(&f->t);
		work_off(f, DONE, one);
	}
	assert_int_equal(f->t.primary.dispatched_pos, end_of(f));
	assert_false(petal_log_is_given(&f->t.log, WORK, end_of(f)));
	assert_true(petal_log_is_given(&f->t.log, DONE, end_of(f)));
	assert_int_equal(f->t.primary.queues.waiting[WORK - 1],
			 8 - small.slots);
	work_off(f, WORK, "abcdefgh");
	assert_true(petal_log_is_given(&f->t.log, WORK, end_of(f)));
	assert_int_equal(f->t.primary.queues.waiting[WORK - 1], 0);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	teardown(state);
}

/* What lies between its messages is passed in steps, for others wait. */
static void dispatch__late_queue_catches_up_bit_by_bit(void **state)
{
	/* The ring is not short of room yet. */
	enum { OTHERS = 15000 };
	struct trio_options small = options;
	struct petal_message message;
	unsigned steps = 0, done = 0;
	struct duo *f;

	small.slots = 2;
	small.data_bytes = UINT64_C(4) << 20;
	setup_with(state, &small);
	f = *state;
	duo_link(f);
	for (unsigned i = 0; i < 3; i++)
		put(f, WORK, "m");
	for (unsigned i = 0; i < OTHERS; i++) {
		put(f, 0, "");
		if (i % 64 == 0)
			trio_rest(&f->t);
	}
	put(f, WORK, "m");
	trio_rest(&f->t);
	for (unsigned i = 0; i < 1000; i++) {
		uint64_t given_pos = petal_load(&f->t.log.marks->given_pos[0],
						PETAL_RELAXED);

		if (trio_take(&f->worker, WORK, &message) == 0) {
			trio_forward(&f->worker, &message, 1, NULL, 0);
			done++;
		}
		trio_step(&f->t);
		steps += f->t.step == 1 &&
			 petal_load(&f->t.log.marks->given_pos[0],
				    PETAL_RELAXED) > given_pos;
		trio_step_backup(&f->t, 1);
		for (unsigned kind = 0; kind < TRIO_KINDS; kind++) {
			struct trio_flight *flight =
				trio_find(&f->t, (enum trio_kind)kind, 1);

			if (flight == NULL)
				continue;
			trio_deliver(&f->t, flight, UINT64_MAX);
			trio_complete(&f->t, flight);
		}
	}
	assert_int_equal(done, 4);
	assert_true(steps >= OTHERS / 2048);
	teardown(state);
}

/* What frees the table frees it for the same step. */
static void dispatch__goes_on_in_the_step_that_makes_room(void **state)
{
	struct trio_options small = options;
	struct petal_message message;
	struct duo *f;

	small.slots = 2;
	setup_with(state, &small);
	f = *state;
	duo_link(f);
	for (unsigned i = 0; i < 3; i++)
		put(f, WORK, "m");
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "m");
	assert_true(trio_forward(&f->worker, &message, 1, NULL, 0) > 0);
	trio_step(&f->t);
	f->t.hold[TRIO_ACK][2] = true;
	for (unsigned n = 0; n < 64 && !reached(f, PETAL_LEVEL_MEM2); n++) {
		struct trio_flight *flight = trio_find(&f->t, TRIO_WRITE, 1);

		if (flight) {
			trio_deliver(&f->t, flight, UINT64_MAX);
			trio_complete(&f->t, flight);
		}
		trio_step_backup(&f->t, 1);
		flight = trio_find(&f->t, TRIO_ACK, 1);
		if (flight) {
			trio_deliver(&f->t, flight, UINT64_MAX);
			trio_complete(&f->t, flight);
		}
		trio_step(&f->t);
	}
	assert_int_equal(f->t.primary.dispatched_pos, end_of(f));
	teardown(state);
}

/* As for a new primary, to which all that is retained shows at once. */
static void dispatch__what_shows_at_once_takes_many_steps(void **state)
{
	const unsigned records = 5 * PETAL_PRIMARY_STEP_RECORDS;
	struct duo *f = *state;
	unsigned steps = 0;

	f->t.hold[TRIO_ACK][1] = f->t.hold[TRIO_ACK][2] = true;
	for (unsigned i = 0; i < records; i++) {
		assert_true(trio_put(&f->source, WORK, "m", 1) > 0);
		if (i % 64 == 0)
			trio_rest(&f->t);
	}
	trio_rest(&f->t);
	lie(f, end_of(f), 0);
	assert_ok(petal_primary_acked(&f->t.primary, 1));
	do
		trio_step(&f->t);
	while (f->t.step == 1 && ++steps < records);
	assert_in_range(steps, 2, 5);
	assert_int_equal(f->t.primary.dispatched_pos, end_of(f));
}

static void
dispatch__settled_message_makes_no_room_before_it_is_visible(void **state)
{
	struct trio_options small = options;
	struct petal_message message;
	struct petal_queue_counts counts;
	struct duo *f;

	small.slots = 2;
	setup_with(state, &small);
	f = *state;
	duo_link(f);
	for (unsigned i = 0; i < 3; i++)
		put(f, WORK, "m");
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "m");
	f->t.hold[TRIO_WRITE][1] = f->t.hold[TRIO_WRITE][2] = true;
	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
	petal_queue_counts(&f->t.log.queues[0], &counts);
	assert_int_equal(counts.enqueued, 2);
	f->t.hold[TRIO_WRITE][2] = false;
	trio_rest(&f->t);
	petal_queue_counts(&f->t.log.queues[0], &counts);
	assert_int_equal(counts.enqueued, 3);
	teardown(state);
}

static void
dispatch__transaction_that_fits_in_part_is_finished_later(void **state)
{
	struct trio_options small = options;
	const struct petal_output outputs[] = {
		{ .queue = DONE, .length = 1, .bytes = "1" },
		{ .queue = DONE, .length = 1, .bytes = "2" },
		{ .queue = DONE, .length = 1, .bytes = "3" },
		{ .queue = WORK, .length = 1, .bytes = "a" },
		{ .queue = DONE, .length = 1, .bytes = "4" },
		{ .queue = WORK, .length = 1, .bytes = "b" },
		{ .queue = DONE, .length = 1, .bytes = "5" },
	};
	static const char *const texts[] = { "1", "2", "3", "", "4", "", "5" };
	struct petal_message message;
	struct duo *f;

	small.slots = 2;
	setup_with(state, &small);
	f = *state;
	duo_link(f);
	assert_true(trio_forward(&f->worker, NULL, 0, outputs, 7) > 0);
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.queues.waiting[DONE - 1], 3);
	work_off(f, WORK, "ab");
	for (unsigned i = 0; i < 7; i++) {
		if (outputs[i].queue != DONE)
			continue;
		message = take(&f->worker, DONE, texts[i]);
		assert_int_equal(message.index, i);
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	assert_none(&f->worker, DONE);
	teardown(state);
}

/* ---- nonsense ---- */

static void halt__garbage_instead_of_a_record_stops_the_ring(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;
	uint64_t level = trio_level(&f->t, PETAL_LEVEL_MEM3);

	assert_ok(trio_claim(&f->source, 100, &claim));
	petal_store(&claim.record->commit, UINT64_C(0xdeadbeefdeadbeef),
		    PETAL_RELAXED);
	trio_step(&f->t);
	assert_outcome(f->t.step, -PETAL_ECORRUPT);
	assert_int_equal(petal_load(&f->t.log.marks->state, PETAL_RELAXED),
			 PETAL_LOG_HALTED);
	trio_step(&f->t);
	assert_outcome(f->t.step, -PETAL_ECORRUPT);
	assert_int_equal(trio_level(&f->t, PETAL_LEVEL_MEM3), level);
}

static void backup__garbage_in_its_memory_is_never_counted(void **state)
{
	struct duo *f = *state;
	struct petal_backup *b = &f->t.members[1].backup;
	uint64_t before = b->cursor.pos, random = 77;
	uint8_t *at = petal_log_at(&f->t.members[1].log, before);

	for (unsigned n = 0; n < 5000; n++) {
		for (unsigned i = 0; i < 128; i++)
			at[i] = (uint8_t)petal_test_random(&random);
		petal_backup_step(b);
		assert_int_equal(b->cursor.pos, before);
	}
	put(f, WORK, "the real one");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
}

/* ---- worlds ---- */

static uint64_t seed_at_work;

static int name_the_seed(void **state)
{
	(void)state;
	if (seed_at_work != 0)
		print_error("this was seed %llu\n",
			    (unsigned long long)seed_at_work);
	return 0;
}

static void run_seed(uint64_t seed)
{
	seed_at_work = seed;
	world_run(seed, 2000);
	seed_at_work = 0;
}

/*
 * In this history, an expired message is carried behind the next one of its key. The ring is then
 * too full for an ordinary TXN, and only the end of the expired message can free it.
 */
static void world__expired_message_lets_its_key_go_in_a_full_ring(void **state)
{
	(void)state;
	run_seed(22843);
}

static void
world__nothing_is_lost_or_done_twice_whatever_goes_wrong(void **state)
{
	const char *one = getenv("PETAL_TEST_SEED");
	uint64_t seeds = petal_test_rounds(200);

	(void)state;
	if (one != NULL) {
		run_seed(strtoull(one, NULL, 10));
		return;
	}
	for (uint64_t seed = 1; seed <= seeds; seed++)
		run_seed(seed);
}

/* A backup without its primary journals its log anew, and then gets another one. */
static void world__log_that_is_read_is_not_cleared(void **state)
{
	(void)state;
	if (getenv("PETAL_TEST_SEED") == NULL)
		run_seed(559);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			open__first_record_is_epoch_start, setup_apart,
			teardown),
		cmocka_unit_test(
			level__is_reached_by_so_many_copies_and_not_before),
		cmocka_unit_test(
			least__nothing_is_acknowledged_or_seen_below_it),
		TEST(lane__hands_a_message_out_and_leaves_the_disk_alone),
		TEST(lane__asks_for_a_step_before_the_ring_fills_up),
		TEST(hurry__is_known_of_the_records_that_ask_for_a_disk),
		TEST(visibility__message_is_not_handed_out_before_mem2),
		cmocka_unit_test_setup_teardown(
			acknowledge__one_line_is_for_64_records_of_a_burst,
			setup_large, teardown),
		TEST(visibility__part_of_a_record_is_nothing),
		TEST(visibility__acknowledgement_is_final_only_at_mem2),
		TEST(refuse__payload_crc_that_does_not_match),
		TEST(refuse__queue_that_the_ring_has_not),
		TEST(refuse__type_that_only_the_replicator_writes),
		TEST(refuse__session_of_somebody_else_and_without_a_word),
		TEST(refuse__gap_and_repetition_of_a_sequence),
		TEST(refuse__record_shorter_than_its_envelope),
		TEST(refuse__transaction_that_makes_no_sense),
		TEST(outcome__is_told_in_order_for_a_whole_window),
		TEST(txn__acknowledges_and_puts_in_one_record),
		TEST(txn__message_for_later_is_there_and_not_handed_out),
		TEST(txn__key_waits_until_its_acknowledgement_is_final),
		TEST(txn__one_stale_lease_undoes_all),
		TEST(txn__lease_of_another_owner_is_refused),
		TEST(txn__expired_lease_is_refused_and_the_next_holder_counts),
		TEST(txn__published_before_the_deadline_and_seen_after_it_counts),
		cmocka_unit_test(
			dispatch__full_lease_table_waits_and_loses_nothing),
		cmocka_unit_test(dispatch__full_table_holds_up_no_other_queue),
		cmocka_unit_test(dispatch__late_queue_catches_up_bit_by_bit),
		cmocka_unit_test(dispatch__goes_on_in_the_step_that_makes_room),
		cmocka_unit_test_setup_teardown(
			dispatch__what_shows_at_once_takes_many_steps,
			setup_huge, teardown),
		cmocka_unit_test(
			dispatch__settled_message_makes_no_room_before_it_is_visible),
		cmocka_unit_test(
			dispatch__transaction_that_fits_in_part_is_finished_later),
		TEST(halt__garbage_instead_of_a_record_stops_the_ring),
		TEST(backup__garbage_in_its_memory_is_never_counted),
		cmocka_unit_test_teardown(
			world__expired_message_lets_its_key_go_in_a_full_ring,
			name_the_seed),
		cmocka_unit_test_teardown(
			world__nothing_is_lost_or_done_twice_whatever_goes_wrong,
			name_the_seed),
		cmocka_unit_test_teardown(
			world__log_that_is_read_is_not_cleared, name_the_seed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
