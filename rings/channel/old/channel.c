/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sender writes into the pipe of its seat, and rings the doorbell of the
 * first side, which visits the pipes in turn. Answers travel in the same way.
 * Each call that waits does so by wait_on(). It looks again and again for a
 * while, then arms a doorbell, looks once more, and sleeps.
 */
#include "rings/channel/old/private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/barrier.h"

/*
 * The type of a record contains a ticket. A request's ticket is made of its end
 * position, and the answer repeats it. So the caller does not mistake a late
 * answer for the next one.
 */
#define TICKET UINT32_C(0x3fffffff)
#define NO_ANSWER UINT32_C(0x40000000) /* the server gave none */
#define GIVEN_UP UINT32_C(1)           /* a request whose caller has gone on */

/*
 * The longest sleep, because a program may die between its message and the
 * doorbell, and because no interrupt rings this doorbell.
 */
#define GLANCE_NS PETAL_MS(100)
/* Looks between two readings of the clock, if the program never sleeps. */
#define LOOKS 256u

/* A subscriber that was lapped this many times in a row waits for a moment. */
#define LAPS 8u
#define JOIN_PATIENCE_NS PETAL_S(10)
#define JOIN_PAUSE_NS PETAL_MS(1)

static uint32_t ticket_of(uint64_t end)
{
	return (uint32_t)(end / PETAL_PIPE_ALIGN) & TICKET;
}

/* ---- waiting ---- */

struct wait {
	struct petal_doorbell *bell;
	uint64_t timeout_ns;
	uint64_t deadline_ns; /* 0: the clock was not read yet */
	uint64_t until_ns;    /* end of one sleep */
	uint32_t looks;
	uint32_t seen;
	bool is_armed;
};

static bool is_removed(struct old_channel *channel)
{
	struct stat status;

	if (petal_clock_has_come(channel->glance_ns)) {
		channel->glance_ns = petal_clock_now_ns() + PETAL_S(1);
		channel->is_removed = fstat(channel->segment.fd, &status) ==
					      0 &&
				      status.st_nlink == 0;
	}
	return channel->is_removed;
}

static int wait_sleep(struct wait *wait)
{
	int outcome =
		petal_doorbell_wait(wait->bell, wait->seen, wait->until_ns);

	wait->is_armed = false;
	return outcome < 0 ? outcome : 0;
}

/*
 * Waits after a look that found nothing. Return: 0: look again; otherwise
 * -ETIMEDOUT or another error.
 */
static int wait_on(struct old_channel *channel, struct wait *wait)
{
	uint64_t now_ns;

	if (wait->is_armed)
		return wait_sleep(wait);
	if (wait->timeout_ns == 0)
		return is_removed(channel) ? -EIDRM : -ETIMEDOUT;
	if (channel->spin ? ++wait->looks % LOOKS != 0
			  : petal_waiter_look(&channel->waiter))
		return 0;
	if (petal_swap(channel->interrupt, 0, PETAL_RELAXED))
		return -EINTR;
	if (is_removed(channel))
		return -EIDRM;
	now_ns = petal_clock_now_ns();
	if (wait->deadline_ns == 0)
		wait->deadline_ns =
			petal_clock_after_ns(now_ns, wait->timeout_ns);
	if (now_ns >= wait->deadline_ns)
		return -ETIMEDOUT;
	if (channel->spin)
		return 0;
	wait->until_ns = now_ns + GLANCE_NS < wait->deadline_ns
				 ? now_ns + GLANCE_NS
				 : wait->deadline_ns;
	wait->seen = petal_doorbell_arm(wait->bell);
	wait->is_armed = true;
	return 0;
}

static void wait_end(struct old_channel *channel, struct wait *wait)
{
	/*
	 * Subscribers share one doorbell, so a disarm would silence the others.
	 */
	if (wait->is_armed && channel->kind != CHANNEL_BROADCAST)
		petal_doorbell_disarm(wait->bell);
	wait->is_armed = false;
	petal_waiter_rest(&channel->waiter);
}

/* ---- sending ---- */

static int pipe_claim(struct old_channel *channel, uint32_t length,
		      struct wait *wait, void **ret_bytes)
{
	struct channel_way *own = channel->own;
	int err;

