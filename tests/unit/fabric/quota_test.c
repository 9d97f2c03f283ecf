/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of fabric/protocol/replication/quota.h, with programs that meet the limits. */
#include "fabric/protocol/replication/quota.h"

#include "tests/unit/fabric/programs.h"

#define BYTES (1u << 20)
#define JOURNAL_BYTES (UINT64_C(64) << 20)
#define WINDOW_BYTES 8192u
#define BACKUP 2u

static struct petal_quota quota_at(uint64_t load_bytes, uint64_t memory_bytes)
{
	return petal_quota_of(&(struct petal_quota_journal){
		.capacity_bytes = JOURNAL_BYTES,
		.load_bytes = load_bytes,
		.memory_bytes = memory_bytes,
		.ring_count = 8,
	});
}

/* The load is three times the bytes of new work, at most. */
static void large_journal__sets_no_limit(void **state)
{
	const uint64_t memory_bytes = JOURNAL_BYTES / 4;

	(void)state;
	assert_int_equal(
		quota_at(3 * memory_bytes / 2, memory_bytes).window_bytes, 0);
}

/* All rings use their window twice, because the news of the first time come late. */
static void windows__end_before_the_journal_is_overfull(void **state)
{
	struct petal_quota quota = quota_at(0, 2 * JOURNAL_BYTES);
	uint64_t load_bytes = 0;

	(void)state;
	while (quota.stage < PETAL_QUOTA_FULL) {
		assert_true(quota.window_bytes > 0);
		load_bytes += quota.window_bytes * 8 * 2 * 3;
		quota = quota_at(load_bytes, 2 * JOURNAL_BYTES);
	}
	assert_int_equal(quota.stage, PETAL_QUOTA_FULL);
}

static void room__ends_at_seven_eighths(void **state)
{
	const uint64_t eighth = JOURNAL_BYTES / 8;
	struct petal_quota roomy = quota_at(2 * eighth, eighth);
	struct petal_quota full = quota_at(5 * eighth, JOURNAL_BYTES);

	(void)state;
	assert_true(petal_quota_has_room(&roomy, JOURNAL_BYTES, 2 * eighth));
	assert_false(petal_quota_has_room(&roomy, JOURNAL_BYTES, 3 * eighth));
	assert_true(petal_quota_has_room(&full, JOURNAL_BYTES, eighth));
	assert_false(petal_quota_has_room(&full, JOURNAL_BYTES, eighth + 1));
}

/* Gives one member's quota, and lets the primary act on it. */
static void limit_turn(struct programs *f, unsigned member,
		       enum petal_quota_stage stage, bool has_turn)
{
	struct petal_quota quotas[PETAL_LOG_MEMBERS] = { 0 };

	quotas[member] = (struct petal_quota){ .window_bytes = WINDOW_BYTES,
					       .stage = stage };
	for (unsigned i = 0; i < 2; i++) {
		petal_primary_limit(&f->duo.t.primary, quotas, has_turn, 0);
		programs_tick(f);
	}
}

static void limit(struct programs *f, unsigned member,
		  enum petal_quota_stage stage)
{
	limit_turn(f, member, stage, false);
}

static void put_backlog(struct programs *f, uint32_t queue, unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		assert_ok(programs_put(f, queue, 1000, 0));
}

static uint64_t kept_bytes(struct programs *f)
{
	return end_of(&f->duo) - f->duo.t.primary.trim_pos;
}

static void window__ends_a_burst(void **state)
{
	struct programs *f = *state;
	unsigned count = 0;

	limit(f, BACKUP, PETAL_QUOTA_ROOMY);
	f->duo.t.hold[TRIO_ACK][BACKUP] = true;
	while (programs_publish(f, WORK, 960, 0) == 0)
		count++;
	assert_int_equal(count, WINDOW_BYTES / 1024);
	/* The window stays until that backup has counted the burst. */
	limit(f, BACKUP, PETAL_QUOTA_ROOMY);
	assert_outcome(programs_publish(f, WORK, 1, 0), -EAGAIN);
	f->duo.t.hold[TRIO_ACK][BACKUP] = false;
	limit(f, BACKUP, PETAL_QUOTA_ROOMY);
	assert_ok(programs_publish(f, WORK, 10 * WINDOW_BYTES, 0));
}

