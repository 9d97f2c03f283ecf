/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The places at a channel, and their owners. A program takes a place while it
 * holds the folder's lock. The place must have no owner, or one that is proved
 * dead. A program gives up its place by one store. The pipes of a seat stay
 * when its owner leaves. The next owner continues with them, while the first
 * side reads on.
 */
#include "rings/channel/old/private.h"

#include <errno.h>
#include <sys/random.h>

#include "shm/peer.h"

/* ---- owners ---- */

/*
 * A number for the program image of this process. A process keeps its identity
 * over execve(2), but the new image does not have the places of the old one.
 * Children of fork(2) have the same number, but another identity.
 */
static int image_number(uint64_t *ret_image)
{
	static struct petal_u64 image;
	uint64_t none = 0, fresh;

	if (petal_load(&image, PETAL_RELAXED) == 0) {
		if (getrandom(&fresh, sizeof(fresh), 0) < 0)
			return -errno;
		petal_cas(&image, &none, fresh | 1, PETAL_RELAXED);
	}
	*ret_image = petal_load(&image, PETAL_RELAXED);
	return 0;
}

/*
 * Return: 1: the owner lives; 0: there is none, or it is proved dead; < 0: this
 * process cannot find out.
 */
static int owner_lives(const struct channel_owner *owner)
{
	/* [SEATED] Acquire: the other fields were stored before the stamp. */
	uint64_t stamp = petal_load(&owner->stamp, PETAL_ACQUIRE(SEATED));
	struct petal_peer_id id, self;
	struct petal_peer peer;
	uint64_t image;
	int err;

	if (stamp == 0)
		return 0;
	petal_peer_unstamp(stamp, petal_load(&owner->realm_hash, PETAL_RELAXED),
			   &id);
	err = petal_peer_self(&self);
	if (!err)
		err = image_number(&image);
	if (err)
		return err;
	if (petal_peer_stamp(&self) == stamp &&
	    self.realm_hash == id.realm_hash)
		return petal_load(&owner->image, PETAL_RELAXED) == image;
	err = petal_peer_open(&id, &peer);
	if (err)
		return err == -ESRCH ? 0 : err;
	petal_peer_close(&peer);
	return 1;
}

static int owner_become(struct channel_owner *owner)
{
	struct petal_peer_id self;
	uint64_t image;
	int err = petal_peer_self(&self);

	if (!err)
		err = image_number(&image);
	if (err)
		return err;
	if (petal_peer_stamp(&self) == 0)
		return -EXDEV;
	/*
	 * If this program dies before the next stamp, the place has no owner,
	 * and not a mixture of two.
	 */
	petal_store(&owner->stamp, 0, PETAL_RELEASE(SEATED));
	petal_store(&owner->realm_hash, self.realm_hash, PETAL_RELAXED);
	petal_store(&owner->image, image, PETAL_RELAXED);
	/*
	 * [SEATED] Release: a process that loads the stamp also sees the other
	 * fields.
	 */
	petal_store(&owner->stamp, petal_peer_stamp(&self),
		    PETAL_RELEASE(SEATED));
	return 0;
}

/* ---- the memory of a seat ---- */

static uint64_t pipe_bytes(const struct old_channel *channel)
{
	const struct petal_pipe_geometry shape = {
		.data_bytes = channel->data_bytes
	};

	return petal_pipe_bytes(&shape);
}

/* Extents for the pipes of one seat. No two seats share an extent. */
static uint64_t way_extents(const struct old_channel *channel)
{
	uint64_t extent_bytes = channel->segment.extent_bytes;

	return (pipe_bytes(channel) + extent_bytes - 1) / extent_bytes;
}

static uint8_t *way_memory(const struct old_channel *channel, uint32_t index)
{
	return (uint8_t *)channel->segment.base + channel->segment.fixed_bytes +
	       index * way_extents(channel) * channel->segment.extent_bytes;
}

static int way_allocate(struct old_channel *channel, uint32_t index)
{
	uint64_t count = way_extents(channel), generation;
	struct petal_peer_id self;
	int err = petal_peer_self(&self);

	if (!err)
		err = petal_extent_keep(&channel->extents, &self);
	for (uint64_t i = 0; i < count && !err; i++) {
		err = petal_extent_add_at(&channel->extents, index * count + i,
					  &generation);
		/*
		 * -EBUSY: an earlier program has added this extent, and then
		 * died or failed.
		 */
		if (err == -EBUSY)
			err = 0;
	}
	petal_extent_drop(&channel->extents);
	return err;
}

