/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_KEPT_H
#define PETAL_FABRIC_CLIENT_CORE_KEPT_H

#include "actors/trace.h"
#include "fabric/client/core/rewrite.h"
#include "fabric/secret.h"

/* The results that a client keeps after their calls have ended, for wait.c and port.c. */

/* A message with its own memory. */
struct client_copy {
	struct client_list link;
	struct petal_client_message message;
	struct petal_trace trace;
	char name[PETAL_RING_NAME_BYTES];
	char originator[PETAL_SECRET_NAME_BYTES];
	/* For port.c. */
	struct client_copy *next; /* in its bucket */
	uint64_t pos;
	bool is_owned;
	alignas(16) uint8_t bytes[];
};

struct client_port;

struct client_kept {
	struct client_features features;
	struct client_port *port; /* NULL: it was not used */
	char *answer;
	struct client_list taken; /* the copies of the last take */
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
};

static inline struct client_copy *client_copy_of(struct client_list *link)
{
	return CLIENT_OF(link, struct client_copy, link);
}

/* These two return NULL without memory. */
struct client_kept *client_kept_open(struct petal_client *client);
struct client_copy *
client_copy_make(const struct petal_client_message *message);
void client_copies_free(struct client_list *list);
void client_port_free(struct client_port *port);

/* Parts of petal_client_port, for a far ring (fabric/open/far.h), whose forwards do not wait. */

/* As own(). @for_ns: the term, unless it was longer before. */
int client_port_own(struct petal_client *self, uint32_t queue, uint64_t for_ns);
/* Finds the receipts for a forward. Returns 0, -ESTALE or -EMSGSIZE. */
int client_port_receipts(struct petal_client *client,
			 const struct petal_message *inputs, unsigned count,
			 struct petal_receipt *ret_receipts);
/* Forgets the inputs of a forward that has ended, unless they may be used again. */
void client_port_end(struct petal_client *client,
		     const struct petal_message *inputs, unsigned count,
		     int result);

#endif
