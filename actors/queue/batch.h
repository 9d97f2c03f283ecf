/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_BATCH_H
#define PETAL_ACTORS_QUEUE_BATCH_H

#include "actors/queue.h"

/**
 * DOC: queue_batch - one taker leases several messages of a key
 *
 * A taker that has just leased the oldest message of a key may lease the next ones, too. Each has
 * a lease of its own, and the leases may end in any order.
 *
 *                 follow             release or expire               keeper
 *    BEHIND ----------------> LEASED -----------------> returning -----------> BEHIND
 *
 * The first such call makes the queue batched. From then on, only the keeper makes a keyed message
 * READY, and only the oldest of its key. As in SQS, later ones of its batch may still be leased. A
 * returning message is a delayed one that is due at once.
 *
 * Always true: when a message gets a lease, each older one of its key is done, or in the same
 * batch. So without batches, a key has one lease. tests/unit/actors/queue_batch_test.c checks this.
 *
 * Crash: the leases of a batch end like any others.
 */

#define PETAL_QUEUE_BATCH_MAX 10u
/* A batch beyond that limit of SQS is called a run. One record can acknowledge it. */
#define PETAL_QUEUE_RUN_MAX 64u
/* The due time of a returning message, also for petal_queue_put_tried(). */
#define PETAL_QUEUE_RETURNING_NS UINT64_C(1)

/**
 * petal_queue_follow() - lease the next message of a key
 * @older: the taker's newest lease of this key, which it has not passed on yet
 *
 * The other parameters are those of petal_queue_take().
 *
 * Return: 0; or 1 if the key has no next message that is due, or @older has ended.
 */
int petal_queue_follow(struct petal_queue *queue,
		       const struct petal_queue_lease *older, uint64_t now_ns,
		       struct petal_queue_item *ret_item,
		       struct petal_queue_lease *ret_lease,
		       uint32_t *ret_redelivered);

/** petal_queue_is_returning() - whether the keeper has yet to see that a lease was given back */
bool petal_queue_is_returning(const struct petal_queue *queue,
			      uint64_t ordinal);

/** petal_queue_delayed_behind() - count the messages that are BEHIND, and not due */
uint64_t petal_queue_delayed_behind(const struct petal_queue *queue,
				    uint64_t now_ns);

/**
 * petal_queue_wants_more() - for the keeper: whether a key has too few slots for a whole batch
 * @most: the length of such a batch
 *
 * Return: false also if the queue is not batched, or three quarters of its slots are in use.
 */
bool petal_queue_wants_more(const struct petal_queue *queue, uint64_t key,
			    uint32_t most);

#endif
