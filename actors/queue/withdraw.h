/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_WITHDRAW_H
#define PETAL_ACTORS_QUEUE_WITHDRAW_H

#include "actors/queue.h"

/**
 * petal_queue_withdraw() - for the keeper: take the slot away from a message that waits for a taker
 *
 * The message has to be READY or BEHIND, and the newest of its key in the table. As after
 * petal_queue_lift(), it counts as done until petal_queue_put_again().
 *
 * Return: 0, or -ENOENT when the message keeps its slot, also because a taker was faster.
 */
int petal_queue_withdraw(struct petal_queue *queue, uint64_t ordinal,
			 struct petal_queue_found *ret_found,
			 struct petal_queue_history *ret_history);

/**
 * petal_queue_searched() - the ordinal up to which takers have searched the table
 *
 * A take that finds nothing moves it to the table's end. A message that becomes ready again moves
 * it back.
 */
uint64_t petal_queue_searched(const struct petal_queue *queue);

/** petal_queue_stamp() - a number that changes with that ordinal, and when a message comes back */
uint64_t petal_queue_stamp(const struct petal_queue *queue);

#endif
