/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/overview.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "actors/pipeline.h"
#include "fabric/cli/status/faults.h"
#include "fabric/cli/common/sharded.h"
#include "fabric/cli/common/survey.h"
#include "fabric/program/ask.h"

#define RATE_NS INT64_C(500000000) /* a rate of less time is a guess */
#define WAITS_S 1.0                /* no queue is a bottleneck before */
#define SENDS "(sends)" /* the outboxes of a ring's shards, as one queue */
#define LAG_PART 16     /* of a ring's memory */

static int64_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static bool is_text(const json_t *object, const char *key, const char *text)
{
	return strcmp(cli_ask_text(object, key), text) == 0;
}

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

const char *cli_glance_blocked(const char *ring, const json_t *queue,
			       char ret_text[CLI_GLANCE_BLOCKED_BYTES])
{
	const char *least = json_object_get(queue, "blocked_partial") != NULL
				    ? "at least "
				    : "";
	bool is_one = number(queue, "blocked") == 1;
	char count[CLI_GLANCE_BYTES];

	cli_glance_count(number(queue, "blocked"), count);
	if (json_object_get(queue, "states") != NULL)
		snprintf(
			ret_text, CLI_GLANCE_BLOCKED_BYTES,
			"%s%s blocked actor%s for a retry, a long turn, a worker or "
			"other code: see petal actors --blocked %.31s",
			least, count, is_one ? " waits" : "s wait", ring);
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
	double lag_s = (double)number(mirror, "lag_ns") / 1e9;
	char lag[CLI_GLANCE_BYTES], age[CLI_GLANCE_BYTES];
	const char *name = cli_ask_text(mirror, "name");

	if (lag_s < 10)
		snprintf(lag, sizeof(lag), "%.1f s", lag_s);
	else
		cli_glance_time(lag_s, lag);
	cli_glance_time((double)number(mirror, "reported_ns") / 1e9, age);
	if (json_is_true(json_object_get(mirror, "silent")))
		snprintf(
			ret_text, CLI_GLANCE_MIRROR_BYTES,
			"%.50s lags by %s: SILENT for %s, so stopped or cut off",
			name, lag, age);
	else
		snprintf(ret_text, CLI_GLANCE_MIRROR_BYTES, "%.50s lags by %s",
			 name, lag);
	return ret_text;
}

/* The object of a list that has these texts; @other may be NULL. */
static json_t *find(const json_t *list, const char *key, const char *text,
		    const char *other, const char *other_text)
{
	json_t *object;
	size_t i;

	json_array_foreach (list, i, object) {
		if (is_text(object, key, text) &&
		    (other == NULL || is_text(object, other, other_text)))
			return object;
	}
	return NULL;
}

/* --- nodes --- */

/* Nodes may see each other differently. The worst view counts. */
static void add_node(json_t *nodes, const json_t *line)
{
	const char *name = cli_ask_text(line, "name");
	json_t *known = find(nodes, "name", name, NULL, NULL);
	double state_s = (double)number(line, "state_ns") / 1e9;
	bool is_up = json_is_true(json_object_get(line, "up"));
	bool was_up = known == NULL || is_text(known, "state", "up");

	if (known == NULL) {
		known = json_object();
		json_array_append_new(nodes, known);
		json_object_set(known, "name", json_object_get(line, "name"));
	} else if (is_up != was_up ? is_up
				   : state_s <= json_real_value(json_object_get(
							known, "state_s"))) {
		return;
	}
	json_object_set_new(
		known, "state",
		json_string(is_up                              ? "up"
			    : is_text(line, "role", "client")  ? "off"
			    : is_text(line, "state", "silent") ? "silent"
							       : "gone"));
	if (json_object_get(line, "state_ns") != NULL)
		json_object_set_new(known, "state_s", json_real(state_s));
}

/* A file system without a size has INT64_MAX. */
static void add_room(json_t *nodes, const json_t *status)
{
	json_t *room =
		json_object_get(json_object_get(status, "spill"), "free_bytes");

	if (room != NULL && json_integer_value(room) != INT64_MAX)
		json_object_set(find(nodes, "name",
				     cli_ask_text(status, "name"), NULL, NULL),
				"free_bytes", room);
}

