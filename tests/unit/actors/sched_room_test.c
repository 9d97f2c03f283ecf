/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Senders that wait for room in a full inbox: few retries, fairness, no lost wake-up, and the end
 * of either side. Most tests have no threads, and count events.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many rounds with threads.
 */
#include "actors/sched/private.h"

/* Last, because its variable "sched" would be shadowed in private.h. */
#include "tests/doubles/one_sched.h"

#include <semaphore.h>

#include "actors/troupe.h"

enum { START = 1, DATA, CRASH };

#define SENDERS_MAX 4000u

static struct sink {
	struct petal_address address;
	bool is_stuck;
	uint64_t handled;
	uint64_t stop_at; /* 0: never */
	uint32_t ends;    /* senders that it ends with its next message */
	uint32_t from[SENDERS_MAX];
	uint64_t first_at[SENDERS_MAX];
} sink;

static struct sender {
	uint32_t number, left;
	uint32_t type; /* 0: DATA */
	uint64_t tries;
	int err;
	struct petal_address address;
	struct petal_address
		other; /* the receiver after the first refusal; 0: none */
} senders[SENDERS_MAX];

static int take(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	uint32_t number;

	(void)actor, (void)state;
	if (sink.is_stuck)
		return PETAL_ACTOR_LATER;
	if (mail->type == CRASH)
		return -EIO;
	while (sink.ends > 0)
		assert_ok(petal_sched_end(sched, senders[--sink.ends].address));
	memcpy(&number, mail->bytes, sizeof(number));
	if (sink.from[number]++ == 0)
		sink.first_at[number] = sink.handled;
	return ++sink.handled == sink.stop_at ? PETAL_ACTOR_STOP : 0;
}

static int flood(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct sender *self = state;
	struct petal_address to = self->tries++ > 0 && self->other.word
					  ? self->other
					  : sink.address;

	(void)actor, (void)mail;
	for (; self->left > 0; self->left--) {
		self->err = petal_sched_send(sched, to,
					     self->type ? self->type : DATA,
					     &self->number,
					     sizeof(self->number));
		if (self->err != 0)
			return self->err == -EAGAIN ? PETAL_ACTOR_LATER : 0;
	}
	return 0;
}

static void begin(struct petal_sched_options options)
{
	memset(&sink, 0, sizeof(sink));
	memset(senders, 0, sizeof(senders));
	options.actors_max = 2 * SENDERS_MAX;
	open_with(options);
	sink.address = spawn(take, NULL, 0);
}

static void start(uint32_t first, uint32_t count, uint32_t messages)
{
	for (uint32_t i = first; i < first + count; i++) {
		senders[i].number = i;
		senders[i].left = messages;
		senders[i].address = spawn(flood, &senders[i], 0);
		assert_ok(petal_sched_send(sched, senders[i].address, START,
					   NULL, 0));
	}
}

static void fill(struct petal_address to)
{
	const uint32_t number = SENDERS_MAX - 1;

	while (petal_sched_send(sched, to, DATA, &number, sizeof(number)) == 0)
		continue;
}

static void full__retries_do_not_grow_with_the_senders(void **state)
{
	(void)state;
	for (unsigned threads = 0; threads <= 2; threads++) {
		begin((struct petal_sched_options){ .threads = threads });
		start(0, SENDERS_MAX, 50);
		if (threads == 0)
			run_all();
		else
			await_quiet();
		assert_int_equal(sink.handled, 50 * SENDERS_MAX);
		assert_in_range(counts().refused, 0, sink.handled);
		petal_sched_close(sched);
	}
}

static void work_for(uint64_t ns)
{
	for (ns += petal_clock_now_ns(); !petal_clock_has_come(ns);)
		continue;
}

static int take_slowly(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	work_for(PETAL_US(120));
	return take(actor, state, mail);
}

static int flood_slowly(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	work_for(PETAL_US(300));
	return flood(actor, state, mail);
}

