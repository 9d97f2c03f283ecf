/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Readers and publishers of rings/bcast.h that run at the same time, in processes
 * and in threads: fast, slow, stopped, killed, and those that come and go.
 *
 * Harder: PETAL_TEST_HARDER=100 makes the runs, and the kills, a hundred times as
 * long.
 */
#include "tests/unit/rings/bcast.h"

#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "shm/cache.h"

/* What a forked reader tells its parent. */
struct report {
	struct petal_u64 read;
	struct petal_u64 lost;
	struct petal_u64 errors;
};

static void report_error(struct report *report)
{
	petal_add(&report->errors, 1, PETAL_RELAXED);
}

/* Reads until closed; each record must be the next one, or counted as lost. */
static void read_all(struct fixture *f, struct petal_bcast_reader *reader,
		     uint64_t first, struct report *report, unsigned slowness)
{
	uint64_t expected = first;
	uint64_t lost = 0;

	(void)f;
	for (;;) {
		struct petal_bcast_view view;
		int outcome = petal_bcast_peek(reader, &view);
		bool right;

		if (outcome == PETAL_RING_EMPTY)
			sched_yield();
		if (outcome == PETAL_RING_LAPPED) {
			expected += petal_bcast_lost(reader) - lost;
			lost = petal_bcast_lost(reader);
		}
		if (outcome == PETAL_RING_CLOSED)
			break;
		if (outcome < 0 && outcome != -EAGAIN) {
			report_error(report);
			break;
		}
		if (outcome)
			continue;
		right = is_right(&view, expected);
		for (unsigned i = 0; i < slowness; i++)
			sched_yield();
		if (reader->policy != PETAL_BCAST_BLOCK &&
		    !petal_bcast_check(reader, &view))
			continue;
		if (!right)
			report_error(report);
		expected++;
		petal_add(&report->read, 1, PETAL_RELAXED);
		petal_bcast_release(reader, &view);
	}
	petal_store(&report->lost, lost, PETAL_RELAXED);
}

static pid_t fork_reader(struct fixture *f,
			 const struct petal_bcast_options *options,
			 struct report *report, unsigned slowness)
{
	struct petal_bcast_reader reader;
	uint64_t first = f->next;
	pid_t child;

	assert_ok(petal_bcast_join(f->memory, f->bytes, options, &reader));
	child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		read_all(f, &reader, first, report, slowness);
		_exit(0);
	}
	return child;
}

