/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_ASKS_H
#define PETAL_FABRIC_CLIENT_LOCAL_ASKS_H

#include "fabric/client/core/private.h"

/**
 * DOC: asks - the backend for PETAL_CLIENT_ASK at the nodes of this host
 *
 * petald holds one request for each connection. So each request has a connection of its own.
 */

/* Returns NULL without memory. The directory with the index *@first is tried first. */
struct client_backend *client_asks_open(struct petal_client *client,
					const unsigned *first);

/* Whether only a ring's primary can serve the request of this call. */
bool client_is_for_primary(const struct petal_client_call *call);

#endif
