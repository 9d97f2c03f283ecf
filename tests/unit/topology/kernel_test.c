/* SPDX-License-Identifier: Apache-2.0 */
/* The kernel of the simulator: the order of events, and what links do to messages. */
#include "tests/check.h"

#include "topology/sim/kernel.h"

#define COUNT 1000u

struct scene {
	struct petal_kernel *kernel;
	struct petal_link *link;
	unsigned count;
	unsigned got[COUNT];
	uint64_t got_ns[COUNT];
};

static void note(void *arg, const void *bytes, size_t length)
{
	struct scene *s = arg;

	assert_int_equal(length, sizeof(unsigned));
	s->got_ns[s->count] = petal_kernel_now_ns(s->kernel);
	s->got[s->count++] = *(const unsigned *)bytes;
}

static void begin(struct scene *s, uint64_t seed, bool is_ordered)
{
	s->count = 0;
	assert_ok(petal_kernel_open(seed, &s->kernel));
	assert_ok(petal_link_open(s->kernel, is_ordered, &s->link));
	petal_link_delay(s->link, 100, 50);
}

static void send_some(struct scene *s, unsigned from, unsigned to)
{
	for (unsigned i = from; i < to; i++)
		assert_ok(petal_link_send(s->link, note, s, &i, sizeof(i)));
}

static void run(struct scene *s, uint64_t end_ns)
{
	while (petal_kernel_step(s->kernel, end_ns))
		continue;
	assert_int_equal(petal_kernel_now_ns(s->kernel), end_ns);
}

static unsigned inversions(const struct scene *s)
{
	unsigned count = 0;

	for (unsigned i = 1; i < s->count; i++)
		count += s->got[i] < s->got[i - 1];
	return count;
}

static void events__come_by_time_and_then_as_added(void **state)
{
	struct scene s;

	(void)state;
	begin(&s, 1, false);
	for (unsigned i = 0; i < COUNT; i++)
		assert_ok(petal_kernel_after(s.kernel, i * 7 % 10, note, &s, &i,
					     sizeof(i)));
	run(&s, 4);
	assert_int_equal(s.count, COUNT / 2);
	run(&s, 20);
	assert_int_equal(petal_kernel_steps(s.kernel), COUNT);
	for (unsigned i = 0; i < COUNT; i++) {
		assert_int_equal(s.got_ns[i], i / (COUNT / 10));
		assert_int_equal(s.got_ns[i], s.got[i] * 7 % 10);
		assert_true(i % (COUNT / 10) == 0 || s.got[i] > s.got[i - 1]);
	}
	petal_kernel_close(s.kernel);
}

static void lossy_link__loses_and_reorders(void **state)
{
	struct scene s;

	(void)state;
	begin(&s, 1, false);
	petal_link_lose(s.link, 250000, 0);
	send_some(&s, 0, COUNT);
	run(&s, 99);
	assert_int_equal(s.count, 0);
	run(&s, 1000);
	assert_in_range(s.count, 700, 800);
	assert_int_equal(s.got_ns[s.count - 1], 150);
	assert_true(inversions(&s) > 0);
	petal_kernel_close(s.kernel);
}

static void lossy_link__loses_what_meets_a_cut(void **state)
{
	struct scene s;

	(void)state;
	begin(&s, 1, false);
	send_some(&s, 0, 10);
	petal_link_cut(s.link, true);
	run(&s, 1000);
	send_some(&s, 10, 20);
	petal_link_cut(s.link, false);
	send_some(&s, 20, 21);
	run(&s, 2000);
	assert_int_equal(s.count, 1);
	assert_int_equal(s.got[0], 20);
	petal_kernel_close(s.kernel);
}

static void ordered_link__delivers_all_in_order(void **state)
{
	struct scene s;

	(void)state;
	begin(&s, 1, true);
	petal_link_lose(s.link, 10000, 5000);
	send_some(&s, 0, COUNT / 2);
	petal_link_cut(s.link, true);
	assert_true(petal_link_is_cut(s.link));
	run(&s, 1000);
	send_some(&s, COUNT / 2, COUNT);
	assert_int_equal(s.count, 0);
	petal_link_cut(s.link, false);
	run(&s, 10000);
	assert_int_equal(s.count, COUNT);
	assert_int_equal(inversions(&s), 0);
	assert_int_equal(s.got_ns[0], 1000);
	assert_true(s.got_ns[COUNT - 1] > 6000);

	/* The leak check finds messages that a close forgets. */
	petal_link_cut(s.link, true);
	send_some(&s, 0, 10);
	run(&s, 20000);
	petal_kernel_close(s.kernel);
}

static uint64_t hash_of(uint64_t seed)
{
	struct scene s;
	uint64_t hash;

	begin(&s, seed, false);
	send_some(&s, 0, COUNT);
	run(&s, 1000);
	hash = petal_kernel_hash(s.kernel);
	petal_kernel_close(s.kernel);
	return hash;
}

static void seed__decides_the_run(void **state)
{
	(void)state;
	assert_int_equal(hash_of(1), hash_of(1));
	assert_int_not_equal(hash_of(1), hash_of(2));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(events__come_by_time_and_then_as_added),
		cmocka_unit_test(lossy_link__loses_and_reorders),
		cmocka_unit_test(lossy_link__loses_what_meets_a_cut),
		cmocka_unit_test(ordered_link__delivers_all_in_order),
		cmocka_unit_test(seed__decides_the_run),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
