/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The actions that change a queue. Each change of its value is one compare-and-swap:
 *
 *             CreateQueue               the ring exists            DeleteQueue
 *    none  --------------->  unmade  ------------------->  made  --------------->  gone
 *                               +---- the ring was refused, or a minute has passed --^
 *
 * A ring's name has a random part, so a ring belongs to one queue only, and never returns. A new
 * queue may replace a gone one at once. Any front can do the next step from the value alone: a
 * later CreateQueue finishes an unmade queue, and a sweep deletes the rings that are gone.
 */
#include <errno.h>
#include <stdlib.h>
#include <strings.h>

#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/policy.h"
#include "fabric/front/sqs/sealing.h"
#include "shm/error.h"

#define UNMADE_S 60
/* As in SQS, a new DeduplicationScope applies only after a while. */
#define SCOPE_S 60
#define SWEEPS_MAX 8u
/* The rest of a value is for the names of rings that are gone. */
#define VALUE_BYTES (FRONT_STORE_VALUE_MAX - 128)

struct managing {
	char own[SQS_RING_BYTES]; /* the ring that this job has chosen */
	char ring[SQS_RING_BYTES]; /* the ring that this job creates or deletes */
	bool is_refused;           /* job->fault says why @own cannot be made */
	bool (*edit)(struct sqs_job *job, json_t *value);
	unsigned resized; /* entries of resizes[] that are done */
	json_int_t purged_lsn;
	sqs_step *marked;
	bool is_sealed; /* what mark() tells the ring */
};

static const char *text_of(const json_t *value, const char *key)
{
	const char *text = json_string_value(json_object_get(value, key));

	return text != NULL ? text : "";
}

static bool is_made(const json_t *value)
{
	return json_is_true(json_object_get(value, "made"));
}

static bool choose(struct sqs_job *job, const char *ring)
{
	struct managing *managing = job->work;

	if (!sqs_is_word(ring, SQS_RING_BYTES - 1, "-_")) {
		SQS_FAIL(job, INTERNAL, "The queue's value is damaged.");
		return false;
	}
	stpcpy(managing->ring, ring);
	return true;
}

/* Releases @value, which is NULL for lack of memory. */
static void swap(struct sqs_job *job, uint64_t version, json_t *value,
		 sqs_step *next)
{
	if (value == NULL)
		SQS_FAIL(job, UNAVAILABLE, "The node lacks memory.");
	else
		sqs_job_swap(job, version, value, next);
	json_decref(value);
}

/* Goes on with @next after a swap or a sync that has not failed for good. */
static void after_swap(struct sqs_job *job, sqs_step *next)
{
	if (job->status == 0 ||
	    (job->status == -PETAL_ECONFLICT && !sqs_job_is_late(job)))
		next(job);
	else if (job->status == -ENOSPC)
		SQS_FAIL(job, OVER_LIMIT, "The cluster's registry is full.");
	else
		sqs_job_retry(job, next);
}

/* Adds a ring to "gone". If it is the ring of the queue, the queue ends. */
static void bury(struct sqs_job *job, const char *ring, sqs_step *next)
{
	uint64_t version;
	const json_t *old = sqs_job_value(job, job->name, &version);
	json_t *gone = json_deep_copy(json_object_get(old, "gone")), *value;

	if (old == NULL || strcmp(text_of(old, "ring"), ring) == 0)
		value = json_pack("{s:s}", "name", job->name);
	else
		value = json_deep_copy(old);
	if (gone == NULL)
		gone = json_array();
	if (json_object_set_new(value, "gone", gone) < 0 ||
	    json_array_append_new(gone, json_string(ring)) < 0) {
		json_decref(value);
		value = NULL;
	}
	swap(job, version, value, next);
}

static void sweep(struct sqs_job *job);

/* After a failure, a later sweep goes on. */
static void swept(struct sqs_job *job)
{
	if (job->status == 0)
		sweep(job);
	else
		sqs_job_done(job);
}

static void ring_deleted(struct sqs_job *job)
{
	const struct managing *managing = job->work;
	uint64_t version;
	const json_t *old = sqs_job_value(job, job->name, &version);
	const json_t *gone = json_object_get(old, "gone");
	const char *first = json_string_value(json_array_get(gone, 0));
	json_t *value;

	if ((job->status < 0 && job->status != -ENOENT) || first == NULL ||
	    strcmp(first, managing->ring) != 0) {
		sqs_job_done(job);
	} else if (json_array_size(gone) == 1 &&
		   json_object_get(old, "ring") == NULL) {
		sqs_job_swap(job, version, NULL, swept);
	} else {
		value = json_deep_copy(old);
		json_array_remove(json_object_get(value, "gone"), 0);
		swap(job, version, value, swept);
	}
}

