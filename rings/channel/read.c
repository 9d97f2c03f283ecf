/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A receiver or a subscriber visits the rings of all writers in turn. A receiver, and a subscriber
 * for which the publishers wait, read a record in place, and store their position when they have
 * finished it. Any other subscriber copies the record, and then checks that it was still there.
 */
#include "rings/channel/private.h"

#include <stdlib.h>
#include <string.h>

/* After so many records that were gone, a subscriber looks at the clock. */
#define LAPS 2048u
/* The same for looks that have found only records behind older ones. */
#define HELD_TRIES 16u
/* A message that arrives between two watches takes the long path. */
#define WATCH_LOOKS 512
/* A watch checks its budget once in so many looks. */
#define WATCH_STRIDE 8
/* A reader with so many empty looks in one tick of the clock omits it from the next FREE_LOOKS. */
#define BUSY_LOOKS 16u
#define FREE_LOOKS 7u
/* Without fixed memory, the open prepares a copy of at most this size, which may grow. */
#define COPY_BYTES_MAX (UINT64_C(1) << 20)

struct channel_keep {
	uint32_t id; /* 0: unused */
	uint32_t entry;
	struct channel_way *way;
	uint64_t stamp;
	void *copy;
	struct channel_place place; /* without a copy */
};

struct channel_keeps {
	uint32_t last_id;
	struct channel_keep keeps[PETAL_CHANNEL_KEPT_MAX];
};

/* Whether a way certainly has no record at a position. */
static inline bool is_empty(const struct channel_way *way, uint64_t pos)
{
	return !petal_load(&channel_record_at(way, pos)->stamp,
			   PETAL_ACQUIRE(FILL)) &&
	       !channel_way_has_moved(way) &&
	       petal_load(&way->seat->head, PETAL_RELAXED) <= pos &&
	       way->catch_up != CHANNEL_LISTING;
}

/* NULL: the program keeps no message with this id. */
static struct channel_keep *keep_find(const struct petal_channel *channel,
				      uint32_t id)
{
	struct channel_keep *keep =
		id && channel->keeps
			? &channel->keeps->keeps[id % PETAL_CHANNEL_KEPT_MAX]
			: NULL;

	return keep && keep->id == id ? keep : NULL;
}

/* ---- finishing ---- */

static void unpin(struct petal_channel *channel, struct channel_way *way,
		  uint32_t entry)
{
	channel_set_drop(&channel_entry(way, entry)->pins, channel->index);
	channel_ring(channel, &way->seat->bell);
}

static inline void cursor_store(struct petal_channel *channel,
				struct channel_way *way)
{
	petal_store(&way->cursor->pos, way->pos, PETAL_RELEASE(DRAIN));
	channel_ring(channel, &way->seat->bell);
}

/* Lets the source have a forwarded buffer back, unless another reader needs it. */
static void place_leave(struct petal_channel *channel,
			const struct channel_place *place)
{
	if (place->file && place->relay != CHANNEL_NONE)
		channel_relay_settle(place->file, place->relay, channel);
	/* A busy reader never patrols. */
	if (channel->has_new_source)
		channel_sources_prune(channel);
}

/* @unpins: false: the pin of this program stays, because it keeps the buffer. */
static inline void finish(struct petal_channel *channel, bool unpins)
{
	struct channel_hand *hand = &channel->hand;
	struct channel_way *way = hand->way;

	if (!way)
		return;
	if (unlikely(hand->seat != CHANNEL_NONE)) {
		channel_pool_finish(channel, unpins);
	} else if (channel->kind == CHANNEL_QUEUE) {
		petal_store(&way->seat->taken, CHANNEL_TAKEN(way->pos, 0),
			    PETAL_RELEASE(DRAIN));
		channel_ring(channel, &way->seat->bell);
	} else if (hand->entry != CHANNEL_NONE) {
		if (unpins)
			unpin(channel, way, hand->entry);
	} else if (hand->bytes != channel->copy) {
		cursor_store(channel, way);
	}
	hand->way = NULL;
	if (unlikely(hand->entry != CHANNEL_NONE) && unpins)
		place_leave(channel, &channel->place);
}

void channel_reader_finish(struct petal_channel *channel)
{
	finish(channel, true);
}

/* ---- a receiver without a pool ---- */

/* A dead receiver may have begun a whole batch, which ends at "hand". */
static inline __attribute__((always_inline)) void
record_give(struct petal_channel *channel, struct channel_way *way,
	    const struct channel_found *found, uint32_t entry,
	    struct petal_channel_message *ret_message)
{
	bool again = petal_load(&way->seat->hand, PETAL_RELAXED) >= found->end;

	if (likely(!again))
		petal_store(&way->seat->hand, found->end, PETAL_RELAXED);
	way->pos = found->end;
	channel_hand_take(channel, way, found, entry, again, ret_message);
}

static inline int receive(struct petal_channel *channel,
			  struct channel_way *way,
			  struct petal_channel_message *ret_message)
{
	struct channel_buffer buffer;
	struct channel_found found;
	int err = channel_record_read(way, way->pos, &found);

	if (unlikely(err == -EAGAIN && channel_way_has_moved(way))) {
		err = channel_way_map(channel, way);
		if (!err)
			err = channel_record_read(way, way->pos, &found);
	}
	if (!err && channel_is_held(channel, way, found.stamp))
		return -EAGAIN;
	if (err)
		return err;
	err = channel_found_payload(channel, way, &found, &buffer);
	if (!err || err == -ENOLINK)
		record_give(channel, way, &found, buffer.entry, ret_message);
	return err;
}

static int queue_visit(struct petal_channel *channel, struct channel_way *way)
{
	uint64_t taken = petal_load(&way->seat->taken, PETAL_RELAXED);
	int err = channel_way_map(channel, way);

	if (err)
		return err;
	if (!way->is_started && channel->mode == CHANNEL_RECEIVER) {
		channel_pool_confirm(channel, way, taken);
		way->pos = CHANNEL_TAKEN_POS(taken);
	}
	way->is_started = true;
	way->peer = way->index + 1;
	return CHANNEL_TAKEN_POS(taken) <
	       channel_tail_pos(
		       petal_load(&way->seat->tail, PETAL_ACQUIRE(FILL)));
}

