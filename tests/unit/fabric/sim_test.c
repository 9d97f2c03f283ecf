/* SPDX-License-Identifier: Apache-2.0 */
/* The simulated cluster: a scene for each of its faults and operations, and that a seed replays. */
#include "tests/sim/sim.h"

#include "tests/sim/history.h"

static const struct sim_shape plain = { 0 };

static void primary__is_followed_after_a_power_cut(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ 0 });
	unsigned ring = sim_create(sim, 1, &plain);

	(void)state;
	sim_put(sim, ring, 100, PETAL_LEVEL_MEM2);
	sim_kill(sim, 1, SIM_POWER);
	assert_closed(sim, ring);
	assert_open(sim, ring);
	assert_int_equal(sim_take(sim, ring), 100);
	sim_close(sim);
}

static void last_member__waits_for_an_operator(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ 0 });
	unsigned ring = sim_create(sim, 1, &plain);

	(void)state;
	sim_put(sim, ring, 100, PETAL_LEVEL_DISK3);
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, node == 3 ? SIM_POWER : SIM_DISK);
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	assert_ok(sim_ask(sim, 1,
			  "{'op':'registry-recover','accept_loss':true}"));
	sim_run(sim, PETAL_S(60));
	assert_closed(sim, ring);
	assert_outcome(sim_ask(sim, 3, "{'op':'ring-recover','name':'r0'}"),
		       -PETAL_EDATALOSS);
	assert_marked(sim, "two disks are needed");
	assert_ok(sim_ask(
		sim, 3,
		"{'op':'ring-recover','name':'r0','accept_loss':true}"));
	assert_whole(sim, ring);
	assert_int_equal(sim_take(sim, ring), 100);
	sim_close(sim);
}

static void ring__moves_to_a_new_node_and_grows(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ 0 });
	unsigned ring = sim_create(sim, 1, &plain);

	(void)state;
	sim_put(sim, ring, 100, PETAL_LEVEL_LOCAL);
	assert_int_equal(sim_add(sim, 1), 4);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_order(sim, 2,
			    "{'op':'ring-move','name':'r0','from':3,'to':4}"));
	assert_ok(sim_order(sim, 2,
			    "{'op':'ring-move','name':'r0','primary':4}"));
	assert_ok(sim_order(
		sim, 2,
		"{'op':'ring-resize','name':'r0','data_bytes':131072}"));
	assert_int_equal(sim_primary(sim, ring), 4);
	assert_int_equal(sim_config(sim, ring)->data_bytes, 131072);
	assert_int_equal(sim_stop(sim, 3), 0);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_order(sim, 2, "{'op':'node-remove','name':'n3'}"));
	assert_int_equal(sim_take(sim, ring), 100);
	sim_close(sim);
}

/* A node that starts without free memory has no slot for the ring. */
static void member__is_not_removed_at_a_node_without_the_ring(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ .nodes = 5 });
	unsigned ring = sim_create(sim, 1, &plain);
	uint32_t asked = sim_member(sim, ring, 1);
	uint32_t away = sim_member(sim, ring, 2);

	(void)state;
	sim_put(sim, ring, 20, PETAL_LEVEL_DISK3);
	sim_kill(sim, asked, SIM_POWER);
	sim_kill(sim, away, SIM_POWER);
	sim_starve(sim, asked, true);
	sim_start(sim, asked);
	sim_run(sim, PETAL_S(3));
	assert_outcome(sim_ask(sim, asked, "{'op':'node-remove','name':'n%u'}",
			       away),
		       -EAGAIN);
	assert_marked(sim, "the ring is closed at this node");
	sim_close(sim);
}

static void hung_disk__holds_back_only_disk3(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ 0 });
	unsigned ring = sim_create(sim, 1, &plain);

	(void)state;
	sim_disk(sim, 2, SIM_DISK_HUNG);
	sim_put(sim, ring, 20, PETAL_LEVEL_DISK2);
	sim_offer(sim, ring, 1, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(10));
	assert_int_equal(sim_unanswered(sim, ring), 1);
	assert_marked(sim, "n2: the disk of 'n2' hangs");
	sim_disk(sim, 2, SIM_DISK_WELL);
	assert_int_equal(sim_take(sim, ring), 21);
	sim_close(sim);
}

static void older_copy__catches_up(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ 0 });

	(void)state;
	assert_int_equal(sim_stop(sim, 2), 0);
	sim_backup(sim, 2);
	sim_start(sim, 2);
	sim_run(sim, PETAL_S(1));
	assert_int_equal(sim_stop(sim, 2), 0);
	sim_restore(sim, 2);
	sim_start(sim, 2);
	sim_run(sim, PETAL_S(1));
	assert_marked(sim, "another node has seen a later state of it");
	assert_marked(sim, "n2: this node has caught up");
	sim_close(sim);
}

