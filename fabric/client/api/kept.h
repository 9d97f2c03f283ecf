/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_API_KEPT_H
#define PETAL_FABRIC_CLIENT_API_KEPT_H

#include "fabric/client/core/copy.h"
#include "fabric/client/core/rewrite.h"

/* The results that a client keeps after their calls have ended, for wait.c and port.c. */

struct client_port;

struct client_kept {
	struct client_port *port; /* NULL: it was not used */
	char *answer;
	struct client_list taken; /* the copies of the last take */
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
};

/* Returns NULL if the client has kept nothing yet. */
struct client_kept *client_kept(const struct petal_client *client);
/* Returns NULL without memory. */
struct client_kept *client_kept_open(struct petal_client *client);
void client_kept_free(struct client_kept *kept);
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
