/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_OPENS_H
#define PETAL_FABRIC_REPLICA_CORE_OPENS_H

#include "fabric/replica/core/state.h"

/* Whether the opening is of a ring that still exists. */
bool replica_opens_is_live(const struct daemon_open *open);

/*
 * A free entry for another opening. NULL: the process has as many rings open as
 * it may.
 */
struct daemon_open *replica_opens_free(struct daemon_client *client);

/* An owner's number that is free in the ring; 0: none is. */
uint32_t replica_opens_free_owner(const struct daemon_ring *ring);

/* @bury: petal_primary_quit() if the process closed the ring, or petal_primary_bury() */
void replica_opens_end(struct daemon_open *open,
		       void (*bury)(struct petal_primary *, uint32_t));

/* Wakes the process that is this owner of the ring. */
void replica_opens_signal(struct replica *d, const struct daemon_ring *ring,
			  uint32_t owner);

/*
 * Tells the programs that use the ring at another host that it has another primary. Otherwise they
 * would wait for the old one.
 */
void replica_opens_moved(struct daemon_ring *ring);

/* Whether any process but the front has the ring open. */
bool replica_opens_have(const struct daemon_ring *ring);

/* The process that is this owner of the ring; 0: none is. */
int replica_opens_pid(const struct daemon_ring *ring, uint32_t owner);

/* The connections of programs, and the process that has most of them. */
struct daemon_programs {
	unsigned open;
	unsigned most;
	int most_pid;
};

/* @places: the first so many clients are programs, and the others only watch */
struct daemon_programs replica_opens_programs(const struct replica *d,
					      unsigned places);

/*
 * A program that computes does not resume its leases in the next epoch, and would lose them after
 * the grace time (fabric/log/lease_transfer.h). But a primary that follows itself sees whether the
 * program lives. So it notes the leases at the end of its epoch, and sends the heartbeats itself
 * until the program closes its old opening, or dies.
 */
void replica_opens_keep_leases(struct daemon_ring *ring);
void replica_opens_vouch(struct replica *d);

/*
 * Such a primary also knows when the holder has ended, so the leases need not wait for the grace
 * time. It keeps the leases of an opening that ends, until the present epoch has them. If the
 * holder has closed for good or has died, it then ends those that nobody has resumed.
 *
 * The end of an opening or a connection proves nothing, because a client leaves both for the next
 * epoch. Its process is watched until it has resumed the leases.
 *
 * replica_opens_leave() comes before replica_opens_end(). @client is NULL if the holder has closed
 * for good. replica_opens_hang_up() does the same for all openings of a process that may live.
 */
void replica_opens_leave(struct replica *d, struct daemon_open *open,
			 const struct daemon_client *client);
void replica_opens_hang_up(struct replica *d, struct daemon_client *client);
/* Only for a process that is certainly dead, before replica_bury(). */
void replica_opens_died(struct replica *d, struct daemon_client *client);
/* Whether the death of this process would end leases of openings that it has left. */
bool replica_opens_await(const struct replica *d,
			 const struct daemon_client *client);
/* Leaves those leases to the grace time. @client NULL: the leases of all holders. */
void replica_opens_forget(struct replica *d,
			  const struct daemon_client *client);
void replica_opens_end_left(struct replica *d);

#endif
