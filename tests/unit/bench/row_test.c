/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lines of the bench programs: the keys that readers rely on, in their
 * order, and strings and numbers that stay JSON whatever is in them.
 *
 * There is no harder way to run it: it prints to memory.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <errno.h>
#include <math.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "bench/method/row.h"

struct fixture {
	char *text;
	size_t size;
	struct petal_row_sink sink;
	struct petal_row row;
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	if (!f)
		return -1;
	f->sink.out = open_memstream(&f->text, &f->size);
	f->sink.json = true;
	petal_row_init(&f->row, "rpc");
	*state = f;
	return f->sink.out ? 0 : -1;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	fclose(f->sink.out);
	free(f->text);
	free(f);
	return 0;
}

static const char *printed(struct fixture *f)
{
	assert_int_equal(petal_row_print(&f->sink, &f->row), 0);
	return f->text;
}

static void ticks__json_has_what_is_not_empty(void **state)
{
	static const unsigned ticks[] = { 0, 2, 0, 0, 1 };
	struct fixture *f = *state;

	f->row.question = "primary";
	f->row.impl = "petal";
	assert_int_equal(
		petal_row_ticks_print(&f->sink, &f->row, ticks, 5, 1000000), 0);
	assert_string_equal(
		f->text, "{\"ticks\":{\"bench\":\"rpc\",\"case\":\"primary\","
			 "\"impl\":\"petal\",\"level\":\"none\","
			 "\"tick_ns\":1000000,\"counts\":[[1,2],[4,1]]}}\n");
}

static void ticks__text_is_a_bar_for_each(void **state)
{
	static const unsigned ticks[] = { 2, 0, 0, 200 };
	struct fixture *f = *state;
	char bar[61];

	memset(bar, '#', 60);
	bar[60] = '\0';
	f->sink.json = false;
	assert_int_equal(
		petal_row_ticks_print(&f->sink, &f->row, ticks, 4, 5000000), 0);
	assert_non_null(strstr(f->text, "0 ms     2  #\n"));
	assert_non_null(strstr(f->text, "        ...\n"));
	assert_non_null(strstr(f->text, "15 ms   200  "));
	assert_non_null(strstr(f->text, bar));
}

static void print__json_has_every_key_in_order(void **state)
{
	struct fixture *f = *state;

	f->row.impl = "af_unix";
	f->row.peer = true;
	f->row.bytes = 256;
	f->row.rounds = 10;
	f->row.n = 3;
	f->row.p50_ns = 1;
	f->row.p99_ns = 2;
	f->row.p999_ns = 3;
	f->row.max_ns = 4;
	f->row.msgs_per_s = 1.5;
	f->row.cpu_ns_per_msg = 2;
	f->row.floor_ratio = 0.9999996;
	f->row.version = "v";
	f->row.note = "n";
	assert_string_equal(
		printed(f),
		"{\"bench\":\"rpc\",\"case\":\"\",\"impl\":\"af_unix\","
		"\"peer\":true,\"floor\":false,\"bytes\":256,\"producers\":1,"
		"\"consumers\":1,\"window\":1,\"wait\":\"sleep\","
		"\"level\":\"none\",\"rounds\":10,\"n\":3,\"p50_ns\":1,"
		"\"p99_ns\":2,\"p999_ns\":3,\"max_ns\":4,\"msgs_per_s\":1.500,"
		"\"cpu_ns_per_msg\":2.000,\"floor_ratio\":1.000000,"
		"\"version\":\"v\",\"note\":\"n\"}\n");
}

static void usl__json_has_every_key_in_order(void **state)
{
	const struct petal_usl usl = {
		.lambda = 5e6, .sigma = 0.25, .kappa = 0.0000015, .error = 0.125
	};
	struct fixture *f = *state;

	f->row.impl = "ck_ring";
	f->row.peer = true;
	f->row.bytes = 64;
	assert_int_equal(petal_row_usl_print(&f->sink, &f->row, 5, &usl), 0);
	assert_string_equal(
		f->text,
		"{\"usl\":{\"bench\":\"rpc\",\"case\":\"\",\"impl\":\"ck_ring\","
		"\"peer\":true,\"bytes\":64,\"window\":1,\"wait\":\"sleep\","
		"\"points\":5,\"lambda_per_s\":5000000.000,"
		"\"sigma\":0.250000,\"kappa\":0.000002,\"error\":0.125}}\n");
}

