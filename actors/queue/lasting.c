/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/queue/lasting.h"

#include <errno.h>

#include "actors/queue/private.h"
#include "shm/clock.h"

/* A lease that was revived is about to be acknowledged, extended or given back. */
#define REVIVED_NS PETAL_S(5)

void petal_queue_allow_lasting(struct petal_queue *queue)
{
	petal_store(&queue->shared->lasting, 1, PETAL_RELAXED);
}

uint32_t petal_queue_holder(const struct petal_queue *queue, uint32_t taker,
			    uint32_t epoch, bool is_detached)
{
	if (!allows_lasting(queue) ||
	    petal_load(&queue->shared->owner, PETAL_RELAXED) != 0)
		return taker;
	return (epoch << PETAL_QUEUE_EPOCH_SHIFT & PETAL_QUEUE_HOLDER) |
	       (is_detached ? PETAL_QUEUE_DETACHED : 0) | PETAL_QUEUE_LASTING |
	       taker;
}

uint32_t petal_queue_taker(const struct petal_queue *queue,
			   const struct petal_queue_lease *lease)
{
	return taker_of(queue, owner_of(lease->word));
}

bool petal_queue_is_for(const struct petal_queue *queue,
			const struct petal_queue_lease *lease, uint32_t taker)
{
	return petal_queue_taker(queue, lease) == taker ||
	       is_detached(queue, lease->word);
}

bool petal_queue_want_look(struct petal_queue *queue)
{
	uint64_t none = 0;

	return allows_lasting(queue) &&
	       petal_load(&queue->shared->due_ns, PETAL_RELAXED) == 0 &&
	       petal_cas(&queue->shared->due_ns, &none, UINT64_MAX - 1,
			 PETAL_RELEASE(DUE));
}

bool petal_queue_orphan(struct petal_queue *queue,
			const struct petal_queue_lease *lease, bool is_silent)
{
	uint64_t word = lease->word;
	const struct petal_queue_lease absent = {
		lease->ordinal,
		word | word_of(PETAL_QUEUE_FREE, PETAL_QUEUE_ABSENT, 0),
	};

	if (state_of(word) != PETAL_QUEUE_LEASED || !is_lasting(queue, word) ||
	    is_detached(queue, word) ||
	    petal_queue_key(queue, lease->ordinal) == 0 ||
	    !petal_cas(&slot_at(queue, lease->ordinal)->word, &word,
		       absent.word, PETAL_RELAXED))
		return false;
	if (!is_silent)
		petal_queue_leave(queue, &absent);
	/* [DUE] Release: the keeper then finds the slot. */
	petal_store(&queue->shared->orphaned, 1, PETAL_RELEASE(DUE));
	/* [DUE] The grace time begins with the keeper's next look, so that is due now. */
	petal_swap(&queue->shared->due_ns, 1, PETAL_RELEASE(DUE));
	return true;
}

bool petal_queue_has_orphans(struct petal_queue *queue)
{
	return petal_load(&queue->shared->orphaned, PETAL_RELAXED) != 0 &&
	       petal_swap(&queue->shared->orphaned, 0, PETAL_ACQUIRE(DUE)) != 0;
}

int petal_queue_absence(struct petal_queue *queue, uint64_t ordinal,
			struct petal_queue_lease *ret_lease)
{
	struct petal_queue_slot *slot = slot_at(queue, ordinal);
	uint64_t word = petal_load(&slot->word, PETAL_RELAXED);

	if (state_of(word) != PETAL_QUEUE_LEASED || !is_absent(queue, word) ||
	    is_detached(queue, word))
		return -ENOENT;
	*ret_lease = (struct petal_queue_lease){ ordinal, word };
	return petal_cas(&slot->settled_pos, &word, 0, PETAL_RELAXED);
}

/* Returns how the name of a slot's message compares with that of @message. */
static int compare(const struct petal_queue_slot *slot,
		   const struct petal_message *message)
{
	uint64_t lsn = petal_load(&slot->lsn, PETAL_ACQUIRE(REUSE));
	uint32_t index;

	if (lsn != message->lsn)
		return lsn < message->lsn ? -1 : 1;
	index = petal_load(&slot->index, PETAL_ACQUIRE(REUSE));
	return (index > message->index) - (index < message->index);
}

/*
 * Returns the word that a slot has when the lease goes on; 0: it cannot go on.
 * @missed: deliveries of the lease that the slot does not know
 */
