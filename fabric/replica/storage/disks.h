/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_DISKS_H
#define PETAL_FABRIC_REPLICA_STORAGE_DISKS_H

#include "fabric/replica/core/state.h"

/* Finds or makes the entry of a ring. NULL: the table is full. */
struct daemon_disk *replica_disks_of(struct replica *d, uint64_t id);
/* Whether the journal has never had a record of the ring. */
bool replica_disks_is_new(struct replica *d, uint64_t id);
/*
 * Lets the journal read the ring from this slot's memory. No batch of the ring
 * may be in flight.
 */
int replica_disks_move(struct daemon_ring *ring);
/*
 * Gives the journal a batch of whole records. Return: 0; -EAGAIN: ask again
 * later; or a failure, after which this disk does not count.
 *
 * @whole_pos: the log is whole from there on
 */
int replica_disks_journal(struct daemon_ring *ring,
			  const struct petal_record_cursor *from,
			  const struct petal_record_cursor *to,
			  uint64_t whole_pos);
/*
 * Whether a log that the journal has up to @journaled_to goes on from the one
 * by which this disk speaks. The first run speaks from its beginning.
 */
bool replica_disks_goes_on(const struct daemon_ring *ring,
			   const struct petal_record_cursor *journaled_to);
/* A batch is durable, or has failed. */
void replica_disks_durable(struct replica *d,
			   const struct petal_journal_done *done);
/* Lets the journal forget finished records: see petal_runs_trim(). */
void replica_disks_trim(struct daemon_ring *ring, uint64_t done_pos,
			uint64_t seen_pos, uint64_t disk_pos);
/*
 * Lets the journal keep its records of a ring without reading the ring's
 * memory. False: a batch is in flight, so the memory has to stay until it ends.
 */
bool replica_disks_retire(struct replica *d, uint64_t id);
/*
 * Drops the log of a ring that was deleted, or that has replaced this node.
 * False: a batch is in flight, so call it again.
 */
bool replica_disks_forget(struct replica *d, uint64_t id);

/* Replaces the runs in whose bases the scrubber has found damage. Call it about once a second. */
void replica_disks_repair(struct replica *d);

/*
 * Notes a damaged record in this memory. The ring then gets a new epoch, which repairs the record.
 *
 * @when: how the damage was found
 */
void replica_disks_note_damage(struct daemon_ring *ring, const char *when);

#endif
