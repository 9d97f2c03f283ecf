/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A server follows the tickets of each caller. It takes a request by a compare-and-swap of the word
 * in "takes", answers in the request's slot, and stores "done" when it needs the slot no more.
 */
#include "rings/channel/private.h"

#include <stdlib.h>

#include "rings/channel/serve.h"

#define IS_ANSWERED UINT64_C(1)

/* | 1 | lap of the ticket, 15 bits | caller's seat, 8 bits | slot, 8 bits | */
static uint32_t id_of(const struct channel_way *way, uint64_t ticket)
{
	return (uint32_t)(UINT32_C(1) << 31 | ticket / CHANNEL_SLOTS << 16 |
			  way->index << 8 | ticket % CHANNEL_SLOTS);
}

/* Finds an unfinished request. Return: its way; NULL: there is none. */
static inline struct channel_way *held_find(const struct petal_channel *channel,
					    uint32_t id, uint64_t *ret_ticket)
{
	struct channel_way *way =
		channel->ways[CHANNEL_WRITERS][(id >> 8) % CHANNEL_SEATS];

	if (id == 0) {
		*ret_ticket = channel->hand.end;
		return channel->hand.way;
	}
	if (!way || !way->held)
		return NULL;
	*ret_ticket = way->held[id % CHANNEL_SLOTS] >> 1;
	return *ret_ticket && id_of(way, *ret_ticket) == id ? way : NULL;
}

/* ---- answers ---- */

static inline void answer_show(struct petal_channel *channel,
			       struct channel_way *way, uint64_t ticket,
			       uint32_t length, uint32_t kind)
{
	struct channel_slot *slot = channel_slot(way, ticket);

	if (channel->claim.bytes == slot->answer)
		channel->claim.bytes = NULL;
	channel_edge_begin(channel);
	petal_store(&slot->answer_length, length, PETAL_RELAXED);
	petal_store(&slot->answer_kind, kind | channel->index << 8,
		    PETAL_RELAXED);
	petal_store(&slot->answered, ticket, PETAL_RELEASE(FILL));
	way->held[ticket % CHANNEL_SLOTS] |= IS_ANSWERED;
	channel_ring(channel, &way->seat->bell);
}

static inline __attribute__((always_inline)) void
request_finish(struct petal_channel *channel, struct channel_way *way,
	       uint64_t ticket, uint32_t kind)
{
	if (!(way->held[ticket % CHANNEL_SLOTS] & IS_ANSWERED))
		answer_show(channel, way, ticket, 0, kind);
	way->held[ticket % CHANNEL_SLOTS] = 0;
	petal_store(&channel_slot(way, ticket)->done, ticket,
		    PETAL_RELEASE(DRAIN));
	channel_ring(channel, &way->seat->bell);
}

static inline void finish(struct petal_channel *channel)
{
	if (channel->hand.way)
		request_finish(channel, channel->hand.way, channel->hand.end,
			       CHANNEL_NO_ANSWER);
	channel->hand.way = NULL;
}

static int buffer_claim(struct petal_channel *channel, uint32_t length)
{
	int err;

	channel_tick(channel);
	err = channel_arena_claim(channel, length);
	/* A dead caller may have answers in the arena. */
	if (err && channel->is_due) {
		channel_patrol(channel, channel_coarse_ns());
		channel->is_due = false;
		err = channel_arena_claim(channel, length);
	}
	return err == -EAGAIN ? -ENOBUFS : err;
}

bool channel_server_want_room(struct petal_channel *channel, bool wants)
{
	struct petal_u64 *word = &channel->seat->full_ns;

	if (wants == (petal_load(word, PETAL_RELAXED) != 0))
		return false;
	petal_store(word,
		    wants ? channel_coarse_ns() - channel->clock_offset_ns : 0,
		    PETAL_RELAXED);
	return true;
}

void channel_server_arm(struct petal_channel *channel)
{
	channel_fd_arm(channel);
}

int channel_server_claim(struct petal_channel *channel, uint32_t length,
			 bool loan)
{
	const struct channel_hand *hand = &channel->hand;

	channel_claim_drop(channel);
	if (loan || channel->claim_mask || !hand->way ||
	    hand->way->held[hand->end % CHANNEL_SLOTS] & IS_ANSWERED ||
	    length > sizeof(channel_slot(hand->way, 0)->answer))
		return buffer_claim(channel, length);
	channel->claim.bytes = channel_slot(hand->way, hand->end)->answer;
	channel->claim.length = length;
	return 0;
}

