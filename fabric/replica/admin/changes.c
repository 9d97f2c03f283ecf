/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests of programs to make, delete and change rings. The answer comes when
 * the registry has decided.
 */
#include "fabric/replica/admin/changes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/admin/tally.h"
#include "fabric/replica/epoch/intake.h"
#include "fabric/replica/admin/load.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/core/retention.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/admin/shards.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/storage/spill.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/membership.h"
#include "shm/clock.h"
#include "shm/error.h"

#define FRESH_NS PETAL_S(1) /* the longest wait for news of the registry */
#define LATER_BYTES 300u /* by which later epochs may lengthen a ring's value */

/*
 * Whether the ring was made in the registry, but could not be opened here for
 * want of memory.
 */
static bool is_unopened(struct replica *d, const struct daemon_swap *swap)
{
	const char *name = swap->key + strlen(PETAL_RING_CONFIG_PREFIX);

	/* Somebody may have deleted it meanwhile. */
	return swap->kind == DAEMON_SWAP_CREATE &&
	       replica_slots_find(d, name) == NULL &&
	       d->world.registry.get(d->registry, swap->key, NULL, 0, NULL,
				     NULL) == 0;
}

/* Whether this node is the primary of the ring that has the key. */
static bool is_primary(struct replica *d, const char *key)
{
	struct petal_ring_config config;

	return replica_tie_read(d, key + strlen(PETAL_RING_CONFIG_PREFIX),
				&config) &&
	       config.primary == d->config.self;
}

/* If the key exists, the ring was made while there was more memory. */
static void refuse_room(struct replica *d, struct daemon_client *client,
			const struct daemon_swap *swap)
{
	const char *name = petal_member_find(&d->members, swap->lacks)->name;
	bool is_made = d->world.registry.get(d->registry, swap->key, NULL, 0,
					     NULL, NULL) == 0;
	char message[256];

	if (swap->lacks_why == -PETAL_EHUGEPAGES) {
		snprintf(
			message, sizeof(message),
			"node '%s' has too few free huge pages for this ring: "
			"reserve more, because it has huge_pages = require; the ring %s",
			name, is_made ? "has not changed" : "was not created");
		replica_clients_refuse(d, client, -ENOMEM, message);
		return;
	}
	if (swap->lacks_why == -ENOSPC) {
		snprintf(
			message, sizeof(message),
			"the disk of node '%s' is too full for this ring, which "
			"reserves twice its memory there: ask for less memory, "
			"or free disk space; the ring was not created",
			name);
		replica_clients_refuse(d, client, -ENOSPC, message);
		return;
	}
	snprintf(message, sizeof(message),
		 swap->kind == DAEMON_SWAP_EPOCH
			 ? "node '%s' has too little memory for the new "
			   "queue, or its control group allows no more: ask "
			   "for fewer slots, or give the node more memory; "
			   "the ring has not changed"
		 : is_made
			 ? "the ring was created, but node '%s' has too "
			   "little memory to open it, or its control group "
			   "allows no more: give the node more memory, and "
			   "start its petald again"
			 : "node '%s' has too little memory for this ring, or "
			   "its control group allows no more: ask for less "
			   "memory, or give the node more; the ring was not "
			   "created",
		 name);
	replica_clients_refuse(d, client, -ENOMEM, message);
}

