/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/common/sharded.h"

#include <stdckdint.h>

#include "fabric/cli/common/survey.h"

#define BUSY_PERCENT 80
#define IDLE_PERCENT 50
/* At a lower rate, the node is busy with something else. */
#define RECORDS_S_LEAST 50

static json_int_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static bool is_true(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

static json_t *find(const json_t *list, const char *name)
{
	json_t *object;
	size_t i;

	json_array_foreach (list, i, object) {
		if (strcmp(cli_ask_text(object, "name"), name) == 0)
			return object;
	}
	return NULL;
}

const char *cli_sharded_name(const json_t *ring,
			     char ret_name[PETAL_QUEUE_NAME_BYTES])
{
	const char *name = cli_ask_text(ring, "name");

	return petal_lanes_ring(name, ret_name) != 0 ? ret_name : name;
}

bool cli_sharded_is_outbox(const json_t *queue)
{
	struct petal_lanes lanes;

	return petal_lanes_read(cli_ask_text(queue, "name"), &lanes);
}

const json_t *cli_sharded_outbox(const json_t *led)
{
	const json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(led, "queues"), i, queue) {
		if (cli_sharded_is_outbox(queue))
			return queue;
	}
	return NULL;
}

static json_int_t plus(json_int_t a, json_int_t b)
{
	json_int_t sum;

	return ckd_add(&sum, a, b) ? INT64_MAX : sum;
}

json_int_t cli_sharded_sending(const json_t *outbox)
{
	return plus(plus(number(outbox, "ready"), number(outbox, "leased")),
		    plus(number(outbox, "behind"), number(outbox, "delayed")));
}

bool cli_sharded_is_unborn(const json_t *ring)
{
	return is_true(ring, "restoring") && is_true(ring, "splitting");
}

/* NOLINTNEXTLINE(misc-no-recursion) */
void cli_sharded_add(json_t *sum, const json_t *queue)
{
	const char *key;
	json_t *value;

	json_object_foreach((json_t *)queue, key, value)
	{
		json_t *has = json_object_get(sum, key);
		double old = json_number_value(has);

		if (has == NULL || json_is_true(value))
			json_object_set_new(sum, key, json_deep_copy(value));
		else if (strncmp(key, "oldest_", strlen("oldest_")) == 0)
			json_object_set(sum, key,
					json_number_value(value) > old ? value
								       : has);
		else if (json_is_integer(has))
			json_integer_set(has, plus(json_integer_value(has),
						   json_integer_value(value)));
		else if (json_is_real(has))
			json_real_set(has, old + json_number_value(value));
		else if (json_is_object(has))
			cli_sharded_add(has, value);
	}
}

static json_int_t lane_of(const json_t *ring, size_t which)
{
	return json_integer_value(
		json_array_get(json_object_get(ring, "lanes"), which));
}

static void add_shard(json_t *sum, const json_t *ring)
{
	json_t *queues = json_object_get(sum, "queues"), *queue, *more;
	const json_t *led = cli_survey_led(ring);
	const json_t *outbox = cli_sharded_outbox(led);
	json_t *name = json_object_get(ring, "name");
	size_t i;

	if (is_true(ring, "splitting"))
		json_object_set_new(sum, "splitting", json_true());
	if (cli_sharded_is_unborn(ring))
		return;
	json_array_append(json_object_get(sum, "shards"), name);
	if (outbox == NULL)
		json_array_append(json_object_get(sum, "uncounted"), name);
	more = json_pack("{s:I, s:I, s:I}", "sending",
			 cli_sharded_sending(outbox), "sent",
			 number(outbox, "done"), "oldest_send_ns",
			 number(outbox, "oldest_ns"));
	cli_sharded_add(sum, more);
	json_decref(more);
	json_array_foreach (json_object_get(led, "queues"), i, queue) {
		json_t *same = find(queues, cli_ask_text(queue, "name"));

		if (queue == outbox || is_true(queue, "removed"))
			continue;
		if (same == NULL)
			json_array_append_new(queues, json_deep_copy(queue));
		else
			cli_sharded_add(same, queue);
	}
}

json_t *cli_sharded_rings(const json_t *answer)
{
	const json_t *rings = json_object_get(answer, "rings"), *ring;
	char name[PETAL_QUEUE_NAME_BYTES];
	json_t *sums = json_array();
	size_t i;

	for (json_int_t first = 0; first < PETAL_LANES; first++) {
		json_array_foreach (rings, i, ring) {
			const char *whole;

			if (json_object_get(ring, "lanes") == NULL ||
			    lane_of(ring, 0) != first)
				continue;
			whole = cli_sharded_name(ring, name);
			/* The first split has not changed its parent yet. */
			if (find(sums, whole) == NULL &&
			    cli_sharded_is_unborn(ring))
				continue;
			if (find(sums, whole) == NULL)
				json_array_append_new(
					sums,
					json_pack("{s:s, s:[], s:[], s:b, s:[]}",
						  "name", whole, "shards",
						  "uncounted", "splitting",
						  false, "queues"));
			add_shard(find(sums, whole), ring);
		}
	}
	return sums;
}

static bool has_time(const json_t *answer, const json_t *node)
{
	const json_t *busy = json_object_get(node, "busy");
	const json_t *line = find(json_object_get(answer, "nodes"),
				  cli_ask_text(node, "name"));

	return busy != NULL && number(busy, "percent") <= IDLE_PERCENT &&
	       strcmp(cli_ask_text(line, "role"), "client") != 0;
}

static bool can_split(const json_t *ring)
{
	const json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(cli_survey_led(ring), "queues"), i,
			    queue) {
		if (json_object_get(queue, "history") != NULL)
			return false;
	}
	return ring != NULL && !is_true(ring, "splitting") &&
	       strncmp(cli_ask_text(ring, "name"), "sqs-", strlen("sqs-")) !=
		       0 &&
	       lane_of(ring, 1) != plus(lane_of(ring, 0), 1);
}

/* If several rings share the work, the balancer moves one of them. */
static void advise(const json_t *answer, const json_t *node, json_t *advice)
{
	const json_t *busy = json_object_get(node, "busy");
	const char *name = cli_ask_text(busy, "ring");
	const json_t *ring = find(json_object_get(answer, "rings"), name);
	json_int_t rate = number(busy, "ring_records_s");

	if (number(busy, "percent") < BUSY_PERCENT || rate < RECORDS_S_LEAST ||
	    rate < number(busy, "records_s") / 4 * 3 || !can_split(ring) ||
	    number(ring, "primary") != number(node, "node"))
		return;
	json_array_append_new(
		advice,
		json_sprintf(
			"node %s is %lld %% busy as the primary of %s, while other nodes have "
			"time: 'petal ring split%s %s' spreads its keys",
			cli_ask_text(node, "name"), number(busy, "percent"),
			name, cli_ask_text(answer, "dir_option"), name));
}

json_t *cli_sharded_advice(const json_t *answer)
{
	const json_t *others = json_object_get(answer, "others"), *node;
	bool has_room = has_time(answer, answer);
	json_t *advice = json_array();
	size_t i;

	json_array_foreach (others, i, node)
		has_room |= has_time(answer, node);
	if (!has_room)
		return advice;
	advise(answer, answer, advice);
	json_array_foreach (others, i, node)
		advise(answer, node, advice);
	return advice;
}
