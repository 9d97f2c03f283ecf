/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_QUEUES_H
#define PETAL_FABRIC_REPLICA_QUEUES_H

#include "fabric/replica/state.h"

/*
 * Makes a configuration with another queue. Return: 0, or a failure with its
 * sentence in @ret_why.
 */
int daemon_queues_draft(const struct daemon_ring *ring, const json_t *queue,
			struct petal_ring_config *ret_config,
			const char **ret_why);

#endif
