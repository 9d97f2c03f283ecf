/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In a turn, the clerk waits for a message, applies it, and remembers it. While
 * there are more messages, it does the same with them. Then it acknowledges
 * all, and forgets those whose acknowledgement has succeeded. The others stay
 * remembered, because they may come again. If the process was stopped for
 * longer than a lease, that may happen in the same turn.
 *
 * Rejected: remembering only the highest applied number, because the next clerk
 * may get old messages after newer ones; and forgetting by the distance of
 * ordinals, because a leased message can get a later ordinal.
 */
#include "actors/clerk.h"

#include <errno.h>

#include "actors/worker/turns.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

int petal_clerk_init(struct petal_clerk *clerk,
		     const struct petal_clerk_options *options)
{
	int err;

	if (options->port == NULL || options->apply == NULL ||
	    (unsigned)options->level >= PETAL_LEVEL_COUNT ||
	    options->batch == 0 || options->batch > PETAL_BATCH_MAX ||
	    options->queue_slots == 0 || options->forward_timeout_ns == 0)
		return -EINVAL;
	err = options->port->own(options->port_self, options->queue);
	if (err < 0)
		return err;
	*clerk = (struct petal_clerk){ .options = *options };
	petal_batch_init(&clerk->batch, NULL, 0);
	return 0;
}

/* The new queue numbers its messages anew. */
static void renumber(struct petal_clerk *clerk)
{
	for (unsigned i = 0; i < clerk->seen_count; i++)
		clerk->seen[i].moves++;
	petal_batch_clear(&clerk->batch);
}

int petal_clerk_move(struct petal_clerk *clerk, void *port_self)
{
	int err = clerk->options.port->own(port_self, clerk->options.queue);

	if (err < 0)
		return err;
	clerk->options.port_self = port_self;
	renumber(clerk);
	return 0;
}

/* ---- messages that were applied, and may come again ---- */

static struct petal_clerk_seen *find(struct petal_clerk *clerk,
				     const struct petal_message *message)
{
	for (unsigned i = 0; i < clerk->seen_count; i++) {
		struct petal_clerk_seen *seen = &clerk->seen[i];

		if (seen->lsn == message->lsn && seen->index == message->index)
			return seen;
	}
	return NULL;
}

static void forget(struct petal_clerk *clerk, struct petal_clerk_seen *seen)
{
	*seen = clerk->seen[--clerk->seen_count];
}

/*
 * Forgets the message that had the slot of @message before. The distance of two
 * ordinals proves nothing, because a leased message may get a later ordinal
 * (petal_queue_turn()). But such a message keeps its slot.
 */
static void forget_gone(struct petal_clerk *clerk,
			const struct petal_message *message)
{
	uint64_t slots = 1;

	/* A queue has a power of two of slots, and so divides this number. */
	while (clerk->seen_count > 0 && slots < clerk->options.queue_slots)
		slots *= 2;
	for (unsigned i = clerk->seen_count; i-- > 0;) {
		struct petal_clerk_seen *seen = &clerk->seen[i];

		if (seen->moves == 0 && message->ordinal > seen->ordinal &&
		    ((message->ordinal - seen->ordinal) & (slots - 1)) == 0)
			forget(clerk, seen);
	}
}

/*
 * After a move, the slot of a message is unknown until the message comes again.
 * A message that is done never does, so the oldest of these make room.
 */
static bool make_room(struct petal_clerk *clerk)
{
	struct petal_clerk_seen *oldest = &clerk->seen[0];

	if (clerk->seen_count < PETAL_CLERK_SEEN_MAX)
		return true;
	for (unsigned i = 1; i < clerk->seen_count; i++) {
		if (clerk->seen[i].moves > oldest->moves)
			oldest = &clerk->seen[i];
	}
	if (oldest->moves < PETAL_CLERK_MOVES_MAX)
		return false;
	forget(clerk, oldest);
	return true;
}

static void remember(struct petal_clerk *clerk,
		     const struct petal_message *message)
{
	PETAL_INVARIANT("clerk.remembers_each_applied",
			clerk->seen_count < PETAL_CLERK_SEEN_MAX);
	clerk->seen[clerk->seen_count++] = (struct petal_clerk_seen){
		.lsn = message->lsn,
		.ordinal = message->ordinal,
		.index = message->index,
	};
}

