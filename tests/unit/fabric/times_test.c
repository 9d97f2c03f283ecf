/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests fabric/protocol/replication/times.h in virtual time: the parts of a message's time,
 * also long after it came, and with a lease that was extended.
 */
#include "tests/check.h"

#include "fabric/protocol/replication/times.h"
#include "shm/clock.h"

#define SLOTS 64u
#define LEASE_NS PETAL_S(10)
#define OWNER 1u

struct fixture {
	void *memory;
	struct petal_queue queue;
	struct petal_times *times;
	uint64_t now_ns;
	uint64_t lsn; /* of the last record */
	uint64_t seed;
};

static int setup(void **state)
{
	const struct petal_queue_geometry geometry = { .name = "q",
						       .slot_count = SLOTS,
						       .lease_ns = LEASE_NS };
	struct fixture *f = calloc(1, sizeof(*f));
	uint64_t bytes = petal_queue_bytes(SLOTS);

	assert_non_null(f);
	f->memory = aligned_alloc(64, bytes);
	assert_non_null(f->memory);
	memset(f->memory, 0, bytes);
	assert_ok(petal_queue_format(f->memory, &geometry));
	assert_ok(petal_queue_attach(f->memory, bytes, &f->queue));
	f->times = petal_times_open();
	assert_non_null(f->times);
	f->now_ns = PETAL_S(1000);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_times_close(f->times);
	free(f->memory);
	free(f);
	return 0;
}

/* A step of the primary, after some time, which accepts so many records. */
static void step(struct fixture *f, uint64_t after_ns, unsigned records)
{
	f->now_ns += after_ns;
	petal_times_step(f->times, &f->queue, 1, f->now_ns);
	f->lsn += records;
	petal_times_accepted(f->times, f->lsn, f->now_ns);
}

/* Steps for some time, as the loop of petald does while nothing happens. */
static void idle(struct fixture *f, uint64_t for_ns)
{
	for (; for_ns > PETAL_MS(100); for_ns -= PETAL_MS(100))
		step(f, PETAL_MS(100), 0);
	step(f, for_ns, 0);
}

/* A message of that record is put, and taken now. */
static struct petal_queue_lease take(struct fixture *f, uint64_t lsn)
{
	struct petal_queue_item item = { .lsn = lsn };
	struct petal_queue_lease lease;
	uint32_t redelivered;

	assert_ok(petal_queue_put(&f->queue, &item, NULL));
	assert_ok(petal_queue_take(&f->queue, OWNER, f->now_ns, &item, &lease,
				   &redelivered));
	return lease;
}

static void finish(struct fixture *f, const struct petal_queue_lease *lease,
		   uint64_t lsn)
{
	assert_ok(petal_queue_settle(&f->queue, lease, 0));
	petal_times_done(f->times, &f->queue, 0, lease, lsn);
	petal_queue_collect(&f->queue, 0);
}

static struct petal_times_summary read_times(struct fixture *f,
					     enum petal_times_kind kind)
{
	struct petal_times_summary summary;

	petal_times_read(f->times, 0, kind, f->now_ns, &summary);
	return summary;
}

/* The histogram is exact within 0.4 %, a deadline within 256 ns. */
static void assert_near(uint64_t value, uint64_t expected, uint64_t part)
{
	uint64_t distance = value > expected ? value - expected
					     : expected - value;

	if (distance > expected / part + 300)
		fail_msg("%" PRIu64 " ns, expected %" PRIu64 " ns", value,
			 expected);
}

static void done__waiting_and_working_are_told_apart(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;

	step(f, PETAL_MS(1), 5);
	idle(f, PETAL_MS(30));
	lease = take(f, 3);
	idle(f, PETAL_MS(200));
	finish(f, &lease, 3);
	assert_near(read_times(f, PETAL_TIMES_WAITING).quantile_ns[0],
		    PETAL_MS(30), 200);
	assert_near(read_times(f, PETAL_TIMES_WORKING).quantile_ns[0],
		    PETAL_MS(200), 200);
	assert_int_equal(read_times(f, PETAL_TIMES_WORKING).count, 1);
	assert_near(read_times(f, PETAL_TIMES_WAITING).sum_ns, PETAL_MS(30),
		    200);
}

static void done__an_extended_lease_counts_from_its_begin(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;

	step(f, PETAL_MS(1), 1);
	idle(f, PETAL_S(2));
	lease = take(f, 1);
	for (unsigned i = 0; i < 20; i++) {
		idle(f, PETAL_S(5));
		assert_ok(petal_queue_extend(&f->queue, &lease,
					     f->now_ns + 3 * LEASE_NS));
	}
	finish(f, &lease, 1);
	assert_near(read_times(f, PETAL_TIMES_WAITING).quantile_ns[3],
		    PETAL_S(2), 200);
	assert_near(read_times(f, PETAL_TIMES_WORKING).quantile_ns[3],
		    PETAL_S(100), 200);
}

