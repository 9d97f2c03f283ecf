/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_INBOX_H
#define PETAL_ACTORS_SCHED_INBOX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/sched/letter.h"
#include "shm/atomic.h"
#include "shm/kernel/sanitizer.h"

/**
 * DOC: inbox - the letters that wait for one actor
 *
 *    senders --- one swap each ---> news: [5]->[4]->[3]    newest first
 *                                     |  all at once, turned round
 *                                     v
 *    the actor <--------------------- [1]->[2]             oldest first
 *                                     [urgent]->[urgent]   before them
 *
 * The word of the news also says whether the actor is idle. It can be idle only
 * while there is no news. The sender of the first letter has to make the actor
 * run. So a letter costs its sender one compare-and-swap, and only one thread
 * at a time runs the actor.
 *
 * Always true: the letters of one sender come in order, and so do its urgent
 * ones. A letter is in one inbox at most. The thread that takes it out owns it.
 * tests/unit/actors/sched_test.c checks the order of ordinary letters, and
 * sched_random_test.c that each letter is freed once.
 *
 * Threads: any thread may put letters. Only one at a time may make the other
 * calls.
 *
 * Ordering:
 *    [POST]   put swaps the news (release) -> collect takes them (acquire): the
 *             letter is complete, and all that its sender did before is visible
 *    [TURN]   rest marks the actor as idle (release) -> the put that finds the
 *             mark (acquire): the next thread that runs the actor sees its state
 *
 * Source: the stack is Treiber's (1986). The idle mark is as in CAF.
 *
 * An actor with an inbox takes 256 bytes, where a mailbox takes several KiB. A sender that finds
 * the inbox full begins its present message again later, because a wait would block its thread. A
 * sender whose own inbox is full may exceed the limit, or two such actors could wait for ever.
 */

#define PETAL_INBOX_IDLE UINT64_C(1) /* the actor is idle */

struct petal_inbox {
	struct petal_u64 news;
	struct petal_u32 left; /* the count at the last rest or collect */
	uint32_t count;        /* letters in the two lists */
	struct petal_letter *urgent, **urgent_end;
	struct petal_letter *first, **end;
};

/** petal_inbox_init() - make an empty inbox, whose actor is not idle */
static inline void petal_inbox_init(struct petal_inbox *inbox);

/**
 * petal_inbox_waiting() - about how many letters wait
 *
 * Any thread may call this. The result may be off by the letters that come or
 * go at this moment, or in one turn.
 */
static inline uint32_t petal_inbox_waiting(const struct petal_inbox *inbox);

/**
 * petal_inbox_put() - hand over a letter
 *
 * Return: whether the actor was idle. Then the caller has to make it run.
 */
static inline bool petal_inbox_put(struct petal_inbox *inbox,
				   struct petal_letter *letter);

/** petal_inbox_put_two() - put two letters, and no other letter between them */
static inline bool petal_inbox_put_two(struct petal_inbox *inbox,
				       struct petal_letter *first,
				       struct petal_letter *second);

/** petal_inbox_put_ticket() - put a letter with PETAL_LETTER_TICKET, which takes no room */
static inline bool petal_inbox_put_ticket(struct petal_inbox *inbox,
					  struct petal_letter *ticket);

/**
 * petal_inbox_collect() - move the news into the lists
 *
 * Return: the letters with PETAL_LETTER_TICKET, oldest first, which go into no
 * list.
 */
static inline struct petal_letter *
petal_inbox_collect(struct petal_inbox *inbox);

/**
 * petal_inbox_lone() - look at the only letter, if it is not collected yet
 *
 * Return: NULL: the inbox has no letter, or several.
 */
static inline struct petal_letter *
petal_inbox_lone(const struct petal_inbox *inbox);

/**
 * petal_inbox_take_lone() - collect and take the result of petal_inbox_lone()
 *
 * Return: false: more letters may have come, and the inbox is unchanged.
 */
static inline bool petal_inbox_take_lone(struct petal_inbox *inbox,
					 struct petal_letter *letter);

/** petal_inbox_news() - about how many letters are not collected yet */
static inline uint32_t petal_inbox_news(const struct petal_inbox *inbox);

/** petal_inbox_show_count() - let senders see the room that the taken letters have left */
static inline void petal_inbox_show_count(struct petal_inbox *inbox);

/**
 * petal_inbox_take() - take the next letter from the lists
 *
 * Return: urgent letters first; NULL: there is none.
 */
static inline struct petal_letter *petal_inbox_take(struct petal_inbox *inbox);

/**
 * petal_inbox_add() - append a letter to the list of urgent or of other letters
 */
static inline void petal_inbox_add(struct petal_inbox *inbox,
				   struct petal_letter *letter);

/** petal_inbox_untake() - put a letter back to the front of its list */
static inline void petal_inbox_untake(struct petal_inbox *inbox,
				      struct petal_letter *letter);

/**
 * petal_inbox_rest() - mark the actor as idle
 *
 * Return: false: there are letters. true: the next sender makes the actor run,
 * so the caller must not touch the actor any more.
 */
static inline bool petal_inbox_rest(struct petal_inbox *inbox);

/**
 * petal_inbox_leave() - as petal_inbox_rest(), but letters in the lists may
 * stay
 */
static inline bool petal_inbox_leave(struct petal_inbox *inbox);

/**
 * petal_inbox_wake() - take an idle actor, as if a letter had come
 *
 * Return: false: the actor is not idle, or not any more.
 */
static inline bool petal_inbox_wake(struct petal_inbox *inbox);

#include "actors/sched/inbox_inl.h"

#endif
