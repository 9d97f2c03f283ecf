/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the promises of fabric/cli/status/model.h and overview.h: the answers of several nodes
 * become one picture, with rates and one sentence about the bottleneck.
 */
#include "tests/check.h"

#include "fabric/cli/status/overview.h"
#include "fabric/program/ask.h"
#include "fabric/program/size.h"

#define NODES_MAX 3u

static const char *const dirs[NODES_MAX] = { "/a", "/b", "/c" };

/* An answer of petald, in which ' stands for ". */
static json_t *parse(const char *text)
{
	char *copy = strdup(text);
	json_error_t error;
	json_t *answer;

	assert_non_null(copy);
	for (char *at = copy; *at != '\0'; at++) {
		if (*at == '\'')
			*at = '"';
	}
	answer = json_loads(copy, 0, &error);
	if (answer == NULL)
		print_error("%s: %s\n", error.text, text);
	assert_non_null(answer);
	free(copy);
	return answer;
}

#define NODES(c)                                                              \
	"'nodes': [{'node': 1, 'name': 'a', 'up': true, 'state': 'up',"       \
	" 'state_ns': 9000000000}, {'node': 2, 'name': 'b', 'up': true,"      \
	" 'state': 'up', 'state_ns': 9000000000}, {'node': 3, 'name': 'c'," c \
	" 'state_ns': 12000000000}]"
#define C_UP "'up': true, 'state': 'up',"
#define C_GONE "'up': false, 'state': 'gone',"

/* Node a leads the ring. */
#define LED(ns, counts, more, lag, queues)                                              \
	"{'uptime_ns': " ns ", 'name': 'a', " NODES(                                    \
		C_UP) ", 'rings':"                                                      \
		      " [{'name': 'r', 'epoch': 4, 'primary': 1, 'role': 'primary',"    \
		      " 'data_bytes': 1048576, 'state': 'open', 'served': true," more   \
		      " 'counts': {'accepted': " counts                                 \
		      "}, 'members': [{'node': 1,"                                      \
		      " 'state': 'self'}, {'node': 2, 'state': 'in', 'lag_records': 0," \
		      " 'lag_bytes': 0}, {'node': 3, 'state': 'in'," lag "}],"          \
		      " 'queues': [" queues "]}]}"
#define NO_LAG "'lag_records': 0, 'lag_bytes': 0"
#define QUEUE(name, ready, leased, oldest, in, out)                  \
	"{'name': '" name "', 'ready': " ready ", 'leased': " leased \
	", 'delayed': 0, 'enqueued': " in ", 'done': " out           \
	", 'oldest_ns': " oldest "}"
#define IDLE QUEUE("work", "0", "0", "0", "0", "0")

/* Node b is a backup, and knows an older epoch. */
#define FOLLOWED                                                                   \
	"{'uptime_ns': 5, 'name': 'b', " NODES(                                    \
		C_GONE) ", 'rings': [{"                                            \
			"'name': 'r', 'epoch': 3, 'primary': 3, 'role': 'backup'," \
			" 'state': 'open', 'served': true, 'members': [], 'queues': []}]}"

/*
 * @texts: NULL for a node that does not answer
 * @before: an earlier answer of the first node; or NULL
 */
static json_t *see(const char *const *texts, unsigned count, const char *before)
{
	struct cli_status *parts[NODES_MAX] = { NULL }, *joined;
	struct cli_status *old =
		before == NULL ? NULL : cli_status_parse(parse(before), NULL);
	json_t *glance;

	for (unsigned i = 0; i < count; i++) {
		if (texts[i] != NULL)
			parts[i] = cli_status_parse(parse(texts[i]),
						    i == 0 ? old : NULL);
	}
	cli_status_free(old);
	joined = cli_status_join(parts, dirs, count);
	assert_non_null(joined);
	glance = cli_glance(joined);
	assert_non_null(glance);
	cli_status_free(joined);
	for (unsigned i = 0; i < count; i++)
		cli_status_free(parts[i]);
	return glance;
}

