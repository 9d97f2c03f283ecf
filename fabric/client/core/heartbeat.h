/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_HEARTBEAT_H
#define PETAL_FABRIC_CLIENT_CORE_HEARTBEAT_H

#include "fabric/client/core/held.h"

/**
 * DOC: heartbeat - signs of life for the leases of keyed messages, while their worker computes
 *
 * After a failover, only a sign of life tells a busy worker from one that has died with the old
 * primary's host (fabric/log/lease_transfer.h). So a client that gets a message with a key starts a
 * thread, which vouches for each such lease once a second, from its third second on. All clients of
 * a loop share that thread, their heart. It has clients and a loop of its own, and connects only
 * while there are such leases. It extends no lease, runs no callback of the program, and blocks all
 * signals.
 *
 * A busy worker does not notice a split, so the thread itself follows its leases to the new shard.
 *
 * The same holds for the ownership of a queue, if its term is longer than the grace time.
 */

struct client_heart;
struct client_heartbeat;

/*
 * Returns NULL if no thread can be started. From then on, changes of @held need the lock.
 * @home: has the heart from the first opening until the last close; otherwise NULL
 */
struct client_heartbeat *
client_heartbeat_open(struct client_heart **home,
		      const struct client_settings *settings,
		      const struct client_held *held);

/* Whether the thread could go on if this host's petald hung now: see spares.h. */
bool client_heartbeat_has_passes(struct client_heartbeat *heartbeat);
/* Gives the thread the answer of a client_passes_call(). */
void client_heartbeat_give_passes(struct client_heartbeat *heartbeat,
				  const struct petal_client_call *call);

/* These three accept NULL. A child of a fork has no thread to wait for. */
void client_heartbeat_lock(struct client_heartbeat *heartbeat);
void client_heartbeat_unlock(struct client_heartbeat *heartbeat);
void client_heartbeat_close(struct client_heartbeat *heartbeat,
			    bool is_inherited);

#endif
