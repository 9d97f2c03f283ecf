/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/spill.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/awake.h"
#include "fabric/replica/clients.h"
#include "fabric/replica/message.h"
#include "fabric/replica/say.h"
#include "fabric/replica/swaps.h"
#include "shm/error.h"

struct daemon_versions daemon_spill_versions(const struct replica *d)
{
	return (struct daemon_versions){ d->spill.needs_shelves
						 ? MESSAGE_VERSION_SHELVES
						 : MESSAGE_VERSION_LEAST,
					 MESSAGE_VERSION_SHELVES };
}

void daemon_spill_look(struct replica *d)
{
	char value[PETAL_REGISTRY_VALUE_MAX];
	uint32_t length;
	uint64_t version;

	if (d->world.registry.get(d->registry, DAEMON_SPILL_KEY, value,
				  sizeof(value), &length, &version) != 0 ||
	    version == d->spill.version)
		return;
	d->spill.version = version;
	d->spill.needs_shelves = true;
	d->spill.is_on = length == 2 && memcmp(value, "on", 2) == 0;
	daemon_awake_all(d);
	for (uint32_t node = 0; node < PETAL_WIRE_PEER_MAX; node++) {
		if (d->peers[node].up && d->peers[node].version != 0 &&
		    d->peers[node].version < MESSAGE_VERSION_SHELVES)
			d->world.wire.drop(d->wire, node);
	}
}

/* A node that has not said that it knows shelves; NULL: all have. */
static const struct petal_member_node *old_node(const struct replica *d)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct petal_member_node *node =
			&d->config.nodes[i].member;
		const struct daemon_peer *peer = &d->peers[node->node];

		if (node->node != d->config.self &&
		    (!peer->up || peer->version < MESSAGE_VERSION_SHELVES))
			return node;
	}
	return NULL;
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

static void began(struct replica *d, const struct daemon_swap *swap, int status)
{
	(void)swap;
	daemon_spill_look(d);
	d->spill.is_new = status < 0;
}

void daemon_spill_step(struct replica *d)
{
	const struct petal_member_node *old;
	bool has_rings = false;

	if (!d->checked)
		return;
	if (!d->spill.was_empty)
		d->world.registry.each(d->registry, PETAL_RING_CONFIG_PREFIX,
				       is_there, &has_rings);
	d->spill.was_empty = !has_rings;
	old = old_node(d);
	if (has_rings || d->spill.version != 0 ||
	    (old != NULL && d->peers[old->node].up &&
	     d->peers[old->node].version != 0))
		d->spill.is_new = false;
	else if (old == NULL)
		d->spill.is_new = daemon_swaps_add(d, DAEMON_SWAP_VALUE, began,
						   DAEMON_SPILL_KEY, 0, "on",
						   2) == NULL;
}

static void required(struct replica *d, const struct daemon_swap *swap,
		     int status);

static int require(struct replica *d)
{
	const char *value = d->spill.is_new ? "on" : "off";

	return daemon_swaps_add(d, DAEMON_SWAP_VALUE, required,
				DAEMON_SPILL_KEY, 0, value,
				(uint32_t)strlen(value)) == NULL
		       ? -EAGAIN
		       : 0;
}

static void required(struct replica *d, const struct daemon_swap *swap,
		     int status)
{
	(void)swap;
	daemon_spill_look(d);
	if (status < 0 && status != -PETAL_ECONFLICT && d->spill.version == 0 &&
	    !d->stopping)
		require(d);
}

static void refuse_old(struct replica *d, struct daemon_client *client,
		       const struct petal_member_node *old)
{
	char why[256];

	snprintf(why, sizeof(why),
		 "node '%s' %s: all nodes have to run release 0.4.0 or later",
		 old->name,
		 d->peers[old->node].up ? "has an older release"
					: "is not connected");
	daemon_clients_refuse(d, client, -PETAL_EVERSION, why);
}

bool daemon_spill_admits_states(struct replica *d, struct daemon_client *client)
{
	if (d->spill.version != 0)
		return true;
	if (old_node(d) != NULL)
		refuse_old(d, client, old_node(d));
	else if (require(d) < 0)
		daemon_clients_refuse(d, client, -EAGAIN,
				      "too many changes are under way");
	else
		return true;
	return false;
}

static void answer(struct replica *d, struct daemon_client *client)
{
	daemon_clients_answer(d, client,
			      json_pack("{s:b, s:b}", "ok", 1, "on",
					d->spill.is_on),
			      NULL, 0);
}

static void swapped(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_client *client = daemon_swaps_client(swap);

	daemon_spill_look(d);
	if (client != NULL && status == 0)
		answer(d, client);
	else if (client != NULL)
		daemon_clients_refuse(d, client, status,
				      "the registry has not taken the change: "
				      "see petal status, and try again");
}

void daemon_spill_request(struct replica *d, struct daemon_client *client,
			  const json_t *request)
{
	const json_t *on = json_object_get(request, "on");
	const char *value = json_is_true(on) ? "on" : "off";
	const struct petal_member_node *old =
		d->spill.version == 0 ? old_node(d) : NULL;
	struct daemon_swap *swap;

	if (on == NULL ||
	    (json_is_true(on) == d->spill.is_on && !d->spill.is_new)) {
		answer(d, client);
		return;
	}
	if (old != NULL) {
		refuse_old(d, client, old);
		return;
	}
	swap = daemon_swaps_add(d, DAEMON_SWAP_VALUE, swapped, DAEMON_SPILL_KEY,
				d->spill.version, value,
				(uint32_t)strlen(value));
	if (swap == NULL)
		daemon_clients_refuse(d, client, -EBUSY,
				      "too many changes are under way");
	else
		daemon_swaps_await(swap, client);
}