static int way_make(struct old_channel *channel, uint32_t index)
{
	const struct petal_pipe_geometry shape = {
		.data_bytes = channel->data_bytes
	};
	uint8_t *memory = way_memory(channel, index);
	int err = way_allocate(channel, index);

	if (!err)
		err = petal_pipe_format(memory, &shape);
	/* [SEATED] Release: the pipes are complete. */
	if (!err)
		petal_store(&channel->shared->seats[index].has_pipes, 1,
			    PETAL_RELEASE(SEATED));
	return err;
}

static bool way_is_made(const struct old_channel *channel, uint32_t index)
{
	/* [SEATED] Acquire: the pipes are complete. */
	return petal_load(&channel->shared->seats[index].has_pipes,
			  PETAL_ACQUIRE(SEATED)) != 0;
}

static int way_attach(struct old_channel *channel, uint32_t index)
{
	struct channel_way *way = &channel->ways[index];

	if (petal_pipe_attach(way_memory(channel, index), pipe_bytes(channel),
			      channel->role == PETAL_CHANNEL_SEND
				      ? PETAL_PIPE_PRODUCER
				      : PETAL_PIPE_CONSUMER,
			      &way->there))
		return -PETAL_ECORRUPT;
	way->seat = &channel->shared->seats[index];
	way->is_open = true;
	return 0;
}

/* ---- geometry ---- */

static int shape_check(struct old_channel *channel)
{
	const struct petal_pipe_geometry pipe = { .data_bytes =
							  channel->data_bytes };
	int err;

	if (channel->kind != CHANNEL_MESSAGES)
		return 0;
	if (petal_pipe_bytes(&pipe) == 0 ||
	    channel->data_bytes > PETAL_CHANNEL_BYTES_MAX)
		return -PETAL_EGEOMETRY;
	err = petal_extent_open(&channel->segment, &channel->extents);
	if (!err &&
	    way_extents(channel) * CHANNEL_SEATS > channel->extents.count)
		err = -PETAL_EGEOMETRY;
	return err;
}

int old_shape_load(struct old_channel *channel)
{
	struct channel_shared *shared = petal_segment_body(&channel->segment);
	uint32_t kind;
	int err;

	if (petal_segment_body_bytes(&channel->segment) < sizeof(*shared) ||
	    petal_load(&shared->magic, PETAL_RELAXED) != CHANNEL_MAGIC)
		return -PETAL_EKIND;
	if (petal_load(&shared->layout, PETAL_RELAXED) != CHANNEL_LAYOUT)
		return -PETAL_EVERSION;
	kind = petal_load(&shared->kind, PETAL_RELAXED);
	if (kind < CHANNEL_MESSAGES || kind > CHANNEL_REQUESTS)
		return -PETAL_ECORRUPT;
	channel->kind = (enum channel_kind)kind;
	channel->data_bytes = petal_load(&shared->data_bytes, PETAL_RELAXED);
	err = shape_check(channel);
	if (!err)
		channel->shared = shared;
	return err;
}

/* ---- whether the file can be removed ---- */

/*
 * Unread bytes in the pipe of a seat. The producer's attach also finds messages
 * that a dead sender has published without moving tail.
 */
static uint64_t unread_bytes(struct old_channel *channel, uint32_t index)
{
	struct petal_pipe pipe;

	if (!way_is_made(channel, index) ||
	    petal_pipe_attach(way_memory(channel, index), pipe_bytes(channel),
			      PETAL_PIPE_PRODUCER, &pipe))
		return 0;
	return petal_pipe_backlog(&pipe);
}

bool old_is_left(struct old_channel *channel)
{
	if (owner_lives(&channel->shared->first) != 0)
		return false;
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++)
		if (owner_lives(&channel->shared->seats[i].owner) != 0)
			return false;
	/* Unread requests do not count, because their callers are gone. */
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++)
		if (channel->kind == CHANNEL_MESSAGES &&
		    unread_bytes(channel, i) != 0)
			return false;
	return true;
}

