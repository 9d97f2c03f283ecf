/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/quota.h"

#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/storage/pages.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"

/* A quota is raised only so often, because each change is a message to each node. */
#define RAISE_NS PETAL_MS(10)
/* A ring's turn for long messages, if other rings wait. */
#define TURN_NS PETAL_MS(20)

static bool is_equal(const struct petal_quota *a, const struct petal_quota *b)
{
	return a->stage == b->stage && a->window_bytes == b->window_bytes &&
	       a->load_parts == b->load_parts;
}

static bool is_lower(const struct petal_quota *a, const struct petal_quota *b)
{
	return a->stage > b->stage ||
	       (a->window_bytes != 0 &&
		(b->window_bytes == 0 || a->window_bytes < b->window_bytes));
}

static bool is_led(const struct daemon_ring *ring)
{
	return replica_slots_is_current(ring) && ring->role == DAEMON_PRIMARY;
}

/* Only rings that are awake pass a node's new quota on to their producers. */
static void wake_rings(struct replica *d, uint32_t node,
		       const struct petal_quota *before,
		       const struct petal_quota *after)
{
	if (after->stage != before->stage)
		replica_awake_all(d);
	if (after->window_bytes == before->window_bytes)
		return;
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (is_led(&d->rings[i]) &&
		    petal_ring_config_member(&d->rings[i].config, node) >= 0)
			replica_awake_ring(&d->rings[i]);
	}
}

static void look(struct replica *d)
{
	struct petal_quota_journal journal = replica_space_load(d);
	struct petal_quota quota = petal_quota_of(&journal);

	if (is_equal(&quota, &d->quota) || (!is_lower(&quota, &d->quota) &&
					    d->now_ns < d->quota_ns + RAISE_NS))
		return;
	wake_rings(d, d->config.self, &d->quota, &quota);
	d->quota = quota;
	d->quota_ns = d->now_ns;
	d->is_quota_due = true;
}

/* If the wire is busy, the next round tries again. */
static void tell_peers(struct replica *d)
{
	const struct message_quota message = {
		.head = { MESSAGE_MAGIC, MESSAGE_VERSION, MESSAGE_QUOTA },
		.quota = d->quota,
	};

	d->is_quota_due = false;
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = d->config.nodes[i].member.node;
		struct daemon_peer *peer = &d->peers[node];

		if (!peer->up || !peer->known ||
		    is_equal(&peer->told_quota, &d->quota))
			continue;
		if (d->world.wire.send(d->wire, node, &message,
				       sizeof(message)) < 0)
			d->is_quota_due = true;
		else
			peer->told_quota = d->quota;
	}
}

static struct petal_quota quota_of(const struct replica *d, uint32_t node)
{
	if (node == d->config.self)
		return d->quota;
	return d->peers[node].up ? d->peers[node].quota
				 : (struct petal_quota){ 0 };
}

/* If no other ring waits, the turn stays where it is. */
static void pass_turn(struct replica *d)
{
	unsigned next = DAEMON_SLOTS_MAX;

	DAEMON_EACH_AWAKE (d, slot) {
		if (is_led(&d->rings[slot]) &&
		    petal_primary_wants_turn(&d->rings[slot].primary) &&
		    (next == DAEMON_SLOTS_MAX ||
		     (next <= d->turn_slot && slot > d->turn_slot)))
			next = slot;
	}
	if (next == DAEMON_SLOTS_MAX)
		return;
	/* The ring that loses its turn has to tell its producers. */
	replica_awake_ring(&d->rings[d->turn_slot]);
	d->turn_slot = next;
	d->turn_ns = d->now_ns;
}

void replica_quota_step(struct replica *d)
{
	look(d);
	replica_pages_step(d);
	if (d->is_quota_due)
		tell_peers(d);
	if (d->now_ns >= d->turn_ns + TURN_NS)
		pass_turn(d);
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];
		struct petal_quota quotas[PETAL_LOG_MEMBERS];
		uint32_t stage = ring->primary.retention.quota.stage;

		if (!is_led(ring))
			continue;
		for (unsigned n = 0; n < PETAL_LOG_MEMBERS; n++)
			quotas[n] = quota_of(d, ring->config.members[n]);
		petal_primary_limit(&ring->primary, quotas, i == d->turn_slot,
				    replica_pages_limit(ring));
		/* The next step may have to carry messages. */
		if (ring->primary.retention.quota.stage != stage)
			replica_awake_ring(ring);
	}
}

void replica_quota_greeted(struct replica *d, uint32_t peer)
{
	d->peers[peer].quota = (struct petal_quota){ 0 };
	d->peers[peer].told_quota = (struct petal_quota){ 0 };
	d->is_quota_due = true;
}

bool replica_quota_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length)
{
	struct message_quota message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.quota.stage > PETAL_QUOTA_OVERFULL ||
	    message.quota.window_bytes > PETAL_JOURNAL_BYTES_MAX)
		return false;
	wake_rings(d, peer, &d->peers[peer].quota, &message.quota);
	d->peers[peer].quota = message.quota;
	return true;
}

bool replica_quota_refuses(const struct replica *d, uint32_t node)
{
	return quota_of(d, node).stage >= PETAL_QUOTA_FULL;
}

static void add_node(json_t *object, const char *key, uint32_t node)
{
	if (json_object_get(object, key) == NULL)
		json_object_set_new(object, key, json_array());
	json_array_append_new(json_object_get(object, key), json_integer(node));
}

void replica_quota_add_json(struct replica *d, const struct daemon_ring *ring,
			    json_t *object)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		if (replica_quota_refuses(d, node))
			add_node(object, "full_journals", node);
	}
}
