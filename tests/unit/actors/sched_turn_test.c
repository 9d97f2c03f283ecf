/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whose turn it is in a scheduler (actors/sched.h), and which thread helps: nobody
 * waits long for who is slow, who blocks, or who always has work.
 */
#include "tests/doubles/one_sched.h"

#include <dlfcn.h>
#include <sched.h>
#include <stdatomic.h>

/*
 * A scheduler takes a wait for the CPU for a long turn. So the tests that count turns have a clock
 * that advances only when it is read.
 */
static _Atomic uint64_t counted_ns; /* 0: the clock is the kernel's */

int clock_gettime(clockid_t clock, struct timespec *ret_now)
{
	static int (*_Atomic real)(clockid_t, struct timespec *);
	uint64_t now_ns;

	if (real == NULL)
		real = __extension__(int (*)(clockid_t, struct timespec *))
			dlsym(RTLD_NEXT, "clock_gettime");
	if (clock != CLOCK_MONOTONIC || counted_ns == 0)
		return real(clock, ret_now);
	now_ns = atomic_fetch_add(&counted_ns, 100);
	*ret_now = (struct timespec){ (time_t)(now_ns / PETAL_S(1)),
				      (long)(now_ns % PETAL_S(1)) };
	return 0;
}

static int count_time(void **state)
{
	(void)state;
	counted_ns = petal_clock_now_ns();
	return 0;
}

static int use_real_time(void **state)
{
	(void)state;
	counted_ns = 0;
	return 0;
}

#define COUNTED(test) \
	cmocka_unit_test_setup_teardown(test, count_time, use_real_time)

/* ---- whose turn it is ---- */

struct slow {
	_Atomic unsigned handled;
	/* And its neighbour: how long did it wait, the first time and then? */
	unsigned turns, last, first_wait, wait;
};

static void spin(uint64_t for_ns)
{
	uint64_t until_ns = petal_clock_now_ns() + for_ns;

	while (petal_clock_now_ns() < until_ns)
		continue;
}

static int take_a_while(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	struct slow *slow = state;

	(void)actor;
	(void)mail;
	spin(PETAL_US(200));
	slow->handled++;
	return 0;
}

static int note_turn(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct slow *slow = state;
	unsigned wait = slow->handled - slow->last;

	(void)actor;
	(void)mail;
	slow->last += wait;
	if (slow->first_wait == 0)
		slow->first_wait = wait;
	else if (wait > slow->wait)
		slow->wait = wait;
	return ++slow->turns == 200
		       ? 0
		       : petal_sched_send(sched, petal_sched_self(sched), 1,
					  NULL, 0);
}

/* What comes first tells both, so that neither has begun. */
static int tell_both(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	const struct petal_address *both = state;

	(void)actor;
	(void)mail;
	for (unsigned i = 0; i < 200; i++)
		assert_ok(petal_sched_send(sched, both[0], 1, NULL, 0));
	return petal_sched_send(sched, both[1], 1, NULL, 0);
}

static void turn__is_cut_short_for_who_is_slow(void **state)
{
	struct petal_address both[2];
	struct slow slow = { 0 };

	(void)state;
	open_with((struct petal_sched_options){ .threads = 1 });
	both[0] = spawn(take_a_while, &slow, 0);
	both[1] = spawn(note_turn, &slow, 0);
	assert_ok(
		petal_sched_send(sched, spawn(tell_both, both, 0), 1, NULL, 0));
	assert_ok(petal_sched_wait(sched, PETAL_CLOCK_NEVER));
	assert_int_equal(slow.handled, 200);
	/* It would be 64 each time, if nobody looked at the clock. */
	assert_in_range(slow.first_wait, 1, 16);
	assert_in_range(slow.wait, 0, 2);
	petal_sched_close(sched);
}

#define CROWD 8u
#define TICKS 20u

/* It has something to do now and then, and they always have. */
static int note_tick(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct slow *slow = state;

	(void)actor;
	(void)mail;
	if (slow->turns == 0)
		slow->last = slow->handled;
	slow->wait = slow->handled - slow->last;
	return ++slow->turns > TICKS ? 0
				     : petal_sched_after(sched, 0, 1, NULL, 0);
}

