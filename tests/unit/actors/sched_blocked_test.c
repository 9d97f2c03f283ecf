/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The watchdog names the behaviour that blocks its thread: once, by its address, its
 * message and its stack, and nobody else, however busy. Most of it is by a clock of the test's.
 */
#include "tests/check.h"

#include <signal.h>

#include "actors/sched/private.h"

/* Last, for it has a variable that is named as others' parameters are. */
#include "tests/doubles/one_sched.h"

/* The true watchdog comes in half of that. */
#define LONG PETAL_S(3600)

static struct petal_sched_blocked first;
static struct petal_u32 said;
static uint64_t now_ns;

static void note(void *context, const struct petal_sched_blocked *blocked)
{
	assert_ptr_equal(context, &first);
	/* On a busy machine others may be blocked after the first. */
	if (petal_load(&said, PETAL_RELAXED) == 0)
		first = *blocked;
	petal_add(&said, 1, PETAL_RELEASE(SAID));
}

static int setup(void **state)
{
	(void)state;
	now_ns = 1;
	petal_store(&said, 0, PETAL_RELAXED);
	return 0;
}

static void open_watched(uint64_t blocked_ns)
{
	open_with((struct petal_sched_options){ .threads = 1,
						.blocked_ns = blocked_ns,
						.say_blocked = note,
						.context = &first });
}

/* The watchdog has looked so often while a message was handled. */
static int be_looked_at(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	for (uint32_t i = 0; i < mail->type; i++) {
		sched_look(sched, now_ns);
		now_ns += LONG / 2;
	}
	return 0;
}

static void blocked__is_said_once(void **state)
{
	struct petal_address address;

	(void)state;
	open_watched(LONG);
	address = spawn(be_looked_at, NULL, 0);
	assert_ok(petal_sched_send(sched, address, 2, NULL, 0));
	await_quiet();
	assert_int_equal(counts().blocked, 0);
	assert_ok(petal_sched_send(sched, address, 9, NULL, 0));
	await_quiet();
	assert_int_equal(counts().blocked, 1);
	assert_true(petal_address_equal(first.address, address));
	assert_int_equal(first.type, 9);
	assert_int_equal(first.thread, 0);
	assert_int_equal(first.for_ns, LONG);
	assert_int_equal(counts().handled, 2);
	petal_sched_close(sched);
}

static void busy__is_not_blocked(void **state)
{
	struct petal_address address;

	(void)state;
	open_watched(LONG);
	address = spawn(be_looked_at, NULL, 0);
	for (unsigned i = 0; i < 1000; i++)
		assert_ok(petal_sched_send(sched, address, 1, NULL, 0));
	await_quiet();
	assert_int_equal(counts().handled, 1000);
	/* Nor is who sleeps. */
	for (unsigned i = 0; i < 9; i++)
		sched_look(sched, now_ns += LONG);
	assert_int_equal(counts().blocked, 0);
	petal_sched_close(sched);
}

/* Exported, so that it has a name. */
petal_actor_behave wait_for_note;

/* Blocks until it has been said. */
int wait_for_note(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	while (petal_load(&said, PETAL_ACQUIRE(SAID)) == 0)
		sched_yield();
	return 0;
}

static void blocked__the_watchdog_comes_by_itself(void **state)
{
	struct petal_address address;

	(void)state;
	open_watched(PETAL_MS(1));
	address = spawn(wait_for_note, NULL, 0);
	assert_ok(petal_sched_send(sched, address, 7, NULL, 0));
	await_quiet();
	assert_true(petal_address_equal(first.address, address));
	assert_int_equal(first.type, 7);
	assert_true(first.for_ns >= PETAL_MS(1));
	petal_sched_close(sched);
}

static void note_stack(void *context, const struct petal_sched_blocked *blocked)
{
	bool *is_named = context;
	char text[256];

	for (uint32_t i = 0;
	     blocked->stack != NULL && i < blocked->stack->frame_count; i++) {
		petal_stack_text(blocked->stack->frames[i], text, sizeof(text));
		*is_named |= strstr(text, " wait_for_note") != NULL;
	}
	petal_store(&said, 1, PETAL_RELEASE(SAID));
}

static bool is_by_default(int signal)
{
	struct sigaction now;

	return sigaction(signal, NULL, &now) == 0 && now.sa_handler == SIG_DFL;
}

