/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/loop/proxy.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/admin/tally.h"
#include "fabric/replica/admin/history.h"
#include "fabric/replica/admin/keyed.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/admin/shards.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/admin/split.h"
#include "fabric/replica/balance/survey.h"
#include "shm/clock.h"
#include "shm/error.h"

#define ANSWER_NS PETAL_S(2)
#define STATUS_NS PETAL_S(1) /* the same for a status, which a person awaits */

static bool is(const json_t *request, const char *op)
{
	const char *its = json_string_value(json_object_get(request, "op"));

	return its != NULL && strcmp(its, op) == 0;
}

bool replica_proxy_serves(const char *op)
{
	static const char *const ops[] = {
		"load",        "status-of",   "ring-of",    "ring-resize",
		"ring-level",  "ring-count",  "ring-move",  "ring-split",
		"queue-purge", "queue-limit", "queue-keep", "queue-follow",
		"queue-keys",  "queue-input", "digests-of",
	};

	for (size_t i = 0; op != NULL && i < sizeof(ops) / sizeof(ops[0]);
	     i++) {
		if (strcmp(op, ops[i]) == 0)
			return true;
	}
	return false;
}

static bool is_for_node(const json_t *request)
{
	return is(request, "load") || is(request, "status-of") ||
	       is(request, "digests-of");
}

static json_t *refusal(int err, const char *message)
{
	return json_pack("{s:b, s:i, s:s}", "ok", 0, "error", err, "message",
			 message);
}

/* The node of the cluster that a key of the request names, or 0. */
static uint32_t node_of(const struct replica *d, const json_t *request,
			const char *key)
{
	json_int_t node = json_integer_value(json_object_get(request, key));

	if (node < 1 || node > PETAL_MEMBER_NODE_MAX ||
	    petal_member_find(&d->members, (uint32_t)node) == NULL)
		return 0;
	return (uint32_t)node;
}

static struct daemon_ring *ring_of(struct replica *d, const json_t *request)
{
	const char *name = json_string_value(json_object_get(request, "name"));

	return name == NULL ? NULL : replica_slots_find(d, name);
}

static bool names_nodes(const json_t *request)
{
	return json_object_get(request, "primary") != NULL ||
	       json_object_get(request, "from") != NULL ||
	       json_object_get(request, "to") != NULL;
}

static int reshape(struct replica *d, struct daemon_ring *ring,
		   const json_t *request, char why[DAEMON_RESHAPE_WHY_BYTES])
{
	uint32_t primary = node_of(d, request, "primary");
	uint32_t from = node_of(d, request, "from");
	uint32_t to = node_of(d, request, "to");
	const json_t *pinned = json_object_get(request, "pinned");
	int outcome = 0;

	if (is(request, "ring-resize"))
		return replica_reconfigure_size(ring, request, why);
	if (is(request, "ring-level"))
		return replica_reconfigure_level(ring, request, why);
	if (primary != 0 && from == 0 && to == 0) {
		outcome = replica_reconfigure_primary(ring, primary, why);
	} else if (primary == 0 && from != 0 && to != 0) {
		outcome = replica_reconfigure_member(ring, from, to, why);
	} else if (!json_is_boolean(pinned) || names_nodes(request)) {
		snprintf(
			why, DAEMON_RESHAPE_WHY_BYTES,
			"expected either primary, or from and to, to be numbers of "
			"nodes");
		return -EINVAL;
	}
	return outcome == 0 && json_is_boolean(pinned)
		       ? replica_reconfigure_pin(ring, json_is_true(pinned),
						 why)
		       : outcome;
}

static json_t *purge(struct daemon_ring *ring, const json_t *request)
{
	char text[DAEMON_RESHAPE_WHY_BYTES];
	const char *why = text;
	uint64_t lsn = 0;
	int outcome =
		json_is_true(json_object_get(request, "delete"))
			? replica_reconfigure_delete(ring, request, &lsn, text)
			: replica_queues_purge(ring, request, &lsn, &why);

	return outcome < 0 ? refusal(outcome, why)
			   : json_pack("{s:b, s:b, s:I}", "ok", 1, "done",
				       outcome == 0, "lsn", (json_int_t)lsn);
}

