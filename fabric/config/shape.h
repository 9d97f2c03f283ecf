/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_SHAPE_H
#define PETAL_FABRIC_CONFIG_SHAPE_H

#include "fabric/ring_config.h"

/* The sentences with which a node refuses to create a ring. ring_config.c has the code. */

#define PETAL_SHAPE_WHY 256u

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
