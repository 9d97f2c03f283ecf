/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_GAPS_H
#define PETAL_FABRIC_REPLICA_ADMIN_GAPS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: gaps - an operator gives up the packs of a history that no running node has
 *
 * The primary knows these packs from its own attempts to fetch them (packs.h). The request
 * "ring-recover" visits each run of such packs, and learns its range from the heads of its two
 * neighbours. With "accept_loss", the registry gets the ring's warning (loss.h), and a second visit
 * writes the stubs (fabric/protocol/backlog/history.h). The other members fetch these like any
 * pack.
 *
 * Always true: the warning covers a pack before its stub is written.
 */

/* The lost packs of a queue's history, at the ring's primary. @queue: from 0 on; -1: all. */
uint64_t replica_gaps_count(const struct daemon_ring *ring, int queue);

/* Serves "ring-recover" for a ring with such packs. The answer may come later. */
void replica_gaps_recover(struct replica *d, struct daemon_client *client,
			  struct daemon_ring *ring, bool accept_loss);

#endif
