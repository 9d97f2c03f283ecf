/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_SPARES_H
#define PETAL_FABRIC_CLIENT_CORE_SPARES_H

#include <jansson.h>

#include "fabric/client/core/private.h"

/**
 * DOC: spares - connections for heartbeats while this host's petald is down or hangs
 *
 * A client with directories has no key, and only its petald can give it a pass for a front. So the
 * heartbeat thread keeps fresh passes for the fronts of the ring's other members, and connects to
 * them when its heartbeats get no answer. These fronts forward the heartbeats to the next primary.
 *
 * petald may hang at any time, so a take delivers no lease that needs heartbeats until the thread
 * has such passes. If it has none, the client itself asks for them: see confirm.h.
 *
 * A pass lasts 30 s, and petald may be away for longer. So the thread also connects before its last
 * passes expire, and each front then gets it new passes for the other members.
 */

#define CLIENT_SPARES_REQUEST_BYTES 96

/* An answer of petald. Zeros: there is none. */
struct client_passes {
	json_t *answer; /* NULL: this petald makes no passes */
	uint64_t valid_ns;
};

/* Zeros are the initial state. */
struct client_spares {
	struct petal_client *asker;
	struct petal_client_call ask;
	char request[CLIENT_SPARES_REQUEST_BYTES];
	struct client_passes passes;
	bool is_asking;
	struct client_spare {
		struct petal_client *client;
		bool is_lost;
		json_t *way; /* the newest pass for this member; NULL: the place is free */
		uint64_t valid_ns;
		/* The request for the passes of the others, and its answer. */
		struct petal_client_call ask;
		uint64_t ask_ns; /* when the next one is due */
		struct client_passes passes;
	} at[PETAL_LOG_MEMBERS];
};

/* Makes the call that asks for passes. It points to @request. */
struct petal_client_call
client_passes_call(const struct client_settings *settings,
		   char request[CLIENT_SPARES_REQUEST_BYTES],
		   uint64_t deadline_ns);
/* Takes over the answer of such a call, if it has one. */
void client_passes_read(struct client_passes *passes,
			const struct petal_client_call *call);
/* Whether the passes last until the connections that a hang from now on would need are open. */
bool client_passes_are_fresh(uint64_t valid_ns, uint64_t now_ns);

/* Whether petald has failed to renew the passes. */
bool client_spares_are_expiring(const struct client_spares *spares,
				uint64_t now_ns);

/* Gives the spares of a new shard the passes of its parent, because petald may be away already. */
void client_spares_inherit(struct client_spares *spares,
			   const struct client_spares *parent);
/* Renews the passes, and opens or closes the connections. Call it once a second. */
void client_spares_tend(struct client_spares *spares, struct client_loop *loop,
			const struct client_settings *settings, bool are_needed,
			uint64_t now_ns);
void client_spares_close(struct client_spares *spares);

#endif
