/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ownership of queues. For the ring it is a lease on the whole queue (CLIENT_OWN), which this
 * file takes, extends and releases.
 *
 * Only a step of the client renews it. Rejected: a thread that renews, because it would keep the
 * queue for a program that is deadlocked or loops for ever. Heartbeats stay within the term.
 */
#include <errno.h>
#include <stdlib.h>

#include "fabric/client/core/rewrite.h"
#include "shm/clock.h"

#define RENEWALS 4u /* in each term */
#define TERM_MIN_NS PETAL_S(1)

struct owned {
	struct petal_receipt receipt;
	uint64_t for_ns;   /* as the program has asked */
	uint64_t renew_ns; /* when the next renewal is due */
	bool has_receipt, is_renewing;
	struct petal_client_call renewal;
	struct petal_receipt renewed; /* stays the same during that call */
};

struct client_ownership {
	struct petal_client *client;
	struct client_timer timer;
	uint64_t due_ns; /* of the timer */
	struct owned queues[PETAL_LOG_QUEUES_MAX];
};

/* A call of PETAL_CLIENT_OWN or PETAL_CLIENT_DISOWN. */
struct change {
	struct client_wrap wrap;
	struct client_ownership *ownership;
	struct petal_receipt receipt;
	uint64_t for_ns;
};

/* Renewals. */

/* Returns 0 for the queue's lease, if the client does not know that yet. */
static uint64_t term_of(const struct petal_client *client, uint32_t queue,
			uint64_t for_ns)
{
	const struct client_ring *ring = client_ring(client);

	if (for_ns != 0 || ring == NULL || queue > ring->queue_count)
		return for_ns;
	for_ns = ring->lease_ns[queue - 1];
	return for_ns > TERM_MIN_NS ? for_ns : TERM_MIN_NS;
}

static void plan(struct client_ownership *ownership)
{
	ownership->due_ns = PETAL_CLOCK_NEVER;
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		const struct owned *owned = &ownership->queues[i];

		if (owned->has_receipt && !owned->is_renewing &&
		    owned->renew_ns < ownership->due_ns)
			ownership->due_ns = owned->renew_ns;
	}
	client_timer(ownership->client, &ownership->timer, ownership->due_ns);
}

static void set_due(struct owned *owned, uint64_t term_ns)
{
	owned->renew_ns = petal_clock_after_ns(
		petal_clock_now_ns() + PETAL_MS(1), term_ns / RENEWALS);
}

/* The result does not matter: after a loss, the ring refuses the program's takes. */
static void on_renewed(struct petal_client_call *call)
{
	CLIENT_OF(call, struct owned, renewal)->is_renewing = false;
	plan(call->context);
}

static void on_timer(struct petal_client *client, struct client_timer *timer)
{
	struct client_ownership *ownership =
		CLIENT_OF(timer, struct client_ownership, timer);
	uint64_t now_ns = petal_clock_now_ns();

	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		struct owned *owned = &ownership->queues[i];

		if (!owned->has_receipt || owned->is_renewing ||
		    owned->renew_ns > now_ns)
			continue;
		owned->renewed = owned->receipt;
		owned->renewal = (struct petal_client_call){
			.size = sizeof(owned->renewal),
			.verb = PETAL_CLIENT_EXTEND,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = on_renewed,
			.context = ownership,
			.receipts = &owned->renewed,
			.receipt_count = 1,
			.for_ns = term_of(client, i + 1, owned->for_ns),
		};
		set_due(owned, owned->renewal.for_ns);
		owned->is_renewing =
			petal_client_start(client, &owned->renewal) == 0;
	}
	plan(ownership);
}

bool client_ownership_is_due(const struct client_ownership *ownership)
{
	return ownership != NULL && petal_clock_has_come(ownership->due_ns);
}

