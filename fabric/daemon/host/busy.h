/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_BUSY_H
#define PETAL_FABRIC_DAEMON_HOST_BUSY_H

#include "fabric/replica/core/state.h"

/**
 * DOC: busy - how close this node is to its limit, and which ring keeps it so
 *
 * petald and its front each serve the rings with one thread. A thread is busy while it runs or
 * waits for a CPU, so a CPU quota counts, too. The node is as busy as the busier of the two.
 * The time in which petald polls in vain counts as idle.
 *
 * A sample is taken every few seconds, but only in a round that the loop makes anyway.
 */

struct daemon_busy {
	uint64_t sampled_ns;
	uint64_t polled_ns;        /* since the sample; the loop adds to it */
	uint64_t own_ns, front_ns; /* the kernel's sums at the sample */
	struct {
		uint64_t id, records;
	} rings[DAEMON_SLOTS_MAX];

	/* Between the last two samples. */
	unsigned percent;
	uint64_t records_s,
		ring_records_s; /* of all rings that it leads, and of the busiest */
	char ring[PETAL_QUEUE_NAME_BYTES];
};

/* @front: the pid of the front; 0 or less: none runs. */
void daemon_busy_step(struct daemon_busy *busy, const struct replica *node,
		      int front);

/* The object "busy" of the status. */
json_t *daemon_busy_json(const struct daemon_busy *busy);

#endif
