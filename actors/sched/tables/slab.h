/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_TABLES_SLAB_H
#define PETAL_ACTORS_SCHED_TABLES_SLAB_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: slab - the memory of a pool of letters, in blocks of 64 << n bytes
 *
 * A slab has 64 KiB, and blocks of one size. When its last block comes back, it is vacant, and can
 * serve any size. Each call takes constant time for a block of the main mapping.
 *
 * The caller enforces the limits (letter.h). If it needs more slabs than the main mapping has, they
 * are mapped on demand, because address space may be limited or locked.
 *
 * The main mapping becomes writable one huge page at a time. So mlockall() and core files take only
 * what has been used. The rest reads as zeros, unless the memory is mapped twice.
 *
 * Always true: memory stays mapped until the close. Only the first word of a free block is written.
 *
 * Threads: one at a time.
 */

#define PETAL_SLAB_BYTES (UINT64_C(1) << 16)
#define PETAL_SLAB_BLOCK_BYTES_MIN 64u
#define PETAL_SLAB_SIZES 11u

struct petal_slabs {
	uint8_t *memory; /* the main mapping */
	uint8_t *shown;  /* the same memory; or its read-only view */
	uint64_t bytes;
	uint64_t used;                   /* bytes of it that were ever slabs */
	uint64_t writable;               /* bytes of it */
	struct petal_slab *table;        /* its slabs */
	struct petal_slab_chunk *chunks; /* further mappings, linked */
	struct petal_slab *vacant;       /* linked */
	struct petal_slab *partial[PETAL_SLAB_SIZES]; /* with free blocks */
	uint32_t count[PETAL_SLAB_SIZES];             /* slabs of each size */
};

/** petal_slabs_open() - as petal_letter_pool_open() */
int petal_slabs_open(uint64_t bytes, bool twice, struct petal_slabs *ret_slabs);
void petal_slabs_close(struct petal_slabs *slabs);

/**
 * petal_slabs_take() - get a block of 64 << @size bytes
 *
 * Return: NULL: the kernel refuses more memory.
 */
void *petal_slabs_take(struct petal_slabs *slabs, unsigned size);
void petal_slabs_give(struct petal_slabs *slabs, unsigned size, void *block);

#endif
