/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_SEND_H
#define PETAL_FABRIC_REPLICA_CORE_SEND_H

#include "fabric/replica/core/state.h"

void replica_send_hello(struct replica *d, uint32_t peer);
/* REFUSED: the peer is not the node that it claims to be, or is no node at all. */
void replica_send_refused(struct replica *d, uint32_t peer);
/* Asks whether a node has memory for @bytes. */
/* @sized: the ring that is to come, or to get another size; NULL: none */
int replica_send_room(struct replica *d, uint32_t peer, uint64_t cookie,
		      uint64_t bytes, const struct petal_ring_config *sized);
/* Answers whether this node has the memory. */
void replica_send_room_answer(struct replica *d, uint32_t peer, uint64_t cookie,
			      int err);
/* Asks for the views of a node's rings; with @views it is the answer. */
void replica_send_members(struct replica *d, uint32_t peer, uint64_t asked_ns,
			  const struct daemon_views *views, unsigned count);
/* LEAVES: asks a primary to replace a node in its rings. */
void replica_send_leaves(struct replica *d, uint32_t peer, uint32_t node);
/* ABOUT: the release of this node, and the versions that it speaks. */
void replica_send_about(struct replica *d, uint32_t peer);
/* TRANSPORT: the provider of this node, and its setting for encryption. */
void replica_send_transport(struct replica *d, uint32_t peer);
/* TUNNEL: the port of this node's relay. */
void replica_send_tunnel(struct replica *d, uint32_t peer);
void replica_send_beat(struct replica *d, uint32_t peer);
int replica_send_swap(struct replica *d, uint32_t peer,
		      const struct daemon_swap *swap);
int replica_send_swapped(struct replica *d, const struct daemon_swap *swap,
			 int status, uint64_t revision);
/* OFFER: a backup offers its memory to its primary. */
int replica_send_offer(struct replica *d, struct daemon_ring *ring);
int replica_send_start(struct replica *d, const struct daemon_ring *ring,
		       unsigned member,
		       const struct petal_record_cursor *offered,
		       const struct petal_record_cursor *start, bool exact);
/* CLOSED: this node does not write to the memory of that epoch any more. */
int replica_send_closed(struct replica *d, uint32_t peer, uint64_t ring,
			uint32_t epoch, bool is_answer);
int replica_send_suspect(struct replica *d, uint32_t peer,
			 const struct daemon_ring *ring, bool counts,
			 const struct petal_record_cursor *end, uint64_t lacks);
int replica_send_fence(struct replica *d, uint32_t peer, uint64_t ring,
		       uint32_t epoch);
int replica_send_fenced(struct replica *d, const struct daemon_answer *to,
			bool counts, const struct petal_record_cursor *end,
			uint64_t lacks);
/* FETCH or PART: asks for a damaged record, or sends a part of one. */
int replica_send_mend(struct replica *d, uint32_t peer, bool is_part,
		      const void *body, uint32_t length);
/*
 * CALL: asks a member to join this epoch, and sends it the ring's
 * configuration.
 */
int replica_send_call(struct replica *d, uint32_t peer,
		      const struct daemon_ring *ring);
/* A program's request, or its answer. -EMSGSIZE: @object does not fit into a message. */
int replica_send_proxy(struct replica *d, uint32_t peer, bool is_answer,
		       uint64_t cookie, const json_t *object);

/*
 * When a ring repeats the messages that it has just sent: after @pause_ns. If many rings are awake,
 * the pause grows up to @most_ns, or the repeats would leave the wire no room for first messages.
 */
uint64_t replica_send_again_ns(const struct daemon_ring *ring,
			       uint64_t pause_ns, uint64_t most_ns);

#endif
