/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/epoch/intake.h"

#include <inttypes.h>
#include <stdio.h>

#include "fabric/log/lease_transfer.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/epoch/ports.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define END_NS PETAL_S(1) /* the longest wait for backups */

int replica_intake_run(struct daemon_ring *ring,
		       typeof(petal_primary_step) *step)
{
	bool was_halted = ring->primary.halted;
	int more = step(&ring->primary, ring->daemon->now_ns);

	if (more < 0 && !was_halted) {
		replica_ports_signal_all(ring);
		replica_say(ring->daemon, DAEMON_ERROR,
			    "ring '%s' is halted: its memory is damaged at "
			    "position %" PRIu64,
			    ring->config.name, ring->primary.accepted.pos);
	}
	return more;
}

void replica_intake_close(struct daemon_ring *ring)
{
	struct petal_primary *primary = &ring->primary;
	uint64_t tail, before;

	if (primary->is_paused)
		return;
	petal_store(&ring->log.marks->is_paused, 1, PETAL_RELAXED);
	ring->daemon->world.memory.barrier();
	/* Producers may go on publishing, but no later record is held. */
	tail = petal_mpsc_tail(&ring->log.ring);
	while (primary->accepted.pos < tail &&
	       petal_primary_published(primary)) {
		before = primary->accepted.pos;
		replica_intake_run(ring, petal_primary_step);
		if (primary->accepted.pos == before)
			break;
	}
	/* The next epoch goes on with the times and tries of this moment. */
	petal_store(&ring->log.marks->is_paused, PETAL_LASTING_NOTED,
		    PETAL_RELAXED);
	ring->daemon->world.memory.barrier();
	petal_primary_note_all(primary);
	replica_intake_run(ring, petal_primary_step);
	primary->is_paused = true;
}

bool replica_intake_is_reserved(const struct replica *d, const char *name)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1];

	snprintf(key, sizeof(key), DAEMON_INTAKE_RESERVED "%.31s", name);
	return d->registry != NULL &&
	       d->world.registry.get(d->registry, key, NULL, 0, NULL, NULL) ==
		       0;
}

static bool is_reserved(const struct daemon_ring *ring)
{
	char name[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_ring(ring->config.name, name);
	return ring->role == DAEMON_PRIMARY && !ring->config.is_restoring &&
	       !ring->config.recovering && !ring->primary.deposed &&
	       !ring->primary.halted &&
	       replica_intake_is_reserved(ring->daemon, name);
}

void replica_intake_open(struct daemon_ring *ring)
{
	if (is_reserved(ring))
		return;
	ring->primary.is_paused = false;
	petal_store(&ring->log.marks->is_paused, 0, PETAL_RELAXED);
}

void replica_intake_follow(struct daemon_ring *ring)
{
	if (!is_reserved(ring))
		return;
	replica_awake_ring(ring);
	replica_intake_close(ring);
}

bool replica_intake_is_stopped(const struct daemon_ring *ring)
{
	return is_reserved(ring) && ring->primary.is_paused &&
	       petal_load(&ring->log.marks->level_pos[PETAL_LEVEL_MEM2],
			  PETAL_RELAXED) >= ring->primary.accepted.pos;
}

static bool has_member_up(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self &&
		    ring->daemon->peers[ring->config.members[i]].up)
			return true;
	}
	return false;
}

/* One backup is enough, because each election hears two of the three members. */
static bool is_copied(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&ring->primary.replication.members[i];

		if (i != ring->self && member->attached && member->voter &&
		    member->whole &&
		    member->memory_pos >= ring->primary.accepted.pos)
			return true;
	}
	return false;
}

/* Returns whether this node may be the only one with some records of the ring. */
static bool end_ring(struct daemon_ring *ring)
{
	/* This node follows itself, and has not sent its last records yet. */
	if (ring->role == DAEMON_HEIR)
		return ring->older != NULL &&
		       ring->older->role == DAEMON_PRIMARY;
	if (ring->role != DAEMON_PRIMARY || ring->primary.deposed ||
	    ring->primary.halted)
		return false;
	replica_intake_close(ring);
	ring->reshape.pause_ns = PETAL_CLOCK_NEVER;
	return !is_copied(ring);
}

bool replica_intake_end(struct replica *d)
{
	bool waits = false;

	if (d->stop_ns == 0)
		d->stop_ns = d->now_ns + END_NS;
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring) && end_ring(ring))
			waits |= has_member_up(ring);
	}
	return waits && !d->refused && d->now_ns < d->stop_ns;
}
