/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The actor that owns a channel. It sends each message as a loan of the kind BUFFER_INPUT, and gets
 * that buffer back after its last user. Only then does it finish the message in the channel. So
 * forwards, retries, restarts and backpressure need no special case in a turn.
 *
 * Any message makes it take a step. While the channel is empty, it waits for the descriptor. No
 * descriptor reports a dead writer, so the scheduler's chores also send it a message.
 *
 * Order: a restarted actor first gets what has come back from its predecessor, oldest first.
 *
 * An answer for which the channel has no room stays in its letter, and the input goes on with
 * others. The descriptor also reports room.
 */
#include "actors/input.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "actors/sched/buffer.h"
#include "rings/channel/far.h"
#include "rings/channel/serve.h"

#define REQUESTS_MAX 1024u
#define STEP_MESSAGES 64u
/* Between two looks for a successor, and before the second look for room. */
#define TICK_NS PETAL_MS(1)

/* Only a STEP may wait for room, because handling it twice does no harm. */
enum { CHORE, STEP, READY, TICK };

/* A message that is not finished in the channel. */
struct sched_item {
	struct petal_channel_message message;
	uint64_t number; /* in the order of arrival */
	const struct sched_buffer
		*out;     /* letters still have its bytes; NULL: none */
	uint32_t request; /* whose answer is awaited; 0: none */
	bool is_used;
	bool is_parked; /* its answer waits for room */
	bool is_due;    /* it has to be sent */
};

struct sched_input {
	struct sched_input *next; /* in the scheduler's list */
	struct petal_sched *sched;
	struct petal_channel *channel;
	int fd;
	struct petal_address self, to;
	struct petal_address monitored; /* 0: no actor */
	struct petal_address last;      /* has got the latest message */
	/* Answers in a circle. Each has the index of its item in "request". */
	struct petal_letter *parked;
	uint64_t arrived;
	uint32_t type;
	bool is_server;
	bool has_tick;    /* in a timer */
	bool is_watching; /* its descriptor */
	bool is_armed;    /* this step has found the channel empty */
	bool has_step;    /* in its inbox */
	bool is_ending;
	int reason;
	uint32_t out, due; /* items with these flags */
	uint32_t top;      /* no item from here on is used */
	uint32_t most;
	struct sched_item items[];
};

/* ---- items ---- */

static void settle(struct sched_input *input, struct sched_item *item)
{
	if (item->out != NULL || item->is_due || item->is_parked ||
	    item->request != 0)
		return;
	petal_channel_release(input->channel, item->message.id);
	item->is_used = false;
	while (input->top > 0 && !input->items[input->top - 1].is_used)
		input->top--;
}

static void give_up(struct sched_input *input, struct sched_item *item)
{
	if (item->request != 0)
		petal_sched_cancel(input->sched, item->request);
	item->request = 0;
}

static void hear_return(struct sched_input *input,
			const struct sched_buffer *buffer)
{
	uint32_t fates = petal_load(&buffer->fates, PETAL_RELAXED);
	struct sched_item *item = buffer->input.item;

	item->out = NULL;
	input->out--;
	if (fates & FATE_UNDELIVERED &&
	    (!input->is_server || item->request != 0)) {
		item->is_due = true;
		input->due++;
	}
	if (fates & (FATE_UNDELIVERED | FATE_FAILED))
		give_up(input, item);
	settle(input, item);
}

/* Return: false: the channel has no room for the answer at the moment. */
static bool try_answer(struct sched_input *input, const struct sched_item *item,
		       const struct petal_letter *answer)
{
	const struct petal_mail mail = sched_message_in(answer);

	return petal_channel_answer_kept(input->channel, item->message.id,
					 mail.bytes, mail.length) != -ENOBUFS;
}

/* Return: whether the input keeps the letter. */
static bool hear_answer(struct sched_input *input, struct petal_letter *answer)
{
	struct sched_item *item = input->items;

	while (item < input->items + input->top &&
	       item->request != answer->request)
		item++;
	if (item == input->items + input->top)
		return false;
	item->request = 0;
	item->is_parked = answer->type != PETAL_SCHED_TIMEOUT &&
			  !try_answer(input, item, answer);
	if (!item->is_parked) {
		settle(input, item);
		return false;
	}
	answer->request = (uint32_t)(item - input->items);
	petal_letter_chain(&input->parked, answer);
	return true;
}

static bool has_expired(const struct sched_input *input,
			const struct sched_item *item)
{
	return petal_far_time_left_ns(input->channel, item->message.id) == 0;
}

/*
 * Passes on the oldest parked answers, as far as there is room. @is_thorough: also drop the expired
 * ones behind them. Return: whether any has left.
 */
