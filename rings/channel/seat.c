/* SPDX-License-Identifier: Apache-2.0 */
/* Taking a seat, and leaving it. A program that gets a seat's lock is its owner. */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "shm/barrier.h"

/* ---- choosing a seat ---- */

static int role_lock(struct petal_channel *channel)
{
	static const char *const nouns[] = { [CHANNEL_QUEUE] = "receiver",
					     [CHANNEL_BROADCAST] = "publisher",
					     [CHANNEL_REQUESTS] = "server" };
	bool is_shared = channel->flags & PETAL_CHANNEL_SHARED;
	struct channel_set *present =
		&channel_shared(channel)->present[channel->side];
	char owner[96] = "";
	int err;

	if ((channel->side == CHANNEL_WRITERS) !=
	    (channel->kind == CHANNEL_BROADCAST))
		return 0;
	err = channel_lock(channel, CHANNEL_LOCK_ROLE,
			   is_shared ? F_RDLCK : F_WRLCK);
	if (err != -EAGAIN)
		return err;
	channel_set_for_each (i, present) {
		const struct channel_seat *seat =
			channel_seat(channel, channel->side, i);
		bool is_here = petal_load(&seat->pid_space, PETAL_RELAXED) ==
			       channel_pid_space();

		if (channel_is_locked(channel,
				      CHANNEL_LOCK_SEAT(channel->side, i)))
			snprintf(owner, sizeof(owner),
				 ", '%.31s' with the PID %" PRIu32 "%s",
				 seat->program,
				 petal_load(&seat->pid, PETAL_RELAXED),
				 is_here ? "" : " in another container");
	}
	return channel_refuse(
		-PETAL_ETAKEN,
		"the channel '%s' has a %s already%s: end it, or give "
		"each %s the option \"shared\"",
		channel->name, nouns[channel->kind], owner,
		nouns[channel->kind]);
}

/*
 * A writer of records prefers the seat that was taken last. So programs that follow each other use
 * one ring, and their messages keep their order.
 */
static uint32_t seat_suggest(const struct petal_channel *channel,
			     const bool tried[CHANNEL_SEATS])
{
	uint32_t best = 0;
	uint64_t latest = 0;

	while (best < CHANNEL_SEATS && tried[best])
		best++;
	if (channel->mode != CHANNEL_WRITER)
		return best;
	channel_set_for_each (i,
			      &channel_shared(channel)->made[channel->side]) {
		uint64_t sitting = petal_load(
			&channel_seat(channel, channel->side, i)->sitting,
			PETAL_RELAXED);

		if (!tried[i] && sitting > latest) {
			best = i;
			latest = sitting;
		}
	}
	return best;
}

/* Return: 0; -ENOENT: no seat has the router's key; -EAGAIN: another program is looking at it. */
static int kept_lock(struct petal_channel *channel, uint32_t *ret_index)
{
	channel_set_for_each (i,
			      &channel_shared(channel)->made[channel->side]) {
		const struct petal_u64 *key =
			&channel_seat(channel, channel->side, i)->key;
		int err;

		if (petal_load(key, PETAL_RELAXED) != channel->key)
			continue;
		err = channel_lock(channel, CHANNEL_LOCK_SEAT(channel->side, i),
				   F_WRLCK);
		if (err)
			return err;
		*ret_index = i;
		channel->is_resumed = petal_load(key, PETAL_RELAXED) ==
				      channel->key;
		return channel->is_resumed ? 0 : -EAGAIN;
	}
	return -ENOENT;
}

