/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_RETAIN_H
#define PETAL_FABRIC_REPLICA_EPOCH_RETAIN_H

#include "fabric/replica/core/state.h"

/**
 * DOC: retain - the log that this node keeps as the former member of a ring
 *
 * The log is in the older slot of the ring, like the log of any member that waits for a later
 * epoch. After a restart it comes from the keeper or from the journal (epochs.c). It is dropped
 * when the registry names the disk of the new member: see former.h.
 */

/* Steps the current slot of a ring whose field "retains" is set. */
void replica_retain_step(struct replica *d, struct daemon_ring *ring);

#endif
