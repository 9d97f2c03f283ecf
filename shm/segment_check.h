/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_SEGMENT_CHECK_H
#define PETAL_SHM_SEGMENT_CHECK_H

#include "shm/segment.h"

/* Functions that both segment.c and segment_check.c need. */

#define SEGMENT_HUGE_2M_BYTES (UINT64_C(2) << 20)
#define SEGMENT_HUGE_1G_BYTES (UINT64_C(1) << 30)

uint64_t segment_page_bytes(void);

uint64_t segment_round_up(uint64_t bytes, uint64_t unit);

/*
 * Returns the size of the header of a segment with up to @extents extents. If
 * the segment can grow, the header includes the table of extents.
 */
uint64_t segment_header_bytes(uint64_t extents);

uint32_t segment_header_crc(const struct petal_segment_header *header);

/*
 * Estimates whether @bytes of memory in plain pages are free on the NUMA nodes
 * @nodes. If @nodes is 0, all nodes count. Return: 0: there is probably enough
 * memory; -ENOMEM: there is not.
 */
int segment_memory_check(uint64_t nodes, uint64_t bytes);

/* The estimate behind segment_memory_check(), in bytes. UINT64_MAX: it is not known. */
uint64_t segment_memory_left(uint64_t nodes);

/*
 * Makes all checks of petal_segment_attach(), but does not map the segment.
 * @owner_uid is the user that must own the file; NULL: the segment must be a
 * sealed memfd, of any user. The call sets all fields of @ret_segment except
 * base and fd.
 */
int segment_check(int fd, bool writable, const uint32_t *owner_uid,
		  struct petal_segment *ret_segment);

#endif
