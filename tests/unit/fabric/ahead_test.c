/* SPDX-License-Identifier: Apache-2.0 */
/* A forced recovery loses changes that a member has followed (fabric/replica/core/ahead.h). */
#include "tests/sim/private.h"

#include "fabric/config/shape.h"
#include "tests/unit/fabric/scene.h"

#define CHILD 1u
#define RESTORES "so this node restores them"

static void begin_at_disk3(void)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed, .has_fronts = true, .spills = true });
	sim_create(sim, 1, &(struct sim_shape){ .least = PETAL_LEVEL_DISK3 });
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(1));
}

static void grow_while_blocked(uint32_t node)
{
	sim_block_registry(sim, node, true);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_order(
		sim, first,
		"{'op':'ring-resize','name':'r0','data_bytes':131072}"));
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
}

/* Follows "Two of three hosts lost for good" of docs/operating/recovery.md, up to the rings. */
static void lose_all_but(uint32_t survivor, bool restarts)
{
	const uint32_t fresh = survivor % 3 + 1;

	sim_run(sim, PETAL_MS(200));
	for (uint32_t node = 1; node <= 3; node++) {
		if (node != survivor || restarts)
			sim_kill(sim, node,
				 node == survivor ? SIM_POWER : SIM_DISK);
	}
	sim_block_registry(sim, survivor, false);
	if (restarts)
		sim_start(sim, survivor);
	sim_start(sim, fresh);
	sim_run(sim, PETAL_S(3));
	assert_ok(sim_ask(sim, fresh,
			  "{'op':'registry-recover','accept_loss':true}"));
	assert_int_equal(sim_marks(sim, "registry: 0 changes are lost"), 0);
	sim_run(sim, PETAL_S(10));
}

static void reopen(uint32_t survivor)
{
	for (unsigned i = 0; i < sim->ring_count; i++)
		sim_ask(sim, survivor,
			"{'op':'ring-recover','name':'%s','accept_loss':true}",
			sim->rings[i].name);
	sim_start(sim, (survivor + 1) % 3 + 1);
	for (unsigned i = 0; i < sim->ring_count; i++)
		assert_whole(sim, i);
}

static void grown_ring__opens_with_all_its_messages(void)
{
	begin_at_disk3();
	grow_while_blocked(last);
	lose_all_but(last, seed % 2 == 0);
	assert_int_equal(sim_marks(sim, RESTORES), 1);
	reopen(last);
	assert_int_equal(config()->data_bytes, 128 << 10);
	assert_int_equal(sim_take(sim, RING), 2 * BATCH);
	sim_run(sim, PETAL_S(1));
	assert_int_equal(sim->nodes[last].d->ahead.length, 0);
	assert_false(sim->nodes[last].d->ahead.has_file);
}

static void split__keeps_the_child_and_its_messages(void)
{
	uint64_t child;

	begin_at_disk3();
	while (sim->ring_count == 1 ||
	       sim_slot(&sim->nodes[last], &sim->rings[CHILD]) == NULL) {
		sim_ask(sim, first,
			"{'op':'ring-split','name':'r0','lane':32}");
		sim_run(sim, PETAL_MS(200));
	}
	sim_block_registry(sim, last, true);
	assert_ok(sim_order(sim, first,
			    "{'op':'ring-split','name':'r0','lane':32}"));
	assert_whole(sim, CHILD);
	child = sim_config(sim, CHILD)->id;
	lose_all_but(last, seed % 2 == 0);
	assert_int_equal(sim_marks(sim, RESTORES), 2);
	reopen(last);
	assert_int_equal(sim_config(sim, CHILD)->id, child);
	assert_int_equal(petal_shape_lanes(config()).end, 32);
	assert_false(config()->is_splitting);
}

/* The survivor is down during the recovery, and an operator gives its ring up. */
static void ring_that_was_deleted_since__stays_deleted(void)
{
	begin_at_disk3();
	grow_while_blocked(last);
	sim_run(sim, PETAL_MS(200));
	sim_kill(sim, first, SIM_DISK);
	sim_kill(sim, other, SIM_DISK);
	sim_block_registry(sim, last, false);
	sim_start(sim, first);
	sim_start(sim, other);
	sim_run(sim, PETAL_S(3));
	assert_ok(sim_ask(sim, first,
			  "{'op':'registry-recover','accept_loss':true}"));
	sim_kill(sim, last, SIM_PROCESS);
	sim->forgets = false;
	assert_ok(sim_ask(sim, other,
			  "{'op':'registry-recover','accept_loss':true}"));
	sim_run(sim, PETAL_S(3));
	assert_ok(sim_order(
		sim, first,
		"{'op':'ring-delete','name':'r0','force':true,'discard':true}"));
	sim_start(sim, last);
	sim_run(sim, LONG_NS);
	assert_null(config());
	assert_int_equal(sim->nodes[last].d->ahead.length, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(grown_ring__opens_with_all_its_messages),
		SCENE(split__keeps_the_child_and_its_messages),
		SCENE(ring_that_was_deleted_since__stays_deleted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
