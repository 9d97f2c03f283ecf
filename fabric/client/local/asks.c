/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/local/asks.h"

#include <errno.h>
#include <stdlib.h>

#include "fabric/client/local/link.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LINKS 16u
#define AGAIN_NS PETAL_MS(100)
/* An idempotent request then goes to the next node. This doubles, because all may be slow. */
#define PATIENCE_NS PETAL_S(2)
#define DOUBLINGS_MAX 4u

struct asks;

struct ask {
	struct client_link link;
	struct asks *asks;
	struct petal_client_call *call; /* NULL: the place is free */
	unsigned dir;                   /* of the link */
};

struct asks {
	struct client_backend backend;
	struct client_list waiting;
	struct client_timer timer; /* set while no node can be reached */
	const unsigned *first;
	unsigned after; /* the last directory whose node did not answer, plus 1; 0: none */
	unsigned doublings; /* of the patience, since the last answer */
	bool has_doubt; /* the client waits because a node could not decide */
	struct ask places[LINKS];
};

static struct asks *asks_of(struct client_backend *backend)
{
	return CLIENT_OF(backend, struct asks, backend);
}

static struct petal_client_call *vacate(struct ask *ask)
{
	struct petal_client_call *call = ask->call;

	ask->call = NULL;
	client_link_close(ask->asks->backend.client, &ask->link);
	return call;
}

static void on_answer(struct client_link *link, struct client_answer *answer)
{
	struct ask *ask = CLIENT_OF(link, struct ask, link);
	struct petal_client *client = ask->asks->backend.client;
	struct petal_client_call *call = vacate(ask);
	char *text;

	if (answer->err == -EPIPE) {
		client_end(client, call, -PETAL_EUNKNOWN,
			   "petald has ended before its answer");
		return;
	}
	ask->asks->doublings = 0;
	if (answer->err == -PETAL_EUNKNOWN &&
	    client_state(call)->is_idempotent) {
		ask->asks->after = ask->dir + 1;
		ask->asks->has_doubt = true;
		client_wait_for(client, -ETIMEDOUT, link->node.error);
	} else if (ask->asks->has_doubt) {
		ask->asks->has_doubt = false;
		client_wait_for(client, 0, NULL);
	}
	json_object_del(answer->object, "id");
	call->answer = text = json_dumps(answer->object, JSON_COMPACT);
	if (text == NULL)
		client_end(client, call, -ENOMEM, NULL);
	else
		client_end(client, call, answer->err, link->node.error);
	free(text);
}

static int connect_any(struct ask *ask, unsigned first)
{
	struct petal_client *client = ask->asks->backend.client;
	const struct client_settings *settings = client_settings(client);
	int err = -ECONNREFUSED;

	for (unsigned i = 0; err < 0 && i < settings->dir_count; i++) {
		ask->dir = (first + i) % settings->dir_count;
		err = client_link_open(client, &ask->link,
				       settings->dirs[ask->dir]);
	}
	return err;
}

static void limit_try(struct asks *asks, struct petal_client_call *call)
{
	struct petal_client *client = asks->backend.client;
	uint64_t end_ns =
		petal_clock_now_ns() + (PATIENCE_NS << asks->doublings);

	if (client_state(call)->is_idempotent &&
	    !client_state(call)->is_cancelled &&
	    client_settings(client)->dir_count > 1 &&
	    end_ns < call->deadline_ns)
		client_postpone(client, call, end_ns);
}

/* Returns false if the call has to wait for a node. */
static bool send_request(struct ask *ask, struct petal_client_call *call)
{
	struct petal_client *client = ask->asks->backend.client;
	json_t *request =
		json_loads(call->request, JSON_REJECT_DUPLICATES, NULL);
	/* Any node can make passes and rings, but some requests are only for the primary. */
	bool is_for_any = (call->flags & CLIENT_FOR_HOLDER) != 0 ||
			  client_state(call)->is_idempotent;
	int err;

	if (!json_is_object(request)) {
		json_decref(request);
		client_end(client, call, -EINVAL,
			   "the request is not a JSON object");
		return true;
	}
	err = connect_any(ask, is_for_any && ask->asks->after != 0
				       ? ask->asks->after
				       : *ask->asks->first);
	if (err < 0) {
		json_decref(request);
		if (err != -EACCES)
			return false;
		client_end(client, call, err, ask->link.node.error);
		return true;
	}
	client_list_remove(&client_state(call)->link);
	ask->call = call;
	limit_try(ask->asks, call);
	if (client_repeated_ns(call) != 0)
		json_object_set_new(
			request, "repeated_ns",
			json_integer((json_int_t)client_repeated_ns(call)));
	err = client_link_ask(&ask->link, request);
	if (err < 0)
		client_end(client, vacate(ask), err, NULL);
	return true;
}

static void asks_flush(struct client_backend *backend)
{
	struct asks *asks = asks_of(backend);
	struct petal_client_call *call;
	unsigned i = 0;

	while (asks->timer.net.at_ns == 0 && i < LINKS &&
	       (call = client_list_first(&asks->waiting)) != NULL) {
		struct ask *ask = &asks->places[i];

		if (ask->call != NULL) {
			i++;
		} else if (!send_request(ask, call)) {
			client_wait_for(backend->client, -ETIMEDOUT,
					ask->link.node.error);
			client_timer(backend->client, &asks->timer,
				     petal_clock_now_ns() + AGAIN_NS);
		} else if (client_settings(backend->client)->ring[0] == '\0') {
			client_wait_for(backend->client, 0, NULL);
		}
	}
}

static void asks_start(struct client_backend *backend,
		       struct petal_client_call *call)
{
	client_list_move(&asks_of(backend)->waiting, &client_state(call)->link);
}

static void asks_expire(struct client_backend *backend,
			struct petal_client_call *call)
{
	struct asks *asks = asks_of(backend);

	for (struct ask *ask = asks->places; ask < asks->places + LINKS;
	     ask++) {
		if (ask->call != call)
			continue;
		vacate(ask);
		if (client_state(call)->is_cancelled)
			continue;
		asks->doublings += asks->doublings < DOUBLINGS_MAX &&
				   asks->after != ask->dir + 1;
		asks->after = ask->dir + 1;
	}
	if (!client_state(call)->is_cancelled &&
	    petal_clock_now_ns() < call->deadline_ns)
		client_end(backend->client, call, -PETAL_EUNKNOWN,
			   "petald does not answer");
	else
		client_give_up(backend->client, call);
}

static void asks_close(struct client_backend *backend,
		       struct client_list *calls)
{
	struct asks *asks = asks_of(backend);

	for (unsigned i = 0; i < LINKS; i++) {
		if (asks->places[i].call != NULL)
			client_list_move(
				calls,
				&client_state(vacate(&asks->places[i]))->link);
	}
	client_list_splice(calls, &asks->waiting);
	client_timer(backend->client, &asks->timer, PETAL_CLOCK_NEVER);
	free(asks);
}

struct client_backend *client_asks_open(struct petal_client *client,
					const unsigned *first)
{
	static const struct client_operations operations = {
		.start = asks_start,
		.flush = asks_flush,
		.expire = asks_expire,
		.close = asks_close,
	};
	struct asks *asks = calloc(1, sizeof(*asks));

	if (asks == NULL)
		return NULL;
	asks->backend = (struct client_backend){ &operations, client };
	asks->first = first;
	client_list_init(&asks->waiting);
	for (unsigned i = 0; i < LINKS; i++) {
		asks->places[i].asks = asks;
		asks->places[i].link.answer = on_answer;
	}
	return &asks->backend;
}
