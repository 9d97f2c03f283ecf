/* SPDX-License-Identifier: Apache-2.0 */
/* The public calls of an open channel. Each of them chooses the code of the program's role. */
#include "rings/channel/private.h"

#include "rings/channel/type.h"

/* The error of a call that this program cannot make. */
static int refusal(const struct petal_channel *channel)
{
	return channel->mode == CHANNEL_GONE ? -EPERM : -EINVAL;
}

static bool reads_records(const struct petal_channel *channel)
{
	return channel->mode == CHANNEL_RECEIVER ||
	       channel->mode == CHANNEL_POOLED ||
	       channel->mode == CHANNEL_SUBSCRIBER;
}

CHANNEL_HOT int petal_channel_send(struct petal_channel *channel,
				   const void *bytes, uint32_t length,
				   uint64_t timeout_ns)
{
	if (likely(channel->mode == CHANNEL_WRITER))
		return channel_writer_send(channel, bytes, length, timeout_ns);
	return refusal(channel);
}

int petal_channel_send_batch(struct petal_channel *channel,
			     const struct iovec *messages, uint32_t count,
			     uint64_t timeout_ns)
{
	if (channel->mode != CHANNEL_WRITER)
		return refusal(channel);
	return channel_writer_send_batch(channel, messages,
					 count < INT32_MAX ? count : INT32_MAX,
					 timeout_ns);
}

/* A claim or a loan of any role but a writer of records. */
static __attribute__((noinline)) int claim(struct petal_channel *channel,
					   uint32_t length, uint64_t timeout_ns,
					   bool loan, void **ret_bytes)
{
	int err;

	if (channel->mode == CHANNEL_CALLER)
		err = channel_caller_claim(channel, length, timeout_ns, loan);
	else if (channel->mode == CHANNEL_SERVER)
		err = channel_server_claim(channel, length, loan);
	else
		return refusal(channel);
	if (likely(!err))
		*ret_bytes = channel->claim.bytes;
	return err;
}

CHANNEL_HOT int petal_channel_claim(struct petal_channel *channel,
				    uint32_t length, uint64_t timeout_ns,
				    void **ret_bytes)
{
	if (likely(channel->mode == CHANNEL_WRITER))
		return channel_writer_claim(channel, length, timeout_ns,
					    ret_bytes);
	return claim(channel, length, timeout_ns, false, ret_bytes);
}

int petal_channel_loan(struct petal_channel *channel, uint32_t length,
		       uint64_t timeout_ns, void **ret_bytes)
{
	if (channel->mode == CHANNEL_WRITER)
		return channel_writer_loan(channel, length, timeout_ns,
					   ret_bytes);
	return claim(channel, length, timeout_ns, true, ret_bytes);
}

int petal_channel_acquire(struct petal_channel *channel, uint32_t length,
			  uint64_t timeout_ns, void **ret_bytes)
{
	int err = channel->mode == CHANNEL_WRITER
			  ? channel_writer_loan(channel, length, timeout_ns,
						ret_bytes)
			  : refusal(channel);

	if (!err)
		channel_arena_acquire(channel);
	return err;
}

int petal_channel_submit(struct petal_channel *channel, const void *bytes,
			 uint32_t length, uint64_t timeout_ns)
{
	return channel->mode == CHANNEL_WRITER
		       ? channel_writer_submit(channel, bytes, length,
					       timeout_ns)
		       : refusal(channel);
}

int petal_channel_discard(struct petal_channel *channel, const void *bytes)
{
	if (channel->mode != CHANNEL_WRITER)
		return refusal(channel);
	if (!channel_arena_is_acquired(channel, bytes, 0))
		return -EINVAL;
	channel_arena_discard(channel, bytes);
	return 0;
}

int petal_channel_forward(struct petal_channel *to, struct petal_channel *from,
			  const struct petal_channel_message *message,
			  uint64_t timeout_ns)
{
	int err = channel_type_compare(to, from);

	if (err)
		return err;
	if (to->mode == CHANNEL_WRITER)
		return channel_forward(to,
				       reads_records(from)
					       ? channel_reader_place(from,
								      message)
					       : NULL,
				       message, timeout_ns);
	err = petal_channel_send(to, message->bytes, message->length,
				 timeout_ns);
	return err ? err : PETAL_CHANNEL_COPIED;
}

