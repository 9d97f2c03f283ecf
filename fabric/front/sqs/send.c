/* SPDX-License-Identifier: Apache-2.0 */
/* SendMessage and SendMessageBatch. The valid messages of a batch go into one record. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/sealing.h"
#include "shm/invariant.h"

#define TRACE "AWSTraceHeader"

struct letter {
	json_t *entry;
	struct sqs_fault *fault; /* NULL: the message is valid */
	char id[SQS_UUID_BYTES];
};

struct sending {
	bool is_batch;
	unsigned count;
	struct letter letters[SQS_BATCH_MAX];
	struct petal_output outputs[SQS_BATCH_MAX];
	struct sqs_fault faults[SQS_BATCH_MAX];
};

/* The ring compares 64 bits, and takes 0 for "none". */
static uint64_t number_of(const char *scope, const char *text, uint32_t purges)
{
	char both[2 * 129 + 12];
	uint8_t hash[32];
	uint64_t number = 0;

	snprintf(both, sizeof(both), purges > 0 ? "%s %s %u" : "%s %s", scope,
		 text, purges);
	sqs_sha256(both, strlen(both), hash);
	for (unsigned i = 0; i < 8; i++)
		number = number << 8 | hash[i];
	return number != 0 ? number : 1;
}

struct petal_output sqs_send_output(const struct sqs_queue *queue,
				    const char *group, const char *id)
{
	struct petal_output output = {
		.queue = SQS_QUEUE,
		.after_ns = SQS_SECONDS(queue->delay_s),
		.expires_ns = SQS_SECONDS(queue->retention_s),
	};

	if (queue->is_fifo) {
		bool is_by_group = queue->has_ids_by_group !=
				   (sqs_day_ms() / 1000 < queue->scope_from_s);

		output.key = number_of("", group, 0);
		output.id =
			number_of(is_by_group ? group : "", id, queue->purges);
	}
	return output;
}

static bool get_token(const json_t *entry, const char *name,
		      const char **ret_token, struct sqs_fault *fault)
{
	const json_t *value = sqs_request_get(entry, name);

	*ret_token = sqs_string(value);
	return value == NULL || sqs_is_word(*ret_token, 128, SQS_PUNCTUATION) ||
	       SQS_FAULT(
		       fault, BAD_VALUE,
		       "%s must have 1 to 128 letters, digits and marks of punctuation.",
		       name);
}

static bool get_body(const struct sqs_queue *queue, const json_t *entry,
		     struct sqs_envelope *envelope, size_t *ret_size,
		     struct sqs_fault *fault)
{
	const json_t *body = json_object_get(entry, "MessageBody");
	json_t *attributes = sqs_request_get(entry, "MessageAttributes");

	envelope->body = json_string_value(body);
	*ret_size = envelope->length = json_string_length(body);
	if (envelope->length == 0)
		return SQS_FAULT(
			fault, MISSING,
			"The request must contain the parameter MessageBody.");
	if (!sqs_is_text(envelope->body, envelope->length))
		return SQS_FAULT(
			fault, BAD_CONTENTS,
			"MessageBody must be UTF-8 with only these characters: #x9, #xA, #xD,"
			" #x20 to #xD7FF, #xE000 to #xFFFD, and #x10000 to #x10FFFF.");
	if (!sqs_envelope_check_attributes(attributes, ret_size, fault))
		return false;
	if (json_object_size(attributes) > 0)
		envelope->attributes = json_incref(attributes);
	return *ret_size <= queue->length_max ||
	       SQS_FAULT(
		       fault, BAD_VALUE,
		       "The message has %zu bytes with its attributes, expected at most %u.",
		       *ret_size, queue->length_max);
}

static bool get_trace(const json_t *entry, const char **ret_trace,
		      struct sqs_fault *fault)
{
	json_t *system = sqs_request_get(entry, "MessageSystemAttributes");
	size_t size = 0;

	*ret_trace = sqs_string(
		json_object_get(json_object_get(system, TRACE), "StringValue"));
	if (!sqs_envelope_check_attributes(system, &size, fault))
		return false;
	return (json_object_size(system) == (*ret_trace != NULL ? 1 : 0) &&
		size <= 4096 &&
		json_object_get(json_object_get(system, TRACE),
				"BinaryValue") == NULL) ||
	       SQS_FAULT(fault, BAD_VALUE,
			 "MessageSystemAttributes may have only " TRACE
			 ", a String of at most 4000 bytes.");
}

