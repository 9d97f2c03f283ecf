/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/ring/queue.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/common/contents.h"
#include "fabric/client.h"
#include "fabric/config/config.h"
#include "fabric/config/shape.h"
#include "fabric/program/ask.h"
#include "fabric/program/option.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PAUSE_NS PETAL_MS(10)
#define SAY_NS PETAL_S(2)
#define ASK_NS PETAL_S(10)
#define END_NS PETAL_S(60)
/* A purge waits so long for the outboxes of shards. Their ages are less exact than AGE_NS. */
#define SENDS_NS PETAL_S(10)
#define AGE_NS PETAL_MS(500)

struct target {
	const char *dir, *ring, *name;
	char whole[PETAL_QUEUE_NAME_BYTES]; /* the ring's name without a shard's number */
	unsigned shards; /* that have done the last request */
	bool yes;
	struct cli_survey survey; /* with a client of the ring */
	json_t *queues;           /* as the primary counts them */
	const json_t *queue;      /* the one of this name */
	struct petal_contents contents;
};

static bool is_removed(const json_t *queue)
{
	return json_is_true(json_object_get(queue, "removed"));
}

static int fail(const struct target *t, const char *why)
{
	fprintf(stderr, "petal: ring '%s': %s\n", t->ring, why);
	return 1;
}

/* Finds the queue, and adds what it holds to the contents. Return: 0, or the exit code. */
static int count_target(struct target *t)
{
	const char *gap = "";
	const json_t *queue;
	size_t i;

	json_decref(t->queues);
	t->queues = cli_contents_queues(&t->survey, t->ring);
	if (t->queues == NULL)
		return fail(t, "no primary serves it: see petal status");
	json_array_foreach (t->queues, i, queue) {
		if (is_removed(queue) ||
		    strcmp(cli_ask_text(queue, "name"), t->name) != 0)
			continue;
		t->queue = queue;
		cli_contents_add(&t->contents, queue);
		return 0;
	}
	fprintf(stderr, "petal: ring '%s' has no queue '%s', expected one of ",
		t->ring, t->name);
	json_array_foreach (t->queues, i, queue) {
		if (is_removed(queue))
			continue;
		fprintf(stderr, "%s%s", gap, cli_ask_text(queue, "name"));
		gap = ", ";
	}
	fputc('\n', stderr);
	return 1;
}

static int open_target(struct target *t, uint64_t for_ns)
{
	const char *address = t->ring;
	int code = cli_address_for_client(&address, t->dir);

	cli_survey_init(&t->survey, address, ASK_NS);
	if (code != 0)
		return code;
	if (petal_client_open(address, NULL, petal_clock_now_ns() + for_ns,
			      &t->survey.client) < 0)
		return fail(t, petal_client_why(t->survey.client));
	return count_target(t);
}

static int close_target(struct target *t, int code)
{
	json_decref(t->queues);
	cli_survey_close(&t->survey);
	return code;
}

/*
 * Returns 0 if the request is done, 1 if not yet, or an error. The request keeps the "lsn" of an
 * answer, and goes on to the next shard when one is done.
 */
static int ask(struct target *t, json_t *request)
{
	char *text = json_dumps(request, JSON_COMPACT);
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = petal_clock_now_ns() + ASK_NS,
		.request = text,
	};
	int err = text == NULL ? -ENOMEM
			       : petal_client_run(t->survey.client, &call);
	json_t *answer = err < 0 ? NULL : json_loads(call.answer, 0, NULL);
	json_t *next = json_object_get(answer, "next_shard");

	free(text);
	if (err < 0)
		return err;
	if (json_object_get(answer, "lsn") != NULL)
		json_object_set(request, "lsn", json_object_get(answer, "lsn"));
	err = !json_is_true(json_object_get(answer, "done"));
	t->shards += err == 0;
	if (err == 0 && next != NULL && strcmp(t->ring, t->whole) == 0) {
		json_object_set(request, "name", next);
		json_object_del(request, "lsn");
		err = 1;
	}
	json_decref(answer);
	return err;
}

/*
 * Repeats a request until it is done, or gets the result @end. Releases @request.
 *
 * Return: the exit code.
 */
static int insist(struct target *t, json_t *request, int end)
{
	const struct timespec pause = petal_clock_timespec(PAUSE_NS);
	const uint64_t begin_ns = petal_clock_now_ns();
	struct petal_client *client = t->survey.client;
	uint64_t say_ns = begin_ns + SAY_NS;
	const char *why;
	int err;

	json_object_update_new(request,
			       json_pack("{s:s, s:s, s:b, s:b}", "name",
					 t->ring, "queue", t->name, "shards", 1,
					 "discard", t->yes));
	t->shards = 0;
	for (;;) {
		err = ask(t, request);
		why = err < 0 ? petal_client_why(client)
			      : "its primary has not finished the change yet";
		if ((err != 1 && err != -EAGAIN && err != -PETAL_EUNKNOWN) ||
		    petal_clock_now_ns() >= begin_ns + END_NS)
			break;
		if (petal_clock_now_ns() >= say_ns) {
			fprintf(stderr, "petal ring: waits: %s\n", why);
			say_ns = UINT64_MAX;
		}
		nanosleep(&pause, NULL);
	}
	json_decref(request);
	if (err == 0 || err == end)
		return 0;
	fail(t, why);
	return 1;
}

