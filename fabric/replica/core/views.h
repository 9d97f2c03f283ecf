/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_VIEWS_H
#define PETAL_FABRIC_REPLICA_CORE_VIEWS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: views - what the primary of a ring knows about the ring's members
 *
 * Only the primary knows whether a member has all records and counts. An operator may ask any
 * node, and stops the next one if all members are in. So a node asks the primaries of its rings
 * before it answers:
 *
 *    process -- "rings", ask_primaries --> this node -- MEMBERS ---------> node that leads rings
 *            <------------- at_primary --            <- MEMBERS_ANSWER --
 *
 * A member is in when both its memory and its disk have all records that the primary had accepted
 * when the member joined, and the registry names both. Later records do not matter, so a ring under
 * load stays whole. A member whose disk has failed is in by its memory, and its disk has a view of
 * its own.
 *
 * A question is named by the time at which it was asked. Nothing is remembered for the next one,
 * because a member may have ended since.
 *
 * Rejected: comparing the members' incarnations with the registry, because a member with its old
 * incarnation may still lack records.
 */

/* How this node sees a member of a ring that it leads. */
enum daemon_view replica_views_see(const struct replica *d,
				   const struct daemon_ring *ring, unsigned i);

enum daemon_view_disk replica_views_see_disk(const struct replica *d,
					     const struct daemon_ring *ring,
					     unsigned i);

/* Bytes that the disk of a member still has to write before it is in. */
uint64_t replica_views_unwritten(const struct daemon_ring *ring, unsigned i);

/* Asks each node that leads a ring, at d->now_ns. */
void replica_views_ask(struct replica *d);

/* The same, but only for the rings that are awake, or watch their memory. */
void replica_views_ask_active(struct replica *d);

/* Whether all who were asked then have answered, or are gone. */
bool replica_views_are_told(const struct replica *d, uint64_t asked_ns);

/* How the primary of a ring sees a member, by its answer to a question of that time or later. */
enum daemon_view replica_views_told(const struct replica *d,
				    const struct daemon_ring *ring, unsigned i,
				    uint64_t asked_ns);

enum daemon_view_disk replica_views_told_disk(const struct replica *d,
					      const struct daemon_ring *ring,
					      unsigned i, uint64_t asked_ns);

/*
 * Whether all members have all packs, so that they need none of a node that has left the ring.
 * Return: 1; 0; -EAGAIN: the primary has not answered a question of that time or later.
 */
int replica_views_told_packs(const struct replica *d,
			     const struct daemon_ring *ring, uint64_t asked_ns);

/* "in", "catching up" or "away"; NULL: nobody has said. */
const char *replica_views_name(enum daemon_view view);

/* "in", "catching up" or "failed"; NULL: nobody has said. */
const char *replica_views_disk_name(enum daemon_view_disk view);

/* A question of another node, and an answer. */
void replica_views_asked(struct replica *d, uint32_t peer, uint64_t asked_ns);
void replica_views_heard(struct replica *d, uint32_t peer, uint64_t asked_ns,
			 const struct daemon_views *views, unsigned count);

#endif