static json_t *input(struct daemon_ring *ring, const json_t *request)
{
	struct petal_dedup_progress stored = {};
	char why[PETAL_SHAPE_WHY];
	int err = replica_queues_input(ring, request, &stored, why);

	return err < 0 ? refusal(err, why)
		       : json_pack("{s:b, s:I, s:I}", "ok", 1, "messages",
				   (json_int_t)stored.messages, "digest",
				   (json_int_t)stored.digest);
}

static json_t *split(struct daemon_ring *ring, const json_t *request)
{
	const struct petal_lanes lanes = petal_shape_lanes(&ring->config);
	char why[PETAL_SHAPE_WHY];
	int outcome = replica_split_request(ring, request, why);

	return outcome < 0 ? refusal(outcome, why)
			   : json_pack("{s:b, s:b, s:I, s:i}", "ok", 1, "done",
				       outcome == 0, "epoch",
				       (json_int_t)ring->config.epoch, "end",
				       (int)lanes.end);
}

static_assert(DAEMON_RESHAPE_WHY_BYTES >= PETAL_SHAPE_WHY, "room for both");

/* Serves a request at this node, and returns the answer. */
static json_t *serve(struct replica *d, const json_t *request)
{
	struct daemon_ring *ring = ring_of(d, request);
	char why[DAEMON_RESHAPE_WHY_BYTES];
	int outcome;

	if (is_for_node(request))
		return d->world.programs.report(d, request);
	if (!is(request, "ring-pause") &&
	    !replica_proxy_serves(
		    json_string_value(json_object_get(request, "op"))))
		return refusal(-EINVAL, "no such operation");
	if (ring == NULL || ring->config.primary != d->config.self)
		return refusal(-EAGAIN, "the ring is getting another primary");
	if (is(request, "ring-of"))
		return d->world.programs.report(d, request);
	replica_awake_ring(ring);
	if (is(request, "ring-count") || is(request, "ring-pause"))
		return replica_tally_count(ring, request);
	outcome = replica_shards_check(ring, request, why);
	if (outcome < 0)
		return refusal(outcome, why);
	if (is(request, "queue-purge"))
		return replica_shards_name_next(ring, purge(ring, request));
	if (is(request, "queue-input"))
		return input(ring, request);
	if (is(request, "ring-split"))
		return split(ring, request);
	if (is(request, "queue-keys"))
		return replica_shards_name_next(ring,
						replica_keyed(ring, request));
	if (is(request, "queue-keep"))
		outcome = replica_history_keep(ring, request, why);
	else if (is(request, "queue-limit"))
		outcome = replica_queues_limit(ring, request, why);
	else if (is(request, "queue-follow"))
		outcome = replica_history_follow(ring, request, why);
	else
		outcome = reshape(d, ring, request, why);
	if (outcome < 0)
		return refusal(outcome, why);
	return replica_shards_name_next(
		ring,
		json_pack("{s:b, s:b, s:I}", "ok", 1, "done", outcome == 0,
			  "epoch", (json_int_t)ring->config.epoch));
}

static void refuse_node(struct replica *d, struct daemon_client *client,
			int err, uint32_t node, const char *what)
{
	const struct petal_member_node *member =
		petal_member_find(&d->members, node);
	char message[256];

	snprintf(message, sizeof(message), "node '%s' %s",
		 member == NULL ? "?" : member->name, what);
	replica_clients_refuse(d, client, err, message);
}

