/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ReceiveMessage. A take gives messages for the client, and dead letters. A dead letter moves in
 * three calls: its lease is extended, the other ring accepts its copy, and then it is acknowledged.
 * So a failure between the calls may leave it in both queues, but never in none.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "fabric/sqs/actions.h"
#include "fabric/sqs/sealing.h"

#define MOVE_LEASE_NS (2 * SQS_HOLD_NS)
/* While the ring is out of reach, each further take waits so long. */
#define AGAIN_NS PETAL_MS(500)
#define NUMBER_BYTES 24u

struct receiving {
	uint32_t most, visibility_s, wait_s;
	uint64_t until_ns; /* the deadline of a take */
	bool is_gone;
	/* The leases of the messages for the client. */
	unsigned held;
	struct petal_receipt receipts[SQS_BATCH_MAX];
	unsigned moving;
	bool has_failed_move;
	bool has_sealed; /* job->fault says why a message could not be opened */
	char dead_ring[SQS_RING_BYTES];
	enum petal_level dead_level;
};

/* The calls for one message that the client does not get. The last one frees the struct. */
struct errand {
	struct sqs_call call;
	struct petal_receipt receipt;
	struct petal_output output;
	char bytes[];
};

static void take(struct sqs_job *job);

static void start(struct sqs_job *job, const char *ring, struct errand *errand,
		  struct petal_client_call call,
		  void (*done)(struct sqs_call *call))
{
	call.deadline_ns = front_now_ns(job->jobs->front) + SQS_HOLD_NS;
	if (call.outputs == NULL) {
		call.receipts = &errand->receipt;
		call.receipt_count = 1;
	}
	errand->call.call = call;
	sqs_job_call(job, ring, &errand->call, done);
}

static void released(struct sqs_call *call)
{
	free(call);
}

/* A message that is not released here returns at the end of its lease. */
static void release_all(struct sqs_job *job)
{
	struct receiving *receiving = job->work;

	for (unsigned i = 0; i < receiving->held; i++) {
		struct errand *errand = calloc(1, sizeof(*errand));

		if (errand == NULL)
			break;
		errand->receipt = receiving->receipts[i];
		start(job, job->queue.ring, errand,
		      (struct petal_client_call){
			      .verb = PETAL_CLIENT_RELEASE },
		      released);
	}
	receiving->held = 0;
}

static void gone(struct sqs_job *job)
{
	struct receiving *receiving = job->work;

	receiving->is_gone = true;
	if (job->call.ring != NULL)
		front_ring_cancel(job->call.ring, &job->call.call);
	release_all(job);
}

/* The message of a native client has no envelope, and may be no text. */
static bool unwrap(const struct petal_client_message *message,
		   struct sqs_envelope *ret_envelope, struct sqs_text *base64)
{
	uint8_t hash[32];

	if (sqs_envelope_read(message->bytes, message->length, ret_envelope))
		return true;
	*ret_envelope = (struct sqs_envelope){ .sender = "native",
					       .sent_ms = sqs_day_ms(),
					       .body = message->bytes,
					       .length = message->length };
	sqs_sha256(message->name, strlen(message->name), hash);
	sqs_uuid(hash, ret_envelope->id);
	if (sqs_is_text(message->bytes, message->length))
		return true;
	sqs_text_to_base64(base64, message->bytes, message->length);
	ret_envelope->body = base64->bytes;
	ret_envelope->length = base64->length;
	ret_envelope->attributes = json_pack("{s:{s:s, s:s}}", "PetalEncoding",
					     "DataType", "String",
					     "StringValue", "base64");
	return !base64->has_failed && ret_envelope->attributes != NULL;
}

static void go_on(struct sqs_job *job)
{
	struct receiving *receiving = job->work;

	if (--receiving->moving > 0 || job->is_answered)
		return;
	if (receiving->is_gone || receiving->has_failed_move ||
	    sqs_job_is_late(job))
		sqs_job_done(job);
	else
		take(job);
}

