/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In a turn, the projection takes all messages in the order of the log, and
 * applies them. If it has kept too many, it then acknowledges the oldest.
 *
 * The queue numbers its messages, so each has a fixed place in the log. The
 * next number is a new message. The number of a kept message means that it has
 * a new lease. Any other number means that something is missing. Only the
 * oldest messages are acknowledged. So the rest has no gap, whoever reads it
 * next.
 */
#include "actors/projection.h"

#include <errno.h>

#include "actors/batch.h"
#include "actors/worker/event.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

/*
 * Room that a turn needs. With it, even the smallest log always has two
 * snapshots.
 */
#define TURN_MESSAGES 64u

int petal_projection_init(struct petal_projection *projection,
			  const struct petal_projection_options *options)
{
	int err;

	if (options->port == NULL || options->apply == NULL ||
	    options->state == NULL || options->state_bytes == 0 ||
	    options->log == NULL ||
	    options->log_max < PETAL_PROJECTION_LOG_MIN ||
	    options->forward_timeout_ns == 0)
		return -EINVAL;
	err = options->port->own(options->port_self, options->queue);
	if (err < 0)
		return err;
	*projection = (struct petal_projection){ .options = *options };
	return 0;
}

static struct petal_message *at(const struct petal_projection *projection,
				uint64_t ordinal)
{
	const struct petal_projection_options *options = &projection->options;

	return &options->log[ordinal % options->log_max];
}

static bool is_snapshot(const struct petal_projection *projection,
			uint64_t ordinal)
{
	return petal_event_of(at(projection, ordinal)).kind ==
	       PETAL_EVENT_SNAPSHOT;
}

static void give_back(const struct petal_projection *projection,
		      const struct petal_message *message)
{
	/*
	 * If the lease has ended meanwhile, the message has gone back already.
	 */
	projection->options.port->release(projection->options.port_self,
					  message, 0, 0);
}

void petal_projection_close(struct petal_projection *projection)
{
	for (; projection->oldest != projection->end; projection->oldest++)
		give_back(projection, at(projection, projection->oldest));
}

static int keep(struct petal_projection *projection,
		const struct petal_message *message)
{
	uint64_t ordinal = message->ordinal;

	if (petal_event_check(message) < 0)
		return -PETAL_ECORRUPT;
	if (projection->oldest == projection->end)
		projection->oldest = projection->end = ordinal;
	if (ordinal < projection->oldest || ordinal > projection->end)
		return -PETAL_EDATALOSS;
	if (ordinal - projection->oldest == projection->options.log_max)
		return -ENOBUFS;
	*at(projection, ordinal) = *message;
	projection->end += ordinal == projection->end;
	PETAL_INVARIANT("projection.log_overwrites_no_event",
			projection->end - projection->oldest <=
				projection->options.log_max);
	return 0;
}

static int load(const struct petal_projection_options *options,
		const struct petal_message *snapshot, void *state)
{
	if (options->load == NULL)
		return petal_event_load(snapshot, state, options->state_bytes);
	return options->load(state,
			     (const uint8_t *)snapshot->bytes +
				     PETAL_ENTITY_HEAD_BYTES,
			     snapshot->length - PETAL_ENTITY_HEAD_BYTES);
}

static int apply(struct petal_projection *projection,
		 const struct petal_message *message)
{
	const struct petal_projection_options *options = &projection->options;
	struct petal_event event = petal_event_of(message);
	int err;

	if (projection->begun && event.version <= projection->version)
		return 0; /* it is not new, or has come again */
	if (projection->begun)
		return petal_event_apply(message, options->apply,
					 options->state, &projection->version);
	/*
	 * Some of the messages before the first snapshot may have been
	 * acknowledged, so skip them.
	 */
	if (event.kind != PETAL_EVENT_SNAPSHOT)
		return 0;
	err = load(options, message, options->state);
	if (err < 0)
		return err;
	projection->version = event.version;
	projection->begun = true;
	return 0;
}

/* Return: 0; 1: no message came; < 0: an error. */
static int take(struct petal_projection *projection, uint64_t deadline_ns)
{
	const struct petal_projection_options *options = &projection->options;
	struct petal_message message;
	int err;

	while ((err = options->port->take(options->port_self, options->queue,
					  deadline_ns, &message)) == -ERESTART)
		petal_projection_close(projection);
	if (err != 0)
		return err;
	err = keep(projection, &message);
	if (err < 0)
		give_back(projection, &message);
	return err < 0 ? err : apply(projection, &message);
}

static bool is_too_much(const struct petal_projection *projection)
{
	const struct petal_projection_options *options = &projection->options;
	uint64_t oldest = projection->oldest, end = projection->end;

	if (oldest == end)
		return false;
	return end - oldest + TURN_MESSAGES > options->log_max ||
	       at(projection, end - 1)->pos - at(projection, oldest)->pos >
		       options->keep_bytes;
}

/*
 * Number of messages before the next snapshot that lie together in memory; 0:
 * there is no such snapshot.
 */
static unsigned count_old(const struct petal_projection *projection)
{
	uint64_t log_max = projection->options.log_max;
	uint64_t most = log_max - projection->oldest % log_max;
	uint64_t next = projection->oldest + 1;

	while (next < projection->end && !is_snapshot(projection, next))
		next++;
	if (next >= projection->end)
		return 0;
	if (most > next - projection->oldest)
		most = next - projection->oldest;
	return most < PETAL_BATCH_MAX ? (unsigned)most : PETAL_BATCH_MAX;
}

static int forget(struct petal_projection *projection)
{
	const struct petal_projection_options *options = &projection->options;
	unsigned old;
	int err = 0;

	while (err == 0 && is_too_much(projection) &&
	       (old = count_old(projection)) > 0) {
		err = options->port->forward(
			options->port_self, at(projection, projection->oldest),
			old, NULL, 0, PETAL_LEVEL_LOCAL,
			petal_clock_after_ns(petal_clock_now_ns(),
					     options->forward_timeout_ns));
		if (err == 0)
			projection->oldest += old;
	}
	/*
	 * There is no room at the moment, or a lease has ended and a new one
	 * will come.
	 */
	return err == -EAGAIN || err == -ESTALE ? 0 : err;
}

int petal_projection_turn(struct petal_projection *projection,
			  uint64_t deadline_ns)
{
	int took = take(projection, deadline_ns);
	int err = took;

	for (unsigned n = 1; err == 0 && n < TURN_MESSAGES; n++)
		err = take(projection, 0);
	if (err >= 0)
		err = forget(projection);
	/*
	 * Read everything again. That also shows the outcome of an
	 * acknowledgement.
	 */
	if (err < 0)
		petal_projection_close(projection);
	return err < 0 ? err : took;
}

int petal_projection_at(const struct petal_projection *projection,
			uint64_t version, void *ret_state)
{
	const struct petal_projection_options *options = &projection->options;
	uint64_t ordinal = projection->oldest, now;
	int err;

	while (ordinal < projection->end && !is_snapshot(projection, ordinal))
		ordinal++;
	if (ordinal == projection->end || version > projection->version)
		return -ENODATA;
	now = petal_event_of(at(projection, ordinal)).version;
	if (now > version)
		return -ENODATA;
	err = load(options, at(projection, ordinal), ret_state);
	while (err == 0 && now < version && ++ordinal < projection->end)
		err = petal_event_apply(at(projection, ordinal), options->apply,
					ret_state, &now);
	return err == 0 && now < version ? -ENODATA : err;
}