	wait->bell = &own->seat->room;
	while ((err = petal_pipe_claim(&own->there, length, ret_bytes)) ==
	       -EAGAIN) {
		err = wait_on(channel, wait);
		if (err)
			break;
	}
	wait_end(channel, wait);
	return err;
}

static void pipe_publish(struct old_channel *channel, uint32_t length)
{
	petal_pipe_publish(&channel->own->there, length, 0);
	old_ring(channel);
}

int old_channel_claim(struct old_channel *channel, uint32_t length,
		      uint64_t timeout_ns, void **ret_bytes)
{
	struct wait wait = { .timeout_ns = timeout_ns };
	int err;

	if (channel->role == PETAL_CHANNEL_SEND) {
		err = pipe_claim(channel, length, &wait, ret_bytes);
	} else if (channel->role == PETAL_CHANNEL_PUBLISH) {
		petal_bcast_abort(&channel->publisher);
		err = petal_bcast_claim(&channel->publisher, length, 0,
					ret_bytes);
	} else {
		return -EINVAL;
	}
	channel->is_claimed = err == 0;

	return err;
}

void old_channel_publish(struct old_channel *channel)
{
	if (!channel->is_claimed)
		return;
	channel->is_claimed = false;
	if (channel->role == PETAL_CHANNEL_SEND) {
		pipe_publish(channel, channel->own->there.claimed);
		return;
	}
	petal_bcast_publish(&channel->publisher);
	old_ring(channel);
}

int old_channel_send(struct old_channel *channel, const void *bytes,
		     uint32_t length, uint64_t timeout_ns)
{
	void *room;
	/* If @bytes is the last claim, a shorter claim may lie elsewhere. */
	int err = old_channel_claim(channel, length, timeout_ns, &room);

	if (err)
		return err;
	if (length && room != bytes)
		memmove(room, bytes, length);
	old_channel_publish(channel);
	return 0;
}

/* ---- the first side of pipes ---- */

/* Sends an answer. If there is no room, a word in the caller's seat says so. */
static int answer_put(struct old_channel *channel, const void *bytes,
		      uint32_t length, uint32_t flag)
{
	struct channel_way *way = channel->hand;
	uint32_t ticket = ticket_of(channel->hand_end);
	void *room;
	int err = petal_pipe_claim(&way->back, length, &room);

	if (err == -EMSGSIZE)
		return err;
	if (err) {
		petal_store(&way->seat->refused, ticket, PETAL_RELAXED);
	} else {
		if (length)
			memcpy(room, bytes, length);
		petal_pipe_publish(&way->back, length, ticket | flag);
	}
	channel->is_answered = true;
	petal_doorbell_ring(&way->seat->answer, PETAL_DOORBELL_ALL);
	return 0;
}

int old_channel_answer(struct old_channel *channel, const void *bytes,
		       uint32_t length)
{
	if (channel->role != PETAL_CHANNEL_SERVE || !channel->hand ||
	    channel->is_answered)
		return -EINVAL;
	return answer_put(channel, bytes, length, 0);
}

/*
 * Stores head after each message, so that a successor gets no message again
 * that is done.
 */
static void pipe_release(struct petal_pipe *pipe, uint64_t end)
{
	petal_pipe_release(pipe, end);
	if (pipe->head_seen != pipe->pos)
		petal_pipe_store_head(pipe);
}

/*
 * Releases a message on the first side, and rings, because the sender may wait
 * for room.
 */
static void way_release(struct channel_way *way, uint64_t end)
{
	pipe_release(&way->there, end);
	petal_doorbell_ring(&way->seat->room, PETAL_DOORBELL_ALL);
}

/*
 * Seat and position in one word. The low four bits of a position are 0, so a
 * shift by two makes room for the six bits of a seat.
 */
static uint64_t hand_word(const struct old_channel *channel,
			  const struct channel_way *way, uint64_t end)
{
	return end << 2 | (uint64_t)(way - channel->ways);
}

static void hand_finish(struct old_channel *channel)
{
	struct channel_way *way = channel->hand;

	if (!way)
		return;
	if (channel->role == PETAL_CHANNEL_SERVE && !channel->is_answered)
		answer_put(channel, NULL, 0, NO_ANSWER);
	way_release(way, channel->hand_end);
	channel->hand = NULL;
}

