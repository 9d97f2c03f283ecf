/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests of fabric/log/backpressure.h: a queue from which nobody takes fills the ring, and the other
 * one goes on. Its producers find room as a process does (fabric/ring/ring.c).
 */
#include "fabric/log/backpressure.h"

#include "fabric/protocol/queues/private.h"
#include "fabric/ring/private.h"
#include "tests/unit/fabric/primary.h"

#define IDLE 2u /* nobody takes from this queue */
#define DATA_BYTES (UINT64_C(4) * DUO_DATA_BYTES)

/* Most messages of a full ring have no slot. */
static int setup_room(void **state)
{
	struct trio_options few = options;

	few.data_bytes = DATA_BYTES;
	few.slots = 16;
	few.memos = true;
	setup_with(state, &few);
	duo_link(*state);
	return 0;
}

/* The source's ring, as a process has it. */
static struct petal_ring ring_of(const struct duo *f)
{
	return (struct petal_ring){ .log = f->source.log,
				    .owner = f->source.owner,
				    .session = f->source.session,
				    .sequence = f->source.sequence,
				    .bell_fd = -1 };
}

/* Returns 0, or -EAGAIN when there is no room even after a while. */
static int put_soon(struct duo *f, struct petal_ring *ring, uint32_t queue,
		    uint32_t number, uint32_t length)
{
	struct petal_ring_ticket ticket;
	uint8_t bytes[4096] = { 0 };
	int err = -EAGAIN;

	memcpy(bytes, &number, sizeof(number));
	for (unsigned i = 0; err == -EAGAIN && i < 200; i++) {
		err = petal_ring_publish(ring, queue, bytes, length, &ticket);
		f->t.now_ns += PETAL_MS(1);
		trio_rest(&f->t);
	}
	f->source.sequence = ring->sequence;
	return err;
}

/* Returns the number of the message that finds no room. */
static uint32_t fill(struct duo *f, struct petal_ring *ring, uint32_t count,
		     uint32_t length)
{
	while (put_soon(f, ring, IDLE, count, length) == 0)
		count++;
	return count;
}

static void take_next(struct duo *f, uint32_t queue, uint32_t number)
{
	struct petal_message message;

	assert_ok(trio_take(&f->worker, queue, &message));
	assert_memory_equal(message.bytes, &number, sizeof(number));
	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
}

static void full_queue__stops_no_other(void **state)
{
	static const uint32_t lengths[] = { 8, 100, 700, 4000 };

	for (unsigned i = 0; i < 4; i++) {
		struct petal_ring ring;
		uint32_t count;
		struct duo *f;

		setup_room(state);
		f = *state;
		ring = ring_of(f);
		/* A late queue takes many steps. */
		f->t.primary.queues.walk_records = 10;
		count = fill(f, &ring, 0, lengths[i]);
		for (uint32_t n = 0; n < 1000; n++) {
			assert_ok(put_soon(f, &ring, WORK, n, 500));
			take_next(f, WORK, n);
			/* Its producer comes again and again. */
			if (n % 100 == 0)
				count = fill(f, &ring, count, lengths[i]);
		}
		for (uint32_t n = 0; n < count; n++)
			take_next(f, IDLE, n);
		assert_int_equal(f->t.primary.trim_pos, end_of(f));
		teardown(state);
	}
}

/* It has 5/32 then, and the other one all the rest. */
static void growing_queue__stops_before_it_is_in_the_way(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_message message;
	uint32_t count = 0;

	for (uint32_t n = 0; n < 2000; n++) {
		uint32_t idle[25] = { count }, work[25] = { n };
		struct petal_ring_ticket ticket;

		count += petal_ring_publish(&ring, IDLE, idle, sizeof(idle),
					    &ticket) == 0;
		assert_ok(petal_ring_publish(&ring, WORK, work, sizeof(work),
					     &ticket));
		trio_rest(&f->t);
		f->source.sequence = ring.sequence;
		take_next(f, WORK, n);
		f->t.now_ns += PETAL_MS(1);
	}
	assert_in_range(f->t.primary.queues.holds[IDLE - 1].bytes +
				f->t.primary.queues.aside[IDLE - 1].holds.bytes,
			DATA_BYTES / 32 * 5, DATA_BYTES / 16 * 3);
	/* Little is written again for each of the others. */
	assert_in_range(f->t.primary.retention.carry.counts[IDLE - 1], 1,
			3 * 2000);
	take_next(f, IDLE, 0);
	assert_int_equal(trio_take(&f->worker, IDLE, &message), 0);
}

/* Wherever the memory's end is: what is left over before that would become padding. */
static void long_message__without_room_takes_none(void **state)
{
	static const uint8_t bytes[DATA_BYTES / 4 - 1000];
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_ring_ticket ticket;
	unsigned near_end = 0;

	fill(f, &ring, 0, 700);
	for (uint32_t n = 0; near_end < 10; n++) {
		uint64_t tail = petal_mpsc_tail(&ring.log.ring);

		assert_true(n < 1000);
		near_end += DATA_BYTES - tail % DATA_BYTES < sizeof(bytes);
		assert_int_equal(petal_ring_publish(&ring, IDLE, bytes,
						    sizeof(bytes), &ticket),
				 -EAGAIN);
		assert_int_equal(petal_mpsc_tail(&ring.log.ring), tail);
		assert_ok(put_soon(f, &ring, WORK, n, 500));
		take_next(f, WORK, n);
	}
}

