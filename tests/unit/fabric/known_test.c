/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/protocol/queues/dedup_ids.h: ids are known as long as it says, and the log that it
 * wants kept is enough to know the same again. Harder: more PETAL_TEST_ROUNDS.
 */
#include "tests/check.h"

#include <time.h>

#include "fabric/protocol/queues/dedup_ids.h"

static void add__id_is_new_until_as_many_others_came(void **state)
{
	struct petal_known *known = petal_known_open(3);

	(void)state;
	for (uint64_t id = 1; id <= 3; id++)
		assert_true(petal_known_add(known, id, id * 64));
	assert_false(petal_known_add(known, 1, 4 * 64));
	assert_int_equal(known->dropped, 1);
	assert_true(petal_known_add(known, 4, 4 * 64));
	assert_true(petal_known_add(known, 1, 5 * 64));
	assert_false(petal_known_add(known, 4, 5 * 64));
	free(known);
}

static void trim__log_is_kept_from_the_oldest_id_on(void **state)
{
	struct petal_known *known = petal_known_open(3);

	(void)state;
	assert_true(petal_known_trim(known, 0) == UINT64_MAX);
	for (uint64_t id = 1; id <= 5; id++)
		assert_true(petal_known_add(known, id, id * 64));
	assert_int_equal(petal_known_trim(known, 0), 3 * 64);
	assert_int_equal(petal_known_trim(known, 3 * 64 + 1), 4 * 64);
	assert_int_equal(known->early, 1);
	assert_true(petal_known_add(known, 3, 6 * 64));
	assert_true(petal_known_trim(known, 7 * 64) == UINT64_MAX);
	assert_true(petal_known_add(known, 3, 7 * 64));
	assert_int_equal(petal_known_trim(known, 7 * 64), 7 * 64);
	free(known);
}

/* Four ids share a mark, and are forgotten together. */
static void trim__first_id_after_all_were_forgotten_stays(void **state)
{
	struct petal_known *known = petal_known_open(4 * PETAL_KNOWN_MARKS);

	(void)state;
	for (uint64_t id = 1; id <= 6; id++)
		assert_true(petal_known_add(known, id, id * 64));
	assert_int_equal(petal_known_trim(known, 2 * 64), 5 * 64);
	assert_true(petal_known_trim(known, 6 * 64) == UINT64_MAX);
	assert_true(petal_known_add(known, 7, 7 * 64));
	assert_int_equal(petal_known_trim(known, 6 * 64), 7 * 64);
	assert_false(petal_known_add(known, 7, 8 * 64));
	free(known);
}

/* Undoes the hash of actors/queue/seen.c, which anybody may do. */
static uint64_t id_of_hash(uint64_t hash)
{
	static const uint64_t factors[2] = { 0xc4ceb9fe1a85ec53,
					     0xff51afd7ed558ccd };

	for (unsigned i = 0; i < 2; i++) {
		uint64_t inverse = factors[i];

		for (unsigned n = 0; n < 5; n++)
			inverse *= 2 - factors[i] * inverse;
		hash = (hash ^ hash >> 33) * inverse;
	}
	return hash ^ hash >> 33;
}

/* Ids that are all to lie in one place take no longer than others. */
static void add__chosen_ids_cost_no_more(void **state)
{
	const uint32_t count = 30000;
	clock_t took[2];

	(void)state;
	for (unsigned chosen = 0; chosen < 2; chosen++) {
		struct petal_known *known = petal_known_open(count);

		took[chosen] = clock();
		for (uint64_t id = 1; id <= count; id++)
			assert_true(petal_known_add(
				known, chosen ? id_of_hash(id << 32) : id, 64));
		took[chosen] = clock() - took[chosen];
		free(known);
	}
	print_message("%ld us, chosen: %ld us\n", (long)took[0], (long)took[1]);
	assert_true(took[1] < took[0] * 20);
}

/* What was put, as a log has it. */
struct entry {
	uint64_t id, pos;
	bool is_dropped;
};

/* Reads what is left of the log, from @low on, and is to decide as the first would. */
static void follow(const struct entry *log, unsigned count, uint64_t low,
		   const struct petal_known *first, uint32_t known_ids)
{
	struct petal_known *next = petal_known_open(known_ids);

	for (unsigned i = 0; i < count; i++) {
		if (log[i].pos >= low && !log[i].is_dropped)
			petal_known_recall(next, log[i].id, log[i].pos);
	}
	for (unsigned i = 0; i < count; i++) {
		if (petal_known_has(first, log[i].id))
			assert_true(petal_known_has(next, log[i].id));
	}
	assert_true(next->seen.known >= first->seen.known);
	free(next);
}

static void play(uint32_t known_ids, uint64_t seed)
{
	struct petal_known *known = petal_known_open(known_ids);
	static struct entry log[6000];
	uint64_t pos = known_ids * 4096, random = seed;

	for (unsigned i = 0; i < sizeof(log) / sizeof(log[0]); i++) {
		uint64_t dice = petal_test_random(&random);

		/* Several may lie in one record. */
		pos += dice % 4 * 64;
		log[i] =
			(struct entry){ .id = 1 + (dice >> 8) % (known_ids * 2),
					.pos = pos };
		log[i].is_dropped = !petal_known_add(known, log[i].id, pos);
		if (dice >> 60 == 0)
			petal_known_trim(known,
					 pos - (dice >> 40) % 128 * known_ids);
		/* For an old message more may be left than is needed. */
		if (dice >> 54 == 0)
			follow(log, i + 1,
			       petal_known_trim(known, 0) -
				       (dice >> 30) % 512 * known_ids,
			       known, known_ids);
	}
	free(known);
}

static void recall__next_primary_knows_what_the_last_one_did(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= petal_test_rounds(20); seed++) {
		play(7, seed);
		play(1500, seed);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(add__id_is_new_until_as_many_others_came),
		cmocka_unit_test(add__chosen_ids_cost_no_more),
		cmocka_unit_test(trim__log_is_kept_from_the_oldest_id_on),
		cmocka_unit_test(trim__first_id_after_all_were_forgotten_stays),
		cmocka_unit_test(
			recall__next_primary_knows_what_the_last_one_did),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
