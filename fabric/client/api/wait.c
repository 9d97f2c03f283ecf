/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the calls of a program, and has the functions that wait for their results. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/api/kept.h"
#include "fabric/client/core/state.h"
#include "fabric/client/local/loan.h"
#include "fabric/client/local/tail.h"
#include "fabric/client/local/view.h"
#include "shm/clock.h"

/* A signal must not make the outcome of each put unknown, so a put gets this time to end. */
#define SIGNAL_NS PETAL_MS(500)

struct waiter {
	struct petal_client *client;
	void (*done)(struct petal_client_call *call);
	void *context;
	bool has_ended;
	char why[512];
};

void client_kept_free(struct client_kept *kept)
{
	if (kept == NULL)
		return;
	client_copies_free(&kept->taken);
	client_port_free(kept->port);
	free(kept->answer);
	free(kept);
}

struct client_kept *client_kept(const struct petal_client *client)
{
	return client->kept;
}

struct client_kept *client_kept_open(struct petal_client *client)
{
	if (client->kept == NULL &&
	    (client->kept = calloc(1, sizeof(*client->kept))) != NULL)
		client_list_init(&client->kept->taken);
	return client->kept;
}

static bool is_in_use(const struct client_features *features)
{
	return features->sealing != NULL || features->loan != NULL ||
	       !client_list_is_empty(&features->views);
}

/* The feature that rewrites a call last is the first to get its result. */
static int rewrite(struct petal_client *client,
		   struct client_features *features,
		   struct petal_client_call *call)
{
	int lends = features->loan == NULL
			    ? 0
			    : client_loan_check(client, features->loan, call);
	int err = lends < 0
			  ? lends
			  : client_views_start(client, &features->views, call);

	if (err == 0 && features->sealing != NULL &&
	    (err = client_sealing_start(client, features->sealing, call)) < 0)
		client_views_undo(call);
	if (err == 0 && lends == 1)
		client_loan_start(client, call);
	return err;
}

/* Starts a call that has passed client_check(). Returns 0, or an error after client_fail(). */
static int start_checked(struct petal_client *client,
			 struct petal_client_call *call,
			 enum client_caller caller)
{
	struct client_features *features = &client->features;
	int err = 0;

	if (call->verb == PETAL_CLIENT_OWN || call->verb == PETAL_CLIENT_DISOWN)
		err = client_ownership_start(client, call);
	else if ((features->encrypted & ~features->keyed) != 0 &&
		 client_sealing_admit(client, features, call) < 0)
		err = -ENOKEY;
	else if ((call->flags & PETAL_CLIENT_VIEW) != 0 || is_in_use(features))
		err = rewrite(client, features, call);
	if (err == 0)
		client_begin(client, call, caller);
	return err;
}

int petal_client_start(struct petal_client *client,
		       struct petal_client_call *call)
{
	int err = client_check(client, call);

	return err < 0 ? err : start_checked(client, call, CLIENT_GOES_ON);
}

/* Returns the number of copies. The other messages come again when their leases end. */
static int keep_messages(struct client_kept *kept,
			 struct petal_client_call *call)
{
	client_copies_free(&kept->taken);
	for (int i = 0; i < call->result; i++) {
		struct client_copy *copy;

		kept->messages[i] = call->messages[i];
		if ((call->flags & PETAL_CLIENT_VIEW) != 0)
			continue;
		copy = client_copy_make(call->messages[i]);
		if (copy == NULL && call->verb == PETAL_CLIENT_READ)
			client_read_at(call, call->messages[i]);
		if (copy == NULL)
			return i > 0 ? i : -ENOMEM;
		client_list_move(&kept->taken, &copy->link);
		kept->messages[i] = &copy->message;
	}
	return call->result;
}

