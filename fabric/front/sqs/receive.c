/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ReceiveMessage. A take gives messages for the client, and dead letters. These move in the
 * background (transfer.h), while the next take looks for other messages.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "fabric/client/core/private.h"
#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/sealing.h"
#include "fabric/front/sqs/transfer.h"

/* While the ring is out of reach, each further take waits so long. */
#define AGAIN_NS PETAL_MS(500)
/* An empty answer waits for so many pauses while dead letters move, which may free their groups. */
#define PAUSES_MAX 5u
#define NUMBER_BYTES 24u

struct receiving {
	uint32_t most, visibility_s, wait_s;
	uint64_t until_ns; /* the deadline of a take */
	bool is_gone;
	/* The leases of the messages for the client. */
	unsigned held;
	struct petal_receipt receipts[SQS_BATCH_MAX];
	unsigned moving, pauses, releasing;
	bool has_unread; /* job->fault says why a message could not be opened */
};

static void take(struct sqs_job *job);

uint32_t sqs_fifo_flag(const struct sqs_queue *queue)
{
	return queue->is_fifo ? CLIENT_FIFO : 0;
}

static void release_all(struct sqs_job *job, sqs_step *done)
{
	struct receiving *receiving = job->work;
	unsigned count = receiving->held;

	receiving->held = 0;
	/* The oldest message of a group comes last, so that the next receive finds all. */
	while (count-- > 0)
		sqs_transfer_release(job, &receiving->receipts[count], 0, done);
}

static void gone(struct sqs_job *job)
{
	struct receiving *receiving = job->work;

	receiving->is_gone = true;
	if (job->call.ring != NULL)
		front_ring_cancel(job->call.ring, &job->call.call);
	release_all(job, NULL);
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

static void say_system(struct sqs_job *job, const struct sqs_letter *letter)
{
	const struct petal_client_message *message = &letter->message;
	const struct sqs_envelope *envelope = &letter->envelope;
	const char *earlier = sqs_letter_get(letter, SQS_RECEIVES);
	uint64_t receives = 0;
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
	if (earlier != NULL)
		sqs_decimal(earlier, strlen(earlier), &receives);
	snprintf(count, sizeof(count), "%" PRIu64,
		 receives + message->redelivered + 1);
	sqs_send_sequence(message->lsn, message->index, sequence);
	sqs_answer_map(&job->answer, "Attributes");
	for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++)
		if (own[i][1] != NULL &&
		    (is_listed(old, own[i][0]) || is_listed(new, own[i][0])))
			sqs_answer_pair(&job->answer, "Attribute", "Name",
					own[i][0], own[i][1]);
	json_object_foreach(
		envelope->system, name,
		value) if (strncmp(name, SQS_HIDDEN, strlen(SQS_HIDDEN)) != 0 &&
			   (is_listed(old, name) || is_listed(new, name)))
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

static void say_message(struct sqs_job *job, const struct sqs_letter *letter)
{
	const struct sqs_envelope *envelope = &letter->envelope;
	struct sqs_answer *answer = &job->answer;
	char text[SQS_HANDLE_BYTES];

	sqs_answer_item(answer, "Message");
	sqs_answer_field(answer, "MessageId", envelope->id);
	sqs_handle_write(&job->queue, &letter->message.receipt, text);
	sqs_answer_field(answer, "ReceiptHandle", text);
	sqs_md5(envelope->body, envelope->length, text);
	sqs_answer_field(answer, "MD5OfBody", text);
	sqs_answer_bytes(answer, "Body", envelope->body, envelope->length);
	say_system(job, letter);
	say_attributes(job, envelope->attributes);
	sqs_answer_close(answer);
}

static void moved(struct sqs_job *job)
{
	struct receiving *receiving = job->work;

	receiving->moving--;
}

/* Return: false if the message cannot be opened. */
static bool deal(struct sqs_job *job,
		 const struct petal_client_message *message)
{
	struct receiving *receiving = job->work;
	struct sqs_letter letter;
	struct sqs_queue dead;
	bool is_open = sqs_letter_open(job, message, &letter);

	/*
	 * A message that stays sealed keeps its lease, so the next take gets others. As in SQS, a
	 * message stays if its queue for dead letters was deleted.
	 */
	if (!is_open) {
		receiving->has_unread = true;
	} else if (job->queue.dead[0] != '\0' &&
		   (message->redelivered >= job->queue.receives_max ||
		    sqs_letter_get(&letter, SQS_PARKED) != NULL) &&
		   sqs_queue_read(sqs_job_value(job, job->queue.dead, NULL),
				  &dead)) {
		receiving->moving++;
		sqs_transfer_dead(job, &letter, &dead, moved);
	} else {
		receiving->receipts[receiving->held++] = message->receipt;
		say_message(job, &letter);
	}
	sqs_letter_close(&letter);
	return is_open;
}

/* As in SQS, the groups that come again follow the new ones. */
static void deal_all(struct sqs_job *job,
		     const struct petal_client_message *const *messages,
		     int count)
{
	uint64_t unread_key = 0;

	for (int round = 0; round < 2; round++) {
		bool is_again = false;

		for (int i = 0; i < count; i++) {
			uint64_t key = messages[i]->key;

			if (i == 0 || key != messages[i - 1]->key)
				is_again = key != 0 &&
					   messages[i]->redelivered > 0;
			/* No message passes an unread one of its group. */
			if (is_again != round ||
			    (key != 0 && key == unread_key))
				continue;
			if (!deal(job, messages[i]))
				unread_key = key;
		}
	}
}

static void released(struct sqs_job *job)
{
	struct receiving *receiving = job->work;

	if (--receiving->releasing == 0)
		sqs_job_answer(job);
}

static void take_again(struct sqs_job *job)
{
	const struct receiving *receiving = job->work;

	if (receiving->is_gone || job->is_answered || sqs_job_is_late(job))
		sqs_job_done(job);
	else
		take(job);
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
		release_all(job, NULL);
		return;
	}
	if (count == -ETIMEDOUT && !sqs_job_is_late(job)) {
		receiving->until_ns = front_now_ns(job->jobs->front) + AGAIN_NS;
		job->waits(job);
		take(job);
		return;
	}
	/* A new run of the job would free the work that the moves use. */
	if (count < 0 && receiving->moving == 0) {
		sqs_call_fail(call);
		return;
	}
	if (count <= 0) {
		if (receiving->moving > 0 && receiving->pauses++ < PAUSES_MAX)
			sqs_job_pause(job, take_again);
		else
			sqs_job_done(job);
		return;
	}
	sqs_answer_list(sqs_job_begin(job), "Messages");
	deal_all(job, messages, count);
	if (receiving->held > 0 && receiving->visibility_s == 0) {
		receiving->releasing = receiving->held;
		release_all(job, released);
	} else if (receiving->held > 0) {
		sqs_job_answer(job);
	} else if (receiving->has_unread) {
		sqs_job_fail(job);
	} else {
		take_again(job);
	}
}

static void take(struct sqs_job *job)
{
	const struct receiving *receiving = job->work;

	if (!sqs_sealing_admit(job))
		return;
	job->call.call = (struct petal_client_call){
		.verb = PETAL_CLIENT_TAKE,
		.flags = PETAL_CLIENT_DETACHED | sqs_fifo_flag(&job->queue),
		.queue = SQS_QUEUE,
		.most = front_is_tight(job->jobs->front) ? 1 : receiving->most,
		.for_ns = receiving->visibility_s > 0
				  ? SQS_SECONDS(receiving->visibility_s)
				  : SQS_TRANSFER_LEASE_NS,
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
