/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message that waits makes room for others. Its slot becomes the last one of
 * the table, and its bytes move elsewhere. Its lsn, index and leases stay the
 * same, so that takers notice nothing.
 */
#include <errno.h>

#include "actors/queue/private.h"
#include "actors/queue/readers.h"
#include "actors/queue/withdraw.h"

/* Whether no taker can get the message now, perhaps because one has it. */
static bool waits(uint64_t word)
{
	return state_of(word) == PETAL_QUEUE_LEASED ||
	       state_of(word) == PETAL_QUEUE_BEHIND ||
	       state_of(word) == PETAL_QUEUE_LAPSED;
}

uint64_t petal_queue_undone(const struct petal_queue *queue)
{
	return petal_load(&queue->shared->end, PETAL_RELAXED) -
	       petal_load(&queue->shared->settled, PETAL_RELAXED);
}

bool petal_queue_turn(struct petal_queue *queue)
{
	struct petal_queue_shared *shared = queue->shared;
	uint64_t low = petal_load(&shared->low, PETAL_RELAXED);
	uint64_t end = petal_load(&shared->end, PETAL_RELAXED);
	uint64_t settled = petal_load(&shared->settled, PETAL_RELAXED);
	struct petal_queue_slot *slot = slot_at(queue, low);
	bool is_ready;

	if (end - low != queue->slot_count ||
	    end - settled >= queue->slot_count)
		return false;
	is_ready = !waits(petal_load(&slot->word, PETAL_RELAXED));
	if (is_ready && !petal_queue_is_repeater(queue, low))
		return false;
	/* The counts change as if it were settled and put again. */
	petal_add(&shared->lifted, 1, PETAL_RELAXED);
	petal_store(&shared->settled, settled + 1, PETAL_RELAXED);
	petal_store(&slot->ordinal, end, PETAL_RELEASE(REUSE));
	petal_store(&shared->end, end + 1, PETAL_RELEASE(OFFER));
	petal_add(&shared->carried, 1, PETAL_RELEASE(CARRY));
	petal_store(&shared->low, low + 1, PETAL_RELEASE(CARRY));
	/* A taker may have seen the old end and the new low. */
	if (is_ready)
		petal_doorbell_ring(&shared->bell, 1);
	return true;
}

/*
 * Whether the holder of a message may still read its old place. settled_pos is
 * the lease after petal_queue_leave(), and a position after a settlement.
 */
static bool is_read_in_place(const struct petal_queue_slot *slot, uint64_t word)
{
	return state_of(word) == PETAL_QUEUE_LEASED &&
	       owner_of(word) != NOBODY &&
	       /* [LEAVE] Acquire: the holder has copied the bytes. */
	       petal_load(&slot->settled_pos, PETAL_ACQUIRE(LEAVE)) != word;
}

bool petal_queue_is_held(const struct petal_queue *queue,
			 const struct petal_queue_lease *lease)
{
	return petal_load(&slot_at(queue, lease->ordinal)->word,
			  PETAL_RELAXED) == lease->word;
}

bool petal_queue_leave(struct petal_queue *queue,
		       const struct petal_queue_lease *lease)
{
	struct petal_queue_slot *slot = slot_at(queue, lease->ordinal);
	uint64_t seen = petal_load(&slot->settled_pos, PETAL_RELAXED);

	/*
	 * The swap fails if a settlement has stored a position there meanwhile.
	 */
	return petal_load(&slot->word, PETAL_RELAXED) == lease->word &&
	       petal_cas(&slot->settled_pos, &seen, lease->word,
			 PETAL_RELEASE(LEAVE));
}

static bool is_undone(uint64_t word)
{
	return waits(word) || state_of(word) == PETAL_QUEUE_READY;
}

int petal_queue_look(const struct petal_queue *queue, uint64_t ordinal,
		     struct petal_queue_found *ret_found)
{
	const struct petal_queue_slot *slot = slot_at(queue, ordinal);
	uint64_t word = petal_load(&slot->word, PETAL_RELAXED);
	uint64_t deadline = petal_load(&slot->deadline, PETAL_RELAXED);
	uint64_t at = petal_load(&slot->ordinal, PETAL_RELAXED);

