/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_REF_H
#define PETAL_SHM_REF_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: ref - 64-bit references to buffers in shared memory
 *
 *    bit 63     56 55                34 33                             0
 *    +------------+--------------------+--------------------------------+
 *    | segment    | generation         | offset, in units of 64 bytes   |
 *    | which of   | of the buffer,     | from the first byte of the     |
 *    | 256        | never 0            | segment's range, up to 1 TiB   |
 *    +------------+--------------------+--------------------------------+
 *
 * Processes map a segment at different addresses, so they cannot send each
 * other pointers. Instead, they send refs through rings. A ref is a number that
 * stands for a buffer. All buffers of a segment lie in one part of the segment,
 * its range. petal_ref_resolve() turns a ref into a pointer that is valid in
 * the calling process. The ref 0 stands for no buffer.
 *
 * All processes that share a segment must use the same number for this segment.
 * Each process has a private table of the segments that it has mapped.
 * petal_ref_resolve() checks a ref against this table and the segment's ledger
 * (shm/ledger.h), which shows the present buffers and their holders.
 *
 * Generation: each new buffer gets the next generation number. So
 * petal_ref_resolve() refuses an old ref whose buffer was freed, even if a new
 * buffer lies at the same offset. The generation numbers repeat after 4,194,303
 * buffers, so a very old ref may have the generation of the present buffer.
 * Even then, petal_ref_resolve() accepts the ref only in a process that holds
 * the present buffer.
 *
 * Always true: petal_ref_resolve() returns a pointer only if all the requested
 * bytes lie inside a range that this process has mapped.
 *
 * Threads: several threads may call petal_ref_resolve() with the same table at
 * the same time. While a thread changes a table, no other thread may use that
 * table.
 */

#define PETAL_REF_SEGMENTS 256u
#define PETAL_REF_UNIT_BYTES 64u
#define PETAL_REF_GENERATION_MAX ((UINT32_C(1) << 22) - 1)
#define PETAL_REF_RANGE_BYTES_MAX (UINT64_C(1) << 40)

struct petal_ref {
	uint64_t bits; /* 0: no buffer */
};

static_assert(sizeof(struct petal_ref) == 8, "layout");

struct petal_ledger;

/*
 * A segment that this process has mapped. If base is NULL, this entry of the
 * table is empty.
 */
struct petal_ref_segment {
	unsigned char *base; /* address of the first byte of the range */
	uint64_t bytes;      /* size of the mapped part of the range */
	const struct petal_ledger *ledger; /* see shm/ledger.h */
};

/* The segments that this process has mapped. A zeroed table is empty. */
struct petal_ref_table {
	struct petal_ref_segment segments[PETAL_REF_SEGMENTS];
};

/**
 * petal_ref_make() - build a ref
 * @segment: number of the segment, below PETAL_REF_SEGMENTS
 * @generation: 1 to PETAL_REF_GENERATION_MAX
 * @offset: a multiple of PETAL_REF_UNIT_BYTES, below PETAL_REF_RANGE_BYTES_MAX
 *
 * The caller must pass values in these ranges, because other values fail an
 * assertion.
 */
static inline struct petal_ref
petal_ref_make(uint32_t segment, uint32_t generation, uint64_t offset);

/** petal_ref_is_none() - whether a ref is 0, and so stands for no buffer */
static inline bool petal_ref_is_none(struct petal_ref ref);

/** petal_ref_segment() - the number of the buffer's segment, below PETAL_REF_SEGMENTS */
static inline uint32_t petal_ref_segment(struct petal_ref ref);

/** petal_ref_generation() - tells the buffer from earlier ones at its offset; 0: no buffer */
static inline uint32_t petal_ref_generation(struct petal_ref ref);

/** petal_ref_offset() - offset in the segment's range, in bytes */
static inline uint64_t petal_ref_offset(struct petal_ref ref);

/**
 * petal_ref_table_add() - add a mapped segment, so that petal_ref_resolve()
 * accepts its refs
 * @base: first byte of the range in this process, aligned to 64 bytes
 * @bytes: size of the mapped part of the range. This is less than the whole
 *	range if the caller will map more of the segment later.
 * @ledger: the segment's ledger, which this process has attached. The ledger
 *	must stay attached until the caller has removed the segment from the
 *	table.
 *
 * Return: 0.
 * -EEXIST: the table already has a segment with the number that @ledger
 * contains.
 * -EINVAL: @base is not aligned, or @bytes is 0.
 */
int petal_ref_table_add(struct petal_ref_table *table, void *base,
			uint64_t bytes, const struct petal_ledger *ledger);

/**
 * petal_ref_table_grow() - tell the table that this process has mapped more of
 * a segment's range
 * @bytes: new size of the mapped part, which must begin at the same address as
 *	before
 *
 * Return: 0.
 * -ENXIO: the table has no segment with the number @segment.
 * -EINVAL: @bytes is less than before.
 */
int petal_ref_table_grow(struct petal_ref_table *table, uint32_t segment,
			 uint64_t bytes);

/**
 * petal_ref_table_remove() - remove a segment, so that petal_ref_resolve()
 * refuses its refs
 */
void petal_ref_table_remove(struct petal_ref_table *table, uint32_t segment);

/**
 * petal_ref_resolve() - check a ref, and turn it into a pointer
 * @bytes: how many bytes the caller will access
 * @ret_pointer: address of the first byte
 *
 * Only a process that holds the buffer can resolve its refs. A process holds a
 * buffer as soon as another holder has granted the buffer to it, even before
 * petal_ledger_accept(). The pointer is valid until this process drops or
 * forwards the buffer.
 *
 * Return: 0.
 * -ENXIO: the table does not contain the segment of @ref.
 * -ERANGE: some of the bytes lie outside of the buffer, or outside of the part
 * that this process has mapped.
 * -EINVAL: the ref is zero, or its offset is not a multiple of the granule
 * size.
 * -ESTALE: the ref is to an earlier buffer, which was freed.
 * -EACCES: the buffer exists, but this process does not hold it.
 * -PETAL_ECORRUPT: the ledger is damaged, because its parts contradict each
 * other.
 */
int petal_ref_resolve(const struct petal_ref_table *table, struct petal_ref ref,
		      uint64_t bytes, void **ret_pointer);

#include "shm/ref_inl.h"

#ifdef __cplusplus
}
#endif

#endif
