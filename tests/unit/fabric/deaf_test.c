/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One fault that lasts must not stop a ring, also if it strikes in the middle of a change. In most
 * scenes, a primary still sends heartbeats, but does not hear the registry any more.
 */
#include "fabric/replica/cluster/nodes.h"
#include "tests/sim/private.h"

#include "fabric/replica/core/slots.h"
#include "tests/unit/fabric/scene.h"

#define RESIZE "{'op':'ring-resize','name':'r0','data_bytes':262144}"
#define DELETE "{'op':'ring-delete','discard':true,'name':'r0'}"
#define HAND_OVER "{'op':'ring-move','name':'r0','primary':%u}"

static void assert_goes_on(void)
{
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	assert_all_there(2);
}

static void begin_at_rest(unsigned nodes)
{
	begin(nodes, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_take(sim, RING);
	sim_run(sim, PETAL_S(1));
}

static bool has_next_epoch(const struct sim *self, unsigned ring)
{
	return sim_config(self, ring)->epoch > 1;
}

static bool has_stopped(const struct sim *self, unsigned unused)
{
	(void)unused;
	return sim_marks(self, "is handed over to") > 0;
}

/* The primary has stopped, and its own registry cannot propose the next epoch. */
static void primary__loses_its_disk_as_it_hands_over(void)
{
	begin_at_rest(3);
	sim_errand_begin(sim, first, PETAL_S(2), HAND_OVER, other);
	assert_true(sim_await(sim, has_stopped, 0));
	sim_disk(sim, first, seed % 2 == 0 ? SIM_DISK_HUNG : SIM_DISK_FAILS);
	assert_goes_on();
}

/* The registry has the next epoch, and the node that it names never hears of it. */
static void primary__loses_its_disk_as_it_resizes(void)
{
	begin_at_rest(3);
	sim_errand_begin(sim, first, PETAL_S(2), RESIZE);
	assert_true(sim_await(sim, has_next_epoch, RING));
	sim_disk(sim, first, SIM_DISK_FAILS);
	assert_goes_on();
}

/* The heir reaches only the old primary, which is not the registry's leader. */
static void heir__is_cut_off_from_the_leader(void)
{
	begin_at_rest(5);
	while (sim->leader == first || sim->leader == other) {
		uint32_t leader = sim->leader;

		sim_disk(sim, leader, SIM_DISK_HUNG);
		sim_run(sim, PETAL_S(1));
		sim_disk(sim, leader, SIM_DISK_WELL);
		sim_run(sim, PETAL_S(1));
	}
	sim_errand_begin(sim, first, PETAL_S(2), HAND_OVER, other);
	assert_true(sim_await(sim, has_stopped, 0));
	sim_isolate(sim, other, true);
	sim_cut(sim, first, other, false);
	assert_goes_on();
}

static const struct daemon_ring *slot_at(const struct sim *self, uint32_t node)
{
	return replica_slots_by_id(self->nodes[node].d,
				   self->rings[RING].config.id);
}

static bool is_gone_at(const struct sim *self, unsigned node)
{
	return slot_at(self, node) == NULL;
}

/* Deletes the ring at @node while the primary's disk hangs. Returns the answer. */
static int delete_unheard(uint32_t node)
{
	int err;

	sim_disk(sim, first, SIM_DISK_HUNG);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_run(sim, PETAL_S(4));
	err = sim_ask(sim, node, DELETE);
	sim_run(sim, LONG_NS);
	assert_null(config());
	assert_false(is_gone_at(sim, first));
	return err;
}

static void assert_gone_with_a_disk(void)
{
	sim_disk(sim, first, SIM_DISK_WELL);
	assert_true(sim_await(sim, is_gone_at, first));
}

/* The node that deletes the ring tells the primary, whose registry stands still. */
static void primary__stops_for_a_deletion_that_it_does_not_hear(void)
{
	begin_at_rest(3);
	assert_ok(delete_unheard(other));
	assert_true(slot_at(sim, first)->primary.deposed);
	assert_gone_with_a_disk();
}

static bool has_dropped_the_ring(const struct sim *self, unsigned node)
{
	return replica_slots_rings(self->nodes[node].d) == 0 &&
	       replica_slots_disk(self->nodes[node].d,
				  self->rings[RING].config.id) == NULL;
}

/* The node's registry keeps the ring, but the node knows better. */
static void assert_deletes(uint32_t node)
{
	assert_ok(sim_ask(sim, node, DELETE));
	assert_null(config());
	assert_true(is_gone_at(sim, node));
	assert_outcome(sim_ask(sim, node, DELETE), -ENOENT);
	sim_run(sim, LONG_NS);
	assert_true(is_gone_at(sim, node));
	sim_disk(sim, node, SIM_DISK_WELL);
	assert_true(sim_await(sim, has_dropped_the_ring, node));
}

static void deaf_primary__deletes_its_ring(void)
{
	begin_at_rest(3);
	sim_disk(sim, first, SIM_DISK_HUNG);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_run(sim, PETAL_S(4));
	assert_deletes(first);
}

/* An idle node has not noticed its disk's fault, and may lead the registry. */
static void deaf_node__deletes_a_ring_before_it_knows_of_its_disk(void)
{
	for (uint32_t node = 1; node <= 3; node++) {
		if (node > 1)
			sim_close(sim);
		begin_at_rest(3);
		sim_disk(sim, node, seed % 2 ? SIM_DISK_HUNG : SIM_DISK_FAILS);
		assert_deletes(node);
	}
}

/* The node's version of the ring is old, so its first try has a conflict. */
static void deaf_node__deletes_a_ring_that_has_changed(void)
{
	begin_at_rest(5);
	sim_disk(sim, spares[0], SIM_DISK_HUNG);
	assert_ok(sim_order(sim, first, HAND_OVER, other));
	assert_deletes(spares[0]);
}

/* The node has the ring from a call. That its registry lacks the ring proves no deletion. */
static void deaf_node__deletes_a_ring_that_its_registry_never_had(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(2));
	sim_disk(sim, 3, SIM_DISK_HUNG);
	sim_run(sim, PETAL_S(2));
	sim_errand_create(sim, 1, &(struct sim_shape){ 0 });
	sim_run(sim, PETAL_S(5));
	assert_ok(sim_order(sim, 1, HAND_OVER, 2));
	sim_isolate(sim, 3, true);
	sim_run(sim, PETAL_S(1));
	sim_errand_begin(sim, 2, PETAL_S(2), HAND_OVER, 1);
	sim_run(sim, PETAL_S(1));
	sim_errand_begin(sim, 3, 0, DELETE);
	sim_run(sim, PETAL_S(1));
	sim_isolate(sim, 3, false);
	sim_run(sim, LONG_NS);
	assert_ok(sim->errand.status);
	assert_null(config());
}

