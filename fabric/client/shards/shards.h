/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_SHARDS_SHARDS_H
#define PETAL_FABRIC_CLIENT_SHARDS_SHARDS_H

#include "fabric/client/core/map.h"

/**
 * DOC: shards - one client for all shards of a ring (fabric/log/hash_slots.h)
 *
 *                         +--> piece --> the client's own backend --> bank
 *    call --> features -->+--> piece --> inner client -------------> bank.16
 *                         +--> piece --> inner client -------------> bank.32
 *
 *    shards.c          the map and the inner clients
 *    calls.c    calls for certain lanes: forward, extend, release, get, await
 *    all.c      calls for all shards: look, drain, scan
 *    takes.c    takes
 *
 * A client assumes that its ring has no shards until it gets a map. From then on, it executes each
 * call of the program in *pieces*, which are ordinary calls for one shard. So sequence numbers,
 * leases, heartbeats and failovers still concern one client and one ring. Features (rewrite.h) see
 * the whole call.
 *
 * The map comes from the range of each shard that a client reaches. petald and fronts also tell it
 * while shard 0 is closed.
 *
 * Always true:
 * 1. A client knows of a split before it gets any answer from the epoch after it.
 * 2. A piece stays at its shard until it has a result. Only a definite refusal sends it elsewhere.
 * 3. A put names the last lane of the range for which it was made. So a split refuses all puts that
 *    were made by the old map. No later put for that range is sent until these have come back.
 * 4. A client that has met a new ring of the same name starts no more pieces. Its map may then be a
 *    mixture of both rings, and a new inner client would accept the new ring.
 * 5. Each release goes through the program's client, even that of a message which the program has
 *    not got. An inner client cannot reach a lease that has moved, and heartbeats would keep it.
 *
 * Each is asserted. The first one also needs backends that reach an epoch before they deliver its
 * answers, which the kind "shards" of tests/sim/clients checks.
 */

/* shards.c */

/*
 * Tells the backend for the shards that the client's map has grown, and returns it. If @backend is
 * NULL, this makes one, for a client with @puts in flight. Returns NULL without memory.
 *
 * Its start() sets the call's timer itself, and its look() tells whether another flush has work.
 */
struct client_backend *client_shards_learn(struct petal_client *client,
					   struct client_backend *backend,
					   uint32_t puts);

/* Returns an inner client whose calls wait, or NULL. */
const struct petal_client *client_shards_waiter(struct client_backend *backend);

/* Closes the inner clients. Call client_shards_free() when the client's own pieces have ended. */
void client_shards_close(struct client_backend *backend);
void client_shards_free(struct client_backend *backend);

/* takes.c */

/* Whether the client has leased messages, or may do so, for takes that have not begun. */
bool client_takes_ahead(const struct petal_client *client);
/* Cancels those takes, and releases their messages. */
void client_rest_takes(struct petal_client *client);
/* Whether releases are in flight, or such cancelled takes may still return messages. */
bool client_is_releasing(const struct petal_client *client);

#endif
