/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Events are the differences between the seats of the other side and what this program was last
 * told about them. So no queue of events can overflow, and peers need not know of them.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

struct known_peer {
	uint64_t sitting;
	uint32_t pid;
	uint32_t patrols; /* when its lock was last tested */
	bool is_joined;
	char program[32];
};

struct channel_events {
	uint64_t logged; /* the changes of "far_log" that are reported */
	struct petal_channel_event next; /* "change" 0: none */
	uint32_t peers;
	/* The two counters at the last search that found nothing. */
	uint32_t changes;
	uint32_t patrols;
	struct known_peer known[CHANNEL_SEATS];
};

static bool is_alive(const struct petal_channel *channel, uint32_t index)
{
	return channel_is_locked(
		channel, CHANNEL_LOCK_SEAT(channel_other_side(channel), index));
}

/* Programs that have ended before the first call cause no events. */
static int events_open(struct petal_channel *channel)
{
	enum channel_side side = channel_other_side(channel);

	channel->events = calloc(1, sizeof(*channel->events));
	if (!channel->events)
		return -ENOMEM;
	channel->events->patrols = channel->patrols - 1;
	channel->events->logged =
		petal_load(&channel_shared(channel)->far_log, PETAL_RELAXED);
	channel_set_for_each (i, &channel_shared(channel)->made[side]) {
		uint64_t sitting =
			petal_load(&channel_seat(channel, side, i)->sitting,
				   PETAL_RELAXED);

		if (!is_alive(channel, i))
			channel->events->known[i].sitting = sitting;
	}
	return 0;
}

/* Return: whether the field is_joined of the seat's peer must change. */
static bool seat_compare(struct petal_channel *channel, uint32_t index)
{
	enum channel_side side = channel_other_side(channel);
	const struct channel_seat *seat = channel_seat(channel, side, index);
	struct known_peer *known = &channel->events->known[index];
	uint64_t sitting = petal_load(&seat->sitting, PETAL_RELAXED);
	bool is_ready = petal_load(&seat->is_ready, PETAL_ACQUIRE(SEATED));
	bool is_due = known->patrols != channel->patrols;

	known->patrols = channel->patrols;
	if (known->is_joined)
		return sitting != known->sitting || !is_ready ||
		       (is_due && !is_alive(channel, index));
	/* A program that is not ready is still opening the channel, or has left it already. */
	if (sitting == known->sitting ||
	    (!is_ready && is_alive(channel, index)))
		return false;
	known->sitting = sitting;
	known->pid = petal_load(&seat->pid, PETAL_RELAXED);
	channel_copy_racy(known->program, seat->program,
			  sizeof(known->program) - 1);
	return true;
}

static void event_make(struct channel_events *events, bool has_joined)
{
	events->peers = has_joined ? events->peers + 1 : events->peers - 1;
	events->next = (struct petal_channel_event){
		.size = sizeof(events->next),
		.change = has_joined ? PETAL_CHANNEL_JOINED
				     : PETAL_CHANNEL_LEFT,
		.peers = events->peers,
	};
}

static void seats_compare(struct petal_channel *channel)
{
	struct channel_events *events = channel->events;

	channel_set_for_each (
		i,
		&channel_shared(channel)->made[channel_other_side(channel)]) {
		struct known_peer *known = &events->known[i];

		if (!seat_compare(channel, i))
			continue;
		known->is_joined = !known->is_joined;
		event_make(events, known->is_joined);
		events->next.peer = i + 1;
		events->next.pid = known->pid;
		memcpy(events->next.program, known->program,
		       sizeof(known->program));
		return;
	}
}

uint32_t channel_far_peers(const struct petal_channel *channel)
{
	char path[PATH_MAX];
	int fd;

	snprintf(path, sizeof(path), "%.*s" PETAL_FAR_DOOR,
		 (int)(channel->name - channel->path), channel->path);
	/* This open fails if the pipe has no reader. */
	fd = open(path,
		  O_WRONLY | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY);
	if (fd >= 0)
		close(fd);
	else if (errno == ENXIO || errno == ENOENT)
		return 0;
	return petal_load(&channel_shared(channel)->far_peers, PETAL_RELAXED) %
	       (CHANNEL_SEATS + 1);
}

/* Passes through the counts since the last call, so that a restart in between shows. */
static void far_compare(struct petal_channel *channel)
{
	struct channel_events *events = channel->events;
	uint64_t log = petal_load(&channel_shared(channel)->far_log,
				  PETAL_ACQUIRE(SEATED));
	uint32_t behind = (log - events->logged) % CHANNEL_LOG_CHANGES, peers;

	if (behind > CHANNEL_LOG_VALUES)
		behind = CHANNEL_LOG_VALUES;
	while (behind > 1 &&
	       CHANNEL_LOG_VALUE(log, behind - 1) == events->peers)
		behind--;
	peers = behind > 1 ? CHANNEL_LOG_VALUE(log, behind - 1)
			   : channel_far_peers(channel);
	events->logged = behind > 1 ? log - behind : log;
	if (peers != events->peers)
		event_make(events, peers > events->peers);
}

int channel_event_find(struct petal_channel *channel)
{
	uint32_t changes = petal_load(&channel_shared(channel)->changes,
				      PETAL_ACQUIRE(SEATED));
	int err = channel->events ? 0 : events_open(channel);
	struct channel_events *events = channel->events;

	if (err || events->next.change)
		return err;
	if (changes == events->changes && channel->patrols == events->patrols)
		return -EAGAIN;
	if (channel->is_far)
		far_compare(channel);
	else
		seats_compare(channel);
	if (events->next.change)
		return 0;
	events->changes = changes;
	events->patrols = channel->patrols;
	return -EAGAIN;
}

int channel_event_next(struct petal_channel *channel,
		       struct petal_channel_event *ret_event,
		       uint64_t timeout_ns)
{
	struct channel_wait wait = {
		.timeout_ns = timeout_ns,
		.leaves_fd = channel->mode != CHANNEL_WRITER || channel->is_full
	};
	int err;

	while ((err = channel_event_find(channel)) == -EAGAIN) {
		err = channel_wait(channel, &wait);
		if (err)
			break;
	}
	channel_wait_end(channel, &wait);
	/* This wait may have used up the wake-up for a flush. */
	if (channel->wants_flush && channel->was_rung) {
		channel->wants_flush = false;
		channel_fd_poke(channel);
	}
	if (err)
		return err;
	*ret_event = channel->events->next;
	channel->events->next.change = 0;
	return 0;
}
