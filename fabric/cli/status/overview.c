/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/overview.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "actors/pipeline.h"
#include "fabric/cli/common/json.h"

#define WAITS_NS 1000000000 /* no queue is a bottleneck before */
#define LAG_PART 16         /* of a ring's memory */

const char *cli_glance_count(int64_t count, char ret_text[CLI_GLANCE_BYTES])
{
	char digits[CLI_GLANCE_BYTES];
	int length = snprintf(digits, sizeof(digits), "%" PRId64, count);
	char *to = ret_text;

	for (int i = 0; i < length; i++) {
		if (i > 0 && (length - i) % 3 == 0 && digits[i - 1] != '-')
			*to++ = ',';
		*to++ = digits[i];
	}
	*to = '\0';
	return ret_text;
}

const char *cli_glance_time(double seconds, char ret_text[CLI_GLANCE_BYTES])
{
	int64_t s = (int64_t)seconds;

	if (s < 120)
		snprintf(ret_text, CLI_GLANCE_BYTES, "%" PRId64 " s", s);
	else if (s < 7200)
		snprintf(ret_text, CLI_GLANCE_BYTES, "%" PRId64 " min", s / 60);
	else if (s < 48 * 3600)
		snprintf(ret_text, CLI_GLANCE_BYTES, "%" PRId64 " h", s / 3600);
	else
		snprintf(ret_text, CLI_GLANCE_BYTES, "%" PRId64 " days",
			 s / 86400);
	return ret_text;
}

const char *cli_glance_blocked(const struct cli_status_queue *queue,
			       char ret_text[CLI_GLANCE_BLOCKED_BYTES])
{
	const char *least = queue->is_blocked_partial ? "at least " : "";
	bool is_one = queue->blocked == 1;
	char count[CLI_GLANCE_BYTES];

	cli_glance_count(queue->blocked, count);
	if (queue->has_states)
		snprintf(
			ret_text, CLI_GLANCE_BLOCKED_BYTES,
			"%s%s blocked actor%s for a retry, a long turn, a worker or "
			"other code: see petal actors --blocked %.31s",
			least, count, is_one ? " waits" : "s wait",
			queue->ring);
	else
		snprintf(
			ret_text, CLI_GLANCE_BLOCKED_BYTES,
			"%s%s blocked key%s for a retry, a delay or a long lease",
			least, count, is_one ? " waits" : "s wait");
	return ret_text;
}

const char *cli_glance_mirror(const json_t *mirror,
			      char ret_text[CLI_GLANCE_MIRROR_BYTES])
{
	double lag_s = (double)cli_json_number(mirror, "lag_ns") / 1e9;
	char lag[CLI_GLANCE_BYTES], age[CLI_GLANCE_BYTES];
	const char *name = cli_ask_text(mirror, "name");

	if (lag_s < 10)
		snprintf(lag, sizeof(lag), "%.1f s", lag_s);
	else
		cli_glance_time(lag_s, lag);
	cli_glance_time((double)cli_json_number(mirror, "reported_ns") / 1e9,
			age);
	if (cli_json_is_true(mirror, "silent"))
		snprintf(
			ret_text, CLI_GLANCE_MIRROR_BYTES,
			"%.50s lags by %s: SILENT for %s, so stopped or cut off",
			name, lag, age);
	else
		snprintf(ret_text, CLI_GLANCE_MIRROR_BYTES, "%.50s lags by %s",
			 name, lag);
	return ret_text;
}

void cli_balance_print(const json_t *balance, const char *head)
{
	const char *state = cli_ask_text(balance, "state");
	const char *detail = cli_ask_text(balance, "detail");
	char time[CLI_GLANCE_BYTES];
	const json_t *node;
	size_t i;

	printf("%s%s%s%s\n", head, state,
	       *detail == '\0'                ? ""
	       : strcmp(state, "moving") == 0 ? " "
					      : ", because ",
	       detail);
	json_array_foreach (json_object_get(balance, "away"), i, node)
		printf("%*snode '%s' may be away for another %s, and is not replaced meanwhile\n",
		       (int)strlen(head), "", cli_ask_text(node, "name"),
		       cli_glance_time(
			       (double)cli_json_number(node, "left_ms") / 1000,
			       time));
}

