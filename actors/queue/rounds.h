/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_ROUNDS_H
#define PETAL_ACTORS_QUEUE_ROUNDS_H

#include "actors/queue.h"

/**
 * DOC: rounds - messages that keep failing take turns with the others
 *
 * A message that comes back keeps its place for its first tries. Then it is a repeater. While
 * the oldest ready message is a repeater, takers go through the table in rounds:
 *
 *    |repeater|repeater|settled|repeater|ready|ready|ready|
 *     ^ hint                    ^ next              ^ end of the table when the round began
 *
 * Always true: a round gives each slot one try. So a ready message in the table gets its try before
 * any repeater has had three more, whatever the speed of the takers and the cause of the retries.
 * Takers that race for the same place may add a try. tests/unit/actors/queue_time_test.c checks the
 * rounds of a single taker.
 *
 * The owner of a queue relies on the order of its messages. So there a repeater also needs a key,
 * or has to have been given back with a delay as often.
 *
 * A round only chooses among READY slots, and the hint never passes one. So no message is lost if a
 * taker dies in a round, ignores it, or damages its word.
 */

#define PETAL_QUEUE_FIRST_TRIES 3u

struct petal_queue_rounds {
	uint32_t count; /* rounds that have begun; low bits */
	uint32_t next; /* low bits of an ordinal; the slots before it have had their try */
};

/** petal_queue_rounds() - see how far the takers have come */
struct petal_queue_rounds petal_queue_rounds(const struct petal_queue *queue);

/** petal_queue_is_repeater() - whether a message is READY, and takes turns with the others */
bool petal_queue_is_repeater(const struct petal_queue *queue, uint64_t ordinal);

#endif
