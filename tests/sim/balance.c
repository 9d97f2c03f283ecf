/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/balance.h"

#include "tests/sim/private.h"

#define WAIT_NS PETAL_S(2) /* failback_ms */
/* The decay of a peak changes no ring's load before this time. */
#define PEAK_NS (15 * WAIT_NS)
/* The leader may need so long to notice that a process has ended. */
#define NOTICE_NS PETAL_MS(100)

static uint32_t any_node(struct sim *sim)
{
	return 1 + (uint32_t)sim_dice(sim, sim->options.nodes);
}

static void set_balancing(struct sim *sim, bool is_on)
{
	assert_ok(sim_order(sim, any_node(sim), "{'op':'balance','on':%s}",
			    is_on ? "true" : "false"));
}

static void settle(struct sim *sim)
{
	for (unsigned i = 0; i < sim->ring_count; i++)
		assert_whole(sim, i);
	assert_spread(sim, SIM_PATIENCE_NS);
}

/* Gives each ring a burst that outlasts a survey, in a random order. Return: their number. */
static unsigned burst(struct sim *sim, uint64_t end_ns)
{
	unsigned first = (unsigned)sim_dice(sim, sim->ring_count), n;

	for (n = 0; n < sim->ring_count && sim_now_ns(sim) + WAIT_NS < end_ns;
	     n++) {
		unsigned ring = (first + n) % sim->ring_count;

		sim->rings[ring].pace_ns = PETAL_MS(1);
		sim_rate(sim, ring, PETAL_LEVEL_MEM2, WAIT_NS / 3);
		sim_run(sim, sim_dice(sim, WAIT_NS / 4));
	}
	return n;
}

static void repeat_load(struct sim *sim, struct balance_counts *counts)
{
	uint64_t end_ns = sim_now_ns(sim) + PEAK_NS;
	unsigned moves;

	/* A move would pause a burst, and hide its peak. So balancing rests at first. */
	assert_ok(sim_order(sim, 1,
			    "{'op':'node-away','name':'n1','for_ms':600000}"));
	sim_run(sim, WAIT_NS / 2);
	burst(sim, end_ns);
	assert_ok(
		sim_order(sim, 1, "{'op':'node-away','name':'n1','for_ms':0}"));
	settle(sim);
	moves = sim_moves(sim);
	counts->bursts += burst(sim, end_ns);
	SIM_EXPECT(sim, sim_moves(sim) == moves,
		   "a ring moves, although its load only repeats itself");
}

/* An operator gives a node all primaries that it can have. */
static void crowd(struct sim *sim, uint32_t node)
{
	set_balancing(sim, false);
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (petal_ring_config_member(sim_config(sim, i), node) >= 0)
			assert_ok(sim_order(
				sim, sim_member(sim, i, 0),
				"{'op':'ring-move','name':'r%u','primary':%u}",
				i, node));
	}
	set_balancing(sim, true);
}

static void lose_node(struct sim *sim, struct balance_counts *counts)
{
	uint32_t node = any_node(sim);
	unsigned moves = sim_moves(sim);

	crowd(sim, any_node(sim));
	for (uint64_t end_ns = sim_now_ns(sim) + WAIT_NS;
	     sim_moves(sim) == moves && sim_now_ns(sim) < end_ns;)
		sim_run(sim, PETAL_MS(10));
	counts->outages += sim_moves(sim) != moves;
	sim_run(sim, sim_dice(sim, PETAL_MS(200)));
	sim_kill(sim, node, SIM_PROCESS);
	sim_run(sim, NOTICE_NS);
	moves = sim_moves(sim);
	sim_run(sim, WAIT_NS - 2 * NOTICE_NS);
	SIM_EXPECT(sim, sim_moves(sim) == moves,
		   "a ring moves, although n%u has just left", node);
	sim_run(sim, sim_dice(sim, 2 * WAIT_NS));
	sim_start(sim, node);
	settle(sim);
}

void balance_run(uint64_t seed, unsigned steps, struct balance_counts *counts)
{
	struct sim *sim = sim_open(&(struct sim_options){
		.seed = seed,
		.draws_ways = true,
		.nodes = 3 + (unsigned)(seed % 3),
		.heartbeat_ns = PETAL_MS(80),
		.member_out_ns = seed % 2 == 0 ? WAIT_NS / 2 : 2 * WAIT_NS,
		.journal_bytes = 4 << 20,
		.failback_ns = WAIT_NS,
		.has_fronts = true });

	set_balancing(sim, false);
	for (uint64_t n = sim->options.nodes + 1 + sim_dice(sim, 3); n > 0; n--)
		sim_create(sim, any_node(sim),
			   &(struct sim_shape){ .is_remote = true });
	set_balancing(sim, true);
	do
		lose_node(sim, counts);
	while (sim->steps < steps);
	repeat_load(sim, counts);
	for (unsigned i = 0; i < sim->ring_count; i++)
		sim_take(sim, i);
	counts->steps += sim->steps;
	counts->moves += sim_moves(sim);
	sim_close(sim);
}
