/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_QUEUES_H
#define PETAL_FABRIC_REPLICA_ADMIN_QUEUES_H

#include "fabric/config/shape.h"
#include "fabric/replica/core/state.h"

#define DAEMON_QUEUES_NOT_NOW \
	"the ring is being changed, or no other member has all of its records: try again"

/* Whether a primary can begin an epoch with other queues. It needs only one of its backups. */
bool replica_queues_may_change(const struct daemon_ring *ring);

/*
 * Makes a configuration with another queue. Return: its index, or a failure with its
 * sentence in @ret_why.
 */
int replica_queues_draft(struct daemon_ring *ring, const json_t *queue,
			 struct petal_ring_config *ret_config,
			 const char **ret_why);

/* Returns a bit for each queue that the first shard has added or removed, but not this one. */
uint32_t replica_queues_news(const struct petal_ring_config *config,
			     const struct petal_ring_config *first);

/* Makes a configuration with these changes. False: ask again later. */
bool replica_queues_copy(const struct daemon_ring *ring,
			 const struct petal_ring_config *first,
			 struct petal_ring_config *ret_config);

/* Returns the index of the queue that the key "queue" of a request names, or -ENOENT. */
int replica_queues_find(const struct petal_ring_config *config,
			const json_t *request);

/*
 * Serves the request "queue-purge".
 *
 * Return: 0 if all messages up to @ret_lsn are done; 1 if not yet; or an error, with @ret_why.
 */
int replica_queues_purge(struct daemon_ring *ring, const json_t *request,
			 uint64_t *ret_lsn, const char **ret_why);

/* Serves the request "queue-limit". Return: 0; -EAGAIN: ask again; or another error. */
int replica_queues_limit(struct daemon_ring *ring, const json_t *request,
			 char why[PETAL_SHAPE_WHY]);

/* Serves the request "queue-input". Return: 0; or an error, with @why. */
int replica_queues_input(struct daemon_ring *ring, const json_t *request,
			 struct petal_dedup_progress *ret_stored,
			 char why[PETAL_SHAPE_WHY]);

/* The remaining work of a queue with states. Each case hides those before it. */
enum daemon_queues_rest {
	DAEMON_QUEUES_EMPTY,
	DAEMON_QUEUES_TIMERS, /* messages without a key */
	DAEMON_QUEUES_UNSEEN, /* accepted records for it, which are not visible yet */
	DAEMON_QUEUES_MESSAGES, /* others that wait */
	DAEMON_QUEUES_LEASES,
};

/* @i: the index of the queue */
enum daemon_queues_rest replica_queues_rest(const struct petal_primary *primary,
					    unsigned i);

#endif
