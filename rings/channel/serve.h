/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_SERVE_H
#define PETAL_RINGS_CHANNEL_SERVE_H

#include "rings/channel.h"

/*
 * For a server that has a descriptor, after -ENOBUFS from an answer. While @wants is true, the
 * descriptor also becomes readable when a caller frees an answer. Try the answer again after this
 * call, and after each petal_channel_next() that has returned -ETIMEDOUT. Dead callers wake
 * nobody, so also try twice a second.
 *
 * Return: whether the wish has changed. Callers read it without a fence, so one may miss a new
 * wish. The server should therefore try once more a moment later.
 */
bool channel_server_want_room(struct petal_channel *channel, bool wants);

/* Prepares the descriptor as -ETIMEDOUT does, for a server that takes no request at the moment. */
void channel_server_arm(struct petal_channel *channel);

#endif
