#include "rings/doorbell.h"

#include <errno.h>
#include <linux/futex.h>
#include <stddef.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "rings/waiter.h"
#include "shm/clock.h"
#include "shm/kernel/calls.h"

/*
 * Arm makes armed odd. A ringer that sees this advances the sequence, and wakes
 * sleepers. Then it makes armed even again, by a swap from the number that it
 * saw.
 *
 * These things may happen in between:
 * - Another waiter arms after the ringer has looked at armed. Then armed has
 *   another number, the ringer's swap fails, and the next ring looks again. If
 *   armed were a plain flag, the ringer would clear an arm that it has not
 *   answered.
 * - Another waiter arms before the ringer has looked, and tries to sleep only
 *   after the wake. The kernel refuses this sleep, because the ringer has
 *   advanced the sequence since the waiter loaded it.
 * - The ringer has woken as many sleepers as it was asked to. Then others may
 *   still sleep, so armed stays odd.
 * - The ringer makes the condition true, looks at armed, and goes on, all
 *   during an arm. Its CPU may hold the store back, so that the waiter finds
 *   the condition false. Before a nap nothing prevents this, although arm waits
 *   for a moment. Then the nap ends. The next arm finds that the last one was
 *   not answered, and runs the heavy half.
 */

/* The longest sleep if the kernel has refused the heavy half, or futex_waitv(2). */
#define RECHECK_NS PETAL_MS(1)

/* An entry of futex_waitv(2), which the headers of Linux before 5.16 lack. */
#define FUTEX_WAIT_32_BITS 2
struct futex_wait {
	uint64_t val;
	uint64_t uaddr;
	uint32_t flags;
	uint32_t reserved;
};

struct petal_u32 petal_doorbell_recheck;

static long futex(struct petal_u32 *word, int operation, uint32_t value,
		  const struct timespec *deadline)
{
	/* FUTEX_PRIVATE would not wake waiters in other processes. */
	return syscall(SYS_futex, word, operation, value, deadline, NULL,
		       FUTEX_BITSET_MATCH_ANY);
}

/* The lowest bit of arm's result. The sequence itself is always even. */
#define NAP UINT32_C(1)

/*
 * Bits of armed. The higher bits are a number, so that no two arms look alike.
 */
#define ARMED UINT32_C(1)
#define PAID UINT32_C(2)
#define NUMBER UINT32_C(4)

/* How long arm waits before a nap, in ticks: about a microsecond. */
#define DWELL_TICKS 2048u

/* Marks the doorbell as armed. Return: the previous value of armed. */
static uint32_t announce(struct petal_doorbell *doorbell)
{
	/*
	 * [ARM] Release: the sequence was loaded before. So a ringer that
	 * answers this arm advances the sequence from that value. Acquire: if
	 * armed is marked as paid for, this thread sees everything that the
	 * heavy half has made visible.
	 *
	 * The number changes first, and then the bit. A loop that changes both
	 * by one compare-and-swap could be kept busy forever by a faulty
	 * process.
	 */
	uint32_t was = petal_add(&doorbell->armed, NUMBER, PETAL_ACQ_REL(ARM));

	petal_or(&doorbell->armed, ARMED, PETAL_ACQ_REL(ARM));
	return was;
}

/*
 * Waits until the stores of a ringer that has just missed the arm are visible.
 */
static void dwell(void)
{
	uint64_t begin = petal_waiter_ticks();

	do
		petal_waiter_pause();
	while (petal_waiter_ticks() - begin < DWELL_TICKS);
}

/* Runs the heavy half, unless a thread did so after armed became odd. */
static void pay(struct petal_doorbell *doorbell, uint32_t was)
{
	uint32_t armed = (was + NUMBER) | ARMED;

	if (was & PAID)
		return;
	/*
	 * [WAKE] If a ringer has missed this arm, its stores are visible after
	 * this.
	 */
	if (petal_barrier_heavy() != 0) {
		petal_store(&petal_doorbell_recheck, 1, PETAL_RELAXED);
		return;
	}
	/*
	 * Mark only this arm as paid for. If armed has changed, the next arm
	 * has to pay.
	 */
	petal_cas(&doorbell->armed, &armed, armed | PAID, PETAL_RELAXED);
}

