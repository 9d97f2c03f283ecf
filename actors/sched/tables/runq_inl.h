/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_TABLES_RUNQ_INL_H
#define PETAL_ACTORS_SCHED_TABLES_RUNQ_INL_H

/* Only runq.h includes this file, and documents these functions. */

static inline struct petal_u64 *petal_runq_place(struct petal_runq *runq,
						 uint32_t at)
{
	return &runq->places[at % PETAL_RUNQ_PLACES];
}

static inline void petal_runq_put(struct petal_runq *runq,
				  struct petal_runq_common *common,
				  struct petal_runq_item *item)
{
	uint32_t tail = petal_load(&runq->tail, PETAL_RELAXED);
	/* [LINE] Acquire: the thread that took from this place has read it. */
	uint32_t head = petal_load(&runq->head, PETAL_ACQUIRE(LINE));

	if (tail - head >= PETAL_RUNQ_PLACES) {
		petal_runq_overflow(runq, common, item);
		return;
	}
	petal_store(petal_runq_place(runq, tail), (uintptr_t)item,
		    PETAL_RELAXED);
	sanitizer_release(&runq->tail);
	/* [LINE] Release: the place is filled, and its actor is complete. */
	petal_store(&runq->tail, tail + 1, PETAL_RELEASE(LINE));
}

static inline struct petal_runq_item *petal_runq_take(struct petal_runq *runq)
{
	uint32_t tail = petal_load(&runq->tail, PETAL_RELAXED);
	uint32_t head = petal_load(&runq->head, PETAL_RELAXED);
	uint64_t item;

	do {
		if (head == tail)
			return NULL;
		item = petal_load(petal_runq_place(runq, head), PETAL_RELAXED);
		/* [LINE] Release: the place was read before. */
	} while (!petal_cas(&runq->head, &head, head + 1, PETAL_RELEASE(LINE)));
	return (void *)(uintptr_t)item;
}

static inline uint32_t petal_runq_length(const struct petal_runq *runq)
{
	uint32_t head = petal_load(&runq->head, PETAL_RELAXED);

	return petal_load(&runq->tail, PETAL_RELAXED) - head;
}

#endif
