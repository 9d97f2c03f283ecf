/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Small journals. Waiting messages fill them, and give the room back when they are taken or their
 * ring is deleted. A few waiting messages do not keep the room that another ring has used since.
 */
#include "fabric/replica/space.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define MANY 400u /* messages, of 500 bytes on average */

static void begin_rings(unsigned count)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 1088 << 10 });
	for (unsigned i = 0; i < count; i++)
		sim_create(sim, 1,
			   &(struct sim_shape){ .data_bytes = 512 << 10,
						.slots = 512,
						.message_bytes = 1000 });
}

static unsigned unanswered(void)
{
	unsigned count = 0;

	for (unsigned ring = 0; ring < SIM_RINGS; ring++)
		count += sim_unanswered(sim, ring);
	return count;
}

/* Ring 0 gets the oldest messages. */
static void fill(void)
{
	begin_rings(SIM_RINGS);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		sim_offer(sim, ring, MANY, PETAL_LEVEL_DISK2);
	sim_run(sim, LONG_NS);
	assert_marked(sim, "the journal is full");
	assert_true(unanswered() > 0);
}

static void assert_room_again(void)
{
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	assert_all_there(2);
}

static void taken_messages__give_their_room_back(void)
{
	fill();
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_int_equal(sim_take(sim, ring), MANY);
	assert_room_again();
}

static void deleted_rings__give_their_room_back(void)
{
	fill();
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_ok(sim_order(sim, 2, "{'op':'ring-delete','name':'r%u'}",
				    ring));
	assert_room_again();
}

static void full_journals__let_rings_open_after_a_failover(void)
{
	fill();
	sim_kill(sim, 1, SIM_PROCESS);
	for (unsigned ring = 0; ring < SIM_RINGS; ring++)
		assert_open(sim, ring);
	assert_all_there(1);
}

/* The journals write the waiting messages again, so two disks have them after many laps. */
static void waiting_messages__keep_no_room_of_another_ring(void)
{
	begin_rings(2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	for (unsigned node = 1; node <= 3; node++) {
		while (sim->nodes[node].d->counts.renewals < 3) {
			assert_true(sim_now_ns(sim) < SIM_PATIENCE_NS);
			sim_offer(sim, 1, BATCH, PETAL_LEVEL_DISK2);
			sim_take(sim, 1);
		}
	}
	sim_offer(sim, 1, BATCH, PETAL_LEVEL_DISK2);
	sim_run(sim, PETAL_US(1000 + 700 * (seed % 8)));
	assert_int_equal(sim_marks(sim, "has no room"), 0);
	for (unsigned node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	sim_start(sim, 2);
	sim_start(sim, 3);
	assert_int_equal(sim_take(sim, RING), BATCH);
	/* The power cut may have torn a batch of the busy ring, which then needs the third disk. */
	sim_start(sim, 1);
	sim_take(sim, 1);
}

/* No program has a ring open between its messages, so it sleeps. check.c counts the turns. */
static void sleeping_ring__gives_up_its_turn(void)
{
	const struct sim_shape shape = { .data_bytes = 512 << 10,
					 .message_bytes = 15000,
					 .is_sparse = true };
	const struct replica *d;
	unsigned turns = 0;

	begin_rings(0);
	d = sim->nodes[1].d;
	for (unsigned ring = 0; ring < SIM_RINGS; ring++) {
		sim_create(sim, 1, &shape);
		assert_ok(sim_order(
			sim, 1, "{'op':'ring-move','name':'r%u','primary':1}",
			ring));
	}
	for (unsigned n = 0; d->quota.stage < PETAL_QUOTA_FULL; n++) {
		unsigned slot = d->turn_slot;

		sim_put(sim, n % SIM_RINGS, 1, PETAL_LEVEL_DISK3);
		sim_run(sim, PETAL_MS(500));
		turns += d->quota.stage == PETAL_QUOTA_CROWDED &&
			 slot != d->turn_slot;
	}
	assert_true(turns >= 2);
}

/* Returns the number of messages that ring 0 has got. */
static unsigned put_up_to(uint64_t end_pos)
{
	unsigned count = 0;

	for (; sim->rings[RING].end_pos < end_pos; count += 5)
		sim_put(sim, RING, 5, PETAL_LEVEL_DISK2);
	return count;
}

/* Ring 1 adds finished records to the journals. */
static void pass_one(void)
{
	sim_put(sim, 1, 1, PETAL_LEVEL_DISK2);
	sim_take(sim, 1);
}

static void begin_two(unsigned nodes, enum petal_level least)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed, .nodes = nodes, .journal_bytes = 1088 << 10 });
	sim_create(sim, 1,
		   &(struct sim_shape){ .least = least,
					.data_bytes = 512 << 10,
					.slots = 4,
					.message_bytes = 2000 });
	sim_create(sim, 1, &(struct sim_shape){ .message_bytes = 1000 });
}

