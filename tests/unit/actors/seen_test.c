/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers actors/seen.h: the window is exact, against a list that is searched from its
 * end; the same calls make the same bytes; and what it takes. Harder: more
 * PETAL_TEST_ROUNDS.
 */
#include "tests/check.h"

#include "actors/seen.h"

static struct petal_seen *begin(uint32_t count, uint32_t answer_bytes)
{
	uint64_t bytes = petal_seen_bytes(count, answer_bytes);
	struct petal_seen *seen = malloc(bytes);

	assert_non_null(seen);
	assert_ok(petal_seen_init(seen, count, answer_bytes));
	return seen;
}

static void add__answers_the_second_time_as_the_first(void **state)
{
	struct petal_seen *seen = begin(2, 8);
	const uint64_t first = 11, second = 22;

	(void)state;
	assert_null(petal_seen_find(seen, 7));
	assert_ok(petal_seen_add(seen, 7, &first));
	assert_outcome(petal_seen_add(seen, 7, &second), -EEXIST);
	assert_int_equal(*(const uint64_t *)petal_seen_find(seen, 7), 11);
	assert_ok(petal_seen_add(seen, 0, &second));
	assert_int_equal(*(const uint64_t *)petal_seen_find(seen, 0), 22);
	/* It was asked for since, and is the oldest all the same. */
	assert_ok(petal_seen_add(seen, 8, &first));
	assert_null(petal_seen_find(seen, 7));
	assert_non_null(petal_seen_find(seen, 0));
	free(seen);
}

/* What was added last, by a list. */
struct list {
	uint64_t ids[4096];
	unsigned count;
};

static bool is_among_last(const struct list *list, unsigned last, uint64_t id)
{
	for (unsigned i = 0; i < last && i < list->count; i++)
		if (list->ids[list->count - 1 - i] == id)
			return true;
	return false;
}

static void play(uint32_t count, unsigned seed)
{
	struct petal_seen *one = begin(count, 0), *other = begin(count, 0);
	struct list list = { .count = 0 };

	srandom(seed);
	while (list.count < 4096) {
		/* Often one of those about to be forgotten, or just forgotten. */
		uint64_t id = (uint64_t)random() % (2 * count);
		bool known = is_among_last(&list, count, id);

		assert_int_equal(petal_seen_find(one, id) != NULL, known);
		assert_outcome(petal_seen_add(one, id, NULL),
			       known ? -EEXIST : 0);
		if (!known)
			list.ids[list.count++] = id;
	}
	for (unsigned i = 0; i < list.count; i++)
		assert_ok(petal_seen_add(other, list.ids[i], NULL));
	assert_memory_equal(one, other, petal_seen_bytes(count, 0));
	free(one);
	free(other);
}

static void window__is_exact(void **state)
{
	(void)state;
	for (unsigned seed = 0; seed < petal_test_rounds(100); seed++)
		play(1 + seed % 61, seed);
}

static void forget__takes_the_oldest_before_its_time(void **state)
{
	struct petal_seen *seen = begin(4, 0);

	(void)state;
	for (uint64_t i = 1; i <= 6; i++)
		assert_ok(petal_seen_add(seen, i, NULL));
	petal_seen_forget(seen);
	assert_null(petal_seen_find(seen, 3));
	assert_non_null(petal_seen_find(seen, 4));
	assert_ok(petal_seen_add(seen, 3, NULL));
	assert_non_null(petal_seen_find(seen, 4));
	assert_ok(petal_seen_add(seen, 7, NULL));
	assert_null(petal_seen_find(seen, 4));
	for (unsigned i = 0; i < 4; i++)
		petal_seen_forget(seen);
	assert_int_equal(seen->known, 0);
	assert_ok(petal_seen_add(seen, 7, NULL));
	free(seen);
}

static void bytes__are_sixteen_for_an_id_at_most_of_ten_million(void **state)
{
	const uint32_t count = 10000000;
	struct petal_seen *seen = begin(count, 0);

	(void)state;
	assert_in_range(petal_seen_bytes(count, 0), 1, UINT64_C(16) * count);
	for (uint64_t i = 0; i < count + 1000; i++)
		assert_ok(petal_seen_add(seen, i << 20, NULL));
	for (uint64_t i = 0; i < count + 1000; i++)
		assert_int_equal(petal_seen_find(seen, i << 20) != NULL,
				 i >= 1000);
	free(seen);
}

static void init__refuses_what_is_out_of_range(void **state)
{
	struct petal_seen seen;

	(void)state;
	assert_outcome(petal_seen_init(&seen, 0, 0), -EINVAL);
	assert_outcome(petal_seen_init(&seen, 1, 4), -EINVAL);
	assert_outcome(petal_seen_init(&seen, 1, PETAL_SEEN_ANSWER_MAX + 8),
		       -EINVAL);
	assert_outcome(petal_seen_init(&seen, PETAL_SEEN_COUNT_MAX + 1, 0),
		       -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(add__answers_the_second_time_as_the_first),
		cmocka_unit_test(window__is_exact),
		cmocka_unit_test(forget__takes_the_oldest_before_its_time),
		cmocka_unit_test(
			bytes__are_sixteen_for_an_id_at_most_of_ten_million),
		cmocka_unit_test(init__refuses_what_is_out_of_range),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
