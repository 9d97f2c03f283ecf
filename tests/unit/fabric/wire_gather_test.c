/* SPDX-License-Identifier: Apache-2.0 */
/* Wires that gather their writes (petal_wire_gather()), over real tcp. */
#define WIRE_GATHERS(node) ((gathering >> (node)) & 1)

static unsigned gathering = 6; /* a bit for each node */

#include "tests/unit/fabric/wire.h"

static int push_to_b(struct fixture *f, uint64_t offset, uint64_t length)
{
	return petal_wire_push(f->a.wire, 2, f->a.region, f->a.memory + offset,
			       length, &f->b.key, offset);
}

/* A sleeper that misses a frame waits until the deadline. */
static void await_bytes(struct party *party, const uint8_t *bytes,
			size_t length)
{
	struct pollfd wire = { petal_wire_fd(party->wire), POLLIN, 0 };

	for (;;) {
		bool may_sleep = party_poll(party) == 0 &&
				 petal_wire_arm(party->wire) == 0;

		if (memcmp(party->memory, bytes, length) == 0)
			return;
		if (may_sleep)
			assert_int_equal(poll(&wire, 1, 20000), 1);
	}
}

static void plug__holds_short_writes_until_it_ends(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	fill(f->a.memory, 6400, 1);
	petal_wire_plug(f->a.wire, true);
	for (unsigned i = 0; i < 100; i++)
		assert_ok(push_to_b(f, 64 * i, 64));
	expect_quiet(&f->b, NULL);
	assert_int_equal(f->b.memory[0], 0);
	petal_wire_plug(f->a.wire, false);
	await_bytes(&f->b, f->a.memory, 6400);
}

static void message__does_not_overtake_a_frame(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	fill(f->a.memory, 64, 1);
	petal_wire_plug(f->a.wire, true);
	assert_ok(push_to_b(f, 0, 64));
	assert_ok(petal_wire_send(f->a.wire, 2, "m", 1));
	assert_ok(petal_wire_drop(f->a.wire, 2));
	expect(&f->b, NULL, PETAL_WIRE_MESSAGE);
	assert_memory_equal(f->b.memory, f->a.memory, 64);
}

/* Short and long writes to the same bytes, for many laps of the outbox. */
static void write_mixed(struct fixture *f)
{
	uint64_t seed = 1;

	connect_parties(f);
	fill(f->a.memory, 1 << 20, 1);
	petal_wire_plug(f->a.wire, true);
	for (uint64_t i = 0; i < 200; i++) {
		uint64_t length = 1 + petal_test_random(&seed) % 50000;
		const uint8_t *source = f->a.memory + 1000 * i;
		int err;

		assert_ok(petal_wire_put(f->a.wire, 2, "old", 3, &f->b.key, 0));
		while ((err = petal_wire_write(f->a.wire, 2, f->a.region,
					       source, length, &f->b.key, 0,
					       true, i, i)) == -EAGAIN)
			step(&f->a, &f->b, petal_clock_now_ns());
		assert_ok(err);
		assert_int_equal(expect(&f->b, &f->a, PETAL_WIRE_LANDED)->data,
				 i);
		assert_memory_equal(f->b.memory, source, length);
		assert_int_equal(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->cookie,
				 i);
	}
}

static void writes__land_in_order_and_are_reported(void **state)
{
	struct fixture *f = *state;

	write_mixed(f);
	assert_true(counters(&f->a).busy_writes > 0);
}

static void peer__that_does_not_gather_gets_direct_writes(void **state)
{
	for (gathering = 2; gathering < 6; gathering += 2) {
		setup(state);
		write_mixed(*state);
		assert_int_equal(
			counters(&((struct fixture *)*state)->a).busy_writes,
			0);
		teardown(state);
	}
}

static void expect_refusal(struct fixture *f)
{
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	assert_outcome(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status,
		       -ECANCELED);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	assert_int_equal(f->b.memory[0], 0);
	assert_int_equal(f->b.memory[MEMORY_BYTES - 1], 0);
}

static void write__to_a_closed_region_lands_nowhere(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	memset(f->a.memory, 1, 64);
	assert_ok(write_to_b(f, 0, 0, 64, 1));
	assert_ok(petal_wire_send(f->a.wire, 2, "m", 1));
	petal_wire_unregister(f->b.region);
	expect_refusal(f);
}

static void write__past_the_end_of_the_region_lands_nowhere(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	memset(f->a.memory, 1, 64);
	f->b.key.bytes += 64;
	assert_ok(write_to_b(f, 0, MEMORY_BYTES - 63, 64, 1));
	expect_refusal(f);
}

static void write__does_not_land_after_a_drop(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	memset(f->a.memory, 1, 64);
	assert_ok(write_to_b(f, 0, 0, 64, 1));
	assert_ok(petal_wire_drop(f->b.wire, 1));
	expect_refusal(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		wire_unit_test(plug__holds_short_writes_until_it_ends),
		wire_unit_test(message__does_not_overtake_a_frame),
		wire_unit_test(writes__land_in_order_and_are_reported),
		wire_unit_test(write__to_a_closed_region_lands_nowhere),
		wire_unit_test(write__past_the_end_of_the_region_lands_nowhere),
		wire_unit_test(write__does_not_land_after_a_drop),
		cmocka_unit_test(peer__that_does_not_gather_gets_direct_writes),
	};

	signals_reset();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
