/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Threads of a sched that rest and work again, at any time: whoever had letters, timers
 * or no room there is not forgotten. The number of those who work is set from outside,
 * far more often than it would ever change; and so is who is in a long turn. Who may rest is
 * asked in virtual time.
 *
 * Harder: PETAL_TEST_HARDER=10 for ten times as many hops.
 */
#include "tests/check.h"

#include <stdlib.h>

#include "actors/sched/private.h"

/* Last, for it has a variable that is named as others' parameters are. */
#include "tests/doubles/one_sched.h"

#define THREADS 4u
#define ACTORS 256u
#define TOKENS 64u

static struct petal_address actors[ACTORS];
static struct petal_u64 arrived;

struct token {
	uint64_t random;
	uint64_t hops; /* still to go */
};

enum { HOP, WAIT };

static void spin(uint64_t for_ns)
{
	uint64_t end_ns = petal_clock_now_ns() + for_ns;

	while (petal_clock_now_ns() < end_ns)
		continue;
}

/* One in 16 rests on its way, and one in 1024 has a long turn. */
static int pass_on(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct token token;
	struct petal_address next;

	(void)actor;
	(void)state;
	memcpy(&token, mail->bytes, sizeof(token));
	if (token.hops == 0) {
		petal_add(&arrived, 1, PETAL_RELAXED);
		return 0;
	}
	next = actors[petal_test_random(&token.random) % ACTORS];
	if (token.random % 1024 == 0)
		spin(2 * TURN_NS);
	if (mail->type == HOP && token.random % 16 == 0)
		return outcome_of(petal_sched_after(sched, PETAL_US(10), WAIT,
						    &token, sizeof(token)));
	token.hops--;
	return outcome_of(
		petal_sched_send(sched, next, HOP, &token, sizeof(token)));
}

static void have_other_width(uint64_t *random)
{
	petal_store(&sched->working, 1 + petal_test_random(random) % THREADS,
		    PETAL_RELAXED);
}

/* As the watchdog, which is too late now and then: the turn is over. */
static void send_away(uint64_t *random)
{
	struct thread *t = &sched->threads[petal_test_random(random) % THREADS];

	petal_store(&t->is_away, 1, PETAL_RELAXED);
}

static void hop_while(void (*disturb)(uint64_t *random))
{
	uint64_t hops = petal_test_rounds(5000), random = 1;

	petal_store(&arrived, 0, PETAL_RELAXED);
	open_with((struct petal_sched_options){ .threads = THREADS,
						.inbox_max = 8 });
	for (unsigned i = 0; i < ACTORS; i++)
		actors[i] = spawn(pass_on, NULL, 0);
	for (uint64_t i = 0; i < TOKENS; i++) {
		const struct token token = { .random = i + 1, .hops = hops };

		assert_ok(petal_sched_send(sched, actors[i], HOP, &token,
					   sizeof(token)));
	}
	while (petal_load(&arrived, PETAL_RELAXED) < TOKENS) {
		disturb(&random);
		spin(PETAL_US(50));
	}
	petal_store(&sched->working, 1, PETAL_RELAXED);
	assert_ok(petal_sched_wait(sched, PETAL_CLOCK_NEVER));
	assert_int_equal(petal_load(&arrived, PETAL_RELAXED), TOKENS);
	petal_sched_close(sched);
}

static void width__may_change_at_any_time(void **state)
{
	(void)state;
	hop_while(have_other_width);
}

static void away__may_be_said_at_any_time(void **state)
{
	(void)state;
	hop_while(send_away);
}

/* Threads that do not run: all have just looked, and only the first one works. */
static void lay_out(void)
{
	size_t bytes =
		sizeof(struct petal_sched) + THREADS * sizeof(struct thread);

	sched = aligned_alloc(_Alignof(struct thread), bytes);
	assert_non_null(sched);
	memset(sched, 0, bytes);
	sched->lines = THREADS;
	sched->now_ns = PETAL_S(1);
	petal_store(&sched->working, 1, PETAL_RELAXED);
	for (unsigned i = 0; i < THREADS; i++) {
		struct thread *t = &sched->threads[i];

		t->sched = sched;
		petal_store(&t->looked_ns, sched->now_ns, PETAL_RELAXED);
		petal_store(&t->due_ns, PETAL_CLOCK_NEVER, PETAL_RELAXED);
	}
}

/* The first one has enough to do, so nobody else would see to them. */
static void nobody__rests_while_others_wait_for_a_long_turn(void **state)
{
	struct petal_runq_item item;
	struct thread *other;

	(void)state;
	lay_out();
	other = &sched->threads[2];
	assert_true(sched_may_rest(&sched->threads[1]));
	petal_store(&other->is_away, 1, PETAL_RELAXED);
	assert_false(sched_may_rest(&sched->threads[1]));
	petal_store(&other->is_away, 0, PETAL_RELAXED);

	/* Nobody expected it. Or it only rests, and was woken late. */
	petal_store(&other->looked_ns, sched->now_ns - PETAL_MS(2),
		    PETAL_RELAXED);
	assert_true(sched_may_rest(&sched->threads[1]));
	petal_store(&other->due_ns, sched->now_ns, PETAL_RELAXED);
	assert_false(sched_may_rest(&sched->threads[1]));
	petal_store(&other->due_ns, PETAL_CLOCK_NEVER, PETAL_RELAXED);
	petal_runq_put(&other->runq, &sched->common, &item);
	assert_false(sched_may_rest(&sched->threads[1]));
	free(sched);
}

static struct petal_u32 has_run;

static int run_once(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	petal_store(&has_run, 1, PETAL_RELAXED);
	return stop(actor, state, mail);
}

/* When it is known to be slow it writes to one, and is not done before that has run. */
static int write_and_wait(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	const struct petal_address *other = state;

	(void)actor;
	(void)mail;
	spin(PETAL_MS(1));
	if (!own_cell(sched_thread)->is_slow)
		return petal_sched_send(sched, petal_sched_self(sched), HOP,
					NULL, 0);
	assert_ok(petal_sched_send(sched, *other, HOP, NULL, 0));
	while (petal_load(&has_run, PETAL_RELAXED) == 0)
		spin(PETAL_US(50));
	return PETAL_ACTOR_STOP;
}

static void nobody__waits_for_the_end_of_a_long_turn_that_wrote(void **state)
{
	struct petal_address other;

	(void)state;
	open_with((struct petal_sched_options){ .threads = 2 });
	other = spawn(run_once, NULL, 0);
	assert_ok(petal_sched_send(sched, spawn(write_and_wait, &other, 0), HOP,
				   NULL, 0));
	await_quiet();
	petal_sched_close(sched);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(width__may_change_at_any_time),
		cmocka_unit_test(away__may_be_said_at_any_time),
		cmocka_unit_test(
			nobody__rests_while_others_wait_for_a_long_turn),
		cmocka_unit_test(
			nobody__waits_for_the_end_of_a_long_turn_that_wrote),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
