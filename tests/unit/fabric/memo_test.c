/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that times, tries and names go on in later epochs (fabric/log/delivery_state.h, stamps.h).
 */
#include "tests/unit/fabric/heirs.h"

/* The stamp as a taker finds it, which must be the primary's. */
static uint64_t stamp_of(struct fixture *f, uint64_t lsn)
{
	uint64_t stamp;

	if (petal_stamps_find(petal_stamps_table(&f->d.worker.log),
			      PETAL_STAMPS_MAX, lsn, &stamp))
		assert_int_equal(stamp, petal_primary_stamp(f->p, lsn));
	return petal_primary_stamp(f->p, lsn);
}

/* ---- delays and expiries ---- */

static void delay__goes_on_through_many_epochs(void **state)
{
	struct fixture *f = *state;

	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	for (unsigned i = 0; i < 10; i++) {
		run(f, PETAL_S(5));
		plan(f);
	}
	take_after(f, PETAL_S(10));
}

static void failover__needs_no_time_of_day(void **state)
{
	struct fixture *f = *state;

	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	run(f, PETAL_S(1));
	put(f, (struct petal_output){ .expires_ns = PETAL_S(30) });
	fail_over(f, PETAL_S(9));
	assert_expires_after(f, PETAL_S(21));
	take_after(f, PETAL_S(50));
}

static void stop_before_a_step__makes_no_delay_shorter(void **state)
{
	struct fixture *f = *state;

	f->d.t.stopped_ns = PETAL_S(5);
	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	f->d.t.stopped_ns = 0;
	f->d.t.now_ns += PETAL_S(5);
	reboot(f, PETAL_S(10));
	take_after(f, PETAL_S(50));
}

static void restarted_backup__learns_the_clock_of_an_idle_ring(void **state)
{
	struct fixture *f = *state;

	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	run(f, PETAL_S(20));
	trio_crash(&f->d.t, 1, true);
	rest(f);
	assert_true(trio_link(&f->d.t, 1));
	rest(f);
	run(f, PETAL_S(20));
	fail_over(f, PETAL_S(5));
	take_after(f, PETAL_S(15));
}

static void reboot__counts_the_time_without_power(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn;

	put(f, (struct petal_output){ .expires_ns = PETAL_S(30) });
	run(f, PETAL_S(1));
	put(f, (struct petal_output){ .after_ns = PETAL_S(30) });
	put_plain(f);
	run(f, PETAL_S(1));
	put(f, (struct petal_output){ .after_ns = PETAL_S(600) });
	reboot(f, PETAL_S(500));
	/* The message whose delay is over keeps its place. */
	lsn = take(f).lsn;
	assert_true(lsn < take(f).lsn);
	take_after(f, PETAL_S(100));
}

static void clock_behind_at_boot__adds_nothing_to_a_delay(void **state)
{
	struct fixture *f = *state;

	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	f->d.t.day.early_ns -= 5 * HOUR_NS;
	reboot(f, PETAL_S(10));
	take_after(f, PETAL_S(60));
}

static void clock_that_was_set_right__counts_after_a_reboot(void **state)
{
	struct fixture *f = *state;

	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	f->d.t.day.late_ns += 5 * HOUR_NS;
	run(f, PETAL_S(10));
	assert_none(f);
	f->d.t.day.early_ns = f->d.t.day.late_ns;
	reboot(f, PETAL_S(10));
	take_after(f, PETAL_S(40));
}

static void copies__keep_their_times(void **state)
{
	struct fixture *f = *state;

	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	run(f, PETAL_S(1));
	put(f, (struct petal_output){ .expires_ns = PETAL_S(60) });
	for (unsigned i = 0; i < 2; i++) {
		carry_all(f);
		reboot(f, PETAL_S(10) - CARRY_NS);
	}
	assert_expires_after(f, PETAL_S(40));
	take_after(f, PETAL_S(39));
}

static void
log_without_memos__counts_from_the_first_epoch_with_them(void **state)
{
	struct fixture *f = *state;
	struct petal_primary_port port = f->p->port;

	f->p->port.day = NULL;
	put(f, (struct petal_output){ .after_ns = PETAL_S(60) });
	run(f, PETAL_S(30));
	f->p->port = port;
	reboot(f, PETAL_S(10));
	reboot(f, PETAL_S(10));
	take_after(f, PETAL_S(50));
}

/* ---- tries ---- */

static void assert_returned(struct petal_message message, unsigned count)
{
	assert_int_equal(message.redelivered, count);
	assert_int_equal(message.ends.returned, count);
	for (unsigned i = 0; i < PETAL_ENDS_KEPT; i++) {
		assert_int_equal(message.ends.last[i].kind,
				 i < count ? PETAL_END_RETURNED : 0);
		assert_int_equal(message.ends.last[i].reason,
				 i < count ? REASON : 0);
	}
}