static void full__slow_senders_do_not_crowd_out_a_slow_receiver(void **state)
{
	const uint32_t count = 400;

	(void)state;
	begin((struct petal_sched_options){ .threads = 1, .inbox_max = 8 });
	sink.address = spawn(take_slowly, NULL, 0);
	for (uint32_t i = 0; i < count; i++) {
		senders[i] = (struct sender){ .number = i, .left = 1 };
		assert_ok(petal_sched_send(sched,
					   spawn(flood_slowly, &senders[i], 0),
					   START, NULL, 0));
	}
	await_quiet();
	assert_int_equal(sink.handled, count);
	assert_in_range(counts().refused, 0, 15 * count);
	petal_sched_close(sched);
}

static int spin_on(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	const uint32_t number = SENDERS_MAX - 1;

	(void)actor, (void)state, (void)mail;
	while (petal_sched_send(sched, sink.address, DATA, &number,
				sizeof(number)) == 0)
		continue;
	return sink.handled > 20000
		       ? 0
		       : petal_sched_send(sched, petal_sched_self(sched), START,
					  NULL, 0);
}

/* The greedy actor never waits, and takes all room as soon as there is some. */
static void full__a_greedy_sender_starves_no_waiter(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 4; seed++) {
		begin((struct petal_sched_options){ .inbox_max = 8,
						    .seed = seed });
		assert_ok(petal_sched_send(sched, spawn(spin_on, NULL, 0),
					   START, NULL, 0));
		start(0, 100, 1000);
		run_all();
		for (uint32_t i = 0; i < 100; i++) {
			assert_int_equal(sink.from[i], 1000);
			assert_in_range(sink.first_at[i], 0, 4000);
		}
		petal_sched_close(sched);
	}
}

static sem_t entered, released;

static int block(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	if (mail->type != START)
		return take(actor, state, mail);
	sem_post(&entered);
	return sem_wait(&released);
}

/* Opens a scheduler whose sink has a full inbox, and blocks its thread until "released". */
static void begin_blocked(void)
{
	begin((struct petal_sched_options){ .threads = 2, .inbox_max = 8 });
	sink.address = spawn(block, NULL, 0);
	assert_ok(petal_sched_send(sched, sink.address, START, NULL, 0));
	assert_ok(sem_wait(&entered));
	fill(sink.address);
}

static void await_entered(void)
{
	struct timespec until;

	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 30;
	assert_ok(sem_timedwait(&entered, &until));
}

static int give_up(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	int *left = state;

	(void)actor, (void)mail;
	if (petal_sched_send(sched, sink.address, DATA, NULL, 0) != -EAGAIN)
		return -EIO;
	return --*left > 0 ? PETAL_ACTOR_LATER : sem_post(&entered);
}

static void start_giving_up(int tries)
{
	assert_ok(petal_sched_send(sched, spawn(give_up, &tries, sizeof(tries)),
				   START, NULL, 0));
}

static void blocked__waiters_run_again_but_do_not_spin(void **state)
{
	uint64_t begun_ns = petal_clock_now_ns();

	(void)state;
	begin_blocked();
	start(0, 1000, 1);
	start_giving_up(20);
	await_entered();
	/* Each poll retries at most 256 of the 1001 waiters, and most come a millisecond apart. */
	assert_true(petal_clock_now_ns() - begun_ns > PETAL_MS(20));
	sem_post(&released);
	await_quiet();
	assert_int_equal(sink.handled, 1000 + 7);
	petal_sched_close(sched);
}

static void blocked__a_waiter_may_choose_another_receiver(void **state)
{
	(void)state;
	begin_blocked();
	senders[0].other = spawn(block, NULL, 0);
	senders[0].type = START;
	start(0, 1, 1);
	await_entered();
	sem_post(&released);
	sem_post(&released);
	await_quiet();
	petal_sched_close(sched);
}