static void hand_take(struct old_channel *channel, struct channel_way *way,
		      const struct petal_pipe_view *view,
		      struct petal_channel_message *ret_message)
{
	uint64_t word = hand_word(channel, way, view->end);

	petal_store(&channel->shared->hand, word, PETAL_RELAXED);
	channel->hand = way;
	channel->hand_end = view->end;
	channel->is_answered = false;
	*ret_message = (struct petal_channel_message){
		.bytes = view->bytes,
		.length = view->length,
		.peer = (uint32_t)(way - channel->ways) + 1,
		.again = word == channel->hand_before,
	};
	channel->hand_before = 0;
}

/*
 * Finds the next message in a pipe. Skips requests whose callers have given up.
 */
static int way_peek(struct channel_way *way, struct petal_pipe_view *ret_view)
{
	int outcome;

	while ((outcome = petal_pipe_peek(&way->there,
					  petal_pipe_pos(&way->there),
					  ret_view)) == 0 &&
	       ret_view->type == GIVEN_UP)
		way_release(way, ret_view->end);
	return outcome;
}

/*
 * The message that the previous program was working on comes first. Otherwise,
 * the next message would replace the note about it, and the program could not
 * tell that the message comes a second time.
 */
static void turn_to_hand(struct old_channel *channel)
{
	uint32_t seat = channel->hand_before & (CHANNEL_SEATS - 1);

	for (uint32_t i = 0; i < channel->busy_count; i++) {
		if (channel->busy[i] == seat)
			channel->turn = i;
	}
}

/*
 * Looks into each busy pipe once. Return: 0; -EAGAIN: there is no message;
 * otherwise an error.
 */
static int ways_look(struct old_channel *channel,
		     struct petal_channel_message *ret_message)
{
	/* [SEATED] Acquire: all seats that this number counts are complete. */
	uint32_t joins =
		petal_load(&channel->shared->joins, PETAL_ACQUIRE(SEATED));
	int err = 0;

	if (__builtin_expect(joins != channel->joins_seen, 0))
		err = old_seats_look(channel, joins);
	if (err)
		return err;
	if (channel->hand_before != 0)
		turn_to_hand(channel);
	for (uint32_t i = 0; i < channel->busy_count; i++) {
		struct channel_way *way =
			&channel->ways[channel->busy[channel->turn]];
		struct petal_pipe_view view;
		int outcome = way_peek(way, &view);

		if (++channel->turn == channel->busy_count)
			channel->turn = 0;
		if (outcome < 0)
			return outcome;
		if (outcome)
			continue;
		hand_take(channel, way, &view, ret_message);
		return 0;
	}
	return -EAGAIN;
}

/* ---- a subscriber ---- */

static int copy_take(struct old_channel *channel,
		     const struct petal_bcast_view *view)
{
	if (view->length > channel->copy_bytes || !channel->copy) {
		void *copy = realloc(channel->copy, view->length + 1);

		if (!copy)
			return -ENOMEM;
		channel->copy = copy;
		channel->copy_bytes = view->length;
	}
	memcpy(channel->copy, view->payload, view->length);
	return 0;
}

/*
 * Copies the next message, because the publisher may overwrite it during the
 * read.
 */
static int ring_look(struct old_channel *channel,
		     struct petal_channel_message *ret_message)
{
	struct petal_bcast_reader *reader = &channel->reader;
	struct petal_bcast_view view;
	uint64_t lost;

	for (unsigned laps = 0; laps < LAPS; laps++) {
		int outcome = petal_bcast_peek(reader, &view);

		if (outcome == PETAL_RING_EMPTY)
			return -EAGAIN;
		if (outcome < 0 && outcome != -EAGAIN)
			return outcome;
		if (outcome)
			continue;
		outcome = copy_take(channel, &view);
		if (outcome)
			return outcome;
		if (!petal_bcast_check(reader, &view))
			continue;
		petal_bcast_release(reader, &view);
		lost = petal_bcast_lost(reader);
		*ret_message = (struct petal_channel_message){
			.bytes = channel->copy,
			.length = view.length,
			.lost = lost - channel->lost_told,
		};
		channel->lost_told = lost;
		return 0;
	}
	return -EAGAIN;
}