static json_t *see_nodes(json_t *const *answers, unsigned count)
{
	json_t *nodes = json_array(), *sorted = json_array(), *node;
	size_t i;

	for (unsigned a = 0; a < count; a++) {
		json_array_foreach (json_object_get(answers[a], "nodes"), i,
				    node)
			add_node(nodes, node);
		add_room(nodes, answers[a]);
		json_array_foreach (json_object_get(answers[a], "others"), i,
				    node)
			add_room(nodes, node);
	}
	for (int up = 0; up <= 1; up++) {
		json_array_foreach (nodes, i, node) {
			if (is_text(node, "state", "up") == (up == 1))
				json_array_append(sorted, node);
		}
	}
	json_decref(nodes);
	return sorted;
}

static const char *name_of(const json_t *answer, int64_t number_of_node)
{
	json_t *node;
	size_t i;

	json_array_foreach (json_object_get(answer, "nodes"), i, node) {
		if (number(node, "node") == number_of_node)
			return cli_ask_text(node, "name");
	}
	return "?";
}

/* --- rates --- */

/*
 * Adds a count and, by the same count of the glance before, its rate. The count
 * begins again with each epoch.
 */
static void add_rate(json_t *object, const json_t *before, const char *key,
		     const char *rate, int64_t count)
{
	int64_t ns = number(object, "told_ns") - number(before, "told_ns");
	int64_t more = count - number(before, key);

	json_object_set_new(object, key, json_integer(count));
	if (json_object_get(before, key) != NULL && ns > 0 && more >= 0)
		json_object_set_new(object, rate,
				    json_real((double)more * 1e9 / (double)ns));
}

/* A second question in the same moment gets the same rates. */
static bool is_too_early(const json_t *before, int64_t told_ns)
{
	int64_t ns = told_ns - number(before, "told_ns");

	return before != NULL && ns >= 0 && ns < RATE_NS;
}

static void copy_keys(json_t *object, const json_t *before,
		      const char *const *keys)
{
	for (; *keys != NULL; keys++) {
		json_t *value = json_object_get(before, *keys);

		if (value != NULL)
			json_object_set(object, *keys, value);
	}
}

/* --- rings --- */

static bool is_primary(const json_t *ring)
{
	return is_text(ring, "role", "primary");
}

/* Rates go by the clock of the primary, whose counts they are. */
static int64_t told_ns_of(const json_t *answer, const json_t *ring)
{
	return number(json_object_get(ring, "uptime_ns") != NULL ? ring
								 : answer,
		      "uptime_ns");
}

static const char *state_of(const json_t *ring)
{
	if (!is_text(ring, "state", "open") ||
	    json_is_false(json_object_get(ring, "served")))
		return "closed";
	return json_is_false(json_object_get(ring, "hands_out")) ? "waiting"
								 : "open";
}

/* A backup's own state is "self", and that of others "up", until the primary has answered. */
static const char *state_of_backup(const json_t *ring, const json_t *member)
{
	const char *state =
		cli_ask_text(member, is_primary(ring) ? "state" : "at_primary");

	if (state[0] != '\0')
		return state;
	return is_text(member, "state", "away") ? "away" : "unknown";
}

/* By name, because a ring has its members in any order. */
static void insert_backup(json_t *backups, json_t *backup)
{
	const char *name = cli_ask_text(backup, "node");
	size_t i = 0;

	while (i < json_array_size(backups) &&
	       strcmp(cli_ask_text(json_array_get(backups, i), "node"), name) <
		       0)
		i++;
	json_array_insert_new(backups, i, backup);
}

static json_t *see_backups(const json_t *answer, const json_t *ring)
{
	json_t *backups = json_array(), *member, *backup;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		static const char *const lags[] = { "lag_records", "lag_bytes",
						    NULL };

		if (number(member, "node") == number(ring, "primary"))
			continue;
		backup = json_pack("{s:s, s:s}", "node",
				   name_of(answer, number(member, "node")),
				   "state", state_of_backup(ring, member));
		copy_keys(backup, member, lags);
		insert_backup(backups, backup);
	}
	return backups;
}

static json_t *see_lacking(const json_t *answer, const json_t *ring)
{
	json_t *lacking = json_array(), *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		json_int_t packs =
			number(json_object_get(member, "packs"), "missing");

		if (packs > 0)
			json_array_append_new(
				lacking,
				json_pack("{s:s, s:I}", "node",
					  name_of(answer,
						  number(member, "node")),
					  "packs", packs));
	}
	return lacking;
}