const char *cli_glance_node(const struct cli_status_node *node)
{
	static const char *const words[] = {
		[CLI_NODE_UP] = "up",
		[CLI_NODE_OFF] = "off",
		[CLI_NODE_SILENT] = "SILENT",
		[CLI_NODE_GONE] = "GONE",
	};

	return words[node->state];
}

const char *cli_glance_backup(const struct cli_status_member *member)
{
	/* Until the primary has answered, a member's state is "self", "up" or "away". */
	return member->is_confirmed || member->is_unreachable ? member->state
							      : "unknown";
}

unsigned cli_glance_backups(
	const struct cli_status_ring *led,
	const struct cli_status_member *ret_backups[PETAL_LOG_MEMBERS])
{
	unsigned count = 0;

	CLI_STATUS_EACH (member, led->members) {
		unsigned i = count;

		if (member->node.number == led->primary.number ||
		    count == PETAL_LOG_MEMBERS)
			continue;
		for (; i > 0 && strcmp(ret_backups[i - 1]->node.name,
				       member->node.name) > 0;
		     i--)
			ret_backups[i] = ret_backups[i - 1];
		ret_backups[i] = member;
		count++;
	}
	return count;
}

/* --- the bottleneck --- */

/* Returns true, so that a search can end with it. */
[[gnu::format(printf, 2, 3)]] static bool
say(char to[CLI_GLANCE_BOTTLENECK_BYTES], const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(to, CLI_GLANCE_BOTTLENECK_BYTES, format, arguments);
	va_end(arguments);
	return true;
}

/* With several rings, a queue's name alone does not tell where it is. */
static const char *full_name(const struct cli_status *status,
			     const struct cli_status_queue *queue,
			     char text[2 * PETAL_QUEUE_NAME_BYTES])
{
	bool has_others = false;

	CLI_STATUS_EACH (other, status->queues)
		has_others |= strcmp(other->ring, queue->ring) != 0;
	snprintf(text, 2 * PETAL_QUEUE_NAME_BYTES, "%s%s%s",
		 has_others ? queue->ring : "", has_others ? "/" : "",
		 queue->name);
	return text;
}

#define FULL_NAME(status, queue) \
	full_name(status, queue, (char[2 * PETAL_QUEUE_NAME_BYTES]){ 0 })

/* The queue that is worst in each respect; or NULL. */
struct worst {
	const struct cli_status_queue *waiting, *blocked, *behind, *hiding;
};

static bool waits_longer(const struct cli_status_queue *queue,
			 const struct cli_status_queue *than)
{
	return than == NULL || queue->oldest_ns > than->oldest_ns ||
	       (queue->oldest_ns == than->oldest_ns &&
		queue->ready > than->ready);
}

static struct worst find_worst(const struct cli_status *status)
{
	struct worst worst = { 0 };

	CLI_STATUS_EACH (queue, status->queues) {
		/* Nobody has to take dead letters. */
		if (strcmp(queue->name, PETAL_PIPELINE_DEAD) == 0)
			continue;
		if (queue->oldest_ns >= WAITS_NS && queue->ready > 0 &&
		    waits_longer(queue, worst.waiting))
			worst.waiting = queue;
		if (queue->blocked >
		    (worst.blocked != NULL ? worst.blocked->blocked : 0))
			worst.blocked = queue;
		if (queue->behind >
		    (worst.behind != NULL ? worst.behind->behind : 0))
			worst.behind = queue;
		if (queue->is_blocked_partial && worst.hiding == NULL)
			worst.hiding = queue;
	}
	return worst;
}

