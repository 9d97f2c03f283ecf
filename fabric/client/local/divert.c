/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a forward's outputs for foreign lanes into the outbox (fabric/log/outbox.h). That
 * happens anew for each try to publish, because the next epoch may have another range.
 */
#include <stdlib.h>

#include "fabric/client/local/backend.h"
#include "fabric/log/redrive.h"

/* A foreign state stays as it is, because the primary refuses it only after its other checks. */
static bool is_foreign(const struct petal_shard *shard,
		       const struct petal_output *output)
{
	return !petal_shard_has_key(shard, output->queue,
				    output->key != 0 ? output->key
						     : output->id);
}

/* Checks the outputs, and makes room for the foreign ones. Returns as opening_divert(). */
static int prepare(struct opening *opening, const struct petal_output *outputs,
		   unsigned count)
{
	size_t bytes = 0;

	for (unsigned i = 0; i < count; i++) {
		if (petal_output_queue(&outputs[i]) == opening->shard.outbox)
			return -EINVAL;
		if (!is_foreign(&opening->shard, &outputs[i]))
			continue;
		/* The target gets the message by a put. */
		if (outputs[i].length > opening_length_max(opening))
			return -EMSGSIZE;
		bytes += sizeof(struct petal_outbox_head) + outputs[i].length;
	}
	if (bytes > opening->diverted_room) {
		free(opening->diverted);
		opening->diverted = malloc(bytes);
		opening->diverted_room = opening->diverted == NULL ? 0 : bytes;
	}
	return bytes > opening->diverted_room ? -ENOMEM : bytes > 0;
}

int opening_divert(struct opening *opening, struct petal_output *outputs,
		   unsigned count)
{
	const struct petal_shard *shard = &opening->shard;
	int outcome = prepare(opening, outputs, count);
	uint8_t *at = opening->diverted;

	for (unsigned i = 0; outcome == 1 && i < count; i++) {
		struct petal_output *output = &outputs[i];
		const struct petal_outbox_head head = {
			.queue = (uint8_t)output->queue,
			.source = shard->lanes.first,
			.epoch = opening->ring.log.geometry.epoch,
			.key = output->key,
			.id = output->id,
			.after_ns = output->after_ns,
			.reserved = output->expires_ns == PETAL_COMEBACK_NS
					    ? PETAL_COMEBACK_FLAG
					    : 0,
		};

		if (!is_foreign(shard, output))
			continue;
		memcpy(at, &head, sizeof(head));
		if (output->length > 0)
			memcpy(at + sizeof(head), output->bytes,
			       output->length);
		output->queue = shard->outbox;
		output->bytes = at;
		output->length += sizeof(head);
		output->key =
			petal_lane(head.key != 0 ? head.key : head.id) + 1;
		output->id = output->after_ns = 0;
		at += output->length;
	}
	return outcome;
}
