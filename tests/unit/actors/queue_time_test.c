/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Time in actors/queue.h: when a lease ends, when a message comes that was put off,
 * what is told of why it comes again, and what lapses because nobody had it in time.
 */
#include "tests/unit/actors/queue.h"

#include <limits.h>

static void expire__returns_at_the_deadline_and_not_before(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	uint32_t redelivered;
	uint64_t next_ns, lsn;

	put(f, 1);
	assert_int_equal(petal_queue_expire(&f->queue, 5, &next_ns), 0);
	assert_true(next_ns == UINT64_MAX);
	assert_ok(take_at(f, 1, 1000, &lease, &lsn, &redelivered));
	assert_int_equal(petal_queue_expire(&f->queue, 2000, &next_ns), 0);
	assert_in_range(next_ns, 1000 + LEASE_NS, 1000 + LEASE_NS + GRAIN_NS);
	assert_int_equal(petal_queue_expire(&f->queue, next_ns - 1, &next_ns),
			 0);
	assert_int_equal(petal_queue_expire(&f->queue, next_ns, &next_ns), 1);
	assert_true(next_ns == UINT64_MAX);
	assert_outcome(petal_queue_settle(&f->queue, &lease, 1), -ESTALE);
	take(f, 2, 1);
	assert_int_equal(counts_of(f).expired, 1);
	assert_int_equal(counts_of(f).redelivered, 1);
}

static void
expire__sets_the_deadline_of_a_taker_that_stopped_before(void **state)
{
	struct fixture *f = *state;
	uint64_t word, next_ns;

	put(f, 1);
	/* Its swap went through, its next store did not. */
	word = atomic_load(word_at(f, 0));
	atomic_store(word_at(f, 0), 2u | 9u << 4 | ((word >> 16) + 1) << 16);
	assert_int_equal(expire(f, 50000), 0);
	assert_int_equal(petal_queue_expire(&f->queue, 60000, &next_ns), 0);
	assert_in_range(next_ns, 50000 + LEASE_NS, 50000 + LEASE_NS + GRAIN_NS);
	assert_int_equal(expire(f, next_ns), 1);
	take(f, 1, 1);
}

static void
expire__deadline_of_the_last_lease_is_not_taken_for_the_next(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	uint64_t word;

	put(f, 1);
	lease = take(f, 1, 1);
	assert_ok(petal_queue_release(&f->queue, &lease));
	/* The next taker stops before it sets one. */
	word = atomic_load(word_at(f, 0));
	atomic_store(word_at(f, 0), 2u | 9u << 4 | ((word >> 16) + 1) << 16);
	assert_int_equal(expire(f, 10 * LEASE_NS), 0);
	assert_int_equal(expire(f, 11 * LEASE_NS + GRAIN_NS), 1);
}

static void release__stale_one_does_not_prolong_the_next_lease(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease stale, lease;
	uint32_t redelivered;
	uint64_t lsn;

	put(f, 1);
	stale = take(f, 1, 1);
	assert_int_equal(expire(f, 2 * LEASE_NS), 1);
	assert_ok(take_at(f, 2, 2 * LEASE_NS, &lease, &lsn, &redelivered));
	assert_outcome(petal_queue_release(&f->queue, &stale), -ESTALE);
	assert_int_equal(expire(f, 3 * LEASE_NS + GRAIN_NS), 1);
}

static void delay__message_comes_at_its_time(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	uint64_t next_ns;

	put(f, 1);
	put(f, 2);
	lease = take(f, 1, 1);
	assert_true(petal_queue_due_ns(&f->queue) == UINT64_MAX);
	assert_ok(petal_queue_delay(&f->queue, &lease, 5120, 0));
	assert_int_equal(petal_queue_due_ns(&f->queue), 5120);
	assert_int_equal(counts_of(f).delayed, 1);
	assert_int_equal(counts_of(f).leased, 0);
	assert_outcome(petal_queue_settle(&f->queue, &lease, 1), -ESTALE);
	assert_outcome(petal_queue_delay(&f->queue, &lease, 1, 0), -ESTALE);
	take(f, 1, 2);
	assert_none(f, 2);
	assert_int_equal(petal_queue_expire(&f->queue, 5119, &next_ns), 0);
	assert_int_equal(next_ns, 5120);
	assert_true(petal_queue_due_ns(&f->queue) == UINT64_MAX);
	assert_int_equal(petal_queue_expire(&f->queue, 5120, &next_ns), 1);
	take(f, 2, 1);
	assert_int_equal(counts_of(f).expired, 0);
	assert_int_equal(counts_of(f).redelivered, 1);
}

