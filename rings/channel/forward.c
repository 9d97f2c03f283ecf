/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A stage forwards a message by reference if every program that may read it can follow that
 * reference, and copies it otherwise. relay.c keeps the buffer meanwhile. The next stage forwards
 * the same buffer by a relay of its own, so a reference never leads to another one.
 *
 * A lossy publisher cannot take a message away from a suspended subscriber. So it copies a buffer
 * whose writer needs the room, as a lossy subscriber does (room.c).
 */
#include "rings/channel/private.h"

#include <stdio.h>
#include <sys/stat.h>

static bool readers_can_follow(const struct petal_channel *to)
{
	channel_set_for_each (i,
			      &channel_shared(to)->present[CHANNEL_READERS]) {
		const struct channel_seat *seat =
			channel_seat(to, CHANNEL_READERS, i);

		if (!(petal_load(&seat->flags, PETAL_RELAXED) &
		      CHANNEL_FOLLOWS) &&
		    petal_load(&seat->sitting, PETAL_RELAXED))
			return false;
	}
	return true;
}

/* Whether each program that can open the target can also open the source. */
static bool has_same_rights(const struct petal_channel *source,
			    const struct petal_channel *target)
{
	struct stat one, other;

	return fstat(source->lock_fd, &one) == 0 && one.st_nlink &&
	       fstat(target->lock_fd, &other) == 0 &&
	       one.st_dev == other.st_dev && one.st_gid == other.st_gid &&
	       one.st_mode == other.st_mode &&
	       (one.st_uid == other.st_uid ||
		(one.st_mode & S_IRGRP && one.st_mode & S_IWGRP));
}

static bool rights_allow(struct petal_channel *source,
			 const struct petal_channel *target)
{
	uint64_t now_ns = channel_coarse_ns();

	if (now_ns >= source->rights_ns) {
		source->has_same_rights = has_same_rights(source, target);
		source->rights_ns = now_ns + CHANNEL_PATROL_NS;
	}
	return source->has_same_rights;
}

/* Whether the options of both channels allow a reference. A history would keep it for good. */
static bool may_refer(const struct petal_channel *to,
		      const struct channel_place *place)
{
	const struct petal_channel *file = place->file;

	return (to->kind == CHANNEL_BROADCAST ||
		to->flags & PETAL_CHANNEL_REFERENCES) &&
	       !to->history && !to->keys.count && !to->is_far && !to->host &&
	       file->id != to->id && file->id != to->foreign_id &&
	       !strchr(file->name, '@') &&
	       to->pages != PETAL_CHANNEL_PAGES_DEVICE &&
	       !((uintptr_t)place->bytes & to->claim_mask) &&
	       readers_can_follow(to);
}

/* The source as the target's writer has mapped it, with a relay; NULL: there is none. */
static struct petal_channel *source_of(struct petal_channel *to,
				       const struct petal_channel *file)
{
	struct petal_channel *source;
	int err = channel_source_find(to, file->name, file->id, &source);

	if (err == -ENOLINK || err == -PETAL_ECORRUPT)
		to->foreign_id = file->id;
	if (err || !rights_allow(source, to))
		return NULL;
	if (source->relay == CHANNEL_NONE)
		source->relay = channel_relay_open(source, to);
	return source->relay != CHANNEL_NONE &&
			       channel_relay_serves(source, source->relay, to)
		       ? source
		       : NULL;
}

/* Unread references may keep half of their writer's arena, so that the writer can go on. */
static uint64_t room_of(struct petal_channel *to,
			const struct channel_place *place)
{
	uint64_t bytes =
		petal_load(&place->way->seat->fixed_bytes, PETAL_RELAXED);
	uint64_t own = channel_wish_arena_bytes(to);

	/* An arena that grows for these references takes the memory of this writer's budget. */
	if (!bytes && channel_arena_budget(to) < own)
		own = channel_arena_budget(to);
	bytes = (bytes ? bytes : channel_wish_arena_bytes(place->file)) / 2;
	return bytes < own ? bytes : own;
}

static void proxy_send(struct petal_channel *to, struct petal_channel *source,
		       const struct channel_place *place)
{
	struct channel_entry *entry =
		channel_entry(place->way, place->buffer.entry);
	struct petal_u32 *entries =
		&channel_seat(source, CHANNEL_READERS, source->relay)
			 ->relay.entries;
	uint64_t offset = petal_load(&entry->offset, PETAL_RELAXED);
	uint32_t last = to->claim.entry > place->buffer.entry
				? to->claim.entry
				: place->buffer.entry;
	struct channel_proxy proxy = {
		.id = source->id,
		.relay = source->relay,
		.ref = { .offset = offset,
			 .length = (uint32_t)(place->buffer.offset - offset) +
				   place->buffer.length,
			 .number = petal_load(&entry->loans, PETAL_RELAXED),
			 .seat = place->way->index,
			 .entry = place->buffer.entry },
	};

	snprintf(proxy.name, sizeof(proxy.name), "%s", source->name);
	channel_copy(to->claim.bytes, &proxy, sizeof(proxy));
	if (petal_load(entries, PETAL_RELAXED) <= last)
		petal_store(entries, last + 1, PETAL_RELAXED);
	channel_writer_refer(to, place->buffer.length, entry, source->relay);
}

static void relays_settle(struct petal_channel *to)
{
	for (struct petal_channel *source = to->sources; source;
	     source = source->sources) {
		if (source->relay != CHANNEL_NONE)
			channel_relay_settle(source, source->relay, to);
	}
}

static bool leaves_room(struct petal_channel *to,
			const struct channel_place *place)
{
	if (to->kind != CHANNEL_BROADCAST ||
	    to->flags & PETAL_CHANNEL_LOSSLESS ||
	    channel_room_fits_demand(place->file, place->way, &place->buffer))
		return true;
	/* The buffers of evicted proxies still have their pins. */
	relays_settle(to);
	return channel_room_fits_demand(place->file, place->way,
					&place->buffer);
}

/* Return: as petal_channel_forward(), but the caller makes the copy. */
static int refer(struct petal_channel *to, const struct channel_place *place,
		 uint64_t timeout_ns)
{
	struct petal_channel *source = source_of(to, place->file);
	int err;

	if (!source ||
	    channel_set_has(
		    &channel_entry(place->way, place->buffer.entry)->pins,
		    source->relay))
		return PETAL_CHANNEL_COPIED;
	/* A patrol may run during the claim. */
	source->uses++;
	to->proxy_room = room_of(to, place);
	err = channel_writer_claim_proxy(to, place->buffer.length, timeout_ns);
	/* Another reader may have joined during the wait. */
	if (!err && (!readers_can_follow(to) || !leaves_room(to, place)))
		err = PETAL_CHANNEL_COPIED;
	if (!err)
		proxy_send(to, source, place);
	source->uses--;
	/* The claim may have evicted proxies, and this message may have no subscriber. */
	relays_settle(to);
	return err;
}

int channel_forward(struct petal_channel *to, const struct channel_place *place,
		    const struct petal_channel_message *message,
		    uint64_t timeout_ns)
{
	int err = place && may_refer(to, place) ? refer(to, place, timeout_ns)
						: PETAL_CHANNEL_COPIED;

	if (to->has_new_source)
		channel_sources_prune(to);
	if (err != PETAL_CHANNEL_COPIED)
		return err;
	channel_claim_drop(to);
	err = channel_writer_send(to, message->bytes, message->length,
				  timeout_ns);
	return err ? err : PETAL_CHANNEL_COPIED;
}
