/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/copy.h"

#include <stdlib.h>
#include <string.h>

struct client_copy *client_copy_make(const struct petal_client_message *message)
{
	size_t offset = (message->length + (size_t)15) & ~(size_t)15;
	struct client_copy *copy =
		malloc(sizeof(*copy) + offset + message->state_length);

	if (copy == NULL)
		return NULL;
	*copy = (struct client_copy){ .message = *message };
	copy->message.bytes = copy->bytes;
	if (message->length > 0)
		memcpy(copy->bytes, message->bytes, message->length);
	if (message->state != NULL)
		copy->message.state = memcpy(copy->bytes + offset,
					     message->state,
					     message->state_length);
	copy->message.name =
		strncat(copy->name, message->name, sizeof(copy->name) - 1);
	if (message->originator != NULL)
		copy->message.originator =
			strncat(copy->originator, message->originator,
				sizeof(copy->originator) - 1);
	if (message->trace != NULL) {
		copy->trace = *message->trace;
		copy->message.trace = &copy->trace;
	}
	return copy;
}

void client_copies_free(struct client_list *list)
{
	for (struct client_list *link = list->next, *next; link != list;
	     link = next) {
		next = link->next;
		free(client_copy_of(link));
	}
	client_list_init(list);
}