static json_t *see_ring(const json_t *answer, const json_t *ring,
			const json_t *before)
{
	static const char *const rates[] = { "told_ns", "records", "records_s",
					     NULL };
	static const char *const keys[] = { "used_bytes", "room_bytes", "lanes",
					    NULL };
	int64_t told_ns = told_ns_of(answer, ring);
	json_t *seen = json_pack("{s:s, s:s, s:I, s:s, s:b, s:I, s:I, s:o}",
				 "name", cli_ask_text(ring, "name"), "primary",
				 name_of(answer, number(ring, "primary")),
				 "epoch", (json_int_t)number(ring, "epoch"),
				 "state", state_of(ring), "is_led",
				 is_primary(ring), "data_bytes",
				 (json_int_t)number(ring, "data_bytes"),
				 "told_ns", (json_int_t)told_ns, "backups",
				 see_backups(answer, ring));

	copy_keys(seen, ring, keys);
	json_object_set_new(seen, "lacking", see_lacking(answer, ring));
	before = find(json_object_get(before, "rings"), "name",
		      cli_ask_text(ring, "name"), NULL, NULL);
	if (number(before, "epoch") != number(ring, "epoch"))
		before = NULL;
	if (!is_primary(ring))
		return seen;
	if (is_too_early(before, told_ns))
		copy_keys(seen, before, rates);
	else
		add_rate(seen, before, "records", "records_s",
			 number(json_object_get(ring, "counts"), "accepted"));
	return seen;
}

/* @queues: of the glance before */
static json_t *see_queue(const json_t *answer, const json_t *ring,
			 const json_t *queue, const json_t *queues)
{
	static const char *const rates[] = { "told_ns", "enqueued", "done",
					     "in_s",    "out_s",    NULL };
	static const char *const keys[] = { "behind", "blocked",
					    "blocked_partial", "states", NULL };
	const char *name = cli_ask_text(queue, "name");
	const json_t *before;
	int64_t told_ns = told_ns_of(answer, ring);
	json_t *seen = json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:f, s:I}",
				 "ring", cli_ask_text(ring, "name"), "name",
				 name, "ready",
				 (json_int_t)number(queue, "ready"), "leased",
				 (json_int_t)number(queue, "leased"), "delayed",
				 (json_int_t)number(queue, "delayed"), "epoch",
				 (json_int_t)number(ring, "epoch"), "oldest_s",
				 (double)number(queue, "oldest_ns") / 1e9,
				 "told_ns", (json_int_t)told_ns);

	copy_keys(seen, queue, keys);
	json_object_set(seen, "on_disk", json_object_get(queue, "on_disk"));
	json_object_set(seen, "history", json_object_get(queue, "history"));
	before = find(queues, "name", name, "ring", cli_ask_text(ring, "name"));
	if (number(before, "epoch") != number(ring, "epoch"))
		before = NULL;
	if (is_too_early(before, told_ns)) {
		copy_keys(seen, before, rates);
		return seen;
	}
	add_rate(seen, before, "enqueued", "in_s", number(queue, "enqueued"));
	add_rate(seen, before, "done", "out_s", number(queue, "done"));
	return seen;
}

/* The latest epoch counts and, of nodes that agree on it, its primary. */
static bool knows_better(const json_t *ring, const json_t *known)
{
	int64_t epoch = number(ring, "epoch"), its = number(known, "epoch");

	return epoch > its ||
	       (epoch == its && is_primary(ring) && !is_primary(known));
}

/* Returns the answer that knows a ring best, and its words about the ring. */
static const json_t *best_of(json_t *const *answers, unsigned count,
			     const char *name, const json_t **ret_ring)
{
	const json_t *best = NULL;

	*ret_ring = NULL;
	for (unsigned a = 0; a < count; a++) {
		const json_t *ring = find(json_object_get(answers[a], "rings"),
					  "name", name, NULL, NULL);

		if (cli_survey_led(ring) != NULL)
			ring = cli_survey_led(ring);
		if (ring == NULL ||
		    (*ret_ring != NULL && !knows_better(ring, *ret_ring)))
			continue;
		*ret_ring = ring;
		best = answers[a];
	}
	return best;
}