static __attribute__((noinline)) int answer_any(struct petal_channel *channel,
						uint32_t id, const void *bytes,
						uint32_t length)
{
	uint64_t ticket = 0;
	struct channel_way *way = held_find(channel, id, &ticket);
	struct channel_slot *slot;
	uint32_t kind = 0;

	if (!way || way->held[ticket % CHANNEL_SLOTS] & IS_ANSWERED)
		return -EINVAL;
	slot = channel_slot(way, ticket);
	/* A claim beside another request is copied like any other bytes. */
	if (!channel_is_claimed(channel, bytes, length) ||
	    (bytes != slot->answer && channel->claim.entry == CHANNEL_NONE)) {
		int err;

		channel_claim_drop(channel);
		err = channel->claim_mask || length > sizeof(slot->answer)
			      ? buffer_claim(channel, length)
			      : 0;
		if (err)
			return err;
		channel_copy(channel->claim.bytes ? channel->claim.bytes
						  : slot->answer,
			     bytes, length);
	}
	if (unlikely(channel->claim.entry != CHANNEL_NONE)) {
		kind = CHANNEL_BUFFER;
		channel_arena_send(channel, length,
				   ticket * CHANNEL_SEATS + way->index,
				   slot->answer);
	}
	channel->claim.bytes = NULL;
	answer_show(channel, way, ticket, length, kind);
	channel_chores(channel);
	return 0;
}

/* The usual answer is short, and belongs to the last request. */
CHANNEL_HOT int channel_server_answer(struct petal_channel *channel,
				      uint32_t id, const void *bytes,
				      uint32_t length)
{
	struct channel_way *way = channel->hand.way;
	uint64_t ticket = channel->hand.end;

	if (unlikely(id || !way || !channel_is_short(length) ||
		     channel->claim.bytes || channel->claim_mask ||
		     channel->is_due ||
		     way->held[ticket % CHANNEL_SLOTS] & IS_ANSWERED))
		return answer_any(channel, id, bytes, length);
	channel_copy_short(channel_slot(way, ticket)->answer, bytes, length);
	answer_show(channel, way, ticket, length, 0);
	return 0;
}

uint64_t channel_server_stamp(const struct petal_channel *channel,
			      const struct petal_channel_message *request)
{
	uint64_t ticket = 0;
	const struct channel_way *way =
		held_find(channel, request->id, &ticket);

	if (way)
		return petal_load(&channel_slot(way, ticket)->stamp,
				  PETAL_RELAXED);
	return request->bytes == channel->hand.bytes ? channel->hand_stamp : 0;
}

int channel_server_release(struct petal_channel *channel, uint32_t id)
{
	uint64_t ticket = 0;
	struct channel_way *way = held_find(channel, id, &ticket);

	if (!way)
		return -EINVAL;
	if (way == channel->hand.way && ticket == channel->hand.end)
		channel->hand.way = NULL;
	request_finish(channel, way, ticket, CHANNEL_NO_ANSWER);
	return 0;
}

void petal_far_expire(struct petal_channel *channel, uint32_t id)
{
	uint64_t ticket = 0;
	struct channel_way *way = held_find(channel, id, &ticket);

	if (way)
		request_finish(channel, way, ticket, CHANNEL_TOO_OLD);
}

void channel_server_finish(struct petal_channel *channel)
{
	channel->hand.way = NULL;
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		struct channel_way *way = channel->ways[CHANNEL_WRITERS][i];

		for (uint32_t j = 0; way && way->held && j < CHANNEL_SLOTS;
		     j++) {
			if (way->held[j])
				request_finish(channel, way, way->held[j] >> 1,
					       CHANNEL_NO_ANSWER);
		}
	}
}

/* ---- requests ---- */

static inline bool is_too_old(const struct petal_channel *channel,
			      const struct channel_slot *slot)
{
	uint64_t deadline_ns = petal_load(&slot->deadline_ns, PETAL_RELAXED);

	return deadline_ns != PETAL_CLOCK_NEVER &&
	       deadline_ns < channel_coarse_ns() - channel->clock_offset_ns;
}