/* The most messages that were sent to the sink and not yet handled. */
static uint64_t most_waiting;

static int measure(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	uint64_t sent = 0;

	for (uint32_t i = 0; i < 40; i++)
		sent += 50 - senders[i].left;
	if (sent - sink.handled > most_waiting)
		most_waiting = sent - sink.handled;
	return take(actor, state, mail);
}

static void full__no_sender_exceeds_the_limit(void **state)
{
	(void)state;
	for (uint32_t seed = 0; seed < 40; seed++) {
		begin((struct petal_sched_options){ .inbox_max = 2 + seed / 2,
						    .turn_max = 1 + seed % 7,
						    .seed = seed });
		sink.address = spawn(measure, NULL, 0);
		most_waiting = 0;
		start(0, 40, 50);
		run_all();
		assert_int_equal(sink.handled, 40 * 50);
		assert_int_equal(most_waiting, 2 + seed / 2);
		petal_sched_close(sched);
	}
}

static int report(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	static const char line[30000];

	if (sink.is_stuck ||
	    petal_sched_send(sched, *(struct petal_address *)state, DATA, line,
			     sizeof(line)) < 0)
		return PETAL_ACTOR_LATER;
	return take(actor, state, mail);
}

/* The states and the senders' first messages leave just enough memory for a report. */
static void full__waits_take_no_memory_from_messages(void **state)
{
	static const char filler[400];
	struct petal_address log;

	(void)state;
	begin((struct petal_sched_options){ .memory_bytes = 1 << 20,
					    .inbox_max = 4 });
	log = spawn(idle, NULL, 0);
	for (unsigned i = 0; i < 1280; i++)
		spawn(idle, filler, sizeof(filler));
	sink.address = spawn(report, &log, sizeof(log));
	sink.is_stuck = true;
	start(0, SENDERS_MAX, 1);
	petal_sched_run(sched, 0);
	sink.is_stuck = false;
	run_all();
	assert_int_equal(sink.handled, SENDERS_MAX);
	petal_sched_close(sched);
}

static void stall(uint32_t count)
{
	begin((struct petal_sched_options){ .inbox_max = 4 });
	sink.is_stuck = true;
	fill(sink.address);
	start(0, count, 10);
}

static void end__of_the_receiver_wakes_all_waiters(void **state)
{
	(void)state;
	stall(100);
	petal_sched_run(sched, 0);
	assert_ok(petal_sched_end(sched, sink.address));
	run_all();
	for (uint32_t i = 0; i < 100; i++)
		assert_outcome(senders[i].err, -ESRCH);
	petal_sched_close(sched);
}

static void end__of_waiters_holds_up_no_other(void **state)
{
	(void)state;
	stall(100);
	petal_sched_run(sched, 0);
	for (uint32_t i = 0; i < 99; i++)
		assert_ok(petal_sched_end(sched, senders[i].address));
	sink.is_stuck = false;
	run_all();
	assert_int_equal(counts().ended, 99);
	assert_int_equal(sink.from[99], 10);
	petal_sched_close(sched);
}

/* Polls also wake the waiters, so only the receiver's count shows a lost ticket. */
static void end__of_woken_waiters_returns_their_tickets(void **state)
{
	(void)state;
	stall(100);
	petal_sched_run(sched, 0);
	sink.ends = 100;
	sink.is_stuck = false;
	run_all();
	assert_int_equal(counts().ended, 100);
	assert_int_equal(petal_load(&cell_of(sched, sink.address)->woken,
				    PETAL_RELAXED) &
				 CELL_WOKEN_MASK,
			 0);
	petal_sched_close(sched);
}

static void full__a_waiter_may_choose_another_receiver(void **state)
{
	(void)state;
	stall(50);
	for (uint32_t i = 0; i < 50; i++)
		senders[i].other = spawn(idle, NULL, 0);
	petal_sched_run(sched, 0);
	for (uint32_t i = 0; i < 50; i++)
		assert_int_equal(senders[i].left, 0);
	petal_sched_close(sched);
}

