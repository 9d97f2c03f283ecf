/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/program/begin.h, whatever a program's starter left. The program is a
 * child of the test; system/surroundings.sh does the same to the real ones.
 */
#include "tests/check.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/wait.h>
#include <time.h>

#include "fabric/program/begin.h"

/* Returns the exit status of a child that has @closed descriptors, a bit for each. */
static int in_child(unsigned closed, int (*act)(void))
{
	sigset_t all;
	int status;
	pid_t child = fork();

	if (child == 0) {
		for (int fd = 0; fd <= STDERR_FILENO; fd++) {
			if (closed >> fd & 1)
				close(fd);
		}
		signal(SIGCHLD, SIG_IGN);
		sigfillset(&all);
		sigprocmask(SIG_BLOCK, &all, NULL);
		petal_begin();
		_exit(act());
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

static int open_next(void)
{
	return open("/dev/null", O_RDONLY);
}

static void begin__what_is_opened_next_is_no_standard_descriptor(void **state)
{
	(void)state;
	for (unsigned closed = 0; closed < 8; closed++)
		assert_true(in_child(closed, open_next) > STDERR_FILENO);
}

static int use_input(void)
{
	char byte;

	return read(STDIN_FILENO, &byte, 1) < 0;
}

static int use_output(void)
{
	return write(STDOUT_FILENO, "x", 1) < 0;
}

static int complain(void)
{
	return write(STDERR_FILENO, "x", 1) < 0;
}

static void begin__lost_input_and_output_are_noticed(void **state)
{
	(void)state;
	assert_int_equal(in_child(7, use_input), 1);
	assert_int_equal(in_child(7, use_output), 1);
	assert_int_equal(in_child(7, complain), 0);
}

static int hear_of_child(void)
{
	int status;
	pid_t child = fork();

	if (child == 0)
		_exit(42);
	return waitpid(child, &status, 0) == child ? WEXITSTATUS(status) : 1;
}

static void begin__an_ignored_child_is_heard_of(void **state)
{
	(void)state;
	assert_int_equal(in_child(0, hear_of_child), 42);
}

static int end_by_signal(void)
{
	raise(SIGTERM);
	return 0;
}

static void begin__a_blocked_signal_ends_it(void **state)
{
	(void)state;
	assert_int_equal(in_child(0, end_by_signal), -SIGTERM);
}

/* In a process namespace of its own, where it would be process 1. */
static int as_first(int (*act)(void))
{
	int status;
	pid_t child = fork();

	if (child == 0) {
		if (unshare(CLONE_NEWPID) < 0)
			_exit(PETAL_TEST_SKIPPED);
		_exit(in_child(0, act));
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	return WEXITSTATUS(status);
}

static int number(void)
{
	return getpid();
}

static int tell_first(void)
{
	kill(1, SIGTERM);
	pause();
	return 0;
}

/* Its parent dies, and so it comes to process 1, which buries it. */
static int leave_orphan(void)
{
	const struct timespec pause = { .tv_nsec = 1000000 };
	int ends[2], orphan = 0;

	if (pipe(ends) < 0)
		return 1;
	if (fork() == 0) {
		orphan = fork();
		if (orphan > 0 && write(ends[1], &orphan, sizeof(orphan)) < 0)
			_exit(1);
		_exit(0);
	}
	if (read(ends[0], &orphan, sizeof(orphan)) != sizeof(orphan))
		return 1;
	while (kill(orphan, 0) == 0)
		nanosleep(&pause, NULL);
	return 42;
}

static void begin__process_1_stays_behind(void **state)
{
	(void)state;
	if (as_first(number) == PETAL_TEST_SKIPPED)
		skip();
	/* ThreadSanitizer starts a thread in each process, and that of process 1 has the 2. */
	assert_int_equal(as_first(number),
			 dlsym(RTLD_DEFAULT, "__tsan_init") ? 3 : 2);
	assert_int_equal(as_first(tell_first), 128 + SIGTERM);
	assert_int_equal(as_first(leave_orphan), 42);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			begin__what_is_opened_next_is_no_standard_descriptor),
		cmocka_unit_test(begin__lost_input_and_output_are_noticed),
		cmocka_unit_test(begin__an_ignored_child_is_heard_of),
		cmocka_unit_test(begin__a_blocked_signal_ends_it),
		cmocka_unit_test(begin__process_1_stays_behind),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
