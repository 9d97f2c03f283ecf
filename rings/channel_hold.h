/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_HOLD_H
#define PETAL_RINGS_CHANNEL_HOLD_H

#include "rings/channel.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: channel_hold - messages that outlive the next receive or the close, for language bindings
 *
 * A receiver has one unconfirmed message at a time. If concurrent tasks share the receiver, it puts
 * the message of one task on hold before it receives for another. A message on hold stays in the
 * channel, and is delivered again with @again set if the program dies. Each such message takes one
 * of the upper 128 seats for readers.
 *
 * Concurrency: these calls count as calls of their channel. They exist since 0.4.0.
 */

#define PETAL_CHANNEL_HOLDS_MAX 128u

struct petal_channel_holds;

/**
 * petal_channel_hold() - RECEIVE: leave the last message or batch unconfirmed when it is finished
 * @holds: the holds of this channel; NULL before the first call
 *
 * The program's next call must release the message, whose bytes are no longer valid. A message with
 * @in_buffer stays valid, and may be kept instead.
 *
 * Return: the number of the hold, from 0.
 * -EINVAL: there is no unfinished message, or the role is not RECEIVE.
 * -EUSERS: too few seats are free.
 * Other errors are those of petal_channel_open_with().
 */
int petal_channel_hold(struct petal_channel *channel,
		       struct petal_channel_holds **holds);

/**
 * petal_channel_unhold() - end a hold
 * @finish: true: confirm the message; false: deliver it again, to any receiver
 *
 * Return: 0; -EINVAL: there is no such hold.
 */
int petal_channel_unhold(struct petal_channel *channel,
			 struct petal_channel_holds *holds, uint32_t number,
			 bool finish);

/**
 * petal_channel_redeliver() - RECEIVE: let go of the last message or batch without confirming it
 *
 * Its bytes are no longer valid. It is delivered again with @again set, before the later messages
 * of its sender, to this receiver or to the one that follows it. Since 0.6.0.
 *
 * Return: 0; -EINVAL: there is no unfinished message, or the role is not RECEIVE.
 */
int petal_channel_redeliver(struct petal_channel *channel);

/** petal_channel_holds_free() - before the close: deliver all messages on hold again */
void petal_channel_holds_free(struct petal_channel_holds *holds);

/**
 * petal_channel_detach() - RECEIVE, SUBSCRIBE: as petal_channel_leave(), but kept messages stay
 * @kept: all kept messages that have @in_buffer set
 *
 * A private copy takes the place of each buffer, at the same address, so other threads may read it
 * meanwhile. All kept messages stay valid until petal_channel_close().
 *
 * Return: 0. After an error, the program still has its seat, and may only release and close.
 * -ENOMEM: there is no memory for a copy.
 * -EOPNOTSUPP: a buffer lies in reserved huge pages or on a device.
 * -EINVAL: the program has another role.
 */
int petal_channel_detach(struct petal_channel *channel, bool finish,
			 const struct petal_channel_message *kept,
			 uint32_t count);

#ifdef __cplusplus
}
#endif

#endif