/* The shards of a ring follow each other, in the order of their lanes. */
static void insert_ring(json_t *rings, json_t *ring)
{
	char name[PETAL_QUEUE_NAME_BYTES], other[PETAL_QUEUE_NAME_BYTES];
	unsigned first = petal_lanes_ring(cli_ask_text(ring, "name"), name);
	size_t at = json_array_size(rings);

	for (size_t i = 0; json_object_get(ring, "lanes") != NULL &&
			   i < json_array_size(rings);
	     i++) {
		unsigned its = petal_lanes_ring(
			cli_ask_text(json_array_get(rings, i), "name"), other);

		if (strcmp(name, other) != 0)
			continue;
		at = i + (its < first);
		if (its > first)
			break;
	}
	json_array_insert_new(rings, at, ring);
}

/* Adds a queue of one shard to that of its ring. */
static void add_up(json_t *queues, const json_t *ring, const json_t *seen)
{
	char text[PETAL_QUEUE_NAME_BYTES];
	const char *whole = cli_sharded_name(ring, text);
	bool is_outbox = cli_sharded_is_outbox(seen);
	const char *name = is_outbox ? SENDS : cli_ask_text(seen, "name");
	json_t *sum = find(queues, "name", name, "ring", whole);

	if (sum == NULL) {
		sum = json_pack("{s:s, s:s}", "ring", whole, "name", name);
		json_array_append_new(queues, sum);
	}
	cli_sharded_add(sum, seen);
	if (!is_outbox)
		return;
	/* A send also waits behind the others of its lane, and a mark is no user's state. */
	json_object_set_new(
		sum, "ready",
		json_integer(number(sum, "ready") + number(sum, "behind")));
	json_object_del(sum, "behind");
	json_object_del(sum, "blocked");
	json_object_del(sum, "blocked_partial");
	json_object_del(sum, "states");
}

static void see_queues(json_t *glance, const json_t *answer, const json_t *ring,
		       const json_t *before)
{
	bool is_shard = json_object_get(ring, "lanes") != NULL;
	const char *list = is_shard ? "shard_queues" : "queues";
	json_t *queue, *seen;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		if (json_is_true(json_object_get(queue, "removed")))
			continue;
		seen = see_queue(answer, ring, queue,
				 json_object_get(before, list));
		if (is_shard)
			add_up(json_object_get(glance, "queues"), ring, seen);
		json_array_append_new(json_object_get(glance, list), seen);
	}
}

static void see_rings(json_t *glance, json_t *const *answers, unsigned count,
		      const json_t *before)
{
	json_t *rings = json_object_get(glance, "rings"), *named;
	size_t i;

	for (unsigned a = 0; a < count; a++) {
		json_array_foreach (json_object_get(answers[a], "rings"), i,
				    named) {
			const char *name = cli_ask_text(named, "name");
			const json_t *answer, *ring;

			if (find(rings, "name", name, NULL, NULL) != NULL)
				continue;
			answer = best_of(answers, count, name, &ring);
			if (cli_sharded_is_unborn(ring))
				continue;
			insert_ring(rings, see_ring(answer, ring, before));
			see_queues(glance, answer, ring, before);
		}
	}
}

/* Primaries that have not told their queues, each once. */
static json_t *see_unasked(const json_t *rings)
{
	json_t *unasked = json_array(), *ring, *name;
	size_t i, j;

	json_array_foreach (rings, i, ring) {
		json_t *primary = json_object_get(ring, "primary");
		bool is_there = json_is_true(json_object_get(ring, "is_led")) ||
				is_text(ring, "state", "closed");

		json_array_foreach (unasked, j, name)
			is_there |= json_equal(name, primary);
		if (!is_there)
			json_array_append(unasked, primary);
	}
	return unasked;
}

/* --- the bottleneck --- */

struct sentence {
	char text[480];
};

/* Returns true, so that a search can end with it. */
__attribute__((format(printf, 2, 3))) static bool say(struct sentence *sentence,
						      const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(sentence->text, sizeof(sentence->text), format, arguments);
	va_end(arguments);
	return true;
}

static bool say_silence(struct sentence *sentence, const char *const *dirs,
			json_t *const *answers, unsigned count)
{
	for (unsigned a = 0; a < count; a++) {
		if (answers[a] == NULL)
			return say(sentence,
				   "petald in '%s' does not answer: is it "
				   "running?",
				   dirs[a]);
	}
	return false;
}

/* The first fault of these kinds that any of the nodes sees. */
static bool say_fault(struct sentence *sentence, json_t *const *answers,
		      unsigned count, unsigned kinds)
{
	bool is_said = false;

	for (unsigned a = 0; a < count && !is_said; a++) {
		json_t *faults = cli_faults(answers[a], kinds);

		if (json_array_size(faults) > 0)
			is_said = say(
				sentence, "%s",
				json_string_value(json_array_get(faults, 0)));
		json_decref(faults);
	}
	return is_said;
}

