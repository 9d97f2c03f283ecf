/* SPDX-License-Identifier: Apache-2.0 */
/*
 * References to buffers, which travel outside the ring of the buffer's writer: in the gates of
 * actors (loans.h), or in the records of another channel (relay.c). A pin that belongs to no reader
 * keeps the buffer while its reference is in flight, and the receiver checks both before it reads.
 *
 * A forwarded message lies in its source, which is another file of the same folder. A program maps
 * each source once, and closes it when no program and no message uses it any more: see retire.c.
 */
#include "rings/channel/private.h"

#include <fcntl.h>

int channel_source_find(struct petal_channel *channel, const char *name,
			uint64_t id, struct petal_channel **ret_source)
{
	struct petal_channel *source = channel->sources;
	int err;

	while (source && source->id != id)
		source = source->sources;
	if (!source) {
		err = channel_sibling_open(channel, name, id, &source);
		if (err)
			return err;
		err = channel_lock(source, CHANNEL_LOCK_TARGET(channel->id),
				   F_RDLCK);
		if (err) {
			channel_sibling_close(source);
			return err == -EAGAIN ? -ENOLINK : err;
		}
		source->sources = channel->sources;
		channel->sources = source;
		channel->has_new_source = true;
		/* The short path finishes messages without a look at their relays. */
		channel->lone = NULL;
	}
	*ret_source = source;
	return 0;
}

/* ---- references ---- */

int channel_pin_make(struct petal_channel *channel, uint32_t pin)
{
	int err = channel_table_allocate(
		channel, channel_seat(channel, CHANNEL_READERS, pin),
		sizeof(struct channel_seat));

	if (!err)
		channel_set_add(&channel_shared(channel)->made[CHANNEL_READERS],
				pin);
	return err;
}

int channel_reference_way(struct petal_channel *channel,
			  const struct channel_loan_ref *ref,
			  struct channel_way **ret_way)
{
	struct channel_way *way;
	int err;

	if (ref->seat >= CHANNEL_SEATS || ref->entry >= CHANNEL_ENTRIES ||
	    !channel_set_has(&channel_shared(channel)->made[CHANNEL_WRITERS],
			     ref->seat))
		return -PETAL_ECORRUPT;
	way = channel_way(channel, CHANNEL_WRITERS, ref->seat);
	err = way ? channel_way_map_arena(channel, way) : -ENOMEM;
	if (err)
		return err == -EAGAIN ? -PETAL_ECORRUPT : err;
	if (way == channel->own && !channel->arena)
		return -PETAL_ECORRUPT;
	if (way != channel->own && !way->arena.is_read_only) {
		way->arena = (struct channel_view){ .offset = way->arena.offset,
						    .bytes = way->arena.bytes,
						    .is_read_only = true };
		channel_way_map_fixed(channel, way);
	}
	*ret_way = way;
	return 0;
}

static int buffer_reach(struct petal_channel *channel, struct channel_way *way,
			uint64_t offset, uint32_t length,
			const void **ret_bytes)
{
	/* Even the address of an empty message lies in a mapping. */
	const struct channel_buffer buffer = { offset, length ? length : 1, 0 };

	/* In its own arena, only an allocation may move the word "ready". */
	if (way == channel->own && (offset > way->arena.ready ||
				    buffer.length > way->arena.ready - offset))
		return -PETAL_ECORRUPT;
	return channel_way_buffer(channel, way, &buffer, ret_bytes);
}

int channel_reference_reach(struct petal_channel *channel,
			    struct channel_way *way,
			    const struct channel_loan_ref *ref, uint32_t pin,
			    const void **ret_bytes)
{
	const struct channel_entry *entry = channel_entry(way, ref->entry);

	if (!channel_set_has(&entry->pins, pin) ||
	    petal_load(&entry->loans, PETAL_RELAXED) != ref->number ||
	    petal_load(&entry->offset, PETAL_RELAXED) != ref->offset ||
	    petal_load(&entry->bytes, PETAL_RELAXED) < ref->length)
		return -PETAL_ECORRUPT;
	return buffer_reach(channel, way, ref->offset, ref->length, ret_bytes);
}

