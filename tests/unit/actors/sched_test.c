/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/sched.h promises: order, once, one thread at a time; what stops and
 * what fails; timers; full inboxes without a deadlock; and the same run for the same
 * seed.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many messages.
 */
#include "tests/doubles/one_sched.h"

#include <sched.h>
#include <stdatomic.h>

/* ---- many to one ---- */

#define SENDERS 8u

struct sender {
	struct petal_address to;
	uint64_t number, sent, last;
};

struct receiver {
	uint64_t next[SENDERS];
	bool is_running;
};

static int send_all(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	struct sender *s = state;
	int err = 0;

	(void)actor;
	(void)mail;
	while (err == 0 && s->sent < s->last) {
		const uint64_t words[2] = { s->number, s->sent };

		err = petal_sched_send(sched, s->to, 1, words, sizeof(words));
		s->sent += err == 0;
	}
	return err == 0 ? PETAL_ACTOR_STOP : outcome_of(err);
}

static int receive(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	const uint64_t *words = mail->bytes;
	struct receiver *r = state;

	(void)actor;
	assert_false(r->is_running);
	r->is_running = true;
	assert_int_equal(mail->length, 16);
	assert_int_equal(words[1], r->next[words[0]]++);
	r->is_running = false;
	return 0;
}

static void many_to_one(unsigned threads)
{
	uint64_t each = petal_test_rounds(50000);
	struct receiver r = { 0 };
	struct petal_address to;

	open_with((struct petal_sched_options){ .threads = threads,
						.inbox_max = 1000 });
	to = spawn(receive, &r, 0);
	for (unsigned i = 0; i < SENDERS; i++) {
		const struct sender s = { .to = to, .number = i, .last = each };

		assert_ok(petal_sched_send(
			sched, spawn(send_all, &s, sizeof(s)), 1, NULL, 0));
	}
	if (threads == 0)
		assert_int_equal(petal_sched_run(sched, 0), PETAL_CLOCK_NEVER);
	else
		await_quiet();
	for (unsigned i = 0; i < SENDERS; i++)
		assert_int_equal(r.next[i], each);
	assert_int_equal(counts().ended, SENDERS);
	petal_sched_close(sched);
}

static void send__comes_once_and_in_order(void **state)
{
	(void)state;
	many_to_one(0);
	many_to_one(1);
	many_to_one(4);
}

/* ---- who is gone ---- */

static void stop__its_address_reaches_nobody_ever(void **state)
{
	struct petal_address first, later;

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	first = spawn(stop, NULL, 0);
	assert_ok(petal_sched_send(sched, first, 1, NULL, 0));
	assert_ok(petal_sched_send(sched, first, 1, NULL, 0));
	petal_sched_run(sched, 0);
	assert_int_equal(counts().handled, 1);
	assert_int_equal(counts().dead, 1);
	for (unsigned i = 0; i < 1000; i++) {
		later = spawn(stop, NULL, 0);
		assert_false(petal_address_equal(first, later));
		assert_outcome(petal_sched_send(sched, first, 1, NULL, 0),
			       -ESRCH);
		assert_ok(petal_sched_send(sched, later, 1, NULL, 0));
		petal_sched_run(sched, 0);
	}
	petal_sched_close(sched);
}

/* Each of its children gets one message, and two that come too late. */
static int breed(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	const struct petal_sched_spec spec = { .behave = stop };
	struct petal_address child;
	uint64_t *left = state;

	(void)actor;
	(void)mail;
	for (; *left > 0; --*left) {
		int err = petal_sched_spawn(sched, &spec, &child);

		/* Until others have ended. */
		if (err == -ENOSPC)
			return PETAL_ACTOR_LATER;
		assert_ok(err);
		for (unsigned n = 0; n < 3; n++)
			petal_sched_send(sched, child, 1, NULL, 0);
	}
	return PETAL_ACTOR_STOP;
}

static void spawn__cells_are_used_again_under_late_letters(void **state)
{
	uint64_t each = petal_test_rounds(20000);

	(void)state;
	open_with((struct petal_sched_options){ .threads = 4,
						.actors_max = 500 });
	for (unsigned i = 0; i < 4; i++)
		petal_sched_send(sched, spawn(breed, &each, sizeof(each)), 1,
				 NULL, 0);
	await_quiet();
	assert_int_equal(counts().spawned, 4 * each + 4);
	assert_int_equal(counts().ended, 4 * each + 4);
	petal_sched_close(sched);
}

/* ---- what fails ---- */

struct watch {
	unsigned crashed, stopped;
	struct petal_sched_report last;
};