/* ---- a subscriber ---- */

static int copy_fit(struct petal_channel *channel, uint32_t length)
{
	void *copy;

	if (likely(length <= channel->copy_bytes))
		return 0;
	copy = channel_payload_new(channel->read_mask, length);
	if (!copy)
		return -ENOMEM;
	free(channel->copy);
	channel->copy = copy;
	channel->copy_bytes = length;
	return 0;
}

/* Goes on with the oldest record if the publisher has given up the next one. */
static bool is_lapped(struct channel_way *way)
{
	uint64_t head;

	petal_fence(PETAL_ACQUIRE(LAP));
	head = channel_tail_pos(
		petal_load(&way->seat->head, PETAL_ACQUIRE(LAP)));
	if (likely(head <= way->pos))
		return false;
	way->pos = head;
	way->is_lapped = true;
	return true;
}

/* Whether a subscriber counts a forwarded message as lost if it cannot map its source. */
static bool may_skip(const struct petal_channel *channel,
		     const struct channel_way *way, int err)
{
	bool is_lossless = channel->flags & PETAL_CHANNEL_LOSSLESS ||
			   channel_way_is_lossless(way);

	return err != -PETAL_ECORRUPT &&
	       (err == -ENOLINK || !is_lossless || channel->is_routed);
}

/* Return: as channel_reader_pin(). @is_lossy: the reader must leave room for the publisher. */
static int pin(struct petal_channel *channel, struct channel_way *way,
	       struct channel_found *found, bool is_lossy,
	       struct channel_buffer *ret_buffer)
{
	int err = channel_way_map_arena(channel, way);
	struct channel_entry *entry;
	bool pins, is_new;

	if (err)
		return err == -EAGAIN ? -PETAL_ECORRUPT : err;
	channel_ref_load(found->payload, ret_buffer);
	entry = channel_entry(way, ret_buffer->entry);
	/* A proxy takes no room to speak of, and a pin on it is all that keeps its message. */
	is_lossy &= !(ret_buffer->offset & CHANNEL_PROXY);
	pins = !is_lossy || channel_room_is_left(channel, way, ret_buffer);
	is_new = pins && !channel_set_add(&entry->pins, channel->index);
	err = petal_load(&entry->token, PETAL_SEQ_CST(PIN)) ==
			      found->end - (ret_buffer->offset & CHANNEL_PROXY)
		      ? channel_payload_reach(channel, way, ret_buffer,
					      &found->payload)
		      : -EBUSY;
	if (err && ret_buffer->offset & CHANNEL_PROXY &&
	    may_skip(channel, way, err))
		err = -EBUSY;
	found->length = ret_buffer->length;
	/* Another subscriber may have taken the room meanwhile. */
	if (!err && is_lossy && is_new)
		pins = channel_room_is_left(channel, way, ret_buffer);
	if (is_new && (err || !pins))
		unpin(channel, way, ret_buffer->entry);
	return err || pins ? err : CHANNEL_UNPINNED;
}

/* Copies a buffer without a pin. Return: 0; -EBUSY: it was gone; or another error. */
static __attribute__((noinline)) int buffer_copy(struct petal_channel *channel,
						 struct channel_way *way,
						 struct channel_found *found,
						 struct channel_buffer *buffer)
{
	uint32_t entry = buffer->entry;
	int err = copy_fit(channel, found->length);

	buffer->entry = CHANNEL_NONE;
	if (err)
		return err;
	channel_copy_racy(channel->copy, found->payload, found->length);
	found->payload = channel->copy;
	return channel_room_is_reused(way, entry, found->end) ? -EBUSY : 0;
}

bool channel_reader_is_lapped(struct channel_way *way)
{
	return is_lapped(way);
}

int channel_reader_pin(struct petal_channel *channel, struct channel_way *way,
		       struct channel_found *found,
		       struct channel_buffer *ret_buffer)
{
	return pin(channel, way, found,
		   channel->kind == CHANNEL_BROADCAST &&
			   !(channel->flags & PETAL_CHANNEL_LOSSLESS),
		   ret_buffer);
}

/*
 * A record behind a gap has CHANNEL_FIRST. So a reader that is more than CHANNEL_GAPS gaps behind
 * misses none of them, but may also take a loss or a publisher's restart for one.
 */
bool channel_reader_has_gap(const struct channel_way *way, uint64_t from,
			    uint64_t to, uint64_t stamp)
{
	const struct channel_seat *seat = way->seat;

	if (from > to)
		from = to;
	for (uint32_t i = 0; i < CHANNEL_GAPS; i++) {
		if (petal_load(&seat->gaps[i], PETAL_ACQUIRE(FILL)) - 1 -
			    from <=
		    to - from)
			return true;
	}
	return petal_load(&seat->gap_forgotten, PETAL_RELAXED) > from &&
	       (from < to || stamp & CHANNEL_FIRST);
}

/* A subscriber does not count the messages before its open, until it has got one of them. */
static uint64_t lost_before(const struct channel_way *way, uint64_t number)
{
	uint64_t from = way->number
				? way->number
				: petal_load(&way->seat->live, PETAL_RELAXED);

	return number > from ? number - from : 0;
}

static inline void losses_count(struct petal_channel *channel,
				struct channel_way *way,
				const struct channel_found *found,
				struct petal_channel_message *ret_message)
{
	uint64_t near = way->number, number;
	uint32_t low = found->number;

	if (unlikely(way->is_lapped || !way->is_counting ||
		     low != (uint32_t)near))
		near = petal_load(&way->seat->count, PETAL_RELAXED);
	number = channel_number_near(near, low);
	if (unlikely(number > way->number)) {
		ret_message->lost = lost_before(way, number);
		channel_count(&channel->seat->lost, ret_message->lost);
	}
	ret_message->after_gap =
		unlikely(petal_load(&way->seat->gap, PETAL_RELAXED) >
			 (number < way->number ? number : way->number)) &&
		channel_reader_has_gap(way, way->number, number, found->stamp);
	if (unlikely(way->has_gap))
		ret_message->after_gap = true;
	way->has_gap = false;
	way->number = number + 1;
	way->is_counting = true;
	way->is_lapped = false;
}