static bool unpark(struct thread *t, struct sched_input *input,
		   bool is_thorough)
{
	struct petal_letter *before = input->parked, *newest = before;
	bool is_full = false, has_left = false;

	for (bool is_last = before == NULL;
	     !is_last && (!is_full || is_thorough);) {
		struct petal_letter *answer = before->next;
		struct sched_item *item = &input->items[answer->request];

		is_last = answer == newest;
		if (!has_expired(input, item) &&
		    (is_full || !try_answer(input, item, answer))) {
			is_full = true;
			before = answer;
			continue;
		}
		drop_letter(t, petal_letter_unchain(&input->parked, before));
		item->is_parked = false;
		settle(input, item);
		has_left = true;
	}
	return has_left;
}

static bool is_gone(const struct sched_input *input)
{
	struct petal_address to = input->to;

	return reach(input->sched, &to) == NULL &&
	       sched_absent(input->sched, input->to) == -ESRCH;
}

/* A successor knows nothing of the requests that its predecessor has put off. */
static void hear_end(struct sched_input *input)
{
	input->monitored.word = 0;
	for (uint32_t i = input->top; i-- > 0 && !is_gone(input);) {
		struct sched_item *item = &input->items[i];

		if (item->request != 0 && item->out == NULL) {
			give_up(input, item);
			settle(input, item);
		}
	}
}

/* ---- steps ---- */

/* Whether an earlier actor's inbox still has messages, which may come back. */
static bool awaits_returns(const struct sched_input *input)
{
	for (uint32_t i = 0; i < input->top; i++) {
		const struct sched_buffer *out = input->items[i].out;

		if (out != NULL &&
		    !(petal_load(&out->fates, PETAL_RELAXED) & FATE_FORWARDED))
			return true;
	}
	return false;
}

/* Return: 0; -ESRCH: the actor has ended for good; -EINPROGRESS: it is restarting. */
static int find_actor(struct sched_input *input)
{
	struct petal_address to = input->to;

	if (reach(input->sched, &to) == NULL)
		return is_gone(input) ? -ESRCH : -EINPROGRESS;
	if (!petal_address_equal(to, input->last) && awaits_returns(input))
		return -EINPROGRESS;
	input->last = to;
	return 0;
}

static int send_item(struct sched_input *input, struct sched_item *item)
{
	struct thread *t = sched_thread;
	const struct sched_share share = { sched_buffer_new(t, BUFFER_INPUT),
					   item->message.length };
	int err;

	if (share.buffer == NULL)
		return -EAGAIN;
	share.buffer->bytes = (void *)(uintptr_t)item->message.bytes;
	share.buffer->input.owner = input->self;
	share.buffer->input.item = item;
	err = input->is_server
		      ? sched_ask_share(
				t, input->last, input->type, &share,
				sizeof(share),
				petal_far_time_left_ns(input->channel,
						       item->message.id),
				&item->request)
		      : sched_send(input->sched, input->last, input->type,
				   &share, sizeof(share), true);
	if (err < 0) {
		sched_buffer_free(t, share.buffer);
		return err == -ESRCH ? -EAGAIN : err;
	}
	item->is_due = false;
	item->out = share.buffer;
	input->due--;
	input->out++;
	sched_buffer_drop(t, share.buffer);
	return 0;
}

static struct sched_item *oldest_due(struct sched_input *input)
{
	struct sched_item *oldest = NULL;

	for (uint32_t i = 0, left = input->due; left > 0; i++) {
		struct sched_item *item = &input->items[i];

		left -= item->is_due;
		if (item->is_due &&
		    (oldest == NULL || item->number < oldest->number))
			oldest = item;
	}
	return oldest;
}

/* Return: 0; -ETIMEDOUT: the channel is empty; -EBUSY: all items are used; or its error. */
static int next_item(struct sched_input *input, struct sched_item **ret_item)
{
	struct sched_item *item = input->items;
	int err;

	if (input->due > 0) {
		*ret_item = oldest_due(input);
		return 0;
	}
	while (item < input->items + input->top && item->is_used)
		item++;
	if (item == input->items + input->most)
		return -EBUSY;
	*ret_item = item;
	err = petal_channel_next(input->channel, &item->message, 0);
	if (err == 0 && input->is_server)
		err = petal_channel_keep(input->channel, &item->message);
	if (err < 0)
		return err;
	item->is_used = item->is_due = true;
	item->number = input->arrived++;
	input->due++;
	input->top += item == input->items + input->top;
	return 0;
}

static int await_tick(struct sched_input *input)
{
	int err = input->has_tick ? 0
				  : petal_sched_after(input->sched, TICK_NS,
						      TICK, NULL, 0);

	input->has_tick = err == 0;
	return err;
}

