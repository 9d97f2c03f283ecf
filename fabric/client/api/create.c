/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and deletes rings. The command line and all bindings make their requests here. */
#include <errno.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/client/shards/shards.h"
#include "fabric/config/retention.h"
#include "shm/clock.h"
#include "shm/duration.h"

/* A node may need a moment to learn of a new ring. */
#define SPREAD_NS PETAL_S(10)
#define PAUSE_NS PETAL_MS(20)
#define DIGITS_MAX 12
#define SPEC_BYTES_LEAST offsetof(struct petal_spec, shards) /* as in 0.4.0 */

__attribute__((format(printf, 2, 3))) static int refuse(char **ret_text,
							const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	if (vasprintf(ret_text, format, arguments) < 0)
		*ret_text = NULL;
	va_end(arguments);
	return *ret_text == NULL ? -ENOMEM : -EINVAL;
}

/* Whether @text is @word, up to a colon or the end of each. */
static bool is_named(const char *text, const char *word)
{
	size_t length = strcspn(word, ":");

	return strcspn(text, ":") == length && memcmp(text, word, length) == 0;
}

/* Returns 0 if the ring gets no such queue. */
static unsigned number_of(const struct petal_spec *spec, const char *name)
{
	for (unsigned i = 0; i < spec->queue_count; i++) {
		if (is_named(spec->queues[i], name))
			return i + 1;
	}
	return 0;
}

static bool set_keep(const char *value, json_t *queue)
{
	struct petal_retention retention;

	return petal_retention_parse(value, strcspn(value, ":"), &retention) &&
	       json_object_set_new(queue, "keep_ms",
				   json_integer((json_int_t)retention.ms)) ==
		       0 &&
	       json_object_set_new(queue, "keep_bytes",
				   json_integer((json_int_t)retention.bytes)) ==
		       0;
}

/* Applies one KEY=VALUE. The node checks the ranges. */
static bool set_option(const struct petal_spec *spec, const char *option,
		       json_t *queue)
{
	static const struct {
		const char *prefix, *key;
		json_int_t unit; /* 0: the value names a queue */
	} keys[] = {
		{ "slots=", "slots", 1 },
		{ "lease_ms=", "lease_ns", PETAL_MS(1) },
		{ "known_ids=", "known_ids", 1 },
		{ "follows=", "follows", 0 },
	};

	if (strncmp(option, "keep=", 5) == 0)
		return set_keep(option + 5, queue);
	if (is_named(option, "state=yes") || is_named(option, "state=no"))
		return json_object_set_new(queue, "state",
					   json_boolean(is_named(
						   option, "state=yes"))) == 0;
	if (is_named(option, "takers=yes") || is_named(option, "takers=no"))
		return json_object_set_new(queue, "takers",
					   json_boolean(is_named(
						   option, "takers=yes"))) == 0;
	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		size_t length = strlen(keys[i].prefix);
		json_int_t number = -1;
		const char *value;
		uint64_t ns;

		if (strncmp(option, keys[i].prefix, length) != 0)
			continue;
		value = option + length;
		length = strcspn(value, ":");
		if (keys[i].unit == 0 && number_of(spec, value) != 0)
			number = number_of(spec, value);
		else if (keys[i].unit > 1 &&
			 petal_duration_take(value, (uint64_t)keys[i].unit,
					     &ns) == value + length)
			number = (json_int_t)ns;
		else if (keys[i].unit == 1 && length - 1 < DIGITS_MAX &&
			 strspn(value, "0123456789") == length)
			number = strtoll(value, NULL, 10);
		return number >= 0 &&
		       json_object_set_new(queue, keys[i].key,
					   json_integer(number)) == 0;
	}
	return false;
}

