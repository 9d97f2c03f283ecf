/* SPDX-License-Identifier: Apache-2.0 */
/* The loop skips rings that only wait, and misses no wake-up (fabric/replica/loop/idle.h). */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/doze.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/storage/quota.h"
#include "tests/unit/fabric/scene.h"

#define BUSY 1u /* the ring beside RING */

static const struct daemon_ring *slot_at(unsigned member)
{
	return sim_slot(&sim->nodes[sim_member(sim, RING, member)],
			&sim->rings[RING]);
}

static void begin_two(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_create(sim, 1, &(struct sim_shape){ 0 });
	sim_create(sim, 1, &(struct sim_shape){ .data_bytes = 256 << 10 });
}

static void assert_all_rest(void)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		assert_true(replica_awake_sleeps(slot_at(i)));
		assert_true(replica_doze_is_agreed(slot_at(i)));
	}
}

static void idle_ring__rests_on_a_node_with_few_rings(void)
{
	begin_two();
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	sim_run(sim, 3 * DAEMON_DOZE_NS);
	assert_all_rest();
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	assert_int_equal(sim_take(sim, RING), 2);
}

/* Its records come too often for a rest, so only the watched words can wake its backups. */
static void slow_ring__sleeps_between_its_records(void)
{
	begin_two();
	for (unsigned i = 0; i < 10; i++) {
		unsigned asleep = 0;

		sim_offer(sim, BUSY, 10, PETAL_LEVEL_MEM2);
		sim_offer(sim, RING, 1, PETAL_LEVEL_DISK3);
		sim_run(sim, PETAL_MS(50));
		assert_int_equal(sim_unanswered(sim, RING), 0);
		for (unsigned n = 0; n < 50; n++) {
			sim_run(sim, PETAL_MS(1));
			for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++)
				asleep += replica_awake_sleeps(slot_at(m));
		}
		assert_true(asleep > 100);
		assert_false(replica_doze_is_agreed(slot_at(0)));
	}
}

static void bell__needs_no_whole_round(void)
{
	struct replica *d;
	unsigned slot;
	uint64_t rounds;

	begin_two();
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(3));
	sim->local = &sim->nodes[sim_member(sim, RING, 0)];
	d = sim->local->d;
	slot = (unsigned)(slot_at(0) - d->rings);
	while (replica_step(d) || d->has_news)
		;
	rounds = d->upkeep.rounds;
	replica_rang(d, slot);
	replica_step(d);
	assert_false(replica_awake_sleeps(slot_at(0)));
	assert_int_equal(d->upkeep.rounds, rounds);
	replica_awake_ring(&d->rings[slot]);
	replica_step(d);
	assert_int_equal(d->upkeep.rounds, rounds + 1);
}

/* Each of these records is a batch of its own. Heartbeats and deadlines still need whole rounds. */
static void batches__need_no_whole_round(void)
{
	const struct replica *d;
	uint64_t rounds;

	begin_two();
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	d = slot_at(1)->daemon;
	rounds = d->upkeep.rounds;
	for (unsigned i = 0; i < 100; i++) {
		sim_offer(sim, RING, 1, PETAL_LEVEL_MEM2);
		sim_run(sim, PETAL_US(1500));
	}
	assert_in_range(d->upkeep.rounds - rounds, 1, 90);
	sim_run(sim, PETAL_MS(10));
	assert_int_equal(slot_at(1)->backup.disk_pos,
			 slot_at(0)->primary.accepted.pos);
}

static bool primary_sleeps(const struct sim *self, unsigned ring)
{
	(void)self;
	(void)ring;
	return replica_awake_sleeps(slot_at(0));
}

static void primary__sleeps_while_it_waits_for_an_acknowledgement(void)
{
	uint32_t slow;

	begin_two();
	slow = sim_member(sim, RING, 1);
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	sim_disk(sim, slow, SIM_DISK_HUNG);
	sim_offer(sim, RING, 1, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_MS(100));
	assert_true(sim_await(sim, primary_sleeps, RING));
	assert_int_equal(sim_unanswered(sim, RING), 1);
	sim_disk(sim, slow, SIM_DISK_WELL);
	while (slot_at(1)->backup.disk_pos < slot_at(0)->primary.accepted.pos)
		sim_run(sim, PETAL_US(100));
	sim_run(sim, PETAL_MS(1));
	assert_int_equal(
		petal_load(&slot_at(0)->log.marks->level_pos[PETAL_LEVEL_DISK3],
			   PETAL_RELAXED),
		slot_at(0)->primary.accepted.pos);
}

