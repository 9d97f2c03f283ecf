/* SPDX-License-Identifier: Apache-2.0 */
/* The sums over shards, and the advice to split. system/shard_status.sh has a real cluster. */
#include "tests/check.h"

#include "fabric/cli/status/faults.h"
#include "fabric/cli/status/overview.h"
#include "fabric/cli/common/sharded.h"
#include "fabric/program/ask.h"

/* With ' for ". */
__attribute__((format(printf, 1, 2))) static json_t *parse(const char *format,
							   ...)
{
	va_list arguments;
	char text[2048];
	json_t *value;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	for (char *at = text; (at = strchr(at, '\'')) != NULL;)
		*at = '"';
	value = json_loads(text, 0, NULL);
	assert_non_null(value);
	return value;
}

/* bank.48 has no primary, and bank gives lanes to bank.16. */
static json_t *splitting_bank(int seconds)
{
	return parse(
		"{'uptime_ns':%d000000000,'rings':["
		"{'name':'bank.48','lanes':[48,64],'state':'recovering'},"
		"{'name':'bank.32','lanes':[32,48],'state':'open','primary_says':"
		" {'name':'bank.32','lanes':[32,48],'role':'primary','queues':["
		"  {'name':'jobs','ready':2,'done':%d,'oldest_ns':7,'ids':{'known':1}},"
		"  {'name':'lanes.32-48','ready':1,'behind':4,'done':9,'oldest_ns':3}]}},"
		"{'name':'other','state':'open'},"
		"{'name':'bank.16','lanes':[16,32],'restoring':true,'splitting':true},"
		"{'name':'bank','lanes':[0,16],'state':'open','splitting':true,'role':'primary',"
		" 'splitting_ns':%d000000000,"
		" 'queues':[{'name':'jobs','ready':3,'done':%d,'oldest_ns':5,'ids':{'known':2}},"
		"  {'name':'lanes.0-16','leased':2,'done':1,'oldest_ns':8}]}]}",
		seconds, 10 * seconds, seconds, 20 * seconds);
}

static void rings__add_up_the_shards_that_have_lanes(void **state)
{
	json_t *answer = splitting_bank(1), *before = json_deep_copy(answer);
	json_t *sums = cli_sharded_rings(answer);
	json_t *expected = parse(
		"[{'name':'bank','shards':['bank','bank.32','bank.48'],'uncounted':['bank.48'],"
		"'splitting':true,'sending':7,'sent':10,'oldest_send_ns':8,'queues':"
		"[{'name':'jobs','ready':5,'done':30,'oldest_ns':7,'ids':{'known':3}}]}]");

	(void)state;
	assert_true(json_equal(sums, expected));
	assert_true(json_equal(answer, before));
	json_decref(expected);
	json_decref(sums);
	json_decref(before);
	json_decref(answer);
}

static bool has_fault(int seconds, const char *words)
{
	json_t *answer = splitting_bank(seconds);
	json_t *faults = cli_faults(answer, CLI_FAULTS_ALL);
	char *text = json_dumps(faults, 0);
	bool has = strstr(text, words) != NULL;

	free(text);
	json_decref(faults);
	json_decref(answer);
	return has;
}

static void faults__name_only_a_slow_split(void **state)
{
	(void)state;
	assert_false(has_fault(4, "split"));
	assert_true(has_fault(6, "the split of bank has taken 6 s"));
	assert_false(has_fault(6, "bank.16"));
}

/* Nobody has taken from the kind "a" in the first shard for 20 s. */
static bool lacks_worker(const char *other_ring, const char *its_queue)
{
	json_t *answer = parse(
		"{'rings':[{'name':'bank','role':'primary','queues':"
		" [{'name':'a','ready':1,'oldest_unserved_ns':20000000000}]},"
		"{'name':'%s','role':'primary','queues':[%s]}]}",
		other_ring, its_queue);
	json_t *faults = cli_faults(answer, CLI_FAULTS_ALL);
	char *text = json_dumps(faults, 0);
	bool lacks = strstr(text, "no worker has taken one for 20 s") != NULL;

	free(text);
	json_decref(faults);
	json_decref(answer);
	return lacks;
}

