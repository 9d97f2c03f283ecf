/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_INPUT_H
#define PETAL_ACTORS_INPUT_H

#include "actors/sched.h"
#include "rings/channel.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: input - a channel as the input of an actor, for senders in C, C++, Rust and Python
 *
 *    sender, publisher or caller ==> channel ==> input ---> inbox of the actor
 *
 * An input is an actor that reads a channel (rings/channel.h), and passes each message on in place.
 * So the behaviour needs no change: it gets a message, or a request that it answers by
 * petal_sched_answer(). It may also forward either one, or return PETAL_ACTOR_LATER.
 *
 *    role         the actor gets
 *    RECEIVE      one message at a time. It is confirmed when the last behaviour is done with it.
 *    SUBSCRIBE    one message at a time
 *    SERVE        up to 1024 requests at a time, each with its caller's deadline
 *
 * The bytes are copied only by petal_sched_keep(), and for another process. An answer is copied
 * into the channel, and its type is dropped. If the behaviour crashes in its last try, the message
 * counts as done, and a caller gets -ENODATA. A message that is forwarded to another process counts
 * as done once it has left this one.
 *
 * The input ends with its actor, or after petal_sched_end() for its own address. If the actor has a
 * name in a supervision tree, the input outlives restarts, and repeats the messages that were not
 * handled, in their order. An error of the channel, such as -EIDRM, also ends it, and is the reason
 * that its monitors get.
 *
 * Backpressure: while callers have not taken so many long answers that the channel has no room for
 * another (-ENOBUFS), the input keeps that answer until there is room, or until its deadline. Short
 * answers go on meanwhile, and the wait takes no CPU.
 *
 * Crash: when the input or its process ends, unconfirmed messages and unanswered requests stay in
 * the channel for the next reader. The actor's end and petal_sched_close() lose no answer, except
 * that the close leaves a request unanswered if the channel has no room for its answer.
 *
 * All of this is new in 0.4.0.
 */

/**
 * petal_sched_listen() - open a channel, and give its messages to an actor
 * @name, @role, @setup: as for petal_channel_open_with(). The role is PETAL_CHANNEL_RECEIVE,
 *	PETAL_CHANNEL_SUBSCRIBE or PETAL_CHANNEL_SERVE
 * @to: an actor of this process
 * @type: the type of its messages
 * @ret_input: the address of the input, which is also the sender of the messages; may be NULL
 *
 * The scheduler must have threads. For NAME@NODE the open may wait, so a behaviour should not make
 * such a call.
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL          the role or @type is wrong, or the scheduler has no threads
 *    -EXDEV           @to is in another process
 *    -ESRCH           @to has ended
 *    another error    an error of petal_sched_spawn(), petal_channel_fd() or
 *                     petal_channel_open_with()
 */
int petal_sched_listen(struct petal_sched *sched, const char *name,
		       enum petal_channel_role role,
		       const struct petal_channel_setup *setup,
		       struct petal_address to, uint32_t type,
		       struct petal_address *ret_input);

/**
 * petal_sched_origin() - get what the channel says about the present message
 *
 * Only a behaviour may call this function, for example for the fields @peer, @again and @lost.
 *
 * Return: the message, valid until the behaviour returns or forwards it; NULL: it is from no input.
 */
const struct petal_channel_message *
petal_sched_origin(const struct petal_sched *sched);

#ifdef __cplusplus
}
#endif

#endif
