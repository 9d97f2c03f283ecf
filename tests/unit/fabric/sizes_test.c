/* SPDX-License-Identifier: Apache-2.0 */
/* Rings that are created or resized while a node is down. */
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define RESIZE "{'op':'ring-resize','name':'r0','data_bytes':%u}"

/* Creates the ring at n1 while n3 is down. */
static void begin_with_two(const struct sim_shape *shape)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .member_out_ns = MEMBER_OUT_NS });
	sim_kill(sim, 3, SIM_POWER);
	sim_run(sim, PETAL_S(2));
	sim_errand_create(sim, 1, shape);
	sim_run(sim, PETAL_S(1));
	assert_open(sim, RING);
	assert_true(is_member(3));
}

static void ring_of_two_nodes__gets_its_third_member(void)
{
	begin_with_two(&(struct sim_shape){ .is_sparse = seed % 2 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_start(sim, 3);
	assert_whole(sim, RING);
	sim_kill(sim, 1, SIM_DISK);
	assert_open(sim, RING);
	assert_all_there(1);
}

static void ring_of_two_nodes__survives_a_lost_disk(void)
{
	begin_with_two(&(struct sim_shape){ 0 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_kill(sim, 1, SIM_DISK);
	sim_start(sim, 3);
	sim_start(sim, 1);
	assert_open(sim, RING);
	assert_all_there(1);
}

static void ring_of_two_nodes__survives_a_power_cut(void)
{
	begin_with_two(&(struct sim_shape){ .least = PETAL_LEVEL_DISK2 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill(sim, 1, SIM_POWER);
	sim_kill(sim, 2, SIM_POWER);
	sim_start(sim, 1);
	sim_start(sim, 2);
	assert_open(sim, RING);
	assert_all_there(1);
}

static void ring_of_two_nodes__confirms_nothing_at_mem3(void)
{
	begin_with_two(&(struct sim_shape){ .least = PETAL_LEVEL_MEM3 });
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_run(sim, LONG_NS);
	assert_int_equal(sim_unanswered(sim, RING), BATCH);
	assert_outcome(sim_order(sim, 1, RESIZE, 128 << 10), -EHOSTDOWN);
	sim_start(sim, 3);
	sim_put(sim, RING, 0, PETAL_LEVEL_MEM2);
	assert_all_there(1);
}

/* The two nodes have not met the third one since their start. */
static void restarted_nodes__create_and_grow_a_sparse_ring(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(2));
	for (uint32_t node = 1; node <= 3; node++)
		sim_stop(sim, node);
	sim_start(sim, 1);
	sim_start(sim, 2);
	sim_errand_create(sim, 1, &(struct sim_shape){ .is_sparse = true });
	sim_run(sim, PETAL_S(8));
	assert_open(sim, RING);
	assert_ok(sim_order(sim, 1, RESIZE, 128 << 10));
}

static void ring_without_a_member__grows(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_DISK2);
	sim_kill(sim, last, SIM_POWER);
	sim_run(sim, PETAL_S(2));
	assert_ok(sim_order(sim, first, RESIZE, 256 << 10));
	assert_int_equal(config()->data_bytes, 256 << 10);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_all_there(3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(ring_of_two_nodes__gets_its_third_member),
		SCENE(ring_of_two_nodes__survives_a_lost_disk),
		SCENE(ring_of_two_nodes__survives_a_power_cut),
		SCENE(ring_of_two_nodes__confirms_nothing_at_mem3),
		SCENE(restarted_nodes__create_and_grow_a_sparse_ring),
		SCENE(ring_without_a_member__grows),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
