/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_WORLD_H
#define PETAL_FABRIC_DAEMON_WORLD_H

#include "fabric/replica/core/world.h"

/* The real world, for a node that is part of a struct daemon. */
extern const struct replica_world daemon_world;

#endif
