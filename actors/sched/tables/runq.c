/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An idle thread takes an actor from another one only if the actor would wait there for more than
 * 20 us. Otherwise short messages move between caches all the time. Price: an actor may wait for
 * 0.1 ms beside an idle thread.
 *
 * Slow actors have a line of their own, so that a quick actor does not wait for each of them. An
 * actor is slow only after two long turns, because the thread may have had no CPU during one. No
 * actor has a guaranteed share of the CPU time.
 */
#include "actors/sched/tables/runq.h"

#include <assert.h>

#include "shm/invariant.h"

/*
 * The most that are taken from the common line at once. Each is a cache miss
 * under the lock.
 */
#define SHARE_MAX 16u

void petal_runq_common_init(struct petal_runq_common *common)
{
	*common = (struct petal_runq_common){ 0 };
	common->end = &common->first;
	pthread_mutex_init(&common->lock, NULL);
}

void petal_runq_common_fini(struct petal_runq_common *common)
{
	pthread_mutex_destroy(&common->lock);
}

/* Call this with the lock. The count is also read without it. */
static void append(struct petal_runq_common *common,
		   struct petal_runq_item *first, struct petal_runq_item *last,
		   uint32_t count)
{
	last->next = NULL;
	*common->end = first;
	common->end = &last->next;
	petal_store(&common->count,
		    petal_load(&common->count, PETAL_RELAXED) + count,
		    PETAL_RELAXED);
}

static struct petal_runq_item *remove_first(struct petal_runq_common *common)
{
	struct petal_runq_item *item = common->first;

	PETAL_INVARIANT("runq.common_line_loses_no_actor",
			(item == NULL) == (petal_load(&common->count,
						      PETAL_RELAXED) == 0));
	if (item == NULL)
		return NULL;
	common->first = item->next;
	if (common->first == NULL)
		common->end = &common->first;
	petal_store(&common->count,
		    petal_load(&common->count, PETAL_RELAXED) - 1,
		    PETAL_RELAXED);
	return item;
}

void petal_runq_common_put(struct petal_runq_common *common,
			   struct petal_runq_item *item)
{
	pthread_mutex_lock(&common->lock);
	append(common, item, item, 1);
	pthread_mutex_unlock(&common->lock);
}

struct petal_runq_item *petal_runq_common_take(struct petal_runq_common *common,
					       struct petal_runq *own,
					       unsigned threads)
{
	struct petal_runq_item *item;
	uint64_t share;

	if (petal_load(&common->count, PETAL_RELAXED) == 0)
		return NULL;
	pthread_mutex_lock(&common->lock);
	share = petal_load(&common->count, PETAL_RELAXED) / threads;
	if (share > SHARE_MAX)
		share = SHARE_MAX;
	if (share > PETAL_RUNQ_PLACES / 2 - petal_runq_length(own) / 2)
		share = PETAL_RUNQ_PLACES / 2 - petal_runq_length(own) / 2;
	item = remove_first(common);
	/*
	 * There is room in the line, so petal_runq_put() does not need the lock
	 * of the common one.
	 */
	for (; share > 1 && common->first != NULL; share--)
		petal_runq_put(own, common, remove_first(common));
	pthread_mutex_unlock(&common->lock);
	return item;
}

/*
 * Moves the older half of a full line to the common one, because it has waited
 * longer.
 */
void petal_runq_overflow(struct petal_runq *runq,
			 struct petal_runq_common *common,
			 struct petal_runq_item *item)
{
	struct petal_runq_item *first = petal_runq_take(runq), *last = first;
	uint32_t count = 1;

	while (last != NULL && count < PETAL_RUNQ_PLACES / 2) {
		last->next = petal_runq_take(runq);
		if (last->next == NULL)
			break;
		last = last->next;
		count++;
	}
	if (first != NULL) {
		pthread_mutex_lock(&common->lock);
		append(common, first, last, count);
		pthread_mutex_unlock(&common->lock);
	}
	petal_runq_put(runq, common, item);
}

/*
 * The owner and other thieves may take at the same time. Then the swap of head
 * fails, and the copies are void. The thief's own line is empty, and no other
 * thread sees the copies before its tail moves.
 */
struct petal_runq_item *petal_runq_steal(struct petal_runq *from,
					 struct petal_runq *own)
{
	uint32_t own_tail = petal_load(&own->tail, PETAL_RELAXED);
	uint32_t head, count;

	assert(petal_runq_length(own) == 0);
	/*
	 * [LINE] Acquire: the threads that took from this thread's places have
	 * read them.
	 */
	petal_load(&own->head, PETAL_ACQUIRE(LINE));
	do {
		/*
		 * [LINE] Acquire: tail, which is loaded next, is not older than
		 * this head.
		 */
		head = petal_load(&from->head, PETAL_ACQUIRE(LINE));
		/* [LINE] Acquire: the places before this tail are filled. */
		count = petal_load(&from->tail, PETAL_ACQUIRE(LINE)) - head;
		count -= count / 2;
		if (count == 0)
			return NULL;
		/* Head and tail were not loaded at the same time. */
		if (count > PETAL_RUNQ_PLACES / 2)
			continue;
		for (uint32_t i = 0; i < count; i++)
			petal_store(petal_runq_place(own, own_tail + i),
				    petal_load(petal_runq_place(from, head + i),
					       PETAL_RELAXED),
				    PETAL_RELAXED);
		/* [LINE] Release: the places were read before. */
	} while (count > PETAL_RUNQ_PLACES / 2 ||
		 !petal_cas(&from->head, &head, head + count,
			    PETAL_RELEASE(LINE)));
	count--;
	sanitizer_acquire(&from->tail);
	sanitizer_release(&own->tail);
	/*
	 * [LINE] Release: the places are filled, and their actors are complete.
	 */
	petal_store(&own->tail, own_tail + count, PETAL_RELEASE(LINE));
	return (void *)(uintptr_t)petal_load(
		petal_runq_place(own, own_tail + count), PETAL_RELAXED);
}
