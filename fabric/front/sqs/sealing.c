/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/sealing.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "fabric/secret.h"
#include "fabric/front/sqs/keyfile.h"
#include "shm/error.h"

/* The bytes 0 and 8 of a message that fabric/secret.h has sealed for sqs/messages. */
#define MAGIC "PTS1"
#define QUEUE_NAME "\x43\x49\xce\x86"

bool sqs_sealing_is_on(const json_t *value)
{
	return strcmp(sqs_queue_attribute(value, SQS_SSE), "true") == 0;
}

struct search {
	const char *name; /* NULL: any queue */
	bool is_found;
};

/* A queue may have sealed messages from earlier times, and as dead letters. */
static void find_sealed(void *arg, const char *key, const json_t *value,
			uint64_t version)
{
	struct search *search = arg;
	struct sqs_queue queue;

	(void)key;
	(void)version;
	if ((sqs_sealing_is_on(value) ||
	     json_object_get(value, SQS_WAS_SEALED) != NULL) &&
	    sqs_queue_read(value, &queue))
		search->is_found |= search->name == NULL ||
				    strcmp(search->name, queue.name) == 0 ||
				    strcmp(search->name, queue.dead) == 0;
}

static bool has_sealed(const struct sqs_jobs *jobs, const char *name)
{
	struct search search = { name, false };

	front_store_each(jobs->parts->store, SQS_PREFIX, find_sealed, &search);
	return search.is_found;
}

/* Most nodes without a key belong to a cluster that has never had one. */
static bool lacks_for(const struct sqs_jobs *jobs, const char *name)
{
	return sqs_keyfile_why_blind(jobs) != NULL &&
	       (jobs->secret != NULL ||
		(front_store_get(jobs->parts->store, SQS_KEYS_IN_USE, NULL) !=
			 NULL &&
		 has_sealed(jobs, name)));
}

bool sqs_sealing_is_ready(const struct sqs_jobs *jobs)
{
	return sqs_keyfile_why_unfit(jobs) == NULL ||
	       !(lacks_for(jobs, NULL) || has_sealed(jobs, NULL));
}

void sqs_sealing_default(const struct sqs_jobs *jobs, json_t *value)
{
	json_t *attributes = json_object_get(value, "attributes");

	if (json_object_get(attributes, SQS_SSE) == NULL &&
	    jobs->secret != NULL)
		json_object_set_new(attributes, SQS_SSE, json_string("true"));
}

bool sqs_sealing_allow(struct sqs_job *job, const json_t *value)
{
	const json_t *given = json_object_get(job->request, "Attributes");

	if (json_object_get(given, SQS_SSE) == NULL ||
	    !sqs_sealing_is_on(value))
		return true;
	if (job->jobs->secret == NULL)
		SQS_FAIL(job, BAD_ATTRIBUTE,
			 SQS_SSE
			 " needs the key file sqs_key on each node: %s.",
			 sqs_keyfile_why_blind(job->jobs));
	return !job->is_answered;
}

static bool lacks_key(const struct sqs_jobs *jobs, struct sqs_fault *fault)
{
	const char *why = sqs_keyfile_why_unfit(jobs);

	return SQS_FAULT(
		fault, UNAVAILABLE,
		"Try another node: this one cannot use its key file sqs_key for encrypted "
		"messages: %s.",
		why != NULL ? why : "the registry does not list its key yet");
}

bool sqs_sealing_can_take(struct sqs_job *job)
{
	return (job->queue.is_sealed ? sqs_keyfile_why_blind(job->jobs) == NULL
				     : !lacks_for(job->jobs, job->name)) ||
	       lacks_key(job->jobs, &job->fault);
}

bool sqs_sealing_admit(struct sqs_job *job)
{
	if (sqs_sealing_can_take(job))
		return true;
	sqs_job_fail(job);
	return false;
}

/* The secret follows its file by itself, so only a sealed message tells the key. */
static bool seal(struct sqs_jobs *jobs, const void *bytes, size_t length,
		 void *ret_sealed)
{
	if (sqs_keyfile_why_blind(jobs) != NULL)
		return false;
	petal_secret_seal(jobs->secret, bytes, (uint32_t)length, ret_sealed);
	return sqs_keyfile_is_in_use(jobs, ret_sealed);
}

bool sqs_sealing_admit_send(struct sqs_job *job)
{
	char sealed[PETAL_SECRET_BYTES];

	if (!job->queue.is_sealed || seal(job->jobs, "", 0, sealed))
		return true;
	sqs_keyfile_step(job->jobs);
	if (sqs_sealing_admit(job)) {
		lacks_key(job->jobs, &job->fault);
		sqs_job_retry(job, job->run);
	}
	return false;
}

void sqs_sealing_write(struct sqs_jobs *jobs, const struct sqs_queue *queue,
		       const struct sqs_envelope *envelope,
		       struct sqs_text *text)
{
	struct sqs_text plain = { 0 };
	char *sealed = NULL;

	if (!queue->is_sealed && !envelope->was_sealed) {
		sqs_envelope_write(envelope, text);
		return;
	}
	sqs_envelope_write(envelope, &plain);
	if (!plain.has_failed)
		sealed = sqs_text_grow(text, plain.length + PETAL_SECRET_BYTES);
	if (sealed == NULL || !seal(jobs, plain.bytes, plain.length, sealed))
		text->has_failed = true;
	free(plain.bytes);
}

bool sqs_sealing_is_sealed(const void *bytes, size_t length)
{
	return length >= PETAL_SECRET_BYTES &&
	       memcmp(bytes, MAGIC, strlen(MAGIC)) == 0 &&
	       memcmp((const char *)bytes + 8, QUEUE_NAME, 4) == 0;
}

bool sqs_sealing_read(struct sqs_jobs *jobs,
		      struct petal_client_message *message,
		      struct sqs_text *plain, struct sqs_fault *fault)
{
	const struct petal_message sealed = { .bytes = message->bytes,
					      .length = message->length };
	int err;

	if (!sqs_sealing_is_sealed(sealed.bytes, sealed.length))
		return true;
	if (jobs->secret == NULL)
		return lacks_key(jobs, fault);
	if (sqs_text_grow(plain, sealed.length) == NULL)
		return SQS_NO_MEMORY(fault);
	err = petal_secret_unseal(jobs->secret, &sealed, plain->bytes);
	if (err == -ENOKEY && sqs_keyfile_recall(jobs, sealed.bytes))
		err = petal_secret_unseal(jobs->secret, &sealed, plain->bytes);
	if (err == -ENOKEY)
		sqs_keyfile_miss(jobs, sealed.bytes);
	if (err < 0)
		return SQS_FAULT(
			fault, UNAVAILABLE,
			"This node cannot decrypt a message with its sqs_key: the %s.",
			petal_secret_reason(err));
	message->bytes = plain->bytes;
	message->length -= PETAL_SECRET_BYTES;
	return true;
}
