/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A writer aligns its payloads for the programs that it knows at its open, but cannot align the one
 * at the start of a ring. A reader copies such a payload. Requests and answers may be kept, so each
 * slot has a copy of its own.
 */
#include "rings/channel/private.h"

int channel_align(struct petal_channel *channel,
		  struct petal_channel_message *message)
{
	bool has_slot = channel->kind == CHANNEL_REQUESTS;
	struct channel_way *way = has_slot ? channel->hand.way : channel->own;
	struct channel_aligned *copy;

	if (!((uintptr_t)message->bytes & channel->read_mask))
		return 0;
	if (!way->aligned)
		way->aligned = calloc(CHANNEL_SLOTS, sizeof(*way->aligned));
	if (!way->aligned)
		return -ENOMEM;
	copy = &way->aligned[has_slot ? channel->hand.end % CHANNEL_SLOTS : 0];
	if (!copy->bytes || copy->capacity < message->length) {
		free(copy->bytes);
		copy->bytes = channel_payload_new(channel->read_mask,
						  message->length);
		copy->capacity = message->length;
		if (!copy->bytes)
			return -ENOMEM;
	}
	message->bytes = memcpy(copy->bytes, message->bytes, message->length);
	message->in_buffer = has_slot;
	return 0;
}
