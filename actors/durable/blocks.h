/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_BLOCKS_H
#define PETAL_ACTORS_DURABLE_BLOCKS_H

#include <stdalign.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>

/**
 * DOC: blocks - free lists for the short-lived memory of calls and turns
 *
 * An ask needs about ten small allocations. They come and go in batches that exceed the thread
 * cache of malloc(), which then took a fifth of a program's time. The lists keep at most 2 MiB.
 *
 * Threads: one at a time.
 */

#define BLOCKS_LEAST_BYTES 128u
#define BLOCKS_SIZES 5u /* each is twice the one before */

/* AddressSanitizer has to see each release. */
#if defined(__SANITIZE_ADDRESS__)
#define BLOCKS_KEPT 0u
#else
#define BLOCKS_KEPT 512u
#endif

struct block {
	alignas(max_align_t) struct block_list *list; /* NULL: it is too large */
	struct block *next;
};

/* All zero at first. */
struct blocks {
	struct block_list {
		struct block *first;
		unsigned count;
	} lists[BLOCKS_SIZES];
	bool keeps_none; /* for a process that has many of these */
};

/* As malloc(). */
static inline void *blocks_get(struct blocks *blocks, size_t bytes)
{
	struct block_list *list = NULL;
	struct block *block = NULL;
	unsigned i = 0;

	while (i < BLOCKS_SIZES && bytes > BLOCKS_LEAST_BYTES << i)
		i++;
	if (i < BLOCKS_SIZES && BLOCKS_KEPT != 0 && !blocks->keeps_none) {
		list = &blocks->lists[i];
		block = list->first;
		bytes = BLOCKS_LEAST_BYTES << i;
	}
	if (block != NULL) {
		list->first = block->next;
		list->count--;
	} else if ((block = malloc(sizeof(*block) + bytes)) == NULL) {
		return NULL;
	}
	block->list = list;
	return block + 1;
}

/* As free(), for memory from blocks_get(). */
static inline void blocks_put(void *memory)
{
	struct block *block;

	if (memory == NULL)
		return;
	block = (struct block *)memory - 1;
	if (block->list == NULL || block->list->count == BLOCKS_KEPT) {
		free(block);
		return;
	}
	block->next = block->list->first;
	block->list->first = block;
	block->list->count++;
}

/* Call it after the last blocks_put(). */
static inline void blocks_fini(struct blocks *blocks)
{
	for (unsigned i = 0; i < BLOCKS_SIZES; i++) {
		for (struct block *block;
		     (block = blocks->lists[i].first) != NULL; free(block))
			blocks->lists[i].first = block->next;
	}
}

#endif
