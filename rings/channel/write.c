/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sender or a publisher appends records to the ring of its seat. It looks at its readers only
 * when it has used up the space that it knows to be free.
 */
#include "rings/channel/private.h"

#include <string.h>

/* A publisher gives up so many bytes of old records more than it needs. */
#define HEAD_STEP UINT64_C(4096)
/* Senders that follow each other in a seat may leave so many rings of unread messages. */
#define INHERITED_MAX 64u

/* ---- space ---- */

static int ring_grow(struct petal_channel *channel, uint64_t bytes)
{
	struct channel_way *own = channel->own;
	struct channel_view view;
	int err = channel_area_make(channel, bytes, &view);

	if (err)
		return err;
	for (uint64_t pos = channel->head, step; pos < own->pos; pos += step) {
		step = channel_to_end(own, pos);
		if (step > own->pos - pos)
			step = own->pos - pos;
		memcpy(view.base + (pos & (bytes - 1)),
		       channel_record_at(own, pos), step);
	}
	channel_area_show(own, &view);
	return 0;
}

/* How far the slowest subscriber has come. Only if that is before @wanted, the result is exact. */
static uint64_t slowest_pos(struct petal_channel *channel, uint64_t wanted)
{
	const struct channel_set *present =
		&channel_shared(channel)->present[CHANNEL_READERS];
	uint32_t slowest = channel->slowest;

	if (channel->slowest_pos >= wanted)
		return channel->slowest_pos;
	/*
	 * A subscriber that stays behind must not make the publisher look at all of them each
	 * time.
	 */
	if (!channel_set_has(present, slowest) ||
	    petal_load(&channel_cursor(channel, channel->index, slowest)->pos,
		       PETAL_RELAXED) > channel->head)
		channel->slowest_pos = channel_gate(channel, channel->index,
						    channel->head,
						    channel->own->pos, true,
						    &channel->slowest);
	/* A subscriber that is just joining has no position yet. */
	return petal_load(&channel_seat(channel, CHANNEL_READERS,
					channel->slowest)
				   ->is_ready,
			  PETAL_RELAXED)
		       ? channel->slowest_pos
		       : wanted;
}

/* Moves a publisher's head over whole records, to @wanted or a little further. */
static void head_move(struct petal_channel *channel, uint64_t wanted)
{
	const struct channel_way *own = channel->own;
	uint64_t step = own->area.bytes / 8 < HEAD_STEP ? own->area.bytes / 8
							: HEAD_STEP;
	uint64_t head = channel->head, lost = 0,
		 read_pos = slowest_pos(channel, wanted + step);

	while (head < wanted + step && head < channel->gate) {
		const struct channel_record *record =
			channel_record_at(own, head);

		/* The arena counts the losses of buffers. */
		lost += head >= read_pos &&
			!(petal_load(&record->stamp, PETAL_RELAXED) &
			  (CHANNEL_PADDING | CHANNEL_BUFFER));
		head += channel_extent(
			petal_load(&record->length, PETAL_RELAXED));
	}
	channel_count(&channel->seat->lost, lost);
	channel->head = head < channel->gate ? head : channel->gate;
	petal_store(&channel->seat->head, channel->head, PETAL_RELEASE(LAP));
	petal_fence(PETAL_RELEASE(LAP));
}

/* The word behind a record must be free, too, because the writer zeroes it. */
static bool fits(const struct petal_channel *channel, uint64_t end)
{
	return end + sizeof(struct channel_record) - channel->head <=
	       channel->own->area.bytes;
}

