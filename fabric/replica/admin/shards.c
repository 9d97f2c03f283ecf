/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/shards.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/registry/recovery.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/membership.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOOK_NS PETAL_MS(100)
/* A node that creates or deletes a shard gives up sooner: see core/cas.c. */
#define STALLED_NS PETAL_S(10)
#define REMIND_NS PETAL_S(3600)

static const char *name_of(const struct daemon_swap *swap)
{
	return swap->key + strlen(PETAL_RING_CONFIG_PREFIX);
}

/* The other shards of a ring in the registry. */
struct others {
	struct replica *daemon;
	unsigned count;
	struct petal_ring_config last;
};

static int visit_other(void *arg, const char *key, const void *value,
		       uint32_t length, uint64_t version)
{
	const char *name = key + strlen(PETAL_RING_CONFIG_PREFIX);
	struct petal_ring_config config = { .version = version };
	struct others *others = arg;

	if (petal_shape_name_check(name) < 0)
		return 0;
	strcpy(config.name, name);
	if (petal_ring_config_parse(name, value, length, version, &config) ==
		    0 &&
	    replica_tie_is_deleted(others->daemon, config.id))
		return 0;
	others->count++;
	others->last = config;
	return 0;
}

static struct others list_others(struct replica *d, const char *ring)
{
	char prefix[PETAL_REGISTRY_KEY_MAX + 1];
	struct others others = { .daemon = d };

	snprintf(prefix, sizeof(prefix), PETAL_RING_CONFIG_PREFIX "%.31s.",
		 ring);
	d->world.registry.each(d->registry, prefix, visit_other, &others);
	return others;
}

bool replica_shards_find_other(struct replica *d, const char *ring,
			       struct petal_ring_config *ret_config)
{
	const struct others others = list_others(d, ring);

	if (others.count > 0)
		*ret_config = others.last;
	return others.count > 0;
}

/* Creation. */

int replica_shards_plan(struct petal_ring_config *config,
			const struct petal_retention *retentions,
			unsigned count, char why[PETAL_SHAPE_WHY])
{
	const unsigned queues = config->queue_count;

	if (strlen(config->name) > PETAL_LANES_RING_MAX) {
		snprintf(why, PETAL_SHAPE_WHY,
			 "the ring's name has %zu characters, expected at most "
			 "%u for a ring with shards",
			 strlen(config->name), PETAL_LANES_RING_MAX);
		return -EINVAL;
	}
	if (queues == 0 || queues == PETAL_LOG_QUEUES_MAX) {
		snprintf(
			why, PETAL_SHAPE_WHY,
			"the ring would have %u queues, expected 1 to %u for a "
			"ring with shards",
			queues, PETAL_LOG_QUEUES_MAX - 1);
		return -EINVAL;
	}
	for (unsigned i = 0; i < queues; i++) {
		if (!petal_retention_is_on(retentions[i]))
			continue;
		snprintf(why, PETAL_SHAPE_WHY,
			 "queue '%s' keeps a history, which has one order and "
			 "so cannot span shards",
			 config->queues[i].name);
		return -EINVAL;
	}
	config->queues[config->queue_count++] = petal_lanes_outbox(
		petal_lanes_find(petal_lanes_even(count), 0), queues + 1);
	config->stage = PETAL_RING_CONFIG_CREATING;
	return 0;
}

struct petal_ring_config
replica_shards_sibling(const struct petal_ring_config *first,
		       struct petal_lanes lanes)
{
	struct petal_ring_config config = {
		.is_sparse = first->is_sparse,
		.full_order = first->full_order,
		.when_out = first->when_out,
		.level.least = first->level.least,
		.data_bytes = first->data_bytes,
		.queue_count = first->queue_count,
		.known_ms = first->known_ms,
	};
	const unsigned outbox = petal_shape_outbox(first);

	petal_lanes_name(first->name, lanes.first, config.name);
	memcpy(config.queues, first->queues, sizeof(config.queues));
	config.queues[outbox - 1] = petal_lanes_outbox(lanes, outbox);
	return config;
}

