/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of a client that wait for their result, and the port. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "actors/trace.h"
#include "fabric/client/rewrite.h"
#include "fabric/secret.h"
#include "shm/clock.h"

/* A signal must not make the outcome of each put unknown, so a put gets this time to end. */
#define SIGNAL_NS PETAL_MS(500)
/* The port forgets the oldest of more messages: their taker has dropped them. */
#define PORT_MESSAGES_MAX 4096u

/* A message with its own memory. */
struct copy {
	struct client_list link;
	struct petal_client_message message;
	struct petal_trace trace;
	char name[PETAL_RING_NAME_BYTES];
	char originator[PETAL_SECRET_NAME_BYTES];
	alignas(16) uint8_t bytes[];
};

struct client_kept {
	struct client_features features;
	char *answer;
	struct client_list taken; /* the copies of the last take */
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	struct client_list
		held; /* the copies of the port that may have a lease */
	unsigned held_count;
};

struct waiter {
	struct petal_client *client;
	void (*done)(struct petal_client_call *call);
	void *context;
	bool has_ended;
	char why[512];
};

static struct copy *copy_of(struct client_list *link)
{
	return CLIENT_OF(link, struct copy, link);
}

static void free_copies(struct client_list *list)
{
	for (struct client_list *link = list->next, *next; link != list;
	     link = next) {
		next = link->next;
		free(copy_of(link));
	}
	client_list_init(list);
}

void client_kept_free(struct client_kept *kept)
{
	if (kept == NULL)
		return;
	free_copies(&kept->taken);
	free_copies(&kept->held);
	client_sealing_free(kept->features.sealing);
	free(kept->answer);
	free(kept);
}

static struct client_kept *kept_of(struct petal_client *client)
{
	struct client_kept **kept = client_kept(client);

	if (*kept == NULL && (*kept = calloc(1, sizeof(**kept))) != NULL) {
		client_list_init(&(*kept)->taken);
		client_list_init(&(*kept)->held);
	}
	return *kept;
}

struct client_features *client_features(struct petal_client *client)
{
	struct client_kept *kept = kept_of(client);

	return kept == NULL ? NULL : &kept->features;
}

int client_features_start(struct petal_client *client,
			  struct petal_client_call *call)
{
	const struct client_kept *kept = *client_kept(client);

	if (kept == NULL || kept->features.sealing == NULL)
		return 0;
	return client_sealing_start(client, kept->features.sealing, call);
}

/* Returns the number of copies. The other messages come again when their leases end. */
static int keep_messages(struct client_kept *kept,
			 const struct petal_client_call *call)
{
	free_copies(&kept->taken);
	for (int i = 0; i < call->result; i++) {
		const struct petal_client_message *message = call->messages[i];
		struct copy *copy = calloc(1, sizeof(*copy) + message->length);

		if (copy == NULL)
			return i > 0 ? i : -ENOMEM;
		copy->message = *message;
		copy->message.bytes = copy->bytes;
		if (message->length > 0)
			memcpy(copy->bytes, message->bytes, message->length);
		copy->message.name = strncat(copy->name, message->name,
					     sizeof(copy->name) - 1);
		if (message->originator != NULL)
			copy->message.originator =
				strncat(copy->originator, message->originator,
					sizeof(copy->originator) - 1);
		if (message->trace != NULL) {
			copy->trace = *message->trace;
			copy->message.trace = &copy->trace;
		}
		client_list_move(&kept->taken, &copy->link);
		kept->messages[i] = &copy->message;
	}
	return call->result;
}

static void on_done(struct petal_client_call *call)
{
	struct waiter *waiter = call->context;
	struct client_kept *kept = *client_kept(waiter->client);

	if (call->verb == PETAL_CLIENT_TAKE && call->result > 0) {
		call->result = keep_messages(kept, call);
		call->messages = kept->messages;
	}
	if (call->answer != NULL) {
		free(kept->answer);
		call->answer = kept->answer = strdup(call->answer);
		if (kept->answer == NULL)
			call->result = -ENOMEM;
	}
	if (call->result < 0)
		strncat(waiter->why,
			call->why != NULL ? call->why
					  : "there is no memory for the answer",
			sizeof(waiter->why) - 1);
	waiter->has_ended = true;
	call->done = waiter->done;
	call->context = waiter->context;
}

/* Whether a call that was cancelled has had no effect. */
static bool did_nothing(const struct petal_client_call *call)
{
	switch (call->verb) {
	case PETAL_CLIENT_FORWARD:
		return call->result == -EAGAIN;
	case PETAL_CLIENT_TAKE:
		return call->result == 0 || call->result == -ETIMEDOUT;
	case PETAL_CLIENT_AWAIT:
		return call->result >= 0 && call->result < (int)call->until;
	case PETAL_CLIENT_DRAIN:
	case PETAL_CLIENT_LOOK:
		return call->result == -ETIMEDOUT;
	default:
		return false;
	}
}