static bool say_waiting(char *to, const struct cli_status *status,
			const struct cli_status_queue *queue)
{
	char ready[CLI_GLANCE_BYTES], leased[CLI_GLANCE_BYTES] = "";
	const char *why = "no worker takes messages";

	if (queue == NULL)
		return false;
	cli_glance_count(queue->ready, ready);
	if (strcmp(queue->name, CLI_STATUS_SENDS) == 0)
		return say(
			to,
			"ring %s: %s send%s for a shard that is slow, full or closed",
			queue->ring, ready,
			queue->ready == 1 ? " waits" : "s wait");
	if (queue->leased != 0) {
		why = "its workers are busy with ";
		cli_glance_count(queue->leased, leased);
	} else if (queue->out_s > 0) {
		/* A message that is taken at most once is never leased. */
		why = "its workers are too slow";
	}
	return say(to, "queue %s: %s message%s ready, and %s%s",
		   FULL_NAME(status, queue), ready,
		   queue->ready == 1 ? " is" : "s are", why, leased);
}

static bool say_blocked(char *to, const struct cli_status *status,
			const struct cli_status_queue *queue)
{
	char text[CLI_GLANCE_BLOCKED_BYTES];

	return queue != NULL &&
	       say(to, "queue %s: %s", FULL_NAME(status, queue),
		   cli_glance_blocked(queue, text));
}

static bool say_lag(char *to, const struct cli_status *status)
{
	const struct cli_status_member *backups[PETAL_LOG_MEMBERS];
	char records[CLI_GLANCE_BYTES];

	CLI_STATUS_EACH (ring, status->rings) {
		const struct cli_status_ring *led = cli_status_led(ring);
		unsigned count = cli_glance_backups(led, backups);

		for (unsigned i = 0; i < count; i++) {
			if (backups[i]->lag_bytes > led->data_bytes / LAG_PART)
				return say(
					to,
					"ring %s: backup %s still lacks %s records",
					ring->name, backups[i]->node.name,
					cli_glance_count(backups[i]->lag_records,
							 records));
		}
	}
	return false;
}

/* There is no fault, and no message is known to have waited long. */
static void say_rest(char *to, const struct cli_status *status,
		     const struct worst *worst)
{
	char count[CLI_GLANCE_BYTES];

	/* These messages have no age. */
	if (worst->behind != NULL)
		say(to, "queue %s: %s %s key", FULL_NAME(status, worst->behind),
		    cli_glance_count(worst->behind->behind, count),
		    worst->behind->behind == 1
			    ? "message waits behind an earlier one of its"
			    : "messages wait behind earlier ones of their");
	else if (worst->hiding != NULL)
		say(to,
		    "unknown: the backlog of queue %s may hide blocked keys",
		    worst->hiding->name);
	else if (status->unasked.count > 0)
		say(to, "unknown: node %s has not told its queues",
		    status->unasked.at[0]);
	else
		say(to, "none: no message waits longer than a second");
}

const char *cli_glance_bottleneck(const struct cli_status *status,
				  char ret_text[CLI_GLANCE_BOTTLENECK_BYTES])
{
	const char *stop = cli_status_fault(status, CLI_FAULT_STOP);
	const char *crowd = cli_status_fault(status, CLI_FAULT_CROWD);
	const char *any = cli_status_fault(status, CLI_FAULT_ANY);
	const struct worst worst = find_worst(status);
	char queue[CLI_GLANCE_BOTTLENECK_BYTES] = "";
	bool waits = say_waiting(queue, status, worst.waiting) ||
		     say_blocked(queue, status, worst.blocked);

	/* Messages still flow while a node is away, so a queue comes before such a fault. */
	if (stop != NULL)
		say(ret_text, "%s", stop);
	else if (crowd != NULL)
		say(ret_text, "%s%s%s", crowd, waits ? "; " : "", queue);
	else if (any == NULL && status->advice.count > 0)
		say(ret_text, "%s%s%s", queue, waits ? "; " : "",
		    status->advice.at[0]);
	else if (waits || any != NULL)
		say(ret_text, "%s", waits ? queue : any);
	else if (!say_lag(ret_text, status))
		say_rest(ret_text, status, &worst);
	return stop != NULL ? stop : crowd != NULL ? crowd : any;
}