static void put__message_for_later_comes_at_its_time(void **state)
{
	struct fixture *f = *state;
	const struct petal_queue_terms terms = { .due_ns = 5120 };
	struct petal_queue_item item = item_of(1);
	struct petal_queue_lease lease;
	uint32_t redelivered;
	uint64_t next_ns, lsn;

	for (unsigned lap = 0; lap <= SLOTS; lap++) {
		assert_outcome(petal_queue_put(&f->queue, &item, &terms), 1);
		assert_int_equal(petal_queue_due_ns(&f->queue), 5120);
		assert_int_equal(counts_of(f).delayed, 1);
		assert_none(f, 1);
		assert_int_equal(petal_queue_expire(&f->queue, 5119, &next_ns),
				 0);
		assert_int_equal(next_ns, 5120);
		assert_int_equal(petal_queue_expire(&f->queue, 5120, &next_ns),
				 1);
		assert_ok(take_at(f, 1, 0, &lease, &lsn, &redelivered));
		assert_int_equal(redelivered, 0);
		assert_ok(petal_queue_settle(&f->queue, &lease, 0));
		petal_queue_collect(&f->queue, 0);
	}
	assert_int_equal(counts_of(f).redelivered, 0);
}

static void delay__the_earliest_is_told(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease leases[3];

	for (unsigned i = 0; i < 3; i++) {
		put(f, i + 1);
		leases[i] = take(f, 1, i + 1);
	}
	assert_ok(petal_queue_delay(&f->queue, &leases[0], 2560, 0));
	assert_ok(petal_queue_delay(&f->queue, &leases[1], 1024, 0));
	assert_ok(petal_queue_delay(&f->queue, &leases[2], 5120, 0));
	assert_int_equal(petal_queue_due_ns(&f->queue), 1024);
}

static void ends__tell_why_it_comes_again(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	struct petal_ends ends;

	put(f, 1);
	lease = take(f, 1, 1);
	assert_ok(petal_queue_release(&f->queue, &lease));
	lease = take(f, 1, 1);
	assert_ok(petal_queue_delay(&f->queue, &lease, 2560, 0));
	assert_int_equal(expire(f, 2560), 1);
	take(f, 1, 1);
	assert_int_equal(expire(f, 2 * LEASE_NS), 1);
	take(f, 1, 1);
	petal_queue_blame(&f->queue, 1);
	assert_int_equal(petal_queue_reclaim(&f->queue, 1), 1);
	take(f, 1, 1);
	assert_int_equal(petal_queue_reclaim(&f->queue, 1), 1);
	lease = take(f, 1, 1);
	ends = petal_queue_ends(&f->queue, lease.ordinal);
	assert_int_equal(ends.returned, 1);
	assert_int_equal(ends.late, 1);
	assert_int_equal(ends.died, 2);
	assert_int_equal(ends.alone, 1);
	/* The slot's next message has none of this. */
	assert_ok(petal_queue_settle(&f->queue, &lease, 0));
	petal_queue_collect(&f->queue, 0);
	ends = petal_queue_ends(&f->queue, SLOTS);
	assert_int_equal(ends.late + ends.died + ends.alone, 0);
}

static void expect_ends(const struct petal_ends *ends,
			const struct petal_end last[PETAL_ENDS_KEPT])
{
	assert_memory_equal(ends->last, last, sizeof(ends->last));
}

