/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_REMOVALS_H
#define PETAL_FABRIC_CLIENT_CORE_REMOVALS_H

#include "fabric/client/core/private.h"

/**
 * DOC: removals - keep a call from a removed queue, and from its successor
 *
 * A call names its queues by numbers, which a ring may reuse (fabric/log/lifecycle.h).
 * A backend reaches each epoch before it executes a call there, and the client then compares the
 * queues with those that it knew. Calls from before a change get -ENXIO. So do a program's later
 * calls, until it finds a new queue under that number by petal_client_queue().
 *
 * A call may be on its way to a front meanwhile. So a front ends its connections when a number is
 * reused (fabric/front/native.c), and their clients reach the ring again.
 *
 * Queues with states have tags.h instead, because workers find them without petal_client_queue().
 */

/* Zeros are the initial state. Each mask has a bit for each queue. */
struct client_removals {
	uint32_t changed;    /* serials[] is set */
	uint32_t tombstones; /* in the ring as it is known now */
	uint32_t lost;       /* the program may still mean the removed queue */
	uint64_t serials
		[PETAL_LOG_QUEUES_MAX]; /* of the last call before the change */
};

/* Compares two epochs of a ring. Returns a bit for each number that has changed its meaning. */
uint32_t client_removals_note(struct client_removals *removals,
			      const struct client_ring *before,
			      const struct client_ring *now, bool is_front,
			      uint64_t serial);

/* Lets the calls after @serial reach queue @i, from 0 on. */
static inline void client_removals_find(struct client_removals *removals,
					unsigned i, uint64_t serial)
{
	if ((removals->lost >> i & 1) != 0)
		removals->serials[i] = serial;
	removals->lost &= ~(UINT32_C(1) << i);
}

enum client_strays {
	CLIENT_STRAYS_NONE,
	CLIENT_STRAYS_SOME,
	CLIENT_STRAYS_ALL, /* so no earlier try of the call has left an effect */
};

enum client_strays client_removals_judge(const struct client_removals *removals,
					 struct petal_client_call *call);

/* Which of a call's queues have been removed. */
enum client_strays client_strays(const struct petal_client *client,
				 struct petal_client_call *call);

#endif