/* Ring 0 keeps the oldest batch of node 1, and cannot renew it without its other members. */
static void closed_ring__keeps_the_room_for_its_renewal(void)
{
	uint32_t members[PETAL_LOG_MEMBERS];
	unsigned count;

	begin_two(5, PETAL_LEVEL_DISK3);
	count = put_up_to(180 << 10);
	while (sim->nodes[1].d->counts.renewals == 0)
		pass_one();
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		members[i] = sim_member(sim, RING, i);
		sim_kill(sim, members[i], SIM_POWER);
	}
	sim_start(sim, 1);
	assert_whole(sim, 1);
	while (sim->nodes[1].d->refused_reserve == 0)
		pass_one();
	assert_closed(sim, RING);
	sim_start(sim, members[1]);
	sim_start(sim, members[2]);
	assert_int_equal(sim_take(sim, RING), count);
	assert_whole(sim, 1);
}

static void move_primary(uint32_t node)
{
	assert_ok(sim_order(
		sim, 1, "{'op':'ring-move','name':'r0','primary':%u}", node));
	assert_whole(sim, RING);
}

/* The node's registry begins with a snapshot of this revision. The dice choose at each start. */
static void start_at(uint32_t node, uint64_t revision)
{
	sim->nodes[node].drive.directory.revision = revision;
	for (sim_start(sim, node); sim->nodes[node].view.revision != revision;
	     sim_start(sim, node))
		sim_kill(sim, node, SIM_POWER);
}

/*
 * Node 1 first opens a past epoch of ring 0, which gets no log. The journal has more than four
 * times the memory of both rings, so the waiting messages must not stop ring 1.
 */
static void past_epoch__hides_no_log_of_a_closed_ring(void)
{
	uint32_t members[PETAL_LOG_MEMBERS];
	uint64_t revision;
	unsigned count;

	sim = sim_open(&(struct sim_options){ .seed = seed, .nodes = 5 });
	sim_create(sim, 1,
		   &(struct sim_shape){ .data_bytes = 128 << 10,
					.message_bytes = 2000 });
	sim_create(sim, 1, &(struct sim_shape){ .message_bytes = 1000 });
	move_primary(sim_member(sim, RING, 1));
	revision = sim->entries.count;
	move_primary(1);
	count = put_up_to(40 << 10);
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		members[i] = sim_member(sim, RING, i);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		sim_kill(sim, members[i], SIM_POWER);
	start_at(1, revision);
	assert_whole(sim, 1);
	while (sim->nodes[1].d->refused_reserve == 0)
		pass_one();
	assert_closed(sim, RING);
	sim_start(sim, members[1]);
	sim_start(sim, members[2]);
	assert_open(sim, RING);
	sim_put(sim, 1, BATCH, PETAL_LEVEL_DISK3);
	assert_int_equal(sim_take(sim, RING), count + 1);
}

/* Node 3 has the smallest journal. */
static void begin_unequal(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 1088 << 10 });
	for (uint32_t node = 1; node <= 2; node++) {
		sim->nodes[node].doublings = 2;
		assert_int_equal(sim_stop(sim, node), 0);
		sim_start(sim, node);
	}
}

/* Creates a ring, and fills it while node 3 is away, so that its quota does not count. */
static void overload(uint64_t bytes, uint32_t message_bytes)
{
	unsigned ring = sim_create(
		sim, 1,
		&(struct sim_shape){ .least = PETAL_LEVEL_DISK2,
				     .data_bytes = 512 << 10,
				     .message_bytes = message_bytes });

	sim_isolate(sim, 3, true);
	sim_run(sim, PETAL_S(1));
	while (sim->rings[ring].end_pos < bytes)
		sim_put(sim, ring, 1, PETAL_LEVEL_DISK2);
	sim_isolate(sim, 3, false);
	assert_whole(sim, ring);
}