/* Moves on to the record with the number @first, but not beyond the last one before @tail. */
static void skip_to(struct petal_channel *channel, struct channel_way *way,
		    uint64_t tail, uint32_t first)
{
	if (channel_way_map(channel, way))
		return;
	for (uint64_t left = way->area.bytes / sizeof(struct channel_record);
	     left && way->pos < tail; left--) {
		struct channel_found found;
		int err = channel_record_read(way, way->pos, &found);

		if (is_lapped(way))
			continue;
		if (err || found.end >= tail ||
		    (int32_t)(found.number - first) >= 0)
			break;
		way->is_lapped |= (found.stamp & CHANNEL_FIRST) != 0;
		way->pos = found.end;
	}
}

/* Skips a restored history, as far as it is not asked for. Return: whether the way has moved. */
static __attribute__((noinline)) bool past_skip(struct petal_channel *channel,
						struct channel_way *way)
{
	const struct channel_seat *seat = way->seat;
	uint64_t begin = petal_load(&seat->past_begin, PETAL_RELAXED);
	uint64_t end = petal_load(&seat->past_end, PETAL_RELAXED);
	uint64_t pos = way->pos, before = way->number;

	if (channel->flags & PETAL_CHANNEL_REPLAY ||
	    end <= begin + channel->history)
		return false;
	end -= channel->history;
	for (uint64_t left = way->area.bytes / sizeof(struct channel_record);
	     left; left--) {
		struct channel_found found;
		int err = channel_record_read(way, way->pos, &found);
		uint64_t number;

		if (is_lapped(way))
			continue;
		if (err)
			break;
		number = channel_number_near(end, found.number);
		if (number >= end && way->number >= begin && way->number < end)
			way->number = end;
		if (number < begin || number >= end)
			break;
		/* Losses before the history still count. */
		way->number = way->number < begin ? way->number + 1
						  : number + 1;
		way->pos = found.end;
	}
	way->has_gap |= way->number > before &&
			channel_reader_has_gap(way, before, way->number - 1,
					       CHANNEL_FIRST);
	cursor_store(channel, way);
	return way->pos != pos;
}

void channel_reader_skip(struct petal_channel *channel, struct channel_way *way,
			 uint32_t count)
{
	uint64_t tail = channel_tail_pos(
		petal_load(&way->seat->tail, PETAL_ACQUIRE(FILL)));

	skip_to(channel, way, tail,
		(uint32_t)petal_load(&way->seat->count, PETAL_RELAXED) - count);
}

/* Return: as hear_try(). */
static __attribute__((noinline)) int
value_hear(struct petal_channel *channel, struct channel_way *way,
	   struct petal_channel_message *ret_message)
{
	struct channel_found value;
	int err = copy_fit(channel, channel_latest_bytes(way));

	if (!err)
		err = channel_latest_next(channel, way, &value);
	if (err)
		return err;
	channel_hand_give(channel, way, &value, CHANNEL_NONE, false,
			  ret_message);
	channel_edge_end(channel);
	channel->heard = way;
	ret_message->is_latest = true;
	return 0;
}

/*
 * Replaces the messages from a loss up to the tail by their last values. Return: -EBUSY: it has
 * done so; 0: the publisher keeps none; or another error.
 */
static __attribute__((noinline)) int catch_up(struct petal_channel *channel,
					      struct channel_way *way)
{
	uint64_t from = way->number, tail = channel_reader_tail(way);
	int err = way->number > from ? channel_latest_list(channel, way, from)
				     : -ENOENT;

	if (err) {
		way->number = from;
		return err == -ENOENT ? 0 : err;
	}
	way->pos = tail;
	cursor_store(channel, way);
	return -EBUSY;
}

/* Return: as a look; -EBUSY: the record was gone, so try the next one. */
static inline int hear_try(struct petal_channel *channel,
			   struct channel_way *way,
			   struct petal_channel_message *ret_message)
{
	struct channel_buffer buffer = { .entry = CHANNEL_NONE };
	bool copies = way->pos < way->safe_pos;
	struct channel_found found;
	int err = unlikely(channel_way_has_moved(way))
			  ? channel_way_map(channel, way)
			  : 0;

	if (err)
		return err;
	if (unlikely(way->catch_up == CHANNEL_LISTING))
		return value_hear(channel, way, ret_message);
	err = channel_record_read(way, way->pos, &found);
	if (!err &&
	    unlikely(way->number <
		     petal_load(&way->seat->past_end, PETAL_RELAXED)) &&
	    past_skip(channel, way))
		return -EBUSY;
	if (!err && copies) {
		err = copy_fit(channel, found.length);
		if (!err)
			channel_copy_racy(channel->copy, found.payload,
					  found.length);
		found.payload = channel->copy;
	}
	if (copies && is_lapped(way))
		return -EBUSY;
	if (!err && unlikely(found.number != (uint32_t)way->number) &&
	    channel->flags & PETAL_CHANNEL_LATEST)
		err = catch_up(channel, way);
	if (err)
		return err;
	/* The first record of this publisher may be among the missed ones. */
	if (channel_is_held(channel, way,
			    found.stamp | (way->is_lapped ? CHANNEL_FIRST : 0)))
		return -EAGAIN;
	if (unlikely(found.stamp & CHANNEL_BUFFER)) {
		err = pin(channel, way, &found, copies, &buffer);
		if (err == CHANNEL_UNPINNED)
			err = buffer_copy(channel, way, &found, &buffer);
	}
	if (err && err != -EBUSY)
		return err;
	way->pos = found.end;
	if (copies || buffer.entry != CHANNEL_NONE)
		cursor_store(channel, way);
	if (err)
		return err;
	if (unlikely(way->catch_up == CHANNEL_AHEAD) &&
	    channel_latest_overtakes(way, &found)) {
		if (buffer.entry != CHANNEL_NONE)
			unpin(channel, way, buffer.entry);
		cursor_store(channel, way);
		return -EBUSY;
	}
	channel_hand_take(channel, way, &found, buffer.entry, false,
			  ret_message);
	channel->heard = way;
	losses_count(channel, way, &found, ret_message);
	if (buffer.entry == CHANNEL_NONE && way->catch_up == CHANNEL_IN_STEP &&
	    !(channel->flags & PETAL_CHANNEL_NEWEST) &&
	    channel->copy_bytes >= CHANNEL_SHORT_MAX)
		channel->steady = way;
	return 0;
}

