/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replaces a member of a ring for good, in three steps:
 *
 * 1. The two members that stay write one record to their disks. The next epoch
 *    needs a promise on both disks, so a disk that hangs would close the ring.
 * 2. The old member's acknowledgements stop counting. The other backup gets
 *    everything that was acknowledged with their help.
 * 3. An epoch begins in which the new node has the old one's place. It begins
 *    like the epoch of a failover. The old member keeps its log until the new
 *    member has the log in memory and on disk (former.h).
 *
 * Failures:
 * - The other backup does not catch up, or a disk has failed. The primary gives
 *   up, and the old member counts again.
 * - The primary is lost before the registry has changed. Then nothing has
 *   happened.
 */
#include "fabric/replica/admin/replace.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/domains.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/epoch/votes.h"
#include "shm/clock.h"
#include "shm/error.h"

#define GIVE_UP_NS PETAL_S(30)
#define ROOM_NS PETAL_S(1) /* no answer by then counts as yes */
#define NO_ROOM_NS \
	PETAL_S(2) /* a node that has refused is not asked for so long */

static bool is_lost(const struct daemon_ring *ring, unsigned i)
{
	return !ring->primary.replication.members[i].attached ||
	       ring->primary.replication.members[i].disk_failed;
}

/* A ring gives a failure domain up only if its copy there is of no use. */
static const char *check_domains(const struct replica *d,
				 const struct daemon_ring *ring, unsigned i,
				 uint32_t to)
{
	const char *why = replica_domains_refusal(d, &ring->config, i, to);
	uint64_t out_ns = ring->out[i].since_ns;

	if (why != NULL)
		return why;
	if (d->config.allow_same_host || is_lost(ring, i) ||
	    (out_ns != 0 && d->now_ns >= out_ns + d->config.member_out_ns) ||
	    !replica_domains_narrows(d, &ring->config, i, to))
		return "";
	return "the new node is in the failure domain of a member that stays: "
	       "choose a node of another domain";
}

int replica_replace_begin(struct replica *d, struct daemon_ring *ring,
			  uint32_t from, uint32_t to, const char **ret_why)
{
	int i = petal_ring_config_member(&ring->config, from);

	*ret_why = "";
	if (ring->role != DAEMON_PRIMARY || ring->primary.deposed) {
		*ret_why = "only the ring's primary can replace a member: ask "
			   "that node";
		return -PETAL_ENOTPRIMARY;
	}
	if (i < 0)
		*ret_why = "the node to be replaced is no member of the ring";
	else if (i == (int)ring->self)
		*ret_why = "the node to be replaced is the ring's primary: "
			   "end its petald, and ask the next primary";
	else if (petal_member_find(&d->members, to) == NULL)
		*ret_why = "the configuration has no node of that number";
	else if (petal_ring_config_member(&ring->config, to) >= 0)
		*ret_why = "the new node is a member of the ring already";
	else if (replica_nodes_is_client(d, to))
		*ret_why = "the new node has the role client, so it keeps no "
			   "copies: see petal node role";
	else if (!d->peers[to].up)
		*ret_why = "the new node is not up";
	else
		*ret_why = check_domains(d, ring, (unsigned)i, to);
	if (**ret_why != '\0')
		return -EINVAL;
	/* If a copy is lost, a new one that is only in memory is better than none. */
	if (!is_lost(ring, (unsigned)i) &&
	    !replica_place_has_room(d, &ring->config, to, 0)) {
		*ret_why =
			"the disk or the journal of the new node has no room "
			"for the ring: free space there";
		return -ENOSPC;
	}
	if (ring->replace_to != 0 ||
	    (ring->config.recovering && !replica_votes_needs_more(ring))) {
		*ret_why = "the ring's members are being changed: try again";
		return -EAGAIN;
	}
	replica_awake_ring(ring)->replace_from = from;
	ring->replace_to = to;
	ring->replace_ns = d->now_ns;
	ring->replace_pos = 0;
	ring->replace_cookie = 0;
	if (!is_lost(ring, (unsigned)i) &&
	    replica_send_room(d, to, ++d->next_cookie, 0, &ring->config) == 0)
		ring->replace_cookie = d->next_cookie;
	return 0;
}