/* The way to the fixed arena in which the last message lies; NULL: there is none. */
static const struct channel_way *hand_arena(const struct petal_channel *channel,
					    uint64_t *ret_end)
{
	const struct channel_hand *hand = &channel->hand;
	const struct channel_way *way = channel->place.way;
	uint64_t bytes;

	if (!channel->fixed_bytes || !hand->way || !way ||
	    hand->entry == CHANNEL_NONE)
		return NULL;
	bytes = petal_load(&way->seat->fixed_bytes, PETAL_RELAXED);
	if (!bytes || bytes > way->arena.ready - CHANNEL_ENTRIES_BYTES)
		return NULL;
	*ret_end = channel_round_up(CHANNEL_ENTRIES_BYTES + bytes,
				    channel->place.file->page_bytes);
	return (uintptr_t)hand->bytes - (uintptr_t)way->arena.base +
				       hand->length <=
			       *ret_end
		       ? way
		       : NULL;
}

int petal_channel_get_arena(struct petal_channel *channel, void **ret_start,
			    uint64_t *ret_bytes)
{
	const struct channel_way *way = channel->own;
	uint64_t end = 0;

	if (reads_records(channel))
		way = hand_arena(channel, &end);
	else if (channel->mode != CHANNEL_WRITER)
		return refusal(channel);
	else if (channel->fixed_bytes)
		end = way->arena.ready;
	if (!way || !end)
		return -EINVAL;
	if (reads_records(channel))
		channel->place.file->is_registered = true;
	*ret_start = way->arena.base + CHANNEL_ENTRIES_BYTES;
	*ret_bytes = end - CHANNEL_ENTRIES_BYTES;
	return 0;
}

CHANNEL_HOT int petal_channel_publish(struct petal_channel *channel)
{
	return likely(channel->mode == CHANNEL_WRITER && channel->claim.bytes)
		       ? channel_writer_publish(channel, channel->claim.length)
		       : 0;
}

static inline int next(struct petal_channel *channel,
		       struct petal_channel_message *ret_message,
		       uint64_t timeout_ns)
{
	if (channel->mode == CHANNEL_SERVER)
		return channel_server_next(channel, ret_message, timeout_ns);
	if (channel->mode == CHANNEL_CALLER)
		return channel_caller_next(channel, ret_message, timeout_ns);
	if (channel->mode == CHANNEL_POOLED)
		return channel_pooled_next(channel, ret_message, timeout_ns);
	if (reads_records(channel))
		return channel_reader_next(channel, ret_message, timeout_ns);
	return refusal(channel);
}

/* If there is no memory for an aligned copy, the next call delivers the message. */
static __attribute__((noinline)) int
next_aligned(struct petal_channel *channel,
	     struct petal_channel_message *ret_message, uint64_t timeout_ns)
{
	int err = 0;

	if (channel->undelivered.bytes && channel->hand.way &&
	    channel->hand.bytes == channel->undelivered.bytes &&
	    channel->mode != CHANNEL_GONE)
		*ret_message = channel->undelivered;
	else
		err = next(channel, ret_message, timeout_ns);
	channel->undelivered.bytes = NULL;
	if (!err && channel->text_type)
		err = channel_text_convert(channel, ret_message);
	if (err)
		return err;
	err = channel_align(channel, ret_message);
	if (err)
		channel->undelivered = *ret_message;
	return err;
}

CHANNEL_HOT int petal_channel_next(struct petal_channel *channel,
				   struct petal_channel_message *ret_message,
				   uint64_t timeout_ns)
{
	if (likely(channel->lone))
		return channel->mode == CHANNEL_RECEIVER
			       ? channel_receiver_next(channel, ret_message,
						       timeout_ns)
			       : channel_subscriber_next(channel, ret_message,
							 timeout_ns);
	return unlikely(channel->read_mask || channel->text_type)
		       ? next_aligned(channel, ret_message, timeout_ns)
		       : next(channel, ret_message, timeout_ns);
}

int petal_channel_next_batch(struct petal_channel *channel,
			     struct petal_channel_message *ret_messages,
			     uint32_t count, uint64_t timeout_ns)
{
	int err = count ? petal_channel_next(channel, ret_messages, timeout_ns)
			: -EINVAL;

	if (err)
		return err;
	/* The batch of a dead receiver comes singly, so that one bad message stops no others. */
	if (!reads_records(channel) || ret_messages->again ||
	    ret_messages->is_latest || channel->text_type)
		return 1;
	/* The first payload may be an aligned copy, which has no record before it. */
	channel->batch.bytes = ret_messages->bytes;
	return 1 + (int)channel_reader_more(
			   channel, ret_messages + 1,
			   (count < INT32_MAX ? count : INT32_MAX) - 1);
}