static void end(pid_t child)
{
	int status;

	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

static void push_waiting(struct fixture *f, uint64_t count, uint32_t most)
{
	uint64_t last = f->next + count;

	while (f->next < last) {
		int err = push(f, length_of(f->next, most));

		if (err == -EAGAIN)
			sched_yield();
		else
			assert_ok(err);
	}
}

static void processes__fast_and_slow_of_every_policy(void **state)
{
	const struct petal_bcast_options options[] = {
		{ .policy = PETAL_BCAST_BLOCK },
		{ .policy = PETAL_BCAST_DROP_OLDEST },
		{ .policy = PETAL_BCAST_DROP_OLDEST },
		{ .policy = PETAL_BCAST_SPILL, .full = PETAL_BCAST_BLOCK },
		{ .policy = PETAL_BCAST_SPILL,
		  .full = PETAL_BCAST_DROP_OLDEST },
	};
	const unsigned slowness[] = { 0, 0, 3, 0, 2 };
	uint64_t count = petal_test_rounds(60000);
	struct report *reports = shared_memory(sizeof(*reports) * 5);
	struct fixture f;
	pid_t children[5];

	(void)state;
	fixture_init(&f, 4 * DATA, UINT64_C(1) << 32);
	for (int i = 0; i < 5; i++)
		children[i] =
			fork_reader(&f, &options[i], &reports[i], slowness[i]);
	push_waiting(&f, count, 150);
	petal_bcast_close(&f.ring);
	for (int i = 0; i < 5; i++) {
		end(children[i]);
		assert_int_equal(reports[i].errors.bits, 0);
		assert_int_equal(reports[i].read.bits + reports[i].lost.bits,
				 count);
	}
	assert_int_equal(reports[0].lost.bits, 0);
	assert_int_equal(reports[3].lost.bits, 0);
	munmap(reports, sizeof(*reports) * 5);
	fixture_fini(&f);
}

/*
 * Large records, so that each lap ends in padding: who waits there may find
 * that it alone is overwritten.
 */
static void processes__who_spills_and_blocks_loses_nothing(void **state)
{
	const struct petal_bcast_options options = {
		.policy = PETAL_BCAST_SPILL, .full = PETAL_BCAST_BLOCK
	};
	uint64_t count = petal_test_rounds(100000);
	struct report *report = shared_memory(sizeof(*report));
	struct fixture f;
	pid_t child;

	(void)state;
	fixture_init(&f, DATA, UINT64_C(1) << 32);
	child = fork_reader(&f, &options, report, 0);
	push_waiting(&f, count, f.ring.length_max);
	petal_bcast_close(&f.ring);
	end(child);
	assert_int_equal(report->errors.bits, 0);
	assert_int_equal(report->lost.bits, 0);
	assert_int_equal(report->read.bits, count);
	munmap(report, sizeof(*report));
	fixture_fini(&f);
}

/* As fast as one can, so that a lap of these few takes less than a look. */
static void outrun(struct fixture *f)
{
	const uint32_t length = 200;
	void *payload;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	for (;;) {
		if (petal_bcast_claim(&f->ring, length, TYPE, &payload))
			continue;
		memset(payload, TYPE, length);
		petal_bcast_publish(&f->ring);
	}
}

static void processes__an_outrun_reader_joins_and_gets_on(void **state)
{
	uint64_t rounds = petal_test_rounds(100000), refused = 0;
	struct petal_bcast_reader reader;
	struct petal_bcast_view view;
	struct fixture f;
	pid_t publisher;
	int status;

	(void)state;
	fixture_init(&f, DATA, UINT64_C(1) << 32);
	publisher = fork();
	assert_true(publisher >= 0);
	if (publisher == 0)
		outrun(&f);
	for (uint64_t i = 0; i < rounds; i++) {
		const struct petal_bcast_options options = {
			.policy = PETAL_BCAST_DROP_OLDEST,
			.from = i & 1 ? PETAL_BCAST_FROM_OLDEST
				      : PETAL_BCAST_FROM_NOW,
		};
		int outcome =
			petal_bcast_join(f.memory, f.bytes, &options, &reader);

		/* A busy machine may take the processor at each look. */
		refused += outcome == -EAGAIN;
		if (outcome == -EAGAIN)
			continue;
		assert_ok(outcome);
		for (int j = 0; j < 4; j++) {
			outcome = petal_bcast_peek(&reader, &view);
			assert_true(outcome >= 0 || outcome == -EAGAIN);
			if (outcome == 0)
				petal_bcast_release(&reader, &view);
		}
		petal_bcast_leave(&reader);
	}
	assert_true(refused <= rounds / 100);
	assert_int_equal(kill(publisher, SIGKILL), 0);
	assert_int_equal(waitpid(publisher, &status, 0), publisher);
	fixture_fini(&f);
}

/* As on another host: it may not even write to the ring. */
static pid_t fork_far_reader(struct fixture *f,
			     const struct petal_bcast_options *options,
			     void *cursor, struct report *report,
			     unsigned slowness,
			     struct petal_bcast_ticket *ret_ticket)
{
	uint64_t first = f->next;
	pid_t child;

	assert_ok(petal_bcast_admit(&f->ring, cursor, options, ret_ticket));
	child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		struct petal_bcast_reader reader;

		prctl(PR_SET_PDEATHSIG, SIGKILL);
		if (mprotect(f->memory, f->bytes, PROT_READ) ||
		    petal_bcast_enter(f->memory, f->bytes, cursor, ret_ticket,
				      &reader))
			_exit(1);
		read_all(f, &reader, first, report, slowness);
		_exit(0);
	}
	return child;
}

/*
 * With the processor's own instructions; what they must do is shown in
 * noncoherent_bcast_test.
 */