/*
 * Reads the options, the ring's name, and the queue's name if there is one.
 * @ret_last: for one more word; NULL: the verb has none, but has --yes
 *
 * Return: -1 to go on, or the exit code.
 */
static int read_target(int argc, char **argv, void (*usage)(FILE *to),
		       struct target *t, const char **ret_last)
{
	const struct cli_option options[] = {
		{ "dir", .text = &t->dir },
		{ "queue", .text = &t->name },
		{ ret_last == NULL ? "yes" : NULL, .flag = &t->yes },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);
	int words = argc - optind - (ret_last != NULL);

	if (code >= 0)
		return code;
	if (words < 1 || words > 1 + (t->name == NULL)) {
		fprintf(stderr,
			"petal ring: expected the name of a ring, and of one queue%s\n",
			ret_last != NULL ? ", and its new setting" : "");
		return 2;
	}
	t->ring = argv[optind];
	if (words == 2)
		t->name = argv[optind + 1];
	if (ret_last != NULL)
		*ret_last = argv[argc - 1];
	code = cli_address_find_ring(&t->ring, &t->dir);
	petal_lanes_ring(t->ring, t->whole);
	if (t->name == NULL)
		t->name = t->whole;
	return code == 0 ? -1 : code;
}

static const char *noun_of(const struct target *t)
{
	return json_object_get(t->queue, "follows") != NULL ? "group" : "queue";
}

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* For a verb that destroys data. */
static int open_guarded(struct target *t)
{
	int code = open_target(t, ASK_NS);

	return code != 0 || t->yes
		       ? code
		       : !cli_survey_is_guarded(&t->survey, t->ring);
}

static int purge(struct target *t)
{
	return insist(t, json_pack("{s:s}", "op", "queue-purge"), 0);
}

/*
 * Older sends between shards would arrive after the purge, and may be waiting for the room that it
 * makes. So the purge is repeated until a count just before it has found none.
 */
static int purge_with_sends(struct target *t)
{
	const struct timespec pause = petal_clock_timespec(10 * PAUSE_NS);
	const uint64_t begin_ns = petal_clock_now_ns();
	uint64_t waited_ns = 0;
	int code;

	while ((code = purge(t)) == 0 && strcmp(t->ring, t->whole) == 0 &&
	       number(t->queue, "sending") > 0 &&
	       number(t->queue, "oldest_send_ns") + AGE_NS > waited_ns) {
		if (waited_ns >= SENDS_NS)
			return fail(
				t,
				"the queue is purged, but older sends between its shards still "
				"wait, and may be for it: see petal status, and then purge again");
		nanosleep(&pause, NULL);
		waited_ns = petal_clock_now_ns() - begin_ns;
		code = count_target(t);
		if (code != 0)
			break;
	}
	return code;
}

int cli_queue_purge(int argc, char **argv, void (*usage)(FILE *to))
{
	struct target t = { 0 };
	int code = read_target(argc, argv, usage, &t, NULL);

	if (code >= 0)
		return code;
	code = open_guarded(&t);
	if (code == 0)
		code = purge_with_sends(&t);
	if (code == 0)
		printf("%s %s of ring %s is purged, and had %" PRIu64
		       " message%s\n",
		       noun_of(&t), t.name, t.ring, t.contents.messages,
		       t.contents.messages == 1 ? "" : "s");
	return close_target(&t, code);
}

/* Return: 0, or the exit code. */
static int check_removal(const struct target *t)
{
	char text[PETAL_CONTENTS_TEXT_BYTES];
	const json_t *queue;
	unsigned others = 0;
	size_t i;

	if (strcmp(t->name, PETAL_SPEC_DEAD) == 0)
		return fail(
			t,
			"workers need the queue 'dead': see petal ring purge");
	if (t->contents.states > 0) {
		fprintf(stderr,
			"petal: %s; petal actors --delete removes a kind with its states\n",
			petal_contents_text(&t->contents, "queue", t->name,
					    text));
		return 1;
	}
	json_array_foreach (t->queues, i, queue) {
		const char *name = cli_ask_text(queue, "name");

		if (strcmp(cli_ask_text(queue, "follows"), t->name) == 0) {
			fprintf(stderr,
				"petal: the group '%s' follows queue '%s': remove it first\n",
				name, t->name);
			return 1;
		}
		others += queue != t->queue && !is_removed(queue) &&
			  strcmp(name, PETAL_SPEC_DEAD) != 0;
	}
	return others > 0
		       ? 0
		       : fail(t,
			      "this is its last queue: see petal ring purge and petal ring delete");
}