static void assert_bottleneck(const char *answer, const char *expected,
			      bool is_well)
{
	json_t *glance = see(&answer, 1, NULL);

	assert_string_equal(cli_ask_text(glance, "bottleneck"), expected);
	assert_int_equal(json_object_get(glance, "fault") == NULL, is_well);
	json_decref(glance);
}

static void test_a_removed_queue_is_not_listed(void **)
{
	struct cli_status *status = cli_status_parse(
		parse(LED(
			"1", "0", "", NO_LAG,
			"{'name': 'old', 'removed': true, 'ready': 7}, " IDLE)),
		NULL);

	assert_int_equal(status->rings.at[0].queues.count, 1);
	assert_string_equal(status->rings.at[0].queues.at[0].name, "work");
	cli_status_free(status);
}

static void test_names_the_bottleneck(void **state)
{
	(void)state;
	assert_bottleneck(LED("1", "0", "", NO_LAG, IDLE),
			  "none: no message waits longer than a second", true);
	/* The oldest message decides, and not the longest queue. */
	assert_bottleneck(
		LED("1", "0", "", NO_LAG,
		    QUEUE("fresh", "90000", "1", "900000000", "0",
			  "0") "," QUEUE("resize", "8000", "4", "3000000000",
					 "0", "0") "," QUEUE("quick", "9000",
							     "1", "2000000000",
							     "0", "0")),
		"queue resize: 8,000 messages are ready, and its workers are "
		"busy with 4",
		true);
	assert_bottleneck(
		LED("1", "0", "", NO_LAG,
		    QUEUE("work", "1", "0", "3000000000", "0", "0")),
		"queue work: 1 message is ready, and no worker takes messages",
		true);
	assert_bottleneck(
		LED("1", "0", "", NO_LAG,
		    "{'name': 'fifo', 'behind': 9, 'blocked': 1},"
		    "{'name': 'account', 'states': 7, 'blocked': 2, 'blocked_partial': true}"),
		"queue account: at least 2 blocked actors wait for a retry, a long "
		"turn, a worker or other code: see petal actors --blocked r",
		true);
	assert_bottleneck(
		LED("1", "0", "", NO_LAG,
		    "{'name': 'fifo', 'behind': 9, 'blocked': 1}"),
		"queue fifo: 1 blocked key waits for a retry, a delay or a long lease",
		true);
	assert_bottleneck(
		LED("1", "0", "", NO_LAG, "{'name': 'fifo', 'behind': 5}"),
		"queue fifo: 5 messages wait behind earlier ones of their key",
		true);
	assert_bottleneck(
		LED("1", "0", "", NO_LAG,
		    "{'name': 'fifo', 'blocked_partial': true}"),
		"unknown: the backlog of queue fifo may hide blocked keys",
		true);
	/* Nobody has to take dead letters. */
	assert_bottleneck(LED("1", "0", "", NO_LAG,
			      QUEUE("dead", "7", "0", "3000000000", "0", "0")),
			  "none: no message waits longer than a second", true);
	assert_bottleneck(LED("1", "0", "",
			      "'lag_records': 1234, 'lag_bytes': 500000", IDLE),
			  "ring r: backup c still lacks 1,234 records", true);
	assert_bottleneck(
		LED("1", "0", "'hands_out': false,", NO_LAG, IDLE),
		"ring r hands out no messages, because no other "
		"member answers its primary, so another primary may have taken over",
		false);
	assert_bottleneck(
		LED("1", "0",
		    "'on_disk': {'unreadable': true}, 'unreadable_pack': '7-2',",
		    NO_LAG, IDLE),
		"ring r cannot read the pack 7-2 of its backlog on any running "
		"member: see petal recover at its primary",
		false);
	assert_bottleneck("{'name': 'a', 'journal': {'full': true}}",
			  "the journal of node a is full, so levels disk2 and "
			  "disk3 wait",
			  false);
	assert_bottleneck("{'name': 'a', 'journal': {'frozen': true}}",
			  "the journal of node a has stopped after a write "
			  "error",
			  false);
	assert_bottleneck("{'rings': [{'name': 'r', 'state': 'recovering'}]}",
			  "ring r is closed, because it has no primary: "
			  "'petal recover r' says why",
			  false);
	assert_bottleneck("{" NODES(C_GONE) "}",
			  "node c is gone, so its rings have fewer copies",
			  false);
	assert_bottleneck(
		NULL, "petald in '/a' does not answer: is it running?", false);
}