static void processes__a_far_ring_survives_deaths_on_both_sides(void **state)
{
	const struct petal_bcast_options options[] = {
		{ .policy = PETAL_BCAST_BLOCK, .owner = 1 },
		{ .policy = PETAL_BCAST_DROP_OLDEST, .owner = 2 },
		{ .policy = PETAL_BCAST_SPILL, .owner = 3 },
		{ .policy = PETAL_BCAST_BLOCK, .owner = 4 },
	};
	const unsigned slowness[] = { 0, 3, 2, 0 };
	struct report *reports = shared_memory(sizeof(*reports) * 4);
	uint8_t *cursors = shared_memory(4 * PETAL_BCAST_CURSOR_BYTES);
	uint64_t count = petal_test_rounds(10000);
	struct petal_bcast_ticket tickets[4];
	struct petal_bcast_counts counts;
	pid_t children[4];
	struct fixture f;
	int status;

	(void)state;
	if (petal_cache_check() != 0)
		skip();
	memset(&f, 0, sizeof(f));
	f.geometry = (struct petal_bcast_geometry){
		.data_bytes = 4 * DATA,
		.spill_bytes = DATA,
		.readers = 4,
		.spills = 1,
		.start_pos = (UINT64_C(1) << 32) - 64,
		.coherence = PETAL_SEGMENT_NONCOHERENT,
	};
	f.bytes = petal_bcast_bytes(&f.geometry);
	f.memory = shared_memory(f.bytes);
	assert_ok(petal_bcast_format(f.memory, &f.geometry));
	assert_ok(petal_bcast_attach(f.memory, f.bytes, &f.ring));
	for (int i = 0; i < 4; i++)
		children[i] = fork_far_reader(
			&f, &options[i], cursors + i * PETAL_BCAST_CURSOR_BYTES,
			&reports[i], slowness[i], &tickets[i]);
	push_waiting(&f, count, 150);

	/* One that holds up the publisher dies, in the middle of something. */
	assert_int_equal(kill(children[3], SIGKILL), 0);
	assert_int_equal(waitpid(children[3], &status, 0), children[3]);
	assert_int_equal(petal_bcast_repair(f.memory, f.bytes, 4), 1);
	push_waiting(&f, count, 150);

	/* And so does a publisher, again and again. */
	for (int round = 0; round < 20; round++) {
		uint64_t seen = petal_load(&reports[0].read, PETAL_RELAXED);
		pid_t publisher = fork();

		assert_true(publisher >= 0);
		if (publisher == 0) {
			prctl(PR_SET_PDEATHSIG, SIGKILL);
			if (petal_bcast_attach(f.memory, f.bytes, &f.ring))
				_exit(1);
			f.next = f.ring.ordinal;
			for (int i = 0; i < 3; i++)
				petal_bcast_adopt(
					&f.ring,
					cursors + i * PETAL_BCAST_CURSOR_BYTES,
					&tickets[i]);
			for (;;)
				push(&f, length_of(f.next, 150));
		}
		while (petal_load(&reports[0].read, PETAL_RELAXED) <
			       seen + 50 &&
		       waitpid(publisher, &status, WNOHANG) == 0)
			sched_yield();
		assert_int_equal(kill(publisher, SIGKILL), 0);
		assert_int_equal(waitpid(publisher, &status, 0), publisher);
		assert_true(WIFSIGNALED(status));
	}
	assert_ok(petal_bcast_attach(f.memory, f.bytes, &f.ring));
	petal_bcast_close(&f.ring);
	for (int i = 0; i < 3; i++) {
		end(children[i]);
		assert_int_equal(reports[i].errors.bits, 0);
		assert_int_equal(reports[i].read.bits + reports[i].lost.bits,
				 f.ring.ordinal);
	}
	assert_int_equal(reports[0].lost.bits + reports[2].lost.bits, 0);
	assert_ok(petal_bcast_counts(f.memory, f.bytes, &counts));
	assert_int_equal(counts.removed, 1);
	assert_true(counts.spilled > 0);
	munmap(reports, sizeof(*reports) * 4);
	munmap(cursors, 4 * PETAL_BCAST_CURSOR_BYTES);
	fixture_fini(&f);
}