static bool is_abandoned(const json_t *value)
{
	return json_object_get(value, "ring") != NULL && !is_made(value) &&
	       llabs((json_int_t)(sqs_day_ms() / 1000) -
		     json_integer_value(json_object_get(value, "created"))) >
		       UNMADE_S;
}

static void sweep(struct sqs_job *job)
{
	const json_t *value = sqs_job_value(job, job->name, NULL);
	const char *first = json_string_value(
		json_array_get(json_object_get(value, "gone"), 0));

	if (is_abandoned(value))
		bury(job, text_of(value, "ring"), swept);
	else if (first == NULL)
		sqs_job_done(job);
	else if (choose(job, first))
		sqs_job_ask(job,
			    json_pack("{s:s, s:s, s:b, s:b}", "op",
				      "ring-delete", "name", first, "force",
				      true, "discard", true),
			    ring_deleted);
}

bool sqs_manage_is_unfinished(const json_t *value)
{
	return value != NULL &&
	       (!is_made(value) ||
		json_array_size(json_object_get(value, "gone")) > 0);
}

struct sweeping {
	struct sqs_jobs *jobs;
	unsigned count;
};

static void sweep_one(void *arg, const char *key, const json_t *value,
		      uint64_t version)
{
	const char *name = text_of(value, "name");
	struct sweeping *sweeping = arg;
	struct sqs_job *job;

	(void)key;
	(void)version;
	if (!sqs_manage_is_unfinished(value) || !sqs_queue_is_name(name) ||
	    sweeping->count++ >= SWEEPS_MAX ||
	    (job = sqs_job_new(sweeping->jobs)) == NULL)
		return;
	job->is_answered = true;
	stpcpy(job->name, name);
	if (sqs_job_work(job, sizeof(struct managing)) != NULL)
		sweep(job);
	sqs_job_drop(job);
}

bool sqs_manage_sweep(struct sqs_jobs *jobs)
{
	struct sweeping sweeping = { jobs, 0 };

	front_store_each(jobs->parts->store, SQS_PREFIX, sweep_one, &sweeping);
	return sweeping.count > 0 ||
	       front_store_revision(jobs->parts->store) == 0;
}

static void delete_again(struct sqs_job *job);

static void queue_deleted(struct sqs_job *job)
{
	after_swap(job, delete_again);
}

/* The answer waits for the end of the ring, so no front puts a later message into it. */
static void delete_again(struct sqs_job *job)
{
	if (strcmp(text_of(sqs_job_value(job, job->name, NULL), "ring"),
		   job->queue.ring) == 0)
		bury(job, job->queue.ring, queue_deleted);
	else
		sweep(job);
}

static void delete_now(struct sqs_job *job)
{
	if (sqs_job_work(job, sizeof(struct managing)) != NULL)
		delete_again(job);
}

/* A change must not hit an earlier queue of this name. */
static void with_present_queue(struct sqs_job *job, sqs_step *run)
{
	job->run = run;
	sqs_job_sync(job, sqs_job_find);
}

void sqs_delete_queue(struct sqs_job *job)
{
	with_present_queue(job, delete_now);
}

/* Return: false after it has answered with a fault. */
static bool check_value(struct sqs_job *job, const json_t *value)
{
	const char *dead = text_of(json_object_get(value, "dead"), "queue");
	const json_t *given = json_object_get(job->request, "Attributes");

	if (json_dumpb(value, NULL, 0, JSON_COMPACT) > VALUE_BYTES) {
		SQS_FAIL(
			job, BAD_VALUE,
			"The attributes and tags of a queue may have about 3700 bytes together.");
		return false;
	}
	if (!sqs_sealing_allow(job, value))
		return false;
	if (*dead == '\0' || json_object_get(given, "RedrivePolicy") == NULL)
		return true;
	if (!sqs_actions_allow(job, FRONT_PUT, dead))
		return false;
	/* Otherwise the key could read this queue's messages as dead letters. */
	if (front_rights_allow_sqs(job->key->rights, FRONT_TAKE, dead) &&
	    !sqs_actions_allow(job, FRONT_TAKE, job->name))
		return false;
	if (!is_made(sqs_job_value(job, dead, NULL))) {
		SQS_FAIL(job, BAD_VALUE,
			 "The queue %s for dead letters does not exist.", dead);
		return false;
	}
	return true;
}

