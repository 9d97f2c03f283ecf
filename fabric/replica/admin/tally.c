/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/tally.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/admin/guard.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/admin/shards.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define AGAIN_NS PETAL_MS(10) /* after "not yet" */
#define ANSWER_NS PETAL_S(1)  /* after no answer */
/* The longest count and the longest decision of the registry take 8 s each. */
#define PAUSE_NS PETAL_S(16)

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* At the primary. */

/* Whether the queues show all confirmed records. */
static bool is_counted(const struct daemon_ring *ring)
{
	return replica_slots_is_open(ring) &&
	       ring->primary.dispatched_pos >=
		       petal_load(&ring->log.marks->level_pos[PETAL_LEVEL_MEM2],
				  PETAL_RELAXED);
}

json_t *replica_tally_count(struct daemon_ring *ring, const json_t *request)
{
	const bool pauses = strcmp(text_of(request, "op"), "ring-pause") == 0;
	struct petal_contents sum;

	if (pauses && is_counted(ring))
		replica_reconfigure_pause(ring, PAUSE_NS);
	if (!is_counted(ring) || (pauses && ring->primary.dispatched_pos <
						    ring->primary.accepted.pos))
		return json_pack("{s:b, s:i, s:s}", "ok", 0, "error", -EAGAIN,
				 "message",
				 "the primary has not read all records yet");
	sum = replica_guard_count(ring, request);
	if (pauses && !petal_contents_is_empty(&sum))
		replica_reconfigure_pause(ring, 0);
	return replica_shards_name_next(
		ring, json_pack("{s:b, s:I, s:I, s:I, s:I}", "ok", 1,
				"messages", (json_int_t)sum.messages, "delayed",
				(json_int_t)sum.delayed, "states",
				(json_int_t)sum.states, "history",
				(json_int_t)sum.history));
}

/* At the node that has the request. */

static bool is_purge(const json_t *request)
{
	return strcmp(text_of(request, "op"), "queue-purge") == 0;
}

static bool is_counting(const struct daemon_guard *guard)
{
	return guard->state == DAEMON_GUARD_COUNTING ||
	       guard->state == DAEMON_GUARD_PAUSING;
}

void replica_tally_heard(struct daemon_client *client, uint64_t cookie,
			 const json_t *answer)
{
	struct daemon_guard *guard = &client->guard;
	const char *next = text_of(answer, "next_shard");
	const char *name = text_of(client->held, "name");

	if (client->held == NULL || !is_counting(guard) ||
	    guard->cookie != cookie)
		return;
	guard->cookie = 0;
	if (!json_is_true(json_object_get(answer, "ok"))) {
		guard->ask_ns = guard->asked_ns + AGAIN_NS;
		return;
	}
	guard->sum.messages += number_of(answer, "messages");
	guard->sum.delayed += number_of(answer, "delayed");
	guard->sum.states += number_of(answer, "states");
	guard->sum.history += number_of(answer, "history");
	guard->ask_ns = 0;
	if (next == NULL || strchr(name, '.') != NULL) {
		next = name;
		guard->state =
			guard->state == DAEMON_GUARD_COUNTING &&
					!is_purge(client->held) &&
					petal_contents_is_empty(&guard->sum)
				? DAEMON_GUARD_PAUSING
				: DAEMON_GUARD_COUNTED;
	}
	snprintf(guard->shard, sizeof(guard->shard), "%s", next);
}

static void ask(struct replica *d, struct daemon_client *client)
{
	struct daemon_guard *guard = &client->guard;
	struct daemon_ring *ring = replica_slots_find(d, guard->shard);
	json_t *request = json_pack(
		"{s:s, s:s, s:s*}", "op",
		guard->state == DAEMON_GUARD_PAUSING ? "ring-pause"
						     : "ring-count",
		"name", guard->shard, "queue",
		is_purge(client->held) ? text_of(client->held, "queue") : NULL);

	guard->cookie = ++d->next_cookie;
	guard->asked_ns = d->now_ns;
	guard->ask_ns = d->now_ns + AGAIN_NS;
	if (request != NULL && ring != NULL &&
	    ring->config.primary == d->config.self) {
		json_t *answer =
			replica_tally_count(replica_awake_ring(ring), request);

		replica_tally_heard(client, guard->cookie, answer);
		json_decref(answer);
	} else if (request != NULL && ring != NULL &&
		   d->peers[ring->config.primary].up &&
		   d->peers[ring->config.primary].inc[0] != '\0' &&
		   replica_send_proxy(d, ring->config.primary, false,
				      guard->cookie, request) >= 0) {
		guard->ask_ns = d->now_ns + ANSWER_NS;
	}
	json_decref(request);
}

