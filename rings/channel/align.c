/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A writer aligns its payloads for the programs that it knows at its open, but cannot align the one
 * at the start of a ring. A reader copies such a payload. Requests and answers may be kept, so each
 * slot has a copy of its own.
 */
#include "rings/channel/private.h"

/* Return: memory for one of a way's copies, or NULL. */
static void *copy_fit(struct petal_channel *channel, struct channel_way *way,
		      uint32_t index, uint32_t length)
{
	struct channel_aligned *copy;

	if (!way->aligned)
		way->aligned = calloc(CHANNEL_SLOTS, sizeof(*way->aligned));
	if (!way->aligned)
		return NULL;
	copy = &way->aligned[index];
	if (!copy->bytes || copy->capacity < length) {
		free(copy->bytes);
		copy->bytes = channel_payload_new(channel->read_mask, length);
		copy->capacity = length;
	}
	return copy->bytes;
}

int channel_align_prepare(struct petal_channel *channel)
{
	void *copy = copy_fit(channel, channel->own, 0, CHANNEL_BOUNCE_BYTES);

	if (!copy)
		return -ENOMEM;
	channel_prefault(copy, CHANNEL_BOUNCE_BYTES);
	return 0;
}

int channel_align(struct petal_channel *channel,
		  struct petal_channel_message *message)
{
	bool has_slot = channel->kind == CHANNEL_REQUESTS;
	void *copy;

	if (!((uintptr_t)message->bytes & channel->read_mask))
		return 0;
	copy = copy_fit(channel, has_slot ? channel->hand.way : channel->own,
			has_slot ? channel->hand.end % CHANNEL_SLOTS : 0,
			message->length);
	if (!copy)
		return -ENOMEM;
	message->bytes = memcpy(copy, message->bytes, message->length);
	message->in_buffer = has_slot;
	return 0;
}
