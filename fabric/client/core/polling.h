/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_POLLING_H
#define PETAL_FABRIC_CLIENT_CORE_POLLING_H

#include "fabric/config/yield.h"
#include "fabric/log/poll.h"

/**
 * DOC: polling - how long a client polls before it sleeps
 *
 * The rules are those of fabric/log/poll.h, and each start or end of a call is an event. So an
 * idle client does not poll, however often it steps.
 *
 *    busy loop                   then, for each look
 *    reads only the ring         yields, and checks descriptors and signals
 *    |--------------------------|-------------------------------------------|--> sleep
 *    event              petal_poll_spins()                                poll_us
 */

/* All zeros: the client does not poll. */
struct client_polling {
	struct petal_poll poll;
	uint16_t us; /* poll_us of the ring for which calls wait; 0: none do */
	bool has_event; /* since the last client_polling_begin() */
};

enum client_sight {
	CLIENT_SEES_NOTHING,
	CLIENT_SEES_LANE, /* nothing yet, but ring_has_lane() */
	CLIENT_SEES_NEWS,
};

/* A wait by polling. */
struct client_wait {
	enum client_sight (*look)(void *context); /* reads only memory */
	void *context;
	int fd;          /* has news, too, when it is readable */
	uint64_t due_ns; /* so has this time */
	bool has_records;
};

enum client_news {
	CLIENT_NEWS_NONE, /* polling is over */
	CLIENT_NEWS_MEMORY,
	CLIENT_NEWS_DESCRIPTOR,
};

/* Returns whether the client may poll now. */
bool client_polling_begin(struct client_polling *polling);

/* Offers the CPU to other threads. Returns whether to look once more. */
bool client_polling_yield(struct client_polling *polling);

/* Runs only the busy loop, if the wait has one. Returns whether there is news. */
bool client_polling_spin(const struct client_polling *polling,
			 const struct client_wait *wait);

/* Returns an enum client_news, or -EINTR after a signal handler. */
int client_polling_wait(struct client_polling *polling,
			const struct client_wait *wait);

#endif