static void on_done(struct petal_client_call *call)
{
	struct waiter *waiter = call->context;
	struct client_kept *kept = waiter->client->kept;

	if ((call->verb == PETAL_CLIENT_TAKE || client_only_reads(call)) &&
	    call->result > 0) {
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
	case PETAL_CLIENT_READ:
		return call->result == 0 || call->result == -ETIMEDOUT;
	case PETAL_CLIENT_AWAIT:
		return call->result >= 0 && call->result < (int)call->until;
	case PETAL_CLIENT_DRAIN:
	case PETAL_CLIENT_LOOK:
	case PETAL_CLIENT_GET:
	case PETAL_CLIENT_SCAN:
		return call->result == -ETIMEDOUT;
	case PETAL_CLIENT_OWN:
		return call->result == -EBUSY || call->result == -ETIMEDOUT;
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

/*
 * Starts a checked call unless it @is_in_flight, and steps until it has its result. Returns 0, or
 * the error of a call that has not started.
 */
static int run_by_steps(struct petal_client *client,
			struct petal_client_call *call, bool is_in_flight)
{
	struct waiter waiter;
	int err = 0;

	if (!is_in_flight && client_kept_open(client) == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory for a call");
	waiter.client = client;
	waiter.done = call->done;
	waiter.context = call->context;
	waiter.has_ended = false;
	waiter.why[0] = '\0';
	call->done = on_done;
	call->context = &waiter;
	if (!is_in_flight)
		err = start_checked(client, call, CLIENT_BLOCKS);
	if (err < 0) {
		call->done = waiter.done;
		call->context = waiter.context;
		return err;
	}
	if (call->verb == PETAL_CLIENT_TAKE &&
	    !client_ownership_is_due(client->features.ownership))
		client_try(client);
	if (await_end(call, &waiter) && did_nothing(call)) {
		call->result = -EINTR;
		strcpy(waiter.why, "a signal has ended the wait");
	}
	if (call->result < 0) {
		client_fail(client, 0, "%s", waiter.why);
		call->why = petal_client_why(client);
	}
	return 0;
}

static enum opening_progress put_at_once(struct petal_client *client,
					 struct petal_client_call *call)
{
	struct opening *opening;
	uint64_t now_ns;

	if (!opening_is_single_put(call) || is_in_use(&client->features))
		return OPENING_UNSENT;
	now_ns = petal_clock_now_ns();
	opening = client_idle_opening(client, call, now_ns);
	return opening == NULL ? OPENING_UNSENT
			       : opening_put_at_once(opening, call, now_ns);
}

int petal_client_run(struct petal_client *client,
		     struct petal_client_call *call)
{
	enum opening_progress progress;
	int err;

	if (call->size < sizeof(*call) || client_is_stepping(client))
		return client_fail(client, -EINVAL,
				   "the call's field size is not set, or "
				   "done() must not wait");
	err = client_check(client, call);
	if (err == 0 && (progress = put_at_once(client, call)) != OPENING_DONE)
		err = run_by_steps(client, call, progress == OPENING_IN_FLIGHT);
	if (err < 0)
		return call->result = err;
	err = call->result;
	if (call->done != NULL)
		call->done(call);
	return err;
}

int petal_client_forward(struct petal_client *client,
			 const struct petal_receipt *receipts,
			 unsigned receipt_count,
			 const struct petal_output *outputs,
			 unsigned output_count, uint64_t deadline_ns)
{
	struct petal_client_call call;

	/* The client sets the private words itself. They are more than half of the struct. */
	memset(&call, 0, offsetof(struct petal_client_call, private_words));
	call.size = sizeof(call);
	call.verb = PETAL_CLIENT_FORWARD;
	call.deadline_ns = deadline_ns;
	call.receipts = receipts;
	call.receipt_count = receipt_count;
	call.outputs = outputs;
	call.output_count = output_count;
	return petal_client_run(client, &call);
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

static int take(struct petal_client *client, uint32_t flags, uint32_t until,
		uint32_t queue, unsigned most, uint64_t deadline_ns,
		const struct petal_client_message **ret_messages)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_TAKE,
		.flags = flags,
		.until = until,
		.deadline_ns = deadline_ns,
		.queue = queue,
		.most = most,
	};
	int count = petal_client_run(client, &call);

	for (int i = 0; i < count; i++)
		ret_messages[i] = call.messages[i];
	return count;
}

int petal_client_take(struct petal_client *client, uint32_t queue,
		      unsigned most, uint64_t deadline_ns,
		      const struct petal_client_message **ret_messages)
{
	return take(client, 0, 0, queue, most, deadline_ns, ret_messages);
}

int petal_client_take_key_batches(
	struct petal_client *client, uint32_t queue, unsigned most,
	uint64_t deadline_ns, const struct petal_client_message **ret_messages)
{
	return take(client, 0, PETAL_TAKE_KEY_BATCHES, queue, most, deadline_ns,
		    ret_messages);
}

int petal_client_take_views(struct petal_client *client, uint32_t queue,
			    unsigned most, uint64_t deadline_ns,
			    const struct petal_client_message **ret_messages)
{
	return take(client, PETAL_CLIENT_VIEW, 0, queue, most, deadline_ns,
		    ret_messages);
}

static int read_by_steps(struct petal_client *client, uint32_t queue,
			 struct petal_position *position, unsigned most,
			 uint64_t deadline_ns,
			 const struct petal_client_message **ret_messages)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_READ,
		.deadline_ns = deadline_ns,
		.queue = queue,
		.most = most,
		.for_ns = position->time_ns,
		.index = position->index,
		.lsn = position->lsn,
	};
	int count = petal_client_run(client, &call);

	for (int i = 0; i < count; i++)
		ret_messages[i] = call.messages[i];
	*position = (struct petal_position){ .lsn = call.lsn,
					     .index = call.index,
					     .time_ns = call.for_ns };
	return count;
}

