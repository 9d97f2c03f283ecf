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
 * may go on looking for the next one. Between two looks the thread offers its CPU to others:
 *
 *    event --> begin --> look, yield, look, yield ... --> the next event: begin again
 *                                                    \--> the time is over: sleep
 *
 * poll_us of petald.conf(5) says for how long. With a number the thread always looks for that
 * time. By default, auto, it looks only where that pays:
 *
 *  - The look-out ends at once when another thread wants the CPU (fabric/config/yield.h).
 *  - After a look-out without an event, or one that ended for others, there is a pause. The
 *    thread sleeps at once until the pause is over. Each such look-out doubles the pause, up
 *    to PETAL_POLL_PAUSE_MAX_NS, and each look-out with an event halves it.
 *
 * So with auto a thread that looks in vain, or on a busy machine, soon does so for at most 100
 * us in a second.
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
#define PETAL_POLL_PAUSE_MIN_NS PETAL_MS(1)
#define PETAL_POLL_PAUSE_MAX_NS PETAL_S(1)

struct petal_poll {
	uint64_t until_ns; /* the end of the look-out; 0: there is none */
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
	if (us != PETAL_CONFIG_POLL_AUTO) {
		poll->until_ns = us == 0 ? 0 : now_ns + petal_poll_ns(us);
		return;
	}
	if (poll->until_ns != 0)
		poll->pause_ns /= 2;
	if (poll->until_ns != 0 || now_ns >= poll->rest_ns)
		poll->until_ns = now_ns + PETAL_POLL_AUTO_NS;
}

/** petal_poll_is_on() - whether there is a look-out */
static inline bool petal_poll_is_on(const struct petal_poll *poll)
{
	return poll->until_ns != 0;
}

/**
 * petal_poll_goes_on() - whether to look once more
 * @wanted: another thread has run on this CPU since the last look
 *
 * Return: false: sleep until the next event. The call then returns false until the next begin.
 */
static inline bool petal_poll_goes_on(struct petal_poll *poll, uint16_t us,
				      uint64_t now_ns, bool wanted)
{
	bool is_auto = us == PETAL_CONFIG_POLL_AUTO;

	if (poll->until_ns == 0)
		return false;
	if (now_ns < poll->until_ns && !(is_auto && wanted))
		return true;
	poll->until_ns = 0;
	if (!is_auto)
		return false;
	poll->pause_ns *= 2;
	if (poll->pause_ns < PETAL_POLL_PAUSE_MIN_NS)
		poll->pause_ns = PETAL_POLL_PAUSE_MIN_NS;
	if (poll->pause_ns > PETAL_POLL_PAUSE_MAX_NS)
		poll->pause_ns = PETAL_POLL_PAUSE_MAX_NS;
	poll->rest_ns = now_ns + poll->pause_ns;
	return false;
}

#endif
