/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A thread says where it is, and goes on as if nothing had been. Most of it is asked of
 * oneself, whose handler has run before the signal's sender goes on.
 */
#include "tests/check.h"

#include <pthread.h>
#include <semaphore.h>
#include <signal.h>

#include "actors/stack.h"
#include "shm/clock.h"

/* The AddressSanitizer of GCC 16 reports a wrong handler for SIGRTMAX. */
#define SIGNAL SIGRTMIN

static bool is_in(const struct petal_stack *stack, const char *function)
{
	char text[256];

	for (uint32_t i = 0; i < stack->frame_count; i++) {
		petal_stack_text(stack->frames[i], text, sizeof(text));
		if (strstr(text, function) != NULL)
			return true;
	}
	return false;
}

static int ask_oneself(struct petal_stack *stack)
{
	return petal_stack_ask(stack, pthread_self(), SIGNAL,
			       petal_clock_now_ns());
}

struct waiter {
	struct petal_stack stack;
	sem_t begins, ends;
};

/* Exported and never inline, so that it has a name. */
__attribute__((noinline)) int wait_for_the_end(sem_t *ends);

int wait_for_the_end(sem_t *ends)
{
	int err = sem_wait(ends);

	return err < 0 ? -errno : 0;
}

static void *wait_for_it(void *arg)
{
	struct waiter *waiter = arg;
	int err;

	petal_stack_enroll(&waiter->stack, SIGNAL);
	sem_post(&waiter->begins);
	errno = EXFULL;
	err = wait_for_the_end(&waiter->ends);
	return err == 0 && errno == EXFULL ? waiter : NULL;
}

static void ask__whoever_waits_goes_on(void **state)
{
	uint64_t until_ns = petal_clock_now_ns() + PETAL_S(50);
	struct waiter waiter = { 0 };
	pthread_t thread;
	void *is_good;

	(void)state;
	assert_ok(petal_stack_open(SIGNAL));
	assert_ok(sem_init(&waiter.begins, 0, 0));
	assert_ok(sem_init(&waiter.ends, 0, 0));
	assert_ok(pthread_create(&thread, NULL, wait_for_it, &waiter));
	assert_ok(sem_wait(&waiter.begins));
	/* It may be on its way there. */
	do
		assert_ok(petal_stack_ask(&waiter.stack, thread, SIGNAL,
					  until_ns));
	while (!is_in(&waiter.stack, " wait_for_the_end"));
	sem_post(&waiter.ends);
	assert_ok(pthread_join(thread, &is_good));
	assert_ptr_equal(is_good, &waiter);
	petal_stack_close(SIGNAL);
}

static void ask__who_answers_too_late_is_not_heard(void **state)
{
	struct petal_stack stack = { 0 };
	sigset_t one;

	(void)state;
	sigemptyset(&one);
	sigaddset(&one, SIGNAL);
	assert_ok(petal_stack_open(SIGNAL));
	petal_stack_enroll(&stack, SIGNAL);
	pthread_sigmask(SIG_BLOCK, &one, NULL);
	assert_outcome(ask_oneself(&stack), -ETIMEDOUT);
	pthread_sigmask(SIG_UNBLOCK, &one, NULL);
	assert_int_equal(stack.frame_count, 0);
	assert_ok(ask_oneself(&stack));
	assert_true(stack.frame_count > 0);
	/* Nor is who was not asked. */
	stack.frame_count = 0;
	raise(SIGNAL);
	assert_int_equal(stack.frame_count, 0);
	petal_stack_close(SIGNAL);
}

/* Some who embed us run behaviours on stacks that have no room for a handler. */
static void ask__is_answered_on_the_stack_for_signals(void **state)
{
	static char bytes[1 << 16], untouched[1 << 16];
	const stack_t ours = { .ss_sp = bytes, .ss_size = sizeof(bytes) };
	struct petal_stack stack = { 0 };
	stack_t before;

	(void)state;
	assert_ok(petal_stack_open(SIGNAL));
	petal_stack_enroll(&stack, SIGNAL);
	assert_ok(sigaltstack(&ours, &before));
	assert_ok(ask_oneself(&stack));
	assert_ok(sigaltstack(&before, NULL));
	assert_true(stack.frame_count > 0);
	assert_int_not_equal(memcmp(bytes, untouched, sizeof(bytes)), 0);
	petal_stack_close(SIGNAL);
}

static void on_signal(int signal)
{
	(void)signal;
}

static bool has_handler(void (*handler)(int))
{
	struct sigaction now;

	return sigaction(SIGNAL, NULL, &now) == 0 && now.sa_handler == handler;
}

static void open__takes_nobodys_signal(void **state)
{
	(void)state;
	assert_outcome(petal_stack_open(0), -EINVAL);
	assert_outcome(petal_stack_open(SIGSEGV), -EINVAL);
	assert_outcome(petal_stack_open(SIGRTMAX + 1), -EINVAL);
	signal(SIGNAL, on_signal);
	assert_outcome(petal_stack_open(SIGNAL), -EBUSY);
	signal(SIGNAL, SIG_DFL);

	assert_ok(petal_stack_open(SIGNAL));
	assert_ok(petal_stack_open(SIGNAL));
	petal_stack_close(SIGNAL);
	assert_false(has_handler(SIG_DFL));
	petal_stack_close(SIGNAL);
	assert_true(has_handler(SIG_DFL));

	/* The host has changed its mind. */
	assert_ok(petal_stack_open(SIGNAL));
	signal(SIGNAL, on_signal);
	assert_outcome(petal_stack_open(SIGNAL), -EBUSY);
	petal_stack_close(SIGNAL);
	assert_true(has_handler(on_signal));
	signal(SIGNAL, SIG_DFL);
}

/* By the linker: where the program begins. */
extern const char __executable_start[];

static void text__is_what_addr2line_takes(void **state)
{
	const void *frame = (const void *)(uintptr_t)wait_for_the_end;
	char text[256], expected[256];

	(void)state;
	petal_stack_text(frame, text, sizeof(text));
	snprintf(expected, sizeof(expected), "stack_test+%#tx wait_for_the_end",
		 (const char *)frame - __executable_start);
	assert_non_null(strstr(text, expected));
	petal_stack_text((void *)1, text, sizeof(text));
	assert_string_equal(text, "0x1");
	petal_stack_text(frame, text, 4);
	assert_int_equal(strlen(text), 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ask__whoever_waits_goes_on),
		cmocka_unit_test(ask__who_answers_too_late_is_not_heard),
		cmocka_unit_test(ask__is_answered_on_the_stack_for_signals),
		cmocka_unit_test(open__takes_nobodys_signal),
		cmocka_unit_test(text__is_what_addr2line_takes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
