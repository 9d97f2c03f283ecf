/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_WAKEUPS_H
#define PETAL_FABRIC_LOG_WAKEUPS_H

#include "fabric/log/log.h"

/**
 * DOC: wakeups - how a taker that sleeps in epoll learns that a queue has a message
 *
 * The taker sets a bit for each such queue in its owner's line, from bit 0 on. At the end of each
 * step, the replicator looks at these queues. If one has a ready message, the replicator clears all
 * bits, and signals the owner's eventfd. A taker that gives a message back wakes the replicator.
 *
 * Ordering:
 *    [WAKE]    the taker stores the bits, and then looks at the queues. The replicator changes the
 *              queues, calls petal_owner_look(), and then loads the bits. Each has a fence in
 *              between, so at least one of them sees the store of the other
 */

/* For the replicator, when an opening begins. */
static inline void petal_wants_open(struct petal_log_owner *owner)
{
	petal_store(&owner->wants, 0, PETAL_RELAXED);
	petal_store(&owner->wants_early, 0, PETAL_RELAXED);
	petal_store(&owner->is_shared, 0, PETAL_RELAXED);
	petal_store(&owner->hears_wants, 1, PETAL_RELAXED);
}

/* For the taker. Returns whether the wish is new. The taker must then look at the queues again. */
static inline bool petal_wants_ask(struct petal_log_owner *owner,
				   uint32_t queues)
{
	if (petal_load(&owner->wants, PETAL_RELAXED) == queues)
		return false;
	petal_store(&owner->wants, queues, PETAL_RELAXED);
	petal_fence(PETAL_SEQ_CST(WAKE));
	return true;
}

/* For the replicator. Returns whether to signal the owner. */
static inline bool petal_wants_take(struct petal_log *log, uint32_t owner,
				    uint64_t now_ns)
{
	struct petal_u32 *wants = &log->owners[owner].wants;
	uint32_t queues = petal_load(wants, PETAL_RELAXED);

	if (queues == 0 || !petal_log_hands_out(log, now_ns))
		return false;
	for (uint32_t i = 0; i < log->geometry.queue_count; i++) {
		uint64_t oldest, end;

		if ((queues >> i & 1) == 0)
			continue;
		oldest = petal_queue_oldest(&log->queues[i], &end);
		if (oldest == end)
			continue;
		/* This may clear a newer wish. The signal makes the taker ask again. */
		petal_store(wants, 0, PETAL_RELAXED);
		return true;
	}
	return false;
}

#endif
