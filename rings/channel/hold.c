/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message on hold lies in the hand of a spare seat, exactly as a dead member of a pool leaves it
 * (pool.c). Only the seat's lock keeps receivers from adopting it. That lock belongs to a second
 * descriptor, so that it also excludes this program's own receiver. The lock orders all accesses.
 *
 * A death must leave the message in one place. The spare seat therefore takes a record from a ring
 * by the steps of a pool's member. The copy of another seat's hand gets the same word, by which
 * pool.c finds and drops the duplicate.
 */
#include "rings/channel_hold.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "rings/channel/private.h"

#define FIRST_SEAT (CHANNEL_SEATS - PETAL_CHANNEL_HOLDS_MAX)

struct hold {
	bool is_locked; /* a seat stays locked for the next hold */
	struct channel_view area;
	struct channel_way *way; /* of the message's sender; NULL: unused */
	uint32_t entry;
	uint32_t number; /* the first hold of its batch */
	uint64_t end;    /* of the record in the sender's ring */
};

struct petal_channel_holds {
	struct petal_channel *locks;
	struct hold holds[PETAL_CHANNEL_HOLDS_MAX];
};

void petal_channel_holds_free(struct petal_channel_holds *holds)
{
	if (holds)
		channel_locks_close(holds->locks);
	free(holds);
}

static int holds_make(const struct petal_channel *channel,
		      struct petal_channel_holds **ret_holds)
{
	struct petal_channel_holds *holds = calloc(1, sizeof(*holds));
	int err = holds ? channel_locks_open(channel, &holds->locks) : -ENOMEM;

	if (err)
		petal_channel_holds_free(holds);
	else
		*ret_holds = holds;
	return err;
}

static int seat_lock(struct petal_channel_holds *holds, uint32_t number,
		     short type)
{
	int err = channel_lock(
		holds->locks,
		CHANNEL_LOCK_SEAT(CHANNEL_READERS, FIRST_SEAT + number), type);

	holds->holds[number].is_locked = !err && type == F_WRLCK;
	return err;
}

/* Return: 0; -EAGAIN: the seat is in use; or another error. */
static int seat_claim(struct petal_channel *channel,
		      struct petal_channel_holds *holds, uint32_t number)
{
	struct channel_shared *shared = channel_shared(channel);
	uint32_t index = FIRST_SEAT + number;
	struct channel_seat *seat =
		channel_seat(channel, CHANNEL_READERS, index);
	int err;

	if (holds->holds[number].is_locked)
		return holds->holds[number].way ? -EAGAIN : 0;
	err = seat_lock(holds, number, F_WRLCK);
	if (!err)
		err = channel_table_allocate(channel, seat, sizeof(*seat));
	if (!err &&
	    (channel_set_has(&shared->present[CHANNEL_READERS], index) ||
	     petal_load(&seat->hand, PETAL_RELAXED)))
		err = -EAGAIN;
	if (err)
		seat_lock(holds, number, F_UNLCK);
	else
		channel_set_add(&shared->made[CHANNEL_READERS], index);
	return err;
}

/* Maps the seat's area for writing, or gives the seat a larger one. */
static int area_fit(struct petal_channel *channel, struct hold *hold,
		    uint32_t index, uint64_t extent)
{
	struct channel_way *way = channel_way(channel, CHANNEL_READERS, index);
	int err = way ? channel_way_map(channel, way) : -ENOMEM;
	struct channel_view view;
	uint64_t bytes = 4096;

	if (err && err != -EAGAIN)
		return err;
	if (extent > way->area.bytes) {
		while (bytes < extent)
			bytes *= 2;
		err = channel_area_make(channel, bytes, &view);
		if (!err)
			channel_area_show(way, &view);
	} else if (hold->area.offset != way->area.offset) {
		view = (struct channel_view){ .offset = way->area.offset,
					      .bytes = way->area.bytes };
		err = channel_view_allocate(channel, &view, 0, view.bytes);
	} else {
		return 0;
	}
	if (!err)
		hold->area = view;
	return err;
}

static struct channel_set *pins_of(const struct hold *hold)
{
	return hold->entry == CHANNEL_NONE
		       ? NULL
		       : &channel_entry(hold->way, hold->entry)->pins;
}

/* While a pin and the hand disagree, the seat counts as present, so a death leads to its repair. */
static void hold_begin(struct petal_channel *channel, const struct hold *hold,
		       uint32_t index)
{
	struct channel_set *present =
		&channel_shared(channel)->present[CHANNEL_READERS];
	struct channel_seat *seat =
		channel_seat(channel, CHANNEL_READERS, index);

	petal_store(&seat->hand_entry, hold->entry, PETAL_RELAXED);
	channel_set_add(present, index);
	if (pins_of(hold))
		channel_set_add(pins_of(hold), index);
	channel_pool_hand_over(channel, index, hold->end);
	channel_set_drop(present, index);
}

static void hold_finish(struct petal_channel *channel, const struct hold *hold,
			uint32_t index)
{
	struct channel_set *present =
		&channel_shared(channel)->present[CHANNEL_READERS];

	channel_set_add(present, index);
	petal_store(&channel_seat(channel, CHANNEL_READERS, index)->hand, 0,
		    PETAL_RELAXED);
	if (pins_of(hold))
		channel_set_drop(pins_of(hold), index);
	channel_set_drop(present, index);
	channel_ring(channel, &hold->way->seat->bell);
}

