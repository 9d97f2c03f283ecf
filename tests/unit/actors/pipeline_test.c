/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/pipeline.h promises: what cannot work is refused with the way that
 * it goes, what can is drawn with every part of it.
 */
#include "tests/check.h"

#include "actors/pipeline.h"
#include "shm/clock.h"

/* lines > split > words > count > counts */
static const struct petal_pipeline good = {
	.queues = { { "lines", 64, .lease_ns = PETAL_S(10) },
		    { "words", 64, .lease_ns = PETAL_S(10) },
		    { "counts", 64, .lease_ns = PETAL_S(10) } },
	.queue_count = 3,
	.workers = { { .name = "split",
		       .inputs = { 1 },
		       .input_count = 1,
		       .outputs = { 2 },
		       .output_count = 1,
		       .least = 1,
		       .most = 4,
		       .tries = 3,
		       .timeout_ns = PETAL_S(1),
		       .retry_ns = PETAL_S(1) },
		     { .name = "count",
		       .inputs = { 2 },
		       .input_count = 1,
		       .outputs = { 3 },
		       .output_count = 1,
		       .least = 1,
		       .most = 1,
		       .tries = 2,
		       .timeout_ns = PETAL_S(5) } },
	.worker_count = 2,
};

static void refuses(const struct petal_pipeline *pipeline, const char *words)
{
	char error[PETAL_PIPELINE_ERROR_BYTES] = "";

	assert_outcome(petal_pipeline_check(pipeline, error), -EINVAL);
	if (strstr(error, words) == NULL)
		fail_msg("'%s' does not say '%s'", error, words);
}

static void queue__is_found_by_its_name(void **state)
{
	(void)state;
	assert_int_equal(petal_pipeline_queue(&good, "lines"), 1);
	assert_int_equal(petal_pipeline_queue(&good, "counts"), 3);
	assert_int_equal(petal_pipeline_queue(&good, "dead"), 4);
	assert_int_equal(petal_pipeline_queue(&good, "count"), 0);
}

static void check__accepts_what_works(void **state)
{
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	assert_ok(petal_pipeline_check(&good, error));
}

static void check__names_the_way_round(void **state)
{
	struct petal_pipeline pipeline = good;

	(void)state;
	pipeline.workers[1].outputs[1] = 1;
	pipeline.workers[1].output_count = 2;
	refuses(&pipeline, "lines > split > words > count > lines is a cycle");
}

static void check__follows_each_queue_of_a_worker(void **state)
{
	struct petal_pipeline pipeline = good;
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	pipeline.workers[1].inputs[1] = 1;
	pipeline.workers[1].input_count = 2;
	assert_ok(petal_pipeline_check(&pipeline, error));
	pipeline.workers[0].inputs[1] = 3;
	pipeline.workers[0].input_count = 2;
	refuses(&pipeline, "words > count > counts > split > words is a cycle");
}

static void check__wants_a_lease_that_lasts_for_a_try(void **state)
{
	struct petal_pipeline pipeline = good;

	(void)state;
	pipeline.workers[1].timeout_ns = PETAL_S(10);
	refuses(&pipeline, "'count' may take 10000 ms for a message, but queue "
			   "'words' gives it to another worker after 10000 ms");
}

static void check__wants_less_time_for_one_than_for_several(void **state)
{
	struct petal_pipeline pipeline = good;
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	pipeline.workers[1].done_least = 8;
	pipeline.workers[1].silence_ns = PETAL_S(5);
	refuses(&pipeline, "'count' may take 5000 ms for a message, but has to "
			   "finish 8 in 5000 ms");
	pipeline.workers[1].silence_ns++;
	assert_ok(petal_pipeline_check(&pipeline, error));
}