/* Its thread may get no CPU for longer than the watchdog waits: then it is tried again. */
static void blocked__its_stack_names_the_function(void **state)
{
	bool is_named = false;
	const struct petal_sched_options options = {
		.threads = 1,
		.blocked_ns = PETAL_MS(1),
		.say_blocked = note_stack,
		.stack_signal = SIGRTMIN,
		.context = &is_named,
	};
	struct petal_sched *other;
	struct petal_address address;

	(void)state;
	assert_ok(petal_sched_open(&options, &other));
	open_with(options);
	/* It takes the signal from nobody else. */
	petal_sched_close(other);
	address = spawn(wait_for_note, NULL, 0);
	for (unsigned i = 0; i < 100 && !is_named; i++) {
		petal_store(&said, 0, PETAL_RELAXED);
		assert_ok(petal_sched_send(sched, address, 1, NULL, 0));
		await_quiet();
	}
	assert_true(is_named);
	petal_sched_close(sched);
	assert_true(is_by_default(SIGRTMIN));
}

enum { LEAVE = 1, ARRIVE };

/* Asked at the first message, its thread answers at the second. */
static int answer_elsewhere(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	const struct petal_u32 *is_asked = &sched->threads[0].stack.state;
	sigset_t one;

	(void)actor;
	(void)state;
	sigemptyset(&one);
	sigaddset(&one, SIGRTMIN);
	pthread_sigmask(mail->type == LEAVE ? SIG_BLOCK : SIG_UNBLOCK, &one,
			NULL);
	while (mail->type == LEAVE &&
	       petal_load(is_asked, PETAL_RELAXED) == 0 &&
	       petal_load(&said, PETAL_ACQUIRE(SAID)) == 0)
		sched_yield();
	return 0;
}

static void blocked__who_is_elsewhere_has_no_stack(void **state)
{
	struct petal_address address;

	(void)state;
	open_with((struct petal_sched_options){ .threads = 1,
						.blocked_ns = PETAL_MS(1),
						.say_blocked = note,
						.stack_signal = SIGRTMIN,
						.context = &first });
	address = spawn(answer_elsewhere, NULL, 0);
	assert_ok(petal_sched_send(sched, address, LEAVE, NULL, 0));
	assert_ok(petal_sched_send(sched, address, ARRIVE, NULL, 0));
	while (petal_load(&said, PETAL_ACQUIRE(SAID)) == 0)
		sched_yield();
	assert_int_equal(first.type, LEAVE);
	assert_null(first.stack);
	petal_sched_close(sched);
}

static void open__refuses_a_signal_that_the_host_has(void **state)
{
	struct petal_sched_options options = {
		.threads = 1,
		.blocked_ns = PETAL_MS(1),
		.stack_signal = SIGRTMIN,
	};

	(void)state;
	signal(SIGRTMIN, SIG_IGN);
	assert_outcome(petal_sched_open(&options, &sched), -EBUSY);
	signal(SIGRTMIN, SIG_DFL);
	options.stack_signal = SIGUSR1;
	assert_outcome(petal_sched_open(&options, &sched), -EINVAL);
	options.stack_signal = SIGRTMIN;
	options.blocked_ns = 0;
	assert_outcome(petal_sched_open(&options, &sched), -EINVAL);
}

static void open__refuses_what_nobody_can_watch(void **state)
{
	struct petal_sched_options options = { .blocked_ns = PETAL_MS(1) };

	(void)state;
	assert_outcome(petal_sched_open(&options, &sched), -EINVAL);
	options.threads = 1;
	options.blocked_ns--;
	assert_outcome(petal_sched_open(&options, &sched), -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(blocked__is_said_once, setup),
		cmocka_unit_test_setup(busy__is_not_blocked, setup),
		cmocka_unit_test_setup(blocked__the_watchdog_comes_by_itself,
				       setup),
		cmocka_unit_test_setup(blocked__its_stack_names_the_function,
				       setup),
		cmocka_unit_test_setup(blocked__who_is_elsewhere_has_no_stack,
				       setup),
		cmocka_unit_test(open__refuses_a_signal_that_the_host_has),
		cmocka_unit_test(open__refuses_what_nobody_can_watch),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
