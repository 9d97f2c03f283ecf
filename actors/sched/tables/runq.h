/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_TABLES_RUNQ_H
#define PETAL_ACTORS_SCHED_TABLES_RUNQ_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "shm/atomic.h"
#include "shm/kernel/sanitizer.h"

/**
 * DOC: runq - lines of actors that wait for a turn: one for each thread, and a
 * common one
 *
 *    thread 0    head [ ][a][b][c][ ] tail     256 places
 *                  ^                   ^
 *     owner and thieves take      only the owner puts
 *
 *    common      [d]->[e]->[f]        from full lines, and from other threads;
 *                                     with a lock
 *
 * A thread takes actors from its own line, the oldest first. If that line is
 * empty, it takes some from the common line, and then half of another thread's
 * line. Now and then it begins with the common line, so that no actor waits
 * there forever.
 *
 * Always true: each actor that was put is taken once.
 *
 * Threads: only the owner of a line may put, take and steal into it. All
 * threads may use the common line.
 *
 * Ordering:
 *    [LINE]   put moves tail (release) -> a thief loads it (acquire): the places
 *             before it are filled. A thread that takes moves head (release) ->
 *             put loads it (acquire): a place is filled again only after it was
 *             read
 *
 * Source: Go's run queues (Vyukov, "Scalable Go scheduler design", 2012).
 */

#define PETAL_RUNQ_PLACES 256u

/* Part of whatever waits in a line. Used only while it waits. */
struct petal_runq_item {
	struct petal_runq_item *next;
};

struct petal_runq {
	_Alignas(128) struct petal_u32 head;
	_Alignas(128) struct petal_u32 tail;
	struct petal_u64 places[PETAL_RUNQ_PLACES];
};

struct petal_runq_common {
	pthread_mutex_t lock;
	struct petal_runq_item *first, **end;
	struct petal_u64 count;
};

void petal_runq_common_init(struct petal_runq_common *common);
void petal_runq_common_fini(struct petal_runq_common *common);

/** petal_runq_common_put() - for threads that have no line */
void petal_runq_common_put(struct petal_runq_common *common,
			   struct petal_runq_item *item);

/**
 * petal_runq_common_take() - take a share of the common line
 * @own: the taker's line, which gets the rest of the share
 * @threads: number of threads that share the common line
 *
 * Return: one actor; NULL: the common line is empty.
 */
struct petal_runq_item *petal_runq_common_take(struct petal_runq_common *common,
					       struct petal_runq *own,
					       unsigned threads);

/**
 * petal_runq_put() - append to a line; if it is full, half of it moves to
 * @common
 */
static inline void petal_runq_put(struct petal_runq *runq,
				  struct petal_runq_common *common,
				  struct petal_runq_item *item);
void petal_runq_overflow(struct petal_runq *runq,
			 struct petal_runq_common *common,
			 struct petal_runq_item *item);

/** petal_runq_take() - take the oldest of one's own line; NULL: it is empty */
static inline struct petal_runq_item *petal_runq_take(struct petal_runq *runq);

/** petal_runq_steal() - take half of another line; one's own must be empty */
struct petal_runq_item *petal_runq_steal(struct petal_runq *from,
					 struct petal_runq *own);

/** petal_runq_length() - about how many wait in a line */
static inline uint32_t petal_runq_length(const struct petal_runq *runq);

#include "actors/sched/tables/runq_inl.h"

#endif