static inline int hear(struct petal_channel *channel, struct channel_way *way,
		       struct petal_channel_message *ret_message)
{
	if (unlikely(channel->flags & PETAL_CHANNEL_NEWEST) &&
	    way->catch_up != CHANNEL_LISTING && !is_empty(way, way->pos))
		channel_reader_skip(channel, way, 1);
	for (uint64_t laps = 0;
	     laps < LAPS ||
	     (way->latest && laps < LAPS + channel_latest_steps(way));
	     laps++) {
		int err = hear_try(channel, way, ret_message);

		if (unlikely(way->latest) && !err) {
			uint64_t lost = channel_latest_lost(way);

			ret_message->lost += lost;
			channel_count(&channel->seat->lost, lost);
		}
		if (likely(err != -EBUSY))
			return err;
	}
	return -EAGAIN;
}

uint64_t channel_reader_tail(struct channel_way *way)
{
	uint64_t tail, before, after;
	int tries = 1000;

	do {
		before = petal_load(&way->seat->count, PETAL_ACQUIRE(FILL));
		tail = petal_load(&way->seat->tail, PETAL_ACQUIRE(FILL));
		after = petal_load(&way->seat->count, PETAL_RELAXED);
	} while (after - before >= 15 && --tries);
	way->number = after - (after - tail) % 16;
	return channel_tail_pos(tail);
}

/* A ring that was made after this subscriber's open has begun at position 0. */
static void way_start(struct petal_channel *channel, struct channel_way *way,
		      bool is_older)
{
	uint64_t tail,
		text_begin = petal_load(&way->seat->text_begin, PETAL_RELAXED);

	way->cursor = channel_cursor(channel, way->index, channel->index);
	/* [JOIN] The seat's last owner may have read a record that the tail still lacks. */
	petal_store(&way->cursor->pos, 0, PETAL_RELAXED);
	petal_fence(PETAL_SEQ_CST(JOIN));
	tail = is_older ? channel_reader_tail(way) : 0;
	way->safe_pos =
		channel->flags & PETAL_CHANNEL_LOSSLESS &&
				!petal_load(&way->seat->is_lossy, PETAL_RELAXED)
			? tail
			: UINT64_MAX;
	way->is_counting =
		!is_older ||
		!(channel->flags & PETAL_CHANNEL_REPLAY || channel->history);
	way->pos = way->is_counting
			   ? tail
			   : channel_tail_pos(petal_load(&way->seat->head,
							 PETAL_ACQUIRE(LAP)));
	if (is_older && way->pos < text_begin) {
		way->pos = channel_tail_pos(text_begin);
		way->number += text_begin > tail;
	}
	/* Another ring may have got an older record since its start was chosen. */
	way->is_lapped = is_older;
	/* The history ends at this tail. A later one would skip messages that count as lost. */
	if (is_older && channel->history)
		skip_to(channel, way, tail,
			(uint32_t)way->number - channel->history);
	way->is_started = true;
	cursor_store(channel, way);
}

static int broadcast_visit(struct petal_channel *channel,
			   struct channel_way *way)
{
	int err;

	if (!way->is_started)
		way_start(channel, way, false);
	err = channel_way_map(channel, way);
	if (err)
		return err;
	way->peer = petal_load(&way->seat->flags, PETAL_RELAXED) &
				    PETAL_CHANNEL_SHARED
			    ? way->index + 1
			    : 0;
	/* The first loss should not have to map the values. It repeats a try that fails here. */
	if (channel->flags & PETAL_CHANNEL_LATEST && !way->latest)
		channel_latest_map(channel, way);
	return way->catch_up == CHANNEL_LISTING ||
	       way->pos < channel_tail_pos(petal_load(&way->seat->tail,
						      PETAL_ACQUIRE(FILL)));
}

/* Lists the last values of the messages before a way's start. Return: as channel_latest_map(). */
static int values_start(struct petal_channel *channel, struct channel_way *way)
{
	uint64_t number = way->number;
	struct channel_found found;
	int err = channel_way_map(channel, way);

	if (err)
		return err == -EAGAIN ? -ENOENT : err;
	if (!way->is_counting) {
		uint32_t laps = 0;

		do
			err = channel_record_read(way, way->pos, &found);
		while (is_lapped(way) && ++laps < LAPS);
		if (!err)
			way->number = channel_number_near(number, found.number);
	}
	err = channel_latest_list(channel, way, CHANNEL_START);
	if (err)
		way->number = number;
	return err;
}

static int subscriber_open(struct petal_channel *channel)
{
	uint64_t bytes = channel->wish_bytes / 4;
	int err = copy_fit(
		channel,
		(uint32_t)(bytes < COPY_BYTES_MAX ||
					   channel->flags & PETAL_CHANNEL_FIXED
				   ? bytes
				   : COPY_BYTES_MAX));

	if (err)
		return err;
	memset(channel->copy, 0, channel->copy_bytes);
	petal_fence(PETAL_SEQ_CST(JOIN));
	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		struct channel_way *way =
			channel_way(channel, CHANNEL_WRITERS, i);

		if (!way)
			return -ENOMEM;
		way_start(channel, way, true);
		err = channel->flags & PETAL_CHANNEL_LATEST
			      ? values_start(channel, way)
			      : -ENOENT;
		if (err && err != -ENOENT)
			return err;
		if (err && channel->flags & PETAL_CHANNEL_COUNT_ALL)
			way->number = 0;
	}
	return 0;
}

