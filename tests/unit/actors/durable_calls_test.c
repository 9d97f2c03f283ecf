/* SPDX-License-Identifier: Apache-2.0 */
/* Ids, timers, lookups and traces of durable actors, in virtual time. */
#include "tests/check.h"

#include <jansson.h>
#include <stdlib.h>
#include <unistd.h>

#include "actors/durable/store.h"
#include "fabric/actors.h"
#include "topology/sim.h"

#define NEVER PETAL_CLOCK_NEVER
#define CALL(...) ((struct petal_durable_call){ __VA_ARGS__ })

static struct petal_sim *sim;
static struct petal_durable *caller, *worker;
static struct petal_turn *parked;
static char fired[256]; /* "NAME@SECOND " for each turn of a timer */
static char said[1024]; /* the last answer or error */

static bool is(const struct petal_turn *turn, const char *method)
{
	return strcmp(turn->method, method) == 0;
}

static int act(struct petal_turn *turn)
{
	long *value = turn->state, number = atol(turn->bytes);
	const char *text = turn->bytes;

	if (turn->timer != NULL)
		snprintf(fired + strlen(fired), sizeof(fired) - strlen(fired),
			 "%s@%u ", turn->timer,
			 (unsigned)(petal_sim_now_ns(sim) / PETAL_S(1)));
	if (is(turn, "park")) {
		parked = turn;
		return PETAL_TURN_LATER;
	}
	if (is(turn, "fail"))
		return petal_turn_fail(turn, "no \"\xff\xc3\xa4\"\n");
	if (is(turn, "save"))
		return petal_turn_save(turn, value, sizeof(*value));
	if (is(turn, "add"))
		*value += number;
	else if (is(turn, "subtract"))
		*value -= number;
	else if (is(turn, "in20"))
		petal_turn_schedule(turn, text, "add", PETAL_S(20), 0, "1", 1);
	else if (is(turn, "every"))
		petal_turn_schedule(turn, "t", text, PETAL_S(1), PETAL_S(20),
				    "1", 1);
	else if (is(turn, "fast"))
		petal_turn_schedule(turn, "t", "add", 0, 1, NULL, 0);
	else if (is(turn, "cancel"))
		petal_turn_timer(turn, "t", NEVER, NULL, 0);
	else if (is(turn, "once"))
		petal_turn_timer(turn, "t", PETAL_S(30), NULL, 0);
	else if (is(turn, "delete"))
		petal_turn_delete(turn);
	else if (is(turn, "consult"))
		petal_turn_ask(turn, "cell/b", "fail", "", 0, "tell", 0);
	else if (is(turn, "tell"))
		petal_turn_send(turn, "cell/c", "in20", "t", 1);
	return petal_turn_answerf(turn, "%ld", *value);
}

static void start_worker(void)
{
	const struct petal_kind kind = { sizeof(kind),
					 "cell",
					 act,
					 .state_bytes = sizeof(long),
					 .lease_ns = PETAL_S(1000),
					 .in_flight = 1 };

	assert_ok(petal_durable_open("shop", NULL, &worker));
	assert_ok(petal_durable_add(worker, &kind));
}

static void step(uint64_t for_ns)
{
	assert_ok(petal_durable_step(caller, 0));
	if (worker != NULL)
		assert_ok(petal_durable_step(worker, 0));
	assert_ok(petal_sim_run(sim, for_ns));
}

static void pass_until(unsigned second)
{
	while (petal_sim_now_ns(sim) < PETAL_S(second))
		step(PETAL_MS(20));
}

static void on_done(struct petal_durable_call *call)
{
	snprintf(said, sizeof(said), "%s",
		 call->result < 0       ? call->why
		 : call->answer != NULL ? (const char *)call->answer
					: "");
}

static void begin(struct petal_durable_call *call)
{
	call->size = sizeof(*call);
	call->verb = call->verb != 0 ? call->verb : PETAL_DURABLE_ASK;
	call->to = call->to != NULL ? call->to : "cell/a";
	call->length = call->bytes != NULL ? strlen(call->bytes) : 0;
	call->deadline_ns = petal_clock_now_ns() + PETAL_S(10);
	call->done = on_done;
	assert_ok(petal_durable_start(caller, call));
}

static int await(const struct petal_durable_call *call)
{
	while (call->private_word != NULL)
		step(PETAL_MS(1));
	return call->result;
}

static int run(struct petal_durable_call call)
{
	begin(&call);
	return await(&call);
}

static const char *ask(const char *method, const char *text)
{
	assert_ok(run(CALL(.method = method, .bytes = text)));
	return said;
}

