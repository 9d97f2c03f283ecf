/* SPDX-License-Identifier: Apache-2.0 */
/* The areas of a seat. Each address that another program has stored is checked here. */
#include "rings/channel/private.h"

#include <stdlib.h>
#include <string.h>

/* The low bits of the word "area" hold the logarithm of its size. */
#define AREA_SHIFT UINT64_C(63)
#define AREA_BYTES_MIN UINT64_C(1024)
/*
 * Addresses of an arena in a file: the largest option, and as much for buffers that readers keep.
 */
#define ARENA_SPAN (2 * PETAL_CHANNEL_ARENA_BYTES_MAX)

struct channel_way *channel_way(struct petal_channel *channel,
				enum channel_side side, uint32_t index)
{
	struct channel_way *way = channel->ways[side][index];

	if (way)
		return way;
	way = calloc(1, sizeof(*way));
	if (!way)
		return NULL;
	way->seat = channel_seat(channel, side, index);
	way->index = index;
	channel->ways[side][index] = way;
	return way;
}

void channel_ways_free(struct petal_channel *channel)
{
	for (uint32_t i = 0; i < 2 * CHANNEL_SEATS; i++) {
		struct channel_way *way = channel->ways[i % 2][i / 2];

		if (!way)
			continue;
		for (uint32_t j = 0; way->aligned && j < CHANNEL_SLOTS; j++)
			free(way->aligned[j].bytes);
		free(way->aligned);
		free(way->held);
		free(way->latest);
		free(way);
	}
}

/* The slots of a caller always have the same size. */
static uint64_t area_bytes(const struct petal_channel *channel, uint64_t word)
{
	return channel->kind == CHANNEL_REQUESTS
		       ? sizeof(struct channel_slots)
		       : UINT64_C(1) << (word & AREA_SHIFT);
}

int channel_way_map(struct petal_channel *channel, struct channel_way *way)
{
	uint64_t word = petal_load(&way->seat->area, PETAL_ACQUIRE(AREA));
	struct channel_view view = {
		.offset = word & ~AREA_SHIFT,
		.bytes = area_bytes(channel, word),
		.is_read_only = channel->mode == CHANNEL_SUBSCRIBER,
	};
	int err;

	if (word == way->area_word)
		return word ? 0 : -EAGAIN;
	/* An area only grows, so a faulty program cannot cause more and more mappings. */
	if (view.offset == 0 || view.bytes <= way->area.bytes ||
	    view.bytes < AREA_BYTES_MIN || view.bytes > PETAL_CHANNEL_BYTES_MAX)
		return -PETAL_ECORRUPT;
	err = channel_view_reach(channel, &view, 0, view.bytes);
	if (err)
		return err;
	way->area = view;
	way->area_word = word;
	return 0;
}

int channel_area_make(struct petal_channel *channel, uint64_t bytes,
		      struct channel_view *ret_view)
{
	int err = channel_area_reserve(channel, bytes, ret_view);

	if (!err)
		err = channel_view_allocate(channel, ret_view, 0, bytes);
	/* A device keeps its old bytes. */
	if (!err && channel->pages == PETAL_CHANNEL_PAGES_DEVICE)
		memset(ret_view->base, 0, bytes);
	return err;
}

void channel_area_show(struct channel_way *way, const struct channel_view *view)
{
	way->area = *view;
	way->area_word = view->offset | (uint64_t)__builtin_ctzll(view->bytes);
	petal_store(&way->seat->area, way->area_word, PETAL_RELEASE(AREA));
}

uint64_t channel_wish_bytes(const struct petal_channel *channel)
{
	uint64_t bytes =
		petal_load(&channel_shared(channel)->bytes, PETAL_RELAXED);

	if (bytes < 4096 || bytes > PETAL_CHANNEL_BYTES_MAX ||
	    bytes & (bytes - 1))
		return PETAL_CHANNEL_BYTES;
	return bytes;
}

uint64_t channel_wish_arena_bytes(const struct petal_channel *channel)
{
	uint64_t bytes = petal_load(&channel_shared(channel)->arena_bytes,
				    PETAL_RELAXED);

	return bytes == 0 || bytes > PETAL_CHANNEL_ARENA_BYTES_MAX
		       ? PETAL_CHANNEL_ARENA_BYTES
		       : bytes;
}

uint64_t channel_arena_span(const struct petal_channel *channel)
{
	if (channel->pages != PETAL_CHANNEL_PAGES_DEVICE)
		return ARENA_SPAN;
	return CHANNEL_ENTRIES_BYTES +
	       channel_round_up(channel_wish_arena_bytes(channel), 4096);
}

int channel_way_map_arena(struct petal_channel *channel,
			  struct channel_way *way)
{
	struct channel_view view;
	int err;