static void retries__go_on_through_each_kind_of_epoch(void **state)
{
	struct fixture *f = *state;
	struct petal_message message;

	put_plain(f);
	message = take(f);
	for (unsigned tries = 1; tries <= 6; tries++) {
		give_back(f, message, PETAL_S(30));
		if (tries % 2 == 0)
			carry_all(f);
		else
			run(f, CARRY_NS);
		if (tries == 1) {
			fail_over(f, PETAL_S(9));
		} else {
			reboot(f, PETAL_S(9));
			plan(f);
		}
		message = take_after(f, PETAL_S(20));
		assert_returned(message, tries);
	}
}

static void retry__is_in_the_log_after_100_ms(void **state)
{
	struct fixture *f = *state;
	struct petal_message first, second;

	put_plain(f);
	put_plain(f);
	first = take(f);
	second = take(f);
	give_back(f, first, PETAL_S(30));
	give_back(f, second, PETAL_S(40));
	run(f, PETAL_MS(100));
	fail_over(f, PETAL_MS(900));
	assert_returned(take_after(f, PETAL_S(29)), 1);
	assert_returned(take_after(f, PETAL_S(10) - NEAR_NS), 1);
}

static void deaths_and_unfinished_tries__are_counted(void **state)
{
	struct fixture *f = *state;
	struct petal_message message;

	put_plain(f);
	take(f);
	petal_primary_bury(f->p, f->d.worker.owner);
	rest(f);
	run(f, PETAL_MS(100));
	fail_over(f, PETAL_S(1));
	message = take(f);
	assert_int_equal(message.redelivered, 1);
	assert_int_equal(message.ends.died, 1);
	assert_int_equal(message.ends.alone, 1);
	plan(f);
	message = take(f);
	assert_int_equal(message.redelivered, 2);
	assert_int_equal(message.ends.died, 1);
}

static void long_first_try__is_counted_after_a_failover(void **state)
{
	struct fixture *f = *state;

	put_plain(f);
	take(f);
	run(f, PETAL_MS(2200));
	fail_over(f, PETAL_S(1));
	assert_int_equal(take(f).redelivered, 1);
}

static void messages_aside__keep_their_tries(void **state)
{
	struct fixture *f = *state;
	unsigned count = 20;

	for (unsigned i = 0; i < count; i++)
		put_plain(f);
	for (unsigned i = 0; i < count; i++) {
		give_back(f, take(f), PETAL_S(60));
		/* A search for messages to put aside has a pause. */
		if (i % 4 == 3)
			run(f, PETAL_MS(100));
		rest(f);
	}
	assert_true(f->p->queues.aside[DUO_WORK - 1].lifted > 0);
	run(f, PETAL_S(1));
	reboot(f, PETAL_S(10));
	carry_all(f);
	reboot(f, PETAL_S(10));
	run(f, PETAL_S(37));
	assert_none(f);
	run(f, PETAL_S(2));
	for (unsigned i = 0; i < count; i++) {
		struct petal_message message = take(f);

		assert_returned(message, 1);
		assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) >
			    0);
		rest(f);
	}
	assert_int_equal(petal_queue_depth(queue_of(f)), 0);
}

/* A ready retry that waits for a gate has this due time, which lies before the ring's clock. */
static void ready_retries__stay_ready_under_a_clock_that_is_ahead(void **state)
{
	struct fixture *f = *state;
	const unsigned count = 20;
	struct petal_aside *aside;

	for (unsigned i = 0; i < count; i++)
		put_plain(f);
	for (unsigned i = 0; i < count; i++) {
		give_back(f, take(f), PETAL_S(60));
		run(f, PETAL_MS(100));
	}
	fail_over(f, PETAL_S(1));
	aside = &f->p->queues.aside[DUO_WORK - 1];
	assert_true(aside->count > 0);
	for (uint32_t place = 0; place < aside->end; place++)
		aside->messages[place].terms.due_ns = PETAL_ASIDE_AGAIN_NS;
	carry_all(f);
	plan(f);
	run(f, PETAL_S(60));
	for (unsigned i = 0; i < count; i++) {
		struct petal_message message = take(f);

		assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) >
			    0);
		rest(f);
	}
}

