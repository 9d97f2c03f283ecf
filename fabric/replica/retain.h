/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_RETAIN_H
#define PETAL_FABRIC_REPLICA_RETAIN_H

#include "fabric/replica/state.h"

/**
 * DOC: retain - the log that this node keeps as the former member of a ring
 *
 * The log is in the older slot of the ring, like the log of any member that waits for a later
 * epoch. After a restart it comes from the keeper or from the journal (epochs.c). It is dropped
 * when the registry names the disk of the new member: see former.h.
 *
 * The journal frees its space from the oldest batch on, so it may have to write this log again
 * (fabric/protocol/renewal.h). If that fails and the journal stays full, the log is dropped early,
 * with a warning. Otherwise one slow copy would stop all other rings of this node. The log is never
 * dropped for this reason while the ring's primary is away.
 */

/* Steps the current slot of a ring whose field "retains" is set. */
void daemon_retain_step(struct replica *d, struct daemon_ring *ring);

#endif