/* Return: true if the sleep has to be a nap. */
static bool arm(struct petal_doorbell *doorbell)
{
	uint32_t was = announce(doorbell);

	if (was & ARMED)
		pay(doorbell, was);
	else
		dwell();
	return !(was & ARMED);
}

static uint32_t sequence_load(struct petal_doorbell *doorbell)
{
	/*
	 * [SEEN] Acquire: the caller tests its condition after this load. So it
	 * finds all that was true before the last ring.
	 */
	uint32_t seen = petal_load(&doorbell->sequence, PETAL_ACQUIRE(SEEN));

	/*
	 * The sequence is odd only if a faulty process has written to it. Then
	 * the kernel would refuse every sleep.
	 */
	if (seen & NAP) {
		petal_add(&doorbell->sequence, 1, PETAL_RELAXED);
		/* [SEEN] Acquire: as above. */
		seen = petal_load(&doorbell->sequence, PETAL_ACQUIRE(SEEN));
	}
	return seen;
}

uint32_t petal_doorbell_arm(struct petal_doorbell *doorbell)
{
	uint32_t seen = sequence_load(doorbell);

	return arm(doorbell) ? seen | NAP : seen;
}

uint32_t petal_doorbell_arm_timed(struct petal_doorbell *doorbell)
{
	uint32_t seen = sequence_load(doorbell);

	if (!(announce(doorbell) & ARMED))
		dwell();
	return seen;
}

int petal_doorbell_arm_fd(struct petal_doorbell *doorbell)
{
	bool is_nap = arm(doorbell);

	return is_nap || petal_load(&petal_doorbell_recheck, PETAL_RELAXED)
		       ? PETAL_DOORBELL_NAP_MS
		       : -1;
}

/*
 * Finds the arm to answer, and advances the sequence. Return: false if the
 * doorbell is not armed, perhaps because another ringer was faster. Then all
 * sleepers were woken. A thread that arms later tests its condition after that,
 * or naps.
 */
static bool answer(struct petal_doorbell *doorbell, uint32_t *ret_armed)
{
	/*
	 * [ARM] Acquire: the waiter loaded the sequence before this thread
	 * changes it.
	 */
	uint32_t armed = petal_load(&doorbell->armed, PETAL_ACQUIRE(ARM));

	if (!(armed & ARMED))
		return false;
	/*
	 * [SEEN] Release: a waiter that sees this number also sees its
	 * condition as true.
	 */
	petal_add(&doorbell->sequence, 2, PETAL_RELEASE(SEEN));
	*ret_armed = armed;
	return true;
}

static void disarm_from(struct petal_doorbell *doorbell, uint32_t armed)
{
	/*
	 * Relaxed: if another ringer sees the old value, it only makes a
	 * needless system call. The number changes, as in arm. Otherwise
	 * another thread's arm, halfway done, could restore the old value, and
	 * would then count as paid for.
	 */
	petal_cas(&doorbell->armed, &armed, (armed & ~(ARMED | PAID)) + NUMBER,
		  PETAL_RELAXED);
}

void petal_doorbell_disarm(struct petal_doorbell *doorbell)
{
	disarm_from(doorbell, petal_load(&doorbell->armed, PETAL_RELAXED));
}

/*
 * Converts a deadline for the kernel: 0, or none, becomes NULL. The call
 * shortens the sleep if it is a nap, or if the heavy half was refused. Return:
 * true if the sleep ends before the caller's deadline, so that its end is no
 * timeout.
 */
static bool bound(uint64_t deadline_ns, bool is_nap, struct timespec *moment,
		  const struct timespec **ret_moment)
{
	bool ours = false;

	if (is_nap || petal_load(&petal_doorbell_recheck, PETAL_RELAXED)) {
		uint64_t soon_ns =
			petal_clock_now_ns() +
			(is_nap ? PETAL_DOORBELL_NAP_NS : RECHECK_NS);

		ours = deadline_ns == 0 || soon_ns < deadline_ns;
		deadline_ns = ours ? soon_ns : deadline_ns;
	}
	*moment = petal_clock_timespec(deadline_ns);
	*ret_moment = deadline_ns ? moment : NULL;
	return ours;
}

