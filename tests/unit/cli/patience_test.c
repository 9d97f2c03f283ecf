/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that tells of a petald that does not answer. */
#include "tests/check.h"

#include <unistd.h>

#include "fabric/program/patience.h"

static void begin__keeps_the_name_that_the_caller_overwrites(void **state)
{
	char dir[] = "/first", said[128] = "";
	int before = dup(STDERR_FILENO), ends[2];
	struct cli_patience patience;
	ssize_t length;

	(void)state;
	assert_ok(pipe(ends));
	assert_int_equal(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
	cli_patience_begin(&patience, dir);
	strcpy(dir, "/other");
	length = read(ends[0], said, 1);
	cli_patience_end(&patience);
	dup2(before, STDERR_FILENO);
	close(before);
	close(ends[1]);
	assert_int_equal(length, 1);
	assert_true(read(ends[0], said + 1, sizeof(said) - 2) > 0);
	close(ends[0]);
	assert_string_equal(said,
			    "petal: waits for petald in '/first' to answer\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			begin__keeps_the_name_that_the_caller_overwrites),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