/* Given back at once it was not tried, and is no part of them. */
static void ends__the_last_ones_are_told_in_order(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	struct petal_ends ends;
	uint64_t now_ns = 0;

	put(f, 1);
	for (int i = 1; i <= 2; i++) {
		lease = take(f, 1, 1);
		now_ns += LATER_NS;
		assert_ok(petal_queue_delay(&f->queue, &lease, now_ns, -i));
		assert_int_equal(expire(f, now_ns), 1);
	}
	lease = take(f, 1, 1);
	assert_ok(petal_queue_release(&f->queue, &lease));
	lease = take(f, 1, 1);
	ends = petal_queue_ends(&f->queue, lease.ordinal);
	expect_ends(&ends, (struct petal_end[PETAL_ENDS_KEPT]){
				   { PETAL_END_RETURNED, -2 },
				   { PETAL_END_RETURNED, -1 },
			   });
	assert_int_equal(petal_queue_reclaim(&f->queue, 1), 1);
	take(f, 1, 1);
	now_ns += LATER_NS;
	assert_int_equal(expire(f, now_ns), 1);
	lease = take(f, 1, 1);
	assert_ok(petal_queue_delay(&f->queue, &lease, now_ns + LATER_NS,
				    -PETAL_ECORRUPT));
	assert_int_equal(expire(f, now_ns + LATER_NS), 1);
	lease = take(f, 1, 1);
	ends = petal_queue_ends(&f->queue, lease.ordinal);
	expect_ends(&ends, (struct petal_end[PETAL_ENDS_KEPT]){
				   { PETAL_END_RETURNED, -PETAL_ECORRUPT },
				   { PETAL_END_LATE, 0 },
				   { PETAL_END_DIED, 0 },
				   { PETAL_END_RETURNED, -2 },
			   });
	/* The slot's next message has none of this. */
	assert_ok(petal_queue_settle(&f->queue, &lease, 0));
	petal_queue_collect(&f->queue, 0);
	ends = petal_queue_ends(&f->queue, SLOTS);
	expect_ends(&ends, (struct petal_end[PETAL_ENDS_KEPT]){ 0 });
}

/* Another process may have sent it. */
static void ends__a_reason_that_is_none_is_0(void **state)
{
	static const int strange[] = { 1, INT_MAX, INT_MIN, -0x4000 };
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	struct petal_ends ends;

	put(f, 1);
	for (unsigned i = 0; i < 4; i++) {
		lease = take(f, 1, 1);
		assert_ok(petal_queue_delay(&f->queue, &lease,
					    (i + 1) * LATER_NS, strange[i]));
		assert_int_equal(expire(f, (i + 1) * LATER_NS), 1);
	}
	lease = take(f, 1, 1);
	ends = petal_queue_ends(&f->queue, lease.ordinal);
	expect_ends(&ends, (struct petal_end[PETAL_ENDS_KEPT]){
				   { PETAL_END_RETURNED, 0 },
				   { PETAL_END_RETURNED, 0 },
				   { PETAL_END_RETURNED, 0 },
				   { PETAL_END_RETURNED, 0 },
			   });
}

/* As where a ring is full for days: the message has not failed. */
static void ends__given_back_at_once_is_never_a_failure(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	struct petal_ends ends;

	put(f, 1);
	for (uint32_t i = 0; i < UINT16_MAX + 3; i++) {
		lease = take(f, 1, 1);
		assert_ok(petal_queue_release(&f->queue, &lease));
	}
	lease = take(f, 1, 1);
	ends = petal_queue_ends(&f->queue, lease.ordinal);
	assert_int_equal(ends.returned, 0);
}

/* It is another's by then, who may have let it down as often as it likes. */
static void ends__who_is_too_late_changes_nothing(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease late, lease;
	struct petal_ends ends;

	put(f, 1);
	lease = take(f, 1, 1);
	assert_ok(petal_queue_delay(&f->queue, &lease, 2560, 0));
	assert_int_equal(expire(f, 2560), 1);
	late = take(f, 1, 1);
	assert_int_equal(expire(f, 2 * LEASE_NS), 1);
	lease = take(f, 1, 1);
	assert_outcome(petal_queue_release(&f->queue, &late), -ESTALE);
	ends = petal_queue_ends(&f->queue, lease.ordinal);
	assert_int_equal(ends.returned, 1);
	assert_int_equal(ends.late, 1);
}

