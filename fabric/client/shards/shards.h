/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_SHARDS_SHARDS_H
#define PETAL_FABRIC_CLIENT_SHARDS_SHARDS_H

#include "fabric/client/core/private.h"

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
 */

/*
 * The "until" of a take that leases nothing. It ends with CLIENT_HAS_MESSAGES where another take
 * would get one. Only a shard gets such a call.
 */
#define CLIENT_WATCH 0x60u
#define CLIENT_HAS_MESSAGES (-EINPROGRESS)

/* The id of a struct client_ring that was copied from another shard, while shard 0 is away. */
#define CLIENT_RING_BORROWED UINT64_MAX

struct client_shards;

/* client.c */

/* Returns what the client knows of the map; 0: the ring has no shards. */
uint64_t client_map(const struct petal_client *client);
/* Adds to the map. */
void client_learn_map(struct petal_client *client, uint64_t map);
/* The same for a map from a node's answer, which may be about a new ring of the same name. */
void client_hear_map(struct petal_client *client, uint64_t map);
/* As petal_client_waits(), but without the inner clients. */
int client_own_waits(const struct petal_client *client);
/* Whether the client has found another ring under the name of its ring, or of a shard. */
bool client_is_replaced(const struct petal_client *client);
/* Adds what an inner client knows. Until shard 0 is reached, this includes the list of queues. */
void client_learn_from(struct petal_client *client,
		       const struct petal_client *inner);
/* As petal_client_start(), but the call gets no features and goes to the client's own backend. */
int client_start_piece(struct petal_client *client,
		       struct petal_client_call *call);
/* Makes the client of another shard, in the same loop. Returns as petal_client_open(). */
int client_open_shard(struct petal_client *outer, unsigned lane,
		      struct petal_client **ret_client);
/* Returns the program's client for an inner one, and otherwise @client. */
struct petal_client *client_outer(struct petal_client *client);
/* Returns a bit for each lane of which the client may hold a lease. */
uint64_t client_lease_lanes(const struct petal_client *client);
/* Passes the leases of a lane to the client of a later shard, which resumes them. */
void client_pass_leases(struct petal_client *client, unsigned lane,
			struct petal_client *to);
/* Whether the client has leased messages, or may do so, for takes that have not begun. */
bool client_takes_ahead(const struct petal_client *client);
/* Cancels those takes, and releases their messages. client_releases() is not 0 until then. */
void client_rest_takes(struct petal_client *client);

/* shards.c, for client.c */

/* @puts: in flight at the client's own backend. Returns NULL without memory. */
struct client_shards *client_shards_open(struct petal_client *client,
					 uint32_t puts);
/* One of those puts has ended. */
void client_shards_end_put(struct client_shards *shards);
void client_shards_learn(struct client_shards *shards, uint64_t map);

/* These three work like the operations of a backend, but start() sets the call's timer itself. */
void client_shards_start(struct client_shards *shards,
			 struct petal_client_call *call);
void client_shards_flush(struct client_shards *shards);
void client_shards_expire(struct petal_client_call *call);
/* Whether another flush has work. */
bool client_shards_are_due(const struct client_shards *shards);

/* Returns an inner client whose calls wait, or NULL. */
const struct petal_client *
client_shards_waiter(const struct client_shards *shards);

/* Closes the inner clients. Call client_shards_free() when the client's own pieces have ended. */
void client_shards_close(struct client_shards *shards);
void client_shards_free(struct client_shards *shards);

/* calls.c, for client.c */

/* Sets "index" for an await, after a forward that began without a map has succeeded at shard 0. */
void client_shards_place(struct client_shards *shards,
			 struct petal_client_call *call);

/* takes.c, for client.c */

bool client_shards_take_ahead(const struct client_shards *shards);
void client_shards_rest(struct client_shards *shards);
/* The takes that client_shards_rest() has cancelled, and that may still return messages. */
size_t client_shards_resting(const struct client_shards *shards);

#endif