static bool set_given(struct sqs_job *job, json_t *value, json_t *given)
{
	const char *fifo = text_of(given, "FifoQueue");

	if (!job->jobs->is_strict && !sqs_queue_is_fifo_name(job->name) &&
	    (strcmp(fifo, "false") == 0 || strcmp(fifo, "False") == 0))
		json_object_del(given, "FifoQueue");
	return sqs_queue_set(value, given, &job->fault);
}

/* Return: the queue of the request; NULL after it has answered with a fault. */
static json_t *wish(struct sqs_job *job)
{
	json_t *given = sqs_request_get(job->request, "Attributes");
	json_t *tags = sqs_request_get(job->request, "tags"), *value;
	const char *fifo = text_of(given, "FifoQueue");
	uint8_t random[4];

	if (sqs_queue_is_fifo_name(job->name) !=
	    (strcasecmp(fifo, "true") == 0)) {
		SQS_FAIL(
			job, BAD_VALUE,
			"A FIFO queue needs both a name that ends with .fifo and the "
			"attribute FifoQueue.");
		return NULL;
	}
	sqs_jobs_random(job->jobs, random, sizeof(random));
	value = sqs_queue_new(job->name, random, sqs_day_ms() / 1000);
	if (value == NULL)
		SQS_FAIL(job, UNAVAILABLE, "The node lacks memory.");
	else if (!set_given(job, value, given) ||
		 !sqs_queue_tag(value,
				tags ? tags
				     : sqs_request_get(job->request, "Tags"),
				&job->fault))
		sqs_job_fail(job);
	else
		return value;
	json_decref(value);
	return NULL;
}

static void compare(struct sqs_job *job, const json_t *value)
{
	json_t *wished = wish(job), *text;
	const char *name;

	json_object_foreach(json_object_get(wished, "attributes"), name, text)
	{
		const char *present = sqs_queue_attribute(value, name);

		if (present == NULL ||
		    strcmp(present, json_string_value(text)) != 0)
			SQS_FAIL(
				job, EXISTS,
				"A queue already exists with the same name and a different "
				"value for attribute %s.",
				name);
	}
	json_decref(wished);
	if (!job->is_answered)
		sqs_get_url(job);
}

/* The queue stores its level, so a later change of the default does not affect it. */
static void default_level(const struct sqs_job *job, json_t *value)
{
	const char *level = job->jobs->parts->seed->keys.sqs_level;
	json_t *attributes = json_object_get(value, "attributes");

	if (json_object_get(attributes, "PetalLevel") == NULL)
		json_object_set_new(attributes, "PetalLevel",
				    json_string(level));
}

static void mark(struct sqs_job *job);

/* During an upgrade, a primary of 0.5.0 answers with -EINVAL. */
static void marked(struct sqs_job *job)
{
	const struct managing *managing = job->work;

	if (job->status < 0 && job->status != -EINVAL)
		sqs_job_retry(job, mark);
	else
		managing->marked(job);
}

static void mark(struct sqs_job *job)
{
	const struct managing *managing = job->work;

	sqs_job_ask(job,
		    json_pack("{s:s, s:s, s:s, s:b}", "op", "queue-limit",
			      "name", managing->ring, "queue", SQS_RING_QUEUE,
			      "encrypted", managing->is_sealed),
		    marked);
}

/* The ring of a sealed queue refuses the plaintext of native clients. */
static void mark_ring(struct sqs_job *job, bool is_sealed, sqs_step *next)
{
	struct managing *managing = job->work;

	managing->is_sealed = is_sealed;
	managing->marked = next;
	mark(job);
}

static void create(struct sqs_job *job);

static void create_swapped(struct sqs_job *job)
{
	after_swap(job, create);
}

static void ring_ready(struct sqs_job *job)
{
	const struct managing *managing = job->work;
	uint64_t version;
	const json_t *old = sqs_job_value(job, job->name, &version);
	json_t *value;

	if (strcmp(text_of(old, "ring"), managing->ring) != 0) {
		create(job);
		return;
	}
	value = json_deep_copy(old);
	json_object_set_new(value, "made", json_true());
	swap(job, version, value, create_swapped);
}

static void ring_made(struct sqs_job *job)
{
	struct managing *managing = job->work;
	const json_t *old = sqs_job_value(job, job->name, NULL);
	bool is_ours = strcmp(text_of(old, "ring"), managing->ring) == 0;

	if (is_ours && is_made(old)) {
		create(job);
	} else if (!is_ours) {
		/* A sweep may have come before the ring existed. */
		bury(job, managing->ring, create_swapped);
	} else if (job->status == 0 || job->status == -EEXIST) {
		if (sqs_sealing_is_on(old))
			mark_ring(job, true, ring_ready);
		else
			ring_ready(job);
	} else if (sqs_is_passing(job->status)) {
		sqs_job_retry(job, create);
	} else {
		managing->is_refused = strcmp(managing->ring, managing->own) ==
				       0;
		if (managing->is_refused)
			job->fault.error = job->status == -EINVAL
						   ? SQS_E_BAD_ATTRIBUTE
						   : SQS_E_OVER_LIMIT;
		bury(job, managing->ring, create_swapped);
	}
}