	if (likely(way->entries))
		return 0;
	view = (struct channel_view){
		.offset = petal_load(&way->seat->arena, PETAL_ACQUIRE(AREA)),
		.bytes = channel_arena_span(channel),
	};
	if (view.offset == 0)
		return -EAGAIN;
	err = channel_view_reach(channel, &view, 0, CHANNEL_ENTRIES_BYTES);
	if (err)
		return err;
	way->entries = (void *)view.base;
	way->arena = view;
	/* A subscriber writes its pins through the first mapping, and reads through another. */
	if (channel->mode == CHANNEL_SUBSCRIBER)
		way->arena = (struct channel_view){ .offset = view.offset,
						    .bytes = view.bytes,
						    .is_read_only = true };
	return 0;
}

void channel_way_map_fixed(struct petal_channel *channel,
			   struct channel_way *way)
{
	uint64_t bytes = petal_load(&way->seat->fixed_bytes, PETAL_RELAXED);

	if (bytes && bytes <= PETAL_CHANNEL_ARENA_BYTES_MAX &&
	    channel_way_map_arena(channel, way) == 0)
		channel_view_reach(channel, &way->arena, 0,
				   CHANNEL_ENTRIES_BYTES + bytes);
}

void channel_ref_load(const void *ref, struct channel_buffer *ret_buffer)
{
	const struct channel_ref *shared = ref;

	ret_buffer->offset = petal_load(&shared->offset, PETAL_RELAXED);
	ret_buffer->length = petal_load(&shared->length, PETAL_RELAXED);
	ret_buffer->entry =
		petal_load(&shared->entry, PETAL_RELAXED) % CHANNEL_ENTRIES;
}

int channel_way_buffer(struct petal_channel *channel, struct channel_way *way,
		       const struct channel_buffer *buffer,
		       const void **ret_bytes)
{
	int err = channel_way_map_arena(channel, way);

	if (err)
		return err == -EAGAIN ? -PETAL_ECORRUPT : err;
	if (buffer->offset % 64 || buffer->offset < CHANNEL_ENTRIES_BYTES ||
	    buffer->offset > way->arena.bytes ||
	    buffer->length > PETAL_CHANNEL_LENGTH_MAX)
		return -PETAL_ECORRUPT;
	err = channel_view_reach(channel, &way->arena, buffer->offset,
				 buffer->offset + buffer->length);
	if (!err)
		*ret_bytes = way->arena.base + buffer->offset;
	return err;
}

static uint64_t clamp(uint64_t pos, uint64_t oldest, uint64_t newest)
{
	return pos < oldest ? oldest : pos > newest ? newest : pos;
}

uint32_t channel_peer_flags(struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);
	enum channel_side side = channel_other_side(channel);
	uint32_t changes = petal_load(&shared->changes, PETAL_ACQUIRE(SEATED));

	if (changes == channel->peer_changes)
		return channel->peer_flags;
	channel->peer_changes = changes;
	channel->peer_flags = 0;
	channel_set_for_each (i, &shared->present[side])
		channel->peer_flags |= petal_load(
			&channel_seat(channel, side, i)->flags, PETAL_RELAXED);
	return channel->peer_flags;
}

static bool yields(const struct petal_channel *channel,
		   const struct channel_seat *writer, uint32_t reader)
{
	return petal_load(&writer->is_lossy, PETAL_RELAXED) &&
	       petal_load(
		       &channel_seat(channel, CHANNEL_READERS, reader)->flags,
		       PETAL_RELAXED) &
		       CHANNEL_YIELDS;
}

uint64_t channel_gate(const struct petal_channel *channel, uint32_t writer,
		      uint64_t oldest, uint64_t newest, bool all,
		      uint32_t *ret_reader)
{
	const struct channel_shared *shared = channel_shared(channel);
	const struct channel_seat *seat =
		channel_seat(channel, CHANNEL_WRITERS, writer);
	uint64_t gate = newest;
	uint32_t flags;

	if (channel->kind == CHANNEL_QUEUE)
		return clamp(CHANNEL_TAKEN_POS(petal_load(
				     &seat->taken, PETAL_ACQUIRE(DRAIN))),
			     oldest, newest);
	flags = petal_load(&seat->flags, PETAL_RELAXED);
	all = all || flags & PETAL_CHANNEL_LOSSLESS;
	/*
	 * [JOIN] The cursor of a subscriber that is just joining is old, and so holds all records.
	 */
	petal_fence(PETAL_SEQ_CST(JOIN));
	channel_set_for_each (i, &shared->present[CHANNEL_READERS]) {
		uint64_t pos;

		if (!all &&
		    (!channel_set_has(&shared->lossless, i) ||
		     (flags & PETAL_CHANNEL_LOSSY && yields(channel, seat, i))))
			continue;
		pos = clamp(petal_load(&channel_cursor(channel, writer, i)->pos,
				       PETAL_ACQUIRE(DRAIN)),
			    oldest, newest);
		if (pos >= gate)
			continue;
		gate = pos;
		if (ret_reader)
			*ret_reader = i;
	}
	return gate;
}