static int await_channel(struct sched_input *input)
{
	int err = input->is_watching
			  ? 0
			  : petal_sched_watch(input->sched, input->fd, POLLIN,
					      READY);

	input->is_watching = err == 0;
	/* A publisher may wake nobody. */
	if (err == 0 && petal_channel_fd_timeout_ns(input->channel) <= TICK_NS)
		err = await_tick(input);
	return err;
}

static int monitor(struct sched_input *input)
{
	struct petal_address who = input->to;
	int err;

	if (input->monitored.word != 0 || reach(input->sched, &who) == NULL)
		return 0;
	err = petal_sched_monitor(input->sched, who);
	if (err == 0)
		input->monitored = who;
	return err;
}

/* Return: 0: nothing is left to do; -EAGAIN: take another step; or why the input ends. */
static int step(struct sched_input *input, unsigned *sent)
{
	struct sched_item *item = NULL;
	int err = find_actor(input);

	if (err == -EINPROGRESS)
		return await_tick(input);
	if (err == 0)
		err = monitor(input);
	for (; err == 0 && *sent < STEP_MESSAGES; *sent += err == 0) {
		err = next_item(input, &item);
		if (err == 0)
			err = send_item(input, item);
	}
	input->is_armed = err == -ETIMEDOUT;
	if (input->is_armed)
		return await_channel(input);
	/* The chores repeat a step that has found no memory. */
	if (err == -EBUSY || err == -ENOMEM)
		return 0;
	return err == 0 ? -EAGAIN : err;
}

/* Arming uses up wake-ups, so this comes last. Return: whether a free item allows another step. */
static bool await_room(struct sched_input *input, bool is_thorough)
{
	bool has_left;

	if (channel_server_want_room(input->channel, true))
		await_tick(input);
	if (!input->is_armed)
		channel_server_arm(input->channel);
	has_left = unpark(sched_thread, input, is_thorough);
	if (input->parked == NULL)
		channel_server_want_room(input->channel, false);
	else
		await_channel(input);
	return has_left && !input->is_armed && !input->is_ending;
}

static void remove_input(struct sched_input *input)
{
	struct petal_sched *sched = input->sched;
	struct sched_input **at = &sched->inputs;

	pthread_mutex_lock(&sched->inputs_lock);
	while (*at != input)
		at = &(*at)->next;
	*at = input->next;
	pthread_mutex_unlock(&sched->inputs_lock);
	petal_channel_abort(input->channel);
	free(input);
}

/*
 * The channel stays open while any letter points into it. An actor's last answers may still be in
 * the inbox, so the input also awaits the news of its end, which comes behind them, and room for
 * them. If only the input ends, the next server gets the requests of parked answers.
 */
static int finish(struct sched_input *input)
{
	if (input->out > 0 || (input->monitored.word != 0 &&
			       !is_there(input->sched, input->monitored)))
		return 0;
	if (input->parked != NULL && input->reason == 0 && is_gone(input))
		return 0;
	while (input->parked != NULL)
		drop_letter(sched_thread, petal_letter_unchain(&input->parked,
							       input->parked));
	own_cell(sched_thread)->reason = input->reason;
	petal_sched_unwatch(input->sched, input->fd);
	remove_input(input);
	return PETAL_ACTOR_STOP;
}

static int go_on(struct sched_input *input, const struct petal_mail *mail)
{
	bool is_step = mail->type == STEP && !mail->is_answer &&
		       petal_address_equal(mail->from, input->self);
	/* A stray request would keep its deadline, and might never come again. */
	bool may_become_step = mail->is_answer || mail->request == 0;
	unsigned sent = 0;
	int err = input->is_ending ? 0 : step(input, &sent);

	if (input->parked != NULL && await_room(input, mail->type == CHORE) &&
	    err == 0)
		err = -EAGAIN;
	input->is_armed = false;
	/* A step waits for room only if that holds up no other message. */
	if (err == -EAGAIN && is_step && sent == 0 &&
	    own_cell(sched_thread)->inbox.count == 0)
		return PETAL_ACTOR_LATER;
	input->has_step &= !is_step;
	/* The next step comes behind the answers that wait. */
	if (err == -EAGAIN && !input->has_step && may_become_step)
		input->has_step = petal_sched_forward(input->sched, input->self,
						      STEP) == 0;
	if (err == -EAGAIN && !input->has_step)
		await_tick(input);
	if (err < 0 && err != -EAGAIN) {
		input->is_ending = true;
		input->reason = err == -ESRCH ? 0 : err;
	}
	return input->is_ending ? finish(input) : 0;
}