static void check__adds_up_all_tries_of_a_way(void **state)
{
	struct petal_pipeline pipeline = good;
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	/* 3 x (1 + 1) and 2 x 5. */
	pipeline.within_ns = PETAL_S(16);
	assert_ok(petal_pipeline_check(&pipeline, error));
	pipeline.within_ns = PETAL_S(16) - 1;
	refuses(&pipeline, "lines > split > words > count > counts may take "
			   "16000 ms with all tries");
	pipeline.workers[0].timeout_ns = UINT64_MAX / 2;
	pipeline.queues[0].lease_ns = UINT64_MAX;
	refuses(&pipeline, "lines > split > words may take");
}

static void check__refuses_names_that_are_taken(void **state)
{
	struct petal_pipeline pipeline = good;

	(void)state;
	strcpy(pipeline.queues[2].name, "lines");
	refuses(&pipeline, "two queues are named 'lines'");
	strcpy(pipeline.queues[2].name, "dead");
	refuses(&pipeline, "expected another name");
	pipeline = good;
	strcpy(pipeline.workers[1].name, "split");
	refuses(&pipeline, "two workers are named 'split'");
}

static void check__queue_follows_one_that_follows_none(void **state)
{
	struct petal_pipeline pipeline = good;
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	pipeline.queues[2].follows = 1;
	assert_ok(petal_pipeline_check(&pipeline, error));
	pipeline.queues[1].follows = 3;
	refuses(&pipeline,
		"'words' follows 'counts', which follows another queue");
	pipeline.queues[1].follows = 2;
	refuses(&pipeline,
		"'words' follows 'words', which follows another queue");
	pipeline.queues[1].follows = 4;
	refuses(&pipeline, "'words' follows a queue that does not exist");
}

/* What is put into words is in counts, too, and what comes of that goes into lines. */
static void check__goes_round_by_a_queue_that_follows(void **state)
{
	struct petal_pipeline pipeline = good;

	(void)state;
	pipeline.queues[2].follows = 2;
	pipeline.workers[1].inputs[0] = 3;
	pipeline.workers[1].outputs[0] = 1;
	refuses(&pipeline, "lines > split > words > count > lines is a cycle");
}

static void check__refuses_queues_that_are_none(void **state)
{
	struct petal_pipeline pipeline = good;

	(void)state;
	pipeline.workers[0].inputs[0] = 4;
	refuses(&pipeline, "'split' takes from no queue");
	pipeline = good;
	pipeline.workers[1].outputs[0] = 0;
	refuses(&pipeline, "'count' puts into no queue");
	pipeline = good;
	pipeline.queue_count = 0;
	refuses(&pipeline, "expected at least one queue");
}

static void check__takes_queues_without_workers(void **state)
{
	struct petal_pipeline pipeline = good;
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	pipeline.worker_count = 0;
	assert_ok(petal_pipeline_check(&pipeline, error));
}

/* orders > versions > old (99) > price-1, or new (1) > price-2 */
static const struct petal_pipeline versions = {
	.queues = { { "orders", 64, .lease_ns = PETAL_S(10) },
		    { "old", 64, .lease_ns = PETAL_S(10) },
		    { "new", 64, .lease_ns = PETAL_S(10) } },
	.queue_count = 3,
	.workers = { { .name = "versions",
		       .inputs = { 1 },
		       .input_count = 1,
		       .outputs = { 2, 3 },
		       .output_count = 2,
		       .shares = { 99, 1 },
		       .is_route = true,
		       .by = 2,
		       .least = 1,
		       .most = 1,
		       .tries = 1,
		       .timeout_ns = 1 },
		     { .name = "price-1",
		       .inputs = { 2 },
		       .input_count = 1,
		       .accepts = "order.1",
		       .least = 1,
		       .most = 1,
		       .tries = 1,
		       .timeout_ns = 1 },
		     { .name = "price-2",
		       .inputs = { 3 },
		       .input_count = 1,
		       .accepts = "order.1, order.2",
		       .least = 1,
		       .most = 1,
		       .tries = 1,
		       .timeout_ns = 1 } },
	.worker_count = 3,
};