static void deaf_node__deletes_a_ring_that_is_gone(void)
{
	begin_at_rest(3);
	assert_ok(delete_unheard(other));
	assert_deletes(first);
}

static bool exists(const struct sim *self, unsigned ring)
{
	return sim_config(self, ring) != NULL;
}

static void begin_creation(unsigned nodes)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed, .nodes = nodes, .keeps = seed % 2 == 0 });
	/* The next petald goes on with the memory of the last one, if that is kept. */
	sim_kill(sim, 2, SIM_PROCESS);
	sim_start(sim, 2);
	sim_run(sim, PETAL_S(2));
	sim_errand_create(
		sim, 1,
		&(struct sim_shape){ .when_out = PETAL_RING_CONFIG_BLOCK });
	assert_true(sim_await(sim, exists, RING));
}

/* No backup has heard from the primary, so each one votes with an empty log. */
static void new_ring__loses_its_primary_at_once(void)
{
	begin_creation(3);
	sim_kill(sim, 1, SIM_DISK);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	assert_all_there(1);
}

/* The creator is the primary, and its registry never gets the ring. */
static void new_ring__opens_at_a_deaf_primary(void)
{
	uint32_t node;

	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(2));
	node = 1 + sim->leader % 3;
	sim_disk(sim, node, seed % 3 ? SIM_DISK_HUNG : SIM_DISK_FAILS);
	sim_errand_create(sim, node, &(struct sim_shape){ 0 });
	sim_run(sim, PETAL_S(10));
	assert_ok(sim->errand.status);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	assert_all_there(1);
}

static void removed(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	(void)d, (void)swap;
	assert_ok(status);
}

/* Removes a node without the check of its rings. */
static void remove_unchecked(uint32_t asked, uint32_t node)
{
	struct replica *d = sim->nodes[asked].d;
	char why[PETAL_NODES_WHY_BYTES];
	struct daemon_swap *swap;
	struct petal_nodes list;
	uint64_t version;

	assert_ok(replica_nodes_read(d, &list, &version));
	assert_ok(petal_nodes_remove(&list, node, why));
	assert_ok(replica_nodes_propose(d, &list, version, removed, &swap));
}