static int send_with(const char *id, const char *method, const char *text)
{
	return run(CALL(.verb = PETAL_DURABLE_SEND, .id = id, .method = method,
			.bytes = text));
}

static bool exists(const char *actor)
{
	return run(CALL(.verb = PETAL_DURABLE_READ, .to = actor)) != -ENOENT;
}

static int set_up(void **state)
{
	(void)state;
	assert_ok(petal_sim_open(1, &sim));
	assert_ok(petal_durable_open("shop", NULL, &caller));
	worker = NULL;
	parked = NULL;
	fired[0] = 0;
	/* Some cases send before the first worker has created the kind. */
	return run(CALL(.verb = (enum petal_durable_verb)DURABLE_CREATE_KIND));
}

static int tear_down(void **state)
{
	(void)state;
	petal_durable_close(worker);
	petal_durable_close(caller);
	petal_sim_close(sim);
	return 0;
}

/* Ids. */

static void id__outlasts_its_answer(void **state)
{
	(void)state;
	assert_ok(send_with("x", "add", "100"));
	assert_ok(send_with(NULL, "park", ""));
	assert_ok(send_with("x", "add", "100"));
	start_worker();
	pass_until(400);
	petal_turn_finish(parked, 0);
	assert_string_equal(ask("get", ""), "100");
	assert_ok(send_with("x", "add", "100"));
	assert_string_equal(ask("get", ""), "100");
}

static void id__is_refused_for_another_method(void **state)
{
	(void)state;
	start_worker();
	assert_ok(run(CALL(.id = "x", .method = "add", .bytes = "5")));
	assert_outcome(run(CALL(.id = "x", .method = "subtract", .bytes = "1")),
		       -EEXIST);
	assert_non_null(strstr(said, "has not run 'subtract'"));
	assert_outcome(send_with("x", "subtract", "1"), -EEXIST);
	assert_ok(run(CALL(.id = "x", .method = "add", .bytes = "5")));
	assert_string_equal(said, "5");
	assert_ok(run(CALL(.id = "x", .to = "cell/b", .method = "subtract")));
	assert_string_equal(ask("get", ""), "5");
}

static void id__is_refused_for_another_method_that_waited(void **state)
{
	struct petal_durable_call late = { .id = "x", .method = "get" };
	char letter[512];
	int length;

	(void)state;
	assert_ok(send_with("x", "add", "5"));
	assert_ok(send_with("x", "subtract", "1"));
	assert_ok(send_with("x", "add", "5"));
	begin(&late);
	pass_until(1);
	start_worker();
	assert_outcome(await(&late), -EEXIST);
	assert_string_equal(ask("get", ""), "5");
	length = petal_sim_take(sim, "shop", "dead", letter, sizeof(letter));
	assert_true(length > 0);
	assert_non_null(memmem(letter, (size_t)length, "another method", 14));
	assert_non_null(memmem(letter, (size_t)length, "subtract", 8));
	assert_true(petal_sim_take(sim, "shop", "dead", letter,
				   sizeof(letter)) < 0);
	assert_ok(run(CALL(.id = "x", .method = "add", .bytes = "5")));
	assert_string_equal(said, "5");
}

/* Timers. */

static void timers__of_one_method_differ_by_name(void **state)
{
	(void)state;
	start_worker();
	ask("in20", "a");
	ask("in20", "b");
	ask("in20", "t");
	pass_until(5);
	ask("in20", "a");
	ask("cancel", "");
	pass_until(60);
	assert_string_equal(fired, "b@20 a@25 ");
	assert_string_equal(ask("get", ""), "2");
}

static void series__goes_on_after_failures_until_it_is_cancelled(void **state)
{
	(void)state;
	start_worker();
	ask("every", "fail");
	pass_until(50);
	ask("cancel", "");
	pass_until(100);
	assert_string_equal(fired, "t@1 t@21 t@41 ");
}

static void series__keeps_its_rhythm_after_a_slow_turn(void **state)
{
	(void)state;
	start_worker();
	ask("every", "park");
	pass_until(47);
	petal_turn_finish(parked, 0);
	pass_until(70);
	petal_turn_finish(parked, 0);
	assert_string_equal(fired, "t@1 t@61 ");
}

static void series__is_ended_or_replaced_by_its_own_turn(void **state)
{
	(void)state;
	start_worker();
	ask("every", "cancel");
	pass_until(50);
	ask("every", "delete");
	pass_until(100);
	assert_false(exists("cell/a"));
	ask("every", "once");
	pass_until(200);
	assert_string_equal(fired, "t@1 t@51 t@101 t@131 ");
	assert_outcome(run(CALL(.method = "fast")), -EREMOTEIO);
	assert_non_null(strstr(said, "at least 1 ms"));
}

