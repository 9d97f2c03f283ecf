/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Receivers that share a queue. A member takes a record in four steps:
 *
 *  1. It copies the record to its own area, and pins the record's buffer.
 *  2. It stores in its word "hand" that it WANTS the record.
 *  3. It swaps the sender's word "taken" to the record's end and its own seat. Only one member
 *     wins.
 *  4. It stores that it HAS the record.
 *
 * The sender may reuse the record's space after step 3, so a slow member holds nobody up. If a
 * member dies after step 2, the word "taken" says whether it has won. The next winner would
 * overwrite that word, so it first does step 4 for its predecessor.
 *
 * The hand of a dead member stays in its seat. Another receiver locks this seat, and works on the
 * record there. If that receiver dies, too, the hand is still in the seat.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <string.h>

/* After so many lost races, a member looks at the clock and at the other senders. */
#define RACES 64

static int area_fit(struct petal_channel *channel, uint64_t extent)
{
	uint64_t bytes = 1024;
	struct channel_view view;
	int err;

	if (likely(extent <= channel->own->area.bytes))
		return 0;
	while (bytes < extent)
		bytes *= 2;
	err = channel_area_make(channel, bytes, &view);
	if (!err)
		channel_area_show(channel->own, &view);
	return err;
}

int channel_pool_open(struct petal_channel *channel)
{
	int err = channel_way_map(channel, channel->own);

	if (err && err != -EAGAIN)
		return err;
	/* The record of the seat's last owner must stay in its area. */
	return petal_load(&channel->seat->hand, PETAL_RELAXED)
		       ? 0
		       : area_fit(channel, channel->wish_bytes / 4);
}

void channel_pool_confirm(struct petal_channel *channel,
			  const struct channel_way *way, uint64_t taken)
{
	uint32_t taker = CHANNEL_TAKEN_BY(taken) - 1;
	uint64_t pos = CHANNEL_TAKEN_POS(taken);
	uint64_t wants = CHANNEL_HAND(pos, way->index, CHANNEL_HAND_WANTS);
	struct petal_u64 *hand;

	if (taker >= CHANNEL_SEATS || taker == channel->index)
		return;
	hand = &channel_seat(channel, CHANNEL_READERS, taker)->hand;
	if (petal_load(hand, PETAL_ACQUIRE(TAKE)) == wants)
		petal_cas(hand, &wants,
			  CHANNEL_HAND(pos, way->index, CHANNEL_HAND_HAS),
			  PETAL_RELAXED);
}

/* If another member has won meanwhile, the sender may have overwritten the record. */
static bool is_overtaken(const struct channel_way *way, uint64_t taken)
{
	petal_fence(PETAL_ACQUIRE(TAKE));
	return petal_load(&way->seat->taken, PETAL_RELAXED) != taken;
}

/* Step 1. No memory is allocated or mapped for a record that may be garbage. */
static int copy_make(struct petal_channel *channel, struct channel_way *way,
		     uint64_t taken, struct channel_found *found,
		     struct channel_buffer *ret_buffer)
{
	int err = is_overtaken(way, taken)
			  ? -EBUSY
			  : area_fit(channel, channel_extent(found->length));
	struct channel_record *copy;

	if (err)
		return err;
	copy = channel_record_at(channel->own, 0);
	channel_copy_racy(copy + 1, found->payload, found->length);
	petal_store(&copy->length, found->length, PETAL_RELAXED);
	petal_store(&copy->stamp, found->stamp, PETAL_RELAXED);
	found->payload = copy + 1;
	return is_overtaken(way, taken)
		       ? -EBUSY
		       : channel_found_payload(channel, way, found, ret_buffer);
}

/* Steps 2 to 4. Return: whether this member has won. */
static inline __attribute__((always_inline)) bool
race(struct petal_channel *channel, struct channel_way *way, uint64_t taken,
     uint64_t end, uint32_t entry)
{
	struct petal_u64 *hand = &channel->seat->hand;

	petal_store(&channel->seat->hand_entry, entry, PETAL_RELAXED);
	petal_store(hand, CHANNEL_HAND(end, way->index, CHANNEL_HAND_WANTS),
		    PETAL_RELAXED);
	if (CHANNEL_TAKEN_BY(taken) != channel->index + 1)
		channel_pool_confirm(channel, way, taken);
	if (!petal_cas(&way->seat->taken, &taken,
		       CHANNEL_TAKEN(end, channel->index + 1),
		       PETAL_RELEASE(TAKE))) {
		petal_store(hand, 0, PETAL_RELAXED);
		return false;
	}
	petal_store(hand, CHANNEL_HAND(end, way->index, CHANNEL_HAND_HAS),
		    PETAL_RELAXED);
	channel_ring(channel, &way->seat->bell);
	return true;
}