/* The registry of a node that starts may first show epochs in which the node was no member. */
static void new_member__keeps_its_log_over_restarts(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ 0 });
	unsigned ring = sim_create(sim, 1, &plain);

	(void)state;
	assert_int_equal(sim_add(sim, 1), 4);
	for (uint32_t i = 1; i <= 24; i++)
		assert_ok(sim_order(
			sim, 1, "{'op':'ring-move','name':'r0','primary':%u}",
			1 + i % 2));
	assert_ok(sim_order(sim, 1,
			    "{'op':'ring-move','name':'r0','from':3,'to':4}"));
	sim_put(sim, ring, 10, PETAL_LEVEL_DISK3);
	for (unsigned i = 0; i < 400; i++) {
		sim_kill(sim, 4, SIM_POWER);
		sim_start(sim, 4);
		sim_run(sim, PETAL_MS(400));
	}
	assert_int_equal(sim_take(sim, ring), 10);
	sim_close(sim);
}

static void log_from_a_disk__does_not_go_on_alone(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ .nodes = 5 });
	unsigned ring = sim_create(
		sim, 1, &(struct sim_shape){ .least = PETAL_LEVEL_MEM3 });
	uint32_t second = sim_member(sim, ring, 1),
		 slow = sim_member(sim, ring, 2);

	(void)state;
	sim_disk(sim, slow, SIM_DISK_HUNG);
	sim_put(sim, ring, 10, PETAL_LEVEL_DISK2);
	sim_kill(sim, 1, SIM_POWER);
	sim_kill(sim, second, SIM_POWER);
	sim_kill(sim, slow, SIM_POWER);
	sim_start(sim, second);
	sim_start(sim, slow);
	while (sim_config(sim, ring)->epoch == 1)
		sim_run(sim, PETAL_US(10));
	sim_kill(sim, second, SIM_POWER);
	sim_run(sim, PETAL_S(60));
	assert_int_equal(sim_marks(sim, "goes on with this member alone"), 0);
	sim_start(sim, 1);
	sim_start(sim, second);
	assert_int_equal(sim_take(sim, ring), 10);
	sim_close(sim);
}

/* The kept log is the ring's only slot then, and has no way to the journal. */
static void kept_log__waits_for_the_memory_of_the_next_epoch(void **state)
{
	struct sim *sim = sim_open(&(struct sim_options){ .keeps = true });
	unsigned ring = sim_create(sim, 1, &plain), said;

	(void)state;
	sim_put(sim, ring, 10, PETAL_LEVEL_DISK3);
	sim_cut(sim, 1, 3, true);
	sim_kill(sim, 3, SIM_PROCESS);
	sim_start(sim, 3);
	sim_run(sim, PETAL_S(2));
	sim_starve(sim, 3, true);
	assert_outcome(sim_order(sim, 1,
				 "{'op':'ring-move','name':'r0','primary':2}"),
		       -EAGAIN);
	assert_int_equal(sim_primary(sim, ring), 2);
	assert_marked(sim, "n3: cannot open ring 'r0'");
	said = sim_marks(sim, "n3: ring 'r0': the primary");
	sim_run(sim, PETAL_S(5));
	assert_int_equal(sim_marks(sim, "n3: ring 'r0': the primary"), said);
	sim_starve(sim, 3, false);
	assert_whole(sim, ring);
	assert_int_equal(sim_take(sim, ring), 10);
	sim_close(sim);
}

/* The last acknowledgement of a record has no successor that could make up for its loss. */
static void unordered_writes__lose_no_acknowledgement(void **state)
{
	struct sim *sim = sim_open(
		&(struct sim_options){ .seed = 1, .is_unordered = true });
	unsigned ring = sim_create(sim, 1, &(struct sim_shape){ 0 });

	(void)state;
	for (unsigned i = 0; i < 40; i++) {
		sim_offer(sim, ring, 1, PETAL_LEVEL_DISK3);
		sim_run(sim, PETAL_MS(200));
		assert_int_equal(sim_unanswered(sim, ring), 0);
	}
	assert_int_equal(sim_take(sim, ring), 40);
	sim_close(sim);
}

static void seed__replays_exactly(void **state)
{
	struct history_counts counts[3] = { 0 };

	(void)state;
	history_run(1, 20000, &counts[0]);
	history_run(2, 20000, &counts[1]);
	history_run(1, 20000, &counts[2]);
	assert_memory_equal(&counts[0], &counts[2], sizeof(counts[0]));
	assert_int_not_equal(counts[0].hash, counts[1].hash);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(primary__is_followed_after_a_power_cut),
		cmocka_unit_test(last_member__waits_for_an_operator),
		cmocka_unit_test(ring__moves_to_a_new_node_and_grows),
		cmocka_unit_test(
			member__is_not_removed_at_a_node_without_the_ring),
		cmocka_unit_test(hung_disk__holds_back_only_disk3),
		cmocka_unit_test(older_copy__catches_up),
		cmocka_unit_test(new_member__keeps_its_log_over_restarts),
		cmocka_unit_test(log_from_a_disk__does_not_go_on_alone),
		cmocka_unit_test(
			kept_log__waits_for_the_memory_of_the_next_epoch),
		cmocka_unit_test(unordered_writes__lose_no_acknowledgement),
		cmocka_unit_test(seed__replays_exactly),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