/* Return: as channel_lock(). */
static int free_lock(struct petal_channel *channel, uint32_t index)
{
	struct channel_seat *seat = channel_seat(channel, channel->side, index);
	uint32_t byte = CHANNEL_LOCK_SEAT(channel->side, index);
	int err = channel_lock(channel, byte, F_WRLCK);

	if (err ||
	    !channel_set_has(&channel_shared(channel)->made[channel->side],
			     index))
		return err;
	/* A lossless subscriber reads any other ring in place, so its publisher must wait. */
	if (channel_seat_is_kept(seat) ||
	    (channel->flags & PETAL_CHANNEL_LOSSY &&
	     !petal_load(&seat->is_lossy, PETAL_RELAXED))) {
		channel_lock(channel, byte, F_UNLCK);
		return -EAGAIN;
	}
	petal_store(&seat->key, 0, PETAL_RELEASE(SEATED));
	return 0;
}

/* Seats of routers that never return must not shut programs out. Return: as channel_lock(). */
static int forsaken_lock(struct petal_channel *channel, uint32_t *ret_index)
{
	uint64_t oldest_ns = UINT64_MAX;
	int err;

	channel_set_for_each (i,
			      &channel_shared(channel)->made[channel->side]) {
		const struct channel_seat *seat =
			channel_seat(channel, channel->side, i);
		uint64_t kept_ns = petal_load(&seat->kept_ns, PETAL_RELAXED);

		if (petal_load(&seat->key, PETAL_RELAXED) &&
		    kept_ns < oldest_ns &&
		    !channel_is_locked(channel,
				       CHANNEL_LOCK_SEAT(channel->side, i))) {
			oldest_ns = kept_ns;
			*ret_index = i;
		}
	}
	err = oldest_ns == UINT64_MAX
		      ? -EAGAIN
		      : channel_lock(channel,
				     CHANNEL_LOCK_SEAT(channel->side,
						       *ret_index),
				     F_WRLCK);
	if (!err)
		petal_store(
			&channel_seat(channel, channel->side, *ret_index)->key,
			0, PETAL_RELEASE(SEATED));
	return err;
}

static int seat_lock(struct petal_channel *channel, uint32_t *ret_index)
{
	bool tried[CHANNEL_SEATS] = { false };

	while ((*ret_index = seat_suggest(channel, tried)) < CHANNEL_SEATS) {
		int err = free_lock(channel, *ret_index);

		if (err != -EAGAIN)
			return err;
		tried[*ret_index] = true;
	}
	if (forsaken_lock(channel, ret_index) == 0)
		return 0;
	return channel_refuse(
		-EUSERS,
		"all %u seats for the %s of the channel '%s' are taken",
		CHANNEL_SEATS,
		channel->side == CHANNEL_WRITERS ? "writers" : "readers",
		channel->name);
}

static int seat_make(struct petal_channel *channel, uint32_t index)
{
	struct channel_set *made =
		&channel_shared(channel)->made[channel->side];
	struct channel_seat *seat = channel_seat(channel, channel->side, index);
	int err = channel_table_allocate(channel, seat, sizeof(*seat));

	if (!err && channel->role == PETAL_CHANNEL_PUBLISH)
		err = channel_table_allocate(
			channel, channel->table->cursors[index],
			sizeof(channel->table->cursors[index]));
	if (err || channel_set_has(made, index))
		return err;
	petal_store(&seat->is_lossy, !!(channel->flags & PETAL_CHANNEL_LOSSY),
		    PETAL_RELAXED);
	channel_set_add(made, index);
	return 0;
}

/* ---- sitting down ---- */