static void decided(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	if (swap->kind == DAEMON_SWAP_DELETE && status == 0)
		replica_shards_deleted(d, swap);
	if (client == NULL)
		return;
	replica_epochs_reconcile(d);
	replica_epochs_fetch(d, swap->key + strlen(PETAL_RING_CONFIG_PREFIX));
	/* A repeated request has a conflict. A ring with another primary may work without us. */
	if (is_unopened(d, swap) &&
	    (status == 0 ||
	     (status == -PETAL_ECONFLICT && is_primary(d, swap->key))))
		replica_clients_refuse(
			d, client, -ENOMEM,
			"the ring was created, but this node could not open "
			"it: petald's log says why; delete the ring with --yes");
	else if (status == 0 && swap->tight != 0)
		replica_clients_answer(d, client,
				       json_pack("{s:b, s:i}", "ok", 1,
						 "short_of_memory",
						 (int)swap->tight),
				       NULL, 0);
	else if (status == 0)
		replica_clients_agree(d, client);
	else if (swap->lacks != 0)
		refuse_room(d, client, swap);
	else if (swap->kind == DAEMON_SWAP_EPOCH)
		replica_clients_refuse(
			d, client, -EAGAIN,
			status == -PETAL_EUNKNOWN
				? "the registry has not answered, so the ring "
				  "may have the queue or not: look, and try "
				  "again"
				: "another change of the ring came first: try "
				  "again");
	else if (status == -ENOSPC)
		replica_clients_refuse(
			d, client, -EUSERS,
			"the registry has as many keys as it can have");
	else if (status == -PETAL_ECONFLICT)
		replica_clients_refuse(
			d, client, -EEXIST,
			"another process created or changed the ring at the "
			"same time");
	else
		replica_clients_refuse(d, client, status,
				       petal_strerror(status));
}

/* This node begins the ring's new epoch before it answers. */
static void queue_decided(struct replica *d, const struct daemon_swap *swap,
			  int status)
{
	replica_propose_swapped(d, swap, status);
	decided(d, swap, status);
}

/* Return: the swap; NULL: the client has got a refusal. */
static struct daemon_swap *
submit(struct replica *d, struct daemon_client *client,
       enum daemon_swap_kind kind,
       void (*done)(struct replica *, const struct daemon_swap *, int),
       const struct petal_ring_config *config, const char *text)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	struct daemon_swap *swap = NULL;

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", config->name);
	if (text != NULL)
		swap = replica_swaps_add(d, kind, done, key, config->version,
					 text, (uint32_t)strlen(text));
	if (swap == NULL) {
		replica_clients_refuse(d, client, -EAGAIN,
				       "too many changes are under way");
		return NULL;
	}
	swap->ring_id = config->id;
	swap->ring_epoch = config->epoch;
	swap->ring_primary = config->primary;
	swap->is_for_plain = config->id != 0 && petal_shape_outbox(config) == 0;
	replica_swaps_await(swap, client);
	return swap;
}

static void ring_decided(struct replica *d, const struct daemon_swap *swap,
			 int status);

/* Asks the members for room, and then the registry. It takes the reference to @value. */
static void submit_ring(struct replica *d, struct daemon_client *client,
			const struct petal_ring_config *config, json_t *value,
			const struct daemon_placing *placing)
{
	char *text = json_dumps(value, JSON_COMPACT);
	struct daemon_swap *swap = NULL;

	if (text != NULL && json_object_get(value, "history") != NULL &&
	    strlen(text) > PETAL_REGISTRY_VALUE_MAX - LATER_BYTES)
		replica_clients_refuse(
			d, client, -EINVAL,
			"the ring's settings are too long: "
			"set some histories later, by petal ring keep");
	else
		swap = submit(d, client, DAEMON_SWAP_CREATE, ring_decided,
			      config, text);
	free(text);
	json_decref(value);
	if (swap == NULL)
		return;
	swap->placing = *placing;
	replica_space_ask(d, swap, config);
}

