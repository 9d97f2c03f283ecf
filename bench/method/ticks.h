/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_TICKS_H
#define PETAL_BENCH_METHOD_TICKS_H

#include <stdint.h>

#include "shm/clock.h"

/**
 * DOC: ticks - the processor's counter, for samples of less than a microsecond
 *
 * A reading of the system's clock costs as much as the transfer of a cache line.
 */

static inline uint64_t petal_ticks(void)
{
#if defined(__x86_64__)
	return __builtin_ia32_rdtsc();
#else
	return petal_clock_now_ns();
#endif
}

/** petal_ticks_calibrate() - measure the nanoseconds of a tick, which takes 20 ms */
static inline double petal_ticks_calibrate(void)
{
	uint64_t start_ns = petal_clock_now_ns();
	uint64_t start = petal_ticks();

	while (petal_clock_now_ns() - start_ns < PETAL_MS(20))
		;
	return (double)(petal_clock_now_ns() - start_ns) /
	       (double)(petal_ticks() - start);
}

#endif
