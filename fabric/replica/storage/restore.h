/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_RESTORE_H
#define PETAL_FABRIC_REPLICA_STORAGE_RESTORE_H

#include "fabric/replica/core/state.h"

/* Reads the journal, and keeps the log that counts of each ring. */
int replica_restore_logs(struct replica *d);
/*
 * Fills the log of a backup with the records that the journal had of its ring.
 */
void replica_restore_adopt(struct replica *d, struct daemon_ring *ring);
/*
 * The size of the ring whose log the journal had. Without a log that this epoch
 * can use, it is the size in @config.
 */
uint64_t replica_restore_bytes(struct replica *d,
			       const struct petal_ring_config *config);
/* Whether a restart would find a log by which this disk speaks, if only an empty one. */
bool replica_restore_has_log(struct replica *d, uint64_t id);
/*
 * Reads that log while the node runs, and calls @recall, which may adopt it. No batch of the ring
 * may be in flight. Return: 0, also if the log is damaged; -EINPROGRESS: call it again for the
 * next batches; or a failure that may pass.
 */
int replica_restore_again(struct daemon_ring *ring,
			  int (*recall)(struct daemon_ring *ring));
/* Frees the batches that replica_restore_again() has read so far. */
void replica_restore_cancel(struct daemon_ring *ring);
/* Frees the record that a repair has read from the journal. */
void replica_restore_free_record(struct daemon_ring *ring);
/* Frees all logs that were read from the journal. */
void replica_restore_drop(struct replica *d);
/* Drops the logs of unknown rings, also in the journal. */
void replica_restore_sweep(struct replica *d,
			   bool (*is_known)(struct replica *d, uint64_t id));
/* Whether the journal has records of the ring for which there was no memory. */
bool replica_restore_lacks(struct replica *d, uint64_t id);
/*
 * Frees the log that the journal held of a ring, because memory that outlived
 * the last petald has the same records, and more.
 */
void replica_restore_pass(struct replica *d, uint64_t id);

#endif
