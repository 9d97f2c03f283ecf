/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests of fabric/protocol/room.h: a queue from which nobody takes fills the ring, and the other
 * one goes on. Its producers find room as a process does (fabric/ring/ring.c).
 */
#include "fabric/protocol/room.h"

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
		f->t.primary.walk_records = 10;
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
	assert_in_range(f->t.primary.holds[IDLE - 1].bytes +
				f->t.primary.aside[IDLE - 1].holds.bytes,
			DATA_BYTES / 32 * 5, DATA_BYTES / 16 * 3);
	/* Little is written again for each of the others. */
	assert_in_range(f->t.primary.carry.counts[IDLE - 1], 1, 3 * 2000);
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
		near_end += DATA_BYTES - tail % DATA_BYTES < sizeof(bytes) &&
			    petal_room_end(&ring.log, 1u << (WORK - 1)) != 0;
		assert_int_equal(petal_ring_publish(&ring, WORK, bytes,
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
		carried = f->t.primary.carry.counts[IDLE - 1];
		end = end_of(f);
		for (unsigned n = 0; n < 20; n++) {
			f->t.now_ns += PETAL_MS(100);
			trio_rest(&f->t);
		}
		assert_int_equal(f->t.primary.carry.counts[IDLE - 1], carried);
		assert_int_equal(end_of(f), end);
		teardown(state);
	}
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
		cmocka_unit_test(waiting_messages__are_not_written_for_ever),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
