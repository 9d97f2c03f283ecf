/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A backup is out if it is away, if it is connected and makes no progress, or if
 * its disk has failed or hangs. Then the levels mem2 and disk2 go on without it,
 * and mem3 and disk3 wait for what it lacks. After member_out_ms the primary
 * does what the ring's when_out says:
 *
 *    replace   another node takes the place of the backup: see replace.c
 *    degrade   an epoch begins in which two members are enough for calls that
 *              wait for three, and such calls say so; when all members are
 *              back, another epoch ends this
 *    block     nothing
 *
 * A member that was removed from the cluster is replaced in any case.
 *
 * The other backup must have all records, because an epoch takes two members.
 * If the ring's least level takes three, the epoch may never open without this.
 * So the primary does it even before the epoch is open.
 *
 * A primary without a disk cannot promise an epoch. So after member_out_ms it
 * hands the ring to a backup, and is then out like any other backup.
 *
 * If one member begins an epoch alone, when_out also applies to the missing
 * members. But they are replaced one after the other. A primary whose backups
 * are both out begins such an epoch, if its log has each acknowledged record.
 *
 * Failures:
 * - No node can take the place. petald says so once, and looks again each
 *   second.
 * - The backup comes back at the same moment. Then one epoch too many has
 *   begun.
 */
#include "fabric/replica/failover/absence.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/domains.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/epoch/votes.h"
#include "shm/clock.h"

#define AGAIN_NS PETAL_S(1) /* until the next search for a spare node */

static bool is_there(const struct replica *d, uint32_t node)
{
	return node == d->config.self ||
	       (d->peers[node].up && d->peers[node].inc[0] != '\0');
}

static bool is_in(const struct petal_primary_member *member)
{
	return member->attached && member->voter && member->whole &&
	       !member->disk_failed;
}

/*
 * Notes since when a backup makes no progress. A backup that catches up is not
 * out, because a new one would take longer. Nor is a backup out that has all
 * records, and waits until the registry counts it. For the primary itself, only
 * its disk matters. pacing.c looks after a backup that it has detached.
 */
static void note(struct replica *d, struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary *primary = &ring->primary;
	const struct petal_primary_member *member =
		&primary->replication.members[i];
	struct daemon_out *out = &ring->out[i];
	bool works = member->attached && !member->disk_failed;
	bool has_all = works && member->memory_pos >= primary->accepted.pos;
	bool is_slow = replica_ring_has_detached(ring, i) &&
		       is_there(d, ring->config.members[i]);

	if (i == ring->self ? !primary->replication.journal_frozen
			    : has_all || is_slow)
		out->since_ns = 0;
	else if (out->since_ns == 0 ||
		 (works && member->memory_pos != out->memory_pos))
		out->since_ns = d->now_ns;
	out->memory_pos = member->memory_pos;
}

/*
 * Until when the primary waits for a backup that is out. A primary that has
 * begun alone has waited for it before.
 */
static uint64_t due_ns(const struct replica *d, const struct daemon_ring *ring,
		       unsigned i)
{
	bool was_waited_for = petal_ring_config_is_alone(&ring->config) &&
			      !is_there(d, ring->config.members[i]);
	uint64_t out_ns = ring->out[i].since_ns + d->config.member_out_ns;

	if (was_waited_for)
		return ring->out[i].since_ns;
	/* An announced absence (balance.h) must not stop a ring that needs three members. */
	if (i == ring->self || ring->config.level.epoch != 0 ||
	    ring->config.when_out != PETAL_RING_CONFIG_REPLACE)
		return out_ns;
	return MAX(out_ns, d->peers[ring->config.members[i]].away_ns);
}

static bool is_missing(const struct replica *d, const struct daemon_ring *ring,
		       unsigned i)
{
	return i != ring->self && ring->out[i].since_ns != 0 &&
	       d->now_ns >= due_ns(d, ring, i);
}

/* The backup that has been out for too long, or -1. */
static int missing(const struct replica *d, const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (is_missing(d, ring, i))
			return (int)i;
	}
	return -1;
}

static bool all_are_in(const struct daemon_ring *ring, int but)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && (int)i != but &&
		    !is_in(&ring->primary.replication.members[i]))
			return false;
	}
	return true;
}

/*
 * Begins another epoch of this primary.
 *
 * @node: the ring is degraded, because this node is out; 0: it is not
 */
