/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the file of a pipeline says: what an acknowledgement waits for, for all queues and
 * for each; where a worker runs, and how much it takes from which queue.
 */
#include "tests/check.h"

#include "fabric/cli/pipeline/cycle.h"
#include "fabric/cli/pipeline/plan.h"

#define BEGIN "[pipeline]\nqueues = clicks, mails, bills\nnodes = /n\n"
#define END "[worker count]\ntake = clicks\ncommand = wc\n"

static struct cli_plan plan;
static char error[PETAL_SETTINGS_ERROR_BYTES];

static int load_as(const char *name, const char *text)
{
	char *dir = petal_test_tmpdir(), path[PATH_MAX];
	FILE *file;
	int err;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	file = fopen(path, "we");
	assert_non_null(file);
	fputs(text, file);
	fclose(file);
	err = cli_plan_load(path, &plan, error);
	petal_test_tmpdir_remove(dir);
	return err;
}

static int load(const char *text)
{
	return load_as("plan", text);
}

static void assert_ring(const char *name, const char *ring, const char *old)
{
	assert_ok(load_as(name, BEGIN END));
	assert_string_equal(plan.ring, ring);
	assert_string_equal(plan.old_ring, old);
}

/* Two files that share nodes have messages of their own. */
static void ring__has_a_name_that_no_other_file_has(void **state)
{
	char eu[sizeof(plan.ring)];

	(void)state;
	assert_ring("orders.pipeline", "orders", "");
	assert_ring("my_orders", "my-orders", "");
	assert_ring(".pipeline", "pipeline", "");
	assert_ok(load_as("orders.eu.pipeline", BEGIN END));
	assert_string_equal(plan.old_ring, "orders");
	assert_true(strncmp(plan.ring, "orders-eu-", 10) == 0);
	strcpy(eu, plan.ring);
	assert_ok(load_as("orders.us.pipeline", BEGIN END));
	assert_string_not_equal(plan.ring, eu);
	assert_ok(load_as("the-orders-of-all-our-customers-eu.p", BEGIN END));
	strcpy(eu, plan.ring);
	assert_int_equal(strlen(eu), 31);
	assert_ok(load_as("the-orders-of-all-our-customers-us.p", BEGIN END));
	assert_string_not_equal(plan.ring, eu);
	/* With petalds of its own nobody else is there. */
	assert_ok(load_as("orders.eu.pipeline",
			  "[pipeline]\nqueues = clicks\n" END));
	assert_string_equal(plan.ring, "orders");
}

/* Numbers of a ring stay, to which a queue was added behind that of the dead. */
static void arrange__gives_the_numbers_of_the_ring(void **state)
{
	const struct petal_queue_geometry ring[] = {
		{ .name = "mails" }, { .name = "clicks" }, { .name = "dead" },
		{ .name = "bills" }, { .name = "others" },
	};
	const struct cli_pipeline *pipeline = &plan.pipeline;

	(void)state;
	assert_ok(load(BEGIN "[queue bills]\nalarm_ready = 7\n" END
			     "put = bills\n"));
	for (unsigned twice = 0; twice < 2; twice++) {
		assert_null(cli_plan_arrange(&plan, ring, 5));
		assert_int_equal(
			petal_graph_queue(CLI_GRAPH(pipeline), "mails"), 1);
		assert_int_equal(pipeline->workers[0].inputs[0], 2);
		assert_int_equal(petal_graph_dead(CLI_GRAPH(pipeline)), 3);
		assert_int_equal(pipeline->workers[0].outputs[0], 4);
		assert_int_equal(plan.alarms[3].ready, 7);
		assert_ok(cli_plan_check(&plan, error));
	}
	/* The next ring need not have a queue that the file does not name. */
	assert_null(cli_plan_arrange(&plan, ring, 4));
	assert_int_equal(petal_graph_queue(CLI_GRAPH(pipeline), "others"), 0);
	/* A ring that lacks a queue of the file changes nothing. */
	assert_string_equal(cli_plan_arrange(&plan, ring, 3), "bills");
	assert_int_equal(pipeline->workers[0].outputs[0], 4);
	assert_ok(load(BEGIN END));
	assert_string_equal(cli_plan_arrange(&plan, ring, 2), "bills");
	assert_int_equal(petal_graph_dead(CLI_GRAPH(pipeline)), 4);
}

