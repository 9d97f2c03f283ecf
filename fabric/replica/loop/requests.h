/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_REQUESTS_H
#define PETAL_FABRIC_REPLICA_LOOP_REQUESTS_H

#include "fabric/replica/core/state.h"

/* Serves a request, or holds it. */
void replica_requests_take(struct replica *d, struct daemon_client *client,
			   json_t *request);

/*
 * Requests that change rings are held until this node's registry has all that was there when the
 * daemon started. Then they are served. A request that was held for too long is refused.
 *
 * Requests with "ask_primaries" are held until the primaries of rings on other nodes have answered
 * (views.h). Then they are served, at the latest after a second.
 *
 * Requests that would destroy data are held until that is counted (guard.h).
 */
void replica_requests_release(struct replica *d);

#endif
