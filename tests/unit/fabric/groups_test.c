/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A queue that follows another one, as fabric/node.h promises: both have the same
 * messages, in order, and neither has to do with how the other gets on. After a
 * failover: recovery_test.c.
 */
#include "tests/unit/fabric/primary.h"

#define AUDIT 2u

static int setup_group(void **state, uint32_t slots)
{
	struct trio_options group = options;

	group.follows = true;
	group.slots = slots;
	group.known_ids = 64;
	setup_with(state, &group);
	duo_link(*state);
	return 0;
}

static int setup_many(void **state)
{
	return setup_group(state, 256);
}

static int setup_few(void **state)
{
	return setup_group(state, 2);
}

/* Takes and acknowledges one for each letter, in their order; then there is none. */
static void work_off(struct duo *f, uint32_t queue, const char *letters)
{
	for (; *letters != '\0'; letters++) {
		const char text[] = { *letters, '\0' };
		struct petal_message message = take(&f->worker, queue, text);

		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	assert_none(&f->worker, queue);
}

static void put_letters(struct duo *f, uint32_t queue, const char *letters)
{
	for (; *letters != '\0'; letters++) {
		const char text[] = { *letters, '\0' };

		assert_true(put(f, queue, text) > 0);
	}
	trio_rest(&f->t);
}

static int64_t put_on_terms(struct duo *f, const char *text, uint64_t after_ns,
			    uint64_t key, uint64_t id)
{
	const struct petal_output output = {
		.queue = WORK,
		.length = (uint32_t)strlen(text),
		.bytes = text,
		.after_ns = after_ns,
		.key = key,
		.id = id,
	};
	uint64_t sequence = trio_forward(&f->source, NULL, 0, &output, 1);

	assert_true(sequence > 0);
	trio_rest(&f->t);
	return trio_outcome(&f->source, sequence);
}

static void follower__has_the_same_records_and_its_own_leases(void **state)
{
	struct duo *f = *state;
	struct petal_message first, same;

	put_letters(f, WORK, "abc");
	first = take(&f->worker, WORK, "a");
	same = take(&f->source, AUDIT, "a");
	assert_int_equal(first.pos, same.pos);
	assert_int_equal(first.lsn, same.lsn);
	assert_true(forward(f, &first, 0, NULL) > 0);
	work_off(f, WORK, "bc");
	/* What one is done with the other still needs. */
	assert_int_equal(f->t.primary.trim_pos, same.pos);
	f->t.now_ns += 2 * options.lease_ns;
	trio_rest(&f->t);
	work_off(f, AUDIT, "abc");
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

static void follower__without_room_holds_up_nobody(void **state)
{
	struct duo *f = *state;

	for (const char *letter = "abcdefgh"; *letter != '\0'; letter++) {
		const char text[] = { *letter, '\0' };

		put_letters(f, WORK, text);
		work_off(f, WORK, text);
	}
	work_off(f, AUDIT, "abcdefgh");
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

static void follower__goes_on_when_who_is_followed_does_not(void **state)
{
	struct duo *f = *state;

	for (const char *letter = "abcdefgh"; *letter != '\0'; letter++) {
		const char text[] = { *letter, '\0' };

		put_letters(f, WORK, text);
		work_off(f, AUDIT, text);
	}
	work_off(f, WORK, "abcdefgh");
}

/* So a dead letter of the one group can go back to it. */
static void follower__is_alone_with_what_is_put_there(void **state)
{
	struct duo *f = *state;

	put_letters(f, WORK, "a");
	put_letters(f, AUDIT, "b");
	put_letters(f, WORK, "c");
	work_off(f, WORK, "ac");
	work_off(f, AUDIT, "abc");
}

static void terms__hold_for_each(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	put_on_terms(f, "a", 0, 7, 1);
	put_on_terms(f, "b", 0, 7, 2);
	put_on_terms(f, "b", 0, 7, 2); /* again */
	work_off(f, WORK, "ab");
	message = take(&f->worker, AUDIT, "a");
	assert_none(&f->worker, AUDIT);
	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
	work_off(f, AUDIT, "b");
}

/* One group has had it in time, and the other lets it go. */
static void expired__is_missing_only_where_nobody_had_it(void **state)
{
	struct duo *f = *state;
	const struct petal_output output = { .queue = WORK,
					     .length = 1,
					     .bytes = "a",
					     .expires_ns = PETAL_MS(30) };
	struct petal_queue_counts counts;

	assert_true(trio_forward(&f->source, NULL, 0, &output, 1) > 0);
	trio_rest(&f->t);
	work_off(f, WORK, "a");
	f->t.now_ns += PETAL_S(1);
	trio_rest(&f->t);
	assert_none(&f->worker, AUDIT);
	for (uint32_t queue = WORK; queue <= AUDIT; queue++) {
		petal_queue_counts(&f->t.log.queues[queue - 1], &counts);
		assert_int_equal(counts.done, 1);
		assert_int_equal(counts.lapsed, queue == AUDIT);
	}
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

/* The ring goes round, and each queue carries its own. */
static void carried__comes_once_to_each(void **state)
{
	static const uint8_t bytes[1000];
	struct duo *f = *state;
	struct petal_queue_counts counts;
	int64_t lsn = put_on_terms(f, "later", PETAL_S(3600), 0, 0);

	while (end_of(f) < 4 * DUO_DATA_BYTES) {
		assert_true(trio_put(&f->source, 0, bytes, sizeof(bytes)) > 0);
		f->t.now_ns += PETAL_MS(1);
		trio_rest(&f->t);
	}
	f->t.now_ns += PETAL_S(3602);
	trio_rest(&f->t);
	for (uint32_t queue = WORK; queue <= AUDIT; queue++) {
		struct petal_message message = take(&f->worker, queue, "later");

		assert_int_equal(message.lsn, lsn);
		assert_none(&f->worker, queue);
		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
		petal_queue_counts(&f->t.log.queues[queue - 1], &counts);
		assert_true(f->t.primary.retention.carry.counts[queue - 1] > 0);
		assert_int_equal(counts.enqueued, 1);
		assert_int_equal(counts.done, 1);
	}
	assert_int_equal(f->t.primary.trim_pos, end_of(f));
}

#define MANY(name) cmocka_unit_test_setup_teardown(name, setup_many, teardown)
#define FEW(name) cmocka_unit_test_setup_teardown(name, setup_few, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		MANY(follower__has_the_same_records_and_its_own_leases),
		FEW(follower__without_room_holds_up_nobody),
		FEW(follower__goes_on_when_who_is_followed_does_not),
		MANY(follower__is_alone_with_what_is_put_there),
		MANY(terms__hold_for_each),
		MANY(expired__is_missing_only_where_nobody_had_it),
		MANY(carried__comes_once_to_each),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
