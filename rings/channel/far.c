/* SPDX-License-Identifier: Apache-2.0 */
/* The calls of a router. far.h describes them. */
#include "rings/channel/private.h"

#include <stdio.h>
#include <stdlib.h>

/* The word "origin" of a writer that has had no far number yet. */
#define NO_ORIGIN (UINT64_C(1) << 63)

/* ---- opening ---- */

int petal_far_folder_open(const char *folder, char **ret_path, mode_t *ret_mode)
{
	struct petal_channel *channel = channel_new(CHANNEL_LOOKER);
	int fd = channel ? -EAGAIN : -ENOMEM;

	channel_refuse(0, "%s", "");
	for (int i = 0; i < 100 && fd == -EAGAIN; i++)
		fd = channel_folder_open(channel, folder, PETAL_FAR_DOOR, true);
	if (fd >= 0) {
		channel->path[channel->name - channel->path - 1] = '\0';
		*ret_path = channel->path;
		*ret_mode = channel->rights.mode;
	}
	free(channel);
	return fd;
}

int petal_far_open_hosted(const char *name, enum petal_channel_role role,
			  const struct petal_channel_setup *setup,
			  const char *folder, struct petal_far_host *host,
			  struct petal_channel **ret_channel)
{
	return channel_open(name, role, setup,
			    &(struct channel_manner){ .host = host,
						      .folder = folder },
			    ret_channel);
}

void petal_far_unhost(struct petal_channel *channel)
{
	channel->host = NULL;
}

int petal_far_watch(const char *name, enum petal_channel_role role,
		    const struct petal_channel_setup *setup,
		    struct petal_channel **ret_channel)
{
	const struct channel_manner manner = { .is_routed = true,
					       .is_seatless = true };
	int err = channel_open(name, role, setup, &manner, ret_channel);

	if (!err)
		(*ret_channel)->clock_offset_ns = channel_clock_offset_ns();
	return err;
}

static uint64_t shared_now_ns(const struct petal_channel *channel)
{
	return petal_clock_now_ns() - channel->clock_offset_ns;
}

static void keep(struct petal_channel *channel, uint64_t keep_ns)
{
	petal_store(&channel->seat->kept_ns, shared_now_ns(channel) + keep_ns,
		    PETAL_RELAXED);
}

/* The number of the first message for a subscriber that begins in the past. */
static uint64_t oldest_number(struct petal_channel *channel,
			      struct channel_way *way);

/* Erases what an earlier router has noted in the seat. */
static void seat_begin(struct petal_channel *channel)
{
	petal_store(&channel->seat->origin,
		    channel->mode == CHANNEL_WRITER ? NO_ORIGIN : 0,
		    PETAL_RELAXED);
	for (uint32_t i = 0;
	     i < CHANNEL_SLOTS && channel->mode == CHANNEL_CALLER; i++)
		petal_store(&channel_slots(channel->own)->origins[i].ticket, 0,
			    PETAL_RELAXED);
	for (uint32_t i = 0;
	     i < CHANNEL_SEATS && channel->mode == CHANNEL_SUBSCRIBER; i++) {
		struct channel_way *way = channel->ways[CHANNEL_WRITERS][i];

		if (!way || !way->is_started)
			continue;
		petal_store(&way->cursor->first,
			    way->is_counting ? way->number
					     : oldest_number(channel, way),
			    PETAL_RELAXED);
		petal_store(&way->cursor->has_gap, 0, PETAL_RELAXED);
		petal_store(&way->cursor->live, way->number, PETAL_RELAXED);
	}
}

/* Notes that the message @number is younger than the open. */
static void live_lower(struct channel_way *way, uint64_t number)
{
	if (number < petal_load(&way->cursor->live, PETAL_RELAXED))
		petal_store(&way->cursor->live, number, PETAL_RELAXED);
}

/* Moves a cursor back by the history, from the first message that is younger than the open. */
static void history_prepend(struct petal_channel *channel,
			    struct channel_way *way)
{
	uint64_t first = petal_load(&way->cursor->first, PETAL_RELAXED), older;

	way->pos = 0;
	channel_reader_skip(
		channel, way,
		(uint32_t)(petal_load(&way->seat->count, PETAL_RELAXED) -
			   first) +
			channel->history);
	older = oldest_number(channel, way);
	if (older >= first)
		return;
	petal_store(&way->cursor->first, older, PETAL_RELAXED);
	petal_store(&way->cursor->pos, way->pos, PETAL_RELAXED);
}

/*
 * Moves a cursor back to the first record that may be younger than @age_ns. Return: whether
 * older records show that it misses no such message.
 */
static bool way_seek(struct petal_channel *channel, struct channel_way *way,
		     uint64_t age_ns)
{
	uint64_t start = way->pos, now_ns = shared_now_ns(channel);
	uint64_t pos, number;
	bool has_older = false, is_found = false;
	struct channel_found found;

	if (channel_way_map(channel, way))
		return start == 0;
	if (!way->is_counting)
		start = channel_tail_pos(
			petal_load(&way->seat->tail, PETAL_RELAXED));
	way->pos = 0;
	for (uint64_t i = 0; way->pos < start && i < way->area.bytes;
	     i += sizeof(struct channel_record)) {
		int err = channel_record_read(way, way->pos, &found);

		if (channel_reader_is_lapped(way))
			continue;
		if (err)
			break;
		is_found = found.stamp >> CHANNEL_STAMP_TIME != 0 &&
			   channel_age_ns(found.stamp, now_ns) < age_ns;
		if (is_found)
			break;
		has_older = true;
		way->pos = found.end;
	}
	if (!is_found)
		return true;
	pos = way->pos;
	number = channel_number_near(
		petal_load(&way->seat->count, PETAL_RELAXED), found.number);
	live_lower(way, number);
	/* A replay begins at the oldest record anyway. */
	if (way->is_counting || channel->history) {
		petal_store(&way->cursor->first, number, PETAL_RELAXED);
		petal_store(&way->cursor->pos, pos, PETAL_RELAXED);
	}
	if (channel->history)
		history_prepend(channel, way);
	return has_older || pos == 0;
}

