/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/sched/tables/wheel.h"

#include <stdckdint.h>

#include "shm/clock.h"
#include "shm/invariant.h"

#define SLOT_BITS 6u
#define LAST (PETAL_WHEEL_LEVELS - 1)

/* Rounded up, because no letter may be early. */
static uint64_t tick_of(uint64_t ns)
{
	return ns / PETAL_WHEEL_TICK_NS + (ns % PETAL_WHEEL_TICK_NS != 0);
}

void petal_wheel_init(struct petal_wheel *wheel, uint64_t now_ns)
{
	*wheel = (struct petal_wheel){ .tick = now_ns / PETAL_WHEEL_TICK_NS };
}

/* The highest digit in which hand and tick differ is that of this level. */
static unsigned level_of(uint64_t hand, uint64_t tick)
{
	uint64_t differs = hand ^ tick;
	unsigned level =
		differs == 0
			? 0
			: (63 - (unsigned)__builtin_clzll(differs)) / SLOT_BITS;

	return level < LAST ? level : LAST;
}

static void put(struct petal_wheel *wheel, struct petal_letter *letter)
{
	uint64_t tick = tick_of(letter->deadline_ns);
	unsigned level, shift, slot;
	uint64_t ahead;

	if (tick < wheel->tick)
		tick = wheel->tick;
	level = level_of(wheel->tick, tick);
	shift = level * SLOT_BITS;
	ahead = (tick >> shift) - (wheel->tick >> shift);
	/*
	 * The letter lies beyond the last slot of all. From there it is put
	 * again.
	 */
	if (ahead >= PETAL_WHEEL_SLOTS)
		ahead = PETAL_WHEEL_SLOTS - 1;
	slot = ((wheel->tick >> shift) + ahead) & (PETAL_WHEEL_SLOTS - 1);
	petal_letter_chain(&wheel->slots[level][slot], letter);
	wheel->used[level] |= UINT64_C(1) << slot;
}

void petal_wheel_add(struct petal_wheel *wheel, struct petal_letter *letter)
{
	wheel->count++;
	put(wheel, letter);
}

static struct petal_letter *empty(struct petal_wheel *wheel, unsigned level,
				  uint64_t tick)
{
	unsigned slot = tick >> level * SLOT_BITS & (PETAL_WHEEL_SLOTS - 1);
	struct petal_letter *last = wheel->slots[level][slot], *first = NULL;

	wheel->slots[level][slot] = NULL;
	wheel->used[level] &= ~(UINT64_C(1) << slot);
	if (last != NULL) {
		first = last->next;
		last->next = NULL;
	}
	return first;
}

/*
 * Moves letters to lower levels, if the hand has come to the beginning of their
 * slot.
 */
static void move_down(struct petal_wheel *wheel)
{
	for (unsigned level = LAST; level > 0; level--) {
		struct petal_letter *letter, *next;

		if (wheel->tick & ((UINT64_C(1) << level * SLOT_BITS) - 1))
			continue;
		letter = empty(wheel, level, wheel->tick);
		for (; letter != NULL; letter = next) {
			next = letter->next;
			put(wheel, letter);
		}
	}
}

/* The next tick at which the hand has to stop. Lower levels come first. */
static uint64_t next_tick(const struct petal_wheel *wheel)
{
	for (unsigned level = 0; level < PETAL_WHEEL_LEVELS; level++) {
		unsigned shift = level * SLOT_BITS;
		uint64_t hand = wheel->tick >> shift;
		unsigned slot = hand & (PETAL_WHEEL_SLOTS - 1);
		uint64_t used = wheel->used[level];

		if (used == 0)
			continue;
		if (slot != 0)
			used = used >> slot |
			       used << (PETAL_WHEEL_SLOTS - slot);
		return (hand + (unsigned)__builtin_ctzll(used)) << shift;
	}
	return UINT64_MAX;
}

struct petal_letter *petal_wheel_expire(struct petal_wheel *wheel,
					uint64_t now_ns)
{
	uint64_t now = now_ns / PETAL_WHEEL_TICK_NS;
	struct petal_letter *first = NULL, **end = &first;

	while (wheel->tick <= now) {
		uint64_t next;

		for (*end = empty(wheel, 0, wheel->tick); *end != NULL;
		     end = &(*end)->next) {
			PETAL_INVARIANT("wheel.never_too_early",
					(*end)->deadline_ns <= now_ns);
			wheel->count--;
		}
		next = next_tick(wheel);
		wheel->tick = next <= now ? next : now + 1;
		move_down(wheel);
	}
	return first;
}

uint64_t petal_wheel_next_ns(const struct petal_wheel *wheel)
{
	uint64_t ns;

	if (ckd_mul(&ns, next_tick(wheel), PETAL_WHEEL_TICK_NS))
		return PETAL_CLOCK_NEVER;
	return ns;
}
