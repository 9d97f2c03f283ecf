/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_EXPLORE_FUTEX_H
#define PETAL_EXPLORE_FUTEX_H

#include <errno.h>
#include <linux/futex.h>
#include <linux/membarrier.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "tests/proofs/explore/explore.h"

/**
 * DOC: futex - the kernel's part of a doorbell, for the explorer
 *
 * A futex is a queue under a lock: whoever takes the lock later knows what was done
 * under it before. Of membarrier(2) the explorer knows what it does. Included by one
 * source file of a model, because it replaces libc's syscall().
 */

/* The lock of the kernel's queue, in the model's shared memory. */
static struct petal_u64 *futex_lock(void);

/* A part of the model's state, so setup makes it before every run. */
struct futex_state {
	bool refuses; /* membarrier is not allowed here */
	bool queued[EXPLORE_THREADS_MAX];
	bool naps[EXPLORE_THREADS_MAX];
	/* Instead of @naps: whether a sleep with this end is a nap, and is over now. */
	bool (*is_nap)(const struct timespec *until);
};

static struct futex_state *futex_state(void);

/*
 * A nap is over at once, for nothing may rely on its being long. The bound of
 * a sleeper whose barrier was refused never comes, for with a ringer that
 * fences nothing may rely on that.
 */
static long futex_wait(struct petal_u32 *word, uint32_t value)
{
	unsigned self = explore_self();

	petal_add(futex_lock(), 1, EXPLORE_ACQ_REL);
	futex_state()->queued[self] = true;
	if (petal_load(word, PETAL_RELAXED) != value) {
		futex_state()->queued[self] = false;
		errno = EAGAIN;
		return -1;
	}
	if (futex_state()->naps[self]) {
		futex_state()->queued[self] = false;
		errno = ETIMEDOUT;
		return -1;
	}
	if (futex_state()->queued[self])
		explore_park();
	return 0;
}

static long futex_wake(uint32_t count)
{
	long woken = 0;

	petal_add(futex_lock(), 1, EXPLORE_ACQ_REL);
	for (unsigned i = 0; i < EXPLORE_THREADS_MAX && woken < count; i++) {
		if (!futex_state()->queued[i])
			continue;
		futex_state()->queued[i] = false;
		explore_unpark(i);
		woken++;
	}
	return woken;
}

static long barrier(void)
{
	if (futex_state()->refuses) {
		errno = EPERM;
		return -1;
	}
	explore_membarrier();
	return 0;
}

/* In place of libc's. */
long syscall(long number, ...)
{
	struct petal_u32 *word;
	va_list arguments;
	uint32_t value;
	int operation;

	va_start(arguments, number);
	if (number == SYS_membarrier) {
		operation = va_arg(arguments, int);
		va_end(arguments);
		return operation == MEMBARRIER_CMD_QUERY ? 0 : barrier();
	}
	word = va_arg(arguments, struct petal_u32 *);
	operation = va_arg(arguments, int);
	value = va_arg(arguments, uint32_t);
	if (operation != FUTEX_WAKE && futex_state()->is_nap)
		futex_state()->naps[explore_self()] = futex_state()->is_nap(
			va_arg(arguments, const struct timespec *));
	va_end(arguments);
	return operation == FUTEX_WAKE ? futex_wake(value)
				       : futex_wait(word, value);
}

#endif
