/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_TAIL_H
#define PETAL_FABRIC_CLIENT_LOCAL_TAIL_H

#include "fabric/client/core/private.h"

/**
 * DOC: tail - serves the reads of a bare client from this host's copy of the ring
 *
 * A read comes here if it continues the client's last read of its queue, and goes to the backend if
 * the copy lacks its messages (fabric/log/tail.h).
 *
 * A copy cannot tell that it has been left behind. So after a quarter of a second without a
 * message, the backend is asked, too.
 */

struct client_tail;

/* Returns NULL without memory. */
struct client_tail *client_tail_open(struct petal_client *client,
				     struct client_backend *backend);

/* Returns whether the tail has taken the call. These three are as in struct client_operations. */
bool client_tail_start(struct client_tail *tail,
		       struct petal_client_call *call);
void client_tail_flush(struct client_tail *tail);
void client_tail_expire(struct client_tail *tail,
			struct petal_client_call *call);

/* Notes the result of a read, before its position moves. */
void client_tail_note(struct client_tail *tail, struct petal_client_call *call,
		      int result);

/* petal_client_read() for an idle client, without a step. Returns -EAGAIN if it needs one. */
int client_tail_read(struct client_tail *tail, uint32_t queue,
		     struct petal_position *position, unsigned most,
		     uint64_t deadline_ns,
		     const struct petal_client_message **ret_messages);

/* Moves the waiting calls to @calls. */
void client_tail_close(struct client_tail *tail, struct client_list *calls);
/* Call it when all calls have ended. @tail may be NULL. */
void client_tail_free(struct client_tail *tail);

/* client.c. Returns the tail if a read may skip the step, or NULL. */
struct client_tail *client_idle_tail(struct petal_client *client);

#endif