CHANNEL_HOT bool
channel_pool_take_plain(struct petal_channel *channel, struct channel_way *way,
			struct petal_channel_message *ret_message)
{
	uint64_t taken = petal_load(&way->seat->taken, PETAL_ACQUIRE(TAKE));
	struct channel_record *copy = (void *)channel->own->area.base;
	struct channel_found found;

	if (unlikely(channel_way_has_moved(way) || !copy ||
		     !channel_record_read_plain(way, CHANNEL_TAKEN_POS(taken),
						&found) ||
		     !channel_is_short(found.length) ||
		     petal_load(&way->seat->hand, PETAL_RELAXED) >= found.end))
		return false;
	channel_copy_short(copy + 1, found.payload, found.length);
	found.payload = copy + 1;
	petal_store(&copy->length, found.length, PETAL_RELAXED);
	petal_store(&copy->stamp, found.stamp, PETAL_RELAXED);
	if (unlikely(is_overtaken(way, taken) ||
		     !race(channel, way, taken, found.end, CHANNEL_NONE)))
		return false;
	channel_hand_give(channel, way, &found, CHANNEL_NONE, false,
			  ret_message);
	channel->hand.seat = channel->index;
	channel->last = way;
	return true;
}

/* Return: as a look; -EBUSY: another member was faster. */
static int take_try(struct petal_channel *channel, struct channel_way *way,
		    struct petal_channel_message *ret_message)
{
	uint64_t taken = petal_load(&way->seat->taken, PETAL_ACQUIRE(TAKE));
	int err = channel_way_has_moved(way) ? channel_way_map(channel, way)
					     : 0;
	struct channel_buffer buffer = { .entry = CHANNEL_NONE };
	struct channel_found found;
	bool pins, again;

	if (!err)
		err = channel_record_read(way, CHANNEL_TAKEN_POS(taken),
					  &found);
	if (!err && channel_is_held(channel, way, found.stamp))
		err = -EAGAIN;
	if (err)
		return is_overtaken(way, taken) ? -EBUSY : err;
	err = copy_make(channel, way, taken, &found, &buffer);
	if (err && err != -ENOLINK)
		return is_overtaken(way, taken) ? -EBUSY : err;
	pins = buffer.entry != CHANNEL_NONE &&
	       !channel_set_add(&channel_entry(way, buffer.entry)->pins,
				channel->index);
	if (!race(channel, way, taken, found.end, buffer.entry)) {
		if (pins)
			channel_set_drop(
				&channel_entry(way, buffer.entry)->pins,
				channel->index);
		return -EBUSY;
	}
	again = petal_load(&way->seat->hand, PETAL_RELAXED) >= found.end;
	channel_hand_take(channel, way, &found, buffer.entry, again,
			  ret_message);
	channel->hand.seat = channel->index;
	return err;
}

int channel_pool_take(struct petal_channel *channel, struct channel_way *way,
		      struct petal_channel_message *ret_message)
{
	for (int i = 0; i < RACES; i++) {
		int err = take_try(channel, way, ret_message);

		if (err != -EBUSY)
			return err;
	}
	return -EAGAIN;
}

void channel_pool_hand_over(struct petal_channel *channel, uint32_t index,
			    uint64_t end)
{
	struct petal_u64 *to =
		&channel_seat(channel, CHANNEL_READERS, index)->hand;
	const struct channel_way *way = channel->hand.way;

	if (channel->hand.seat == CHANNEL_NONE) {
		petal_store(to,
			    CHANNEL_HAND(end, way->index, CHANNEL_HAND_WANTS),
			    PETAL_RELAXED);
		petal_store(&way->seat->taken, CHANNEL_TAKEN(end, index + 1),
			    PETAL_RELEASE(TAKE));
	} else {
		end = channel->hand.end;
	}
	petal_store(to, CHANNEL_HAND(end, way->index, CHANNEL_HAND_HAS),
		    PETAL_RELEASE(TAKE));
}

bool channel_pool_is_overtaken(const struct channel_way *way, uint64_t taken)
{
	return is_overtaken(way, taken);
}

/* ---- the hands of dead members ---- */

/*
 * A death during a hand-over leaves one word in two seats. The adopter of either one empties the
 * higher seat, before anybody gets the message.
 */
