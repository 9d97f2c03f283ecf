/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_GUARD_H
#define PETAL_FABRIC_REPLICA_ADMIN_GUARD_H

#include "fabric/config/retention.h"
#include "fabric/config/shape.h"
#include "fabric/replica/core/state.h"

/**
 * DOC: guard - refuse a request that would destroy stored data, unless it has "discard": true
 *
 * The refusal is -ENOTEMPTY, with the numbers of messages, states and messages in histories.
 *
 * A history and a kind of actors are guarded at their primary, in the step that changes them.
 * tally.h guards rings and queues.
 */

#define DAEMON_GUARD_WAIVER "--yes (in a program: discard)"

/* Whether the request lets its data go. */
bool replica_guard_is_waived(const json_t *request);

/* At the primary: the data in the queue that the request names, or else in all queues. */
struct petal_contents replica_guard_count(const struct daemon_ring *ring,
					  const json_t *request);

/* Writes the refusal, and returns -ENOTEMPTY. @effect: what the request would do */
int replica_guard_refuse(const struct petal_contents *contents,
			 const char *noun, const char *name, const char *effect,
			 char why[PETAL_SHAPE_WHY]);

/* Return: 0, or -ENOTEMPTY if queue @i has messages. */
int replica_guard_kind(const struct daemon_ring *ring, unsigned i,
		       char why[PETAL_SHAPE_WHY]);

/* Return: 0, or -ENOTEMPTY if @keep would delete messages of the history of queue @i at once. */
int replica_guard_history(const struct daemon_ring *ring, unsigned i,
			  struct petal_retention keep,
			  char why[PETAL_SHAPE_WHY]);

#endif
