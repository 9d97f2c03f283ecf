/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_TAKEOVER_H
#define PETAL_ACTORS_QUEUE_TAKEOVER_H

#include "actors/queue.h"

/**
 * DOC: queue_takeover - ownership of a queue that a standby can take from a hung owner
 *
 * Like that of petal_queue_own(), this ownership ends with its taker and with the table, so it
 * never delays a failover, as a tenancy (tenancy.h) would. In addition, the owner sends heartbeats.
 * It loses the queue if they stop for one term and another taker asks for it:
 *
 *           occupy            evict            the owner's leases have ended
 *    free ---------> OWNED ---------> EVICTED -------------------------------> free
 *
 * The term is the queue's lease, but at least PETAL_QUEUE_TERM_MIN_NS. Any taker can finish an
 * eviction, so a stop in the middle of one holds up nobody.
 *
 * An evicted owner that wakes inside a take may still lease one message. It cannot move the hint,
 * so the next owner meets that lease and ends it, and gets the messages in order.
 *
 * Ordering:
 *    [EVICT]  evict marks the owner, fence, then loads the slots <-> the owner leases a slot,
 *             fence, then loads the mark. So one of the two ends that lease
 */

#define PETAL_QUEUE_TERM_MIN_NS UINT64_C(1000000000)

/**
 * petal_queue_occupy() - become the only taker, or confirm that
 *
 * An ownership by petal_queue_own() stays as it is.
 *
 * Return: 0, or -EBUSY.
 */
int petal_queue_occupy(struct petal_queue *queue, uint32_t owner,
		       uint64_t now_ns);

/** petal_queue_is_owner() - whether @owner still owns the queue */
bool petal_queue_is_owner(const struct petal_queue *queue, uint32_t owner);

/** petal_queue_stayed_owner() - the same after a take. If false, the caller must end that lease */
bool petal_queue_stayed_owner(const struct petal_queue *queue, uint32_t owner);

/** petal_queue_heartbeat() - begin a new term. Only the owner may make this call */
void petal_queue_heartbeat(struct petal_queue *queue, uint64_t now_ns);

/** petal_queue_evict() - free the queue if its owner has sent no heartbeat for one term */
void petal_queue_evict(struct petal_queue *queue, uint64_t now_ns);

#endif
