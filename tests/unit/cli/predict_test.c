/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The predictions of petal sim, against queueing theory and sums that need no simulation. All seeds
 * are fixed.
 */
#include "tests/check.h"

#include <math.h>

#include "fabric/cli/predict/forecast.h"
#include "fabric/cli/predict/limit.h"
#include "shm/mix.h"

/* A commit takes no time in these files. */
#define BEGIN "[pipeline]\nqueues = a, b, c\n[sim]\ncommit_ms = 0\n"
#define RATE(rate) "[queue a]\nrate = " rate "\n"
#define EVEN(rate) RATE(rate) "arrivals = even\n"
#define W(wait) "[worker w]\ntake = a\nwait_ms = " wait "\n"

#define NO_BATCH "command = true\n"

#define assert_near(value, expected, share)                           \
	do {                                                          \
		double is = (value);                                  \
		if (!(fabs(is - (expected)) <= (expected) * (share))) \
			fail_msg("%s is %g, expected %g", #value, is, \
				 (double)(expected));                 \
	} while (0)

static struct cli_model model;
static struct cli_flow flow;
static char error[PETAL_SETTINGS_ERROR_BYTES], path[PATH_MAX];

static int load(const char *text, bool for_run)
{
	char *dir = petal_test_tmpdir();
	FILE *file;
	int err;

	snprintf(path, sizeof(path), "%s/<script>\xff.pipeline", dir);
	file = fopen(path, "we");
	assert_non_null(file);
	fputs(text, file);
	fclose(file);
	err = for_run ? cli_plan_load(path, &model.plan, error)
		      : cli_model_load(path, &model, error);
	petal_test_tmpdir_remove(dir);
	return err;
}

static void play(const char *text)
{
	struct cli_flow_options options = { .seed = 1, .work = UINT32_MAX };

	if (load(text, false) < 0)
		fail_msg("%s", error);
	options.for_ns = model.for_ns;
	assert_int_equal(cli_flow_run(&model, &options, &flow), 0);
}

static double mean_ms(const struct cli_flow_times *times)
{
	return times->sum_ns / (double)times->count / 1e6;
}

static double latency_ms(double share)
{
	return cli_flow_percentile_ns(&flow.latencies, share) / 1e6;
}

static void test_m_m_1(void **state)
{
	(void)state;
	play(BEGIN "seconds = 1500\n" RATE("50") W("10 exponential") NO_BATCH);
	/* The latency is exponential, with the mean 1 / (mu - lambda). */
	assert_near(mean_ms(&flow.latencies), 20, 0.04);
	assert_near(latency_ms(0.5), 20 * log(2), 0.04);
	assert_near(latency_ms(0.99), 20 * log(100), 0.06);
	assert_near(cli_flow_mean(&flow, &flow.workers[0].busy), 0.5, 0.02);
	/* Little's law, for the queue and for the whole. */
	assert_near(cli_flow_mean(&flow, &flow.queues[0].depth),
		    (double)flow.begun / 1.5e6 * mean_ms(&flow.queues[0].waits),
		    0.001);
	assert_near(cli_flow_mean(&flow, &flow.jobs),
		    (double)flow.begun / 1.5e6 * mean_ms(&flow.latencies),
		    0.001);
}

static void test_m_d_1_and_m_m_c(void **state)
{
	(void)state;
	/* Pollaczek and Khinchine: rho / (2 mu (1 - rho)). */
	play(BEGIN "seconds = 1000\n" RATE("50") W("10"));
	assert_near(mean_ms(&flow.queues[0].waits), 5, 0.04);
	/* Erlang C is 4/9 for a load of 2 on 3 servers. */
	play(BEGIN "seconds = 1000\n" RATE("100") W("20 exponential") NO_BATCH
	     "count = 3\n");
	assert_near(mean_ms(&flow.queues[0].waits), 20.0 * 4 / 9, 0.07);
}

static void test_processes_share_a_cpu(void **state)
{
	(void)state;
	/* With processor sharing, the mean is S / (1 - rho) for each distribution. */
	play(BEGIN "seconds = 1000\n[host h]\ncpu_count = 1\n" RATE(
		"50") "[worker w]\ntake = a\ncpu_ms = 10\ncount = 30\n");
	assert_near(mean_ms(&flow.latencies), 20, 0.04);
	assert_near(cli_flow_mean(&flow, &flow.cpus[0]), 0.5, 0.02);
}

