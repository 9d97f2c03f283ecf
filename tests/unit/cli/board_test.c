/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests what fabric/cli/pipeline/board.h promises of workers at work on what no queue shows: each
 * is counted at its place, until it says otherwise or dies.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/cli/pipeline/board.h"

#define AT 3u /* the place of all of them */

static struct cli_board board;

/* A process that is busy, and no longer so when it reads a byte. */
static _Noreturn void work(int says, int reads)
{
	struct cli_board own;
	char byte = 0;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (cli_board_attach(fcntl(board.segment.fd, F_DUPFD_CLOEXEC, 0),
			     &own) < 0)
		_exit(1);
	cli_board_say_busy(&own, AT, true);
	while (write(says, &byte, 1) == 1 && read(reads, &byte, 1) == 1)
		cli_board_say_busy(&own, AT, false);
	_exit(0);
}

static void busy__are_counted_until_they_say_so_or_die(void **state)
{
	int says[2], reads[2];
	pid_t pids[5];
	char byte = 0;

	(void)state;
	assert_ok(cli_board_open(&board));
	assert_ok(pipe(says));
	assert_ok(pipe(reads));
	for (unsigned i = 0; i < 5; i++) {
		assert_int_equal(cli_board_busy(&board, AT), i);
		pids[i] = fork();
		if (pids[i] == 0)
			work(says[1], reads[0]);
		assert_int_equal(read(says[0], &byte, 1), 1);
	}
	assert_int_equal(cli_board_busy(&board, AT), 5);
	assert_int_equal(cli_board_busy(&board, AT - 1), 0);
	assert_int_equal(cli_board_busy(&board, AT + 1), 0);

	assert_int_equal(write(reads[1], &byte, 1), 1);
	assert_int_equal(read(says[0], &byte, 1), 1);
	assert_int_equal(cli_board_busy(&board, AT), 4);

	for (unsigned i = 0; i < 5; i++) {
		kill(pids[i], SIGKILL);
		waitpid(pids[i], NULL, 0);
	}
	assert_int_equal(cli_board_busy(&board, AT), 0);
	petal_segment_close(&board.segment);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(busy__are_counted_until_they_say_so_or_die),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
