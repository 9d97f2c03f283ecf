/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/ways.h"

#include "fabric/protocol/replication/gate.h"

void replica_ways_meet(struct replica *d, uint32_t peer, bool is_up)
{
	for (unsigned i = 0; i < DAEMON_WAYS; i++) {
		const struct replica_way *way = d->world.ways[i];

		if (way != NULL)
			(is_up ? way->meet : way->miss)(d, peer);
	}
}

struct daemon_way_offer replica_ways_offer(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;
	const struct daemon_peer *primary = &d->peers[ring->config.primary];
	struct daemon_way_offer offer = { 0 };

	if (!primary->knows_ways)
		return offer;
	offer.ticket = ++d->next_cookie;
	for (offer.way = DAEMON_WAYS - 1; offer.way != DAEMON_WAY_ANSWER;
	     offer.way--) {
		const struct replica_way *way = d->world.ways[offer.way];

		if (way != NULL && way->offer(ring, &offer) == 0)
			break;
	}
	return offer;
}

static const struct replica_way *way_to(const struct daemon_ring *ring,
					unsigned member)
{
	return ring->daemon->world.ways[ring->members[member].way];
}

void replica_ways_leave(struct daemon_ring *ring, unsigned member)
{
	if (ring->role == DAEMON_PRIMARY && way_to(ring, member) != NULL)
		way_to(ring, member)->leave(ring, member);
	ring->members[member].way = DAEMON_WAY_ANSWER;
	ring->members[member].target = NULL;
}

void replica_ways_accept(struct daemon_ring *ring, unsigned member,
			 const struct daemon_way_offer *offer)
{
	const struct replica_way *way = ring->daemon->world.ways[offer->way];

	replica_ways_leave(ring, member);
	if (way != NULL && way->accept(ring, member, offer) == 0)
		ring->members[member].way = offer->way;
	ring->members[member].announced_pos = 0;
}

void replica_ways_close(struct daemon_ring *ring)
{
	if (ring->role == DAEMON_BACKUP)
		petal_gate_shut(&ring->log);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		replica_ways_leave(ring, i);
	for (unsigned i = 0; i < DAEMON_WAYS; i++) {
		if (ring->daemon->world.ways[i] != NULL)
			ring->daemon->world.ways[i]->withdraw(ring);
	}
}

const uint8_t *replica_ways_copy(void *self, unsigned member, uint64_t pos,
				 uint64_t length)
{
	struct daemon_ring *ring = self;

	/* The backup may be giving its free pages back: see doze.h. */
	if (ring->config.is_sparse &&
	    ring->members[member].doze == DAEMON_DOZE_ASKED)
		return NULL;
	return way_to(ring, member)->copy(ring, member, pos, length);
}

uint64_t replica_ways_landed_pos(void *self, unsigned member)
{
	return way_to(self, member)->landed_pos(self, member);
}

bool replica_ways_has_passive(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (ring->members[i].way != DAEMON_WAY_ANSWER)
			return true;
	}
	return false;
}

const char *replica_ways_name(enum daemon_way way)
{
	static const char *const names[DAEMON_WAYS] = {
		[DAEMON_WAY_ANSWER] = "network",
		[DAEMON_WAY_COMPLETION] = "rdma",
		[DAEMON_WAY_DEVICE] = "device",
		[DAEMON_WAY_MEMORY] = "memory",
	};

	return names[way];
}
