/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>

#include "actors/queue/private.h"

static void set_marked(struct petal_queue *queue)
{
	/* Takers read this cache line, so write it only once. */
	if (!has_marks(queue))
		petal_store(&queue->shared->marked, 1, PETAL_RELAXED);
}

void queue_set_lapse(struct petal_queue *queue, uint64_t ordinal,
		     uint64_t lapse_ns)
{
	set_marked(queue);
	petal_store(&mark_at(queue, ordinal)->lapse_ns, lapse_ns,
		    PETAL_RELAXED);
}

void queue_count_end(struct petal_queue *queue, uint64_t ordinal,
		     enum end_shift what)
{
	struct petal_u64 *ends = &mark_at(queue, ordinal)->ends;
	uint64_t seen = petal_load(ends, PETAL_RELAXED);

	set_marked(queue);
	if ((seen >> what & UINT16_MAX) < UINT16_MAX)
		petal_store(ends, seen + (UINT64_C(1) << what), PETAL_RELAXED);
}

/*
 * An error in 14 bits, which is enough for our own errors, from 5000 on. 0: no
 * error.
 */
static uint64_t reason_word(int reason)
{
	return reason < 0 && reason >= -REASON_MAX ? (uint64_t)-reason : 0;
}

static uint64_t end_word(enum petal_end_kind kind, int reason)
{
	return (uint64_t)kind | reason_word(reason) << 2;
}

void queue_note_end(struct petal_queue *queue, uint64_t ordinal,
		    enum petal_end_kind kind, int reason)
{
	static const enum end_shift counts[] = {
		[PETAL_END_RETURNED] = END_RETURNED,
		[PETAL_END_LATE] = END_LATE,
		[PETAL_END_DIED] = END_DIED,
	};
	struct petal_u64 *last = &mark_at(queue, ordinal)->last;
	uint64_t seen = petal_load(last, PETAL_RELAXED);

	queue_count_end(queue, ordinal, counts[kind]);
	petal_store(last, seen << END_BITS | end_word(kind, reason),
		    PETAL_RELAXED);
}

void queue_set_reason(struct petal_queue *queue, uint64_t ordinal,
		      uint64_t generation, int reason)
{
	struct petal_u64 *at = &mark_at(queue, ordinal)->reason;
	uint64_t next = generation << REASON_BITS | reason_word(reason);
	uint64_t seen = petal_load(at, PETAL_RELAXED);

	/*
	 * The swap fails if another lease's reason was stored just now. If that
	 * lease is older, try again.
	 */
	while (seen < next && !petal_cas(at, &seen, next, PETAL_RELAXED))
		;
}

int queue_reason(const struct petal_queue *queue, uint64_t ordinal,
		 uint64_t generation)
{
	uint64_t word =
		petal_load(&mark_at(queue, ordinal)->reason, PETAL_RELAXED);

	return word >> REASON_BITS == generation ? -(int)(word & REASON_MAX)
						 : 0;
}

void queue_keep_history(struct petal_queue *queue, uint64_t ordinal,
			struct petal_queue_history *ret_history)
{
	const struct petal_queue_slot *slot = slot_at(queue, ordinal);
	const struct petal_queue_mark *mark = mark_at(queue, ordinal);
	uint64_t word = petal_load(&slot->word, PETAL_RELAXED);
	uint64_t generation = generation_of(word);

	/* The delay ends here in the same way as when the message is due. */
	if (!is_untouched(slot, word))
		queue_note_end(queue, ordinal, PETAL_END_RETURNED,
			       queue_reason(queue, ordinal, generation));
	*ret_history = (struct petal_queue_history){
		.ends = petal_load(&mark->ends, PETAL_RELAXED),
		.last = petal_load(&mark->last, PETAL_RELAXED),
		.deliveries = (uint32_t)generation -
			      petal_load(&slot->put_generation, PETAL_RELAXED),
	};
}

void queue_set_history(struct petal_queue *queue, uint64_t ordinal,
		       const struct petal_queue_history *history)
{
	struct petal_queue_mark *mark = mark_at(queue, ordinal);

	if (history->ends == 0)
		return;
	set_marked(queue);
	petal_store(&mark->ends, history->ends, PETAL_RELAXED);
	petal_store(&mark->last, history->last, PETAL_RELAXED);
}

void queue_set_delayed(struct petal_queue *queue, uint64_t ordinal,
		       uint64_t generation,
		       const struct petal_queue_history *history)
{
	struct petal_end end = end_of_word(history->last);
	struct petal_queue_history before = *history;

	if (end.kind == PETAL_END_RETURNED &&
	    before.ends >> END_RETURNED != 0) {
		before.ends -= UINT64_C(1) << END_RETURNED;
		before.last >>= END_BITS;
		queue_set_reason(queue, ordinal, generation, end.reason);
	}
	queue_set_history(queue, ordinal, &before);
}

