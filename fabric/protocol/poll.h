/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_POLL_H
#define PETAL_FABRIC_PROTOCOL_POLL_H

#include <stdbool.h>
#include <stdint.h>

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
 * that time. By default, auto, it looks only where that pays. Each event that it finds saves a
 * wake-up, and earns that time as credit. A look-out without an event costs all its time, including
 * that in which other threads had the CPU. If the credit does not cover that, there is a pause, in
 * which the thread sleeps at once. Each pause is twice as long as the last one, up to
 * PETAL_POLL_PAUSE_MAX_NS, and each covered look-out halves it.
 *
 * So with auto a thread that looks in vain, or beside busy programs, soon does so once a second.
 *
 * With always, petald never sleeps (fabric/replica/polling.h). A program cannot know that it has a
 * CPU to itself for good, so its look-outs last as long as the highest number, but without yields.
 *
 * Pure. Threads: one. All zeros: nothing has happened yet.
 *
 * Source: the pauses work like the adaptive halt polling of KVM.
 */

/* Long enough for a record's way to two other nodes and back. */
#define PETAL_POLL_AUTO_NS PETAL_US(100)
/* As long as a channel spins. */
#define PETAL_POLL_SPIN_NS PETAL_US(20)
#define PETAL_POLL_WAKE_UP_NS PETAL_US(10)
/* Enough for a few time slices of other threads. */
#define PETAL_POLL_CREDIT_MAX_NS PETAL_MS(10)
#define PETAL_POLL_PAUSE_MIN_NS PETAL_MS(1)
#define PETAL_POLL_PAUSE_MAX_NS PETAL_S(1)

struct petal_poll {
	uint64_t until_ns; /* the end of the look-out; 0: there is none */
	uint64_t event_ns; /* its beginning */
	uint64_t credit_ns;
	uint64_t rest_ns;  /* the end of the pause */
	uint64_t pause_ns; /* its length */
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
	if (poll->until_ns != 0 && poll->credit_ns < PETAL_POLL_CREDIT_MAX_NS)
		poll->credit_ns += PETAL_POLL_WAKE_UP_NS;
	poll->event_ns = now_ns;
	poll->until_ns = us == 0 || (us == PETAL_CONFIG_POLL_AUTO &&
				     now_ns < poll->rest_ns)
				 ? 0
				 : now_ns + petal_poll_ns(us);
}

/** petal_poll_resume() - end a pause, because petald spins for the ring, and will answer at once */
static inline void petal_poll_resume(struct petal_poll *poll)
{
	poll->rest_ns = 0;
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
	uint64_t cost_ns = now_ns - poll->event_ns;

	if (now_ns < poll->until_ns || poll->until_ns == 0)
		return poll->until_ns != 0;
	poll->until_ns = 0;
	if (us != PETAL_CONFIG_POLL_AUTO)
		return false;
	if (cost_ns <= poll->credit_ns) {
		poll->credit_ns -= cost_ns;
		poll->pause_ns /= 2;
		return false;
	}
	poll->credit_ns = 0;
	poll->pause_ns *= 2;
	if (poll->pause_ns < PETAL_POLL_PAUSE_MIN_NS)
		poll->pause_ns = PETAL_POLL_PAUSE_MIN_NS;
	if (poll->pause_ns > PETAL_POLL_PAUSE_MAX_NS)
		poll->pause_ns = PETAL_POLL_PAUSE_MAX_NS;
	poll->rest_ns = now_ns + poll->pause_ns;
	return false;
}

#endif
