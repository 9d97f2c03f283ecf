/* SPDX-License-Identifier: Apache-2.0 */
/* Rings spread over the nodes by themselves (fabric/replica/balance/balance.h). */
#include "tests/sim/private.h"

#include "fabric/replica/balance/balance.h"
#include "tests/unit/fabric/scene.h"

#define WAIT_NS PETAL_S(3)
#define AWAY "{'op':'node-away','name':'n%u','for_ms':%u}"

static const struct sim_shape remote = { .is_remote = true };

static void begin_in(unsigned nodes, const char *zones)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = nodes,
					      .zones = zones,
					      .heartbeat_ns = PETAL_MS(80),
					      .member_out_ns = MEMBER_OUT_NS,
					      .journal_bytes = 4 << 20,
					      .failback_ns = WAIT_NS,
					      .has_fronts = true });
}

static void begin_with(unsigned nodes)
{
	begin_in(nodes, NULL);
}

/* All rings get their primary on node 1. */
static void crowd(unsigned rings, const struct sim_shape *shape)
{
	assert_ok(sim_order(sim, 2, "{'op':'balance','on':false}"));
	for (unsigned i = 0; i < rings; i++)
		sim_create(sim, 1, shape);
	assert_ok(sim_order(sim, 2, "{'op':'balance','on':true}"));
}

static void settle(void)
{
	for (unsigned i = 0; i < sim->ring_count; i++)
		assert_whole(sim, i);
	sim_settle_moves(sim);
}

static void assert_even(unsigned nodes)
{
	unsigned copies = PETAL_LOG_MEMBERS * sim->ring_count / nodes;

	settle();
	assert_spread(sim, SIM_PATIENCE_NS);
	for (uint32_t node = 1; node <= nodes; node++) {
		assert_true(sim_primaries(sim, node) > 0);
		assert_in_range(sim_copies(sim, node), copies - 1, copies + 2);
	}
}

static void assert_state(uint32_t node, const char *state, const char *detail)
{
	json_t *status = replica_balance_json(sim->nodes[node].d);

	assert_string_equal(json_string_value(json_object_get(status, "state")),
			    state);
	assert_non_null(strstr(
		json_string_value(json_object_get(status, "detail")), detail));
	json_decref(status);
}

static void assert_no_moves(uint64_t for_ns)
{
	unsigned before = sim_moves(sim);

	sim_run(sim, for_ns);
	assert_int_equal(sim_moves(sim), before);
}

static void reboot(uint32_t node)
{
	sim_kill(sim, node, SIM_POWER);
	sim_run(sim, 2 * MEMBER_OUT_NS);
	sim_start(sim, node);
}

static bool is_moving(const struct sim *s, unsigned node)
{
	return s->nodes[node].d->balance.move.ring != 0;
}

static void remote_clients__create_rings_on_all_nodes(void)
{
	begin_with(5);
	for (unsigned i = 0; i < 10; i++)
		sim_create(sim, 1,
			   &(struct sim_shape){ .is_remote = true,
						.is_spread = true });
	for (uint32_t node = 1; node <= 5; node++)
		assert_int_equal(sim_primaries(sim, node), 2);
}

static void node_without_memory__gets_no_new_ring(void)
{
	const struct sim_shape shape = { .is_remote = true,
					 .is_spread = true,
					 .keep_ms = 60000 };

	begin_with(5);
	sim_starve(sim, 1 + seed % 5, true);
	sim_starve(sim, 5, true);
	for (uint32_t at = 1; at <= 5; at++)
		sim_create(sim, at, &shape);
	assert_int_equal(sim_copies(sim, 1 + seed % 5), 0);
	assert_int_equal(sim_copies(sim, 5), 0);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	assert_all_there(1);
	assert_int_equal(sim_read(sim, RING, 0, 0), BATCH);
}

static void too_few_nodes_with_memory__refuse_a_ring(void)
{
	begin_with(4);
	sim_starve(sim, 2, true);
	sim_starve(sim, 3, true);
	assert_outcome(
		sim_ask(sim, 1,
			"{'op':'ring-create','name':'r0','data_bytes':65536,"
			"'queues':[{'name':'q','slots':64,'lease_ns':1000000000}]}"),
		-ENOMEM);
	assert_marked(sim, "has too little memory for this ring");
}

static void primaries__spread_while_messages_flow(void)
{
	begin_with(5);
	crowd(10, &remote);
	for (unsigned i = 0; i < 10; i++) {
		sim->rings[i].pace_ns = PETAL_MS(200);
		sim_offer(sim, i, BATCH, PETAL_LEVEL_MEM2);
	}
	assert_true(sim_await(sim, is_moving, 3));
	assert_state(3, "moving", "from node 'n1'");
	assert_even(5);
	assert_marked(sim, "because these nodes lead 10 and 0 rings");
	assert_state(3, "on", "");
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(sim_take(sim, i), BATCH);
}

