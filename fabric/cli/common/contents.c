/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/common/contents.h"

#include <errno.h>
#include <inttypes.h>
#include <time.h>

#include "fabric/cli/common/sharded.h"
#include "fabric/program/ask.h"
#include "shm/clock.h"

#define PAUSE_NS PETAL_MS(10)
#define SAY_NS PETAL_S(2)
#define END_NS PETAL_S(10)

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

void cli_contents_add(struct petal_contents *sum, const json_t *queue)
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

json_t *cli_contents_queues(struct cli_survey *survey, const char *ring)
{
	json_t *sums = queues_of(survey, ring), *sum, *sends;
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
			cli_sharded_add(sum, json_array_get(queues, i));
		find_outbox(queues, &lanes);
		json_decref(queues);
	}
	sends = json_array_get(sums, outbox);
	if (sends == NULL)
		return sums;
	json_array_foreach (sums, i, sum)
		json_object_update_new(
			sum,
			json_pack("{s:I, s:O*}", "sending",
				  cli_sharded_sending(sends), "oldest_send_ns",
				  json_object_get(sends, "oldest_ns")));
	json_array_remove(sums, outbox);
	return sums;
}

int cli_contents_count(struct cli_survey *survey, const char *ring,
		       struct petal_contents *ret_contents)
{
	json_t *queues = cli_contents_queues(survey, ring), *queue;
	size_t i;

	if (queues == NULL)
		return -ETIMEDOUT;
	*ret_contents = (struct petal_contents){
		.messages = number(json_array_get(queues, 0), "sending")
	};
	json_array_foreach (queues, i, queue)
		cli_contents_add(ret_contents, queue);
	json_decref(queues);
	return 0;
}