/*
 * No renewal fits on node 3, and only the acknowledgements of ring 0 can free its oldest batch.
 * Without node 2, they need that journal.
 */
static void takers_of_the_oldest_ring__use_the_reserve(void)
{
	begin_unequal();
	for (unsigned ring = 0; ring < SIM_RINGS; ring++)
		overload(150 << 10, 12000);
	sim_kill(sim, 2, SIM_POWER);
	sim_take(sim, RING);
}

/* Node 3 gets many records at once. Its journal has room for them, or for a renewal. */
static void long_batch__leaves_the_room_for_its_renewal(void)
{
	const struct replica *d;

	begin_unequal();
	d = sim->nodes[3].d;
	overload(130 << 10, 4000);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		overload(ring == 3 ? 185 << 10 : 150 << 10, 4000);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_order(sim, 2, "{'op':'ring-delete','name':'r3'}"));
	sim_run(sim, PETAL_S(1));
	sim_isolate(sim, 3, true);
	sim_run(sim, PETAL_S(1));
	while (sim->rings[RING].end_pos < 180 << 10)
		sim_put(sim, RING, 1, PETAL_LEVEL_DISK2);
	assert_int_equal(d->counts.renewals, 0);
	sim_isolate(sim, 3, false);
	assert_whole(sim, RING);
	sim_run(sim, PETAL_S(2));
	assert_true(d->counts.renewals > 0);
}

/* After an overload, node 3 has room for a copy of ring 0 and a gap, but not for two copies. */
static void renewal__needs_no_room_for_a_second_copy(void)
{
	struct petal_journal_stats stats;
	const struct replica *d;

	begin_unequal();
	d = sim->nodes[3].d;
	overload(185 << 10, 4000);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++) {
		sim_run(sim, PETAL_S(1));
		d->world.journal.stats(d->journal, &stats);
		overload((stats.capacity_bytes - stats.used_bytes -
			  (395 << 10)) /
				 (SIM_RINGS - ring),
			 4000);
	}
	sim_run(sim, PETAL_S(1));
	d->world.journal.stats(d->journal, &stats);
	assert_in_range(stats.capacity_bytes - stats.used_bytes, 355 << 10,
			390 << 10);
	assert_int_equal(d->counts.renewals, 0);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_ok(sim_order(sim, 2, "{'op':'ring-delete','name':'r%u'}",
				    ring));
	sim_run(sim, PETAL_S(3));
	d->world.journal.stats(d->journal, &stats);
	assert_true(stats.used_bytes < stats.capacity_bytes / 2);
}

/* The disk of node 3 pauses, and then lacks more than the journal takes in one batch. */
static void long_backlog__does_not_fail_the_disk(void)
{
	struct petal_journal_stats stats;
	struct replica *d;

	begin_two(3, PETAL_LEVEL_MEM2);
	d = sim->nodes[3].d;
	sim_disk(sim, 3, SIM_DISK_HUNG);
	put_up_to(170 << 10);
	sim_take(sim, RING);
	d->world.journal.stats(d->journal, &stats);
	assert_true(sim->rings[RING].end_pos > stats.range_bytes_max);
	assert_false(d->hang.is_hung);
	sim_disk(sim, 3, SIM_DISK_WELL);
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK3);
	/* After a failure, the log would begin again. */
	assert_int_equal(daemon_space_find(d, config()->id)->runs.run, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(taken_messages__give_their_room_back),
		SCENE(deleted_rings__give_their_room_back),
		SCENE(full_journals__let_rings_open_after_a_failover),
		SCENE(waiting_messages__keep_no_room_of_another_ring),
		SCENE(sleeping_ring__gives_up_its_turn),
		SCENE(closed_ring__keeps_the_room_for_its_renewal),
		SCENE(past_epoch__hides_no_log_of_a_closed_ring),
		SCENE(long_batch__leaves_the_room_for_its_renewal),
		SCENE(takers_of_the_oldest_ring__use_the_reserve),
		SCENE(renewal__needs_no_room_for_a_second_copy),
		SCENE(long_backlog__does_not_fail_the_disk),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
