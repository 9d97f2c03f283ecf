/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_GENERATION_H
#define PETAL_FABRIC_REGISTRY_GENERATION_H

#include "fabric/registry/private.h"

/**
 * DOC: registry_generation - how the registry gets other members
 *
 * The members of one log of C-Raft never change. When the list of nodes changes
 * (nodes.h), the registry leaves its log, and the new members begin another one
 * with the keys of that moment, the base:
 *
 *    generation 1   [a][b][nodes: 1 2 3 4]           members 1 2 3
 *                               |
 *                            base.2 = all keys
 *                               v
 *    generation 2              [c][d] ...            members 1 2 3 4
 *
 * Always true:
 *
 * 1. The new list is the last entry of a log that has an effect. So all members
 *    agree on the base, because they agree on the log.
 * 2. A member takes part in a generation only with its base.
 * 3. Members of different generations exchange no messages of C-Raft. So each
 *    log is safe by itself, and so are all together.
 * 4. A voter votes in a new generation at once only if its directory remembers
 *    all of its votes. Otherwise it asks the others first, like a voter that
 *    lost its log (join.h). It may have voted in this generation already.
 *
 * When does a directory remember all votes? A voter of the first generation with
 * a log does. All others have asked, and have then applied an entry above the
 * floor. The leader of that entry knew everything that was committed, and so no
 * later generation had begun before. One of two voters has no floor after
 * the loss of its log (join.h). So this voter notes the loss in DIR/forgetful, and
 * asks in the next generation.
 *
 * An empty directory whose options name only one or two members begins a cluster
 * of its own, which knows nothing of the real one. So such a first log counts only
 * if it contains the list that has ended it. After a fetched base, the member asks.
 *
 * A member that was away does not know the new list. The others connect to it,
 * or it asks them, and they name their generation. Then it fetches the base from
 * them, and goes on there.
 *
 * Files: DIR/log has the first generation, and DIR/log.N the others. DIR/base.N
 * has the keys with which generation N begins. DIR/identity names the generation.
 * It is written last, so a crash before that leaves the old generation.
 *
 * Rejected: C-Raft's own change of members. It cannot take back a change if a snapshot has replaced
 * the previous one, and after a restart it takes an uncommitted change for committed. With a new
 * log, any number of members change in one step. Price: an election for each change.
 */

/*
 * Reads the present generation of the directory. If it is not the first one,
 * also reads its base, and replaces the members in @options by @members.
 */
int registry_generation_open(struct petal_registry *registry,
			     struct petal_registry_options *options,
			     struct petal_registry_member *members);

/* Prepares the callbacks of the transport. Called by the loop. */
void registry_generation_init(struct petal_registry *registry);

/*
 * Restores a snapshot, but keeps the list of this generation, whose addresses an
 * operator may have changed (stored.h). Called under the lock.
 */
int registry_generation_restore(struct petal_registry *registry,
				const void *bytes, size_t length);

/* Looks whether the keys end this generation. Called under the lock. */
void registry_generation_look(struct petal_registry *registry);

/* Whether @keys have the list of a later generation, behind which no command has an effect. */
bool registry_generation_is_sealed(const struct petal_registry *registry,
				   const struct petal_registry_fsm *keys);

/* Asks a member of a later generation for its base. Called by the loop. */
void registry_generation_follow(struct petal_registry *registry, uint32_t node,
				const char *address);

/* Whether C-Raft has to stop, because its log has ended. Called by the loop. */
bool registry_generation_ends(struct petal_registry *registry);

/* Begins the next generation, if C-Raft has stopped. Called by the loop. */
void registry_generation_next(struct petal_registry *registry);

/* Puts a log aside that C-Raft has closed, and forgets what belongs to it. Called by the loop. */
int registry_generation_retire(struct petal_registry *registry);

/* Frees what is left of the logs that were put aside in earlier turns of the loop. */
void registry_generation_close(struct petal_registry *registry);

#endif
