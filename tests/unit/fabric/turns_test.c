/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests of fabric/log/backpressure.h: takers that keep their messages while they wait in a full
 * ring. Nobody has the ring's oldest message.
 */
#include "fabric/log/backpressure.h"
#include "shm/clock.h"
#include "tests/check.h"
#include "tests/unit/fabric/duo.h"

#define OTHER 2u
#define LIMIT (DUO_DATA_BYTES / 32 * 13)
#define TURN_NS PETAL_MS(10)

static const uint8_t bytes[1000];

static uint64_t used(const struct duo *d)
{
	return petal_mpsc_used(&d->t.log.ring);
}

static bool has_room(const struct duo *d, const struct petal_message *message)
{
	return petal_room_share(&d->worker.log, d->worker.owner, message, 1) >=
	       used(d) + petal_record_extent(200);
}

static void ask(struct duo *d, const struct petal_message *message)
{
	petal_room_ask(&d->worker.log, d->worker.owner, message);
	trio_rest(&d->t);
}

static struct petal_message take(struct duo *d, uint32_t queue)
{
	struct petal_message message;

	assert_ok(trio_take(&d->worker, queue, &message));
	return message;
}

static void finish(struct duo *d, const struct petal_message *message)
{
	assert_true(trio_forward(&d->worker, message, 1, NULL, 0) > 0);
	trio_rest(&d->t);
}

/* The first message goes back, as from a worker that a failover has ended. */
static void fill(struct duo *d, uint32_t queue, struct petal_message *held)
{
	struct petal_message first;

	for (unsigned i = 0; i < 3; i++)
		assert_true(trio_put(&d->source, i == 0 ? DUO_WORK : queue,
				     bytes, sizeof(bytes)) > 0);
	trio_rest(&d->t);
	first = take(d, DUO_WORK);
	held[0] = take(d, queue);
	held[1] = take(d, queue);
	assert_ok(petal_queue_release(
		&d->worker.log.queues[DUO_WORK - 1],
		&(struct petal_queue_lease){ first.ordinal, first.lease }));
	while (used(d) < LIMIT) {
		assert_true(trio_put(&d->source, DUO_WORK, bytes,
				     sizeof(bytes)) > 0);
		trio_rest(&d->t);
	}
	/* The primary carries nothing from now on. */
	d->t.primary.retention.carry.look_ns = PETAL_CLOCK_NEVER;
	assert_false(has_room(d, &held[0]) || has_room(d, &held[1]));
}

static int setup_slots(void **state, uint32_t slots)
{
	struct duo *d = calloc(1, sizeof(*d));
	struct trio_options options = duo_options(PETAL_S(100));

	options.slots = slots;
	duo_open(d, &options);
	duo_link(d);
	*state = d;
	return 0;
}

static int setup(void **state)
{
	return setup_slots(state, 256);
}

static int setup_two(void **state)
{
	return setup_slots(state, 2);
}

static int teardown(void **state)
{
	duo_close(*state);
	free(*state);
	return 0;
}

static void ask__each_taker_goes_on_in_turn(void **state)
{
	struct petal_message held[2];
	struct duo *d = *state;

	fill(d, DUO_WORK, held);
	ask(d, &held[1]);
	assert_true(has_room(d, &held[1]));
	assert_false(has_room(d, &held[0]));
	finish(d, &held[1]);
	ask(d, &held[0]);
	assert_true(has_room(d, &held[0]));
	finish(d, &held[0]);
	/* Then they take the oldest. */
	held[0] = take(d, DUO_WORK);
	trio_rest(&d->t);
	assert_true(has_room(d, &held[0]));
}

/* It leaves room for what frees the ring: the holder of the oldest message, and carrying. */
static void ask__taker_of_another_queue_goes_on_for_a_while(void **state)
{
	struct petal_message held[2];
	struct duo *d = *state;

	fill(d, OTHER, held);
	ask(d, &held[0]);
	assert_true(has_room(d, &held[0]));
	while (used(d) <= DUO_DATA_BYTES / 64 * 27) {
		assert_true(trio_put(&d->source, DUO_WORK, bytes,
				     sizeof(bytes)) > 0);
		trio_rest(&d->t);
	}
	assert_false(has_room(d, &held[0]));
}

