/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A reader polls only the writers that have sent something lately, so idle ones cost it nothing.
 *
 * A writer that finds its bit in "active" clear after a message sets it, and raises "activity". A
 * reader clears the bit of a writer that was quiet for a round, polls it for another round, and
 * then parks it. That second round finds a message whose writer still saw the bit. A reader may
 * miss a bit that another reader clears again, so it polls all writers when "parkings" has changed.
 *
 * The bits are only hints. Each reader polls all writers twice a second, which also finds the
 * message of one that died before it set its bit.
 */
#include "rings/channel/private.h"

/* Polling so few writers costs less than the cache miss on a bit. */
#define FEW_WRITERS 2u

static void lone_choose(struct petal_channel *channel)
{
	bool is_plain = (channel->mode == CHANNEL_RECEIVER ||
			 channel->mode == CHANNEL_SUBSCRIBER) &&
			!channel->host && !channel->is_routed &&
			!channel->read_mask && !channel->text_type &&
			!channel->sources && !sanitizer_is_on();

	channel->lone = is_plain && channel->polled_count == 1
				? channel->polled[0]
				: NULL;
}

static void unpark(struct petal_channel *channel, struct channel_way *way)
{
	if (way->polling == CHANNEL_PARKED)
		channel->polled[channel->polled_count++] = way;
	if (way->polling == CHANNEL_PARKED || way->polling == CHANNEL_PARKING)
		way->polling = CHANNEL_QUIET;
}

void channel_unpark_all(struct petal_channel *channel)
{
	for (uint32_t i = 0; i < channel->busy_count; i++)
		unpark(channel, channel->busy[i]);
	lone_choose(channel);
}

void channel_unpark_active(struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);
	uint32_t parkings;

	channel->activity_seen =
		petal_load(&shared->activity, PETAL_ACQUIRE(ACTIVE));
	channel_set_for_each (i, &shared->active) {
		if (channel->ways[CHANNEL_WRITERS][i])
			unpark(channel, channel->ways[CHANNEL_WRITERS][i]);
	}
	parkings = petal_load(&shared->parkings, PETAL_RELAXED);
	if (parkings != channel->parkings_seen)
		channel_unpark_all(channel);
	channel->parkings_seen = parkings;
	lone_choose(channel);
}

/* Moves a way one step towards CHANNEL_PARKED, at the end of a round. */
static void way_age(struct petal_channel *channel, struct channel_way *way)
{
	struct channel_shared *shared = channel_shared(channel);

	if (way->polling == CHANNEL_ACTIVE) {
		way->polling = CHANNEL_QUIET;
	} else if (channel_set_has(&shared->active, way->index)) {
		petal_add(&shared->parkings, 1, PETAL_RELAXED);
		channel_set_drop(&shared->active, way->index);
		/* The writer may have set the bit anew, for a reader that had parked it. */
		petal_add(&shared->parkings, 1, PETAL_RELAXED);
		channel_activity_raise(shared);
		channel->parkings_seen += 2;
		way->polling = CHANNEL_PARKING;
	} else {
		way->polling = way->polling == CHANNEL_QUIET ? CHANNEL_PARKING
							     : CHANNEL_PARKED;
	}
}

void channel_park(struct petal_channel *channel)
{
	uint32_t count = 0, turn = 0;

	channel->misses = 0;
	if (channel->busy_count <= FEW_WRITERS ||
	    channel->flags & PETAL_CHANNEL_MERGE)
		return;
	/* A round outlasts the writers' store buffers, and polls each way after that. */
	if (channel->round_ticks) {
		if (petal_waiter_ticks() - channel->round_ticks >=
		    CHANNEL_SETTLE_TICKS)
			channel->round_ticks = 0;
		return;
	}
	for (uint32_t i = 0; i < channel->polled_count; i++) {
		struct channel_way *way = channel->polled[i];

		if (way != channel->last)
			way_age(channel, way);
		if (way->polling == CHANNEL_PARKED)
			continue;
		turn += i < channel->turn;
		if (way->polling == CHANNEL_PARKING)
			channel->round_ticks = petal_waiter_ticks();
		channel->polled[count++] = way;
	}
	channel->polled_count = count;
	channel->turn = turn < count ? turn : 0;
	lone_choose(channel);
}

int channel_survey(struct petal_channel *channel, uint32_t changes,
		   int (*visit)(struct petal_channel *, struct channel_way *))
{
	struct channel_shared *shared = channel_shared(channel);
	uint32_t first = channel->polled_count
				 ? channel->polled[channel->turn]->index
				 : 0;
	int refusal = 0;

	while (channel->busy_count)
		channel->busy[--channel->busy_count]->polling =
			CHANNEL_UNLISTED;
	channel->polled_count = 0;
	channel->turn = 0;
	channel_set_for_each (i, &shared->made[CHANNEL_WRITERS]) {
		/* [SEATED] If the writer has left, all its messages are visible after this load. */
		bool is_present =
			channel_set_has(&shared->present[CHANNEL_WRITERS], i);
		struct channel_way *way =
			channel_way(channel, CHANNEL_WRITERS, i);
		int outcome = way ? visit(channel, way) : -ENOMEM;

		if (outcome < 0 && outcome != -EAGAIN)
			refusal = outcome;
		if (outcome < 0 || (!is_present && !outcome))
			continue;
		channel->turn += i < first;
		channel->busy[channel->busy_count++] = way;
		way->polling = CHANNEL_PARKED;
		if (channel->flags & PETAL_CHANNEL_FIXED)
			channel_way_map_fixed(channel, way);
	}
	if (channel->turn == channel->busy_count)
		channel->turn = 0;
	channel_unpark_all(channel);
	/* After an error, the other writers are served until the next patrol tries again. */
	channel->changes_seen = changes;
	return refusal;
}
