/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_IDLE_H
#define PETAL_FABRIC_REPLICA_IDLE_H

#include "fabric/replica/state.h"

/**
 * DOC: idle - decides which rings need no steps
 *
 * A ring is idle if all members that are up have all its records on their disks, and no change is
 * under way. It may have waiting messages, and programs may have it open. Such a ring sleeps
 * (awake.h) when its members have agreed on that (doze.h).
 *
 * A sleeping backup has no timer. A sleeping primary gets a step when a lease, a delay or another
 * timer ends. It also gets one each second while programs have it open.
 *
 * A node with few rings lets only sparse rings sleep. The others keep their lowest latency.
 */

#define DAEMON_IDLE_FEW 16u /* slots */

/* Lets idle rings sleep. Call it at the end of a round, after their steps. */
void daemon_idle_step(struct replica *d);

#endif
