/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_KEYED_H
#define PETAL_FABRIC_REPLICA_ADMIN_KEYED_H

#include "fabric/replica/core/state.h"

/* Serves the request "queue-keys" at the ring's primary, and returns the answer or a refusal. */
json_t *replica_keyed(struct daemon_ring *ring, const json_t *request);

#endif
