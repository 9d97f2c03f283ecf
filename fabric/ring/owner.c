/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The queues that an opening owns. Those of petal_ring_port can be lost to a standby
 * (actors/queue/takeover.h). Each take and each sleep is a heartbeat for all of them, because an
 * idle entity takes only from one of its two queues.
 */
#include <errno.h>

#include "actors/queue/takeover.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"

int ring_local_own(struct petal_ring *ring, uint32_t queue, bool is_evictable)
{
	struct petal_queue *table = &ring->log.queues[queue - 1];
	uint64_t now_ns = petal_clock_now_ns();
	int err;

	if (is_evictable) {
		err = petal_queue_occupy(table, ring->owner, now_ns);
	} else {
		petal_queue_evict(table, now_ns);
		err = petal_queue_own(table, ring->owner);
	}
	if (err < 0)
		return err;
	ring->owned |= UINT32_C(1) << (queue - 1);
	/* An eviction may have released messages that only the primary can offer again. */
	ring_wake_node(ring);
	return 0;
}

int petal_ring_own(struct petal_ring *ring, uint32_t queue)
{
	if (queue == 0 || queue > ring->log.geometry.queue_count)
		return -EINVAL;
	return ring_operations(ring)->own(ring, queue, false);
}

int petal_ring_occupy(struct petal_ring *ring, uint32_t queue)
{
	if (queue == 0 || queue > ring->log.geometry.queue_count)
		return -EINVAL;
	return ring_operations(ring)->own(ring, queue, true);
}

/* An entity that kept one of its queues would block its successor, which has the other. */
static void renew_all(struct petal_ring *ring, uint64_t now_ns)
{
	struct petal_queue *queues = ring->log.queues;

	for (uint32_t left = ring->owned; left != 0; left &= left - 1) {
		if (!petal_queue_is_owner(&queues[__builtin_ctz(left)],
					  ring->owner))
			return;
	}
	for (uint32_t left = ring->owned; left != 0; left &= left - 1)
		petal_queue_heartbeat(&queues[__builtin_ctz(left)], now_ns);
}

void petal_ring_heartbeat(struct petal_ring *ring)
{
	if (ring->owned != 0)
		renew_all(ring, petal_clock_now_ns());
}

/* An owner that has lost its queue stays fenced, even when the queue is free again. */
int ring_lease_as_owner(struct petal_ring *ring, uint32_t queue,
			struct petal_message *ret_message)
{
	struct petal_queue *table = &ring->log.queues[queue - 1];
	uint64_t now_ns = petal_clock_now_ns();
	struct petal_message message;
	int err;

	if (!petal_queue_is_owner(table, ring->owner))
		return -EPERM;
	petal_queue_heartbeat(table, now_ns);
	renew_all(ring, now_ns);
	err = petal_ring_lease(ring, queue, ring->owner, &message);
	if (err != 0)
		return err;
	if (!petal_queue_stayed_owner(table, ring->owner)) {
		ring_local_release(ring, &message, 0, 0);
		return -EPERM;
	}
	*ret_message = message;
	return 0;
}