/* Returns whether a signal came. */
static bool await_end(struct petal_client_call *call, struct waiter *waiter)
{
	struct petal_client *client = waiter->client;
	uint64_t cancel_ns = PETAL_CLOCK_NEVER;
	bool has_signal = false;

	while (!waiter->has_ended) {
		if (petal_client_step(client, cancel_ns) == -EINTR &&
		    !has_signal) {
			bool is_near_end = call->verb == PETAL_CLIENT_FORWARD &&
					   petal_client_waits(client) == 0;

			has_signal = true;
			cancel_ns = is_near_end
					    ? petal_clock_now_ns() + SIGNAL_NS
					    : 0;
		}
		if (has_signal && petal_clock_now_ns() >= cancel_ns) {
			petal_client_cancel(client, call);
			cancel_ns = PETAL_CLOCK_NEVER;
		}
	}
	return has_signal;
}

int petal_client_run(struct petal_client *client,
		     struct petal_client_call *call)
{
	struct waiter waiter;
	int err;

	if (call->size < sizeof(*call) || client_is_stepping(client))
		return client_fail(client, -EINVAL,
				   "the call's field size is not set, or "
				   "done() must not wait");
	if (kept_of(client) == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory for a call");
	waiter.client = client;
	waiter.done = call->done;
	waiter.context = call->context;
	waiter.has_ended = false;
	waiter.why[0] = '\0';
	call->done = on_done;
	call->context = &waiter;
	err = petal_client_start(client, call);
	if (err < 0) {
		call->done = waiter.done;
		call->context = waiter.context;
		return call->result = err;
	}
	if (call->verb == PETAL_CLIENT_TAKE)
		client_try(client);
	if (await_end(call, &waiter) && did_nothing(call)) {
		call->result = -EINTR;
		strcpy(waiter.why, "a signal has ended the wait");
	}
	if (call->result < 0) {
		client_fail(client, 0, "%s", waiter.why);
		call->why = petal_client_why(client);
	}
	err = call->result;
	if (call->done != NULL)
		call->done(call);
	return err;
}

static int forward(struct petal_client *client,
		   const struct petal_receipt *receipts, unsigned receipt_count,
		   const struct petal_output *outputs, unsigned output_count,
		   enum petal_level level, uint64_t deadline_ns)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = deadline_ns,
		.receipts = receipts,
		.receipt_count = receipt_count,
		.outputs = outputs,
		.output_count = output_count,
		.level = level,
	};

	return petal_client_run(client, &call);
}

int petal_client_forward(struct petal_client *client,
			 const struct petal_receipt *receipts,
			 unsigned receipt_count,
			 const struct petal_output *outputs,
			 unsigned output_count, uint64_t deadline_ns)
{
	return forward(client, receipts, receipt_count, outputs, output_count,
		       PETAL_LEVEL_NONE, deadline_ns);
}

int petal_client_put(struct petal_client *client,
		     const struct petal_output *outputs, unsigned count,
		     uint64_t deadline_ns)
{
	return petal_client_forward(client, NULL, 0, outputs, count,
				    deadline_ns);
}

int petal_client_ack(struct petal_client *client,
		     const struct petal_receipt *receipts, unsigned count,
		     uint64_t deadline_ns)
{
	return petal_client_forward(client, receipts, count, NULL, 0,
				    deadline_ns);
}

int petal_client_take(struct petal_client *client, uint32_t queue,
		      unsigned most, uint64_t deadline_ns,
		      const struct petal_client_message **ret_messages)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_TAKE,
		.deadline_ns = deadline_ns,
		.queue = queue,
		.most = most,
	};
	int count = petal_client_run(client, &call);

	for (int i = 0; i < count; i++)
		ret_messages[i] = call.messages[i];
	return count;
}

static int change_leases(struct petal_client *client,
			 enum petal_client_verb verb,
			 const struct petal_receipt *receipts, unsigned count,
			 uint64_t for_ns, int reason, uint64_t deadline_ns)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = verb,
		.deadline_ns = deadline_ns,
		.receipts = receipts,
		.receipt_count = count,
		.for_ns = for_ns,
		.reason = reason,
	};

	return petal_client_run(client, &call);
}

int petal_client_extend(struct petal_client *client,
			const struct petal_receipt *receipts, unsigned count,
			uint64_t for_ns, uint64_t deadline_ns)
{
	return change_leases(client, PETAL_CLIENT_EXTEND, receipts, count,
			     for_ns, 0, deadline_ns);
}

int petal_client_release(struct petal_client *client,
			 const struct petal_receipt *receipts, unsigned count,
			 uint64_t after_ns, uint64_t deadline_ns)
{
	return change_leases(client, PETAL_CLIENT_RELEASE, receipts, count,
			     after_ns, 0, deadline_ns);
}

