/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/views.h"

#include <errno.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"

#define DISK_BITS 2u /* of each member, in struct daemon_views */

/* Above those: the members have all packs. */
#define HAS_PACKS (1u << PETAL_LOG_MEMBERS * DISK_BITS)

/* Whether the registry names the present journal of a member. */
static bool is_disk_named(const struct replica *d,
			  const struct daemon_ring *ring, unsigned i)
{
	uint32_t node = ring->config.members[i];

	return strcmp(node == d->config.self ? d->disk : d->peers[node].disk,
		      ring->config.disks[i]) == 0;
}

uint64_t replica_views_unwritten(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary *primary = &ring->primary;
	uint64_t from = primary->replication.members[i].disk_pos;
	uint64_t to = primary->replication.members[i].joined_pos;

	if (i == ring->self) {
		from = primary->replication.disk_pos;
		to = primary->start_pos;
	}
	if (from >= to)
		return 0;
	/* A backup reports its first position only after it has joined. */
	return from < primary->head.pos && primary->head.pos < to
		       ? to - primary->head.pos
		       : to - from;
}

enum daemon_view_disk replica_views_see_disk(const struct replica *d,
					     const struct daemon_ring *ring,
					     unsigned i)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];

	if (i != ring->self && !member->attached)
		return DAEMON_VIEW_DISK_UNKNOWN;
	if (i == ring->self ? ring->primary.replication.journal_frozen
			    : member->disk_failed)
		return DAEMON_VIEW_DISK_FAILED;
	return replica_views_unwritten(ring, i) == 0 &&
			       is_disk_named(d, ring, i)
		       ? DAEMON_VIEW_DISK_IN
		       : DAEMON_VIEW_DISK_CATCHING_UP;
}

enum daemon_view replica_views_see(const struct replica *d,
				   const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];

	if (i != ring->self && !member->attached)
		return DAEMON_VIEW_AWAY;
	if ((i != ring->self && !(member->voter && member->whole)) ||
	    (petal_shelves_lacks(&ring->primary, i) &&
	     replica_views_see_disk(d, ring, i) != DAEMON_VIEW_DISK_FAILED))
		return DAEMON_VIEW_CATCHING_UP;
	return replica_views_see_disk(d, ring, i) ==
			       DAEMON_VIEW_DISK_CATCHING_UP
		       ? DAEMON_VIEW_CATCHING_UP
		       : DAEMON_VIEW_IN;
}

/* Whether the members of a ring that this node leads need no pack of another node. */
static bool has_packs(const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;
	bool has_all = !ring->config.recovering;

	if (p->retention.shelves == NULL)
		return has_all;
	for (unsigned i = 0; has_all && i < PETAL_LOG_MEMBERS; i++)
		has_all = !petal_shelves_lacks(p, i) &&
			  (p->replication.members[i].packs.missing == 0 ||
			   (i != ring->self &&
			    !p->replication.members[i].attached));
	for (unsigned i = 0; has_all && i < ring->config.queue_count; i++)
		has_all = !petal_shelves_count(p, i).is_missing;
	return has_all;
}

const char *replica_views_name(enum daemon_view view)
{
	static const char *const names[] = {
		[DAEMON_VIEW_AWAY] = "away",
		[DAEMON_VIEW_CATCHING_UP] = "catching up",
		[DAEMON_VIEW_IN] = "in",
	};

	return names[view];
}

const char *replica_views_disk_name(enum daemon_view_disk view)
{
	static const char *const names[] = {
		[DAEMON_VIEW_DISK_CATCHING_UP] = "catching up",
		[DAEMON_VIEW_DISK_IN] = "in",
		[DAEMON_VIEW_DISK_FAILED] = "failed",
	};

	return names[view];
}

/* Questions. */

static bool is_led_elsewhere(const struct replica *d,
			     const struct daemon_ring *ring)
{
	return replica_slots_is_current(ring) &&
	       ring->config.primary != d->config.self;
}