/* ---- working ---- */

static int apply(struct petal_clerk *clerk, const struct petal_message *message)
{
	struct petal_clerk_seen *seen = find(clerk, message);
	int err;

	if (seen != NULL) {
		seen->ordinal = message->ordinal;
		seen->moves = 0;
		clerk->counts.duplicates++;
		return 0;
	}
	forget_gone(clerk, message);
	if (!make_room(clerk))
		return -ENOBUFS;
	err = clerk->options.apply(clerk->options.state, message);
	if (err < 0) {
		clerk->counts.failed++;
		return err;
	}
	clerk->counts.applied++;
	remember(clerk, message);
	return 0;
}

static void give_back(struct petal_clerk *clerk,
		      const struct petal_message *message)
{
	/*
	 * If the lease has ended meanwhile, the message has gone back already.
	 */
	clerk->options.port->release(clerk->options.port_self, message, 0, 0);
}

static int work(struct petal_clerk *clerk, uint64_t deadline_ns)
{
	const struct petal_clerk_options *options = &clerk->options;
	struct petal_message message;
	int err;

	while ((err = options->port->take(options->port_self, options->queue,
					  deadline_ns, &message)) == -ERESTART)
		renumber(clerk);
	if (err != 0)
		return err;
	clerk->counts.taken++;
	clerk->counts.redelivered += message.redelivered > 0;
	err = apply(clerk, &message);
	if (err < 0)
		give_back(clerk, &message);
	else
		petal_batch_add(&clerk->batch, &message);
	return err;
}

/* Return: an error that ends the run, or 0. */
static int settle(struct petal_clerk *clerk,
		  const struct petal_message *message, int outcome)
{
	struct petal_clerk_seen *seen;

	switch (outcome) {
	case 0:
		clerk->counts.done++;
		seen = find(clerk, message);
		if (seen != NULL)
			forget(clerk, seen);
		return 0;
	case -ESTALE:
		clerk->counts.stale++;
		return 0;
	case -ETIMEDOUT:
	case -PETAL_EUNKNOWN:
		clerk->counts.unknown++;
		return 0;
	case -EAGAIN:
		clerk->counts.full++;
		give_back(clerk, message);
		return 0;
	default:
		clerk->counts.refused++;
		give_back(clerk, message);
		return outcome;
	}
}

static int acknowledge(struct petal_clerk *clerk)
{
	const struct petal_clerk_options *options = &clerk->options;
	const struct petal_batch_way way = {
		.port = options->port,
		.self = options->port_self,
		.level = options->level,
		.deadline_ns = petal_clock_after_ns(
			petal_clock_now_ns(), options->forward_timeout_ns),
	};
	struct petal_batch *batch = &clerk->batch;
	int err = 0;

	if (batch->count == 0)
		return 0;
	clerk->counts.batches++;
	petal_batch_forward(batch, &way);
	for (unsigned i = 0; i < batch->count; i++) {
		int fatal =
			settle(clerk, &batch->messages[i], batch->outcomes[i]);

		err = err == 0 ? fatal : err;
	}
	petal_batch_clear(batch);
	return err;
}

int petal_clerk_turn(struct petal_clerk *clerk, uint64_t deadline_ns)
{
	uint64_t end_ns;
	int err, fatal;

	err = work(clerk, deadline_ns);
	if (err != 0)
		return err;
	end_ns = petal_clock_after_ns(petal_clock_now_ns(),
				      clerk->options.batch_ns);
	while (err == 0 && clerk->batch.count < clerk->options.batch &&
	       petal_clock_now_ns() < end_ns)
		err = work(clerk, 0);
	/* Acknowledge what was applied, even if the next message failed. */
	fatal = acknowledge(clerk);
	if (err < 0)
		return err;
	return fatal;
}

static int next_turn(void *clerk, uint64_t deadline_ns)
{
	return petal_clerk_turn(clerk, deadline_ns);
}

int petal_clerk_run(struct petal_clerk *clerk, const _Atomic bool *stop,
		    uint64_t deadline_ns)
{
	return petal_turns_run(next_turn, clerk, stop, deadline_ns);
}
