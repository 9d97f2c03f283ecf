/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_KERNEL_ROTATE_H
#define PETAL_SHM_KERNEL_ROTATE_H

#include "shm/segment.h"

/**
 * petal_segment_rotate() - map the last @bytes of a segment again, as a rotated circle
 * @by: their first byte in the file gets this offset in the mapping; less than @bytes
 *
 * The call changes only this mapping, and no content. Both numbers are multiples of the page size.
 *
 * Return: 0; -EINVAL; or an error of mmap(2), after which the segment can only be closed.
 */
int petal_segment_rotate(const struct petal_segment *segment, uint64_t bytes,
			 uint64_t by);

#endif
