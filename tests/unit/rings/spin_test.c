/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The socket library's choice between spinning, yielding and sleeping. The test
 * plays the clock and the scheduler, so nothing depends on this machine.
 */
#include "tests/check.h"

#include <pthread.h>
#include <sched.h>

#include "rings/socket/private.h"

#define MANY 50 /* connections */

struct process process;

static struct machine {
	uint64_t now;
	uint64_t yield_ns; /* how long others run in a yield */
	int cpus;
	int yields;
	struct cpu_times times;
} machine;

uint64_t kernel_now(void)
{
	return machine.now;
}

struct cpu_times machine_cpu_times(void)
{
	return machine.times;
}

long kernel_call(long number, long a, long b, long c, long d, long e, long f)
{
	(void)a, (void)d, (void)e, (void)f;
	if (number == SYS_sched_yield) {
		machine.now += machine.yield_ns;
		machine.yields++;
		return 0;
	}
	assert_int_equal(number, SYS_sched_getaffinity);
	for (int i = 0; i < machine.cpus; i++)
		CPU_SET(i, (cpu_set_t *)pointer_in((uint64_t)c));
	return b;
}

/* Lets @ns pass in dense traffic. */
static void pass(uint64_t ns)
{
	for (uint64_t end = machine.now + ns; machine.now < end;) {
		machine.now += 10 * US;
		spin_count(1);
	}
}

static void begin(int cpus)
{
	machine = (struct machine){ .now = SECOND, .cpus = cpus };
	POKE(spin_allowed, true);
	pass(MS);
	assert_true(spin_wanted(1));
}

static void miss(int count)
{
	while (count--)
		spin_ended(false);
}

/* Returns how many of @count steps yield, if each yield takes @ns. */
static int yields_in(int count, uint64_t ns)
{
	machine.yields = 0;
	machine.yield_ns = ns;
	while (count--)
		spin_step();
	return machine.yields;
}

static void failed_spins_on_one_cpu_lead_to_yields(void **state)
{
	(void)state;
	begin(1);
	miss(1);
	assert_int_equal(yields_in(100, 10 * US), 0);
	miss(2);
	assert_int_equal(yields_in(100, 10 * US), 100);
}

static void a_thread_with_two_cpus_never_yields(void **state)
{
	(void)state;
	begin(2);
	miss(20);
	assert_int_equal(yields_in(100, 10 * US), 0);
}

static void yields_that_run_nobody_end(void **state)
{
	(void)state;
	begin(1);
	miss(3);
	for (int i = 0; i < 10; i++) {
		assert_int_equal(yields_in(10, US / 2), 10);
		assert_int_equal(yields_in(1, 10 * US), 1);
	}
	assert_in_range(yields_in(1000, US / 2), 10, 20);
}

static void a_lost_time_slice_bans_yields_for_a_while(void **state)
{
	(void)state;
	begin(1);
	miss(3);
	assert_int_equal(yields_in(100, 3 * MS), 1);
	pass(100 * MS);
	miss(3);
	assert_int_equal(yields_in(100, 10 * US), 0);
	pass(SECOND);
	miss(3);
	assert_int_equal(yields_in(100, 10 * US), 100);
}

static void good_yields_pay_for_a_few_lost_ones(void **state)
{
	(void)state;
	begin(1);
	miss(3);
	assert_int_equal(yields_in(100000, 10 * US), 100000);
	assert_in_range(yields_in(100, 3 * MS), 2, 10);
}

static void many_connections_get_no_spin_on_a_crowded_cpu(void **state)
{
	(void)state;
	begin(2);
	assert_true(spin_wanted(MANY));
	machine.times = (struct cpu_times){ 50 * MS, 50 * MS };
	pass(100 * MS);
	assert_false(spin_wanted(MANY));
	assert_true(spin_wanted(1));
	machine.times.ran += 100 * MS;
	pass(100 * MS);
	assert_true(spin_wanted(MANY));
}

/* Plays waits and reads up to the next spin. Returns their number. */
static int rest(int *ret_cold)
{
	bool is_cold = false;
	int waits = 0;

	for (*ret_cold = 0;; waits++) {
		assert_false(spin_falls_dormant(MANY));
		is_cold = is_cold || spin_falls_dormant(1);
		if (!is_cold && spin_wanted(1))
			return waits;
		is_cold = is_cold && spin_is_dormant();
		*ret_cold += is_cold;
	}
}

static void rests_stay_short_and_leave_links_cold(void **state)
{
	int cold;

	(void)state;
	begin(2);
	miss(3);
	assert_in_range(rest(&cold), 1, 4);
	assert_int_equal(cold, 0);
	miss(100);
	assert_in_range(rest(&cold), 1000, 1100);
	assert_in_range(cold, 900, 1000);
}

static void a_late_writer_gets_another_try(void **state)
{
	struct ring ring = { 0 };
	int cold;

	(void)state;
	begin(2);
	POKE(ring.since, machine.now);
	assert_true(spin_saw_writer(&ring, machine.now - US));
	assert_false(spin_saw_writer(&ring, machine.now + US));
	assert_false(spin_saw_writer(&ring, machine.now - 2 * SPIN_NS));

	miss(100);
	rest(&cold);
	spin_ended_late();
	miss(1);
	assert_int_equal(rest(&cold), 0);
	miss(1);
	assert_in_range(rest(&cold), 1000, 1100);
}

static void *run(void *test)
{
	const struct CMUnitTest one[] = { *(struct CMUnitTest *)test };

	return cmocka_run_group_tests(one, NULL, NULL) ? test : NULL;
}

int main(void)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test(failed_spins_on_one_cpu_lead_to_yields),
		cmocka_unit_test(a_thread_with_two_cpus_never_yields),
		cmocka_unit_test(yields_that_run_nobody_end),
		cmocka_unit_test(a_lost_time_slice_bans_yields_for_a_while),
		cmocka_unit_test(good_yields_pay_for_a_few_lost_ones),
		cmocka_unit_test(many_connections_get_no_spin_on_a_crowded_cpu),
		cmocka_unit_test(rests_stay_short_and_leave_links_cold),
		cmocka_unit_test(a_late_writer_gets_another_try),
	};
	int status = 0;

	/* The choice belongs to a thread, so each case gets a new one. */
	for (size_t i = 0; i < sizeof(tests) / sizeof(*tests); i++) {
		pthread_t thread;
		void *failed;

		if (pthread_create(&thread, NULL, run, &tests[i]) ||
		    pthread_join(thread, &failed) || failed)
			status = 1;
	}
	return status;
}