/* ---- all writers ---- */

static int survey(struct petal_channel *channel)
{
	uint32_t changes = petal_load(&channel_shared(channel)->changes,
				      PETAL_ACQUIRE(SEATED));

	channel->has_orphans = channel->kind == CHANNEL_QUEUE;
	return channel_survey(channel, changes,
			      channel->kind == CHANNEL_QUEUE ? queue_visit
							     : broadcast_visit);
}

int channel_reader_open(struct petal_channel *channel)
{
	int err = 0;

	/* A router goes on at its cursors. */
	if (channel->is_resumed)
		return channel_reader_repair(channel, channel->index);
	if (channel->mode == CHANNEL_SUBSCRIBER)
		err = subscriber_open(channel);
	if (channel->mode == CHANNEL_POOLED)
		err = channel_pool_open(channel);
	if (!err)
		err = survey(channel);
	/* The message that a dead receiver was working on comes first. */
	for (uint32_t i = 0;
	     i < channel->busy_count && channel->kind == CHANNEL_QUEUE; i++) {
		const struct channel_seat *seat = channel->busy[i]->seat;

		if (petal_load(&seat->hand, PETAL_RELAXED) >
		    CHANNEL_TAKEN_POS(petal_load(&seat->taken, PETAL_RELAXED)))
			channel->turn = i;
	}
	return err;
}

static inline int take(struct petal_channel *channel, struct channel_way *way,
		       struct petal_channel_message *ret_message)
{
	if (channel->mode == CHANNEL_RECEIVER)
		return receive(channel, way, ret_message);
	return channel->mode == CHANNEL_SUBSCRIBER
		       ? hear(channel, way, ret_message)
		       : channel_pool_take(channel, way, ret_message);
}

static inline bool is_merging(const struct petal_channel *channel)
{
	return channel->flags & PETAL_CHANNEL_MERGE &&
	       channel->polled_count > 1;
}

/* Return: 0; -EAGAIN: there is no message; or another error. */
static inline int look(struct petal_channel *channel,
		       struct petal_channel_message *ret_message)
{
	for (uint32_t tries = 0;; tries++) {
		int err = unlikely(channel_has_changes(channel))
				  ? survey(channel)
				  : 0;

		if (unlikely(err))
			return err;
		err = unlikely(channel->has_orphans)
			      ? channel_pool_adopt(channel, ret_message)
			      : -EAGAIN;
		channel->is_held = false;
		if (err == -EAGAIN && (likely(!is_merging(channel)) ||
				       channel_turn_oldest(channel)))
			err = channel_poll(channel, take, ret_message);
		/* The older record may be gone by now, or belong to a parked writer. */
		if (likely(err != -EAGAIN || !channel->is_held) ||
		    tries == HELD_TRIES)
			return err;
		channel_unpark_all(channel);
	}
}

/* Whether the only polled way has all that a look could find. */
static inline bool is_lone(const struct petal_channel *channel)
{
	return !channel->has_orphans && !channel_has_changes(channel) &&
	       !channel_has_activity(channel) &&
	       !petal_load(&channel->is_interrupted, PETAL_RELAXED);
}

/* A receiver's short path, for a small message without flags. Return: whether it has taken one. */
static inline __attribute__((always_inline)) bool
receive_plain(struct petal_channel *channel, struct channel_way *way,
	      struct petal_channel_message *ret_message)
{
	struct channel_seat *seat = way->seat;
	struct channel_found found;

	if (unlikely(!channel_record_read_plain(way, way->pos, &found) ||
		     petal_load(&seat->hand, PETAL_RELAXED) >= found.end))
		return false;
	petal_store(&seat->hand, found.end, PETAL_RELAXED);
	way->pos = found.end;
	channel_hand_give(channel, way, &found, CHANNEL_NONE, false,
			  ret_message);
	return true;
}

/*
 * Watches the only polled way for a moment, in a loop that ends sooner than a whole look. That time
 * counts towards the budget of a reader that sleeps.
 */
static inline void lone_watch(struct petal_channel *channel)
{
	const struct channel_record *record =
		channel_record_at(channel->lone, channel->lone->pos);

	/* A rare message should find in the cache all that its delivery touches. */
	__builtin_prefetch(&channel->lone->seat->hand);
	__builtin_prefetch(&channel->seat->count);
	__builtin_prefetch(&channel->hand);
	for (int i = 0; i < WATCH_LOOKS; i++) {
		/* The payload's second line then travels together with the first. */
		__builtin_prefetch(record + 4);
		if (petal_load(&record->stamp, PETAL_RELAXED) ||
		    !is_lone(channel))
			break;
		if (channel->spin || i % WATCH_STRIDE)
			petal_waiter_pause();
		else if (!petal_waiter_look(&channel->waiter))
			break;
	}
	__builtin_prefetch(record + 4);
}

int channel_reader_next(struct petal_channel *channel,
			struct petal_channel_message *ret_message,
			uint64_t timeout_ns)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	int err = 0;

	channel->steady = NULL;
	finish(channel, true);
	if (channel_is_interrupted(channel))
		return -EINTR;
	if (channel->mode == CHANNEL_POOLED)
		channel_pool_tick(channel);
	while (!err) {
		if (timeout_ns && channel->count - channel->pace.counted <= 1 &&
		    channel->lone && is_lone(channel)) {
			lone_watch(channel);
			/* These looks count towards the next reading of the clock. */
			wait.looks |= WATCH_LOOKS / 2 - 1;
			if (likely(channel->mode == CHANNEL_RECEIVER &&
				   receive_plain(channel, channel->lone,
						 ret_message))) {
				channel->pace.counted = channel->count - 1;
				break;
			}
		}
		err = look(channel, ret_message);
		if (err != -EAGAIN)
			break;
		err = channel_wait(channel, &wait);
	}
	channel_wait_end(channel, &wait);
	return err;
}

