/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_POLL_H
#define PETAL_FABRIC_LOG_POLL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/param.h>

#include "fabric/config/config.h"
#include "shm/clock.h"

/**
 * DOC: poll - whether a thread looks once more for its next event, or sleeps
 *
 * A sleep and the wake-up after it cost more than most messages. So after an event a thread
 * may go on looking for the next one:
 *
 *    event --> spin ... --> look, yield, look, yield ... --> the next event: begin again
 *                                                        \--> the time is over: sleep
 *
 * It spins, without a system call, only while the next event needs no other thread of its CPU.
 * poll_us of petald.conf(5) says for how long it looks. With a number the thread always looks for
 * that time. By default, auto, it keeps an account, and looks only while that is not negative:
 *
 *    + one wake-up   for each event that it finds, or would have found if it had looked
 *    - all its time  for a look-out without an event, also the time that other threads had the CPU
 *    + a little      for any time that passes, so that it tries again about once a second
 *
 * So looking never wastes much more time than it can save, whether events are rare or the CPUs are
 * busy. A burst of events soon pays the debt of a quiet time. A program in debt still spins while
 * petald does, but it never yields, because that can cost a time slice.
 *
 * With always, petald never sleeps (fabric/replica/loop/polling.h). A program cannot know that it
 * has a CPU to itself for good, so its look-outs last as long as the highest number, but without
 * yields.
 *
 * Pure. Threads: one. All zeros: nothing has happened yet.
 */

/* Long enough for a record's way to two other nodes and back. */
#define PETAL_POLL_AUTO_NS PETAL_US(100)
/* As long as a channel spins. */
#define PETAL_POLL_SPIN_NS PETAL_US(20)
#define PETAL_POLL_WAKE_UP_NS PETAL_US(10)
/* A look-out costs at most a time slice of another thread, and the credit covers a few. */
#define PETAL_POLL_COST_MAX_NS PETAL_MS(4)
#define PETAL_POLL_CREDIT_MAX_NS (4 * PETAL_POLL_COST_MAX_NS)

struct petal_poll {
	uint64_t until_ns; /* the end of the look-out; 0: there is none */
	uint64_t event_ns; /* of the last event */
	int64_t credit_ns;
	bool has_lane; /* petald spins on another CPU, and so answers at once */
};

/** petal_poll_ns() - the length of a look-out for this poll_us */
static inline uint64_t petal_poll_ns(uint16_t us)
{
	if (us == PETAL_CONFIG_POLL_ALWAYS)
		return PETAL_US(PETAL_CONFIG_POLL_US_MAX);
	return us == PETAL_CONFIG_POLL_AUTO ? PETAL_POLL_AUTO_NS : PETAL_US(us);
}

/**
 * petal_poll_begin() - an event has come, or the thread begins to wait for one
 * @us: poll_us
 */
static inline void petal_poll_begin(struct petal_poll *poll, uint16_t us,
				    uint64_t now_ns)
{
	uint64_t gap_ns = now_ns - poll->event_ns;

	/* Between threads that sleep, each gap is longer by their wake-ups. */
	if (poll->until_ns != 0 || gap_ns < 2 * PETAL_POLL_AUTO_NS)
		poll->credit_ns =
			MIN(poll->credit_ns + (int64_t)PETAL_POLL_WAKE_UP_NS,
			    (int64_t)PETAL_POLL_CREDIT_MAX_NS);
	else if (poll->credit_ns < 0)
		poll->credit_ns =
			MIN(poll->credit_ns +
				    (int64_t)(gap_ns / (PETAL_S(1) /
							PETAL_POLL_AUTO_NS)),
			    0);
	poll->event_ns = now_ns;
	poll->until_ns = us == 0 || (us == PETAL_CONFIG_POLL_AUTO &&
				     poll->credit_ns < 0 && !poll->has_lane)
				 ? 0
				 : now_ns + petal_poll_ns(us);
}

/** petal_poll_yields() - whether a program may yield after its spin. If not, the look-out ends */
static inline bool petal_poll_yields(struct petal_poll *poll, uint16_t us)
{
	if (us == PETAL_CONFIG_POLL_AUTO && poll->credit_ns < 0)
		poll->until_ns = 0;
	return poll->until_ns != 0;
}

/** petal_poll_is_on() - whether there is a look-out */
static inline bool petal_poll_is_on(const struct petal_poll *poll)
{
	return poll->until_ns != 0;
}

/**
 * petal_poll_spins() - whether a program's next look follows without a system call
 * @has_lane: petald spins for the ring on another CPU, so the wait needs no further thread
 * @has_records: they are in flight, so the wait ends by itself
 *
 * A program that spins notices no signal, and leaves its CPU to nobody.
 */
static inline bool petal_poll_spins(const struct petal_poll *poll, uint16_t us,
				    uint64_t now_ns, bool has_lane,
				    bool has_records)
{
	uint64_t ns = has_lane ? PETAL_POLL_SPIN_NS : 0;

	if (has_records && us != PETAL_CONFIG_POLL_AUTO)
		ns = us == PETAL_CONFIG_POLL_ALWAYS ? petal_poll_ns(us)
						    : PETAL_POLL_AUTO_NS;
	return now_ns < poll->until_ns && now_ns < poll->event_ns + ns;
}

/**
 * petal_poll_goes_on() - whether to look once more
 *
 * Return: false: sleep until the next event. The call then returns false until the next begin.
 */
static inline bool petal_poll_goes_on(struct petal_poll *poll, uint16_t us,
				      uint64_t now_ns)
{
	if (now_ns < poll->until_ns || poll->until_ns == 0)
		return poll->until_ns != 0;
	poll->until_ns = 0;
	if (us == PETAL_CONFIG_POLL_AUTO)
		poll->credit_ns -= (int64_t)MIN(now_ns - poll->event_ns,
						PETAL_POLL_COST_MAX_NS);
	return false;
}

#endif
