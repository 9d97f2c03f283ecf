/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_SCENE_H
#define PETAL_TESTS_UNIT_FABRIC_SCENE_H

/*
 * Scenes with one ring in a simulated cluster (tests/sim/sim.h). Each scene is played with several
 * seeds. Harder: PETAL_TEST_HARDER=100 for a hundred times as many.
 */
#include "tests/sim/sim.h"

#define SEEDS 3u
#define RING 0u
#define BATCH 60u /* messages */
#define MEMBER_OUT_NS PETAL_MS(1500)
#define LONG_NS PETAL_S(20) /* longer than any timer of a failover */
#define RECOVER "{'op':'ring-recover','name':'r0'}"
#define ACCEPT_LOSS "{'op':'ring-recover','name':'r0','accept_loss':true}"

static struct sim *sim;
static uint64_t seed;
/* The ring's first primary, its backups, and the nodes without a copy. */
static uint32_t first, other, last, spares[SIM_NODES];

static inline void play(void **state)
{
	void (*const *scene)(void) = *state;

	for (seed = 1; seed <= petal_test_rounds(SEEDS); seed++) {
		(*scene)();
		sim_close(sim);
	}
}

#define SCENE(function)                               \
	{                                             \
		.name = #function, .test_func = play, \
		.initial_state = (void (*[])(void))   \
		{                                     \
			function                      \
		}                                     \
	}

static inline const struct petal_ring_config *config(void)
{
	return sim_config(sim, RING);
}

static inline bool is_member(uint32_t node)
{
	return petal_ring_config_member(config(), node) >= 0;
}

static inline void begin(unsigned nodes, enum petal_ring_config_out when_out,
			 enum petal_level least)
{
	unsigned count = 0;

	sim = sim_open(&(struct sim_options){
		.seed = seed, .nodes = nodes, .member_out_ns = MEMBER_OUT_NS });
	sim_create(sim, 1,
		   &(struct sim_shape){ .least = least,
					.when_out = when_out,
					.data_bytes = 128 << 10 });
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
	for (uint32_t node = 1; node <= nodes; node++) {
		if (!is_member(node))
			spares[count++] = node;
	}
}

/* Afterwards some messages are done, some wait, and some are on their way. */
static inline void load(enum petal_level level)
{
	sim_put(sim, RING, BATCH, level);
	sim_take(sim, RING);
	sim_put(sim, RING, BATCH, level);
	sim_offer(sim, RING, BATCH, level);
	sim_run(sim, PETAL_US(1000 + 700 * (seed % 8)));
}

/* Empties the ring. It has had all messages, and reports no loss. */
static inline void assert_all_there(unsigned batches)
{
	assert_int_equal(sim_take(sim, RING), batches * BATCH);
	assert_int_equal(config()->loss.epoch, 0);
}

/* The ring does not open by itself, and this node tells an operator why. */
static inline void assert_waits(uint32_t node, int err, const char *why)
{
	unsigned before = sim_marks(sim, why);

	sim_run(sim, LONG_NS);
	assert_closed(sim, RING);
	assert_outcome(sim_ask(sim, node, RECOVER), err);
	assert_true(sim_marks(sim, why) > before);
}

#endif
