/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/shards.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/clients.h"
#include "fabric/replica/epochs.h"
#include "fabric/replica/swaps.h"
#include "fabric/replica/tie.h"
#include "shm/error.h"

bool daemon_shards_read(struct replica *d, const char *name,
			struct petal_ring_config *ret_config)
{
	return daemon_tie_read(d, name, ret_config);
}

static const char *name_of(const struct daemon_swap *swap)
{
	return swap->key + strlen(PETAL_RING_CONFIG_PREFIX);
}

int daemon_shards_plan(struct petal_ring_config *config,
		       const struct petal_retention *retentions, unsigned count,
		       char why[PETAL_SHAPE_WHY])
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
daemon_shards_sibling(const struct petal_ring_config *first,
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
		swap = daemon_swaps_add(d, DAEMON_SWAP_VALUE, done, key,
					config.version, value,
					(uint32_t)length);
	if (swap != NULL)
		swap->ring_id = config.id;
	return swap;
}

static void finished(struct replica *d, const struct daemon_swap *swap,
		     int status)
{
	struct daemon_client *client = daemon_swaps_client(swap);

	if (client == NULL)
		return;
	daemon_epochs_reconcile(d);
	if (status == 0 || status == -PETAL_ECONFLICT)
		daemon_shards_finish(d, client, name_of(swap), swap->ring_id);
	else
		daemon_clients_refuse(d, client, status,
				      petal_strerror(status));
}

void daemon_shards_finish(struct replica *d, struct daemon_client *client,
			  const char *name, uint64_t id)
{
	struct petal_ring_config config;
	struct daemon_swap *swap;

	if (!daemon_shards_read(d, name, &config) || config.id != id ||
	    config.stage == PETAL_RING_CONFIG_DELETING)
		daemon_clients_refuse(
			d, client, -EAGAIN,
			"the ring was deleted before all its shards were created");
	else if (config.stage == PETAL_RING_CONFIG_WHOLE)
		daemon_clients_agree(d, client);
	else if ((swap = set_stage(d, config, PETAL_RING_CONFIG_WHOLE,
				   finished)) != NULL)
		daemon_swaps_await(swap, client);
	else
		daemon_clients_refuse(d, client, -EAGAIN,
				      "too many changes are in flight");
}
