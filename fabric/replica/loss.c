/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/loss.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/clients.h"
#include "fabric/replica/epochs.h"
#include "fabric/replica/say.h"
#include "fabric/replica/swaps.h"
#include "shm/error.h"

void daemon_loss_withdraw(struct petal_ring_config *config)
{
	if (!config->recovering || config->loss.epoch != config->epoch)
		return;
	if (config->loss_back == 0)
		config->loss = (struct petal_ring_config_loss){ 0 };
	config->loss.epoch -= config->loss_back;
	config->loss_back = 0;
}

void daemon_loss_suspect(struct petal_ring_config *config, uint64_t lsn)
{
	uint32_t back;

	daemon_loss_withdraw(config);
	back = config->epoch - config->loss.epoch;
	if (config->loss.epoch == 0)
		config->loss.lsn = lsn;
	else /* A later epoch only makes the earlier warning wider. */
		config->loss_back = back < UINT16_MAX ? (uint16_t)back
						      : UINT16_MAX;
	config->loss.epoch = config->epoch;
}

bool daemon_loss_is_unconfirmed(const struct petal_ring_config *config)
{
	return config->loss.epoch != 0 && !config->is_loss_confirmed;
}

void daemon_loss_add(struct petal_ring_config *config, uint64_t lsn,
		     uint64_t most)
{
	const struct petal_ring_config_loss *before = &config->loss;

	if (daemon_loss_is_unconfirmed(config)) {
		uint64_t gap = lsn > before->lsn ? lsn - before->lsn
						 : before->lsn - lsn;

		/* One range has both losses, and the records between them. */
		most = before->most == 0 || most > UINT32_MAX
			       ? PETAL_FAILOVER_UNKNOWN
			       : before->most + gap + most;
		lsn = lsn < before->lsn ? lsn : before->lsn;
	}
	config->loss = (struct petal_ring_config_loss){
		.epoch = config->epoch,
		.lsn = lsn,
		.most = most > UINT32_MAX ? 0 : (uint32_t)most,
	};
	config->is_loss_confirmed = false;
}

static void confirmed(struct replica *d, const struct daemon_swap *swap,
		      int status)
{
	struct daemon_client *client = daemon_swaps_client(swap);

	daemon_epochs_reconcile(d);
	if (status == 0)
		replica_say(d, DAEMON_NOTICE,
			    "ring '%s': an operator has confirmed the loss",
			    swap->key + strlen(PETAL_RING_CONFIG_PREFIX));
	if (client == NULL)
		return;
	if (status == 0)
		daemon_clients_agree(d, client);
	else if (status == -PETAL_ECONFLICT)
		daemon_clients_refuse(d, client, -EAGAIN,
				      "the ring has just changed: try again");
	else
		daemon_clients_refuse(d, client, status,
				      "no majority of the registry answers");
}

static void submit(struct replica *d, struct daemon_client *client,
		   const char *key, const struct petal_ring_config *config)
{
	json_t *object = petal_ring_config_json(config);
	char value[PETAL_REGISTRY_VALUE_MAX];
	size_t length = json_dumpb(object, value, sizeof(value), JSON_COMPACT);
	struct daemon_swap *swap = NULL;

	json_decref(object);
	/* An empty value would delete the ring. */
	if (length > 0)
		swap = daemon_swaps_add(d, DAEMON_SWAP_VALUE, confirmed, key,
					config->version, value,
					(uint32_t)length);
	if (swap == NULL)
		daemon_clients_refuse(
			d, client, -EAGAIN,
			"too many changes are in flight: try again");
	else
		daemon_swaps_await(swap, client);
}

void daemon_loss_confirm(struct replica *d, struct daemon_client *client,
			 const char *name, const json_t *request)
{
	json_int_t epoch =
		json_integer_value(json_object_get(request, "epoch"));
	char key[PETAL_REGISTRY_KEY_MAX + 1], value[PETAL_REGISTRY_VALUE_MAX];
	struct petal_ring_config config;
	uint64_t version;
	uint32_t length;

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%.32s", name);
	if (d->world.registry.get(d->registry, key, value, sizeof(value),
				  &length, &version) < 0 ||
	    petal_ring_config_parse(name, value, length, version, &config) <
		    0) {
		daemon_clients_refuse(d, client, -ENOENT,
				      "there is no such ring");
	} else if (config.recovering || epoch > config.epoch) {
		daemon_clients_refuse(
			d, client, -EAGAIN,
			"the ring is still being recovered, so its loss is not known yet");
	} else if (epoch == 0 || epoch != config.loss.epoch) {
		daemon_clients_refuse(
			d, client, -ESTALE,
			"the ring's latest loss is not of that epoch: look at petal status again");
	} else {
		config.is_loss_confirmed = true;
		submit(d, client, key, &config);
	}
}
