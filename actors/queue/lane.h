/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_LANE_H
#define PETAL_ACTORS_QUEUE_LANE_H

#include "shm/mix.h"

/*
 * The lane of a key. Keys of one lane stay in one shard: see fabric/log/hash_slots.h. Stored data
 * depends on this function.
 */
static inline unsigned petal_lane(uint64_t key)
{
	return (unsigned)(petal_mix(~key) >> 58);
}

#endif