static void owner_describe(struct petal_channel *channel)
{
	struct channel_seat *seat = channel->seat;
	char host[256] = "";
	uint64_t sitting;

	gethostname(host, sizeof(host) - 1);
	snprintf(seat->program, sizeof(seat->program), "%.31s",
		 program_invocation_short_name);
	snprintf(seat->host, sizeof(seat->host), "%.31s", host);
	petal_store(&seat->pid, (uint32_t)getpid(), PETAL_RELAXED);
	petal_store(&seat->uid, geteuid(), PETAL_RELAXED);
	petal_store(&seat->pid_space, channel_pid_space(), PETAL_RELAXED);
	petal_store(&seat->count_before, channel->count, PETAL_RELAXED);
	petal_store(&seat->joined_ns,
		    petal_clock_now_ns() - channel->clock_offset_ns,
		    PETAL_RELAXED);
	petal_store(&seat->lost_before, petal_load(&seat->lost, PETAL_RELAXED),
		    PETAL_RELAXED);
	petal_store(&seat->full_ns, 0, PETAL_RELAXED);
	/* A router reads for other hosts, so it gets copies. */
	petal_store(&seat->flags,
		    channel->flags |
			    (channel->role == PETAL_CHANNEL_SUBSCRIBE
				     ? CHANNEL_YIELDS
				     : 0) |
			    (channel->side == CHANNEL_READERS &&
					     !channel->is_routed
				     ? CHANNEL_FOLLOWS
				     : 0),
		    PETAL_RELAXED);
	petal_store(&seat->wish_bytes, channel->own_bytes, PETAL_RELAXED);
	petal_store(&seat->fixed_bytes, 0, PETAL_RELAXED);
	if (channel->side == CHANNEL_WRITERS) {
		petal_store(&seat->demand.bytes, 0, PETAL_RELAXED);
		petal_store(&seat->demand.count, 0, PETAL_RELAXED);
	}
	petal_store(&seat->history, channel->history, PETAL_RELAXED);
	sitting = petal_add(&channel_shared(channel)->sittings, 1,
			    PETAL_RELAXED) +
		  1;
	petal_store(&seat->described, sitting, PETAL_RELAXED);
	petal_store(&seat->sitting, sitting, PETAL_RELAXED);
}

static int role_open(struct petal_channel *channel)
{
	if (channel->mode == CHANNEL_WRITER)
		return channel_writer_open(channel);
	if (channel->mode == CHANNEL_CALLER)
		return channel_caller_open(channel);
	if (channel->mode == CHANNEL_SERVER)
		return channel_server_open(channel);
	if (channel->flags & PETAL_CHANNEL_FIXED && channel->read_mask &&
	    channel_align_prepare(channel))
		return -ENOMEM;
	return channel_reader_open(channel);
}

/* A subscriber should learn at once that it cannot get all messages. */
static int lossless_check(const struct petal_channel *channel)
{
	if (channel->role != PETAL_CHANNEL_SUBSCRIBE ||
	    !(channel->flags & PETAL_CHANNEL_LOSSLESS) || channel->is_resumed)
		return 0;
	channel_set_for_each (
		i, &channel_shared(channel)->present[CHANNEL_WRITERS]) {
		const struct channel_seat *seat =
			channel_seat(channel, CHANNEL_WRITERS, i);

		if (petal_load(&seat->flags, PETAL_RELAXED) &
			    PETAL_CHANNEL_LOSSY &&
		    channel_is_locked(channel,
				      CHANNEL_LOCK_SEAT(CHANNEL_WRITERS, i)))
			return channel_refuse(
				-EACCES,
				"the channel '%s' has the lossy publisher '%.31s': end it, "
				"or drop the option \"lossless\"",
				channel->name, seat->program);
	}
	return 0;
}

static int sit(struct petal_channel *channel, uint32_t index)
{
	struct channel_shared *shared = channel_shared(channel);
	struct channel_way *own = channel_way(channel, channel->side, index);
	int err = own ? lossless_check(channel) : -ENOMEM;

	if (err)
		return err;
	channel->index = index;
	channel->own = own;
	channel->active = &shared->active.words[index / 64];
	channel->seat = own->seat;
	channel->bell = channel->side == CHANNEL_WRITERS ? &own->seat->bell
							 : &shared->news;
	channel->count = petal_load(&own->seat->count, PETAL_RELAXED);
	owner_describe(channel);
	if (channel->role == PETAL_CHANNEL_SUBSCRIBE &&
	    channel->flags & PETAL_CHANNEL_LOSSLESS)
		channel_set_add(&shared->lossless, index);
	else if (channel->role == PETAL_CHANNEL_SUBSCRIBE)
		channel_set_drop(&shared->lossless, index);
	else if (channel->side == CHANNEL_READERS)
		petal_store(&shared->news.is_pool,
			    !!(channel->flags & PETAL_CHANNEL_SHARED),
			    PETAL_RELAXED);
	/* A publisher must wait for a subscriber from before the subscriber chooses its start. */
	channel_set_add(&shared->present[channel->side], index);
	return role_open(channel);
}

