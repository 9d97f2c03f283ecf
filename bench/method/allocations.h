/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_ALLOCATIONS_H
#define PETAL_BENCH_METHOD_ALLOCATIONS_H

#include <stdint.h>

/**
 * petal_allocations() - count this thread's calls of malloc() and its relatives, in all libraries
 *
 * Return: the number so far; always 0 in a build that cannot count.
 */
uint64_t petal_allocations(void);

#endif
