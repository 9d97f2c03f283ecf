/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_RESTORE_H
#define PETAL_FABRIC_REPLICA_RESTORE_H

#include "fabric/replica/state.h"

/* Reads the journal, and keeps the log that counts of each ring. */
int daemon_restore(struct replica *d);
/*
 * Fills the log of a backup with the records that the journal had of its ring.
 */
void daemon_restore_adopt(struct replica *d, struct daemon_ring *ring);
/*
 * The size of the ring whose log the journal had. Without a log that this epoch
 * can use, it is the size in @config.
 */
uint64_t daemon_restore_bytes(struct replica *d,
			      const struct petal_ring_config *config);
/* Frees all logs that were read from the journal. */
void daemon_restore_drop(struct replica *d);
/* Drops the logs of unknown rings, also in the journal. */
void daemon_restore_sweep(struct replica *d,
			  bool (*is_known)(struct replica *d, uint64_t id));
/* Whether the journal has records of the ring for which there was no memory. */
bool daemon_restore_lacks(struct replica *d, uint64_t id);
/*
 * Frees the log that the journal held of a ring, because memory that outlived
 * the last petald has the same records, and more.
 */
void daemon_restore_pass(struct replica *d, uint64_t id);

#endif