static void rebooted_and_new_hosts__get_their_share(void)
{
	begin_with(4);
	crowd(10, &remote);
	assert_even(4);
	sim_kill(sim, 2, SIM_POWER);
	assert_no_moves(WAIT_NS - PETAL_MS(200));
	assert_state(1, "resting", "node 'n2' has just left");
	settle();
	assert_int_equal(sim_copies(sim, 2), 0);
	sim_start(sim, 2);
	assert_no_moves(WAIT_NS - PETAL_MS(200));
	assert_even(4);
	sim_add(sim, 1);
	assert_even(5);
}

static void node_that_has_just_left__stops_all_moves(void)
{
	begin_with(5);
	crowd(8, &(struct sim_shape){ .is_remote = true,
				      .when_out = PETAL_RING_CONFIG_BLOCK });
	assert_true(sim_await(sim, is_moving, 1));
	sim_kill(sim, sim->leader == 5 ? 4 : 5, SIM_PROCESS);
	sim_run(sim, PETAL_MS(100));
	assert_no_moves(WAIT_NS - PETAL_MS(200));
	sim_settle_moves(sim);
	for (unsigned i = 0; i < 8; i++)
		assert_open(sim, i);
	assert_true(sim_primaries(sim, 1) < 8);
}

static void announced_absence__postpones_the_replacement(void)
{
	unsigned copies;

	begin_with(4);
	crowd(4, &remote);
	sim_create(sim, 2,
		   &(struct sim_shape){ .is_remote = true,
					.least = PETAL_LEVEL_MEM3 });
	assert_outcome(sim_ask(sim, 1, AWAY, 9, 1000), -ENOENT);
	assert_outcome(sim_ask(sim, 1, AWAY, 2, 100000000), -EINVAL);
	assert_ok(sim_order(sim, 1, AWAY, 2, 20000));
	sim_run(sim, PETAL_S(1));
	copies = sim_copies(sim, 2);
	assert_true(copies > 1);
	sim_kill(sim, 2, SIM_POWER);
	assert_no_moves(PETAL_S(15));
	assert_state(3, "resting", "announced absence");
	/* Only the ring that needs three members has got another one. */
	assert_int_equal(sim_copies(sim, 2), copies - 1);
	assert_whole(sim, 4);
	if (seed % 2 == 0)
		assert_ok(sim_order(sim, 3, AWAY, 2, 0));
	sim_run(sim, PETAL_S(seed % 2 == 0 ? 2 : 6));
	assert_int_equal(sim_copies(sim, 2), 0);
}

static void absence__ends_when_its_node_is_back(void)
{
	begin_with(5);
	crowd(4, &remote);
	if (seed % 2 == 0)
		assert_ok(sim_order(sim, 1, "{'op':'balance','on':false}"));
	assert_ok(sim_order(sim, 1, AWAY, 2, 600000));
	assert_ok(sim_order(sim, 1, AWAY, 3, 600000));
	sim_run(sim, 2 * WAIT_NS);
	if (seed % 2 != 0)
		assert_state(1, "resting", "2 nodes have");
	reboot(2);
	sim_run(sim, 2 * WAIT_NS);
	assert_int_equal(sim->nodes[1].d->peers[2].away_ns, 0);
	assert_int_not_equal(sim->nodes[1].d->peers[3].away_ns, 0);
	assert_true(sim_copies(sim, 2) > 0);
	sim_kill(sim, 2, SIM_POWER);
	sim_run(sim, 3 * MEMBER_OUT_NS);
	assert_int_equal(sim_copies(sim, 2), 0);
}

static void switch__outlasts_a_restart_of_all_nodes(void)
{
	begin_with(3);
	crowd(6, &remote);
	/* The registry of this node may still have the first "off". */
	assert_ok(sim_order(sim, 3, "{'op':'balance','on':false}"));
	for (uint32_t node = 1; node <= 3; node++) {
		assert_int_equal(sim_stop(sim, node), 0);
		sim_start(sim, node);
		settle();
	}
	assert_no_moves(4 * WAIT_NS);
	assert_state(2, "off", "an operator");
	assert_ok(sim_order(sim, 2, "{'op':'balance','on':true}"));
	assert_even(3);
}

static void other_release__stops_all_moves(void)
{
	uint64_t end_ns;

	begin_with(3);
	crowd(6, &remote);
	/* Each ABOUT of that node would tell the truth again. */
	for (end_ns = sim_now_ns(sim) + 4 * WAIT_NS;
	     sim_now_ns(sim) < end_ns;) {
		petal_kernel_step(sim->kernel, PETAL_CLOCK_NEVER);
		strcpy(sim->nodes[sim->leader]
			       .d->peers[sim->leader % 3 + 1]
			       .release,
		       "0.5.0");
	}
	assert_int_equal(sim_moves(sim), 0);
	assert_state(sim->leader, "resting", "runs another release");
	reboot(sim->leader % 3 + 1);
	assert_even(3);
}

