/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_POLLING_H
#define PETAL_FABRIC_REPLICA_POLLING_H

#include "fabric/replica/state.h"

/**
 * DOC: polling - whether a node sleeps or polls between two rounds of its loop
 *
 * A look is much shorter than a round. It polls the wire, reads the words in which records and
 * acknowledgements arrive, and steps the rings if one has news. Everything else, including the
 * owner's descriptors, waits for the next round, at most REPLICA_POLLING_ROUND_NS:
 *
 *    replica_step() --> replica_polling_next() --> sleep ---------------------------> next round
 *                                              \-> replica_polling_look(), again ---> next round
 *
 * fabric/protocol/poll.h decides for how long a node polls after a record. Always true: a sleep
 * comes only after a round that has armed the wire and the bells.
 *
 * With poll_us = always, the node never sleeps, and never arms the wire. It looks at least once
 * after each round, because nothing else would tell it of these:
 *
 *    a write of a peer     has no notification, once HELLO has announced the mode
 *    a program's record    rings no bell. So if a stalled claim precedes it in a sleeping ring,
 *                          the stall is timed from that ring's next timer
 *
 * Its rings still sleep and rest as on any other node (idle.h, doze.h).
 */

#define REPLICA_POLLING_ROUND_NS PETAL_US(200)

/* The owner's next action. */
enum replica_polling {
	REPLICA_POLLING_SLEEP, /* wait for an event, up to replica_sleep_ns() */
	REPLICA_POLLING_ROUND, /* take the events that are there, and call replica_step() */
	REPLICA_POLLING_LOOK, /* read the clock, and call replica_polling_look() */
	/* The same, but begin a round if the journal has events, for which somebody waits. */
	REPLICA_POLLING_LOOK_AT_DISK,
};

/* Call it after each round. @more: the result of replica_step(). */
enum replica_polling replica_polling_next(struct replica *d, bool more);

/* Looks once. @is_wanted: as for petal_poll_goes_on(). Never returns REPLICA_POLLING_SLEEP. */
enum replica_polling replica_polling_look(struct replica *d, bool is_wanted);

#endif