static int remove_target(struct target *t, bool wants_group)
{
	int code = open_guarded(t);

	if (code == 0 && wants_group &&
	    json_object_get(t->queue, "follows") == NULL) {
		fprintf(stderr,
			"petal: queue '%s' follows no queue, expected a consumer group\n",
			t->name);
		code = 1;
	}
	if (code == 0 && strcmp(t->ring, t->whole) != 0)
		code = fail(
			t,
			"a removal is for all shards: expected the ring's name, without a dot");
	if (code == 0 && json_object_get(t->queue, "sending") != NULL &&
	    json_object_get(t->queue, "states") != NULL)
		code = fail(t, PETAL_SHAPE_NO_REMOVAL);
	if (code == 0)
		code = check_removal(t);
	if (code == 0 && json_object_get(t->queue, "states") != NULL &&
	    json_object_get(t->queue, "history") == NULL)
		code = purge(t);
	if (code == 0)
		code = insist(t,
			      json_pack("{s:s, s:b}", "op", "queue-purge",
					"delete", 1),
			      -ENOENT);
	if (code == 0)
		printf("%s %s of ring %s is removed\n", noun_of(t), t->name,
		       t->ring);
	return close_target(t, code);
}

int cli_queue_remove(int argc, char **argv, void (*usage)(FILE *to))
{
	struct target t = { 0 };
	int code = read_target(argc, argv, usage, &t, NULL);

	return code >= 0 ? code : remove_target(&t, false);
}

int cli_queue_unfollow(int argc, char **argv, void (*usage)(FILE *to))
{
	struct target t = { 0 };
	int code = read_target(argc, argv, usage, &t, NULL);

	return code >= 0 ? code : remove_target(&t, true);
}

int cli_queue_encryption(int argc, char **argv, void (*usage)(FILE *to))
{
	struct target t = { 0 };
	const char *word = NULL;
	int code = read_target(argc, argv, usage, &t, &word);
	bool is_on;

	if (code >= 0)
		return code;
	is_on = strcmp(word, "on") == 0;
	if (!is_on && strcmp(word, "off") != 0) {
		fputs("petal ring: expected on or off behind the queue\n",
		      stderr);
		return 2;
	}
	if (strncmp(t.whole, "sqs-", strlen("sqs-")) == 0 &&
	    strcmp(t.name, "messages") == 0) {
		fputs("petal ring: this is a queue of SQS, so set its attribute "
		      "SqsManagedSseEnabled instead\n",
		      stderr);
		return 2;
	}
	code = open_target(&t, ASK_NS);
	if (code == 0)
		code = insist(&t,
			      json_pack("{s:s, s:b}", "op", "queue-limit",
					"encrypted", is_on),
			      0);
	if (code == 0)
		printf("queue %s of ring %s %s\n", t.name, t.ring,
		       is_on ? "refuses clients without a key"
			     : "accepts plaintext until it gets an encrypted message");
	return close_target(&t, code);
}

int cli_queue_limit(int argc, char **argv, void (*usage)(FILE *to))
{
	struct target t = { 0 };
	const char *size = NULL;
	uint64_t bytes = 0;
	int code = read_target(argc, argv, usage, &t, &size);

	if (code >= 0)
		return code;
	if (strcmp(size, "off") != 0 && (petal_config_bytes(size, &bytes) < 0 ||
					 bytes == 0 || bytes > INT64_MAX)) {
		fprintf(stderr,
			"petal ring: the limit is '%s', expected a size such as 10G, or off\n",
			size);
		return 2;
	}
	code = open_target(&t, ASK_NS);
	if (code == 0)
		code = insist(&t,
			      json_pack("{s:s, s:I}", "op", "queue-limit",
					"limit_bytes", (json_int_t)bytes),
			      0);
	if (code == 0 && bytes == 0)
		printf("%s %s of ring %s has no limit\n", noun_of(&t), t.name,
		       t.ring);
	else if (code == 0)
		printf("%s %s of ring %s may hold %s%s%s, and then the producers of %s wait\n",
		       noun_of(&t), t.name, t.ring, size,
		       size[strspn(size, "0123456789")] == '\0' ? " bytes" : "",
		       t.shards > 1 ? " in each shard" : "",
		       cli_ask_text(t.queue,
				    json_object_get(t.queue, "follows") != NULL
					    ? "follows"
					    : "name"));
	return close_target(&t, code);
}