/* On the ring's clock, that due time would be the boot of the first primary's host. */
static void ready_retries__keep_their_age_when_they_are_carried(void **state)
{
	struct fixture *f = *state;
	struct petal_aside *aside = &f->p->queues.aside[DUO_WORK - 1];
	const uint64_t begin_ns = f->d.t.now_ns;
	const unsigned count = 20;
	uint64_t passed_ns;

	for (unsigned i = 0; i < count; i++)
		put_plain(f);
	for (unsigned i = 0; i < count; i++) {
		give_back(f, take(f), PETAL_S(60));
		run(f, PETAL_MS(100));
	}
	assert_true(aside->count > 0);
	for (uint32_t place = 0; place < aside->end; place++) {
		aside->messages[place].terms.due_ns = PETAL_ASIDE_AGAIN_NS;
		aside->messages[place].ready_ns = begin_ns + PETAL_S(1);
	}
	carry_all(f);
	passed_ns = f->d.t.now_ns - begin_ns + PETAL_S(61);
	fail_over(f, PETAL_S(1));
	run(f, PETAL_S(60));
	for (unsigned i = 0; i < count; i++) {
		uint64_t end, oldest = petal_queue_oldest(queue_of(f), &end);
		struct petal_message message;

		assert_in_range(petal_primary_waited_ns(f->p, 0, oldest,
							f->d.t.now_ns),
				1, passed_ns - PETAL_S(1));
		message = take(f);
		assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) >
			    0);
		rest(f);
	}
}

static void key__waits_behind_a_retry_of_an_older_epoch(void **state)
{
	struct fixture *f = *state;
	struct petal_message first;

	put(f, (struct petal_output){ .key = 7 });
	put(f, (struct petal_output){ .key = 7 });
	first = take(f);
	give_back(f, first, PETAL_S(30));
	plan(f);
	assert_int_equal(take_after(f, PETAL_S(30)).lsn, first.lsn);
	assert_none(f);
}

static void shortened_lease__ends_in_time(void **state)
{
	struct fixture *f = *state;
	struct petal_message message;
	struct petal_queue_lease lease;

	put_plain(f);
	message = take(f);
	lease = (struct petal_queue_lease){ message.ordinal, message.lease };
	assert_ok(petal_queue_extend(queue_of(f), &lease,
				     f->d.t.now_ns + PETAL_MS(50)));
	assert_int_equal(take_after(f, PETAL_MS(50)).ends.late, 1);
}

/* ---- ages, and the cost ---- */

static void age__goes_on(void **state)
{
	struct fixture *f = *state;

	put_plain(f);
	run(f, PETAL_S(15));
	fail_over(f, PETAL_S(5));
	assert_int_equal(petal_primary_waited_ns(f->p, 0, 0, f->d.t.now_ns),
			 PETAL_S(20));
	carry_all(f);
	reboot(f, PETAL_S(99));
	assert_int_equal(petal_primary_waited_ns(f->p, 0, 0, f->d.t.now_ns),
			 PETAL_S(120));
}

static void idle_ring__writes_nothing(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn;

	put_plain(f);
	put_plain(f);
	put_plain(f);
	put(f, (struct petal_output){ .after_ns = PETAL_S(100) });
	give_back(f, take(f), PETAL_S(100));
	take(f);
	for (unsigned i = 0; i < 2; i++) {
		run(f, PETAL_S(3));
		lsn = f->p->accepted.lsn;
		run(f, PETAL_S(20));
		assert_int_equal(f->p->accepted.lsn, lsn);
		plan(f);
	}
}

static void messages_that_are_done_soon__get_no_memo(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < 20; i++) {
		put_plain(f);
		duo_acknowledge(&f->d);
		rest(f);
		run(f, PETAL_MS(300));
	}
	assert_int_equal(f->p->queues.memos.count, 0);
}

static void slow_backlog__gets_few_memos(void **state)
{
	struct fixture *f = *state;

	plan(f);
	for (unsigned i = 0; i < 400; i++) {
		put_plain(f);
		run(f, PETAL_S(2));
	}
	assert_in_range(f->p->queues.memos.count, 10, 100);
}

static void bad_memos__are_refused(void **state)
{
	const struct petal_memo good = {
		.head = { PETAL_MEMO_MAGIC, 1, 1, 9, 9 },
	};
	struct petal_memo bad[6] = { good, good, good, good, good, good }, read;
	uint8_t bytes[sizeof(good) + 64] = { 0 };
	uint32_t length = petal_memo_bytes(&good.head);

	(void)state;
	petal_memo_write(bytes, &good);
	assert_true(petal_memo_read(bytes, length, &read));
	assert_true(petal_memo_read(bytes, length + 8, &read));
	for (uint32_t less = 0; less < length; less++)
		assert_false(petal_memo_read(bytes, less, &read));
	bad[0].head.magic++;
	bad[1].head.date_count = PETAL_MEMO_ENTRIES_MAX + 1;
	bad[2].head.tries_count = PETAL_MEMO_ENTRIES_MAX + 1;
	bad[3].head.clock_ns = UINT64_MAX;
	bad[4].head.day_ns = UINT64_MAX;
	bad[5].dates[0].accepted_ns = 10;
	for (unsigned i = 0; i < 6; i++) {
		memcpy(bytes, &bad[i],
		       sizeof(good.head) + sizeof(good.dates[0]));
		assert_false(petal_memo_read(bytes, sizeof(bytes), &read));
	}
}