/* Some 10^5 steps, from a burst of microseconds to days without a record. */
static void done__the_age_of_old_records_is_right_within_a_64th(void **state)
{
	enum { STEPS = 100000 };
	struct fixture *f = *state;
	uint64_t *at_ns = calloc(STEPS + 1, sizeof(*at_ns));
	uint64_t seed = 7;

	assert_non_null(at_ns);
	for (unsigned i = 1; i <= STEPS; i++) {
		uint64_t random = petal_test_random(&seed);
		uint64_t gap_ns = UINT64_C(1) << random % (i % 512 ? 20 : 44);
		uint64_t lsn;

		step(f, 500 + gap_ns, 1);
		at_ns[i] = f->now_ns;
		if (i % 100 != 0)
			continue;
		lsn = 1 + petal_test_random(&seed) % i;
		/* Small ages are more interesting than so many are. */
		if (random & 1 << 30)
			lsn = i -
			      petal_test_random(&seed) % (i < 300 ? i : 300);
		struct petal_queue_lease lease = take(f, lsn);
		uint64_t before_ns = read_times(f, PETAL_TIMES_WAITING).sum_ns;

		finish(f, &lease, lsn);
		assert_near(read_times(f, PETAL_TIMES_WAITING).sum_ns -
				    before_ns,
			    f->now_ns - at_ns[lsn], 64);
	}
	free(at_ns);
}

/* A million a second: each tenth message takes ten times as long. */
static void done__a_part_of_many_messages_stands_for_all(void **state)
{
	enum { MESSAGES = 300000 };
	struct fixture *f = *state;
	struct petal_times_summary summary;

	for (unsigned i = 0; i < MESSAGES; i++) {
		struct petal_queue_lease lease;

		step(f, PETAL_US(1), 1);
		lease = take(f, f->lsn);
		f->now_ns +=
			PETAL_US(petal_test_random(&f->seed) % 10 ? 10 : 100);
		petal_times_step(f->times, &f->queue, 1, f->now_ns);
		finish(f, &lease, f->lsn);
	}
	summary = read_times(f, PETAL_TIMES_WORKING);
	assert_in_range(summary.count, MESSAGES - 1000, MESSAGES);
	assert_near(summary.quantile_ns[0], PETAL_US(10), 20);
	assert_near(summary.quantile_ns[2], PETAL_US(100), 50);
	assert_near(summary.sum_ns / summary.count, PETAL_US(19), 10);
}

static void read__old_messages_leave_the_quantiles_and_not_the_sum(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease;

	assert_int_equal(read_times(f, PETAL_TIMES_WAITING).count, 0);
	step(f, PETAL_MS(1), 2);
	idle(f, PETAL_S(9));
	lease = take(f, 1);
	finish(f, &lease, 1);
	idle(f, PETAL_S(70));
	step(f, 0, 1);
	lease = take(f, 3);
	finish(f, &lease, 3);
	assert_int_equal(read_times(f, PETAL_TIMES_WAITING).recent, 2);
	idle(f, PETAL_S(61));
	assert_int_equal(read_times(f, PETAL_TIMES_WAITING).recent, 1);
	assert_true(read_times(f, PETAL_TIMES_WAITING).quantile_ns[3] < 1000);
	idle(f, PETAL_S(200));
	assert_int_equal(read_times(f, PETAL_TIMES_WAITING).recent, 0);
	assert_int_equal(read_times(f, PETAL_TIMES_WAITING).count, 2);
	assert_near(read_times(f, PETAL_TIMES_WAITING).sum_ns, PETAL_S(9), 64);
}

static void done__without_memory_nothing_is_counted(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease lease = take(f, 1);
	struct petal_times_summary summary;

	petal_times_step(NULL, &f->queue, 1, f->now_ns);
	petal_times_accepted(NULL, 1, 1);
	petal_times_done(NULL, &f->queue, 0, &lease, 1);
	petal_times_read(NULL, 0, PETAL_TIMES_WAITING, f->now_ns, &summary);
	assert_int_equal(summary.count, 0);
	petal_times_close(NULL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(done__waiting_and_working_are_told_apart),
		TEST(done__an_extended_lease_counts_from_its_begin),
		TEST(done__the_age_of_old_records_is_right_within_a_64th),
		TEST(done__a_part_of_many_messages_stands_for_all),
		TEST(read__old_messages_leave_the_quantiles_and_not_the_sum),
		TEST(done__without_memory_nothing_is_counted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