/* As if its thread had waited for a CPU, each second time. */
static int note_late_tick(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	const struct slow *slow = state;

	if (slow->turns % 2 == 1)
		spin(PETAL_US(200));
	return note_tick(actor, state, mail);
}

static struct petal_address ticker;

static int take_and_start_ticks(struct petal_actor *actor, void *state,
				const struct petal_mail *mail)
{
	const struct slow *slow = state;

	take_a_while(actor, state, mail);
	/* By now they are known to be slow. */
	return slow->handled == 20 * CROWD
		       ? petal_sched_send(sched, ticker, 1, NULL, 0)
		       : 0;
}

/* One turn sends all work, so that no other thread's pace matters. */
static int load_crowd(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	const struct petal_address *crowd = state;

	(void)actor;
	(void)mail;
	for (unsigned i = 0; i < 50 * CROWD; i++)
		assert_ok(
			petal_sched_send(sched, crowd[i % CROWD], 1, NULL, 0));
	return 0;
}

static void tick_in_a_crowd(petal_actor_behave *behave)
{
	struct petal_address crowd[CROWD];
	struct slow slow = { 0 };

	open_with((struct petal_sched_options){ .threads = 1 });
	for (unsigned i = 0; i < CROWD; i++)
		crowd[i] = spawn(take_and_start_ticks, &slow, 0);
	ticker = spawn(behave, &slow, 0);
	assert_ok(petal_sched_send(sched, spawn(load_crowd, crowd, 0), 1, NULL,
				   0));
	await_quiet();
	assert_int_equal(slow.handled, 50 * CROWD);
	assert_int_equal(slow.turns, TICKS + 1);
	/* In one line with them it would be CROWD for each. */
	assert_in_range(slow.wait, 1, TICKS * CROWD / 2);
	petal_sched_close(sched);
}

static void turn__of_who_is_quick_comes_before_all_who_are_slow(void **state)
{
	(void)state;
	tick_in_a_crowd(note_tick);
}

static void turn__that_is_long_once_makes_nobody_slow(void **state)
{
	(void)state;
	tick_in_a_crowd(note_late_tick);
}

/* Each of them wakes one who is slow: how many had a turn before the last of them? */
struct waker {
	struct petal_address to;
	const struct slow *slow;
	unsigned *most;
};

static int wake_one(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	const struct waker *waker = state;

	(void)actor;
	(void)mail;
	*waker->most = waker->slow->handled;
	return petal_sched_send(sched, waker->to, 1, NULL, 0);
}

static int tell_crowd(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	const struct petal_address *crowd = state;

	(void)actor;
	(void)mail;
	for (unsigned i = 0; i < CROWD; i++)
		assert_ok(petal_sched_send(sched, crowd[i], 1, NULL, 0));
	return 0;
}

static void turn__of_who_is_slow_is_not_next(void **state)
{
	struct petal_address wakers[CROWD];
	struct slow slow = { 0 };
	unsigned most = 0;

	(void)state;
	open_with((struct petal_sched_options){ .threads = 1 });
	for (unsigned i = 0; i < CROWD; i++) {
		const struct waker waker = { spawn(take_a_while, &slow, 0),
					     &slow, &most };

		wakers[i] = spawn(wake_one, &waker, sizeof(waker));
		for (unsigned n = 0; n < 20; n++)
			assert_ok(
				petal_sched_send(sched, waker.to, 1, NULL, 0));
	}
	await_quiet();
	assert_int_equal(slow.handled, 20 * CROWD);
	assert_ok(petal_sched_send(sched, spawn(tell_crowd, wakers, 0), 1, NULL,
				   0));
	await_quiet();
	assert_int_equal(slow.handled, 21 * CROWD);
	/* Now and then one has a turn before all others. */
	assert_in_range(most, 20 * CROWD, 20 * CROWD + CROWD / 2);
	petal_sched_close(sched);
}

/* Much to do, and little for each message: how often has another had one meanwhile? */
struct sink {
	unsigned left, others;
};

static int take_a_little(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	struct sink *sink = state;

	(void)actor;
	(void)mail;
	spin(PETAL_US(4));
	sink->left--;
	return 0;
}