uint64_t client_ownership_term(const struct client_ownership *ownership,
			       uint32_t queue)
{
	return ownership == NULL || queue - 1 >= PETAL_LOG_QUEUES_MAX
		       ? 0
		       : ownership->queues[queue - 1].for_ns;
}

/* Acquiring and giving up. */

static void on_owned(struct petal_client_call *call)
{
	struct change *change = call->context;
	struct petal_client *client = change->wrap.client;
	struct owned *owned = &change->ownership->queues[call->queue - 1];

	if (call->result > 0) {
		owned->receipt = call->messages[0]->receipt;
		owned->has_receipt = true;
		owned->for_ns = change->for_ns;
		set_due(owned, term_of(client, call->queue, owned->for_ns));
		plan(change->ownership);
		call->result = 0;
	} else if (call->result == 0) {
		call->result = client_fail(
			client, -EBUSY,
			"the queue was not free before the deadline");
		call->why = petal_client_why(client);
	}
	call->verb = PETAL_CLIENT_OWN;
	call->flags = call->most = 0;
	call->lsn = 0;
	call->for_ns = change->for_ns;
	call->messages = NULL;
	client_unwrap(&change->wrap, call);
	free(change);
}

static void on_disowned(struct petal_client_call *call)
{
	struct change *change = call->context;

	if (call->result == -ESTALE)
		call->result = 0;
	call->verb = PETAL_CLIENT_DISOWN;
	call->receipts = NULL;
	call->receipt_count = 0;
	client_unwrap(&change->wrap, call);
	free(change);
}

static struct client_ownership *ownership_of(struct petal_client *client)
{
	struct client_features *features = client_features(client);

	if (features->ownership == NULL &&
	    (features->ownership = calloc(1, sizeof(*features->ownership))) !=
		    NULL) {
		features->ownership->client = client;
		features->ownership->timer.fire = on_timer;
		features->ownership->due_ns = PETAL_CLOCK_NEVER;
	}
	return features->ownership;
}

int client_ownership_start(struct petal_client *client,
			   struct petal_client_call *call)
{
	struct client_ownership *ownership = ownership_of(client);
	struct change *change;
	struct owned *owned;

	if (call->queue - 1 >= PETAL_LOG_QUEUES_MAX)
		return client_fail(
			client, -EINVAL,
			"the ring '%s' has no queue with the number %u",
			petal_client_ring(client), call->queue);
	change = ownership == NULL ? NULL : malloc(sizeof(*change));
	if (change == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory for a call");
	owned = &ownership->queues[call->queue - 1];
	change->ownership = ownership;
	change->receipt = owned->receipt;
	change->for_ns = call->for_ns;
	if (call->verb == PETAL_CLIENT_OWN) {
		call->verb = PETAL_CLIENT_TAKE;
		call->flags = CLIENT_OWN;
		call->most = 1;
		call->for_ns = term_of(client, call->queue, call->for_ns);
		client_wrap(&change->wrap, client, call, on_owned);
	} else {
		call->verb = PETAL_CLIENT_RELEASE;
		call->receipts = &change->receipt;
		call->receipt_count = owned->has_receipt;
		owned->has_receipt = false;
		client_wrap(&change->wrap, client, call, on_disowned);
	}
	return 0;
}

int petal_client_own(struct petal_client *client, uint32_t queue,
		     uint64_t for_ns, uint64_t deadline_ns)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_OWN,
		.deadline_ns = deadline_ns,
		.queue = queue,
		.for_ns = for_ns,
	};

	return petal_client_run(client, &call);
}

int petal_client_disown(struct petal_client *client, uint32_t queue,
			uint64_t deadline_ns)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_DISOWN,
		.deadline_ns = deadline_ns,
		.queue = queue,
	};

	return petal_client_run(client, &call);
}

void client_ownership_free(struct client_ownership *ownership)
{
	if (ownership != NULL)
		client_timer(ownership->client, &ownership->timer,
			     PETAL_CLOCK_NEVER);
	free(ownership);
}