static enum petal_level level(const char *a, const char *b)
{
	const uint32_t queues[] = {
		petal_graph_queue(CLI_GRAPH(&plan.pipeline), a),
		petal_graph_queue(CLI_GRAPH(&plan.pipeline), b)
	};

	return cli_plan_level(&plan, queues, 2);
}

static void level__is_the_queues_own_or_that_of_all(void **state)
{
	(void)state;
	assert_ok(load(BEGIN
		       "level = disk3\n[queue clicks]\nlevel = none\n" END));
	assert_int_equal(level("clicks", "clicks"), PETAL_LEVEL_NONE);
	assert_int_equal(level("mails", "mails"), PETAL_LEVEL_DISK3);
	assert_int_equal(level("dead", "dead"), PETAL_LEVEL_DISK3);
}

static void level__of_all_queues_is_the_minimum_of_the_ring(void **state)
{
	(void)state;
	assert_ok(load(BEGIN "level = disk2\n" END));
	assert_int_equal(plan.least_level, PETAL_LEVEL_DISK2);
	assert_ok(load(BEGIN "level = disk2\nleast_level = mem2\n" END));
	assert_int_equal(plan.least_level, PETAL_LEVEL_MEM2);
	assert_ok(load(BEGIN
		       "level = disk2\n[queue clicks]\nlevel = mem2\n" END));
	assert_int_equal(plan.least_level, PETAL_LEVEL_MEM2);
}

static void level__of_several_queues_promises_what_each_does(void **state)
{
	(void)state;
	assert_ok(load(BEGIN "[queue mails]\nlevel = mem3\n"
			     "[queue bills]\nlevel = disk2\n" END));
	assert_int_equal(level("clicks", "mails"), PETAL_LEVEL_MEM3);
	assert_int_equal(level("bills", "clicks"), PETAL_LEVEL_DISK2);
	assert_int_equal(level("mails", "bills"), PETAL_LEVEL_DISK3);
	assert_int_equal(level("bills", "mails"), PETAL_LEVEL_DISK3);
}

static void level__of_at_most_once_survives_a_power_cut(void **state)
{
	(void)state;
	assert_ok(load(BEGIN END));
	assert_int_equal(cli_plan_worker_level(&plan, 0), PETAL_LEVEL_MEM2);
	assert_ok(load(BEGIN END "delivery = at-most-once\n"));
	assert_int_equal(cli_plan_worker_level(&plan, 0), PETAL_LEVEL_DISK2);
}

static void level__that_is_none_is_refused(void **state)
{
	(void)state;
	assert_true(load(BEGIN "[queue mails]\nlevel = disk9\n" END) < 0);
	assert_non_null(strstr(error, "disk9"));
}

static int load_cpus(const char *list)
{
	char text[256];

	snprintf(text, sizeof(text), BEGIN END "cpus = %s\n", list);
	return load(text);
}

static void cpus__are_those_of_the_list(void **state)
{
	const cpu_set_t *cpus = &plan.workers[0].cpus;

	(void)state;
	assert_ok(load_cpus("0-2, 1023"));
	assert_int_equal(CPU_COUNT(cpus), 4);
	assert_true(CPU_ISSET(0, cpus) && CPU_ISSET(1, cpus) &&
		    CPU_ISSET(2, cpus) && CPU_ISSET(1023, cpus));
}

