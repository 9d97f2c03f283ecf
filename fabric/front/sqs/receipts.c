/* SPDX-License-Identifier: Apache-2.0 */
/* DeleteMessage, ChangeMessageVisibility and their batches. */
#include <errno.h>

#include "fabric/client/core/private.h"
#include "fabric/front/sqs/actions.h"

/* An earlier deletion may still be on its way to the other nodes. */
#define FATE_NS PETAL_MS(250)

struct settling {
	const json_t *entries; /* NULL: the request is no batch */
	bool is_change;
	unsigned count, valid_count, waiting;
	/* The valid entries, and their receipts. */
	unsigned valid[SQS_BATCH_MAX];
	struct petal_receipt receipts[SQS_BATCH_MAX];
	uint32_t seconds[SQS_BATCH_MAX];
	struct sqs_call calls[SQS_BATCH_MAX];
	struct sqs_fault faults[SQS_BATCH_MAX];
};

static bool get_seconds(const json_t *entry, uint32_t *ret_seconds,
			struct sqs_fault *fault)
{
	if (sqs_request_get(entry, "VisibilityTimeout") == NULL)
		return SQS_FAULT(
			fault, MISSING,
			"The request must contain the parameter VisibilityTimeout.");
	return sqs_request_number(entry, "VisibilityTimeout", 0,
				  SQS_VISIBILITY_MAX_S, ret_seconds, fault);
}

static const char *id_of(const struct settling *settling, unsigned i)
{
	return json_string_value(
		json_object_get(json_array_get(settling->entries, i), "Id"));
}

static void say_all(struct sqs_job *job)
{
	const struct settling *settling = job->work;
	struct sqs_answer *answer;

	/* Clients repeat a request by themselves only if it fails as a whole. */
	for (unsigned i = 0; i < settling->count; i++) {
		enum sqs_error error = settling->faults[i].error;

		if (error != SQS_FINE &&
		    (settling->entries == NULL || error == SQS_E_NO_QUEUE ||
		     error == SQS_E_UNAVAILABLE)) {
			job->fault = settling->faults[i];
			sqs_job_fail(job);
			return;
		}
	}
	answer = sqs_job_begin(job);
	if (settling->entries == NULL) {
		sqs_job_answer(job);
		return;
	}
	sqs_answer_list(answer, "Successful");
	for (unsigned i = 0; i < settling->count; i++) {
		if (settling->faults[i].error != SQS_FINE)
			continue;
		sqs_answer_item(
			answer,
			settling->is_change
				? "ChangeMessageVisibilityBatchResultEntry"
				: "DeleteMessageBatchResultEntry");
		sqs_answer_field(answer, "Id", id_of(settling, i));
		sqs_answer_close(answer);
	}
	sqs_answer_close(answer);
	sqs_answer_list(answer, "Failed");
	for (unsigned i = 0; i < settling->count; i++)
		if (settling->faults[i].error != SQS_FINE)
			sqs_answer_failed(answer, id_of(settling, i),
					  &settling->faults[i]);
	sqs_job_answer(job);
}

static void one_less(struct sqs_job *job)
{
	struct settling *settling = job->work;

	if (--settling->waiting == 0)
		say_all(job);
}

static struct sqs_fault *fault_of(const struct sqs_call *call)
{
	struct settling *settling = call->job->work;

	return &settling->faults[settling->valid[call - settling->calls]];
}

/*
 * A deletion in a FIFO queue may be repeated, but must not be late. Without sqs_strict, a change of
 * visibility has another error if the message still exists.
 */
static void fate_found(struct sqs_call *call)
{
	const struct settling *settling = call->job->work;
	int fate = call->call.result;

	if (fate < 0 && fate != -ENOENT && fate != -EINVAL)
		sqs_call_explain(call, fault_of(call));
	else if (settling->is_change)
		sqs_fault_set(fault_of(call),
			      fate == PETAL_FATE_DONE ? SQS_E_BAD_VALUE
						      : SQS_E_NOT_IN_FLIGHT,
			      "The message is not in flight with this handle.");
	else if (fate != PETAL_FATE_DONE)
		sqs_fault_set(
			fault_of(call), SQS_E_BAD_VALUE,
			"The visibility timeout of this receipt handle is over.");
	one_less(call->job);
}

static void find_fate(struct sqs_call *call)
{
	const struct petal_receipt *receipt = call->call.receipts;

	call->call = (struct petal_client_call){
		.verb = PETAL_CLIENT_AWAIT,
		.queue = SQS_QUEUE,
		.until = PETAL_FATE_DONE,
		.deadline_ns = front_now_ns(call->job->jobs->front) + FATE_NS,
	};
	client_receipt_name(receipt, &call->call.lsn, &call->call.index);
	sqs_job_call(call->job, call->job->queue.ring, call, fate_found);
}

