/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_CHANNEL_SMALL_H
#define PETAL_BENCH_CHANNEL_SMALL_H

#include "bench/channel_leg.h"
#include "bench/method/payload.h"

/* Small messages through a bare pipe, filled and checked in place. The sequence 0 is the end. */

#define CHANNEL_END 1 /* the result of receiving the last, empty message */

ALWAYS int bare_send(struct channel_leg *leg, uint64_t sequence)
{
	void *room;

	while (petal_pipe_claim(&leg->pipe_out, CHANNEL_SMALL, &room) != 0)
		;
	petal_payload_fill(room, CHANNEL_SMALL, sequence);
	petal_pipe_publish(&leg->pipe_out, sequence ? CHANNEL_SMALL : 0, 0);
	return 0;
}

ALWAYS int small_check(const void *bytes, uint32_t length, uint64_t sequence)
{
	if (length != CHANNEL_SMALL)
		return length == 0 ? CHANNEL_END : -EBADMSG;
	return petal_payload_check(bytes, CHANNEL_SMALL, sequence);
}

ALWAYS int bare_receive(struct channel_leg *leg, uint64_t sequence)
{
	struct petal_pipe *pipe = &leg->pipe_in;
	struct petal_pipe_view view;
	int result;

	while (petal_pipe_peek(pipe, petal_pipe_pos(pipe), &view) != 0)
		;
	result = small_check(view.bytes, view.length, sequence);
	petal_pipe_release(pipe, view.end);
	return result;
}

/* The same work through a queue or a broadcast. */

ALWAYS int small_send(struct channel_leg *leg, uint64_t sequence)
{
	void *room;
	int err;

	if (sequence == 0)
		return petal_channel_send(leg->out, "", 0,
					  PETAL_CHANNEL_FOREVER);
	err = petal_channel_claim(leg->out, CHANNEL_SMALL,
				  PETAL_CHANNEL_FOREVER, &room);
	if (err < 0)
		return err;
	petal_payload_fill(room, CHANNEL_SMALL, sequence);
	petal_channel_publish(leg->out);
	return 0;
}

ALWAYS int small_receive(struct channel_leg *leg, uint64_t sequence)
{
	struct petal_channel_message message;
	int err = petal_channel_next(leg->in, &message, PETAL_CHANNEL_FOREVER);

	return err < 0 ? err
		       : small_check(message.bytes, message.length, sequence);
}

#endif