static void begin_epoch(struct daemon_ring *ring, uint32_t node)
{
	struct petal_ring_config config = ring->config;

	replica_propose_settle(ring, &config);
	config.epoch++;
	config.recovering = true;
	petal_ring_config_promise(&config, node);
	replica_propose(ring, &config);
}

static bool is_learner(const struct petal_ring_config *config, unsigned i)
{
	return strcmp(config->incs[i], DAEMON_NO_INCARNATION) == 0;
}

/*
 * The missing member that is replaced first, or -1. A member that never had all
 * records comes before others.
 */
static int first_to_leave(const struct replica *d,
			  const struct petal_ring_config *config)
{
	int first = -1;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (!is_there(d, config->members[i]) &&
		    (first < 0 || is_learner(config, i)))
			first = (int)i;
	}
	return first;
}

/*
 * Replaces only one member at a time. The missing members may be alive behind a
 * network failure, with all records. Their domains may leave a spare for only
 * one of them.
 */
static void leave_one(struct replica *d, struct petal_ring_config *config)
{
	int first = first_to_leave(d, config);

	for (unsigned n = 0; first >= 0 && n < PETAL_LOG_MEMBERS; n++) {
		unsigned i = ((unsigned)first + n) % PETAL_LOG_MEMBERS;
		uint32_t spare;

		if (is_there(d, config->members[i]) ||
		    is_learner(config, i) !=
			    is_learner(config, (unsigned)first))
			continue;
		spare = replica_place_spare(d, config, config->members[i]);
		if (spare != 0) {
			replica_former_replace(d, config, i, spare);
			return;
		}
	}
}

void replica_out_leave(struct replica *d, struct petal_ring_config *config)
{
	if (config->when_out == PETAL_RING_CONFIG_REPLACE)
		leave_one(d, config);
	if (config->when_out != PETAL_RING_CONFIG_DEGRADE)
		return;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (!is_there(d, config->members[i]))
			petal_ring_config_promise(config, config->members[i]);
	}
}

/* Whether another member is up, and is getting the records. */
static bool is_joined(const struct replica *d, const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && is_there(d, ring->config.members[i]) &&
		    !is_missing(d, ring, i))
			return true;
	}
	return false;
}

/* Whether both backups are out, and this primary has the right to go on without them. */
static bool is_survivor(const struct replica *d, const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && !is_missing(d, ring, i))
			return false;
	}
	return ring->config.source == PETAL_RING_CONFIG_MEMORY &&
	       replica_votes_has_all(ring, &ring->primary.accepted,
				     PETAL_FAILOVER_MEMORY);
}

/* This primary is alone. By now another node may be up, and can replace a missing member. */
static void look_for_others(struct replica *d, struct daemon_ring *ring)
{
	struct petal_ring_config config = ring->config;

	if (d->now_ns < ring->out_again_ns || is_joined(d, ring))
		return;
	ring->out_again_ns = d->now_ns + AGAIN_NS;
	replica_propose_settle(ring, &config);
	config.source = PETAL_RING_CONFIG_SURVIVOR;
	config.epoch++;
	config.recovering = true;
	replica_out_leave(d, &config);
	if (memcmp(config.members, ring->config.members,
		   sizeof(config.members)) != 0)
		replica_propose(ring, &config);
}

static void replace(struct replica *d, struct daemon_ring *ring, uint32_t node)
{
	const char *why = replica_domains_say_no_spare(d);
	uint32_t spare;

	ring->out_again_ns = d->now_ns + DAEMON_PLACE_ANSWER_NS;
	if (!replica_place_knows_room(ring))
		return;
	ring->out_again_ns = d->now_ns + AGAIN_NS;
	spare = replica_place_spare(d, &ring->config, node);
	if (spare != 0 &&
	    replica_replace_begin(d, ring, node, spare, &why) == 0) {
		replica_say(d, DAEMON_NOTICE,
			    "node %" PRIu32 " takes the place of node "
			    "%" PRIu32 ", which is out, in ring '%s'",
			    spare, node, ring->config.name);
		return;
	}
	if (ring->said_no_spare)
		return;
	ring->said_no_spare = true;
	d->counts.no_spare++;
	replica_say(d, DAEMON_WARNING,
		    "ring '%s': node %" PRIu32 " is out, and no node can take "
		    "its place: %s; levels mem3 and disk3 wait",
		    ring->config.name, node, why);
}

