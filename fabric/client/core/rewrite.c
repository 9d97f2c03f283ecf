/* SPDX-License-Identifier: Apache-2.0 */
/* The facts about the ring that the features need. */
#include "fabric/client/core/rewrite.h"

#include <jansson.h>
#include <string.h>

void client_note_look(struct petal_client *client, const char *answer)
{
	const struct client_ring *ring = client_ring(client);
	struct client_features *features = client_features(client);
	json_t *look, *queue;
	size_t i;

	if (ring == NULL || answer == NULL ||
	    client_settings(client)->front != NULL)
		return;
	features->encrypted = 0;
	if (features->known_queues == ring->queue_count &&
	    strstr(answer, "\"encrypted\"") == NULL)
		return;
	look = json_loads(answer, 0, NULL);
	json_array_foreach (json_object_get(look, "queues"), i, queue) {
		uint64_t follows = (uint64_t)json_integer_value(
			json_object_get(queue, "follows"));

		if (i >= ring->queue_count || follows > ring->queue_count)
			break;
		features->follows[i] = (uint8_t)follows;
		features->known_queues = (uint32_t)i + 1;
		features->encrypted |= (uint32_t)json_is_true(json_object_get(
					       queue, "encrypted"))
				       << i;
	}
	json_decref(look);
}

void client_forget_keys(struct client_features *features, uint32_t queues)
{
	features->known_queues = 0;
	features->encrypted &= ~queues;
	features->keyed &= ~queues;
	features->forgotten |= queues;
}
