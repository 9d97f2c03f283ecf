/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/transfer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "fabric/client/core/private.h"
#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/sealing.h"
#include "shm/error.h"
#include "shm/invariant.h"

/* How long a copy waits for room, or for a primary. */
#define COPY_NS SQS_SECONDS(2)
#define RENEW_NS SQS_SECONDS(1)
/* A front moves so many dead letters at a time, in at most this share of their queue's slots. */
#define UNDER_WAY_MAX 32u
#define SLOTS_SHARE 4u
/* A queue whose copies take longer gets no further ones. */
#define STUCK_NS PETAL_MS(500)
/* The pause after a failed move doubles, from one second to 32. */
#define DOUBLINGS_MAX 5u

struct sqs_transfer {
	struct sqs_call call, renewal;
	struct front_timer timer;              /* for the next renewal */
	bool has_outcome;                      /* of the copy */
	struct sqs_transfer *next, **previous; /* in jobs->transfers */
	uint64_t began_ns, retry_ns;
	sqs_step *waits, *done;
	int status;
	char name[SQS_NAME_BYTES],
		ring[SQS_RING_BYTES]; /* of the other queue */
	enum petal_level level;
	struct petal_receipt receipt;
	/* @parked replaces the message in its FIFO queue if the copy fails. */
	struct petal_output copy, parked;
	struct sqs_text copy_bytes, parked_bytes;
};

/* The message of a native client has no envelope, and may be no text. */
static bool unwrap(struct sqs_letter *letter)
{
	const struct petal_client_message *message = &letter->message;
	struct sqs_envelope *envelope = &letter->envelope;
	uint8_t hash[32];

	if (sqs_envelope_read(message->bytes, message->length, envelope))
		return true;
	*envelope = (struct sqs_envelope){ .sender = "native",
					   .sent_ms = sqs_day_ms(),
					   .body = message->bytes,
					   .length = message->length };
	sqs_sha256(message->name, strlen(message->name), hash);
	sqs_uuid(hash, envelope->id);
	if (sqs_is_text(message->bytes, message->length))
		return true;
	sqs_text_to_base64(&letter->base64, message->bytes, message->length);
	envelope->body = letter->base64.bytes;
	envelope->length = letter->base64.length;
	envelope->attributes = json_pack("{s:{s:s, s:s}}", "PetalEncoding",
					 "DataType", "String", "StringValue",
					 "base64");
	return !letter->base64.has_failed && envelope->attributes != NULL;
}

bool sqs_letter_open(struct sqs_job *job,
		     const struct petal_client_message *stored,
		     struct sqs_letter *ret_letter)
{
	*ret_letter = (struct sqs_letter){ .message = *stored };
	if (!sqs_sealing_read(job->jobs, &ret_letter->message,
			      &ret_letter->plain, &job->fault))
		return false;
	if (!unwrap(ret_letter))
		return SQS_NO_MEMORY(&job->fault);
	ret_letter->envelope.was_sealed = ret_letter->plain.bytes != NULL;
	return true;
}

void sqs_letter_close(struct sqs_letter *letter)
{
	sqs_envelope_fini(&letter->envelope);
	free(letter->base64.bytes);
	free(letter->plain.bytes);
}

const char *sqs_letter_get(const struct sqs_letter *letter, const char *name)
{
	return json_string_value(
		json_object_get(letter->envelope.system, name));
}

void sqs_letter_set(struct sqs_letter *letter, const char *name,
		    const char *value)
{
	if (value == NULL) {
		json_object_del(letter->envelope.system, name);
		return;
	}
	if (letter->envelope.system == NULL)
		letter->envelope.system = json_object();
	json_object_set_new(letter->envelope.system, name, json_string(value));
}

static void call_for(struct sqs_transfer *transfer, const char *ring,
		     struct petal_client_call call,
		     void (*done)(struct sqs_call *call))
{
	struct sqs_job *job = transfer->call.job;
	bool is_ours = ring == job->queue.ring;
	bool removes = is_ours && call.verb == PETAL_CLIENT_FORWARD &&
		       call.output_count == 0;

	PETAL_INVARIANT("transfer.removes_only_after_the_copy",
			!removes || (transfer->has_outcome &&
				     transfer->call.call.result >= 0));
	call.deadline_ns = front_now_ns(job->jobs->front) +
			   (call.output_count > 0 ? COPY_NS : SQS_HOLD_NS);
	call.receipts = is_ours ? &transfer->receipt : NULL;
	call.receipt_count = is_ours;
	transfer->call.call = call;
	sqs_job_call(job, ring, &transfer->call, done);
}