static void test_spreads_and_timeouts(void **state)
{
	(void)state;
	play(BEGIN RATE("500") W("20 p99 100") "count = 64\n");
	assert_near(latency_ms(0.5), 20, 0.03);
	assert_near(latency_ms(0.99), 100, 0.06);
	play(BEGIN RATE("200")
		     W("10 to 30") "count = 64\ntimeout_ms = 25\ntries = 1\n");
	assert_near((double)flow.dead / (double)flow.ended, 0.25, 0.05);
}

static void test_retries_and_cycles(void **state)
{
	(void)state;
	play(BEGIN EVEN("200") W(
		"10") "count = 9\nfails = 50%\ntries = 2\nretry_ms = 100\n");
	assert_near((double)flow.dead / (double)flow.ended, 0.25, 0.05);
	assert_near(mean_ms(&flow.latencies), 10 + 110 / 2.0, 0.03);
	play(BEGIN EVEN("200") W(
		"10") "count = 9\nput = a, b\nresults = 0.5, 3\ncycle = yes\n");
	assert_near((double)flow.queues[1].put / 60, 200 * 2 * 3, 0.03);
}

static void test_batches_and_distance(void **state)
{
	(void)state;
	/* Five messages fill the 5 ms of a batch, and share a commit of 5 ms. */
	play("[pipeline]\nqueues = a\n[sim]\ncommit_ms = 5\nseconds = 5\n" EVEN(
		"1000") W("1"));
	assert_near((double)flow.ended / 5, 500, 0.01);
	play(BEGIN "[host far]\ndelay_ms = 5\n" EVEN("10") W("10"));
	assert_near(mean_ms(&flow.latencies), 30, 0.001);
}

static void test_a_full_ring_holds_producers(void **state)
{
	(void)state;
	play("[pipeline]\nqueues = a\nmemory = 64K\n" EVEN("200") W("10"));
	assert_near(flow.jobs.most, 65536.0 * 5 / 32 / 128, 0);
	/* The latency includes the time for which the producer waited. */
	assert_true(latency_ms(0.99) > 25000);
	play(BEGIN EVEN("200") "expire_ms = 100\n" W("10"));
	assert_near((double)flow.expired, 6000, 0.01);
}

static void test_the_scaler_follows_the_rate(void **state)
{
	(void)state;
	play(BEGIN EVEN("10, 100 at 20s, 10 at 40s")
		     W("50") "count = 1 to 32\n");
	assert_near((double)flow.begun, 2400, 0.001);
	assert_true(flow.workers[0].counts[70] <= 3);
	assert_true(flow.workers[0].counts[150] > 5);
	assert_true(flow.workers[0].counts[239] <= 4);
}

#define FAULT(rule)                                                             \
	BEGIN "seconds = 60\nfaults = " rule                                    \
	      "\n[host h]\ncpu_count = 1\n" EVEN("100") "lease_ms = 20000\n" W( \
		      "15") "cpu_ms = 1\ncount = 4\n"

static void test_faults(void **state)
{
	static const char *const texts[] = {
		FAULT("crash w@* at 10s for 3s"),
		FAULT("crash *@h at 10s for 3s"),
		FAULT("cut h at 10s for 3s"),
		FAULT("crash primary@* at 10s for 3s"),
	};

	(void)state;
	for (unsigned i = 0; i < 4; i++) {
		play(texts[i]);
		assert_near(latency_ms(1), 3016, 0.02);
		assert_near(flow.queues[0].depth.most, 300, 0.02);
		assert_near((double)flow.ended, 6000, 0.001);
	}
	play(FAULT("delay 5ms to h at 30s"));
	assert_near(latency_ms(0.4), 16, 0.01);
	assert_near(latency_ms(0.6), 26, 0.01);
	/* Other hosts get the messages of a silent host when their leases end. */
	play(FAULT(
		"cut h at 10s") "[host g]\ncpu_count = 1\n"
				"[worker v]\ntake = a\nhost = g\nwait_ms = 15\ncount = 4\n");
	assert_near(latency_ms(1), 20015, 0.01);
}

/* The story is short, so that only the runs for the highest rate take time. */
static json_t *check_highest(const char *text, const char *kind,
			     const char *name, double rate)
{
	json_t *all, *neck;

	assert_int_equal(load(text, false), 0);
	all = cli_forecast(&model, 1);
	neck = json_object_get(all, "bottleneck");
	assert_string_equal(json_string_value(json_object_get(neck, "kind")),
			    kind);
	assert_string_equal(json_string_value(json_object_get(neck, "name")),
			    name);
	assert_near(json_real_value(json_object_get(all, "highest_rate")), rate,
		    0.08);
	return all;
}

