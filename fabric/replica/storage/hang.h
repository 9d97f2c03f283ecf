/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_HANG_H
#define PETAL_FABRIC_REPLICA_STORAGE_HANG_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: hang - treats a disk without progress as failed, until it is back
 *
 *    no write has ended for 3 s       the journal copies its batches in flight, and no ring waits
 *                                     for this disk any more
 *    all these writes have ended      each ring journals what the disk lacks, and then the disk
 *                                     counts again
 *
 * The other members see such a disk like one that has returned an error. failover/absence.c acts if
 * that lasts for member_out_ms. A slow disk gets smaller batches, so that it shows its progress
 * (fabric/protocol/replication/pace.h).
 *
 * Always true: a ring overwrites records that this disk lacks only while the journal reads none of
 * them from the ring's memory.
 */

#define DAEMON_HANG_NS UINT64_C(3000000000)

struct daemon_ring;
struct replica;

struct daemon_hang {
	bool is_hung;
	bool journal_waits;       /* a write was in flight at the last look */
	bool promise_waits;       /* the same for the file of promises */
	uint64_t look_ns;         /* the time of that look */
	uint64_t ended_bytes;     /* d->world.journal.progress() at that look */
	uint64_t journal_wait_ns; /* how long no write has ended */
	uint64_t promise_wait_ns;
	uint64_t since_ns; /* the last progress before the disk hung */
	uint64_t batch_bytes; /* see fabric/protocol/replication/pace.h; 0: not set yet */
	uint64_t awaited_ns;  /* background writes yield until then */
	uint64_t piece_bytes; /* the length of their pieces */
};

/*
 * Looks at the disk, and tells the rings. Call it after batches have begun or ended.
 * Returns whether they have to be stepped again.
 */
bool replica_hang_step(struct replica *d);

/* The length of the pieces of a pack, or 0 if no ring waits for the disk. */
static inline uint32_t replica_hang_yield_bytes(const struct daemon_hang *h,
						uint64_t now_ns)
{
	return now_ns < h->awaited_ns ? (uint32_t)h->piece_bytes / 4096 * 4096
				      : 0;
}

/* When the disk counts as hung, unless a write ends; or PETAL_CLOCK_NEVER. */
uint64_t replica_hang_next_ns(const struct replica *d);

/* Whether the ring writes short batches, because another ring waits for the disk. */
bool replica_hang_yields(const struct replica *d,
			 const struct daemon_ring *ring);

#endif
