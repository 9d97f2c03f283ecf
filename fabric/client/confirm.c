/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/confirm.h"

#include <errno.h>
#include <stdlib.h>

#include "fabric/client/kept.h"

#define TIMEOUT_NS PETAL_S(1)

struct confirmation {
	struct petal_client *client;
	struct petal_client_call *take;
	void (*done)(struct petal_client *client,
		     struct petal_client_call *take, int count);
	unsigned count, pending;
	struct check {
		struct petal_client_call call;
		struct client_copy *copy;
	} checks[];
};

struct release {
	struct petal_client_call call;
	struct petal_receipt receipt;
};

static void on_released(struct petal_client_call *call)
{
	free(CLIENT_OF(call, struct release, call));
}

/* Without memory, the lease runs out. */
static void release(struct petal_client *client,
		    const struct petal_receipt *receipt)
{
	struct release *one = malloc(sizeof(*one));

	if (one == NULL)
		return;
	one->receipt = *receipt;
	one->call = (struct petal_client_call){
		.size = sizeof(one->call),
		.verb = PETAL_CLIENT_RELEASE,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.done = on_released,
		.receipts = &one->receipt,
		.receipt_count = 1,
	};
	if (petal_client_start(client, &one->call) < 0)
		free(one);
}

static void on_extended(struct petal_client_call *call)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	struct confirmation *all = call->context;
	int count = 0;

	if (call->result < 0 && call->result != -ESTALE)
		release(all->client, call->receipts);
	if (--all->pending > 0)
		return;
	for (unsigned i = 0; i < all->count; i++) {
		if (all->checks[i].call.result == 0)
			messages[count++] = &all->checks[i].copy->message;
	}
	all->take->messages = count > 0 ? messages : NULL;
	all->done(all->client, all->take, count);
	for (unsigned i = 0; i < all->count; i++)
		free(all->checks[i].copy);
	free(all);
}

static bool add_check(struct confirmation *all,
		      const struct petal_client_message *message)
{
	struct check *check = &all->checks[all->count];
	uint64_t for_ns = all->take->for_ns;

	check->copy = client_copy_make(message);
	if (check->copy == NULL)
		return false;
	if (for_ns == 0 && all->take->queue - 1 < PETAL_LOG_QUEUES_MAX)
		for_ns =
			client_ring(all->client)->lease_ns[all->take->queue - 1];
	check->call = (struct petal_client_call){
		.size = sizeof(check->call),
		.verb = PETAL_CLIENT_EXTEND,
		.deadline_ns = petal_clock_now_ns() + TIMEOUT_NS,
		.done = on_extended,
		.context = all,
		.receipts = &check->copy->message.receipt,
		.receipt_count = 1,
		.for_ns = for_ns,
	};
	if (petal_client_start(all->client, &check->call) < 0) {
		free(check->copy);
		return false;
	}
	all->pending = ++all->count;
	return true;
}

bool client_confirm(struct petal_client *client, struct petal_client_call *take,
		    unsigned count,
		    void (*done)(struct petal_client *client,
				 struct petal_client_call *take, int count))
{
	struct confirmation *all =
		calloc(1, sizeof(*all) + count * sizeof(all->checks[0]));

	if (all == NULL)
		return false;
	all->client = client;
	all->take = take;
	all->done = done;
	for (unsigned i = 0; i < count; i++) {
		if (!add_check(all, take->messages[i]))
			release(client, &take->messages[i]->receipt);
	}
	if (all->count > 0)
		return true;
	free(all);
	return false;
}
