/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_SUSPECT_LOGS_H
#define PETAL_FABRIC_REPLICA_STORAGE_SUSPECT_LOGS_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: suspect_logs - the rings of which this disk may lack records that it has acknowledged
 *
 * A replay drops the newest batches if it cannot read them. Usually a power cut has torn them, but
 * a flipped bit in an acknowledged batch looks the same (Alagappan and others, "Protocol-Aware
 * Recovery for Consensus-Based Storage", FAST 2018). A restored directory lacks an unknown number
 * of batches. fabric/protocol/replication/failover.h says how such a disk votes.
 *
 * The headers of the dropped batches limit the doubt to some records of some rings. Without them,
 * all rings are in doubt.
 *
 * Always true: a doubt lasts, through any restarts, until this disk has the ring's whole log again.
 *
 * Crash: the journal notes a drop before the file "doubts" does. If the file lacks the journal's
 * drop_id, or is damaged, all rings are in doubt.
 */

#define DAEMON_DOUBTS_FILE "doubts"
#define DAEMON_DOUBTS_MAX 2048u

struct replica;
struct daemon_ring;

struct daemon_doubt {
	uint32_t ring;
	uint32_t epoch; /* of the last dropped batch; UINT32_MAX: unknown */
	uint64_t lsn; /* of its last record; without an epoch: PETAL_FAILOVER_DOUBT_* */
};

/* The file, in the machine's byte order. It ends after @count entries. */
struct daemon_doubts {
	uint64_t magic;
	uint32_t version;
	uint32_t crc; /* of all bytes behind it */
	uint64_t drop; /* 1 + the journal's drop_id that is accounted for; 0: none */
	uint32_t of_all; /* PETAL_FAILOVER_DOUBT_* until the rings are known; or 0 */
	uint32_t count;
	struct daemon_doubt at[DAEMON_DOUBTS_MAX];
};

/* Reads the file, and adds what the replay has dropped. Return: 0, or -PETAL_EVERSION. */
int replica_suspect_logs_open(struct replica *d);
/* Puts all rings in doubt, because the directory is a restored copy. */
void replica_suspect_logs_restored(struct replica *d);
/* The doubt of the log by which this member speaks: see petal_failover_doubt(). */
uint32_t replica_suspect_logs_of(const struct daemon_ring *speaker);
/* Whether this disk has the whole log of each of its rings. */
bool replica_suspect_logs_has_all(struct replica *d);
/* Ends the doubts of the rings that the disk has again. */
void replica_suspect_logs_step(struct replica *d);

#endif