static int duplicate_drop(struct petal_channel *channel, uint32_t index)
{
	const struct channel_seat *seat =
		channel_seat(channel, CHANNEL_READERS, index);
	uint64_t word = petal_load(&seat->hand, PETAL_RELAXED);
	uint32_t entry = petal_load(&seat->hand_entry, PETAL_RELAXED);

	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_READERS]) {
		uint32_t higher = i > index ? i : index;

		if (i == index || !(word & CHANNEL_HAND_HAS) ||
		    petal_load(&channel_seat(channel, CHANNEL_READERS, i)->hand,
			       PETAL_ACQUIRE(TAKE)) != word)
			continue;
		if (entry < CHANNEL_ENTRIES) {
			struct channel_way *way =
				channel_way(channel, CHANNEL_WRITERS,
					    CHANNEL_HAND_WRITER(word));
			int err = way ? channel_way_map_arena(channel, way)
				      : -ENOMEM;

			if (err)
				return err;
			channel_set_drop(&channel_entry(way, entry)->pins,
					 higher);
		}
		petal_cas(&channel_seat(channel, CHANNEL_READERS, higher)->hand,
			  &word, 0, PETAL_RELAXED);
		break;
	}
	return 0;
}

static int hand_read(struct petal_channel *channel, uint32_t index,
		     uint64_t hand, struct petal_channel_message *ret_message)
{
	struct channel_way *dead = channel_way(channel, CHANNEL_READERS, index);
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS,
					      CHANNEL_HAND_WRITER(hand));
	int err = dead && way ? channel_way_map(channel, dead) : -ENOMEM;
	struct channel_buffer buffer;
	struct channel_found found;

	if (!err)
		err = channel_record_read(dead, 0, &found);
	if (err)
		return err == -EAGAIN ? -PETAL_ECORRUPT : err;
	err = channel_found_payload(channel, way, &found, &buffer);
	if (err && err != -ENOLINK)
		return err;
	way->peer = way->index + 1;
	found.end = hand >> 10 << 4;
	channel_hand_take(channel, way, &found, buffer.entry, true,
			  ret_message);
	channel->hand.seat = index;
	return err;
}

static void adoption_end(struct petal_channel *channel)
{
	if (channel->adopted != CHANNEL_NONE)
		channel_lock(channel,
			     CHANNEL_LOCK_SEAT(CHANNEL_READERS,
					       channel->adopted),
			     F_UNLCK);
	channel->adopted = CHANNEL_NONE;
}

static int seat_adopt(struct petal_channel *channel, uint32_t index,
		      struct petal_channel_message *ret_message)
{
	struct channel_set *present =
		&channel_shared(channel)->present[CHANNEL_READERS];
	struct petal_u64 *hand =
		&channel_seat(channel, CHANNEL_READERS, index)->hand;
	bool is_own = index == channel->index;
	uint64_t word;
	int err;

	/* A seat that is still present needs its repair first. */
	if ((!is_own && channel_set_has(present, index)) ||
	    !petal_load(hand, PETAL_RELAXED))
		return -EAGAIN;
	if (!is_own) {
		if (channel_lock(channel,
				 CHANNEL_LOCK_SEAT(CHANNEL_READERS, index),
				 F_WRLCK))
			return -EAGAIN;
		channel->adopted = index;
	}
	err = is_own || !channel_set_has(present, index)
		      ? duplicate_drop(channel, index)
		      : -EAGAIN;
	word = petal_load(hand, PETAL_RELAXED);
	if (!err && !word)
		err = -EAGAIN;
	if (!err)
		err = hand_read(channel, index, word, ret_message);
	if (err == -PETAL_ECORRUPT)
		petal_store(hand, 0, PETAL_RELAXED);
	if (err && err != -ENOLINK)
		adoption_end(channel);
	return err;
}

int channel_pool_adopt(struct petal_channel *channel,
		       struct petal_channel_message *ret_message)
{
	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_READERS]) {
		int err = seat_adopt(channel, i, ret_message);

		if (err != -EAGAIN)
			return err;
	}
	channel->has_orphans = false;
	return -EAGAIN;
}

void channel_pool_disown(struct petal_channel *channel)
{
	adoption_end(channel);
	channel_announce(channel);
}

/*
 * A receiver that dies between the two steps leaves a pin. It is cleared when that seat is repaired
 * or taken, so the seat of a dead member counts as present meanwhile.
 */
void channel_pool_finish(struct petal_channel *channel, bool unpins)
{
	struct channel_set *present =
		&channel_shared(channel)->present[CHANNEL_READERS];
	const struct channel_hand *hand = &channel->hand;
	bool marks = hand->entry != CHANNEL_NONE &&
		     channel->adopted != CHANNEL_NONE;

	if (marks)
		channel_set_add(present, hand->seat);
	petal_store(&channel_seat(channel, CHANNEL_READERS, hand->seat)->hand,
		    0, PETAL_RELEASE(DRAIN));
	if (hand->entry != CHANNEL_NONE &&
	    (unpins || hand->seat != channel->index)) {
		channel_set_drop(&channel_entry(hand->way, hand->entry)->pins,
				 hand->seat);
		channel_ring(channel, &hand->way->seat->bell);
	}
	if (marks)
		channel_set_drop(present, hand->seat);
	adoption_end(channel);
}
