/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Small journals, with more waiting messages than they have room for. They move old batches into
 * their bases, so no ring waits for another one. Only a full disk stops producers.
 */
#include "fabric/journal/private.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/slots.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define MANY 400u /* messages */

static uint64_t moved_bytes(uint32_t node)
{
	struct petal_journal_bases_stats stats;

	petal_journal_bases_stats(sim->nodes[node].d->journal, &stats);
	return stats.moved_bytes;
}

static void set_disks(enum sim_disk state)
{
	for (uint32_t node = 1; node <= 3; node++)
		sim_disk(sim, node, state);
}

static void add_rings(unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		sim_create(sim, 1,
			   &(struct sim_shape){ .data_bytes = 512 << 10,
						.slots = 512,
						.message_bytes = 2000,
						.is_sparse = i % 2 ==
							     seed % 2 });
}

static void begin_rings(unsigned count)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 1088 << 10 });
	add_rings(count);
}

static unsigned unanswered(void)
{
	unsigned count = 0;

	for (unsigned ring = 0; ring < SIM_RINGS; ring++)
		count += sim_unanswered(sim, ring);
	return count;
}

/* Ring 0 gets the oldest messages. */
static void offer_many(void)
{
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		sim_offer(sim, ring, MANY, PETAL_LEVEL_DISK2);
	sim_run(sim, LONG_NS);
}

static void fill(void)
{
	begin_rings(SIM_RINGS);
	offer_many();
	assert_true(moved_bytes(1) > 0);
}

static void assert_room_again(void)
{
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	assert_all_there(2);
}

static void reserve__outlasts_a_full_disk(void)
{
	begin_rings(SIM_RINGS);
	set_disks(SIM_DISK_FULL);
	offer_many();
	assert_int_equal(sim_marks(sim, "the journal is full"), 0);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_int_equal(sim_take(sim, ring), MANY);
	assert_room_again();
}

static struct journal_bases *bases_of(uint32_t node)
{
	return &sim->nodes[node].d->journal->bases;
}

/* Flips a bit in the header of the first batch of each base. */
static void rot_bases(uint32_t node)
{
	struct base_table *table = bases_of(node)->table;

	for (uint32_t i = 0; i < table->base_count; i++) {
		const struct base_chunk *chunk =
			base_chunks(table) + table->bases[i].first;

		assert_true(chunk->start != BASE_NO_START);
		sim->nodes[node]
			.drive.directory
			.pool[chunk->number * BASE_CHUNK + chunk->start] ^= 1;
	}
}

static void cut_power(uint32_t node)
{
	sim_kill(sim, node, SIM_POWER);
	sim_start(sim, node);
}

static void scrubber__has_damaged_bases_written_again(void)
{
	uint32_t node = 1 + seed % 3;

	fill();
	/* This log has nothing to write again. */
	assert_int_equal(sim_take(sim, RING), BATCH);
	sim_run(sim, PETAL_S(3));
	rot_bases(node);
	bases_of(node)->scrub.rest_looks = 0;
	sim_run(sim, LONG_NS);
	assert_marked(sim, "the next epoch writes them again");
	assert_int_equal(
		petal_journal_bases_lost(sim->nodes[node].d->journal, 0), 0);
	cut_power(node);
	assert_int_equal(sim_marks(sim, "damaged records of ring id"), 0);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_int_equal(sim_take(sim, ring), MANY);
}

static void damaged_batch__is_written_again_after_its_move(void)
{
	uint32_t node = 1 + seed % 3;
	struct petal_journal_stats stats;

	begin_rings(SIM_RINGS);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_rot_batch(sim, node, seed % 2 == 0);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		sim_offer(sim, ring, MANY, PETAL_LEVEL_DISK3);
	sim_run(sim, LONG_NS);
	petal_journal_stats(sim->nodes[node].d->journal, &stats);
	assert_false(stats.frozen);
	assert_int_equal(unanswered(), 0);
	assert_int_equal(sim_marks(sim, "the next epoch writes them again"), 1);
	assert_int_equal(
		petal_journal_bases_lost(sim->nodes[node].d->journal, 0), 0);
	/* The recovery needs this disk. */
	for (uint32_t n = 1; n <= 3; n++)
		sim_kill(sim, n, SIM_POWER);
	sim_start(sim, node);
	sim_start(sim, 1 + node % 3);
	for (unsigned ring = 0; ring < SIM_RINGS; ring++) {
		assert_open(sim, ring);
		assert_int_equal(sim_take(sim, ring),
				 ring == RING ? BATCH : MANY);
	}
}