static void rings_placed_by_hand__stay_until_released(void)
{
	begin_with(4);
	assert_ok(sim_order(sim, 2, "{'op':'balance','on':false}"));
	for (unsigned i = 0; i < 4; i++) {
		sim_create(sim, 1, &remote);
		assert_ok(sim_order(
			sim, 1,
			"{'op':'ring-move','name':'r%u','primary':1,'pinned':true}",
			i));
	}
	assert_ok(sim_order(sim, 2, "{'op':'balance','on':true}"));
	assert_no_moves(4 * WAIT_NS);
	sim_kill(sim, 1, SIM_PROCESS);
	sim_run(sim, PETAL_MS(500));
	sim_start(sim, 1);
	assert_no_moves(4 * WAIT_NS);
	assert_int_equal(sim_primaries(sim, 1), 4);
	for (unsigned i = 1; i < 4; i++)
		assert_ok(sim_order(
			sim, 3,
			"{'op':'ring-move','name':'r%u','pinned':false}", i));
	settle();
	assert_int_equal(sim_primaries(sim, 1), 1);
	assert_int_equal(config()->primary, 1);
}

static void primaries_beside_their_programs__stay(void)
{
	begin_with(4);
	crowd(4, &(struct sim_shape){ 0 });
	for (unsigned i = 0; i < 4; i++)
		sim_put(sim, i, BATCH, PETAL_LEVEL_MEM2);
	settle();
	assert_int_equal(sim_primaries(sim, 1), 4);
	assert_int_equal(sim_marks(sim, "gives up the move"), 0);
}

static void shards_of_a_split__leave_the_host_of_their_programs(void)
{
	unsigned leaders = 0;

	begin_with(4);
	crowd(1, &(struct sim_shape){ 0 });
	for (unsigned lane = 48; lane > 0; lane -= 16)
		assert_ok(sim_order(sim, 1,
				    "{'op':'ring-split','name':'r0','lane':%u}",
				    lane));
	for (unsigned i = 0; i < 4; i++)
		assert_ok(sim_ask(
			sim, sim_primary(sim, i),
			"{'op':'ring-open','name':'%s','shards':true,'resizes':true}",
			sim->rings[i].name));
	settle();
	for (unsigned i = 0; i < 4; i++)
		leaders |= 1u << sim_primary(sim, i);
	assert_int_equal(__builtin_popcount(leaders), 4);
	assert_int_equal(sim_primary(sim, RING), 1);
	assert_marked(sim, "leads more shards of this ring");
}

static void third_copies__return_with_their_zone(void)
{
	begin_in(5, "xyzxy");
	crowd(4, &remote);
	assert_ok(sim_order(sim, 1,
			    "{'op':'ring-move','name':'r0','pinned':true}"));
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill_zone(sim, 'z', SIM_POWER);
	sim_run(sim, 2 * MEMBER_OUT_NS);
	settle();
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(sim_zones(sim, i), 2);
	sim_start_zone(sim, 'z');
	settle();
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(sim_zones(sim, i), 3);
	assert_marked(sim,
		      "because two of its copies are in one failure domain");
	assert_all_there(1);
}

static void zone__heals_during_an_absence(void)
{
	begin_in(6, "xyzxyy");
	assert_ok(sim_order(sim, 1, AWAY, 6, 600000));
	crowd(4, &remote);
	sim_kill_zone(sim, 'z', SIM_POWER);
	sim_run(sim, 3 * MEMBER_OUT_NS);
	sim_start_zone(sim, 'z');
	settle();
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(sim_zones(sim, i), 3);
	assert_int_equal(sim_moves(sim), 4);
	assert_state(1, "resting", "announced absence");
}

static void primary_without_a_stand_in__is_not_moved(void)
{
	begin_with(3);
	crowd(4, &remote);
	for (uint32_t at = 1; at <= 4; at++) {
		if (at == 4)
			sim_add(sim, 1);
		for (uint32_t node = 2; node <= 3; node++)
			sim->nodes[at].d->peers[node].slow.shunned_ns =
				sim->nodes[at].d->now_ns + 20 * WAIT_NS;
	}
	sim_run(sim, 6 * WAIT_NS);
	assert_true(sim_copies(sim, 4) > 0);
	assert_int_equal(sim_marks(sim, "gives up the move"), 0);
}

static void slow_node__gets_no_rings(void)
{
	begin_with(4);
	for (uint32_t at = 1; at <= 4; at++)
		sim->nodes[at].d->peers[4].slow.shunned_ns =
			sim->nodes[at].d->now_ns + 8 * WAIT_NS;
	crowd(8, &remote);
	assert_int_equal(sim_copies(sim, 4), 0);
	sim_run(sim, 6 * WAIT_NS);
	assert_in_range(sim_primaries(sim, 1), 2, 3);
	assert_int_equal(sim_copies(sim, 4), 0);
	assert_even(4);
}