static void create(struct sqs_job *job)
{
	struct managing *managing = job->work;
	uint64_t version;
	const json_t *old = sqs_job_value(job, job->name, &version);
	json_t *value;

	if (is_made(old)) {
		compare(job, old);
	} else if (managing->is_refused) {
		sqs_job_fail(job);
	} else if (!sqs_actions_allow(job, FRONT_MANAGE, job->name)) {
		return;
	} else if (json_object_get(old, "ring") != NULL) {
		if (choose(job, text_of(old, "ring")))
			sqs_job_ask(job, sqs_queue_ring_request(old),
				    ring_made);
	} else if ((value = wish(job)) != NULL) {
		stpcpy(managing->own, text_of(value, "ring"));
		sqs_sealing_default(job->jobs, value);
		default_level(job, value);
		json_object_set_new(
			value, "gone",
			json_deep_copy(json_object_get(old, "gone")));
		if (check_value(job, value))
			sqs_job_swap(job, version, value, create_swapped);
		json_decref(value);
	}
}

void sqs_create(struct sqs_job *job)
{
	if (sqs_job_work(job, sizeof(struct managing)) != NULL)
		sqs_job_sync(job, create);
}

/* The attributes that the ring has, too, with their keys in the request ring-resize. */
static const char *const resizes[][2] = { { "PetalMemory", "data_bytes" },
					  { "PetalSlots", "slots" } };

static void edit(struct sqs_job *job);

/* The request's value of SqsManagedSseEnabled, or "". */
static const char *wished_sealing(const struct sqs_job *job)
{
	return text_of(json_object_get(job->request, "Attributes"), SQS_SSE);
}

/* The ring requires sealed messages only while the fronts seal them. */
static void edited(struct sqs_job *job)
{
	if (job->status != 0)
		after_swap(job, edit);
	else if (strcmp(wished_sealing(job), "true") != 0)
		sqs_job_done(job);
	else if (choose(job, job->queue.ring))
		mark_ring(job, true, sqs_job_done);
}

/* Return: whether it has begun to let the ring accept plaintext. */
static bool unseal(struct sqs_job *job)
{
	const struct managing *managing = job->work;

	if (managing->marked != NULL ||
	    strcmp(wished_sealing(job), "false") != 0)
		return false;
	if (choose(job, job->queue.ring))
		mark_ring(job, false, edit);
	return true;
}

static bool is_done(const struct sqs_job *job)
{
	return json_is_true(json_object_get(job->reply, "done"));
}

static void resized(struct sqs_job *job)
{
	struct managing *managing = job->work;

	if (job->status < 0 && !sqs_is_passing(job->status)) {
		job->fault.error = SQS_E_BAD_ATTRIBUTE;
		sqs_job_fail(job);
		return;
	}
	managing->resized += is_done(job);
	sqs_job_retry(job, edit);
}

/* Return: whether it has begun a change of the ring. */
static bool resize(struct sqs_job *job, const json_t *value)
{
	const json_t *given = json_object_get(job->request, "Attributes");
	struct managing *managing = job->work;

	for (; managing->resized < 2; managing->resized++) {
		const char *const *names = resizes[managing->resized];

		if (json_object_get(given, names[0]) == NULL)
			continue;
		sqs_job_ask(job,
			    json_pack("{s:s, s:s, s:I}", "op", "ring-resize",
				      "name", job->queue.ring, names[1],
				      (json_int_t)sqs_queue_number(value,
								   names[0])),
			    resized);
		return true;
	}
	return false;
}

static void edit(struct sqs_job *job)
{
	const struct managing *managing = job->work;
	uint64_t version;
	const json_t *old = sqs_job_value(job, job->name, &version);
	json_t *value;

	if (!sqs_queue_read(old, &job->queue)) {
		SQS_FAIL(job, NO_QUEUE, "The specified queue does not exist.");
		return;
	}
	value = json_deep_copy(old);
	if (value == NULL)
		SQS_FAIL(job, UNAVAILABLE, "The node lacks memory.");
	else if (!managing->edit(job, value))
		sqs_job_fail(job);
	else if (check_value(job, value) && !resize(job, value) && !unseal(job))
		sqs_job_swap(job, version, value, edited);
	json_decref(value);
}

