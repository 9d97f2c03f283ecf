/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/confirm.h"

#include <errno.h>
#include <stdlib.h>

#include "fabric/client/core/copy.h"
#include "fabric/client/core/map.h"
#include "fabric/client/core/spares.h"
#include "shm/error.h"

#define TIMEOUT_NS PETAL_S(1)

struct confirmation {
	struct petal_client *client;
	struct petal_client_call *take; /* NULL: it has ended already */
	uint64_t delay_ns;              /* of a release */
	struct client_timer timer;
	void (*done)(struct petal_client *client,
		     struct petal_client_call *take, int count);
	struct client_heartbeat *heartbeat;
	struct petal_client_call ask;
	char request[CLIENT_SPARES_REQUEST_BYTES];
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

static void release_after(struct petal_client *client,
			  const struct petal_receipt *receipt,
			  uint64_t delay_ns, uint64_t deadline_ns)
{
	struct release *one = malloc(sizeof(*one));

	if (one == NULL)
		return;
	one->receipt = *receipt;
	one->call = (struct petal_client_call){
		.size = sizeof(one->call),
		.verb = PETAL_CLIENT_RELEASE,
		.deadline_ns = deadline_ns,
		.done = on_released,
		.receipts = &one->receipt,
		.receipt_count = 1,
		.for_ns = delay_ns,
	};
	if (client_start(client_outer(client), &one->call) < 0)
		free(one);
}

void client_release_later(struct petal_client *client,
			  const struct petal_client_call *take,
			  const struct petal_receipt *receipt,
			  uint64_t deadline_ns)
{
	release_after(client, receipt, client_unseen_delay_ns(take),
		      deadline_ns);
}

static void release(const struct confirmation *all,
		    const struct petal_receipt *receipt)
{
	release_after(all->client, receipt, all->delay_ns, PETAL_CLOCK_NEVER);
}

static void on_tick(struct petal_client *client, struct client_timer *timer)
{
	struct confirmation *all = CLIENT_OF(timer, struct confirmation, timer);
	struct petal_client_call *take = all->take;

	if (client_tick(take) < CLIENT_TICKS_CHECK) {
		client_timer(client, timer,
			     petal_clock_now_ns() + CLIENT_TICK_NS);
		return;
	}
	all->take = NULL;
	all->done(client, take, 0);
}

/* A run ends before its first message that the program does not get. */
static bool breaks_run(const struct petal_client_call *take,
		       const struct petal_client_message *message,
		       uint64_t lost_key)
{
	return client_takes_runs(take) && message->key != 0 &&
	       message->key == lost_key;
}

static void end(struct confirmation *all, bool has_passes)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	uint64_t lost_key = 0;
	int count = 0;

	client_timer(all->client, &all->timer, PETAL_CLOCK_NEVER);
	for (unsigned i = 0; i < all->count; i++) {
		const struct petal_client_message *message =
			&all->checks[i].copy->message;
		int result = all->checks[i].call.result;

		if (result == 0 && all->take != NULL &&
		    !breaks_run(all->take, message, lost_key)) {
			messages[count++] = message;
			continue;
		}
		lost_key = message->key;
		/* To an inner client, a lease that has moved seems to have ended. */
		if (result != -ESTALE ||
		    client_outer(all->client) != all->client)
			release(all, &message->receipt);
	}
	if (all->take != NULL) {
		all->take->messages = count > 0 ? messages : NULL;
		all->done(all->client, all->take,
			  has_passes ? count : -ETIMEDOUT);
	}
	for (unsigned i = 0; i < all->count; i++)
		free(all->checks[i].copy);
	free(all);
}

static void on_extended(struct petal_client_call *call)
{
	struct confirmation *all = call->context;

	if (--all->pending == 0)
		end(all, true);
}

/* Returns false if no extension has begun. */
static bool extend_all(struct confirmation *all)
{
	uint64_t for_ns = all->take->for_ns;

	if (for_ns == 0 && all->take->queue - 1 < PETAL_LOG_QUEUES_MAX)
		for_ns =
			client_ring(all->client)->lease_ns[all->take->queue - 1];
	for (struct check *check = all->checks;
	     check < all->checks + all->count; check++) {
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
		check->call.result = client_start(all->client, &check->call);
		all->pending += check->call.result == 0;
	}
	return all->pending > 0;
}

/* After a refusal the take goes on, because it finds out by itself what has become of the ring. */
static void on_passes(struct petal_client_call *call)
{
	struct confirmation *all = call->context;
	bool is_answered = call->result != -ETIMEDOUT &&
			   call->result != -PETAL_EUNKNOWN &&
			   call->result != -ECANCELED;

	if (is_answered)
		client_heartbeat_give_passes(all->heartbeat, call);
	if (!is_answered || all->take == NULL || !extend_all(all))
		end(all, is_answered);
}

static bool ask(struct confirmation *all)
{
	all->ask = client_passes_call(client_settings(all->client),
				      all->request,
				      petal_clock_now_ns() + TIMEOUT_NS);
	all->ask.done = on_passes;
	all->ask.context = all;
	return client_start(all->client, &all->ask) == 0;
}

bool client_confirm(struct petal_client *client, struct petal_client_call *take,
		    unsigned count, struct client_heartbeat *heartbeat,
		    void (*done)(struct petal_client *client,
				 struct petal_client_call *take, int count))
{
	struct confirmation *all =
		calloc(1, sizeof(*all) + count * sizeof(all->checks[0]));
	uint64_t lost_key = 0;

	if (all == NULL)
		return false;
	all->client = client;
	all->take = take;
	all->heartbeat = heartbeat;
	all->done = done;
	all->delay_ns = client_unseen_delay_ns(take);
	all->timer.fire = on_tick;
	for (unsigned i = 0; i < count; i++) {
		struct check *check = &all->checks[all->count];

		check->call.result = -ETIMEDOUT;
		check->copy = breaks_run(take, take->messages[i], lost_key)
				      ? NULL
				      : client_copy_make(take->messages[i]);
		if (check->copy != NULL) {
			all->count++;
			continue;
		}
		lost_key = take->messages[i]->key;
		release(all, &take->messages[i]->receipt);
	}
	if (heartbeat != NULL ? ask(all) : extend_all(all)) {
		if (count > 0)
			client_timer(client, &all->timer, take->deadline_ns);
		return true;
	}
	for (unsigned i = 0; i < all->count; i++) {
		release(all, &all->checks[i].copy->message.receipt);
		free(all->checks[i].copy);
	}
	free(all);
	return false;
}
