/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_READERS_H
#define PETAL_ACTORS_QUEUE_READERS_H

#include "actors/queue.h"

/**
 * DOC: readers - move a message while a taker reads it in place
 *
 * petal_queue_move() needs a moment without such a lease, which a message that keeps failing may
 * never have. With these functions, the keeper waits only for the end of the present lease.
 *
 * Always true: only the lease that petal_queue_redirect() returns may read the old place. The model
 * "redirect" in tests/proofs/explore/queue.c checks this.
 *
 * Threads: the keeper. Order: the edges are those of actors/queue.h. A redirect releases OFFER, and
 * petal_queue_is_read() acquires BACK and LEAVE.
 */

/**
 * petal_queue_redirect() - as petal_queue_move(), but whoever has the message
 * @ret_lease: the slot's word at that moment, for petal_queue_is_read()
 *
 * Return: 0, -ERANGE or -ENOENT.
 */
int petal_queue_redirect(struct petal_queue *queue, uint64_t ordinal,
			 uint64_t pos, uint64_t before,
			 struct petal_queue_lease *ret_lease);

/** petal_queue_is_read() - whether a lease lasts, and its taker has no copy of the message */
bool petal_queue_is_read(const struct petal_queue *queue,
			 const struct petal_queue_lease *lease);

#endif
