/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_HISTORY_H
#define PETAL_FABRIC_REPLICA_ADMIN_HISTORY_H

#include "fabric/config/shape.h"
#include "fabric/replica/core/state.h"

/**
 * DOC: history - the requests for histories, at a ring's primary
 *
 * petald(8) describes "queue-keep", "queue-follow" and "history-read". The answer to a read has a
 * descriptor: that of a pack, or of memory with some messages of the tail in the same format. The
 * program reads and checks the bytes itself, and the packs' thread opens the files. So a reader
 * costs the loop a few requests for each pack, and no wait.
 *
 * A pack that is missing or damaged here comes from another member, and replaces this node's copy.
 */

/* These two return 0 when the change is complete; -EAGAIN: ask again; or another error. */
int replica_history_keep(struct daemon_ring *ring, const json_t *request,
			 char why[PETAL_SHAPE_WHY]);
int replica_history_follow(struct daemon_ring *ring, const json_t *request,
			   char why[PETAL_SHAPE_WHY]);

/* @ring may be NULL. The answer may come later. */
void replica_history_read(struct replica *d, struct daemon_client *client,
			  struct daemon_ring *ring, const json_t *request);

/* The parts of a read that a peek (peek.h) shares. */

struct daemon_task;

/* Begins a task's read here, or at another member. Returns 0, -EAGAIN or -ENOMEM. */
int replica_history_read_pack(struct replica *d, const struct daemon_ring *ring,
			      struct daemon_task *task, bool is_far);
/* Answers with a copy of @pack; NULL: with the end. After an error, the client has no answer. */
int replica_history_answer(struct replica *d, const struct daemon_ring *ring,
			   struct daemon_client *client, uint64_t after,
			   const struct petal_pack *pack);

#endif
