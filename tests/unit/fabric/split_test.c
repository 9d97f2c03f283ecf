/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The steps of a split (fabric/replica/admin/split.h), with failures between them.
 * tests/sim/shards.c checks each value that the registry gets.
 */
#include <errno.h>

#include "fabric/config/shape.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define SPLIT "{'op':'ring-split','name':'%s','lane':%u}"
#define CHILD 1u
#define DEEP 600u /* messages, of more than the ring holds */

enum stage { NARROWED, CUT, CUT_IS_OPEN, BORN, STAGES };

static void begin_with(unsigned nodes, struct sim_shape shape)
{
	sim = sim_open(
		&(struct sim_options){ .seed = seed,
				       .nodes = nodes,
				       .member_out_ns = MEMBER_OUT_NS,
				       .journal_bytes = 4 * shape.data_bytes,
				       .has_fronts = true,
				       .spills = true });
	if (shape.data_bytes == 0)
		shape.data_bytes = 128 << 10;
	sim_create(sim, 1, &shape);
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
}

static const struct petal_ring_config *child(void)
{
	return sim->ring_count > CHILD ? sim_config(sim, CHILD) : NULL;
}

static bool has_reached(enum stage stage)
{
	if (stage == NARROWED)
		return petal_shape_outbox(config()) != 0;
	if (stage == BORN)
		return !child()->is_restoring;
	return child()->epoch > 1 && (stage == CUT || !child()->recovering);
}

static void split_until(enum stage stage)
{
	int err;

	while ((err = sim_ask(sim, first, SPLIT, "r0", 32)) == -EAGAIN)
		sim_run(sim, PETAL_MS(10));
	assert_ok(err);
	for (unsigned i = 0; !has_reached(stage); i++) {
		assert_true(i < 100000);
		sim_run(sim, PETAL_US(50));
	}
}

static void assert_range(unsigned first_lane, unsigned end)
{
	const unsigned shard = sim_shard(sim, RING, first_lane);

	assert_int_not_equal(shard, SIM_NO_RING);
	assert_open(sim, shard);
	assert_false(sim_config(sim, shard)->is_splitting);
	assert_int_equal(petal_shape_lanes(sim_config(sim, shard)).first,
			 first_lane);
	assert_int_equal(petal_shape_lanes(sim_config(sim, shard)).end, end);
}

/* Nobody asks for the split any more. */
static void assert_ends_alone(void)
{
	for (unsigned i = 0; config()->is_splitting; i++) {
		assert_true(i < 300);
		sim_run(sim, PETAL_MS(100));
	}
	assert_range(0, 32);
	assert_range(32, 64);
}

static void split__divides_a_ring_and_then_its_shards(void)
{
	begin_with(4, (struct sim_shape){ 0 });
	sim_run(sim, PETAL_S(1));
	load(PETAL_LEVEL_MEM2);
	assert_ok(sim_order(sim, 4, SPLIT, "r0", 32));
	assert_ok(sim_order(sim, 2, SPLIT, "r0", 32));
	assert_ok(sim_order(sim, 1, SPLIT, "r0.32", 63));
	assert_ok(sim_order(sim, 1, SPLIT, "r0", 1));
	assert_range(0, 1);
	assert_range(1, 32);
	assert_range(32, 63);
	assert_range(63, 64);
	assert_all_there(3);
}

static void split__ends_after_any_death_at_any_stage(void)
{
	for (unsigned n = 0; n < 3 * STAGES; n++) {
		if (n > 0)
			sim_close(sim);
		begin_with(3, (struct sim_shape){ 0 });
		load(PETAL_LEVEL_MEM2);
		split_until(n % STAGES);
		sim_kill(sim, (n + seed) % 3 == 0 ? other : first, n / STAGES);
		assert_ends_alone();
		assert_all_there(3);
	}
}

static void split__ends_after_a_power_cut_at_any_stage(void)
{
	for (enum stage stage = 0; stage < STAGES; stage++) {
		if (stage > 0)
			sim_close(sim);
		begin_with(3, (struct sim_shape){ 0 });
		load(PETAL_LEVEL_DISK2);
		split_until(stage);
		for (uint32_t node = 1; node <= 3; node++)
			sim_kill(sim, node, SIM_POWER);
		for (uint32_t node = 1; node <= 3; node++)
			sim_start(sim, node);
		assert_ends_alone();
		assert_int_equal(sim_take(sim, RING), 3 * BATCH);
	}
}

static void split__ends_without_a_member_at_each_policy(void)
{
	for (unsigned n = 0; n < 2; n++) {
		if (n > 0)
			sim_close(sim);
		begin_with(
			3 + n,
			(struct sim_shape){
				.least = PETAL_LEVEL_MEM3,
				.when_out =
					n == 0 ? PETAL_RING_CONFIG_DEGRADE
					       : PETAL_RING_CONFIG_REPLACE });
		load(PETAL_LEVEL_MEM2);
		split_until(seed % CUT_IS_OPEN);
		sim_kill(sim, seed % 3 == 0 ? first : last, SIM_DISK);
		assert_ends_alone();
	}
}

static void split__keeps_a_backlog_on_disk(void)
{
	begin_with(3, (struct sim_shape){ .message_bytes = 1500 });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	assert_true(sim_pack_bytes(sim, last) > 128 << 10);
	split_until(CUT_IS_OPEN);
	if (seed % 3 == 0)
		sim_kill(sim, first, SIM_POWER);
	assert_ends_alone();
	assert_int_equal(sim_take(sim, RING), DEEP);
	sim_run(sim, LONG_NS);
	assert_int_equal(sim_pack_bytes(sim, last), 0);
}