static void
processes__a_stopped_reader_stops_only_who_waits_for_it(void **state)
{
	const struct petal_bcast_options evict = { .policy =
							   PETAL_BCAST_EVICT };
	const struct petal_bcast_options block = { .policy =
							   PETAL_BCAST_BLOCK };
	struct report *reports = shared_memory(sizeof(*reports) * 2);
	struct petal_bcast_counts counts;
	pid_t stopped, running;
	struct fixture f;
	int status;

	(void)state;
	fixture_init(&f, 4 * DATA, 0);
	stopped = fork_reader(&f, &evict, &reports[0], 0);
	running = fork_reader(&f, &block, &reports[1], 0);
	push_waiting(&f, 100, 100);
	assert_int_equal(kill(stopped, SIGSTOP), 0);
	assert_int_equal(waitpid(stopped, &status, WUNTRACED), stopped);
	push_waiting(&f, 5000, 100);
	assert_ok(petal_bcast_counts(f.memory, f.bytes, &counts));
	assert_int_equal(counts.evicted, 1);
	/* It awakes, and learns that it has lost its seat. */
	assert_int_equal(kill(stopped, SIGCONT), 0);
	end(stopped);
	assert_int_equal(reports[0].errors.bits, 1);
	push_waiting(&f, 1000, 100);
	petal_bcast_close(&f.ring);
	end(running);
	assert_int_equal(reports[1].errors.bits, 0);
	assert_int_equal(reports[1].read.bits, 6100);
	munmap(reports, sizeof(*reports) * 2);
	fixture_fini(&f);
}

static void processes__a_killed_reader_is_removed_by_a_peer(void **state)
{
	struct petal_bcast_options options = { .policy = PETAL_BCAST_BLOCK };
	struct report *reports = shared_memory(sizeof(*reports) * 2);
	struct petal_bcast_counts counts;
	uint64_t rounds = petal_test_rounds(100);
	uint64_t seed = 3;
	struct fixture f;
	pid_t running;
	int status;

	(void)state;
	fixture_init(&f, 4 * DATA, 0);
	running = fork_reader(&f, &options, &reports[0], 0);
	for (uint64_t i = 0; i < rounds; i++) {
		pid_t victim;

		options.owner = (uint32_t)(1 + i % 60000);
		options.policy = i % 2 ? PETAL_BCAST_SPILL : PETAL_BCAST_BLOCK;
		victim = fork_reader(&f, &options, &reports[1], 0);
		push_waiting(&f, petal_test_random(&seed) % 500, 100);
		assert_int_equal(kill(victim, SIGKILL), 0);
		assert_int_equal(waitpid(victim, &status, 0), victim);
		/* Dead, proved: it was waited for. */
		assert_int_equal(petal_bcast_repair(f.memory, f.bytes,
						    options.owner),
				 1);
		push_waiting(&f, 300, 100);
	}
	petal_bcast_close(&f.ring);
	end(running);
	assert_int_equal(reports[0].errors.bits, 0);
	assert_int_equal(reports[1].errors.bits, 0);
	assert_int_equal(reports[0].read.bits, f.next);
	assert_ok(petal_bcast_counts(f.memory, f.bytes, &counts));
	assert_int_equal(counts.removed, rounds);
	munmap(reports, sizeof(*reports) * 2);
	fixture_fini(&f);
}

/* Publishes until killed, one number after the other, in batches. */
static void publish_for_ever(struct fixture *f, uint64_t next)
{
	struct petal_bcast ring;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (petal_bcast_attach(f->memory, f->bytes, &ring))
		_exit(1);
	/* The number of a record is the number of those before it. */
	if (petal_bcast_since(ring.ordinal, next) < 0)
		_exit(2);
	for (;;) {
		for (unsigned i = 0; i < 1 + ring.ordinal % 5; i++)
			if (claim_one(&ring, ring.ordinal,
				      length_of(ring.ordinal, 120)))
				break;
		petal_bcast_publish(&ring);
	}
}