/* A cursor behind the ring's head is harmless: a router checks each record after its copy. */
static void ways_rewind(struct petal_channel *channel, uint64_t age_ns)
{
	uint64_t now_ns = shared_now_ns(channel);
	uint64_t born_ns =
		petal_load(&channel_shared(channel)->born_ns, PETAL_RELAXED);

	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		struct channel_way *way = channel->ways[CHANNEL_WRITERS][i];
		uint64_t first;

		if (!way || !way->is_started)
			continue;
		/* Only an open that has returned without its verdict can have missed messages. */
		if (age_ns >= PETAL_FAR_UNLINKED_NS &&
		    !way_seek(channel, way, age_ns))
			petal_store(&way->cursor->has_gap, 1, PETAL_RELAXED);
		if (born_ns && now_ns - born_ns < age_ns)
			first = 0;
		else if (now_ns - petal_load(&way->seat->joined_ns,
					     PETAL_RELAXED) <
			 age_ns)
			first = petal_load(&way->seat->count_before,
					   PETAL_RELAXED);
		else
			continue;
		live_lower(way, first);
		if (first >= petal_load(&way->cursor->first, PETAL_RELAXED))
			continue;
		petal_store(&way->cursor->first, first, PETAL_RELAXED);
		petal_store(&way->cursor->pos, 0, PETAL_RELAXED);
	}
}

int petal_far_sit_since(const char *name, enum petal_channel_role role,
			const struct petal_channel_setup *setup, uint64_t key,
			uint64_t keep_ns, uint64_t age_ns,
			struct petal_channel **ret_channel)
{
	const struct channel_manner manner = { .is_routed = true, .key = key };
	struct petal_channel *channel;
	uint64_t begun_ns = petal_clock_now_ns();
	int err = channel_open(name, role, setup, &manner, &channel);

	if (err)
		return err;
	if (age_ns)
		age_ns += petal_clock_now_ns() - begun_ns;
	if (key) {
		if (!channel->is_resumed)
			seat_begin(channel);
		if (!channel->is_resumed && channel->mode == CHANNEL_SUBSCRIBER)
			ways_rewind(channel, age_ns);
		keep(channel, keep_ns);
		petal_store(&channel->seat->key, key, PETAL_RELEASE(SEATED));
	}
	*ret_channel = channel;
	return 0;
}

int petal_far_tick(struct petal_channel *channel, uint64_t keep_ns)
{
	if (channel_must_yield(channel))
		return -EIDRM;
	if (!channel->seat)
		return channel_file_is_removed(channel) ? -EIDRM : 0;
	if (channel->key)
		keep(channel, keep_ns);
	channel_patrol(channel, petal_clock_now_ns());
	return channel->is_removed ? -EIDRM : 0;
}

void petal_far_arm(struct petal_channel *channel, bool is_armed)
{
	if (is_armed)
		channel_fd_want(channel);
	else if (channel_set_has(&channel->bell->armed, channel->index))
		channel_set_drop(&channel->bell->armed, channel->index);
}

uint64_t petal_far_id(const struct petal_channel *channel)
{
	return channel->id;
}

uint32_t petal_far_changes(const struct petal_channel *channel)
{
	return petal_load(&channel_shared(channel)->changes,
			  PETAL_ACQUIRE(SEATED));
}

uint64_t petal_far_sittings(const struct petal_channel *channel)
{
	return petal_load(&channel_shared(channel)->sittings, PETAL_RELAXED);
}

uint32_t petal_far_peers_until(const struct petal_channel *channel,
			       uint64_t sittings)
{
	enum channel_side side = channel_other_side(channel);
	uint32_t count = 0;

	channel_set_for_each (i, &channel_shared(channel)->present[side]) {
		const struct channel_seat *seat =
			channel_seat(channel, side, i);

		count += petal_load(&seat->is_ready, PETAL_ACQUIRE(SEATED)) &&
			 petal_load(&seat->sitting, PETAL_RELAXED) <=
				 sittings &&
			 channel_is_locked(channel, CHANNEL_LOCK_SEAT(side, i));
	}
	return count;
}

/* ---- a stub ---- */

uint64_t petal_far_age_ns(const struct petal_channel *stub)
{
	uint64_t joined_ns =
		petal_load(&channel_seat(stub, CHANNEL_READERS, 0)->joined_ns,
			   PETAL_RELAXED);
	uint64_t now_ns = shared_now_ns(stub);

	return joined_ns && joined_ns < now_ns ? now_ns - joined_ns : 0;
}

