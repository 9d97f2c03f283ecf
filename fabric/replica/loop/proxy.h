/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_PROXY_H
#define PETAL_FABRIC_REPLICA_LOOP_PROXY_H

#include "fabric/replica/core/state.h"

/**
 * DOC: proxy - requests that any node takes, although only one node can serve them
 *
 *    process -- request --> this node -- PROXY ---------> the ring's primary, or the named node
 *            <-- answer ---           <- PROXY_ANSWER --
 *
 * Both messages carry the JSON object of petald(8). A request is passed on only once. If no
 * answer comes, the process gets -EAGAIN. All of these requests may be repeated.
 */

/*
 * In the cookie of a request of the node itself. The world's report() gets the answer as
 * {"op": "answer", "node", "cookie", "answer"}, without this bit.
 */
#define DAEMON_PROXY_OWN (UINT64_C(1) << 63)

/* Whether this file serves the operation @op. */
bool replica_proxy_serves(const char *op);

/* Serves a request, or passes it on. */
void replica_proxy_request(struct replica *d, struct daemon_client *client,
			   const json_t *request);

/* PROXY or PROXY_ANSWER has come. Return: whether the message can be read. */
bool replica_proxy_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length);

/* Gives up requests whose answer has not come in time. */
void replica_proxy_step(struct replica *d);

#endif
