/* SPDX-License-Identifier: Apache-2.0 */
/* A ring's shards are created, changed and deleted together: see fabric/replica/admin/shards.h. */
#include <errno.h>

#include "fabric/config/shape.h"
#include "fabric/replica/core/cas.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define NODES 5u
#define SHARDS 4u
#define ASKED 1u /* the node that gets the requests */
#define OPEN "{'op':'ring-open','name':'r0','shards':true}"
#define SPLIT "{'op':'ring-split','name':'r0','lane':32}"
#define DELETE "{'op':'ring-delete','discard':true,'name':'r0','shards':true}"
#define CREATE                                                             \
	"{'op':'ring-create','name':'r0','may_exist':true,'shards':4,"     \
	"'data_bytes':65536,'queues':[{'name':'work','lease_ns':1000000}," \
	"{'name':'done','lease_ns':1000000}]}"
#define REMOVE \
	"{'op':'queue-purge','discard':true,'name':'%s','queue':'g0','delete':true,'shards':true}"
#define ADD_QUEUE \
	"{'op':'ring-queue','name':'r0','queue':{'name':'%s','lease_ns':1000000}}"

/* The node that gets the request need not be the primary of shard 0. */
static const struct sim_shape shape = { .shards = SHARDS, .is_spread = true };

static void open_nodes(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = NODES,
					      .member_out_ns = MEMBER_OUT_NS,
					      .has_fronts = true,
					      .spills = true });
}

static unsigned count_shards(void)
{
	unsigned count = 0;

	for (unsigned i = 0; i < sim->ring_count; i++)
		count += sim_config(sim, i) != NULL;
	return count;
}

static void run_until_there_are(unsigned shards)
{
	for (unsigned i = 0; count_shards() != shards; i++) {
		assert_true(i < 1000000);
		sim_run(sim, PETAL_US(10));
	}
}

static void create__gives_each_shard_its_own_primary(void)
{
	open_nodes();
	sim_create(sim, ASKED, &shape);
	assert_int_equal(count_shards(), SHARDS);
	for (uint32_t node = 1; node <= NODES; node++)
		assert_in_range(sim_primaries(sim, node), 0, 1);
	for (unsigned lane = 0; lane < PETAL_LANES; lane += 16)
		assert_int_equal(
			petal_shape_lanes(
				sim_config(sim, sim_shard(sim, RING, lane)))
				.end,
			lane + 16);
}

static void create__is_refused_without_fronts(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed, .spills = true });
	assert_outcome(sim_order(sim, ASKED, CREATE), -EOPNOTSUPP);
	assert_marked(sim, "has no address for clients");
	assert_int_equal(count_shards(), 0);
}

static void create__leaves_nothing_after_a_death(void)
{
	for (unsigned shards = 1; shards <= SHARDS; shards++) {
		if (shards > 1)
			sim_close(sim);
		open_nodes();
		sim_errand_create(sim, ASKED, &shape);
		run_until_there_are(shards);
		sim_kill(sim, ASKED, seed % 2 == 0 ? SIM_PROCESS : SIM_POWER);
		sim_run(sim, PETAL_S(1));
		assert_outcome(sim_ask(sim, ASKED + 1, OPEN), -EAGAIN);
		assert_marked(sim, "shards are being created or deleted");
		sim_run(sim, 2 * LONG_NS);
		assert_int_equal(count_shards(), 0);
		assert_marked(sim, "its creation was interrupted");
	}
}

static void written(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	(void)d;
	(void)swap;
	assert_ok(status);
}

/* Leaves the registry as if a forced recovery had gone back into the creation. */
static void recover_with(unsigned shards)
{
	struct registry_recoveries list = { 0 };
	struct replica *d;

	open_nodes();
	sim_errand_create(sim, ASKED, &shape);
	run_until_there_are(shards);
	sim_kill(sim, ASKED, SIM_PROCESS);
	sim_run(sim, PETAL_S(3));
	assert_int_equal(config()->stage, PETAL_RING_CONFIG_CREATING);
	d = sim->nodes[ASKED + 1].d;
	list.at[0].revision = replica_swaps_revision(d) + 1;
	assert_non_null(replica_swaps_add(d, DAEMON_SWAP_VALUE, written,
					  REGISTRY_RECOVERY_KEY, 0,
					  (char *)&list, sizeof(list)));
	d->has_news = true;
	sim_run(sim, 3 * LONG_NS);
	assert_int_equal(count_shards(), shards);
}

static void recovery__finishes_a_ring_that_has_all_shards(void)
{
	recover_with(SHARDS);
	assert_int_equal(config()->stage, PETAL_RING_CONFIG_WHOLE);
}

static void recovery__leaves_a_part_of_a_ring_to_the_operator(void)
{
	recover_with(2);
	assert_int_equal(sim_marks(sim, "the others may have data"), 1);
	assert_outcome(sim_ask(sim, ASKED + 1, OPEN), -EAGAIN);
	assert_ok(sim_ask(sim, ASKED + 1, DELETE));
	assert_int_equal(count_shards(), 0);
}

static void create__of_a_second_program_outlasts_a_dead_one(void)
{
	open_nodes();
	sim_errand_create(sim, ASKED, &shape);
	run_until_there_are(2);
	sim_kill(sim, ASKED, SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_order(sim, ASKED + 1, CREATE));
	assert_int_equal(count_shards(), SHARDS);
	assert_int_equal(config()->stage, PETAL_RING_CONFIG_WHOLE);
}

static void create__goes_on_when_its_program_has_gone(void)
{
	open_nodes();
	sim_errand_create(sim, ASKED, &shape);
	run_until_there_are(1);
	sim->nodes[ASKED].d->clients[0].generation++;
	sim_run(sim, PETAL_S(3));
	assert_int_equal(count_shards(), SHARDS);
	assert_int_equal(config()->stage, PETAL_RING_CONFIG_WHOLE);
}