static void test_bottlenecks(void **state)
{
	(void)state;
	json_decref(
		check_highest(BEGIN RATE("1") "keys = 2\nexpire_ms = 20\n" W(
				      "10") "count = 8\n",
			      "keys", "a", 200));
	/* A slow branch with a small share. */
	json_decref(check_highest(
		BEGIN RATE(
			"1") "[worker r]\ntake = a\nput = b 199, c 1\n"
			     "[worker old]\ntake = b\nwait_ms = 10\ncount = 40\n"
			     "[worker new]\ntake = c\nwait_ms = 100\n",
		"worker", "new", 2000));
	json_decref(check_highest(
		"[pipeline]\nqueues = a\nmemory = 64K\n" RATE("1")
			W("1") "put = a\nresults = 2\ncycle = yes\n",
		"memory", "w", 0));
}

static struct cli_limit limit_of(const char *text, uint64_t work)
{
	struct cli_limit limit;

	if (load(text, false) < 0)
		fail_msg("%s", error);
	assert_int_equal(cli_limit_find(&model, 1, work, &flow, &limit), 0);
	return limit;
}

static unsigned pick(uint64_t *seed, unsigned count)
{
	return (unsigned)(petal_mix(++*seed) % count);
}

/* A chain of workers with similar capacities, in which a backlog moves slowly. */
static void check_law(uint64_t seed)
{
	static const char *const shapes[] = { "", " exponential" };
	unsigned count = 2 + pick(&seed, 14);
	double visits[16] = { 1 }, rates[16], least = INFINITY;
	struct cli_limit limit;
	size_t length;
	char *text;
	FILE *to = open_memstream(&text, &length);

	fputs("[pipeline]\nqueues = q0", to);
	for (unsigned i = 1; i <= count; i++)
		fprintf(to, ", q%u", i);
	fputs("\n[sim]\ncommit_ms = 0\n[queue q0]\nrate = 1\n", to);
	for (unsigned i = 0; i < count; i++) {
		unsigned processes = 1 + pick(&seed, 6);
		double results = 0.8 + pick(&seed, 5) / 10.0;
		double fails = pick(&seed, 2) / 10.0, ms;

		if (i > 1 && pick(&seed, 4) == 0) {
			fprintf(to, "[queue q%u]\nfollows = q0\n", i);
			visits[i] += 1;
		}
		rates[i] = 200 + pick(&seed, 100);
		least = fmin(least, rates[i]);
		ms = 1000 * processes * (1 - fails) / visits[i] / rates[i];
		fprintf(to,
			"[worker w%u]\ntake = q%u\nput = q%u\nresults = %.1f\ncount = %u\n"
			"fails = %.0f%%\nretry_ms = 1\nwait_ms = %f%s\n",
			i, i, i + 1, results, processes, 100 * fails, ms,
			shapes[pick(&seed, 2)]);
		visits[i + 1] = visits[i] * results;
	}
	fclose(to);
	limit = limit_of(text, UINT64_C(25000) * count);
	free(text);
	assert_near(limit.mean.highest, least, 0.05);
	assert_near(rates[limit.worker], least, 0.05);
}

static void test_the_highest_rate_obeys_the_law(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 24; seed++)
		check_law(seed << 32);
	/* Two workers of one queue, one worker of two queues, and a cycle. */
	assert_near(
		limit_of(BEGIN RATE("1")
				 W("10") "[worker v]\ntake = a\nwait_ms = 40\n",
			 50000)
			.mean.highest,
		125, 0.01);
	assert_near(
		limit_of(
			BEGIN RATE(
				"1") "[queue b]\nrate = 3\n[worker w]\ntake = a, b\nwait_ms = 10\n",
			50000)
			.mean.highest,
		100, 0.01);
	assert_near(
		limit_of(BEGIN RATE("1") W(
				 "10") "put = a\nresults = 0.5\ncycle = yes\n",
			 50000)
			.mean.highest,
		50, 0.03);
}

