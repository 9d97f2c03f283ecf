/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CLUSTER_NODES_H
#define PETAL_FABRIC_REPLICA_CLUSTER_NODES_H

#include "fabric/registry/nodes.h"
#include "fabric/replica/core/state.h"

/* A voter is replaced after so many times member_out_ms, because that costs an election. */
#define DAEMON_NODES_VOTER_OUTS 4u

/*
 * Reads the present list of nodes, and its version. If the nodes have never
 * changed, it is the list of petald.conf, with version 0.
 *
 * Return: 0; or the error of petal_nodes_parse().
 */
int replica_nodes_read(struct replica *d, struct petal_nodes *ret_list,
		       uint64_t *ret_version);
/* Whether enough voters of a list are up. */
bool replica_nodes_have_majority(const struct replica *d,
				 const struct petal_nodes *list);
/* Takes over the list in the registry, if it is a new one. */
void replica_nodes_look(struct replica *d);
/* Asks for a vote, if this node should have one by now. The leader replaces a lost voter. */
void replica_nodes_step(struct replica *d);
uint64_t replica_nodes_due_ns(const struct replica *d);
/*
 * Proposes the next list to the registry.
 *
 * @version: of the list before
 *
 * Return: 0; the error of petal_nodes_encode(); -EAGAIN: too many changes are
 * under way.
 */
int replica_nodes_propose(struct replica *d, const struct petal_nodes *list,
			  uint64_t version,
			  void (*done)(struct replica *d,
				       const struct daemon_swap *swap,
				       int status),
			  struct daemon_swap **ret_swap);

#endif