/* Fills the envelope's system attributes, and the terms of the output. */
static bool get_terms(const struct sqs_job *job, const json_t *entry,
		      struct sqs_envelope *envelope,
		      struct petal_output *ret_output, struct sqs_fault *fault)
{
	const struct sqs_queue *queue = &job->queue;
	uint32_t delay_s = queue->is_fifo ? 0 : queue->delay_s;
	const char *group, *id, *trace;
	uint8_t hash[32];
	char hex[65];

	if (!get_token(entry, "MessageGroupId", &group, fault) ||
	    !get_token(entry, "MessageDeduplicationId", &id, fault) ||
	    !get_trace(entry, &trace, fault) ||
	    !sqs_request_number(entry, "DelaySeconds", 0, SQS_DELAY_MAX_S,
				&delay_s, fault))
		return false;
	if (trace == NULL)
		trace = sqs_string(
			json_object_get(job->request, SQS_TRACE_HEADER));
	if (!queue->is_fifo && id != NULL)
		return SQS_FAULT(
			fault, BAD_VALUE,
			"Only a FIFO queue takes a MessageDeduplicationId.");
	if (queue->is_fifo && delay_s != 0)
		return SQS_FAULT(
			fault, BAD_VALUE,
			"A message for a FIFO queue cannot have DelaySeconds of its own.");
	if (queue->is_fifo && group == NULL)
		return SQS_FAULT(
			fault, MISSING,
			"The request must contain the parameter MessageGroupId.");
	if (queue->is_fifo && id == NULL) {
		if (!queue->hashes_bodies)
			return SQS_FAULT(
				fault, BAD_VALUE,
				"The message needs a MessageDeduplicationId, because the "
				"queue has no ContentBasedDeduplication.");
		sqs_sha256(envelope->body, envelope->length, hash);
		sqs_hex(hash, sizeof(hash), hex);
		id = hex;
	}
	*ret_output = sqs_send_output(queue, group, id);
	if (!queue->is_fifo)
		ret_output->after_ns = SQS_SECONDS(delay_s);
	if (group == NULL && trace == NULL)
		return true;
	envelope->system = json_pack("{s:s*, s:s*, s:s*}", "MessageGroupId",
				     group, "MessageDeduplicationId", id, TRACE,
				     trace);
	return envelope->system != NULL || SQS_NO_MEMORY(fault);
}

static void say_digest(struct sqs_answer *answer, const char *name,
		       json_t *attributes)
{
	char md5[SQS_MD5_BYTES];

	if (json_object_size(attributes) == 0)
		return;
	if (!sqs_envelope_digest(attributes, md5))
		answer->text.has_failed = true;
	sqs_answer_field(answer, name, md5);
}

static void say_sent(struct sqs_job *job, const struct letter *letter,
		     uint32_t index)
{
	const json_t *body = json_object_get(letter->entry, "MessageBody");
	struct sqs_answer *answer = &job->answer;
	char text[SQS_MD5_BYTES];

	sqs_answer_field(answer, "MessageId", letter->id);
	sqs_md5(json_string_value(body), json_string_length(body), text);
	sqs_answer_field(answer, "MD5OfMessageBody", text);
	say_digest(answer, "MD5OfMessageAttributes",
		   json_object_get(letter->entry, "MessageAttributes"));
	say_digest(answer, "MD5OfMessageSystemAttributes",
		   json_object_get(letter->entry, "MessageSystemAttributes"));
	if (job->queue.is_fifo) {
		sqs_send_sequence(job->call.call.lsn, index, text);
		sqs_answer_field(answer, "SequenceNumber", text);
	}
}

void sqs_send_sequence(uint64_t lsn, uint32_t index,
		       char ret_text[SQS_SEQUENCE_BYTES])
{
	snprintf(ret_text, SQS_SEQUENCE_BYTES, "1%016" PRIu64 "%03u", lsn,
		 index % 1000);
}

static const char *id_of(const struct letter *letter)
{
	return json_string_value(json_object_get(letter->entry, "Id"));
}

static void say_all(struct sqs_job *job)
{
	const struct sending *sending = job->work;
	struct sqs_answer *answer = sqs_job_begin(job);
	uint32_t index = job->call.call.index;

	if (!sending->is_batch) {
		say_sent(job, &sending->letters[0], index);
		sqs_job_answer(job);
		return;
	}
	sqs_answer_list(answer, "Successful");
	for (unsigned i = 0; i < sending->count; i++) {
		if (sending->letters[i].fault != NULL)
			continue;
		sqs_answer_item(answer, "SendMessageBatchResultEntry");
		sqs_answer_field(answer, "Id", id_of(&sending->letters[i]));
		say_sent(job, &sending->letters[i], index++);
		sqs_answer_close(answer);
	}
	sqs_answer_close(answer);
	if (job->call.call.output_count < sending->count ||
	    !job->jobs->is_strict)
		sqs_answer_list(answer, "Failed");
	for (unsigned i = 0; i < sending->count; i++)
		if (sending->letters[i].fault != NULL)
			sqs_answer_failed(answer, id_of(&sending->letters[i]),
					  sending->letters[i].fault);
	sqs_job_answer(job);
}