/* Gives shard 0 another stage. Returns NULL if no swap is free. */
static struct daemon_swap *
set_stage(struct replica *d, struct petal_ring_config config,
	  enum petal_ring_config_stage stage,
	  void (*done)(struct replica *, const struct daemon_swap *, int))
{
	char key[PETAL_REGISTRY_KEY_MAX + 1], value[PETAL_REGISTRY_VALUE_MAX];
	struct daemon_swap *swap = NULL;
	json_t *object;
	size_t length;

	config.stage = stage & 3;
	object = petal_ring_config_json(&config);
	length = json_dumpb(object, value, sizeof(value), JSON_COMPACT);
	json_decref(object);
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", config.name);
	/* An empty value would delete the ring. */
	if (length > 0)
		swap = replica_swaps_add(d, DAEMON_SWAP_VALUE, done, key,
					 config.version, value,
					 (uint32_t)length);
	if (swap != NULL)
		swap->ring_id = config.id;
	return swap;
}

static void finished(struct replica *d, const struct daemon_swap *swap,
		     int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	replica_epochs_reconcile(d);
	if (status == 0 || status == -PETAL_ECONFLICT)
		replica_shards_finish(d, client, name_of(swap), swap->ring_id);
	else
		replica_clients_refuse(d, client, status,
				       petal_strerror(status));
}

void replica_shards_agree(struct replica *d, struct daemon_client *client)
{
	replica_clients_answer(
		d, client, json_pack("{s:b, s:b}", "ok", 1, "knows_shards", 1),
		NULL, 0);
}

void replica_shards_finish(struct replica *d, struct daemon_client *client,
			   const char *name, uint64_t id)
{
	struct petal_ring_config config;
	struct daemon_swap *swap;

	if (!replica_tie_read(d, name, &config) || config.id != id ||
	    config.stage == PETAL_RING_CONFIG_ABANDONED ||
	    config.stage == PETAL_RING_CONFIG_DELETING)
		replica_clients_refuse(
			d, client, -EAGAIN,
			"the ring was deleted before all its shards were created");
	else if (config.stage == PETAL_RING_CONFIG_WHOLE)
		replica_shards_agree(d, client);
	else if ((swap = set_stage(d, config, PETAL_RING_CONFIG_WHOLE,
				   finished)) != NULL)
		replica_swaps_await(swap, client);
	else
		replica_clients_refuse(d, client, -EAGAIN,
				       "too many changes are in flight");
}

/* Deletion. */

void replica_shards_deleted(struct replica *d, const struct daemon_swap *swap)
{
	/* The primary's registry may hear of it later. No put may succeed meanwhile. */
	if (d->peers[swap->ring_primary].up)
		replica_send_fence(d, swap->ring_primary, swap->ring_id,
				   swap->ring_epoch + 1);
	if (replica_swaps_revision(d) < swap->revision) {
		replica_tie_note_deleted(d, swap->ring_id, swap->revision);
		replica_epochs_reconcile(d);
	}
}

static void go_on_deleting(struct replica *d, const struct daemon_swap *swap,
			   int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	char ring[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_ring(name_of(swap), ring);
	if (swap->kind == DAEMON_SWAP_DELETE && status == 0)
		replica_shards_deleted(d, swap);
	replica_epochs_reconcile(d);
	if (status == 0 ||
	    (swap->kind == DAEMON_SWAP_VALUE && status == -PETAL_ECONFLICT))
		replica_shards_delete(d, client, ring, swap->placing.first_id);
	else
		replica_clients_refuse(d, client, status,
				       petal_strerror(status));
}

static struct daemon_swap *delete_shard(struct replica *d,
					const struct petal_ring_config *config)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	struct daemon_swap *swap;

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", config->name);
	swap = replica_swaps_add(d, DAEMON_SWAP_DELETE, go_on_deleting, key,
				 config->version, "", 0);
	if (swap == NULL)
		return NULL;
	swap->ring_id = config->id;
	swap->ring_epoch = config->epoch;
	swap->ring_primary = config->primary;
	return swap;
}