/*
 * Messages that only wait fill the ring, because workers have passed all of them to the queue
 * from which nobody takes. Nothing is won by writing them again.
 */
static void waiting_messages__are_not_written_for_ever(void **state)
{
	static const uint32_t lengths[] = { 100, 700, 2100, 4000 };
	static const uint8_t bytes[4000];

	for (unsigned i = 0; i < 4; i++) {
		const struct petal_output output = { .queue = IDLE,
						     .length = lengths[i],
						     .bytes = bytes };
		struct petal_message message;
		struct petal_ring ring;
		uint64_t carried, end;
		struct duo *f;

		setup_room(state);
		f = *state;
		ring = ring_of(f);
		while (put_soon(f, &ring, WORK, 0, lengths[i]) == 0)
			continue;
		while (trio_take(&f->worker, WORK, &message) == 0) {
			assert_true(trio_forward(&f->worker, &message, 1,
						 &output, 1) > 0);
			f->t.now_ns += PETAL_MS(1);
			trio_rest(&f->t);
		}
		for (unsigned n = 0; n < 20; n++) {
			f->t.now_ns += PETAL_MS(100);
			trio_rest(&f->t);
		}
		carried = f->t.primary.retention.carry.counts[IDLE - 1];
		end = end_of(f);
		for (unsigned n = 0; n < 20; n++) {
			f->t.now_ns += PETAL_MS(100);
			trio_rest(&f->t);
		}
		assert_int_equal(f->t.primary.retention.carry.counts[IDLE - 1],
				 carried);
		assert_int_equal(end_of(f), end);
		teardown(state);
	}
}

/* Makes @count results of @length bytes from @input, or new messages if it is NULL. */
static int pass_soon(struct duo *f, struct petal_ring *ring,
		     const struct petal_message *input, uint32_t queue,
		     unsigned count, uint32_t length)
{
	static const uint8_t bytes[8192];
	struct petal_output outputs[64];
	struct petal_ring_ticket ticket;
	int err = -EAGAIN;

	for (unsigned i = 0; i < count; i++)
		outputs[i] = (struct petal_output){ .queue = queue,
						    .length = length,
						    .bytes = bytes };
	for (unsigned i = 0; err == -EAGAIN && i < 50; i++) {
		err = petal_ring_pass(ring, input, input != NULL, outputs,
				      count, 0, &ticket);
		f->t.now_ns += PETAL_MS(1);
		trio_rest(&f->t);
	}
	f->source.sequence = ring->sequence;
	return err;
}

/* Takes a message as a program does, which does not go on reading it in place. */
static struct petal_message take_copy(struct duo *f, uint32_t queue)
{
	struct petal_message message;

	/* petal_ring_pass() checks a lease by the real clock. */
	if (f->t.now_ns < petal_clock_now_ns())
		f->t.now_ns = petal_clock_now_ns() + PETAL_S(3600);
	assert_ok(trio_take(&f->source, queue, &message));
	assert_true(petal_queue_leave(
		&f->source.log.queues[queue - 1],
		&(struct petal_queue_lease){ message.ordinal, message.lease }));
	return message;
}

/* Each acknowledgement takes eight times the room that its message frees. */
static void packed_short_messages__can_all_be_acknowledged(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	unsigned count = 0;

	while (pass_soon(f, &ring, NULL, WORK, 64, 8) == 0)
		count += 64;
	assert_true(count > 1000);
	for (; count > 0; count--) {
		struct petal_message message = take_copy(f, WORK);

		assert_ok(pass_soon(f, &ring, &message, 0, 0, 0));
	}
}

/* Returns the input whose result for IDLE has to wait. */
static struct petal_message
fill_with_results(struct duo *f, struct petal_ring *ring, unsigned inputs)
{
	struct petal_message input;

	assert_ok(pass_soon(f, ring, NULL, WORK, inputs, 8));
	do
		input = take_copy(f, WORK);
	while (pass_soon(f, ring, &input, IDLE, 1, 4000) == 0);
	assert_in_range(petal_room_backlog(&ring->log), DATA_BYTES / 2 - 4100,
			DATA_BYTES / 2);
	return input;
}

static void large_result__passes_if_its_queue_has_no_backlog(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_message input = fill_with_results(f, &ring, 33);

	/* Now that the first stage is done, WORK serves as the third. */
	assert_ok(pass_soon(f, &ring, &input, 0, 0, 0));
	petal_store(&ring.log.marks->waits_for[WORK - 1], 0, PETAL_RELAXED);
	input = take_copy(f, IDLE);
	assert_ok(pass_soon(f, &ring, &input, WORK, 1, 8000));
	input = take_copy(f, IDLE);
	assert_int_equal(pass_soon(f, &ring, &input, WORK, 1, 8000), -EAGAIN);
	assert_ok(pass_soon(f, &ring, &input, WORK, 1, 4000));
}