/* Offers a new ring that a member has refused to other nodes. Return: whether there are any. */
static bool place_again(struct replica *d, struct daemon_client *client,
			const struct daemon_swap *swap)
{
	struct daemon_placing placing = swap->placing;
	struct petal_ring_config config;
	json_t *before, *value;
	uint32_t small;

	/* A restore cannot do without this node. */
	if (isset(placing.refusers, swap->lacks))
		return false;
	setbit(placing.refusers, swap->lacks);
	if (petal_ring_config_parse(
		    swap->key + strlen(PETAL_RING_CONFIG_PREFIX), swap->value,
		    swap->length, 0, &config) < 0 ||
	    replica_place_ring(d, &config, &placing, &small) < 0 ||
	    (before = json_loadb(swap->value, swap->length, 0, NULL)) == NULL)
		return false;
	value = petal_ring_config_json(&config);
	if (json_object_get(before, "history") != NULL)
		json_object_set(value, "history",
				json_object_get(before, "history"));
	json_decref(before);
	submit_ring(d, client, &config, value, &placing);
	return true;
}

static void refuse_size(struct replica *d, struct daemon_client *client,
			const struct petal_ring_config *config, uint32_t node,
			uint64_t journal_kib)
{
	char message[256];

	snprintf(message, sizeof(message),
		 "the ring's memory is %" PRIu64
		 " KiB, expected at most half of the journal of node '%s', "
		 "which has %" PRIu64 " KiB: set journal_bytes to %dM or more",
		 config->data_bytes >> 10,
		 petal_member_find(&d->members, node)->name, journal_kib,
		 DAEMON_SPACE_JOURNAL_MIB);
	replica_clients_refuse(d, client, -EINVAL, message);
}

/* Chooses the ring's members, or tells the client why that is not possible. */
static bool place(struct replica *d, struct daemon_client *client,
		  struct petal_ring_config *config,
		  const struct daemon_placing *placing)
{
	uint32_t small, journal_kib = replica_slots_journal_kib(d);
	int err;

	if (!replica_nodes_is_client(d, d->config.self) &&
	    config->data_bytes >> 10 > journal_kib / 2) {
		refuse_size(d, client, config, d->config.self, journal_kib);
		return false;
	}
	err = replica_place_ring(d, config, placing, &small);
	if (small != 0)
		refuse_size(d, client, config, small,
			    d->peers[small].journal_kib);
	else if (err == -ENOTUNIQ)
		replica_clients_refuse(
			d, client, err,
			d->keeps_domains_apart
				? "the nodes that are up lie in fewer than three "
				  "failure domains, and allow_same_domain is no"
				: "a ring needs three hosts in at least two failure "
				  "domains, and the nodes that are up have fewer");
	else if (err < 0)
		replica_clients_refuse(
			d, client, err,
			"a ring needs three nodes that keep copies, and two of them must be up");
	return err == 0;
}

static_assert(DAEMON_RINGS_MAX == 1024, "a refusal below names this limit");

/* Return: false: the client has got a refusal. */
static bool create(struct replica *d, struct daemon_client *client,
		   struct petal_ring_config *config,
		   const struct daemon_retentions *retentions,
		   const struct daemon_placing *placing)
{
	struct petal_ring_config left;
	char why[PETAL_SHAPE_WHY];
	json_t *value;
	int err;

	if (replica_slots_find(d, config->name) != NULL) {
		replica_clients_refuse(d, client, -EEXIST,
				       "a ring of this name exists already");
		return false;
	}
	if (replica_shards_find_other(d, config->name, &left) &&
	    !replica_tie_read(d, config->name, &left)) {
		snprintf(why, sizeof(why),
			 "a shard of an earlier ring of this name is left: "
			 "petal ring delete %s",
			 left.name);
		replica_clients_refuse(d, client, -ENOTEMPTY, why);
		return false;
	}
	if (replica_slots_full(d)) {
		replica_clients_refuse(
			d, client, -EUSERS,
			"the cluster has as many rings as it can have, which is 1,024");
		return false;
	}
	if (config->is_restoring &&
	    replica_nodes_is_client(d, d->config.self)) {
		replica_clients_refuse(
			d, client, -EINVAL,
			"this node keeps no rings: restore at one that does");
		return false;
	}
	if (!place(d, client, config, placing))
		return false;
	if (petal_shape_outbox(config) != 0 &&
	    (err = replica_load_check_fronts(d, config, why)) < 0) {
		replica_clients_refuse(d, client, err, why);
		return false;
	}
	for (unsigned i = 0; i < config->queue_count; i++) {
		if (petal_retention_is_on(retentions->at[i]))
			replica_spill_need_key(d);
	}
	replica_sizing_begin(config);
	value = petal_ring_config_json(config);
	replica_retention_write(value, retentions);
	submit_ring(d, client, config, value, placing);
	return true;
}

