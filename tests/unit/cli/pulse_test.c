/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests what fabric/cli/pipeline/pulse.h promises: who asks is answered for as long as the worker
 * said, and then not before it is back; and hears how much was done, unless there was too little to
 * do.
 */
#include "tests/check.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fabric/cli/pipeline/pulse.h"

#define PATIENCE_MS 20000
#define SILENCE_MS 500

static struct cli_pulse pulse;

/* 0: no answer. */
static eventfd_t signs_within(int within_ms)
{
	struct pollfd wait = { .fd = CLI_PULSE_FD, .events = POLLIN };
	eventfd_t signs = 0;

	if (poll(&wait, 1, within_ms) == 1)
		assert_int_equal(eventfd_read(CLI_PULSE_FD, &signs), 0);
	return signs;
}

static eventfd_t ask(int within_ms)
{
	assert_int_equal(eventfd_write(CLI_PULSE_ASK_FD, 1), 0);
	return signs_within(within_ms);
}

static int start(void **state)
{
	(void)state;
	assert_int_equal(dup2(eventfd(0, EFD_NONBLOCK), CLI_PULSE_FD),
			 CLI_PULSE_FD);
	assert_int_equal(dup2(eventfd(0, EFD_NONBLOCK), CLI_PULSE_ASK_FD),
			 CLI_PULSE_ASK_FD);
	assert_ok(cli_pulse_start(&pulse));
	cli_pulse_expect(&pulse, PETAL_S(60));
	return 0;
}

static void expect__who_does_not_come_back_gives_no_answer(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 3; i++)
		assert_true(ask(PATIENCE_MS) > 0);
	cli_pulse_expect(&pulse, 0);
	assert_int_equal(ask(SILENCE_MS), 0);
	cli_pulse_expect(&pulse, PETAL_S(60));
	assert_true(signs_within(PATIENCE_MS) > 0);
}

static void end__what_is_done_is_counted_while_there_is_work(void **state)
{
	(void)state;
	/* Who waits keeps up with what there is. */
	usleep(10000);
	assert_true(ask(PATIENCE_MS) > 3 * CLI_PULSE_MESSAGE);
	cli_pulse_begin(&pulse);
	ask(PATIENCE_MS);
	sleep(1);
	for (unsigned i = 0; i < 3; i++) {
		cli_pulse_end(&pulse, i != 1);
		cli_pulse_begin(&pulse);
	}
	assert_int_equal(ask(PATIENCE_MS), 1 + 2 * CLI_PULSE_MESSAGE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			expect__who_does_not_come_back_gives_no_answer),
		cmocka_unit_test(
			end__what_is_done_is_counted_while_there_is_work),
	};

	return cmocka_run_group_tests(tests, start, NULL);
}
