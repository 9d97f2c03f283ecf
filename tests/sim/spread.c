/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the balancer (fabric/replica/balance.h) comes to an end, and what it has reached. */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/replica/failback.h"
#include "fabric/replica/slow.h"

#define QUIET_WAITS 4u
/* A move may be tried again after a failure. */
#define MOVES_PER_RING 6u

unsigned sim_moves(const struct sim *sim)
{
	return sim_marks(sim, "balancing moves");
}

unsigned sim_primaries(const struct sim *sim, uint32_t node)
{
	unsigned count = 0;

	for (unsigned i = 0; i < sim->ring_count; i++)
		count += sim->rings[i].exists &&
			 sim->rings[i].config.primary == node;
	return count;
}

unsigned sim_copies(const struct sim *sim, uint32_t node)
{
	unsigned count = 0;

	for (unsigned i = 0; i < sim->ring_count; i++)
		count += sim->rings[i].exists &&
			 petal_ring_config_member(&sim->rings[i].config,
						  node) >= 0;
	return count;
}

/* Each primary has its own count of a node's relapses, and the balancer leaves such rings to it. */
static bool awaits_home(const struct sim *sim, unsigned ring)
{
	const struct petal_ring_config *config = &sim->rings[ring].config;
	const struct replica *d = sim->nodes[config->primary].d;
	uint32_t home = config->home == 0 ? config->primary
					  : config->members[config->home - 1];

	return sim->rings[ring].exists && d != NULL &&
	       home != config->primary && sim_is_up(sim, home) &&
	       !daemon_failback_is_steady(d, home);
}

/* Whether the leader of the registry, or a primary, waits before it moves a ring or uses a node. */
static bool holds_back(const struct sim *sim)
{
	const struct replica *d = sim->leader == 0 ? NULL
						   : sim->nodes[sim->leader].d;

	if (d == NULL || d->balance.move.ring != 0 ||
	    daemon_slow_is_shunned(d, sim->leader))
		return true;
	for (unsigned i = 0; i < d->survey.count; i++) {
		if (d->now_ns < d->survey.rings[i].retry_ns)
			return true;
	}
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (awaits_home(sim, i))
			return true;
	}
	for (unsigned i = 0; i < sim->list.count; i++) {
		uint32_t node = sim->list.at[i].member.node;

		if (node != sim->leader && sim_is_up(sim, node) &&
		    !daemon_failback_is_steady(d, node))
			return true;
	}
	return false;
}

bool sim_settle_moves(struct sim *sim)
{
	uint64_t quiet_ns =
		MAX(QUIET_WAITS * sim->options.failback_ns, PETAL_S(2));
	uint64_t end_ns = sim_now_ns(sim) + SIM_PATIENCE_NS / 4;
	unsigned first = sim_moves(sim), before;
	bool was_held;

	do {
		before = sim_moves(sim);
		was_held = holds_back(sim);
		sim_run(sim, quiet_ns);
		SIM_EXPECT(sim,
			   sim_moves(sim) - first <=
				   MOVES_PER_RING * sim->ring_count,
			   "the faults have ended, and the moves go on");
	} while (sim_moves(sim) != before ||
		 (was_held && sim_now_ns(sim) < end_ns));
	return !was_held;
}

void assert_spread(struct sim *sim)
{
	unsigned rings = 0, nodes = 0;

	for (uint32_t node = 1; node <= SIM_NODES; node++) {
		rings += sim_primaries(sim, node);
		nodes += sim_is_up(sim, node) &&
			 petal_nodes_find(&sim->list, node) != NULL;
	}
	for (uint32_t node = 1; node <= SIM_NODES; node++)
		SIM_EXPECT(sim,
			   sim_primaries(sim, node) <=
				   howmany(rings, MAX(nodes, 1)) + 1,
			   "the moves have ended, and n%u leads %u of %u rings",
			   node, sim_primaries(sim, node), rings);
}
