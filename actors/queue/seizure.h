/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_SEIZURE_H
#define PETAL_ACTORS_QUEUE_SEIZURE_H

#include "actors/queue/private.h"

/**
 * DOC: queue_seizure - the keeper leases a keyed message on behalf of an operator
 *
 * Takers cannot get a message that is delayed, BEHIND or leased, so the keeper gives it a detached
 * lease without a taker (lasting.h). Any earlier lease ends. The operator's program then finds the
 * new one by its key, and acknowledges it like any other.
 *
 * Always true: the keeper seizes the messages of a key from the oldest on, so they form a batch
 * (batch.h). Crash of the operator: the leases expire, and the messages return in their order.
 * tests/unit/fabric/shelves_memory_test.c checks both.
 *
 * Ordering: the edges are those of actors/queue.h.
 */

static inline bool petal_queue_is_seized(const struct petal_queue *queue,
					 uint64_t word)
{
	return state_of(word) == PETAL_QUEUE_LEASED && is_absent(queue, word) &&
	       is_detached(queue, word);
}

/**
 * petal_queue_seize() - for the keeper: lease a message until a deadline, or prolong that lease
 * @ordinal: of a message that is READY, LEASED or BEHIND
 *
 * Return: false if the queue has an owner, or the message has expired.
 */
static inline bool petal_queue_seize(struct petal_queue *queue,
				     uint64_t ordinal, uint32_t epoch,
				     uint64_t until_ns)
{
	struct petal_queue_slot *slot = slot_at(queue, ordinal);
	uint64_t word = petal_load(&slot->word, PETAL_RELAXED), seized;
	uint32_t holder =
		(epoch << PETAL_QUEUE_EPOCH_SHIFT & PETAL_QUEUE_HOLDER) |
		PETAL_QUEUE_DETACHED | PETAL_QUEUE_LASTING | PETAL_QUEUE_ABSENT;

	if (petal_load(&queue->shared->owner, PETAL_RELAXED) != 0)
		return false;
	petal_store(&queue->shared->batched, 1, PETAL_RELAXED);
	do {
		if (state_of(word) == PETAL_QUEUE_LAPSED)
			return false;
		seized = word_of(PETAL_QUEUE_LEASED, holder,
				 generation_of(word) +
					 (owner_of(word) != holder));
		/* Release: the operator's program sees the whole slot. */
	} while (!petal_cas(&slot->word, &word, seized, PETAL_RELEASE(OFFER)));
	/* Release: a former holder that sees this deadline also sees the new word. */
	petal_store(&slot->deadline,
		    (until_ns & ~DEADLINE_MASK) |
			    (generation_of(seized) & DEADLINE_MASK),
		    PETAL_RELEASE(UNTIL));
	petal_queue_want_look(queue);
	return true;
}

/** petal_queue_seized() - get the lease of a seized slot. Return: as petal_queue_take() */
static inline int petal_queue_seized(const struct petal_queue *queue,
				     uint64_t ordinal,
				     struct petal_queue_item *ret_item,
				     struct petal_queue_lease *ret_lease,
				     uint32_t *ret_redelivered)
{
	const struct petal_queue_slot *slot = slot_at(queue, ordinal);
	/* Acquire: the slot has the message that belongs to the word. */
	uint64_t word = petal_load(&slot->word, PETAL_ACQUIRE(OFFER));
	const struct petal_queue_item item = item_of(slot);
	uint64_t at = petal_load(&slot->ordinal, PETAL_ACQUIRE(REUSE));
	uint32_t first =
		petal_load(&slot->put_generation, PETAL_ACQUIRE(REUSE));

	if (!petal_queue_is_seized(queue, word) ||
	    petal_load(&slot->word, PETAL_RELAXED) != word)
		return 1;
	*ret_item = item;
	*ret_lease = (struct petal_queue_lease){ at, word };
	*ret_redelivered = (uint32_t)generation_of(word) - first - 1;
	return 0;
}

#endif