/* Node b is a backup of a ring that node a leads. */
#define BACKUP(ring, own, others, more)                                               \
	"{'node': 2, 'name': 'b', " NODES(                                            \
		C_UP) ", 'others': [" others "]," more                                \
		      " 'rings': [{'name': 'r', 'primary': 1, 'role': 'backup'," ring \
		      " 'state': 'open', 'members': [{'node': 1, 'state': 'up',"      \
		      " 'at_primary': 'in'}, {'node': 2, 'state': 'self', " own       \
		      "}]}]}"
#define SAYS(what)                                                                \
	"'primary_says': {'name': 'r', 'role': 'primary', 'state': 'open', " what \
	"},"
#define WELL SAYS("'full': false")
#define IN "'at_primary': 'in'"
#define OF_A(what) "{'node': 1, 'name': 'a', " what "}"

static void test_sees_other_nodes(void **state)
{
	(void)state;
	assert_bottleneck(BACKUP(WELL, IN, OF_A("'pid': 1"), ""),
			  "none: no message waits longer than a second", true);
	assert_bottleneck(
		BACKUP(SAYS("'full': true, 'queues': [" QUEUE(
			       "work", "2", "0", "3000000000", "0", "0") "]"),
		       IN, "", ""),
		"ring r is full, so its producers wait; queue work: 2 messages "
		"are ready, and no worker takes messages",
		false);
	assert_bottleneck(BACKUP(WELL, IN, OF_A("'journal': {'full': true}"),
				 ""),
			  "the journal of node a is full, so levels disk2 and "
			  "disk3 wait",
			  false);
	assert_bottleneck(
		BACKUP(WELL, IN,
		       OF_A("'clients': {'open': 96, 'limit': 96, 'minders': 2}"),
		       ""),
		"node a refuses further programs of other hosts, because it "
		"serves 96",
		false);
	assert_bottleneck(BACKUP("", IN, OF_A("'pid': 1"), ""),
			  "ring r: its queues are unknown, because its primary "
			  "a has not told them",
			  false);
	assert_bottleneck(BACKUP("", IN, OF_A("'unknown': 'it hangs'"), ""),
			  "the state of node a is unknown, because it hangs",
			  false);
	assert_bottleneck(
		BACKUP(WELL "'served': false,", IN, "", ""),
		"ring r is closed until enough members have the records of its primary a",
		false);
}

static size_t count_faults(const char *text, unsigned kinds)
{
	struct cli_status *status = cli_status_parse(parse(text), NULL);
	size_t count = 0;

	CLI_STATUS_EACH (fault, status->faults)
		count += (fault->kinds & kinds) != 0;
	cli_status_free(status);
	return count;
}

static bool is_ready(const char *text)
{
	return count_faults(text, CLI_FAULT_OWN) == 0;
}

/* The table and the fault of a ring come from the same state. */
static void test_a_ring_is_closed_by_either_view(void **state)
{
	static const char *const texts[] = {
		BACKUP(WELL "'served': false,", IN, "", ""),
		BACKUP(SAYS("'served': false"), IN, "", ""),
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		json_t *glance = see(&texts[i], 1, NULL);
		json_t *ring =
			json_array_get(json_object_get(glance, "rings"), 0);

		assert_string_equal(cli_ask_text(ring, "state"), "closed");
		assert_int_equal(count_faults(texts[i], CLI_FAULT_COPIES), 1);
		json_decref(glance);
	}
}