static void settled_one(struct sqs_call *call)
{
	struct settling *settling = call->job->work;
	struct sqs_fault *fault = fault_of(call);
	bool is_old_change = settling->is_change && !call->job->jobs->is_strict;
	int err = call->call.result;

	/* 0.3.0 lets a late change go on with the lease, if nobody else has the message. */
	if (err == -ESTALE && is_old_change && call->call.flags != 0) {
		call->call = (struct petal_client_call){
			.verb = call->call.verb,
			.receipts = call->call.receipts,
			.receipt_count = 1,
			.for_ns = call->call.for_ns,
			.deadline_ns = call->job->deadline_ns,
		};
		sqs_job_call(call->job, call->job->queue.ring, call,
			     settled_one);
		return;
	}
	if (err == -ESTALE &&
	    (settling->is_change ? is_old_change : call->job->queue.is_fifo)) {
		find_fate(call);
		return;
	}
	if (err == -EINVAL)
		sqs_fault_set(fault, SQS_E_BAD_RECEIPT,
			      "The receipt handle is not valid.");
	else if (err == -ESTALE && settling->is_change)
		sqs_fault_set(fault, SQS_E_BAD_VALUE,
			      "The message is not in flight with this handle.");
	/* SQS lets a deletion with an old handle succeed without effect. */
	else if (err < 0 && err != -ESTALE)
		sqs_call_explain(call, fault);
	one_less(call->job);
}

static void settle_each(struct sqs_job *job)
{
	struct settling *settling = job->work;

	settling->waiting = settling->valid_count + 1;
	for (unsigned i = 0; i < settling->valid_count; i++) {
		struct petal_client_call *call = &settling->calls[i].call;

		call->receipts = &settling->receipts[i];
		call->receipt_count = 1;
		call->flags = sqs_fifo_flag(&job->queue);
		if (settling->is_change && !job->queue.is_fifo &&
		    job->jobs->is_strict)
			call->until = CLIENT_ANY_LEASE;
		call->deadline_ns = job->deadline_ns;
		call->for_ns = SQS_SECONDS(settling->seconds[i]);
		call->verb = call->for_ns > 0 ? PETAL_CLIENT_EXTEND
					      : PETAL_CLIENT_RELEASE;
		if (!settling->is_change) {
			call->verb = PETAL_CLIENT_FORWARD;
			call->level = job->queue.level;
		}
		sqs_job_call(job, job->queue.ring, &settling->calls[i],
			     settled_one);
	}
	one_less(job);
}

/* One bad receipt makes the ring refuse the whole record. */
static void deleted_together(struct sqs_call *call)
{
	if (call->call.result == -ESTALE || call->call.result == -EINVAL)
		settle_each(call->job);
	else if (call->call.result < 0)
		sqs_call_fail(call);
	else
		say_all(call->job);
}

static void settle(struct sqs_job *job, bool is_batch, bool is_change)
{
	const json_t *entries = json_object_get(job->request, "Entries");
	struct settling *settling = sqs_job_work(job, sizeof(*settling));

	if (settling == NULL)
		return;
	if (is_batch && !sqs_request_check_batch(entries, &job->fault)) {
		sqs_job_fail(job);
		return;
	}
	settling->entries = is_batch ? entries : NULL;
	settling->is_change = is_change;
	settling->count = is_batch ? (unsigned)json_array_size(entries) : 1;
	for (unsigned i = 0; i < settling->count; i++) {
		const json_t *entry = is_batch ? json_array_get(entries, i)
					       : job->request;
		unsigned n = settling->valid_count;

		if (sqs_handle_read(&job->queue, entry, &settling->receipts[n],
				    &settling->faults[i]) &&
		    (!is_change || get_seconds(entry, &settling->seconds[n],
					       &settling->faults[i])))
			settling->valid[settling->valid_count++] = i;
	}
	if (is_change || settling->valid_count < 2) {
		settle_each(job);
		return;
	}
	job->call.call = (struct petal_client_call){
		.verb = PETAL_CLIENT_FORWARD,
		.flags = sqs_fifo_flag(&job->queue),
		.receipts = settling->receipts,
		.receipt_count = settling->valid_count,
		.level = job->queue.level,
		.deadline_ns = job->deadline_ns,
	};
	sqs_job_call(job, job->queue.ring, &job->call, deleted_together);
}

void sqs_delete(struct sqs_job *job)
{
	settle(job, false, false);
}

void sqs_delete_batch(struct sqs_job *job)
{
	settle(job, true, false);
}

void sqs_change(struct sqs_job *job)
{
	settle(job, false, true);
}

void sqs_change_batch(struct sqs_job *job)
{
	settle(job, true, true);
}
