/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_CAPACITY_H
#define PETAL_FABRIC_REPLICA_EPOCH_CAPACITY_H

#include "fabric/replica/core/state.h"

/**
 * replica_room_check() - whether this node can open a log of @bytes, as the message ROOM asks
 * @resized: the id of the ring that is to get this size; 0: no ring changes its size
 *
 * Return: 0; 1 if a failover would not fit beside a new ring; -ENOMEM; -PETAL_EHUGEPAGES; or
 * -ENOSPC if the disk has no room to write the ring's records again.
 */
int replica_room_check(struct replica *d, uint64_t bytes, uint64_t resized);

/* Turns the @answer of replica_room_check() into DAEMON_SLOTS_OVER_BUDGET, if that applies. */
int replica_room_budget(struct replica *d, uint64_t resized,
			uint64_t data_bytes, int answer);

/* Notes that a node, which may be this one, has refused a growth. */
void replica_room_need(struct replica *d, uint32_t node);

/* As replica_slots_may_grow(). After a refusal, idle rings give memory back. */
bool replica_room_may_grow(struct replica *d, uint64_t id, uint64_t data_bytes);

#endif