static void split__reports_no_damage_on_slow_disks(void)
{
	for (uint32_t slow = 1; slow < 8; slow++) {
		if (slow > 1)
			sim_close(sim);
		begin_with(3, (struct sim_shape){ .message_bytes = 1500 });
		sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
		for (uint32_t node = 1; node <= 3; node++)
			sim_disk(sim, node,
				 (slow >> (node - 1) & 1) != 0 ? SIM_DISK_SLOW
							       : SIM_DISK_WELL);
		assert_ok(sim_order(sim, first, SPLIT, "r0", 32));
		assert_ok(sim_order(sim, first, SPLIT, "r0.32", 48));
		sim_run(sim, PETAL_S(2));
		assert_int_equal(sim_marks(sim, "damaged"), 0);
	}
}

static void split__shares_the_memory_of_a_ring_that_sizes_itself(void)
{
	uint64_t before, after = 0;

	begin_with(3, (struct sim_shape){ .grows = true,
					  .data_bytes = 2 << 20,
					  .message_bytes = 1500 });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	sim_take(sim, RING);
	before = config()->data_bytes;
	assert_true(before >= 1 << 20);
	assert_ok(sim_order(sim, other, SPLIT, "r0", 32));
	assert_ok(sim_order(sim, other, SPLIT, "r0", 16));
	assert_ok(sim_order(sim, other, SPLIT, "r0.32", 48));
	for (unsigned lane = 0; lane < PETAL_LANES; lane += 16)
		after +=
			sim_config(sim, sim_shard(sim, RING, lane))->data_bytes;
	assert_int_equal(after, before);
}

static void split__serves_before_it_cuts_a_long_log(void)
{
	begin_with(3, (struct sim_shape){ .data_bytes = 8 << 20,
					  .slots = 1024,
					  .message_bytes = 8000,
					  .has_long_ones = true });
	sim_put(sim, RING, 300, PETAL_LEVEL_MEM2);
	split_until(NARROWED);
	while (config()->recovering)
		sim_run(sim, PETAL_US(50));
	sim_run(sim, PETAL_MS(15));
	assert_false(has_reached(CUT));
	assert_ends_alone();
	assert_int_equal(sim_take(sim, RING), 300);
}

static void split__leaves_nothing_if_its_caller_ends_early(void)
{
	begin_with(3, (struct sim_shape){ 0 });
	load(PETAL_LEVEL_MEM2);
	assert_outcome(sim_ask(sim, other, SPLIT, "r0", 16), -EAGAIN);
	sim_run(sim, PETAL_S(1));
	assert_non_null(child());
	sim_run(sim, LONG_NS);
	assert_null(child());
	assert_int_equal(petal_shape_outbox(config()), 0);
	assert_all_there(3);
}

static void split__does_not_trust_an_abandoned_child(void)
{
	begin_with(3, (struct sim_shape){ 0 });
	assert_outcome(sim_ask(sim, other, SPLIT, "r0", 16), -EAGAIN);
	assert_ok(sim_order(sim, other, SPLIT, "r0", 32));
	assert_ok(sim_order(sim, other, SPLIT, "r0", 16));
	assert_range(16, 32);
}

static void split__does_not_outlive_its_ring(void)
{
	for (enum stage stage = 0; stage < STAGES; stage++) {
		if (stage > 0)
			sim_close(sim);
		begin_with(3, (struct sim_shape){ 0 });
		split_until(stage);
		assert_ok(sim_order(
			sim, other,
			"{'op':'ring-delete','discard':true,'name':'r0','shards':true}"));
		sim_run(sim, LONG_NS);
		assert_null(config());
		assert_null(child());
	}
}

static void assert_refused(unsigned lane, const char *why)
{
	int err = sim_order(sim, other, SPLIT, "r0", lane);

	assert_marked(sim, why);
	assert_true(err < 0);
	assert_int_equal(petal_shape_outbox(config()), 0);
}

static void split__is_refused_with_its_reason(void)
{
	begin_with(3, (struct sim_shape){ .keep_ms = 60000 });
	assert_refused(0, "expected lane to be a number from 1 to 63");
	assert_refused(64, "expected lane to be a number from 1 to 63");
	assert_refused(32, "keeps a history");
	sim_close(sim);

	begin_with(3, (struct sim_shape){ 0 });
	assert_ok(sim_ask(sim, first, "{'op':'ring-open','name':'r0'}"));
	assert_refused(32, "cannot use shards");
	sim_close(sim);

	begin_with(3, (struct sim_shape){ 0 });
	sim_starve(sim, last, true);
	assert_refused(32, "has too little memory");
	sim_kill(sim, last, SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	assert_refused(32, "is away: start it first");
	sim_close(sim);

	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	assert_refused(32, "has no address for clients");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(split__divides_a_ring_and_then_its_shards),
		SCENE(split__ends_after_any_death_at_any_stage),
		SCENE(split__ends_after_a_power_cut_at_any_stage),
		SCENE(split__ends_without_a_member_at_each_policy),
		SCENE(split__keeps_a_backlog_on_disk),
		SCENE(split__reports_no_damage_on_slow_disks),
		SCENE(split__shares_the_memory_of_a_ring_that_sizes_itself),
		SCENE(split__serves_before_it_cuts_a_long_log),
		SCENE(split__leaves_nothing_if_its_caller_ends_early),
		SCENE(split__does_not_trust_an_abandoned_child),
		SCENE(split__does_not_outlive_its_ring),
		SCENE(split__is_refused_with_its_reason),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