/* Gives the program a request that this server has taken. Return: as a look. */
static inline __attribute__((always_inline)) int
request_give(struct petal_channel *channel, struct channel_way *way,
	     uint64_t ticket, bool again,
	     struct petal_channel_message *ret_request)
{
	struct channel_slot *slot = channel_slot(way, ticket);
	struct channel_found found = {
		.stamp = petal_load(&slot->stamp, PETAL_RELAXED),
		.end = ticket,
		.payload = slot->request,
		.length = petal_load(&slot->length, PETAL_RELAXED),
	};
	struct channel_buffer buffer;
	int err;

	way->held[ticket % CHANNEL_SLOTS] = ticket << 1;
	if (unlikely(is_too_old(channel, slot))) {
		channel_count(&channel->seat->expired, 1);
		request_finish(channel, way, ticket, CHANNEL_TOO_OLD);
		return -EAGAIN;
	}
	err = channel_found_payload(channel, way, &found, &buffer);
	if (unlikely(buffer.entry != CHANNEL_NONE))
		channel_ring(channel, &way->seat->bell);
	else if (unlikely(found.length > sizeof(slot->request)))
		err = -PETAL_ECORRUPT;
	if (unlikely(err)) {
		request_finish(channel, way, ticket, CHANNEL_NO_ANSWER);
		return err;
	}
	channel_hand_take(channel, way, &found, buffer.entry, again,
			  ret_request);
	ret_request->in_buffer = true;
	ret_request->id = id_of(way, ticket);
	return 0;
}

/* Return: the word in "takes" of the oldest orphan; 0: there is none. */
static uint64_t orphan_find(const struct channel_way *way)
{
	uint64_t oldest = 0;

	for (uint32_t i = 0; i < CHANNEL_SLOTS; i++) {
		uint64_t word = petal_load(channel_take(way, i), PETAL_RELAXED);
		uint64_t ticket = CHANNEL_TAKE_TICKET(word);

		if (CHANNEL_TAKEN_BY(word) == CHANNEL_BY_NOBODY &&
		    ticket >= CHANNEL_SLOTS && ticket % CHANNEL_SLOTS == i &&
		    (!oldest || ticket < CHANNEL_TAKE_TICKET(oldest)))
			oldest = word;
	}
	return oldest;
}

static __attribute__((noinline)) int
orphan_take(struct petal_channel *channel, struct channel_way *way,
	    struct petal_channel_message *ret_request)
{
	int err = -EAGAIN;

	for (uint32_t i = 0; i < CHANNEL_SLOTS && err == -EAGAIN; i++) {
		uint64_t word = orphan_find(way),
			 ticket = CHANNEL_TAKE_TICKET(word);

		if (!word)
			break;
		if (petal_cas(channel_take(way, ticket), &word,
			      CHANNEL_TAKE(ticket, channel->index + 1),
			      PETAL_ACQUIRE(TAKE)))
			err = request_give(channel, way, ticket, true,
					   ret_request);
	}
	way->has_orphans = err != -EAGAIN;
	return err;
}

/* Goes on behind a ticket that is taken or skipped. @last: the newest ticket of its slot. */
static void ticket_pass(struct channel_way *way, uint64_t last)
{
	uint64_t taken = petal_load(&way->seat->taken, PETAL_RELAXED);

	way->pos = last - way->pos >= CHANNEL_SLOTS ? last - CHANNEL_SLOTS + 1
						    : way->pos + 1;
	if (taken > way->pos)
		way->pos = taken;
}

static inline __attribute__((always_inline)) int
request_take(struct petal_channel *channel, struct channel_way *way,
	     struct petal_channel_message *ret_request)
{
	int err = unlikely(way->has_orphans)
			  ? orphan_take(channel, way, ret_request)
			  : -EAGAIN;