/* A node may be removed just as a ring is created on it. It never comes back. */
static bool is_removed(const struct replica *d, uint32_t node)
{
	return node <= d->nodes_last &&
	       petal_member_find(&d->members, node) == NULL;
}

static void act(struct replica *d, struct daemon_ring *ring, unsigned i)
{
	switch (is_removed(d, ring->config.members[i])
			? PETAL_RING_CONFIG_REPLACE
			: ring->config.when_out) {
	case PETAL_RING_CONFIG_REPLACE:
		if (d->now_ns >= ring->out_again_ns)
			replace(d, ring, ring->config.members[i]);
		break;
	case PETAL_RING_CONFIG_DEGRADE:
		if (ring->config.degraded.epoch == 0)
			begin_epoch(ring, ring->config.members[i]);
		break;
	case PETAL_RING_CONFIG_BLOCK:
		break;
	}
}

/* A full member stops the ring's producers, so an unfinished move to it goes back. */
static bool move_back(struct replica *d, struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];
	const uint32_t node = ring->config.members[i];
	const char *why;
	uint32_t former;

	if (i == ring->self || !member->attached ||
	    (member->packs.stored != -ENOSPC && member->packs.missing == 0))
		return false;
	former = replica_former_of(&ring->config, i);
	if (former == 0 || !all_are_in(ring, (int)i) ||
	    (member->packs.stored != -ENOSPC &&
	     replica_place_has_room(d, &ring->config, node, 0)) ||
	    replica_replace_begin(d, ring, node, former, &why) < 0)
		return false;
	replica_say(d, DAEMON_WARNING,
		    "ring '%s': the disk of node %" PRIu32 " is too full for "
		    "the backlog, so the copy goes back to node %" PRIu32,
		    ring->config.name, node, former);
	return true;
}

static void hand_over(struct replica *d, struct daemon_ring *ring)
{
	unsigned heir = (ring->self + 1) % PETAL_LOG_MEMBERS;
	char why[DAEMON_RESHAPE_WHY_BYTES];

	if (d->now_ns >= due_ns(d, ring, ring->self) &&
	    replica_reconfigure_primary(ring, ring->config.members[heir],
					why) == 1)
		replica_say(
			d, DAEMON_NOTICE,
			"ring '%s' gets another primary, because the disk of "
			"this node does not work",
			ring->config.name);
}

void replica_out_step(struct replica *d, struct daemon_ring *ring)
{
	int i;

	for (i = 0; i < (int)PETAL_LOG_MEMBERS; i++)
		note(d, ring, (unsigned)i);
	if (ring->swapping || ring->replace_to != 0 ||
	    (ring->config.recovering && !replica_votes_needs_more(ring)))
		return;
	if (ring->primary.replication.journal_frozen && all_are_in(ring, -1)) {
		hand_over(d, ring);
		return;
	}
	/* The next epoch would wait for the promise of this node. */
	if (d->hang.is_hung)
		return;
	for (unsigned n = 0; n < PETAL_LOG_MEMBERS; n++) {
		if (move_back(d, ring, n))
			return;
	}
	i = missing(d, ring);
	if (i < 0)
		ring->said_no_spare = false;
	else if (all_are_in(ring, i))
		act(d, ring, (unsigned)i);
	else if (petal_ring_config_is_alone(&ring->config) ||
		 is_survivor(d, ring))
		look_for_others(d, ring);
	if (ring->config.degraded.epoch != 0 && all_are_in(ring, -1))
		begin_epoch(ring, 0);
}

uint64_t replica_out_next_ns(const struct replica *d,
			     const struct daemon_ring *ring)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	if (ring->config.when_out == PETAL_RING_CONFIG_BLOCK ||
	    ring->config.degraded.epoch != 0 || ring->replace_to != 0)
		return next_ns;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint64_t out_ns;

		if (i == ring->self || ring->out[i].since_ns == 0)
			continue;
		out_ns = due_ns(d, ring, i);
		if (out_ns < ring->out_again_ns)
			out_ns = ring->out_again_ns;
		/*
		 * After that time something else holds it back, which ends with
		 * an event.
		 */
		if (out_ns > d->now_ns && out_ns < next_ns)
			next_ns = out_ns;
	}
	return next_ns;
}

bool replica_out_changed(const struct daemon_ring *ring,
			 const struct daemon_ring *older)
{
	const struct petal_ring_config *config = &ring->config;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (petal_ring_config_member(&older->config,
					     config->members[i]) < 0)
			return true;
	}
	return false;
}