static void moved(struct sqs_call *call)
{
	struct sqs_job *job = call->job;
	struct receiving *receiving = job->work;

	receiving->has_failed_move |= call->call.result < 0;
	free(call);
	go_on(job);
}

static void copied(struct sqs_call *call)
{
	struct sqs_job *job = call->job;

	if (call->call.result < 0)
		moved(call);
	else
		start(job, job->queue.ring, FRONT_OF(call, struct errand, call),
		      (struct petal_client_call){ .verb = PETAL_CLIENT_FORWARD,
						  .level = job->queue.level },
		      moved);
}

static void extended(struct sqs_call *call)
{
	struct errand *errand = FRONT_OF(call, struct errand, call);
	const struct receiving *receiving = call->job->work;

	if (call->call.result < 0)
		moved(call);
	else
		start(call->job, receiving->dead_ring, errand,
		      (struct petal_client_call){
			      .verb = PETAL_CLIENT_FORWARD,
			      .outputs = &errand->output,
			      .output_count = 1,
			      .level = receiving->dead_level },
		      copied);
}

static void move(struct sqs_job *job, const struct sqs_queue *dead,
		 const struct petal_client_message *message,
		 struct sqs_envelope *envelope)
{
	struct receiving *receiving = job->work;
	struct sqs_text text = { 0 };
	struct errand *errand = NULL;
	char arn[SQS_ARN_BYTES];
	const char *group;

	sqs_queue_arn(job->name, job->region, arn);
	if (envelope->system == NULL)
		envelope->system = json_object();
	json_object_set_new(envelope->system, "DeadLetterQueueSourceArn",
			    json_string(arn));
	if (dead->is_fifo)
		json_object_set_new(envelope->system, "MessageDeduplicationId",
				    json_string(envelope->id));
	group = json_string_value(
		json_object_get(envelope->system, "MessageGroupId"));
	sqs_sealing_write(job->jobs, dead, envelope, &text);
	if (!text.has_failed)
		errand = calloc(1, sizeof(*errand) + text.length);
	if (errand == NULL) {
		receiving->has_failed_move = true;
		free(text.bytes);
		return;
	}
	errand->receipt = message->receipt;
	/* Unlike the id, the name is new in each queue that the message reaches. */
	errand->output =
		sqs_send_output(dead, group ? group : "", message->name);
	errand->output.bytes = memcpy(errand->bytes, text.bytes, text.length);
	errand->output.length = (uint32_t)text.length;
	free(text.bytes);
	stpcpy(receiving->dead_ring, dead->ring);
	/* The copy must be as safe as the message was. */
	receiving->dead_level =
		dead->level > job->queue.level ? dead->level : job->queue.level;
	receiving->moving++;
	start(job, job->queue.ring, errand,
	      (struct petal_client_call){ .verb = PETAL_CLIENT_EXTEND,
					  .for_ns = MOVE_LEASE_NS },
	      extended);
}

/* A list has names, "All", or prefixes such as "a.*". */
static bool is_listed(const json_t *list, const char *name)
{
	const json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		const char *wanted = json_string_value(item);
		size_t length = json_string_length(item);

		if (wanted == NULL)
			continue;
		if (strcmp(wanted, "All") == 0 || strcmp(wanted, "*") == 0 ||
		    strcmp(wanted, name) == 0 ||
		    (length >= 2 && strcmp(wanted + length - 2, ".*") == 0 &&
		     strncmp(wanted, name, length - 2) == 0))
			return true;
	}
	return false;
}