bool petal_queue_tries(const struct petal_queue *queue, uint64_t ordinal,
		       struct petal_queue_history *ret_history,
		       uint64_t *ret_due_ns)
{
	const struct petal_queue_slot *slot = slot_at(queue, ordinal);
	const struct petal_queue_mark *mark = mark_at(queue, ordinal);
	/* [BACK] Acquire: a delayed message has its deadline and its reason. */
	uint64_t word = petal_load(&slot->word, PETAL_ACQUIRE(BACK));
	uint64_t deadline = petal_load(&slot->deadline, PETAL_RELAXED);
	enum petal_queue_state state = state_of(word);
	struct petal_queue_history history = {
		.deliveries = (uint32_t)generation_of(word) -
			      petal_load(&slot->put_generation, PETAL_RELAXED),
	};

	if (history.deliveries == 0 ||
	    (state != PETAL_QUEUE_READY && state != PETAL_QUEUE_LEASED &&
	     state != PETAL_QUEUE_BEHIND))
		return false;
	if (has_marks(queue)) {
		history.ends = petal_load(&mark->ends, PETAL_RELAXED);
		history.last = petal_load(&mark->last, PETAL_RELAXED);
	}
	*ret_due_ns = 0;
	if (state != PETAL_QUEUE_READY && owner_of(word) == NOBODY &&
	    deadline_is_of(deadline, word) && !is_returning(word, deadline)) {
		int reason = queue_reason(queue, ordinal, generation_of(word));

		if (history.ends >> END_RETURNED < UINT16_MAX)
			history.ends += UINT64_C(1) << END_RETURNED;
		history.last = history.last << END_BITS |
			       end_word(PETAL_END_RETURNED, reason);
		*ret_due_ns = deadline & ~DEADLINE_MASK;
	} else if (is_lasting(queue, word) && deadline_is_of(deadline, word)) {
		history.holder = owner_of(word);
		*ret_due_ns = deadline & ~DEADLINE_MASK;
	}
	*ret_history = history;
	return true;
}

/* Takers read these cache lines, too, so write only if the value changes. */
static void clear(struct petal_u64 *word)
{
	if (petal_load(word, PETAL_RELAXED) != 0)
		petal_store(word, 0, PETAL_RELAXED);
}

void queue_clear_mark(struct petal_queue *queue, uint64_t ordinal)
{
	struct petal_queue_mark *mark = mark_at(queue, ordinal);

	clear(&mark->lapse_ns);
	clear(&mark->ends);
	clear(&mark->last);
}

uint64_t petal_queue_lapses(const struct petal_queue *queue, uint64_t ordinal)
{
	return lapse_of(queue, ordinal);
}

struct petal_ends petal_queue_ends(const struct petal_queue *queue,
				   uint64_t ordinal)
{
	const struct petal_queue_mark *mark = mark_at(queue, ordinal);
	bool is_marked = has_marks(queue);
	uint64_t ends = is_marked ? petal_load(&mark->ends, PETAL_RELAXED) : 0;
	uint64_t last = is_marked ? petal_load(&mark->last, PETAL_RELAXED) : 0;
	struct petal_ends all = {
		.returned = (uint16_t)(ends >> END_RETURNED),
		.late = (uint16_t)(ends >> END_LATE),
		.died = (uint16_t)(ends >> END_DIED),
		.alone = (uint16_t)(ends >> END_ALONE),
	};

	for (unsigned i = 0; i < PETAL_ENDS_KEPT; i++, last >>= END_BITS)
		all.last[i] = end_of_word(last);
	return all;
}

/* Marks an expired message as LAPSED, also one that is BEHIND. Return: false: a taker has it. */
static bool make_lapsed(struct petal_queue_slot *slot, uint64_t *word)
{
	enum petal_queue_state state = state_of(*word);
	uint64_t lapsed =
		word_of(PETAL_QUEUE_LAPSED, NOBODY, generation_of(*word) + 1);

	if (state == PETAL_QUEUE_LAPSED)
		return true;
	if ((state != PETAL_QUEUE_READY && state != PETAL_QUEUE_LEASED &&
	     state != PETAL_QUEUE_BEHIND) ||
	    owner_of(*word) != NOBODY ||
	    !petal_cas(&slot->word, word, lapsed, PETAL_RELAXED))
		return false;
	*word = lapsed;
	return true;
}

int petal_queue_lapse(struct petal_queue *queue, uint64_t ordinal,
		      uint64_t now_ns, struct petal_queue_found *ret_found,
		      uint64_t *next_ns)
{
	uint64_t low = petal_load(&queue->shared->low, PETAL_RELAXED);
	uint64_t end = has_marks(queue) ? end_of(queue, low) : low;

	for (low = low < ordinal ? ordinal : low; low < end; low++) {
		struct petal_queue_slot *slot = slot_at(queue, low);
		uint64_t word = petal_load(&slot->word, PETAL_RELAXED);
		uint64_t lapse_ns = lapse_of(queue, low);

		if (lapse_ns == 0 || state_of(word) == PETAL_QUEUE_SETTLED)
			continue;
		if (lapse_ns < *next_ns)
			*next_ns = lapse_ns;
		if (lapse_ns > now_ns || !make_lapsed(slot, &word))
			continue;
		*ret_found = (struct petal_queue_found){
			.item = item_of(slot),
			.lease = { low, word },
			.key = petal_queue_key(queue, low),
			.lapse_ns = lapse_ns,
		};
		return 0;
	}
	return -ENOENT;
}

void petal_queue_purge(struct petal_queue *queue, uint64_t lsn)
{
	uint64_t low = petal_load(&queue->shared->low, PETAL_RELAXED);
	uint64_t end = end_of(queue, low);
	struct petal_queue_found found;

	for (; low < end; low++) {
		if (petal_queue_look(queue, low, &found) == -ENOENT ||
		    found.item.lsn > lsn)
			continue;
		queue_set_lapse(queue, low, 1);
		if (owner_of(found.lease.word) != NOBODY)
			petal_queue_release(queue, &found.lease);
	}
}