static bool waits_longer(const json_t *queue, const json_t *than)
{
	double its = json_real_value(json_object_get(queue, "oldest_s"));
	double other = json_real_value(json_object_get(than, "oldest_s"));

	return its > other ||
	       (its == other && number(queue, "ready") > number(than, "ready"));
}

/* With several rings, a queue's name alone does not tell where it is. */
static const char *full_name(const json_t *queues, const json_t *queue,
			     char text[2 * PETAL_QUEUE_NAME_BYTES])
{
	const char *ring = cli_ask_text(queue, "ring");
	bool has_others = false;
	const json_t *other;
	size_t i;

	json_array_foreach (queues, i, other)
		has_others |= !is_text(other, "ring", ring);
	snprintf(text, 2 * PETAL_QUEUE_NAME_BYTES, "%s%s%s",
		 has_others ? ring : "", has_others ? "/" : "",
		 cli_ask_text(queue, "name"));
	return text;
}

#define FULL_NAME(queues, queue) \
	full_name(queues, queue, (char[2 * PETAL_QUEUE_NAME_BYTES]){ 0 })

/* Nobody has to take dead letters. */
static bool say_queue(struct sentence *sentence, const json_t *queues)
{
	char ready[CLI_GLANCE_BYTES], leased[CLI_GLANCE_BYTES];
	const json_t *worst = NULL;
	const char *name;
	json_t *queue;
	int64_t count;
	size_t i;

	json_array_foreach (queues, i, queue) {
		if (json_real_value(json_object_get(queue, "oldest_s")) >=
			    WAITS_S &&
		    number(queue, "ready") > 0 &&
		    !is_text(queue, "name", PETAL_PIPELINE_DEAD) &&
		    (worst == NULL || waits_longer(queue, worst)))
			worst = queue;
	}
	if (worst == NULL)
		return false;
	name = FULL_NAME(queues, worst);
	count = number(worst, "ready");
	cli_glance_count(count, ready);
	cli_glance_count(number(worst, "leased"), leased);
	if (is_text(worst, "name", SENDS))
		return say(
			sentence,
			"ring %s: %s send%s for a shard that is slow, full or closed",
			cli_ask_text(worst, "ring"), ready,
			count == 1 ? " waits" : "s wait");
	/* A message that is taken at most once is never leased. */
	if (number(worst, "leased") == 0 &&
	    json_real_value(json_object_get(worst, "out_s")) > 0)
		return say(sentence,
			   "queue %s: %s message%s ready, and its workers are "
			   "too slow",
			   name, ready, count == 1 ? " is" : "s are");
	if (number(worst, "leased") == 0)
		return say(sentence,
			   "queue %s: %s message%s ready, and no worker takes "
			   "messages",
			   name, ready, count == 1 ? " is" : "s are");
	return say(sentence,
		   "queue %s: %s message%s ready, and its workers are busy "
		   "with %s",
		   name, ready, count == 1 ? " is" : "s are", leased);
}

/* Returns the queue with the highest count of this name, or NULL if none has any. */
static const json_t *highest(const json_t *queues, const char *count)
{
	const json_t *worst = NULL, *queue;
	size_t i;

	json_array_foreach (queues, i, queue) {
		if (number(queue, count) > number(worst, count) &&
		    !is_text(queue, "name", PETAL_PIPELINE_DEAD))
			worst = queue;
	}
	return worst;
}

static bool say_blocked(struct sentence *sentence, const json_t *queues)
{
	const json_t *worst = highest(queues, "blocked");
	char text[CLI_GLANCE_BLOCKED_BYTES];

	return worst != NULL &&
	       say(sentence, "queue %s: %s", FULL_NAME(queues, worst),
		   cli_glance_blocked(cli_ask_text(worst, "ring"), worst,
				      text));
}

/* These messages have no age. */
static bool say_behind(struct sentence *sentence, const json_t *queues)
{
	const json_t *worst = highest(queues, "behind");
	char count[CLI_GLANCE_BYTES];

	return worst != NULL &&
	       say(sentence, "queue %s: %s %s key", FULL_NAME(queues, worst),
		   cli_glance_count(number(worst, "behind"), count),
		   number(worst, "behind") == 1
			   ? "message waits behind an earlier one of its"
			   : "messages wait behind earlier ones of their");
}