/* Converts the result of a sleep for the caller. */
static int slept(long outcome, bool bound_is_ours)
{
	if (outcome >= 0)
		return 0;
	switch (errno) {
	case EAGAIN: /* the doorbell rang after the arm */
	case EINTR:
		return 0;
	case ETIMEDOUT:
		return bound_is_ours ? 0 : 1;
	default:
		return -errno;
	}
}

int petal_doorbell_wait(struct petal_doorbell *doorbell, uint32_t seen,
			uint64_t deadline_ns)
{
	const struct timespec *until;
	struct timespec moment;
	bool ours = bound(deadline_ns, seen & NAP, &moment, &until);

	return slept(futex(&doorbell->sequence, FUTEX_WAIT_BITSET, seen & ~NAP,
			   until),
		     ours);
}

/*
 * Without futex_waitv(2), a thread can sleep on only one word. So it sleeps at the first doorbell,
 * and checks the others between short sleeps. Return: as that call.
 */
static long wait_in_turns(struct petal_doorbell *const *doorbells,
			  const uint32_t *seen, unsigned count,
			  const struct timespec *until)
{
	uint64_t end_ns = until ? PETAL_S((uint64_t)until->tv_sec) +
					  (uint64_t)until->tv_nsec
				: UINT64_MAX;

	for (;;) {
		uint64_t soon_ns = count > 1 ? petal_clock_now_ns() + RECHECK_NS
					     : end_ns;
		struct timespec soon = petal_clock_timespec(soon_ns);
		long outcome;

		for (unsigned i = 1; i < count; i++) {
			if (petal_load(&doorbells[i]->sequence,
				       PETAL_RELAXED) != (seen[i] & ~NAP))
				return 0;
		}
		outcome = futex(&doorbells[0]->sequence, FUTEX_WAIT_BITSET,
				seen[0] & ~NAP,
				soon_ns < end_ns ? &soon : until);
		if (outcome >= 0 || errno != ETIMEDOUT || soon_ns >= end_ns)
			return outcome;
	}
}

int petal_doorbell_wait_many(struct petal_doorbell *const *doorbells,
			     const uint32_t *seen, unsigned count,
			     uint64_t deadline_ns)
{
	struct futex_wait waits[PETAL_DOORBELL_MANY_MAX];
	const struct timespec *until;
	struct timespec moment;
	bool is_nap = false;
	long outcome;
	bool ours;

	if (count == 0 || count > PETAL_DOORBELL_MANY_MAX)
		return -EINVAL;
	for (unsigned i = 0; i < count; i++) {
		is_nap = is_nap || (seen[i] & NAP);
		waits[i] = (struct futex_wait){
			.val = seen[i] & ~NAP,
			.uaddr = (uintptr_t)&doorbells[i]->sequence,
			.flags = FUTEX_WAIT_32_BITS,
		};
	}
	ours = bound(deadline_ns, is_nap, &moment, &until);
	outcome = syscall(SYS_futex_waitv, waits, count, 0, until,
			  CLOCK_MONOTONIC);
	if (outcome < 0 && (errno == ENOSYS || errno == EPERM))
		outcome = wait_in_turns(doorbells, seen, count, until);
	return slept(outcome, ours);
}

void petal_doorbell_wake(struct petal_doorbell *doorbell, uint32_t count)
{
	int saved = errno;
	uint32_t armed;
	long woken;

	if (!answer(doorbell, &armed))
		return;
	woken = futex(&doorbell->sequence, FUTEX_WAKE,
		      count < PETAL_DOORBELL_ALL ? count : PETAL_DOORBELL_ALL,
		      NULL);
	if (woken >= 0 && woken < (long)count)
		disarm_from(doorbell, armed);
	errno = saved;
}

void petal_doorbell_wake_fd(struct petal_doorbell *doorbell, int fd)
{
	int saved = errno;
	uint32_t armed;

	if (!answer(doorbell, &armed))
		return;
	/*
	 * If the eventfd is too full for a write, it is readable, and that is
	 * enough. After any other failure armed stays set, so that the next
	 * ring tries again.
	 */
	if (eventfd_write(fd, 1) == 0 || errno == EAGAIN)
		disarm_from(doorbell, armed);
	errno = saved;
}
