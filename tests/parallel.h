/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PARALLEL_H
#define PETAL_TESTS_PARALLEL_H

#include "tests/check.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

static inline void petal_test_split_cases(struct CMUnitTest *tests,
					  size_t count, unsigned processes)
{
	int result = 0, status;

	fflush(NULL);
	for (unsigned share = 0; share < processes; share++) {
		pid_t child = fork();

		assert_true(child >= 0);
		if (child > 0)
			continue;
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		/* cmocka leaves out a case without a name. */
		for (size_t i = 0; i < count; i++)
			if (i % processes != share)
				tests[i].name = NULL;
		return;
	}
	while (processes-- > 0) {
		assert_true(wait(&status) > 0);
		if (WIFSIGNALED(status))
			print_error(
				"a process of the test ended by signal %d\n",
				WTERMSIG(status));
		if (status != 0 && result != 1)
			result = WEXITSTATUS(status) == PETAL_TEST_SKIPPED
					 ? PETAL_TEST_SKIPPED
					 : 1;
	}
	exit(result);
}

/**
 * petal_test_split() - share the cases among processes, so that their waits overlap
 * @tests: the array of cases, which must not depend on each other
 * @processes: how many
 *
 * Call it in main(), before anything that each process needs for itself. It returns in each new
 * process, where @tests then holds every n-th case. The caller's process waits for them, and
 * fails if one of them does.
 */
#define petal_test_split(tests, processes)                              \
	petal_test_split_cases(tests, sizeof(tests) / sizeof(*(tests)), \
			       processes)

#endif