/* A message that has waited needs a turn, even if the journal is roomy again. */
static void long_message__waits_for_a_turn(void **state)
{
	struct programs *f = *state;
	const struct petal_primary *p = &f->duo.t.primary;

	limit_turn(f, BACKUP, PETAL_QUOTA_FULL, true);
	assert_outcome(programs_publish(f, WORK, WINDOW_BYTES, 0), -EAGAIN);
	assert_false(petal_primary_wants_turn(p));
	limit(f, BACKUP, PETAL_QUOTA_ROOMY);
	assert_true(petal_primary_wants_turn(p));
	assert_outcome(programs_publish(f, WORK, WINDOW_BYTES, 0), -EAGAIN);
	assert_ok(programs_put(f, WORK, 1, 0));
	limit_turn(f, BACKUP, PETAL_QUOTA_CROWDED, true);
	assert_ok(programs_put(f, WORK, WINDOW_BYTES, 0));
	assert_false(petal_primary_wants_turn(p));
	limit(f, BACKUP, PETAL_QUOTA_CROWDED);
	assert_outcome(programs_publish(f, WORK, WINDOW_BYTES, 0), -EAGAIN);
}

static void full__refuses_new_messages_for_each_member(void **state)
{
	struct programs *f = *state;

	put_backlog(f, WORK, 20);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		limit(f, i, PETAL_QUOTA_FULL);
		assert_outcome(programs_publish(f, WORK, 1, 0), -EAGAIN);
		limit(f, i, PETAL_QUOTA_CROWDED);
		assert_ok(programs_put(f, WORK, 1, 0));
	}
}

static void full__does_not_count_for_a_member_that_is_away(void **state)
{
	struct programs *f = *state;

	put_backlog(f, WORK, 20);
	trio_cut(&f->duo.t, BACKUP);
	limit(f, BACKUP, PETAL_QUOTA_FULL);
	assert_ok(programs_put(f, WORK, 1, 0));
}

static void full__lets_a_queue_with_little_go_on(void **state)
{
	struct programs *f = *state;

	put_backlog(f, WORK, 20);
	for (unsigned i = 0; i < 300; i++) {
		struct petal_message message;

		limit(f, BACKUP, PETAL_QUOTA_FULL);
		assert_outcome(programs_publish(f, OTHER, WINDOW_BYTES, 0),
			       -EAGAIN);
		assert_ok(programs_put(f, OTHER, 1000, 0));
		message = programs_take(f, OTHER);
		assert_ok(programs_pass(f, &message, 0, 0));
		/* The backlog is carried, although the ring is nearly empty. */
		assert_true(kept_bytes(f) < 60000);
	}
}

static void overfull__lets_takers_empty_a_queue(void **state)
{
	struct programs *f = *state;
	struct petal_message message;

	put_backlog(f, WORK, 100);
	for (unsigned i = 0; i < 100; i++) {
		limit(f, BACKUP, PETAL_QUOTA_OVERFULL);
		assert_outcome(programs_publish(f, OTHER, 1, 0), -EAGAIN);
		message = programs_take(f, WORK);
		assert_ok(programs_pass(f, &message, OTHER, 1000));
	}
	for (unsigned i = 0; i < 100; i++) {
		limit(f, BACKUP, PETAL_QUOTA_OVERFULL);
		message = programs_take(f, OTHER);
		assert_ok(programs_pass(f, &message, 0, 0));
	}
	limit(f, BACKUP, PETAL_QUOTA_OVERFULL);
	assert_ok(programs_put(f, WORK, 1, 0));
}

/* Longer results go on as fast as they are taken, and the log does not grow. */
static void overfull__holds_back_longer_results(void **state)
{
	struct programs *f = *state;
	struct petal_message message, result;

	put_backlog(f, WORK, 100);
	put_backlog(f, OTHER, 5);
	for (unsigned i = 0; i < 100; i++) {
		unsigned waiting = i == 0 ? 5 : 1;

		limit(f, BACKUP, PETAL_QUOTA_OVERFULL);
		message = programs_take(f, WORK);
		assert_outcome(programs_pass(f, &message, OTHER, 1001),
			       -EAGAIN);
		while (waiting-- > 0) {
			result = programs_take(f, OTHER);
			assert_ok(programs_pass(f, &result, 0, 0));
		}
		assert_ok(programs_pass(f, &message, OTHER, 5000));
		assert_true(kept_bytes(f) < 140000);
	}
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

#define QUOTA(name) \
	cmocka_unit_test_setup_teardown(name, open_programs, close_programs)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(large_journal__sets_no_limit),
		cmocka_unit_test(windows__end_before_the_journal_is_overfull),
		cmocka_unit_test(room__ends_at_seven_eighths),
		QUOTA(window__ends_a_burst),
		QUOTA(long_message__waits_for_a_turn),
		QUOTA(full__refuses_new_messages_for_each_member),
		QUOTA(full__does_not_count_for_a_member_that_is_away),
		QUOTA(full__lets_a_queue_with_little_go_on),
		QUOTA(overfull__lets_takers_empty_a_queue),
		QUOTA(overfull__holds_back_longer_results),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
