/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sender writes into the pipe of its seat, and rings the doorbell of the
 * receiver, which visits the pipes in turn.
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
 * The longest sleep, because a program may die between its message and the
 * doorbell, and because no interrupt rings this doorbell.
 */
#define GLANCE_NS PETAL_MS(100)
/* Looks between two readings of the clock, if the program never sleeps. */
#define LOOKS 256u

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
	if (wait->is_armed)
		petal_doorbell_disarm(wait->bell);
	wait->is_armed = false;
	petal_waiter_rest(&channel->waiter);
}

/* ---- sending ---- */

int old_channel_claim(struct old_channel *channel, uint32_t length,
		      uint64_t timeout_ns, void **ret_bytes)
{
	struct channel_way *own = channel->own;
	struct wait wait = { .timeout_ns = timeout_ns };
	int err;

	if (channel->role != PETAL_CHANNEL_SEND)
		return -EINVAL;
	wait.bell = &own->seat->room;
	while ((err = petal_pipe_claim(&own->there, length, ret_bytes)) ==
	       -EAGAIN) {
		err = wait_on(channel, &wait);
		if (err)
			break;
	}
	wait_end(channel, &wait);
	channel->is_claimed = err == 0;
	return err;
}

void old_channel_publish(struct old_channel *channel)
{
	if (!channel->is_claimed)
		return;
	channel->is_claimed = false;
	petal_pipe_publish(&channel->own->there, channel->own->there.claimed,
			   0);
	if (petal_doorbell_is_armed(&channel->shared->news))
		old_wake(channel);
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

/* ---- receiving ---- */

/*
 * Seat and position in one word. The low four bits of a position are 0, so a
 * shift by two makes room for the six bits of a seat.
 */
static uint64_t hand_word(const struct old_channel *channel,
			  const struct channel_way *way, uint64_t end)
{
	return end << 2 | (uint64_t)(way - channel->ways);
}

int old_channel_release(struct old_channel *channel)
{
	struct channel_way *way = channel->hand;

	if (!way)
		return 0;
	petal_pipe_release(&way->there, channel->hand_end);
	/* So a successor gets no message again that is done. */
	if (way->there.head_seen != way->there.pos)
		petal_pipe_store_head(&way->there);
	petal_doorbell_ring(&way->seat->room, PETAL_DOORBELL_ALL);
	channel->hand = NULL;
	return 0;
}

static void hand_take(struct old_channel *channel, struct channel_way *way,
		      const struct petal_pipe_view *view,
		      struct petal_channel_message *ret_message)
{
	uint64_t word = hand_word(channel, way, view->end);

	petal_store(&channel->shared->hand, word, PETAL_RELAXED);
	channel->hand = way;
	channel->hand_end = view->end;
	*ret_message = (struct petal_channel_message){
		.bytes = view->bytes,
		.length = view->length,
		.peer = (uint32_t)(way - channel->ways) + 1,
		.again = word == channel->hand_before,
	};
	channel->hand_before = 0;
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
		int outcome = petal_pipe_peek(
			&way->there, petal_pipe_pos(&way->there), &view);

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

/*
 * Arms the doorbell, and looks once more, because the caller may now sleep in
 * epoll.
 */
static int look_last(struct old_channel *channel,
		     struct petal_channel_message *ret_message)
{
	int err;

	old_fd_arm(channel);
	err = ways_look(channel, ret_message);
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

	if (channel->role != PETAL_CHANNEL_RECEIVE)
		return -EINVAL;
	old_channel_release(channel);
	if (petal_load(channel->interrupt, PETAL_RELAXED) &&
	    petal_swap(channel->interrupt, 0, PETAL_RELAXED))
		return -EINTR;
	while ((err = ways_look(channel, ret_message)) == -EAGAIN) {
		err = wait_on(channel, &wait);
		if (err)
			break;
	}
	wait_end(channel, &wait);
	return err == -ETIMEDOUT && channel->fd
		       ? look_last(channel, ret_message)
		       : err;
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
	if (channel->kind != kind_of(channel->role))
		return -PETAL_EKIND;
	return channel->kind == CHANNEL_MESSAGES ? 0 : -PETAL_EVERSION;
}

static int join(struct old_channel *channel)
{
	int folder = old_folder_lock();
	int err;

	if (folder < 0)
		return folder;
	err = file_find(channel);
	if (!err)
		err = old_seat_take(channel);
	if (!err)
		old_fd_forget(channel);
	old_folder_unlock(folder);
	return err;
}

int old_channel_open(const char *name, enum petal_channel_role role, bool spin,
		     struct petal_u32 *interrupt,
		     struct old_channel **ret_channel)
{
	struct old_channel *channel = calloc(1, sizeof(*channel));
	int err;
	if (!channel)
		return -ENOMEM;
	channel->role = role;
	channel->interrupt = interrupt;
	channel->spin = spin;
	channel->pid = getpid();
	strcpy(channel->name, name);
	/*
	 * If the kernel is too old for this, each ring of a doorbell costs a
	 * fence.
	 */
	petal_barrier_enroll();
	petal_waiter_init(&channel->waiter, 2, PETAL_WAITER_BUDGET_NS);
	err = join(channel);
	if (err) {
		petal_segment_close(&channel->segment);
		free(channel);
		return err;
	}
	*ret_channel = channel;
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
	free(channel);
}
