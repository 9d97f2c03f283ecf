/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that the balancer (fabric/replica/balance/balance.h) comes to an end, and what it has
 * reached.
 */
#include "tests/sim/private.h"

#include <sys/param.h>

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

void sim_settle_moves(struct sim *sim)
{
	uint64_t quiet_ns =
		MAX(QUIET_WAITS * sim->options.failback_ns, PETAL_S(2));
	unsigned first = sim_moves(sim), before;

	do {
		before = sim_moves(sim);
		sim_run(sim, quiet_ns);
		SIM_EXPECT(sim,
			   sim_moves(sim) - first <=
				   MOVES_PER_RING * sim->ring_count,
			   "the faults have ended, and the moves go on");
	} while (sim_moves(sim) != before);
}

/* Return: a node that leads more than one ring above its share, or 0. */
static uint32_t crowded_node(const struct sim *sim)
{
	unsigned rings = 0, nodes = 0;

	for (uint32_t node = 1; node <= SIM_NODES; node++) {
		rings += sim_primaries(sim, node);
		nodes += sim_is_up(sim, node) &&
			 petal_nodes_find(&sim->list, node) != NULL;
	}
	for (uint32_t node = 1; node <= SIM_NODES; node++) {
		if (sim_primaries(sim, node) >
		    howmany(rings, MAX(nodes, 1)) + 1)
			return node;
	}
	return 0;
}

/* Return: a ring that has not returned to the node that a failover took it from, or NULL. */
static const struct sim_ring *displaced_ring(const struct sim *sim)
{
	for (unsigned i = 0; i < sim->ring_count; i++) {
		const struct petal_ring_config *c = &sim->rings[i].config;

		if (sim->rings[i].exists && c->home != 0 &&
		    c->members[c->home - 1] != c->primary)
			return &sim->rings[i];
	}
	return NULL;
}

void assert_spread(struct sim *sim, uint64_t within_ns)
{
	uint64_t end_ns = sim_now_ns(sim) + within_ns;
	const struct sim_ring *ring;
	uint32_t node;

	do {
		sim_settle_moves(sim);
		node = crowded_node(sim);
		ring = displaced_ring(sim);
	} while ((node != 0 || ring != NULL) && sim_now_ns(sim) < end_ns);
	SIM_EXPECT(sim, node == 0,
		   "the moves have ended, and n%u leads %u rings", node,
		   sim_primaries(sim, node));
	SIM_EXPECT(sim, ring == NULL, "r%u does not return to n%u", ring->index,
		   ring->config.members[ring->config.home - 1]);
}