void petal_far_get_options(const struct petal_channel *stub,
			   struct petal_far_options *ret_options)
{
	*ret_options = (struct petal_far_options){ 0 };
	if (stub->kind == CHANNEL_BROADCAST) {
		ret_options->age_ns = petal_far_age_ns(stub);
		/*
		 * An open with a link leaves no margin for the link's delay, so it is added here.
		 * The stub drops older messages of its far file, and another file follows a gap.
		 */
		if (petal_load(&channel_shared(stub)->far_source,
			       PETAL_RELAXED) %
		    2)
			ret_options->age_ns += PETAL_FAR_UNLINKED_NS;
		ret_options->history = petal_load(
			&channel_seat(stub, CHANNEL_READERS, 0)->history,
			PETAL_RELAXED);
	}
	channel_set_for_each (i, &channel_shared(stub)->made[CHANNEL_WRITERS]) {
		uint32_t history = petal_load(
			&channel_seat(stub, CHANNEL_WRITERS, i)->history,
			PETAL_RELAXED);

		if (history > ret_options->history)
			ret_options->history = history;
	}
	/* Unlike other channels, a queue with messages cannot be replaced for its receiver. */
	if (stub->kind != CHANNEL_QUEUE ||
	    stub->pages == PETAL_CHANNEL_PAGES_DEVICE)
		return;
	ret_options->nodes = stub->nodes;
	if (stub->pages != PETAL_CHANNEL_PAGES_PLAIN)
		ret_options->memory_flags = PETAL_CHANNEL_HUGE_PAGES;
}

static void past_end(struct petal_channel *stub)
{
	channel_set_for_each (i, &channel_shared(stub)->made[CHANNEL_WRITERS]) {
		struct channel_seat *seat =
			channel_seat(stub, CHANNEL_WRITERS, i);

		petal_store(&seat->closed,
			    petal_load(&seat->taken, PETAL_RELAXED),
			    PETAL_RELAXED);
	}
}

void petal_far_retain(struct petal_channel *stub, uint64_t keep_ns,
		      bool is_closing)
{
	if (is_closing && stub->kind == CHANNEL_QUEUE)
		past_end(stub);
	petal_store(&channel_shared(stub)->retained_ns,
		    keep_ns ? shared_now_ns(stub) + keep_ns : 0, PETAL_RELAXED);
}

bool petal_far_is_retained(const struct petal_channel *stub)
{
	return petal_load(&channel_shared(stub)->retained_ns, PETAL_RELAXED) >
	       shared_now_ns(stub);
}

bool petal_far_is_wanted(struct petal_channel *stub)
{
	/* The programs come first, because a sender may leave a message between the two looks. */
	if (channel_peers_count(stub))
		return true;
	return stub->kind == CHANNEL_QUEUE && petal_far_backlog(stub);
}

uint32_t petal_far_flags(const struct petal_channel *stub)
{
	return petal_load(&channel_seat(stub, CHANNEL_READERS, 0)->flags,
			  PETAL_RELAXED);
}

/* A writer that has died may have left a record behind its tail. */
static uint64_t queue_backlog(struct petal_channel *stub,
			      struct channel_way *way)
{
	uint64_t pos = CHANNEL_TAKEN_POS(
		petal_load(&way->seat->taken, PETAL_ACQUIRE(DRAIN)));
	struct channel_found found;
	int err = channel_way_map(stub, way);
	uint32_t count;

	if (!err)
		err = channel_record_read(way, pos, &found);
	/* A ring that cannot be read now may have messages. */
	if (err)
		return err != -EAGAIN;
	count = (uint32_t)petal_load(&way->seat->count, PETAL_RELAXED) -
		found.number;
	return count && count < INT32_MAX ? count : 1;
}

static uint64_t requests_backlog(struct petal_channel *stub,
				 struct channel_way *way)
{
	uint64_t count = 0;

	if (channel_way_map(stub, way))
		return 0;
	for (uint32_t i = 0; i < CHANNEL_SLOTS; i++)
		count += petal_load(&channel_slot(way, i)->ticket,
				    PETAL_RELAXED) >
			 petal_load(&channel_slot(way, i)->done, PETAL_RELAXED);
	return count;
}

uint64_t petal_far_backlog(struct petal_channel *stub)
{
	uint64_t count = 0;

	if (stub->kind == CHANNEL_BROADCAST)
		return 0;
	channel_set_for_each (i, &channel_shared(stub)->made[CHANNEL_WRITERS]) {
		struct channel_way *way = channel_way(stub, CHANNEL_WRITERS, i);

		count += !way ? 1
			 : stub->kind == CHANNEL_QUEUE
				 ? queue_backlog(stub, way)
				 : requests_backlog(stub, way);
	}
	return count;
}

void petal_far_report(struct petal_channel *stub, int err, const char *text,
		      bool is_verdict)
{
	struct channel_shared *shared = channel_shared(stub);
	uint32_t asked = petal_load(&shared->far_asked, PETAL_ACQUIRE(SEATED));
	bool is_new = petal_load(&shared->far_errno, PETAL_RELAXED) !=
		      (uint32_t)-err;

	/* A program may be reading the text, so the same one is not written again. */
	if (err &&
	    strncmp(shared->far_text, text, sizeof(shared->far_text) - 1) != 0)
		snprintf(shared->far_text, sizeof(shared->far_text), "%s",
			 text);
	petal_store(&shared->far_errno, (uint32_t)-err, PETAL_RELEASE(SEATED));
	if (is_verdict)
		is_new |= petal_swap(&shared->far_answered, asked,
				     PETAL_RELEASE(SEATED)) != asked;
	if (is_new)
		channel_announce(stub);
}

