/* SPDX-License-Identifier: Apache-2.0 */
/* Seven simulated nodes in three zones lose a zone, or voters. tests/sim/heal.c has the rules. */
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define EVEN "xyzxyzx"   /* all nodes vote */
#define UNEVEN "xyzxyxx" /* nodes 6 and 7 have no vote */
#define VOTER_OUT_NS (4 * MEMBER_OUT_NS)
#define NOTICED_NS PETAL_S(1) /* all nodes miss a dead one by then */
#define REPLACE "{'op':'ring-replace','name':'r0','from':%u,'to':%u}"
#define VOTE_MOVES "loses its vote"

static const char *zones;

static void begin_zones(struct sim_options options, enum petal_level least)
{
	zones = options.zones;
	options.seed = seed;
	options.nodes = (unsigned)strlen(zones);
	options.heartbeat_ns = PETAL_MS(80);
	options.member_out_ns = MEMBER_OUT_NS;
	options.voter_out_ns = VOTER_OUT_NS;
	sim = sim_open(&options);
	first = sim_member(
		sim,
		sim_create(sim, 1,
			   &(struct sim_shape){ .least = least,
						.data_bytes = 128 << 10 }),
		0);
	assert_int_equal(sim_zones(sim, RING), 3);
}

/* The first node of a zone that is a member of the ring, or that is none. */
static uint32_t find(char zone, bool keeps_ring)
{
	for (uint32_t node = 1; zones[node - 1] != '\0'; node++) {
		if (zones[node - 1] == zone && is_member(node) == keeps_ring)
			return node;
	}
	fail();
	return 0;
}

static void lose_zone(char zone)
{
	sim_kill_zone(sim, zone, SIM_POWER);
	sim_run(sim, 2 * MEMBER_OUT_NS);
}

/* Copies. */