	for (uint32_t i = 0; i < 4 * CHANNEL_SLOTS && err == -EAGAIN; i++) {
		uint64_t ticket = way->pos, word;
		const struct channel_slot *slot = channel_slot(way, ticket);
		uint64_t last = petal_load(&slot->ticket, PETAL_ACQUIRE(FILL));

		if (last < ticket) {
			last = petal_load(&slot->skipped, PETAL_ACQUIRE(FILL));
			if (last < ticket)
				break;
			ticket_pass(way, last);
			continue;
		}
		word = petal_load(channel_take(way, ticket), PETAL_RELAXED);
		if (last > ticket || CHANNEL_TAKE_TICKET(word) >= ticket ||
		    !petal_cas(channel_take(way, ticket), &word,
			       CHANNEL_TAKE(ticket, channel->index + 1),
			       PETAL_ACQUIRE(TAKE))) {
			ticket_pass(way, last);
			continue;
		}
		petal_store(&way->seat->taken, ++way->pos, PETAL_RELAXED);
		err = request_give(channel, way, ticket, false, ret_request);
	}
	return err;
}

static int visit(struct petal_channel *channel, struct channel_way *way)
{
	int err = channel_way_map(channel, way);

	if (err)
		return err;
	if (!way->held) {
		way->held = calloc(CHANNEL_SLOTS, sizeof(*way->held));
		way->pos = CHANNEL_SLOTS;
		way->peer = way->index + 1;
		way->has_orphans = true;
	}
	way->has_orphans |= channel->has_orphans;
	return way->held ? 0 : -ENOMEM;
}

/* The search for orphans reads each slot of each caller, so only a change of servers starts it. */
static int survey(struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);
	uint32_t changes = petal_load(&shared->changes, PETAL_ACQUIRE(SEATED));
	uint64_t servers = 0;
	int err;

	/* This sum changes when a server comes, and when its seat is repaired. */
	channel_set_for_each (i, &shared->made[CHANNEL_READERS]) {
		if (!channel_set_has(&shared->present[CHANNEL_READERS], i))
			servers += UINT64_C(1) << 48;
		servers += petal_load(
			&channel_seat(channel, CHANNEL_READERS, i)->sitting,
			PETAL_RELAXED);
	}
	channel->has_orphans = servers != channel->servers_seen;
	err = channel_survey(channel, changes, visit);
	if (!err)
		channel->servers_seen = servers;
	return err;
}

static inline __attribute__((always_inline)) int
look(struct petal_channel *channel, struct petal_channel_message *ret_request)
{
	int err = unlikely(channel_has_changes(channel)) ? survey(channel) : 0;

	return unlikely(err) ? err
			     : channel_poll(channel, request_take, ret_request);
}

static int peek(struct petal_channel *channel, struct channel_way *way,
		struct petal_channel_message *unused)
{
	const struct channel_slot *slot = channel_slot(way, way->pos);

	(void)channel;
	(void)unused;
	for (uint32_t i = 0; way->has_orphans && i < CHANNEL_SLOTS; i++) {
		if (CHANNEL_TAKEN_BY(
			    petal_load(channel_take(way, i), PETAL_RELAXED)) ==
		    CHANNEL_BY_NOBODY)
			return 0;
	}
	way->has_orphans = false;
	return petal_load(&slot->ticket, PETAL_RELAXED) >= way->pos ||
			       petal_load(&slot->skipped, PETAL_RELAXED) >=
				       way->pos
		       ? 0
		       : -EAGAIN;
}

bool channel_server_is_ready(struct petal_channel *channel)
{
	if (channel_has_changes(channel) && survey(channel)) {
		/* The next look meets the error again, and returns it. */
		channel->changes_seen--;
		return true;
	}
	return channel_poll(channel, peek, NULL) == 0;
}

static __attribute__((noinline)) int
next_wait(struct petal_channel *channel,
	  struct petal_channel_message *ret_request, uint64_t timeout_ns)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	int err;

	do
		err = channel_wait(channel, &wait);
	while (!err && (err = look(channel, ret_request)) == -EAGAIN);
	channel_wait_end(channel, &wait);
	return err;
}

CHANNEL_HOT int channel_server_next(struct petal_channel *channel,
				    struct petal_channel_message *ret_request,
				    uint64_t timeout_ns)
{
	int err;

	finish(channel);
	if (channel_is_interrupted(channel))
		return -EINTR;
	if (channel->flags & PETAL_CHANNEL_SHARED)
		channel_pool_tick(channel);
	err = look(channel, ret_request);
	return err == -EAGAIN ? next_wait(channel, ret_request, timeout_ns)
			      : err;
}

int channel_server_open(struct petal_channel *channel)
{
	int err = channel_arena_open(channel, channel->wish_bytes / 2);

	return err ? err : survey(channel);
}