/* The worker puts its result in a call of its own, and only then acknowledges its input. */
static void put_before_ack__passes_if_its_queue_has_no_backlog(void **state)
{
	for (unsigned i = 0; i < 4; i++) {
		uint32_t length = i % 2 == 0 ? 8000 : 100;
		struct petal_message input, result;
		struct petal_ring ring;
		unsigned count = 0;
		struct duo *f;

		setup_room(state);
		f = *state;
		ring = ring_of(f);
		if (i < 2) {
			fill(f, &ring, 0, 700);
		} else {
			input = fill_with_results(f, &ring, 33);
			assert_ok(pass_soon(f, &ring, &input, 0, 0, 0));
			/* WORK feeds a full queue, until it serves as the third stage. */
			assert_int_equal(pass_soon(f, &ring, NULL, WORK, 1,
						   length),
					 -EAGAIN);
			f->t.primary.queues.feeds[WORK - 1] = 0;
		}
		for (unsigned n = 0; n < 100; n++) {
			input = take_copy(f, IDLE);
			assert_ok(pass_soon(f, &ring, NULL, WORK, 1, length));
			/* The input returns, so that the ring stays full. */
			assert_ok(pass_soon(f, &ring, &input, IDLE, 1,
					    input.length));
			result = take_copy(f, WORK);
			assert_ok(pass_soon(f, &ring, &result, 0, 0, 0));
		}
		/* Without a consumer, the queue gets its own part and one more message. */
		while (pass_soon(f, &ring, NULL, WORK, 1, length) == 0)
			count++;
		assert_in_range(count * length, length,
				length + DATA_BYTES / 64);
		input = take_copy(f, IDLE);
		assert_ok(pass_soon(f, &ring, &input, 0, 0, 0));
		teardown(state);
	}
}

static void workers_in_a_cycle__do_not_wait_for_each_other(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_message first, second;

	fill_with_results(f, &ring, 64);
	second = take_copy(f, IDLE);
	assert_ok(pass_soon(f, &ring, &second, WORK, 1, 8000));
	second = take_copy(f, IDLE);
	assert_int_equal(pass_soon(f, &ring, &second, WORK, 1, 8000), -EAGAIN);
	first = take_copy(f, WORK);
	assert_ok(pass_soon(f, &ring, &first, IDLE, 1, 4000));
}

/* The padding before a long record counts, too. */
static void records_of_the_primary__leave_room_for_an_epoch(void **state)
{
	struct duo *f = *state;
	struct petal_primary *p = &f->t.primary;
	struct petal_ring ring = ring_of(f);
	struct petal_mpsc_claim claim;

	for (uint32_t n = 0; p->head.pos < DATA_BYTES / 8; n++) {
		assert_ok(put_soon(f, &ring, WORK, n, 4000));
		take_next(f, WORK, n);
	}
	for (uint32_t length = DATA_BYTES / 5; length >= 64; length -= 64) {
		while (primary_claim(p, length, DATA_BYTES, &claim) == 0)
			assert_ok(primary_publish(
				p, &claim, PETAL_RECORD_TYPE_PADDING, length));
	}
	assert_in_range(DATA_BYTES - petal_mpsc_used(&p->log->ring),
			PETAL_LOG_RESERVE_BYTES / 2,
			2 * PETAL_LOG_RESERVE_BYTES);
}

/* The next primary would otherwise keep the key for a holder that has let go. */
static void notes_of_takes__leave_room_for_a_release(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = ring_of(f);
	struct petal_message message;
	uint64_t end_pos;
	int err;

	assert_ok(put_soon(f, &ring, 1, 0, 8));
	message = take_copy(f, 1);
	do
		err = petal_ring_note(&ring, &message, 1, false, 0, &end_pos);
	while (err == 0);
	assert_int_equal(err, -EAGAIN);
	assert_ok(petal_ring_note(&ring, &message, 1, true, 0, &end_pos));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(full_queue__stops_no_other),
		cmocka_unit_test_setup_teardown(
			growing_queue__stops_before_it_is_in_the_way,
			setup_room, teardown),
		cmocka_unit_test_setup_teardown(
			long_message__without_room_takes_none, setup_room,
			teardown),
		cmocka_unit_test_setup_teardown(
			packed_short_messages__can_all_be_acknowledged,
			setup_room, teardown),
		cmocka_unit_test_setup_teardown(
			large_result__passes_if_its_queue_has_no_backlog,
			setup_room, teardown),
		cmocka_unit_test_setup_teardown(
			workers_in_a_cycle__do_not_wait_for_each_other,
			setup_room, teardown),
		cmocka_unit_test(
			put_before_ack__passes_if_its_queue_has_no_backlog),
		cmocka_unit_test_setup_teardown(
			records_of_the_primary__leave_room_for_an_epoch,
			setup_room, teardown),
		cmocka_unit_test_setup_teardown(
			notes_of_takes__leave_room_for_a_release, setup_room,
			teardown),
		cmocka_unit_test(waiting_messages__are_not_written_for_ever),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
