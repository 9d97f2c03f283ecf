/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/pages.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/log/backpressure.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/doze.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define LOOK_NS PETAL_MS(10) /* while the rings could exceed the budget */
#define SELDOM_NS PETAL_S(1)
#define SAY_NS PETAL_S(60)

static bool is_limited(const struct daemon_ring *ring)
{
	return petal_log_is_sparse(&ring->log) &&
	       ring->config.data_bytes > DAEMON_PAGES_STEP_BYTES;
}

/* At least the bytes of the pages that a sparse ring has. */
static uint64_t page_bytes(const struct daemon_ring *ring)
{
	uint64_t from_pos =
		MAX(ring->cleared_pos, ring->log.geometry.start_pos);

	return ring->role == DAEMON_PRIMARY
		       ? ring->primary.accepted.pos - ring->primary.head.pos
		       : MIN(ring->backup.cursor.pos - from_pos,
			     ring->config.data_bytes);
}

static void look(struct replica *d)
{
	struct daemon_pages *pages = &d->pages;
	uint64_t bytes = 0, most_bytes = 0;
	unsigned count = 0;
	bool is_short;

	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) ||
		    ring->log.marks == NULL ||
		    (ring->config.full_order == 0 && !is_limited(ring)))
			continue;
		count += is_limited(ring);
		most_bytes += ring->config.data_bytes;
		bytes += is_limited(ring) ? page_bytes(ring)
					  : ring->config.data_bytes;
	}
	/* If this node stalls, all producers together can take half of the budget. */
	pages->step_bytes = count == 0 || most_bytes <= d->budget_bytes
				    ? 0
				    : MAX(d->budget_bytes / 2 / count,
					  DAEMON_PAGES_STEP_BYTES);
	pages->look_ns =
		d->now_ns + (pages->step_bytes != 0 ? LOOK_NS : SELDOM_NS);
	pages->generation = d->next_generation;
	is_short = count > 0 &&
		   bytes > d->budget_bytes -
				   (pages->is_short ? d->budget_bytes / 8 : 0);
	if (is_short == pages->is_short)
		return;
	pages->is_short = is_short;
	replica_awake_all(d);
	if (!is_short || d->now_ns < pages->say_ns)
		return;
	pages->say_ns = d->now_ns + SAY_NS;
	replica_say(
		d, DAEMON_WARNING,
		"the rings take more than the %" PRIu64 " MiB of "
		"ring_memory, so producers of sparse rings wait: raise that "
		"in petald.conf, or let workers take the messages",
		d->budget_bytes >> 20);
}

/* If the wire is busy, the next look tries again. */
static void tell_peers(struct replica *d)
{
	const struct message_pages message = {
		.head = { MESSAGE_MAGIC, MESSAGE_VERSION, MESSAGE_PAGES },
		.is_short = d->pages.is_short,
	};

	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = d->config.nodes[i].member.node;
		struct daemon_peer *peer = &d->peers[node];

		if (peer->up && peer->version != 0 &&
		    peer->told_short != d->pages.is_short &&
		    d->world.wire.send(d->wire, node, &message,
				       sizeof(message)) == 0)
			peer->told_short = d->pages.is_short;
	}
}

void replica_pages_step(struct replica *d)
{
	/* Each new slot changes the generation. */
	if (d->now_ns < d->pages.look_ns &&
	    (d->pages.step_bytes != 0 ||
	     d->pages.generation == d->next_generation))
		return;
	look(d);
	tell_peers(d);
}

static bool has_short_backup(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_peer *peer =
			&ring->daemon->peers[ring->config.members[i]];

		if (i != ring->self && peer->up && peer->is_short)
			return true;
	}
	return false;
}

uint64_t replica_pages_limit(struct daemon_ring *ring)
{
	const struct daemon_pages *pages = &ring->daemon->pages;
	struct petal_primary *p = &ring->primary;
	bool was_short = p->retention.is_short_of_pages, needs_rest;
	uint64_t backlog;

	if (!is_limited(ring))
		return 0;
	needs_rest = has_short_backup(ring);
	p->retention.is_short_of_pages = needs_rest || pages->is_short;
	if (p->retention.is_short_of_pages != was_short)
		petal_store(&petal_size_marks(&ring->log)->is_short_of_pages,
			    p->retention.is_short_of_pages, PETAL_RELAXED);
	if (!p->retention.is_short_of_pages)
		return pages->step_bytes == 0
			       ? 0
			       : p->accepted.pos + pages->step_bytes;
	if (!was_short) {
		/* Position 0 would mean that there is no limit. */
		ring->pages_end_pos = MAX(p->accepted.pos, 1);
		p->retention.carry.look_ns = 0;
		replica_awake_ring(ring);
	}
	/* The backlog lacks the records that are not dispatched yet. */
	backlog = petal_room_backlog(&ring->log) + p->accepted.pos -
		  p->dispatched_pos;
	if (backlog < DAEMON_PAGES_STEP_BYTES &&
	    (!needs_rest || replica_doze_is_agreed(ring)))
		ring->pages_end_pos =
			p->accepted.pos + DAEMON_PAGES_STEP_BYTES - backlog;
	return ring->pages_end_pos;
}

void replica_pages_greeted(struct replica *d, uint32_t peer)
{
	d->peers[peer].is_short = d->peers[peer].told_short = false;
}

bool replica_pages_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length)
{
	struct message_pages message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	d->peers[peer].is_short = message.is_short != 0;
	replica_awake_all(d);
	return true;
}
