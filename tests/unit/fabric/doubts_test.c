/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Disks flip bits and come back from backups, and memory is damaged. No such copy wins against a
 * good one, and each loss is reported until an operator confirms it.
 */
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#include "fabric/config/notes.h"
#include "fabric/replica/cluster/peers.h"
#include "fabric/replica/cluster/rejoin.h"

#define CONFIRM "{'op':'ring-confirm-loss','name':'r0','epoch':%u}"

static void cut_power(void)
{
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, other, SIM_POWER);
	sim_kill(sim, last, SIM_POWER);
}

static void start_all(void)
{
	sim_start(sim, first);
	sim_start(sim, other);
	sim_start(sim, last);
}

/* Only the first two members have the second batch when the power goes. */
static void leave_two_copies(unsigned nodes)
{
	begin(nodes, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(1));
	sim_backup(sim, other);
	sim_kill(sim, last, SIM_POWER);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	cut_power();
}

static void assert_first_is_awaited(void)
{
	sim_start(sim, other);
	sim_start(sim, last);
	assert_waits(other, -PETAL_EDATALOSS, "the ring waits for node 1");
	assert_waits(last, -PETAL_EDATALOSS, "the ring waits for node 1");
}

static void assert_first_wins(void)
{
	assert_first_is_awaited();
	assert_ok(sim_stop(sim, other));
	assert_first_is_awaited();
	sim_start(sim, first);
	assert_whole(sim, RING);
	assert_all_there(2);
	/* The doubt is over, so two disks are enough again. */
	sim_run(sim, PETAL_S(5));
	cut_power();
	sim_start(sim, other);
	sim_start(sim, last);
	assert_open(sim, RING);
	assert_all_there(2);
}

static void flipped_record__waits_for_the_good_disk(void)
{
	leave_two_copies(3);
	sim_flip(sim, other, SIM_FLIP_RECORDS);
	assert_first_wins();
}

static void flipped_header__waits_for_the_good_disk(void)
{
	leave_two_copies(3);
	sim_flip(sim, other, SIM_FLIP_HEADER);
	assert_first_wins();
}

static void restored_disk__waits_for_the_good_disk(void)
{
	leave_two_copies(5);
	sim_restore_files(sim, other);
	assert_first_wins();
}

static void good_disk_is_wiped__loss_is_reported(void)
{
	leave_two_copies(3);
	sim_flip(sim, other, SIM_FLIP_RECORDS);
	sim_kill(sim, first, SIM_DISK);
	start_all();
	assert_whole(sim, RING);
	assert_true(config()->loss.epoch > 1);
	assert_marked(sim, "may be lost at any level");
}

static void good_disk_is_gone__any_member_can_accept_the_loss(void)
{
	leave_two_copies(3);
	sim_flip(sim, other, SIM_FLIP_RECORDS);
	assert_first_is_awaited();
	assert_ok(sim_ask(sim, seed % 2 ? other : last, ACCEPT_LOSS));
	assert_open(sim, RING);
	assert_true(config()->loss.epoch > 1);
}

static void second_disk_has_the_dropped_records__two_go_on(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	cut_power();
	sim_flip(sim, other, SIM_FLIP_RECORDS);
	sim_start(sim, other);
	sim_start(sim, last);
	assert_marked(sim, "has dropped its newest batches");
	assert_open(sim, RING);
	assert_all_there(1);
}

/* After a power cut, a producer may be told that the outcome of a put is unknown. */
static unsigned count_answered(void)
{
	const struct sim_ring *ring = &sim->rings[RING];
	unsigned count = 0;

	for (size_t i = 1; i < ring->messages.count; i++)
		count += ring->messages.at[i].is_answered;
	return count;
}

static void torn_writes__need_no_operator_and_lose_nothing(void)
{
	unsigned batches = 0, taken;

	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_DISK2);
	while (sim_marks(sim, "has dropped its newest batches") < 4) {
		load(PETAL_LEVEL_DISK2);
		cut_power();
		start_all();
		assert_whole(sim, RING);
		assert_in_range(batches += 3, 0, 1000);
		taken = sim_take(sim, RING);
		assert_in_range(taken, count_answered(), batches * BATCH);
		assert_true(count_answered() >=
			    batches / 3 * (3 * BATCH - SIM_WINDOW));
		assert_int_equal(config()->loss.epoch, 0);
	}
}

