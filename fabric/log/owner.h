/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_OWNER_H
#define PETAL_FABRIC_LOG_OWNER_H

#include "fabric/log/log.h"
#include "rings/doorbell.h"
#include "shm/atomic.h"

/**
 * DOC: owner - how a producer is woken when its record has reached a level
 *
 * A producer has one line in the log's memory. It can ask in two ways to hear
 * of a level. It sleeps on its bell, or it wants a signal to its eventfd, which
 * epoll watches. The replicator answers whenever it has moved the marks.
 *
 *    producer                          replicator
 *    stores what it waits for          stores level_pos
 *    fence                             fence
 *    loads level_pos                   loads what the producer waits for
 *
 * Always true: at least one of the two sees what the other has stored, so no
 * wake-up is missed. The fences have to be the processor's own. The cheap half
 * of shm/barrier.h orders nothing for a producer that makes no barrier.
 * Checked by the proof explore, with its subject owner.
 *
 * Ordering:
 *    [WAKE]    the two fences
 *    [SIGNAL]  the producer stores the level, then signal_pos (release) -> the
 *              replicator takes signal_pos away (acquire), then looks at the level
 */

/**
 * petal_owner_arm() - prepare to sleep until a level has reached @pos
 *
 * Look at the marks once more after the call, then sleep on the owner's bell.
 *
 * Threads: the producer.
 *
 * Return: as petal_doorbell_arm().
 */
static inline uint32_t petal_owner_arm(struct petal_log_owner *owner,
				       uint64_t pos, enum petal_level level)
{
	uint32_t seen;

	petal_store(&owner->wait, petal_log_wait(pos, level), PETAL_RELAXED);
	seen = petal_doorbell_arm(&owner->bell);
	/*
	 * [WAKE] The bell makes its barrier only once, so an earlier call may
	 * have made it. Then nothing else orders the word that was stored just
	 * now.
	 */
	petal_fence(PETAL_SEQ_CST(WAKE));
	return seen;
}

/**
 * petal_owner_ask() - ask for a signal when a level has reached @pos
 *
 * Replaces an earlier request.
 *
 * Threads: the producer.
 *
 * Return: whether the level is there already. Then the producer signals itself.
 */
static inline bool petal_owner_ask(struct petal_log_owner *owner,
				   const struct petal_log_marks *marks,
				   uint64_t pos, enum petal_level level)
{
	petal_store(&owner->signal_level, level, PETAL_RELAXED);
	petal_store(&owner->signal_pos, pos, PETAL_RELEASE(SIGNAL));
	petal_fence(PETAL_SEQ_CST(WAKE));
	return petal_load(&marks->level_pos[level], PETAL_RELAXED) >= pos;
}

/**
 * petal_owner_look() - prepare to look at what owners wait for
 *
 * Call it after the marks are stored, and before petal_log_waited() and
 * petal_owner_take().
 *
 * Threads: the replicator.
 */
static inline void petal_owner_look(void)
{
	petal_fence(PETAL_SEQ_CST(WAKE));
}

/**
 * petal_owner_take() - take away a request whose level is reached
 *
 * Threads: the replicator.
 *
 * Return: whether to signal the producer.
 */
static inline bool petal_owner_take(struct petal_log_owner *owner,
				    const struct petal_log_marks *marks)
{
	uint64_t pos = petal_load(&owner->signal_pos, PETAL_RELAXED);
	uint32_t level = petal_load(&owner->signal_level, PETAL_RELAXED);
	uint64_t found = pos;

	if (pos == 0 || level >= PETAL_LEVEL_COUNT ||
	    petal_load(&marks->level_pos[level], PETAL_RELAXED) < pos)
		return false;
	/*
	 * [SIGNAL] The producer may have asked again for the same position, but
	 * for another level. Its new request is put back.
	 */
	if (petal_cas(&owner->signal_pos, &found, 0, PETAL_ACQUIRE(SIGNAL)) &&
	    petal_load(&owner->signal_level, PETAL_RELAXED) != level) {
		found = 0;
		petal_cas(&owner->signal_pos, &found, pos, PETAL_RELAXED);
	}
	return true;
}

#endif
