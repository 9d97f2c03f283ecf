/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_DEVICE_H
#define PETAL_FABRIC_REPLICA_CORE_DEVICE_H

#include "fabric/replica/core/state.h"

/* The way over d->device.map, which has to be there: see fabric/protocol/replication/device.h. */
extern const struct replica_way daemon_device_way;

/* Releases and zeroes the extents that no backup needs any more. */
void replica_device_step(struct replica *d);
uint64_t replica_device_next_ns(const struct replica *d);
uint64_t replica_device_due_ns(const struct replica *d);

#endif