/* The node ends before it has repaired the ring, so the other members send that again. */
static void damaged_batch__costs_only_its_run_after_a_power_cut(void)
{
	uint32_t node = 1 + seed % 3;

	begin_rings(SIM_RINGS);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_rot_batch(sim, node, seed % 2 == 0);
	sim->nodes[node].d->journal_look_ns = PETAL_CLOCK_NEVER;
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		sim_put(sim, ring, MANY, PETAL_LEVEL_DISK3);
	assert_int_equal(sim_marks(sim, "the next epoch writes them again"), 0);
	cut_power(node);
	assert_int_equal(sim_marks(sim, "damaged records of ring id"), 1);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	assert_int_equal(sim_take(sim, RING), 2 * BATCH);
}

static const uint8_t *table_at(uint32_t chunk)
{
	return sim->nodes[1].drive.directory.pool + chunk * BASE_CHUNK +
	       sizeof(uint32_t);
}

/* The scrubber or a start finds the first fault. Then the other copy is damaged. */
static void damaged_table__costs_nothing(void)
{
	fill();
	for (unsigned copy = 0; copy < 2; copy++) {
		struct base_root root = bases_of(1)->root;
		uint32_t chunk = (copy + seed) % 2 == 0 ? root.chunk
							: root.twin;

		sim->nodes[1].drive.directory.pool[chunk * BASE_CHUNK + 20] ^=
			1;
		bases_of(1)->scrub.rest_looks = 0;
		if (seed % 3 == 0 || copy == 1)
			cut_power(1);
		sim_run(sim, PETAL_S(5));
		root = bases_of(1)->root;
		assert_memory_equal(table_at(root.chunk), table_at(root.twin),
				    root.bytes);
		assert_false(bases_of(1)->is_torn);
	}
	assert_int_equal(sim_marks(sim, "damaged"), 0);
	assert_room_again();
}

/* Ring 0 has no base, so this disk and one more recover it. The others need the third disk. */
static void missing_bases__cost_only_their_runs(void)
{
	uint32_t node = 1 + seed % 3, third = 1 + node % 3;
	unsigned bases;

	fill();
	assert_int_equal(sim_take(sim, RING), BATCH);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(3));
	bases = bases_of(node)->table->base_count;
	for (uint32_t n = 1; n <= 3; n++)
		sim_kill(sim, n, SIM_POWER);
	sim_start_without_bases(sim, node);
	/* The loss must outlast the file's return. */
	sim_run(sim, PETAL_MS(300) * (seed % 4));
	cut_power(node);
	sim_start(sim, 1 + third % 3);
	assert_int_equal(sim_marks(sim, "damaged records of ring id"), bases);
	assert_open(sim, RING);
	assert_closed(sim, 1);
	sim_start(sim, third);
	for (unsigned ring = 0; ring < SIM_RINGS; ring++) {
		assert_whole(sim, ring);
		assert_int_equal(sim_take(sim, ring),
				 ring == RING ? 2 * BATCH : MANY);
	}
}

