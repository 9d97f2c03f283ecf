/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_REPAIR_H
#define PETAL_FABRIC_REPLICA_EPOCH_REPAIR_H

#include "fabric/replica/core/state.h"

/* Begins to repair the log of an heir, which is damaged. */
void replica_mend_begin(struct daemon_ring *ring);
void replica_mend_step(struct replica *d, struct daemon_ring *ring);
/* FETCH or PART from another node. Returns false if it makes no sense. */
bool replica_mend_heard(struct replica *d, uint32_t peer, bool is_part,
			const uint8_t *body, uint32_t length);

#endif