static int behave(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	struct sched_input *input = state;
	struct thread *t = sched_thread;

	(void)actor;
	petal_sched_until(input->sched, 0);
	if (mail->is_answer) {
		if (hear_answer(input, t->letter))
			t->letter = NULL;
	} else if (mail->type == TYPE_RETURNED) {
		hear_return(input, mail->bytes);
	} else if (mail->type == PETAL_SCHED_END) {
		input->is_ending = true;
	} else if (mail->type == PETAL_SCHED_STOPPED) {
		if (petal_address_equal(mail->from, input->monitored))
			hear_end(input);
	} else if (mail->type == READY) {
		input->is_watching = false;
	} else if (mail->type == TICK) {
		input->has_tick = false;
	}
	/* The messages of a channel belong to no trace. */
	t->traces = false;
	return go_on(input, mail);
}

/* ---- for the scheduler ---- */

static int open_channel(struct sched_input *input, const char *name,
			enum petal_channel_role role,
			const struct petal_channel_setup *setup)
{
	int err = petal_channel_open_with(name, role, setup, &input->channel);

	input->fd = err < 0 ? err : petal_channel_fd(input->channel);
	return input->fd < 0 ? input->fd : 0;
}

static int start(struct sched_input *input, struct petal_address *ret_input)
{
	const struct petal_sched_spec spec = { .behave = behave,
					       .state = input,
					       .traps_exits = true };
	struct petal_sched *sched = input->sched;
	struct petal_address self;
	int err = petal_sched_spawn(sched, &spec, &self);

	if (err < 0)
		return err;
	input->self = self;
	pthread_mutex_lock(&sched->inputs_lock);
	input->next = sched->inputs;
	sched->inputs = input;
	pthread_mutex_unlock(&sched->inputs_lock);
	sched_begin_chores(sched);
	/* Without memory, the chores send the first step. */
	petal_sched_send(sched, self, STEP, NULL, 0);
	if (ret_input != NULL)
		*ret_input = self;
	return 0;
}

int petal_sched_listen(struct petal_sched *sched, const char *name,
		       enum petal_channel_role role,
		       const struct petal_channel_setup *setup,
		       struct petal_address to, uint32_t type,
		       struct petal_address *ret_input)
{
	uint32_t most = role == PETAL_CHANNEL_SERVE ? REQUESTS_MAX : 1;
	struct sched_input *input;
	int err;

	if (sched->options.threads == 0 || sched_check(type, 0) < 0 ||
	    (role != PETAL_CHANNEL_RECEIVE && role != PETAL_CHANNEL_SUBSCRIBE &&
	     role != PETAL_CHANNEL_SERVE))
		return -EINVAL;
	if (is_outside(to))
		return -EXDEV;
	input = calloc(1, sizeof(*input) + most * sizeof(*input->items));
	if (input == NULL)
		return -ENOMEM;
	input->sched = sched;
	input->to = to;
	input->type = type;
	input->is_server = role == PETAL_CHANNEL_SERVE;
	input->most = most;
	err = is_gone(input) ? -ESRCH : open_channel(input, name, role, setup);
	if (err == 0)
		err = start(input, ret_input);
	if (err < 0) {
		petal_channel_abort(input->channel);
		free(input);
	}
	return err;
}

const struct petal_channel_message *
petal_sched_origin(const struct petal_sched *sched)
{
	const struct thread *t = behaving(sched);
	const struct sched_buffer *buffer;

	if (t == NULL || t->letter == NULL ||
	    !(t->letter->flags & PETAL_LETTER_LOAN))
		return NULL;
	buffer = share_in(t->letter).buffer;
	return buffer->kind == BUFFER_INPUT ? &buffer->input.item->message
					    : NULL;
}

void sched_poll_inputs(struct petal_sched *sched)
{
	pthread_mutex_lock(&sched->inputs_lock);
	for (const struct sched_input *input = sched->inputs; input != NULL;
	     input = input->next)
		petal_sched_send(sched, input->self, CHORE, NULL, 0);
	pthread_mutex_unlock(&sched->inputs_lock);
}

/* A behaviour may have finished or answered a message, and the letter is still on its way back. */
static void drain(struct sched_input *input, struct cell *cell)
{
	struct petal_letter *letter;

	if (petal_inbox_news(&cell->inbox) > 0)
		petal_inbox_collect(&cell->inbox);
	while ((letter = petal_inbox_take(&cell->inbox)) != NULL) {
		petal_letter_show(letter);
		if (letter->type == TYPE_RETURNED) {
			hear_return(input, (void *)letter->bytes);
		} else if (letter->flags &
			   (PETAL_LETTER_ANSWER | PETAL_LETTER_CLOSED)) {
			hear_answer(input, letter);
		}
	}
	unpark(&input->sched->outside, input, false);
}

void sched_close_inputs(struct petal_sched *sched)
{
	while (sched->inputs != NULL) {
		drain(sched->inputs, cell_of(sched, sched->inputs->self));
		remove_input(sched->inputs);
	}
}
