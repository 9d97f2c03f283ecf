/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers shm/invariant.h: a broken invariant ends the process with its name, also with NDEBUG.
 * There is nothing to run harder.
 */
#define NDEBUG
#include "tests/check.h"

#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "shm/invariant.h"

static void say_exit(void)
{
	dprintf(STDERR_FILENO, "exit handler\n");
}

/* Returns the wait status of a child that checks @value, and its standard error in @text. */
static int check_in_child(int value, char text[256])
{
	int ends[2], status;
	pid_t pid;

	assert_int_equal(pipe(ends), 0);
	pid = fork();
	if (pid == 0) {
		prctl(PR_SET_DUMPABLE, 0);
		dup2(ends[1], STDERR_FILENO);
		atexit(say_exit);
		PETAL_INVARIANT("test.is_positive", value > 0);
		_exit(0);
	}
	close(ends[1]);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	memset(text, 0, 256);
	assert_true(read(ends[0], text, 255) >= 0);
	close(ends[0]);
	return status;
}

static void invariant__is_silent_while_it_holds(void **state)
{
	char text[256];

	(void)state;
	assert_int_equal(check_in_child(1, text), 0);
	assert_string_equal(text, "");
}

static void invariant__aborts_with_its_name_and_place(void **state)
{
	char text[256];
	int status = check_in_child(0, text);

	(void)state;
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
	assert_non_null(
		strstr(text, ": invariant test.is_positive is broken ("));
	assert_non_null(strstr(text, "invariant_test.c:"));
	assert_null(strstr(text, "exit handler"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(invariant__is_silent_while_it_holds),
		cmocka_unit_test(invariant__aborts_with_its_name_and_place),
	};

	return cmocka_run_group_tests_name("invariant", tests, NULL, NULL);
}