static uint32_t route(const struct petal_pipeline *pipeline, const char *text,
		      uint64_t key)
{
	return petal_pipeline_route(pipeline, &pipeline->workers[0], text,
				    (uint32_t)strlen(text), key);
}

static void check__refuses_shares_that_cannot_be(void **state)
{
	struct petal_pipeline pipeline = versions;
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	pipeline.within_ns = 2;
	assert_ok(petal_pipeline_check(&pipeline, error));
	pipeline.workers[0].outputs[1] = 2;
	refuses(&pipeline, "'versions' has two shares for queue 'old'");
	pipeline = versions;
	pipeline.workers[0].shares[0] = 1001;
	refuses(&pipeline, "a share of 1001, expected 1000 at most");
	pipeline.workers[0].shares[0] = pipeline.workers[0].shares[1] = 0;
	refuses(&pipeline, "'versions' has no share for any queue");
}

static void check__refuses_shares_of_inputs_that_cannot_be(void **state)
{
	struct petal_pipeline pipeline = versions;
	struct petal_pipeline_worker *worker = &pipeline.workers[1];
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	worker->inputs[1] = 3;
	worker->input_count = 2;
	worker->input_shares[0] = 3;
	refuses(&pipeline, "'price-1' takes from a queue without a share");
	worker->input_shares[1] = 1001;
	refuses(&pipeline, "a share of 1001, expected 1000 at most");
	worker->input_shares[1] = 1000;
	assert_ok(petal_pipeline_check(&pipeline, error));
	worker->inputs[1] = 2;
	refuses(&pipeline, "'price-1' has two shares for queue 'old'");
}

static void route__asks_only_who_accepts_the_schema(void **state)
{
	struct petal_pipeline pipeline = versions;

	(void)state;
	assert_int_equal(route(&pipeline, "order.2 ada 3", 0), 3);
	assert_int_equal(route(&pipeline, "order.3 ada 3", 0), 0);
	/* It would be the one to get it, and gets nothing. */
	pipeline.workers[0].shares[1] = 0;
	assert_int_equal(route(&pipeline, "order.2 ada 3", 0), 0);
	assert_int_equal(route(&pipeline, "order.1 ada 3", 0), 2);
	/* Whoever takes it from there has to. */
	pipeline.workers[2].inputs[0] = 2;
	assert_int_equal(route(&pipeline, "order.2 ada 3", 0), 0);
}

static void route__asks_who_leaves_only_where_nobody_stays(void **state)
{
	struct petal_pipeline pipeline = versions;

	(void)state;
	pipeline.workers[0].shares[1] = 0;
	pipeline.workers[1].leaves = true;
	assert_false(petal_pipeline_stays(&pipeline, 2));
	assert_int_equal(route(&pipeline, "order.1 ada 3", 0), 2);
	assert_int_equal(route(&pipeline, "order.2 ada 3", 0), 0);
	pipeline.workers[2].inputs[0] = 2;
	assert_true(petal_pipeline_stays(&pipeline, 2));
	assert_int_equal(route(&pipeline, "order.2 ada 3", 0), 2);
}

static void check__passes_over_places_that_nobody_has(void **state)
{
	struct petal_pipeline pipeline = versions;
	char error[PETAL_PIPELINE_ERROR_BYTES];

	(void)state;
	pipeline.workers[0] = pipeline.workers[1] =
		(struct petal_pipeline_worker){ 0 };
	assert_ok(petal_pipeline_check(&pipeline, error));
}

static void route__goes_by_word_or_key_or_all(void **state)
{
	struct petal_pipeline pipeline = versions;
	char text[32];
	unsigned by_word = 0, by_key = 0, by_all = 0;

	(void)state;
	pipeline.workers[0].shares[0] = 1;
	for (unsigned i = 0; i < 100; i++) {
		pipeline.workers[0].by = 2;
		snprintf(text, sizeof(text), "order.1 ada %u", i);
		by_word += route(&pipeline, text, i) == 2;
		pipeline.workers[0].by = 0;
		by_key += route(&pipeline, text, 7) == 2;
		by_all += route(&pipeline, text, 0) == 2;
		/* Who has no such word is not lost for it. */
		pipeline.workers[0].by = 9;
		assert_int_not_equal(route(&pipeline, text, 0), 0);
	}
	assert_true(by_word == 0 || by_word == 100);
	assert_true(by_key == 0 || by_key == 100);
	assert_in_range(by_all, 25, 75);
}