void petal_far_report_peers(struct petal_channel *stub, uint32_t peers)
{
	struct channel_shared *shared = channel_shared(stub);
	uint64_t log = petal_load(&shared->far_log, PETAL_RELAXED);

	if (petal_swap(&shared->far_peers, peers, PETAL_RELAXED) == peers)
		return;
	petal_store(&shared->far_log, CHANNEL_LOG_ADD(log, peers),
		    PETAL_RELEASE(SEATED));
	channel_announce(stub);
}

/* ---- a receiver or a subscriber ---- */

uint32_t petal_far_way_next(const struct petal_channel *channel, uint32_t way)
{
	return channel_set_next(&channel_shared(channel)->made[CHANNEL_WRITERS],
				way);
}

uint64_t petal_far_way_sitting(const struct petal_channel *channel,
			       uint32_t way)
{
	const struct channel_seat *seat =
		channel_seat(channel, CHANNEL_WRITERS, way);

	return channel_is_locked(channel,
				 CHANNEL_LOCK_SEAT(CHANNEL_WRITERS, way))
		       ? petal_load(&seat->sitting, PETAL_RELAXED)
		       : 0;
}

uint64_t petal_far_way_key(const struct petal_channel *channel, uint32_t way)
{
	return petal_load(&channel_seat(channel, CHANNEL_WRITERS, way)->key,
			  PETAL_RELAXED);
}

uint32_t petal_far_way_history(const struct petal_channel *channel,
			       uint32_t way)
{
	return petal_load(&channel_seat(channel, CHANNEL_WRITERS, way)->history,
			  PETAL_RELAXED);
}

int petal_far_way_start(struct petal_channel *channel, uint32_t index,
			uint64_t *ret_first)
{
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, index);
	uint64_t text_begin;

	if (!way)
		return -ENOMEM;
	if (channel->kind == CHANNEL_QUEUE) {
		way->pos = CHANNEL_TAKEN_POS(
			petal_load(&way->seat->taken, PETAL_ACQUIRE(DRAIN)));
		*ret_first = PETAL_FAR_UNKNOWN;
		return 0;
	}
	/* The cursor in a ring that was made after the seat's first open is zero. */
	way->cursor = channel_cursor(channel, index, channel->index);
	way->pos =
		channel_tail_pos(petal_load(&way->cursor->pos, PETAL_RELAXED));
	/* A rewound cursor passes text that fits no struct as after a lap, so it counts as lost. */
	text_begin = petal_load(&way->seat->text_begin, PETAL_RELAXED);
	if (way->pos < text_begin) {
		way->pos = channel_tail_pos(text_begin);
		way->is_lapped = true;
		petal_store(&way->cursor->pos, way->pos, PETAL_RELEASE(DRAIN));
	}
	*ret_first = petal_load(&way->cursor->first, PETAL_RELAXED);
	return 0;
}

void petal_far_way_rewind(struct petal_channel *stub, uint32_t index)
{
	struct channel_way *way = stub->ways[CHANNEL_WRITERS][index];
	/* Only confirmed records are of interest, and the word "taken" has made them visible. */
	uint64_t head =
		channel_tail_pos(petal_load(&way->seat->head, PETAL_RELAXED));
	uint64_t closed = CHANNEL_TAKEN_POS(
		petal_load(&way->seat->closed, PETAL_RELAXED));
	struct channel_found found;

	if (head < closed)
		head = closed;
	/* A writer of release 0.3.0 has overwritten the history without moving the head. */
	if (head >= way->pos || !channel_seat_is_described(way->seat) ||
	    channel_way_map(stub, way))
		return;
	/* The writer's count alone may be ahead of the records that are visible here. */
	channel_reader_tail(way);
	way->live_number =
		channel_record_read(way, way->pos, &found)
			? way->number
			: channel_number_near(way->number, found.number);
	way->live_pos = way->pos;
	way->pos = head;
}

bool petal_far_way_has_gap(const struct petal_channel *channel, uint32_t way)
{
	const struct channel_cursor *cursor =
		channel->ways[CHANNEL_WRITERS][way]->cursor;

	return cursor && petal_load(&cursor->has_gap, PETAL_RELAXED) &&
	       petal_load(&cursor->first, PETAL_RELAXED);
}

uint64_t petal_far_way_older(const struct petal_channel *channel, uint32_t way)
{
	const struct channel_cursor *cursor =
		channel->ways[CHANNEL_WRITERS][way]->cursor;
	uint64_t first, live;

	if (!cursor)
		return 0;
	first = petal_load(&cursor->first, PETAL_RELAXED);
	live = petal_load(&cursor->live, PETAL_RELAXED);
	return live > first ? live - first : 0;
}

static void unpin(struct petal_channel *channel, struct channel_way *way)
{
	if (way->pinned)
		channel_set_drop(&channel_entry(way, way->pinned - 1)->pins,
				 channel->index);
	way->pinned = way->unpinned = 0;
}

/* Whether a copy of a record that is not stable may be torn. */
static bool is_overwritten(struct channel_way *way, uint64_t end)
{
	return way->unpinned
		       ? channel_room_is_reused(way, way->unpinned - 1, end)
		       : channel_reader_is_lapped(way);
}

/* Return: as petal_far_peek(); -EBUSY: the record was gone, so try the next one. */
static int broadcast_peek(struct petal_channel *channel,
			  struct channel_way *way, struct channel_found *found,
			  struct channel_buffer *buffer)
{
	int err = channel_record_read(way, way->pos, found);
	bool is_buffer = !err && found->stamp & CHANNEL_BUFFER;
	struct channel_ref ref;

