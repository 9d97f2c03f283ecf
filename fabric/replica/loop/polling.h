/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_POLLING_H
#define PETAL_FABRIC_REPLICA_LOOP_POLLING_H

#include "fabric/replica/core/state.h"

/**
 * DOC: polling - whether a node sleeps or polls between two rounds of its loop
 *
 * A look is much shorter than a round. It runs the lane: a primary with news only accepts, sends,
 * raises its levels and dispatches (petal_primary_lane()), and a backup takes its records. While
 * records keep coming whose levels need no other thread, a look makes no system call. Otherwise it
 * yields, and polls the wire. Everything else, including the owner's descriptors, waits for the
 * next round, at most REPLICA_POLLING_ROUND_NS:
 *
 *    replica_step() --> replica_polling_next() --> sleep ---------------------------> next round
 *                                              \-> replica_polling_look(), again ---> next round
 *
 * fabric/log/poll.h decides for how long a node polls after a record. Always true: a sleep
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

/* Call it after each round. @more: the result of replica_step(). */
enum replica_polling replica_polling_next(struct replica *d, bool more);

/* Looks once. Never returns REPLICA_POLLING_SLEEP. */
enum replica_polling replica_polling_look(struct replica *d);

#endif
