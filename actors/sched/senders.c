/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A reply may pass the messages of other senders only, and ordinary threads have no address. So
 * each one gets a number with its first message. Senders that share a number count as one.
 */
#include "actors/sched/private.h"

#define NUMBERS (PETAL_LETTER_THREAD / PETAL_LETTER_THREAD_ONE)

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t key;
static bool has_key;
static struct petal_u32 users[NUMBERS];
static struct petal_u32 turn;

static void give_back(void *count)
{
	petal_add((struct petal_u32 *)count, -1, PETAL_RELAXED);
}

static void make_key(void)
{
	has_key = pthread_key_create(&key, give_back) == 0;
}

/* A thread that ends must not call into a library that is unloaded. */
static __attribute__((destructor)) void delete_key(void)
{
	if (has_key)
		pthread_key_delete(key);
}

/* The search begins in turn, because the messages of an ended thread may still wait. */
static uint32_t take_number(void)
{
	const uint32_t first = petal_add(&turn, 1, PETAL_RELAXED) % NUMBERS;
	uint32_t best = first;

	for (uint32_t i = 1; i < NUMBERS; i++) {
		const uint32_t next = (first + i) % NUMBERS;

		if (petal_load(&users[next], PETAL_RELAXED) <
		    petal_load(&users[best], PETAL_RELAXED))
			best = next;
	}
	petal_add(&users[best], 1, PETAL_RELAXED);
	pthread_once(&once, make_key);
	if (has_key)
		pthread_setspecific(key, &users[best]);
	return 1 + best;
}

uint16_t sched_thread_bits(void)
{
	static _Thread_local uint32_t number;

	/* The actors of another scheduler move between its threads. */
	if (sched_thread != NULL)
		return (uint16_t)(PETAL_LETTER_THREAD_ONE *
				  (NUMBERS - (uintptr_t)own_cell(sched_thread) /
						     CELL_BYTES % NUMBERS));
	if (number == 0)
		number = take_number();
	return (uint16_t)(PETAL_LETTER_THREAD_ONE * number);
}
