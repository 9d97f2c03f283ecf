/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_SHUTDOWN_MARKER_H
#define PETAL_FABRIC_REPLICA_STORAGE_SHUTDOWN_MARKER_H

#include "fabric/replica/core/state.h"

/* Whether this disk speaks by a backup's log, as far as it has it. */
bool replica_end_speaks_by(const struct daemon_ring *ring);
/* Leaves the note, durably. Call it after replica_stop_flush(). */
void replica_end_in_order(struct replica *d);
/*
 * Leaves the note without a flush. petal_registry_last_word() calls it when
 * petald was killed.
 */
void replica_end_killed(void *daemon);
/*
 * Reads the note of the last petald, and removes it. Call it before anything is
 * acknowledged.
 */
void replica_end_read(struct replica *d);
/*
 * How many records the last petald had in memory beyond @end, where the log
 * ends that speaks for this member; or PETAL_FAILOVER_UNKNOWN.
 */
uint64_t replica_end_lacks(const struct replica *d,
			   const struct daemon_ring *speaker,
			   const struct petal_record_cursor *end);

#endif