CHANNEL_HOT int channel_pooled_next(struct petal_channel *channel,
				    struct petal_channel_message *ret_message,
				    uint64_t timeout_ns)
{
	const struct channel_hand *hand = &channel->hand;

	if (unlikely(channel->busy_count != 1 || channel->polled_count != 1 ||
		     channel->host || channel->is_routed || sanitizer_is_on()))
		return channel_reader_next(channel, ret_message, timeout_ns);
	if (likely(hand->way && hand->seat == channel->index &&
		   hand->entry == CHANNEL_NONE)) {
		petal_store(&channel->seat->hand, 0, PETAL_RELEASE(DRAIN));
		channel->hand.way = NULL;
	}
	channel_pool_tick(channel);
	if (likely(!hand->way && is_lone(channel) &&
		   channel_pool_take_plain(channel, channel->polled[0],
					   ret_message)))
		return 0;
	return channel_reader_next(channel, ret_message, timeout_ns);
}

static __attribute__((noinline, hot)) int
next_none(struct petal_channel *channel,
	  struct petal_channel_message *ret_message)
{
	uint64_t now_ns = channel_coarse_ns();

	if (now_ns >= channel->calm_ns)
		return channel_reader_next(channel, ret_message, 0);
	channel->tick_looks =
		now_ns == channel->looked_ns ? channel->tick_looks + 1 : 0;
	channel->looked_ns = now_ns;
	if (channel->spin && channel->tick_looks >= BUSY_LOOKS)
		channel->free_looks = FREE_LOOKS;
	return -ETIMEDOUT;
}

/* A receiver waits for a message, or has one to finish. */
static inline __attribute__((always_inline)) int
next_plain(struct petal_channel *channel,
	   struct petal_channel_message *ret_message, uint64_t timeout_ns)
{
	struct channel_way *way = channel->lone;
	struct channel_seat *seat = way->seat;

	if (likely(channel->hand.way == way &&
		   channel->hand.seat == CHANNEL_NONE)) {
		petal_store(&seat->taken, CHANNEL_TAKEN(way->pos, 0),
			    PETAL_RELEASE(DRAIN));
		/* The long path finishes the message once more, and wakes the sender. */
		if (unlikely(channel_bell_is_wanted(&seat->bell)))
			return channel_reader_next(channel, ret_message,
						   timeout_ns);
	} else if (channel->hand.way) {
		return channel_reader_next(channel, ret_message, timeout_ns);
	}
	if (unlikely(!receive_plain(channel, way, ret_message)))
		return channel_reader_next(channel, ret_message, timeout_ns);
	return 0;
}

static __attribute__((noinline)) int room_tell(struct petal_channel *channel,
					       struct channel_way *way)
{
	channel_wake(channel, &way->seat->bell, false);
	return 0;
}

/* Whether a subscriber's next record is small, has no flags, and follows its last message. */
static inline __attribute__((always_inline)) bool
heard_is_plain(const struct petal_channel *channel,
	       const struct channel_way *way, struct channel_found *ret_found)
{
	return channel->steady == way &&
	       channel_record_read_plain(way, way->pos, ret_found) &&
	       ret_found->number == (uint32_t)way->number &&
	       way->number >= petal_load(&way->seat->past_end, PETAL_RELAXED);
}

/* @done: how far the subscriber has finished the ring, including its last message. */
static inline __attribute__((always_inline)) int
heard_give(struct petal_channel *channel, struct channel_way *way,
	   const struct channel_found *found, uint64_t done,
	   struct petal_channel_message *ret_message)
{
	petal_store(&way->cursor->pos, done, PETAL_RELEASE(DRAIN));
	way->pos = found->end;
	way->number++;
	channel_hand_give(channel, way, found, CHANNEL_NONE, false,
			  ret_message);
	return unlikely(channel_bell_is_wanted(&way->seat->bell))
		       ? room_tell(channel, way)
		       : 0;
}

/* A subscriber that the publisher may lap. @is_short: no call of memcpy() saves registers. */
static inline __attribute__((always_inline)) int
next_copied(struct petal_channel *channel, struct channel_way *way,
	    struct petal_channel_message *ret_message, uint64_t timeout_ns,
	    struct channel_found *found, bool is_short)
{
	if (is_short)
		channel_copy_short(channel->copy, found->payload,
				   found->length);
	else
		channel_copy_racy(channel->copy, found->payload, found->length);
	found->payload = channel->copy;
	return unlikely(is_lapped(way))
		       ? channel_reader_next(channel, ret_message, timeout_ns)
		       : heard_give(channel, way, found, found->end,
				    ret_message);
}

static __attribute__((noinline)) CHANNEL_HOT int
next_long(struct petal_channel *channel,
	  struct petal_channel_message *ret_message, uint64_t timeout_ns)
{
	struct channel_found found;

	return heard_is_plain(channel, channel->lone, &found) &&
			       found.length <= channel->copy_bytes
		       ? next_copied(channel, channel->lone, ret_message,
				     timeout_ns, &found, false)
		       : channel_reader_next(channel, ret_message, timeout_ns);
}

/* A subscriber's short path. */
static inline __attribute__((always_inline)) int
next_heard(struct petal_channel *channel,
	   struct petal_channel_message *ret_message, uint64_t timeout_ns)
{
	struct channel_way *way = channel->lone;
	struct channel_found found;

	if (unlikely(!heard_is_plain(channel, way, &found)))
		return channel_reader_next(channel, ret_message, timeout_ns);
	if (way->pos >= way->safe_pos)
		return heard_give(channel, way, &found, way->pos, ret_message);
	return likely(channel_is_short(found.length))
		       ? next_copied(channel, way, ret_message, timeout_ns,
				     &found, true)
		       : next_long(channel, ret_message, timeout_ns);
}

/* Whether a call that must not wait has nothing to finish, and nothing to take. */
static inline bool is_idle(const struct petal_channel *channel,
			   uint64_t timeout_ns)
{
	return unlikely(!timeout_ns && !channel->hand.way) &&
	       is_empty(channel->lone, channel->lone->pos);
}