static void ask(struct replica *d, const struct daemon_ring *ring)
{
	struct daemon_peer *peer = &d->peers[ring->config.primary];

	if (!is_led_elsewhere(d, ring) || !peer->up ||
	    peer->asked_ns == d->now_ns)
		return;
	peer->asked_ns = d->now_ns;
	replica_send_members(d, ring->config.primary, d->now_ns, NULL, 0);
}

void replica_views_ask(struct replica *d)
{
	for (unsigned i = 0; i < d->slots_end; i++)
		ask(d, &d->rings[i]);
}

void replica_views_ask_active(struct replica *d)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_sleeper *sleeper = &d->awake.sleepers[i];

		if (sleeper->until_ns == 0 || sleeper->words[0].at != NULL)
			ask(d, &d->rings[i]);
	}
}

bool replica_views_are_told(const struct replica *d, uint64_t asked_ns)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct daemon_peer *peer =
			&d->peers[d->config.nodes[i].member.node];

		if (peer->up && peer->asked_ns >= asked_ns &&
		    peer->told_ns < asked_ns)
			return false;
	}
	return true;
}

enum daemon_view_disk replica_views_told_disk(const struct replica *d,
					      const struct daemon_ring *ring,
					      unsigned i, uint64_t asked_ns)
{
	if (ring->config.primary == d->config.self ||
	    !d->peers[ring->config.primary].up || ring->views_ns < asked_ns)
		return DAEMON_VIEW_DISK_UNKNOWN;
	return (enum daemon_view_disk)(ring->views_disks >> i * DISK_BITS &
				       ((1u << DISK_BITS) - 1));
}

enum daemon_view replica_views_told(const struct replica *d,
				    const struct daemon_ring *ring, unsigned i,
				    uint64_t asked_ns)
{
	const struct daemon_peer *primary = &d->peers[ring->config.primary];

	if (ring->config.primary == d->config.self || !primary->up ||
	    ring->views_ns < asked_ns)
		return DAEMON_VIEW_UNKNOWN;
	return (enum daemon_view)ring->views[i];
}

int replica_views_told_packs(const struct replica *d,
			     const struct daemon_ring *ring, uint64_t asked_ns)
{
	if (ring->role == DAEMON_PRIMARY)
		return has_packs(ring);
	if (ring->config.primary == d->config.self || ring->views_ns == 0 ||
	    ring->views_ns < asked_ns)
		return -EAGAIN;
	return (ring->views_disks & HAS_PACKS) != 0;
}

/* Answers. */

void replica_views_asked(struct replica *d, uint32_t peer, uint64_t asked_ns)
{
	struct daemon_views views[MESSAGE_VIEWS_MAX];
	unsigned count = 0;

	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) ||
		    ring->role != DAEMON_PRIMARY)
			continue;
		views[count] = (struct daemon_views){
			.ring = ring->config.id,
			.epoch = ring->config.epoch,
			.disks = has_packs(ring) ? HAS_PACKS : 0
		};
		for (unsigned n = 0; n < PETAL_LOG_MEMBERS; n++) {
			views[count].of[n] =
				(uint8_t)replica_views_see(d, ring, n);
			views[count].disks |=
				(uint8_t)(replica_views_see_disk(d, ring, n)
					  << n * DISK_BITS);
		}
		if (++count < MESSAGE_VIEWS_MAX)
			continue;
		replica_send_members(d, peer, asked_ns, views, count);
		count = 0;
	}
	replica_send_members(d, peer, asked_ns, views, count);
}

void replica_views_heard(struct replica *d, uint32_t peer, uint64_t asked_ns,
			 const struct daemon_views *views, unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		struct daemon_ring *ring =
			replica_slots_by_id(d, views[i].ring);

		/* It may have another epoch by now, or another primary. */
		if (ring == NULL || ring->config.epoch != views[i].epoch ||
		    ring->config.primary != peer)
			continue;
		memcpy(ring->views, views[i].of, sizeof(ring->views));
		ring->views_disks = views[i].disks;
		ring->views_ns = asked_ns;
		if (ring->role == DAEMON_BACKUP &&
		    ring->views[ring->self] == DAEMON_VIEW_AWAY)
			replica_awake_ring(ring);
	}
	if (count < MESSAGE_VIEWS_MAX)
		d->peers[peer].told_ns = asked_ns;
}