/* Two epochs pass the node by, and its stop would write the damaged log as a new run. */
static void damaged_memory__does_not_replace_a_good_run(void)
{
	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	if (sim->leader == first)
		assert_ok(sim_order(
			sim, first,
			"{'op':'ring-move','name':'r0','primary':%u}", other));
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(1));
	assert_true(sim_damage(sim, RING, last));
	sim_cut(sim, last, config()->primary, true);
	for (unsigned i = 0; i < 2; i++) {
		sim_run(sim, PETAL_S(1));
		sim_starve(sim, last, i == 1);
		assert_ok(sim_order(
			sim, config()->primary,
			"{'op':'ring-queue','name':'r0','queue':"
			"{'name':'q%u','slots':4,'lease_ns':1000000}}",
			i));
	}
	sim_run(sim, PETAL_S(1));
	sim_stop(sim, last);
	sim_starve(sim, last, false);
	sim_isolate(sim, last, false);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_marked(sim, "found before it was written to disk");
	assert_all_there(1);
}

static struct petal_ring_config_loss lose(void)
{
	uint32_t before = config()->epoch;

	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	cut_power();
	start_all();
	assert_whole(sim, RING);
	assert_true(config()->loss.epoch > before);
	assert_false(config()->is_loss_confirmed);
	return config()->loss;
}

/* The return of a former member marks the recovery provisionally, and then nothing is lost. */
static void recovery_without_a_loss__keeps_the_earlier_warning(void)
{
	struct petal_ring_config_loss loss;

	begin(5, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	loss = lose();
	last = sim_member(sim, RING, 2);
	other = sim_member(sim, RING, 1);
	first = config()->primary;
	sim_disk(sim, spares[0], SIM_DISK_FAILS);
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		last, spares[0]);
	sim_run(sim, PETAL_S(1));
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	sim_kill(sim, spares[0], SIM_POWER);
	assert_ok(sim_stop(sim, last));
	assert_ok(sim_stop(sim, other));
	assert_ok(sim_stop(sim, first));
	sim_start(sim, first);
	sim_start(sim, last);
	sim_start(sim, spares[0]);
	while (!is_member(last))
		assert_true(petal_kernel_step(sim->kernel, SIM_PATIENCE_NS));
	sim_start(sim, other);
	assert_whole(sim, RING);
	assert_marked(sim, "nothing that was acknowledged is lost");
	assert_memory_equal(&config()->loss, &loss, sizeof(loss));
}

static void warning__covers_all_losses_until_it_is_confirmed(void)
{
	struct petal_ring_config_loss one, two;

	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	assert_outcome(sim_ask(sim, last, CONFIRM, 0), -ESTALE);
	one = lose();
	two = lose();
	assert_int_equal(two.lsn, one.lsn);
	assert_outcome(sim_order(sim, last, CONFIRM, one.epoch), -ESTALE);
	sim_run(sim, PETAL_S(1));
	sim->rings[RING].confirmed_epoch = two.epoch;
	assert_ok(sim_order(sim, last, CONFIRM, two.epoch));
	sim_kill(sim, config()->primary, SIM_POWER);
	assert_open(sim, RING);
	assert_true(config()->is_loss_confirmed);
	assert_true(lose().lsn > one.lsn);
}

/* The registry may connect before the wire does. */
static void started_node__votes_only_after_a_comparison(void)
{
	leave_two_copies(3);
	sim_start(sim, other);
	sim_run(sim, PETAL_S(1));
	assert_true(sim->nodes[other].view.barred[first]);
	sim_start(sim, first);
	sim_run(sim, PETAL_S(5));
	assert_false(sim->nodes[other].view.barred[first]);
}

/* Release 0.3.0 has written no lineage. */
static void copy_without_a_lineage__counts_as_restored(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_create(sim, 1, &(struct sim_shape){ 0 });
	sim_run(sim, PETAL_S(1));
	sim_files.remove(sim->nodes[2].d, DAEMON_LINEAGE_FILE);
	sim_backup(sim, 2);
	assert_ok(sim_stop(sim, 2));
	sim_start(sim, 2);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_stop(sim, 2));
	sim_restore(sim, 2);
	sim_start(sim, 2);
	sim_run(sim, PETAL_S(1));
	assert_marked(sim, "another node has seen a later state of it");
	assert_whole(sim, RING);
}