static void print__json_escapes_what_it_cannot_hold(void **state)
{
	struct fixture *f = *state;

	f->row.note = "a \"b\" \\ \n\x01 \xc3\xa9";
	assert_non_null(strstr(printed(f), "\"note\":\"a \\\"b\\\" \\\\ "
					   "\\u000a\\u0001 \xc3\xa9\"}\n"));
}

static void print__numbers_that_json_lacks_become_zero(void **state)
{
	struct fixture *f = *state;

	f->row.msgs_per_s = (double)INFINITY;
	f->row.cpu_ns_per_msg = (double)NAN;
	f->row.floor_ratio = -1;
	assert_non_null(strstr(printed(f), "\"msgs_per_s\":0.000,"
					   "\"cpu_ns_per_msg\":0.000,"
					   "\"floor_ratio\":0.000000,"));
}

static void
print__text_has_one_heading_and_a_dash_for_what_did_not_run(void **state)
{
	struct fixture *f = *state;
	const char *text;

	f->sink.json = false;
	f->row.impl = "grpc-tcp";
	f->row.note = "not run: no gRPC";
	printed(f);
	printed(f);
	assert_int_equal(petal_row_finish(&f->sink), 0);
	text = f->text;
	assert_non_null(strstr(text, "p50"));
	assert_null(strstr(strstr(text, "p50") + 1, "p50"));
	assert_non_null(strstr(text, " -   1\n"));
	assert_non_null(strstr(text, "\n  1 not run: no gRPC\n"));
	assert_null(strstr(text, "\n  2 "));
}

static void print_timed(struct fixture *f, const char *impl, const char *wait,
			uint64_t p50_ns)
{
	f->sink.json = false;
	f->row.impl = impl;
	f->row.peer = strncmp(impl, "petal", 5) != 0;
	f->row.wait = wait;
	f->row.bytes = 64;
	f->row.n = 1;
	f->row.p50_ns = f->row.max_ns = p50_ns;
	printed(f);
}

static void finish__headline_takes_the_best_peer_that_waits_alike(void **state)
{
	struct fixture *f = *state;

	print_timed(f, "petal", "sleep", 20000);
	print_timed(f, "slow", "sleep", 90000);
	print_timed(f, "best", "sleep", 10000);
	print_timed(f, "spinner", "spin", 1000);
	assert_int_equal(petal_row_finish(&f->sink), 0);
	for (char *at = f->text; (at = strchr(at, '\n'));)
		*at = ' ';
	assert_non_null(strstr(f->text, "petal takes 20.0 us"));
	assert_non_null(strstr(f->text, "2.0 times as slow as best"));
	assert_null(strstr(f->text, "as spinner"));
}

/* Prints a row with a time, a rate and a CPU time that all grow or fall with @ns. */
static void print_case(struct fixture *f, const char *question,
		       const char *impl, const char *level, unsigned parties,
		       uint64_t ns)
{
	f->sink.json = false;
	f->row.question = question;
	f->row.impl = impl;
	f->row.level = level;
	f->row.consumers = parties;
	f->row.n = 1;
	f->row.p50_ns = ns;
	f->row.cpu_ns_per_msg = (double)ns;
	f->row.msgs_per_s = 1e9 / (double)ns;
	printed(f);
}

/* Returns all that was printed since the last call, in one line. */
static const char *finished(struct fixture *f, size_t *at)
{
	char *text;

	assert_int_equal(petal_row_finish(&f->sink), 0);
	text = f->text + *at;
	*at = f->size;
	for (char *end = text; (end = strchr(end, '\n'));)
		*end = ' ';
	return text;
}

