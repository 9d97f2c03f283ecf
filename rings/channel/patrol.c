/* SPDX-License-Identifier: Apache-2.0 */
/* The work that each program does twice a second, in steps between its messages. */
#include "rings/channel/private.h"

/* A program that spins, and has had so many messages since its last patrol, leaves one out. */
#define BUSY_MESSAGES 500u
/* The steps of a patrol that may follow one message. */
#define PART_STEPS 5u
#define ROUND_STEPS (2 * CHANNEL_SEATS + 1)
/* A round that nobody else finishes gets a step in this time, however rare the messages are. */
#define STEP_NS (CHANNEL_PATROL_NS / 2 / ROUND_STEPS)

/* The next seat of a round: the readers come first, and then the callers from CHANNEL_SEATS on. */
static uint32_t round_next(const struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);
	uint32_t next = petal_load(&shared->patrol_next, PETAL_RELAXED);

	if (next < CHANNEL_SEATS)
		next = channel_set_next(&shared->present[CHANNEL_READERS],
					next);
	if (next < CHANNEL_SEATS)
		return next;
	if (channel->kind != CHANNEL_REQUESTS)
		return 2 * CHANNEL_SEATS;
	return CHANNEL_SEATS +
	       channel_set_next(&shared->present[CHANNEL_WRITERS],
				next - CHANNEL_SEATS);
}

/* All programs share one round over the seats, so one that waits finishes what a busy one began. */
static void round_step(struct petal_channel *channel)
{
	struct channel_shared *shared = channel_shared(channel);
	uint32_t next = round_next(channel);

	channel->patrol_left--;
	if (petal_load(&shared->patrol_ns, PETAL_RELAXED) !=
	    channel->patrol_round) {
		channel->patrol_left = 0;
	} else if (next == 2 * CHANNEL_SEATS) {
		petal_store(&shared->patrol_next, 0, PETAL_RELAXED);
		petal_store(&shared->patrol_ns,
			    channel->patrol_ns - CHANNEL_PATROL_NS -
				    channel->clock_offset_ns,
			    PETAL_RELAXED);
		channel->patrol_left = 0;
	} else {
		petal_store(&shared->patrol_next, next + 1, PETAL_RELAXED);
		if (channel_seat_repair(channel,
					next < CHANNEL_SEATS ? CHANNEL_READERS
							     : CHANNEL_WRITERS,
					next % CHANNEL_SEATS))
			channel_announce(channel);
	}
}

void channel_removal_check(struct petal_channel *channel)
{
	channel->is_removed = channel_file_is_removed(channel);
	if (channel->is_removed)
		channel->quick_end = 0;
}

/* The subscribers leave a removed file, and then the publisher looks for itself. */
bool channel_leaves_patrols(const struct petal_channel *channel)
{
	return channel->flags & PETAL_CHANNEL_NO_WAKE && !channel->is_full &&
	       !channel_arena_is_used(channel) &&
	       !channel_set_is_empty(
		       &channel_shared(channel)->present[CHANNEL_READERS]);
}

static void patrol_begin(struct petal_channel *channel, uint64_t now_ns)
{
	bool is_pool = channel->side == CHANNEL_READERS &&
		       channel->flags & PETAL_CHANNEL_SHARED;
	bool is_busy = channel->count - channel->patrol_count >= BUSY_MESSAGES;
	bool has_buffers = channel_arena_is_used(channel);

	channel->patrol_ns = now_ns + CHANNEL_PATROL_NS;
	channel->patrol_count = channel->count;
	channel->patrols++;
	channel->calm_ns = channel->free_looks = 0;
	channel->patrol_left = 0;
	if (channel_leaves_patrols(channel))
		return;
	if (channel->spin && is_busy && !is_pool && !has_buffers &&
	    !channel_set_is_empty(
		    &channel_shared(channel)
			     ->present[channel_other_side(channel)]))
		return;
	channel_removal_check(channel);
	channel->patrol_round =
		petal_load(&channel_shared(channel)->patrol_ns, PETAL_RELAXED);
	/* One program may have read the coarse clock, and another one the exact clock. */
	if (now_ns - channel->clock_offset_ns + PETAL_MS(50) -
		    channel->patrol_round >=
	    CHANNEL_PATROL_NS)
		channel->patrol_left = ROUND_STEPS;
	channel->unpark_ns = channel->patrol_ns + CHANNEL_PATROL_NS;
	channel_relays_patrol(channel, false);
	if (channel->sources)
		channel_sources_prune(channel);
	if (channel->arena)
		channel_arena_trim(channel, false);
	/* A program may have died between a change and its announcement. */
	channel->changes_seen =
		petal_load(&channel_shared(channel)->changes, PETAL_RELAXED) -
		1;
}

void channel_patrol_step(struct petal_channel *channel, uint64_t now_ns)
{
	int saved = errno;

	if (channel->patrol_left && now_ns < channel->patrol_ns)
		round_step(channel);
	else
		patrol_begin(channel, now_ns);
	errno = saved;
}

void channel_patrol_part(struct petal_channel *channel)
{
	uint64_t now_ns = channel_coarse_ns(), steps = PART_STEPS;
	uint64_t due_ns = channel->patrol_ns - CHANNEL_PATROL_NS +
			  (ROUND_STEPS - channel->patrol_left) * STEP_NS;

	if (channel->patrol_left && now_ns > due_ns)
		steps += (now_ns - due_ns) / STEP_NS;
	for (uint64_t i = 0; i < steps && (channel->patrol_left ||
					   now_ns >= channel->patrol_ns);
	     i++)
		channel_patrol_step(channel, now_ns);
	channel->is_due = false;
}

void channel_patrol(struct petal_channel *channel, uint64_t now_ns)
{
	do
		channel_patrol_step(channel, now_ns);
	while (channel->patrol_left);
}
