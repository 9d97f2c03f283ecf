/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/epoch/memos.h"

#include "fabric/replica/admin/import.h"
#include "fabric/replica/core/slots.h"

struct petal_memo_day replica_memos_day(void *self)
{
	const struct daemon_ring *ring = self;
	const struct daemon_import *import = replica_slots_import(ring);
	int64_t ns = ring->daemon->clocks.offset_ns;

	return (struct petal_memo_day){ import != NULL && import->keeps_expired
						? ns - (int64_t)import->age_ns
						: ns,
					ns };
}

uint64_t replica_memos_now_ns(void *self)
{
	const struct daemon_ring *ring = self;

	return ring->daemon->world.now_ns(ring->daemon);
}

uint32_t replica_memos_tag(void *self)
{
	const struct daemon_ring *ring = self;
	uint64_t random;

	ring->daemon->world.random(ring->daemon, &random, sizeof(random));
	return (uint32_t)(1 + random % INT32_MAX) << 1;
}
