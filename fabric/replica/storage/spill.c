/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/spill.h"

#include <errno.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/cas.h"
#include "shm/error.h"

void replica_spill_look(struct replica *d)
{
	char value[PETAL_REGISTRY_VALUE_MAX];
	uint32_t length;
	uint64_t version;

	if (d->world.registry.get(d->registry, DAEMON_SPILL_KEY, value,
				  sizeof(value), &length, &version) != 0 ||
	    version == d->spill.version)
		return;
	d->spill.version = version;
	d->spill.is_new = d->spill.is_needed = false;
	d->spill.is_on = length == 2 && memcmp(value, "on", 2) == 0;
	replica_awake_all(d);
}

static int is_there(void *arg, const char *key, const void *value,
		    uint32_t length, uint64_t version)
{
	(void)key;
	(void)value;
	(void)length;
	(void)version;
	*(bool *)arg = true;
	return 1;
}

static void written(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	(void)swap;
	d->spill.is_writing = false;
	if (status >= 0 || status == -PETAL_ECONFLICT)
		d->spill.is_new = d->spill.is_needed = false;
	replica_spill_look(d);
}

void replica_spill_step(struct replica *d)
{
	struct daemon_spill *spill = &d->spill;
	bool has_rings = false;
	const char *value;

	if (!(spill->is_new || spill->is_needed) || spill->is_writing ||
	    !d->checked || d->stopping)
		return;
	if (spill->is_new && !spill->was_empty) {
		d->world.registry.each(d->registry, PETAL_RING_CONFIG_PREFIX,
				       is_there, &has_rings);
		spill->is_new = spill->was_empty = !has_rings;
	}
	value = spill->is_new ? "on" : "off";
	spill->is_writing = (spill->is_new || spill->is_needed) &&
			    replica_swaps_add(d, DAEMON_SWAP_VALUE, written,
					      DAEMON_SPILL_KEY, 0, value,
					      (uint32_t)strlen(value)) != NULL;
}

void replica_spill_need_key(struct replica *d)
{
	d->spill.is_needed = d->spill.version == 0;
	replica_spill_step(d);
}

static void answer(struct replica *d, struct daemon_client *client)
{
	replica_clients_answer(d, client,
			       json_pack("{s:b, s:b}", "ok", 1, "on",
					 d->spill.is_on),
			       NULL, 0);
}

static void swapped(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	replica_spill_look(d);
	if (client != NULL && status == 0)
		answer(d, client);
	else if (client != NULL)
		replica_clients_refuse(d, client, status,
				       "the registry has not taken the change: "
				       "see petal status, and try again");
}

void replica_spill_request(struct replica *d, struct daemon_client *client,
			   const json_t *request)
{
	const json_t *on = json_object_get(request, "on");
	const char *value = json_is_true(on) ? "on" : "off";
	struct daemon_swap *swap;

	if (on == NULL ||
	    (json_is_true(on) == d->spill.is_on && !d->spill.is_new)) {
		answer(d, client);
		return;
	}
	swap = replica_swaps_add(d, DAEMON_SWAP_VALUE, swapped,
				 DAEMON_SPILL_KEY, d->spill.version, value,
				 (uint32_t)strlen(value));
	if (swap == NULL)
		replica_clients_refuse(d, client, -EBUSY,
				       "too many changes are under way");
	else
		replica_swaps_await(swap, client);
}
