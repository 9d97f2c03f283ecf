/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Holds at random, beside a plain list that is searched. Both agree on the oldest record
 * that is needed, and on the order of all slots.
 */
#include "fabric/protocol/queues/pins.h"

#include <time.h>

#include "tests/check.h"

#define SLOTS 64u

struct model {
	uint64_t pos[SLOTS]; /* 0: none */
	uint32_t bytes[SLOTS];
};

static uint64_t least(const struct model *m, uint64_t from, uint32_t *ret_slot)
{
	uint64_t pos = UINT64_MAX;

	for (uint32_t i = 0; i < SLOTS; i++) {
		if (m->pos[i] > from && m->pos[i] < pos) {
			pos = m->pos[i];
			*ret_slot = i;
		}
	}
	return pos;
}

static void compare(const struct petal_holds *holds, const struct model *m)
{
	struct petal_holds_walk walk;
	uint64_t pos, bytes = 0;
	uint32_t slot = 0, wanted = 0;

	assert_true(petal_holds_pos(holds) == least(m, 0, &wanted));
	petal_holds_begin(holds, &walk);
	for (pos = least(m, 0, &wanted); pos != UINT64_MAX;
	     pos = least(m, pos, &wanted)) {
		assert_true(petal_holds_peek(holds, &walk, &slot) == pos);
		assert_int_equal(slot, wanted);
		petal_holds_step(holds, &walk, slot);
		bytes += m->bytes[slot];
	}
	assert_true(petal_holds_peek(holds, &walk, &slot) == UINT64_MAX);
	assert_true(holds->bytes == bytes);
}

/* @spread: how far positions go back at random; 0: not at all */
static void play(uint64_t random, uint64_t spread)
{
	struct model m = { 0 };
	struct petal_holds holds;

	assert_ok(petal_holds_open(&holds, SLOTS));
	for (uint64_t n = 1; n < 20000; n++) {
		uint64_t dice = petal_test_random(&random);
		uint32_t slot = (uint32_t)(dice % SLOTS);
		uint64_t back = spread == 0 ? 0 : (dice >> 32) % spread;

		if (dice >> 16 & 1) {
			petal_holds_end(&holds, slot + SLOTS * n);
			m.pos[slot] = 0;
			m.bytes[slot] = 0;
		} else {
			/* No two are the same. */
			m.pos[slot] = (n > back ? n - back : 0) * 40000 + n;
			m.bytes[slot] = 1 + (uint32_t)(dice >> 20 & 1023);
			petal_holds_put(&holds, slot + SLOTS * n, m.pos[slot],
					m.bytes[slot]);
		}
		if (n % 16 == 0)
			compare(&holds, &m);
	}
	petal_holds_close(&holds);
}

static void holds__are_in_the_order_of_the_log(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 4; seed++) {
		play(seed, 0);
		play(seed, 5);
		play(seed, 1000);
	}
}

/*
 * A new primary gives out messages by name, and their records lie in any order. A search for
 * each place took longer than the test allows.
 */
static void holds__in_any_order_take_little_time(void **state)
{
	enum { COUNT = 100000 };
	clock_t begin = clock();

	(void)state;
	for (uint64_t groups = 5; groups <= COUNT; groups *= 10) {
		struct petal_holds_walk walk;
		struct petal_holds holds;
		uint64_t pos, last = 0, count = 0;
		uint32_t slot;

		assert_ok(petal_holds_open(&holds, 1u << 17));
		for (uint64_t n = 0; n < COUNT; n++)
			petal_holds_put(&holds, n,
					(groups - n % groups) * COUNT + n, 1);
		petal_holds_begin(&holds, &walk);
		for (; (pos = petal_holds_peek(&holds, &walk, &slot)) !=
		       UINT64_MAX;
		     count++) {
			assert_true(pos > last);
			last = pos;
			petal_holds_step(&holds, &walk, slot);
		}
		assert_int_equal(count, COUNT);
		petal_holds_close(&holds);
	}
	assert_true(clock() - begin < 5 * CLOCKS_PER_SEC);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(holds__are_in_the_order_of_the_log),
		cmocka_unit_test(holds__in_any_order_take_little_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