static void cpus__that_no_host_has_are_refused(void **state)
{
	static const char *const lists[] = { "1024", "10000", "0-10000", "-1",
					     "2-1",  "0-1-2", "all" };

	(void)state;
	for (unsigned i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		assert_true(load_cpus(lists[i]) < 0);
		assert_non_null(strstr(error, lists[i]));
	}
	assert_true(load_cpus("0\ncpus = 1") < 0);
}

static int load_take(const char *list)
{
	char text[256];

	snprintf(text, sizeof(text),
		 BEGIN "[worker count]\ncommand = wc\ntake = %s\n", list);
	return load(text);
}

static void take__has_a_share_for_each_queue_or_for_none(void **state)
{
	const struct petal_pipeline_worker *worker = &plan.pipeline.workers[0];

	(void)state;
	assert_ok(load_take("mails 3, clicks\t 1000"));
	assert_int_equal(worker->input_count, 2);
	assert_int_equal(worker->inputs[0], 2);
	assert_int_equal(worker->input_shares[0], 3);
	assert_int_equal(worker->inputs[1], 1);
	assert_int_equal(worker->input_shares[1], 1000);
	assert_false(worker->is_route);
	assert_ok(load_take("mails, clicks"));
	assert_int_equal(worker->input_count, 2);
	assert_int_equal(worker->input_shares[0], 0);
	assert_int_equal(worker->input_shares[1], 0);
}

static void take__refuses_other_shares_in_one_sentence(void **state)
{
	static const char *const lists[] = {
		"mails 3, clicks",   "mails 3, clicks 0", "mails 0, clicks 0",
		"mails 1001",        "mails -1",          "mails 3 4",
		"mails 3, clicks x",
	};
	char expected[256];

	(void)state;
	for (unsigned i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		assert_outcome(load_take(lists[i]), -EINVAL);
		snprintf(expected, sizeof(expected),
			 "[worker count] takes from '%s', expected up to 4 of "
			 "clicks, mails, bills, all with a share of 1 to 1000 "
			 "or none",
			 lists[i]);
		assert_non_null(strstr(error, expected));
	}
	assert_outcome(load_take("mails 3, mails 1"), -EINVAL);
	assert_non_null(strstr(error, "two shares for queue 'mails'"));
}

static void load__names_what_an_editor_hides(void **state)
{
	static const char *const rows[][2] = {
		{ "[pipeline]\rqueues = a\r", "a carriage return alone" },
		{ "[pipeline]\nqueues\xe2\x80\x8b= a\n",
		  "line 2 has a zero-width space" },
		{ "[pipeline]\nqueues\xc2\xa0= q\n",
		  "line 2 has a no-break space" },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		assert_outcome(load(rows[i][0]), -EINVAL);
		assert_non_null(strstr(error, rows[i][1]));
	}
}

static void load__takes_lines_as_people_type_them(void **state)
{
	const struct petal_pipeline_worker *worker = &plan.pipeline.workers[0];

	(void)state;
	assert_ok(load(BEGIN "  [Worker Count] ; ours\r\n"
			     "  COMMAND =\xc2\xa0\"wc\" # a ; b\r\n"
			     "  Take= mails\xc2\xa0"
			     "3, clicks 1 ; most\n"
			     "put = \"bills\" # all\n"));
	assert_string_equal(error, "");
	assert_string_equal(worker->name, "Count");
	assert_string_equal(plan.workers[0].command, "\"wc\" # a ; b");
	assert_int_equal(worker->input_count, 2);
	assert_int_equal(worker->input_shares[0], 3);
	assert_ok(load(
		"[pipeline]\nqueues = a\nnodes = petal://127.0.0.1 #prod\n"));
}

static void load__ends_although_the_text_does_not(void **state)
{
	static const char *const rows[][2] = {
		{ "yes 'a = b'", ":1: a section is" },
		{ "yes", "line 1 is neither" },
		{ "yes '# a'", "too many lines" },
	};
	char path[32];

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		FILE *text = popen(rows[i][0], "re"); /* NOLINT(cert-env33-c) */

		snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(text));
		assert_outcome(cli_plan_load(path, &plan, error), -EINVAL);
		assert_non_null(strstr(error, rows[i][1]));
		pclose(text);
	}
}