	if (!is_undone(word))
		return -ENOENT;
	*ret_found = (struct petal_queue_found){
		.item = item_of(slot),
		.lease = { at, word },
		.key = petal_queue_key(queue, ordinal),
		.lapse_ns = lapse_of(queue, ordinal),
	};
	if (state_of(word) != PETAL_QUEUE_READY &&
	    deadline_is_of(deadline, word))
		ret_found->due_ns = deadline & ~DEADLINE_MASK;
	return is_read_in_place(slot, word) && !is_absent(queue, word) ? -EBUSY
								       : 0;
}

int petal_queue_lift(struct petal_queue *queue, uint64_t ordinal,
		     uint64_t until_ns, struct petal_queue_found *ret_found,
		     struct petal_queue_history *ret_history)
{
	struct petal_queue_slot *slot = slot_at(queue, ordinal);
	uint64_t word = petal_load(&slot->word, PETAL_RELAXED);
	uint64_t generation = generation_of(word);
	struct petal_queue_found found;
	uint32_t next;

	if (state_of(word) != PETAL_QUEUE_LEASED || owner_of(word) != NOBODY ||
	    petal_queue_look(queue, ordinal, &found) != 0 ||
	    found.due_ns <= until_ns ||
	    (found.lapse_ns != 0 && found.lapse_ns <= until_ns) ||
	    petal_keys_next(&queue->keys, (uint32_t)ordinal, &next))
		return -ENOENT;
	queue_keep_history(queue, ordinal, ret_history);
	if (found.key != 0)
		petal_keys_remove(&queue->keys, (uint32_t)ordinal, &next);
	petal_store(&queue->shared->settled,
		    petal_load(&queue->shared->settled, PETAL_RELAXED) + 1,
		    PETAL_RELAXED);
	petal_store(&slot->settled_pos, 0, PETAL_RELAXED);
	/*
	 * [CARRY] Release: a process that sees the slot as SETTLED also sees
	 * all stores above.
	 */
	petal_store(&slot->word,
		    word_of(PETAL_QUEUE_SETTLED, NOBODY, generation),
		    PETAL_RELEASE(CARRY));
	*ret_found = found;
	return 0;
}

int petal_queue_withdraw(struct petal_queue *queue, uint64_t ordinal,
			 struct petal_queue_found *ret_found,
			 struct petal_queue_history *ret_history)
{
	struct petal_queue_slot *slot = slot_at(queue, ordinal);
	struct petal_queue_history history = { 0 };
	struct petal_queue_found found;
	uint64_t word, due_ns;
	uint32_t next;

	if (petal_queue_look(queue, ordinal, &found) != 0 ||
	    (found.key != 0 &&
	     petal_keys_next(&queue->keys, (uint32_t)ordinal, &next)))
		return -ENOENT;
	word = found.lease.word;
	if (state_of(word) != PETAL_QUEUE_READY &&
	    state_of(word) != PETAL_QUEUE_BEHIND)
		return -ENOENT;
	petal_queue_tries(queue, ordinal, &history, &due_ns);
	/* [CARRY] Release: as in petal_queue_lift(). */
	if (!petal_cas(&slot->word, &word,
		       word_of(PETAL_QUEUE_SETTLED, NOBODY,
			       generation_of(word)),
		       PETAL_RELEASE(CARRY)))
		return -ENOENT;
	if (found.key != 0)
		petal_keys_remove(&queue->keys, (uint32_t)ordinal, &next);
	petal_store(&queue->shared->settled,
		    petal_load(&queue->shared->settled, PETAL_RELAXED) + 1,
		    PETAL_RELAXED);
	petal_store(&slot->settled_pos, 0, PETAL_RELAXED);
	*ret_found = found;
	*ret_history = history;
	return 0;
}

uint64_t petal_queue_stamp(const struct petal_queue *queue)
{
	return petal_load(&queue->shared->hint, PETAL_RELAXED);
}

uint64_t petal_queue_searched(const struct petal_queue *queue)
{
	return petal_queue_stamp(queue) & HINT_ORDINAL_MASK;
}

