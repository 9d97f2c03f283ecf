/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The actor that owns a channel. It sends each message as a loan of the kind BUFFER_INPUT, and gets
 * that buffer back after its last user. Only then does it finish the message in the channel. So
 * forwards, retries, restarts and backpressure need no special case in a turn.
 *
 * Any message makes it take a step. While the channel is empty, it waits for the descriptor. No
 * descriptor reports a dead writer, so the scheduler's chores also send it a message.
 */
#include "actors/input.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "actors/sched/buffer.h"
#include "rings/channel/far.h"

#define REQUESTS_MAX 1024u
#define STEP_MESSAGES 64u

/* Only a STEP may wait for room, because handling it twice does no harm. */
enum { STEP = 1, READY };

/* A message that is not finished in the channel. */
struct sched_item {
	struct petal_channel_message message;
	uint32_t request; /* whose answer is awaited; 0: none */
	bool is_used;
	bool is_out; /* letters still have its bytes */
	bool is_due; /* it has to be sent */
};

struct sched_input {
	struct sched_input *next; /* in the scheduler's list */
	struct petal_sched *sched;
	struct petal_channel *channel;
	int fd;
	struct petal_address self, to;
	struct petal_address monitored; /* 0: no actor */
	uint32_t type;
	bool is_server;
	bool is_watching; /* its descriptor */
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
	if (item->is_out || item->is_due || item->request != 0)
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

	item->is_out = false;
	input->out--;
	if (fates & FATE_UNDELIVERED &&
	    (!input->is_server || item->request != 0)) {
		item->is_due = true;
		input->due++;
	}
	if (fates != 0)
		give_up(input, item);
	settle(input, item);
}

/* Return: 0, or PETAL_ACTOR_LATER until callers have taken some long answers. */
static int hear_answer(struct sched_input *input, const struct petal_mail *mail)
{
	struct sched_item *item = input->items;

	while (item < input->items + input->top &&
	       item->request != mail->request)
		item++;
	if (item == input->items + input->top)
		return 0;
	if (mail->type != PETAL_SCHED_TIMEOUT &&
	    petal_channel_answer_kept(input->channel, item->message.id,
				      mail->bytes, mail->length) == -ENOBUFS)
		return PETAL_ACTOR_LATER;
	item->request = 0;
	settle(input, item);
	return 0;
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

		if (item->request != 0 && !item->is_out) {
			give_up(input, item);
			settle(input, item);
		}
	}
}

/* ---- steps ---- */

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
				t, input->to, input->type, &share,
				sizeof(share),
				petal_far_time_left_ns(input->channel,
						       item->message.id),
				&item->request)
		      : sched_send(input->sched, input->to, input->type, &share,
				   sizeof(share), true);
	if (err < 0) {
		sched_buffer_free(t, share.buffer);
		return err;
	}
	item->is_due = false;
	item->is_out = true;
	input->due--;
	input->out++;
	sched_buffer_drop(t, share.buffer);
	return 0;
}

/* Return: 0; -ETIMEDOUT: the channel is empty; -EBUSY: all items are used; or its error. */
static int next_item(struct sched_input *input, struct sched_item **ret_item)
{
	struct sched_item *item = input->items;
	int err;

	while (item < input->items + input->top &&
	       (input->due > 0 ? !item->is_due : item->is_used))
		item++;
	if (item == input->items + input->most)
		return -EBUSY;
	*ret_item = item;
	if (input->due > 0)
		return 0;
	err = petal_channel_next(input->channel, &item->message, 0);
	if (err == 0 && input->is_server)
		err = petal_channel_keep(input->channel, &item->message);
	if (err < 0)
		return err;
	item->is_used = item->is_due = true;
	input->due++;
	input->top += item == input->items + input->top;
	return 0;
}

static int await_channel(struct sched_input *input)
{
	int err = input->is_watching
			  ? 0
			  : petal_sched_watch(input->sched, input->fd, POLLIN,
					      READY);

	input->is_watching = err == 0;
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
	int err = is_gone(input) ? -ESRCH : monitor(input);
	struct sched_item *item = NULL;

	for (; err == 0 && *sent < STEP_MESSAGES; *sent += err == 0) {
		err = next_item(input, &item);
		if (err == 0)
			err = send_item(input, item);
	}
	if (err == -ETIMEDOUT)
		return await_channel(input);
	/* The chores repeat a step that has found no memory. */
	if (err == -EBUSY || err == -ENOMEM)
		return 0;
	return err == 0 ? -EAGAIN : err;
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
 * the inbox, so the input also awaits the news of its end, which comes behind them.
 */
static int finish(struct sched_input *input)
{
	if (input->out > 0 || (input->monitored.word != 0 &&
			       !is_there(input->sched, input->monitored)))
		return 0;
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

	/* A step waits for room only if that holds up no other message. */
	if (err == -EAGAIN && is_step && sent == 0 &&
	    own_cell(sched_thread)->inbox.count == 0)
		return PETAL_ACTOR_LATER;
	input->has_step &= !is_step;
	/* The next step comes behind the answers that wait. */
	if (err == -EAGAIN && !input->has_step && may_become_step)
		input->has_step = petal_sched_forward(input->sched, input->self,
						      STEP) == 0;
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

	(void)actor;
	petal_sched_until(input->sched, 0);
	if (mail->is_answer) {
		if (hear_answer(input, mail) != 0)
			return PETAL_ACTOR_LATER;
	} else if (mail->type == TYPE_RETURNED) {
		hear_return(input, mail->bytes);
	} else if (mail->type == PETAL_SCHED_END) {
		input->is_ending = true;
	} else if (mail->type == PETAL_SCHED_STOPPED) {
		if (petal_address_equal(mail->from, input->monitored))
			hear_end(input);
	} else if (mail->type == READY) {
		input->is_watching = false;
	}
	/* The messages of a channel belong to no trace. */
	sched_thread->traces = false;
	return go_on(input, mail);
}

/* ---- for the scheduler ---- */

static int open_channel(struct sched_input *input, const char *name,
			enum petal_channel_role role,
			const struct petal_channel_setup *setup)
{
	struct petal_channel_memory memory = { .size = sizeof(memory) };
	int err = petal_channel_open_with(name, role, setup, &input->channel);

	/* This refuses a channel of release 0.2.0, which cannot keep requests. */
	if (err == 0 && input->is_server)
		err = petal_channel_get_memory(input->channel, &memory);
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
		petal_sched_send(sched, input->self, 0, NULL, 0);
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
			struct petal_mail mail = sched_message_in(letter);

			mail.type = letter->type;
			mail.request = letter->request;
			hear_answer(input, &mail);
		}
	}
}

void sched_close_inputs(struct petal_sched *sched)
{
	while (sched->inputs != NULL) {
		drain(sched->inputs, cell_of(sched, sched->inputs->self));
		remove_input(sched->inputs);
	}
}
