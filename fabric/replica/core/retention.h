/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_RETENTION_H
#define PETAL_FABRIC_REPLICA_CORE_RETENTION_H

#include "fabric/config/retention.h"
#include "fabric/config/shape.h"
#include "fabric/replica/core/state.h"

/**
 * DOC: retention - the histories with which a ring is created
 *
 * A ring's log has the settings of its histories (fabric/protocol/backlog/history.h). But a new
 * ring has no log yet, and must keep its first message, too. So its value in the registry ends with
 *
 *    ,"history":[[QUEUE, MS, BYTES], ...]}
 *
 * A fourth element, false, says that the queue has no takers.
 *
 * Each later value repeats this text, and each primary uses it for the queues that its log does not
 * name. The text never changes, so even a registry that lags has it, once it has the ring. A node
 * may hear of a ring earlier, by a CALL. So that has the text, too, and the node opens the ring
 * only if its registry has the same.
 *
 * Rejected: fields in struct petal_ring_config, whose size programs have compiled in.
 */

/* Reads "keep_ms" and "keep_bytes" of an object. Return: 0; or -EINVAL, and sets @why. */
int replica_retention_read(const json_t *object,
			   struct petal_retention *ret_retention,
			   char why[PETAL_SHAPE_WHY]);

/* The histories of a new ring. */
struct daemon_retentions {
	struct petal_retention at[PETAL_LOG_QUEUES_MAX];
	uint32_t untaken; /* a bit for each queue without takers */
};

/* Reads the queues of that request, whose shape is @config. Return: 0, or an error and @why. */
int replica_retention_read_all(const json_t *request,
			       const struct petal_ring_config *config,
			       struct daemon_retentions *ret_retentions,
			       char why[PETAL_SHAPE_WHY]);

/* Adds the histories of a new ring to its value. */
void replica_retention_write(json_t *value,
			     const struct daemon_retentions *retentions);

/* Adds them to the value of a swap, if that changes a ring. */
void replica_retention_repeat(struct replica *d, struct daemon_swap *swap);

/* Adds the text to a ring's value in a buffer of @size bytes. Return: the new length. */
size_t replica_retention_append(const struct daemon_ring *ring, void *value,
				size_t length, size_t size);

/* Whether this node's registry has the same text as a value from a peer, or both have none. */
bool replica_retention_is_known(struct replica *d, const char *name,
				const void *value, size_t length);

/* Checks that @ring was created without the takers that @wanted lacks. Return: 0, or -EINVAL. */
int replica_retention_match(struct replica *d,
			    const struct petal_ring_config *ring,
			    const struct petal_ring_config *wanted,
			    const struct daemon_retentions *retentions,
			    char why[PETAL_SHAPE_WHY]);

/* Gives them to a new primary. Return: 0, or -ENOMEM. */
int replica_retention_inherit(struct daemon_ring *ring);

#endif
