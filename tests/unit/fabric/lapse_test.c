/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What expires_ns of actors/port.h promises: nobody is given a message after its time,
 * who has it by then may finish, and the ring forgets what nobody had, and counts it.
 * After a failover: recovery_test.c.
 */
#include "fabric/log/txn.h"
#include "tests/unit/fabric/primary.h"

#define OTHER 2u
#define EXPIRES_NS PETAL_MS(30)

static void put_for(struct duo *f, uint32_t queue, const char *text,
		    uint64_t key, uint64_t expires_ns)
{
	const struct petal_output output = {
		.queue = queue,
		.length = (uint32_t)strlen(text),
		.bytes = text,
		.expires_ns = expires_ns,
		.key = key,
	};

	assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
	trio_rest(&f->t);
}

static struct petal_queue_counts counts_of(struct duo *f, uint32_t queue)
{
	struct petal_queue_counts counts;

	petal_queue_counts(&f->t.log.queues[queue - 1], &counts);
	assert_int_equal(counts.enqueued, counts.ready + counts.leased +
						  counts.delayed +
						  counts.behind + counts.done);
	return counts;
}

static void pass(struct duo *f, uint64_t ns)
{
	f->t.now_ns += ns;
	trio_rest(&f->t);
}

static void message__is_forgotten_and_counted(void **state)
{
	struct duo *f = *state;

	put_for(f, WORK, "stale", 0, EXPIRES_NS);
	put_for(f, WORK, "fresh", 0, 2 * EXPIRES_NS);
	assert_true(petal_primary_next_ns(&f->t.primary) <=
		    f->t.now_ns + EXPIRES_NS);
	pass(f, EXPIRES_NS - 1);
	assert_int_equal(counts_of(f, WORK).lapsed, 0);
	pass(f, 1);
	assert_int_equal(counts_of(f, WORK).lapsed, 1);
	assert_int_equal(counts_of(f, WORK).done, 1);
	take(&f->worker, WORK, "fresh");
	assert_none(&f->worker, WORK);
	assert_int_equal(f->t.primary.counts.refused, 0);
}

/* Whoever keeps the queue may be busy just then. */
static void message__is_given_to_nobody_after_its_time(void **state)
{
	struct duo *f = *state;

	put_for(f, WORK, "stale", 0, EXPIRES_NS);
	put(f, WORK, "plain");
	trio_rest(&f->t);
	f->t.now_ns += EXPIRES_NS;
	take(&f->worker, WORK, "plain");
	assert_none(&f->worker, WORK);
	assert_int_equal(counts_of(f, WORK).lapsed, 0);
	pass(f, 0);
	assert_int_equal(counts_of(f, WORK).lapsed, 1);
}