uint64_t petal_queue_foremost(const struct petal_queue *queue)
{
	uint64_t low = petal_load(&queue->shared->low, PETAL_RELAXED);
	uint64_t end = end_of(queue, low);

	for (; low < end; low++) {
		const struct petal_queue_slot *slot = slot_at(queue, low);
		uint64_t word = petal_load(&slot->word, PETAL_RELAXED);

		if (state_of(word) == PETAL_QUEUE_READY ||
		    (state_of(word) == PETAL_QUEUE_LEASED &&
		     owner_of(word) != NOBODY))
			return petal_load(&slot->lsn, PETAL_RELAXED);
	}
	return 0;
}

bool petal_queue_has(const struct petal_queue *queue, uint64_t ordinal,
		     uint64_t lsn, uint32_t index)
{
	const struct petal_queue_slot *slot = slot_at(queue, ordinal);

	return is_undone(petal_load(&slot->word, PETAL_RELAXED)) &&
	       petal_load(&slot->lsn, PETAL_RELAXED) == lsn &&
	       petal_load(&slot->index, PETAL_RELAXED) == index;
}

int petal_queue_move(struct petal_queue *queue, uint64_t ordinal, uint64_t pos,
		     uint64_t before)
{
	struct petal_queue_slot *slot = slot_at(queue, ordinal);
	uint64_t word = petal_load(&slot->word, PETAL_RELAXED);
	uint64_t old_pos = petal_load(&slot->pos, PETAL_RELAXED);
	uint32_t offset = petal_load(&slot->offset, PETAL_RELAXED) & ~TRACED;

	if (!is_undone(word))
		return -ENOENT;
	if (offset > before)
		return -ERANGE;
	if (is_read_in_place(slot, word) && !is_absent(queue, word))
		return -EBUSY;
	petal_store(&slot->pos, pos - offset, PETAL_RELEASE(REUSE));
	/*
	 * [OFFER] Release: a later taker finds the new place. A taker that came
	 * just before may read in either place, so the swap fails.
	 */
	if (petal_cas(&slot->word, &word, word, PETAL_RELEASE(OFFER)))
		return 0;
	petal_store(&slot->pos, old_pos, PETAL_RELEASE(REUSE));
	return -EBUSY;
}

int petal_queue_redirect(struct petal_queue *queue, uint64_t ordinal,
			 uint64_t pos, uint64_t before,
			 struct petal_queue_lease *ret_lease)
{
	struct petal_queue_slot *slot = slot_at(queue, ordinal);
	uint32_t offset = petal_load(&slot->offset, PETAL_RELAXED) & ~TRACED;

	if (!is_undone(petal_load(&slot->word, PETAL_RELAXED)))
		return -ENOENT;
	if (offset > before)
		return -ERANGE;
	petal_store(&slot->pos, pos - offset, PETAL_RELEASE(REUSE));
	ret_lease->ordinal = ordinal;
	/* [OFFER] Release: each lease after this word finds the new place. */
	ret_lease->word = petal_add(&slot->word, 0, PETAL_RELEASE(OFFER));
	return 0;
}

bool petal_queue_is_read(const struct petal_queue *queue,
			 const struct petal_queue_lease *lease)
{
	const struct petal_queue_slot *slot = slot_at(queue, lease->ordinal);
	/* [BACK] Acquire: a holder that has given the message back has finished its reads. */
	uint64_t word = petal_load(&slot->word, PETAL_ACQUIRE(BACK));

	return generation_of(word) == generation_of(lease->word) &&
	       is_read_in_place(slot, word) && !is_absent(queue, word);
}

/* Observers keep the cache line while the count stays the same. */
static void tell(struct petal_u64 *word, uint64_t count)
{
	if (petal_load(word, PETAL_RELAXED) != count)
		petal_store(word, count, PETAL_RELAXED);
}

void petal_queue_tell_outside(struct petal_queue *queue,
			      const struct petal_queue_counts *outside)
{
	tell(&queue->shared->outside_ready, outside->ready);
	tell(&queue->shared->outside_delayed, outside->delayed);
	tell(&queue->shared->outside_behind, outside->behind);
}

void petal_queue_add_outside(const struct petal_queue *queue,
			     struct petal_queue_counts *counts)
{
	const struct petal_queue_shared *shared = queue->shared;

	counts->ready += petal_load(&shared->outside_ready, PETAL_RELAXED);
	counts->delayed += petal_load(&shared->outside_delayed, PETAL_RELAXED);
	counts->behind += petal_load(&shared->outside_behind, PETAL_RELAXED);
}
