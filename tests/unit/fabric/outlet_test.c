/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program whose standard error nobody reads goes on (fabric/program/outlet.h), and says how
 * much is missing once somebody reads again.
 */
#include "tests/check.h"

#include <fcntl.h>

#include "fabric/program/outlet.h"

enum { PIPE_BYTES = 131072, UNREAD = 3 };

static void stream__waits_for_no_reader(void **state)
{
	static const char others[PIPE_BYTES];
	char text[PIPE_BYTES + 1];
	int ends[2], before = dup(STDERR_FILENO);
	ssize_t length;

	(void)state;
	assert_ok(pipe(ends));
	assert_int_equal(fcntl(ends[0], F_SETPIPE_SZ, PIPE_BYTES), PIPE_BYTES);
	dup2(ends[1], STDERR_FILENO);
	petal_outlet_open("petal run");
	fprintf(stderr, "%s\n", "read");
	assert_int_equal(read(ends[0], text, PIPE_BYTES), 5);
	assert_int_equal(write(ends[1], others, PIPE_BYTES), PIPE_BYTES);
	for (unsigned i = 0; i < UNREAD; i++)
		fprintf(stderr, "%s\n", "unread");
	assert_int_equal(read(ends[0], text, PIPE_BYTES), PIPE_BYTES);
	fprintf(stderr, "%s\n", "last");
	length = read(ends[0], text, PIPE_BYTES);
	dup2(before, STDERR_FILENO);
	assert_true(length > 0);
	text[length] = '\0';
	assert_string_equal(text,
			    "petal run: 3 lines are missing here, because "
			    "nobody read them\nlast\n");
	close(before);
	close(ends[0]);
	close(ends[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stream__waits_for_no_reader),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
