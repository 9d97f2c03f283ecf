/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_DOORBELL_H
#define PETAL_RINGS_DOORBELL_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "shm/atomic.h"
#include "shm/barrier.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: doorbell - wake up a thread of any process that sleeps until a condition is true
 *
 *    byte 0      4           8
 *    +-----------+-----------+
 *    | sequence  | armed     |    anywhere in shared memory, zeroed, best on a
 *    | 2 x rings | 4n + bits |    cache line of its own
 *    +-----------+-----------+
 *
 * A thread that waits (the waiter) arms the doorbell before it sleeps, and another thread (the
 * ringer) rings the doorbell to wake the waiter. A doorbell is an event count on a futex, and
 * carries no data. So the waiter must itself test the condition for which it waits, for example
 * "there is a message". The two sides must do these steps in this order:
 *
 *    waiter                               ringer
 *    seen = arm(db)                       make the condition true
 *    if the condition is true: go on      ring(db, count)
 *    wait(db, seen, deadline), then test again, and maybe arm again
 *
 * Always true: after the doorbell has rung, a waiter that follows these steps finds its condition
 * true at once, or within PETAL_DOORBELL_NAP_NS. The delay happens only if the ringer rings at the
 * moment at which the waiter arms the doorbell.
 *
 * Costs: while no thread sleeps, petal_doorbell_ring() only loads a word that seldom changes. In a
 * process that has not called petal_barrier_enroll() (shm/barrier.h), petal_doorbell_ring() also
 * executes a memory fence. Before a long sleep, the waiter calls petal_barrier_heavy(), which takes
 * one microsecond on some machines, and fifty on a virtual machine. So the waiter's first sleep is
 * a nap: a sleep without petal_barrier_heavy(), for at most PETAL_DOORBELL_NAP_NS.
 *
 * The word "armed" contains two bits and a number. The lowest bit is set while a thread may be
 * sleeping. The second bit is set when petal_barrier_heavy() has run since the lowest bit was set.
 *
 * Concurrency: any number of threads and processes may call all functions at the same time. But
 * petal_doorbell_disarm(), petal_doorbell_arm_fd() and petal_doorbell_ring_fd() are only for
 * doorbells with a single waiter, because other waiters could miss a wake-up.
 *
 * Ordering (shm/atomic.h explains the notation; ring() is petal_doorbell_ring()):
 *    [WAKE]   before a long sleep, the waiter stores "armed", calls petal_barrier_heavy(), and then
 *             tests its condition <-> the ringer makes the condition true, calls
 *             petal_barrier_light(), and then loads "armed": at least one of the two sees the store
 *             of the other. A waiter that finds the second bit of "armed" set also sees the stores
 *             that petal_barrier_heavy() has made visible, and need not repeat the call
 *    [ARM]    arm() loads the sequence, and then stores "armed" (release) -> ring() loads "armed"
 *             (acquire), and then increases the sequence: the new value differs from the value that
 *             the waiter has loaded, so the kernel does not let the waiter sleep
 *    [SEEN]   ring() increases the sequence (release) -> arm() loads the sequence (acquire): a
 *             waiter that sees the new value also finds its condition true
 *
 * Crash:
 *  - If a ringer dies before it has woken the waiter, the waiter may continue to sleep. So the
 *    process that proves the ringer's death must ring the doorbell.
 *  - If several threads sleep, a ringer may wake only one of them. If this thread dies before it
 *    has done its work, the process that proves its death must ring the doorbell, to wake another
 *    thread.
 *
 * Trust: a faulty process may ring without a reason, never ring, or write any value to the
 * doorbell. If the waiter passes a deadline to petal_doorbell_wait(), a faulty process can only
 * delay the waiter, because the waiter tests its condition itself.
 *
 * Sources: futex(2), and Vyukov's event count. In liburcu, the thread that is about to sleep also
 * executes the fence for both sides, by membarrier(2).
 */

/* If petal_doorbell_ring() gets this number as @count, it wakes all waiters. */
#define PETAL_DOORBELL_ALL UINT32_C(0x7fffffff)

/* The longest nap; rings/README.md gives the reason for this value. */
#define PETAL_DOORBELL_NAP_MS 5
#define PETAL_DOORBELL_NAP_NS (PETAL_DOORBELL_NAP_MS * UINT64_C(1000000))

/*
 * The largest number of doorbells for which a thread can wait at the same time: a limit of the
 * kernel.
 */
#define PETAL_DOORBELL_MANY_MAX 128u

