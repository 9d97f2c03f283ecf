/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_TAIL_H
#define PETAL_FABRIC_CLIENT_LOCAL_TAIL_H

#include "fabric/client/core/private.h"

/**
 * DOC: tail - the backend for the reads of a bare client, from this host's copy of the ring
 *
 * A read stays here if it continues the client's last read of its queue, and goes to the client's
 * own backend if the copy lacks its messages (fabric/log/tail.h).
 *
 * A copy cannot tell that it has been left behind. So after a quarter of a second without a
 * message, that backend is asked, too.
 */

/* Returns NULL without memory. */
struct client_backend *client_tail_open(struct petal_client *client);

/* petal_client_read() for an idle client, without a step. Returns -EAGAIN if it needs one. */
int client_tail_read(struct client_backend *backend, uint32_t queue,
		     struct petal_position *position, unsigned most,
		     uint64_t deadline_ns,
		     const struct petal_client_message **ret_messages);

/* Moves the waiting calls to @calls. */
void client_tail_close(struct client_backend *backend,
		       struct client_list *calls);
/* Call it when all calls have ended. */
void client_tail_free(struct client_backend *backend);

#endif