void replica_shards_delete(struct replica *d, struct daemon_client *client,
			   const char *name, uint64_t id)
{
	/* Read first: while shard 0 is still there, these belong to no later ring of this name. */
	const struct others others = list_others(d, name);
	struct petal_ring_config first;
	struct daemon_swap *swap;

	if (!replica_tie_read(d, name, &first) || first.id != id) {
		replica_clients_agree(d, client);
		return;
	}
	if (first.stage == PETAL_RING_CONFIG_DELETING)
		swap = delete_shard(d,
				    others.count > 0 ? &others.last : &first);
	else if (first.stage == PETAL_RING_CONFIG_CREATING || client != NULL)
		swap = set_stage(d, first, PETAL_RING_CONFIG_DELETING,
				 go_on_deleting);
	else
		return;
	if (swap == NULL) {
		replica_clients_refuse(d, client, -EAGAIN,
				       "too many changes are in flight");
		return;
	}
	swap->placing.first_id = id;
	replica_swaps_await(swap, client);
}

/* Requests. */

static int refuse(char why[PETAL_SHAPE_WHY], int err, const char *text)
{
	snprintf(why, PETAL_SHAPE_WHY, "%s", text);
	return err;
}

static bool is(const json_t *request, const char *op)
{
	const char *its = json_string_value(json_object_get(request, "op"));

	return its != NULL && strcmp(its, op) == 0;
}

static bool begins_history(const json_t *request)
{
	return is(request, "queue-follow") ||
	       (is(request, "queue-keep") &&
		(json_integer_value(json_object_get(request, "keep_ms")) != 0 ||
		 json_integer_value(json_object_get(request, "keep_bytes")) !=
			 0));
}

int replica_shards_check(const struct daemon_ring *ring, const json_t *request,
			 char why[PETAL_SHAPE_WHY])
{
	if (petal_shape_outbox(&ring->config) == 0)
		return 0;
	if (begins_history(request))
		return refuse(
			why, -EOPNOTSUPP,
			"a history has one order, and so cannot span shards");
	if (!is(request, "queue-purge") && !is(request, "queue-limit") &&
	    !is(request, "ring-resize") && !is(request, "ring-level"))
		return 0;
	/* Such a caller would take the change of one shard for that of all. */
	if (!json_is_true(json_object_get(request, "shards")))
		return refuse(why, -EOPNOTSUPP, DAEMON_SHARDS_UNAWARE);
	if (ring->config.stage != PETAL_RING_CONFIG_WHOLE)
		return refuse(why, -EAGAIN, DAEMON_SHARDS_PARTIAL);
	return ring->config.is_splitting
		       ? refuse(why, -EAGAIN, "a shard is being split")
		       : 0;
}

json_t *replica_shards_name_next(const struct daemon_ring *ring, json_t *answer)
{
	char name[PETAL_QUEUE_NAME_BYTES], next[PETAL_QUEUE_NAME_BYTES];
	const unsigned end = petal_shape_lanes(&ring->config).end;

	if (end == PETAL_LANES)
		return answer;
	petal_lanes_ring(ring->config.name, name);
	petal_lanes_name(name, end, next);
	json_object_set_new(answer, "next_shard", json_string(next));
	return answer;
}

/* Upkeep. */

static bool has_all_shards(struct replica *d,
			   const struct petal_ring_config *first)
{
	struct petal_ring_config shard = *first;
	char name[PETAL_QUEUE_NAME_BYTES];

	for (unsigned lane = 0; petal_shape_lanes(&shard).end > lane;) {
		lane = petal_shape_lanes(&shard).end;
		if (lane == PETAL_LANES)
			return true;
		petal_lanes_name(first->name, lane, name);
		if (!replica_tie_read(d, name, &shard))
			break;
	}
	return false;
}

static bool settle(struct replica *d, const char *name, uint64_t id);

static void go_on_settling(struct replica *d, const struct daemon_swap *swap,
			   int status)
{
	replica_epochs_reconcile(d);
	if (status == 0)
		settle(d, name_of(swap), swap->ring_id);
}

