/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A caller writes each request into a slot of its own area, and finds the answer in the same slot.
 * A slot is free again when its taker has stored "done", and the caller has finished the answer.
 */
#include "rings/channel/private.h"

#include <stdlib.h>
#include <string.h>

/*
 * Servers compare a deadline with the coarse clock, which the caller has read up to a tick early.
 */
#define TICK_NS PETAL_MS(20)

enum slot_state {
	SLOT_FREE,
	SLOT_OPEN,     /* waits for its answer */
	SLOT_ANSWERED, /* the program has the answer, or keeps it */
};

struct channel_caller {
	uint32_t used; /* slots that are not free */
	uint32_t open_count;
	uint64_t soonest_ns; /* no open request ends before this time */
	bool wants_space; /* a claim has timed out, so the descriptor must report space */
	uint8_t open[CHANNEL_SLOTS]; /* of petal_channel_ask(), the oldest first */
	struct {
		uint64_t ticket;
		uint64_t deadline_ns;
		enum slot_state state;
		bool has_buffer;
	} slots[CHANNEL_SLOTS];
};

/* An id ends in the number of its slot. */
static uint32_t id_of(uint64_t ticket)
{
	return (uint32_t)((ticket - CHANNEL_SLOTS) % (UINT32_C(1) << 30)) +
	       CHANNEL_SLOTS;
}

uint32_t channel_caller_id(uint64_t ticket)
{
	return id_of(ticket);
}

/* A server that waits for room says so in its seat: see serve.h. */
static void buffer_free(struct petal_channel *channel, uint32_t index)
{
	struct channel_slot *slot = channel_slot(channel->own, index);
	uint32_t server = (petal_load(&slot->answer_kind, PETAL_RELAXED) >> 8) %
			  CHANNEL_SEATS;

	petal_store(&slot->deadline_ns, CHANNEL_UNWANTED, PETAL_RELEASE(DRAIN));
	if (channel_set_has(&channel_shared(channel)->made[CHANNEL_READERS],
			    server) &&
	    petal_load(&channel_seat(channel, CHANNEL_READERS, server)->full_ns,
		       PETAL_RELAXED))
		channel_wake(channel, &channel_shared(channel)->news, true);
}

static inline void slot_free(struct petal_channel *channel, uint32_t index)
{
	struct channel_caller *caller = channel->caller;

	if (unlikely(caller->slots[index].has_buffer))
		buffer_free(channel, index);
	caller->slots[index].has_buffer = false;
	caller->slots[index].state = SLOT_FREE;
	caller->used--;
}

static inline void finish(struct petal_channel *channel)
{
	if (channel->hand.way)
		slot_free(channel, channel->hand.end % CHANNEL_SLOTS);
	channel->hand.way = NULL;
}

static void give_up(struct petal_channel *channel, uint64_t ticket)
{
	if (channel_slot_cancel(channel->own, ticket))
		channel_count(&channel->seat->expired, 1);
	slot_free(channel, ticket % CHANNEL_SLOTS);
	/* The router cancels the request on the other host. */
	if (channel->is_far)
		channel_announce(channel);
}

/* ---- requests ---- */

static inline bool slot_is_free(const struct petal_channel *channel,
				uint64_t ticket)
{
	const struct channel_caller *caller = channel->caller;
	uint32_t index = ticket % CHANNEL_SLOTS;

	return caller->slots[index].state == SLOT_FREE &&
	       petal_load(&channel_slot(channel->own, ticket)->done,
			  PETAL_ACQUIRE(DRAIN)) == caller->slots[index].ticket;
}

/* Skips the tickets whose slots are in use. Return: whether the next ticket has a free slot. */
static bool slots_skip(struct petal_channel *channel)
{
	struct channel_way *own = channel->own;
	uint64_t ticket = own->pos;

	for (; !slot_is_free(channel, ticket); ticket++) {
		uint64_t last =
			channel->caller->slots[ticket % CHANNEL_SLOTS].ticket;

		if (ticket - own->pos == CHANNEL_SLOTS ||
		    CHANNEL_TAKE_TICKET(petal_load(channel_take(own, ticket),
						   PETAL_RELAXED)) != last)
			return false;
	}
	for (; own->pos < ticket; own->pos++)
		petal_store(&channel_slot(own, own->pos)->skipped, own->pos,
			    PETAL_RELEASE(FILL));
	return true;
}

