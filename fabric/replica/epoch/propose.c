/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Proposes a ring's next epoch or state to the registry. It is one
 * compare-and-swap, so only one of two proposals wins.
 */
#include "fabric/replica/epoch/propose.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/replica/epoch/loss.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/epoch/votes.h"

void replica_propose_swapped(struct replica *d, const struct daemon_swap *swap,
			     int status)
{
	const char *name = swap->key + strlen(PETAL_RING_CONFIG_PREFIX);
	struct petal_ring_config config;

	if (swap->ring->used && swap->ring->generation == swap->ring_generation)
		replica_awake_ring(swap->ring)->swapping = false;
	/*
	 * Our own registry may get the change later, and nothing has to wait
	 * for that. But the ring may have been deleted since.
	 */
	if (status == 0 &&
	    petal_ring_config_parse(name, swap->value, swap->length,
				    swap->version, &config) == 0 &&
	    replica_slots_by_id(d, config.id) != NULL)
		replica_epochs_learn(d, &config);
	else
		replica_epochs_reconcile(d);
}

/* A change of an older value would keep a lost one from being restored: see ahead.h. */
static bool is_outranked(struct replica *d,
			 const struct petal_ring_config *config)
{
	const struct daemon_ahead_value *value =
		replica_ahead_find(d, config->id);

	return value != NULL && value->version > config->version &&
	       (!d->checked || replica_ahead_outranks(d, value, NULL));
}

struct daemon_swap *
replica_propose_draft(struct daemon_ring *ring,
		      const struct petal_ring_config *config)
{
	struct replica *d = ring->daemon;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	struct daemon_swap *swap = NULL;
	json_t *object = petal_ring_config_json(config);
	char *text = json_dumps(object, JSON_COMPACT);

	json_decref(object);
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", config->name);
	if (text != NULL && !is_outranked(d, config))
		swap = replica_swaps_add(d, DAEMON_SWAP_EPOCH,
					 replica_propose_swapped, key,
					 config->version, text,
					 (uint32_t)strlen(text));
	free(text);
	if (swap == NULL)
		return NULL;
	swap->ring = ring;
	swap->ring_id = config->id;
	swap->ring_generation = ring->generation;
	replica_awake_ring(ring)->swapping = true;
	return swap;
}

void replica_propose(struct daemon_ring *ring,
		     const struct petal_ring_config *config)
{
	/* If no swap is free, the next step tries again. */
	if (!replica_swaps_are_busy(ring->daemon) &&
	    replica_propose_draft(ring, config) != NULL)
		replica_swaps_step(ring->daemon);
}

void replica_propose_next(struct petal_ring_config *config)
{
	/* This epoch was never opened, so the next one has the same risk. */
	bool is_marked = config->recovering &&
			 config->loss.epoch == config->epoch;
	uint64_t lsn = config->loss.lsn;

	replica_loss_withdraw(config);
	config->epoch++;
	if (is_marked)
		replica_loss_suspect(config, lsn);
}

void replica_propose_home(struct petal_ring_config *config)
{
	int i = petal_ring_config_member(config, config->primary);

	if (config->home == 0)
		config->home = (unsigned)(i + 1) & 3;
}

static void former_swapped(struct replica *d, const struct daemon_swap *swap,
			   int status)
{
	if (status == 0)
		replica_say(
			d, DAEMON_NOTICE,
			"ring '%s' lost its primary while a member was replaced, so its "
			"former member comes back with the copy that it has kept",
			swap->key + strlen(PETAL_RING_CONFIG_PREFIX));
	replica_propose_swapped(d, swap, status);
}

void replica_propose_former(struct daemon_ring *ring, unsigned i)
{
	struct petal_ring_config config = ring->config;
	struct daemon_swap *swap;

	replica_propose_next(&config);
	config.recovering = true;
	replica_former_replace(ring->daemon, &config, i,
			       replica_former_of(&config, i));
	swap = replica_propose_draft(ring, &config);
	if (swap == NULL)
		return;
	swap->done = former_swapped;
	replica_swaps_step(ring->daemon);
}

/*
 * The ring's log is that of its primary from here on. So nothing more can be
 * lost, and memory is the source of the next epoch.
 */
void replica_propose_settle(const struct daemon_ring *ring,
			    struct petal_ring_config *config)
{
	bool has_lost = config->recovering && replica_votes_may_lose(config) &&
			ring->lost != 0;

	replica_loss_withdraw(config);
	if (has_lost)
		replica_loss_add(config, ring->sealed.lsn + 1, ring->lost);
	config->source = PETAL_RING_CONFIG_MEMORY;
	if (config->home == ring->self + 1)
		config->home = 0;
}
