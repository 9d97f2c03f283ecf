/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_SPARES_H
#define PETAL_FABRIC_CLIENT_SPARES_H

#include <jansson.h>

#include "fabric/client/private.h"

/**
 * DOC: spares - connections for heartbeats while this host's petald is down or hangs
 *
 * A client with directories has no key, and only its petald can give it a pass for a front. So the
 * heartbeat thread keeps fresh passes for the fronts of the ring's other members, and connects to
 * them when its heartbeats get no answer. These fronts forward the heartbeats to the next primary.
 */

/* Zeros are the initial state. The caller steps each client that is not NULL. */
struct client_spares {
	struct petal_client *asker;
	struct petal_client_call ask;
	char request[96];
	json_t *answer;
	uint64_t ask_ns,
		valid_ns; /* of the next request; the end of the passes */
	struct client_spare {
		struct petal_client *client;
		bool is_lost;
	} at[PETAL_LOG_MEMBERS];
};

/* Renews the passes, and opens or closes the connections. Call it once a second. */
void client_spares_tend(struct client_spares *spares,
			const struct client_settings *settings, bool are_needed,
			uint64_t now_ns);
void client_spares_close(struct client_spares *spares);

#endif
