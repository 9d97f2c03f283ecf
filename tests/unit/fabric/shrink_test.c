/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests of fabric/protocol/primary/shrink.h, and of logs that go into memory of another size
 * (fabric/protocol/replication/recovery.h).
 */
#include "fabric/protocol/primary/private.h"
#include "fabric/protocol/primary/shrink.h"

#include "tests/unit/fabric/primary.h"

#define LARGE (UINT64_C(4) << 20)
#define SMALL (UINT64_C(64) << 10)
#define IDLE 2u /* a queue from which nobody takes */

static int setup_ring(void **state)
{
	return setup_of(state, LARGE);
}

static void put_bytes(struct duo *f, uint32_t queue, uint32_t length,
		      uint8_t number)
{
	static uint8_t bytes[SMALL];

	bytes[0] = number;
	assert_true(trio_put(&f->source, queue, bytes, length) > 0);
	trio_rest(&f->t);
}

/* Puts messages that are done at once, until the log ends at @pos or later. */
static void work_until(struct duo *f, uint64_t pos, uint32_t length)
{
	while (end_of(f) < pos) {
		put_bytes(f, WORK, length, 0);
		duo_acknowledge(f);
		trio_rest(&f->t);
	}
}

static struct petal_recovery leaves(struct duo *f)
{
	struct petal_recovery left;

	assert_ok(petal_primary_leaves(&f->t.primary, &left));
	return left;
}

static bool fits(struct duo *f, uint64_t bytes)
{
	struct petal_recovery left = leaves(f);

	return petal_recovery_fits(&left, bytes);
}

static int copy_to(struct duo *f, uint64_t bytes)
{
	struct petal_log_geometry geometry = f->t.log.geometry;
	struct petal_recovery left = leaves(f);
	struct petal_log next;
	int err;

	geometry.epoch++;
	geometry.data_bytes = bytes;
	geometry.start_pos = left.base.pos;
	for (unsigned i = 0; i < geometry.queue_count; i++)
		geometry.queues[i].known_ids = 0;
	assert_ok(petal_log_open(&geometry, &next));
	err = petal_recovery_copy(&left, &next);
	petal_log_close(&next);
	return err;
}

static enum petal_shrink_outcome prepare(struct duo *f)
{
	enum petal_shrink_outcome outcome;
	unsigned looks = 0;

	while ((outcome = petal_shrink_look(&f->t.primary, SMALL)) ==
		       PETAL_SHRINK_NOT_YET &&
	       looks++ < 10) {
		f->t.now_ns += PETAL_MS(10);
		trio_rest(&f->t);
	}
	return outcome;
}

static void assert_waiting(struct duo *f, unsigned count)
{
	struct petal_message message;

	for (unsigned i = 0; i < count; i++) {
		assert_int_equal(trio_take(&f->worker, IDLE, &message), 0);
		assert_int_equal(((const uint8_t *)message.bytes)[0], i);
	}
	assert_none(&f->worker, IDLE);
}

static void grow__keeps_a_log_that_wraps(void **state)
{
	struct duo *f = *state;

	work_until(f, 3 * DUO_DATA_BYTES - 5000, 1000);
	for (uint8_t i = 0; i < 10; i++)
		put_bytes(f, IDLE, 1000, i);
	assert_true(leaves(f).base.pos < 3 * DUO_DATA_BYTES);
	assert_true(end_of(f) > 3 * DUO_DATA_BYTES);
	assert_true(fits(f, 2 * DUO_DATA_BYTES));
	assert_ok(copy_to(f, 2 * DUO_DATA_BYTES));
	assert_ok(copy_to(f, 16 * DUO_DATA_BYTES));
}

static void shrink__moves_scattered_messages_together(void **state)
{
	struct duo *f = *state;

	for (uint8_t i = 0; i < 60; i++) {
		put_bytes(f, IDLE, 100, i);
		work_until(f, end_of(f) + 5000, 5000);
	}
	assert_false(fits(f, SMALL));
	assert_int_equal(prepare(f), PETAL_SHRINK_FITS);
	assert_true(fits(f, SMALL));
	assert_ok(copy_to(f, SMALL));
	assert_waiting(f, 60);
}

