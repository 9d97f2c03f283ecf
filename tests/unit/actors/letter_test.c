/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/sched/letter.h says of messages: they are one actor's at a time. Whoever looks at one
 * that he has handled, or sent on, is ended by AddressSanitizer; without it nobody notices.
 * Whoever writes to one is ended in any build, if they are to be read only.
 */
#include "tests/doubles/one_sched.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>

#if defined(__SANITIZE_ADDRESS__)
#define IS_WATCHED true
#else
#define IS_WATCHED false
#endif

/* What is done to a message: to this one, or to the one before. */
enum { KEEP = 1, SEND_ON, WRITE, LOOK_BACK, WRITE_BACK };

static const volatile uint64_t *kept;

static int misuse(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	if (mail->type < LOOK_BACK)
		kept = mail->bytes;
	if (mail->type == SEND_ON)
		assert_ok(petal_sched_forward(sched, petal_sched_self(sched),
					      KEEP));
	if (mail->type == SEND_ON || mail->type == LOOK_BACK)
		(void)*kept;
	if (mail->type == WRITE || mail->type == WRITE_BACK)
		*(volatile uint64_t *)kept = 2;
	return 0;
}

/* Whether that ends the process. @then: another message; 0: there is none */
static bool is_noticed(uint32_t type, uint32_t then, bool read_only)
{
	const uint64_t number = 1;
	struct petal_address address;
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (child == 0) {
		/* Its report is none of ours, and cmocka would go on with the next test. */
		close(STDERR_FILENO);
		signal(SIGSEGV, SIG_DFL);
		open_with(
			(struct petal_sched_options){ .read_only = read_only });
		address = spawn(misuse, NULL, 0);
		petal_sched_send(sched, address, type, &number, sizeof(number));
		if (then != 0)
			petal_sched_send(sched, address, then, NULL, 0);
		run_all();
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	return status != 0;
}

static void handled__its_message_is_out_of_reach(void **state)
{
	(void)state;
	assert_int_equal(is_noticed(KEEP, LOOK_BACK, false), IS_WATCHED);
}

static void sent_on__its_message_is_out_of_reach(void **state)
{
	(void)state;
	assert_int_equal(is_noticed(SEND_ON, 0, false), IS_WATCHED);
}

static void read_only__nobody_writes_to_a_message(void **state)
{
	(void)state;
	assert_false(is_noticed(WRITE, 0, false));
	assert_true(is_noticed(WRITE, 0, true));
	assert_true(is_noticed(KEEP, WRITE_BACK, true));
	assert_false(is_noticed(KEEP, LOOK_BACK, true));
}

/* Each letter is sent on as often as its number says, and is what it was. */
static int pass_on(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	const uint32_t *words = mail->bytes;
	uint64_t *handled = state;

	(void)actor;
	++*handled;
	for (uint32_t i = 0; i < mail->length / sizeof(*words); i++)
		assert_int_equal(words[i], mail->length + i);
	return mail->type == 1
		       ? 0
		       : petal_sched_forward(sched, petal_sched_self(sched),
					     mail->type - 1);
}

static void read_only__messages_are_what_was_sent(void **state)
{
	static uint32_t words[PETAL_SCHED_LENGTH_MAX / sizeof(uint32_t)];
	struct petal_address address;
	uint64_t handled = 0;

	(void)state;
	open_with((struct petal_sched_options){ .read_only = true });
	address = spawn(pass_on, &handled, 0);
	for (uint32_t length = 4; length <= sizeof(words); length *= 2) {
		for (uint32_t i = 0; i < length / sizeof(*words); i++)
			words[i] = length + i;
		assert_ok(petal_sched_send(sched, address, 3, words, length));
	}
	run_all();
	/* 4 bytes to 32 KiB. */
	assert_int_equal(handled, 3 * 14);
	petal_sched_close(sched);
}

/* Exits with 0 if a scheduler locks little, with 77 if nothing may be locked. */
static void open_locked(bool read_only)
{
	const struct petal_sched_options options = { .threads = 1,
						     .read_only = read_only };
	struct rusage before, after;
	struct petal_sched *locked;
	struct rlimit limit;

	getrlimit(RLIMIT_MEMLOCK, &limit);
	if ((limit.rlim_cur != RLIM_INFINITY && geteuid() != 0) ||
	    mlockall(MCL_FUTURE) < 0)
		_exit(77);
	getrusage(RUSAGE_SELF, &before);
	if (petal_sched_open(&options, &locked) < 0)
		_exit(2);
	getrusage(RUSAGE_SELF, &after);
	_exit(after.ru_maxrss - before.ru_maxrss > 200 << 10);
}

static void locked__an_idle_scheduler_is_small(void **state)
{
	(void)state;
	for (int read_only = 0; read_only < 2; read_only++) {
		pid_t child = fork();
		int status;

		if (child == 0)
			open_locked(read_only);
		assert_int_equal(waitpid(child, &status, 0), child);
		if (WIFEXITED(status) && WEXITSTATUS(status) == 77)
			skip();
		assert_int_equal(status, 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(handled__its_message_is_out_of_reach),
		cmocka_unit_test(sent_on__its_message_is_out_of_reach),
		cmocka_unit_test(read_only__nobody_writes_to_a_message),
		cmocka_unit_test(read_only__messages_are_what_was_sent),
		cmocka_unit_test(locked__an_idle_scheduler_is_small),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