static void say_system(struct sqs_job *job,
		       const struct petal_client_message *message,
		       const struct sqs_envelope *envelope)
{
	const json_t *old = json_object_get(job->request, "AttributeNames");
	const json_t *new =
		json_object_get(job->request, "MessageSystemAttributeNames");
	char sent[NUMBER_BYTES], first[NUMBER_BYTES], count[NUMBER_BYTES];
	char sequence[SQS_SEQUENCE_BYTES];
	const char *name, *own[][2] = {
		{ "SenderId", envelope->sender },
		{ "SentTimestamp", sent },
		{ "ApproximateReceiveCount", count },
		{ "ApproximateFirstReceiveTimestamp", first },
		{ "SequenceNumber", job->queue.is_fifo ? sequence : NULL },
	};
	json_t *value;

	if (json_array_size(old) + json_array_size(new) == 0)
		return;
	snprintf(sent, sizeof(sent), "%" PRIu64, envelope->sent_ms);
	/* The ring does not know when it first handed out a message. */
	snprintf(first, sizeof(first), "%" PRIu64,
		 message->redelivered > 0 ? envelope->sent_ms : sqs_day_ms());
	snprintf(count, sizeof(count), "%" PRIu64,
		 (uint64_t)message->redelivered + 1);
	sqs_send_sequence(message->lsn, message->index, sequence);
	sqs_answer_map(&job->answer, "Attributes");
	for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++)
		if (own[i][1] != NULL &&
		    (is_listed(old, own[i][0]) || is_listed(new, own[i][0])))
			sqs_answer_pair(&job->answer, "Attribute", "Name",
					own[i][0], own[i][1]);
	json_object_foreach(envelope->system, name,
			    value) if (is_listed(old, name) ||
				       is_listed(new, name))
		sqs_answer_pair(&job->answer, "Attribute", "Name", name,
				json_string_value(value));
	sqs_answer_close(&job->answer);
}

static void say_attributes(struct sqs_job *job, json_t *attributes)
{
	const json_t *wanted =
		json_object_get(job->request, "MessageAttributeNames");
	struct sqs_answer *answer = &job->answer;
	json_t *attribute, *value;
	const char *name, *field;
	char md5[SQS_MD5_BYTES];
	void *next;

	json_object_foreach_safe(attributes, next, name,
				 attribute) if (!is_listed(wanted, name))
		json_object_del(attributes, name);
	if (json_object_size(attributes) == 0)
		return;
	if (!sqs_envelope_digest(attributes, md5))
		answer->text.has_failed = true;
	sqs_answer_field(answer, "MD5OfMessageAttributes", md5);
	sqs_answer_map(answer, "MessageAttributes");
	json_object_foreach(attributes, name, attribute)
	{
		sqs_answer_entry(answer, "MessageAttribute", name);
		json_object_foreach(attribute, field, value) sqs_answer_field(
			answer, field, json_string_value(value));
		sqs_answer_close(answer);
	}
	sqs_answer_close(answer);
}

static void say_message(struct sqs_job *job,
			const struct petal_client_message *message,
			struct sqs_envelope *envelope)
{
	struct sqs_answer *answer = &job->answer;
	char text[SQS_HANDLE_BYTES];

	sqs_answer_item(answer, "Message");
	sqs_answer_field(answer, "MessageId", envelope->id);
	sqs_handle_write(&job->queue, &message->receipt, text);
	sqs_answer_field(answer, "ReceiptHandle", text);
	sqs_md5(envelope->body, envelope->length, text);
	sqs_answer_field(answer, "MD5OfBody", text);
	sqs_answer_bytes(answer, "Body", envelope->body, envelope->length);
	say_system(job, message, envelope);
	say_attributes(job, envelope->attributes);
	sqs_answer_close(answer);
}

static void deal(struct sqs_job *job, const struct petal_client_message *stored)
{
	struct petal_client_message opened = *stored, *message = &opened;
	struct receiving *receiving = job->work;
	struct sqs_text base64 = { 0 }, plain = { 0 };
	struct sqs_envelope envelope = { 0 };
	struct sqs_queue dead;
	/* A message that stays sealed keeps its lease, so the next take gets others. */
	bool is_open =
		sqs_sealing_read(job->jobs, message, &plain, &job->fault);
	bool is_read = is_open && unwrap(message, &envelope, &base64);

	envelope.was_sealed = plain.bytes != NULL;
	/* As in SQS, a message stays if its queue for dead letters was deleted. */
	if (!is_open) {
		receiving->has_sealed = true;
	} else if (!is_read) {
		receiving->has_failed_move = true;
	} else if (job->queue.dead[0] != '\0' &&
		   message->redelivered >= job->queue.receives_max &&
		   sqs_queue_read(sqs_job_value(job, job->queue.dead, NULL),
				  &dead)) {
		move(job, &dead, message, &envelope);
	} else {
		receiving->receipts[receiving->held++] = message->receipt;
		say_message(job, message, &envelope);
	}
	sqs_envelope_fini(&envelope);
	free(base64.bytes);
	free(plain.bytes);
}