struct petal_doorbell {
	/* rises by 2 each time a ringer finds the doorbell armed */
	struct petal_u32 sequence;
	struct petal_u32 armed; /* two bits and a number: see above */
};

static_assert(sizeof(struct petal_doorbell) == 8, "layout");
static_assert(__builtin_offsetof(struct petal_doorbell, armed) == 4, "layout");

/**
 * petal_doorbell_arm() - announce that the caller is about to sleep
 *
 * The caller must test its condition after this call, and before it sleeps.
 *
 * Return: a number for petal_doorbell_wait().
 */
uint32_t petal_doorbell_arm(struct petal_doorbell *doorbell);

/**
 * petal_doorbell_arm_timed() - as petal_doorbell_arm(), but never interrupt other CPUs
 *
 * The call omits petal_barrier_heavy(), so a ringer may miss the arm. The caller must give each
 * sleep a deadline, and should test its condition again PETAL_DOORBELL_NAP_NS after the first arm
 * that has returned this number. Since 0.4.0.
 *
 * Return: a number for petal_doorbell_wait().
 */
uint32_t petal_doorbell_arm_timed(struct petal_doorbell *doorbell);

/**
 * petal_doorbell_arm_fd() - as petal_doorbell_arm(), for a waiter that sleeps in epoll_wait(2)
 *
 * Return: the longest timeout that the caller may pass to epoll_wait(2), in milliseconds; -1: no
 * limit.
 */
int petal_doorbell_arm_fd(struct petal_doorbell *doorbell);

/**
 * petal_doorbell_disarm() - announce that the caller will not sleep, because its condition is true
 *
 * This call is optional, but without it, the next petal_doorbell_ring() makes an unnecessary system
 * call.
 */
void petal_doorbell_disarm(struct petal_doorbell *doorbell);

/**
 * petal_doorbell_wait() - sleep until the doorbell rings
 * @seen: result of petal_doorbell_arm()
 * @deadline_ns: time at which the wait ends at the latest, by petal_clock_now_ns(); 0: no deadline
 *
 * If the doorbell has rung since petal_doorbell_arm(), the call returns at once. The caller must
 * test its condition again after each return.
 *
 * Return: 0: the doorbell rang, the nap has ended, or the thread got a signal.
 * 1: the deadline has passed.
 * < 0: an error of futex(2).
 */
int petal_doorbell_wait(struct petal_doorbell *doorbell, uint32_t seen,
			uint64_t deadline_ns);

/**
 * petal_doorbell_wait_many() - sleep until one of several doorbells rings
 * @doorbells: the doorbells. Before this call, the caller must arm each doorbell, and test its
 *	condition.
 * @seen: for each doorbell, the result of petal_doorbell_arm()
 * @count: 1 to PETAL_DOORBELL_MANY_MAX
 * @deadline_ns: as for petal_doorbell_wait()
 *
 * Before Linux 5.16, only the first doorbell wakes at once; the others are checked each 1 ms.
 *
 * Return: 0: one of the doorbells rang, a nap has ended, or the thread got a signal. The caller
 * must test all conditions again.
 * 1: the deadline has passed.
 * -EINVAL: @count is out of range.
 * Other errors come from futex_waitv(2).
 */
int petal_doorbell_wait_many(struct petal_doorbell *const *doorbells,
			     const uint32_t *seen, unsigned count,
			     uint64_t deadline_ns);

/**
 * petal_doorbell_ring() - wake waiting threads, after their condition has become true
 * @count: largest number of threads to wake, or PETAL_DOORBELL_ALL
 *
 * Use PETAL_DOORBELL_ALL even if only one thread can sleep. With a smaller @count, the next call
 * may make an unnecessary system call.
 */
static inline void petal_doorbell_ring(struct petal_doorbell *doorbell,
				       uint32_t count);

/**
 * petal_doorbell_ring_fd() - as petal_doorbell_ring(), for a waiter that sleeps in epoll_wait(2)
 * @fd: the waiter's eventfd, non-blocking
 *
 * The waiter must do these steps in a loop:
 *  1. Call petal_doorbell_arm_fd(), and test the condition.
 *  2. If the condition is true, call petal_doorbell_disarm(), and do the work.
 *  3. If the condition is false, call epoll_wait() for the eventfd and all other descriptors of the
 *     program. The timeout must not exceed the result of petal_doorbell_arm_fd().
 *  4. Read the eventfd if it is readable.
 */
static inline void petal_doorbell_ring_fd(struct petal_doorbell *doorbell,
					  int fd);

#include "rings/doorbell_inl.h"

#ifdef __cplusplus
}
#endif

#endif