/* ---- forwarded messages ---- */

int channel_proxy_load(struct petal_channel *channel, struct channel_way *way,
		       uint64_t offset, struct channel_proxy *ret_proxy)
{
	const void *shared = NULL;
	int err =
		buffer_reach(channel, way, offset, sizeof(*ret_proxy), &shared);

	if (!err)
		channel_copy_racy(ret_proxy, shared, sizeof(*ret_proxy));
	return err;
}

static int source_reach(struct petal_channel *channel,
			const struct channel_proxy *proxy, uint32_t length,
			struct channel_place *ret_place)
{
	struct petal_channel *source;
	struct channel_way *way;
	const void *bytes = NULL;
	int err;

	if (proxy->relay >= CHANNEL_SEATS || length > proxy->ref.length ||
	    (proxy->ref.length - length) % 64)
		return -PETAL_ECORRUPT;
	err = channel_source_find(channel, proxy->name, proxy->id, &source);
	if (err)
		return err;
	if (!channel_relay_serves(source, proxy->relay, channel))
		return -ENOLINK;
	err = channel_reference_way(source, &proxy->ref, &way);
	if (err)
		return err;
	if (channel->fixed_bytes)
		channel_way_map_fixed(source, way);
	err = channel_reference_reach(source, way, &proxy->ref, proxy->relay,
				      &bytes);
	if (err)
		return err;
	*ret_place = (struct channel_place){
		.bytes = (const uint8_t *)bytes + (proxy->ref.length - length),
		.file = source,
		.way = way,
		.buffer = { proxy->ref.offset + (proxy->ref.length - length),
			    length, proxy->ref.entry },
		.relay = proxy->relay,
	};
	return 0;
}

static int proxy_follow(struct petal_channel *channel, struct channel_way *way,
			const struct channel_buffer *buffer)
{
	struct channel_proxy proxy;
	int err = channel_proxy_load(channel, way,
				     buffer->offset - CHANNEL_PROXY, &proxy);

	if (err)
		return err;
	err = source_reach(channel, &proxy, buffer->length, &channel->place);
	/* Later messages come as copies, for example after the program has dropped its rights. */
	if (err && err != -ENOLINK && err != -PETAL_ECORRUPT && channel->seat)
		petal_store(&channel->seat->flags, channel->flags,
			    PETAL_RELAXED);
	return err;
}

void channel_sources_find(struct petal_channel *channel)
{
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		struct channel_way *way = channel->ways[CHANNEL_WRITERS][i];

		for (uint32_t j = 0; way && way->entries && j < CHANNEL_ENTRIES;
		     j++) {
			const struct channel_entry *entry =
				channel_entry(way, j);
			struct petal_channel *source;
			struct channel_proxy proxy;

			if (petal_load(&entry->token, PETAL_RELAXED) &
				    CHANNEL_PROXY &&
			    channel_proxy_load(channel, way,
					       petal_load(&entry->offset,
							  PETAL_RELAXED),
					       &proxy) == 0)
				channel_source_find(channel, proxy.name,
						    proxy.id, &source);
		}
	}
}

int channel_payload_reach(struct petal_channel *channel,
			  struct channel_way *way,
			  const struct channel_buffer *buffer,
			  const void **ret_bytes)
{
	int err;

	if (unlikely(buffer->offset & CHANNEL_PROXY) &&
	    channel->kind != CHANNEL_REQUESTS) {
		err = proxy_follow(channel, way, buffer);
		if (!err)
			*ret_bytes = channel->place.bytes;
		return err;
	}
	err = channel_way_buffer(channel, way, buffer, ret_bytes);
	if (!err)
		channel->place = (struct channel_place){ *ret_bytes, channel,
							 way, *buffer,
							 CHANNEL_NONE };
	return err;
}