/* --- the data of the page --- */

/* Returns NULL for an unknown rate, so that "o*" leaves its key out. */
static json_t *rate_json(double rate)
{
	return rate < 0 ? NULL : json_real(rate);
}

static json_t *ring_json(const struct cli_status_ring *ring)
{
	static const char *const states[] = {
		[CLI_RING_OPEN] = "open",
		[CLI_RING_WAITING] = "waiting",
		[CLI_RING_CLOSED] = "closed",
	};
	const struct cli_status_member *backups[PETAL_LOG_MEMBERS];
	const struct cli_status_ring *led = cli_status_led(ring);
	unsigned count = cli_glance_backups(led, backups);
	json_t *list = json_array();

	for (unsigned i = 0; i < count; i++)
		json_array_append_new(
			list,
			json_pack("{s:s, s:s, s:O*, s:O*}", "node",
				  backups[i]->node.name, "state",
				  cli_glance_backup(backups[i]), "lag_records",
				  json_object_get(backups[i]->json,
						  "lag_records"),
				  "lag_bytes",
				  json_object_get(backups[i]->json,
						  "lag_bytes")));
	return json_pack("{s:s, s:s, s:I, s:s, s:o, s:I, s:I, s:o*}", "name",
			 ring->name, "primary", led->primary.name, "epoch",
			 led->epoch, "state", states[ring->state], "backups",
			 list, "used_bytes", led->used_bytes, "room_bytes",
			 led->room_bytes, "records_s",
			 rate_json(led->records_s));
}

static json_t *queue_json(const struct cli_status_queue *queue)
{
	return json_pack("{s:s, s:s, s:I, s:I, s:I, s:f, s:o*, s:o*}", "ring",
			 queue->ring, "name", queue->name, "ready",
			 queue->ready, "leased", queue->leased, "delayed",
			 queue->delayed, "oldest_s",
			 (double)queue->oldest_ns / 1e9, "in_s",
			 rate_json(queue->in_s), "out_s",
			 rate_json(queue->out_s));
}

static json_t *node_json(const struct cli_status_node *node)
{
	static const char *const states[] = {
		[CLI_NODE_UP] = "up",
		[CLI_NODE_OFF] = "off",
		[CLI_NODE_SILENT] = "silent",
		[CLI_NODE_GONE] = "gone",
	};

	return json_pack("{s:s, s:s, s:f}", "name", node->name, "state",
			 states[node->state], "state_s",
			 (double)node->state_ns / 1e9);
}

json_t *cli_glance(const struct cli_status *status)
{
	json_t *nodes = json_array(), *rings = json_array();
	json_t *queues = json_array(), *unasked = json_array();
	char bottleneck[CLI_GLANCE_BOTTLENECK_BYTES];
	const char *fault = cli_glance_bottleneck(status, bottleneck);

	CLI_STATUS_EACH (node, status->nodes)
		json_array_append_new(nodes, node_json(node));
	CLI_STATUS_EACH (ring, status->rings)
		json_array_append_new(rings, ring_json(ring));
	CLI_STATUS_EACH (queue, status->queues)
		json_array_append_new(queues, queue_json(queue));
	CLI_STATUS_EACH (name, status->unasked)
		json_array_append_new(unasked, json_string(*name));
	return json_pack("{s:o, s:o, s:o, s:o, s:s*, s:o*}", "nodes", nodes,
			 "rings", rings, "queues", queues, "unasked", unasked,
			 "fault", fault, "bottleneck", json_string(bottleneck));
}