static void ask__taker_that_does_not_go_on_loses_its_turn(void **state)
{
	struct petal_message held[2];
	struct duo *d = *state;

	fill(d, DUO_WORK, held);
	ask(d, &held[0]);
	ask(d, &held[1]);
	assert_true(has_room(d, &held[0]) && !has_room(d, &held[1]));
	d->t.now_ns += TURN_NS;
	ask(d, &held[1]);
	assert_true(has_room(d, &held[1]) && !has_room(d, &held[0]));
}

static void put_plain(struct duo *d)
{
	assert_true(trio_put(&d->source, DUO_WORK, bytes, sizeof(bytes)) > 0);
	trio_rest(&d->t);
}

/* It needs the slot of a message that a taker has. No turn helps it before it is due. */
static void ask__oldest_message_may_wait_for_a_slot(void **state)
{
	const struct petal_output later = { .queue = DUO_WORK,
					    .bytes = bytes,
					    .length = 1,
					    .after_ns = PETAL_S(1) };
	struct petal_message held[2];
	struct duo *d = *state;

	d->t.primary.retention.carry.look_ns = PETAL_CLOCK_NEVER;
	put_plain(d);
	assert_true(trio_forward(&d->source, NULL, 0, &later, 1) > 0);
	trio_rest(&d->t);
	held[0] = take(d, DUO_WORK);
	finish(d, &held[0]);
	while (used(d) < DUO_DATA_BYTES / 2)
		put_plain(d);
	held[0] = take(d, DUO_WORK);
	held[1] = take(d, DUO_WORK);
	assert_int_equal(d->t.primary.queues.aside[DUO_WORK - 1].count, 1);
	ask(d, &held[0]);
	assert_false(has_room(d, &held[0]));
	d->t.now_ns += later.after_ns;
	ask(d, &held[0]);
	assert_true(has_room(d, &held[0]));
	finish(d, &held[0]);
	held[0] = take(d, DUO_WORK);
	assert_int_equal(held[0].length, later.length);
}

/* No taker gets an expired message, so the primary has to free these slots. */
static void lapse__frees_the_slot_for_the_oldest_message(void **state)
{
	const struct petal_output later = { .queue = DUO_WORK,
					    .bytes = bytes,
					    .length = 1,
					    .after_ns = PETAL_S(1) };
	const struct petal_output brief = { .queue = DUO_WORK,
					    .bytes = bytes,
					    .length = 2,
					    .expires_ns = PETAL_S(2) };
	struct petal_message held;
	struct duo *d = *state;

	d->t.primary.retention.carry.look_ns = PETAL_CLOCK_NEVER;
	put_plain(d);
	assert_true(trio_forward(&d->source, NULL, 0, &later, 1) > 0);
	trio_rest(&d->t);
	held = take(d, DUO_WORK);
	finish(d, &held);
	for (unsigned i = 0; i < 2; i++)
		assert_true(trio_forward(&d->source, NULL, 0, &brief, 1) > 0);
	while (used(d) < DUO_DATA_BYTES / 2)
		put_plain(d);
	assert_int_equal(d->t.primary.queues.aside[DUO_WORK - 1].count, 1);
	d->t.now_ns += PETAL_S(3);
	trio_rest(&d->t);
	d->t.now_ns += PETAL_S(1);
	trio_rest(&d->t);
	assert_int_equal(take(d, DUO_WORK).length, later.length);
}

/* Any process that has the ring open may write there. */
static void ask__nonsense_is_dropped(void **state)
{
	static const uint64_t asked[] = { 1, UINT64_MAX, UINT64_C(25) << 56,
					  UINT64_C(2) << 56 | 77 };
	struct petal_message held[2];
	struct duo *d = *state;

	fill(d, DUO_WORK, held);
	for (unsigned i = 0; i < sizeof(asked) / sizeof(asked[0]); i++) {
		petal_store(&d->worker.log.marks->asked, asked[i],
			    PETAL_RELAXED);
		trio_rest(&d->t);
		assert_false(has_room(d, &held[0]) || has_room(d, &held[1]));
	}
	ask(d, &held[0]);
	assert_true(has_room(d, &held[0]));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(ask__each_taker_goes_on_in_turn,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			ask__taker_of_another_queue_goes_on_for_a_while, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			ask__taker_that_does_not_go_on_loses_its_turn, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			ask__oldest_message_may_wait_for_a_slot, setup_two,
			teardown),
		cmocka_unit_test_setup_teardown(
			lapse__frees_the_slot_for_the_oldest_message, setup_two,
			teardown),
		cmocka_unit_test_setup_teardown(ask__nonsense_is_dropped, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
