/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_PLACE_H
#define PETAL_FABRIC_REPLICA_PLACE_H

#include "fabric/replica/state.h"

/*
 * Whether a request to create a ring should wait a moment: for a third member, because this node
 * has just started, or for a second one, because the others have just fallen silent.
 * @is_new: this node has no ring of that name.
 */
bool daemon_place_is_early(const struct replica *d, bool is_new);
/*
 * Chooses the members of a new ring, and its id unless it has one. One backup may be away.
 *
 * @ret_small: a node that the ring would need, but whose journal is too small
 *	for the ring; 0: there is none
 *
 * Return: 0, or a failure.
 */
int daemon_place_ring(struct replica *d, struct petal_ring_config *config,
		      const struct daemon_placing *placing,
		      uint32_t *ret_small);

/* Gives a new ring an id, and the members and the primary of @ring. */
void daemon_place_beside(const struct daemon_ring *ring,
			 struct petal_ring_config *config);
/*
 * Whether the journal of another node has room for the waiting messages of a ring that this node
 * leads. Other primaries may choose that node at the same moment, and this node cannot know.
 */
bool daemon_place_has_room(const struct replica *d,
			   const struct petal_ring_config *config,
			   uint32_t node);
/*
 * A node that could take the place of the member @leaves, if possible in a domain of its own, and
 * then one with room; 0: there is none.
 */
uint32_t daemon_place_spare(struct replica *d,
			    const struct petal_ring_config *config,
			    uint32_t leaves);

#endif