static uint64_t first_id_of(const struct daemon_swap *swap)
{
	return swap->placing.first_id != 0 ? swap->placing.first_id
					   : swap->ring_id;
}

static void give_up(struct replica *d, const char *shard, uint64_t first_id,
		    const char *why)
{
	char ring[PETAL_QUEUE_NAME_BYTES];

	if (petal_lanes_ring(shard, ring) != 0)
		replica_say(d, DAEMON_NOTICE,
			    "ring '%s' is given up, because its shard '%s' "
			    "cannot be created: %s",
			    ring, shard, why);
	replica_shards_delete(d, NULL, ring, first_id);
}

/* One shard of a new ring has been created. */
static void create_next(struct replica *d, struct daemon_client *client,
			const struct daemon_swap *swap)
{
	static const struct daemon_retentions none;
	const char *name = swap->key + strlen(PETAL_RING_CONFIG_PREFIX);
	const uint64_t map = petal_lanes_even(swap->placing.shards);
	char ring[PETAL_QUEUE_NAME_BYTES];
	const unsigned first = petal_lanes_ring(name, ring);
	const unsigned next = petal_lanes_find(map, first).end;
	const struct daemon_placing placing = {
		.is_remote = true,
		.shards = swap->placing.shards,
		.first_id = first_id_of(swap),
	};
	struct petal_ring_config config;

	/* The next shard is placed by the rings that this node knows. */
	if (replica_swaps_revision(d) >= swap->revision)
		replica_epochs_reconcile(d);
	else if (petal_ring_config_parse(name, swap->value, swap->length,
					 swap->version, &config) == 0)
		replica_epochs_learn(d, &config);
	if (next == PETAL_LANES || !replica_tie_read(d, ring, &config) ||
	    config.id != placing.first_id ||
	    config.stage != PETAL_RING_CONFIG_CREATING) {
		replica_shards_finish(d, client, ring, placing.first_id);
		return;
	}
	config = replica_shards_sibling(&config, petal_lanes_find(map, next));
	if (!create(d, client, &config, &none, &placing))
		give_up(d, config.name, placing.first_id,
			"it has no place in the cluster");
}

static void ring_decided(struct replica *d, const struct daemon_swap *swap,
			 int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	const bool is_sharded = swap->placing.shards != 0;

	/* Many shards may take longer than the client waits, so this goes on without it. */
	if (is_sharded && status == 0) {
		create_next(d, client, swap);
		return;
	}
	if ((client != NULL || is_sharded) && swap->lacks != 0 &&
	    place_again(d, client, swap))
		return;
	decided(d, swap, status);
	if (is_sharded)
		give_up(d, swap->key + strlen(PETAL_RING_CONFIG_PREFIX),
			first_id_of(swap),
			swap->lacks != 0 ? "a node has no room for it"
					 : petal_strerror(status));
}

/* A request to create a ring. */
struct wish {
	struct petal_ring_config config;
	struct daemon_retentions retentions;
	bool may_exist, must_exist;
	uint64_t first_ns; /* when the client first sent it; PETAL_CLOCK_NEVER: this is that try */
	struct daemon_placing placing;
};

/* Whether this node would refuse a request that other nodes may be able to grant. */
static bool needs_leader(struct replica *d, const struct wish *wish)
{
	struct petal_ring_config trial = wish->config;
	uint32_t small;

	return replica_slots_find(d, trial.name) == NULL &&
	       (wish->must_exist ||
		(wish->may_exist &&
		 replica_place_ring(d, &trial, &wish->placing, &small) ==
			 -PETAL_ENOQUORUM));
}

