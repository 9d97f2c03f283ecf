/* SPDX-License-Identifier: Apache-2.0 */

/*
 * A thread that holds a lock cannot be cancelled, and its signals wait (signal.c).
 * Only a handler without a relay can still leave it by longjmp() or the like. A
 * lock's word names its holder, so the hooks of such calls can release it.
 */

#include <linux/futex.h>
#include <pthread.h>

#include "rings/socket/private.h"

#define WAITERS 1u
#define DEPTH 3 /* the process, a link, and a second link */

_Thread_local int lock_depth;
static _Thread_local lock_t *wanted[DEPTH];
static _Thread_local uint32_t me;
static _Thread_local int cancel_type; /* the program's */

static void enter(lock_t *lock)
{
	static struct petal_u32 threads;
	int type = PTHREAD_CANCEL_DEFERRED;

	/* No call under a lock is a cancellation point. */
	if (!lock_depth)
		pthread_setcanceltype(PTHREAD_CANCEL_DEFERRED, &type);
	lock_depth++;
	petal_compiler_fence(PETAL_SEQ_CST(ABANDON));
	if (lock_depth == 1)
		cancel_type = type;
	wanted[lock_depth - 1] = lock;
	petal_compiler_fence(PETAL_SEQ_CST(ABANDON));
	while (!me)
		me = petal_add(&threads, 2, PETAL_SEQ_CST(LOCK));
}

static void leave(void)
{
	int type = cancel_type;

	petal_compiler_fence(PETAL_SEQ_CST(ABANDON));
	if (--lock_depth)
		return;
	petal_compiler_fence(PETAL_SEQ_CST(ABANDON));
	if (PEEK(signal_held))
		signal_release();
	if (type != PTHREAD_CANCEL_DEFERRED)
		pthread_setcanceltype(type, NULL);
}

bool lock_try(lock_t *lock)
{
	uint32_t word = 0;

	enter(lock);
	if (petal_cas(lock, &word, me, PETAL_SEQ_CST(LOCK)))
		return true;
	leave();
	return false;
}

void lock_take(lock_t *lock)
{
	/* A new seccomp filter may keep the holder from waking us. */
	static const struct timespec recheck = { .tv_nsec = 100 * MS };
	uint32_t word = 0;

	enter(lock);
	for (int i = 0; i < 100; i++, word = 0) {
		if (petal_cas(lock, &word, me, PETAL_SEQ_CST(LOCK)))
			return;
		spin_pause();
	}
	while (!petal_cas(lock, &word, me | WAITERS, PETAL_SEQ_CST(LOCK))) {
		if (petal_cas(lock, &word, word | WAITERS, PETAL_SEQ_CST(LOCK)))
			KERNEL(futex, lock, FUTEX_WAIT_PRIVATE, word | WAITERS,
			       &recheck);
		word = 0;
	}
}

void lock_drop(lock_t *lock)
{
	/* A longjmp() within a signal handler has released it already. */
	if (!lock_depth)
		return;
	if (petal_swap(lock, 0, PETAL_SEQ_CST(LOCK)) & WAITERS)
		KERNEL(futex, lock, FUTEX_WAKE_PRIVATE, 1);
	leave();
}

/* The interrupted call may have left a link's counts wrong, so its rings end. */
void lock_abandon(void)
{
	while (lock_depth) {
		lock_t *lock = wanted[lock_depth - 1];

		if (lock &&
		    (petal_load(lock, PETAL_SEQ_CST(LOCK)) & ~WAITERS) == me) {
			struct link *link = (struct link *)(void *)lock;

			if ((uintptr_t)lock - (uintptr_t)links <
				    sizeof(links) &&
			    link_slot(link)) {
				link->counts_reads = false;
				link_end(link, PETAL_SOCKET_UNSEEN);
			}
			petal_store(lock, 0, PETAL_SEQ_CST(LOCK));
		}
		if (lock)
			KERNEL(futex, lock, FUTEX_WAKE_PRIVATE, INT32_MAX);
		leave();
	}
	if (PEEK(signal_held))
		signal_release();
}