/* The connections last, so only the heartbeats tell. */
static void resting_primary__notices_the_end_and_return_of_its_tenure(void)
{
	begin_two();
	assert_non_null(sim_program_handle(&sim->rings[RING].programs[0]));
	sim_run(sim, 3 * DAEMON_DOZE_NS);
	assert_all_rest();
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = sim_member(sim, RING, i);

		petal_member_spare(&sim->nodes[1].d->members, node,
				   sim->nodes[1].d->now_ns + PETAL_S(2));
		sim_suspend(sim, node, true);
	}
	sim_run(sim, PETAL_MS(150));
	assert_int_not_equal(slot_at(0)->primary.queues.outage_ns, 0);
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		sim_suspend(sim, sim_member(sim, RING, i), false);
	sim_run(sim, PETAL_MS(60));
	assert_int_equal(slot_at(0)->primary.queues.outage_ns, 0);
	assert_int_equal(config()->epoch, 1);
}

static void rings__sleep_until_the_journal_takes_their_batches(void)
{
	unsigned refused[SIM_NODES + 1] = { 0 };

	static_assert(SIM_RINGS_MAX > PETAL_JOURNAL_INFLIGHT_MAX, "some wait");
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 4u << 20,
					      .checks_sleepers = seed > 1 });
	for (unsigned ring = 0; ring < SIM_RINGS_MAX; ring++)
		sim_create(sim, 1, &(struct sim_shape){ 0 });
	for (uint32_t node = 1; node <= 3; node++)
		sim_disk(sim, node, SIM_DISK_HUNG);
	for (unsigned ring = 0; ring < SIM_RINGS_MAX; ring++)
		sim_offer(sim, ring, 1, PETAL_LEVEL_DISK3);
	for (unsigned ms = 0; ms < 200; ms++) {
		sim_run(sim, PETAL_MS(1));
		for (uint32_t node = 1; node <= 3; node++)
			refused[node] = MAX(refused[node],
					    sim->nodes[node].d->awake.refused);
	}
	for (uint32_t node = 1; node <= 3; node++) {
		assert_int_equal(refused[node],
				 SIM_RINGS_MAX - PETAL_JOURNAL_INFLIGHT_MAX);
		sim_disk(sim, node, SIM_DISK_WELL);
	}
	sim_run(sim, PETAL_MS(200));
	for (unsigned ring = 0; ring < SIM_RINGS_MAX; ring++)
		assert_int_equal(sim_unanswered(sim, ring), 0);
}

static void resting_primary__passes_a_new_window_on(void)
{
	const struct message_quota message = { .quota.window_bytes = 4096 };

	begin_two();
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	sim_run(sim, 3 * DAEMON_DOZE_NS);
	assert_all_rest();
	sim->local = &sim->nodes[sim_member(sim, RING, 0)];
	assert_true(replica_quota_heard(sim->local->d, sim_member(sim, RING, 1),
					&message, sizeof(message)));
	replica_step(sim->local->d);
	assert_int_equal(petal_load(&slot_at(0)->log.marks->window_pos,
				    PETAL_RELAXED),
			 slot_at(0)->primary.accepted.pos + 4096);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(idle_ring__rests_on_a_node_with_few_rings),
		SCENE(slow_ring__sleeps_between_its_records),
		SCENE(bell__needs_no_whole_round),
		SCENE(batches__need_no_whole_round),
		SCENE(primary__sleeps_while_it_waits_for_an_acknowledgement),
		SCENE(resting_primary__notices_the_end_and_return_of_its_tenure),
		SCENE(resting_primary__passes_a_new_window_on),
		SCENE(rings__sleep_until_the_journal_takes_their_batches),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
