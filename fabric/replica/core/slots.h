/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_SLOTS_H
#define PETAL_FABRIC_REPLICA_CORE_SLOTS_H

#include "fabric/replica/core/state.h"

/* Whether this is the newest slot of a ring that was not deleted. */
static inline bool replica_slots_is_current(const struct daemon_ring *ring)
{
	return ring->used && !ring->closing && !ring->superseded;
}

/*
 * The place of a key in a table of hints. A hint says where the last search for this key has ended.
 * Each search checks its hint, so nobody has to keep the hints right.
 */
static inline unsigned replica_slots_hint(uint64_t key)
{
	return (unsigned)(key * UINT64_C(0x9e3779b97f4a7c15) >>
			  (64 - DAEMON_HINT_BITS));
}

/* The current slot of a ring, or NULL. */
struct daemon_ring *replica_slots_find(struct replica *d, const char *name);
struct daemon_ring *replica_slots_by_id(struct replica *d, uint64_t id);

/* The slot from whose memory the journal writes this ring, or NULL. */
struct daemon_ring *replica_slots_journaled(struct daemon_ring *ring);

/* Whether there are as many rings as a cluster may have. */
bool replica_slots_full(const struct replica *d);

/* The number of rings. */
unsigned replica_slots_rings(const struct replica *d);

/* The memory that a member needs for the ring while it is empty. */
uint64_t replica_slots_bytes(const struct petal_ring_config *config);

/* An answer to ROOM: the memory is there, but the ring would exceed this node's ring_memory. */
#define DAEMON_SLOTS_OVER_BUDGET 2
/* Whether the rings that size themselves stay within ring_memory, if one of them grows. */
bool replica_slots_may_grow(const struct replica *d, uint64_t id,
			    uint64_t data_bytes);
/* The part of replica_room_check() that concerns memory. @resized may be NULL. */
int replica_slots_have_memory(struct replica *d, uint64_t bytes,
			      const struct daemon_ring *resized);

/*
 * Twice the size of the largest ring that this node takes. Only a journal that is too small for the
 * longest record limits a ring. Otherwise it is UINT32_MAX.
 */
uint32_t replica_slots_journal_kib(const struct replica *d);

/* Finds the entry of a ring in the table of disks.h. NULL: the ring has none. */
struct daemon_disk *replica_slots_disk(struct replica *d, uint64_t id);

/* Returns the import with which the ring's epoch begins; or NULL. */
const struct daemon_import *
replica_slots_import(const struct daemon_ring *ring);

/* Returns the shard that has given its lanes to @child, if their split is unfinished; or NULL. */
struct daemon_ring *replica_slots_parent(const struct daemon_ring *child);

/* Whether this heir is the child of a split, and follows its own empty log. */
bool replica_slots_may_take_cut(const struct daemon_ring *ring);

/* Whether this node is the primary, and has dispatched all older epochs. */
bool replica_slots_is_open(const struct daemon_ring *ring);

#endif
