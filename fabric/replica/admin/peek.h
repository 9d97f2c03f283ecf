/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_PEEK_H
#define PETAL_FABRIC_REPLICA_ADMIN_PEEK_H

#include "fabric/replica/core/state.h"

/*
 * Serves "queue-peek" of petald(8), and reads the packs that fabric/protocol/backlog/peek.h needs
 * for it. The answer is that of a read from a history's tail, and may come later. @ring may be
 * NULL.
 */
void replica_peek(struct replica *d, struct daemon_client *client,
		  struct daemon_ring *ring, const json_t *request);

#endif