static inline int next_idle(struct petal_channel *channel,
			    struct petal_channel_message *ret_message)
{
	if (!channel->free_looks)
		return next_none(channel, ret_message);
	channel->free_looks--;
	return -ETIMEDOUT;
}

CHANNEL_HOT int channel_receiver_next(struct petal_channel *channel,
				      struct petal_channel_message *ret_message,
				      uint64_t timeout_ns)
{
	if (unlikely(!is_lone(channel)))
		return channel_reader_next(channel, ret_message, timeout_ns);
	return is_idle(channel, timeout_ns)
		       ? next_idle(channel, ret_message)
		       : next_plain(channel, ret_message, timeout_ns);
}

CHANNEL_HOT int
channel_subscriber_next(struct petal_channel *channel,
			struct petal_channel_message *ret_message,
			uint64_t timeout_ns)
{
	if (unlikely(!is_lone(channel)))
		return channel_reader_next(channel, ret_message, timeout_ns);
	return is_idle(channel, timeout_ns)
		       ? next_idle(channel, ret_message)
		       : next_heard(channel, ret_message, timeout_ns);
}

/* ---- batches ---- */

/* Lists the plain records behind a way's position. Return: their number. */
static inline uint32_t records_list(struct petal_channel *channel,
				    struct channel_way *way,
				    struct petal_channel_message *messages,
				    uint32_t count)
{
	const struct channel_way ring = { .area = way->area };
	bool is_numbered = channel->mode == CHANNEL_SUBSCRIBER;
	uint32_t mask = channel->read_mask, peer = way->peer, i;
	uint64_t pos = way->pos;
	struct channel_found found;

	for (i = 0; i < count && channel_record_read(&ring, pos, &found) == 0;
	     i++) {
		if (unlikely((found.stamp & CHANNEL_FLAGS) != CHANNEL_RECORD ||
			     (uintptr_t)found.payload & mask ||
			     (is_numbered &&
			      found.number != (uint32_t)way->number + i)))
			break;
		if (unlikely(CHANNEL_STAMP_WEIGHT(found.stamp)))
			channel_sample_add(channel, found.stamp);
		messages[i] =
			(struct petal_channel_message){ .bytes = found.payload,
							.length = found.length,
							.peer = peer };
		pos = found.end;
	}
	way->pos = pos;
	return i;
}

/* The same for a subscriber that may be lapped, which copies them behind the first message. */
static uint32_t records_copy(struct petal_channel *channel,
			     struct channel_way *way,
			     struct petal_channel_message *messages,
			     uint32_t count)
{
	uint64_t used = channel->hand.length;
	struct channel_found found;
	uint32_t i;

	for (i = 0;
	     i < count && channel_record_read(way, way->pos, &found) == 0;
	     i++) {
		uint8_t *copy;

		used = channel_round_up(used + sizeof(struct channel_record),
					(channel->read_mask | 15) + 1);
		if ((found.stamp & CHANNEL_FLAGS) != CHANNEL_RECORD ||
		    found.number != (uint32_t)way->number + i ||
		    used + found.length > channel->copy_bytes)
			break;
		copy = (uint8_t *)channel->copy + used;
		petal_store(&((struct channel_record *)(void *)copy - 1)->stamp,
			    found.stamp, PETAL_RELAXED);
		channel_copy_racy(copy, found.payload, found.length);
		if (is_lapped(way))
			break;
		if (unlikely(CHANNEL_STAMP_WEIGHT(found.stamp)))
			channel_sample_add(channel, found.stamp);
		messages[i] = (struct petal_channel_message){
			.bytes = copy, .length = found.length, .peer = way->peer
		};
		used += found.length;
		way->pos = found.end;
	}
	cursor_store(channel, way);
	return i;
}

static uint64_t stamp_before(const void *payload)
{
	return petal_load(&((const struct channel_record *)payload - 1)->stamp,
			  PETAL_RELAXED);
}

/* Whether an address lies in this memory, at a place that can have a record before it. */
static bool follows_record(const void *payload, const void *start,
			   uint64_t bytes)
{
	uintptr_t offset = (uintptr_t)payload - (uintptr_t)start;

	return offset && offset <= bytes &&
	       offset % sizeof(struct channel_record) == 0;
}

uint64_t channel_reader_stamp(const struct petal_channel *channel,
			      const struct petal_channel_message *message)
{
	const struct channel_keep *keep = keep_find(channel, message->id);
	const struct channel_way *way = channel->hand.way;

	if (message->id)
		return keep ? keep->stamp : 0;
	if (!way || !channel->batch.stamp ||
	    channel->batch.count != channel->count)
		return channel->hand_stamp;
	if (message->bytes == channel->batch.bytes)
		return channel->batch.stamp;
	return follows_record(message->bytes, way->area.base,
			      way->area.bytes) ||
			       follows_record(message->bytes, channel->copy,
					      channel->copy_bytes)
		       ? stamp_before(message->bytes)
		       : 0;
}

uint32_t channel_reader_more(struct petal_channel *channel,
			     struct petal_channel_message *ret_messages,
			     uint32_t count)
{
	struct channel_hand *hand = &channel->hand;
	struct channel_way *way = hand->way;

	if (hand->seat != CHANNEL_NONE || hand->entry != CHANNEL_NONE ||
	    channel->flags & PETAL_CHANNEL_NEWEST ||
	    way->catch_up != CHANNEL_IN_STEP || is_merging(channel))
		return 0;
	count = hand->bytes == channel->copy
			? records_copy(channel, way, ret_messages, count)
			: records_list(channel, way, ret_messages, count);
	/* A batch has one type. */
	if (unlikely(channel_heard_text(channel, hand->end)) &&
	    !channel_heard_text(channel, way->pos)) {
		way->pos = hand->end;
		return 0;
	}
	if (!count)
		return 0;
	if (channel->mode == CHANNEL_RECEIVER)
		petal_store(&way->seat->hand, way->pos, PETAL_RELAXED);
	way->number += count;
	channel->batch.stamp = channel->hand_stamp;
	channel->batch.count = channel->count + count;
	channel_stamp_hear(channel,
			   stamp_before(ret_messages[count - 1].bytes));
	channel_edge_end(channel);
	hand->end = way->pos;
	hand->bytes = ret_messages[count - 1].bytes;
	hand->length = ret_messages[count - 1].length;
	channel->count += count;
	petal_store(&channel->seat->count, channel->count, PETAL_RELAXED);
	return count;
}