static struct sqs_transfer *transfer_of(struct sqs_call *call)
{
	return FRONT_OF(call, struct sqs_transfer, call);
}

static void end(struct sqs_call *call)
{
	struct sqs_transfer *transfer = transfer_of(call);
	struct sqs_job *job = call->job;
	sqs_step *done = transfer->done;

	if (transfer->previous != NULL)
		*transfer->previous = transfer->next;
	if (transfer->next != NULL)
		transfer->next->previous = transfer->previous;
	job->status = transfer->status < 0 ? transfer->status
					   : call->call.result;
	free(transfer->copy_bytes.bytes);
	free(transfer->parked_bytes.bytes);
	free(transfer);
	if (done != NULL)
		done(job);
}

/* A message that is not released here returns at the end of its lease. */
static void release(struct sqs_transfer *transfer)
{
	const struct sqs_queue *queue = &transfer->call.job->queue;

	call_for(transfer, queue->ring,
		 (struct petal_client_call){ .verb = PETAL_CLIENT_RELEASE,
					     .flags = sqs_fifo_flag(queue),
					     .for_ns = transfer->retry_ns },
		 end);
}

static void parked(struct sqs_call *call)
{
	if (call->call.result < 0)
		release(transfer_of(call));
	else
		end(call);
}

static void give_up(struct sqs_transfer *transfer, int err, const char *why)
{
	struct sqs_job *job = transfer->call.job;
	struct front_counts *counts = job->jobs->parts->counts;

	snprintf(counts->sqs_failed_move, sizeof(counts->sqs_failed_move),
		 "from '%s' to '%s': %s", job->name, transfer->name,
		 why != NULL ? why : petal_strerror(err));
	front_count(counts, FRONT_SQS_FAILED_MOVES, 1);
	transfer->status = err;
	if (transfer->parked.bytes == NULL)
		release(transfer);
	else
		call_for(transfer, job->queue.ring,
			 (struct petal_client_call){
				 .verb = PETAL_CLIENT_FORWARD,
				 .outputs = &transfer->parked,
				 .output_count = 1,
				 .level = job->queue.level },
			 parked);
}

static void mark_unsure(struct sqs_transfer *transfer)
{
	const struct petal_client_message message = {
		.bytes = transfer->parked.bytes,
		.length = transfer->parked.length,
		.name = "",
	};
	struct sqs_job *job = transfer->call.job;
	struct sqs_text bytes = { 0 };
	struct sqs_letter letter;

	if (sqs_letter_open(job, &message, &letter)) {
		sqs_letter_set(&letter, SQS_UNSURE, "1");
		sqs_sealing_write(job->jobs, &job->queue, &letter.envelope,
				  &bytes);
	}
	sqs_letter_close(&letter);
	if (bytes.bytes == NULL || bytes.has_failed) {
		free(bytes.bytes);
		return;
	}
	free(transfer->parked_bytes.bytes);
	transfer->parked_bytes = bytes;
	transfer->parked.bytes = bytes.bytes;
	transfer->parked.length = (uint32_t)bytes.length;
}

static void conclude(struct sqs_transfer *transfer, const char *why)
{
	const struct sqs_queue *queue = &transfer->call.job->queue;
	int err = transfer->call.call.result;

	if (err == -ETIMEDOUT && transfer->parked.bytes != NULL)
		mark_unsure(transfer);
	if (err < 0)
		give_up(transfer, err, why);
	else
		call_for(transfer, queue->ring,
			 (struct petal_client_call){
				 .verb = PETAL_CLIENT_FORWARD,
				 .level = queue->level },
			 end);
}

static void copied(struct sqs_call *call)
{
	struct sqs_transfer *transfer = transfer_of(call);

	front_timer(call->job->jobs->front, &transfer->timer,
		    PETAL_CLOCK_NEVER);
	transfer->has_outcome = true;
	if (transfer->renewal.ring == NULL)
		conclude(transfer, call->call.why);
}

static void renewed(struct sqs_call *call)
{
	struct sqs_transfer *transfer =
		FRONT_OF(call, struct sqs_transfer, renewal);

	if (transfer->has_outcome)
		conclude(transfer, NULL);
}