static inline int claim_try(struct petal_channel *channel, uint32_t length,
			    bool loan)
{
	struct channel_way *own = channel->own;

	if (unlikely(!slot_is_free(channel, own->pos)) && !slots_skip(channel))
		return -EAGAIN;
	if (unlikely(loan || channel->claim_mask ||
		     length > sizeof(channel_slot(own, 0)->request)))
		return channel_arena_claim(channel, length);
	channel->claim.bytes = channel_slot(own, own->pos)->request;
	channel->claim.length = length;
	return 0;
}

static bool is_answered(const struct petal_channel *channel, uint32_t index)
{
	return petal_load(&channel_slot(channel->own, index)->answered,
			  PETAL_ACQUIRE(FILL)) ==
	       channel->caller->slots[index].ticket;
}

/* Return: the place of the first answered request among the open ones, or their number. */
static uint32_t answered_find(const struct petal_channel *channel)
{
	uint32_t i = 0;

	while (i < channel->caller->open_count &&
	       !is_answered(channel, channel->caller->open[i]))
		i++;
	return i;
}

static __attribute__((noinline)) int claim_wait(struct petal_channel *channel,
						uint32_t length, bool loan,
						struct channel_wait *wait)
{
	int err;

	do {
		channel_full(channel,
			     petal_load(&channel->seat->taken, PETAL_RELAXED));
		err = channel_wait(channel, wait);
		if (!err)
			err = claim_try(channel, length, loan);
	} while (err == -EAGAIN);
	channel_wait_end(channel, wait);
	channel->caller->wants_space = err == -ETIMEDOUT;
	channel->was_rung = false;
	/* This wait may have used up the wake-up for an answer. A router does not wait here. */
	if (!channel->is_routed &&
	    answered_find(channel) < channel->caller->open_count)
		channel_fd_poke(channel);
	return err;
}

static inline int claim(struct petal_channel *channel, uint32_t length,
			bool loan, struct channel_wait *wait)
{
	int err;

	channel_claim_drop(channel);
	if (unlikely(length > PETAL_CHANNEL_LENGTH_MAX))
		return -EMSGSIZE;
	if (unlikely(channel->caller->used == CHANNEL_SLOTS))
		return -ENOBUFS;
	if (unlikely(channel->is_removed))
		return -EIDRM;
	err = claim_try(channel, length, loan);
	if (unlikely(err == -EAGAIN))
		err = claim_wait(channel, length, loan, wait);
	if (likely(!err))
		channel_not_full(channel);
	return err;
}

int channel_caller_claim(struct petal_channel *channel, uint32_t length,
			 uint64_t timeout_ns, bool loan)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };

	return claim(channel, length, loan, &wait);
}

static inline int fill(struct petal_channel *channel, const void *bytes,
		       uint32_t length, struct channel_wait *wait)
{
	int err;

	if (channel_is_claimed(channel, bytes, length))
		return 0;
	err = claim(channel, length, false, wait);
	if (unlikely(err))
		return err;
	if (likely(channel_is_short(length)))
		channel_copy_short(channel->claim.bytes, bytes, length);
	else
		channel_copy(channel->claim.bytes, bytes, length);
	return 0;
}

/* Return: the request's ticket. */
static inline __attribute__((always_inline)) uint64_t
publish(struct petal_channel *channel, uint32_t length, uint64_t timeout_ns)
{
	struct channel_caller *caller = channel->caller;
	uint64_t ticket = channel->own->pos++, stamp,
		 deadline_ns = PETAL_CLOCK_NEVER;
	struct channel_slot *slot = channel_slot(channel->own, ticket);

	channel_tick(channel);
	if (timeout_ns < PETAL_CLOCK_NEVER / 2)
		deadline_ns = channel->coarse_ns + timeout_ns + TICK_NS;
	stamp = channel_stamp(channel) | CHANNEL_RECORD;
	if (unlikely(channel->claim.entry != CHANNEL_NONE)) {
		stamp |= CHANNEL_BUFFER;
		channel_arena_send(channel, length, ticket, slot->request);
	}
	channel_edge_begin(channel);
	petal_store(&slot->deadline_ns, deadline_ns, PETAL_RELAXED);
	petal_store(&slot->stamp, stamp, PETAL_RELAXED);
	petal_store(&slot->length, length, PETAL_RELAXED);
	petal_store(&slot->ticket, ticket, PETAL_RELEASE(FILL));
	channel_notify(channel);
	channel->claim.bytes = NULL;
	caller->slots[ticket % CHANNEL_SLOTS].ticket = ticket;
	caller->slots[ticket % CHANNEL_SLOTS].state = SLOT_OPEN;
	caller->used++;
	petal_store(&channel->seat->count, ++channel->count, PETAL_RELAXED);
	channel_count(&channel->seat->bytes, length);
	/* The next claim reads the word "done" there. */
	__builtin_prefetch(channel_slot(channel->own, ticket + 1));
	/* A dead server or a removed file makes a caller wait, and the wait finds them. */
	if (unlikely(channel->is_due) && channel_arena_is_used(channel))
		channel_chores(channel);
	return ticket;
}