static void create__takes_its_shards_back_if_one_has_no_room(void)
{
	open_nodes();
	sim_errand_create(sim, ASKED, &shape);
	run_until_there_are(2);
	for (uint32_t node = 1; node <= NODES; node++)
		sim_starve(sim, node, true);
	sim_run(sim, PETAL_S(3));
	assert_marked(sim, "the ring was not created");
	assert_int_equal(count_shards(), 0);
}

static void delete__is_finished_after_a_death(void)
{
	for (unsigned left = SHARDS - 1; left > 0; left--) {
		if (left < SHARDS - 1)
			sim_close(sim);
		open_nodes();
		sim_create(sim, ASKED, &shape);
		sim_errand_begin(sim, ASKED, 0, DELETE);
		run_until_there_are(left);
		sim_kill(sim, ASKED, SIM_POWER);
		assert_int_equal(config()->stage, PETAL_RING_CONFIG_DELETING);
		sim_run(sim, 2 * LONG_NS);
		assert_int_equal(count_shards(), 0);
	}
}

static void delete__takes_the_child_of_a_split_in_progress(void)
{
	for (unsigned ms = 0; ms < 50; ms += 10) {
		int err;

		if (ms > 0)
			sim_close(sim);
		open_nodes();
		sim_create(sim, ASKED, &(struct sim_shape){ 0 });
		sim_run(sim, PETAL_S(1));
		sim_errand_begin(sim, ASKED, PETAL_S(10), SPLIT);
		sim_run(sim, PETAL_MS(ms));
		/* This node may not have heard of the split yet. */
		err = sim_ask(sim, ASKED + 1, DELETE);
		if (err == -EEXIST)
			err = sim_ask(sim, ASKED + 1, DELETE);
		assert_ok(err);
		sim_run(sim, LONG_NS);
		assert_int_equal(count_shards(), 0);
	}
}

static void delete__at_a_node_that_missed_the_split_leaves_no_half_ring(void)
{
	uint32_t behind = NODES;

	open_nodes();
	sim_create(sim, ASKED, &(struct sim_shape){ 0 });
	sim_run(sim, PETAL_S(1));
	while (is_member(behind))
		behind--;
	sim_disk(sim, behind, SIM_DISK_HUNG);
	assert_ok(sim_order(sim, ASKED, SPLIT));
	assert_true(sim_ask(sim, behind, DELETE) < 0);
	sim_disk(sim, behind, SIM_DISK_WELL);
	sim_run(sim, PETAL_S(1));
	assert_int_equal(count_shards(), 2);
	assert_ok(sim_ask(sim, behind, DELETE));
	assert_int_equal(count_shards(), 0);
}

static void queues__reach_a_shard_that_was_closed(void)
{
	unsigned late;
	uint32_t primary;

	open_nodes();
	sim_create(sim, ASKED, &shape);
	late = sim_shard(sim, RING, 48);
	primary = sim_member(sim, late, 0);
	sim_suspend(sim, primary, true);
	assert_ok(sim_order(sim, sim_member(sim, RING, 0), ADD_QUEUE, "one"));
	assert_open(sim, RING);
	assert_ok(sim_order(sim, sim_member(sim, RING, 0), ADD_QUEUE, "two"));
	sim_kill(sim, primary, SIM_POWER);
	sim_run(sim, LONG_NS);
	for (unsigned i = 0; i < SHARDS; i++) {
		assert_open(sim, i);
		assert_int_equal(sim_config(sim, i)->queue_count, 5);
		assert_string_equal(sim_config(sim, i)->queues[3].name, "one");
		assert_string_equal(sim_config(sim, i)->queues[4].name, "two");
	}
}

static void removal__reaches_all_shards_without_its_caller(void)
{
	uint32_t primary;

	open_nodes();
	sim_create(sim, ASKED,
		   &(struct sim_shape){ .shards = SHARDS,
					.is_spread = true,
					.more_groups = 1 });
	primary = sim_member(sim, sim_shard(sim, RING, 48), 0);
	assert_outcome(sim_ask(sim, primary, REMOVE, "r0.48"), -EAGAIN);
	sim_suspend(sim, primary, true);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_order(sim, sim_member(sim, RING, 0), REMOVE, "r0"));
	sim_kill(sim, primary, SIM_POWER);
	sim_run(sim, LONG_NS);
	assert_ok(sim_order(sim, sim_member(sim, RING, 0), ADD_QUEUE, "g0"));
	sim_run(sim, PETAL_S(3));
	for (unsigned i = 0; i < SHARDS; i++) {
		assert_open(sim, i);
		assert_true(petal_lifecycle_is_removed(
			&sim_config(sim, i)->queues[2]));
		assert_string_equal(sim_config(sim, i)->queues[4].name, "g0");
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(create__gives_each_shard_its_own_primary),
		SCENE(create__is_refused_without_fronts),
		SCENE(create__leaves_nothing_after_a_death),
		SCENE(recovery__finishes_a_ring_that_has_all_shards),
		SCENE(recovery__leaves_a_part_of_a_ring_to_the_operator),
		SCENE(create__of_a_second_program_outlasts_a_dead_one),
		SCENE(create__goes_on_when_its_program_has_gone),
		SCENE(create__takes_its_shards_back_if_one_has_no_room),
		SCENE(delete__is_finished_after_a_death),
		SCENE(delete__takes_the_child_of_a_split_in_progress),
		SCENE(delete__at_a_node_that_missed_the_split_leaves_no_half_ring),
		SCENE(queues__reach_a_shard_that_was_closed),
		SCENE(removal__reaches_all_shards_without_its_caller),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