static void extend__lease_lasts_until_then(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;

	put(f, 1);
	lease = take(f, 1, 1);
	assert_ok(petal_queue_extend(&f->queue, &lease, 5 * LEASE_NS));
	assert_int_equal(expire(f, 4 * LEASE_NS), 0);
	assert_ok(petal_queue_check(&f->queue, &lease));
	assert_int_equal(expire(f, 5 * LEASE_NS + GRAIN_NS), 1);
	assert_outcome(petal_queue_extend(&f->queue, &lease, 9 * LEASE_NS),
		       -ESTALE);
	lease = take(f, 1, 1);
	assert_ok(petal_queue_extend(&f->queue, &lease, PETAL_CLOCK_NEVER));
	assert_int_equal(expire(f, PETAL_CLOCK_NEVER / 2), 0);
}

/* ---- what lapses ---- */

#define LAPSE_NS PETAL_MS(5)

static void put_until(struct fixture *f, uint64_t lsn, uint64_t lapse_ns)
{
	const struct petal_queue_terms terms = { .lapse_ns = lapse_ns };
	struct petal_queue_item item = item_of(lsn);

	assert_ok(petal_queue_put(&f->queue, &item, &terms));
}

/* Returns how many; all of them are settled. */
static unsigned lapse(struct fixture *f, uint64_t now_ns, uint64_t *next_ns)
{
	const uint64_t before = counts_of(f).lapsed;
	struct petal_queue_found found;
	unsigned count = 0;
	uint64_t next = 0;

	*next_ns = PETAL_CLOCK_NEVER;
	while (petal_queue_lapse(&f->queue, next, now_ns, &found, next_ns) ==
	       0) {
		next = found.lease.ordinal + 1;
		assert_int_equal(counts_of(f).lapsed, before + count);
		assert_ok(petal_queue_settle(&f->queue, &found.lease, 0));
		/* Refused, as another lease in the same record had ended. */
		petal_queue_unsettle(&f->queue, &found.lease);
		assert_int_equal(counts_of(f).lapsed, before + count);
		assert_int_equal(counts_of(f).delayed, 1);
		assert_ok(petal_queue_settle(&f->queue, &found.lease, 0));
		count++;
	}
	return count;
}

static void lapse__ends_what_nobody_had_in_time(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	uint32_t redelivered;
	uint64_t lsn, next_ns;

	put_until(f, 1, LAPSE_NS);
	put_until(f, 2, 2 * LAPSE_NS);
	put(f, 3);
	assert_int_equal(lapse(f, LAPSE_NS - 1, &next_ns), 0);
	assert_true(next_ns == LAPSE_NS);
	assert_int_equal(lapse(f, LAPSE_NS, &next_ns), 1);
	assert_ok(take_at(f, 1, 2 * LAPSE_NS - 1, &lease, &lsn, &redelivered));
	assert_int_equal(lsn, 2);
	assert_int_equal(petal_queue_lapses(&f->queue, lease.ordinal),
			 2 * LAPSE_NS);
	assert_int_equal(lapse(f, 2 * LAPSE_NS, &next_ns), 0);
	/* It is to be looked at again, when it is given back. */
	assert_true(next_ns == 2 * LAPSE_NS);
	assert_ok(petal_queue_release(&f->queue, &lease));
	assert_ok(take_at(f, 1, 2 * LAPSE_NS, &lease, &lsn, &redelivered));
	assert_int_equal(lsn, 3);
	assert_int_equal(petal_queue_lapses(&f->queue, lease.ordinal), 0);
	assert_int_equal(counts_of(f).delayed, 1);
	assert_int_equal(lapse(f, 2 * LAPSE_NS, &next_ns), 1);
}

/* A slot's next message has nothing of the one before. */
static void fate__what_lapsed_is_done_and_was_never_taken(void **state)
{
	struct fixture *f = *state;
	uint64_t next_ns = UINT64_MAX;
	struct petal_queue_found found;
	struct look look = { .lsn = 1 };

	put_until(f, 1, LAPSE_NS);
	assert_ok(petal_queue_lapse(&f->queue, 0, LAPSE_NS, &found, &next_ns));
	assert_outcome(fate_of(f, &look, 0), PETAL_FATE_WAITS);
	assert_ok(petal_queue_settle(&f->queue, &found.lease, 1));
	assert_outcome(fate_of(f, &look, 0), PETAL_FATE_WAITS);
	assert_outcome(fate_of(f, &look, 1), -ENOENT);
}