static bool keeps_states(const struct petal_ring_config *config)
{
	bool any = false;

	for (unsigned i = 0; i < config->queue_count; i++)
		any |= config->queues[i].has_state != 0;
	return any;
}

static void grant(struct replica *d, struct daemon_client *client,
		  struct wish *wish)
{
	const struct daemon_ring *ring =
		replica_slots_find(d, wish->config.name);
	const struct petal_ring_config *has = ring ? &ring->config : NULL;
	const bool was_born =
		replica_tie_was_born(d, wish->config.name, 0, wish->first_ns);
	struct petal_ring_config registered;
	char why[PETAL_SHAPE_WHY];

	if (has == NULL && (wish->must_exist || was_born) &&
	    replica_tie_read(d, wish->config.name, &registered))
		has = &registered;
	if (has == NULL && !wish->config.is_restoring &&
	    replica_intake_is_reserved(d, wish->config.name)) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			"petal restore has not finished the ring");
	} else if (has != NULL && has->stage != PETAL_RING_CONFIG_WHOLE) {
		replica_clients_refuse(d, client, -EAGAIN,
				       DAEMON_SHARDS_PARTIAL);
	} else if (has == NULL && was_born) {
		replica_clients_refuse(
			d, client, -ENOENT,
			"the ring was created, and has been deleted since");
	} else if (has == NULL && wish->must_exist) {
		replica_clients_refuse(d, client, -ENOENT,
				       "there is no such ring");
	} else if (has == NULL && wish->placing.shards != 0 &&
		   replica_shards_plan(&wish->config, wish->retentions.at,
				       wish->placing.shards, why) < 0) {
		replica_clients_refuse(d, client, -EINVAL, why);
	} else if (has == NULL || !(wish->may_exist || wish->must_exist)) {
		if (wish->config.level.least == PETAL_LEVEL_NONE)
			wish->config.level.least = PETAL_RING_CONFIG_LEVEL;
		if (keeps_states(&wish->config))
			replica_spill_need_key(d);
		create(d, client, &wish->config, &wish->retentions,
		       &wish->placing);
	} else if (petal_shape_match(has, &wish->config, why) < 0 ||
		   replica_retention_match(d, has, &wish->config,
					   &wish->retentions, why) < 0) {
		replica_clients_refuse(d, client, -EINVAL, why);
	} else if (wish->placing.shards != 0) {
		replica_shards_agree(d, client);
	} else {
		replica_clients_agree(d, client);
	}
}

static_assert(sizeof(struct wish) <= PETAL_REGISTRY_VALUE_MAX,
	      "a barrier has room for the ring that waits for it");

static void refreshed(struct replica *d, const struct daemon_swap *swap,
		      int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	struct wish wish;

	if (client == NULL)
		return;
	memcpy(&wish, swap->value, sizeof(wish));
	replica_epochs_reconcile(d);
	/* Without an answer, our own registry has to do for a ring that it has. */
	if (status < 0 && needs_leader(d, &wish))
		replica_clients_refuse(
			d, client, -PETAL_EUNKNOWN,
			"this node does not reach a majority of the nodes, so "
			"it does not know whether the ring exists");
	else
		grant(d, client, &wish);
}

/*
 * Another node may just have deleted the ring of this name, or allowed backlogs on disk. So the
 * request waits until our registry is as far as the leader's, as in check.c. Returns false if that
 * is not possible.
 */
static bool refresh(struct replica *d, struct daemon_client *client,
		    const struct wish *wish)
{
	struct daemon_swap *swap = replica_swaps_add(d, DAEMON_SWAP_BARRIER,
						     refreshed, "barrier",
						     UINT64_MAX, "", 0);

	if (swap == NULL)
		return false;
	/* The length of the value is 0, so these bytes are not sent. */
	memcpy(swap->value, wish, sizeof(*wish));
	swap->give_up_ns = d->now_ns + FRESH_NS;
	replica_swaps_await(swap, client);
	return true;
}