int petal_channel_sent_ns(const struct petal_channel *channel,
			  const struct petal_channel_message *message,
			  uint64_t *ret_ns)
{
	uint64_t stamp = channel->hand_stamp, now_ns;

	if (!reads_records(channel) && channel->mode != CHANNEL_SERVER)
		return refusal(channel);
	if (!stamp)
		return -ENODATA;
	if (message)
		stamp = reads_records(channel)
				? channel_reader_stamp(channel, message)
				: channel_server_stamp(channel, message);
	if (!stamp)
		return -EINVAL;
	/* A stamp lacks the high bits, which any later time supplies. */
	now_ns = channel_coarse_ns() + PETAL_S(3600);
	*ret_ns = now_ns -
		  channel_age_ns(stamp, now_ns - channel->clock_offset_ns);
	return 0;
}

int petal_channel_next_event(struct petal_channel *channel,
			     struct petal_channel_event *event,
			     uint64_t timeout_ns)
{
	if (channel->mode == CHANNEL_GONE)
		return refusal(channel);
	return event->size < sizeof(*event)
		       ? -EINVAL
		       : channel_event_next(channel, event, timeout_ns);
}

int petal_channel_keep(struct petal_channel *channel,
		       struct petal_channel_message *message)
{
	if (reads_records(channel))
		return channel_reader_keep(channel, message);
	if (channel->mode != CHANNEL_SERVER && channel->mode != CHANNEL_CALLER)
		return refusal(channel);
	/* A request or an answer stays in its slot. */
	if (!channel->hand.way)
		return -EINVAL;
	channel->hand.way = NULL;
	return 0;
}

CHANNEL_HOT int petal_channel_release(struct petal_channel *channel,
				      uint32_t id)
{
	if (reads_records(channel))
		return channel_reader_release(channel, id);
	if (channel->mode == CHANNEL_SERVER)
		return channel_server_release(channel, id);
	if (channel->mode == CHANNEL_CALLER)
		return channel_caller_release(channel, id);
	return refusal(channel);
}

int petal_channel_answer_kept(struct petal_channel *channel, uint32_t id,
			      const void *bytes, uint32_t length)
{
	if (likely(channel->mode == CHANNEL_SERVER))
		return channel_server_answer(channel, id, bytes, length);
	return refusal(channel);
}

int petal_channel_answer(struct petal_channel *channel, const void *bytes,
			 uint32_t length)
{
	if (likely(channel->mode == CHANNEL_SERVER))
		return channel_server_answer(channel, 0, bytes, length);
	return petal_channel_answer_kept(channel, 0, bytes, length);
}

int petal_channel_reply(struct petal_channel *channel, uint32_t id,
			const void *bytes, uint32_t length)
{
	int err = petal_channel_answer_kept(channel, id, bytes, length);

	return err ? err : petal_channel_release(channel, id);
}

int petal_channel_call(struct petal_channel *channel, const void *bytes,
		       uint32_t length, uint64_t timeout_ns,
		       struct petal_channel_message *ret_answer)
{
	if (likely(channel->mode == CHANNEL_CALLER)) {
		int err = channel_caller_call(channel, bytes, length,
					      timeout_ns, ret_answer);

		return unlikely(channel->read_mask) && !err
			       ? channel_align(channel, ret_answer)
			       : err;
	}
	return refusal(channel);
}

int petal_channel_ask(struct petal_channel *channel, const void *bytes,
		      uint32_t length, uint64_t wait_ns, uint64_t timeout_ns,
		      uint32_t *ret_id)
{
	if (channel->mode == CHANNEL_CALLER)
		return channel_caller_ask(channel, bytes, length, wait_ns,
					  timeout_ns, ret_id);
	return refusal(channel);
}

int petal_channel_cancel(struct petal_channel *channel, uint32_t id)
{
	return channel->mode == CHANNEL_CALLER
		       ? channel_caller_cancel(channel, id)
		       : refusal(channel);
}

int petal_channel_fd(struct petal_channel *channel)
{
	if (channel->mode == CHANNEL_GONE)
		return -EPERM;
	if (!channel->has_shown_fd)
		channel_common_listen(channel, false);
	channel->has_shown_fd = true;
	return channel_fd_open(channel);
}

uint64_t petal_channel_fd_timeout_ns(struct petal_channel *channel)
{
	return channel_must_poll(channel) ? CHANNEL_POLL_NS : PETAL_S(1);
}

/* A subscriber counts only when it has chosen its start, so it gets all later messages. */
uint32_t channel_peers_count(const struct petal_channel *channel)
{
	enum channel_side side = channel_other_side(channel);
	uint32_t count = 0;

	channel_set_for_each (i, &channel_shared(channel)->present[side]) {
		count += petal_load(&channel_seat(channel, side, i)->is_ready,
				    PETAL_ACQUIRE(SEATED)) &&
			 channel_is_locked(channel, CHANNEL_LOCK_SEAT(side, i));
	}
	return count;
}

