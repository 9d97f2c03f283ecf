/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_SHAPE_H
#define PETAL_FABRIC_CONFIG_SHAPE_H

#include "fabric/ring_config.h"

/* The sentences with which a node refuses to create a ring. ring_config.c has the code. */

#define PETAL_SHAPE_WHY 256u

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