static void node_with_a_small_disk__gets_no_backlog(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = 4,
					      .heartbeat_ns = PETAL_MS(80),
					      .journal_bytes = 4 << 20,
					      .failback_ns = WAIT_NS,
					      .has_fronts = true,
					      .spills = true });
	sim_kill(sim, 4, SIM_PROCESS);
	sim_crowd(sim, 4, 32 << 10);
	for (unsigned i = 0; i < 3; i++) {
		sim_create(sim, 1,
			   &(struct sim_shape){ .is_remote = true,
						.message_bytes = 1500 });
		sim_put(sim, i, 5 * BATCH, PETAL_LEVEL_DISK2);
	}
	sim_start(sim, 4);
	sim_run(sim, 6 * WAIT_NS);
	assert_int_equal(sim_marks(sim, "to node 'n4'"), 0);
	assert_int_equal(sim_copies(sim, 4), 0);
	sim_crowd(sim, 4, 64 << 20);
	sim_run(sim, 6 * WAIT_NS);
	assert_marked(sim, "to node 'n4'");
	assert_int_equal(sim_marks(sim, "has no room for it"), 0);
}

/* It outlasts a survey. */
static void burst(unsigned ring)
{
	sim->rings[ring].pace_ns = PETAL_MS(1);
	sim_rate(sim, ring, PETAL_LEVEL_MEM2, WAIT_NS / 3);
}

/* One node leads two of the four rings, so a burst there is a reason to move one. */
static void bursts__move_no_ring_back_and_forth(void)
{
	unsigned moves;

	begin_with(3);
	crowd(4, &remote);
	for (unsigned ring = 0; ring < 4; ring++)
		burst(ring);
	settle();
	moves = sim_moves(sim);
	for (unsigned ring = 0; ring < 4; ring++) {
		if (sim_primaries(sim, sim_member(sim, ring, 0)) > 1)
			burst(ring);
		sim_run(sim, WAIT_NS / 2);
	}
	assert_int_equal(sim_moves(sim), moves);
}

/* The faults hit in the middle of moves, also the leader of the registry. */
static void moves__end_after_random_faults(void)
{
	begin_with(5);
	crowd(10, &remote);
	for (unsigned i = 0; i < 10; i++) {
		sim->rings[i].pace_ns = PETAL_MS(500);
		sim_offer(sim, i, BATCH, PETAL_LEVEL_DISK2);
	}
	for (unsigned n = 0; n < 4; n++) {
		const struct daemon_move *move = &sim->nodes[1].d->balance.move;
		uint32_t node;

		for (unsigned k = 0; k < 1000 && move->ring == 0; k++)
			sim_run(sim, PETAL_MS(10));
		node = (uint32_t[]){ move->from, move->to,
				     sim->leader }[sim_dice(sim, 3)];
		node = node != 0 ? node : 1 + (uint32_t)sim_dice(sim, 5);
		sim_run(sim, sim_dice(sim, PETAL_MS(300)));
		if (sim_dice(sim, 2) == 0) {
			reboot(node);
			continue;
		}
		sim_isolate(sim, node, true);
		sim_run(sim, sim_dice(sim, 2 * MEMBER_OUT_NS));
		sim_isolate(sim, node, false);
	}
	assert_even(5);
	assert_no_moves(10 * WAIT_NS);
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(sim_take(sim, i), BATCH);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(remote_clients__create_rings_on_all_nodes),
		SCENE(node_without_memory__gets_no_new_ring),
		SCENE(too_few_nodes_with_memory__refuse_a_ring),
		SCENE(primaries__spread_while_messages_flow),
		SCENE(rebooted_and_new_hosts__get_their_share),
		SCENE(node_that_has_just_left__stops_all_moves),
		SCENE(announced_absence__postpones_the_replacement),
		SCENE(absence__ends_when_its_node_is_back),
		SCENE(switch__outlasts_a_restart_of_all_nodes),
		SCENE(other_release__stops_all_moves),
		SCENE(rings_placed_by_hand__stay_until_released),
		SCENE(primaries_beside_their_programs__stay),
		SCENE(shards_of_a_split__leave_the_host_of_their_programs),
		SCENE(third_copies__return_with_their_zone),
		SCENE(zone__heals_during_an_absence),
		SCENE(primary_without_a_stand_in__is_not_moved),
		SCENE(slow_node__gets_no_rings),
		SCENE(node_with_a_small_disk__gets_no_backlog),
		SCENE(bursts__move_no_ring_back_and_forth),
		SCENE(moves__end_after_random_faults),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