/* ---- answers ---- */

static __attribute__((noinline)) int
buffer_find(struct petal_channel *channel, const struct channel_slot *slot,
	    uint32_t server, struct petal_channel_message *answer)
{
	struct channel_way *way = channel_way(channel, CHANNEL_READERS, server);
	struct channel_buffer buffer;

	if (way && !way->entries && channel->fixed_bytes)
		channel_way_map_fixed(channel, way);
	channel_ref_load(slot->answer, &buffer);
	answer->length = buffer.length;
	return way ? channel_way_buffer(channel, way, &buffer, &answer->bytes)
		   : -ENOMEM;
}

/* Gives the program the answer in a slot. After an error, the slot is free. */
static inline __attribute__((always_inline)) int
answer_take(struct petal_channel *channel, uint64_t ticket,
	    struct petal_channel_message *ret_answer)
{
	const struct channel_slot *slot = channel_slot(channel->own, ticket);
	uint32_t kind = petal_load(&slot->answer_kind, PETAL_RELAXED),
		 index = ticket % CHANNEL_SLOTS;
	int err = 0;

	*ret_answer = (struct petal_channel_message){
		.bytes = slot->answer,
		.length = petal_load(&slot->answer_length, PETAL_RELAXED),
		.in_buffer = true,
		.id = id_of(ticket),
	};
	channel_edge_end(channel);
	channel->caller->slots[index].has_buffer = kind & CHANNEL_BUFFER;
	if (unlikely(kind & (CHANNEL_NO_ANSWER | CHANNEL_TOO_OLD)))
		err = kind & CHANNEL_NO_ANSWER ? -ENODATA : -ETIME;
	else if (unlikely(kind & CHANNEL_BUFFER))
		err = buffer_find(channel, slot, (kind >> 8) % CHANNEL_SEATS,
				  ret_answer);
	else if (unlikely(ret_answer->length > sizeof(slot->answer)))
		err = -PETAL_ECORRUPT;
	if (unlikely(err)) {
		ret_answer->length = 0;
		slot_free(channel, index);
		return err;
	}
	channel->caller->slots[index].state = SLOT_ANSWERED;
	channel->hand.way = channel->own;
	channel->hand.end = ticket;
	channel->hand.bytes = ret_answer->bytes;
	channel->hand.length = ret_answer->length;
	return 0;
}

/* A wait for an answer may have used up the wake-up for space. */
static inline void wait_end(struct petal_channel *channel,
			    struct channel_wait *wait)
{
	channel_wait_end(channel, wait);
	if (unlikely(channel->was_rung && channel->caller->wants_space)) {
		channel->caller->wants_space = false;
		channel_fd_poke(channel);
	}
}

/* The rest of a call's timeout, after it has waited for space. */
static uint64_t time_left_ns(const struct channel_wait *wait)
{
	uint64_t now_ns;

	if (likely(wait->deadline_ns == 0))
		return wait->timeout_ns;
	now_ns = petal_clock_now_ns();
	return wait->deadline_ns > now_ns ? wait->deadline_ns - now_ns : 0;
}

int channel_caller_call(struct petal_channel *channel, const void *bytes,
			uint32_t length, uint64_t timeout_ns,
			struct petal_channel_message *ret_answer)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	uint64_t ticket;
	int err;

	/* The request may be a part of the last answer. */
	if (likely((uintptr_t)bytes - (uintptr_t)channel->hand.bytes >=
		   channel->hand.length))
		finish(channel);
	err = fill(channel, bytes, length, &wait);
	finish(channel);
	if (unlikely(err))
		return err;
	ticket = publish(channel, length, time_left_ns(&wait));
	while (!err && !is_answered(channel, ticket % CHANNEL_SLOTS))
		err = channel_wait(channel, &wait);
	wait_end(channel, &wait);
	if (unlikely(err)) {
		give_up(channel, ticket);
		return err;
	}
	err = answer_take(channel, ticket, ret_answer);
	return err == -ETIME ? -ETIMEDOUT : err;
}

