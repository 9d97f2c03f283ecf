/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_WORKER_H
#define PETAL_ACTORS_DURABLE_WORKER_H

#include "actors/durable/private.h"

/**
 * DOC: worker - how a handle serves its kinds
 *
 * course.h has the rules for a message. The other parts only feed it events, and obey its orders:
 *
 *    takes.c     gets messages
 *    driver.c    turns the orders into calls of the store, and keeps the lists
 *    worker.c    runs the handlers
 *    commits.c   stores finished turns in batches, and reacts to refusals
 *    process.c   gives a suspect the process, and shows a hang to the supervisor
 *
 * Always true, on a ring that works:
 * - Each message has one effect, because its commit needs the receipt of the present lease.
 * - A healthy message never becomes a dead letter, unless its kind has one try.
 * - A message that always kills or hangs its worker ends, after at most 8 runs beyond its tries.
 * - Other actors go on. A message that has not begun leaves a busy worker within a second, and a
 *   silent one when its lease ends. A turn that has begun waits for a hung handler's timeout at
 *   most. A suspect holds up its process for two windows (course.h).
 * - A stop loses nothing: turns that have begun end as usual, and the other messages go back.
 * The kind `actors` of tests/sim/clients checks each of these.
 *
 * A take may give a run: several messages of one actor. Each begins on the value that the one
 * before it has left, and the finished ones share a record that stores only the last value. A turn
 * is never committed without all earlier ones of its run. If one of those goes back, so does it.
 *
 * A closed or full shard must not use up a kind's in_flight. So on a ring with shards, an actor
 * whose turns only wait for their commits frees its place. The store limits their number, by taking
 * no more from such a shard.
 *
 * Threads: while a handler keeps the thread, the store's thread ticks the turns and sends the
 * finished ones (store.h). So all of this needs the store's lock, which the program's own code runs
 * without. That thread reads no results of a running turn, and frees no turn.
 */

/* The work of one take. A kind whose turns last longer gets no runs. */
#define TAKE_NS PETAL_MS(10)

static inline void worker_start(struct petal_durable *durable,
				struct store_call *call)
{
	if (durable->worker.stand_in != NULL)
		durable->worker.stand_in(durable->store, call);
	else
		durable_start(durable, call);
}

/* By the program, or by a supervisor's order to drain. */
static inline bool worker_is_stopping(const struct petal_durable *durable)
{
	const struct durable_watch *watch = durable->worker.watch;

	return durable->is_stopping ||
	       (watch != NULL &&
		petal_load(&watch->order, PETAL_SEQ_CST(DRAIN)) !=
			DURABLE_ORDER_NONE);
}

static inline void on_nothing(struct store_call *call,
			      const struct store_item *item)
{
	(void)call;
	(void)item;
}

/* driver.c */

/* Adds a taken turn, behind @prior unless that is NULL. */
void driver_add(struct turn *turn, struct turn *prior, uint64_t now_ns);
void driver_feed(struct turn *turn, enum course_event event, int64_t value,
		 uint64_t now_ns);
/* After a call that has pointed to the turn, or after the program has finished it. */
void driver_let_go(struct turn *turn);
void driver_tick(struct worker *worker, uint64_t now_ns);
/* Frees the turns that are gone. */
void driver_sweep(struct worker *worker);

/* commits.c */

static inline bool commits_are_crowded(const struct turn *turn, uint64_t now_ns)
{
	return now_ns < turn->kind->durable->worker.crowded_ns[turn->shard];
}

void commits_flush(struct worker *worker, uint64_t now_ns);

/* takes.c */

void takes_mark_again(struct kind_member *member);
/* Returns when the next take or mark may begin. */
uint64_t takes_start(struct petal_durable *durable, uint64_t now_ns);
/* Leaves all messages whose turns have not begun to other workers. */
void takes_give_way(struct petal_durable *durable, uint64_t now_ns);
/* Lets other workers, or the other kinds of this one, win the race for the next messages. */
void takes_rest(struct kind *kind, uint64_t now_ns);

/* process.c */

void process_join(struct petal_durable *durable);
void process_leave(struct worker *worker);
/* Whether a suspect of any worker has the process. */
bool process_is_claimed(const struct worker *worker, uint64_t now_ns);
/* Gets or keeps the process for the worker's suspect. */
bool process_claim(struct worker *worker, uint64_t now_ns, uint64_t until_ns);
void process_dismiss_suspect(struct worker *worker);
/* Shows the supervisor what the worker has, and from when on it counts as hung. */
void process_show(struct petal_durable *durable, uint64_t now_ns);
/* As process_show(), but quick if the time that is shown belongs to another turn. */
void process_show_finished(const struct turn *turn, uint64_t now_ns);
void process_show_kinds(const struct worker *worker);

#endif