static void finish__headline_answers_the_question_of_its_bench(void **state)
{
	/* Each bench prints a faster row first, which does not answer its question. */
	static const struct {
		const char *bench;
		const char *first[3], *second[3]; /* case, name, level */
		const char *expected;
	} benches[] = {
		/* clang-format off */
		{ "failover", { "idle", "petal", "none" }, { "primary", "petal", "mem2" },
		  "of the primary, the ring acknowledges again in 8.00 us." },
		{ "failover", { "primary-16M", "petal", "mem2" },
		  { "primary-512M", "petal", "mem2" },
		  "acknowledges again in 8.00 us." },
		{ "idle", { "", "petal-patient", "none" }, { "", "petal", "none" },
		  "idle node uses 8.00 us of CPU time" },
		{ "queue", { "w1", "petal", "memory" }, { "w1", "petal-worker", "memory" },
		  "petal-worker takes 8.00 us" },
		{ "front", { "w1", "petal-local", "mem2" }, { "w1", "petal-front", "mem2" },
		  "petal-front takes 8.00 us" },
		{ "crowd", { "w1", "petal-front", "mem2" }, { "w1", "petal-crowded", "mem2" },
		  "While 9 clients wait, a message of another client takes 8.00 us. That is 4.0 " },
		{ "ladder", { "w1", "put", "none" }, { "w1", "put", "mem2" }, "mem2 in 8.00 us" },
		{ "load", { "peak", "petal-spsc", "none" }, { "90%", "petal-spsc", "none" },
		  "is 8.00 us late" },
		{ "backlog", { "failover", "petal", "mem2" }, { "failover", "petal", "mem2" },
		  "a failover takes 8.00 us. That is 4.0 times as slow as one full ring" },
		{ "encrypt", { "w1", "plaintext", "mem2" }, { "w1", "encrypted", "mem2" },
		  "encrypted takes 8.00 us in the median. That is 4.0 times as slow as plaintext" },
		{ "wake", { "", "eventfd", "none" }, { "", "petal-doorbell", "none" },
		  "doorbells in 8.00 us" },
		{ "rpc", { "", "petal-channel", "none" }, { "", "petal-channel-fd", "none" },
		  "sleeping processes, a call through a channel takes 8.00 us" },
		/* clang-format on */
	};
	struct fixture *f = *state;
	size_t at = 0;

	f->row.wait = "sleep";
	f->row.note = "one; 9 clients wait; three";
	for (size_t i = 0; i < sizeof(benches) / sizeof(*benches); i++) {
		const char *const *first = benches[i].first,
				  *const *second = benches[i].second;
		const char *text;

		f->row.bench = benches[i].bench;
		print_case(f, first[0], first[1], first[2], 1, 2000);
		print_case(f, second[0], second[1], second[2], 64, 8000);
		text = finished(f, &at);
		if (!strstr(text, benches[i].expected) ||
		    strstr(text, "takes 2.00 us"))
			fail_msg("%s: %s", benches[i].bench, text);
	}
}

/* A machine that changes its speed makes the medians of all samples disagree with the rounds. */
static void finish__verdict_has_the_paired_ratio_and_the_tail(void **state)
{
	struct fixture *f = *state;
	size_t at = 0;

	f->row.bench = "rpc";
	f->row.wait = "sleep";
	f->row.rounds = 3;
	f->row.p99_ns = 9000;
	f->row.floor_ratio = 2;
	f->row.floor_ratio_min = 1;
	f->row.floor_ratio_max = 2.5;
	print_case(f, "", "petal-channel-fd", "none", 1, 1000);
	f->row.peer = true;
	f->row.p99_ns = 30000;
	f->row.floor_ratio = f->row.floor_ratio_min = 3;
	f->row.floor_ratio_max = 4;
	print_case(f, "", "tcp", "none", 1, 8000);
	assert_non_null(strstr(
		finished(f, &at),
		"1.5 times as fast as tcp (8.00 us, p99 30.0 us; range 1.2 to 4.0). "
		"The p99 of petal-channel-fd is 9.00 us."));
}

static void finish__no_line_is_wider_than_100_columns(void **state)
{
	struct fixture *f = *state;
	char note[400] = "";

	memset(note, 'x', sizeof(note) - 1);
	note[50] = ' ';
	f->row.note = note;
	f->row.question = "a-case-with-a-very-long-name";
	f->row.msgs_per_s = 999.9e6;
	f->row.cpu_ns_per_msg = 999999;
	f->row.floor_ratio = 123456789;
	print_timed(f, "petal-with-a-long-name", "sleep", 999999999999);
	assert_int_equal(petal_row_finish(&f->sink), 0);
	for (const char *at = f->text; *at; at = strchr(at, '\n') + 1)
		assert_in_range(strcspn(at, "\n"), 0, 100);
}