	if (is_buffer)
		channel_copy_racy(&ref, found->payload, sizeof(ref));
	if (channel_reader_is_lapped(way))
		return -EBUSY;
	if (!is_buffer)
		return err;
	found->payload = &ref;
	err = channel_reader_pin(channel, way, found, buffer);
	if (err == CHANNEL_UNPINNED) {
		way->unpinned = buffer->entry + 1;
		return 0;
	}
	if (err)
		found->payload = NULL;
	else
		way->pinned = buffer->entry + 1;
	if (err == -EBUSY)
		way->pos = found->end;
	return err;
}

static uint64_t oldest_number(struct petal_channel *channel,
			      struct channel_way *way)
{
	int err = channel_way_map(channel, way) ? -EAGAIN : -EBUSY;
	struct channel_buffer buffer;
	struct channel_found found;
	uint64_t number;

	for (uint32_t i = 0; i < 2 * CHANNEL_ENTRIES && err == -EBUSY; i++)
		err = broadcast_peek(channel, way, &found, &buffer);
	unpin(channel, way);
	if (err)
		return err == -EAGAIN ? way->number : PETAL_FAR_UNKNOWN;
	number = channel_number_near(way->number, found.number);
	return number < way->number ? number : way->number;
}

/* The field @past of the record that a way has found. */
static uint32_t past_of(const struct channel_way *way, uint64_t record_end)
{
	uint64_t end = petal_load(&way->seat->past_end, PETAL_RELAXED);

	if (unlikely(record_end <= way->live_pos))
		return way->live_number > way->number
			       ? (uint32_t)(way->live_number - way->number)
			       : 1;
	if (likely(way->number >= end) ||
	    way->number < petal_load(&way->seat->past_begin, PETAL_RELAXED))
		return 0;
	return (uint32_t)(end - way->number);
}

/* Gives a way the number of the record that it has found, and notes a gap before that record. */
static void way_number(struct channel_way *way,
		       const struct channel_found *found)
{
	uint64_t from = way->number;

	/* The writer changes its count all the time, so only a surprise loads that word. */
	if (unlikely(!way->is_counting || way->is_lapped ||
		     found->number != (uint32_t)way->number))
		way->number = channel_number_near(petal_load(&way->seat->count,
							     PETAL_RELAXED),
						  found->number);
	/* A resumed seat does not know how many records it has missed. */
	if (unlikely(!way->is_counting && !way->is_started))
		from = way->is_lapped && way->cursor
			       ? petal_load(&way->cursor->first, PETAL_RELAXED)
			       : way->number;
	if (unlikely(petal_load(&way->seat->gap, PETAL_RELAXED) >
		     (from < way->number ? from : way->number)))
		way->has_gap |= channel_reader_has_gap(way, from, way->number,
						       found->stamp);
	way->is_counting = true;
}

int petal_far_peek(struct petal_channel *channel, uint32_t index,
		   struct petal_far_record *ret_record)
{
	struct channel_way *way = channel->ways[CHANNEL_WRITERS][index];
	struct channel_buffer buffer = { .entry = CHANNEL_NONE };
	int err = unlikely(channel_way_has_moved(way) || !way->area.base)
			  ? channel_way_map(channel, way)
			  : 0;
	struct channel_found found;
	bool is_first, is_queued;

	if (unlikely(err))
		return err;
	/* The router may have left the last record for later, and it may be gone now. */
	unpin(channel, way);
	is_queued = channel->kind == CHANNEL_QUEUE && way->pos >= way->live_pos;
	if (is_queued) {
		err = channel_record_read(way, way->pos, &found);
		if (!err)
			err = channel_found_payload(channel, way, &found,
						    &buffer);
	} else {
		if (unlikely(channel->flags & PETAL_CHANNEL_NEWEST))
			channel_reader_skip(channel, way, 1);
		err = -EBUSY;
		for (uint32_t i = 0; i < 2 * CHANNEL_ENTRIES && err == -EBUSY;
		     i++)
			err = broadcast_peek(channel, way, &found, &buffer);
	}
	if (err)
		return err == -EBUSY ? -EAGAIN : err;
	/* The record with the flag may have been overwritten. */
	is_first = found.stamp & CHANNEL_FIRST || way->is_lapped;
	if (unlikely(is_first) && channel_way_before(channel, way, found.stamp))
		return -EBUSY;
	way_number(way, &found);
	*ret_record = (struct petal_far_record){
		.bytes = found.payload,
		.length = found.length,
		.flags = petal_load(&way->seat->flags, PETAL_RELAXED) |
			 (is_first ? PETAL_FAR_FIRST : 0) |
			 (way->has_gap ? PETAL_FAR_GAP : 0),
		.past = past_of(way, found.end),
		.number = way->number,
		.end = found.end,
		.is_stable = is_queued || way->pinned,
	};
	return 0;
}

bool petal_far_advance(struct petal_channel *channel, uint32_t index,
		       const struct petal_far_record *record)
{
	struct channel_way *way = channel->ways[CHANNEL_WRITERS][index];

	if (!record->is_stable && is_overwritten(way, record->end))
		return false;
	unpin(channel, way);
	way->pos = record->end;
	way->is_lapped = way->has_gap = false;
	way->number = record->number + 1;
	channel->count++;
	return true;
}

