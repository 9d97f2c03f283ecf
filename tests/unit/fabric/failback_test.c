/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A ring returns to the primary that it had before a failure (fabric/replica/balance/failback.h).
 */
#include "tests/sim/private.h"

#include "fabric/replica/core/slots.h"
#include "tests/unit/fabric/scene.h"

#define WAIT_NS PETAL_S(6)
#define SLACK_NS PETAL_S(4) /* for the looks, and for the handover */
#define MOVE "{'op':'ring-move','name':'r0','primary':%u}"

static void begin_with(unsigned nodes, const struct sim_shape *shape)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = nodes,
					      .member_out_ns = MEMBER_OUT_NS,
					      .failback_ns = WAIT_NS });
	sim_create(sim, 1, shape);
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
}

static void restart(uint32_t node)
{
	if (seed % 3 == 0)
		assert_int_equal(sim_stop(sim, node), 0);
	else
		sim_kill(sim, node, seed % 3 == 1 ? SIM_PROCESS : SIM_POWER);
	sim_run(sim, PETAL_MS(500));
	sim_start(sim, node);
	assert_whole(sim, RING);
}

static void assert_returns_after(uint64_t wait_ns)
{
	sim_run(sim, wait_ns - PETAL_S(1));
	assert_int_not_equal(config()->primary, first);
	sim_run(sim, SLACK_NS);
	assert_int_equal(sim_primary(sim, RING), first);
	assert_int_equal(config()->home, 0);
}

static void assert_stays(void)
{
	uint32_t epoch = config()->epoch;

	sim_run(sim, 4 * WAIT_NS);
	assert_int_equal(config()->epoch, epoch);
}

static void rings__return_after_a_restart(void)
{
	begin_with(3, &(struct sim_shape){ .is_sparse = seed % 2 });
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		sim_create(sim, ring == 1 ? other : first,
			   &(struct sim_shape){ 0 });
	restart(first);
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	assert_returns_after(WAIT_NS);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_int_equal(sim_primary(sim, ring),
				 ring == 1 ? other : first);
	assert_stays();
	assert_all_there(2);
}

static void ring__returns_after_a_rolling_restart(void)
{
	begin_with(3, &(struct sim_shape){ 0 });
	restart(first);
	restart(other);
	restart(last);
	sim_run(sim, 2 * WAIT_NS + SLACK_NS);
	assert_int_equal(sim_primary(sim, RING), first);
	assert_stays();
	assert_all_there(1);
}

static void flapping_node__waits_twice_as_long_each_time(void)
{
	begin_with(3, &(struct sim_shape){ 0 });
	sim_run(sim, WAIT_NS + SLACK_NS);
	for (unsigned i = 0; i < 3; i++) {
		restart(first);
		assert_returns_after(WAIT_NS << i);
	}
	assert_all_there(1);
}

/* The operator chooses the present primary, or the third member. */
static void choice_of_an_operator__stays(void)
{
	uint32_t chosen;

	begin_with(3, &(struct sim_shape){ 0 });
	restart(first);
	chosen = seed % 2 ? config()->primary
			  : other + last - config()->primary;
	assert_ok(sim_order(sim, first, MOVE, chosen));
	assert_stays();
	assert_int_equal(sim_primary(sim, RING), chosen);
}

static void replacement__gets_the_ring(void)
{
	begin_with(4, &(struct sim_shape){ 0 });
	sim_kill(sim, first, SIM_DISK);
	sim_run(sim, MEMBER_OUT_NS + WAIT_NS + SLACK_NS);
	assert_false(is_member(first));
	assert_int_equal(sim_primary(sim, RING),
			 1 + 2 + 3 + 4 - first - other - last);
	assert_all_there(1);
}

static void ring__returns_when_a_hung_disk_works_again(void)
{
	begin_with(3, &(struct sim_shape){ 0 });
	sim_disk(sim, first, SIM_DISK_HUNG);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_run(sim, 3 * WAIT_NS);
	sim_disk(sim, first, SIM_DISK_WELL);
	assert_returns_after(WAIT_NS);
	assert_all_there(2);
}

static void home_without_memory__gets_one_try(void)
{
	begin_with(3, &(struct sim_shape){ 0 });
	restart(first);
	sim_starve(sim, first, true);
	sim_run(sim, WAIT_NS + 2 * SLACK_NS);
	assert_int_equal(sim_marks(sim, "returns to node"), 1);
	assert_open(sim, RING);
	assert_stays();
	assert_all_there(1);
}

static void long_lease__keeps_the_ring(void)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	struct petal_queue *queue;
	struct replica *d;
	uint32_t tries;

	begin_with(3, &(struct sim_shape){ 0 });
	restart(first);
	sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
	d = sim->nodes[config()->primary].d;
	queue = &replica_slots_by_id(d, config()->id)->log.queues[0];
	assert_ok(petal_queue_take(queue, PETAL_LOG_OWNERS - 1,
				   d->now_ns + 10 * WAIT_NS, &item, &lease,
				   &tries));
	assert_stays();
	assert_ok(petal_queue_release(queue, &lease));
	sim_run(sim, SLACK_NS);
	assert_int_equal(sim_primary(sim, RING), first);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(rings__return_after_a_restart),
		SCENE(ring__returns_after_a_rolling_restart),
		SCENE(flapping_node__waits_twice_as_long_each_time),
		SCENE(choice_of_an_operator__stays),
		SCENE(replacement__gets_the_ring),
		SCENE(ring__returns_when_a_hung_disk_works_again),
		SCENE(home_without_memory__gets_one_try),
		SCENE(long_lease__keeps_the_ring),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
