/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_VOTES_H
#define PETAL_FABRIC_REPLICA_EPOCH_VOTES_H

#include "fabric/replica/core/state.h"

/*
 * Whether this node misses the ring's primary: it is away, or it came back
 * without the memory of this epoch.
 */
bool replica_votes_misses_primary(const struct replica *d,
				  const struct daemon_ring *ring);
/*
 * Whether the ring is recovered from logs that may lack acknowledged records.
 */
bool replica_votes_may_lose(const struct petal_ring_config *config);
/* By what a member may vote in this epoch: its memory, its disk, or nothing. */
enum petal_failover_voice replica_votes_of(const struct daemon_ring *ring,
					   unsigned member);
/* Counts the members that may vote by @least, or by more. */
unsigned replica_votes_count(const struct daemon_ring *ring,
			     enum petal_failover_voice least);
/*
 * How many acknowledged records the log of member @best may lack, at most; or
 * PETAL_FAILOVER_UNKNOWN.
 */
uint64_t replica_votes_lost(const struct daemon_ring *ring, unsigned best);
/* Whether disks in doubt leave open that the heir's answers have all records at disk2. */
bool replica_votes_are_doubted(const struct daemon_ring *ring);
/* The member for whose answer the heir waits because of that; or -ENOENT. */
int replica_votes_third(const struct daemon_ring *ring);
/* Whether a member whose log ends at @end can tell how far the memory of its place has come. */
bool replica_votes_knows_place(const struct daemon_ring *ring, unsigned member,
			       const struct petal_record_cursor *end);
/* Whether the epoch is recovered from disks. */
bool replica_votes_from_disks(const struct petal_ring_config *config);
/*
 * Counts the members whose memory may have more records than any two disks. It
 * counts none if their memory was restored from disks, or if the ring
 * acknowledges nothing before two disks have it.
 */
unsigned replica_votes_memories(const struct daemon_ring *ring);
/* Whether a log that ends at @end has every acknowledged record. */
bool replica_votes_has_all(const struct daemon_ring *ring,
			   const struct petal_record_cursor *end,
			   enum petal_failover_voice voice);
/*
 * The member that has never counted, if this member's log has every acknowledged record for that
 * reason; or -ENOENT.
 */
int replica_votes_vacancy(const struct daemon_ring *ring,
			  enum petal_failover_voice voice);
/*
 * The member that is away, and without which the two others cannot go on; or
 * -ENOENT.
 *
 * Ask it only for a ring without a primary. A node that sees no other member
 * cannot know, and gets -ENOENT.
 */
int replica_votes_awaited(const struct daemon_ring *ring);
/*
 * Notes for the failover whose memory is there. A member calls it in each step.
 */
void replica_votes_note(struct daemon_ring *ring);
/*
 * Whether this node's disk may lack records that others acknowledged without
 * it.
 */
bool replica_votes_is_late(const struct daemon_ring *ring);
/* Whether the members that began this epoch may be too few to open it. */
bool replica_votes_needs_more(const struct daemon_ring *ring);

#endif
