/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/sender.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/open/far.h"
#include "fabric/log/sessions.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

static_assert(offsetof(struct petal_sender, sent) ==
		      offsetof(struct petal_sender, attached) + 8,
	      "looked_ms is in the padding of release 0.2.0");

static uint64_t until(const struct petal_sender *sender)
{
	return petal_clock_after_ns(petal_clock_now_ns(),
				    sender->options.patience_ns);
}

static struct petal_sender_message *message_of(struct petal_sender *sender,
					       uint64_t number)
{
	return &sender->window[number % PETAL_SENDER_WINDOW];
}

static void let_go(struct petal_sender *sender)
{
	uint64_t id = sender->ring.log.geometry.ring;

	if (!sender->attached)
		return;
	petal_ring_close(&sender->ring);
	petal_node_detach(&sender->node);
	sender->attached = false;
	sender->ring.log.geometry.ring = id;
}

/* Opens the ring. After the first time, it must have the same id. */
static int find(struct petal_sender *sender)
{
	const struct petal_sender_options *options = &sender->options;
	uint64_t id = sender->ring.log.geometry.ring;
	int err;

	let_go(sender);
	err = petal_ring_find(options->dirs, options->dir_count, options->ring,
			      until(sender), &sender->node, &sender->ring);
	if (err < 0)
		return err;
	sender->attached = true;
	if (id != 0 && id != sender->ring.log.geometry.ring) {
		let_go(sender);
		sender->ring.log.geometry.ring = id;
		return -EIDRM;
	}
	/* A far ring then puts each record at this level. */
	sender->ring.waits_for = options->level;
	return 0;
}

int petal_sender_open(struct petal_sender *sender,
		      const struct petal_sender_options *options)
{
	*sender = (struct petal_sender){ .options = *options };
	/* A sender must learn of each refusal. */
	if (options->level == PETAL_LEVEL_HELD)
		sender->options.level = PETAL_LEVEL_LOCAL;
	/*
	 * A message is handed out only at mem2. Below that, a lost message
	 * could look as if it were done.
	 */
	if (options->until != PETAL_FATE_WAITS &&
	    sender->options.level < PETAL_LEVEL_MEM2)
		sender->options.level = PETAL_LEVEL_MEM2;
	return find(sender);
}

/*
 * Publishes a message. Returns -PETAL_EUNKNOWN if the ring has to be found
 * again, also after it went on without us.
 */
static int publish(struct petal_sender *sender,
		   struct petal_sender_message *message)
{
	struct petal_ring_ticket ticket;
	int err;

	if (!sender->attached)
		return -PETAL_EUNKNOWN;
	err = petal_ring_put(&sender->ring, &message->output, until(sender),
			     &ticket);

	if (err == 0) {
		message->session = sender->ring.session;
		message->found = false;
		message->in_ring = false;
		message->ticket = ticket;
	}
	return err == -ESTALE ? -PETAL_EUNKNOWN : err;
}

/*
 * Returns 0 if the ring has the message at @level; 1 if it never will; or an
 * error.
 */
static int is_missing(struct petal_sender *sender,
		      struct petal_sender_message *message,
		      enum petal_level level, uint64_t deadline_ns)
{
	int err = petal_producer_outcome(&sender->ring, message->session,
					 message->ticket.sequence, level,
					 deadline_ns, &message->lsn);

	message->in_doubt = err == -ENODATA;
	if (err == -ENOENT)
		return 1;
	return err == 1 ? -ETIMEDOUT : err < 0 ? err : 0;
}

/*
 * Marks the messages that have reached their level, without waiting. This also works in an opening
 * that is lost. The next primary may have forgotten this sender, so it must not be asked about
 * these messages.
 */
static void note_levels(struct petal_sender *sender)
{
	uint64_t marked = sender->acknowledged;

	for (uint64_t n = marked; n < sender->sent; n++) {
		struct petal_sender_message *message = message_of(sender, n);

		if (message->found || message->in_ring)
			continue;
		if (message->session != sender->ring.session ||
		    petal_ring_wait(&sender->ring, &message->ticket,
				    sender->options.level, 0,
				    &message->lsn) < 0)
			break;
		/* The messages of earlier openings lie before this one in the log. */
		while (marked <= n)
			message_of(sender, marked++)->found = true;
	}
	while (sender->options.until == PETAL_FATE_WAITS &&
	       sender->acknowledged < sender->sent &&
	       message_of(sender, sender->acknowledged)->found)
		sender->acknowledged++;
}

