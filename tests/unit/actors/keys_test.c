/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/keys.h promises: of each key the messages come one after the other,
 * as they were added, whatever falls into one bucket; and garbage ends no loop late.
 *
 * Harder: PETAL_TEST_HARDER=100 takes as many times more steps.
 */
#include "tests/check.h"

#include "actors/keys.h"

#define SLOTS 64u
#define KEYS 24u

struct fixture {
	struct petal_keys keys;
	void *memory;
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	f->memory = calloc(1, petal_keys_bytes(SLOTS));
	f->keys = petal_keys_at(f->memory, SLOTS);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	free(f->memory);
	free(f);
	return 0;
}

/* Of the authors' test vectors. */
static void hash__is_the_one_that_others_have(void **state)
{
	(void)state;
	assert_true(petal_keys_hash("a", 1) == UINT64_C(0xaf63dc4c8601ec8c));
	assert_true(petal_keys_hash("foobar", 6) ==
		    UINT64_C(0x85944171f73967e8));
}

static void remove__next_of_the_key_follows(void **state)
{
	struct fixture *f = *state;
	uint32_t next = 77;

	assert_true(petal_keys_add(&f->keys, 5, 1));
	assert_true(petal_keys_add(&f->keys, 6, 2));
	assert_false(petal_keys_add(&f->keys, 7, 1));
	assert_false(petal_keys_add(&f->keys, 0, 1));
	assert_int_equal(petal_keys_find(&f->keys, 1), 0 + 1);
	assert_int_equal(petal_keys_find(&f->keys, 2), 6 + 1);
	assert_false(petal_keys_remove(&f->keys, 6, &next));
	assert_int_equal(petal_keys_find(&f->keys, 2), 0);
	assert_int_equal(next, 77);
	assert_true(petal_keys_remove(&f->keys, 5, &next));
	assert_int_equal(next, 7);
	assert_true(petal_keys_remove(&f->keys, 7, &next));
	assert_int_equal(next, 0);
	assert_false(petal_keys_remove(&f->keys, 0, &next));
	assert_true(petal_keys_add(&f->keys, 5, 1));
}

/* After 2^32 messages their ordinals begin anew, as far as can be seen here. */
static void add__ordinal_of_all_ones_is_a_slot_like_others(void **state)
{
	struct fixture *f = *state;
	uint32_t next;

	assert_true(petal_keys_add(&f->keys, UINT32_MAX - 1, 1));
	assert_false(petal_keys_add(&f->keys, UINT32_MAX, 1));
	assert_false(petal_keys_add(&f->keys, 0, 1));
	assert_true(petal_keys_remove(&f->keys, UINT32_MAX - 1, &next));
	assert_int_equal(next, SLOTS - 1);
	assert_true(petal_keys_remove(&f->keys, UINT32_MAX, &next));
	assert_int_equal(next, 0);
}

static void remove__slot_without_a_key_is_nothing(void **state)
{
	struct fixture *f = *state;
	uint32_t next;

	assert_false(petal_keys_remove(&f->keys, 3, &next));
	assert_true(petal_keys_add(&f->keys, 3, 9));
	assert_false(petal_keys_remove(&f->keys, 3, &next));
	assert_false(petal_keys_remove(&f->keys, 3, &next));
}

/* The slots of each key, oldest first. */
struct line {
	uint32_t slots[SLOTS];
	unsigned count;
};

static void keys__each_has_a_line_of_its_own(void **state)
{
	struct fixture *f = *state;
	static struct line lines[KEYS];
	bool used[SLOTS] = { 0 };
	uint64_t random = 3, steps = petal_test_rounds(200000);
	uint32_t next;

	memset(lines, 0, sizeof(lines));
	for (uint64_t n = 0; n < steps; n++) {
		uint32_t slot = petal_test_random(&random) % SLOTS;
		uint64_t key = 1 + petal_test_random(&random) % KEYS;
		struct line *line = &lines[key - 1];

		if (!used[slot]) {
			assert_int_equal(petal_keys_add(&f->keys, slot, key),
					 line->count == 0);
			line->slots[line->count++] = slot;
			used[slot] = true;
		} else if (line->count > 0) {
			unsigned at = n % 2 ? 0 : slot % line->count;

			assert_int_equal(petal_keys_oldest(&f->keys, key),
					 line->slots[0] + 1);
			slot = line->slots[at];
			assert_int_equal(petal_keys_remove(&f->keys, slot,
							   &next),
					 line->count > 1);
			used[slot] = false;
			memmove(line->slots + at, line->slots + at + 1,
				(--line->count - at) * sizeof(slot));
			if (line->count > 0)
				assert_int_equal(next, line->slots[0]);
		}
	}
}

static void garbage__ends_every_loop_and_leads_nowhere_outside(void **state)
{
	struct fixture *f = *state;
	uint8_t *bytes = f->memory;
	uint64_t random = 4, rounds = petal_test_rounds(2000);
	uint32_t next;

	for (uint64_t n = 0; n < rounds; n++) {
		for (uint64_t i = 0; i < petal_keys_bytes(SLOTS); i++)
			bytes[i] = (uint8_t)petal_test_random(&random);
		for (uint32_t slot = 0; slot < SLOTS; slot++) {
			petal_keys_add(&f->keys, slot, 1 + slot % 3);
			if (petal_keys_remove(&f->keys, slot ^ 1, &next))
				assert_true(next < SLOTS);
		}
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hash__is_the_one_that_others_have),
		TEST(remove__next_of_the_key_follows),
		TEST(add__ordinal_of_all_ones_is_a_slot_like_others),
		TEST(remove__slot_without_a_key_is_nothing),
		TEST(keys__each_has_a_line_of_its_own),
		TEST(garbage__ends_every_loop_and_leads_nowhere_outside),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
