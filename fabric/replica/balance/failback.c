/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/balance/failback.h"

#include <errno.h>
#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/slow.h"
#include "fabric/replica/core/views.h"
#include "shm/clock.h"

#define LOOK_NS PETAL_S(1)
#define TRY_NS PETAL_S(3)    /* for the probe before a handover */
#define AGAIN_NS PETAL_MS(1) /* between two looks at that probe */
#define DOUBLINGS_MAX 6u
#define STEADY_TIMES \
	16u /* a node that was healthy for so many waits is forgiven */

/* Nodes. */

static uint64_t wait_ns(const struct replica *d, uint32_t node)
{
	unsigned relapses = d->peers[node].health.relapses;

	return d->failback.wait_ns << (relapses > 0 ? relapses - 1 : 0);
}

static void note_failure(struct replica *d, uint32_t node)
{
	struct daemon_health *health = &d->peers[node].health;
	uint64_t healthy_ns =
		health->since_ns == 0 ? 0 : d->now_ns - health->since_ns;

	if (healthy_ns >= STEADY_TIMES * wait_ns(d, node))
		health->relapses = 1;
	else if (healthy_ns >= wait_ns(d, node))
		health->relapses = MIN(health->relapses, DOUBLINGS_MAX) + 1;
	health->since_ns = 0;
}

static void look_at_nodes(struct replica *d)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = d->config.nodes[i].member.node;
		struct daemon_peer *peer = &d->peers[node];

		/* A node that is slow only with work would otherwise get it back each time. */
		if (!peer->up || peer->changed_ns > peer->health.since_ns ||
		    replica_slow_is_shunned(d, node))
			note_failure(d, node);
		if (peer->up && peer->health.since_ns == 0)
			peer->health.since_ns = d->now_ns;
	}
}

bool replica_failback_is_steady(const struct replica *d, uint32_t node)
{
	uint64_t since_ns = d->peers[node].health.since_ns;

	return since_ns != 0 && d->now_ns >= since_ns + wait_ns(d, node);
}

/* Rings. */

/* The node to which this one has to give the ring back; 0: none. */
static uint32_t home_of(const struct daemon_ring *ring)
{
	if (!replica_slots_is_current(ring) || ring->role != DAEMON_PRIMARY ||
	    ring->config.home == 0 || ring->config.home == ring->self + 1 ||
	    ring->config.recovering || ring->config.is_restoring ||
	    ring->config.is_splitting || ring->primary.deposed ||
	    ring->primary.halted)
		return 0;
	return ring->config.members[ring->config.home - 1];
}

/* A number for the lease of the oldest leased message; 0: the queue has no lease. */
static uint32_t oldest_lease(const struct petal_queue *queue)
{
	uint64_t end = petal_queue_end(queue);
	uint64_t used = MIN(petal_queue_used(queue), PETAL_QUEUE_SLOTS_MAX);

	for (uint64_t at = end - MIN(used, end); at < end; at++) {
		struct petal_queue_found found;

		if (petal_queue_look(queue, at, &found) != -ENOENT &&
		    petal_queue_state(&found.lease) == PETAL_QUEUE_LEASED)
			return (uint32_t)at << 1 | 1;
	}
	return 0;
}

bool replica_failback_has_long_lease(struct daemon_ring *ring)
{
	bool any = false;

	for (unsigned i = 0; i < ring->config.queue_count; i++) {
		uint32_t lease = oldest_lease(&ring->log.queues[i]);

		any |= lease != 0 && (lease == ring->failback.leases[i] ||
				      !ring->failback.has_looked);
		ring->failback.leases[i] = lease;
	}
	ring->failback.has_looked = true;
	return any;
}

bool replica_failback_would_strand(const struct replica *d,
				   const struct daemon_ring *ring,
				   uint32_t home)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (d->config.nodes[i].member.node == home)
			return ring->open_count > 0 &&
			       d->config.nodes[i].clients[0] == '\0' &&
			       !d->config.allow_same_host;
	}
	return true;
}

static bool is_due(struct replica *d, struct daemon_ring *ring)
{
	uint32_t home = home_of(ring);
	bool is_whole = true;

	if (home == 0)
		return false;
	if (replica_views_see_disk(d, ring, ring->config.home - 1) ==
	    DAEMON_VIEW_DISK_FAILED)
		note_failure(d, home);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		is_whole &= replica_views_see(d, ring, i) == DAEMON_VIEW_IN;
	if (is_whole && replica_failback_is_steady(d, home) &&
	    !replica_slow_is_shunned(d, home) &&
	    d->now_ns >= ring->failback.retry_ns &&
	    !replica_failback_would_strand(d, ring, home))
		return !replica_failback_has_long_lease(ring);
	ring->failback.has_looked = false;
	return false;
}

/* Returns whether the loop has to come back to this ring. */
static bool hand_back(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_failback_ring *f = &ring->failback;
	char why[DAEMON_RESHAPE_WHY_BYTES];
	uint32_t home = home_of(ring);
	int outcome;

	if (!replica_slots_is_current(ring) || !f->is_due)
		return false;
	if (f->begun_ns == 0)
		f->begun_ns = d->now_ns;
	outcome = home == 0 ? -ENOENT
			    : replica_reconfigure_primary(
				      replica_awake_ring(ring), home, why);
	if (outcome == -EAGAIN && d->now_ns < f->begun_ns + TRY_NS)
		return true;
	if (outcome > 0)
		replica_say(d, DAEMON_NOTICE, "ring '%s' returns to node '%s'",
			    ring->config.name,
			    petal_member_find(&d->members, home)->name);
	/* Each try may pause the producers. */
	*f = (struct daemon_failback_ring){ .retry_ns = d->now_ns +
							d->failback.wait_ns };
	return outcome > 0;
}

void replica_failback_step(struct replica *d)
{
	struct daemon_failback *f = &d->failback;

	if (f->wait_ns == 0 || d->stopping)
		return;
	if (d->now_ns >= f->look_ns) {
		f->look_ns = d->now_ns + LOOK_NS;
		look_at_nodes(d);
		for (unsigned i = 0; i < d->slots_end; i++) {
			if (home_of(&d->rings[i]) == 0)
				continue;
			d->rings[i].failback.is_due = is_due(d, &d->rings[i]);
			if (d->rings[i].failback.is_due && !f->is_busy) {
				f->slot = i;
				f->is_busy = true;
			}
		}
	}
	if (!f->is_busy || d->now_ns < f->again_ns)
		return;
	f->again_ns = d->now_ns + AGAIN_NS;
	/* One ring moves at a time. */
	while (f->slot < d->slots_end) {
		struct daemon_ring *ring = &d->rings[f->slot];

		if ((replica_slots_is_current(ring) &&
		     ring->reshape.heir != 0) ||
		    hand_back(d, ring))
			return;
		f->slot++;
	}
	f->is_busy = false;
}