void petal_far_confirm(struct petal_channel *channel, uint32_t index,
		       uint64_t end)
{
	struct channel_way *way = channel->ways[CHANNEL_WRITERS][index];

	if (channel->kind != CHANNEL_QUEUE)
		petal_store(&way->cursor->pos, end, PETAL_RELEASE(DRAIN));
	else if (end > way->live_pos)
		petal_store(&way->seat->taken, CHANNEL_TAKEN(end, 0),
			    PETAL_RELEASE(DRAIN));
	petal_store(&channel->seat->count, channel->count, PETAL_RELAXED);
	channel_ring(channel, &way->seat->bell);
}

/* ---- a sender or a publisher ---- */

uint64_t petal_far_expected(const struct petal_channel *channel)
{
	uint64_t origin = petal_load(&channel->seat->origin, PETAL_RELAXED);

	return origin == NO_ORIGIN ? PETAL_FAR_UNKNOWN
				   : origin + channel->count;
}

void petal_far_expect(struct petal_channel *channel, uint64_t number)
{
	uint64_t expected = petal_far_expected(channel);

	if (expected != PETAL_FAR_UNKNOWN && strchr(channel->name, '@'))
		channel_writer_skip(channel, number - expected);
	else
		petal_far_renumber(channel, number);
}

void petal_far_renumber(struct petal_channel *channel, uint64_t number)
{
	petal_store(&channel->seat->origin, number - channel->count,
		    PETAL_RELEASE(FILL));
}

/* A first record never lies inside a batch, where nobody would compare its number. */
static void batch_break(struct petal_channel *channel)
{
	channel->is_first = true;
	channel->countdown = channel->weight = 1;
}

void petal_far_gap(struct petal_channel *channel)
{
	struct channel_seat *seat = channel->seat;
	uint64_t gap = channel->count + 1, oldest = UINT64_MAX;
	uint32_t index = 0;
	bool is_noted = false;

	for (uint32_t i = 0; i < CHANNEL_GAPS; i++) {
		uint64_t other = petal_load(&seat->gaps[i], PETAL_RELAXED);

		is_noted |= other == gap;
		if (other < oldest) {
			oldest = other;
			index = i;
		}
	}
	if (!is_noted) {
		petal_store(&seat->gap_forgotten, oldest, PETAL_RELAXED);
		petal_store(&seat->gaps[index], gap, PETAL_RELEASE(FILL));
	}
	petal_store(&seat->gap, gap, PETAL_RELAXED);
	batch_break(channel);
}

void petal_far_set_older(struct petal_channel *channel, uint64_t count)
{
	if (channel->count == 0)
		petal_store(&channel->seat->live, count, PETAL_RELAXED);
}

void petal_far_set_past(struct petal_channel *channel, uint32_t count)
{
	struct channel_seat *seat = channel->seat;
	bool has_begun = petal_load(&seat->past_end, PETAL_RELAXED) >
			 channel->count;

	if (likely(!count && !has_begun))
		return;
	if (!has_begun) {
		petal_store(&seat->past_begin, channel->count, PETAL_RELAXED);
		batch_break(channel);
	}
	petal_store(&seat->past_end, channel->count + count,
		    PETAL_RELEASE(FILL));
}

void petal_far_set_source(struct petal_channel *channel, uint64_t source,
			  bool follows)
{
	struct petal_u64 *word = &channel_shared(channel)->far_source;
	uint64_t before = petal_load(word, PETAL_RELAXED);

	if (before == source || (before && !follows))
		return;
	if (before)
		petal_far_gap(channel);
	petal_store(word, source, PETAL_RELEASE(FILL));
}

void petal_far_forget_source(struct petal_channel *stub)
{
	struct channel_shared *shared = channel_shared(stub);

	if (channel_set_is_empty(&shared->made[CHANNEL_WRITERS]) &&
	    petal_load(&shared->far_source, PETAL_RELAXED) != CHANNEL_UNLINKED)
		petal_store(&shared->far_source, 0, PETAL_RELAXED);
}

bool petal_far_is_older(const struct petal_channel *channel, uint64_t age_ns)
{
	uint64_t born_ns =
		petal_load(&channel_shared(channel)->born_ns, PETAL_RELAXED);

	return born_ns && shared_now_ns(channel) - born_ns >= age_ns;
}

void petal_far_set_only_source(struct petal_channel *stub, uint64_t source)
{
	uint64_t unlinked = CHANNEL_UNLINKED;

	petal_far_set_source(stub, source, false);
	petal_cas(&channel_shared(stub)->far_source, &unlinked, source,
		  PETAL_RELAXED);
}

void petal_far_set_boot(struct petal_channel *channel, uint64_t boot)
{
	petal_store(&channel->seat->far_stub, boot, PETAL_RELAXED);
}

bool petal_far_end_boots(struct petal_channel *channel, uint64_t boot)
{
	bool has_others = false;

	channel_set_for_each (
		i, &channel_shared(channel)->present[CHANNEL_READERS]) {
		struct channel_seat *seat =
			channel_seat(channel, CHANNEL_READERS, i);

		if (!channel_seat_is_kept(seat) ||
		    channel_is_locked(channel,
				      CHANNEL_LOCK_SEAT(CHANNEL_READERS, i)))
			continue;
		if (petal_far_is_reboot(
			    petal_load(&seat->far_stub, PETAL_RELAXED), boot))
			petal_store(&seat->kept_ns, 0, PETAL_RELAXED);
		else
			has_others = true;
	}
	return has_others;
}