static uint32_t peers_count(const struct petal_channel *channel)
{
	if (!channel->is_far)
		return channel_peers_count(channel);
	return channel_far_peers(channel);
}

/* Whether a caller still needs an answer in this server's arena. */
static bool has_answers(const struct petal_channel *channel, uint32_t caller)
{
	const struct channel_way *way = channel->ways[CHANNEL_WRITERS][caller];

	for (uint32_t i = 0; way && way->area.base && i < CHANNEL_SLOTS; i++) {
		const struct channel_slot *slot = channel_slot(way, i);

		if (petal_load(&slot->answer_kind, PETAL_RELAXED) ==
			    (channel->index << 8 | CHANNEL_BUFFER) &&
		    petal_load(&slot->answered, PETAL_RELAXED) ==
			    petal_load(&slot->ticket, PETAL_RELAXED) &&
		    petal_load(&slot->deadline_ns, PETAL_RELAXED) !=
			    CHANNEL_UNWANTED)
			return true;
	}
	return false;
}

/* An embedded router ends with its program, so its seats in a local channel count, too. */
static bool is_flushed(const struct petal_channel *channel)
{
	enum channel_side side = channel_other_side(channel);

	if (channel->is_far)
		return CHANNEL_TAKEN_POS(petal_load(&channel->seat->taken,
						    PETAL_ACQUIRE(DRAIN))) >=
		       channel->own->pos;
	channel_set_for_each (i, &channel_shared(channel)->present[side]) {
		if (channel->kind == CHANNEL_QUEUE ||
		    !petal_load(&channel_seat(channel, side, i)->key,
				PETAL_RELAXED))
			continue;
		if (channel->mode == CHANNEL_SERVER
			    ? has_answers(channel, i)
			    : petal_load(&channel_cursor(channel,
							 channel->index, i)
						  ->pos,
					 PETAL_RELAXED) < channel->own->pos)
			return false;
	}
	return true;
}

int petal_channel_flush(struct petal_channel *channel, uint64_t timeout_ns)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	int err = 0;

	if (channel->mode == CHANNEL_GONE)
		return -EPERM;
	if (channel->role != PETAL_CHANNEL_SEND &&
	    channel->role != PETAL_CHANNEL_PUBLISH &&
	    !(channel->role == PETAL_CHANNEL_SERVE && channel->host))
		return -EINVAL;
	if (!channel->is_far && !channel->host)
		return 0;
	if (!channel->is_far)
		err = channel->host->wait(channel->host, 0);
	while (!err && !is_flushed(channel))
		err = channel_wait(channel, &wait);
	channel_wait_end(channel, &wait);
	channel->wants_flush = err == -ETIMEDOUT;
	channel->was_rung = false;
	/* The router may have brought requests meanwhile. */
	if (channel->mode == CHANNEL_SERVER)
		channel_fd_poke(channel);
	return err;
}

int petal_channel_peers(struct petal_channel *channel, uint32_t count,
			uint64_t timeout_ns)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	uint32_t changes, found, patrols = channel->patrols;
	int err = 0;

	if (channel->mode == CHANNEL_GONE)
		return refusal(channel);
	changes = petal_load(&channel_shared(channel)->changes,
			     PETAL_ACQUIRE(SEATED));
	found = peers_count(channel);
	while (found < count && (err = channel_wait(channel, &wait)) == 0) {
		uint32_t now = petal_load(&channel_shared(channel)->changes,
					  PETAL_ACQUIRE(SEATED));

		if (now != changes || patrols != channel->patrols)
			found = peers_count(channel);
		changes = now;
		patrols = channel->patrols;
	}
	channel_wait_end(channel, &wait);
	/* This wait may have used up the wake-up for a message. */
	if (wait.is_over)
		channel_fd_poke(channel);
	return err ? err : (int)found;
}

void channel_memory_describe(const struct petal_channel *channel,
			     struct petal_channel_memory *ret_memory)
{
	*ret_memory = (struct petal_channel_memory){
		.size = sizeof(*ret_memory),
		.pages = channel->pages,
		.page_bytes = channel->page_bytes,
		.nodes = channel->nodes,
		.bytes = channel->fixed_bytes ? channel->wish_bytes
					      : channel_wish_bytes(channel),
		.arena_bytes = channel->fixed_bytes
				       ? channel->fixed_bytes
				       : channel_wish_arena_bytes(channel),
		.path = channel->path,
		.device = channel->device,
	};
}

int petal_channel_get_memory(const struct petal_channel *channel,
			     struct petal_channel_memory *memory)
{
	if (channel->mode == CHANNEL_GONE)
		return refusal(channel);
	if (memory->size < sizeof(*memory))
		return -EINVAL;
	channel_memory_describe(channel, memory);
	return 0;
}
