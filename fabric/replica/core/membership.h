/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_MEMBERSHIP_H
#define PETAL_FABRIC_REPLICA_CORE_MEMBERSHIP_H

#include "fabric/replica/core/state.h"

/* Whether this node is a member of a ring, as its registry says. */
enum daemon_tie {
	DAEMON_TIE_NONE,   /* there is no such ring */
	DAEMON_TIE_LOST,   /* the ring goes on without this node */
	DAEMON_TIE_MEMBER, /* or a former member, which keeps its log */
};

enum daemon_tie replica_tie_of(struct replica *d, uint64_t id);

/*
 * Whether the registry has made this node a member again, after the epoch of @ring. A slot stays
 * in an old epoch while the memory of the next one is made.
 */
bool replica_tie_is_back(const struct daemon_ring *ring);

/* Reads a ring's value by its name. False: there is none. */
bool replica_tie_read(struct replica *d, const char *name,
		      struct petal_ring_config *ret_config);

/* Finds a ring that has @node as a member or as a former member. False: there is none. */
bool replica_tie_find(struct replica *d, uint32_t node,
		      struct petal_ring_config *ret_config);

/*
 * The registry's leader has deleted a ring by @revision. Our own registry may stand still, because
 * its disk hangs or has failed. Until it has that revision, its value of the ring does not count.
 */
void replica_tie_note_deleted(struct replica *d, uint64_t id,
			      uint64_t revision);
bool replica_tie_is_deleted(const struct replica *d, uint64_t id);

/*
 * A deleted key has the version 0 again, so a repeated creation would bring its ring back. Each
 * node therefore remembers the last rings that it has met, until it ends.
 */
void replica_tie_note_birth(struct replica *d,
			    const struct petal_ring_config *config);
/* Whether it has met a ring of this name: the one with @id, or any that was new after @since_ns. */
bool replica_tie_was_born(const struct replica *d, const char *name,
			  uint64_t id, uint64_t since_ns);

#endif