static char long_text[1 << 16];

#define ADD(...)                                \
	snprintf(long_text + strlen(long_text), \
		 sizeof(long_text) - strlen(long_text), __VA_ARGS__)

/* Each worker leads from one queue to the next, so there are more than 11^22 paths. */
static int load_wide(unsigned queues, unsigned workers, const char *more)
{
	long_text[0] = '\0';
	ADD("[pipeline]\n%s\nqueues = a-queue-with-a-long-name-0", more);
	for (unsigned i = 1; i < queues; i++)
		ADD(", a-queue-with-a-long-name-%u", i);
	for (unsigned i = 0; i < workers; i++)
		ADD("\n[worker w%u]\ncommand = cat\ntake = "
		    "a-queue-with-a-long-name-%u\nput = "
		    "a-queue-with-a-long-name-%u",
		    i, i % (queues - 1), i % (queues - 1) + 1);
	return load(long_text);
}

static void load__takes_23_queues_and_256_workers(void **state)
{
	(void)state;
	assert_ok(load_wide(23, 256, ""));
	assert_int_equal(plan.pipeline.workers[255].outputs[0], 255 % 22 + 2);
	assert_int_equal(petal_graph_dead(CLI_GRAPH(&plan.pipeline)), 24);
	/* A worker may take 55 s. */
	assert_ok(load_wide(23, 256, "within_ms = 1210000"));
	assert_outcome(load_wide(23, 256, "within_ms = 1209999"), -EINVAL);
	assert_non_null(strstr(error, "may take 1210000 ms"));
	assert_outcome(load_wide(24, 1, ""), -EINVAL);
	assert_non_null(strstr(error, "expected 1 to 23 names"));
	assert_outcome(load_wide(23, 257, ""), -EINVAL);
	assert_non_null(strstr(error, "at most 256 workers"));
	assert_ok(load(BEGIN END "count = 256\n"));
	assert_outcome(load(BEGIN END "count = 257\n"), -EINVAL);
}

/* The search has been at 'b' before, by a shorter path. */
static void within__counts_the_longest_path(void **state)
{
	(void)state;
	assert_outcome(
		load("[pipeline]\nqueues = b, a, c\nwithin_ms = 109999\n"
		     "[worker v]\ntake = b\nput = c\ncommand = cat\n[worker "
		     "w]\ntake = a\nput = b\ncommand = cat\n"),
		-EINVAL);
	assert_non_null(strstr(error, "a > w > b > v > c may take 110000 ms"));
}

static void load__takes_long_lines(void **state)
{
	const unsigned most = PETAL_SETTINGS_LINE_MAX - strlen("command = ");
	const unsigned lengths[] = { 186, 187, 188, 189, 190, 191, most };

	(void)state;
	for (unsigned i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
		long_text[0] = '\0';
		ADD(BEGIN
		    "#%0300d\n[worker w]\ncommand = %0*d ; b\ntake =%300s\r\n",
		    0, (int)lengths[i] - 4, 7, "mails");
		assert_ok(load(long_text));
		assert_int_equal(strlen(plan.workers[0].command), lengths[i]);
		assert_string_equal(plan.workers[0].command + lengths[i] - 5,
				    "7 ; b");
		assert_string_equal(plan.workers[0].take, "mails");
	}
	long_text[0] = '\0';
	ADD(BEGIN "[worker w]\ncommand = %0*d\n", (int)most + 1, 0);
	assert_outcome(load(long_text), -EINVAL);
	assert_non_null(strstr(error, ":5: the line is longer than 4000"));
}

static void times__last_up_to_14_days(void **state)
{
	(void)state;
	assert_ok(load(BEGIN "[queue clicks]\nlease_ms = 1209600000\n" END
			     "timeout_ms = 1209599999\n"));
	assert_true(plan.pipeline.queues[0].lease_ns == PETAL_S(1209600));
	assert_outcome(load(BEGIN "[queue clicks]\nlease_ms = 1209600001\n"),
		       -EINVAL);
}

