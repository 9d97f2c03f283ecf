/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_LETTER_INL_H
#define PETAL_ACTORS_SCHED_LETTER_INL_H

/* Only letter.h includes this file, and documents these functions. */

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#endif

static inline unsigned petal_letter_size(uint32_t length)
{
	uint32_t lines = (uint32_t)(sizeof(struct petal_letter) + length - 1) /
			 PETAL_LETTER_BYTES_MIN;

	return lines == 0 ? 0 : 32 - (unsigned)__builtin_clz(lines);
}

/* Long letters have magazines of 64 KiB. */
static inline uint32_t petal_letter_magazine_count(unsigned size)
{
	return size <= 4 ? PETAL_LETTER_MAGAZINE
			 : PETAL_LETTER_MAGAZINE >> (size - 4);
}

#if defined(__SANITIZE_ADDRESS__)
static inline uint64_t petal_letter_room(const struct petal_letter *letter)
{
	return ((uint64_t)PETAL_LETTER_BYTES_MIN
		<< petal_letter_size(letter->length)) -
	       sizeof(*letter);
}

static inline void petal_letter_hide(const struct petal_letter *letter)
{
	ASAN_POISON_MEMORY_REGION(letter->bytes, petal_letter_room(letter));
}

static inline void petal_letter_show(const struct petal_letter *letter)
{
	ASAN_UNPOISON_MEMORY_REGION(letter->bytes, petal_letter_room(letter));
}
#else
static inline void petal_letter_hide(const struct petal_letter *letter)
{
	(void)letter;
}

static inline void petal_letter_show(const struct petal_letter *letter)
{
	(void)letter;
}
#endif

static inline void petal_letter_begin(struct petal_letter *letter,
				      uint32_t length)
{
	letter->from.word = 0;
	letter->deadline_ns = 0;
	letter->request = 0;
	letter->tries = 0;
	letter->flags = 0;
	letter->length = length;
	petal_letter_show(letter);
}

static inline struct petal_letter *
petal_letter_pop(struct petal_letter_magazine *open, uint32_t length)
{
	struct petal_letter *letter = open->first;

	open->first = letter->next;
	open->count--;
	petal_letter_begin(letter, length);
	return letter;
}

static inline struct petal_letter *
petal_letter_take(struct petal_letter_pool *pool,
		  struct petal_letter_shelf *shelf, uint32_t length)
{
	unsigned size = petal_letter_size(length);
	struct petal_letter_magazine *open = &shelf->open[size];

	if (open->count == 0 && !petal_letter_refill(pool, shelf, size))
		return NULL;
	return petal_letter_pop(open, length);
}

static inline bool petal_letter_lacks(const struct petal_letter_pool *pool,
				      unsigned size)
{
	return petal_load(&pool->lacking, PETAL_RELAXED) >> size & 1;
}

static inline void petal_letter_give(struct petal_letter_pool *pool,
				     struct petal_letter_shelf *shelf,
				     struct petal_letter *letter)
{
	unsigned size = petal_letter_size(letter->length);
	struct petal_letter_magazine *open = &shelf->open[size];

	if (petal_letter_lacks(pool, size)) {
		petal_letter_repay(pool, size, letter);
		return;
	}
	if (open->count == petal_letter_magazine_count(size))
		petal_letter_relieve(pool, shelf, size);
	letter->next = open->first;
	open->first = letter;
	open->count++;
}

static inline void petal_letter_chain(struct petal_letter **last,
				      struct petal_letter *letter)
{
	letter->next = *last == NULL ? letter : (*last)->next;
	if (*last != NULL)
		(*last)->next = letter;
	*last = letter;
}

static inline struct petal_letter *
petal_letter_unchain(struct petal_letter **last, struct petal_letter *before)
{
	struct petal_letter *letter = before->next;

	before->next = letter->next;
	if (letter == before)
		*last = NULL;
	else if (*last == letter)
		*last = before;
	return letter;
}

#endif
