/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_TAILS_H
#define PETAL_FABRIC_REPLICA_EPOCH_TAILS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: tails - a node serves the readers of its copy of a ring (fabric/log/tail.h)
 *
 * A reader gets the log and one eventfd, which all readers of the slot share. It counts until its
 * connection or the epoch ends. A backup with readers says so in a word beside its
 * acknowledgement, and the primary then writes it a line whenever more of its log is visible.
 * Rings without readers pay nothing.
 */

/* Serves the request "ring-tail". @ring may be NULL. */
void replica_tails_open(struct replica *d, struct daemon_client *client,
			struct daemon_ring *ring);

/* The client's connection has ended. */
void replica_tails_leave(struct replica *d, struct daemon_client *client);

/* Call it after each step of a slot. */
void replica_tails_step(struct daemon_ring *ring);

/* A primary with ring->tails.is_shown calls this when more of its log may be visible. */
void replica_tails_show(struct daemon_ring *ring);

/* Whether a backup has got a line since its last step. */
bool replica_tails_news(const struct daemon_ring *ring);

/* Sends the readers away, before the slot's memory is closed. */
void replica_tails_close(struct daemon_ring *ring);

#endif
