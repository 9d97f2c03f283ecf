/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_SHAPE_H
#define PETAL_FABRIC_CONFIG_SHAPE_H

#include "fabric/log/hash_slots.h"
#include "fabric/config/ring_config.h"

/* The sentences with which a node refuses to create a ring. ring_config.c has the code. */

#define PETAL_SHAPE_WHY 256u
#define PETAL_SHAPE_NO_REMOVAL                                                                 \
	"a queue with states keeps its place in a ring with shards: petal ring purge empties " \
	"a queue, and petal actors --delete a kind"

/* The size up to which a ring grows under load; 0: it has a stated size. */
static inline uint64_t petal_shape_full(const struct petal_ring_config *config)
{
	return config->full_order == 0 ? 0 : UINT64_C(1) << config->full_order;
}

static inline bool petal_shape_is_small(const struct petal_ring_config *config)
{
	return config->data_bytes < petal_shape_full(config);
}

/* The size for which a ring is placed, and its queues are set. */
static inline uint64_t petal_shape_bytes(const struct petal_ring_config *config)
{
	return petal_shape_is_small(config) ? petal_shape_full(config)
					    : config->data_bytes;
}

/* As petal_ring_config_name_check(), but also accepts the name of a shard, such as "bank.16". */
static inline int petal_shape_name_check(const char *name)
{
	char ring[PETAL_QUEUE_NAME_BYTES];

	return petal_ring_config_name_check(
		name != NULL && petal_lanes_ring(name, ring) != 0 ? ring
								  : name);
}

/* The number of the ring's outbox; 0: the ring is no shard. */
static inline unsigned
petal_shape_outbox(const struct petal_ring_config *config)
{
	struct petal_lanes lanes;

	return petal_lanes_of(config->queues, config->queue_count, &lanes);
}

/* The range of a shard. Any other ring has all lanes. */
static inline struct petal_lanes
petal_shape_lanes(const struct petal_ring_config *config)
{
	struct petal_lanes lanes;

	petal_lanes_of(config->queues, config->queue_count, &lanes);
	return lanes;
}

/* Whether a split has made the ring, and has not finished it: see fabric/replica/admin/split.h. */
static inline bool petal_shape_is_unborn(const struct petal_ring_config *config)
{
	return config->is_restoring && config->is_splitting;
}

/* Whether the ring's range begins at the lane that its name states. */
static inline bool petal_shape_fits_name(const struct petal_ring_config *config)
{
	char ring[PETAL_QUEUE_NAME_BYTES];

	return petal_shape_lanes(config).first ==
	       petal_lanes_ring(config->name, ring);
}

/* As petal_ring_config_shape(). After -EINVAL, @why names the first fault. */
int petal_shape_read(const json_t *object, struct petal_ring_config *config,
		     char why[PETAL_SHAPE_WHY]);

/*
 * Returns 0 if @ring has the least level and all queues of @wanted; or -EINVAL, and sets @why. A
 * wanted level of PETAL_LEVEL_NONE matches each ring.
 */
int petal_shape_match(const struct petal_ring_config *ring,
		      const struct petal_ring_config *wanted,
		      char why[PETAL_SHAPE_WHY]);

#endif
