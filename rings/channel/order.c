/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A writer's messages follow all messages that were sent before its open, in whichever ring they
 * lie. So a restarted writer needs no identity, and may take any seat.
 *
 * The open notes the end of each other ring in that seat's word "prior". The writer's first record
 * has the flag CHANNEL_FIRST and the exact time. A reader leaves such a record alone while the next
 * record of another ring lies before its "prior", and is older. No stamp is later than its send, so
 * all earlier messages are older. The oldest record is never held back, so there is no cycle.
 *
 * A subscriber may miss the first record, and then treats the next one that it gets like that. So
 * no stamp is earlier than the first one of its writer.
 */
#include "rings/channel/private.h"

void channel_writer_follow(struct petal_channel *channel)
{
	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		struct channel_seat *seat =
			channel_seat(channel, CHANNEL_WRITERS, i);
		uint64_t prior = petal_load(&seat->prior, PETAL_RELAXED);
		uint64_t end = channel_tail_pos(
			petal_load(&seat->tail, PETAL_RELAXED));

		if (i == channel->index)
			continue;
		/* A writer that has died may have left one record behind its tail. */
		end++;
		for (uint32_t tries = 0;
		     tries < CHANNEL_SEATS && prior < end &&
		     !petal_cas(&seat->prior, &prior, end, PETAL_RELAXED);
		     tries++)
			continue;
		channel->is_first = true;
		channel->countdown = channel->weight = 1;
	}
}

/*
 * The position of the next record that this reader would get from a way. The [FILL] of the held
 * record has made all earlier records visible.
 */
static uint64_t next_pos(const struct petal_channel *channel,
			 const struct channel_way *way)
{
	uint64_t pos = channel->kind == CHANNEL_QUEUE
			       ? CHANNEL_TAKEN_POS(petal_load(&way->seat->taken,
							      PETAL_RELAXED))
			       : channel_tail_pos(petal_load(&way->seat->head,
							     PETAL_RELAXED));

	return pos > way->pos ? pos : way->pos;
}

/* The times of stamps wrap, so only their distances from one later time have an order. */
static uint64_t age_of(uint64_t stamp, uint64_t later_ns)
{
	uint64_t sent_ns = stamp >> CHANNEL_STAMP_TIME;

	return sent_ns ? (later_ns - sent_ns) << CHANNEL_STAMP_TIME
		       : UINT64_MAX;
}

static bool precedes(struct petal_channel *channel, uint32_t index,
		     uint64_t stamp)
{
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, index);
	uint64_t pos = way ? next_pos(channel, way) : 0, later_ns;
	struct channel_found found;
	int err;

	/* A ring that cannot be read must not stop the others. */
	if (!way || pos >= petal_load(&way->seat->prior, PETAL_RELAXED) ||
	    channel_way_map(channel, way))
		return false;
	err = channel_record_read(way, pos, &found);
	/* The writer may have overwritten the record, so the next look decides. */
	if (next_pos(channel, way) != pos)
		return true;
	if (err)
		return false;
	later_ns = channel_coarse_ns() - channel->clock_offset_ns + PETAL_S(60);
	return age_of(found.stamp, later_ns) > age_of(stamp, later_ns);
}

bool channel_way_before(struct petal_channel *channel, struct channel_way *way,
			uint64_t stamp)
{
	const struct channel_set *made =
		&channel_shared(channel)->made[CHANNEL_WRITERS];

	if (channel_set_next(made, 1) == CHANNEL_SEATS)
		return false;
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		uint32_t index = (way->blocker + i) % CHANNEL_SEATS;

		if (index == way->index || !channel_set_has(made, index) ||
		    !precedes(channel, index, stamp))
			continue;
		way->blocker = index;
		if (way->polling > CHANNEL_PARKED)
			way->polling = CHANNEL_ACTIVE;
		channel->is_held = true;
		return true;
	}
	return false;
}

/* The polled way with the oldest next record; CHANNEL_NONE: all are empty. */
static uint32_t oldest_find(const struct petal_channel *channel,
			    uint64_t later_ns)
{
	uint32_t oldest = CHANNEL_NONE;
	uint64_t most = 0;

	for (uint32_t i = 0; i < channel->polled_count; i++) {
		const struct channel_way *way = channel->polled[i];
		uint64_t pos = next_pos(channel, way), age;
		struct channel_found found;
		int err = channel_record_read(way, pos, &found);

		if (err == -EAGAIN && !channel_way_has_moved(way) &&
		    way->catch_up != CHANNEL_LISTING)
			continue;
		age = err ? UINT64_MAX : age_of(found.stamp, later_ns);
		if (age > most) {
			oldest = i;
			most = age;
		}
	}
	return oldest;
}

/* The cause of a record was published before it, so the search that follows finds the cause. */
bool channel_turn_oldest(struct petal_channel *channel)
{
	uint64_t later_ns =
		channel_coarse_ns() - channel->clock_offset_ns + PETAL_S(60);
	uint32_t oldest = oldest_find(channel, later_ns);

	for (uint32_t i = 0; oldest != CHANNEL_NONE && i < CHANNEL_SEATS; i++) {
		channel->turn = oldest;
		oldest = oldest_find(channel, later_ns);
		if (oldest == channel->turn)
			return true;
	}
	return oldest != CHANNEL_NONE;
}
