/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_PLACE_H
#define PETAL_FABRIC_REPLICA_ADMIN_PLACE_H

#include "fabric/replica/core/state.h"

#define DAEMON_PLACE_ANSWER_NS PETAL_MS(100)

/*
 * Whether a request to create a ring should wait a moment: for a third member, because this node
 * has just started, or for a second one, because the others have just fallen silent.
 * @is_new: this node has no ring of that name.
 */
bool replica_place_is_early(const struct replica *d, bool is_new);
/*
 * Chooses the members of a new ring, and its id unless it has one. One backup may be away.
 *
 * @ret_small: a node that the ring would need, but whose journal is too small
 *	for the ring; 0: there is none
 *
 * Return: 0, or a failure.
 */
int replica_place_ring(struct replica *d, struct petal_ring_config *config,
		       const struct daemon_placing *placing,
		       uint32_t *ret_small);

/* Gives a new ring an id, and the members and the primary of @ring. */
void replica_place_beside(const struct daemon_ring *ring,
			  struct petal_ring_config *config);
/*
 * Whether a ring that this node leads fits another node: its waiting messages into the journal, and
 * its packs onto the disk. A member needs room only for the packs that it lacks, less @lost that no
 * node has. Other primaries may choose that node at the same moment, and this node cannot know.
 */
bool replica_place_has_room(struct replica *d,
			    const struct petal_ring_config *config,
			    uint32_t node, uint64_t lost);
/* The disk space that a new member needs for a ring's packs and its reserve (space.h). */
uint64_t replica_place_disk_bytes(const struct daemon_ring *ring);
/* The space that further packs may take on this node. */
uint64_t replica_place_disk_room(struct replica *d);
/*
 * Asks all nodes how much room they have, if the ring has packs. False: their answers are still in
 * flight, so call it again in DAEMON_PLACE_ANSWER_NS. A node that has not answered counts as empty.
 */
bool replica_place_knows_room(const struct daemon_ring *ring);
/*
 * A node that could take the place of the member @leaves, if possible in a domain of its own, and
 * then one with room; 0: there is none.
 */
uint32_t replica_place_spare(struct replica *d,
			     const struct petal_ring_config *config,
			     uint32_t leaves);

#endif