static int count_until_done(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	struct sink *sink = state;

	(void)actor;
	(void)mail;
	if (sink->left == 0)
		return 0;
	sink->others++;
	return petal_sched_send(sched, petal_sched_self(sched), 1, NULL, 0);
}

static void turn__of_many_short_messages_is_not_slow(void **state)
{
	struct sink sink = { .left = 1000 };
	struct petal_address to, other;

	(void)state;
	open_with((struct petal_sched_options){ .threads = 1 });
	to = spawn(take_a_little, &sink, 0);
	other = spawn(count_until_done, &sink, 0);
	for (unsigned i = sink.left; i > 0; i--)
		assert_ok(petal_sched_send(sched, to, 1, NULL, 0));
	assert_ok(petal_sched_send(sched, other, 1, NULL, 0));
	await_quiet();
	/* 64 for each of its turns; if it was slow, 61 times as many. */
	assert_in_range(sink.others, 0, 16000);
	petal_sched_close(sched);
}

/* One who is slow waits for another, who could go on if its timer was looked at. */
struct pair {
	struct petal_address slow, other;
	uint64_t delay_ns;
	unsigned handled;
	_Atomic bool is_done, was_seen;
};

enum { WORK = 1, WAIT, SLEEP, GO_ON };

static int be_slow(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	uint64_t until_ns = petal_clock_now_ns() +
			    (mail->type == WORK ? PETAL_US(200) : PETAL_S(10));
	struct pair *pair = state;

	(void)actor;
	while (!pair->is_done && petal_clock_now_ns() < until_ns)
		continue;
	pair->was_seen = pair->is_done;
	pair->handled++;
	return 0;
}

/* Who is written to has the next turn of this thread, which keeps the timer. */
static int go_on(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct pair *pair = state;

	(void)actor;
	pair->is_done = mail->type == GO_ON;
	if (pair->is_done)
		return 0;
	assert_ok(petal_sched_after(sched, pair->delay_ns, GO_ON, NULL, 0));
	return petal_sched_send(sched, pair->slow, WAIT, NULL, 0);
}

/* After so many messages that were long as well. */
static void wait_for_a_timer(unsigned before, uint64_t blocked_ns)
{
	struct pair pair = { .delay_ns = PETAL_MS(2) };

	open_with((struct petal_sched_options){ .threads = 2,
						.blocked_ns = blocked_ns });
	pair.slow = spawn(be_slow, &pair, 0);
	pair.other = spawn(go_on, &pair, 0);
	for (unsigned i = 0; i < before; i++)
		assert_ok(petal_sched_send(sched, pair.slow, WORK, NULL, 0));
	await_quiet();
	assert_ok(petal_sched_send(sched, pair.other, SLEEP, NULL, 0));
	await_quiet();
	assert_int_equal(pair.handled, before + 1);
	assert_true(pair.was_seen);
	petal_sched_close(sched);
}

static void turn__that_is_long_holds_back_no_timer(void **state)
{
	(void)state;
	wait_for_a_timer(64, 0);
}

static void turn__that_the_watchdog_finds_holds_back_no_timer(void **state)
{
	(void)state;
	wait_for_a_timer(0, PETAL_MS(5));
}

/* ---- who helps ---- */

#define BUSY 4u

static _Atomic bool over, has_run;

static int write_oneself(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	return atomic_load(&over)
		       ? 0
		       : petal_sched_send(sched, petal_sched_self(sched), 1,
					  NULL, 0);
}

static int wake_all(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	const struct petal_address *busy = state;

	(void)actor;
	(void)mail;
	for (unsigned i = 0; i < BUSY; i++)
		assert_ok(petal_sched_send(sched, busy[i], 1, NULL, 0));
	return 0;
}

static void help__those_who_always_have_work_are_spread(void **state)
{
	struct petal_address busy[BUSY];
	uint64_t deadline_ns = petal_clock_now_ns() + PETAL_S(30);

	(void)state;
	atomic_store(&over, false);
	open_with((struct petal_sched_options){ .threads = 2 });
	for (unsigned i = 0; i < BUSY; i++)
		busy[i] = spawn(write_oneself, NULL, 0);
	assert_ok(
		petal_sched_send(sched, spawn(wake_all, busy, 0), 1, NULL, 0));
	while (counts().stolen == 0 && petal_clock_now_ns() < deadline_ns)
		sched_yield();
	assert_true(counts().stolen > 0);
	atomic_store(&over, true);
	await_quiet();
	petal_sched_close(sched);
}

