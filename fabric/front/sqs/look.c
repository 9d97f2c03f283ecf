/* SPDX-License-Identifier: Apache-2.0 */
/* The actions that only read: URLs, lists, tags and attributes. */
#include <stdio.h>
#include <stdlib.h>

#include "fabric/front/sqs/actions.h"

#define PAGE_MAX 1000u
#define URL_BYTES 400u

static const char *url_of(const struct sqs_job *job, const char *name,
			  char ret_url[URL_BYTES])
{
	const char *public = job->jobs->parts->seed->keys.sqs_url;

	if (*public != '\0')
		snprintf(ret_url, URL_BYTES, "%s/" SQS_ACCOUNT "/%s", public,
			 name);
	else
		snprintf(ret_url, URL_BYTES, "%s://%s/" SQS_ACCOUNT "/%s",
			 job->is_tls ? "https" : "http",
			 job->answered ? job->host : "", name);
	return ret_url;
}

void sqs_get_url(struct sqs_job *job)
{
	char url[URL_BYTES];

	sqs_answer_field(sqs_job_begin(job), "QueueUrl",
			 url_of(job, job->name, url));
	sqs_job_answer(job);
}

void sqs_get_identity(struct sqs_job *job)
{
	struct sqs_answer *answer = sqs_job_begin(job);
	char arn[SQS_ARN_BYTES];

	snprintf(arn, sizeof(arn), "arn:aws:iam::" SQS_ACCOUNT ":user/%s",
		 job->key->name);
	sqs_answer_field(answer, "Arn", arn);
	sqs_answer_field(answer, "UserId", job->key->id);
	sqs_answer_field(answer, "Account", SQS_ACCOUNT);
	sqs_job_answer(job);
}

struct listing {
	const struct sqs_job *job;
	const char *prefix, *after, *dead;
	struct sqs_text names; /* each in SQS_NAME_BYTES */
};

static void consider(void *arg, const char *key, const json_t *value,
		     uint64_t version)
{
	struct listing *listing = arg;
	struct sqs_queue queue;

	(void)key;
	(void)version;
	if (sqs_queue_read(value, &queue) &&
	    strncmp(queue.name, listing->prefix, strlen(listing->prefix)) ==
		    0 &&
	    strcmp(queue.name, listing->after) > 0 &&
	    (listing->dead == NULL || strcmp(queue.dead, listing->dead) == 0) &&
	    front_rights_allow_sqs(listing->job->key->rights, FRONT_ANY,
				   queue.name))
		sqs_text_add(&listing->names, queue.name, SQS_NAME_BYTES);
}