static void pass_on(struct replica *d, struct daemon_client *client,
		    uint32_t node, const json_t *request)
{
	const struct daemon_peer *peer = &d->peers[node];
	uint64_t cookie = ++d->next_cookie;
	bool is_status = is(request, "status-of") || is(request, "ring-of") ||
			 is(request, "digests-of");
	int err = -ENOTCONN;

	if (peer->up && peer->inc[0] != '\0')
		err = replica_send_proxy(d, node, false, cookie, request);
	if (err == -EMSGSIZE) {
		replica_clients_refuse(
			d, client, err,
			"the request is too long for other nodes");
	} else if (err < 0) {
		refuse_node(d, client, -EAGAIN, node, "is away");
	} else {
		client->proxy = (struct daemon_proxy){
			.node = node,
			.cookie = cookie,
			.request_id = client->request_id,
			.end_ns =
				d->now_ns + (is_status ? STATUS_NS : ANSWER_NS),
		};
		d->proxies = true;
	}
}

void replica_proxy_request(struct replica *d, struct daemon_client *client,
			   const json_t *request)
{
	const struct daemon_ring *ring = ring_of(d, request);
	uint32_t node = ring == NULL ? 0 : ring->config.primary;
	bool names_node = is_for_node(request);

	if (names_node)
		node = node_of(d, request, "node");
	if (client->proxy.node != 0)
		replica_clients_refuse(d, client, -EBUSY,
				       "an earlier request still waits");
	else if (node == 0)
		replica_clients_refuse(d, client, -ENOENT,
				       names_node ? "there is no such node"
						  : "there is no such ring");
	else if (node == d->config.self)
		replica_clients_answer(d, client, serve(d, request), NULL, 0);
	else
		pass_on(d, client, node, request);
}

static bool waits(const struct daemon_client *client)
{
	return client->used && !client->gone && client->proxy.node != 0;
}

/* The client's next answer is that of its passed on request. */
static void end_wait(struct daemon_client *client)
{
	client->request_id = client->proxy.request_id;
	client->proxy.node = 0;
}

static void answered(struct replica *d, uint32_t peer, uint64_t cookie,
		     json_t *answer)
{
	if (cookie == DAEMON_SURVEY_COOKIE) {
		replica_survey_heard(d, peer, answer);
		return;
	}
	if (cookie & DAEMON_PROXY_OWN) {
		json_t *news =
			json_pack("{s:s, s:i, s:I, s:O}", "op", "answer",
				  "node", (int)peer, "cookie",
				  (json_int_t)(cookie & ~DAEMON_PROXY_OWN),
				  "answer", answer);

		if (news != NULL)
			json_decref(d->world.programs.report(d, news));
		json_decref(news);
		return;
	}
	for (unsigned i = 0; i < d->clients_end; i++) {
		struct daemon_client *client = &d->clients[i];

		replica_tally_heard(client, cookie, answer);
		if (!waits(client) || client->proxy.node != peer ||
		    client->proxy.cookie != cookie)
			continue;
		end_wait(client);
		replica_clients_answer(d, client, json_incref(answer), NULL, 0);
	}
}

bool replica_proxy_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length)
{
	struct message_proxy message;
	json_t *object, *answer;
	bool is_object;

	if (length <= sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	object = json_loadb((const char *)bytes + sizeof(message),
			    length - sizeof(message), 0, NULL);
	is_object = json_is_object(object);
	if (is_object && message.head.type == MESSAGE_PROXY_ANSWER) {
		answered(d, peer, message.cookie, object);
	} else if (is_object) {
		answer = serve(d, object);
		replica_send_proxy(d, peer, true, message.cookie, answer);
		json_decref(answer);
	}
	json_decref(object);
	return is_object;
}

void replica_proxy_step(struct replica *d)
{
	if (!d->proxies)
		return;
	d->proxies = false;
	for (unsigned i = 0; i < d->clients_end; i++) {
		struct daemon_client *client = &d->clients[i];
		uint32_t node = client->proxy.node;

		if (!waits(client))
			continue;
		if (d->peers[node].up && d->now_ns < client->proxy.end_ns) {
			d->proxies = true;
			continue;
		}
		end_wait(client);
		refuse_node(d, client, -EAGAIN, node, "does not answer");
	}
}