void petal_far_set_stub(struct petal_channel *channel, uint32_t node,
			uint64_t stub)
{
	uint64_t before = petal_load(&channel->seat->far_stub, PETAL_RELAXED);

	if (before && before >> 32 == node)
		return;
	/* The stub of another node has never closed, and this is its last trace. */
	if (before)
		petal_far_gap(channel);
	petal_store(&channel->seat->far_stub,
		    (uint64_t)node << 32 | (uint32_t)stub, PETAL_RELEASE(FILL));
}

void petal_far_follow_stubs(struct petal_channel *channel, uint32_t node,
			    uint64_t stub)
{
	uint64_t own = (uint64_t)node << 32 | (uint32_t)stub;

	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		struct channel_seat *seat =
			channel_seat(channel, CHANNEL_WRITERS, i);
		uint64_t other = petal_load(&seat->far_stub, PETAL_RELAXED);

		if (!other || other == own || other >> 32 != node)
			continue;
		petal_far_gap(channel);
		petal_store(&seat->far_stub, 0, PETAL_RELEASE(FILL));
	}
}

bool petal_far_lacks_past(const struct petal_channel *channel, uint32_t node,
			  uint64_t stub)
{
	bool has_seat = false;

	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		const struct channel_seat *seat =
			channel_seat(channel, CHANNEL_WRITERS, i);

		if (petal_load(&seat->far_stub, PETAL_RELAXED) !=
		    ((uint64_t)node << 32 | (uint32_t)stub))
			continue;
		if (petal_load(&seat->origin, PETAL_RELAXED) == NO_ORIGIN ||
		    petal_load(&seat->past_end, PETAL_RELAXED) >
			    petal_load(&seat->count, PETAL_RELAXED))
			return true;
		has_seat = true;
	}
	return !has_seat;
}

void petal_far_end_stub(struct petal_channel *channel, uint32_t node,
			uint64_t stub)
{
	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		uint64_t own = (uint64_t)node << 32 | (uint32_t)stub;

		petal_cas(&channel_seat(channel, CHANNEL_WRITERS, i)->far_stub,
			  &own, 0, PETAL_RELAXED);
	}
}

void petal_far_set_present(struct petal_channel *channel, bool is_present)
{
	struct channel_seat *seat = channel->seat;

	if (petal_load(&seat->is_ready, PETAL_RELAXED) == is_present)
		return;
	/* Readers tell the owners of a seat apart by this number. */
	if (is_present) {
		uint64_t sitting = petal_add(&channel_shared(channel)->sittings,
					     1, PETAL_RELAXED) +
				   1;

		petal_store(&seat->described, sitting, PETAL_RELAXED);
		petal_store(&seat->sitting, sitting, PETAL_RELAXED);
	}
	petal_store(&seat->is_ready, is_present, PETAL_RELEASE(SEATED));
	channel_announce(channel);
}

void petal_far_imitate(struct petal_channel *channel, uint32_t flags)
{
	uint32_t mask = PETAL_CHANNEL_LOSSLESS |
			(strchr(channel->name, '@') ? PETAL_CHANNEL_SHARED : 0);

	if (flags & PETAL_FAR_FIRST)
		channel_writer_follow(channel);
	flags = (channel->flags & ~mask) | (flags & mask);
	if (channel->kind != CHANNEL_BROADCAST || flags == channel->flags)
		return;
	channel->flags = flags;
	channel->gate = channel->head;
	petal_store(&channel->seat->flags, flags, PETAL_RELAXED);
	channel_announce(channel);
}

/* ---- the publisher in a stub of NAME@* ---- */

/* A subscriber forgets a stream to make room for a further one. */
#define STREAMS_MAX 4094u
#define STREAMS_ROWS (CHANNEL_SEATS - PETAL_FAR_ALL_SEATS)

struct streams {
	struct petal_u64 count;
	/* A seat << 32, and 1 + the index of the stream whose number that seat has; 0: none. */
	struct petal_u64 current;
	struct petal_u64 opened_ns;
	uint8_t reserved[8];
	struct {
		struct petal_u64 key, number;
	} at[STREAMS_MAX];
};

static_assert(sizeof(struct streams) == sizeof(struct channel_cursor) *
						CHANNEL_SEATS * STREAMS_ROWS,
	      "layout");

static struct streams *streams_of(const struct petal_channel *channel)
{
	return (void *)channel->table->cursors[CHANNEL_SEATS - STREAMS_ROWS];
}

int petal_far_streams_open(struct petal_channel *watch)
{
	struct streams *streams = streams_of(watch);
	int err = channel_table_allocate(watch, streams, sizeof(*streams));

	if (err || petal_load(&streams->opened_ns, PETAL_RELAXED))
		return err;
	petal_store(&streams->current, 0, PETAL_RELAXED);
	petal_store(&streams->count, 0, PETAL_RELAXED);
	petal_store(&streams->opened_ns, shared_now_ns(watch),
		    PETAL_RELEASE(FILL));
	return 0;
}

uint64_t petal_far_streams_age_ns(const struct petal_channel *channel)
{
	return shared_now_ns(channel) -
	       petal_load(&streams_of(channel)->opened_ns, PETAL_RELAXED);
}

