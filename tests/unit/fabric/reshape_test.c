/* SPDX-License-Identifier: Apache-2.0 */
/* An operator resizes a ring, or moves its primary or a copy, while messages are on their way. */
#include "tests/unit/fabric/scene.h"

#define RESIZE "{'op':'ring-resize','name':'r0','data_bytes':%u}"
#define LEAD "{'op':'ring-move','name':'r0','primary':%u}"
#define MOVE "{'op':'ring-move','name':'r0','from':%u,'to':%u}"

static void begin_loaded(void)
{
	begin(4, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
}

static void resize__grows_and_shrinks_from_any_node(void)
{
	begin_loaded();
	assert_ok(sim_order(sim, spares[0], RESIZE, 256u << 10));
	assert_int_equal(config()->data_bytes, 256u << 10);
	assert_all_there(3);
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	assert_ok(sim_order(sim, other, RESIZE, 64u << 10));
	assert_int_equal(config()->data_bytes, 64u << 10);
	assert_all_there(4);
}

static void resize__is_refused_while_a_member_cannot_follow(void)
{
	begin_loaded();
	assert_true(sim_order(sim, first, RESIZE, 1u << 20) < 0);
	assert_marked(sim, "needs a journal of more than twice");
	sim_starve(sim, last, true);
	assert_true(sim_order(sim, first, RESIZE, 256u << 10) < 0);
	assert_marked(sim, "has too little memory");
	sim_kill(sim, last, SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	assert_true(sim_order(sim, first, RESIZE, 64u << 10) < 0);
	assert_marked(sim, "is away: start it first");
	assert_int_equal(config()->data_bytes, 128u << 10);
	assert_all_there(3);
}

static void move__hands_the_ring_over_and_then_the_copy(void)
{
	begin_loaded();
	assert_true(sim_order(sim, first, LEAD, spares[0]) < 0);
	assert_marked(sim, "is no member of the ring");
	assert_ok(sim_order(sim, spares[0], LEAD, other));
	assert_int_equal(sim_primary(sim, RING), other);
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	assert_ok(sim_order(sim, last, MOVE, first, spares[0]));
	assert_whole(sim, RING);
	assert_true(is_member(spares[0]) && !is_member(first));
	sim_kill(sim, other, SIM_DISK);
	assert_all_there(4);
}

static void move__is_refused_if_a_hung_disk_would_close_the_ring(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(5));
	/* The ring is idle, so no node has noticed this hang. */
	sim_disk(sim, other, SIM_DISK_HUNG);
	assert_true(sim_order(sim, first, LEAD, other) < 0);
	assert_marked(sim, "has failed, or hangs");
	sim_disk(sim, other, SIM_DISK_WELL);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);

	/* The next epoch would need a promise on two disks. */
	sim_disk(sim, first, SIM_DISK_HUNG);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill(sim, last, SIM_PROCESS);
	assert_true(sim_order(sim, first, LEAD, other) < 0);
	assert_marked(sim, "is away");
	assert_int_equal(sim_marks(sim, "is handed over"), 0);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_disk(sim, first, SIM_DISK_WELL);
	sim_start(sim, last);
	assert_all_there(4);
}

static void move__leaves_another_ring_of_the_primary_alone(void)
{
	unsigned second;

	begin_loaded();
	second = sim_create(sim, first, &(struct sim_shape){ 0 });
	assert_ok(sim_order(sim, first, LEAD, other));
	sim_run(sim, LONG_NS);
	assert_int_equal(sim_config(sim, second)->epoch, 1);
	assert_all_there(3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(resize__grows_and_shrinks_from_any_node),
		SCENE(resize__is_refused_while_a_member_cannot_follow),
		SCENE(move__hands_the_ring_over_and_then_the_copy),
		SCENE(move__is_refused_if_a_hung_disk_would_close_the_ring),
		SCENE(move__leaves_another_ring_of_the_primary_alone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