static void print__full_disk_is_reported(void **state)
{
	struct fixture *f = *state;
	FILE *full = fopen("/dev/full", "we");

	if (!full)
		skip();
	fclose(f->sink.out);
	f->sink.out = full;
	assert_int_equal(petal_row_print(&f->sink, &f->row), -ENOSPC);
}

static void take__histogram_gives_the_percentiles(void **state)
{
	struct fixture *f = *state;
	struct petal_histogram *h = malloc(sizeof(*h));

	assert_non_null(h);
	petal_histogram_init(h);
	for (uint64_t i = 1; i <= 200; i++)
		petal_histogram_record(h, i);
	petal_row_take(&f->row, h);
	free(h);
	assert_int_equal(f->row.n, 200);
	assert_int_equal(f->row.p50_ns, 100);
	assert_int_equal(f->row.p99_ns, 198);
	assert_int_equal(f->row.p999_ns, 200);
	assert_int_equal(f->row.max_ns, 200);
	assert_non_null(
		strstr(printed(f),
		       "\"mean_ns\":100.500,\"deviation_ns\":57.734,"
		       "\"percentiles\":[[0,1],[250000,50],[500000,100],"));
	assert_non_null(strstr(f->text, ",[995000,199],[1000000,200]]}\n"));
}

static void machine__json_has_every_key_in_order(void **state)
{
	static const char *const keys[] = { "{\"machine\":{\"cpu\":\"",
					    "\",\"cpus\":",
					    ",\"kernel\":\"",
					    "\",\"hugepages\":",
					    ",\"date\":\"2",
					    "Z\",\"commit\":\"",
					    "\"}}\n" };
	struct fixture *f = *state;
	const char *at;

	assert_int_equal(petal_row_machine_print(&f->sink), 0);
	at = f->text;
	for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++) {
		at = strstr(at, keys[i]);
		assert_non_null(at);
		at += strlen(keys[i]);
	}
	assert_int_equal(*at, '\0');
}

static void machine__names_other_programs_on_its_cpus(void **state)
{
	struct fixture *f = *state;
	cpu_set_t all, one;
	pid_t other;
	int err;

	assert_int_equal(sched_getaffinity(0, sizeof(all), &all), 0);
	CPU_ZERO(&one);
	CPU_SET(sched_getcpu(), &one);
	assert_int_equal(sched_setaffinity(0, sizeof(one), &one), 0);
	other = fork();
	assert_true(other >= 0);
	if (other == 0)
		for (alarm(30);;)
			;
	err = petal_row_machine_print(&f->sink);
	kill(other, SIGKILL);
	waitpid(other, NULL, 0);
	sched_setaffinity(0, sizeof(all), &all);
	assert_int_equal(err, 0);
	assert_non_null(strstr(f->text, ",\"busy\":true,"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	static const struct CMUnitTest tests[] = {
		TEST(ticks__json_has_what_is_not_empty),
		TEST(ticks__text_is_a_bar_for_each),
		TEST(print__json_has_every_key_in_order),
		TEST(usl__json_has_every_key_in_order),
		TEST(print__json_escapes_what_it_cannot_hold),
		TEST(print__numbers_that_json_lacks_become_zero),
		TEST(print__text_has_one_heading_and_a_dash_for_what_did_not_run),
		TEST(finish__headline_takes_the_best_peer_that_waits_alike),
		TEST(finish__headline_answers_the_question_of_its_bench),
		TEST(finish__verdict_has_the_paired_ratio_and_the_tail),
		TEST(finish__no_line_is_wider_than_100_columns),
		TEST(print__full_disk_is_reported),
		TEST(take__histogram_gives_the_percentiles),
		TEST(machine__json_has_every_key_in_order),
		TEST(machine__names_other_programs_on_its_cpus),
	};
#undef TEST

	return cmocka_run_group_tests(tests, NULL, NULL);
}