/*
 * Returns -PETAL_EUNKNOWN if the ring has to be found again. A far ring finds its next primary by
 * itself, until the deadline.
 */
static int look(struct petal_sender *sender, uint64_t deadline_ns)
{
	int err;

	if (!sender->attached)
		return -PETAL_EUNKNOWN;
	err = petal_ring_is_far(&sender->ring)
		      ? ring_far_connect(&sender->ring, deadline_ns)
		      : petal_ring_look(&sender->ring);
	note_levels(sender);
	return sender->unresolved ? -PETAL_EUNKNOWN : err;
}

/* Whether a recovery may have lost a message for whose worker the sender still waits. */
static bool may_be_lost(const struct petal_sender *sender,
			const struct petal_sender_message *message)
{
	return sender->options.until != PETAL_FATE_WAITS && message->lsn != 0 &&
	       PETAL_SESSION_EPOCH(message->session) <
		       sender->ring.loss_epoch &&
	       message->lsn >= sender->ring.loss_lsn;
}

/*
 * Finds the ring again. The new primary knows whether each message in flight is
 * in the ring. If one is not, it never will be, so it is sent again, and then
 * each later one that is missing. So the order stays. Nothing waits for a level
 * here, because that may take longer than our patience, and the order does not
 * need it.
 */
static int resolve(struct petal_sender *sender)
{
	int err;

	look(sender, 0);
	sender->unresolved = true;
	err = find(sender);
	for (uint64_t n = sender->acknowledged;
	     err == -EIDRM && n < sender->sent; n++) {
		struct petal_sender_message *message = message_of(sender, n);

		message->in_doubt = true;
		/* It has reached its level, but the sender has not seen a worker get it. */
		if (sender->options.until != PETAL_FATE_WAITS &&
		    message->lsn != 0)
			message->found = false;
	}
	for (uint64_t n = sender->acknowledged; err >= 0 && n < sender->sent;
	     n++) {
		struct petal_sender_message *message = message_of(sender, n);

		if (may_be_lost(sender, message))
			message->found = false;
		if (message->found)
			continue;
		err = is_missing(sender, message, PETAL_LEVEL_NONE,
				 until(sender));
		message->in_ring = err == 0;
		if (err == 1) {
			sender->again++;
			err = publish(sender, message);
			/* The ring has become too small for the message. */
			message->in_doubt = err == -EMSGSIZE;
		}
	}
	sender->unresolved = err < 0;
	return err;
}

/*
 * Waits until other programs have taken or finished the message. Returns
 * -ETIMEDOUT at the deadline.
 */
static int await_others(struct petal_sender *sender,
			const struct petal_sender_message *message,
			uint64_t deadline_ns)
{
	int fate;

	if (sender->options.until == PETAL_FATE_WAITS || message->lsn == 0 ||
	    message->output.queue == 0)
		return 0;
	fate = petal_ring_await(&sender->ring, message->output.queue,
				message->lsn, 0, sender->options.until,
				deadline_ns);
	if (fate < 0)
		return fate;
	return fate < (int)sender->options.until ? -ETIMEDOUT : 0;
}

/*
 * Waits for the level of a message that is in the ring, or is on its way there.
 */
static int await_level(struct petal_sender *sender,
		       struct petal_sender_message *message,
		       uint64_t deadline_ns)
{
	int err;

	if (message->found)
		return 0;
	if (!message->in_ring) {
		err = petal_ring_wait(&sender->ring, &message->ticket,
				      sender->options.level, deadline_ns,
				      &message->lsn);
		/* A far ring has become too small for the message. */
		message->in_doubt = err == -EMSGSIZE;
		if (err == -ETIMEDOUT && deadline_ns != 0 &&
		    petal_ring_is_far(&sender->ring) &&
		    petal_client_waits(sender->ring.far->client) == -EAGAIN)
			return -EAGAIN;
		return err;
	}
	err = is_missing(sender, message, sender->options.level, deadline_ns);
	message->found = err == 0;
	/* It was in the ring, so another primary has followed without it. */
	return err == 1 ? -PETAL_EUNKNOWN : err;
}

static int collect_one(struct petal_sender *sender, bool waits)
{
	struct petal_sender_message *message =
		message_of(sender, sender->acknowledged);
	int err;

	if (!sender->attached || sender->unresolved)
		return -PETAL_EUNKNOWN;
	err = await_level(sender, message, waits ? until(sender) : 0);
	if (err >= 0)
		err = await_others(sender, message,
				   waits ? PETAL_CLOCK_NEVER : 0);
	if (err < 0)
		return err;
	sender->acknowledged++;
	return 0;
}