static void missed(struct replica *d, const struct daemon_swap *swap,
		   int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	char key[PETAL_REGISTRY_KEY_MAX + 1];

	if (client == NULL)
		return;
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%.31s",
		 swap->value);
	if (status == 0 && d->world.registry.get(d->registry, key, NULL, 0,
						 NULL, NULL) == -ENOENT)
		replica_clients_answer(d, client,
				       json_pack("{s:b, s:i, s:s, s:b}", "ok",
						 0, "error", -ENOENT, "message",
						 "there is no such ring",
						 "sure", 1),
				       NULL, 0);
	else if (status == 0 && d->reopen_ns != 0 && !d->is_behind &&
		 replica_slots_find(d, swap->value) == NULL)
		replica_clients_refuse(d, client, -EAGAIN,
				       "this node could not open the ring, and "
				       "tries again: petald's log says why");
	else
		replica_clients_refuse(d, client, -EAGAIN,
				       "this node does not know the ring yet");
}

void replica_changes_miss(struct replica *d, struct daemon_client *client,
			  const char *name)
{
	struct daemon_swap *swap = NULL;

	if (petal_shape_name_check(name) < 0) {
		replica_clients_refuse(
			d, client, -EINVAL,
			"expected a ring's name of 1 to 31 letters, digits, '-' or '_'");
		return;
	}
	if (d->checked && d->swaps_end < DAEMON_SWAPS_MAX / 2)
		swap = replica_swaps_add(d, DAEMON_SWAP_BARRIER, missed,
					 "barrier", UINT64_MAX, "", 0);
	if (swap == NULL) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			"this node does not know yet which rings there are");
		return;
	}
	strcpy(swap->value, name);
	swap->give_up_ns = d->now_ns + FRESH_NS;
	replica_swaps_await(swap, client);
}

/* Only a restore creates single shards, with their names and outboxes. */
static int read_shards(const json_t *request, struct wish *wish,
		       char why[PETAL_SHAPE_WHY])
{
	const json_t *given = json_object_get(request, "shards");
	const json_int_t count = given == NULL ? 1 : json_integer_value(given);
	const struct petal_ring_config *config = &wish->config;
	const unsigned outbox = petal_shape_outbox(config);

	if (count < 1 || count > PETAL_LANES)
		snprintf(why, PETAL_SHAPE_WHY,
			 "expected shards to be a number from 1 to %u",
			 PETAL_LANES);
	else if (config->is_restoring &&
		 (count > 1 || !petal_shape_fits_name(config)))
		snprintf(
			why, PETAL_SHAPE_WHY,
			"expected one shard, whose name states its first lane");
	else if (!config->is_restoring && outbox != 0)
		snprintf(why, PETAL_SHAPE_WHY,
			 "the name of queue %u is '%s', expected 1 to 31 ASCII "
			 "letters, digits, '-' or '_'",
			 outbox, config->queues[outbox - 1].name);
	else {
		wish->placing.shards = count == 1 ? 0 : (uint8_t)count;
		return 0;
	}
	return -EINVAL;
}

