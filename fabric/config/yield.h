/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_CONFIG_YIELD_H
#define PETAL_CONFIG_YIELD_H

#include <sched.h>
#include <stdint.h>

/** DOC: yield - the CPU of a thread that polls */

/** petal_yield_where() - the CPU of this thread, from 1 on; 0: unknown */
static inline uint32_t petal_yield_where(void)
{
	return (uint32_t)sched_getcpu() + 1;
}

/** petal_yield_core() - keep the CPU, but briefly leave the core to its other hardware thread */
static inline void petal_yield_core(void)
{
#if defined(__x86_64__)
	__builtin_ia32_pause();
#elif defined(__aarch64__)
	__asm__ volatile("yield");
#endif
}

#endif
