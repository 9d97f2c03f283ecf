/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_TABLES_WHEEL_H
#define PETAL_ACTORS_SCHED_TABLES_WHEEL_H

#include <stdint.h>

#include "actors/sched/letter.h"

/**
 * DOC: wheel - letters that are sent later
 *
 *    level 0   64 slots of 1 tick         the next 8 ms
 *    level 1   64 slots of 64 ticks       the next half second
 *    ...
 *    level 4   64 slots of 64^4 ticks     a day and a half
 *
 * The level of a letter depends on how far away its deadline_ns is. When the
 * hand comes to the letter's slot, the letter moves down to a lower level. So
 * adding a letter takes the same time however many there are, and each letter
 * moves at most four times.
 *
 * Always true: no letter is due too early. It is at most one tick late, if
 * expire is called then.
 *
 * This is a pure data structure: the caller passes the time. Threads: one at a
 * time.
 *
 * Source: Varghese and Lauck, SOSP 1987, scheme 7.
 */

#define PETAL_WHEEL_TICK_NS (UINT64_C(1) << 17) /* 131 us */
#define PETAL_WHEEL_LEVELS 5u
#define PETAL_WHEEL_SLOTS 64u

struct petal_wheel {
	uint64_t tick; /* all letters before it are out */
	uint64_t count;
	uint64_t used[PETAL_WHEEL_LEVELS]; /* bit map of slots */
	/* The last letter of each slot. Its next is the first one. */
	struct petal_letter *slots[PETAL_WHEEL_LEVELS][PETAL_WHEEL_SLOTS];
};

/** petal_wheel_init() - make an empty wheel */
void petal_wheel_init(struct petal_wheel *wheel, uint64_t now_ns);

/** petal_wheel_add() - keep a letter until its deadline_ns */
void petal_wheel_add(struct petal_wheel *wheel, struct petal_letter *letter);

/**
 * petal_wheel_expire() - take out all letters that are due
 *
 * Return: letters linked by next, the earliest tick first. Those of one tick
 * have the order in which they were added. NULL: there is none.
 */
struct petal_letter *petal_wheel_expire(struct petal_wheel *wheel,
					uint64_t now_ns);

/**
 * petal_wheel_next_ns() - when to call petal_wheel_expire() again
 *
 * Return: a time that is not later than the first deadline; PETAL_CLOCK_NEVER:
 * there is no letter.
 */
uint64_t petal_wheel_next_ns(const struct petal_wheel *wheel);

#endif
