/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests what fabric/cli/pipeline/crew.h promises of those who die again and again: they are left
 * alone for a while, and nobody else is.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <unistd.h>

#include "fabric/cli/pipeline/crew.h"
#include "shm/clock.h"

static struct petal_pipeline_worker worker;
static struct cli_crew crew;
static uint64_t now_ns;

static void open_crew(unsigned workers)
{
	int board_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);

	worker = (struct petal_pipeline_worker){
		.name = "w",
		.least = workers,
		.most = workers,
		.tries = 3,
		.timeout_ns = PETAL_S(1),
	};
	now_ns = petal_clock_now_ns();
	assert_ok(cli_crew_open(&crew, &worker, board_fd));
}

static void fit(const char *script)
{
	const char *const argv[] = { "/bin/sh", "-c", script, NULL };
	const struct petal_queue_counts counts = { 0 };

	assert_ok(cli_crew_fit(&crew, now_ns, &counts, argv));
}

static void poll_crew(void)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));

	nanosleep(&pause, NULL);
	cli_crew_poll(&crew, now_ns);
}

static void close_crew(void)
{
	cli_crew_close(&crew);
	close(crew.board_fd);
}

static void park__ends_by_itself(void **state)
{
	(void)state;
	open_crew(1);
	fit("exit 1");
	while (!cli_crew_is_parked(&crew))
		poll_crew();
	now_ns += PETAL_S(29);
	fit("exit 1");
	assert_int_equal(crew.count, 0);
	now_ns += PETAL_S(1);
	fit("exec sleep 1000");
	assert_int_equal(crew.count, 1);
	assert_false(cli_crew_is_parked(&crew));
	close_crew();
}

/* The first one is well, and the other one only dies. */
static void park__leaves_those_who_are_well(void **state)
{
	char *dir = petal_test_tmpdir();
	char script[512];

	(void)state;
	snprintf(script, sizeof(script),
		 "mkdir %s/first 2>/dev/null && exec sleep 1000; exit 1", dir);
	open_crew(2);
	fit(script);
	assert_int_equal(crew.count, 2);
	while (crew.count == 2)
		poll_crew();
	for (unsigned i = 0; i < 30; i++)
		poll_crew();
	assert_int_equal(crew.count, 1);
	assert_false(cli_crew_is_parked(&crew));
	close_crew();
	petal_test_tmpdir_remove(dir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(park__ends_by_itself),
		cmocka_unit_test(park__leaves_those_who_are_well),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
