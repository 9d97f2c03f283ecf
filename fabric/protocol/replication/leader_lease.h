/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_LEADER_LEASE_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_LEADER_LEASE_H

#include <stdbool.h>
#include <stdint.h>

#include "shm/clock.h"

/**
 * DOC: leader_lease - how long a primary may hand out messages
 *
 * A new primary hands out each message that it has not seen acknowledged. So
 * the old primary must have stopped by then, although it may be cut off from
 * every node that could tell it. Each heartbeat therefore says when it was
 * sent, and which heartbeat of the other side was received last:
 *
 *    primary   t0 --beat--\             /--> hands out until t0 + 7/8 silence
 *                          \           / "received t0"
 *    member                 t1 -------+----> misses the primary at t1 + silence,
 *                                            and not before
 *
 * "silence" is heartbeat_ms * suspect_beats: 100 ms by default, and 7/8 of it
 * are 88 ms. Two of three members have to miss a primary before another one
 * follows it (fabric/protocol/replication/failover.h). So it is enough that one other
 * member has received a recent heartbeat. In some rings a member may go on
 * alone, after it has missed the primary for member_out_ms. There, all other
 * members must have received a heartbeat within 7/8 of that time, too.
 *
 * Always true, if all nodes have the same settings: the primary hands out
 * nothing from t0 + 7/8 silence on. No node follows it before t0 + silence. The
 * clocks of two nodes are never compared. The remaining eighth is for clocks of
 * different rates, and for members that read their clock shortly before the
 * heartbeat arrives. It is also for a taker that is stopped between its check
 * and its lease.
 * Checked by the invariant tenure.ends_before_the_silence, and by the test tenure.
 *
 * A killed primary is missed at once, because its connections end. The kernel
 * has stopped its takers by then (fabric/daemon/death.h).
 *
 * Two cases are not covered. In both, two nodes may hand out the same message
 * until the tenure is over:
 *
 * - Something between the hosts may end the connections of a primary that
 *   lives, and the primary may not notice.
 * - The clock of a host stands still while the host sleeps, or while a virtual
 *   machine is paused. When it goes on, the primary uses up the rest of its
 *   time.
 *
 * Source: the leases of Gray and Cheriton (SOSP 1989). This one is a lease on
 * the role of the primary.
 *
 * The functions do no I/O, and get the time as an argument. Threads: one. If
 * all is zero, no heartbeat was received.
 *
 * Price: if heartbeats are more than 47 ms late with the default settings, takers wait for the next
 * one. If the two cases above are frequent, a new primary should wait for 7/8 silence.
 */

/*
 * The content of a heartbeat. Each time is by the clock of the node that sent
 * that heartbeat.
 */
struct petal_tenure_beat {
	uint64_t sent_ns;
	/* The receiver's newest heartbeat that has arrived; 0: none. */
	uint64_t heard_ns;
};

/* The newest heartbeats between this node and one peer. */
struct petal_tenure {
	/* When the peer sent its newest heartbeat on this connection. */
	uint64_t theirs_ns;
	/* When we sent the newest heartbeat that the peer has received. */
	uint64_t ours_ns;
};

/**
 * petal_tenure_meet() - begin a connection
 *
 * The peer may be another process, on a host that was started again. So its
 * times begin anew. Which of our heartbeats have arrived stays true.
 */
static inline void petal_tenure_meet(struct petal_tenure *tenure)
{
	tenure->theirs_ns = 0;
}

/**
 * petal_tenure_heard() - note a heartbeat of the peer
 *
 * Return: false if it claims to have received a heartbeat that we have yet to
 * send.
 */
static inline bool petal_tenure_heard(struct petal_tenure *tenure,
				      const struct petal_tenure_beat *beat,
				      uint64_t now_ns)
{
	if (beat->heard_ns > now_ns)
		return false;
	tenure->theirs_ns = beat->sent_ns;
	if (beat->heard_ns > tenure->ours_ns)
		tenure->ours_ns = beat->heard_ns;
	return true;
}

/* Another member, as the primary of a ring knows it. */
struct petal_tenure_member {
	/* When we sent the newest heartbeat that it has received. */
	uint64_t heard_ns;
	bool follows; /* it is connected, and takes part in this epoch */
};

/* Returns 7/8 of the time for which others wait for this node. */
static inline uint64_t petal_tenure_less(uint64_t wait_ns)
{
	return wait_ns - wait_ns / 8;
}

/**
 * petal_tenure_end() - until when a primary may hand out messages
 * @others: all other members
 * @silence_ns: how long a member waits before it misses the primary
 * @alone_ns: how long it waits before it goes on alone; PETAL_CLOCK_NEVER: it
 *	never does
 *
 * Return: a monotonic time, never 0. It is long ago if no member has received a
 * heartbeat.
 */
static inline uint64_t
petal_tenure_end(const struct petal_tenure_member *others, unsigned count,
		 uint64_t silence_ns, uint64_t alone_ns)
{
	uint64_t last_ns = 0, end_ns;

	for (unsigned i = 0; i < count; i++) {
		if (others[i].follows && others[i].heard_ns > last_ns)
			last_ns = others[i].heard_ns;
	}
	if (last_ns == 0)
		return 1;
	end_ns = last_ns + petal_tenure_less(silence_ns);
	for (unsigned i = 0; i < count; i++) {
		uint64_t ns = others[i].heard_ns + petal_tenure_less(alone_ns);

		if (ns < end_ns)
			end_ns = ns;
	}
	return end_ns;
}

#endif
