/* SPDX-License-Identifier: Apache-2.0 */
/* The sums over shards, and the advice to split. system/shard_status.sh has a real cluster. */
#include "tests/check.h"

#include "fabric/cli/status/model.h"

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
	struct cli_status *status = cli_status_parse(answer, NULL);
	json_t *sums = cli_status_sums_json(status);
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
	cli_status_free(status);
}

/* Releases @answer. */
static bool has_fault(json_t *answer, const char *words)
{
	struct cli_status *status = cli_status_parse(answer, NULL);
	bool has = false;

	CLI_STATUS_EACH (fault, status->faults)
		has |= (fault->kinds & CLI_FAULT_ANY) &&
		       strstr(fault->text, words) != NULL;
	cli_status_free(status);
	return has;
}

static void faults__name_only_a_slow_split(void **state)
{
	(void)state;
	assert_false(has_fault(splitting_bank(4), "split"));
	assert_true(has_fault(splitting_bank(6),
			      "the split of bank has taken 6 s"));
	assert_false(has_fault(splitting_bank(6), "bank.16"));
}

/* Nobody has taken from the kind "a" in the first shard for 20 s. */
static bool lacks_worker(const char *other_ring, const char *its_queue)
{
	json_t *answer = parse(
		"{'rings':[{'name':'bank','role':'primary','queues':"
		" [{'name':'a','ready':1,'oldest_unserved_ns':20000000000}]},"
		"{'name':'%s','role':'primary','queues':[%s]}]}",
		other_ring, its_queue);

	return has_fault(answer, "no worker has taken one for 20 s");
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

static void join__orders_shards_and_adds_up_their_rates(void **state)
{
	const char *dir = "d";
	struct cli_status *early = cli_status_parse(splitting_bank(1), NULL);
	struct cli_status *late = cli_status_parse(splitting_bank(3), early);
	struct cli_status *joined = cli_status_join(&late, &dir, 1);

	(void)state;
	assert_int_equal(joined->rings.count, 4);
	assert_string_equal(joined->rings.at[0].name, "bank");
	assert_string_equal(joined->rings.at[1].name, "bank.32");
	assert_string_equal(joined->rings.at[2].name, "bank.48");
	assert_int_equal(joined->queues.count, 2);
	assert_string_equal(joined->queues.at[1].name, "(sends)");
	assert_true(joined->queues.at[0].out_s == 30);
	cli_status_free(joined);
	cli_status_free(late);
	cli_status_free(early);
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
		"'nodes':[{'node':3,'name':'c','role':'client'}],"
		"'rings':[{'name':'bank','primary':2%s}]}",
		other_percent, percent, ring_rate, more);
	struct cli_status *status = cli_status_parse(answer, NULL);
	size_t count = status->advice.count;

	if (count > 0)
		assert_non_null(strstr(status->advice.at[0],
				       "'petal ring split bank'"));
	cli_status_free(status);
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
		cmocka_unit_test(join__orders_shards_and_adds_up_their_rates),
		cmocka_unit_test(advice__comes_only_if_a_split_would_help),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