static void test_a_small_memory_limits_the_rate(void **state)
{
	struct cli_limit limit =
		limit_of("[pipeline]\nqueues = a\nmemory = 64K\n" RATE(
				 "1") "bytes = 4032\n" W("100") "count = 30\n",
			 50000);

	(void)state;
	assert_int_equal(limit.kind, CLI_LIMIT_MEMORY);
	assert_near(limit.mean.highest, 30, 0.02);
}

#define FAR(cpu)                                                  \
	BEGIN "[host h]\ncpu_count = 4\ndelay_ms = 5\n" RATE("1") \
		W("0") "count = 8\ncpu_ms = " cpu "\n"
#define FOUR "[host h]\ncpu_count = 1\n" W("30") "cpu_ms = 10\ncount = 4\n"

static void test_fixed_times_do_not_stay_in_step(void **state)
{
	(void)state;
	assert_near(limit_of(FAR("25"), 100000).mean.highest,
		    limit_of(FAR("20 to 30"), 100000).mean.highest, 0.02);
	/* The model of the machine repairman gives 79.4. Even arrivals never meet at the CPU. */
	assert_near(limit_of(BEGIN RATE("90") FOUR, 100000).mean.highest, 79.4,
		    0.02);
	assert_near(limit_of(BEGIN EVEN("90") FOUR, 100000).mean.highest, 100,
		    0.01);
	assert_near(limit_of(BEGIN EVEN("90, 200 at 5s, 90 at 6s") FOUR, 100000)
			    .mean.highest,
		    79.4, 0.02);
}

static void test_a_backlog_does_not_keep_processes_in_step(void **state)
{
	const char *text = BEGIN "seconds = 100\n[host h]\ncpu_count = 3\n" RATE(
		"200")
		W("13") "cpu_ms = 10\ncount = 4\nput = b\n"
			"[worker v]\ntake = b\nwait_ms = 6 exponential\ncpu_ms = 3\ncount = 5\n";
	double highest = limit_of(text, 100000).mean.highest;

	(void)state;
	play(text);
	assert_near((double)flow.ended / 100, highest, 0.02);
}

static void test_the_last_rate_has_its_own_limit(void **state)
{
	struct cli_limit limit =
		limit_of(BEGIN RATE("100") "[queue b]\nrate = 1, 20 at 50s\n" W(
				 "1") "[worker v]\ntake = b\nwait_ms = 100\n",
			 50000);

	(void)state;
	assert_true(limit.mean.rate < limit.mean.highest);
	assert_near(limit.last.rate, 120, 0.001);
	assert_near(limit.last.highest, 60, 0.01);
}