#define ROUND \
	END "put = mails\n[worker back]\ntake = mails\nput = clicks\ncommand = cat\n"

static void cycle__needs_a_worker_that_says_so(void **state)
{
	(void)state;
	assert_outcome(load(BEGIN ROUND), -EINVAL);
	assert_non_null(strstr(error, "expected 'cycle = yes'"));
	assert_ok(load(BEGIN ROUND "cycle = yes\n"));
	assert_outcome(
		load(BEGIN ROUND
		     "cycle = yes\n[worker other]\ntake = bills\nput = bills\ncommand = cat\n"),
		-EINVAL);
	assert_non_null(strstr(error, "bills > other > bills is a cycle"));
	assert_outcome(load(BEGIN "within_ms = 999999\n" ROUND "cycle = yes\n"),
		       -EINVAL);
	assert_non_null(strstr(error, "expected no within_ms"));
}

static void cycle__that_stands_still_is_told_once(void **state)
{
	static const struct {
		unsigned second, done, ready, leased;
		bool is_full;
		enum cli_cycle_news news;
	} rows[] = {
		{ 1, 0, 9, 0, true, CLI_CYCLE_NOTHING },
		{ 3, 0, 9, 0, true, CLI_CYCLE_STANDS },
		{ 20, 0, 9, 0, true, CLI_CYCLE_NOTHING },
		{ 21, 0, 9, 0, true, CLI_CYCLE_HOPELESS },
		{ 24, 1, 9, 1, true, CLI_CYCLE_MOVES },
		/* A slow message gets its time. */
		{ 125, 1, 9, 1, true, CLI_CYCLE_NOTHING },
		{ 126, 1, 9, 1, false, CLI_CYCLE_STANDS },
		{ 999, 1, 9, 1, false, CLI_CYCLE_NOTHING },
		{ 1000, 1, 0, 0, true, CLI_CYCLE_MOVES },
		{ 2000, 1, 0, 0, true, CLI_CYCLE_NOTHING },
	};
	struct cli_cycle cycle = { 0 };

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		const struct cli_cycle_sample sample = {
			rows[i].done, rows[i].ready, rows[i].leased,
			rows[i].is_full, PETAL_S(100)
		};

		assert_int_equal(cli_cycle_look(&cycle, PETAL_S(rows[i].second),
						&sample),
				 rows[i].news);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(arrange__gives_the_numbers_of_the_ring),
		cmocka_unit_test(load__takes_23_queues_and_256_workers),
		cmocka_unit_test(load__takes_long_lines),
		cmocka_unit_test(within__counts_the_longest_path),
		cmocka_unit_test(times__last_up_to_14_days),
		cmocka_unit_test(cycle__needs_a_worker_that_says_so),
		cmocka_unit_test(cycle__that_stands_still_is_told_once),
		cmocka_unit_test(load__names_what_an_editor_hides),
		cmocka_unit_test(load__takes_lines_as_people_type_them),
		cmocka_unit_test(load__ends_although_the_text_does_not),
		cmocka_unit_test(ring__has_a_name_that_no_other_file_has),
		cmocka_unit_test(level__is_the_queues_own_or_that_of_all),
		cmocka_unit_test(
			level__of_all_queues_is_the_minimum_of_the_ring),
		cmocka_unit_test(
			level__of_several_queues_promises_what_each_does),
		cmocka_unit_test(level__of_at_most_once_survives_a_power_cut),
		cmocka_unit_test(level__that_is_none_is_refused),
		cmocka_unit_test(cpus__are_those_of_the_list),
		cmocka_unit_test(cpus__that_no_host_has_are_refused),
		cmocka_unit_test(take__has_a_share_for_each_queue_or_for_none),
		cmocka_unit_test(take__refuses_other_shares_in_one_sentence),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