int petal_client_read(struct petal_client *client, uint32_t queue,
		      struct petal_position *position, unsigned most,
		      uint64_t deadline_ns,
		      const struct petal_client_message **ret_messages)
{
	struct client_backend *tail = client_idle_tail(client);
	int count = tail == NULL || is_in_use(&client->features) ||
				    client->features.encrypted != 0
			    ? -EAGAIN
			    : client_tail_read(tail, queue, position, most,
					       deadline_ns, ret_messages);

	return count != -EAGAIN ? count
				: read_by_steps(client, queue, position, most,
						deadline_ns, ret_messages);
}

int petal_client_get(struct petal_client *client, uint32_t queue, uint64_t key,
		     bool waits, uint64_t deadline_ns,
		     const struct petal_client_message **ret_message)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_GET,
		.deadline_ns = deadline_ns,
		.queue = queue,
		.until = waits ? PETAL_STATE_EXISTS : 0,
		.key = key,
	};
	int count = petal_client_run(client, &call);

	if (count > 0)
		*ret_message = call.messages[0];
	return count;
}

static int change_leases(struct petal_client *client,
			 enum petal_client_verb verb,
			 const struct petal_receipt *receipts, unsigned count,
			 uint64_t for_ns, uint64_t deadline_ns)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = verb,
		.deadline_ns = deadline_ns,
		.receipts = receipts,
		.receipt_count = count,
		.for_ns = for_ns,
	};

	return petal_client_run(client, &call);
}

int petal_client_extend(struct petal_client *client,
			const struct petal_receipt *receipts, unsigned count,
			uint64_t for_ns, uint64_t deadline_ns)
{
	return change_leases(client, PETAL_CLIENT_EXTEND, receipts, count,
			     for_ns, deadline_ns);
}

int petal_client_release(struct petal_client *client,
			 const struct petal_receipt *receipts, unsigned count,
			 uint64_t after_ns, uint64_t deadline_ns)
{
	return change_leases(client, PETAL_CLIENT_RELEASE, receipts, count,
			     after_ns, deadline_ns);
}
