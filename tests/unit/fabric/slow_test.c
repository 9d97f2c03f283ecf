/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A taker keeps messages, and others pass them for several laps of the ring: see
 * fabric/ring/copies.c and fabric/protocol/primary/compaction.h. No producer waits for 20 ms.
 */
#include "tests/unit/fabric/programs.h"

#define BYTES (512u << 10)
#define LAPS 4u
#define HELD_MAX 700u

static void assert_filled(const struct petal_message *message, uint32_t length,
			  uint8_t fill)
{
	const uint8_t *bytes = message->bytes;

	assert_int_equal(message->length, length);
	assert_int_equal(bytes[0], fill);
	assert_memory_equal(bytes, bytes + 1, length - 1);
}

static void pass_laps(struct programs *f, uint32_t queue, uint32_t length)
{
	for (unsigned i = 0; i < LAPS * BYTES / length; i++) {
		struct petal_message message;

		assert_ok(programs_put(f, queue, length, 0));
		message = programs_take(f, queue);
		assert_filled(&message, length, 0);
		assert_ok(programs_pass(f, &message, 0, 0));
	}
}

/* Messages of @passing bytes go by in the queue of the slow ones, and then in another one. */
static void hold(struct programs *f, unsigned count, uint32_t length,
		 uint32_t passing)
{
	static struct petal_message held[HELD_MAX];

	for (unsigned i = 0; i < count; i++) {
		assert_ok(programs_put(f, WORK, length, (uint8_t)(i | 1)));
		held[i] = programs_take(f, WORK);
	}
	pass_laps(f, WORK, passing);
	pass_laps(f, OTHER, passing);
	for (unsigned i = 0; i < count; i++) {
		assert_filled(&held[i], length, (uint8_t)(i | 1));
		assert_ok(programs_pass(f, &held[i], 0, 0));
	}
	assert_int_equal(f->duo.t.primary.trim_pos, end_of(&f->duo));
}

static void longest_message__stops_nobody(void **state)
{
	struct programs *f = *state;

	hold(f, 1, petal_ring_length_max(&f->producer), 10000);
}

static void several_long_messages__stop_nobody(void **state)
{
	hold(*state, 2, 70000, 10000);
	hold(*state, 12, 12000, 10000);
}

static void many_leases__stop_nobody(void **state)
{
	hold(*state, 65, 10, 10000);
	hold(*state, HELD_MAX, 10, 10000);
}

/* The longest message finds no room while the ring does not look full yet. */
static void short_message__stops_no_long_one(void **state)
{
	struct programs *f = *state;

	hold(f, 1, 10, BYTES / 5);
	hold(f, 1, 10, petal_ring_length_max(&f->producer));
}

/* A backlog is carried for no small gain, because its takers free the ring by themselves. */
static void backlog__is_not_carried(void **state)
{
	struct programs *f = *state;

	for (unsigned i = 0; i < 100; i++) {
		struct petal_message message;

		while (programs_publish(f, WORK, 4000, 0) == 0)
			programs_tick(f);
		message = programs_take(f, WORK);
		assert_ok(programs_pass(f, &message, 0, 0));
	}
	assert_int_equal(f->duo.t.primary.retention.carry.counts[WORK - 1], 0);
}

static void cells__are_used_again(void **state)
{
	struct programs *f = *state;
	const void *first = NULL;
	unsigned uses = 0;

	for (unsigned i = 0; i < 200; i++) {
		struct petal_message message;

		assert_ok(programs_put(f, WORK, 100, 0));
		message = programs_take(f, WORK);
		first = first == NULL ? message.bytes : first;
		uses += message.bytes == first;
		assert_ok(programs_pass(f, &message, 0, 0));
	}
	assert_int_equal(uses, 4);
}

/* The kernel refuses to write into a copy. */
static void copy__is_read_only(void **state)
{
	struct programs *f = *state;
	struct petal_message message;
	int ends[2];

	assert_ok(programs_put(f, WORK, 100000, 1));
	message = programs_take(f, WORK);
	assert_ok(pipe(ends));
	assert_int_equal(write(ends[1], "x", 1), 1);
	assert_int_equal(read(ends[0], (void *)message.bytes, 1), -1);
	assert_int_equal(errno, EFAULT);
	close(ends[0]);
	close(ends[1]);
}

static int open_programs(void **state)
{
	*state = programs_open(BYTES);
	return 0;
}

static int close_programs(void **state)
{
	programs_close(*state);
	return 0;
}

#define SLOW(name) \
	cmocka_unit_test_setup_teardown(name, open_programs, close_programs)

int main(void)
{
	const struct CMUnitTest tests[] = {
		SLOW(longest_message__stops_nobody),
		SLOW(several_long_messages__stop_nobody),
		SLOW(many_leases__stop_nobody),
		SLOW(short_message__stops_no_long_one),
		SLOW(backlog__is_not_carried),
		SLOW(cells__are_used_again),
		SLOW(copy__is_read_only),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
