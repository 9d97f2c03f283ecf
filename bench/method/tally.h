/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_TALLY_H
#define PETAL_BENCH_METHOD_TALLY_H

#include <stdint.h>

/**
 * DOC: tally - the system calls or instructions of processes, which the kernel counts
 *
 * Each thread gets a counter of the tracepoint raw_syscalls:sys_enter. Unlike ptrace(2), that stops
 * no process, so the processes wake each other as usual. It needs tracefs, and usually root.
 * Instructions need the counters of the CPU, which many virtual machines lack.
 */

#define TALLY_THREADS_MAX 64u

enum petal_tally_event {
	PETAL_TALLY_CALLS,
	PETAL_TALLY_INSTRUCTIONS, /* in user space */
};

/* A tally begins as zeros, apart from its event. */
struct petal_tally {
	enum petal_tally_event event;
	unsigned count;
	int fds[TALLY_THREADS_MAX];
};

/* Counts in the threads that @pid has now, and in those that they start. Returns 0, or -errno. */
int petal_tally_add(struct petal_tally *tally, int pid);
/* Returns the sum so far. */
uint64_t petal_tally_read(const struct petal_tally *tally);
void petal_tally_close(struct petal_tally *tally);

#endif