static void full_disk__refuses_a_new_or_larger_ring(void)
{
	const char *create = "{'op':'ring-create','name':'more',"
			     "'data_bytes':524288,'sparse':true}";
	const char *resize =
		"{'op':'ring-resize','name':'r0','data_bytes':524288}";

	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 1088 << 10 });
	sim_create(sim, 1, &(struct sim_shape){ .data_bytes = 128 << 10 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_disk(sim, 1 + seed % 3, SIM_DISK_FULL);
	assert_outcome(sim_order(sim, 1, "%s", create), -ENOSPC);
	assert_marked(sim, "is too full for this ring");
	assert_outcome(sim_order(sim, 1, "%s", resize), -ENOSPC);
	assert_marked(sim, "is too full for a ring of 512 KiB");
	assert_int_equal(config()->epoch, 1);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	assert_int_equal(sim->nodes[1 + seed % 3].d->quota.window_bytes, 0);
	set_disks(SIM_DISK_WELL);
	assert_ok(sim_order(sim, 1, "%s", resize));
	assert_all_there(2);
}

static void full_disk__refuses_a_ring_that_moves(void)
{
	const char *move = "{'op':'ring-move','name':'r0','from':%u,'to':%u}";

	begin(4, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_disk(sim, spares[0], SIM_DISK_FULL);
	assert_outcome(sim_order(sim, first, move, last, spares[0]), -ENOSPC);
	assert_true(is_member(last));
	sim_disk(sim, spares[0], SIM_DISK_WELL);
	sim_run(sim, PETAL_S(3));
	assert_ok(sim_order(sim, first, move, last, spares[0]));
	assert_all_there(1);
}

/* A large journal has more room than entries for short batches. */
static void full_table__stops_no_ring(void)
{
	begin_rings(0);
	for (uint32_t node = 1; node <= 3; node++)
		sim->nodes[node].d->journal->entries_max = 32;
	add_rings(2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	for (unsigned n = 0; n < 100; n++)
		sim_put(sim, 1, 1, PETAL_LEVEL_DISK3);
	assert_true(moved_bytes(1) > 0);
	assert_int_equal(sim_take(sim, 1), 100);
	assert_all_there(1);
}

/* The disks have had room for only a small part of the reserve. */
static void take_reserves(void)
{
	sim_run(sim, PETAL_S(2));
	set_disks(SIM_DISK_FULL);
	for (uint32_t node = 1; node <= 3; node++) {
		sim->nodes[node].drive.directory.pool_bytes = 20 * BASE_CHUNK;
		assert_ok(petal_journal_bases_size(sim->nodes[node].d->journal,
						   20 * BASE_CHUNK));
	}
}

static void lacking_reserve__stops_only_producers(void)
{
	const struct sim_shape shape = { .data_bytes = 512 << 10,
					 .slots = 512,
					 .message_bytes = 4000,
					 .is_sparse = true };

	begin_rings(0);
	for (unsigned ring = 0; ring < SIM_RINGS; ring++)
		sim_create(sim, 1, &shape);
	take_reserves();
	offer_many();
	assert_marked(sim, "the journal is full for new messages");
	assert_true(unanswered() > 0);
	/* The messages of each ring keep the producers of the others waiting. */
	for (unsigned ring = 1; ring < SIM_RINGS; ring++) {
		sim->rings[ring].takes = true;
		sim_programs_wake(&sim->rings[ring]);
	}
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_int_equal(sim_take(sim, ring), MANY);
	set_disks(SIM_DISK_WELL);
	assert_room_again();
}

static void taken_messages__give_their_room_back(void)
{
	fill();
	assert_int_equal(sim_marks(sim, "the journal is full"), 0);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_int_equal(sim_take(sim, ring), MANY);
	assert_room_again();
}

static void deleted_rings__give_their_room_back(void)
{
	fill();
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_ok(sim_order(
			sim, 2,
			"{'op':'ring-delete','discard':true,'name':'r%u'}",
			ring));
	assert_room_again();
}

static void deleted_rings__give_their_reserve_back(void)
{
	uint64_t bytes;

	begin_rings(1);
	bytes = bases_of(1)->stats.file_bytes;
	add_rings(SIM_RINGS - 1);
	assert_true(bases_of(1)->stats.file_bytes > 2 * bytes);
	for (unsigned ring = 1; ring < SIM_RINGS; ring++)
		assert_ok(sim_order(
			sim, 2,
			"{'op':'ring-delete','discard':true,'name':'r%u'}",
			ring));
	sim_run(sim, LONG_NS);
	assert_in_range(bases_of(1)->stats.file_bytes, 0, bytes / 2 * 3);
}

static void full_journals__let_rings_open_after_a_failover(void)
{
	fill();
	sim_kill(sim, 1, SIM_PROCESS);
	for (unsigned ring = 0; ring < SIM_RINGS; ring++)
		assert_open(sim, ring);
	assert_all_there(1);
}

/* The journals move the waiting messages, so two disks have them after many laps. */
static void waiting_messages__keep_no_room_of_another_ring(void)
{
	begin_rings(2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	for (unsigned node = 1; node <= 3; node++) {
		while (moved_bytes(node) == 0) {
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
	take_reserves();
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

/* The journal of node 1 goes round twice. */
static void pass_laps(void)
{
	const struct replica *d = sim->nodes[1].d;
	struct petal_journal_stats stats;

	do {
		pass_one();
		d->world.journal.stats(d->journal, &stats);
	} while (stats.copied_bytes + stats.padding_bytes <
		 2 * stats.capacity_bytes);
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

/* Ring 0 keeps the oldest batch of node 1, and cannot trim it without its other members. */
static void closed_ring__keeps_no_room(void)
{
	uint32_t members[PETAL_LOG_MEMBERS];
	unsigned count;

	begin_two(5, PETAL_LEVEL_DISK3);
	count = put_up_to(180 << 10);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		members[i] = sim_member(sim, RING, i);
		sim_kill(sim, members[i], SIM_POWER);
	}
	sim_start(sim, 1);
	assert_whole(sim, 1);
	pass_laps();
	assert_closed(sim, RING);
	assert_true(sim->nodes[1].d->journal->bases.reserve_bytes >
		    petal_journal_bases_ring_bytes(512 << 10));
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

/* Node 1 first opens a past epoch of ring 0, which gets no log. */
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
	pass_laps();
	assert_closed(sim, RING);
	sim_start(sim, members[1]);
	sim_start(sim, members[2]);
	assert_open(sim, RING);
	sim_put(sim, 1, BATCH, PETAL_LEVEL_DISK3);
	assert_int_equal(sim_take(sim, RING), count + 1);
}

/* Creates a ring, and fills it while node 3 is away, which then gets all at once. */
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

/* Without node 2, acknowledgements need the journal of node 3. */
static void burst__stops_no_taker(void)
{
	begin_rings(0);
	for (unsigned ring = 0; ring < SIM_RINGS; ring++)
		overload(180 << 10, 12000);
	sim_kill(sim, 2, SIM_POWER);
	for (unsigned ring = SIM_RINGS; ring-- > 0;)
		sim_take(sim, ring);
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
	assert_int_equal(replica_slots_disk(d, config()->id)->runs.run, 1);
}

/* The longest write of any journal during a burst at mem2. */
static uint64_t burst_writes(unsigned ring)
{
	uint64_t longest = 0;

	sim_put(sim, ring, 80, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_MS(100));
	for (uint32_t node = 1; node <= 3; node++) {
		uint64_t bytes = sim_longest_write(sim, node);

		longest = bytes > longest ? bytes : longest;
	}
	return longest;
}

static void burst__yields_to_a_ring_that_waits_for_the_disk(void)
{
	unsigned busy;

	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 32 << 20 });
	sim_create(sim, 1, &(struct sim_shape){ 0 });
	busy = sim_create(sim, 1,
			  &(struct sim_shape){ .data_bytes = 8 << 20,
					       .slots = 256,
					       .message_bytes = 16000,
					       .has_long_ones = true });
	sim_run(sim, PETAL_S(2));
	assert_true(burst_writes(busy) > 88 << 10);
	sim_put(sim, RING, 1, PETAL_LEVEL_DISK2);
	assert_true(burst_writes(busy) <= 88 << 10);
	sim_run(sim, PETAL_S(2));
	assert_true(burst_writes(busy) > 88 << 10);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(taken_messages__give_their_room_back),
		SCENE(deleted_rings__give_their_room_back),
		SCENE(deleted_rings__give_their_reserve_back),
		SCENE(full_journals__let_rings_open_after_a_failover),
		SCENE(waiting_messages__keep_no_room_of_another_ring),
		SCENE(reserve__outlasts_a_full_disk),
		SCENE(scrubber__has_damaged_bases_written_again),
		SCENE(damaged_batch__is_written_again_after_its_move),
		SCENE(damaged_batch__costs_only_its_run_after_a_power_cut),
		SCENE(damaged_table__costs_nothing),
		SCENE(missing_bases__cost_only_their_runs),
		SCENE(full_disk__refuses_a_new_or_larger_ring),
		SCENE(full_disk__refuses_a_ring_that_moves),
		SCENE(full_table__stops_no_ring),
		SCENE(lacking_reserve__stops_only_producers),
		SCENE(closed_ring__keeps_no_room),
		SCENE(past_epoch__hides_no_log_of_a_closed_ring),
		SCENE(sleeping_ring__gives_up_its_turn),
		SCENE(burst__stops_no_taker),
		SCENE(burst__yields_to_a_ring_that_waits_for_the_disk),
		SCENE(long_backlog__does_not_fail_the_disk),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