/* The port. The field "lease" of its messages has the end of their receipts, which is a hash. */

static uint64_t lease_of(const struct petal_client_message *message)
{
	uint64_t lease;

	memcpy(&lease,
	       message->receipt.opaque + PETAL_RECEIPT_BYTES - sizeof(lease),
	       sizeof(lease));
	return lease;
}

static struct copy *find_in(struct client_list *list,
			    const struct petal_message *message)
{
	for (struct client_list *link = list->previous; link != list;
	     link = link->previous) {
		struct copy *copy = copy_of(link);

		if (copy->message.lsn == message->lsn &&
		    lease_of(&copy->message) == message->lease)
			return copy;
	}
	return NULL;
}

static struct copy *find_held(struct petal_client *client,
			      const struct petal_message *message)
{
	struct client_kept *kept = *client_kept(client);

	return kept == NULL ? NULL : find_in(&kept->held, message);
}

const struct petal_client_message *
petal_client_port_message(const struct petal_client *client,
			  const struct petal_message *message)
{
	struct client_kept *kept = *client_kept((struct petal_client *)client);
	struct copy *copy = kept == NULL ? NULL : find_in(&kept->held, message);

	if (kept != NULL && copy == NULL)
		copy = find_in(&kept->taken, message);
	return copy == NULL ? NULL : &copy->message;
}

/* The next take that gets a message frees the copy. */
static void let_go(struct petal_client *client, struct copy *copy)
{
	struct client_kept *kept = *client_kept(client);

	if (copy == NULL)
		return;
	client_list_move(&kept->taken, &copy->link);
	kept->held_count--;
}

static int port_take(void *self, uint32_t queue, uint64_t deadline_ns,
		     struct petal_message *ret_message)
{
	const struct petal_client_message *message;
	int count = petal_client_take(self, queue, 1, deadline_ns, &message);
	struct client_kept *kept = *client_kept(self);

	/* A worker goes on waiting while the ring is away, and after a refused message. */
	if (count == 0 || count == -EINTR || count == -ETIMEDOUT ||
	    count == -EBADMSG)
		return 1;
	if (count < 0)
		return count;
	client_list_move(&kept->held, kept->taken.next);
	if (++kept->held_count > PORT_MESSAGES_MAX)
		let_go(self, copy_of(kept->held.next));
	*ret_message = (struct petal_message){
		.bytes = message->bytes,
		.length = message->length,
		.queue = message->queue,
		.lsn = message->lsn,
		.index = message->index,
		.redelivered = message->redelivered,
		.lease = lease_of(message),
		.trace = message->trace,
		.key = message->key,
		.lapse_ns = message->lapse_ns,
		.ends = message->ends,
	};
	return 0;
}

static int port_forward(void *self, const struct petal_message *inputs,
			unsigned input_count,
			const struct petal_output *outputs,
			unsigned output_count, enum petal_level level,
			uint64_t deadline_ns)
{
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
	int err;

	if (input_count > PETAL_CLIENT_RECEIPTS_MAX)
		return -EMSGSIZE;
	for (unsigned i = 0; i < input_count; i++) {
		const struct copy *copy = find_held(self, &inputs[i]);

		if (copy == NULL)
			return -ESTALE;
		receipts[i] = copy->message.receipt;
	}
	if (level == PETAL_LEVEL_NONE || level == PETAL_LEVEL_HELD)
		level = PETAL_LEVEL_LOCAL;
	err = forward(self, receipts, input_count, outputs, output_count, level,
		      deadline_ns);
	/* If one of several leases has ended, the others may be in force. */
	if (err == 0 || (err == -ESTALE && input_count == 1)) {
		for (unsigned i = 0; i < input_count; i++)
			let_go(self, find_held(self, &inputs[i]));
	}
	return err == -EINTR ? -EAGAIN : err;
}

static int port_release(void *self, const struct petal_message *message,
			uint64_t after_ns, int reason)
{
	struct copy *copy = find_held(self, message);
	int err;

	if (copy == NULL)
		return -ESTALE;
	err = change_leases(self, PETAL_CLIENT_RELEASE, &copy->message.receipt,
			    1, after_ns, reason,
			    petal_clock_now_ns() + PETAL_NODE_REQUEST_NS);
	let_go(self, copy);
	/* A ring that cannot be reached ends the lease by itself. */
	return err == -ETIMEDOUT ? -ESTALE : err;
}

static int port_own(void *self, uint32_t queue)
{
	(void)queue;
	return client_fail(self, -EOPNOTSUPP,
			   "a client cannot be the only taker of a queue");
}

const struct petal_port petal_client_port = {
	.take = port_take,
	.forward = port_forward,
	.release = port_release,
	.own = port_own,
};
