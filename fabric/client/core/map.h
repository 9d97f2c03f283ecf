/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_MAP_H
#define PETAL_FABRIC_CLIENT_CORE_MAP_H

#include "fabric/client/core/private.h"

/* The map of a ring with shards, as client.c keeps it. shards/shards.h describes its use. */

/*
 * The "until" of a take that leases nothing. It ends with CLIENT_HAS_MESSAGES where another take
 * would get one. Only a shard gets such a call.
 */
#define CLIENT_WATCH 0x60u
#define CLIENT_HAS_MESSAGES (-EINPROGRESS)

/* The id of a struct client_ring that was copied from another shard, while shard 0 is away. */
#define CLIENT_RING_BORROWED UINT64_MAX

/* Returns what the client knows of the map; 0: the ring has no shards. */
uint64_t client_map(const struct petal_client *client);
/* Returns the backend for the shards, or NULL. */
struct client_backend *client_shards(const struct petal_client *client);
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
/* Makes the client of another shard, in the same loop. Returns as client_open_second(). */
int client_open_shard(struct petal_client *outer, unsigned lane,
		      struct petal_client **ret_client);
/* Returns the program's client for an inner one, and otherwise @client. */
struct petal_client *client_outer(struct petal_client *client);
/* Returns a bit for each lane of which the client may hold a lease. */
uint64_t client_lease_lanes(const struct petal_client *client);
/* Passes the leases of a lane to the client of a later shard, which resumes them. */
void client_pass_leases(struct petal_client *client, unsigned lane,
			struct petal_client *to);

#endif
