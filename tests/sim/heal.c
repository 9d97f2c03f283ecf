/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules for all steps that heal or balance a cluster. They watch the registry and the disks, so
 * they hold whichever part of a node takes the step.
 *
 * - A member keeps its log on disk, even if it is detached. A replaced one keeps it until the new
 *   member has a log on disk that is at least as good.
 * - A ring has its members on three hosts, and in two zones at least.
 * - A change of the votes alone does not lower the number of reachable voters, and gives no zone
 *   half of the votes.
 */
#include "tests/sim/private.h"

#include "fabric/config/votes.h"
#include "fabric/replica/core/former.h"

/* A node decides by what it has last heard, and the registry takes its time. */
#define NEWS_NS PETAL_S(3)

/* Copies. */

static bool is_keeper(const struct sim_ring *ring, uint32_t node)
{
	return petal_ring_config_member(&ring->config, node) >= 0 ||
	       replica_former_find(&ring->config, node) >= 0;
}

/* Whether the ring still needs a record of the log that ends there. */
static bool is_needed(const struct sim_ring *ring, struct sim_spot end)
{
	const struct sim_epoch *epoch;

	if (end.epoch >= ring->epochs.count)
		return false;
	epoch = &ring->epochs.at[end.epoch];
	return end.lsn > epoch->base.lsn &&
	       end.lsn - epoch->base.lsn <= epoch->records.count &&
	       epoch->records.at[end.lsn - epoch->base.lsn - 1].end_pos >
		       ring->done_pos;
}

static bool is_complete(const struct sim_ring *ring, unsigned i,
			const struct sim_copy *copy, struct sim_spot old)
{
	/* A fault may take the new disk while the registry is told of it. */
	if (copy->state == SIM_LOST)
		return ring->formers[i] == 0 &&
		       strcmp(ring->config.disks[i], DAEMON_NO_INCARNATION) !=
			       0;
	return copy->state == SIM_SPEAKS &&
	       (copy->end.epoch > old.epoch ||
		(copy->end.epoch == old.epoch && copy->end.lsn >= old.lsn));
}

static void check_place(struct sim_ring *ring, unsigned i,
			const struct sim_copy *copy)
{
	struct sim_place *before = &ring->places[i];
	uint32_t node = ring->formers[i] != 0 ? ring->formers[i]
					      : ring->config.members[i];

	if (before->disk.state == SIM_SPEAKS &&
	    is_needed(ring, before->disk.end) &&
	    petal_nodes_find(&ring->sim->list, before->node) != NULL) {
		SIM_EXPECT(
			ring->sim,
			node != before->node || copy->state != SIM_MUTE ||
				before->disk.is_partial,
			"n%u deletes its copy of r%u, which has no complete replacement",
			node, ring->index);
		SIM_EXPECT(
			ring->sim,
			is_keeper(ring, before->node) ||
				is_complete(ring, i, copy, before->disk.end),
			"r%u gives up its copy on n%u before that on n%u is complete",
			ring->index, before->node, node);
	}
	*before = (struct sim_place){ node, *copy };
}

void sim_heal_check_disks(struct sim_ring *ring,
			  const struct sim_copy disks[PETAL_LOG_MEMBERS])
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		check_place(ring, i, &disks[i]);
}

/* Zones. */

static bool share_zone(const struct sim *sim, uint32_t a, uint32_t b)
{
	return strcmp(sim->nodes[a].place.member.domain,
		      sim->nodes[b].place.member.domain) == 0;
}

unsigned sim_zones(const struct sim *sim, unsigned ring)
{
	const uint32_t *m = sim->rings[ring].config.members;

	return 1 + !share_zone(sim, m[0], m[1]) +
	       (!share_zone(sim, m[0], m[2]) && !share_zone(sim, m[1], m[2]));
}

void sim_heal_check_members(const struct sim_ring *ring)
{
	struct sim *sim = ring->sim;
	unsigned twins = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		twins += sim->options.twins >> ring->config.members[i] & 1;
	SIM_EXPECT(sim, twins < 2, "r%u has two copies on one host",
		   ring->index);
	SIM_EXPECT(sim, sim_zones(sim, ring->index) >= 2,
		   "r%u has all copies in one zone", ring->index);
}

void sim_kill_zone(struct sim *sim, char zone, enum sim_death death)
{
	for (uint32_t id = 1; id <= sim->options.nodes; id++) {
		if (sim->options.zones[id - 1] == zone)
			sim_kill(sim, id, death);
	}
}

void sim_start_zone(struct sim *sim, char zone)
{
	for (uint32_t id = 1; id <= sim->options.nodes; id++) {
		if (sim->options.zones[id - 1] == zone)
			sim_start(sim, id);
	}
}

/* Votes. */

bool sim_votes(const struct sim *sim, uint32_t node)
{
	const struct petal_config_node *listed =
		petal_nodes_find(&sim->list, node);

	return listed != NULL && listed->votes;
}

/* Whether the loss of one zone would take half of the votes. */
static bool is_lopsided(const struct sim *sim, const struct petal_nodes *list)
{
	for (unsigned i = 0; i < list->count; i++) {
		unsigned votes = 0, there = 0;

		for (unsigned j = 0; j < list->count; j++) {
			votes += list->at[j].votes;
			there += list->at[j].votes &&
				 share_zone(sim, list->at[i].member.node,
					    list->at[j].member.node);
		}
		if (2 * there >= votes)
			return true;
	}
	return false;
}

void sim_heal_check_votes(struct sim *sim, const struct petal_nodes *before)
{
	unsigned gained = 0, lost = 0;

	/* An operator has changed more than votes. */
	if (before->count != sim->list.count ||
	    petal_votes_servers(before->at, before->count) !=
		    petal_votes_servers(sim->list.at, sim->list.count))
		return;
	for (unsigned i = 0; i < before->count; i++) {
		const struct sim_node *node =
			&sim->nodes[before->at[i].member.node];
		bool votes = sim->list.at[i].votes;

		if (votes == before->at[i].votes)
			continue;
		sim_tell(sim, "registry: n%u %s its vote", node->id,
			 votes ? "gets" : "loses");
		gained += votes && sim_now_ns(sim) < node->reached_ns + NEWS_NS;
		lost += !votes && sim_now_ns(sim) >= node->missed_ns + NEWS_NS;
	}
	SIM_EXPECT(sim, gained >= lost,
		   "a change of the votes leaves fewer reachable voters");
	SIM_EXPECT(sim,
		   !is_lopsided(sim, &sim->list) || is_lopsided(sim, before) ||
			   petal_votes_domains(before->at, before->count) <
				   PETAL_LOG_MEMBERS,
		   "a change of the votes gives half of them to one zone");
}