bool petal_far_has_stream(const struct petal_channel *channel, uint64_t key,
			  uint64_t mask)
{
	const struct streams *streams = streams_of(channel);
	uint64_t count = petal_load(&streams->count, PETAL_RELAXED);

	for (uint64_t i = 0; i < count && i < STREAMS_MAX; i++)
		if (!((petal_load(&streams->at[i].key, PETAL_RELAXED) ^ key) &
		      mask))
			return true;
	return false;
}

uint64_t petal_far_stream_next(const struct petal_channel *channel,
			       uint64_t key)
{
	const struct streams *streams = streams_of(channel);
	uint64_t count = petal_load(&streams->count, PETAL_RELAXED);

	for (uint64_t i = 0; i < count && i < STREAMS_MAX; i++)
		if (petal_load(&streams->at[i].key, PETAL_RELAXED) == key)
			return petal_load(&streams->at[i].number,
					  PETAL_RELAXED);
	return PETAL_FAR_UNKNOWN;
}

uint64_t petal_far_stream_begin(struct petal_channel *channel, uint64_t key,
				uint64_t first)
{
	struct streams *streams = streams_of(channel);
	uint64_t count = petal_load(&streams->count, PETAL_RELAXED), i = 0;
	uint64_t used = count < STREAMS_MAX ? count : STREAMS_MAX;

	while (i < used &&
	       petal_load(&streams->at[i].key, PETAL_RELAXED) != key)
		i++;
	if (i == used) {
		i = count % STREAMS_MAX;
		petal_store(&streams->at[i].key, 0, PETAL_RELAXED);
		petal_store(&streams->at[i].number, first, PETAL_RELEASE(FILL));
		petal_store(&streams->at[i].key, key, PETAL_RELEASE(FILL));
		petal_store(&streams->count, count + 1, PETAL_RELEASE(FILL));
	}
	petal_far_renumber(channel,
			   petal_load(&streams->at[i].number, PETAL_RELAXED));
	petal_store(&streams->current, (uint64_t)channel->index << 32 | (i + 1),
		    PETAL_RELEASE(FILL));
	return petal_far_expected(channel);
}

void petal_far_stream_end(struct petal_channel *channel)
{
	struct streams *streams = streams_of(channel);
	uint64_t current = petal_load(&streams->current, PETAL_RELAXED);
	const struct channel_seat *seat =
		channel_seat(channel, CHANNEL_WRITERS,
			     (uint32_t)(current >> 32) % CHANNEL_SEATS);
	uint32_t i = (uint32_t)current - 1;

	if (i < STREAMS_MAX)
		petal_store(&streams->at[i].number,
			    petal_load(&seat->origin, PETAL_RELAXED) +
				    petal_load(&seat->count, PETAL_RELAXED),
			    PETAL_RELAXED);
	petal_store(&streams->current, 0, PETAL_RELEASE(FILL));
}

/* ---- requests ---- */

int petal_far_request(struct petal_channel *channel,
		      struct petal_channel_message *ret_request,
		      uint64_t *ret_ticket)
{
	int err = channel_server_next(channel, ret_request, 0);

	if (!err)
		*ret_ticket = channel->hand.end;
	channel->hand.way = NULL;
	return err;
}

uint64_t petal_far_time_left_ns(const struct petal_channel *channel,
				uint32_t id)
{
	const struct channel_way *way =
		channel->ways[CHANNEL_WRITERS][(id >> 8) % CHANNEL_SEATS];
	uint64_t deadline_ns =
		petal_load(&channel_slot(way, id)->deadline_ns, PETAL_RELAXED);
	uint64_t now_ns = channel_coarse_ns() - channel->clock_offset_ns;

	if (deadline_ns == PETAL_CLOCK_NEVER)
		return deadline_ns;
	return deadline_ns > now_ns ? deadline_ns - now_ns : 0;
}

int petal_far_forward(struct petal_channel *channel, uint32_t length,
		      uint64_t timeout_ns, uint64_t far_ticket,
		      uint32_t *ret_id)
{
	uint64_t ticket = channel->own->pos;
	struct channel_origin *origin =
		&channel_slots(channel->own)->origins[ticket % CHANNEL_SLOTS];
	int err;

	/* The origin counts only when the slot has this ticket, too. */
	petal_store(&origin->ticket, ticket, PETAL_RELEASE(FILL));
	petal_store(&origin->far_ticket, far_ticket, PETAL_RELEASE(FILL));
	err = channel_caller_ask(channel, channel->claim.bytes, length, 0,
				 timeout_ns, ret_id);
	if (!err)
		petal_store(&channel->seat->origin, far_ticket + 1,
			    PETAL_RELEASE(FILL));
	return err;
}

uint64_t petal_far_asked(const struct petal_channel *channel)
{
	return petal_load(&channel->seat->origin, PETAL_RELAXED);
}

uint64_t petal_far_ticket(const struct petal_channel *channel, uint32_t slot,
			  uint32_t *ret_id)
{
	const struct channel_origin *origin =
		&channel_slots(channel->own)->origins[slot % CHANNEL_SLOTS];
	uint64_t ticket = petal_load(&origin->ticket, PETAL_RELAXED);

	*ret_id = channel_caller_id(ticket);
	return ticket ? petal_load(&origin->far_ticket, PETAL_RELAXED) : 0;
}

void petal_far_forget(struct petal_channel *channel, uint32_t id)
{
	petal_store(
		&channel_slots(channel->own)->origins[id % CHANNEL_SLOTS].ticket,
		0, PETAL_RELEASE(FILL));
	if (channel_caller_release(channel, id))
		channel_caller_cancel(channel, id);
}