static void processes__a_killed_publisher_leaves_a_prefix(void **state)
{
	const struct petal_bcast_options options[2] = {
		{ .policy = PETAL_BCAST_BLOCK },
		{ .policy = PETAL_BCAST_SPILL, .full = PETAL_BCAST_BLOCK },
	};
	struct report *reports = shared_memory(sizeof(*reports) * 2);
	uint64_t rounds = petal_test_rounds(200);
	struct fixture f;
	pid_t readers[2];
	int status;

	(void)state;
	fixture_init(&f, DATA, UINT64_C(1) << 32);
	for (int i = 0; i < 2; i++)
		readers[i] = fork_reader(&f, &options[i], &reports[i], 0);
	for (uint64_t i = 0; i < rounds; i++) {
		uint64_t seen = petal_load(&reports[0].read, PETAL_RELAXED);
		pid_t publisher = fork();

		assert_true(publisher >= 0);
		if (publisher == 0)
			publish_for_ever(&f, seen);
		while (petal_load(&reports[0].read, PETAL_RELAXED) <
		       seen + 50 + i % 17)
			sched_yield();
		assert_int_equal(kill(publisher, SIGKILL), 0);
		assert_int_equal(waitpid(publisher, &status, 0), publisher);
		assert_true(WIFSIGNALED(status));
	}
	assert_ok(petal_bcast_attach(f.memory, f.bytes, &f.ring));
	petal_bcast_close(&f.ring);
	for (int i = 0; i < 2; i++) {
		end(readers[i]);
		assert_int_equal(reports[i].errors.bits, 0);
		assert_int_equal(reports[i].read.bits, f.ring.ordinal);
	}
	munmap(reports, sizeof(*reports) * 2);
	fixture_fini(&f);
}

struct churn {
	struct fixture *f;
	struct petal_u64 stop;
	struct petal_u64 joins;
	bool right;
};

/* Joins from the oldest, reads some, leaves, again: in a thread, for TSan. */
static void *churn(void *arg)
{
	struct churn *churn = arg;
	struct fixture *f = churn->f;
	const struct petal_bcast_options options = {
		.policy = PETAL_BCAST_BLOCK,
		.from = PETAL_BCAST_FROM_OLDEST,
	};

	churn->right = true;
	while (!petal_load(&churn->stop, PETAL_RELAXED)) {
		struct petal_bcast_reader reader;
		struct petal_bcast_view view;
		uint64_t expected;

		if (petal_bcast_join(f->memory, f->bytes, &options, &reader)) {
			sched_yield();
			continue;
		}
		expected = reader.ordinal;
		for (unsigned i = 0; i < 50; i++) {
			int outcome = petal_bcast_peek(&reader, &view);

			if (outcome == PETAL_RING_EMPTY)
				continue;
			if (outcome || !is_right(&view, expected))
				churn->right = false;
			expected++;
			petal_bcast_release(&reader, &view);
		}
		petal_bcast_leave(&reader);
		petal_add(&churn->joins, 1, PETAL_RELAXED);
		/* A thread that loses its CPU while it has a seat stops the publisher. */
		sched_yield();
	}
	return NULL;
}

static void threads__readers_that_come_and_go_lose_nothing(void **state)
{
	struct churn churns[2];
	pthread_t threads[2];
	struct fixture f;

	(void)state;
	fixture_init(&f, DATA, 0);
	for (int i = 0; i < 2; i++) {
		memset(&churns[i], 0, sizeof(churns[i]));
		churns[i].f = &f;
		assert_int_equal(pthread_create(&threads[i], NULL, churn,
						&churns[i]),
				 0);
	}
	push_waiting(&f, petal_test_rounds(100000), 100);
	/* On a busy machine a thread may not even have begun by then. */
	for (int i = 0; i < 2; i++)
		while (petal_load(&churns[i].joins, PETAL_RELAXED) == 0)
			push_waiting(&f, 100, 100);
	for (int i = 0; i < 2; i++)
		petal_store(&churns[i].stop, 1, PETAL_RELAXED);
	for (int i = 0; i < 2; i++) {
		pthread_join(threads[i], NULL);
		assert_true(churns[i].right);
	}
	fixture_fini(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(processes__fast_and_slow_of_every_policy),
		cmocka_unit_test(
			processes__who_spills_and_blocks_loses_nothing),
		cmocka_unit_test(processes__an_outrun_reader_joins_and_gets_on),
		cmocka_unit_test(
			processes__a_far_ring_survives_deaths_on_both_sides),
		cmocka_unit_test(
			processes__a_stopped_reader_stops_only_who_waits_for_it),
		cmocka_unit_test(
			processes__a_killed_reader_is_removed_by_a_peer),
		cmocka_unit_test(processes__a_killed_publisher_leaves_a_prefix),
		cmocka_unit_test(
			threads__readers_that_come_and_go_lose_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
