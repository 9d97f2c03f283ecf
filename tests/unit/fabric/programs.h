/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_PROGRAMS_H
#define PETAL_TESTS_UNIT_FABRIC_PROGRAMS_H

/**
 * DOC: programs - a producer and a taker that call fabric/ring.h, beside a simulated primary
 *
 * The actors of tests/sim/trio.h ignore the limits of a ring. These programs meet them, as real
 * ones do. They read the real clock, so a lease lasts for longer than any test.
 */

#include <sys/eventfd.h>
#include <unistd.h>

#include "fabric/ring/private.h"
#include "tests/unit/fabric/primary.h"

#define OTHER 2u /* the second queue */

struct programs {
	struct duo duo;
	struct petal_ring producer, taker;
	uint8_t *bytes; /* room for the longest message */
};

static inline struct petal_ring program_of(const struct trio_actor *actor)
{
	struct petal_ring ring = {
		.log = actor->log,
		.shown = actor->log.segment,
		.owner = actor->owner,
		.session = actor->session,
		.bell_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
	};

	ring_copies_open(&ring);
	return ring;
}

static inline struct programs *programs_open(uint64_t data_bytes)
{
	struct programs *f = calloc(1, sizeof(*f));
	struct trio_options o = duo_options(PETAL_S(86400));

	o.data_bytes = data_bytes;
	o.slots = 1024;
	duo_open(&f->duo, &o);
	duo_link(&f->duo);
	f->duo.t.stream = true;
	f->producer = program_of(&f->duo.source);
	f->taker = program_of(&f->duo.worker);
	f->bytes = calloc(1, data_bytes / 4);
	return f;
}

static inline void programs_close(struct programs *f)
{
	ring_copies_close(&f->producer);
	ring_copies_close(&f->taker);
	close(f->producer.bell_fd);
	close(f->taker.bell_fd);
	duo_close(&f->duo);
	free(f->bytes);
	free(f);
}

/* Lets a millisecond pass. */
static inline void programs_tick(struct programs *f)
{
	f->duo.t.now_ns += PETAL_MS(1);
	trio_rest(&f->duo.t);
}

/* Puts a message whose bytes all are @fill. The primary makes no step. */
static inline int programs_publish(struct programs *f, uint32_t queue,
				   uint32_t length, uint8_t fill)
{
	struct petal_ring_ticket ticket;

	memset(f->bytes, fill, length);
	return petal_ring_publish(&f->producer, queue, f->bytes, length,
				  &ticket);
}

/* The same, but waits up to 20 ms for room, and then until the message is visible. */
static inline int programs_put(struct programs *f, uint32_t queue,
			       uint32_t length, uint8_t fill)
{
	int err = -EAGAIN;

	for (unsigned i = 0; i < 20 && err == -EAGAIN; i++) {
		err = programs_publish(f, queue, length, fill);
		programs_tick(f);
	}
	return err;
}

/* Acknowledges a message, and puts a result of @length bytes unless @queue is 0. */
static inline int programs_pass(struct programs *f,
				const struct petal_message *message,
				uint32_t queue, uint32_t length)
{
	const struct petal_output result = { .queue = queue,
					     .length = length,
					     .bytes = f->bytes };
	struct petal_ring_ticket ticket;
	int err = -EAGAIN;

	for (unsigned i = 0; i < 20 && err == -EAGAIN; i++) {
		err = petal_ring_pass(&f->taker, message, 1, &result,
				      queue != 0, 0, &ticket);
		programs_tick(f);
	}
	return err;
}

static inline struct petal_message programs_take(struct programs *f,
						 uint32_t queue)
{
	struct petal_message message;

	assert_ok(petal_ring_take(&f->taker, queue, 0, &message));
	return message;
}

#endif
