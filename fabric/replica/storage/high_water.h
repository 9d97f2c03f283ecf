/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_HIGH_WATER_H
#define PETAL_FABRIC_REPLICA_STORAGE_HIGH_WATER_H

#include "fabric/replica/core/state.h"

/*
 * How far this member's memory of a ring had ever come, by the note of the last
 * petald (shutdown_marker.c). That is true until a log of this petald is whole, because
 * this member acknowledges nothing before.
 */

/* NULL: nobody knows. */
const struct daemon_had *replica_high_water_find(const struct replica *d,
						 uint64_t ring);
/* A log of the ring is whole, or the ring is gone. */
void replica_high_water_forget(struct replica *d, uint64_t ring);

#endif