/* ---- receiving ---- */

static int look(struct old_channel *channel,
		struct petal_channel_message *ret_message)
{
	return channel->role == PETAL_CHANNEL_SUBSCRIBE
		       ? ring_look(channel, ret_message)
		       : ways_look(channel, ret_message);
}

/*
 * Arms the doorbell, and looks once more, because the caller may now sleep in
 * epoll.
 */
static int look_last(struct old_channel *channel,
		     struct petal_channel_message *ret_message)
{
	int err;

	old_fd_arm(channel);
	err = look(channel, ret_message);
	return err == -EAGAIN ? -ETIMEDOUT : err;
}

int old_channel_next(struct old_channel *channel,
		     struct petal_channel_message *ret_message,
		     uint64_t timeout_ns)
{
	struct wait wait = {
		.bell = &channel->shared->news,
		.timeout_ns = timeout_ns,
	};
	int err;

	if (!old_receives(channel->role))
		return -EINVAL;
	hand_finish(channel);
	if (petal_load(channel->interrupt, PETAL_RELAXED) &&
	    petal_swap(channel->interrupt, 0, PETAL_RELAXED))
		return -EINTR;
	while ((err = look(channel, ret_message)) == -EAGAIN) {
		err = wait_on(channel, &wait);
		if (err)
			break;
	}
	wait_end(channel, &wait);
	return err == -ETIMEDOUT && channel->fd
		       ? look_last(channel, ret_message)
		       : err;
}

/* ---- a caller ---- */

/* Looks for the answer to a request. Skips late answers to earlier calls. */
static int answer_look(struct old_channel *channel, uint32_t ticket,
		       struct petal_pipe_view *ret_view)
{
	struct channel_way *own = channel->own;
	int outcome;

	while ((outcome = petal_pipe_peek(&own->back,
					  petal_pipe_pos(&own->back),
					  ret_view)) == 0 &&
	       (ret_view->type & TICKET) != ticket)
		pipe_release(&own->back, ret_view->end);
	if (outcome <= 0)
		return outcome;
	return petal_load(&own->seat->refused, PETAL_RELAXED) == ticket
		       ? -ENOBUFS
		       : -EAGAIN;
}

/* Drops late answers to earlier calls, so that the next answer finds room. */
static void stale_drop(struct old_channel *channel)
{
	struct petal_pipe *back = &channel->own->back;
	struct petal_pipe_view view;

	while (petal_pipe_peek(back, petal_pipe_pos(back), &view) == 0)
		pipe_release(back, view.end);
}

static int answer_wait(struct old_channel *channel, uint32_t ticket,
		       struct wait *wait,
		       struct petal_channel_message *ret_answer)
{
	struct petal_pipe_view view;
	int err;

	wait->bell = &channel->own->seat->answer;
	while ((err = answer_look(channel, ticket, &view)) == -EAGAIN) {
		err = wait_on(channel, wait);
		if (err)
			break;
	}
	wait_end(channel, wait);
	if (err)
		return err;
	channel->hand = channel->own;
	channel->hand_end = view.end;
	if (view.type & NO_ANSWER)
		return -ENODATA;
	*ret_answer = (struct petal_channel_message){
		.bytes = view.bytes,
		.length = view.length,
	};
	return 0;
}

int old_channel_call(struct old_channel *channel, const void *bytes,
		     uint32_t length, uint64_t timeout_ns,
		     struct petal_channel_message *ret_answer)
{
	struct wait wait = { .timeout_ns = timeout_ns };
	struct channel_way *own = channel->own;
	struct petal_pipe_record *record;
	void *room;
	int err;

	if (channel->role != PETAL_CHANNEL_CALL)
		return -EINVAL;
	if (channel->hand)
		pipe_release(&own->back, channel->hand_end);
	channel->hand = NULL;
	if (channel->is_stale)
		stale_drop(channel);
	err = pipe_claim(channel, length, &wait, &room);
	if (err)
		return err;
	record = (struct petal_pipe_record *)room - 1;
	if (length)
		memcpy(room, bytes, length);
	pipe_publish(channel, length);
	err = answer_wait(channel, ticket_of(own->there.pos), &wait,
			  ret_answer);
	channel->is_stale = err != 0 && err != -ENODATA;
	/*
	 * Only this program writes into the pipe, so the record is still this
	 * request.
	 */
	if (channel->is_stale)
		petal_store(&record->type, GIVEN_UP, PETAL_RELAXED);
	return err;
}

