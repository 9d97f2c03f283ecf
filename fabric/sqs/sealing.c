/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/sqs/sealing.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "fabric/secret.h"
#include "shm/error.h"

#define SSE "SqsManagedSseEnabled"
/* The bytes 0 and 8 of a message that fabric/secret.h has sealed for sqs/messages. */
#define MAGIC "PTS1"
#define QUEUE_NAME "\x43\x49\xce\x86"

static bool is_inside(const char *path, const char *dir)
{
	char file[PATH_MAX], folder[PATH_MAX];

	return realpath(path, file) != NULL && realpath(dir, folder) != NULL &&
	       strncmp(file, folder, strlen(folder)) == 0 &&
	       file[strlen(folder)] == '/';
}

/* Return: NULL, or why the file is not usable. */
static const char *load(struct sqs_jobs *jobs)
{
	const struct front_seed *seed = jobs->parts->seed;
	int err;

	if (is_inside(seed->keys.sqs_key, seed->dir))
		return "it is in the node's directory, beside the messages";
	err = petal_secret_load_named(seed->keys.sqs_key, "sqs", SQS_RING_QUEUE,
				      0, NULL, &jobs->secret);
	return err < 0 ? petal_keyring_strerror(err) : NULL;
}

static void try_key(struct front_timer *timer)
{
	struct sqs_jobs *jobs = FRONT_OF(timer, struct sqs_jobs, key_timer);
	struct front_counts *counts = jobs->parts->counts;
	const char *why = load(jobs);

	snprintf(counts->sqs_key_refusal, sizeof(counts->sqs_key_refusal), "%s",
		 why != NULL ? why : "");
	if (why != NULL)
		front_timer(jobs->front, timer,
			    front_now_ns(jobs->front) + SQS_SECONDS(1));
}

void sqs_sealing_open(struct sqs_jobs *jobs)
{
	jobs->key_timer.fire = try_key;
	if (jobs->parts->seed->keys.sqs_key[0] != '\0')
		try_key(&jobs->key_timer);
}

static const char *why_no_key(const struct sqs_jobs *jobs)
{
	return jobs->parts->seed->keys.sqs_key[0] == '\0'
		       ? "petald.conf does not set it"
		       : jobs->parts->counts->sqs_key_refusal;
}

/* Such a front would store plaintext, and would hand out ciphertext. */
static uint64_t older_front(const struct sqs_jobs *jobs)
{
	const struct front_view *view = jobs->parts->view;

	return view != NULL ? petal_load(&view->older_front, PETAL_RELAXED) : 0;
}

static bool is_sealed(const json_t *value)
{
	return strcmp(sqs_queue_attribute(value, SSE), "true") == 0;
}

static void find_sealed(void *has_one, const char *key, const json_t *value,
			uint64_t version)
{
	(void)key;
	(void)version;
	*(bool *)has_one |= is_sealed(value);
}

bool sqs_sealing_is_ready(const struct sqs_jobs *jobs)
{
	bool has_one = false;

	if (jobs->secret == NULL)
		front_store_each(jobs->parts->store, SQS_PREFIX, find_sealed,
				 &has_one);
	return !has_one;
}

void sqs_sealing_default(const struct sqs_jobs *jobs, json_t *value)
{
	json_t *attributes = json_object_get(value, "attributes");

	if (json_object_get(attributes, SSE) == NULL && jobs->secret != NULL &&
	    older_front(jobs) == 0)
		json_object_set_new(attributes, SSE, json_string("true"));
}

bool sqs_sealing_allow(struct sqs_job *job, const json_t *value)
{
	const json_t *given = json_object_get(job->request, "Attributes");

	if (json_object_get(given, SSE) == NULL || !is_sealed(value))
		return true;
	if (job->jobs->secret == NULL)
		SQS_FAIL(job, BAD_ATTRIBUTE,
			 SSE " needs the key file sqs_key on each node: %s.",
			 why_no_key(job->jobs));
	else if (older_front(job->jobs) != 0)
		SQS_FAIL(job, BAD_ATTRIBUTE,
			 SSE
			 " needs release 0.4.0 on each node, but node %" PRIu64
			 " runs an earlier one.",
			 older_front(job->jobs));
	return !job->is_answered;
}

static bool lacks_key(const struct sqs_jobs *jobs, struct sqs_fault *fault)
{
	return SQS_FAULT(
		fault, UNAVAILABLE,
		"Try another node: this one lacks the key file sqs_key for encrypted "
		"messages: %s.",
		why_no_key(jobs));
}

bool sqs_sealing_admit(struct sqs_job *job)
{
	if (!job->queue.is_sealed || job->jobs->secret != NULL)
		return true;
	lacks_key(job->jobs, &job->fault);
	sqs_job_fail(job);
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
	if (!plain.has_failed && jobs->secret != NULL)
		sealed = sqs_text_grow(text, plain.length + PETAL_SECRET_BYTES);
	if (sealed != NULL)
		petal_secret_seal(jobs->secret, plain.bytes,
				  (uint32_t)plain.length, sealed);
	else
		text->has_failed = true;
	free(plain.bytes);
}

bool sqs_sealing_read(struct sqs_jobs *jobs,
		      struct petal_client_message *message,
		      struct sqs_text *plain, struct sqs_fault *fault)
{
	const struct petal_message sealed = { .bytes = message->bytes,
					      .length = message->length };
	int err;

	if (sealed.length < PETAL_SECRET_BYTES ||
	    memcmp(sealed.bytes, MAGIC, strlen(MAGIC)) != 0 ||
	    memcmp((const char *)sealed.bytes + 8, QUEUE_NAME, 4) != 0)
		return true;
	if (jobs->secret == NULL)
		return lacks_key(jobs, fault);
	if (sqs_text_grow(plain, sealed.length) == NULL)
		return SQS_NO_MEMORY(fault);
	err = petal_secret_unseal(jobs->secret, &sealed, plain->bytes);
	if (err < 0)
		return SQS_FAULT(
			fault, UNAVAILABLE,
			"This node cannot decrypt a message with its sqs_key: the %s.",
			petal_secret_reason(err));
	message->bytes = plain->bytes;
	message->length -= PETAL_SECRET_BYTES;
	return true;
}