static void begin_edit(struct sqs_job *job, const char *parameter,
		       bool (*how)(struct sqs_job *job, json_t *value))
{
	struct managing *managing = sqs_job_work(job, sizeof(*managing));

	if (managing == NULL)
		return;
	managing->edit = how;
	if (sqs_request_get(job->request, parameter) == NULL)
		SQS_FAIL(job, MISSING,
			 "The request must contain the parameter %s.",
			 parameter);
	else
		sqs_job_sync(job, edit);
}

static bool set_attributes(struct sqs_job *job, json_t *value)
{
	uint64_t now_s = sqs_day_ms() / 1000;
	struct sqs_queue after;

	json_object_set_new(value, "modified", json_integer((json_int_t)now_s));
	if (!set_given(job, value, json_object_get(job->request, "Attributes")))
		return false;
	if (job->queue.is_sealed)
		json_object_set_new(value, SQS_WAS_SEALED, json_true());
	if (job->jobs->is_strict && sqs_queue_read(value, &after) &&
	    after.has_ids_by_group != job->queue.has_ids_by_group)
		json_object_set_new(
			value, "scope_from",
			json_integer(now_s < after.scope_from_s
					     ? 0
					     : (json_int_t)now_s + SCOPE_S));
	return true;
}

void sqs_set_attributes(struct sqs_job *job)
{
	begin_edit(job, "Attributes", set_attributes);
}

static bool tag(struct sqs_job *job, json_t *value)
{
	return sqs_queue_tag(value, json_object_get(job->request, "Tags"),
			     &job->fault);
}

void sqs_tag(struct sqs_job *job)
{
	begin_edit(job, "Tags", tag);
}

static bool untag(struct sqs_job *job, json_t *value)
{
	const json_t *keys = json_object_get(job->request, "TagKeys"), *key;
	size_t i;

	json_array_foreach (keys, i, key)
		if (sqs_string(key) != NULL)
			json_object_del(json_object_get(value, "tags"),
					sqs_string(key));
	return true;
}

void sqs_untag(struct sqs_job *job)
{
	begin_edit(job, "TagKeys", untag);
}

static bool permit(struct sqs_job *job, json_t *value)
{
	char arn[SQS_ARN_BYTES];

	sqs_queue_arn(job->name, job->region, arn);
	return sqs_policy_add(value, arn, job->request, &job->fault);
}

void sqs_add_permission(struct sqs_job *job)
{
	begin_edit(job, "Label", permit);
}

static bool forbid(struct sqs_job *job, json_t *value)
{
	return sqs_policy_remove(value, job->request, &job->fault);
}

void sqs_remove_permission(struct sqs_job *job)
{
	begin_edit(job, "Label", forbid);
}

static void purge(struct sqs_job *job);

static void purged(struct sqs_job *job)
{
	struct managing *managing = job->work;

	if (job->status == 0)
		managing->purged_lsn =
			json_integer_value(json_object_get(job->reply, "lsn"));
	if (is_done(job))
		sqs_job_done(job);
	else if (job->status == 0 || sqs_is_passing(job->status))
		sqs_job_retry(job, purge);
	else
		sqs_job_fail(job);
}

static void purge(struct sqs_job *job)
{
	const struct managing *managing = job->work;
	json_t *request = json_pack("{s:s, s:b, s:s, s:s}", "op", "queue-purge",
				    "discard", true, "name", job->queue.ring,
				    "queue", SQS_RING_QUEUE);

	if (managing->purged_lsn > 0)
		json_object_set_new(request, "lsn",
				    json_integer(managing->purged_lsn));
	sqs_job_ask(job, request, purged);
}

static void forget_ids(struct sqs_job *job);

static void ids_forgotten(struct sqs_job *job)
{
	after_swap(job, forget_ids);
}

/* This comes before the purge, so that all fronts know it by the time of the answer. */
static void forget_ids(struct sqs_job *job)
{
	uint64_t version;
	const json_t *old = sqs_job_value(job, job->name, &version);
	struct sqs_queue now;
	json_t *value;

	if (!sqs_queue_read(old, &now) || !now.is_fifo ||
	    now.purges != job->queue.purges) {
		purge(job);
		return;
	}
	value = json_deep_copy(old);
	json_object_set_new(value, "purges", json_integer(now.purges + 1));
	swap(job, version, value, ids_forgotten);
}

static void purge_now(struct sqs_job *job)
{
	if (sqs_job_work(job, sizeof(struct managing)) != NULL)
		forget_ids(job);
}

void sqs_purge(struct sqs_job *job)
{
	with_present_queue(job, purge_now);
}
