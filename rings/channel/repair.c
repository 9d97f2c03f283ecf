/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Frees the seat of a program that is gone. The repairer holds the seat's lock, and clears the bit
 * "present" last. So if the repairer dies, another program repeats the repair.
 *
 * Nobody repairs the seat of a sender or a publisher, which holds nobody up. Its next owner finds
 * the end of its records.
 */
#include "rings/channel/private.h"

#include <fcntl.h>

bool channel_slot_cancel(struct channel_way *way, uint64_t ticket)
{
	struct channel_slot *slot = channel_slot(way, ticket);
	struct petal_u64 *take = channel_take(way, ticket);
	uint64_t word = petal_load(take, PETAL_RELAXED);
	uint64_t ours = CHANNEL_TAKE(ticket, CHANNEL_BY_CALLER);

	petal_store(&slot->deadline_ns, CHANNEL_UNWANTED, PETAL_RELEASE(DRAIN));
	if (petal_load(&slot->done, PETAL_RELAXED) == ticket)
		return false;
	if (word != ours &&
	    ((CHANNEL_TAKE_TICKET(word) == ticket &&
	      CHANNEL_TAKEN_BY(word) != CHANNEL_BY_NOBODY) ||
	     !petal_cas(take, &word, ours, PETAL_ACQUIRE(TAKE))))
		return false;
	petal_store(&slot->done, ticket, PETAL_RELEASE(DRAIN));
	return true;
}

static int caller_repair(struct petal_channel *channel, uint32_t index)
{
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, index);
	int err = way ? channel_way_map(channel, way) : -ENOMEM;

	for (uint32_t i = 0; i < CHANNEL_SLOTS && !err; i++) {
		uint64_t ticket = petal_load(&channel_slot(way, i)->ticket,
					     PETAL_RELAXED);

		if (ticket && channel_slot_cancel(way, ticket))
			channel_count(&way->seat->expired, 1);
	}
	return err == -EAGAIN ? 0 : err;
}

/* Offers the unanswered requests of a server to the other servers. */
static void takes_return(struct channel_way *way, uint32_t server)
{
	for (uint32_t i = 0; i < CHANNEL_SLOTS; i++) {
		struct channel_slot *slot = channel_slot(way, i);
		uint64_t word = petal_load(channel_take(way, i), PETAL_RELAXED);
		uint64_t ticket = CHANNEL_TAKE_TICKET(word);

		if (CHANNEL_TAKEN_BY(word) != server + 1 ||
		    petal_load(&slot->done, PETAL_RELAXED) >= ticket)
			continue;
		if (petal_load(&slot->answered, PETAL_RELAXED) == ticket)
			petal_store(&slot->done, ticket, PETAL_RELEASE(DRAIN));
		else
			petal_store(channel_take(way, i),
				    CHANNEL_TAKE(ticket, CHANNEL_BY_NOBODY),
				    PETAL_RELEASE(TAKE));
	}
}

/* Decides whether a member of a pool has got the message that it wanted. Return: its hand. */
static uint64_t hand_settle(struct petal_channel *channel, uint32_t index)
{
	struct petal_u64 *hand =
		&channel_seat(channel, CHANNEL_READERS, index)->hand;
	uint64_t word = petal_load(hand, PETAL_RELAXED), end = word >> 10 << 4;
	uint32_t writer = CHANNEL_HAND_WRITER(word);
	uint64_t taken;

	if (!(word & CHANNEL_HAND_WANTS))
		return word;
	taken = petal_load(
		&channel_seat(channel, CHANNEL_WRITERS, writer)->taken,
		PETAL_ACQUIRE(TAKE));
	/* The swap fails if the next taker has confirmed the hand. */
	petal_cas(hand, &word,
		  taken == CHANNEL_TAKEN(end, index + 1)
			  ? CHANNEL_HAND(end, writer, CHANNEL_HAND_HAS)
			  : 0,
		  PETAL_RELAXED);
	return petal_load(hand, PETAL_RELAXED);
}

/* The buffer in a pool member's hand stays pinned, for the receiver that gets the message next. */
static void pins_clear(struct channel_way *way, uint32_t reader, uint32_t kept)
{
	for (uint32_t i = 0; i < CHANNEL_ENTRIES; i++) {
		struct channel_set *pins = &channel_entry(way, i)->pins;

		if (i != kept && channel_set_has(pins, reader))
			channel_set_drop(pins, reader);
	}
}