/* ---- readiness ---- */

static int peek(struct petal_channel *channel, struct channel_way *way,
		struct petal_channel_message *unused)
{
	uint64_t taken;

	(void)unused;
	if (channel->mode != CHANNEL_POOLED)
		return is_empty(way, way->pos) ? -EAGAIN : 0;
	taken = petal_load(&way->seat->taken, PETAL_RELAXED);
	return is_empty(way, CHANNEL_TAKEN_POS(taken)) &&
			       petal_load(&way->seat->taken, PETAL_RELAXED) ==
				       taken
		       ? -EAGAIN
		       : 0;
}

static bool may_have_orphans(const struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);

	channel_set_for_each (i, &shared->made[CHANNEL_READERS]) {
		if (petal_load(&channel_seat(channel, CHANNEL_READERS, i)->hand,
			       PETAL_RELAXED) &&
		    (i == channel->index ||
		     !channel_set_has(&shared->present[CHANNEL_READERS], i)))
			return true;
	}
	return false;
}

bool channel_reader_is_ready(struct petal_channel *channel)
{
	if (unlikely(channel_has_changes(channel)) && survey(channel)) {
		/* The next look meets the error again, and returns it. */
		channel->changes_seen--;
		return true;
	}
	if (unlikely(channel->has_orphans))
		channel->has_orphans = may_have_orphans(channel);
	return channel->has_orphans || channel_poll(channel, peek, NULL) == 0;
}

/* ---- kept messages ---- */

/* An id ends in the index of its entry. */
static struct channel_keep *keep_find_unused(struct channel_keeps *keeps)
{
	for (uint32_t i = 0; i <= PETAL_CHANNEL_KEPT_MAX; i++) {
		struct channel_keep *keep =
			&keeps->keeps[++keeps->last_id % PETAL_CHANNEL_KEPT_MAX];

		if (keeps->last_id != 0 && keep->id == 0)
			return keep;
	}
	return NULL;
}

const struct channel_place *
channel_reader_place(const struct petal_channel *channel,
		     const struct petal_channel_message *message)
{
	const struct channel_place *place = &channel->place;

	if (message->id && channel->keeps) {
		const struct channel_keep *keep =
			keep_find(channel, message->id);

		if (!keep || keep->entry == CHANNEL_NONE)
			return NULL;
		place = &keep->place;
	} else if (!channel->hand.way || channel->hand.entry == CHANNEL_NONE) {
		return NULL;
	}
	return place->file && place->bytes == message->bytes &&
			       place->buffer.length == message->length
		       ? place
		       : NULL;
}

int channel_reader_keep(struct petal_channel *channel,
			struct petal_channel_message *message)
{
	const struct channel_hand *hand = &channel->hand;
	struct channel_keep *keep;
	void *copy = NULL;

	if (!hand->way)
		return -EINVAL;
	if (!channel->keeps)
		channel->keeps = calloc(1, sizeof(*channel->keeps));
	if (!channel->keeps)
		return -ENOMEM;
	keep = keep_find_unused(channel->keeps);
	if (!keep)
		return -ENOBUFS;
	if (hand->entry == CHANNEL_NONE || hand->bytes == channel->converted ||
	    (uintptr_t)hand->bytes & channel->read_mask) {
		copy = channel_payload_new(channel->read_mask, hand->length);
		if (!copy)
			return -ENOMEM;
		message->bytes = memcpy(copy, hand->bytes, hand->length);
	} else {
		channel_entry_pin(channel_entry(hand->way, hand->entry),
				  channel->index);
	}
	*keep = (struct channel_keep){ .id = channel->keeps->last_id,
				       .entry = copy ? CHANNEL_NONE
						     : hand->entry,
				       .way = hand->way,
				       .stamp = channel->hand_stamp,
				       .copy = copy,
				       .place = channel->place };
	if (!copy && keep->place.file)
		keep->place.file->uses++;
	message->id = keep->id;
	finish(channel, copy != NULL);
	return 0;
}

static __attribute__((noinline)) int release_any(struct petal_channel *channel,
						 uint32_t id)
{
	struct channel_keep *keep = keep_find(channel, id);

	if (id == 0 && channel->hand.way) {
		finish(channel, true);
		return 0;
	}
	if (!keep)
		return -EINVAL;
	if (keep->entry != CHANNEL_NONE) {
		unpin(channel, keep->way, keep->entry);
		if (keep->place.file)
			keep->place.file->uses--;
		place_leave(channel, &keep->place);
	}
	free(keep->copy);
	*keep = (struct channel_keep){ 0 };
	return 0;
}

/* C++ and Rust release each message. */
CHANNEL_HOT int channel_reader_release(struct petal_channel *channel,
				       uint32_t id)
{
	struct channel_way *way = channel->hand.way;

	if (unlikely(id || !way || way != channel->lone ||
		     (channel->hand.entry & channel->hand.seat) !=
			     CHANNEL_NONE))
		return release_any(channel, id);
	channel->hand.way = NULL;
	if (channel->kind == CHANNEL_QUEUE)
		petal_store(&way->seat->taken, CHANNEL_TAKEN(way->pos, 0),
			    PETAL_RELEASE(DRAIN));
	else
		petal_store(&way->cursor->pos, way->pos, PETAL_RELEASE(DRAIN));
	return unlikely(channel_bell_is_wanted(&way->seat->bell))
		       ? room_tell(channel, way)
		       : 0;
}

void channel_reader_free(struct petal_channel *channel)
{
	for (uint32_t i = 0; channel->keeps && i < PETAL_CHANNEL_KEPT_MAX; i++)
		free(channel->keeps->keeps[i].copy);
	free(channel->keeps);
	free(channel->copy);
}
