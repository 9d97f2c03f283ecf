/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_FAILOVER_FAILOVER_H
#define PETAL_FABRIC_REPLICA_FAILOVER_FAILOVER_H

#include "fabric/replica/core/state.h"

/* Does what is due in the failover of each ring: see failover.c. */
void replica_failover_step(struct replica *d);
uint64_t replica_failover_next_ns(const struct replica *d);
/*
 * SUSPECT: a member misses the primary of an epoch.
 *
 * @counts: its log, which ends at @end, may speak for it
 * @lacks: records that its memory had beyond @end; see replica_end_lacks()
 */
void replica_failover_suspected(struct replica *d, uint32_t peer, uint64_t id,
				uint32_t epoch, bool counts,
				const struct petal_record_cursor *end,
				uint64_t lacks);
/* FENCE: a candidate asks this node to promise its epoch. */
void replica_failover_fence(struct replica *d, uint32_t peer, uint64_t id,
			    uint32_t epoch);
/* FENCED: a member has promised an epoch. The rest is as in SUSPECT. */
void replica_failover_fenced(struct replica *d, uint32_t peer, uint64_t id,
			     uint32_t epoch, bool counts,
			     const struct petal_record_cursor *end,
			     uint64_t lacks);

#endif