static int add_queue(const struct petal_spec *spec, const char *text,
		     json_t *queues, char **ret_text)
{
	uint64_t ids = spec->known_ids == PETAL_SPEC_IDS_BY_SIZE
			       ? petal_spec_known_ids(spec->data_bytes)
			       : spec->known_ids;
	json_t *queue = json_pack("{s:s%, s:I, s:I, s:I}", "name", text,
				  strcspn(text, ":"), "slots",
				  (json_int_t)spec->slots, "lease_ns",
				  (json_int_t)spec->lease_ns, "known_ids",
				  (json_int_t)ids);

	if (json_array_append_new(queues, queue) < 0)
		return refuse(ret_text,
			      "the name of queue %zu is no text, expected 1 to "
			      "31 letters, digits, '-' or '_'",
			      json_array_size(queues) + 1);
	for (const char *at = text; (at = strchr(at, ':')) != NULL; at++) {
		if (!set_option(spec, at + 1, queue))
			return refuse(
				ret_text,
				"a queue is '%.200s', expected its name, "
				"and then :slots=N, :lease_ms=N, "
				":known_ids=N, :state=yes, :keep=7d,100G, :takers=no "
				"or :follows=QUEUE",
				text);
	}
	return 0;
}

static int add_queues(const struct petal_spec *spec, json_t *queues,
		      char **ret_text)
{
	const struct petal_spec dead = {
		.slots = PETAL_SPEC_DEAD_SLOTS,
		.lease_ns = PETAL_SPEC_DEAD_LEASE_NS,
	};
	int err = 0;

	for (unsigned i = 0; err == 0 && i < spec->queue_count; i++)
		err = add_queue(spec, spec->queues[i], queues, ret_text);
	if (err < 0 || (spec->flags & PETAL_SPEC_NO_DEAD) != 0 ||
	    spec->queue_count >= PETAL_LOG_QUEUES_MAX ||
	    number_of(spec, PETAL_SPEC_DEAD) != 0)
		return err;
	return add_queue(&dead, PETAL_SPEC_DEAD, queues, ret_text);
}

/* The settings of a program that was built for an earlier release are shorter. */
static struct petal_spec complete(const struct petal_spec *spec)
{
	struct petal_spec full = { 0 };

	memcpy(&full, spec, MIN(spec->size, sizeof(full)));
	return full;
}

int petal_spec_request(const struct petal_spec *spec, const char *ring,
		       char **ret_text)
{
	struct petal_spec full;
	json_t *request;
	int err;

	*ret_text = NULL;
	if (spec->size < SPEC_BYTES_LEAST ||
	    (unsigned)spec->level >= PETAL_LEVEL_COUNT ||
	    (spec->flags & ~(PETAL_SPEC_NO_DEAD | PETAL_SPEC_EXCLUSIVE)) != 0)
		return refuse(ret_text, "the ring's settings lack their size, "
					"or have an unknown level or flag");
	full = complete(spec);
	if (full.data_bytes == 0)
		full.data_bytes = PETAL_SPEC_DATA_BYTES;
	if (full.queue_count == 0) {
		full.queues = &ring;
		full.queue_count = 1;
	}
	request = json_pack("{s:s, s:s, s:b, s:I, s:s*, s:[]}", "op",
			    "ring-create", "name", ring, "may_exist",
			    (spec->flags & PETAL_SPEC_EXCLUSIVE) == 0,
			    "data_bytes", (json_int_t)full.data_bytes, "level",
			    spec->level == PETAL_LEVEL_NONE
				    ? NULL
				    : petal_level_name(spec->level),
			    "queues");
	if (request == NULL)
		return -ENOMEM;
	if (spec->data_bytes == 0)
		json_object_set(request, "grows_to",
				json_object_get(request, "data_bytes"));
	if (full.shards > 1)
		json_object_set_new(request, "shards",
				    json_integer((json_int_t)full.shards));
	err = add_queues(&full, json_object_get(request, "queues"), ret_text);
	if (err == 0)
		*ret_text = json_dumps(request, JSON_COMPACT);
	json_decref(request);
	return *ret_text == NULL ? -ENOMEM : err;
}

