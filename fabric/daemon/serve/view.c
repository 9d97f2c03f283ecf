/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/front/rights.h"
#include "fabric/front/store.h"
#include "fabric/replica/loop/proxy.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"
#include "shm/mix.h"

#define LEASE_NS PETAL_S(8)
#define RENEW_NS PETAL_S(2)
#define STEP_NS PETAL_MS(100)

struct witness {
	uint64_t ask_ns; /* no question before */
	/* Its answer to the question at pending_ns counts when the front has this revision. */
	uint64_t pending_ns, revision;
	uint64_t confirmed_ns; /* of the last question whose answer counts */
};

struct daemon_sync {
	uint64_t step_ns;
	uint64_t digest, digest_revision;
	struct witness witnesses[PETAL_MEMBER_NODE_MAX + 1];
};

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* No two values of the registry have the same version. */
static int add_version(void *digest, const char *key, const void *value,
		       uint32_t length, uint64_t version)
{
	(void)key;
	(void)value;
	(void)length;
	*(uint64_t *)digest = petal_mix(*(uint64_t *)digest + version) >> 1;
	return 0;
}

/* The digest is at least as new as digest_revision. */
static void update_digest(struct daemon *d)
{
	uint64_t revision = replica_swaps_revision(&d->node);

	if (revision == d->sync->digest_revision)
		return;
	d->sync->digest_revision = revision;
	d->sync->digest = 0;
	petal_registry_each(d->node.registry,
			    FRONT_STORE_PREFIX FRONT_KEY_PREFIX, add_version,
			    &d->sync->digest);
}

json_t *daemon_view_report(struct daemon *d)
{
	if (d->sync != NULL)
		update_digest(d);
	return json_pack("{s:b, s:b, s:{s:I}, s:I}", "ok", 1, "complete",
			 d->sync != NULL && d->node.checked, "registry",
			 "revision",
			 (json_int_t)replica_swaps_revision(&d->node),
			 "client_keys",
			 (json_int_t)(d->sync != NULL ? d->sync->digest : 0));
}

void daemon_view_hear(struct daemon *d, const json_t *news)
{
	const json_t *answer = json_object_get(news, "answer");
	uint64_t asked_ns = number(news, "cookie"), own;
	struct witness *witness;

	if (d->sync == NULL || asked_ns > d->node.now_ns)
		return;
	witness = &d->sync->witnesses[number(news, "node")];
	if (!json_is_true(json_object_get(answer, "complete"))) {
		witness->ask_ns = asked_ns + STEP_NS;
		return;
	}
	update_digest(d);
	own = replica_swaps_revision(&d->node);
	witness->pending_ns = asked_ns;
	witness->revision =
		number(json_object_get(answer, "registry"), "revision");
	if (own < witness->revision &&
	    number(answer, "client_keys") == d->sync->digest)
		witness->revision = own;
	d->sync->step_ns = 0;
}

/* Asks a voter again and again. */
static void ask(struct daemon *d, const struct petal_config_node *one)
{
	uint32_t node = one->member.node;
	struct witness *witness = &d->sync->witnesses[node];
	const struct daemon_peer *peer = &d->node.peers[node];
	uint64_t now_ns = d->node.now_ns;
	bool is_self = node == d->node.config.self;
	json_t *request;

	if (!is_self && (!peer->up || peer->inc[0] == '\0')) {
		witness->ask_ns = 0;
		return;
	}
	if (is_self) {
		if (witness->pending_ns == witness->confirmed_ns) {
			witness->pending_ns = now_ns;
			witness->revision = replica_swaps_revision(&d->node);
		}
		return;
	}
	if (now_ns < witness->ask_ns || !one->votes || d->front.shared == NULL)
		return;
	request = json_pack("{s:s, s:b}", "op", "status-of", "client_keys", 1);
	if (request != NULL &&
	    replica_send_proxy(&d->node, node, false, DAEMON_PROXY_OWN | now_ns,
			       request) == 0)
		witness->ask_ns = now_ns + RENEW_NS;
	json_decref(request);
}

static int latest_first(const void *one, const void *other)
{
	uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;

	return (a < b) - (a > b);
}

/* A lease never shrinks: after a long wait for a majority, this node's own answer is old. */
static void grant(struct front_view *view, uint64_t confirmed_ns)
{
	uint64_t until_ns = confirmed_ns + LEASE_NS;

	if (until_ns > petal_load(&view->keys_until_ns, PETAL_RELAXED))
		petal_store(&view->keys_until_ns, until_ns, PETAL_RELAXED);
}

static void renew(struct daemon *d, struct front_shared *front)
{
	uint64_t copy = petal_load(&front->counts.revision, PETAL_RELAXED);
	uint64_t times[PETAL_REGISTRY_MEMBERS_MAX];
	unsigned count = 0;

	/* The front counts from 1. A new front will read the present revision. */
	copy = copy != 0 ? copy - 1 : replica_swaps_revision(&d->node);
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		const struct petal_config_node *one = &d->node.config.nodes[i];
		struct witness *witness = &d->sync->witnesses[one->member.node];

		if (witness->revision <= copy)
			witness->confirmed_ns = witness->pending_ns;
		if (one->votes)
			times[count++] = witness->confirmed_ns;
	}
	qsort(times, count, sizeof(times[0]), latest_first);
	if (count > 0 && times[count / 2] != 0)
		grant(&front->view, times[count / 2]);
}

/* Begins behind this node, so that the nodes of a large cluster have different lists. */
static void list_fronts(const struct daemon *d, struct front_view *view)
{
	const struct petal_config *config = &d->node.config;
	char list[sizeof(view->fronts)] = "", *end = list;

	for (unsigned i = 0; i < config->node_count; i++) {
		const char *address =
			config->nodes[(config->self + i) % config->node_count]
				.clients;

		if (address[0] != '\0' &&
		    strlen(list) + strlen(address) + 2 <= sizeof(list))
			end = stpcpy(stpcpy(end, end == list ? "" : ","),
				     address);
	}
	if (memcmp(view->fronts, list, sizeof(list)) != 0)
		memcpy(view->fronts, list, sizeof(list));
}

void daemon_view_step(struct daemon *d)
{
	struct front_shared *front =
		d->front.shared != NULL ? &d->front.shared->front : NULL;

	/* The check of the registry at the start is a quorum read, too. */
	if (front != NULL && d->node.checked &&
	    petal_load(&front->view.keys_until_ns, PETAL_RELAXED) == 0)
		grant(&front->view, d->node.now_ns);
	if (d->sync == NULL)
		d->sync = calloc(1, sizeof(*d->sync));
	if (d->sync == NULL || d->node.now_ns < d->sync->step_ns)
		return;
	d->sync->step_ns = d->node.now_ns + STEP_NS;
	for (unsigned i = 0; i < d->node.config.node_count; i++)
		ask(d, &d->node.config.nodes[i]);
	if (front == NULL)
		return;
	list_fronts(d, &front->view);
	if (d->node.checked)
		renew(d, front);
}