static void holder__may_finish(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	put_for(f, WORK, "held", 0, EXPIRES_NS);
	message = take(&f->worker, WORK, "held");
	pass(f, 2 * EXPIRES_NS);
	assert_true(forward(f, &message, 0, NULL) > 0);
	pass(f, EXPIRES_NS);
	assert_int_equal(counts_of(f, WORK).lapsed, 0);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

static void holder__gives_back_what_nobody_has_again(void **state)
{
	struct duo *f = *state;
	struct petal_queue_lease lease;
	struct petal_message message;

	for (unsigned delay = 0; delay < 2; delay++) {
		put_for(f, WORK, "held", 0, EXPIRES_NS);
		message = take(&f->worker, WORK, "held");
		pass(f, EXPIRES_NS);
		lease = (struct petal_queue_lease){ message.ordinal,
						    message.lease };
		if (delay)
			assert_ok(petal_queue_delay(
				&f->worker.log.queues[WORK - 1], &lease,
				f->t.now_ns + PETAL_S(3600), 0));
		else
			assert_ok(petal_queue_release(
				&f->worker.log.queues[WORK - 1], &lease));
		assert_none(&f->worker, WORK);
		pass(f, PETAL_MS(10));
		assert_int_equal(counts_of(f, WORK).lapsed, delay + 1);
		assert_int_equal(f->t.primary.trim_pos, end_of(f));
	}
}

/* Nothing is dispatched then, and nobody is to take what comes out late for fresh. */
static void full_table__time_goes_on_behind_it(void **state)
{
	struct trio_options few = options;
	struct petal_message message;
	struct duo *f;

	few.slots = 16;
	few.lease_ns = PETAL_S(3600);
	setup_with(state, &few);
	f = *state;
	duo_link(f);
	for (unsigned i = 0; i < few.slots; i++)
		put_for(f, WORK, "first", 0, 0);
	put_for(f, WORK, "stale", 0, EXPIRES_NS);
	for (unsigned i = 0; i < 4; i++)
		put_for(f, WORK, "fresh", 0, PETAL_S(1));
	pass(f, EXPIRES_NS);
	assert_int_equal(counts_of(f, WORK).enqueued, few.slots);
	for (unsigned i = 0; i < few.slots; i++) {
		message = take(&f->worker, WORK, "first");
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	take(&f->worker, WORK, "fresh");
	pass(f, PETAL_MS(10));
	assert_int_equal(counts_of(f, WORK).lapsed, 1);
	teardown(state);
}

/* In a ring so large that it knows of no time between these and the last. */
static void full_table__time_goes_on_in_a_quiet_ring(void **state)
{
	struct trio_options few = options;
	struct petal_message message;
	struct duo *f;

	few.slots = 2;
	few.lease_ns = PETAL_S(7200);
	few.data_bytes = UINT64_C(1) << 24;
	setup_with(state, &few);
	f = *state;
	duo_link(f);
	put_for(f, WORK, "first", 0, 0);
	put_for(f, WORK, "first", 0, 0);
	put_for(f, WORK, "stale", 0, EXPIRES_NS);
	for (unsigned i = 0; i < 60; i++) {
		pass(f, PETAL_S(60));
		put_for(f, OTHER, "", 0, 1);
	}
	for (unsigned i = 0; i < 2; i++) {
		message = take(&f->worker, WORK, "first");
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	assert_none(&f->worker, WORK);
	pass(f, PETAL_MS(10));
	assert_int_equal(counts_of(f, WORK).lapsed, 1);
	teardown(state);
}

/* A look at all tables would find nothing, and put off the next. */
static void full_table__nobody_looks_for_what_is_not_there(void **state)
{
	struct trio_options few = options;
	struct duo *f;
	uint64_t look_ns;

	few.slots = 2;
	setup_with(state, &few);
	f = *state;
	duo_link(f);
	put_for(f, WORK, "first", 0, 2 * EXPIRES_NS);
	put_for(f, WORK, "first", 0, 0);
	look_ns = f->t.now_ns + 2 * EXPIRES_NS;
	put_for(f, WORK, "stale", 0, EXPIRES_NS);
	pass(f, 2 * EXPIRES_NS - 1);
	assert_int_equal(f->t.primary.queues.lapse.look_ns, look_ns);
	teardown(state);
}

/* Far more than one record acknowledges. */
static void many__are_forgotten_together(void **state)
{
	struct duo *f = *state;
	const unsigned many = 3 * PETAL_TXN_ACKS_MAX + 7;
	uint64_t accepted;

	for (unsigned i = 0; i < many; i++)
		put_for(f, i % 2 ? WORK : OTHER, "stale", 0, EXPIRES_NS);
	accepted = f->t.primary.counts.accepted;
	pass(f, EXPIRES_NS);
	assert_int_equal(counts_of(f, WORK).lapsed, many / 2);
	assert_int_equal(counts_of(f, OTHER).lapsed, many - many / 2);
	assert_int_equal(f->t.primary.counts.accepted, accepted + 4);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
	assert_int_equal(f->t.primary.counts.refused, 0);
	/* And then it is quiet. */
	pass(f, PETAL_S(1));
	assert_true(petal_primary_next_ns(&f->t.primary) > f->t.now_ns);
	assert_int_equal(f->t.primary.counts.accepted, accepted + 4);
}

/* Those whose time is over go, whoever is behind them is next. */
static void key__goes_on(void **state)
{
	struct duo *f = *state;

	put_for(f, WORK, "a", 7, EXPIRES_NS);
	put_for(f, WORK, "b", 7, EXPIRES_NS);
	put_for(f, WORK, "c", 7, 0);
	put_for(f, WORK, "d", 7, EXPIRES_NS);
	pass(f, EXPIRES_NS);
	assert_int_equal(counts_of(f, WORK).lapsed, 3);
	take(&f->worker, WORK, "c");
	assert_none(&f->worker, WORK);
	assert_int_equal(counts_of(f, WORK).behind, 0);
}

static void key__waits_for_who_has_the_one_before(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	put_for(f, WORK, "a", 7, 0);
	put_for(f, WORK, "b", 7, EXPIRES_NS);
	put_for(f, WORK, "c", 7, 0);
	message = take(&f->worker, WORK, "a");
	pass(f, 2 * EXPIRES_NS);
	assert_int_equal(counts_of(f, WORK).behind, 1);
	assert_int_equal(counts_of(f, WORK).lapsed, 1);
	assert_none(&f->worker, WORK);
	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
	take(&f->worker, WORK, "c");
}

/* What waits is carried forward, and its time goes on. */
static void later__keeps_its_time(void **state)
{
	struct duo *f = *state;
	const struct petal_output output = {
		.queue = OTHER,
		.length = 5,
		.bytes = "later",
		.after_ns = PETAL_S(3600),
		.expires_ns = PETAL_S(3601),
	};
	static const uint8_t bytes[1000];
	uint64_t put_ns = f->t.now_ns;

	assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
	for (unsigned i = 0; i < 1000; i++) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		pass(f, PETAL_MS(1));
	}
	assert_true(f->t.primary.retention.carry.counts[OTHER - 1] > 10);
	pass(f, put_ns + PETAL_S(3601) - PETAL_MS(1) - f->t.now_ns);
	assert_int_equal(counts_of(f, OTHER).ready, 1);
	pass(f, PETAL_MS(2));
	assert_int_equal(counts_of(f, OTHER).lapsed, 1);
	assert_none(&f->worker, OTHER);
}

/* The oldest holds all the room, and others of another queue come before it. */
static void lapse_behind(struct duo *f, uint64_t used_bytes)
{
	static const uint8_t bytes[1000];

	put_for(f, OTHER, "oldest", 0, EXPIRES_NS);
	for (unsigned i = 0; i < 2 * PETAL_TXN_ACKS_MAX; i++)
		put_for(f, WORK, "", 0, EXPIRES_NS);
	/* The primary carries nothing from now on. */
	f->t.primary.retention.carry.look_ns = PETAL_CLOCK_NEVER;
	while (end_of(f) - f->t.primary.head.pos < used_bytes) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		trio_rest(&f->t);
	}
	pass(f, EXPIRES_NS);
	for (unsigned i = 0; i < 10; i++)
		pass(f, PETAL_MS(10));
	assert_int_equal(counts_of(f, WORK).lapsed, 2 * PETAL_TXN_ACKS_MAX);
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

static void full__ring_finds_room_for_the_oldest(void **state)
{
	lapse_behind(*state, DUO_DATA_BYTES / 2);
}

/* Takers' results have used a part of the room for one long record. */
static void overfull__ring_finds_room_for_the_oldest(void **state)
{
	lapse_behind(*state, DUO_DATA_BYTES / 16 * 13);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(message__is_forgotten_and_counted),
		TEST(message__is_given_to_nobody_after_its_time),
		TEST(holder__may_finish),
		TEST(holder__gives_back_what_nobody_has_again),
		cmocka_unit_test_setup_teardown(many__are_forgotten_together,
						setup_large, teardown),
		cmocka_unit_test(full_table__time_goes_on_behind_it),
		cmocka_unit_test(full_table__time_goes_on_in_a_quiet_ring),
		cmocka_unit_test(
			full_table__nobody_looks_for_what_is_not_there),
		TEST(key__goes_on),
		TEST(key__waits_for_who_has_the_one_before),
		TEST(later__keeps_its_time),
		TEST(full__ring_finds_room_for_the_oldest),
		TEST(overfull__ring_finds_room_for_the_oldest),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