int channel_caller_ask(struct petal_channel *channel, const void *bytes,
		       uint32_t length, uint64_t wait_ns, uint64_t timeout_ns,
		       uint32_t *ret_id)
{
	struct channel_wait wait = { .timeout_ns = wait_ns };
	struct channel_caller *caller = channel->caller;
	int err = fill(channel, bytes, length, &wait);
	uint64_t ticket, deadline_ns = PETAL_CLOCK_NEVER;

	if (err)
		return err;
	ticket = publish(channel, length, timeout_ns);
	if (timeout_ns != PETAL_CLOCK_NEVER)
		deadline_ns =
			petal_clock_after_ns(petal_clock_now_ns(), timeout_ns);
	caller->slots[ticket % CHANNEL_SLOTS].deadline_ns = deadline_ns;
	caller->open[caller->open_count++] = ticket % CHANNEL_SLOTS;
	if (deadline_ns < caller->soonest_ns)
		caller->soonest_ns = deadline_ns;
	/* A wait set must learn of the timeout. */
	if (channel->member.wake)
		channel->member.wake(channel);
	*ret_id = id_of(ticket);
	return 0;
}

/* Return: the ticket of the open request at this place. */
static uint64_t open_remove(struct channel_caller *caller, uint32_t place)
{
	uint64_t ticket = caller->slots[caller->open[place]].ticket;

	if (--caller->open_count > place)
		memmove(&caller->open[place], &caller->open[place + 1],
			caller->open_count - place);
	return ticket;
}

/* Return: the place of an open request whose time is over, or the number of open requests. */
static uint32_t expired_find(struct channel_caller *caller)
{
	uint64_t now_ns, soonest_ns = PETAL_CLOCK_NEVER;

	if (caller->soonest_ns == PETAL_CLOCK_NEVER ||
	    !petal_clock_has_come(caller->soonest_ns))
		return caller->open_count;
	now_ns = petal_clock_now_ns();
	for (uint32_t i = 0; i < caller->open_count; i++) {
		uint64_t deadline_ns =
			caller->slots[caller->open[i]].deadline_ns;

		if (deadline_ns <= now_ns)
			return i;
		if (deadline_ns < soonest_ns)
			soonest_ns = deadline_ns;
	}
	caller->soonest_ns = soonest_ns;
	return caller->open_count;
}

static int look(struct petal_channel *channel,
		struct petal_channel_message *ret_answer)
{
	struct channel_caller *caller = channel->caller;
	uint32_t place = expired_find(caller);
	uint64_t ticket;

	if (place == caller->open_count)
		place = answered_find(channel);
	if (place == caller->open_count)
		return -EAGAIN;
	ticket = open_remove(caller, place);
	if (is_answered(channel, ticket % CHANNEL_SLOTS))
		return answer_take(channel, ticket, ret_answer);
	give_up(channel, ticket);
	*ret_answer = (struct petal_channel_message){ .id = id_of(ticket) };
	return -ETIME;
}

bool channel_caller_is_ready(struct petal_channel *channel)
{
	struct channel_caller *caller = channel->caller;

	return answered_find(channel) < caller->open_count ||
	       expired_find(caller) < caller->open_count;
}

uint64_t channel_caller_soonest_ns(const struct petal_channel *channel)
{
	return channel->caller->open_count ? channel->caller->soonest_ns
					   : PETAL_CLOCK_NEVER;
}

static __attribute__((noinline)) int
next_any(struct petal_channel *channel,
	 struct petal_channel_message *ret_answer, uint64_t timeout_ns)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	int err;

	while ((err = look(channel, ret_answer)) == -EAGAIN) {
		wait.wake_ns = channel->caller->soonest_ns;
		err = channel_wait(channel, &wait);
		if (err)
			break;
	}
	wait_end(channel, &wait);
	return err;
}

/* The answer to the oldest request needs no clock. Any other request soon is the oldest. */
CHANNEL_HOT int channel_caller_next(struct petal_channel *channel,
				    struct petal_channel_message *ret_answer,
				    uint64_t timeout_ns)
{
	struct channel_caller *caller = channel->caller;

	finish(channel);
	if (channel_is_interrupted(channel))
		return -EINTR;
	return likely(caller->open_count && !channel->was_rung &&
		      is_answered(channel, caller->open[0]))
		       ? answer_take(channel, open_remove(caller, 0),
				     ret_answer)
		       : next_any(channel, ret_answer, timeout_ns);
}

