/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The room that lossy subscribers leave in a fixed arena. The publisher can give up any buffer that
 * has no pin. So a subscriber pins one only if the gaps between all pins still hold the publisher's
 * demand, and otherwise copies it. A stage that forwards to lossy subscribers follows the same
 * rule, whatever kind of writer the arena has.
 */
#include "rings/channel/private.h"

struct span {
	uint64_t begin;
	uint64_t end;
};

static int by_begin(const void *one, const void *other)
{
	uint64_t first = ((const struct span *)one)->begin;
	uint64_t second = ((const struct span *)other)->begin;

	return (first > second) - (first < second);
}

/* Lists the pinned buffers and that of the entry @also, by their offsets. Return: their number. */
static uint32_t pinned_list(const struct channel_way *way, uint32_t also,
			    struct span *spans)
{
	uint32_t count = 0;

	/* A writer claims its entries from the first one on, and an unused one has no offset. */
	for (uint32_t i = 0; i < CHANNEL_ENTRIES; i++) {
		const struct channel_entry *entry = channel_entry(way, i);
		uint64_t offset = petal_load(&entry->offset, PETAL_RELAXED);

		if (!offset)
			break;
		if (i == also || !channel_set_is_empty(&entry->pins))
			spans[count++] = (struct span){
				offset, offset + petal_load(&entry->bytes,
							    PETAL_RELAXED)
			};
	}
	qsort(spans, count, sizeof(*spans), by_begin);
	return count;
}

/* [PIN] Of two subscribers that pin at the same time and then ask, at least one sees both pins. */
static __attribute__((noinline)) bool
demand_fits(const struct petal_channel *channel, const struct channel_way *way,
	    const struct channel_buffer *buffer, uint64_t room)
{
	uint64_t bytes = petal_load(&way->seat->demand.bytes, PETAL_RELAXED);
	uint64_t wanted = petal_load(&way->seat->demand.count, PETAL_RELAXED);
	uint64_t from = CHANNEL_ENTRIES_BYTES, fitting = 0;
	uint32_t mask =
		petal_load(&channel_shared(channel)->alignment, PETAL_RELAXED);
	struct span spans[CHANNEL_ENTRIES + 1];
	uint32_t count = pinned_list(way, buffer->entry, spans);

	/* A seat without a demand still keeps room for one buffer. */
	wanted += !wanted;
	if (bytes <= buffer->length)
		bytes = buffer->length + !buffer->length;
	mask = channel_round_up(bytes, 64) >= CHANNEL_LARGE_BYTES
		       ? 4095
		       : (mask & 4095) | 63;
	bytes = (bytes + mask) & ~(uint64_t)mask;
	spans[count] = (struct span){ from + room, from + room };
	for (uint32_t i = 0; i <= count && bytes; i++) {
		if (spans[i].begin > from)
			fitting += (spans[i].begin - from) / bytes;
		from = (spans[i].end + mask) & ~(uint64_t)mask;
	}
	return fitting >= wanted && count + wanted <= CHANNEL_ENTRIES;
}

bool channel_room_fits_demand(const struct petal_channel *channel,
			      const struct channel_way *way,
			      const struct channel_buffer *buffer)
{
	const struct channel_seat *seat = way->seat;
	uint64_t room = petal_load(&seat->fixed_bytes, PETAL_RELAXED);

	return !room || demand_fits(channel, way, buffer, room);
}

bool channel_room_is_left(const struct petal_channel *channel,
			  const struct channel_way *way,
			  const struct channel_buffer *buffer)
{
	return channel_way_is_lossless(way) ||
	       channel_room_fits_demand(channel, way, buffer);
}

bool channel_room_is_reused(const struct channel_way *way, uint32_t entry,
			    uint64_t token)
{
	/* [PIN] The publisher clears the token before it reuses the bytes. */
	petal_fence(PETAL_ACQUIRE(PIN));
	return petal_load(&channel_entry(way, entry)->token, PETAL_RELAXED) !=
	       token;
}