#define ABSENT(name)                                                                   \
	"{" NODES(                                                                     \
		C_GONE) ", 'balance': {'away': [{'name': '" name "'}]},"               \
			" 'rings': [{'name': 'r', 'role': 'primary', 'state': 'open'," \
			" 'members': [{'node': 3, 'state': 'away'}]}]}"

static void test_an_announced_absence_is_no_fault(void **state)
{
	(void)state;
	assert_int_equal(count_faults(ABSENT("b"), CLI_FAULT_ANY), 2);
	assert_int_equal(count_faults(ABSENT("c"), CLI_FAULT_ANY), 0);
}

static bool lacks_vote(const char *text)
{
	struct cli_status *status = cli_status_parse(parse(text), NULL);
	bool lacks = status->self.lacks_vote;

	assert_int_equal(status->faults.count, lacks);
	cli_status_free(status);
	return lacks;
}

#define JOINING(role)                                           \
	"{'node': 1, 'registry': {'leader': 2, 'joins': true}," \
	" 'nodes': [{'node': 1, 'up': true, 'role': '" role "'}]}"

static void test_a_client_needs_no_vote(void **state)
{
	(void)state;
	assert_true(lacks_vote(JOINING("server")));
	assert_false(lacks_vote(JOINING("client")));
}

static void test_readiness_judges_only_this_node(void **state)
{
	(void)state;
	assert_true(is_ready(BACKUP(WELL, IN, "", "")));
	assert_true(is_ready(BACKUP(WELL, IN "}, {'node': 3, 'state': 'away'",
				    OF_A("'journal': {'hung': true}"), "")));
	assert_true(is_ready(BACKUP(
		SAYS("'full': true"), IN, "",
		"'journal': {'full': true}, 'registry': {'leader': 0},")));
	assert_true(is_ready(BACKUP("'served': false, 'memory_counts': true,",
				    "'x': 0", "", "")));

	assert_false(is_ready(BACKUP("'served': false, 'memory_counts': false,",
				     "'x': 0", "", "")));
	assert_false(
		is_ready(BACKUP(WELL, "'at_primary': 'catching up'", "", "")));
	assert_false(is_ready(FOLLOWED)); /* its primary has not answered */
	assert_false(is_ready(BACKUP(WELL, "'at_primary': 'away'", "", "")));
	assert_false(is_ready(BACKUP(WELL, IN ", 'disk': 'failed'", "", "")));
	assert_false(is_ready(BACKUP(WELL, IN, "", "'complete': false,")));
	assert_false(
		is_ready(BACKUP(WELL, IN, "", "'registry': {'joins': true},")));
	assert_false(
		is_ready(BACKUP(WELL, IN, "", "'journal': {'hung': true},")));
}

static void test_adds_rates(void **state)
{
	const char *first = LED("1000000000", "100", "", NO_LAG,
				QUEUE("work", "0", "0", "0", "50", "10"));
	const char *early = LED("1100000000", "500", "", NO_LAG,
				QUEUE("work", "0", "0", "0", "60", "20"));
	const char *later = LED("3000000000", "300", "", NO_LAG,
				QUEUE("work", "0", "0", "0", "90", "10"));
	json_t *glance = see(&first, 1, NULL), *ring, *queue;

	(void)state;
	ring = json_array_get(json_object_get(glance, "rings"), 0);
	assert_null(json_object_get(ring, "records_s"));
	/* A tenth of a second is too short. */
	json_decref(glance);
	glance = see(&early, 1, first);
	ring = json_array_get(json_object_get(glance, "rings"), 0);
	assert_null(json_object_get(ring, "records_s"));
	json_decref(glance);
	glance = see(&later, 1, first);
	ring = json_array_get(json_object_get(glance, "rings"), 0);
	queue = json_array_get(json_object_get(glance, "queues"), 0);
	assert_float_equal(json_real_value(json_object_get(ring, "records_s")),
			   100, 0.001);
	assert_float_equal(json_real_value(json_object_get(queue, "in_s")), 20,
			   0.001);
	assert_float_equal(json_real_value(json_object_get(queue, "out_s")), 0,
			   0.001);
	/* petald was started again, and counts from 0. */
	json_decref(glance);
	glance = see(&first, 1, later);
	ring = json_array_get(json_object_get(glance, "rings"), 0);
	assert_null(json_object_get(ring, "records_s"));
	json_decref(glance);
}

