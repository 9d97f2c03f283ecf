/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removing a file that nobody needs any more. A program that has only mapped a file as a source is
 * no member of it, so an idle stage or sink does not keep its name. The pins of relays do.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

/* Unread requests do not count, because their callers are gone. */
bool channel_has_unread(const struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);

	if (channel->kind != CHANNEL_QUEUE)
		return false;
	channel_set_for_each (i, &shared->made[CHANNEL_WRITERS]) {
		const struct channel_seat *seat =
			channel_seat(channel, CHANNEL_WRITERS, i);

		if (CHANNEL_TAKEN_POS(petal_load(&seat->taken, PETAL_RELAXED)) <
		    channel_tail_pos(petal_load(&seat->tail, PETAL_RELAXED)))
			return true;
	}
	channel_set_for_each (i, &shared->made[CHANNEL_READERS]) {
		if (petal_load(&channel_seat(channel, CHANNEL_READERS, i)->hand,
			       PETAL_RELAXED))
			return true;
	}
	return false;
}

/* A router's seat says which messages have come from the other host already. */
static bool has_kept_seat(const struct petal_channel *channel)
{
	if (strchr(channel->name, '@'))
		return petal_load(&channel_shared(channel)->retained_ns,
				  PETAL_RELAXED) >
		       petal_clock_now_ns() - channel_clock_offset_ns();
	for (enum channel_side side = CHANNEL_WRITERS; side <= CHANNEL_READERS;
	     side++) {
		channel_set_for_each (i, &channel_shared(channel)->made[side]) {
			if (channel_seat_is_kept(
				    channel_seat(channel, side, i)) &&
			    (side == CHANNEL_WRITERS ||
			     !channel_seat_is_relay(channel, i)))
				return true;
		}
	}
	return false;
}

bool channel_has_name(const struct petal_channel *channel, int folder,
		      const char *name)
{
	struct stat ours, there;

	return fstat(channel->lock_fd, &ours) == 0 &&
	       fstatat(folder, name, &there, AT_SYMLINK_NOFOLLOW) == 0 &&
	       ours.st_ino == there.st_ino && ours.st_dev == there.st_dev;
}

bool channel_retire(struct petal_channel *channel, int folder, const char *name,
		    bool ignores_routers)
{
	if (channel_must_yield(channel) ||
	    channel_lock(channel, CHANNEL_LOCK_MEMBER, F_WRLCK))
		return false;
	channel_relays_patrol(channel, true);
	if (channel_has_unread(channel) ||
	    channel_relay_find_pinning(channel, NULL) != CHANNEL_NONE ||
	    (!ignores_routers && has_kept_seat(channel)))
		return false;
	if (!channel_has_name(channel, folder, name))
		return false;
	channel_fifos_remove(channel);
	return unlinkat(folder, name, 0) == 0;
}

static void member_exit(struct petal_channel *channel)
{
	/* If two programs leave together, the one that unlocks later gets the write lock. */
	if (channel->table && channel->lock_fd &&
	    channel_lock(channel, CHANNEL_LOCK_MEMBER, F_UNLCK) == 0)
		channel_retire(channel, AT_FDCWD, channel->path, false);
	channel_file_close(channel);
}

void channel_exit(struct petal_channel *channel)
{
	member_exit(channel);
	for (struct petal_channel *source = channel->sources; source;
	     source = source->sources) {
		channel_relays_patrol(source, true);
		member_exit(source);
	}
	channel_folder_tidy(channel);
}

/* A source with a member may bring more messages. */
static bool source_is_needed(struct petal_channel *channel,
			     struct petal_channel *source)
{
	if (source->uses || source->is_registered ||
	    (channel->hand.way && channel->place.file == source) ||
	    channel_is_locked(source, CHANNEL_LOCK_MEMBER))
		return true;
	/* A reader may have died before its sweep. */
	for (uint32_t i = CHANNEL_RELAYS; i < CHANNEL_RELAYS_END; i++) {
		if (channel_relay_serves(source, i, channel))
			channel_relay_settle(source, i, channel);
	}
	return channel_relay_find_pinning(source, channel) != CHANNEL_NONE;
}

void channel_sources_prune(struct petal_channel *channel)
{
	struct petal_channel **link = &channel->sources, *source;

	channel->has_new_source = false;
	while ((source = *link) != NULL) {
		if (source_is_needed(channel, source) ||
		    (source->relay != CHANNEL_NONE &&
		     channel_relay_close(source, source->relay, channel))) {
			link = &source->sources;
			continue;
		}
		*link = source->sources;
		if (channel->place.file == source)
			channel->place = (struct channel_place){ 0 };
		member_exit(source);
		channel_sibling_close(source);
	}
}