static int run_once(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	atomic_store(&has_run, true);
	return 0;
}

/* The first it writes to is in its thread's line; then it waits for that one. */
static int block(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	const struct petal_address *others = state;
	uint64_t deadline_ns = petal_clock_now_ns() + PETAL_S(30);

	(void)actor;
	(void)mail;
	for (unsigned i = 0; i < 2; i++)
		assert_ok(petal_sched_send(sched, others[i], 1, NULL, 0));
	while (!atomic_load(&has_run) && petal_clock_now_ns() < deadline_ns)
		sched_yield();
	assert_true(atomic_load(&has_run));
	return 0;
}

static void help__who_blocks_holds_up_nobody_in_its_line(void **state)
{
	(void)state;
	open_with((struct petal_sched_options){ .threads = 2 });
	for (uint64_t n = petal_test_rounds(100); n > 0; n--) {
		const struct petal_address others[2] = {
			spawn(run_once, NULL, 0), spawn(stop, NULL, 0)
		};

		atomic_store(&has_run, false);
		assert_ok(petal_sched_send(sched,
					   spawn(block, others, sizeof(others)),
					   1, NULL, 0));
		await_quiet();
	}
	petal_sched_close(sched);
}

/* Until the other one has had a turn, whom a thread that blocks has in line. */
static int be_slow_alone(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	take_a_while(actor, state, mail);
	return atomic_load(&has_run)
		       ? 0
		       : petal_sched_send(sched, petal_sched_self(sched), 1,
					  NULL, 0);
}

static void help__comes_also_from_who_has_slow_work_only(void **state)
{
	struct petal_address others[2];
	struct slow slow = { 0 };

	(void)state;
	atomic_store(&has_run, false);
	open_with((struct petal_sched_options){ .threads = 2 });
	others[0] = spawn(run_once, NULL, 0);
	others[1] = spawn(stop, NULL, 0);
	assert_ok(petal_sched_send(sched, spawn(be_slow_alone, &slow, 0), 1,
				   NULL, 0));
	/* By now it is known to be slow. */
	while (slow.handled < 200)
		sched_yield();
	assert_ok(petal_sched_send(sched, spawn(block, others, sizeof(others)),
				   1, NULL, 0));
	await_quiet();
	petal_sched_close(sched);
}

/* Its timer is at the thread of who is slow, and so is that of the other. */
static int wake_before(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	struct pair *pair = state;

	(void)actor;
	if (mail->type == SLEEP) {
		assert_ok(petal_sched_after(sched, pair->delay_ns / 2, GO_ON,
					    NULL, 0));
		return petal_sched_send(sched, pair->other, SLEEP, NULL, 0);
	}
	return pair->is_done ? 0
			     : petal_sched_send(sched, petal_sched_self(sched),
						GO_ON, NULL, 0);
}

/* Of three threads one is in a long turn, one sees to its timers, and one sleeps. */
static void help__who_sees_to_timers_is_followed_when_it_has_work(void **state)
{
	struct pair pair = { .delay_ns = PETAL_MS(400) };

	(void)state;
	open_with((struct petal_sched_options){ .threads = 3 });
	pair.slow = spawn(be_slow, &pair, 0);
	pair.other = spawn(go_on, &pair, 0);
	for (unsigned i = 0; i < 64; i++)
		assert_ok(petal_sched_send(sched, pair.slow, WORK, NULL, 0));
	await_quiet();
	assert_ok(petal_sched_send(sched, spawn(wake_before, &pair, 0), SLEEP,
				   NULL, 0));
	await_quiet();
	assert_true(pair.was_seen);
	petal_sched_close(sched);
}

/* More than there is room for in a line have a timer at a thread that blocks. */
#define SLEEPERS 257u
#define NEIGHBOURS 100u

struct dormitory {
	struct petal_address neighbours[NEIGHBOURS];
	_Atomic unsigned asleep, awake;
	_Atomic bool is_held, is_free;
};

