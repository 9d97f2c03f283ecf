/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_HELD_H
#define PETAL_FABRIC_CLIENT_CORE_HELD_H

#include "fabric/client/core/private.h"
#include "shm/clock.h"

/**
 * DOC: held - the leases of a client, or of one connection to a front
 *
 * A new epoch keeps a lease only if its holder resumes it soon (fabric/log/lease_transfer.h). So a
 * client resumes its leases in each epoch that it reaches. While the ring keeps its primary, a
 * front does that for its connections, too, because their programs may be busy.
 *
 * When a connection ends, the front gives back its leases of the present epoch. The holder of an
 * older lease may be on its way to the new primary. If it has closed or died, all its messages go
 * back, in whichever epoch the release arrives.
 *
 * A split takes the leases of some lanes to another shard (fabric/log/shard.h). The client of
 * the old shard keeps them for their heartbeats, until it passes them to the client of the new one.
 *
 * This is a hash table with linear probing. A lease may end unseen, so the table drops old ones
 * when it is full. It has no detached leases.
 */

/* The primary may end a lease somewhat late, so until_ns includes this. */
#define CLIENT_HELD_SLACK_NS PETAL_S(5)

struct client_lease {
	struct petal_receipt receipt;
	uint64_t until_ns;   /* 0: the place is empty */
	uint64_t vouched_ns; /* when it was taken, if it needs heartbeats; or 0 */
	uint32_t epoch;      /* in which it was taken or resumed */
	uint8_t lane; /* of its key, if it needs heartbeats; or 0, which no split takes away */
};

/* Zeros are an empty table. free() the places at the end. */
struct client_held {
	struct client_lease *places;
	uint32_t room, count;
	uint64_t until_ns;     /* no lease lasts longer */
	uint64_t lanes;        /* a bit for each lane that a lease may have */
	bool needs_heartbeats; /* a lease has needed them */
};

/* Without memory, the lease is not noted. */
void client_held_add(struct client_held *held, const struct client_lease *lease,
		     uint64_t now_ns);
/* Returns NULL, or a place that is valid until the next change. */
struct client_lease *client_held_find(const struct client_held *held,
				      const struct petal_receipt *receipt);
/* Returns whether the table had the lease. */
bool client_held_remove(struct client_held *held,
			const struct petal_receipt *receipt);

/* Notes the lease of message @i of a take by @client. */
void client_held_take(struct client_held *held,
		      const struct petal_client *client,
		      const struct petal_client_call *call, unsigned i,
		      uint64_t now_ns);
/* Notes what another call of @client has done to the leases of its receipts. */
void client_held_follow(struct client_held *held,
			const struct petal_client *client,
			const struct petal_client_call *call, int result,
			uint64_t now_ns);
/* Notes a lease as one of @epoch. A new one gets the longest time, because its end is unknown. */
void client_held_adopt(struct client_held *held,
		       const struct petal_receipt *receipt, uint32_t epoch,
		       uint64_t now_ns);
/* Moves the leases of a lane to the table of another shard, where they are not resumed yet. */
void client_held_pass(struct client_held *held, unsigned lane,
		      struct client_held *to, uint64_t now_ns);
/* Lets @client resume the leases of @epoch and later ones, if it has reached a newer epoch. */
void client_held_resume(struct client_held *held, struct petal_client *client,
			uint32_t epoch);
/* Lets that call resume all leases, because another front may serve the same epoch. */
void client_held_miss(struct client_held *held);

#endif