static bool say_hidden(struct sentence *sentence, const json_t *queues)
{
	const json_t *queue;
	size_t i;

	json_array_foreach (queues, i, queue) {
		if (json_object_get(queue, "blocked_partial") != NULL &&
		    !is_text(queue, "name", PETAL_PIPELINE_DEAD))
			return say(
				sentence,
				"unknown: the backlog of queue %s may hide blocked keys",
				cli_ask_text(queue, "name"));
	}
	return false;
}

static bool say_unknown(struct sentence *sentence, const json_t *glance)
{
	const json_t *unasked = json_object_get(glance, "unasked");

	return json_array_size(unasked) > 0 &&
	       say(sentence, "unknown: node %s has not told its queues",
		   json_string_value(json_array_get(unasked, 0)));
}

static bool say_lag(struct sentence *sentence, const json_t *rings)
{
	char records[CLI_GLANCE_BYTES];
	json_t *ring, *backup;
	size_t i, j;

	json_array_foreach (rings, i, ring) {
		json_array_foreach (json_object_get(ring, "backups"), j,
				    backup) {
			int64_t lag = number(backup, "lag_bytes");

			if (lag <= number(ring, "data_bytes") / LAG_PART)
				continue;
			return say(
				sentence,
				"ring %s: backup %s still lacks %s records",
				cli_ask_text(ring, "name"),
				cli_ask_text(backup, "node"),
				cli_glance_count(number(backup, "lag_records"),
						 records));
		}
	}
	return false;
}

static bool say_advice(struct sentence *sentence, const json_t *answer)
{
	json_t *advice = cli_sharded_advice(answer);
	bool is_said = json_array_size(advice) > 0 &&
		       say(sentence, "%s",
			   json_string_value(json_array_get(advice, 0)));

	json_decref(advice);
	return is_said;
}

static void judge(json_t *glance, const char *const *dirs,
		  json_t *const *answers, unsigned count)
{
	struct sentence sentence, fault, queue, advice;
	bool has_stopped = say_silence(&fault, dirs, answers, count) ||
			   say_fault(&fault, answers, count, CLI_FAULTS_STOP);
	bool is_crowded = !has_stopped &&
			  say_fault(&fault, answers, count, CLI_FAULTS_CROWD);
	bool has_fault = has_stopped || is_crowded ||
			 say_fault(&fault, answers, count, CLI_FAULTS_ALL);
	const json_t *queues = json_object_get(glance, "queues");
	bool waits = say_queue(&queue, queues) || say_blocked(&queue, queues);
	bool advises = !has_fault && count > 0 &&
		       say_advice(&advice, answers[0]);

	if (has_fault)
		json_object_set_new(glance, "fault", json_string(fault.text));
	/* Messages still flow while a node is away, so a queue comes first. */
	if (is_crowded && waits)
		say(&sentence, "%s; %s", fault.text, queue.text);
	else if (advises)
		say(&sentence, "%s%s%s", waits ? queue.text : "",
		    waits ? "; " : "", advice.text);
	else if (waits && !has_stopped)
		sentence = queue;
	else if (has_fault)
		sentence = fault;
	else if (!say_lag(&sentence, json_object_get(glance, "rings")) &&
		 !say_behind(&sentence, queues) &&
		 !say_hidden(&sentence, queues) &&
		 !say_unknown(&sentence, glance))
		say(&sentence, "none: no message waits longer than a second");
	json_object_set_new(glance, "bottleneck", json_string(sentence.text));
}

json_t *cli_glance(const char *const *dirs, json_t *const *answers,
		   unsigned count, const json_t *before)
{
	json_t *glance = json_pack("{s:o, s:[], s:[], s:[]}", "nodes",
				   see_nodes(answers, count), "rings", "queues",
				   "shard_queues");

	if (glance == NULL)
		return NULL;
	see_rings(glance, answers, count, before);
	for (unsigned a = count; a-- > 0;)
		json_object_set(glance, "mirrors",
				json_object_get(answers[a], "mirrors"));
	json_object_set_new(glance, "unasked",
			    see_unasked(json_object_get(glance, "rings")));
	judge(glance, dirs, answers, count);
	return glance;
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
		       cli_glance_time(json_number_value(json_object_get(
					       node, "left_ms")) /
					       1000,
				       time));
}
