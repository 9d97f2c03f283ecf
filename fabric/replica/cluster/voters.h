/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CLUSTER_VOTERS_H
#define PETAL_FABRIC_REPLICA_CLUSTER_VOTERS_H

#include "fabric/registry/nodes.h"

/**
 * replica_voters_replace() - make the next list, in which another node has a lost voter's vote
 * @lost: a voter that is not up
 * @up: for each number, whether that node is up
 * @fit: for each number, whether that node is healthy enough to get a vote
 *
 * The vote goes to the domain with the fewest. In a cluster of three domains or more, no domain
 * gets half of the votes by this. So the registry survives the loss of any domain as soon as the
 * lost nodes are back. They then ask for votes (petal_nodes_vote()), which evens the spread out.
 *
 * Always true: the next list has as many voters, and one more of them is up. No I/O, and no clock.
 *
 * Return: the new voter; 0: there is none, and the list has not changed.
 */
uint32_t replica_voters_replace(struct petal_nodes *list, uint32_t lost,
				const bool up[PETAL_MEMBER_NODE_MAX + 1],
				const bool fit[PETAL_MEMBER_NODE_MAX + 1]);

#endif
