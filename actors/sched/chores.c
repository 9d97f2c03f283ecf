/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Work that is due twice a second, once a scheduler has loans or inputs. Nothing reports the death
 * of a channel's other programs, so they have to be looked for. A timer would do, but then
 * petal_sched_wait() would never return.
 */
#include "actors/sched/private.h"

#define CHORES_NS PETAL_MS(500)

void sched_begin_chores(struct petal_sched *sched)
{
	if (petal_load(&sched->chores_ns, PETAL_RELAXED) != PETAL_CLOCK_NEVER)
		return;
	petal_store(&sched->chores_ns, petal_clock_now_ns() + CHORES_NS,
		    PETAL_RELAXED);
	/* All threads may be asleep without a limit. */
	petal_doorbell_ring(sched->bell, 1);
}

void sched_do_chores(struct petal_sched *sched, uint64_t due_ns)
{
	if (!petal_clock_has_come(due_ns) ||
	    petal_swap(&sched->chores_ns, petal_clock_now_ns() + CHORES_NS,
		       PETAL_RELAXED) != due_ns)
		return;
	sched_patrol_loans(sched);
	sched_poll_inputs(sched);
}