static void test_joins_the_views_of_nodes(void **state)
{
	const char *texts[] = { FOLLOWED, LED("1", "0", "", NO_LAG, IDLE),
				NULL };
	json_t *glance = see(texts, 1, NULL), *node, *ring;

	(void)state;
	/* The ring's primary was not asked. */
	assert_string_equal(json_string_value(json_array_get(
				    json_object_get(glance, "unasked"), 0)),
			    "c");
	json_decref(glance);
	glance = see(texts, 2, NULL);
	assert_int_equal(json_array_size(json_object_get(glance, "unasked")),
			 0);
	assert_int_equal(json_array_size(json_object_get(glance, "nodes")), 3);
	node = json_array_get(json_object_get(glance, "nodes"), 0);
	assert_string_equal(cli_ask_text(node, "name"), "c");
	assert_string_equal(cli_ask_text(node, "state"), "gone");
	assert_int_equal(json_array_size(json_object_get(glance, "rings")), 1);
	ring = json_array_get(json_object_get(glance, "rings"), 0);
	assert_string_equal(cli_ask_text(ring, "primary"), "a");
	assert_int_equal(json_array_size(json_object_get(ring, "backups")), 2);
	assert_int_equal(json_array_size(json_object_get(glance, "queues")), 1);
	json_decref(glance);
	glance = see(texts, 3, NULL);
	assert_string_equal(cli_ask_text(glance, "bottleneck"),
			    "petald in '/c' does not answer: is it running?");
	json_decref(glance);
}

/* Another process may answer anything. */
static void test_reads_any_answer(void **state)
{
	static const char *const texts[] = {
		"{}",
		"[]",
		"{'nodes': 1, 'rings': 'x', 'journal': []}",
		"{'nodes': [1, {}], 'rings': [null, {}, {'name': 5}]}",
		"{'rings': [{'role': 'primary', 'members': [{}, 1]}]}",
		"{'rings': [{'queues': [{}, 2], 'counts': 3}]}",
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		json_decref(see(&texts[i], 1, texts[i]));
}

static void test_writes_numbers(void **state)
{
	char text[CLI_GLANCE_BYTES];

	(void)state;
	assert_string_equal(cli_glance_count(0, text), "0");
	assert_string_equal(cli_glance_count(999, text), "999");
	assert_string_equal(cli_glance_count(1000, text), "1,000");
	assert_string_equal(cli_glance_count(-100000, text), "-100,000");
	assert_string_equal(cli_glance_count(INT64_MIN, text),
			    "-9,223,372,036,854,775,808");
	assert_string_equal(cli_glance_time(119.9, text), "119 s");
	assert_string_equal(cli_glance_time(120, text), "2 min");
	assert_string_equal(cli_glance_time(7200, text), "2 h");
	assert_string_equal(cli_glance_time(1e6, text), "11 days");
	assert_string_equal(cli_size_text(10239, text), "10239 B");
	assert_string_equal(cli_size_text(10240, text), "10 KiB");
	assert_string_equal(cli_size_text(INT64_C(1) << 40, text), "1024 GiB");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_removed_queue_is_not_listed),
		cmocka_unit_test(test_names_the_bottleneck),
		cmocka_unit_test(test_sees_other_nodes),
		cmocka_unit_test(test_a_ring_is_closed_by_either_view),
		cmocka_unit_test(test_an_announced_absence_is_no_fault),
		cmocka_unit_test(test_a_client_needs_no_vote),
		cmocka_unit_test(test_readiness_judges_only_this_node),
		cmocka_unit_test(test_adds_rates),
		cmocka_unit_test(test_joins_the_views_of_nodes),
		cmocka_unit_test(test_reads_any_answer),
		cmocka_unit_test(test_writes_numbers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