static bool slot_is(const struct channel_caller *caller, uint32_t id,
		    enum slot_state state)
{
	return caller->slots[id % CHANNEL_SLOTS].state == state &&
	       id_of(caller->slots[id % CHANNEL_SLOTS].ticket) == id;
}

int channel_caller_release(struct petal_channel *channel, uint32_t id)
{
	if (!slot_is(channel->caller, id, SLOT_ANSWERED))
		return -EINVAL;
	if (id_of(channel->hand.end) == id)
		channel->hand.way = NULL;
	slot_free(channel, id % CHANNEL_SLOTS);
	return 0;
}

int channel_caller_cancel(struct petal_channel *channel, uint32_t id)
{
	struct channel_caller *caller = channel->caller;
	const uint8_t *place = memchr(caller->open, (int)(id % CHANNEL_SLOTS),
				      caller->open_count);

	if (!place || !slot_is(caller, id, SLOT_OPEN))
		return -EINVAL;
	give_up(channel, open_remove(caller, (uint32_t)(place - caller->open)));
	return 0;
}

/* A router goes on with the requests whose answers the other host has not confirmed. */
static void requests_resume(struct petal_channel *channel)
{
	struct channel_caller *caller = channel->caller;
	struct channel_way *own = channel->own;

	for (uint32_t i = 0; i < CHANNEL_SLOTS; i++) {
		struct channel_origin *origin = &channel_slots(own)->origins[i];
		uint64_t ticket = caller->slots[i].ticket;
		uint64_t far_ticket =
			petal_load(&origin->far_ticket, PETAL_RELAXED);
		uint64_t deadline_ns = petal_load(
			&channel_slot(own, i)->deadline_ns, PETAL_RELAXED);
		bool is_ours = ticket && ticket % CHANNEL_SLOTS == i &&
			       petal_load(&origin->ticket, PETAL_RELAXED) ==
				       ticket;

		if (is_ours && far_ticket >= petal_load(&channel->seat->origin,
							PETAL_RELAXED))
			petal_store(&channel->seat->origin, far_ticket + 1,
				    PETAL_RELAXED);
		if (!is_ours || deadline_ns == CHANNEL_UNWANTED) {
			petal_store(&origin->ticket, 0, PETAL_RELEASE(FILL));
			if (ticket)
				channel_slot_cancel(own, ticket);
			continue;
		}
		caller->slots[i].state = SLOT_OPEN;
		caller->slots[i].deadline_ns = PETAL_CLOCK_NEVER;
		caller->open[caller->open_count++] = (uint8_t)i;
		caller->used++;
	}
}

/* A later server is mapped at its first answer in a buffer. */
static void servers_map(struct petal_channel *channel)
{
	channel_set_for_each (
		i, &channel_shared(channel)->present[CHANNEL_READERS]) {
		struct channel_way *way =
			channel_way(channel, CHANNEL_READERS, i);

		if (way)
			channel_way_map_fixed(channel, way);
	}
}

/* Unless a router resumes, the seat is repaired, and its last owner's requests are cancelled. */
int channel_caller_open(struct petal_channel *channel)
{
	struct channel_way *own = channel->own;
	int err = channel_way_map(channel, own);
	struct channel_view view;

	if (err == -EAGAIN) {
		err = channel_area_make(channel, sizeof(struct channel_slots),
					&view);
		if (!err)
			channel_area_show(own, &view);
	}
	if (err)
		return err;
	channel->caller = calloc(1, sizeof(*channel->caller));
	if (!channel->caller)
		return -ENOMEM;
	channel->caller->soonest_ns = PETAL_CLOCK_NEVER;
	own->pos = CHANNEL_SLOTS;
	for (uint32_t i = 0; i < CHANNEL_SLOTS; i++) {
		uint64_t ticket = petal_load(&channel_slot(own, i)->ticket,
					     PETAL_RELAXED);
		uint64_t skipped = petal_load(&channel_slot(own, i)->skipped,
					      PETAL_RELAXED);
		uint64_t last = ticket > skipped ? ticket : skipped;

		if (last > CHANNEL_TICKET_MAX)
			return -PETAL_ECORRUPT;
		channel->caller->slots[i].ticket = ticket;
		if (last >= own->pos)
			own->pos = last + 1;
	}
	if (channel->is_resumed)
		requests_resume(channel);
	if (channel->fixed_bytes)
		servers_map(channel);
	return channel_arena_open(channel, channel->wish_bytes / 2);
}