/* ---- names ---- */

static void stamps__stay_with_the_messages_of_many_epochs(void **state)
{
	enum { COUNT = PETAL_STAMPS_MAX + 8 };
	struct fixture *f = *state;
	uint64_t lsns[COUNT], stamps[COUNT], stamp;

	for (unsigned i = 0; i < COUNT; i++) {
		assert_true(trio_put(&f->d.source, DUO_WORK, "text", 4) > 0);
		lsns[i] = f->p->accepted.lsn + 1;
		rest(f);
		stamps[i] = stamp_of(f, lsns[i]);
		assert_int_not_equal(stamps[i], 0);
		for (unsigned k = 0; k < i; k++)
			assert_int_not_equal(stamps[i], stamps[k]);
		if (i % 50 == 49)
			carry_all(f);
		plan(f);
	}
	assert_false(petal_stamps_find(petal_stamps_table(f->p->log),
				       PETAL_STAMPS_MAX, lsns[0], &stamp));
	for (unsigned i = 0; i < COUNT; i++) {
		assert_int_equal(take(f).lsn, lsns[i]);
		assert_int_equal(stamp_of(f, lsns[i]), stamps[i]);
	}
}

static void same_lsn_in_the_same_epoch__gets_another_stamp(void **state)
{
	struct fixture *f = *state, *other;
	uint64_t lsn;

	setup((void **)&other);
	other->d.t.random++;
	plan(f);
	plan(other);
	put_plain(f);
	put_plain(other);
	lsn = take(f).lsn;
	assert_int_equal(take(other).lsn, lsn);
	assert_int_not_equal(stamp_of(f, lsn), stamp_of(other, lsn));
	teardown((void **)&other);
}

static void stored_messages__without_a_stamp_get_none(void **state)
{
	struct fixture *f = *state;
	uint64_t lsns[4], stamps[4];

	for (unsigned i = 0; i < 4; i++) {
		f->d.t.has_no_tags = i % 2 == 0;
		plan(f);
		put_plain(f);
		for (unsigned n = 0; n <= i; n++)
			lsns[i] = take(f).lsn;
		stamps[i] = stamp_of(f, lsns[i]);
		assert_int_equal(stamps[i] == 0, f->d.t.has_no_tags);
	}
	for (unsigned round = 0; round < 3; round++) {
		plan(f);
		for (unsigned i = 0; i < 4; i++)
			assert_int_equal(stamp_of(f, lsns[i]), stamps[i]);
		carry_all(f);
	}
}

static void stamp__is_the_same_in_all_releases(void **state)
{
	(void)state;
	assert_int_equal(petal_stamps_make(7, 3, PETAL_LOG_FLAG_DISK), 0);
	assert_int_equal(petal_stamps_make(7, 3, 0x1234),
			 UINT64_C(8605054278055108));
	assert_int_equal(petal_stamps_make(7, 3, 0x1235),
			 UINT64_C(8605054278055108));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(delay__goes_on_through_many_epochs),
		TEST(failover__needs_no_time_of_day),
		TEST(stop_before_a_step__makes_no_delay_shorter),
		TEST(restarted_backup__learns_the_clock_of_an_idle_ring),
		TEST(reboot__counts_the_time_without_power),
		TEST(clock_behind_at_boot__adds_nothing_to_a_delay),
		TEST(clock_that_was_set_right__counts_after_a_reboot),
		TEST(copies__keep_their_times),
		TEST(log_without_memos__counts_from_the_first_epoch_with_them),
		TEST(retries__go_on_through_each_kind_of_epoch),
		TEST(retry__is_in_the_log_after_100_ms),
		TEST(deaths_and_unfinished_tries__are_counted),
		TEST(long_first_try__is_counted_after_a_failover),
		cmocka_unit_test_setup_teardown(messages_aside__keep_their_tries,
						setup_few_slots, teardown),
		cmocka_unit_test_setup_teardown(
			ready_retries__stay_ready_under_a_clock_that_is_ahead,
			setup_few_slots, teardown),
		cmocka_unit_test_setup_teardown(
			ready_retries__keep_their_age_when_they_are_carried,
			setup_few_slots, teardown),
		TEST(key__waits_behind_a_retry_of_an_older_epoch),
		TEST(shortened_lease__ends_in_time),
		TEST(age__goes_on),
		TEST(idle_ring__writes_nothing),
		TEST(messages_that_are_done_soon__get_no_memo),
		TEST(slow_backlog__gets_few_memos),
		cmocka_unit_test(bad_memos__are_refused),
		TEST(stamps__stay_with_the_messages_of_many_epochs),
		TEST(same_lsn_in_the_same_epoch__gets_another_stamp),
		TEST(stored_messages__without_a_stamp_get_none),
		cmocka_unit_test(stamp__is_the_same_in_all_releases),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