/*
 * Whether to try again, because another primary was found after the last one
 * was lost.
 */
static bool has_followed(struct petal_sender *sender, int *err)
{
	if (*err != -PETAL_EUNKNOWN)
		return false;
	do
		*err = resolve(sender);
	while (*err == -PETAL_EUNKNOWN);
	return *err == 0;
}

/* Waits until at most @most messages are in flight. */
static int collect(struct petal_sender *sender, uint64_t most)
{
	int err = 0;

	while (err == 0 && sender->sent - sender->acknowledged > most) {
		err = collect_one(sender, true);
		has_followed(sender, &err);
	}
	return err;
}

/*
 * The memory of a ring takes records even after its petald was killed. Nobody could say later
 * whether the ring has such a record. So the sender looks before a put, but only once in a
 * millisecond, because that needs a system call.
 */
static int look_before_put(struct petal_sender *sender)
{
	uint32_t now_ms = (uint32_t)(petal_clock_now_ns() / PETAL_MS(1));
	int err;

	if (now_ms == sender->looked_ms)
		return 0;
	sender->looked_ms = now_ms;
	err = look(sender, until(sender));
	has_followed(sender, &err);
	/* After an error, the next put has to look again. */
	sender->looked_ms -= err < 0;
	return err;
}

/*
 * Keeps the trace, because a message that is sent again has to have the same
 * span.
 */
static void keep_trace(const struct petal_sender *sender,
		       struct petal_sender_message *message)
{
	struct petal_output *output = &message->output;

	if (output->has_span)
		message->trace = *output->trace;
	else
		petal_trace_follow(output->trace,
				   petal_txn_number(sender->ring.span_seed,
						    sender->sent),
				   petal_trace_now_ns(), &message->trace);
	output->trace = &message->trace;
	output->has_span = true;
}

static int copy(const struct petal_sender *sender,
		struct petal_sender_message *message,
		const struct petal_output *output)
{
	if (output->length > message->room) {
		void *more = realloc(message->bytes, output->length);

		if (more == NULL)
			return -ENOMEM;
		message->bytes = more;
		message->room = output->length;
	}
	if (output->length > 0)
		memmove(message->bytes, output->bytes, output->length);
	message->output = *output;
	message->output.bytes = message->bytes;
	if (output->trace != NULL)
		keep_trace(sender, message);
	return 0;
}

int petal_sender_put(struct petal_sender *sender,
		     const struct petal_output *output)
{
	struct petal_sender_message *message = message_of(sender, sender->sent);
	int err = look_before_put(sender);

	if (sender->attached &&
	    output->length > petal_ring_length_max(&sender->ring))
		return -EMSGSIZE;
	if (err == 0)
		err = collect(sender, PETAL_SENDER_WINDOW - 1);
	if (err == 0)
		err = copy(sender, message, output);
	if (err < 0)
		return err;
	do
		err = sender->unresolved ? -PETAL_EUNKNOWN
					 : publish(sender, message);
	while (has_followed(sender, &err));
	PETAL_INVARIANT("sender.window_keeps_each_message",
			err != 0 || sender->sent - sender->acknowledged <
					    PETAL_SENDER_WINDOW);
	sender->sent += err == 0;
	return err;
}

int petal_sender_give_up(struct petal_sender *sender,
			 struct petal_output *ret_output)
{
	for (uint64_t n = sender->acknowledged; n < sender->sent; n++) {
		struct petal_sender_message *message = message_of(sender, n);

		if (!message->in_doubt || message->found)
			continue;
		message->in_doubt = false;
		message->found = true;
		message->lsn = 0;
		*ret_output = message->output;
		return 0;
	}
	return -ENOENT;
}

int petal_sender_flush(struct petal_sender *sender)
{
	return collect(sender, 0);
}

int petal_sender_poll(struct petal_sender *sender)
{
	int err = look(sender,
		       sender->acknowledged < sender->sent ? until(sender) : 0);

	while (sender->acknowledged < sender->sent) {
		if (err == 0 &&
		    (err = collect_one(sender, false)) == -ETIMEDOUT)
			break;
		has_followed(sender, &err);
		if (err < 0)
			return err;
	}
	return (int)(sender->sent - sender->acknowledged);
}

void petal_sender_close(struct petal_sender *sender)
{
	let_go(sender);
	for (unsigned i = 0; i < PETAL_SENDER_WINDOW; i++)
		free(sender->window[i].bytes);
}