/* Copies the record at @pos of @from into the area of a claimed seat. */
static int hold_fill(struct petal_channel *channel, struct hold *hold,
		     uint32_t index, const struct channel_way *from,
		     uint64_t pos)
{
	struct channel_record *record;
	struct channel_found found;
	int err;

	if (channel_record_read(from, pos, &found))
		return -PETAL_ECORRUPT;
	err = area_fit(channel, hold, index, channel_extent(found.length));
	if (err)
		return err;
	record = (void *)hold->area.base;
	channel_copy(record + 1, found.payload, found.length);
	petal_store(&record->length, found.length, PETAL_RELAXED);
	petal_store(&record->stamp, found.stamp, PETAL_RELAXED);
	hold->end = found.end;
	return 0;
}

/* Fills a seat for each unfinished message, unseen by others. Return: their number, or an error. */
static int holds_fill(struct petal_channel *channel,
		      struct petal_channel_holds *holds, uint8_t *ret_numbers)
{
	const struct channel_hand *hand = &channel->hand;
	bool in_ring = hand->seat == CHANNEL_NONE;
	const struct channel_way *from =
		in_ring ? hand->way
			: channel->ways[CHANNEL_READERS][hand->seat];
	uint64_t pos = in_ring ? CHANNEL_TAKEN_POS(petal_load(
					 &from->seat->taken, PETAL_RELAXED))
			       : 0;
	int count = 0;

	if (in_ring && pos >= hand->end)
		return -EINVAL;
	for (uint32_t i = 0; i < PETAL_CHANNEL_HOLDS_MAX; i++) {
		int err = seat_claim(channel, holds, i);

		if (err == -EAGAIN)
			continue;
		if (!err)
			err = hold_fill(channel, &holds->holds[i],
					FIRST_SEAT + i, from, pos);
		if (err)
			return err;
		ret_numbers[count++] = (uint8_t)i;
		pos = holds->holds[i].end;
		if (!in_ring || pos >= hand->end)
			return count;
	}
	return -EUSERS;
}

static bool is_receiver(const struct petal_channel *channel)
{
	return channel->mode == CHANNEL_RECEIVER ||
	       channel->mode == CHANNEL_POOLED;
}

int petal_channel_hold(struct petal_channel *channel,
		       struct petal_channel_holds **holds)
{
	uint8_t numbers[PETAL_CHANNEL_HOLDS_MAX] = { 0 };
	int err, count;

	if (!is_receiver(channel) || !channel->hand.way)
		return -EINVAL;
	err = *holds ? 0 : holds_make(channel, holds);
	if (err)
		return err;
	count = holds_fill(channel, *holds, numbers);
	for (int i = 0; i < count; i++) {
		struct hold *hold = &(*holds)->holds[numbers[i]];

		hold->way = channel->hand.way;
		hold->entry = channel->hand.entry;
		hold->number = numbers[0];
		hold_begin(channel, hold, FIRST_SEAT + numbers[i]);
	}
	return count < 0 ? count : numbers[0];
}

int petal_channel_unhold(struct petal_channel *channel,
			 struct petal_channel_holds *holds, uint32_t number,
			 bool finish)
{
	if (!is_receiver(channel) || !holds ||
	    number >= PETAL_CHANNEL_HOLDS_MAX || !holds->holds[number].way ||
	    holds->holds[number].number != number)
		return -EINVAL;
	for (uint32_t i = number; i < PETAL_CHANNEL_HOLDS_MAX; i++) {
		struct hold *hold = &holds->holds[i];

		if (!hold->way || hold->number != number)
			continue;
		if (finish)
			hold_finish(channel, hold, FIRST_SEAT + i);
		else
			seat_lock(holds, i, F_UNLCK);
		hold->way = NULL;
	}
	if (!finish) {
		channel_announce(channel);
		channel_fd_poke(channel);
	}
	return 0;
}

/* The shared memory stays as a death would leave it, so only this program's view changes. */
int petal_channel_redeliver(struct petal_channel *channel)
{
	struct channel_way *way = channel->hand.way;

	if (!is_receiver(channel) || !way)
		return -EINVAL;
	if (channel->hand.seat == CHANNEL_NONE)
		way->pos = CHANNEL_TAKEN_POS(
			petal_load(&way->seat->taken, PETAL_RELAXED));
	else
		channel_pool_disown(channel);
	channel->hand.way = NULL;
	channel_fd_poke(channel);
	return 0;
}

/* ---- kept messages behind the close ---- */

/* No buffer shares a plain page with the entries, in which the leave gives the buffers back. */
static int buffer_copy(const struct petal_channel_message *message)
{
	uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
	uintptr_t before = (uintptr_t)message->bytes % page;
	void *start = (uint8_t *)message->bytes - before;
	size_t bytes = channel_round_up(before + message->length, page);
	void *copy = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
			  MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (copy == MAP_FAILED)
		return -ENOMEM;
	channel_copy_racy(copy, start, (uint32_t)bytes);
	if (mremap(copy, bytes, bytes, MREMAP_MAYMOVE | MREMAP_FIXED, start) !=
	    MAP_FAILED)
		return 0;
	munmap(copy, bytes);
	return -ENOMEM;
}

int petal_channel_detach(struct petal_channel *channel, bool finish,
			 const struct petal_channel_message *kept,
			 uint32_t count)
{
	int err = is_receiver(channel) || channel->mode == CHANNEL_SUBSCRIBER
			  ? 0
			  : -EINVAL;

	for (uint32_t i = 0; i < count && !err; i++) {
		if (kept[i].in_buffer && kept[i].length)
			err = channel->pages >= PETAL_CHANNEL_PAGES_RESERVED
				      ? -EOPNOTSUPP
				      : buffer_copy(&kept[i]);
	}
	if (!err)
		petal_channel_leave(channel, finish);
	return err;
}
