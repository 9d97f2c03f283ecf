/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CLUSTER_PEERS_H
#define PETAL_FABRIC_REPLICA_CLUSTER_PEERS_H

#include "fabric/replica/core/state.h"

/* So long after the start, the log names the nodes that have not come. */
#define DAEMON_PEERS_MISSING_NS PETAL_S(2)

void replica_peers_start(struct replica *d);
void replica_peers_step(struct replica *d);
uint64_t replica_peers_next_ns(const struct replica *d);
/*
 * Tells the membership (topology/member.h) of an event, and does what it asks
 * for.
 */
void replica_peers_event(struct replica *d, enum petal_member_event_type type,
			 uint32_t node, int status);
/* Adds a node to the membership, or changes its address. */
int replica_peers_put(struct replica *d, const struct petal_member_node *node);
/* Removes a node from the membership. */
void replica_peers_remove(struct replica *d, uint32_t node);
/*
 * Whether a node that has connected does not belong to the cluster. If the nodes of
 * the cluster have changed, it is told so, and its next message ends the connection.
 */
bool replica_peers_is_stranger(const struct replica *d, uint32_t peer);
/* The cluster does not have this node any more, so petald ends. */
void replica_peers_removed(struct replica *d);
/* Checks the identity that a peer claims. False: the connection has to end. */
bool replica_peers_greeted(struct replica *d, uint32_t peer,
			   const struct daemon_hello *hello);
/* Whether the peer speaks our version of the messages. If not, it is refused. */
bool replica_peers_speaks(struct replica *d, uint32_t peer,
			  const struct daemon_about *about);
#define DAEMON_PEERS_WHY_BYTES 160u
/* Returns why the release with which a peer has last connected is refused, with advice; or NULL. */
const char *replica_peers_why_refused(const struct daemon_peer *peer,
				      char why[DAEMON_PEERS_WHY_BYTES]);
/* The peer has our version and our history, so it may take part in rings and in the registry. */
void replica_peers_accept(struct replica *d, uint32_t peer);
/* A peer refuses this node, because it knows our number at another address. */
void replica_peers_refused(struct replica *d, uint32_t peer,
			   const char *address);

#endif