static void begin_supervised(void)
{
	static const struct petal_troupe_child child = {
		.name = "sink",
		.actor.behave = take,
		.keeps_inbox = true,
		.restart = { .restarts_max = 3,
			     .window_ns = PETAL_S(60),
			     .backoff_ns = PETAL_MS(20),
			     .backoff_max_ns = PETAL_S(1) },
	};
	static const struct petal_troupe_options troupe = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.child_count = 1,
		.children = &child,
	};
	struct petal_address supervisor;

	begin((struct petal_sched_options){ .inbox_max = 4 });
	assert_ok(petal_troupe_spawn(sched, &troupe, &supervisor));
	petal_sched_run(sched, 0);
	assert_ok(petal_sched_find(sched, "sink", &sink.address));
	assert_ok(petal_sched_send(sched, sink.address, CRASH, NULL, 0));
}

/* The receiver has no turns, and the clock stands still. */
static void restart__a_waiter_may_give_up_meanwhile(void **state)
{
	(void)state;
	begin_supervised();
	fill(sink.address);
	petal_sched_run(sched, 0);
	assert_ok(petal_sched_find(sched, "sink", &sink.address));
	fill(sink.address);
	start_giving_up(1000);
	petal_sched_run(sched, 0);
	assert_ok(sem_trywait(&entered));
	petal_sched_close(sched);
}

static void restart__the_successor_gets_the_waiters(void **state)
{
	(void)state;
	begin_supervised();
	start(0, 100, 10);
	run_all();
	assert_int_equal(sink.handled, 1000);
	petal_sched_close(sched);
}

/* A lost wake-up leaves a sender with messages in a quiet scheduler. */
static void threads__no_wake_up_is_lost(void **state)
{
	uint64_t seed = 1;

	(void)state;
	for (uint64_t n = petal_test_rounds(60); n > 0; n--) {
		uint32_t count = 1 + petal_test_random(&seed) % 40;

		begin((struct petal_sched_options){
			.threads = 3,
			.inbox_max = 2 + petal_test_random(&seed) % 8,
			.turn_max = 1 + petal_test_random(&seed) % 8,
		});
		sink.stop_at = n % 2 ? 0 : 1 + petal_test_random(&seed) % 1000;
		start(0, count, 100);
		for (uint32_t i = 1; i < count; i += 3)
			petal_sched_end(sched, senders[i].address);
		await_quiet();
		for (uint32_t i = 0; i < count; i++)
			assert_true(i % 3 == 1 || senders[i].left == 0 ||
				    senders[i].err == -ESRCH);
		petal_sched_close(sched);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(full__retries_do_not_grow_with_the_senders),
		cmocka_unit_test(
			full__slow_senders_do_not_crowd_out_a_slow_receiver),
		cmocka_unit_test(full__a_greedy_sender_starves_no_waiter),
		cmocka_unit_test(full__no_sender_exceeds_the_limit),
		cmocka_unit_test(full__waits_take_no_memory_from_messages),
		cmocka_unit_test(blocked__waiters_run_again_but_do_not_spin),
		cmocka_unit_test(blocked__a_waiter_may_choose_another_receiver),
		cmocka_unit_test(end__of_the_receiver_wakes_all_waiters),
		cmocka_unit_test(end__of_waiters_holds_up_no_other),
		cmocka_unit_test(end__of_woken_waiters_returns_their_tickets),
		cmocka_unit_test(full__a_waiter_may_choose_another_receiver),
		cmocka_unit_test(restart__a_waiter_may_give_up_meanwhile),
		cmocka_unit_test(restart__the_successor_gets_the_waiters),
		cmocka_unit_test(threads__no_wake_up_is_lost),
	};

	sem_init(&entered, 0, 0);
	sem_init(&released, 0, 0);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