static void lost_zone__leaves_three_copies(void)
{
	begin_zones((struct sim_options){ .zones = EVEN }, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
	lose_zone("xyz"[seed % 3]);
	assert_whole(sim, RING);
	assert_int_equal(sim_zones(sim, RING), 2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	/* The old copy is gone when the zone returns, and the ring survives another loss. */
	sim_start_zone(sim, "xyz"[seed % 3]);
	sim_run(sim, PETAL_S(2));
	sim_kill(sim, sim_member(sim, RING, 0), SIM_DISK);
	assert_whole(sim, RING);
	assert_all_there(4);
}

static void lost_zone__lets_a_ring_at_mem3_go_on(void)
{
	begin_zones((struct sim_options){ .zones = EVEN }, PETAL_LEVEL_MEM3);
	load(PETAL_LEVEL_MEM3);
	lose_zone("xyz"[seed % 3]);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	assert_all_there(4);
}

static void third_copy__returns_with_the_zone(void)
{
	begin_zones((struct sim_options){ .zones = EVEN,
					  .failback_ns = PETAL_S(1) },
		    PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
	lose_zone("xyz"[seed % 3]);
	assert_whole(sim, RING);
	assert_int_equal(sim_zones(sim, RING), 2);
	sim_start_zone(sim, "xyz"[seed % 3]);
	sim_run(sim, LONG_NS);
	assert_whole(sim, RING);
	assert_int_equal(sim_zones(sim, RING), 3);
	assert_all_there(3);
}

static void lost_host__is_replaced_in_its_own_zone(void)
{
	begin_zones((struct sim_options){ .zones = EVEN }, PETAL_LEVEL_MEM2);
	sim_kill(sim, find('z', true), SIM_POWER);
	sim_run(sim, 2 * MEMBER_OUT_NS);
	assert_whole(sim, RING);
	assert_int_equal(sim_zones(sim, RING), 3);
}

static void old_copy__outlasts_a_replacement_that_is_lost(void)
{
	begin_zones((struct sim_options){ .zones = EVEN }, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	last = find('z', true);
	other = find('z', false);
	sim_kill(sim, last, SIM_POWER);
	while (!is_member(other))
		sim_run(sim, PETAL_US(100));
	sim_kill(sim, other, SIM_POWER);
	sim_run(sim, 2 * MEMBER_OUT_NS);
	assert_whole(sim, RING);
	assert_int_equal(sim_zones(sim, RING), 2);
	assert_all_there(1);
}

static void operator__may_keep_the_copies_apart(void)
{
	begin_zones((struct sim_options){ .zones = EVEN,
					  .keeps_domains_apart = true },
		    PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
	last = find('z', true);
	lose_zone('z');
	assert_true(is_member(last));
	assert_marked(sim, "of its own, and allow_same_domain is no");
	assert_outcome(sim_ask(sim, first, REPLACE, last, find('y', false)),
		       -EINVAL);
	sim_start_zone(sim, 'z');
	assert_whole(sim, RING);
	assert_int_equal(sim_zones(sim, RING), 3);
	assert_all_there(3);
}

static void copies__never_share_a_host(void)
{
	/* The only other node runs on the host of node 2. */
	begin_zones((struct sim_options){ .zones = "xyzy",
					  .twins = 1 << 2 | 1 << 4 },
		    PETAL_LEVEL_MEM2);
	lose_zone('z');
	assert_true(is_member(3));
	assert_outcome(sim_ask(sim, first, REPLACE, 3, find('y', false)),
		       -EINVAL);
	assert_marked(sim, "on the host of a member that stays");
	sim_errand_create(sim, 1, &(struct sim_shape){ 0 });
	sim_run(sim, PETAL_S(1));
	assert_true(petal_ring_config_member(sim_config(sim, 1), 3) >= 0);
}

static void survivor__avoids_the_zone_of_a_member_that_stays(void)
{
	begin_zones((struct sim_options){ .zones = EVEN }, PETAL_LEVEL_MEM3);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	sim_kill(sim, sim_member(sim, RING, 1 + seed % 2), SIM_POWER);
	sim_kill(sim, first, SIM_POWER);
	for (uint64_t end_ns = sim_now_ns(sim) + 4 * MEMBER_OUT_NS;
	     sim_now_ns(sim) < end_ns; sim_run(sim, PETAL_MS(1)))
		assert_int_equal(sim_zones(sim, RING), 3);
	assert_whole(sim, RING);
	assert_all_there(1);
}

static void survivor__avoids_a_host_that_it_has_not_met(void)
{
	begin_zones((struct sim_options){ .zones = "xyzzzzz" },
		    PETAL_LEVEL_DISK3);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	last = find('z', true);
	sim_kill(sim, 1, SIM_POWER);
	sim_kill(sim, 2, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
	sim_start(sim, 2);
	while (is_member(1) && is_member(last) && sim_now_ns(sim) < LONG_NS)
		sim_run(sim, PETAL_US(100));
	assert_true(is_member(1) && !is_member(last));
	assert_whole(sim, RING);
	assert_all_there(1);
}

static void move__gives_up_only_a_lost_zone(void)
{
	begin_zones((struct sim_options){ .zones = EVEN }, PETAL_LEVEL_MEM2);
	last = find('z', true);
	other = find('y', false);
	assert_outcome(sim_ask(sim, first, REPLACE, last, other), -EINVAL);
	assert_marked(sim, "choose a node of another domain");
	sim_kill_zone(sim, 'z', SIM_POWER);
	sim_run(sim, NOTICED_NS);
	assert_ok(sim_ask(sim, first, REPLACE, last, other));
	assert_whole(sim, RING);
	assert_true(is_member(other));
	/* The copy may move on to another host, as long as two zones remain. */
	assert_ok(sim_order(sim, first, REPLACE, other, find('x', false)));
	assert_whole(sim, RING);
	sim_run(sim, PETAL_S(1));
	assert_outcome(sim_ask(sim, first, REPLACE, find('y', true),
			       find('x', false)),
		       -EINVAL);
	assert_marked(sim, "all three copies would be in one failure domain");
}

static void new_ring__waits_only_for_a_zone_that_has_just_left(void)
{
	begin_zones((struct sim_options){ .zones = EVEN }, PETAL_LEVEL_MEM2);
	sim_kill_zone(sim, 'z', SIM_POWER);
	sim_run(sim, NOTICED_NS);
	sim_errand_create(sim, 1, &(struct sim_shape){ 0 });
	sim_run(sim, NOTICED_NS);
	assert_int_equal(sim_zones(sim, 1), 3);
	sim_run(sim, MEMBER_OUT_NS);
	sim_create(sim, 2, &(struct sim_shape){ .least = PETAL_LEVEL_MEM3 });
	assert_int_equal(sim_zones(sim, 2), 2);
	assert_int_equal(sim_config(sim, 2)->epoch, 1);
}

static void lost_zone__can_be_removed(void)
{
	begin_zones((struct sim_options){ .zones = "xyzxy" }, PETAL_LEVEL_MEM2);
	sim_kill_zone(sim, 'z', SIM_DISK);
	sim_run(sim, NOTICED_NS);
	assert_ok(sim_order(sim, first, "{'op':'node-remove','name':'n3'}"));
	sim_create(sim, 2, &(struct sim_shape){ 0 });
}

/* Votes. */

static void lost_voters__are_replaced(void)
{
	begin_zones((struct sim_options){ .zones = UNEVEN }, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_MEM2);
	sim_kill(sim, 1, SIM_POWER);
	sim_run(sim, VOTER_OUT_NS - PETAL_S(1));
	assert_true(sim_votes(sim, 1));
	sim_run(sim, PETAL_S(4));
	assert_true(!sim_votes(sim, 1) && sim_votes(sim, 6));
	sim_kill(sim, 4, SIM_POWER);
	sim_run(sim, VOTER_OUT_NS + PETAL_S(3));
	assert_true(!sim_votes(sim, 4) && sim_votes(sim, 7));
	/* Three of the first five voters are gone now. */
	sim_kill(sim, 2, SIM_POWER);
	sim_run(sim, 2 * MEMBER_OUT_NS);
	assert_whole(sim, RING);
	assert_all_there(3);
	/* Nodes that return take no votes back, because the spread would be no better. */
	sim_start(sim, 1);
	sim_start(sim, 4);
	sim_run(sim, VOTER_OUT_NS + PETAL_S(3));
	assert_int_equal(sim_marks(sim, VOTE_MOVES), 2);
}

static void lost_zone__gives_no_other_zone_half_of_the_votes(void)
{
	begin_zones((struct sim_options){ .zones = UNEVEN }, PETAL_LEVEL_MEM2);
	sim_kill_zone(sim, 'z', SIM_POWER);
	sim_run(sim, VOTER_OUT_NS + PETAL_S(3));
	assert_int_equal(sim_marks(sim, VOTE_MOVES), 0);
}

static void vote__waits_for_a_node_that_is_up(void)
{
	begin_zones((struct sim_options){ .zones = UNEVEN }, PETAL_LEVEL_MEM2);
	sim_kill(sim, 4, SIM_POWER);
	sim_kill(sim, 6, SIM_POWER);
	sim_kill(sim, 7, SIM_POWER);
	sim_run(sim, VOTER_OUT_NS + PETAL_S(3));
	assert_true(sim_votes(sim, 4));
	sim_start(sim, 7);
	sim_run(sim, VOTER_OUT_NS);
	assert_true(!sim_votes(sim, 4) && sim_votes(sim, 7));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(lost_zone__leaves_three_copies),
		SCENE(lost_zone__lets_a_ring_at_mem3_go_on),
		SCENE(third_copy__returns_with_the_zone),
		SCENE(lost_host__is_replaced_in_its_own_zone),
		SCENE(old_copy__outlasts_a_replacement_that_is_lost),
		SCENE(operator__may_keep_the_copies_apart),
		SCENE(copies__never_share_a_host),
		SCENE(survivor__avoids_the_zone_of_a_member_that_stays),
		SCENE(survivor__avoids_a_host_that_it_has_not_met),
		SCENE(move__gives_up_only_a_lost_zone),
		SCENE(new_ring__waits_only_for_a_zone_that_has_just_left),
		SCENE(lost_zone__can_be_removed),
		SCENE(lost_voters__are_replaced),
		SCENE(lost_zone__gives_no_other_zone_half_of_the_votes),
		SCENE(vote__waits_for_a_node_that_is_up),
	};

	return cmocka_run_group_tests_name("zones", tests, NULL, NULL);
}