static void renew(struct front_timer *timer)
{
	struct sqs_transfer *transfer =
		FRONT_OF(timer, struct sqs_transfer, timer);
	struct sqs_job *job = transfer->call.job;
	uint64_t now_ns = front_now_ns(job->jobs->front);

	front_timer(job->jobs->front, timer, now_ns + RENEW_NS);
	if (transfer->waits != NULL)
		transfer->waits(job);
	if (transfer->renewal.ring != NULL)
		return;
	transfer->renewal.call = (struct petal_client_call){
		.verb = PETAL_CLIENT_EXTEND,
		.deadline_ns = now_ns + SQS_HOLD_NS,
		.receipts = &transfer->receipt,
		.receipt_count = 1,
		.for_ns = SQS_TRANSFER_LEASE_NS,
	};
	sqs_job_call(job, job->queue.ring, &transfer->renewal, renewed);
}

static void extended(struct sqs_call *call)
{
	struct sqs_transfer *transfer = transfer_of(call);
	struct front *front = call->job->jobs->front;
	bool may_repeat = transfer->parked.bytes != NULL &&
			  transfer->copy.id != 0;

	if (call->call.result < 0) {
		end(call);
		return;
	}
	transfer->timer.fire = renew;
	front_timer(front, &transfer->timer, front_now_ns(front) + RENEW_NS);
	call_for(transfer, transfer->ring,
		 (struct petal_client_call){
			 .verb = PETAL_CLIENT_FORWARD,
			 .flags = may_repeat ? 0 : CLIENT_CERTAIN,
			 .outputs = &transfer->copy,
			 .output_count = 1,
			 .level = transfer->level },
		 copied);
}

/* Return: NULL after it has called @done. */
static struct sqs_transfer *begin(struct sqs_job *job,
				  const struct petal_receipt *receipt,
				  const struct sqs_queue *to, sqs_step *done)
{
	struct sqs_transfer *transfer = calloc(1, sizeof(*transfer));

	if (transfer == NULL) {
		job->status = -ENOMEM;
		if (done != NULL)
			done(job);
		return NULL;
	}
	transfer->call.job = job;
	transfer->receipt = *receipt;
	transfer->done = done;
	stpcpy(transfer->name, to->name);
	stpcpy(transfer->ring, to->ring);
	/* The copy must be as safe as the message was. */
	transfer->level = to->level > job->queue.level ? to->level
						       : job->queue.level;
	return transfer;
}

void sqs_transfer_release(struct sqs_job *job,
			  const struct petal_receipt *receipt,
			  uint64_t after_ns, sqs_step *done)
{
	struct sqs_transfer *transfer = begin(job, receipt, &job->queue, done);

	if (transfer == NULL)
		return;
	transfer->retry_ns = after_ns;
	release(transfer);
}

/* @name: unlike the id, it is new in each queue that the message reaches. */
static void start(struct sqs_transfer *transfer,
		  const struct sqs_letter *letter, const struct sqs_queue *to,
		  const char *name)
{
	const char *group = sqs_letter_get(letter, "MessageGroupId");
	struct sqs_job *job = transfer->call.job;

	sqs_sealing_write(job->jobs, to, &letter->envelope,
			  &transfer->copy_bytes);
	if (transfer->copy_bytes.has_failed) {
		give_up(transfer, -ENOMEM,
			"the node lacks memory, or the key file sqs_key");
		return;
	}
	transfer->copy = sqs_send_output(to, group ? group : "", name);
	transfer->copy.bytes = transfer->copy_bytes.bytes;
	transfer->copy.length = (uint32_t)transfer->copy_bytes.length;
	PETAL_INVARIANT("sealing.moves_no_plaintext",
			(!to->is_sealed && letter->plain.bytes == NULL) ||
				sqs_sealing_is_sealed(transfer->copy.bytes,
						      transfer->copy.length));
	transfer->began_ns = front_now_ns(job->jobs->front);
	transfer->previous = &job->jobs->transfers;
	transfer->next = job->jobs->transfers;
	if (transfer->next != NULL)
		transfer->next->previous = &transfer->next;
	job->jobs->transfers = transfer;
	call_for(transfer, job->queue.ring,
		 (struct petal_client_call){ .verb = PETAL_CLIENT_EXTEND,
					     .for_ns = SQS_TRANSFER_LEASE_NS },
		 extended);
}

void sqs_transfer(struct sqs_job *job, const struct sqs_letter *letter,
		  const struct sqs_queue *to, sqs_step *waits, sqs_step *done)
{
	struct sqs_transfer *transfer =
		begin(job, &letter->message.receipt, to, done);

	if (transfer == NULL)
		return;
	transfer->waits = waits;
	start(transfer, letter, to, letter->message.name);
}