/* Return: whether there is more space now. */
static bool space_find(struct petal_channel *channel, uint64_t end)
{
	const struct channel_way *own = channel->own;
	uint64_t wish = channel_wish_bytes(channel);
	uint64_t wanted = end + sizeof(struct channel_record) - own->area.bytes;

	if (unlikely(wish > own->area.bytes &&
		     wish != channel->refused_bytes)) {
		if (ring_grow(channel, wish) == 0)
			return true;
		channel->refused_bytes = wish;
	}
	if (channel->gate < wanted)
		channel->gate = channel_gate(channel, channel->index,
					     channel->head, own->pos, false,
					     NULL);
	if (channel->gate < wanted)
		return false;
	if (channel->kind == CHANNEL_QUEUE)
		channel->head = channel->gate;
	else
		head_move(channel, wanted);
	return true;
}

/* Return: the payload of the next record; NULL: the ring is full. */
static inline void *record_claim(struct petal_channel *channel, uint32_t length)
{
	const struct channel_way *own = channel->own;
	uint64_t extent = channel_extent(length), padding;

	do {
		padding = channel_to_end(own, own->pos);
		if (likely(extent <= padding))
			padding = 0;
		if (likely(fits(channel, own->pos + padding + extent))) {
			channel->claim.padding = (uint32_t)padding;
			return channel_record_at(own, own->pos + padding) + 1;
		}
	} while (space_find(channel, own->pos + padding + extent));
	return NULL;
}

static inline int claim_try(struct petal_channel *channel, uint32_t length,
			    bool loan)
{
	if (unlikely(loan ||
		     channel_extent(length) > channel->own->area.bytes / 4)) {
		if (length > PETAL_CHANNEL_LENGTH_MAX)
			return -EMSGSIZE;
		return record_claim(channel, sizeof(struct channel_ref))
			       ? channel_arena_claim(channel, length)
			       : -EAGAIN;
	}
	channel->claim.bytes = record_claim(channel, length);
	channel->claim.length = length;
	return channel->claim.bytes ? 0 : -EAGAIN;
}

static __attribute__((noinline)) int claim_wait(struct petal_channel *channel,
						uint32_t length,
						uint64_t timeout_ns, bool loan)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	int err;

	do {
		channel_full(channel,
			     channel_gate(channel, channel->index,
					  channel->head, channel->own->pos,
					  false, NULL));
		err = channel_wait(channel, &wait);
		if (!err)
			err = claim_try(channel, length, loan);
	} while (err == -EAGAIN);
	channel_wait_end(channel, &wait);
	return err;
}

static inline int claim(struct petal_channel *channel, uint32_t length,
			uint64_t timeout_ns, bool loan)
{
	int err;

	channel_claim_drop(channel);
	if (unlikely(length > PETAL_FAR_ALL_BYTES) && channel->is_far &&
	    strchr(channel->name, '*'))
		return -EMSGSIZE;
	if (channel->ticks && channel_tick(channel))
		return -EIDRM;
	err = claim_try(channel, length, loan);
	if (unlikely(err == -EAGAIN))
		err = claim_wait(channel, length, timeout_ns, loan);
	if (likely(!err))
		channel_not_full(channel);
	return err;
}

int channel_writer_claim(struct petal_channel *channel, uint32_t length,
			 uint64_t timeout_ns, bool loan)
{
	return claim(channel, length, timeout_ns, loan);
}

/* ---- publishing ---- */

static void tail_store(struct petal_channel *channel)
{
	petal_store(&channel->seat->count, channel->count, PETAL_RELAXED);
	petal_store(&channel->seat->tail,
		    channel->own->pos | channel->count % 16,
		    PETAL_RELEASE(FILL));
}

void channel_writer_skip(struct petal_channel *channel, uint64_t count)
{
	channel->count += count;
	tail_store(channel);
}

