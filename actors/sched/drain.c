/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Actors that block themselves at full memory. Timers and answers return to the end of an inbox:
 *
 *    inbox:  [answer][answer][message][message][message] ---> needs memory for its request
 *
 * Their memory comes back only after the actor has handled its whole backlog, and that needs more
 * timers or requests than debts.h allows. So such an actor becomes the drainer. Its timers and
 * requests may overdraw the memory, and so may all answers meanwhile, because its server may have
 * other requests first.
 *
 * There is one drainer at a time, so the overdraft is about what one inbox leads to. A drainer
 * gives way when it has handled the backlog that it began with, or has to wait for anything.
 */
#include "actors/sched/private.h"

/* The most that drainers add to the overdraft of peers, besides half of the memory. */
#define OVERDRAFT_DRAINERS_BYTES (UINT64_C(4) << 20)

static bool blocks_itself(const struct thread *t, const struct cell *cell)
{
	const struct petal_address self = address_of(t->sched, cell);
	const struct petal_letter *letter = cell->inbox.first;

	if (petal_load(&t->sched->letters.lacking, PETAL_RELAXED) == 0 ||
	    t->refused_at != petal_load(&t->counts.handled, PETAL_RELAXED) ||
	    t->refuser.word != 0)
		return false;
	while (letter != NULL && (letter = letter->next) != NULL)
		if (letter->flags & PETAL_LETTER_ANSWER ||
		    petal_address_equal(letter->from, self))
			return true;
	return false;
}

void sched_choose_drainer(struct thread *t, const struct cell *cell,
			  unsigned done, bool is_stuck)
{
	struct petal_sched *sched = t->sched;
	uint64_t drainer = petal_load(&sched->drainer, PETAL_RELAXED);

	if (drainer == (uintptr_t)cell) {
		uint32_t left = petal_load(&sched->backlog, PETAL_RELAXED);

		petal_store(&sched->backlog, left - done, PETAL_RELAXED);
		if (is_stuck || left <= done || cell->inbox.count == 0 ||
		    !cell->lives)
			petal_store(&sched->drainer, 0, PETAL_RELAXED);
	} else if (drainer == 0 && is_stuck && cell->lives &&
		   blocks_itself(t, cell) &&
		   petal_cas(&sched->drainer, &drainer, (uintptr_t)cell,
			     PETAL_RELAXED)) {
		petal_store(&sched->backlog, cell->inbox.count, PETAL_RELAXED);
	}
}

struct petal_letter *sched_overdraw_for_drainer(struct thread *t,
						uint32_t length)
{
	struct petal_sched *sched = t->sched;
	const uint64_t drainer = petal_load(&sched->drainer, PETAL_RELAXED);
	const bool is_own = drainer == (uintptr_t)own_cell(t) &&
			    (!t->sends || t->asks);
	uint64_t limit =
		OVERDRAFT_DRAINERS_BYTES + sched->letters.slabs.bytes / 2;

	if (drainer == 0 || !(is_own || t->answers))
		return NULL;
	if (sched->gates != NULL)
		limit += OVERDRAFT_PEERS_BYTES + sched_gates_credit(sched);
	return petal_letter_overdraw(&sched->letters, length, limit);
}
