/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The unread messages in a file of release 0.2.0. The first open copies them to a new file, which
 * then replaces the old one by rename(2). The old file is only read, so after a kill the next open
 * starts again.
 *
 * Such a file is a segment (shm/segment.h) with a struct old_table, and a pipe (rings/pipe.h) for
 * each sender. Programs join it only under flock(2) on the folder, so none can join meanwhile.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "rings/pipe.h"
#include "shm/peer.h"
#include "shm/segment.h"

#define OLD_SEATS 64u

/* The identity of a process (shm/peer.h). */
struct old_owner {
	struct petal_u64 stamp; /* 0: none */
	struct petal_u64 realm_hash;
	uint8_t unused[8];
};

struct old_table {
	uint8_t unused0[12];
	struct petal_u32 kind;
	struct petal_u64 data_bytes; /* of each pipe */
	uint8_t unused1[104];
	struct old_owner receiver; /* or the publisher, or the server */
	struct petal_u64
		hand; /* the last record that was begun: its end << 2 | its seat */
	uint8_t unused2[224];
	struct old_seat {
		struct old_owner owner;
		struct petal_u32 has_pipe;
		uint8_t unused[356];
	} seats[OLD_SEATS];
};

static_assert(offsetof(struct old_table, hand) == 152, "layout");
static_assert(offsetof(struct old_table, seats) == 384, "layout");
static_assert(sizeof(struct old_seat) == 384, "layout");

/* The kernel grants a write lease only to the sole user of a file. */
static bool is_open_elsewhere(int fd)
{
	/* An open between the last two calls would otherwise raise SIGIO, which kills. */
	return fcntl(fd, F_SETSIG, SIGURG) || fcntl(fd, F_SETLEASE, F_WRLCK) ||
	       fcntl(fd, F_SETLEASE, F_UNLCK);
}

static bool may_live(const struct petal_segment *old,
		     const struct old_owner *owner)
{
	uint64_t stamp = petal_load(&owner->stamp, PETAL_RELAXED);
	struct petal_peer_id id;
	struct petal_peer peer;
	int err;

	if (!stamp)
		return false;
	petal_peer_unstamp(stamp, petal_load(&owner->realm_hash, PETAL_RELAXED),
			   &id);
	err = petal_peer_open(&id, &peer);
	if (!err)
		petal_peer_close(&peer);
	/* The process may also be in another container, or have called execve(2). */
	return err != -ESRCH && is_open_elsewhere(old->fd);
}

int channel_old_open(struct petal_channel *channel,
		     struct petal_segment *ret_old)
{
	int err = petal_segment_attach_owned(channel->map_fd, false,
					     channel->rights.uid, ret_old);
	const struct old_table *table;
	bool is_used;

	channel_file_close(channel);
	if (err)
		return err;
	if (petal_segment_body_bytes(ret_old) < sizeof(*table))
		return -PETAL_ECORRUPT;
	table = petal_segment_body(ret_old);
	is_used = may_live(ret_old, &table->receiver);
	for (uint32_t i = 0; i < OLD_SEATS && !is_used; i++)
		is_used = may_live(ret_old, &table->seats[i].owner);
	return is_used ? channel_refuse_old(channel) : 0;
}

static int pipe_attach(const struct petal_segment *old, uint32_t index,
		       struct petal_pipe *ret_pipe)
{
	const struct old_table *table = petal_segment_body(old);
	const struct petal_pipe_geometry shape = {
		.data_bytes = petal_load(&table->data_bytes, PETAL_RELAXED)
	};
	uint64_t span =
		channel_round_up(petal_pipe_bytes(&shape), old->extent_bytes);
	uint64_t offset = old->fixed_bytes + index * span;

	if (shape.data_bytes > PETAL_CHANNEL_BYTES_MAX ||
	    offset + span > old->total_bytes ||
	    petal_pipe_attach((uint8_t *)old->base + offset, span,
			      PETAL_PIPE_CONSUMER, ret_pipe) ||
	    ret_pipe->data_bytes != shape.data_bytes)
		return -PETAL_ECORRUPT;
	return 0;
}

/* Makes the seat that a sender would have left. Its ring has the size of the pipe. */
static int seat_fill(struct petal_channel *channel, uint32_t index,
		     struct petal_pipe *pipe, uint64_t hand)
{
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, index);
	uint64_t now_ns = channel_coarse_ns() - channel_clock_offset_ns();
	struct petal_pipe_view view = { .end = petal_pipe_pos(pipe) };
	struct channel_view area;
	uint64_t count = 0;
	int err = way ? channel_table_allocate(channel, way->seat,
					       sizeof(*way->seat))
		      : -ENOMEM;

	if (!err)
		err = channel_area_make(channel, pipe->data_bytes, &area);
	if (err)
		return err;
	channel_area_show(way, &area);
	while ((err = petal_pipe_peek(pipe, view.end, &view)) == 0) {
		struct channel_record *record =
			channel_record_at(way, way->pos);

		way->pos += channel_extent(view.length);
		if (way->pos >= area.bytes)
			return -PETAL_ECORRUPT;
		channel_copy(record + 1, view.bytes, view.length);
		petal_store(&record->length, view.length, PETAL_RELAXED);
		petal_store(&record->number, (uint32_t)count++, PETAL_RELAXED);
		petal_store(&record->stamp,
			    now_ns << CHANNEL_STAMP_TIME | CHANNEL_RECORD,
			    PETAL_RELAXED);
		if (hand == (view.end << 2 | index))
			petal_store(&way->seat->hand, way->pos, PETAL_RELAXED);
	}
	petal_store(&way->seat->count, count, PETAL_RELAXED);
	petal_store(&way->seat->tail, way->pos | count % 16, PETAL_RELAXED);
	petal_store(&way->seat->sitting, index + 1, PETAL_RELAXED);
	channel_set_add(&channel_shared(channel)->made[CHANNEL_WRITERS], index);
	return err < 0 ? err : 0;
}

int channel_old_copy(struct petal_channel *channel,
		     const struct petal_segment *old)
{
	const struct old_table *table = petal_segment_body(old);
	/* Broadcasts and requests do not outlive their programs. */
	bool is_queue = petal_load(&table->kind, PETAL_RELAXED) ==
			CHANNEL_QUEUE;
	int err = 0;

	petal_store(&channel_shared(channel)->is_provisional, 0, PETAL_RELAXED);
	petal_store(&channel_shared(channel)->sittings, OLD_SEATS,
		    PETAL_RELAXED);
	for (uint32_t i = 0; i < OLD_SEATS && !err; i++) {
		struct petal_pipe pipe;
		char fifo[PATH_MAX];

		snprintf(fifo, sizeof(fifo), "%s+%u", channel->path, i);
		unlink(fifo);
		if (!is_queue ||
		    !petal_load(&table->seats[i].has_pipe, PETAL_RELAXED))
			continue;
		err = pipe_attach(old, i, &pipe);
		if (!err && petal_pipe_is_ready(&pipe, petal_pipe_pos(&pipe)))
			err = seat_fill(channel, i, &pipe,
					petal_load(&table->hand,
						   PETAL_RELAXED));
	}
	return err;
}