/* ---- the first side ---- */

static int first_take(struct old_channel *channel)
{
	struct channel_shared *shared = channel->shared;
	int lives = owner_lives(&shared->first);
	int err;

	if (lives)
		return lives < 0 ? lives : -PETAL_ETAKEN;
	channel->hand_before = petal_load(&shared->hand, PETAL_RELAXED);
	/* [SEATED] Acquire: all seats that this number counts are complete. */
	err = old_seats_look(channel,
			     petal_load(&shared->joins, PETAL_ACQUIRE(SEATED)));
	if (!err)
		err = owner_become(&shared->first);
	if (!err)
		channel->owner = &shared->first;
	return err;
}

/*
 * A consumer of one pipe waits for a moment between two looks: see pace.h. A
 * consumer of several pipes must not.
 */
static void pace_set(struct old_channel *channel)
{
	uint32_t ticks = channel->busy_count > 1 ? 0 : PETAL_PACE_TICKS_MAX;

	for (uint32_t i = 0; i < channel->busy_count; i++)
		petal_pace_limit(&channel->ways[channel->busy[i]].there.pace,
				 ticks);
}

int old_seats_look(struct old_channel *channel, uint32_t joins)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		struct channel_way *way = &channel->ways[i];
		int err;

		if (!way_is_made(channel, i))
			continue;
		err = way->is_open ? 0 : way_attach(channel, i);
		if (err)
			return err;
		/*
		 * [SEATED] Acquire: all messages that the program sent before
		 * it left are visible.
		 */
		if (petal_load(&way->seat->owner.stamp,
			       PETAL_ACQUIRE(SEATED)) != 0 ||
		    petal_pipe_is_ready(&way->there,
					petal_pipe_pos(&way->there)))
			channel->busy[count++] = i;
	}
	channel->busy_count = count;
	channel->turn = 0;
	channel->joins_seen = joins;
	pace_set(channel);
	return 0;
}

/* ---- the other side ---- */

/*
 * How well a seat suits a new program: the lowest rank is the best. -1: it is
 * taken.
 */
static int seat_rank(struct old_channel *channel, uint32_t index)
{
	if (owner_lives(&channel->shared->seats[index].owner) != 0)
		return -1;
	if (!way_is_made(channel, index))
		return 1;
	/*
	 * Prefer a used seat, so that the messages of successive programs stay
	 * in order. But its pipe should have room.
	 */
	return unread_bytes(channel, index) <= channel->data_bytes / 2 ? 0 : 2;
}

static int seat_find(struct old_channel *channel, uint32_t *ret_index)
{
	int best = INT32_MAX;

	for (uint32_t i = 0; i < CHANNEL_SEATS && best > 0; i++) {
		int rank = seat_rank(channel, i);

		if (rank < 0 || rank >= best)
			continue;
		best = rank;
		*ret_index = i;
	}
	return best == INT32_MAX ? -EUSERS : 0;
}

static int seat_take(struct old_channel *channel)
{
	struct channel_seat *seat;
	uint32_t index = 0;
	int err = seat_find(channel, &index);

	if (err)
		return err;
	seat = &channel->shared->seats[index];
	if (!way_is_made(channel, index))
		err = way_make(channel, index);
	if (!err)
		err = way_attach(channel, index);
	if (!err)
		err = owner_become(&seat->owner);
	if (err)
		return err;
	channel->owner = &seat->owner;
	channel->own = &channel->ways[index];
	/* [SEATED] Release: the seat and its pipes are complete. */
	petal_add(&channel->shared->joins, 1, PETAL_RELEASE(SEATED));
	return 0;
}

int old_seat_take(struct old_channel *channel)
{
	return channel->role == PETAL_CHANNEL_RECEIVE ? first_take(channel)
						      : seat_take(channel);
}

void old_seat_leave(struct old_channel *channel)
{
	if (!channel->owner)
		return;
	/*
	 * [SEATED] Release: the program's last store to this place comes before
	 * this.
	 */
	petal_store(&channel->owner->stamp, 0, PETAL_RELEASE(SEATED));
	petal_add(&channel->shared->joins, 1, PETAL_RELEASE(SEATED));
	channel->owner = NULL;
}
