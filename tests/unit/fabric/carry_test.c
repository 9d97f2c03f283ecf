/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests of fabric/protocol/primary/compaction.h and of messages that are put aside. A message that
 * waits fills neither a ring nor a lease table, whatever it waits for. It comes once, by the name
 * that it had, and not before its time. recovery_test.c has the same after a failover.
 */
#include "fabric/protocol/primary/compaction.h"

#include "fabric/ring/private.h"
#include "fabric/log/txn.h"
#include "tests/unit/fabric/primary.h"

#define LATER 2u /* a queue with nothing else */
#define LATER_NS PETAL_S(3600)
#define REMINDERS 40u

/* Returns its lsn. */
static int64_t remind(struct duo *f, uint32_t queue, uint64_t key,
		      uint32_t number)
{
	const uint8_t bytes[100] = { (uint8_t)number };
	const struct petal_output output = {
		.queue = queue,
		.length = sizeof(bytes),
		.bytes = bytes,
		.after_ns = LATER_NS,
		.key = key,
	};
	uint64_t sequence = trio_forward(&f->source, NULL, 0, &output, 1);

	assert_true(sequence > 0);
	trio_rest(&f->t);
	return trio_outcome(&f->source, sequence);
}

/* Messages that are done at once; false when there is no room for one. */
static bool work(struct duo *f, unsigned count)
{
	static const uint8_t bytes[1000];
	struct petal_message message;

	for (unsigned i = 0; i < count; i++) {
		f->t.now_ns += PETAL_MS(1);
		if (end_of(f) - f->t.primary.head.pos > DUO_DATA_BYTES / 8 * 3)
			return false;
		assert_true(trio_put(&f->source, WORK, bytes, sizeof(bytes)) >
			    0);
		trio_rest(&f->t);
		if (trio_take(&f->worker, WORK, &message) != 0)
			return false;
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	return true;
}

static struct petal_queue_counts counts_of(struct duo *f, uint32_t queue)
{
	struct petal_queue_counts counts;

	petal_queue_counts(&f->t.log.queues[queue - 1], &counts);
	return counts;
}

static uint64_t carried(const struct duo *f, uint32_t queue)
{
	return f->t.primary.retention.carry.counts[queue - 1];
}

static void ring__goes_on_for_many_laps(void **state)
{
	struct duo *f = *state;
	struct petal_queue_counts counts;
	struct petal_message message;
	int64_t lsn[REMINDERS];
	uint64_t due_ns;

	for (unsigned i = 0; i < REMINDERS; i++)
		lsn[i] = remind(f, LATER, 0, i);
	due_ns = f->t.now_ns + LATER_NS;
	assert_true(work(f, 1000));
	assert_true(end_of(f) > 15 * DUO_DATA_BYTES);
	counts = counts_of(f, LATER);
	assert_true(carried(f, LATER) > REMINDERS);
	assert_int_equal(counts.enqueued, REMINDERS);
	assert_int_equal(counts.delayed, REMINDERS);
	assert_int_equal(counts.done, 0);
	f->t.now_ns = due_ns - 1;
	trio_rest(&f->t);
	assert_none(&f->worker, LATER);
	f->t.now_ns = due_ns + PETAL_S(2);
	trio_rest(&f->t);
	for (unsigned i = 0; i < REMINDERS; i++) {
		assert_int_equal(trio_take(&f->worker, LATER, &message), 0);
		assert_int_equal(message.redelivered, 0);
		assert_int_equal(message.length, 100);
		/* Each has the name by which it was put, and comes once. */
		assert_int_equal(message.lsn,
				 lsn[((const uint8_t *)message.bytes)[0]]);
		lsn[((const uint8_t *)message.bytes)[0]] = 0;
		assert_int_equal(message.index, 0);
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	assert_none(&f->worker, LATER);
	trio_rest(&f->t);
	counts = counts_of(f, LATER);
	assert_int_equal(counts.enqueued, REMINDERS);
	assert_int_equal(counts.done, REMINDERS);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

static void message__keeps_all_that_it_has(void **state)
{
	const struct petal_trace trace = { { 1, 2 }, 3, 4, 5 };
	const struct petal_output output = { .queue = LATER,
					     .length = 5,
					     .bytes = "later",
					     .after_ns = LATER_NS,
					     .expires_ns = 2 * LATER_NS,
					     .key = 7,
					     .trace = &trace,
					     .has_span = true };
	struct duo *f = *state;
	const struct petal_queue *queue = &f->worker.log.queues[LATER - 1];
	uint64_t lapse_ns = f->t.now_ns + output.expires_ns;
	struct petal_message message;

	assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
	assert_true(work(f, 200));
	assert_true(carried(f, LATER) > 0);
	f->t.now_ns += LATER_NS;
	trio_rest(&f->t);
	message = take(&f->worker, LATER, "later");
	assert_non_null(message.trace);
	assert_memory_equal(message.trace, &trace, sizeof(trace));
	assert_int_equal(petal_queue_key(queue, message.ordinal), 7);
	assert_in_range(petal_queue_lapses(queue, message.ordinal), lapse_ns,
			lapse_ns + PETAL_S(2));
}

/* The counts are right also while the copy is on its way. */
static void counts__are_true_while_it_is_carried(void **state)
{
	struct duo *f = *state;
	struct petal_queue_counts counts;
	bool under_way = false;

	remind(f, LATER, 0, 0);
	for (unsigned i = 0; i < 100; i++) {
		static const uint8_t bytes[1000];

		trio_put(&f->source, 0, bytes, sizeof(bytes));
		for (unsigned n = 0; n < 20; n++) {
			trio_step(&f->t);
			counts = counts_of(f, LATER);
			assert_int_equal(counts.enqueued, 1);
			assert_int_equal(counts.delayed, 1);
			assert_int_equal(counts.done, 0);
			under_way |= trio_level(&f->t, PETAL_LEVEL_MEM2) <
				     f->t.primary.retention.carry.end_pos;
		}
		trio_rest(&f->t);
	}
	assert_true(under_way && carried(f, LATER) > 0);
}

/* The ring has room, and the queue in which both wait has none. */
static void table__goes_on_too(void **state)
{
	struct duo *f = *state;

	remind(f, WORK, 0, 0);
	assert_true(work(f, 1000));
	assert_int_equal(counts_of(f, WORK).delayed, 1);
	assert_int_equal(counts_of(f, WORK).done, 1000);
}

/* And who comes after it does so wherever it lies. */
static void key__is_carried_and_keeps_its_order(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	remind(f, LATER, 7, 1);
	assert_true(work(f, 200));
	assert_true(carried(f, LATER) > 0);
	remind(f, LATER, 7, 2);
	assert_int_equal(counts_of(f, LATER).behind, 1);
	f->t.now_ns += LATER_NS;
	for (unsigned i = 1; i <= 2; i++) {
		f->t.now_ns += PETAL_S(2);
		trio_rest(&f->t);
		assert_int_equal(trio_take(&f->worker, LATER, &message), 0);
		assert_int_equal(((const uint8_t *)message.bytes)[0], i);
		assert_none(&f->worker, LATER);
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
}

/* Messages to a queue whose table is full by then, until new work is to stop. */
static void flood(struct duo *f)
{
	static const uint8_t bytes[100];

	while (end_of(f) - f->t.primary.head.pos < DUO_DATA_BYTES / 8 * 3) {
		f->t.now_ns += PETAL_MS(1);
		assert_true(trio_put(&f->source, WORK, bytes, sizeof(bytes)) >
			    0);
		trio_rest(&f->t);
	}
}

/* A copy would lie behind what waits for room in the other's table. */
static void full_table__others_messages_come_in_time(void **state)
{
	struct trio_options few = options;
	struct petal_message message;
	struct duo *f;

	few.slots = 16;
	setup_with(state, &few);
	f = *state;
	duo_link(f);
	remind(f, LATER, 0, 0);
	assert_true(work(f, 8));
	flood(f);
	f->t.now_ns += LATER_NS + PETAL_S(2);
	trio_rest(&f->t);
	assert_int_equal(trio_take(&f->worker, LATER, &message), 0);
	teardown(state);
}

/* Who works there needs room to acknowledge, and as much as is never new work's. */
static void full_table__is_worked_off(void **state)
{
	struct trio_options few = options;
	struct petal_message message;
	struct duo *f;

	few.slots = 16;
	setup_with(state, &few);
	f = *state;
	duo_link(f);
	remind(f, LATER, 0, 0);
	for (unsigned i = 0; i < 1000; i++) {
		flood(f);
		f->t.now_ns += PETAL_MS(1);
		assert_int_equal(trio_take(&f->worker, WORK, &message), 0);
		trio_rest(&f->t);
		assert_true(end_of(f) - f->t.primary.head.pos <
			    DUO_DATA_BYTES / 32 * 13);
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	teardown(state);
}

/* Plain ones, or each with a key of its own, from @key on. */
static void burst(struct duo *f, unsigned count, uint64_t key)
{
	for (unsigned i = 0; i < count; i++) {
		const struct petal_output output = {
			.queue = WORK,
			.length = 1,
			.bytes = "m",
			.key = key == 0 ? 0 : key + i,
		};

		assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
		trio_rest(&f->t);
	}
}

/* Takes and acknowledges what comes within a second; returns how many came. */
static unsigned work_off(struct duo *f)
{
	struct petal_message message;
	unsigned count = 0;

	for (unsigned i = 0; i < 1000; i++) {
		f->t.now_ns += PETAL_MS(1);
		trio_rest(&f->t);
		if (trio_take(&f->worker, WORK, &message) != 0)
			continue;
		assert_int_equal(message.length, 1);
		assert_true(forward(f, &message, 0, NULL) > 0);
		count++;
	}
	return count;
}

static struct duo *setup_few(void **state)
{
	struct trio_options few = options;

	few.slots = 8;
	setup_with(state, &few);
	duo_link(*state);
	return *state;
}

/* It lies in front of all that the queue is done with, and keeps its slots. */
static void late_queue__is_not_stopped_by_a_key(void **state)
{
	for (uint64_t key = 0; key <= 100; key += 100) {
		struct duo *f = setup_few(state);

		remind(f, WORK, 7, 0);
		burst(f, 150, key);
		assert_int_equal(f->t.primary.queues.late, 1);
		assert_int_equal(work_off(f), 150);
		assert_int_equal(
			counts_of(f, WORK).delayed +
				f->t.primary.queues.aside[WORK - 1].count,
			1);
		teardown(state);
	}
}

/* The other one comes to the table when the first has been turned there. */
static void late_queue__key_keeps_its_order(void **state)
{
	struct duo *f = setup_few(state);
	struct petal_message message;
	unsigned next = 1;

	remind(f, WORK, 7, 1);
	burst(f, 10, 0);
	remind(f, WORK, 7, 2);
	burst(f, 10, 0);
	assert_int_equal(work_off(f), 20);
	f->t.now_ns += LATER_NS;
	for (unsigned i = 0; i < 1000 && next <= 2; i++) {
		f->t.now_ns += PETAL_MS(10);
		trio_rest(&f->t);
		if (trio_take(&f->worker, WORK, &message) != 0)
			continue;
		assert_int_equal(*(const uint8_t *)message.bytes, next++);
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	assert_int_equal(next, 3);
	teardown(state);
}

/* What a step sends arrives, and so does the answer. */
static void step_once(struct duo *f)
{
	static const enum trio_kind kinds[] = { TRIO_WRITE, TRIO_ACK };
	struct trio_flight *flight;

	trio_step(&f->t);
	for (unsigned i = 0; i < 4; i++) {
		while ((flight = trio_find(&f->t, kinds[i / 2], 1 + i % 2)) !=
		       NULL) {
			trio_deliver(&f->t, flight, UINT64_MAX);
			trio_complete(&f->t, flight);
		}
		trio_step_backup(&f->t, 1 + i % 2);
	}
}

/* A bit flips in all memories and on all disks, because the fixture compares them. */
static void go_bad(struct duo *f, uint64_t pos)
{
	uint64_t at = pos % f->t.data_bytes;

	f->t.log.data[at] ^= 1;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		f->t.disks[i].image[at] ^= 1;
		if (i > 0)
			f->t.members[i].log.data[at] ^= 1;
	}
}

/* That takes it some steps, and before the last of them nothing new is visible. */
static void late_queue__goes_on_and_frees_a_ring_at_rest(void **state)
{
	static const uint8_t bytes[4000], much[7 << 18];
	struct trio_options few = options;
	struct petal_message first, second, late;
	struct duo *f;

	few.slots = 2;
	few.data_bytes = UINT64_C(8) << 20;
	few.lease_ns = PETAL_S(3600);
	setup_with(state, &few);
	f = *state;
	duo_link(f);
	burst(f, 2, 0);
	first = take(&f->worker, WORK, "m");
	second = take(&f->worker, WORK, "m");
	/* This one is too long to be put aside. */
	assert_true(trio_put(&f->source, WORK, much, sizeof(much)) > 0);
	trio_rest(&f->t);
	for (unsigned i = 0; i < 12 * PETAL_PRIMARY_STEP_RECORDS; i++) {
		while (trio_put(&f->source, 0, "", 0) == 0)
			trio_rest(&f->t);
	}
	trio_rest(&f->t);
	while (petal_mpsc_used(&f->t.log.ring) < few.data_bytes / 8 * 3) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	f->t.now_ns += PETAL_S(1);
	assert_true(forward(f, &second, 0, NULL) > 0);
	assert_true(forward(f, &first, 0, NULL) > 0);
	while (trio_take(&f->worker, WORK, &late) != 0)
		step_once(f);
	assert_true(forward(f, &late, 0, NULL) > 0);
	while (trio_level(&f->t, PETAL_LEVEL_MEM2) < end_of(f))
		step_once(f);
	f->t.now_ns += PETAL_MS(1);
	step_once(f);
	assert_int_equal(f->t.primary.queues.late, 1);
	for (unsigned i = 0; i < 10; i++) {
		f->t.now_ns += PETAL_MS(100);
		trio_rest(&f->t);
	}
	assert_int_equal(f->t.primary.queues.late, 0);
	assert_true(petal_mpsc_used(&f->t.log.ring) < few.data_bytes / 16);
	teardown(state);
}

/* Reasons for which a message waits while thousands pass it. */
enum cause { UNTAKEN, RETRIED, RETURNED, KEY, CAUSES };

static void wait_for(struct duo *f, uint32_t queue, enum cause cause)
{
	const struct petal_output output = { .queue = queue,
					     .length = 5,
					     .bytes = "waits",
					     .key = cause == KEY ? 7 : 0 };
	struct petal_queue *table = &f->worker.log.queues[queue - 1];
	struct petal_queue_lease lease;
	struct petal_message message;

	for (unsigned i = 0; i < (cause == KEY ? 3 : 1); i++) {
		assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
		trio_rest(&f->t);
	}
	if (cause == UNTAKEN)
		return;
	message = take(&f->worker, queue, "waits");
	lease = (struct petal_queue_lease){ message.ordinal, message.lease };
	if (cause == RETURNED)
		assert_ok(petal_queue_release(table, &lease));
	else
		assert_ok(petal_queue_delay(table, &lease,
					    f->t.now_ns + LATER_NS, -EIO));
}

/* The message comes as if nothing had passed it. */
static void assert_comes(struct duo *f, uint32_t queue, enum cause cause)
{
	struct petal_message message;

	f->t.now_ns += LATER_NS;
	for (unsigned i = 0; i < (cause == KEY ? 3 : 1); i++) {
		trio_rest(&f->t);
		message = take(&f->worker, queue, "waits");
		assert_none(&f->worker, queue);
		assert_int_equal(message.redelivered,
				 i == 0 && cause != UNTAKEN);
		assert_int_equal(message.ends.returned,
				 i == 0 && (cause == RETRIED || cause == KEY));
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

static void ring__goes_on_whatever_a_message_waits_for(void **state)
{
	for (enum cause cause = 0; cause < CAUSES; cause++) {
		struct duo *f = *state;

		wait_for(f, LATER, cause);
		assert_true(work(f, 1000));
		assert_true(carried(f, LATER) > 0);
		assert_comes(f, LATER, cause);
		teardown(state);
		setup(state);
	}
}

/* More messages of the same queue pass than it has slots. */
static void table__goes_on_whatever_a_message_waits_for(void **state)
{
	for (enum cause cause = RETRIED; cause < CAUSES; cause++) {
		struct duo *f = *state;

		if (cause == RETURNED)
			continue;
		wait_for(f, WORK, cause);
		assert_true(work(f, 3 * options.slots));
		assert_int_equal(counts_of(f, WORK).done, 3 * options.slots);
		assert_comes(f, WORK, cause);
		teardown(state);
		setup(state);
	}
}

/* The node comes back, and is cut off before it has said anything. */
static void flap(struct duo *f)
{
	while (!trio_link(&f->t, 1))
		trio_rest(&f->t);
	assert_ok(petal_primary_acked(&f->t.primary, 1));
	trio_cut(&f->t, 1);
}

static void key__is_carried_while_a_node_is_away(void **state)
{
	struct duo *f = *state;

	wait_for(f, LATER, KEY);
	trio_cut(&f->t, 1);
	flap(f);
	assert_true(work(f, 1000));
	assert_true(carried(f, LATER) > 0);
}

/* Queues have 16 slots. */
static struct duo *setup_sixteen(void **state)
{
	struct trio_options few = options;

	few.slots = 16;
	setup_with(state, &few);
	duo_link(*state);
	return *state;
}

static void put_many(struct duo *f, uint32_t queue, unsigned count,
		     uint64_t key, uint64_t after_ns)
{
	for (unsigned i = 0; i < count; i++) {
		const uint8_t byte = (uint8_t)i;
		const struct petal_output output = { .queue = queue,
						     .length = 1,
						     .bytes = &byte,
						     .key = key,
						     .after_ns = after_ns };

		assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
		trio_rest(&f->t);
	}
}

static void take_many(struct duo *f, uint32_t queue, unsigned count)
{
	struct petal_message message;

	for (unsigned i = 0; i < count; i++) {
		trio_rest(&f->t);
		assert_ok(trio_take(&f->worker, queue, &message));
		assert_int_equal(message.length, 1);
		assert_int_equal(*(const uint8_t *)message.bytes, i);
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	trio_rest(&f->t);
	assert_none(&f->worker, queue);
	assert_int_equal(f->t.primary.queues.aside[queue - 1].count, 0);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

/* Messages pass more of one key than the queue has slots. */
static void aside__key_holds_back_its_own_however_many(void **state)
{
	struct duo *f = setup_sixteen(state);
	struct petal_message first;

	put_many(f, WORK, 1, 7, 0);
	assert_ok(trio_take(&f->worker, WORK, &first));
	assert_ok(petal_queue_delay(&f->worker.log.queues[WORK - 1],
				    &(struct petal_queue_lease){ first.ordinal,
								 first.lease },
				    f->t.now_ns + LATER_NS, 0));
	put_many(f, WORK, 59, 7, 0);
	assert_true(f->t.primary.queues.aside[WORK - 1].count > 40);
	assert_true(work(f, 1000));
	f->t.now_ns += LATER_NS;
	trio_rest(&f->t);
	assert_ok(trio_take(&f->worker, WORK, &first));
	assert_true(forward(f, &first, 0, NULL) > 0);
	take_many(f, WORK, 59);
	teardown(state);
}

/* The node sleeps after the step that knows the message before as done. */
static void aside__next_of_a_key_comes_in_the_same_step(void **state)
{
	struct duo *f = setup_sixteen(state);
	struct petal_message message;

	put_many(f, WORK, 60, 7, 0);
	assert_true(f->t.primary.queues.aside[WORK - 1].count > 40);
	for (unsigned i = 0; i < 60; i++) {
		assert_ok(trio_take(&f->worker, WORK, &message));
		assert_int_equal(*(const uint8_t *)message.bytes, i);
		assert_true(forward(f, &message, 0, NULL) > 0);
		while (trio_level(&f->t, PETAL_LEVEL_MEM2) < end_of(f))
			step_once(f);
	}
	teardown(state);
}

/* Messages pass more for later than the queue has slots. */
static void aside__later_ones_come_in_time(void **state)
{
	struct duo *f = setup_sixteen(state);

	put_many(f, WORK, 60, 0, LATER_NS);
	assert_true(work(f, 1000));
	f->t.now_ns += LATER_NS;
	for (unsigned i = 0; i < 60; i++) {
		struct petal_message message;

		f->t.now_ns += PETAL_MS(10);
		trio_rest(&f->t);
		assert_ok(trio_take(&f->worker, WORK, &message));
		assert_int_equal(message.length, 1);
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	assert_none(&f->worker, WORK);
	teardown(state);
}

/* Messages pass more that were given back. Each of these keeps its history. */
static void aside__retried_ones_leave_their_slots(void **state)
{
	struct duo *f = setup_sixteen(state);
	struct petal_queue *table = &f->worker.log.queues[WORK - 1];
	struct petal_message message;
	bool was_there[60] = { false };

	put_many(f, WORK, 60, 0, 0);
	for (unsigned i = 0; i < 60; i++) {
		trio_rest(&f->t);
		assert_ok(trio_take(&f->worker, WORK, &message));
		assert_int_equal(*(const uint8_t *)message.bytes, i);
		assert_ok(petal_queue_delay(
			table,
			&(struct petal_queue_lease){ message.ordinal,
						     message.lease },
			f->t.now_ns + LATER_NS, -EIO));
		f->t.now_ns += PETAL_MS(100);
	}
	assert_true(work(f, 1000));
	assert_int_equal(counts_of(f, WORK).ready, 0);
	assert_true(f->t.primary.queues.aside[WORK - 1].lifted > 40);
	f->t.now_ns += LATER_NS;
	for (unsigned i = 0; i < 60; i++) {
		f->t.now_ns += PETAL_MS(10);
		trio_rest(&f->t);
		assert_ok(trio_take(&f->worker, WORK, &message));
		assert_int_equal(message.length, 1);
		assert_false(was_there[*(const uint8_t *)message.bytes]);
		was_there[*(const uint8_t *)message.bytes] = true;
		assert_int_equal(message.redelivered, 1);
		assert_int_equal(message.ends.returned, 1);
		assert_int_equal(message.ends.last[0].reason, -EIO);
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	trio_rest(&f->t);
	assert_int_equal(counts_of(f, WORK).enqueued, 1060);
	assert_int_equal(counts_of(f, WORK).done, 1060);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	teardown(state);
}

/* A message that is read in place keeps the ring's room. Its slot becomes the newest. */
static void full_table__holder_of_the_oldest_has_the_room(void **state)
{
	struct duo *f = setup_sixteen(state);
	const struct petal_u64 *foremost = &f->t.log.marks->foremost_lsn;
	struct petal_message held, other;
	static const uint8_t bytes[1000];

	put(f, WORK, "held");
	trio_rest(&f->t);
	held = take(&f->worker, WORK, "held");
	put_many(f, WORK, 15, 0, 0);
	assert_ok(trio_take(&f->worker, WORK, &other));
	assert_true(forward(f, &other, 0, NULL) > 0);
	trio_rest(&f->t);
	put_many(f, WORK, 1, 0, 0);
	while (end_of(f) - f->t.primary.trim_pos <= DUO_DATA_BYTES / 8) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	assert_int_equal(f->t.primary.queues.late, 0);
	assert_ok(trio_take(&f->worker, WORK, &other));
	trio_rest(&f->t);
	assert_int_equal(petal_load(foremost, PETAL_RELAXED), held.lsn);
	assert_true(forward(f, &held, 0, NULL) > 0);
	trio_rest(&f->t);
	assert_int_equal(petal_load(foremost, PETAL_RELAXED), other.lsn);
	teardown(state);
}

/* More messages than the queue has slots wait for longer than they are of use. */
static void aside__what_expires_before_it_is_due_is_over(void **state)
{
	struct duo *f = setup_sixteen(state);
	const struct petal_output output = { .queue = WORK,
					     .length = 1,
					     .bytes = "m",
					     .after_ns = 2 * LATER_NS,
					     .expires_ns = LATER_NS };

	for (unsigned i = 0; i < 60; i++) {
		assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
		trio_rest(&f->t);
	}
	assert_true(f->t.primary.queues.aside[WORK - 1].count > 40);
	f->t.now_ns += LATER_NS;
	for (unsigned i = 0; i < 60; i++) {
		f->t.now_ns += PETAL_MS(100);
		trio_rest(&f->t);
	}
	assert_int_equal(counts_of(f, WORK).done, 60);
	assert_int_equal(f->t.primary.queues.aside[WORK - 1].count, 0);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	assert_true(work(f, 100));
	teardown(state);
}

/* A message that fails, and comes again after an hour. */
static void try_later(struct duo *f, const struct petal_message *message)
{
	const struct petal_queue_lease lease = { message->ordinal,
						 message->lease };

	assert_ok(petal_queue_delay(&f->worker.log.queues[WORK - 1], &lease,
				    f->t.now_ns + LATER_NS, -EIO));
}

/* The first message of each key fails twice, and the others of that key wait behind it. */
static void aside__many_keys_that_fail_stop_no_other(void **state)
{
	enum { KEYS = 40, EACH = 3 };
	struct duo *f = setup_sixteen(state);
	struct petal_message message;
	unsigned next[KEYS] = { 0 }, failed = 0, count = 0;

	for (unsigned key = 0; key < KEYS; key++) {
		for (unsigned n = 0; n < EACH; n++) {
			const uint8_t bytes[] = { (uint8_t)key, (uint8_t)n };
			const struct petal_output output = { .queue = WORK,
							     .length = sizeof(
								     bytes),
							     .bytes = bytes,
							     .key = key + 1u };

			assert_true(trio_forward(&f->source, NULL, 0, &output,
						 1) > 0);
			f->t.now_ns += PETAL_MS(100);
			trio_rest(&f->t);
			if (trio_take(&f->worker, WORK, &message) == 0) {
				try_later(f, &message);
				failed++;
			}
		}
	}
	assert_int_equal(failed, KEYS);
	assert_true(work(f, 1000));
	f->t.now_ns += LATER_NS;
	for (unsigned i = 0; i < 10000 && count < KEYS * EACH; i++) {
		const uint8_t *bytes;

		f->t.now_ns += PETAL_S(1);
		trio_rest(&f->t);
		if (trio_take(&f->worker, WORK, &message) != 0)
			continue;
		bytes = message.bytes;
		assert_int_equal(bytes[1], next[bytes[0]]);
		assert_int_equal(message.ends.returned > 0, bytes[1] == 0);
		if (message.ends.returned == 1) {
			try_later(f, &message);
			continue;
		}
		next[bytes[0]]++;
		count++;
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	trio_rest(&f->t);
	assert_int_equal(count, KEYS * EACH);
	assert_int_equal(counts_of(f, WORK).done, 1000 + KEYS * EACH);
	assert_int_equal(f->t.primary.queues.aside[WORK - 1].count, 0);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	teardown(state);
}

/* The others keep the ring's oldest record, and have no slot before those have left. */
static void full_table__what_expires_leaves_in_a_full_ring(void **state)
{
	static const uint8_t bytes[1000];
	const struct petal_output output = {
		.queue = WORK, .length = 1, .bytes = "m", .expires_ns = LATER_NS
	};
	struct duo *f = setup_sixteen(state);
	const struct petal_primary *p = &f->t.primary;
	struct petal_message message;
	unsigned others = 0;

	for (unsigned i = 0; i < 16; i++) {
		assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
		trio_rest(&f->t);
	}
	for (unsigned i = 0; i < 3; i++)
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
	for (; end_of(f) - p->head.pos < DUO_DATA_BYTES / 8 * 3; others++) {
		f->t.now_ns += PETAL_MS(100);
		assert_true(trio_put(&f->source, WORK, bytes, sizeof(bytes)) >
			    0);
		trio_rest(&f->t);
	}
	/* The primary carries nothing from now on. */
	f->t.primary.retention.carry.look_ns = PETAL_CLOCK_NEVER;
	while (end_of(f) - p->head.pos < DUO_DATA_BYTES / 2) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	assert_true(p->queues.late == 1 &&
		    p->trim_pos < petal_holds_pos(p->queues.holds));
	f->t.now_ns += LATER_NS;
	for (unsigned i = 0; i < others; i++) {
		f->t.now_ns += PETAL_S(1);
		trio_rest(&f->t);
		assert_ok(trio_take(&f->worker, WORK, &message));
		assert_int_equal(message.length, sizeof(bytes));
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	trio_rest(&f->t);
	assert_int_equal(p->trim_pos, end_of(f));
	teardown(state);
}

/* The ring goes on with another queue. */
static void aside__what_nobody_takes_stops_no_other_queue(void **state)
{
	struct duo *f = setup_sixteen(state);

	put_many(f, LATER, 60, 0, 0);
	assert_int_equal(f->t.primary.queues.late, 1 << (LATER - 1));
	assert_true(work(f, 1000));
	assert_true(carried(f, LATER) > 100);
	take_many(f, LATER, 60);
	teardown(state);
}

/* The worker's ring, as a process has it. */
static struct petal_ring ring_of(struct duo *f)
{
	struct petal_ring ring = { .log = f->worker.log,
				   .owner = f->worker.owner };

	assert_ok(
		petal_segment_attach(f->t.log.segment.fd, false, &ring.shown));
	ring_copies_open(&ring);
	return ring;
}

static void assert_is(const struct petal_message *message, uint32_t length)
{
	for (uint32_t i = 0; i < length; i++)
		assert_int_equal(((const uint8_t *)message->bytes)[i],
				 (uint8_t)(i + length));
}

/*
 * A lease lasts for days here, because the taker has the real clock. Others go on in the
 * same queue, and in the ring. The holder can read the messages, and acknowledge them.
 */
static void long_lease__others_go_on_beside_it(void **state)
{
	static const uint32_t lengths[] = { 5, 1000, 4032 };
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_message messages[3];
	uint8_t bytes[4032];

	for (unsigned i = 0; i < 3; i++) {
		for (uint32_t n = 0; n < lengths[i]; n++)
			bytes[n] = (uint8_t)(n + lengths[i]);
		assert_true(trio_put(&f->source, WORK, bytes, lengths[i]) > 0);
		trio_rest(&f->t);
		assert_ok(petal_ring_take(&ring, WORK, 0, &messages[i]));
	}
	assert_true(work(f, 1000));
	assert_true(carried(f, WORK) >= 3);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(messages[i].length, lengths[i]);
		assert_is(&messages[i], lengths[i]);
		assert_true(forward(f, &messages[i], 0, NULL) > 0);
	}
	trio_rest(&f->t);
	assert_int_equal(counts_of(f, WORK).done, 1003);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	ring_copies_close(&ring);
	petal_segment_close(&ring.shown);
}

/* A slot of a moved message does not name its record, so the taker has to find it. */
static void moved_message__is_verified_by_its_taker(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_queue_found found;
	struct petal_message message;

	for (unsigned i = 0; i < 5; i++)
		put(f, LATER, "a message that waits");
	assert_true(work(f, 200));
	assert_true(carried(f, LATER) >= 5);
	for (unsigned i = 0; i < 4; i++)
		assert_ok(petal_ring_take(&ring, LATER, 0, &message));
	ring_copies_close(&ring);
	assert_ok(petal_queue_look(&f->t.log.queues[LATER - 1],
				   message.ordinal + 1, &found));
	*petal_log_at(&f->t.log, found.item.pos + found.item.offset + 7) ^= 1;
	assert_int_equal(petal_ring_take(&ring, LATER, 0, &message), 1);
	assert_false(petal_log_hands_out(&f->t.log, 0));
	assert_int_equal(counts_of(f, LATER).ready, 1);
	petal_segment_close(&ring.shown);
}

/* With another queue's number, the late queue would skip its message. */
static void late_queue__notices_a_damaged_header(void **state)
{
	struct duo *f = setup_sixteen(state);
	struct petal_record_durable *record;
	struct petal_message message;

	put_many(f, LATER, 17, 0, 0);
	record = (void *)petal_log_at(
		&f->t.log, f->t.primary.queues.places[LATER - 1].pos);
	record->queue ^= 1;
	assert_ok(trio_take(&f->worker, LATER, &message));
	assert_true(trio_forward(&f->worker, &message, 1, NULL, 0) > 0);
	assert_int_equal(petal_primary_step(&f->t.primary, f->t.now_ns),
			 -PETAL_ECORRUPT);
	teardown(state);
}

/* A taker that finds no room gives its message back before the primary looks. */
static void jam__is_seen_by_what_takers_give_back(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	put(f, WORK, "m");
	while (end_of(f) - f->t.primary.head.pos < DUO_DATA_BYTES / 8 * 3)
		remind(f, LATER, 0, 0);
	for (unsigned i = 0; i < 30; i++) {
		assert_int_equal(carried(f, LATER), 0);
		f->t.now_ns += PETAL_MS(100);
		trio_rest(&f->t);
	}
	for (unsigned i = 0; i < 30; i++) {
		struct petal_queue_lease lease;

		/* The ring has been full for long, but its taker has just begun. */
		assert_true(i > 5 || carried(f, LATER) == 0);
		message = take(&f->worker, WORK, "m");
		lease.ordinal = message.ordinal;
		lease.word = message.lease;
		assert_ok(petal_queue_release(&f->worker.log.queues[WORK - 1],
					      &lease));
		f->t.now_ns += PETAL_MS(100);
		trio_rest(&f->t);
	}
	assert_true(carried(f, LATER) > 0);
}

/* The same as trio_rest(), without a look at all bytes of the ring. */
static void rest_soon(struct duo *f)
{
	struct trio_flight *flight;

	do {
		step_once(f);
		for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
			trio_disk_end(&f->t, i, 0);
			flight = trio_find(&f->t, TRIO_ORDER, i);
			if (flight == NULL)
				continue;
			trio_deliver(&f->t, flight, UINT64_MAX);
			trio_complete(&f->t, flight);
		}
	} while (trio_level(&f->t, PETAL_LEVEL_DISK3) < end_of(f) ||
		 f->t.step > 0);
}

/* A batch goes by: put, taken and acknowledged. */
static void pass_batch(struct duo *f)
{
	enum { BATCH = 64 };
	static const uint8_t bytes[100];
	struct petal_message messages[BATCH];

	for (unsigned i = 0; i < BATCH; i++)
		assert_true(trio_put(&f->source, WORK, bytes, sizeof(bytes)) >
			    0);
	rest_soon(f);
	for (unsigned i = 0; i < BATCH; i++) {
		assert_ok(trio_take(&f->worker, WORK, &messages[i]));
		assert_int_equal(messages[i].length, sizeof(bytes));
	}
	assert_true(trio_forward(&f->worker, messages, BATCH, NULL, 0) > 0);
	rest_soon(f);
}

static void long_lease__long_messages_stop_nobody(void **state)
{
	enum { LONG = 65472, HELD = 8 };
	static uint8_t bytes[LONG];
	struct petal_message messages[HELD];
	struct petal_ring ring;
	struct duo *f;

	setup_of(state, UINT64_C(8) << 20);
	f = *state;
	ring = ring_of(f);
	for (uint32_t n = 0; n < LONG; n++)
		bytes[n] = (uint8_t)(n + LONG);
	for (unsigned i = 0; i < HELD; i++) {
		assert_true(trio_put(&f->source, LATER, bytes, LONG) > 0);
		rest_soon(f);
		assert_ok(petal_ring_take(&ring, LATER, 0, &messages[i]));
		assert_ok(petal_queue_extend(
			&f->worker.log.queues[LATER - 1],
			&(struct petal_queue_lease){ messages[i].ordinal,
						     messages[i].lease },
			f->t.now_ns + LATER_NS));
	}
	for (unsigned i = 0; i < 1000; i++) {
		f->t.now_ns += PETAL_MS(1);
		pass_batch(f);
		assert_true(end_of(f) - f->t.primary.trim_pos <
			    (UINT64_C(8) << 20) / 8 * 3);
	}
	assert_true(carried(f, LATER) >= HELD);
	for (unsigned i = 0; i < HELD; i++) {
		assert_int_equal(messages[i].length, LONG);
		assert_is(&messages[i], LONG);
		assert_true(forward(f, &messages[i], 0, NULL) > 0);
	}
	rest_soon(f);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	ring_copies_close(&ring);
	petal_segment_close(&ring.shown);
	teardown(state);
}

/* The holder has more messages than a pool has cells at first. */
static void long_lease__many_are_read_whole(void **state)
{
	enum { HELD = 100 };
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_message messages[HELD];

	for (unsigned i = 0; i < HELD; i++) {
		const uint8_t byte = (uint8_t)(i + 1);

		assert_true(trio_put(&f->source, WORK, &byte, 1) > 0);
		trio_rest(&f->t);
		assert_ok(petal_ring_take(&ring, WORK, 0, &messages[i]));
	}
	work(f, 100);
	for (unsigned i = 0; i < HELD; i++)
		assert_int_equal(*(const uint8_t *)messages[i].bytes, i + 1);
	ring_copies_close(&ring);
	petal_segment_close(&ring.shown);
}

/* The primary may not need more of the ring than it leaves to new work. */
static void assert_room(struct duo *f)
{
	for (unsigned i = 0; i < 50 && end_of(f) - f->t.primary.trim_pos >=
					       f->t.data_bytes / 8 * 3;
	     i++) {
		f->t.now_ns += PETAL_MS(100);
		rest_soon(f);
	}
	assert_true(end_of(f) - f->t.primary.trim_pos <
		    f->t.data_bytes / 8 * 3);
}

/*
 * Nobody takes from a queue that has more messages than slots, and nobody puts there any
 * more. More records lie behind its last message than one step looks at.
 */
static void aside__unused_queue_stops_no_other(void **state)
{
	enum { COUNT = 200 };
	struct trio_options large = options;
	const struct petal_primary *p;
	struct duo *f;
	uint64_t lsn;

	large.data_bytes = UINT64_C(4) << 20;
	large.slots = 128;
	setup_with(state, &large);
	f = *state;
	p = &f->t.primary;
	duo_link(f);
	put_many(f, LATER, COUNT, 0, 0);
	lsn = p->accepted.lsn;
	while (p->queues.aside[LATER - 1].count == 0) {
		assert_room(f);
		f->t.now_ns += PETAL_MS(1);
		pass_batch(f);
	}
	assert_true(p->accepted.lsn - lsn > 2 * PETAL_PRIMARY_STEP_RECORDS);
	for (unsigned i = 0; i < 500; i++) {
		assert_room(f);
		f->t.now_ns += PETAL_MS(1);
		pass_batch(f);
	}
	take_many(f, LATER, COUNT);
	teardown(state);
}

/* The queue's workers were fast, and left many messages when they ended. */
static void ended_workers__stop_no_other_queue(void **state)
{
	enum { BACKLOG = 1200, BATCH = 64 };
	static const uint8_t bytes[1000];
	struct trio_options large = options;
	struct petal_message message;
	struct duo *f;

	large.data_bytes = UINT64_C(1) << 20;
	large.slots = 2048;
	setup_with(state, &large);
	f = *state;
	duo_link(f);
	for (unsigned i = 0; i < BACKLOG + 60 * BATCH; i++) {
		assert_true(trio_put(&f->source, WORK, bytes, 1) > 0);
		if (i % BATCH == 0) {
			f->t.now_ns += PETAL_MS(1);
			rest_soon(f);
		}
		if (i < BACKLOG)
			continue;
		assert_ok(trio_take(&f->worker, WORK, &message));
		assert_true(trio_forward(&f->worker, &message, 1, NULL, 0) > 0);
	}
	rest_soon(f);
	assert_int_equal(carried(f, WORK), 0);
	assert_true(end_of(f) - f->t.primary.trim_pos > f->t.data_bytes / 4);
	for (unsigned i = 0; i < 2000; i++) {
		assert_room(f);
		f->t.now_ns += PETAL_MS(1);
		assert_true(trio_put(&f->source, LATER, bytes, sizeof(bytes)) >
			    0);
		rest_soon(f);
		assert_ok(trio_take(&f->worker, LATER, &message));
		assert_true(forward(f, &message, 0, NULL) > 0);
	}
	assert_int_equal(counts_of(f, WORK).ready, BACKLOG);
	teardown(state);
}

/*
 * Messages go by in most of an hour of the ring's time, in one queue, beside what waits
 * there all the time: a retried message, a message under lease, and a key with a hundred
 * others. PETAL_TEST_HARDER=50 makes it a million. The test says what each part took.
 */
static void hour__changes_neither_room_nor_rate(void **state)
{
	enum { PARTS = 10, BEHIND = 100 };
	const uint64_t batches = petal_test_rounds(20000) / 64 / PARTS + 1;
	struct trio_options usual = options;
	struct petal_message held;
	struct petal_ring ring;
	struct duo *f;

	usual.data_bytes = UINT64_C(16) << 20;
	usual.slots = 4096;
	usual.lease_ns = LATER_NS; /* "held" is taken by the real clock */
	setup_with(state, &usual);
	f = *state;
	duo_link(f);
	ring = ring_of(f);
	wait_for(f, WORK, RETRIED);
	wait_for(f, WORK, KEY);
	put_many(f, WORK, BEHIND, 7, 0);
	put(f, WORK, "held");
	trio_rest(&f->t);
	assert_ok(petal_ring_take(&ring, WORK, 0, &held));
	for (unsigned n = 0; n < PARTS; n++) {
		uint64_t since_ns = petal_clock_now_ns(), most = 0;

		for (uint64_t i = 0; i < batches; i++) {
			f->t.now_ns += LATER_NS / 10 * 9 / PARTS / batches;
			pass_batch(f);
			if (end_of(f) - f->t.primary.trim_pos > most)
				most = end_of(f) - f->t.primary.trim_pos;
		}
		print_message(
			"%llu messages: %llu ns each, %llu bytes\n",
			(unsigned long long)batches * 64,
			(unsigned long long)((petal_clock_now_ns() - since_ns) /
					     batches / 64),
			(unsigned long long)most);
		assert_true(most < f->t.data_bytes / 8 * 3);
	}
	assert_memory_equal(held.bytes, "held", 4);
	assert_int_equal(carried(f, LATER), 0);
	assert_true(forward(f, &held, 0, NULL) > 0);
	f->t.now_ns += LATER_NS;
	trio_rest(&f->t);
	assert_ok(trio_take(&f->worker, WORK, &held));
	assert_int_equal(held.redelivered, 1);
	ring_copies_close(&ring);
	petal_segment_close(&ring.shown);
	teardown(state);
}

/*
 * Messages of 100 bytes wait in a ring that has just room for them, and are worked off in
 * their order. PETAL_TEST_HARDER=50 makes it a million, in 512 MiB.
 */
static void backlog__waits_and_is_worked_off(void **state)
{
	enum { BATCH = 64, EACH = 192 };
	const uint64_t count = petal_test_rounds(20000) / BATCH * BATCH;
	struct trio_options large = options;
	struct petal_message messages[BATCH];
	uint64_t since_ns;
	struct duo *f;

	while (large.data_bytes / 8 * 3 < count * EACH)
		large.data_bytes *= 2;
	large.slots = 4096;
	large.lease_ns = PETAL_S(3600);
	setup_with(state, &large);
	f = *state;
	duo_link(f);
	since_ns = petal_clock_now_ns();
	for (uint64_t n = 0; n < count; n++) {
		const uint64_t bytes[13] = { n };

		assert_true(trio_put(&f->source, WORK, bytes, 100) > 0);
		if (n % BATCH == BATCH - 1)
			rest_soon(f);
	}
	print_message("%llu put: %llu ms\n", (unsigned long long)count,
		      (unsigned long long)((petal_clock_now_ns() - since_ns) /
					   PETAL_MS(1)));
	assert_int_equal(petal_queue_undone(&f->t.log.queues[WORK - 1]) +
				 f->t.primary.queues.waiting[WORK - 1],
			 count);
	since_ns = petal_clock_now_ns();
	for (uint64_t n = 0; n < count; n++) {
		struct petal_message *message = &messages[n % BATCH];
		uint64_t number;

		assert_ok(trio_take(&f->worker, WORK, message));
		memcpy(&number, message->bytes, sizeof(number));
		assert_int_equal(number, n);
		if (n % BATCH != BATCH - 1)
			continue;
		assert_true(trio_forward(&f->worker, messages, BATCH, NULL, 0) >
			    0);
		rest_soon(f);
	}
	print_message("and worked off: %llu ms\n",
		      (unsigned long long)((petal_clock_now_ns() - since_ns) /
					   PETAL_MS(1)));
	rest_soon(f);
	assert_int_equal(carried(f, WORK), 0);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	teardown(state);
}

/* The holder reads the message in place. */
static void stay__what_is_read_in_place(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	put(f, LATER, "stays");
	trio_rest(&f->t);
	message = take(&f->worker, LATER, "stays");
	assert_false(work(f, 1000));
	assert_int_equal(carried(f, LATER), 0);
	assert_memory_equal(message.bytes, "stays", 5);
}

/* Without the copy, each such race would take room that the message's result may need. */
static void copy__counts_if_a_reader_comes_meanwhile(void **state)
{
	static const uint8_t bytes[1000];
	struct duo *f = *state;
	struct petal_message message;
	uint64_t pos;

	put(f, LATER, "moves");
	trio_rest(&f->t);
	for (unsigned i = 0; f->t.primary.retention.carry.end_pos == 0; i++) {
		assert_in_range(i, 0, 100);
		trio_rest(&f->t);
		f->t.now_ns += PETAL_MS(1);
		trio_put(&f->source, 0, bytes, sizeof(bytes));
		trio_step(&f->t);
	}
	assert_int_equal(carried(f, LATER), 0);
	message = take(&f->worker, LATER, "moves");
	pos = f->t.primary.retention.carry.end_pos;
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.trim_pos, message.pos);
	assert_ok(petal_queue_release(
		&f->worker.log.queues[LATER - 1],
		&(struct petal_queue_lease){ message.ordinal, message.lease }));
	assert_true(take(&f->worker, LATER, "moves").pos > message.pos);
	trio_rest(&f->t);
	assert_true(f->t.primary.trim_pos > message.pos);
	assert_int_equal(f->t.primary.retention.carry.end_pos, pos);
}

/* The library has no memory for a copy, and the lease lasts for days. */
static void stay__long_lease_without_a_copy(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_message message;

	ring_copies_close(&ring);
	put(f, WORK, "stays");
	trio_rest(&f->t);
	assert_ok(petal_ring_take(&ring, WORK, 0, &message));
	assert_false(work(f, 1000));
	assert_int_equal(carried(f, WORK), 0);
	assert_memory_equal(message.bytes, "stays", 5);
	petal_segment_close(&ring.shown);
}

/* A copy would get a CRC of its own, and nobody would find out any more. */
static void stay__bytes_that_went_bad(void **state)
{
	struct duo *f = *state;

	remind(f, LATER, 0, 0);
	go_bad(f, end_of(f) - 80);
	assert_false(f->t.primary.damaged);
	assert_false(work(f, 1000));
	assert_int_equal(carried(f, LATER), 0);
	/* The daemon begins another epoch, which has the message of another member. */
	assert_true(f->t.primary.damaged);
}

/* The queue's messages behind the bad record would be given up without a word. */
static void late_queue__bad_record_behind_its_place_halts_the_ring(void **state)
{
	static const uint8_t bytes[1000];
	struct duo *f = setup_sixteen(state);
	uint64_t pos;

	put_many(f, LATER, 40, 0, 0);
	pos = end_of(f);
	put_many(f, LATER, 20, 0, 0);
	go_bad(f, pos + PETAL_RECORD_DURABLE_BYTES);
	for (unsigned i = 0; i < 100 && !f->t.primary.halted; i++) {
		f->t.now_ns += PETAL_MS(1);
		trio_put(&f->source, 0, bytes, sizeof(bytes));
		step_once(f);
	}
	assert_true(f->t.primary.halted);
	assert_true(f->t.primary.trim_pos < pos);
	teardown(state);
}

/* Then it is full, and nobody writes the same again and again. */
static void full__when_most_of_it_waits(void **state)
{
	struct duo *f = *state;
	uint64_t end;

	while (end_of(f) - f->t.primary.head.pos < DUO_DATA_BYTES / 8 * 3)
		remind(f, LATER, 0, 0);
	end = end_of(f);
	for (unsigned i = 0; i < 100; i++) {
		f->t.now_ns += PETAL_MS(100);
		trio_rest(&f->t);
	}
	assert_int_equal(end_of(f), end);
}

static void pays__where_more_is_freed_than_written(void **state)
{
	(void)state;
	assert_false(petal_carry_is_short(4096, 1024));
	assert_true(petal_carry_is_short(4096, 1025));
	assert_int_equal(petal_carry_gain(1000, 0), 0);
	assert_int_equal(petal_carry_gain(1000, 499), 2);
	assert_int_equal(petal_carry_gain(1000, 500), 0);
	assert_int_equal(petal_carry_gain(1, 1), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(ring__goes_on_for_many_laps),
		TEST(message__keeps_all_that_it_has),
		TEST(counts__are_true_while_it_is_carried),
		TEST(table__goes_on_too),
		TEST(key__is_carried_and_keeps_its_order),
		cmocka_unit_test(full_table__others_messages_come_in_time),
		cmocka_unit_test(full_table__is_worked_off),
		cmocka_unit_test(late_queue__is_not_stopped_by_a_key),
		cmocka_unit_test(late_queue__key_keeps_its_order),
		cmocka_unit_test(late_queue__goes_on_and_frees_a_ring_at_rest),
		TEST(ring__goes_on_whatever_a_message_waits_for),
		TEST(table__goes_on_whatever_a_message_waits_for),
		cmocka_unit_test(full_table__holder_of_the_oldest_has_the_room),
		TEST(key__is_carried_while_a_node_is_away),
		cmocka_unit_test(aside__key_holds_back_its_own_however_many),
		cmocka_unit_test(aside__next_of_a_key_comes_in_the_same_step),
		cmocka_unit_test(aside__later_ones_come_in_time),
		cmocka_unit_test(aside__retried_ones_leave_their_slots),
		cmocka_unit_test(aside__what_expires_before_it_is_due_is_over),
		cmocka_unit_test(aside__many_keys_that_fail_stop_no_other),
		cmocka_unit_test(
			full_table__what_expires_leaves_in_a_full_ring),
		cmocka_unit_test(aside__what_nobody_takes_stops_no_other_queue),
		TEST(long_lease__others_go_on_beside_it),
		TEST(moved_message__is_verified_by_its_taker),
		cmocka_unit_test(late_queue__notices_a_damaged_header),
		cmocka_unit_test(long_lease__long_messages_stop_nobody),
		TEST(long_lease__many_are_read_whole),
		TEST(jam__is_seen_by_what_takers_give_back),
		cmocka_unit_test(aside__unused_queue_stops_no_other),
		cmocka_unit_test(ended_workers__stop_no_other_queue),
		cmocka_unit_test(hour__changes_neither_room_nor_rate),
		cmocka_unit_test(backlog__waits_and_is_worked_off),
		TEST(stay__what_is_read_in_place),
		TEST(copy__counts_if_a_reader_comes_meanwhile),
		TEST(stay__long_lease_without_a_copy),
		TEST(stay__bytes_that_went_bad),
		cmocka_unit_test(
			late_queue__bad_record_behind_its_place_halts_the_ring),
		TEST(full__when_most_of_it_waits),
		cmocka_unit_test(pays__where_more_is_freed_than_written),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
