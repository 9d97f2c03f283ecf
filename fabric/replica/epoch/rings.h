/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_RINGS_H
#define PETAL_FABRIC_REPLICA_EPOCH_RINGS_H

#include "fabric/replica/core/state.h"

int replica_rings_step(struct replica *d); /* 1: more to do at once */

enum daemon_lane {
	DAEMON_LANE_ALONE, /* the next record needs only this thread and its producer's CPU */
	DAEMON_LANE_WAITS, /* a ring waits for the wire or a disk, or a program for this CPU */
	DAEMON_LANE_ROUND, /* a round is due at once */
};

/* Serves the rings that are awake and have news: see polling.h. */
enum daemon_lane replica_rings_lane(struct replica *d);
uint64_t replica_rings_next_ns(const struct replica *d);
/* For how long the oldest message of a queue has been ready, at the primary. */
uint64_t replica_rings_age_ns(struct daemon_ring *ring, unsigned queue);
/* Whether a queue is a kind of durable actors. */
bool replica_rings_is_kind(const struct daemon_ring *ring, unsigned queue);
/*
 * Returns for how long a kind has had a ready message but no lease; 0: for less than
 * PETAL_KEYED_SLOW_NS, or the queue is no kind.
 */
uint64_t replica_rings_unserved_ns(struct daemon_ring *ring, unsigned queue);
/* Tells programs that this primary works, and until when it may hand out messages. */
void replica_rings_tell(struct daemon_ring *ring);

/* Notes what the loop needs to go on with the latter while the ring sleeps. */
void replica_rings_note_tenure(struct daemon_ring *ring,
			       struct daemon_sleeper *sleeper);

void replica_rings_peer_down(struct replica *d, uint32_t peer);
void replica_rings_wrote(struct replica *d, uint64_t cookie, int status);
/* A write of @peer has arrived in this node's memory, and is complete. */
void replica_rings_landed(struct replica *d, uint32_t peer, uint64_t data);
/* A process has rung the bell of this slot: there may be records to accept. */
void replica_rings_rang(struct replica *d, unsigned slot);
/* Whether a producer waits for this node's disk. */
bool replica_rings_hurry(const struct replica *d);
/*
 * Whether records or lines of other members have arrived since the last step.
 */
bool replica_rings_news(struct replica *d);
/* A batch is on the disk, or has failed. */
void replica_rings_journaled(struct replica *d,
			     const struct petal_journal_done *done);
/* OFFER: a backup wants to join. Returns whether it has. */
bool replica_rings_offered(struct replica *d, uint32_t peer,
			   const struct daemon_offer *offer);
/* START: the primary says where this backup's log goes on. */
void replica_rings_started(struct replica *d, uint32_t peer,
			   const struct daemon_start *start);
/*
 * CALL: the primary of an epoch takes offers.
 *
 * @has_all: the epoch began with every acknowledged record
 */
void replica_rings_called(struct replica *d, uint64_t id, uint32_t epoch,
			  bool has_all);
/*
 * CLOSED: a member does not write to the memory of that epoch any more. Returns
 * false if this node has no such slot.
 */
bool replica_rings_closed(struct replica *d, uint32_t peer, uint64_t id,
			  uint32_t epoch);

#endif
