/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/queue/takeover.h"

#include <errno.h>

#include "actors/queue/private.h"
#include "shm/clock.h"

static uint32_t owner_word(const struct petal_queue *queue)
{
	return petal_load(&queue->shared->owner, PETAL_RELAXED);
}

void petal_queue_heartbeat(struct petal_queue *queue, uint64_t now_ns)
{
	petal_store(&queue->shared->heartbeat_ns, now_ns, PETAL_RELAXED);
}

bool petal_queue_is_owner(const struct petal_queue *queue, uint32_t owner)
{
	return (owner_word(queue) & ~OWNER_EVICTABLE) == owner;
}

bool petal_queue_stayed_owner(const struct petal_queue *queue, uint32_t owner)
{
	/* [EVICT] The lease comes before the load of the mark. */
	petal_fence(PETAL_SEQ_CST(EVICT));
	return petal_queue_is_owner(queue, owner);
}

static bool is_silent(const struct petal_queue *queue, uint64_t now_ns)
{
	uint64_t term_ns = queue->lease_ns < PETAL_QUEUE_TERM_MIN_NS
				   ? PETAL_QUEUE_TERM_MIN_NS
				   : queue->lease_ns;

	return now_ns >
	       petal_clock_after_ns(petal_load(&queue->shared->heartbeat_ns,
					       PETAL_RELAXED),
				    term_ns);
}

void petal_queue_evict(struct petal_queue *queue, uint64_t now_ns)
{
	struct petal_queue_shared *shared = queue->shared;
	/* [HEIR] Acquire: the first heartbeat of this owner is visible. */
	uint32_t seen = petal_load(&shared->owner, PETAL_ACQUIRE(HEIR));
	uint32_t evicted = seen | OWNER_EVICTED;
	uint64_t low;

	if (!(seen & OWNER_EVICTABLE) ||
	    (seen != evicted &&
	     (!is_silent(queue, now_ns) ||
	      !petal_cas(&shared->owner, &seen, evicted, PETAL_RELAXED))))
		return;
	set_evicted(queue, evicted & ~OWNER_FLAGS, true);
	/* [EVICT] The mark comes before the loads of the slots. */
	petal_fence(PETAL_SEQ_CST(EVICT));
	low = petal_load(&shared->low, PETAL_RELAXED);
	for (uint64_t end = end_of(queue, low);
	     low < end && owner_word(queue) == evicted; low++) {
		const struct petal_queue_lease lease = {
			low,
			petal_load(&slot_at(queue, low)->word, PETAL_RELAXED),
		};

		if (owner_of(lease.word) == (evicted & ~OWNER_FLAGS))
			petal_queue_release(queue, &lease);
	}
	/* Another taker may have stopped in the middle of a release, before it moved the hint. */
	queue_rewind(queue);
	/* [HEIR] Release: the next owner finds the messages of this one. */
	petal_cas(&shared->owner, &evicted, 0, PETAL_RELEASE(HEIR));
}

int petal_queue_occupy(struct petal_queue *queue, uint32_t owner,
		       uint64_t now_ns)
{
	uint32_t seen = owner_word(queue);

	if ((seen & ~OWNER_EVICTABLE) != owner) {
		petal_queue_evict(queue, now_ns);
		seen = owner_word(queue);
		if (seen != 0)
			return -EBUSY;
	}
	set_evicted(queue, owner, false);
	petal_queue_heartbeat(queue, now_ns);
	/* [HEIR] Acquire: as in petal_queue_own(). Release: the heartbeat comes first. */
	return seen != 0 || petal_cas(&queue->shared->owner, &seen,
				      owner | OWNER_EVICTABLE,
				      PETAL_ACQ_REL(HEIR))
		       ? 0
		       : -EBUSY;
}