static int sleep_once(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	struct dormitory *d = state;

	(void)actor;
	if (mail->type != SLEEP) {
		d->awake++;
		return 0;
	}
	assert_ok(petal_sched_after(sched, PETAL_MS(50), GO_ON, NULL, 0));
	d->asleep++;
	return 0;
}

static int hold_thread(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	struct dormitory *d = state;

	(void)actor;
	(void)mail;
	d->is_held = true;
	while (!d->is_free)
		sched_yield();
	return 0;
}

/* The other thread comes when all timers are due, and finds a line here as well. */
static int block_dormitory(struct petal_actor *actor, void *state,
			   const struct petal_mail *mail)
{
	uint64_t due_ns = petal_clock_now_ns() + PETAL_MS(51);
	struct dormitory *d = state;

	(void)actor;
	(void)mail;
	for (unsigned i = 0; i < NEIGHBOURS; i++)
		assert_ok(petal_sched_send(sched, d->neighbours[i], GO_ON, NULL,
					   0));
	while (petal_clock_now_ns() < due_ns)
		sched_yield();
	d->is_free = true;
	while (d->awake < SLEEPERS &&
	       petal_clock_now_ns() < due_ns + PETAL_S(5))
		sched_yield();
	return 0;
}

static void help__with_many_timers_loses_nobody(void **state)
{
	struct dormitory d = { .asleep = 0 };

	(void)state;
	open_with((struct petal_sched_options){ .threads = 2 });
	for (unsigned i = 0; i < NEIGHBOURS; i++)
		d.neighbours[i] = spawn(sleep_once, &d, 0);
	assert_ok(
		petal_sched_send(sched, spawn(hold_thread, &d, 0), 1, NULL, 0));
	while (!d.is_held)
		sched_yield();
	for (unsigned i = 0; i < SLEEPERS; i++)
		assert_ok(petal_sched_send(sched, spawn(sleep_once, &d, 0),
					   SLEEP, NULL, 0));
	while (d.asleep < SLEEPERS)
		sched_yield();
	assert_ok(petal_sched_send(sched, spawn(block_dormitory, &d, 0), 1,
				   NULL, 0));
	await_quiet();
	assert_int_equal(d.awake, SLEEPERS + NEIGHBOURS);
	petal_sched_close(sched);
}

#define POLLERS 100u

static _Atomic unsigned polled_often;

static int poll_slowly(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	unsigned *tries = state;

	(void)actor;
	(void)mail;
	polled_often += ++*tries == 5;
	spin(PETAL_US(300));
	return PETAL_ACTOR_LATER;
}

/* Each slow turn hands the list of these actors to another thread. */
static void later__comes_for_each_of_many_slow_actors(void **state)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(20);
	const struct timespec pause = { .tv_nsec = 1000000 };

	(void)state;
	open_with((struct petal_sched_options){ .threads = 2 });
	for (unsigned i = 0; i < POLLERS; i++)
		assert_ok(petal_sched_send(
			sched, spawn(poll_slowly, NULL, sizeof(unsigned)), 1,
			NULL, 0));
	while (polled_often < POLLERS && petal_clock_now_ns() < end_ns)
		nanosleep(&pause, NULL);
	petal_sched_close(sched);
	assert_int_equal(polled_often, POLLERS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		COUNTED(turn__is_cut_short_for_who_is_slow),
		COUNTED(turn__of_who_is_quick_comes_before_all_who_are_slow),
		COUNTED(turn__of_who_is_slow_is_not_next),
		COUNTED(turn__that_is_long_once_makes_nobody_slow),
		COUNTED(turn__of_many_short_messages_is_not_slow),
		cmocka_unit_test(turn__that_is_long_holds_back_no_timer),
		cmocka_unit_test(
			turn__that_the_watchdog_finds_holds_back_no_timer),
		cmocka_unit_test(later__comes_for_each_of_many_slow_actors),
		cmocka_unit_test(help__those_who_always_have_work_are_spread),
		cmocka_unit_test(help__who_blocks_holds_up_nobody_in_its_line),
		cmocka_unit_test(help__comes_also_from_who_has_slow_work_only),
		cmocka_unit_test(
			help__who_sees_to_timers_is_followed_when_it_has_work),
		cmocka_unit_test(help__with_many_timers_loses_nobody),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