static void lapse__is_of_one_message(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;
	uint32_t redelivered;
	uint64_t lsn, next_ns;

	for (uint64_t n = 1; n <= SLOTS; n++)
		put_until(f, n, LAPSE_NS);
	assert_int_equal(lapse(f, LAPSE_NS, &next_ns), SLOTS);
	petal_queue_collect(&f->queue, 0);
	for (uint64_t n = 1; n <= SLOTS; n++)
		put(f, SLOTS + n);
	assert_int_equal(lapse(f, 2 * LAPSE_NS, &next_ns), 0);
	assert_true(next_ns == PETAL_CLOCK_NEVER);
	for (uint64_t n = 1; n <= SLOTS; n++) {
		assert_ok(take_at(f, 1, 2 * LAPSE_NS, &lease, &lsn,
				  &redelivered));
		assert_int_equal(lsn, SLOTS + n);
		assert_int_equal(redelivered, 0);
	}
}

static void fail_at_once(struct fixture *f, uint64_t lsn)
{
	struct petal_queue_lease lease = take(f, 1, lsn);

	assert_ok(petal_queue_release(&f->queue, &lease));
}

static void take__gives_repeaters_one_try_in_each_round(void **state)
{
	static const uint64_t order[] = { 1, 1, 1, 1, 2, 3, 1, 2, 3 };
	struct fixture *f = *state;

	for (uint64_t lsn = 1; lsn <= 3; lsn++)
		put(f, lsn);
	for (size_t n = 0; n < sizeof(order) / sizeof(order[0]); n++)
		fail_at_once(f, order[n]);
	fail_at_once(f, 1);
	put(f, 4);
	for (uint64_t lsn = 2; lsn <= 3; lsn++)
		fail_at_once(f, lsn);
	for (uint64_t lsn = 1; lsn <= 4; lsn++)
		take(f, 1, lsn);
	assert_none(f, 1);
}

static void take__keeps_the_order_for_an_owner(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_queue_own(&f->queue, 1));
	put(f, 1);
	put(f, 2);
	for (unsigned n = 0; n < 10; n++)
		fail_at_once(f, 1);
}

static void take__passes_the_delayed_retries_of_an_owner(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_queue_own(&f->queue, 1));
	put(f, 1);
	put(f, 2);
	put(f, 3);
	for (unsigned n = 0; n < 4; n++) {
		struct petal_queue_lease lease = take(f, 1, 1);

		assert_ok(petal_queue_delay(&f->queue, &lease, 1000, 0));
		assert_int_equal(expire(f, 2000), 1);
	}
	for (unsigned n = 0; n < 10; n++)
		fail_at_once(f, 2);
	take(f, 1, 2);
	take(f, 1, 3);
	take(f, 1, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		with_queue(take__gives_repeaters_one_try_in_each_round),
		with_queue(take__keeps_the_order_for_an_owner),
		with_queue(take__passes_the_delayed_retries_of_an_owner),
		with_queue(expire__returns_at_the_deadline_and_not_before),
		with_queue(
			expire__sets_the_deadline_of_a_taker_that_stopped_before),
		with_queue(
			expire__deadline_of_the_last_lease_is_not_taken_for_the_next),
		with_queue(release__stale_one_does_not_prolong_the_next_lease),
		with_queue(delay__message_comes_at_its_time),
		with_queue(put__message_for_later_comes_at_its_time),
		with_queue(delay__the_earliest_is_told),
		with_queue(ends__tell_why_it_comes_again),
		with_queue(ends__the_last_ones_are_told_in_order),
		with_queue(ends__a_reason_that_is_none_is_0),
		with_queue(ends__given_back_at_once_is_never_a_failure),
		with_queue(ends__who_is_too_late_changes_nothing),
		with_queue(extend__lease_lasts_until_then),
		with_queue(lapse__ends_what_nobody_had_in_time),
		with_queue(fate__what_lapsed_is_done_and_was_never_taken),
		with_queue(lapse__is_of_one_message),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