static int watch(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct watch *w = state;

	(void)actor;
	memcpy(&w->last, mail->bytes, sizeof(w->last));
	w->crashed += mail->type == PETAL_SCHED_CRASHED;
	w->stopped += mail->type == PETAL_SCHED_STOPPED;
	return 0;
}

static int give_in(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	return mail->type == 1 ? -EIO : PETAL_ACTOR_STOP;
}

static void crash__is_tried_again_and_reported(void **state)
{
	struct petal_sched_spec spec = { .behave = give_in,
					 .deliveries_max = 3 };
	struct petal_address address;
	struct watch w = { 0 };

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	spec.supervisor = spawn(watch, &w, 0);
	assert_ok(petal_sched_spawn(sched, &spec, &address));
	assert_ok(petal_sched_send(sched, address, 1, NULL, 0));
	petal_sched_run(sched, 0);
	assert_int_equal(w.crashed, 3);
	assert_int_equal(w.last.crash.reason, -EIO);
	assert_int_equal(w.last.crash.deliveries, 3);
	assert_ok(petal_sched_send(sched, address, 2, NULL, 0));
	petal_sched_run(sched, 0);
	assert_int_equal(w.stopped, 1);
	assert_int_equal(w.last.counts.handled, 1);
	petal_sched_close(sched);
}

/* ---- bulkheads ---- */

static int note_cpus(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	(void)actor;
	(void)mail;
	return sched_getaffinity(0, sizeof(cpu_set_t), state) < 0 ? -errno : 0;
}

/* The last of ours, if there are several. */
static cpu_set_t one_cpu(const cpu_set_t *allowed)
{
	cpu_set_t one;

	CPU_ZERO(&one);
	for (int cpu = CPU_SETSIZE - 1; cpu >= 0; cpu--) {
		if (!CPU_ISSET(cpu, allowed))
			continue;
		CPU_SET(cpu, &one);
		break;
	}
	return one;
}

static void bulkhead__has_the_cpus_of_who_opened_it(void **state)
{
	cpu_set_t before, here, there = {};

	(void)state;
	assert_ok(sched_getaffinity(0, sizeof(before), &before));
	here = one_cpu(&before);
	assert_ok(sched_setaffinity(0, sizeof(here), &here));
	open_with((struct petal_sched_options){ .threads = 2 });
	assert_ok(sched_setaffinity(0, sizeof(before), &before));
	assert_ok(petal_sched_send(sched, spawn(note_cpus, &there, 0), 1, NULL,
				   0));
	await_quiet();
	assert_true(CPU_EQUAL(&here, &there));
	petal_sched_close(sched);
}

static void bulkhead__that_is_full_takes_no_memory_of_another(void **state)
{
	const struct petal_sched_options small = { .memory_bytes = 1 << 20 };
	static const char bytes[1000];
	struct petal_sched *full;
	struct petal_address idler;
	unsigned sent = 0;

	(void)state;
	open_with(small);
	idler = spawn(idle, NULL, 0);
	while (petal_sched_send(sched, idler, 1, bytes, sizeof(bytes)) == 0)
		sent++;
	assert_in_range(sent, 100, 1024);
	full = sched;
	open_with(small);
	assert_ok(petal_sched_send(sched, spawn(idle, NULL, 0), 1, bytes,
				   sizeof(bytes)));
	run_all();
	assert_int_equal(counts().handled, 1);
	petal_sched_close(sched);
	petal_sched_close(full);
}

/* ---- later ---- */

/* Each time there is nothing else to do. */
static int tick(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	uint64_t *left = state;

	(void)actor;
	(void)mail;
	return --*left == 0 ? PETAL_ACTOR_STOP
			    : petal_sched_after(sched, PETAL_MS(1), 1, NULL, 0);
}

static void after__a_lonely_timer_goes_on(void **state)
{
	uint64_t left = 1000;

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	petal_sched_send(sched, spawn(tick, &left, 0), 1, NULL, 0);
	run_all();
	assert_int_equal(left, 0);
	petal_sched_close(sched);
}

/* What it waits for comes with a timer of somebody else. */
static int wait_for_ticks(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	const uint64_t *left = *(uint64_t **)state;

	(void)actor;
	(void)mail;
	return *left > 0 ? PETAL_ACTOR_LATER : PETAL_ACTOR_STOP;
}