static inline void publish(struct petal_channel *channel, uint32_t length)
{
	struct channel_way *own = channel->own;
	uint32_t padding = channel->claim.padding, stored = length;
	struct channel_record *record =
		channel_record_at(own, own->pos + padding);
	uint64_t stamp = channel_stamp(channel) | CHANNEL_RECORD;
	uint64_t end = own->pos + padding + channel_extent(length);

	if (unlikely(channel->claim.entry != CHANNEL_NONE)) {
		stored = sizeof(struct channel_ref);
		end = own->pos + padding + channel_extent(stored);
		stamp |= CHANNEL_BUFFER;
		channel_arena_send(channel, length, end, record + 1);
	}
	petal_store(&channel_record_at(own, end)->stamp, 0, PETAL_RELAXED);
	petal_store(&record->length, stored, PETAL_RELAXED);
	petal_store(&record->number, (uint32_t)channel->count, PETAL_RELAXED);
	petal_store(&record->stamp, stamp, PETAL_RELEASE(FILL));
	if (unlikely(padding)) {
		record = channel_record_at(own, own->pos);
		petal_store(&record->length,
			    padding - (uint32_t)sizeof(*record), PETAL_RELAXED);
		petal_store(&record->stamp, CHANNEL_PADDING,
			    PETAL_RELEASE(FILL));
	}
	own->pos = end;
	channel->count++;
	channel->claim.bytes = NULL;
	channel_count(&channel->seat->bytes, length);
	tail_store(channel);
	channel_ring(channel, &channel_shared(channel)->news);
}

void channel_writer_publish(struct petal_channel *channel, uint32_t length)
{
	publish(channel, length);
}

int channel_writer_send(struct petal_channel *channel, const void *bytes,
			uint32_t length, uint64_t timeout_ns)
{
	if (!channel_is_claimed(channel, bytes, length)) {
		int err = claim(channel, length, timeout_ns, false);

		if (err)
			return err;
		channel_copy(channel->claim.bytes, bytes, length);
	}
	publish(channel, length);
	return 0;
}

/* ---- taking over a seat ---- */

/* The last owner may have died between a record and its tail. */
static int end_find(struct petal_channel *channel)
{
	struct channel_way *own = channel->own;
	struct channel_seat *seat = channel->seat;
	struct channel_found found;
	uint64_t oldest;

	own->pos =
		channel_tail_pos(petal_load(&seat->tail, PETAL_ACQUIRE(FILL)));
	if (channel_record_read(own, own->pos, &found) == 0) {
		own->pos = found.end;
		channel->count =
			channel_number_near(channel->count, found.number) + 1;
	}
	if (own->pos > CHANNEL_POS_MAX)
		return -PETAL_ECORRUPT;
	tail_store(channel);
	oldest = own->pos > own->area.bytes ? own->pos - own->area.bytes : 0;
	if (channel->kind == CHANNEL_QUEUE)
		channel->head = channel_gate(channel, channel->index, oldest,
					     own->pos, false, NULL);
	else
		channel->head = channel_tail_pos(
			petal_load(&seat->head, PETAL_RELAXED));
	channel->gate = channel->head;
	return channel->head < oldest || channel->head > own->pos
		       ? -PETAL_ECORRUPT
		       : 0;
}

int channel_writer_open(struct petal_channel *channel)
{
	struct channel_way *own = channel->own;
	uint64_t wish = channel->wish_bytes;
	int err = channel_way_map(channel, own);
	uint64_t bytes = own->area.bytes;

	if (err == -EAGAIN)
		return ring_grow(channel, wish);
	if (!err)
		err = end_find(channel);
	if (!err && bytes < wish)
		err = ring_grow(channel, wish);
	/*
	 * The messages of senders that follow each other share a ring, and so keep their order.
	 * Each of these senders should find space. Without memory for that, it waits sooner.
	 */
	else if (!err && channel->kind == CHANNEL_QUEUE &&
		 own->pos - channel->head > bytes / 2 &&
		 bytes < INHERITED_MAX * wish &&
		 bytes < PETAL_CHANNEL_BYTES_MAX)
		ring_grow(channel, 2 * bytes);
	/* The arena may have a buffer whose record was never published. */
	if (!err && petal_load(&channel->seat->arena, PETAL_RELAXED))
		err = channel_arena_open(channel, 0);
	return err;
}