/* A node that has not heard of the new ring yet removes none of its members. */
static void new_ring__replaces_a_removed_member(void)
{
	uint32_t spare = 2;

	begin_creation(5);
	last = sim_member(sim, RING, 2);
	while (is_member(spare))
		spare++;
	sim_disk(sim, spare, SIM_DISK_HUNG);
	sim_kill(sim, last, SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	sim_errand_begin(sim, spare, PETAL_S(2),
			 "{'op':'node-remove','name':'n%u'}", last);
	sim_run(sim, PETAL_S(3));
	assert_non_null(petal_nodes_find(&sim->list, last));
	sim_disk(sim, spare, SIM_DISK_WELL);
	remove_unchecked(1, last);
	assert_whole(sim, RING);
	assert_false(is_member(last));
}

static bool has_dropped_its_log(const struct sim *self, unsigned node)
{
	const struct daemon_ring *slot =
		sim_slot(&self->nodes[node], &self->rings[RING]);

	return slot != NULL && slot->backup.counts.starts == 0 &&
	       slot->backup.whole_pos > 0 && !slot->backup.remembers;
}

static void begin_catching_up(void)
{
	begin_at_rest(3);
	sim_kill(sim, last, SIM_POWER);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_take(sim, RING);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_start(sim, last);
	assert_true(sim_await(sim, has_dropped_its_log, last));
}

/* All memory and one disk are lost while a member begins to catch up. Two disks are left. */
static void learner__votes_by_its_disk(void)
{
	begin_catching_up();
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, other, SIM_DISK);
	sim_start(sim, first);
	sim_start(sim, other);
	assert_whole(sim, RING);
	assert_marked(sim, "offers the log on its disk");
	assert_int_equal(sim_take(sim, RING), 3 * BATCH);
}

/* Only the learner's disk is left. The answer must not say that no disk has the ring. */
static void learner__is_named_if_it_has_the_last_disk(void)
{
	begin_catching_up();
	sim_kill(sim, first, SIM_POWER);
	sim_kill(sim, other, SIM_POWER);
	sim_lose_journal(sim, first);
	sim_lose_journal(sim, other);
	sim_start(sim, first);
	sim_start(sim, other);
	sim_run(sim, PETAL_S(3));
	assert_outcome(sim_ask(sim, first, RECOVER), -ENODATA);
	assert_marked(sim, "looks for one on its disk");
	assert_waits(last, -PETAL_EDATALOSS, "--accept-loss goes on");
	assert_ok(sim_ask(sim, last, ACCEPT_LOSS));
	assert_whole(sim, RING);
}

static unsigned silences_after_a_pause(void)
{
	sim_suspend(sim, last, true);
	sim_run(sim, PETAL_S(1));
	sim_suspend(sim, last, false);
	return sim_marks(sim, "its heartbeats have stopped");
}

/* Empty slots stand for the rings. */
static void many_rings__allow_longer_silence_after_a_change(void)
{
	begin_at_rest(3);
	for (uint32_t node = 1; node <= 3; node++)
		sim->nodes[node].d->slots_end = 1000;
	sim_run(sim, PETAL_MS(100));
	assert_int_equal(silences_after_a_pause(), 0);
	sim_run(sim, PETAL_S(33));
	assert_int_equal(silences_after_a_pause(), 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(primary__loses_its_disk_as_it_hands_over),
		SCENE(primary__loses_its_disk_as_it_resizes),
		SCENE(heir__is_cut_off_from_the_leader),
		SCENE(primary__stops_for_a_deletion_that_it_does_not_hear),
		SCENE(deaf_primary__deletes_its_ring),
		SCENE(deaf_node__deletes_a_ring_before_it_knows_of_its_disk),
		SCENE(deaf_node__deletes_a_ring_that_has_changed),
		SCENE(deaf_node__deletes_a_ring_that_its_registry_never_had),
		SCENE(deaf_node__deletes_a_ring_that_is_gone),
		SCENE(new_ring__opens_at_a_deaf_primary),
		SCENE(new_ring__loses_its_primary_at_once),
		SCENE(new_ring__replaces_a_removed_member),
		SCENE(learner__votes_by_its_disk),
		SCENE(learner__is_named_if_it_has_the_last_disk),
		SCENE(many_rings__allow_longer_silence_after_a_change),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
