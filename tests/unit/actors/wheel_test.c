/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests actors/sched/tables/wheel.h, against a list: every letter comes out once, in
 * the first look that is not before its time.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many steps.
 */
#include "tests/check.h"

#include "actors/sched/tables/wheel.h"
#include "shm/clock.h"

#define LETTERS 256u
#define TICK PETAL_WHEEL_TICK_NS

static _Alignas(
	struct petal_letter) uint8_t letters[LETTERS][PETAL_LETTER_BYTES_MIN];
static bool is_in[LETTERS];

static struct petal_letter *letter_at(unsigned i)
{
	return (void *)letters[i];
}

/* From next to nothing to beyond what the wheel reaches. */
static uint64_t delay(uint64_t *random)
{
	uint64_t bits = petal_test_random(random) % 50;

	return petal_test_random(random) & ((UINT64_C(1) << bits) - 1);
}

static void take_out(struct petal_letter *letter, uint64_t before_ns,
		     uint64_t now_ns)
{
	uint64_t last_tick = 0;

	for (; letter != NULL; letter = letter->next) {
		uint64_t tick = letter->deadline_ns / TICK;
		uint64_t i = (uint64_t)((uint8_t *)letter - letters[0]) /
			     PETAL_LETTER_BYTES_MIN;

		assert_true(letter->deadline_ns <= now_ns);
		/* By the look before it was not yet a whole tick due. */
		assert_true(letter->deadline_ns + 2 * TICK > before_ns);
		assert_true(tick + 1 >= last_tick);
		last_tick = tick;
		assert_true(is_in[i]);
		is_in[i] = false;
	}
}

static void check_rest(const struct petal_wheel *wheel, uint64_t now_ns)
{
	uint64_t first_ns = PETAL_CLOCK_NEVER, count = 0;

	for (unsigned i = 0; i < LETTERS; i++) {
		if (!is_in[i])
			continue;
		count++;
		assert_true(letter_at(i)->deadline_ns + TICK > now_ns);
		if (letter_at(i)->deadline_ns < first_ns)
			first_ns = letter_at(i)->deadline_ns;
	}
	assert_int_equal(wheel->count, count);
	if (count == 0)
		assert_int_equal(petal_wheel_next_ns(wheel), PETAL_CLOCK_NEVER);
	else
		assert_true(petal_wheel_next_ns(wheel) <= first_ns + TICK);
}

static void expire__each_letter_comes_once_and_in_time(void **state)
{
	uint64_t random = 1, now_ns = PETAL_S(1000);
	struct petal_wheel wheel;

	(void)state;
	petal_wheel_init(&wheel, now_ns);
	for (uint64_t n = petal_test_rounds(200000); n > 0; n--) {
		unsigned i = (unsigned)(petal_test_random(&random) % LETTERS);
		uint64_t before_ns = now_ns;

		if (!is_in[i]) {
			letter_at(i)->deadline_ns = now_ns + delay(&random);
			petal_wheel_add(&wheel, letter_at(i));
			is_in[i] = true;
		}
		if (petal_test_random(&random) % 4 != 0)
			continue;
		now_ns += delay(&random) >> 4;
		take_out(petal_wheel_expire(&wheel, now_ns), before_ns, now_ns);
		check_rest(&wheel, now_ns);
	}
}

/* Who sleeps until then wakes seldom: at most once for each level. */
static void next__sleeps_for_long_where_nothing_is_due(void **state)
{
	struct petal_letter letter = { .deadline_ns = PETAL_S(3600) };
	struct petal_wheel wheel;
	uint64_t now_ns = 0;
	unsigned looks = 0;

	(void)state;
	petal_wheel_init(&wheel, now_ns);
	petal_wheel_add(&wheel, &letter);
	while (petal_wheel_expire(&wheel, now_ns) == NULL) {
		now_ns = petal_wheel_next_ns(&wheel);
		looks++;
	}
	assert_true(looks <= PETAL_WHEEL_LEVELS);
	assert_in_range(now_ns, PETAL_S(3600), PETAL_S(3600) + TICK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(expire__each_letter_comes_once_and_in_time),
		cmocka_unit_test(next__sleeps_for_long_where_nothing_is_due),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
