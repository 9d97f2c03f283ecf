/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_OLD_CALLS_H
#define PETAL_RINGS_CHANNEL_OLD_CALLS_H

#include "rings/channel.h"
#include "shm/atomic.h"

/**
 * DOC: old - send and receive on a queue of layout 1, which release 0.2.0 has created
 *
 * With this code, unread messages stay, and senders need not wait until they have been read. It
 * creates no channel. The calls behave like those of rings/channel.h, with the limits of that
 * release: 64 senders, one receiver, and no buffers. Broadcasts and requests do not outlive their
 * programs, so their files are only removed.
 */

struct old_channel;

/* Whether a segment is a channel of layout 1. */
bool old_channel_is_one(int fd);
/* Removes a channel without programs and unread messages. Return: whether it is gone. */
bool old_channel_sweep(const char *name);
/* A wait ends when *@interrupt is set. Return: -ESTALE: it is gone; -PETAL_EVERSION: no queue. */
int old_channel_open(const char *name, enum petal_channel_role role, bool spin,
		     struct petal_u32 *interrupt,
		     struct old_channel **ret_channel);
int old_channel_send(struct old_channel *channel, const void *bytes,
		     uint32_t length, uint64_t timeout_ns);
int old_channel_claim(struct old_channel *channel, uint32_t length,
		      uint64_t timeout_ns, void **ret_bytes);
void old_channel_publish(struct old_channel *channel);
int old_channel_next(struct old_channel *channel,
		     struct petal_channel_message *ret_message,
		     uint64_t timeout_ns);
int old_channel_release(struct old_channel *channel);
int old_channel_fd(struct old_channel *channel);
void old_channel_leave(struct old_channel *channel, bool finish);
void old_channel_free(struct old_channel *channel);

#endif
