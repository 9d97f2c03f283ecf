/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_COPY_H
#define PETAL_FABRIC_CLIENT_CORE_COPY_H

#include "actors/trace.h"
#include "fabric/client/core/private.h"
#include "fabric/secret.h"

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

static inline struct client_copy *client_copy_of(struct client_list *link)
{
	return CLIENT_OF(link, struct client_copy, link);
}

/* Returns NULL without memory. */
struct client_copy *
client_copy_make(const struct petal_client_message *message);
void client_copies_free(struct client_list *list);

#endif