static void shrink__moves_a_message_that_crosses_the_end(void **state)
{
	struct duo *f = *state;

	work_until(f, SMALL - 3000, 500);
	put_bytes(f, IDLE, 4000, 0);
	assert_false(fits(f, SMALL));
	assert_outcome(copy_to(f, SMALL), -PETAL_ECORRUPT);
	assert_int_equal(prepare(f), PETAL_SHRINK_FITS);
	assert_ok(copy_to(f, SMALL));
	assert_waiting(f, 1);
}

static void shrink__is_refused_for_many_messages(void **state)
{
	struct duo *f = *state;

	for (uint8_t i = 0; i < 17; i++)
		put_bytes(f, IDLE, 1000, i);
	assert_int_equal(prepare(f), PETAL_SHRINK_TOO_MANY);
	assert_int_equal(petal_shrink_clear_pos(&f->t.primary), 0);
	assert_waiting(f, 17);
}

/* The message fits into a record of the smaller ring, but its dead letter would not. */
static void shrink__waits_for_a_long_message_to_be_done(void **state)
{
	struct duo *f = *state;

	put_bytes(f, WORK, SMALL / 4 - 400, 0);
	assert_int_equal(prepare(f), PETAL_SHRINK_TOO_LONG);
	assert_false(fits(f, SMALL));
	put_bytes(f, IDLE, 10, 0);
	duo_acknowledge(f);
	trio_rest(&f->t);
	assert_int_equal(prepare(f), PETAL_SHRINK_FITS);
	assert_waiting(f, 1);
}

static void shrink__carries_nothing_after_its_end(void **state)
{
	struct duo *f = *state;

	put_bytes(f, IDLE, 100, 0);
	work_until(f, SMALL, 5000);
	assert_int_equal(petal_shrink_look(&f->t.primary, SMALL),
			 PETAL_SHRINK_NOT_YET);
	petal_shrink_end(&f->t.primary);
	f->t.now_ns += PETAL_S(1);
	trio_rest(&f->t);
	assert_int_equal(f->t.primary.retention.carry.counts[IDLE - 1], 0);
}

static void shrink__copies_the_ids(void **state)
{
	static const uint8_t bytes[1000];
	struct petal_output output = { .queue = WORK,
				       .length = sizeof(bytes),
				       .bytes = bytes };
	struct trio_options with_ids = options;
	struct duo *f;

	with_ids.data_bytes = LARGE;
	with_ids.known_ids = 512;
	setup_with(state, &with_ids);
	f = *state;
	duo_link(f);
	while (end_of(f) < SMALL + SMALL / 2) {
		output.id++;
		assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
		trio_rest(&f->t);
		duo_acknowledge(f);
		trio_rest(&f->t);
	}
	assert_false(fits(f, SMALL));
	assert_int_equal(prepare(f), PETAL_SHRINK_FITS);
	assert_true(petal_known_has(f->t.primary.retention.known[WORK - 1],
				    output.id));
	assert_true(petal_known_has(f->t.primary.retention.known[WORK - 1], 1));
}

static void pause__holds_records_back_and_loses_none(void **state)
{
	struct duo *f = *state;
	uint64_t pos = end_of(f);

	f->t.primary.is_paused = true;
	put_bytes(f, IDLE, 10, 0);
	assert_int_equal(end_of(f), pos);
	f->t.primary.is_paused = false;
	trio_rest(&f->t);
	assert_waiting(f, 1);
}

#define LARGE_TEST(name) \
	cmocka_unit_test_setup_teardown(name, setup_ring, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(grow__keeps_a_log_that_wraps),
		LARGE_TEST(shrink__moves_scattered_messages_together),
		LARGE_TEST(shrink__moves_a_message_that_crosses_the_end),
		LARGE_TEST(shrink__is_refused_for_many_messages),
		LARGE_TEST(shrink__waits_for_a_long_message_to_be_done),
		LARGE_TEST(shrink__carries_nothing_after_its_end),
		cmocka_unit_test_teardown(shrink__copies_the_ids, teardown),
		TEST(pause__holds_records_back_and_loses_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