/* Also if they are so many that there is always somebody who tries. */
static void later__leaves_time_to_timers(void **state)
{
	uint64_t left = 10, *word = &left;

	(void)state;
	open_with((struct petal_sched_options){ .actors_max = 1000 });
	for (unsigned i = 0; i < 600; i++)
		petal_sched_send(sched,
				 spawn(wait_for_ticks, &word, sizeof(word)), 1,
				 NULL, 0);
	petal_sched_send(sched, spawn(tick, &left, 0), 1, NULL, 0);
	run_all();
	assert_int_equal(counts().ended, 601);
	petal_sched_close(sched);
}

static void send__to_no_address_reaches_nobody(void **state)
{
	static const uint64_t words[] = { 0, 7, UINT64_MAX, 1ull << 26,
					  1ull << 56 | 1ull << 26 };

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	for (unsigned i = 0; i < 5; i++)
		assert_outcome(
			petal_sched_send(sched,
					 (struct petal_address){ words[i] }, 1,
					 NULL, 0),
			-ESRCH);
	petal_sched_close(sched);
}

/* ---- full ---- */

struct friend
{
	struct petal_address other;
	uint64_t left;
};

/* For each that comes two go, as long as there are any left. */
static int chat(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct friend *f = state;
	int err = 0;

	(void)actor;
	if (mail->type == 1)
		memcpy(&f->other, mail->bytes, sizeof(f->other));
	for (unsigned i = 0; i < 2 && f->left > 0 && err == 0; i++) {
		err = petal_sched_send(sched, f->other, 2, NULL, 0);
		f->left -= err == 0;
	}
	return outcome_of(err);
}

static void full__two_that_write_to_each_other_go_on(void **state)
{
	struct friend a = { .left = petal_test_rounds(100000) }, b = a;
	struct petal_address first, second;

	(void)state;
	for (unsigned threads = 0; threads < 3; threads++) {
		open_with((struct petal_sched_options){ .threads = threads,
							.inbox_max = 16 });
		first = spawn(chat, &a, sizeof(a));
		second = spawn(chat, &b, sizeof(b));
		assert_ok(petal_sched_send(sched, first, 1, &second,
					   sizeof(second)));
		assert_ok(petal_sched_send(sched, second, 1, &first,
					   sizeof(first)));
		if (threads == 0)
			petal_sched_run(sched, 0);
		else
			await_quiet();
		assert_true(counts().handled >= 2 * a.left);
		petal_sched_close(sched);
	}
}

static uint64_t arrived;

/* To the next one; there is none behind the last. */
static int hand_on(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	const struct petal_address *next = state;

	(void)actor;
	if (next->word != 0)
		return outcome_of(petal_sched_send(sched, *next, 1, mail->bytes,
						   mail->length));
	arrived++;
	return 0;
}

/* Whoever has a message has to write another one, and there is no memory for any. */
static void full__of_what_is_to_be_handed_on_it_gets_empty(void **state)
{
	static const char bytes[1000];
	struct petal_address next = { 0 };
	uint64_t sent = 0;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = 1 << 20,
						.inbox_max = UINT32_MAX });
	for (unsigned i = 0; i < 3; i++)
		next = spawn(hand_on, &next, sizeof(next));
	while (petal_sched_send(sched, next, 1, bytes, sizeof(bytes)) == 0)
		sent++;
	assert_true(sent > 0);
	petal_sched_run(sched, 0);
	assert_int_equal(arrived, sent);
	petal_sched_close(sched);
}

/* That takes two letters, and there is but one: it has to wait. */
static int ask_next(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	const struct petal_address *next = state;
	uint32_t request;

	(void)actor;
	(void)mail;
	return outcome_of(petal_sched_ask(sched, *next, 1, NULL, 0,
					  PETAL_CLOCK_NEVER, &request));
}

static int send_what_goes(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	const struct petal_address *next = state;

	(void)actor;
	(void)mail;
	while (petal_sched_send(sched, *next, 1, NULL, 0) == 0)
		continue;
	return 0;
}

/* What somebody began to write, and could not send, is there for who hands on. */
static void full__who_asks_in_vain_takes_nothing(void **state)
{
	static const char bytes[100];
	struct petal_address next = { 0 };
	uint64_t sent = 0;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = 1 << 20,
						.actors_max = 100,
						.inbox_max = UINT32_MAX });
	for (unsigned i = 0; i < 3; i++)
		next = spawn(hand_on, &next, sizeof(next));
	assert_ok(petal_sched_send(sched, spawn(ask_next, &next, sizeof(next)),
				   1, NULL, 0));
	assert_ok(petal_sched_send(sched,
				   spawn(send_what_goes, &next, sizeof(next)),
				   1, bytes, sizeof(bytes)));
	while (petal_sched_send(sched, next, 1, NULL, 0) == 0)
		sent++;
	petal_sched_run(sched, 0);
	/* And the request. */
	assert_true(arrived > sent);
	petal_sched_close(sched);
}