int channel_seat_take(struct petal_channel *channel)
{
	struct channel_shared *shared = channel_shared(channel);
	int err = role_lock(channel);
	uint32_t index = 0;

	if (err)
		return err;
	/* The barriers of unrelated programs would interrupt one that spins: see bell.c. */
	if (!channel->spin)
		petal_barrier_enroll();
	/* A thread that is pinned to one CPU spins, too, because its peer may have another one. */
	petal_waiter_init(&channel->waiter,
			  sysconf(_SC_NPROCESSORS_ONLN) > 1 ? 1 : 2,
			  PETAL_WAITER_BUDGET_NS);
	channel->budget_ticks = channel->waiter.budget_ticks;
	channel->clock_offset_ns = channel_clock_offset_ns();
	channel->stride = channel->countdown = channel->weight = 1;
	err = channel->key ? kept_lock(channel, &index) : -ENOENT;
	if (err == -ENOENT) {
		channel_repair_dead(channel);
		err = seat_lock(channel, &index);
	}
	/*
	 * A router must get all requests of its predecessor before any later one. So it tries again
	 * while another program repairs that seat.
	 */
	if (!err && channel->is_routed && channel->mode == CHANNEL_SERVER &&
	    index != 0)
		err = -EAGAIN;
	if (!err)
		err = seat_make(channel, index);
	/* A dead writer of records stays present, because its tail may lack its last record. */
	if (!err && channel->mode != CHANNEL_WRITER && !channel->is_resumed &&
	    channel_set_has(&shared->present[channel->side], index))
		err = channel_repair(channel, channel->side, index);
	if (!err)
		err = sit(channel, index);
	if (err)
		return err;
	if (channel->side == CHANNEL_WRITERS)
		channel_fd_prepare(channel);
	petal_pace_init(&channel->pace, channel->count);
	channel->patrol_count = channel->count;
	channel->patrol_ns = petal_clock_now_ns() + CHANNEL_PATROL_NS;
	return 0;
}

void channel_seat_show(struct petal_channel *channel)
{
	petal_store(&channel->seat->is_ready, 1, PETAL_RELEASE(SEATED));
	channel_announce(channel);
}

void channel_seat_leave(struct petal_channel *channel, bool finishes)
{
	if (channel->index == CHANNEL_NONE)
		return;
	if (finishes && channel->mode == CHANNEL_SERVER)
		channel_server_finish(channel);
	else if (finishes && channel->side == CHANNEL_READERS &&
		 !channel->undelivered.bytes)
		channel_reader_finish(channel);
	channel_claim_drop(channel);
	channel_repair(channel, channel->side, channel->index);
	if (channel->side == CHANNEL_READERS &&
	    channel->kind != CHANNEL_REQUESTS)
		channel_sources_find(channel);
	if (channel->arena)
		channel_arena_trim(channel, true);
	/* The other receivers need these locks, to get a message that this one has not finished. */
	channel_lock(channel, CHANNEL_LOCK_SEAT(channel->side, channel->index),
		     F_UNLCK);
	if (channel->adopted != CHANNEL_NONE)
		channel_lock(channel,
			     CHANNEL_LOCK_SEAT(CHANNEL_READERS,
					       channel->adopted),
			     F_UNLCK);
	channel_announce(channel);
}