static uint64_t resumed(const struct petal_queue *queue, uint64_t word,
			uint64_t lease, uint32_t missed, uint32_t taker)
{
	uint32_t mark = owner_of(lease) & ~PETAL_QUEUE_TAKER;
	uint32_t present = taker_of(queue, owner_of(word));
	bool takes_over = (taker & PETAL_QUEUE_TAKES_OVER) != 0;

	if ((taker & PETAL_QUEUE_ANY_LEASE) != 0 && is_detached(queue, lease) &&
	    state_of(word) == PETAL_QUEUE_LEASED && is_detached(queue, word))
		return word;
	taker &= ~(PETAL_QUEUE_TAKES_OVER | PETAL_QUEUE_IN_TIME |
		   PETAL_QUEUE_ANY_LEASE);
	if (state_of(word) == PETAL_QUEUE_READY && missed <= 1 &&
	    is_detached(queue, lease))
		return word_of(PETAL_QUEUE_LEASED, mark | PETAL_QUEUE_ABSENT,
			       generation_of(word) + missed);
	if (state_of(word) != PETAL_QUEUE_LEASED || missed != 0 ||
	    (owner_of(word) & ~PETAL_QUEUE_TAKER) != mark)
		return 0;
	if (is_detached(queue, word) || present == taker)
		return word;
	return present != PETAL_QUEUE_ABSENT && !takes_over
		       ? 0
		       : word_of(PETAL_QUEUE_LEASED, mark | taker,
				 generation_of(word));
}

static bool is_over(const struct petal_queue_slot *slot, uint64_t word,
		    uint64_t now_ns)
{
	uint64_t deadline = petal_load(&slot->deadline, PETAL_ACQUIRE(UNTIL));

	return (deadline & ~DEADLINE_MASK) <= now_ns ||
	       !deadline_is_of(deadline, word);
}

/* Returns 0, -ESTALE, or -ENOENT if the slot does not have the message. */
static int resume_at(struct petal_queue *queue, uint64_t at, uint32_t taker,
		     uint64_t now_ns, struct petal_message *message)
{
	struct petal_queue_slot *slot = slot_at(queue, at);
	struct petal_queue_lease lease;
	uint64_t word;

	do {
		uint32_t deliveries;

		/* [OFFER] Acquire: the slot has the name that belongs to the word. */
		word = petal_load(&slot->word, PETAL_ACQUIRE(OFFER));
		if (state_of(word) == PETAL_QUEUE_FREE ||
		    state_of(word) == PETAL_QUEUE_SETTLED ||
		    compare(slot, message) != 0)
			return -ENOENT;
		deliveries =
			(uint32_t)generation_of(word) -
			petal_load(&slot->put_generation, PETAL_ACQUIRE(REUSE));
		lease.ordinal =
			petal_load(&slot->ordinal, PETAL_ACQUIRE(REUSE));
		lease.word = resumed(queue, word, message->lease,
				     message->redelivered + 1 - deliveries,
				     taker);
		if (lease.word == 0 || ((taker & PETAL_QUEUE_IN_TIME) != 0 &&
					(state_of(word) == PETAL_QUEUE_READY ||
					 is_over(slot, word, now_ns))))
			return -ESTALE;
	} while (!petal_cas(&slot->word, &word, lease.word,
			    PETAL_ACQUIRE(OFFER)));
	if (is_detached(queue, lease.word) &&
	    (state_of(word) == PETAL_QUEUE_READY ||
	     is_over(slot, lease.word, now_ns)))
		queue_set_deadline(queue, &lease, now_ns + REVIVED_NS);
	/* The taker has had its copy since the earlier table. */
	if (lease.word != word)
		petal_queue_leave(queue, &lease);
	message->ordinal = lease.ordinal;
	message->lease = lease.word;
	message->pos = petal_load(&slot->pos, PETAL_ACQUIRE(REUSE));
	return 0;
}

int petal_queue_resume(struct petal_queue *queue, uint32_t taker,
		       uint64_t now_ns, struct petal_message *message)
{
	/* [OFFER] Acquire: all slots before end are filled. */
	uint64_t end = petal_load(&queue->shared->end, PETAL_ACQUIRE(OFFER));
	uint64_t low = petal_load(&queue->shared->low, PETAL_RELAXED);
	bool is_early = end == 0 ||
			compare(slot_at(queue, end - 1), message) < 0;
	int err;

	if (!is_lasting(queue, message->lease))
		return -ESTALE;
	err = resume_at(queue, message->ordinal, taker, now_ns, message);
	for (uint32_t n = 0;
	     err == -ENOENT && low < end && n < queue->slot_count; low++, n++) {
		int order = compare(slot_at(queue, low), message);

		is_early &= order < 0;
		if (order == 0)
			err = resume_at(queue, low, taker, now_ns, message);
	}
	if (err != -ENOENT)
		return err;
	return is_early ? -EAGAIN : -ESTALE;
}