/* The replacement has no key, and expires when the message would have. */
static void prepare_parking(struct sqs_transfer *transfer,
			    struct sqs_letter *letter)
{
	struct sqs_job *job = transfer->call.job;
	uint64_t end_ms = letter->envelope.sent_ms +
			  UINT64_C(1000) * job->queue.retention_s;
	uint64_t now_ms = sqs_day_ms();

	sqs_letter_set(letter, SQS_PARKED, letter->message.name);
	sqs_sealing_write(job->jobs, &job->queue, &letter->envelope,
			  &transfer->parked_bytes);
	/* A dead letter of another queue has a longer life than its date shows. */
	if (transfer->parked_bytes.has_failed || end_ms <= now_ms ||
	    sqs_letter_get(letter, SQS_SOURCE) != NULL)
		end_ms = now_ms + UINT64_C(1000) * job->queue.retention_s;
	if (!transfer->parked_bytes.has_failed)
		transfer->parked = (struct petal_output){
			.queue = SQS_QUEUE,
			.bytes = transfer->parked_bytes.bytes,
			.length = (uint32_t)transfer->parked_bytes.length,
			.after_ns = transfer->retry_ns,
			.expires_ns = PETAL_MS(end_ms - now_ms),
		};
}

/* Adds the receives in this queue to those in earlier ones. */
static void count_receives(struct sqs_letter *letter, uint64_t more)
{
	const char *earlier = sqs_letter_get(letter, SQS_RECEIVES);
	uint64_t count = 0;
	char text[24];

	if (earlier != NULL)
		sqs_decimal(earlier, strlen(earlier), &count);
	snprintf(text, sizeof(text), "%" PRIu64, count + more);
	sqs_letter_set(letter, SQS_RECEIVES, text);
}

void sqs_transfer_dead(struct sqs_job *job, struct sqs_letter *letter,
		       const struct sqs_queue *dead, sqs_step *done)
{
	struct sqs_transfer *transfer =
		begin(job, &letter->message.receipt, dead, done);
	const char *first = sqs_letter_get(letter, SQS_PARKED);
	uint32_t tries = letter->message.redelivered -
			 (first != NULL ? 0 : job->queue.receives_max);
	uint64_t now_ns = front_now_ns(job->jobs->front), oldest_ns = now_ns;
	char arn[SQS_ARN_BYTES], name[SQS_ARN_BYTES];
	uint64_t slots = sqs_queue_number(sqs_job_value(job, job->name, NULL),
					  "PetalSlots");
	/* Such a letter must not wait until the other queue has forgotten its id. */
	bool is_unsure = sqs_letter_get(letter, SQS_UNSURE) != NULL;
	unsigned count = 0;

	if (transfer == NULL)
		return;
	transfer->retry_ns = SQS_SECONDS(1)
			     << (tries < DOUBLINGS_MAX ? tries : DOUBLINGS_MAX);
	snprintf(name, sizeof(name), "%s",
		 first ? first : letter->message.name);
	if (letter->message.key != 0)
		prepare_parking(transfer, letter);
	for (const struct sqs_transfer *other = job->jobs->transfers;
	     other != NULL; other = other->next) {
		if (strcmp(other->ring, dead->ring) != 0)
			continue;
		oldest_ns = other->began_ns;
		count++;
	}
	if (!is_unsure && now_ns > oldest_ns + STUCK_NS) {
		give_up(transfer, -EAGAIN,
			"that queue is full, or its ring lacks nodes");
		return;
	}
	if (!is_unsure && count > 0 &&
	    (count >= UNDER_WAY_MAX || count >= slots / SLOTS_SHARE)) {
		transfer->retry_ns = STUCK_NS;
		release(transfer);
		return;
	}
	sqs_queue_arn(job->name, job->region, arn);
	sqs_letter_set(letter, SQS_SOURCE, arn);
	sqs_letter_set(letter, SQS_PARKED, NULL);
	sqs_letter_set(letter, SQS_UNSURE, NULL);
	if (job->jobs->is_strict)
		count_receives(letter, job->queue.receives_max);
	if (job->jobs->is_strict && dead->is_fifo)
		sqs_letter_set(letter, "MessageDeduplicationId",
			       letter->envelope.id);
	start(transfer, letter, dead, name);
}