void replica_changes_create(struct replica *d, struct daemon_client *client,
			    const char *name, const json_t *request)
{
	const json_t *out = json_object_get(request, "when_out");
	const json_t *level = json_object_get(request, "level");
	const char *op = json_string_value(json_object_get(request, "op"));
	const uint64_t age_ns = (uint64_t)json_integer_value(
		json_object_get(request, "repeated_ns"));
	struct wish wish = {
		.first_ns = age_ns == 0 ? PETAL_CLOCK_NEVER
					: d->now_ns - MIN(age_ns, d->now_ns),
		.must_exist = op != NULL && strcmp(op, "ring-match") == 0,
		.may_exist =
			json_is_true(json_object_get(request, "may_exist")),
		.placing.is_remote = json_object_get(request, "by") != NULL,
	};
	struct petal_ring_config *config = &wish.config;
	char why[PETAL_SHAPE_WHY];

	if ((json_is_true(json_object_get(request, "restoring"))
		     ? petal_shape_name_check(name)
		     : petal_ring_config_name_check(name)) < 0) {
		replica_clients_refuse(
			d, client, -EINVAL,
			"expected a ring's name of 1 to 31 letters, digits, "
			"'-' or '_'");
		return;
	}
	strcpy(config->name, name);
	config->when_out = d->config.when_out;
	if (out != NULL && petal_ring_config_out_parse(json_string_value(out),
						       &config->when_out) < 0) {
		replica_clients_refuse(d, client, -EINVAL,
				       "expected when_out to be replace, "
				       "degrade or block");
		return;
	}
	config->level.least = PETAL_LEVEL_NONE;
	if (level != NULL &&
	    petal_ring_config_level_parse(json_string_value(level),
					  &config->level.least) < 0) {
		replica_clients_refuse(
			d, client, -EINVAL,
			"expected level, the ring's least level, to be mem2, "
			"mem3, disk2 or disk3");
		return;
	}
	if (petal_shape_read(request, config, why) < 0 ||
	    read_shards(request, &wish, why) < 0 ||
	    replica_retention_read_all(request, config, &wish.retentions, why) <
		    0) {
		replica_clients_refuse(d, client, -EINVAL, why);
	} else if (needs_leader(d, &wish)) {
		if (!refresh(d, client, &wish))
			replica_clients_refuse(
				d, client, -EAGAIN,
				"too many changes are under way");
	} else if ((replica_slots_find(d, name) == NULL && age_ns == 0) ||
		   d->world.registry.leader(d->registry) == 0 ||
		   !refresh(d, client, &wish)) {
		grant(d, client, &wish);
	}
}

/*
 * Finds the version of a ring that is not open here. The rest of its value may
 * make no sense.
 */
static int find_unopened(struct replica *d, const char *name,
			 struct petal_ring_config *config)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	struct petal_ring_config stale = { 0 };

	if (petal_shape_name_check(name) < 0 ||
	    (!replica_tie_read(d, name, &stale) && stale.id != 0))
		return -ENOENT;
	strcpy(config->name, name);
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", name);
	return d->world.registry.get(d->registry, key, NULL, 0, NULL,
				     &config->version);
}

/* Whether a program of this host has the ring open, or one of its other shards. */
static bool is_in_use(struct replica *d, const char *name)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];
		char whole[PETAL_QUEUE_NAME_BYTES];

		if (!replica_slots_is_current(ring) ||
		    !replica_opens_have(ring))
			continue;
		petal_lanes_ring(ring->config.name, whole);
		if (strcmp(ring->config.name, name) == 0 ||
		    strcmp(whole, name) == 0)
			return true;
	}
	return false;
}

/* Whether a later shard is part of a ring that programs can use. */
static bool is_needed(struct replica *d, const struct petal_ring_config *shard)
{
	char name[PETAL_QUEUE_NAME_BYTES];
	struct petal_ring_config first;

	return petal_lanes_ring(shard->name, name) != 0 &&
	       replica_tie_read(d, name, &first) &&
	       petal_shape_outbox(&first) != 0 && !first.is_restoring;
}

/* A ring that is being split for the first time has a second shard before it has an outbox. */
static bool has_shards(struct replica *d, const char *name,
		       struct petal_ring_config *ret_first)
{
	struct petal_ring_config other;

	return strchr(name, '.') == NULL &&
	       replica_tie_read(d, name, ret_first) &&
	       (petal_shape_outbox(ret_first) != 0 ||
		replica_shards_find_other(d, name, &other));
}