static int ask(struct petal_client *client, const struct petal_spec *spec,
	       uint64_t deadline_ns)
{
	char *text;
	int err = petal_spec_request(spec, petal_client_ring(client), &text);
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = deadline_ns,
		.request = text,
	};

	if (err == 0)
		err = petal_client_run(client, &call);
	else
		client_fail(client, 0, "%s",
			    text != NULL ? text : client_words(err));
	free(text);
	return err;
}

/* An existing ring need not have the queue of dead letters, unless the caller has named it. */
static int create_or_compare(struct petal_client *client,
			     const struct petal_spec *spec,
			     uint64_t deadline_ns)
{
	int err = ask(client, spec, deadline_ns);
	struct petal_spec named;

	if (err != -EINVAL || spec->size < SPEC_BYTES_LEAST || spec->flags != 0)
		return err;
	named = complete(spec);
	named.flags = PETAL_SPEC_NO_DEAD;
	return ask(client, &named, deadline_ns);
}

static int await_ring(struct petal_client *client, uint64_t deadline_ns)
{
	uint64_t end_ns = petal_clock_now_ns() + SPREAD_NS;

	for (;;) {
		struct petal_client_call look = {
			.size = sizeof(look),
			.verb = PETAL_CLIENT_LOOK,
			.until = PETAL_LOOK_ANY_SHARD,
			.deadline_ns = deadline_ns,
		};
		int err = petal_client_run(client, &look);
		uint64_t now_ns = petal_clock_now_ns();

		if (err != -ENOENT || now_ns >= end_ns || now_ns >= deadline_ns)
			return err;
		petal_client_step(client, now_ns + PAUSE_NS);
	}
}

static int create(struct petal_client *client, const struct petal_spec *spec,
		  uint64_t deadline_ns)
{
	int err = create_or_compare(client, spec, deadline_ns);

	if (err != -EEXIST || (spec->flags & PETAL_SPEC_EXCLUSIVE) != 0)
		return err < 0 ? err : await_ring(client, deadline_ns);
	/* Another program was faster, so a second request compares its ring. */
	err = await_ring(client, deadline_ns);
	if (err == 0)
		err = create_or_compare(client, spec, deadline_ns);
	/* A node that has not heard of the ring yet loses the race again. */
	return err == -EEXIST ? 0 : err;
}

/* The ring may have existed without a history. */
static int begin_history(struct petal_client *client, const char *queue,
			 uint64_t deadline_ns)
{
	const char *keep = strstr(queue, ":keep=");

	if (keep == NULL || is_named(keep += strlen(":keep="), "off"))
		return 0;
	return client_keep(client, queue, keep, strcspn(keep, ":"), true,
			   deadline_ns);
}

int petal_client_create(struct petal_client *client,
			const struct petal_spec *spec, uint64_t deadline_ns)
{
	const struct petal_spec usual = PETAL_SPEC_DEFAULTS;
	int err = create(client, spec == NULL ? &usual : spec, deadline_ns);

	for (unsigned i = 0; err == 0 && spec != NULL && i < spec->queue_count;
	     i++)
		err = begin_history(client, spec->queues[i], deadline_ns);
	return err;
}

static int delete_ring(struct petal_client *client, const char *ring,
		       bool discards, uint64_t deadline_ns)
{
	json_t *request = json_pack("{s:s, s:s, s:b, s:b}", "op", "ring-delete",
				    "name", ring, "shards", 1, "discard",
				    discards);
	char *text = json_dumps(request, JSON_COMPACT);
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = deadline_ns,
		.request = text,
	};
	int err = petal_client_run(client, &call);

	json_decref(request);
	free(text);
	return err;
}

int petal_client_delete(struct petal_client *client, const char *ring,
			uint64_t deadline_ns)
{
	return delete_ring(client, ring, false, deadline_ns);
}

int petal_client_discard(struct petal_client *client, const char *ring,
			 uint64_t deadline_ns)
{
	return delete_ring(client, ring, true, deadline_ns);
}