/* Takes the next step for a ring that was left unfinished. False: only an operator may. */
static bool settle(struct replica *d, const char *name, uint64_t id)
{
	struct petal_ring_config first;

	if (!replica_tie_read(d, name, &first) || first.id != id ||
	    first.stage == PETAL_RING_CONFIG_WHOLE)
		return true;
	if (first.stage == PETAL_RING_CONFIG_DELETING)
		replica_shards_delete(d, NULL, name, id);
	else if (first.stage == PETAL_RING_CONFIG_CREATING)
		set_stage(d, first, PETAL_RING_CONFIG_ABANDONED,
			  go_on_settling);
	else if (d->world.registry.get(d->registry, REGISTRY_RECOVERY_KEY, NULL,
				       0, NULL, NULL) == -ENOENT)
		set_stage(d, first, PETAL_RING_CONFIG_DELETING, go_on_settling);
	else if (has_all_shards(d, &first))
		set_stage(d, first, PETAL_RING_CONFIG_WHOLE, go_on_settling);
	else
		return false;
	return true;
}

/* Settles an unfinished ring if no shard has come or gone for a while. */
static void watch(struct replica *d, struct daemon_ring *ring)
{
	const char *name = ring->config.name;
	const unsigned count = list_others(d, name).count;

	if (ring->partial.since_ns == 0 || ring->partial.count != count) {
		ring->partial.since_ns = d->now_ns;
		ring->partial.count = count;
	}
	if (d->now_ns < ring->partial.since_ns + STALLED_NS)
		return;
	ring->partial.since_ns = d->now_ns;
	if (settle(d, name, ring->config.id)) {
		replica_say(d, DAEMON_NOTICE,
			    "ring '%s' is unfinished, because its %s was "
			    "interrupted, so petald cleans up",
			    name,
			    ring->config.stage == PETAL_RING_CONFIG_DELETING
				    ? "deletion"
				    : "creation");
		return;
	}
	ring->partial.since_ns += REMIND_NS;
	replica_say(
		d, DAEMON_WARNING,
		"ring '%s' lacks shards, and stays closed. A forced recovery "
		"of the registry may have lost them, so the others may have "
		"data. To give it up: petal ring delete %s --yes",
		name, name);
}

static bool is_registered(struct replica *d, const struct daemon_ring *ring)
{
	struct petal_ring_config config;

	return replica_tie_read(d, ring->config.name, &config) &&
	       config.id == ring->config.id;
}

/* Returns whether the shard has yet to copy a change of the queues from shard 0. */
static bool follow(struct replica *d, struct daemon_ring *ring)
{
	char name[PETAL_QUEUE_NAME_BYTES];
	const struct daemon_ring *first;
	struct petal_ring_config config;
	struct daemon_swap *swap;

	if (petal_lanes_ring(ring->config.name, name) == 0 ||
	    ring->config.is_restoring ||
	    (first = replica_slots_find(d, name)) == NULL ||
	    replica_queues_news(&ring->config, &first->config) == 0)
		return false;
	/* While our registry lags, that name may still be a deleted ring's. */
	if (replica_swaps_are_busy(d) || !is_registered(d, ring) ||
	    !is_registered(d, first) ||
	    !replica_queues_copy(ring, &first->config, &config) ||
	    (swap = replica_propose_draft(ring, &config)) == NULL)
		return true;
	replica_say(
		d, DAEMON_INFO,
		"ring '%s' gets the queues of its first shard in epoch %" PRIu32,
		config.name, config.epoch);
	/* Each member opens the new epoch's log beside the old one. */
	replica_space_ask(d, swap, &config);
	return true;
}

void replica_shards_step(struct replica *d)
{
	bool has_work = false;

	if (d->shards_ns == 0 || d->now_ns < d->shards_ns)
		return;
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) ||
		    ring->config.primary != d->config.self)
			continue;
		if (ring->config.stage == PETAL_RING_CONFIG_WHOLE) {
			ring->partial.since_ns = 0;
			has_work |= follow(d, ring);
		} else {
			watch(d, ring);
			has_work = true;
		}
	}
	d->shards_ns = has_work ? d->now_ns + LOOK_NS : 0;
}
