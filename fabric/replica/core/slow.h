/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_SLOW_H
#define PETAL_FABRIC_REPLICA_CORE_SLOW_H

#include "fabric/replica/core/state.h"

/**
 * DOC: slow - what this node knows about slow nodes
 *
 * A primary that finds a slow member (pacing.h) tells all nodes, and repeats that every second.
 * The report expires by itself, so a lost primary leaves nothing behind.
 */

/* Whether @node has been slow in the last five minutes, so that it should get no new work. */
static inline bool replica_slow_is_shunned(const struct replica *d,
					   uint32_t node)
{
	return d->now_ns < d->peers[node].slow.shunned_ns;
}

/* How much longer that lasts. */
static inline uint64_t replica_slow_shunned_ns(const struct replica *d,
					       uint32_t node)
{
	return replica_slow_is_shunned(d, node)
		       ? d->peers[node].slow.shunned_ns - d->now_ns
		       : 0;
}

/* Why @node is slow now, or DAEMON_SLOW_NOT. */
static inline enum daemon_slow_cause replica_slow_cause(const struct replica *d,
							uint32_t node)
{
	const struct daemon_slow *slow = &d->peers[node].slow;

	return d->now_ns < slow->named_ns ? slow->cause : DAEMON_SLOW_NOT;
}

/* Whether @node says that it waits for a CPU. */
static inline bool replica_slow_is_starved(const struct replica *d,
					   uint32_t node)
{
	return d->now_ns < d->peers[node].slow.starved_ns;
}

/* The part that is slow, such as "disk". */
static inline const char *replica_slow_name(enum daemon_slow_cause cause)
{
	return cause == DAEMON_SLOW_DISK   ? "disk"
	       : cause == DAEMON_SLOW_CPU  ? "CPU"
	       : cause == DAEMON_SLOW_LINK ? "link"
					   : "link or CPU";
}

/* Notes a cause, and tells the other nodes, unless that was done within the last second. */
void replica_slow_report(struct replica *d, uint32_t node,
			 enum daemon_slow_cause cause);

/* Takes the message SLOW. Return: whether it is valid. */
bool replica_slow_heard(struct replica *d, const void *bytes, uint32_t length);

#endif
