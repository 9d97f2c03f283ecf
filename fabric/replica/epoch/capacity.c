/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A member must refuse a resize that it cannot carry out. Without locked memory, the ring would
 * stay closed. Without room on its disk, it could not write the ring's log again.
 */
#include "fabric/replica/epoch/capacity.h"

#include <errno.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "shm/clock.h"

#define NEED_NS PETAL_S(3) /* a node's need of memory counts so long */

static bool is_member(const struct daemon_ring *ring)
{
	return ring != NULL && ring->role != DAEMON_NOT_MEMBER;
}

int replica_room_check(struct replica *d, uint64_t bytes, uint64_t resized)
{
	const struct daemon_ring *ring =
		resized == 0 ? NULL : replica_slots_by_id(d, resized);
	int err = replica_slots_have_memory(d, bytes, ring);

	if (err < 0 || !is_member(ring))
		return err;
	return replica_space_has_room(ring) ? 0 : -ENOSPC;
}

int replica_room_budget(struct replica *d, uint64_t resized,
			uint64_t data_bytes, int answer)
{
	const struct daemon_ring *ring =
		resized == 0 ? NULL : replica_slots_by_id(d, resized);

	return answer < 0 || ring == NULL || ring->config.full_order == 0 ||
			       replica_room_may_grow(d, resized, data_bytes)
		       ? answer
		       : DAEMON_SLOTS_OVER_BUDGET;
}

void replica_room_need(struct replica *d, uint32_t node)
{
	d->peers[node].needs_ns = d->now_ns + NEED_NS;
	replica_awake_all(d);
}

bool replica_room_may_grow(struct replica *d, uint64_t id, uint64_t data_bytes)
{
	const struct message_head need = { MESSAGE_MAGIC, MESSAGE_VERSION,
					   MESSAGE_NEED };

	if (replica_slots_may_grow(d, id, data_bytes))
		return true;
	if (d->peers[d->config.self].needs_ns > d->now_ns + NEED_NS / 2)
		return false;
	replica_room_need(d, d->config.self);
	/* If the wire is busy, a later refusal tries again. */
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = d->config.nodes[i].member.node;

		if (d->peers[node].up && d->peers[node].version != 0)
			d->world.wire.send(d->wire, node, &need, sizeof(need));
	}
	return false;
}