bool replica_tally_step(struct replica *d, struct daemon_client *client)
{
	const struct daemon_guard *guard = &client->guard;

	while (is_counting(guard) && d->now_ns >= guard->ask_ns)
		ask(d, client);
	return !is_counting(guard);
}

static void refuse_purge(const struct daemon_ring *ring, const json_t *request,
			 struct petal_contents sum, char why[PETAL_SHAPE_WHY])
{
	const struct petal_queue_geometry *queue =
		&ring->config
			 .queues[replica_queues_find(&ring->config, request)];
	const bool removes = json_is_true(json_object_get(request, "delete"));

	if (!removes)
		sum.states = sum.history = 0;
	replica_guard_refuse(
		&sum, queue->follows != 0 ? "group" : "queue", queue->name,
		!removes ? "drops all its messages, also leased ones"
		: petal_contents_is_empty(&sum) ? "removes it"
						: "removes it with all of that",
		why);
}

/* Whether a "queue-purge" deletes a kind of actors. */
static bool is_of_kind(const struct daemon_ring *ring, const json_t *request)
{
	return ring->config.queues[replica_queues_find(&ring->config, request)]
		       .has_state &&
	       json_is_true(json_object_get(request, "delete"));
}

/* Return: false: the client has got a refusal. */
static bool judge(struct replica *d, struct daemon_client *client,
		  const struct daemon_ring *ring, const json_t *request)
{
	const struct daemon_guard *guard = &client->guard;
	char why[PETAL_SHAPE_WHY];

	if (guard->state != DAEMON_GUARD_COUNTED) {
		snprintf(
			why, sizeof(why),
			"cannot count its messages, because no "
			"primary of this release serves it; " DAEMON_GUARD_WAIVER
			" %s all the same",
			is_purge(request) ? "drops them" : "deletes it");
		replica_clients_refuse(d, client, -EAGAIN, why);
		return false;
	}
	if (is_purge(request))
		refuse_purge(ring, request, guard->sum, why);
	else if (petal_contents_is_empty(&guard->sum))
		return true;
	else
		replica_guard_refuse(&guard->sum, "ring",
				     text_of(request, "name"),
				     "deletes the ring with all of that", why);
	replica_clients_refuse(d, client, -ENOTEMPTY, why);
	return false;
}

bool replica_tally_passes(struct replica *d, struct daemon_client *client,
			  const json_t *request)
{
	const char *name = text_of(request, "name");
	const struct daemon_ring *ring = replica_slots_find(d, name);

	/* The data of an unfinished restore is still in its backup. */
	if (replica_guard_is_waived(request) ||
	    (ring != NULL && ring->config.is_restoring))
		return true;
	if (is_purge(request) && ring == NULL) {
		replica_clients_refuse(d, client, -ENOENT,
				       "there is no such ring");
	} else if (is_purge(request) &&
		   replica_queues_find(&ring->config, request) < 0) {
		replica_clients_refuse(d, client, -ENOENT,
				       "the ring has no such queue");
	} else if (is_purge(request) && is_of_kind(ring, request)) {
		return true;
	} else if (client->held != NULL) {
		replica_clients_refuse(d, client, -EBUSY,
				       "an earlier request still waits");
	} else if (client->guard.state != DAEMON_GUARD_IDLE) {
		return judge(d, client, ring, request);
	} else {
		client->guard =
			(struct daemon_guard){ .state = DAEMON_GUARD_COUNTING };
		snprintf(client->guard.shard, sizeof(client->guard.shard), "%s",
			 name);
		replica_clients_hold(d, client, request);
	}
	return false;
}
