/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_SPACE_H
#define PETAL_FABRIC_REPLICA_STORAGE_SPACE_H

#include "fabric/replica/core/state.h"
#include "shm/clock.h"

/**
 * DOC: space - reserves the disk space with which the journal frees its own
 *
 * Always true: the space that is needed to free space is reserved beforehand. The reserve is in the
 * file of the bases (fabric/journal/bases.h), and follows the present size of each ring. Before a
 * ring is created, grows or moves, each member that it concerns allocates the further space, or
 * refuses. So a full disk stops no ring that a node has agreed to.
 * Checked by tests/unit/fabric/brim_test.c.
 *
 * A node may still lack a part of its reserve: after an upgrade, if it was away when it was asked,
 * or if it takes the place of a lost member. It then gives its rings a quota
 * (fabric/protocol/replication/quota.h), which keeps the rest of the space for takers.
 */

/* Sets the reserve, and logs a full disk. Call it in each round. */
void replica_space_look(struct replica *d);
/*
 * Reserves the space for a ring, and then answers the question ROOM: with claim->answer, or with
 * -ENOSPC. Without a ring, or if claim->answer is an error, the answer goes at once.
 */
void replica_space_claim(struct replica *d, const struct daemon_claim *claim);
/*
 * Asks the members of a new ring or epoch whether they have memory and disk space for it.
 * The swap waits for their answers, for a second at most.
 */
void replica_space_ask(struct replica *d, struct daemon_swap *swap,
		       const struct petal_ring_config *config);
/* Gives the answers that are known. Call it after each poll of the journal. */
void replica_space_answer(struct replica *d);
/* The size of a journal that limits no ring. */
#define DAEMON_SPACE_JOURNAL_MIB 65
/* Measures the journal for its quota. */
struct petal_quota_journal replica_space_load(struct replica *d);
/* Whether the disk has room for the ring's unfinished records once more. */
bool replica_space_has_room(const struct daemon_ring *ring);
/* The name of the ring that has the journal's oldest batch; "": none. */
const char *replica_space_oldest(const struct replica *d);

/* Only then is there a load, which any step of a ring may change. */
bool replica_space_lacks_reserve(const struct replica *d);

#endif