static void directory_that_was_found_outdated__stays_refused(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	assert_ok(sim_files.replace(sim->nodes[2].d, PETAL_NOTE_OUTDATED, "1",
				    1));
	assert_outcome(replica_rejoin_check_note(sim->nodes[2].d), -ESTALE);
	assert_marked(sim, "is an older copy");
}

/* The old node leads the ring, and connects again and again. */
static void node_of_an_older_release__is_refused_with_advice(void)
{
	char why[DAEMON_PEERS_WHY_BYTES];
	const struct daemon_peer *peer;

	begin(3, PETAL_RING_CONFIG_DEGRADE, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	peer = &sim->nodes[other].d->peers[first];
	assert_ok(sim_stop(sim, first));
	sim->nodes[first].greets_as_older = true;
	sim_start(sim, first);
	sim_run(sim, LONG_NS);
	assert_marked(sim, "its release 0.4.0 is too old: upgrade the cluster "
			   "through 0.5.0, or stop all nodes");
	assert_non_null(replica_peers_why_refused(peer, why));
	assert_true(sim->nodes[other].view.barred[first]);
	assert_true(sim->nodes[last].view.barred[first]);
	assert_int_not_equal(config()->primary, first);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_kill(sim, first, SIM_PROCESS);
	sim->nodes[first].greets_as_older = false;
	sim_start(sim, first);
	assert_whole(sim, RING);
	assert_null(replica_peers_why_refused(peer, why));
	assert_all_there(2);
}

/* The old node seems to be up for a moment at each new connection. */
static void refused_primary__is_replaced_after_a_cold_start(void)
{
	begin(3, PETAL_RING_CONFIG_DEGRADE, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	sim->nodes[first].greets_as_older = true;
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	sim_run(sim, 2 * PETAL_FAILOVER_COLD_NS);
	assert_int_not_equal(config()->primary, first);
	assert_int_equal(sim_take(sim, RING), BATCH);
}

/* Node 1 has never seen the life that the snapshot of node 3 lacks. */
static void snapshot_has_voted__both_sides_refuse_each_other(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(1));
	sim_backup(sim, 3);
	sim_isolate(sim, 1, true);
	for (unsigned life = 0; life < 2; life++) {
		sim_kill(sim, 3, SIM_POWER);
		if (life == 1) {
			sim_restore(sim, 3);
			sim->nodes[3].drive.directory.is_old = false;
			sim_isolate(sim, 1, false);
			sim_isolate(sim, 2, true);
		}
		sim_start(sim, 3);
		sim_run(sim, PETAL_S(3));
	}
	assert_true(sim->nodes[1].view.barred[2]);
	sim_isolate(sim, 2, false);
	sim_run(sim, LONG_NS);
	assert_int_equal(
		sim_marks(sim, "node 2 is refused, because its history"), 2);
	assert_int_equal(sim_marks(sim, "is refused, because its history"), 4);
	assert_true(sim->nodes[2].view.barred[1] && sim_is_up(sim, 2));
	sim_kill(sim, 2, SIM_DISK);
	sim_start(sim, 2);
	sim_run(sim, PETAL_S(3));
	sim_create(sim, 2, &(struct sim_shape){ 0 });
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(flipped_record__waits_for_the_good_disk),
		SCENE(flipped_header__waits_for_the_good_disk),
		SCENE(restored_disk__waits_for_the_good_disk),
		SCENE(good_disk_is_wiped__loss_is_reported),
		SCENE(good_disk_is_gone__any_member_can_accept_the_loss),
		SCENE(second_disk_has_the_dropped_records__two_go_on),
		SCENE(torn_writes__need_no_operator_and_lose_nothing),
		SCENE(damaged_memory__does_not_replace_a_good_run),
		SCENE(recovery_without_a_loss__keeps_the_earlier_warning),
		SCENE(warning__covers_all_losses_until_it_is_confirmed),
		SCENE(started_node__votes_only_after_a_comparison),
		SCENE(copy_without_a_lineage__counts_as_restored),
		SCENE(directory_that_was_found_outdated__stays_refused),
		SCENE(node_of_an_older_release__is_refused_with_advice),
		SCENE(refused_primary__is_replaced_after_a_cold_start),
		SCENE(snapshot_has_voted__both_sides_refuse_each_other),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
