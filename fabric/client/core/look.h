/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_LOOK_H
#define PETAL_FABRIC_CLIENT_CORE_LOOK_H

#include <errno.h>
#include <jansson.h>
#include <stdio.h>

#include "fabric/ring_log.h"

/* Reads the answer to PETAL_CLIENT_LOOK. A missing number is 0. */

static inline uint64_t client_look_number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static inline struct petal_queue_counts client_look_counts(const json_t *queue)
{
	return (struct petal_queue_counts){
		.enqueued = client_look_number(queue, "enqueued"),
		.done = client_look_number(queue, "done"),
		.lapsed = client_look_number(queue, "lapsed"),
		.ready = client_look_number(queue, "ready"),
		.leased = client_look_number(queue, "leased"),
		.delayed = client_look_number(queue, "delayed"),
		.behind = client_look_number(queue, "behind"),
		.redelivered = client_look_number(queue, "redelivered"),
		.expired = client_look_number(queue, "expired"),
		.reclaimed = client_look_number(queue, "reclaimed"),
		.stale = client_look_number(queue, "stale"),
		.carried = client_look_number(queue, "carried"),
		.oldest = client_look_number(queue, "oldest"),
		.end = client_look_number(queue, "end"),
	};
}

/* Returns the number of queues, or -EPROTO. */
static inline int
client_look_queues(const json_t *look,
		   struct petal_queue_geometry ret_queues[PETAL_LOG_QUEUES_MAX])
{
	const json_t *queues = json_object_get(look, "queues");
	const size_t count = json_array_size(queues);

	if (queues == nullptr || count > PETAL_LOG_QUEUES_MAX)
		return -EPROTO;
	for (size_t i = 0; i < count; i++) {
		const json_t *queue = json_array_get(queues, i);
		const json_t *name = json_object_get(queue, "name");
		struct petal_queue_geometry *to = &ret_queues[i];

		if (!json_is_string(name) ||
		    json_string_length(name) >= sizeof(to->name) ||
		    client_look_number(queue, "follows") > count)
			return -EPROTO;
		*to = (struct petal_queue_geometry){
			.slot_count =
				(uint32_t)client_look_number(queue, "slots"),
			.lease_ns = client_look_number(queue, "lease_ns"),
			.known_ids = (uint32_t)client_look_number(queue,
								  "known_ids"),
			.follows =
				(uint32_t)client_look_number(queue, "follows"),
		};
		snprintf(to->name, sizeof(to->name), "%s",
			 json_string_value(name));
	}
	return (int)count;
}

#endif