int channel_reader_repair(struct petal_channel *channel, uint32_t index)
{
	uint64_t hand = channel->kind == CHANNEL_QUEUE
				? hand_settle(channel, index)
				: 0;
	uint32_t entry = petal_load(
		&channel_seat(channel, CHANNEL_READERS, index)->hand_entry,
		PETAL_RELAXED);

	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		struct channel_way *way =
			channel_way(channel, CHANNEL_WRITERS, i);
		int err = -ENOMEM;

		if (way && channel->kind == CHANNEL_REQUESTS) {
			err = channel_way_map(channel, way);
			if (!err)
				takes_return(way, index);
		} else if (way) {
			err = channel_way_map_arena(channel, way);
			if (!err)
				pins_clear(way, index,
					   hand && CHANNEL_HAND_WRITER(hand) ==
								   i
						   ? entry
						   : CHANNEL_NONE);
		}
		if (err && err != -EAGAIN)
			return err;
	}
	return 0;
}

bool channel_seat_is_kept(const struct channel_seat *seat)
{
	return petal_load(&seat->key, PETAL_RELAXED) &&
	       petal_load(&seat->kept_ns, PETAL_RELAXED) >
		       petal_clock_now_ns() - channel_clock_offset_ns();
}

int channel_repair(struct petal_channel *channel, enum channel_side side,
		   uint32_t index)
{
	struct channel_shared *shared = channel_shared(channel);
	int err = 0;

	petal_store(&channel_seat(channel, side, index)->key, 0, PETAL_RELAXED);
	if (side == CHANNEL_READERS)
		err = channel_reader_repair(channel, index);
	else if (channel->kind == CHANNEL_REQUESTS)
		err = caller_repair(channel, index);
	if (err)
		return err;
	petal_store(&channel_seat(channel, side, index)->is_ready, 0,
		    PETAL_RELAXED);
	channel_fd_forget(channel, side, index);
	channel_set_drop(&shared->present[side], index);
	return 0;
}

bool channel_seat_repair(struct petal_channel *channel, enum channel_side side,
			 uint32_t index)
{
	bool has_repaired;

	/* This program would get its own locks. */
	if ((side == channel->side && index == channel->index) ||
	    (side == CHANNEL_READERS && index == channel->adopted) ||
	    channel_lock(channel, CHANNEL_LOCK_SEAT(side, index), F_WRLCK))
		return false;
	has_repaired =
		channel_set_has(&channel_shared(channel)->present[side],
				index) &&
		!channel_seat_is_kept(channel_seat(channel, side, index)) &&
		channel_repair(channel, side, index) == 0;
	channel_lock(channel, CHANNEL_LOCK_SEAT(side, index), F_UNLCK);
	return has_repaired;
}

static bool side_repair(struct petal_channel *channel, enum channel_side side)
{
	bool has_repaired = false;

	channel_set_for_each (i, &channel_shared(channel)->present[side])
		has_repaired |= channel_seat_repair(channel, side, i);
	return has_repaired;
}

void channel_repair_dead(struct petal_channel *channel)
{
	bool readers = side_repair(channel, CHANNEL_READERS);
	bool callers = channel->kind == CHANNEL_REQUESTS &&
		       side_repair(channel, CHANNEL_WRITERS);

	if (readers || callers)
		channel_announce(channel);
}

/* Call this with the relay's lock. */
static void relay_patrol(struct petal_channel *channel, uint32_t relay)
{
	const struct channel_seat *seat =
		channel_seat(channel, CHANNEL_READERS, relay);
	uint64_t id = petal_load(&seat->relay.target, PETAL_RELAXED);
	struct petal_channel *target;
	int err = channel_sibling_open(channel, seat->target_name, id, &target);

	if (!err) {
		channel_repair_dead(target);
		channel_relay_sweep(channel, relay, target, true);
		channel_sibling_close(target);
	} else if (err == -ENOLINK &&
		   channel_lock(channel, CHANNEL_LOCK_TARGET(id), F_WRLCK) ==
			   0) {
		channel_relay_sweep(channel, relay, NULL, true);
		channel_lock(channel, CHANNEL_LOCK_TARGET(id), F_UNLCK);
	}
}

void channel_relays_patrol(struct petal_channel *channel, bool all)
{
	const struct channel_set *made =
		&channel_shared(channel)->made[CHANNEL_READERS];

	for (uint32_t i = channel_set_next(made, CHANNEL_RELAYS);
	     i < CHANNEL_RELAYS_END; i = channel_set_next(made, i + 1)) {
		const struct channel_relay *relay =
			&channel_seat(channel, CHANNEL_READERS, i)->relay;

		if (!channel_seat_is_relay(channel, i) ||
		    (channel->side == CHANNEL_READERS && i == channel->index) ||
		    (!all && channel_coarse_ns() - channel->clock_offset_ns -
					     petal_load(&relay->swept_ns,
							PETAL_RELAXED) <
				     CHANNEL_PATROL_NS / 2) ||
		    channel_relay_lock(channel, i, F_WRLCK))
			continue;
		if (channel_seat_is_relay(channel, i))
			relay_patrol(channel, i);
		channel_relay_lock(channel, i, F_UNLCK);
	}
}
