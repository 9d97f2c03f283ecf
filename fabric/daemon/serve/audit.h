/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_AUDIT_H
#define PETAL_FABRIC_DAEMON_SERVE_AUDIT_H

#include "fabric/daemon/state.h"

/**
 * DOC: audit - logs who has changed a ring, a key or a node
 *
 *    audit: user 1000, process 4242: ring-delete name="bank": done
 *    audit: key 'deploy' from 10.0.0.9: queue-purge name="shop" queue="mail": done
 *
 * The node that gets a request logs it with its answer. A refused request has changed nothing, and
 * has no line. The kernel names a local process. Only the front may name a client, by "by".
 */

/* Notes a request before it is served. */
void daemon_audit_request(struct daemon *d, const struct daemon_client *client,
			  const json_t *request);

/* Logs the noted request if this is its answer. @answer: NULL: the connection has ended. */
void daemon_audit_answer(struct daemon *d, const struct daemon_client *client,
			 const json_t *answer);

/* Serves the request "audit", by which the front reports a client that it has refused. */
void daemon_audit_refusal(struct daemon *d, struct daemon_client *client,
			  const json_t *request);

#endif
