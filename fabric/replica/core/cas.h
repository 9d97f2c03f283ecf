/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_CAS_H
#define PETAL_FABRIC_REPLICA_CORE_CAS_H

#include "fabric/replica/core/state.h"

/* No key has this version. A swap expects it once its node has seen a later value of the ring. */
#define DAEMON_SWAPS_OVERTAKEN (UINT64_MAX - 1)

/*
 * Adds a compare-and-swap of the registry. The next step submits it, and @done
 * hears how it ended.
 *
 * @expected: version that the key must have
 * @length: 0: deletes the key
 *
 * Return: NULL if too many are under way, or @key or @value is too long.
 */
struct daemon_swap *replica_swaps_add(
	struct replica *d, enum daemon_swap_kind kind,
	void (*done)(struct replica *, const struct daemon_swap *, int),
	const char *key, uint64_t expected, const char *value, uint32_t length);
/* The end of the swap answers the client's present request. @client may be NULL. */
void replica_swaps_await(struct daemon_swap *swap,
			 struct daemon_client *client);
/* Returns that client, ready for the answer to this request; NULL: the client has gone. */
struct daemon_client *replica_swaps_client(const struct daemon_swap *swap);
void replica_swaps_step(struct replica *d);
/*
 * A member's answer.
 *
 * @err: 0, -ENOMEM, or -ENOSPC
 */
void replica_swaps_room(struct replica *d, uint32_t node, uint64_t cookie,
			int err);
uint64_t replica_swaps_next_ns(const struct replica *d);
/*
 * The leader of the registry has decided.
 *
 * @at_peer: the node that answers; 0: this node
 */
void replica_swaps_applied(struct replica *d, uint32_t at_peer, uint64_t cookie,
			   int status, uint64_t version, uint64_t revision);
/* The number of changes that this node's registry has seen. */
uint64_t replica_swaps_revision(const struct replica *d);
void replica_swaps_changed(struct replica *d);
void replica_swaps_peer_down(struct replica *d, uint32_t peer);

/* Whether rings have so many swaps under way that the next ring should wait. */
bool replica_swaps_are_busy(const struct replica *d);

/*
 * Lets a swap end once more, in a moment. Its callback asks for that if the wire has no room for
 * the answer, because the other node would ask again only after seconds. False: it is too late.
 */
bool replica_swaps_end_again(struct replica *d, const struct daemon_swap *done,
			     int status);

#endif
