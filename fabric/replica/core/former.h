/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_FORMER_H
#define PETAL_FABRIC_REPLICA_CORE_FORMER_H

#include "fabric/replica/core/state.h"

/**
 * DOC: former - a replaced member keeps its log until the new member has the log on disk
 *
 * Node d replaces node c. One entry of the ring's value in the registry changes:
 *
 *                       node   inc           disk
 *    before             c      c's memory    c's journal
 *    during the copy    d      "none"        "c/START OF c'S DISK/START OF c'S INC"
 *    afterwards         d      d's memory    d's journal
 *
 * During the copy, c is the former member, and keeps its log (retain.h). No level counts d, because
 * the registry names neither its memory nor its disk (I10). So the entry may go back to its first
 * state at any time. Node c is then like a member that was away meanwhile. The other members bring
 * c back if the ring loses its primary (failover.c). One compare-and-swap names both the memory and
 * the disk of d, and so ends the copy (ports.c).
 *
 * The registry may name d's memory alone: d's disk has failed, or d still lacks packs and no other
 * backup counts, or an operator has accepted a loss.
 * Node c still keeps its log and its packs then. But c lacks records that were acknowledged with
 * d's memory, so c can come back only with its disk.
 *
 * The note is in the key "disk".
 *
 * The functions do no I/O.
 *
 * Price: mem3 and disk3 wait during a move. Rejected: a fourth member during the copy, because a
 * ring's memory has lines for three.
 */

/* The disk of a member that was away when the ring was created. Its inc is "none". */
#define DAEMON_FORMER_NEVER "never"

/* Whether no node has ever counted in the place of member @i. */
bool replica_former_is_vacant(const struct petal_ring_config *config,
			      unsigned i);

/* The node that keeps its log for member @i; 0: there is none. */
uint32_t replica_former_of(const struct petal_ring_config *config, unsigned i);

/* The index of the member for which @node keeps its log, or -ENOENT. */
int replica_former_find(const struct petal_ring_config *config, uint32_t node);

/*
 * Whether member @i of a ring that this node leads still lacks packs, and has a former member. That
 * one may have the last good copy, and would delete it if the registry named the disk of @i.
 */
bool replica_former_has_to_stay(const struct daemon_ring *ring, unsigned i);

/* Whether @disk is the journal with which the former member left the place @i. */
bool replica_former_has_disk(const struct petal_ring_config *config, unsigned i,
			     const char *disk);

/*
 * Gives the place of member @i to @node. If that member has a former member, this one stays the
 * former member. If @node is the former member, it gets its votes back.
 */
void replica_former_replace(const struct replica *d,
			    struct petal_ring_config *config, unsigned i,
			    uint32_t node);

/*
 * The index of a member whose former member is up, and can take its place back with a vote; or
 * -ENOENT. A member whose memory counts, and may still exist, keeps its place.
 */
int replica_former_ready(const struct replica *d,
			 const struct petal_ring_config *config);

#endif