/* ---- joining and leaving ---- */

static enum channel_kind kind_of(enum petal_channel_role role)
{
	if (role == PETAL_CHANNEL_SEND || role == PETAL_CHANNEL_RECEIVE)
		return CHANNEL_MESSAGES;
	if (role == PETAL_CHANNEL_CALL || role == PETAL_CHANNEL_SERVE)
		return CHANNEL_REQUESTS;
	return CHANNEL_BROADCAST;
}

/* Return: -ESTALE: the file is gone, so a new channel can have the name. */
static int file_find(struct old_channel *channel)
{
	int err = old_file_attach(channel->name, &channel->segment);

	if (err == -ENOENT)
		return -ESTALE;
	if (!err)
		err = old_shape_load(channel);
	if (err)
		return err;
	return channel->kind == kind_of(channel->role) ? 0 : -PETAL_EKIND;
}

static int join(struct old_channel *channel,
		const struct petal_channel_options *options)
{
	int folder = old_folder_lock();
	int err;

	if (folder < 0)
		return folder;
	err = file_find(channel);
	if (!err)
		err = old_seat_take(channel, options && options->replay);
	if (!err)
		old_fd_forget(channel);
	old_folder_unlock(folder);
	return err;
}

/*
 * A fast publisher may overwrite each message with which a subscriber could
 * begin. Then the subscriber joins again. Between two tries it does not hold
 * the lock, so that other programs can join and leave.
 */
static int join_in_time(struct old_channel *channel,
			const struct petal_channel_options *options)
{
	const struct timespec pause = petal_clock_timespec(JOIN_PAUSE_NS);
	uint64_t deadline_ns = petal_clock_now_ns() + JOIN_PATIENCE_NS;
	int err;

	/* Without "shared", the kernel could not map the file. */
	while ((err = join(channel, options)) == -EAGAIN &&
	       channel->role == PETAL_CHANNEL_SUBSCRIBE && channel->shared) {
		if (petal_clock_now_ns() > deadline_ns)
			return -ETIMEDOUT;
		petal_segment_close(&channel->segment);
		channel->shared = NULL;
		nanosleep(&pause, NULL);
	}
	return err;
}

int old_channel_open(const char *name, enum petal_channel_role role,
		     const struct petal_channel_options *options,
		     struct petal_u32 *interrupt,
		     struct old_channel **ret_channel)
{
	struct old_channel *channel = calloc(1, sizeof(*channel));
	int err;
	if (!channel)
		return -ENOMEM;
	channel->role = role;
	channel->interrupt = interrupt;
	channel->spin = options && options->spin;
	channel->pid = getpid();
	strcpy(channel->name, name);
	/*
	 * If the kernel is too old for this, each ring of a doorbell costs a
	 * fence.
	 */
	petal_barrier_enroll();
	petal_waiter_init(&channel->waiter, 2, PETAL_WAITER_BUDGET_NS);
	err = join_in_time(channel, options);
	if (err) {
		petal_segment_close(&channel->segment);
		free(channel);
		return err;
	}
	*ret_channel = channel;
	return 0;
}

int old_channel_release(struct old_channel *channel)
{
	if (channel->role == PETAL_CHANNEL_CALL && channel->hand)
		pipe_release(&channel->own->back, channel->hand_end);
	else
		hand_finish(channel);
	channel->hand = NULL;
	return 0;
}

void old_channel_leave(struct old_channel *channel, bool finish)
{
	int folder;

	if (finish)
		old_channel_release(channel);
	old_fd_close(channel);
	channel->fd = 0;
	old_seat_leave(channel);
	folder = old_folder_lock();
	if (folder < 0)
		return;
	if (old_is_left(channel))
		old_file_remove(channel->name, &channel->segment);
	old_folder_unlock(folder);
}

void old_channel_free(struct old_channel *channel)
{
	if (!channel)
		return;
	old_fd_close(channel);
	petal_segment_close(&channel->segment);
	free(channel->copy);
	free(channel);
}