void replica_replace_room(struct replica *d, uint32_t node, uint64_t cookie,
			  int err)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (!ring->used || ring->replace_to != node ||
		    ring->replace_cookie != cookie || cookie == 0)
			continue;
		replica_awake_ring(ring)->replace_cookie = 0;
		if (err == -ENOSPC)
			d->peers[node].no_room_ns = d->now_ns + NO_ROOM_NS;
		if (replica_place_has_room(d, &ring->config, node, 0))
			return;
		ring->replace_to = 0;
		replica_say(d, DAEMON_WARNING,
			    "node %" PRIu32
			    " of ring '%s' is not replaced: the "
			    "disk of node %" PRIu32 " is too full for the ring",
			    ring->replace_from, ring->config.name, node);
	}
}

/* Whether the backup that stays has all records. An epoch takes two such members. */
static bool is_other_in(const struct daemon_ring *ring, uint32_t leaves)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&ring->primary.replication.members[i];

		if (i != ring->self && ring->config.members[i] != leaves &&
		    !(member->attached && member->voter && member->whole))
			return false;
	}
	return true;
}

void replica_replace_leaver(struct replica *d, uint32_t node)
{
	if (node == d->config.self || d->peers[node].up)
		return;
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];
		const char *why;
		uint32_t spare;

		if (!replica_slots_is_current(ring) ||
		    ring->role != DAEMON_PRIMARY || ring->swapping ||
		    petal_ring_config_member(&ring->config, node) < 0 ||
		    !is_other_in(ring, node) || !replica_place_knows_room(ring))
			continue;
		replica_awake_ring(ring);
		spare = replica_place_spare(d, &ring->config, node);
		if (spare != 0 &&
		    replica_replace_begin(d, ring, node, spare, &why) == 0)
			replica_say(d, DAEMON_NOTICE,
				    "node %" PRIu32 " takes the place of node "
				    "%" PRIu32 ", which leaves the cluster, in "
				    "ring '%s'",
				    spare, node, ring->config.name);
	}
}

static void give_up(struct replica *d, struct daemon_ring *ring, unsigned i)
{
	uint32_t node = ring->replace_from;

	replica_say(
		d, DAEMON_WARNING,
		"node %" PRIu32 " of ring '%s' is not replaced: a member "
		"that stays lacks acknowledged records, or its disk has failed",
		node, ring->config.name);
	/*
	 * I10: the old member counts only with the memory that the registry
	 * names.
	 */
	if (d->peers[node].up &&
	    strcmp(d->peers[node].inc, ring->config.incs[i]) == 0)
		petal_primary_admitted(&ring->primary, i);
	ring->primary.replication.members[i].asked = false;
	/* Another member may have been out for too long meanwhile. */
	replica_awake_ring(ring)->replace_to = 0;
}

/* Whether the disks of the members that stay work. */
static bool do_disks_work(const struct replica *d,
			  const struct daemon_ring *ring, unsigned leaves)
{
	const struct petal_primary *primary = &ring->primary;
	uint64_t pos = d->now_ns < ring->replace_ns + DAEMON_REPLACE_PROBE_NS
			       ? ring->replace_pos
			       : 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&primary->replication.members[i];

		if (i != ring->self && i != leaves &&
		    (member->disk_failed || member->disk_pos < pos))
			return false;
	}
	return !primary->replication.journal_frozen &&
	       primary->replication.disk_pos >= pos;
}

static void step(struct replica *d, struct daemon_ring *ring)
{
	struct petal_ring_config config = ring->config;
	/* Members do not change within an epoch. */
	unsigned i =
		(unsigned)petal_ring_config_member(&config, ring->replace_from);

	if (d->now_ns >= ring->replace_ns + GIVE_UP_NS) {
		give_up(d, ring, i);
		return;
	}
	if (ring->replace_pos == 0)
		ring->replace_pos = petal_primary_probe(&ring->primary);
	if (ring->replace_cookie != 0 && d->now_ns < ring->replace_ns + ROOM_NS)
		return;
	ring->replace_cookie = 0;
	if (!ring->swapping && !do_disks_work(d, ring, i))
		return;
	petal_primary_exclude(&ring->primary, i);
	if (ring->swapping || !petal_primary_covered(&ring->primary))
		return;
	replica_propose_settle(ring, &config);
	config.epoch++;
	config.primary = d->config.self;
	config.recovering = true;
	replica_former_replace(d, &config, i, ring->replace_to);
	replica_propose(ring, &config);
}

void replica_replace_step(struct replica *d)
{
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring) &&
		    ring->role == DAEMON_PRIMARY && ring->replace_to != 0 &&
		    !ring->primary.deposed)
			step(d, ring);
	}
}