static void test_verdicts_name_the_trouble(void **state)
{
	static const char *const cases[][2] = {
		/* No message has its last try within the run. */
		{ BEGIN RATE("5") W("10") "fails = 100%\nretry_ms = 60000\n",
		  "The pipeline gives up 100 % of the messages, because worker 'w' fails" },
		{ BEGIN RATE("0.001") W("600000"),
		  "The pipeline gives up 100 % of the messages, "
		  "because worker 'w' exceeds the default timeout_ms of 10000." },
		{ BEGIN RATE("9") "expire_ms = 1\n" W("100"),
		  "The pipeline drops 4" },
		{ BEGIN RATE("1, 20 at 50s") W("100"),
		  "The pipeline falls behind: it gets 20 a second after the last change" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *verdict;
		json_t *all;

		assert_int_equal(load(cases[i][0], false), 0);
		all = cli_forecast(&model, 1);
		verdict = json_string_value(json_object_get(all, "verdict"));
		if (strstr(verdict, cases[i][1]) != verdict)
			fail_msg("'%s' lacks '%s'", verdict, cases[i][1]);
		assert_true(json_is_false(json_object_get(all, "keeps_up")));
		json_decref(all);
	}
}

static void test_a_lasting_fault_is_not_well(void **state)
{
	json_t *all = check_highest(FAULT("cut h at 1s"), "worker", "w", 250);

	(void)state;
	assert_true(json_is_false(json_object_get(all, "keeps_up")));
	json_decref(all);
}

static void test_page_keeps_text(void **state)
{
	json_t *all = check_highest(
		BEGIN
		"[host h]\ncpu_count = 2\n" RATE("1") "[queue b]\nfollows = a\n" W(
			"0") "cpu_ms = 10\ncount = 4\n"
			     "[worker v]\ntake = b\ncpu_ms = 30\ncount = 4\n",
		"host", "h", 50);
	char *page;
	size_t length;
	FILE *to = open_memstream(&page, &length);

	(void)state;
	assert_int_equal(cli_forecast_page(all, to), 0);
	fclose(to);
	assert_non_null(strstr(page, "/\\u003cscript>?.pipeline\""));
	assert_null(strstr(page, "<script>?"));
	assert_null(strstr(page, "innerHTML"));
	assert_null(strstr(page, "://"));
	free(page);
	json_decref(all);
}

static void test_wrong_files(void **state)
{
	static const char *const cases[][2] = {
		{ BEGIN RATE("1e9") W("1"), ":6: rate is '1e9'" },
		{ BEGIN RATE("10000001") W("1"), ":6: rate is" },
		{ BEGIN RATE("1,5") W("1"), ":6: rate is" },
		{ BEGIN RATE("1, 2 at 5s, 3 at 4s") W("1"), ":6: rate is" },
		{ BEGIN RATE("1") W("nan"), ":9: wait_ms is" },
		{ BEGIN RATE("1") W("-1"), ":9: wait_ms is" },
		{ BEGIN RATE("1") W("9 to 3"), ":9: wait_ms is" },
		{ BEGIN RATE("1") W("1") "fails = 0.1\n", ":10: fails is" },
		{ BEGIN RATE("1") W("1") "cpu_sm = 1\n",
		  ":10: a key of [worker] is 'cpu_sm', expected 'cpu_ms'" },
		{ BEGIN RATE("1") W("1") "host = x\n",
		  ":10: [worker w] host is 'x'" },
		{ BEGIN RATE("1") W("1") "put = x\n",
		  ":10: [worker w] puts into 'x'" },
		{ BEGIN RATE("1") W("1") "put = b, c\nresults = 0,5\n",
		  ":11: results is" },
		{ BEGIN RATE("1") W("1") "put = b, c\nresults = 1\n",
		  ":11: [worker w] results" },
		{ BEGIN RATE("1") W("1") "put = a\n",
		  ":8: a > w > a is a cycle" },
		{ BEGIN RATE("1") "[worker w]\ntake = a\n",
		  ":8: [worker w] lacks its time" },
		{ BEGIN RATE("1"), ":6: [queue a] has 'rate'" },
		{ BEGIN W("1"), ":2: no message arrives" },
		{ FAULT("drop 5%"), ":6: faults is" },
		{ FAULT("explode"), ":6: the rule 'explode'" },
		{ FAULT("crash x@*"), ":6: [sim] faults has" },
		{ FAULT("cut h at 99s"), ":6: [sim] faults has" },
		{ "[pipeline]\nqueues = a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q,r,s,t,u,v,w,x\n",
		  ":2: the 24th name of queues is 'x'" },
		{ "", ":1: [pipeline] lacks" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_int_equal(load(cases[i][0], false), -EINVAL);
		if (strstr(error, cases[i][1]) == NULL)
			fail_msg("'%s' lacks '%s'", error, cases[i][1]);
	}
}

static void test_petal_run_reads_the_same_file(void **state)
{
	(void)state;
	assert_int_equal(load(FAULT("cut h") "command = cat\n", true), 0);
	assert_int_equal(load(FAULT("cut h"), true), -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_m_m_1),
		cmocka_unit_test(test_m_d_1_and_m_m_c),
		cmocka_unit_test(test_processes_share_a_cpu),
		cmocka_unit_test(test_spreads_and_timeouts),
		cmocka_unit_test(test_retries_and_cycles),
		cmocka_unit_test(test_batches_and_distance),
		cmocka_unit_test(test_a_full_ring_holds_producers),
		cmocka_unit_test(test_the_scaler_follows_the_rate),
		cmocka_unit_test(test_faults),
		cmocka_unit_test(test_bottlenecks),
		cmocka_unit_test(test_the_highest_rate_obeys_the_law),
		cmocka_unit_test(test_a_small_memory_limits_the_rate),
		cmocka_unit_test(test_fixed_times_do_not_stay_in_step),
		cmocka_unit_test(
			test_a_backlog_does_not_keep_processes_in_step),
		cmocka_unit_test(test_the_last_rate_has_its_own_limit),
		cmocka_unit_test(test_verdicts_name_the_trouble),
		cmocka_unit_test(test_a_lasting_fault_is_not_well),
		cmocka_unit_test(test_page_keeps_text),
		cmocka_unit_test(test_wrong_files),
		cmocka_unit_test(test_petal_run_reads_the_same_file),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