static void faults__tell_missing_workers_from_busy_ones(void **state)
{
	const char *same = "{'name':'a','leased':1}";
	const char *quick = "{'name':'b','leased':1,'oldest_lease_ns':5}";
	const char *slow =
		"{'name':'b','leased':1,'oldest_lease_ns':19000000000}";

	(void)state;
	assert_false(lacks_worker("bank.32", same));
	assert_false(lacks_worker("bank.32", slow));
	assert_true(lacks_worker("bank.32", quick));
	assert_true(lacks_worker("shop", same));
	assert_true(lacks_worker("shop", slow));
}

static const char *name_at(const json_t *list, size_t i)
{
	return cli_ask_text(json_array_get(list, i), "name");
}

static void glance__orders_shards_and_adds_up_their_rates(void **state)
{
	const char *dir = "d";
	json_t *early = splitting_bank(1), *late = splitting_bank(3);
	json_t *before = cli_glance(&dir, &early, 1, NULL);
	json_t *glance = cli_glance(&dir, &late, 1, before);
	const json_t *rings = json_object_get(glance, "rings");
	const json_t *queues = json_object_get(glance, "queues");

	(void)state;
	assert_int_equal(json_array_size(rings), 4);
	assert_string_equal(name_at(rings, 0), "bank");
	assert_string_equal(name_at(rings, 1), "bank.32");
	assert_string_equal(name_at(rings, 2), "bank.48");
	assert_int_equal(json_array_size(queues), 2);
	assert_string_equal(name_at(queues, 1), "(sends)");
	assert_true(json_real_value(json_object_get(json_array_get(queues, 0),
						    "out_s")) == 30);
	json_decref(glance);
	json_decref(before);
	json_decref(late);
	json_decref(early);
}

/* Node b leads the ring "bank", and 1,000 records a second in all. */
static size_t count_advice(int percent, int ring_rate, int other_percent,
			   const char *more)
{
	json_t *answer = parse(
		"{'node':1,'name':'a','busy':{'percent':%d},"
		"'others':[{'node':2,'name':'b','busy':"
		" {'percent':%d,'records_s':1000,'ring':'bank','ring_records_s':%d}},"
		" {'node':3,'name':'c','busy':{'percent':0}},{'node':4,'name':'old'}],"
		"'nodes':[{'name':'c','role':'client'}],"
		"'rings':[{'name':'bank','primary':2%s}]}",
		other_percent, percent, ring_rate, more);
	json_t *advice = cli_sharded_advice(answer);
	size_t count = json_array_size(advice);

	if (count > 0)
		assert_non_null(
			strstr(json_string_value(json_array_get(advice, 0)),
			       "'petal ring split bank'"));
	json_decref(advice);
	json_decref(answer);
	return count;
}

static void advice__comes_only_if_a_split_would_help(void **state)
{
	(void)state;
	assert_int_equal(count_advice(95, 900, 20, ""), 1);
	assert_int_equal(count_advice(95, 900, 20, ",'lanes':[0,2]"), 1);
	assert_int_equal(count_advice(70, 900, 20, ""), 0);
	assert_int_equal(count_advice(95, 500, 20, ""), 0);
	assert_int_equal(count_advice(95, 900, 70, ""), 0);
	assert_int_equal(count_advice(95, 900, 20, ",'lanes':[0,1]"), 0);
	assert_int_equal(count_advice(95, 900, 20, ",'splitting':true"), 0);
	assert_int_equal(
		count_advice(95, 900, 20,
			     ",'primary_says':{'queues':[{'history':{}}]}"),
		0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rings__add_up_the_shards_that_have_lanes),
		cmocka_unit_test(faults__name_only_a_slow_split),
		cmocka_unit_test(faults__tell_missing_workers_from_busy_ones),
		cmocka_unit_test(glance__orders_shards_and_adds_up_their_rates),
		cmocka_unit_test(advice__comes_only_if_a_split_would_help),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
