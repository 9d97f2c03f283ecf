/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_VIEW_H
#define PETAL_FABRIC_CLIENT_LOCAL_VIEW_H

#include "fabric/client/local/backend.h"

/**
 * DOC: view - a message that the program reads in the ring
 *
 * A take with PETAL_CLIENT_VIEW is rewritten (rewrite.h). An opening tells the take about each
 * message that it has left in place, and the take copies all others. A view keeps its epoch's
 * read-only mapping, which therefore may outlive the opening and the client.
 *
 * The primary keeps a message's bytes until its lease ends, or until petal_queue_leave(). But a
 * lease can end in one epoch's table and go on in the next, so a successful acknowledgement does
 * not prove that the bytes were intact. A view therefore checks the memory itself, like the reader
 * of a seqlock: the primary announces how far it frees the ring before it changes a byte.
 *
 * Rejected: a second checksum after the read, which costs as much as the copy that a view saves.
 */

/* Whether the primary may have changed bytes at @pos that the caller has read before this call. */
static inline bool client_is_freed(const struct petal_u64 *freeing,
				   uint64_t pos)
{
	/* [FREEING] Acquire: a reader that has seen a changed byte also sees this position. */
	petal_fence(PETAL_ACQUIRE(FREEING));
	return petal_load(freeing, PETAL_RELAXED) > pos;
}

/* Rewrites a take for views, or a forward that depends on one of the client's @views. */
int client_views_start(struct petal_client *client, struct client_list *views,
		       struct petal_client_call *call);
/* Undoes that for a call that does not start. */
void client_views_undo(struct petal_client_call *call);
/* Lets the views outlive their client. */
void client_views_leave(struct client_list *views);

/* Whether the messages of a take stay in the ring. */
bool opening_wants_views(const struct petal_client_call *take);
/* Tells such a take that @taken is the message @leased. Returns 0 or -ENOMEM. */
int opening_add_view(struct opening *opening,
		     const struct petal_client_call *take,
		     const struct petal_message *leased,
		     const struct petal_client_message *taken);
/* Leaves the ring's read-only mapping to the views, if there are any. */
void opening_close_views(struct opening *opening);

#endif