void replica_changes_delete(struct replica *d, struct daemon_client *client,
			    const char *name, const json_t *request)
{
	const bool is_forced = json_is_true(json_object_get(request, "force"));
	struct daemon_ring *ring = replica_slots_find(d, name);
	struct petal_ring_config config = { 0 }, registered;
	const bool is_sharded = has_shards(d, name, &registered);

	if (ring != NULL)
		config = ring->config;
	/* A ring that could not be opened here can be deleted, too. */
	if (ring == NULL && find_unopened(d, name, &config) < 0)
		replica_clients_refuse(d, client, -ENOENT,
				       "there is no such ring");
	else if (is_needed(d, &config))
		replica_clients_refuse(
			d, client, -EINVAL,
			"a shard is deleted only with its ring: expected the "
			"ring's name, without a dot");
	else if (!is_forced && is_in_use(d, name))
		replica_clients_refuse(d, client, -EBUSY,
				       "a process has the ring open");
	/* Such a caller may have meant only the first shard. */
	else if (is_sharded && !is_forced && !registered.is_restoring &&
		 !json_is_true(json_object_get(request, "shards")))
		replica_clients_refuse(d, client, -EOPNOTSUPP,
				       DAEMON_SHARDS_UNAWARE);
	else if (!replica_tally_passes(d, client, request))
		return;
	else if (!is_sharded)
		submit(d, client, DAEMON_SWAP_DELETE, decided, &config, "");
	else
		replica_shards_delete(d, client, name, registered.id);
}

void replica_changes_replace(struct replica *d, struct daemon_client *client,
			     const char *name, const json_t *request)
{
	struct daemon_ring *ring = replica_slots_find(d, name);
	json_int_t from = json_integer_value(json_object_get(request, "from"));
	json_int_t to = json_integer_value(json_object_get(request, "to"));
	const char *why;
	int err;

	if (ring == NULL) {
		replica_clients_refuse(d, client, -ENOENT,
				       "there is no such ring");
		return;
	}
	if (from < 1 || from > PETAL_MEMBER_NODE_MAX || to < 1 ||
	    to > PETAL_MEMBER_NODE_MAX) {
		replica_clients_refuse(d, client, -EINVAL,
				       "expected from and to to be numbers of "
				       "nodes");
		return;
	}
	err = replica_replace_begin(d, ring, (uint32_t)from, (uint32_t)to,
				    &why);
	if (err < 0)
		replica_clients_refuse(d, client, err, why);
	else
		replica_clients_agree(d, client);
}

static int add_queue(struct daemon_ring *ring, struct daemon_client *client,
		     const json_t *queue, const char **ret_why)
{
	struct petal_ring_config config;
	struct daemon_swap *swap;
	int err = replica_queues_draft(ring, queue, &config, ret_why);

	if (err < 0)
		return err;
	swap = replica_propose_draft(ring, &config);
	if (swap == NULL) {
		*ret_why = "too many changes are under way";
		return -EAGAIN;
	}
	swap->done = queue_decided;
	replica_swaps_await(swap, client);
	replica_say(ring->daemon, DAEMON_INFO,
		    "ring '%s' gets queue '%s' in epoch %" PRIu32, config.name,
		    json_string_value(json_object_get(queue, "name")),
		    config.epoch);
	/* Each member opens the new epoch's log beside the old one. */
	replica_space_ask(ring->daemon, swap, &config);
	return 0;
}

void replica_changes_queue(struct replica *d, struct daemon_client *client,
			   const char *name, const json_t *request)
{
	struct daemon_ring *ring = replica_slots_find(d, name);
	const char *why = "there is no such ring";
	int err = -ENOENT;

	if (ring != NULL &&
	    json_is_true(json_object_get(json_object_get(request, "queue"),
					 "state")))
		replica_spill_need_key(d);
	if (ring != NULL)
		err = add_queue(ring, client, json_object_get(request, "queue"),
				&why);
	if (err < 0)
		replica_clients_refuse(d, client, err, why);
}