static void taken(struct sqs_call *call)
{
	const struct petal_client_message *const *messages =
		call->call.messages;
	struct sqs_job *job = call->job;
	struct receiving *receiving = job->work;
	int count = call->call.result;

	/* The key may have been revoked during the wait. */
	if (receiving->is_gone ||
	    !sqs_actions_allow(job, FRONT_TAKE, job->name)) {
		for (int i = 0; i < count; i++)
			receiving->receipts[receiving->held++] =
				messages[i]->receipt;
		release_all(job);
		return;
	}
	if (count == -ETIMEDOUT && !sqs_job_is_late(job)) {
		receiving->until_ns = front_now_ns(job->jobs->front) + AGAIN_NS;
		job->waits(job);
		take(job);
		return;
	}
	if (count < 0) {
		sqs_call_fail(call);
		return;
	}
	if (count == 0) {
		sqs_job_done(job);
		return;
	}
	sqs_answer_list(sqs_job_begin(job), "Messages");
	receiving->moving = 1;
	for (int i = 0; i < count; i++)
		deal(job, messages[i]);
	if (receiving->held > 0) {
		if (receiving->visibility_s == 0)
			release_all(job);
		sqs_job_answer(job);
	} else if (receiving->has_sealed) {
		sqs_job_fail(job);
	}
	go_on(job);
}

static void take(struct sqs_job *job)
{
	const struct receiving *receiving = job->work;

	job->call.call = (struct petal_client_call){
		.verb = PETAL_CLIENT_TAKE,
		.flags = PETAL_CLIENT_DETACHED,
		.queue = SQS_QUEUE,
		.most = front_is_tight(job->jobs->front) ? 1 : receiving->most,
		.for_ns = receiving->visibility_s > 0
				  ? SQS_SECONDS(receiving->visibility_s)
				  : MOVE_LEASE_NS,
		.deadline_ns = receiving->until_ns,
	};
	sqs_job_call(job, job->queue.ring, &job->call, taken);
}

void sqs_receive(struct sqs_job *job)
{
	struct receiving *receiving;

	job->gone = NULL;
	/* The job may have waited for the store, or for its ring. */
	if (job->key->is_revoked)
		SQS_FAIL(job, DENIED, SQS_REVOKED, job->key->name);
	if (job->answered == NULL || job->is_answered ||
	    !sqs_sealing_admit(job) ||
	    (receiving = sqs_job_work(job, sizeof(*receiving))) == NULL)
		return;
	receiving->most = 1;
	receiving->visibility_s = job->queue.visibility_s;
	receiving->wait_s = job->queue.wait_s;
	if (!sqs_request_number(job->request, "MaxNumberOfMessages", 1,
				SQS_BATCH_MAX, &receiving->most, &job->fault) ||
	    !sqs_request_number(job->request, "VisibilityTimeout", 0,
				SQS_VISIBILITY_MAX_S, &receiving->visibility_s,
				&job->fault) ||
	    !sqs_request_number(job->request, "WaitTimeSeconds", 0,
				SQS_WAIT_MAX_S, &receiving->wait_s,
				&job->fault)) {
		sqs_job_fail(job);
		return;
	}
	job->gone = gone;
	receiving->until_ns = job->began_ns + SQS_SECONDS(receiving->wait_s);
	job->deadline_ns = receiving->until_ns + SQS_HOLD_NS;
	if (receiving->wait_s > 0)
		job->waits(job);
	take(job);
}