static void sent(struct sqs_call *call)
{
	if (call->call.result < 0)
		sqs_call_fail(call);
	else
		say_all(call->job);
}

/* Adds a valid message to job->bytes and to the call. Return: its size, as SQS counts it. */
static size_t wrap(struct sqs_job *job, unsigned i, uint64_t now_ms)
{
	struct sending *sending = job->work;
	struct petal_output *output =
		&sending->outputs[job->call.call.output_count];
	struct letter *letter = &sending->letters[i];
	struct sqs_envelope envelope = { .sent_ms = now_ms };
	size_t size, before = job->bytes.length;

	if (get_body(&job->queue, letter->entry, &envelope, &size,
		     &sending->faults[i]) &&
	    get_terms(job, letter->entry, &envelope, output,
		      &sending->faults[i])) {
		sqs_jobs_uuid(job->jobs, letter->id);
		stpcpy(envelope.id, letter->id);
		stpcpy(envelope.sender, job->key->name);
		sqs_sealing_write(job->jobs, &job->queue, &envelope,
				  &job->bytes);
		output->length = (uint32_t)(job->bytes.length - before);
		job->call.call.output_count++;
	} else {
		letter->fault = &sending->faults[i];
	}
	sqs_envelope_fini(&envelope);
	return size;
}

static void send_entries(struct sqs_job *job, const json_t *entries)
{
	struct sending *sending = sqs_job_work(job, sizeof(*sending));
	struct petal_client_call *call = &job->call.call;
	uint64_t now_ms = sqs_day_ms();
	size_t size = 0, at = 0;

	if (sending == NULL || !sqs_sealing_admit_send(job))
		return;
	*call = (struct petal_client_call){ .verb = PETAL_CLIENT_FORWARD,
					    .outputs = sending->outputs,
					    .level = job->queue.level,
					    .deadline_ns = job->deadline_ns };
	job->bytes.length = 0;
	sending->is_batch = entries != NULL;
	sending->count = entries ? (unsigned)json_array_size(entries) : 1;
	for (unsigned i = 0; i < sending->count; i++) {
		sending->letters[i].entry = entries ? json_array_get(entries, i)
						    : job->request;
		size += wrap(job, i, now_ms);
	}
	if (!sending->is_batch && call->output_count == 0) {
		job->fault = sending->faults[0];
		sqs_job_fail(job);
	} else if (size > SQS_MESSAGE_MAX) {
		SQS_FAIL(job, LONG_BATCH,
			 "The batch has %zu bytes, expected at most %u.", size,
			 SQS_MESSAGE_MAX);
	} else if (job->bytes.has_failed) {
		SQS_FAIL(job, UNAVAILABLE, "The node lacks memory.");
	} else if (call->output_count == 0) {
		say_all(job);
	} else {
		for (unsigned i = 0; i < call->output_count; i++) {
			struct petal_output *output = &sending->outputs[i];

			output->bytes = job->bytes.bytes + at;
			at += output->length;
			PETAL_INVARIANT(
				"sealing.sends_no_plaintext",
				!job->queue.is_sealed ||
					sqs_sealing_is_sealed(output->bytes,
							      output->length));
		}
		sqs_job_call(job, job->queue.ring, &job->call, sent);
	}
}

void sqs_send(struct sqs_job *job)
{
	send_entries(job, NULL);
}

/* An entry without a group or an id fails the whole batch. */
static bool check_fifo_batch(struct sqs_job *job, const json_t *entries)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (entries, i, entry) {
		const char *lacks = NULL;

		if (sqs_request_get(entry, "MessageGroupId") == NULL)
			lacks = "MessageGroupId";
		else if (!job->queue.hashes_bodies &&
			 sqs_request_get(entry, "MessageDeduplicationId") ==
				 NULL)
			lacks = "MessageDeduplicationId";
		if (lacks != NULL)
			return SQS_FAULT(
				&job->fault, BAD_VALUE,
				"Entry %zu needs a %s for this FIFO queue.",
				i + 1, lacks);
	}
	return true;
}

void sqs_send_batch(struct sqs_job *job)
{
	const json_t *entries = json_object_get(job->request, "Entries");

	if (sqs_request_check_batch(entries, &job->fault) &&
	    (!job->queue.is_fifo || check_fifo_batch(job, entries)))
		send_entries(job, entries);
	else
		sqs_job_fail(job);
}
