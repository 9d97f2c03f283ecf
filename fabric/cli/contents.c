/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/contents.h"

#include <errno.h>
#include <inttypes.h>
#include <time.h>

#include "fabric/program/ask.h"
#include "fabric/protocol/lanes.h"
#include "shm/clock.h"

#define PAUSE_NS PETAL_MS(10)
#define SAY_NS PETAL_S(2)
#define END_NS PETAL_S(10)

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

void cli_contents_add(struct cli_contents *sum, const json_t *queue)
{
	/* The primary is still dropping the messages of such a queue. */
	if (json_is_true(json_object_get(queue, "removed")))
		return;
	sum->messages += number(queue, "ready") + number(queue, "leased") +
			 number(queue, "delayed") + number(queue, "behind");
	sum->delayed += number(queue, "delayed");
	sum->states += number(queue, "states");
	sum->history += number(json_object_get(queue, "history"), "messages");
}

/*
 * A primary counts a record when it has reached mem2, and lists no queue while it reads the log of
 * earlier epochs. @end_pos is the end of the log at the first answer.
 */
static bool is_counted(const json_t *led, uint64_t *end_pos)
{
	const json_t *levels = json_object_get(led, "levels");

	if (json_array_size(json_object_get(led, "queues")) == 0)
		return false;
	if (*end_pos > number(levels, "local"))
		*end_pos = number(levels, "local");
	return number(levels, "mem2") >= *end_pos;
}

static json_t *queues_of(struct cli_survey *survey, const char *ring)
{
	const struct timespec pause = petal_clock_timespec(PAUSE_NS);
	const uint64_t begin_ns = petal_clock_now_ns();
	uint64_t end_pos = UINT64_MAX, say_ns = begin_ns + SAY_NS;

	while (petal_clock_now_ns() < begin_ns + END_NS) {
		json_t *led = cli_survey_ring(survey, ring, begin_ns + END_NS);

		if (is_counted(led, &end_pos)) {
			json_t *queues =
				json_incref(json_object_get(led, "queues"));

			json_decref(led);
			return queues;
		}
		json_decref(led);
		if (petal_clock_now_ns() >= say_ns) {
			fprintf(stderr,
				"petal: waiting for the primary of ring '%s' to count its data\n",
				ring);
			say_ns = UINT64_MAX;
		}
		nanosleep(&pause, NULL);
	}
	return NULL;
}

/* Adds the counts of a queue in another shard, which may lack the newest queues. */
static void add_counts(json_t *sum, const json_t *queue)
{
	static const char *const keys[] = { "ready", "leased", "delayed",
					    "behind", "states" };

	for (unsigned i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		const uint64_t total =
			number(sum, keys[i]) + number(queue, keys[i]);

		if (total != 0)
			json_object_set_new(sum, keys[i],
					    json_integer((json_int_t)total));
	}
}

/* Returns the index of the outbox, or the number of queues. */
static size_t find_outbox(const json_t *queues, struct petal_lanes *ret_lanes)
{
	size_t i = 0;

	*ret_lanes = PETAL_LANES_ALL;
	while (i < json_array_size(queues) &&
	       !petal_lanes_read(cli_ask_text(json_array_get(queues, i),
					      "name"),
				 ret_lanes))
		i++;
	return i;
}

/* @ret_sending: the messages that wait for another shard */
static json_t *sum_shards(struct cli_survey *survey, const char *ring,
			  uint64_t *ret_sending)
{
	json_t *sums = queues_of(survey, ring), *sum;
	struct cli_contents sending = { 0 };
	struct petal_lanes lanes;
	const size_t outbox = find_outbox(sums, &lanes);
	size_t i;

	while (lanes.end < PETAL_LANES && strchr(ring, '.') == NULL) {
		char name[PETAL_QUEUE_NAME_BYTES];
		json_t *queues;

		petal_lanes_name(ring, lanes.end, name);
		queues = queues_of(survey, name);
		if (queues == NULL) {
			json_decref(sums);
			return NULL;
		}
		json_array_foreach (sums, i, sum)
			add_counts(sum, json_array_get(queues, i));
		find_outbox(queues, &lanes);
		json_decref(queues);
	}
	cli_contents_add(&sending, json_array_get(sums, outbox));
	if (json_array_remove(sums, outbox) == 0) {
		json_array_foreach (sums, i, sum)
			json_object_set_new(sum, "shards", json_true());
	}
	*ret_sending = sending.messages;
	return sums;
}

json_t *cli_contents_queues(struct cli_survey *survey, const char *ring)
{
	uint64_t sending;

	return sum_shards(survey, ring, &sending);
}

int cli_contents_count(struct cli_survey *survey, const char *ring,
		       struct cli_contents *ret_contents)
{
	uint64_t sending;
	json_t *queues = sum_shards(survey, ring, &sending), *queue;
	size_t i;

	if (queues == NULL)
		return -ETIMEDOUT;
	*ret_contents = (struct cli_contents){ .messages = sending };
	json_array_foreach (queues, i, queue)
		cli_contents_add(ret_contents, queue);
	json_decref(queues);
	return 0;
}

bool cli_contents_is_empty(const struct cli_contents *contents)
{
	return contents->messages == 0 && contents->states == 0 &&
	       contents->history == 0;
}

static const char *plural(uint64_t count)
{
	return count == 1 ? "" : "s";
}

void cli_contents_print(const struct cli_contents *c, const char *noun,
			const char *name, FILE *to)
{
	if (c->messages > 0)
		fprintf(to, "%" PRIu64 " message%s in ", c->messages,
			c->messages == 1 ? " waits" : "s wait");
	fprintf(to, "%s '%s'", noun, name);
	if (cli_contents_is_empty(c))
		fputs(" is empty", to);
	if (c->delayed > 0)
		fprintf(to, " (%" PRIu64 " delayed)", c->delayed);
	if (c->states > 0 || c->history > 0)
		fputs(c->messages > 0 ? ", and it holds " : " holds ", to);
	if (c->states > 0)
		fprintf(to, "%" PRIu64 " state%s%s", c->states,
			plural(c->states), c->history > 0 ? " and " : "");
	if (c->history > 0)
		fprintf(to, "a history of %" PRIu64 " message%s", c->history,
			plural(c->history));
}