/* All memory that there is, but what others have at hand. */
static int take_all(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	static const char bytes[300];

	(void)actor;
	(void)state;
	(void)mail;
	for (uint32_t length = 100; length <= 300; length += 100)
		while (petal_sched_after(sched, PETAL_S(1), 1, bytes, length) ==
		       0)
			;
	return 0;
}

static int want_some(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	unsigned *got = state;

	(void)actor;
	for (; *got < 20; ++*got)
		if (petal_sched_after(sched, PETAL_S(1), 1, mail->bytes,
				      mail->length) < 0)
			return PETAL_ACTOR_LATER;
	return 0;
}

/* Who sent the first one took many letters of its size, and needs no more. */
static void full__what_others_have_at_hand_comes_back(void **state)
{
	static const char bytes[1000];
	unsigned got = 0;

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = 1 << 20 });
	assert_ok(
		petal_sched_send(sched, spawn(take_all, NULL, 0), 1, NULL, 0));
	assert_ok(petal_sched_send(sched, spawn(want_some, &got, 0), 1, bytes,
				   sizeof(bytes)));
	petal_sched_run(sched, 0);
	assert_int_equal(got, 20);
	petal_sched_close(sched);
}

static void full__who_sends_from_outside_is_told(void **state)
{
	struct petal_address to;

	(void)state;
	open_with((struct petal_sched_options){ .inbox_max = 10 });
	to = spawn(idle, NULL, 0);
	for (unsigned i = 0; i < 10; i++)
		assert_ok(petal_sched_send(sched, to, 1, NULL, 0));
	assert_outcome(petal_sched_send(sched, to, 1, NULL, 0), -EAGAIN);
	assert_int_equal(counts().refused, 1);
	petal_sched_run(sched, 0);
	assert_ok(petal_sched_send(sched, to, 1, NULL, 0));
	assert_outcome(petal_sched_send(sched, to, PETAL_RECORD_TYPE_OURS, NULL,
					0),
		       -EINVAL);
	assert_outcome(petal_sched_send(sched, to, 1, NULL,
					PETAL_SCHED_LENGTH_MAX + 1),
		       -EMSGSIZE);
	petal_sched_close(sched);
}

/* ---- the same run ---- */

static uint64_t trace;

static int note(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	const uint64_t *number = state;
	uint64_t left;

	(void)actor;
	trace = trace * 1099511628211 + *number;
	memcpy(&left, mail->bytes, sizeof(left));
	if (left-- == 0)
		return 0;
	return petal_sched_after(sched, *number % 3 * PETAL_MS(1), 1, &left,
				 sizeof(left));
}

static uint64_t trace_of(uint64_t seed)
{
	uint64_t left = 50;

	trace = 0;
	open_with((struct petal_sched_options){ .seed = seed });
	for (uint64_t i = 0; i < 20; i++)
		assert_ok(petal_sched_send(sched, spawn(note, &i, sizeof(i)), 1,
					   &left, sizeof(left)));
	run_all();
	petal_sched_close(sched);
	return trace;
}

static void seed__gives_the_same_run(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed < 50; seed++) {
		assert_int_equal(trace_of(seed), trace_of(seed));
		assert_int_not_equal(trace_of(seed), trace_of(seed + 1));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(send__comes_once_and_in_order),
		cmocka_unit_test(stop__its_address_reaches_nobody_ever),
		cmocka_unit_test(
			spawn__cells_are_used_again_under_late_letters),
		cmocka_unit_test(crash__is_tried_again_and_reported),
		cmocka_unit_test(bulkhead__has_the_cpus_of_who_opened_it),
		cmocka_unit_test(
			bulkhead__that_is_full_takes_no_memory_of_another),
		cmocka_unit_test(after__a_lonely_timer_goes_on),
		cmocka_unit_test(later__leaves_time_to_timers),
		cmocka_unit_test(send__to_no_address_reaches_nobody),
		cmocka_unit_test(full__two_that_write_to_each_other_go_on),
		cmocka_unit_test(
			full__of_what_is_to_be_handed_on_it_gets_empty),
		cmocka_unit_test(full__who_asks_in_vain_takes_nothing),
		cmocka_unit_test(full__what_others_have_at_hand_comes_back),
		cmocka_unit_test(full__who_sends_from_outside_is_told),
		cmocka_unit_test(seed__gives_the_same_run),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