static void again__goes_by_the_route(void **state)
{
	(void)state;
	assert_int_equal(petal_pipeline_again(&versions, 3), 1);
	assert_int_equal(petal_pipeline_again(&versions, 1), 1);
	assert_int_equal(petal_pipeline_again(&good, 2), 2);
}

static void assert_drawn(const struct petal_pipeline *pipeline,
			 const struct petal_queue_counts *counts,
			 const char *part)
{
	char *text = NULL;
	size_t length;
	FILE *file = open_memstream(&text, &length);

	assert_non_null(file);
	petal_pipeline_draw(pipeline, counts, file);
	fclose(file);
	if (strstr(text, part) == NULL)
		fail_msg("'%s' is not in:\n%s", part, text);
	free(text);
}

static void draw__has_every_part(void **state)
{
	static const char *const parts[] = {
		"\"queue lines\" -> \"worker split\"",
		"\"worker split\" -> \"queue words\"",
		"\"worker count\" -> \"queue counts\"",
		"split\\nx 1 to 4",
		("words\\n5 ready, 2 leased, 1 delayed, 3 behind\\n9 done\\n"
		 "redelivered: 4 after a death, 0 too late\"]"),
		"\\n0 done\"]",
		"\"queue dead\"",
	};
	const struct petal_queue_counts counts[4] = {
		[1] = { .ready = 5,
			.leased = 2,
			.delayed = 1,
			.behind = 3,
			.done = 9,
			.reclaimed = 4 },
	};

	struct petal_pipeline followed = good;

	(void)state;
	for (unsigned i = 0; i < sizeof(parts) / sizeof(*parts); i++)
		assert_drawn(&good, counts, parts[i]);
	followed.queues[2].follows = 1;
	assert_drawn(&followed, NULL,
		     "\"queue lines\" -> \"queue counts\" [style=dotted]");
	assert_drawn(&versions, NULL,
		     "\"worker versions\" -> \"queue new\" [label=\"1 %\"]");
	assert_drawn(&versions, NULL,
		     "price-2\\nx 1\\naccepts order.1, order.2");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(queue__is_found_by_its_name),
		cmocka_unit_test(check__accepts_what_works),
		cmocka_unit_test(check__names_the_way_round),
		cmocka_unit_test(check__follows_each_queue_of_a_worker),
		cmocka_unit_test(check__wants_a_lease_that_lasts_for_a_try),
		cmocka_unit_test(
			check__wants_less_time_for_one_than_for_several),
		cmocka_unit_test(check__adds_up_all_tries_of_a_way),
		cmocka_unit_test(check__refuses_names_that_are_taken),
		cmocka_unit_test(check__queue_follows_one_that_follows_none),
		cmocka_unit_test(check__goes_round_by_a_queue_that_follows),
		cmocka_unit_test(check__refuses_queues_that_are_none),
		cmocka_unit_test(check__takes_queues_without_workers),
		cmocka_unit_test(check__refuses_shares_that_cannot_be),
		cmocka_unit_test(
			check__refuses_shares_of_inputs_that_cannot_be),
		cmocka_unit_test(route__asks_only_who_accepts_the_schema),
		cmocka_unit_test(
			route__asks_who_leaves_only_where_nobody_stays),
		cmocka_unit_test(check__passes_over_places_that_nobody_has),
		cmocka_unit_test(route__goes_by_word_or_key_or_all),
		cmocka_unit_test(again__goes_by_the_route),
		cmocka_unit_test(draw__has_every_part),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
