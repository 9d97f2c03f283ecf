/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_CONFIG_YIELD_H
#define PETAL_CONFIG_YIELD_H

#include <stdbool.h>

/**
 * DOC: yield - offer the CPU to other threads, and learn whether one has taken it
 *
 * The kernel counts how often it took the CPU from a thread that could have gone on. A thread
 * that yields is counted only if another one ran. The count also grows when a control group has
 * used up its CPU time.
 */

struct petal_yield {
	bool counts;
	long switches; /* at the last call */
};

/**
 * petal_yield_begin() - begin to offer the CPU
 * @counts: whether to learn who has taken it, which costs a system call for each offer
 */
void petal_yield_begin(struct petal_yield *yield, bool counts);

/**
 * petal_yield_cpu() - let another thread run that waits for this CPU
 *
 * Return: whether one has run since the last call, if that is counted.
 */
bool petal_yield_cpu(struct petal_yield *yield);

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