static int by_name(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* The token for the next page is the last name of this page. */
static void list(struct sqs_job *job, const char *field, const char *dead)
{
	const char *prefix =
		sqs_string(json_object_get(job->request, "QueueNamePrefix"));
	const char *after =
		sqs_string(json_object_get(job->request, "NextToken"));
	struct listing listing = { job, prefix ? prefix : "",
				   after ? after : "", .dead = dead };
	struct sqs_answer *answer = sqs_job_begin(job);
	char url[URL_BYTES], (*names)[SQS_NAME_BYTES];
	uint32_t most = 0;
	size_t count;

	if (!sqs_request_number(job->request, "MaxResults", 1, PAGE_MAX, &most,
				&job->fault)) {
		sqs_job_fail(job);
		return;
	}
	front_store_each(job->jobs->parts->store, SQS_PREFIX, consider,
			 &listing);
	answer->text.has_failed |= listing.names.has_failed;
	names = (void *)listing.names.bytes;
	count = listing.names.length / SQS_NAME_BYTES;
	if (count > 0)
		qsort(names, count, SQS_NAME_BYTES, by_name);
	if (most > 0 && count > most) {
		count = most;
		sqs_answer_field(answer, "NextToken", names[count - 1]);
	}
	if (count > 0 || dead != NULL)
		sqs_answer_list(answer, field);
	for (size_t i = 0; i < count; i++)
		sqs_answer_member(answer, "QueueUrl",
				  url_of(job, names[i], url));
	free(names);
	sqs_job_answer(job);
}

void sqs_list(struct sqs_job *job)
{
	list(job, "QueueUrls", NULL);
}

void sqs_list_sources(struct sqs_job *job)
{
	list(job, "queueUrls", job->name);
}

void sqs_list_tags(struct sqs_job *job)
{
	json_t *tags =
		json_object_get(sqs_job_value(job, job->name, NULL), "tags");
	struct sqs_answer *answer = sqs_job_begin(job);
	const char *key;
	json_t *text;

	if (json_object_size(tags) > 0)
		sqs_answer_map(answer, "Tags");
	json_object_foreach(tags, key, text) if (sqs_string(text) != NULL)
		sqs_answer_pair(answer, "Tag", "Key", key,
				json_string_value(text));
	sqs_job_answer(job);
}

/* The attributes that nobody can set. The first three need the ring. */
enum fact { VISIBLE, IN_FLIGHT, DELAYED, CREATED, MODIFIED, ARN, RING, FACTS };

static const char *const facts[FACTS] = {
	"ApproximateNumberOfMessages",
	"ApproximateNumberOfMessagesNotVisible",
	"ApproximateNumberOfMessagesDelayed",
	"CreatedTimestamp",
	"LastModifiedTimestamp",
	"QueueArn",
	"PetalRing",
};

/* "All" leaves out Petalith's own attributes, because some clients refuse unknown names. */
static bool is_wanted(const struct sqs_job *job, const char *name)
{
	const json_t *names = json_object_get(job->request, "AttributeNames");
	const json_t *item;
	size_t i;

	json_array_foreach (names, i, item)
		if (strcmp(json_string_value(item), name) == 0 ||
		    (strcmp(json_string_value(item), "All") == 0 &&
		     strncmp(name, "Petal", strlen("Petal")) != 0))
			return true;
	return false;
}

static bool is_known(const char *name)
{
	for (unsigned i = 0; i < FACTS; i++)
		if (strcmp(name, facts[i]) == 0)
			return true;
	for (unsigned i = 0; sqs_queue_attribute_name(i) != NULL; i++)
		if (strcmp(name, sqs_queue_attribute_name(i)) == 0)
			return true;
	return strcmp(name, "All") == 0;
}

static json_int_t number_at(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

/* Amazon's answer has no map if it has no attributes. */
static void say_attribute(struct sqs_answer *answer, const char *name,
			  const char *text)
{
	if (answer->depth == 0)
		sqs_answer_map(answer, "Attributes");
	sqs_answer_pair(answer, "Attribute", "Name", name, text);
}

static void say_attributes(struct sqs_job *job, struct sqs_depth depth)
{
	const json_t *value = sqs_job_value(job, job->name, NULL);
	const json_int_t numbers[] = {
		[VISIBLE] = depth.visible,
		[IN_FLIGHT] = depth.in_flight,
		[DELAYED] = depth.delayed,
		[CREATED] = number_at(value, "created"),
		[MODIFIED] = number_at(value, "modified"),
	};
	struct sqs_answer *answer = sqs_job_begin(job);
	char text[SQS_ARN_BYTES];
	const char *name;

	if (!job->jobs->is_strict)
		sqs_answer_map(answer, "Attributes");
	for (unsigned i = 0; i < FACTS; i++) {
		if (i == ARN)
			sqs_queue_arn(job->name, job->region, text);
		else if (i == RING)
			stpcpy(text, job->queue.ring);
		else
			snprintf(text, sizeof(text), "%" JSON_INTEGER_FORMAT,
				 numbers[i]);
		if (is_wanted(job, facts[i]))
			say_attribute(answer, facts[i], text);
	}
	for (unsigned i = 0; (name = sqs_queue_attribute_name(i)) != NULL; i++)
		if (is_wanted(job, name) && sqs_queue_attribute(value, name))
			say_attribute(answer, name,
				      sqs_queue_attribute(value, name));
	sqs_job_answer(job);
}

bool sqs_look_depth(struct sqs_call *call, struct sqs_depth *ret_depth)
{
	const json_t *counts;
	json_t *ring;

	if (call->call.result < 0) {
		sqs_call_fail(call);
		return false;
	}
	ring = json_loads(call->call.answer, 0, NULL);
	if (ring == NULL) {
		SQS_FAIL(call->job, UNAVAILABLE, "The node lacks memory.");
		return false;
	}
	counts = json_array_get(json_object_get(ring, "queues"), SQS_QUEUE - 1);
	*ret_depth = (struct sqs_depth){
		.visible = number_at(counts, "ready") +
			   number_at(counts, "behind") -
			   number_at(counts, "behind_delayed") +
			   number_at(counts, "outside") -
			   number_at(counts, "outside_delayed"),
		.in_flight = number_at(counts, "leased"),
		.delayed = number_at(counts, "delayed") +
			   number_at(counts, "behind_delayed") +
			   number_at(counts, "outside_delayed"),
	};
	json_decref(ring);
	return true;
}

static void looked(struct sqs_call *call)
{
	struct sqs_depth depth;

	if (sqs_look_depth(call, &depth))
		say_attributes(call->job, depth);
}

void sqs_get_attributes(struct sqs_job *job)
{
	const json_t *names = json_object_get(job->request, "AttributeNames");
	const json_t *item;
	size_t i;

	json_array_foreach (names, i, item) {
		const char *name = sqs_string(item);

		if (name == NULL || !is_known(name)) {
			SQS_FAIL(job, BAD_ATTRIBUTE_NAME,
				 "Unknown Attribute %.80s.", name ? name : "?");
			return;
		}
	}
	if (json_array_size(names) == 0) {
		sqs_job_done(job);
	} else if (is_wanted(job, facts[VISIBLE]) ||
		   is_wanted(job, facts[IN_FLIGHT]) ||
		   is_wanted(job, facts[DELAYED])) {
		job->call.call = (struct petal_client_call){
			.verb = PETAL_CLIENT_LOOK,
			.deadline_ns = job->deadline_ns,
		};
		sqs_job_call(job, job->queue.ring, &job->call, looked);
	} else {
		say_attributes(job, (struct sqs_depth){ 0 });
	}
}