/* Lookups. */

static void lookup__stores_no_actor(void **state)
{
	static const char *const changes[] = { "add", "save", "once", "tell" };
	char to[32];

	(void)state;
	start_worker();
	assert_string_equal(ask("get", ""), "0");
	assert_false(exists("cell/a"));
	for (unsigned i = 0; i < 4; i++) {
		snprintf(to, sizeof(to), "cell/%s", changes[i]);
		assert_ok(run(CALL(.to = to, .method = changes[i],
				   .bytes = "72057594037927936")));
		assert_true(exists(to));
	}
	ask("add", "1");
	ask("subtract", "1");
	assert_true(exists("cell/a"));
}

/* Traces. */

struct span {
	char name[32], actor[32], id[17], parent[17], error[32];
};

static struct span read_span(FILE *file)
{
	const char *trace, *name, *actor, *id, *parent, *error = "";
	json_t *line = json_loadf(file, JSON_DISABLE_EOF_CHECK, NULL);
	struct span span;

	assert_ok(json_unpack(
		line,
		"{s:[{s:[{s:[{s:s,s:s,s:s,s:s,s:[{},{s:{s:s}}],s:{s?s}}]}]}]}",
		"resourceSpans", "scopeSpans", "spans", "traceId", &trace,
		"name", &name, "spanId", &id, "parentSpanId", &parent,
		"attributes", "value", "stringValue", &actor, "status",
		"message", &error));
	assert_string_equal(trace, "00000000000000010000000000000002");
	snprintf(span.name, sizeof(span.name), "%s", name);
	snprintf(span.actor, sizeof(span.actor), "%s", actor);
	snprintf(span.id, sizeof(span.id), "%s", id);
	snprintf(span.parent, sizeof(span.parent), "%s", parent);
	snprintf(span.error, sizeof(span.error), "%s", error);
	json_decref(line);
	return span;
}

static void trace__follows_requests_replies_and_sends(void **state)
{
	static const char *const expected[][3] = {
		{ "cell.consult", "cell/a", "" },
		{ "cell.fail", "cell/b", "no \"\xc3\xbf\xc3\xa4\"\n" },
		{ "cell.tell", "cell/a", "" },
		{ "cell.in20", "cell/c", "" },
	};
	const struct petal_trace trace = { { 1, 2 }, .parent = 3, .span = 4 };
	struct span last = { .id = "0000000000000003" };
	FILE *file = tmpfile();
	char path[64];

	(void)state;
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(file));
	setenv("PETAL_SPANS", path, 1);
	start_worker();
	ask("add", "1");
	assert_ok(run(CALL(.method = "consult", .trace = &trace)));
	pass_until(30);
	unsetenv("PETAL_SPANS");
	for (unsigned i = 0; i < 4; i++) {
		const struct span span = read_span(file);

		assert_string_equal(span.name, expected[i][0]);
		assert_string_equal(span.actor, expected[i][1]);
		assert_string_equal(span.error, expected[i][2]);
		assert_string_equal(span.parent, last.id);
		last = span;
	}
	assert_string_equal(fired, "t@20 ");
	assert_null(json_loadf(file, JSON_DISABLE_EOF_CHECK, NULL));
	fclose(file);
}

/* A program of 0.4.0 has a shorter struct. */
static void trace__is_not_read_beyond_the_size_of_a_call(void **state)
{
	struct petal_durable_call call = {
		.size = offsetof(struct petal_durable_call, trace),
		.verb = PETAL_DURABLE_SEND,
		.to = "cell/a",
		.method = "get",
		.deadline_ns = NEVER,
	};

	(void)state;
	memset((char *)&call + call.size, 0xff, sizeof(call) - call.size);
	assert_ok(petal_durable_start(caller, &call));
	assert_ok(await(&call));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(id__outlasts_its_answer),
		TEST(id__is_refused_for_another_method),
		TEST(id__is_refused_for_another_method_that_waited),
		TEST(timers__of_one_method_differ_by_name),
		TEST(series__goes_on_after_failures_until_it_is_cancelled),
		TEST(series__keeps_its_rhythm_after_a_slow_turn),
		TEST(series__is_ended_or_replaced_by_its_own_turn),
		TEST(lookup__stores_no_actor),
		TEST(trace__follows_requests_replies_and_sends),
		TEST(trace__is_not_read_beyond_the_size_of_a_call),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
