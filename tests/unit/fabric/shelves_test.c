/* SPDX-License-Identifier: Apache-2.0 */
/* Backlogs of many times their ring, on simulated disks: see fabric/protocol/backlog/backlog.h. */
#include <errno.h>

#include "fabric/log/backpressure.h"
#include "fabric/protocol/backlog/private.h"
#include "shm/error.h"
#include "shm/mix.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define RING_BYTES (128u << 10)
#define DEEP 1500u /* messages, of about three rings */
#define PURGE "{'op':'queue-purge','discard':true,'name':'r0','queue':'work'}"

static void begin_beating(unsigned nodes, uint64_t heartbeat_ns,
			  struct sim_shape shape)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed,
		.nodes = nodes,
		.heartbeat_ns = heartbeat_ns,
		.member_out_ns = MEMBER_OUT_NS,
		.journal_bytes = shape.data_bytes > RING_BYTES
					 ? 4 * shape.data_bytes
					 : 0,
		.spills = true });
	shape.data_bytes = shape.data_bytes != 0 ? shape.data_bytes
						 : RING_BYTES;
	shape.message_bytes = shape.message_bytes != 0 ? shape.message_bytes
						       : 1500;
	sim_create(sim, 1, &shape);
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
	for (uint32_t node = 1; node <= nodes; node++) {
		if (!is_member(node))
			spares[0] = node;
	}
}

static void begin_with(unsigned nodes, struct sim_shape shape)
{
	begin_beating(nodes, 0, shape);
}

static void begin_deep(unsigned nodes)
{
	begin_with(nodes, (struct sim_shape){ 0 });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	assert_true(sim_pack_bytes(sim, last) > 2 * RING_BYTES);
}

static struct petal_primary *primary(void)
{
	assert_open(sim, RING);
	return &sim_slot(&sim->nodes[sim_primary(sim, RING)], &sim->rings[RING])
			->primary;
}

static bool has_no_packs(const struct sim *of, unsigned node)
{
	return sim_pack_bytes(of, node) == 0;
}

static void assert_no_packs(void)
{
	for (uint32_t node = 1; node <= sim->options.nodes; node++)
		assert_true(!sim_is_up(sim, node) ||
			    sim_await(sim, has_no_packs, node));
}

static void assert_drains(unsigned count)
{
	sim_census(sim, RING);
	assert_int_equal(sim_take(sim, RING), count);
	assert_no_packs();
}

static uint64_t waiting(unsigned queue)
{
	struct petal_primary *p = primary();
	struct petal_queue_counts counts;

	sim_run(sim, PETAL_MS(200));
	petal_queue_counts(&p->log->queues[queue - 1], &counts);
	petal_queue_add_outside(&p->log->queues[queue - 1], &counts);
	return counts.ready + counts.delayed + counts.behind + counts.leased;
}

static void backlog__is_counted_in_each_epoch(void)
{
	begin_deep(3);
	assert_int_equal(waiting(SIM_WORK), DEEP);
	sim_kill(sim, first, SIM_POWER);
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	assert_int_equal(waiting(SIM_WORK), 2 * DEEP);
	sim_start(sim, first);
	assert_whole(sim, RING);
	assert_int_equal(sim_pack_bytes(sim, first), sim_pack_bytes(sim, last));
	assert_drains(2 * DEEP);
}

static void backlog__begins_in_an_older_epoch(void)
{
	begin_with(3, (struct sim_shape){ 0 });
	sim_put(sim, RING, 30, PETAL_LEVEL_MEM2);
	assert_int_equal(sim_pack_bytes(sim, first), 0);
	sim_kill(sim, first, SIM_POWER);
	sim_put(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	assert_drains(30 + DEEP);
}

static bool has_two_packs_in_flight(const struct sim *of, unsigned node)
{
	return sim_slot(&of->nodes[node], &of->rings[RING])
		       ->primary.retention.shelves->next.pack != NULL;
}

static void fill__has_two_packs_in_flight(void)
{
	begin_with(3, (struct sim_shape){ 0 });
	sim_disk(sim, last, SIM_DISK_SLOW);
	sim_offer(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	assert_true(sim_await(sim, has_two_packs_in_flight, first));
	sim_disk(sim, last, SIM_DISK_WELL);
	/* In one run both are finished, in one both are given up, and in one they are orphans. */
	if (seed % 3 == 1)
		sim_crowd(sim, last, 0);
	if (seed % 3 == 2)
		sim_kill(sim, first, SIM_POWER);
	assert_drains(DEEP);
}

/* The messages in slots look as if the takers would soon finish them. */
static void fill__does_not_wait_for_takers_that_left(void)
{
	uint64_t begun_ns;

	begin_with(3, (struct sim_shape){ 0 });
	sim->rings[RING].takes = true;
	sim_put(sim, RING, 200, PETAL_LEVEL_MEM2);
	sim->rings[RING].takes = false;
	begun_ns = sim_now_ns(sim);
	sim_put(sim, RING, 300, PETAL_LEVEL_MEM2);
	assert_in_range(sim_now_ns(sim) - begun_ns, 0, PETAL_MS(900));
	assert_drains(500);
}

static void power_cut__keeps_the_backlog(void)
{
	begin_deep(3);
	sim->rings[RING].takes = true;
	sim_programs_wake(&sim->rings[RING]);
	sim_run(sim, PETAL_MS(50 * seed));
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	assert_drains(DEEP);
}

static void all_disks__are_replaced_in_turn(void)
{
	begin_deep(3);
	for (uint32_t node = 1; node <= 3; node++) {
		sim_kill(sim, node, SIM_DISK);
		sim_start(sim, node);
		sim_run(sim, PETAL_S(3));
		assert_whole(sim, RING);
	}
	assert_drains(DEEP);
}

#define MOVE "{'op':'ring-move','name':'r0','from':%u,'to':%u}"

static void move_to_a_small_disk__is_refused(void)
{
	begin_deep(4);
	sim_crowd(sim, spares[0], RING_BYTES);
	assert_outcome(sim_order(sim, first, MOVE, last, spares[0]), -ENOSPC);
	assert_int_equal(config()->epoch, 1);
	sim_crowd(sim, spares[0], 2 * sim_pack_bytes(sim, last));
	sim_run(sim, PETAL_S(3));
	assert_ok(sim_order(sim, first, MOVE, last, spares[0]));
	assert_drains(DEEP);
}

static void lost_member__is_replaced_by_a_node_with_room(void)
{
	uint32_t roomy = 0, count = 0;

	begin_deep(6);
	for (uint32_t node = 1; node <= 6; node++) {
		if (!is_member(node) && count++ == seed % 3)
			roomy = node;
		else if (!is_member(node))
			sim_crowd(sim, node, RING_BYTES);
	}
	sim_kill(sim, last, SIM_DISK);
	sim_run(sim, 2 * MEMBER_OUT_NS);
	assert_true(is_member(roomy));
	assert_whole(sim, RING);
	assert_drains(DEEP);
}

static bool has_member(const struct sim *of, unsigned node)
{
	return petal_ring_config_member(sim_config(of, RING), node) >= 0;
}

/* The new member's disk fills up when the move has begun. */
static void move_to_a_filling_disk(void)
{
	sim_ask(sim, first, MOVE, last, spares[0]);
	assert_true(sim_await(sim, has_member, spares[0]));
	sim_crowd(sim, spares[0], RING_BYTES);
}

static void move_whose_target_fills_up__goes_back(void)
{
	begin_deep(4);
	move_to_a_filling_disk();
	sim_run(sim, PETAL_S(3));
	assert_marked(sim, "so the copy goes back");
	assert_true(is_member(last));
	assert_whole(sim, RING);
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	assert_true(sim_await(sim, has_no_packs, spares[0]));
	assert_drains(2 * DEEP);
}

/* The move cannot go back, because the primary does not reach the former member. */
static void begin_stuck_move(void)
{
	begin_deep(4);
	move_to_a_filling_disk();
	sim_cut(sim, first, last, true);
	sim_disconnect(sim, first, last);
}

static void former_member__keeps_its_packs_for_the_new_one(void)
{
	begin_stuck_move();
	sim_run(sim, LONG_NS);
	assert_true(is_member(spares[0]));
	assert_false(sim_is_whole(sim, RING));
	assert_true(sim_pack_bytes(sim, last) > 2 * RING_BYTES);
	sim_crowd(sim, spares[0], UINT64_MAX);
	assert_whole(sim, RING);
	sim_cut(sim, first, last, false);
	assert_true(sim_await(sim, has_no_packs, last));
	assert_drains(DEEP);
}

static bool has_epoch_after(const struct sim *of, unsigned epoch)
{
	return sim_config(of, RING)->epoch > epoch;
}

/* Only the former member has good copies, and it is away. Then the other backup ends, too. */
static void move_away_from_good_packs(enum petal_level least)
{
	uint32_t epoch;

	begin_with(4, (struct sim_shape){ .least = least });
	sim_put(sim, RING, DEEP, least);
	assert_whole(sim, RING);
	assert_int_equal(sim_rot(sim, first, 3, false), 3);
	assert_int_equal(sim_rot(sim, other, 3, false), 3);
	sim_kill(sim, last, SIM_PROCESS);
	epoch = sim_config(sim, RING)->epoch;
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		last, spares[0]);
	assert_true(sim_await(sim, has_epoch_after, epoch));
	assert_true(is_member(spares[0]));
	sim_run(sim, PETAL_S(1));
	sim_kill(sim, other, SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	sim_start(sim, other);
	sim_run(sim, PETAL_S(3));
	/* In every second run, the new member may become the primary. */
	if (seed % 2 == 0) {
		sim_kill(sim, first, SIM_PROCESS);
		sim_run(sim, PETAL_S(3));
		sim_start(sim, first);
		sim_run(sim, PETAL_S(3));
	}
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_drains(DEEP);
}

static void former_member__keeps_its_packs_through_a_second_fault(void)
{
	move_away_from_good_packs(PETAL_LEVEL_MEM2);
}

static void former_member__keeps_its_packs_for_a_closed_ring(void)
{
	move_away_from_good_packs(PETAL_LEVEL_DISK3);
}

static void new_member_without_packs__lets_consumers_go_on(void)
{
	begin_stuck_move();
	sim_run(sim, PETAL_S(2));
	assert_true(is_member(spares[0]));
	sim_kill(sim, other, SIM_PROCESS);
	sim_cut(sim, first, last, false);
	sim_run(sim, PETAL_S(3));
	assert_true(is_member(spares[0]));
	assert_true(sim_pack_bytes(sim, last) > 2 * RING_BYTES);
	assert_drains(DEEP);
}

static unsigned most_fills;

static bool has_filled(const struct sim *self, unsigned node)
{
	most_fills = MAX(most_fills, self->nodes[node].d->packs.fills);
	return sim_pack_bytes(self, node) >= sim_pack_bytes(self, first);
}

static void new_member__yields_to_a_ring_that_waits_for_the_disk(void)
{
	bool is_awaited = seed % 2 == 1;

	begin_stuck_move();
	sim_run(sim, PETAL_MS(3500));
	/* As if a producer of another ring kept waiting for that disk. */
	if (is_awaited)
		sim->nodes[spares[0]].d->hang.awaited_ns = PETAL_CLOCK_NEVER;
	most_fills = 0;
	sim_crowd(sim, spares[0], UINT64_MAX);
	assert_true(sim_await(sim, has_filled, spares[0]));
	assert_int_equal(most_fills == 1, is_awaited);
}

/* The new member has fetched some packs, and is away. The former one has never had any. */
static void begin_with_last_copies_at_new_member(void)
{
	begin_with(4, (struct sim_shape){ 0 });
	sim_kill(sim, last, SIM_PROCESS);
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	sim_crowd(sim, spares[0], RING_BYTES);
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		last, spares[0]);
	sim_run(sim, PETAL_S(2));
	assert_true(is_member(spares[0]));
	assert_true(sim_pack_bytes(sim, spares[0]) > RING_BYTES / 2);
	sim_kill(sim, spares[0], SIM_PROCESS);
	assert_int_equal(sim_rot(sim, first, 3, false), 3);
	assert_int_equal(sim_rot(sim, other, 3, false), 3);
	sim_start(sim, last);
	sim_run(sim, PETAL_S(1));
}

static void assert_packs_come_from_outside(void)
{
	uint64_t bytes = sim_pack_bytes(sim, spares[0]);

	sim_run(sim, PETAL_S(3));
	assert_false(is_member(spares[0]));
	sim_crowd(sim, last, 0);
	sim_start(sim, spares[0]);
	sim_run(sim, PETAL_S(5));
	assert_int_equal(sim_pack_bytes(sim, spares[0]), bytes);
	sim_crowd(sim, last, UINT64_MAX);
	assert_whole(sim, RING);
	assert_true(sim_await(sim, has_no_packs, spares[0]));
	assert_drains(DEEP);
}

static void new_member__keeps_its_packs_after_a_move_back(void)
{
	begin_with_last_copies_at_new_member();
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		spares[0], last);
	assert_packs_come_from_outside();
}

static void new_member__keeps_its_packs_when_the_former_one_returns(void)
{
	begin_with_last_copies_at_new_member();
	sim_kill(sim, first, SIM_PROCESS);
	sim_run(sim, PETAL_S(3));
	sim_start(sim, first);
	assert_packs_come_from_outside();
}

#define REMOVE "{'op':'node-remove','name':'n%u','accept_loss':%s}"

/* The primary or another node is asked. In some runs, the operator gives the packs up. */
static void outsider__is_not_removed_with_the_last_copy(void)
{
	uint32_t asked;

	begin_with_last_copies_at_new_member();
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		spares[0], last);
	sim_run(sim, PETAL_S(3));
	assert_false(is_member(spares[0]));
	asked = seed % 2 == 0 ? first : other;
	for (unsigned n = 0; n < 3; n++) {
		assert_outcome(sim_ask(sim, asked, REMOVE, spares[0], "false"),
			       -EAGAIN);
		sim_run(sim, PETAL_MS(500));
	}
	assert_marked(sim, "whose members lack some packs");
	if (seed % 3 == 0) {
		assert_ok(sim_order(sim, asked, REMOVE, spares[0], "true"));
		return;
	}
	sim_start(sim, spares[0]);
	assert_whole(sim, RING);
	sim_kill(sim, spares[0], SIM_PROCESS);
	sim_run(sim, PETAL_S(1));
	assert_ok(sim_order(sim, asked, REMOVE, spares[0], "false"));
	assert_int_equal(sim_take(sim, RING), DEEP);
}

static void outsider__drops_the_packs_of_a_drained_ring(void)
{
	begin_deep(4);
	sim_kill(sim, last, SIM_PROCESS);
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		last, spares[0]);
	sim_run(sim, PETAL_S(2));
	assert_whole(sim, RING);
	assert_drains(DEEP);
	sim_kill(sim, first, SIM_PROCESS);
	sim_start(sim, last);
	assert_no_packs();
}

static void restored_member__catches_up_until_it_has_its_packs(void)
{
	begin_with(3, (struct sim_shape){ 0 });
	sim_backup(sim, last);
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK3);
	sim_kill(sim, last, SIM_POWER);
	sim_restore_files(sim, last);
	sim_crowd(sim, last, RING_BYTES);
	sim_start(sim, last);
	for (unsigned n = 0; n < 500; n++) {
		sim_run(sim, PETAL_MS(10));
		assert_false(sim_is_whole(sim, RING));
	}
	sim_crowd(sim, last, UINT64_MAX);
	assert_whole(sim, RING);
	assert_drains(DEEP);
}

static bool is_repaired(const struct sim *of, unsigned node)
{
	return sim_rotten(of, node) == 0;
}

static void damaged_packs__are_repaired(void)
{
	begin_deep(3);
	assert_true(sim_rot(sim, other, 20, true) > 0);
	assert_true(sim_await(sim, is_repaired, other));
	assert_true(sim_rot(sim, first, 1000, true) > 0);
	assert_drains(DEEP);
}

static void lost_pack__waits_for_the_operator(void)
{
	begin_deep(3);
	for (uint32_t node = 1; node <= 3; node++)
		sim_rot(sim, node, 1, false);
	assert_false(sim_programs_drain(&sim->rings[RING]));
	assert_outcome(sim_ask(sim, first, RECOVER), -PETAL_EDATALOSS);
	assert_marked(sim, "no running member has a good copy of the pack");
	assert_int_equal(config()->loss.epoch, 0);
	assert_ok(sim_ask(sim, first, ACCEPT_LOSS));
	assert_int_equal(config()->loss.epoch, config()->epoch);
	assert_in_range(config()->loss.lsn, 1, DEEP);
	assert_true(sim_programs_drain(&sim->rings[RING]));
	assert_in_range(petal_shelves_count(primary(), 0).lost, 1, DEEP / 8);
	assert_no_packs();
}

/* Only the last member has the packs, and its disk hangs. In some seeds, all disks do. */
static void hung_disk__makes_no_pack_count_as_lost(void)
{
	begin_deep(3);
	if (seed % 3 != 0) {
		sim_rot(sim, first, DEEP, false);
		sim_rot(sim, other, DEEP, false);
	}
	for (uint32_t node = 1; node <= 3; node++) {
		if (node == last || seed % 3 == 0)
			sim_disk(sim, node, SIM_DISK_HUNG);
	}
	sim->rings[RING].takes = true;
	sim_programs_wake(&sim->rings[RING]);
	sim_run(sim, PETAL_S(15));
	assert_non_null(petal_shelves_missing(primary()));
	assert_outcome(sim_ask(sim, first, RECOVER), -EINPROGRESS);
	assert_outcome(sim_ask(sim, first, ACCEPT_LOSS), -EINPROGRESS);
	assert_int_equal(sim_marks(sim, "no running member has a good copy"),
			 0);
	for (uint32_t node = 1; node <= 3; node++)
		sim_disk(sim, node, SIM_DISK_WELL);
	assert_drains(DEEP);
}

static void lost_pack__is_asked_for_when_a_node_returns(void)
{
	unsigned greetings;
	char greeting[64];

	begin_deep(3);
	sim_isolate(sim, last, true);
	sim_rot(sim, first, 1, false);
	sim_rot(sim, other, 1, false);
	assert_false(sim_programs_drain(&sim->rings[RING]));
	assert_outcome(sim_ask(sim, first, RECOVER), -PETAL_EDATALOSS);
	snprintf(greeting, sizeof(greeting), "n%u: node %u 'n%u' is up", first,
		 last, last);
	greetings = sim_marks(sim, greeting);
	sim_isolate(sim, last, false);
	while (sim_marks(sim, greeting) == greetings)
		sim_run(sim, PETAL_MS(1));
	sim_ask(sim, first, ACCEPT_LOSS);
	assert_int_equal(sim_marks(sim, "an operator gives up"), 0);
	assert_drains(DEEP);
}

static void lost_pack__does_not_close_a_moved_ring_for_good(void)
{
	begin_with(4, (struct sim_shape){ .least = PETAL_LEVEL_DISK3 });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK3);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		sim_rot(sim, sim_member(sim, RING, i), 1, false);
	sim_ask(sim, first, "{'op':'ring-move','name':'r0','from':%u,'to':%u}",
		last, spares[0]);
	sim_run(sim, PETAL_S(3));
	assert_outcome(sim_ask(sim, first, RECOVER), -PETAL_EDATALOSS);
	assert_marked(sim, "still lacks files of the backlog");
	assert_true(sim_pack_bytes(sim, last) > 2 * RING_BYTES);
	assert_ok(sim_ask(sim, first, ACCEPT_LOSS));
	assert_open(sim, RING);
	assert_false(sim_programs_drain(&sim->rings[RING]));
	assert_ok(sim_ask(sim, first, ACCEPT_LOSS));
	assert_true(sim_programs_drain(&sim->rings[RING]));
	assert_in_range(petal_shelves_count(primary(), 0).lost, 1, DEEP / 8);
	assert_whole(sim, RING);
}

static void full_disk__stops_only_producers(void)
{
	begin_deep(3);
	sim_crowd(sim, last, 0);
	sim_offer(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(5));
	assert_true(sim_unanswered(sim, RING) > DEEP / 2);
	assert_true(petal_load(&primary()->log->marks->is_disk_full,
			       PETAL_RELAXED));
	assert_drains(2 * DEEP);
}

static void disk_without_any_room__drains(void)
{
	begin_with(3, (struct sim_shape){ .result_percent = 1000,
					  .consumer_ns = PETAL_MS(5) });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	for (uint32_t node = 1; node <= 3; node++)
		sim_disk(sim, node, SIM_DISK_FULL);
	assert_drains(DEEP);
}

static void delays__spill_and_keep_their_time(void)
{
	begin_with(3, (struct sim_shape){ .delay_ns = PETAL_S(40) });
	sim->rings[RING].takes = true;
	sim_put(sim, RING, 4 * DEEP, PETAL_LEVEL_MEM2);
	assert_true(sim_now_ns(sim) < PETAL_S(40));
	assert_marked(sim, "begins a later row");
	sim_kill(sim, first, SIM_POWER);
	assert_drains(4 * DEEP);
}

/* A due message that finds no slot keeps its record, so it has to be carried. */
static void overdue_messages__do_not_stop_producers(void)
{
	begin_with(3, (struct sim_shape){ .delay_ns = PETAL_S(8),
					  .delays_all = true });
	for (unsigned n = 0; n < 8; n++) {
		for (unsigned i = 0; i < 150; i++) {
			sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
			sim_run(sim, PETAL_MS(2));
		}
		sim_run(sim, PETAL_S(3 + n));
	}
	assert_drains(8 * 150);
}

static void stuck_key__lets_the_others_pass(void)
{
	begin_with(3, (struct sim_shape){ .delay_ns = PETAL_MS(1),
					  .stuck_ns = PETAL_S(60) });
	sim->rings[RING].takes = true;
	sim_offer(sim, RING, 2 * DEEP, PETAL_LEVEL_MEM2);
	while (sim_unanswered(sim, RING) > 0)
		sim_run(sim, PETAL_MS(1));
	sim_kill(sim, first, SIM_POWER);
	sim_offer(sim, RING, 2 * DEEP, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(30));
	SIM_EXPECT(sim,
		   sim_unanswered(sim, RING) == 0 &&
			   sim_now_ns(sim) < PETAL_S(60),
		   "the key stops producers");
	assert_marked(sim, "begins a behind row");
	/* Every twelfth message has the key 1. */
	assert_int_equal(waiting(SIM_WORK), 0);
	assert_in_range(waiting(SIM_DONE), DEEP / 5, DEEP / 3);
	assert_drains(4 * DEEP);
}

/* Each pack of random delays begins a row, and this ring has 32. */
static void random_delays__do_not_use_up_the_rows(void)
{
	begin_with(3, (struct sim_shape){ .delay_ns = PETAL_S(20),
					  .delays_all = true });
	sim->rings[RING].takes = true;
	for (uint32_t node = 1; node <= 2; node++) {
		sim_put(sim, RING, 2 * DEEP, PETAL_LEVEL_MEM2);
		sim_kill(sim, node, SIM_POWER);
		sim_start(sim, node);
	}
	assert_true(sim_now_ns(sim) < PETAL_S(10));
	assert_true(sim_marks(sim, "begins a later row") > 64);
	assert_drains(4 * DEEP);
}

static void many_epochs__do_not_use_up_the_rows(void)
{
	uint64_t lsns[40], stamps[40];

	begin_with(3, (struct sim_shape){ .data_bytes = RING_BYTES / 2 });
	for (unsigned n = 0; n < 40; n++) {
		uint32_t node;

		sim_put(sim, RING, 100, PETAL_LEVEL_DISK2);
		lsns[n] =
			sim->rings[RING].messages.at[100 * n + 50].spots[0].lsn;
		stamps[n] = petal_primary_stamp(primary(), lsns[n]);
		node = sim_primary(sim, RING);
		sim_kill(sim, node, SIM_PROCESS);
		sim_start(sim, node);
	}
	assert_true(sim_marks(sim, "begins a ready row") > 32);
	for (unsigned n = 0; n < 40; n++)
		assert_int_equal(petal_primary_stamp(primary(), lsns[n]),
				 stamps[n]);
	assert_drains(4000);
}

/* Closes each row after a few packs, as failovers would. Returns the number of messages. */
static unsigned use_up_rows(struct petal_shelves *s)
{
	unsigned count = 0;

	s->merge_ns = PETAL_CLOCK_NEVER;
	for (; s->row_count < 28; count += 150) {
		for (unsigned n = 0; n < s->row_count; n++)
			s->rows[n].is_open = false;
		sim_put(sim, RING, 150, PETAL_LEVEL_MEM2);
		sim_run(sim, PETAL_MS(200));
	}
	s->merge_ns = s->merged_pos = s->next_ns = 0;
	return count;
}

/* Runs until a merge offers its second pack. Returns false if none does. */
static bool await_merge(const struct petal_shelves *s)
{
	const struct shelves_unfinished *u = &s->unfinished;
	uint64_t end_ns = sim_now_ns(sim) + PETAL_S(3);

	sim_node_wake(&sim->nodes[sim_primary(sim, RING)]);
	while (!(u->is_merge && u->note.first == 1) && sim_now_ns(sim) < end_ns)
		sim_run(sim, PETAL_US(100));
	return u->is_merge;
}

/* The short rows that a merge leaves have to rest, so that each merge splits another long row. */
static void interrupted_merges__do_not_use_up_the_rows(void)
{
	struct petal_shelves *s;
	unsigned count, times = 0;

	begin_with(3, (struct sim_shape){ .data_bytes = RING_BYTES / 2 });
	s = primary()->retention.shelves;
	count = use_up_rows(s);
	for (; times < 6 && await_merge(s); times++) {
		sim_disk(sim, last, SIM_DISK_FULL);
		sim_run(sim, PETAL_MS(500));
		for (unsigned n = 0; n < s->row_count; n++) {
			const struct petal_note *note = &s->rows[n].note;

			if (note->end - note->first < 3)
				s->rows[n].rest_ns = PETAL_CLOCK_NEVER;
		}
		sim_disk(sim, last, SIM_DISK_WELL);
		sim_census(sim, RING);
	}
	assert_in_range(times, 4, 6);
	/* The last merge loses a member, or the primary, or nothing. */
	if (await_merge(s) && seed % 3 != 0) {
		uint32_t node = seed % 3 == 1 ? last : first;

		sim_kill(sim, node, SIM_DISK);
		sim_start(sim, node);
	}
	sim_offer(sim, RING, 300, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(10));
	SIM_EXPECT(sim, sim_unanswered(sim, RING) == 0,
		   "producers wait with %u rows",
		   primary()->retention.shelves->row_count);
	assert_whole(sim, RING);
	assert_int_equal(sim_pack_bytes(sim, first), sim_pack_bytes(sim, last));
	assert_drains(count + 300);
}

static void block_keys(uint64_t data_bytes, uint32_t keys, unsigned count)
{
	begin_with(3, (struct sim_shape){ .data_bytes = data_bytes,
					  .slots = 256,
					  .message_bytes = 600,
					  .keys = keys,
					  .retry_ns = PETAL_S(10),
					  .stuck_ns = PETAL_S(7 * 10) });
	sim->rings[RING].takes = true;
	sim_offer(sim, RING, count, PETAL_LEVEL_MEM2);
	while (sim_unanswered(sim, RING) > 0 || waiting(SIM_WORK) > 0) {
		SIM_EXPECT(sim, sim_now_ns(sim) < PETAL_S(7),
			   "the keys stop producers");
		sim_run(sim, PETAL_MS(100));
	}
	assert_marked(sim, "share a row");
}

static unsigned count_blocked(void)
{
	const struct sim_ring *ring = &sim->rings[RING];
	unsigned count = 0;

	for (uint32_t n = 1; n < ring->messages.count; n++)
		count += sim_message_key(ring, n) % 8 != 0;
	return count;
}

/* This ring has 136 rows. */
static void many_stuck_keys__let_the_others_pass(void)
{
	block_keys(1u << 20, 400, 8 * DEEP);
	sim_kill(sim, first, SIM_POWER);
	sim_run(sim, PETAL_S(2));
	SIM_EXPECT(sim, waiting(SIM_DONE) == count_blocked(),
		   "only the stuck keys should wait");
	assert_drains(8 * DEEP);
}

static bool has_backlog(unsigned queue, uint64_t key, uint64_t before_ns)
{
	return primary_has_backlog(primary(), queue - 1, key, before_ns);
}

static uint64_t step_ns(void)
{
	return primary()->queues.memos.now_ns;
}

/* The keys in these packs are unknown. */
static void backlog__counts_for_each_key_from_its_time_on(void)
{
	uint64_t before_ns;

	begin_with(3, (struct sim_shape){ 0 });
	before_ns = step_ns();
	sim_run(sim, PETAL_S(1));
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	sim_run(sim, PETAL_S(1));
	assert_false(has_backlog(SIM_WORK, 77, before_ns));
	assert_true(has_backlog(SIM_WORK, 77, step_ns()));
	assert_drains(DEEP);
	assert_false(has_backlog(SIM_WORK, 77, step_ns()));
}

static void stuck_keys__have_a_backlog_and_others_none(void)
{
	block_keys(RING_BYTES, 16, 4 * DEEP);
	for (unsigned epoch = 0; epoch < 2; epoch++) {
		sim_run(sim, PETAL_S(2));
		for (uint64_t key = 1; key <= 16; key++)
			assert_int_equal(has_backlog(SIM_DONE, key, step_ns()),
					 key % 8 != 0);
		if (epoch == 0)
			sim_kill(sim, first, SIM_POWER);
	}
	assert_drains(4 * DEEP);
}

static void stuck_key__does_not_keep_the_space_of_others(void)
{
	uint64_t bytes;

	block_keys(RING_BYTES, 16, 4 * DEEP);
	bytes = sim_pack_bytes(sim, last);
	sim_run(sim, PETAL_S(69) - sim_now_ns(sim));
	assert_in_range(sim_pack_bytes(sim, last), bytes / 16, bytes * 2 / 3);
	assert_marked(sim, "merges into a behind row");
	assert_drains(4 * DEEP);
}

static void stuck_keys__drain_without_disk_space(void)
{
	block_keys(RING_BYTES, 16, 2 * DEEP);
	for (uint32_t node = 1; node <= 3; node++)
		sim_disk(sim, node, SIM_DISK_FULL);
	assert_drains(2 * DEEP);
}

static unsigned count_unfinished(void)
{
	const struct sim_ring *ring = &sim->rings[RING];
	const struct sim_epoch *epoch = &ring->epochs.at[ring->epoch];
	struct sim_tally *tallies = sim_ledger_count(
		ring,
		(struct sim_spot){ ring->epoch,
				   epoch->base.lsn + epoch->records.count });
	unsigned count = 0;

	for (uint32_t n = 1; n < ring->messages.count; n++)
		count += tallies[n].counts[SIM_DONE] == 0;
	free(tallies);
	return count;
}

/*
 * Only the pack at a row's front can be given up, but keys read behind it. That costs nothing if
 * all of its messages were loaded before.
 */
static void lost_pack_of_keys__costs_only_its_messages(void)
{
	block_keys(RING_BYTES, 16, 2 * DEEP);
	sim_lose_pack(sim, RING, PETAL_SHELF_BEHIND, 5);
	sim_run(sim, PETAL_S(30));
	assert_outcome(sim_ask(sim, first, RECOVER), -PETAL_EDATALOSS);
	assert_ok(sim_ask(sim, first, ACCEPT_LOSS));
	assert_true(sim_programs_drain(&sim->rings[RING]));
	assert_int_equal(petal_shelves_count(primary(), 1).lost,
			 count_unfinished());
	assert_in_range(count_unfinished(), 0, DEEP / 8);
	assert_no_packs();
}

/* Retries that fill the ring would keep all other messages on disk, or out of the ring. */
static void short_retries__let_the_others_pass(void)
{
	begin_with(3, (struct sim_shape){ .data_bytes = RING_BYTES / 2,
					  .message_bytes = 9000,
					  .result_percent = 100,
					  .stuck_one_in = 96,
					  .retry_ns = PETAL_S(1),
					  .stuck_ns = PETAL_S(60) });
	sim->rings[RING].takes = true;
	sim_offer(sim, RING, 2 * DEEP, PETAL_LEVEL_MEM2);
	while (waiting(SIM_WORK) > 0 || sim_unanswered(sim, RING) > 0 ||
	       waiting(SIM_DONE) > 2 * DEEP / 96 + 1)
		SIM_EXPECT(sim, sim_now_ns(sim) < PETAL_S(15),
			   "the retries stop the queue");
}

/* The retries alone are more than the consumer can do, and all other messages wait on disk. */
static void busy_retries__take_turns_with_the_others(void)
{
	const uint64_t *counts;
	uint64_t backlog;

	begin_with(3, (struct sim_shape){ .data_bytes = 2 * RING_BYTES,
					  .slots = seed % 2 == 0 ? 64 : 1024,
					  .message_bytes = 200 << seed % 3,
					  .result_percent = 100,
					  .delay_ns = PETAL_S(32),
					  .consumer_ns = PETAL_MS(1),
					  .stuck_one_in = 16,
					  .retry_ns = PETAL_MS(20),
					  .stuck_ns = PETAL_S(60) });
	sim->rings[RING].takes = true;
	sim_offer(sim, RING, 2 * DEEP, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(6));
	assert_int_equal(sim_unanswered(sim, RING), 0);
	counts = primary()->retention.shelves->queues[SIM_DONE - 1].counts;
	backlog = counts[PETAL_SHELF_READY];
	sim_run(sim, PETAL_S(6));
	assert_in_range(counts[PETAL_SHELF_READY] + 100, 0, MAX(backlog, 100));
	/* All retries together are half a second's work, and the backlog joins each round. */
	assert_in_range(sim->rings[RING].latest_ns, 0, PETAL_S(2));
}

/* These retries cannot leave their slots, because the next messages of their keys have slots. */
static void busy_keys__take_turns_with_the_others(void)
{
	begin_with(3, (struct sim_shape){ .data_bytes = 4 * RING_BYTES,
					  .slots = seed % 2 == 0 ? 256 : 1024,
					  .message_bytes = 64 << seed % 3,
					  .result_percent = 100,
					  .keys = 64,
					  .consumer_ns = PETAL_MS(1),
					  .retry_ns = PETAL_MS(20),
					  .stuck_ns = PETAL_S(700) });
	sim->rings[RING].takes = true;
	sim_offer(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	while (waiting(SIM_WORK) > 0 || sim_unanswered(sim, RING) > 0 ||
	       waiting(SIM_DONE) > count_blocked())
		SIM_EXPECT(sim, sim_now_ns(sim) < PETAL_S(30),
			   "the retries stop the other keys");
}

/* The table has 64 slots, and the consumer of "done" gives nearly all keys back. */
static void retries__do_not_keep_their_slots(void)
{
	const struct petal_queue *table;

	begin_with(3, (struct sim_shape){ .data_bytes = 8 * RING_BYTES,
					  .message_bytes = 64,
					  .keys = 2000,
					  .retry_ns = PETAL_MS(100),
					  .stuck_ns = PETAL_S(70) });
	sim->rings[RING].takes = true;
	sim_offer(sim, RING, 600, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(2));
	table = &primary()->log->queues[SIM_DONE - 1];
	assert_in_range(petal_queue_released(table), 2 * 20 * 64, UINT32_MAX);
}

/* The first message of each consumer group has a slot, and leaves no room for the second one. */
static void long_messages__grow_the_ring_until_they_spill(void)
{
	begin_with(3, (struct sim_shape){ .grows = true,
					  .data_bytes = RING_BYTES / 2,
					  .is_fixed = seed % 2 == 0,
					  .is_followed = true,
					  .has_long_ones = true,
					  .message_bytes = 15000 });
	sim_put(sim, RING, 100, PETAL_LEVEL_MEM2);
	assert_true(sim_pack_bytes(sim, last) > 2 * RING_BYTES);
	assert_in_range(config()->data_bytes, RING_BYTES, 2 * RING_BYTES);
	assert_drains(100);
}

static void longest_messages__spill(void)
{
	const uint32_t longest =
		RING_BYTES / 8 - PETAL_RECORD_DURABLE_BYTES - 256;

	begin_with(3, (struct sim_shape){ .data_bytes = RING_BYTES / 2,
					  .has_long_ones = true,
					  .message_bytes = longest - 7,
					  .result_percent = 1,
					  .delay_ns = PETAL_MS(1) });
	sim_put(sim, RING, 40, PETAL_LEVEL_MEM2);
	sim_kill(sim, first, SIM_POWER);
	assert_drains(40);
}

/* The next messages of all groups keep their slots, and a long call counts once for each. */
static void long_messages__spill_in_a_ring_of_a_stated_size(void)
{
	begin_with(3, (struct sim_shape){ .data_bytes = RING_BYTES / 2,
					  .is_followed = true,
					  .keep_ms = seed % 2 * 3600000,
					  .has_long_ones = true,
					  .message_bytes = 13000 });
	sim_put(sim, RING, 60, PETAL_LEVEL_MEM2);
	assert_int_equal(config()->data_bytes, RING_BYTES / 2);
	assert_int_equal(sim_take(sim, RING), 60);
}

/* The member is detached only after a second, and no memory comes free until then. */
static void stop_member(struct sim_shape shape, uint64_t after_ns, bool is_disk)
{
	begin_beating(3, PETAL_S(1), shape);
	sim_put(sim, RING, 2 * DEEP, PETAL_LEVEL_MEM2);
	sim_offer(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	sim->rings[RING].takes = true;
	sim_programs_wake(&sim->rings[RING]);
	sim_run(sim, after_ns);
	if (is_disk)
		sim_disk(sim, last, SIM_DISK_HUNG);
	else
		sim_suspend(sim, last, true);
	sim_run(sim, PETAL_MS(950));
	assert_true(petal_shelves_has_packs(primary()));
	for (unsigned i = 0; i < SIM_PROGRAMS; i++)
		SIM_EXPECT(sim, sim->rings[RING].programs[i].held_count == 0,
			   "program %u cannot finish its messages", i);
	if (is_disk)
		sim_disk(sim, last, SIM_DISK_WELL);
	else
		sim_suspend(sim, last, false);
	assert_drains(3 * DEEP);
}

static void stopped_member__leaves_room_for_acknowledgements(void)
{
	stop_member((struct sim_shape){ .message_bytes = 64 << seed % 3 * 2 },
		    PETAL_MS(30), false);
}

/* An estimate of the reserve was too small for these seeds. */
static void stopped_member__leaves_room_in_rare_orders(void **state)
{
	static const uint64_t seeds[] = { 18, 24, 50, 60, 62, 63, 113 };

	(void)state;
	for (size_t n = 0; n < sizeof(seeds) / sizeof(seeds[0]); n++) {
		seed = seeds[n];
		stopped_member__leaves_room_for_acknowledgements();
		sim_close(sim);
	}
}

/* The followers of a key need no credit, and a hung disk lets the trim go on without the head. */
static void stopped_member__leaves_room_in_any_ring(void)
{
	uint64_t dice = petal_mix(seed);

	stop_member((struct sim_shape){ .message_bytes = 64 << dice % 4 * 2,
					.slots = dice & 4 ? 64 : 1024,
					.keys = dice & 8 ? 0 : 16,
					.is_followed = (dice & 16) != 0 },
		    PETAL_MS(1 + (dice >> 8) % 40), seed % 2 == 0);
}

/* The reserve of this ring is for about 160 messages. */
static void many_leases__may_exceed_the_reserve_of_a_stated_size(void)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint32_t redelivered;
	unsigned count = 0;

	begin_with(3, (struct sim_shape){ .message_bytes = 8, .slots = 1024 });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	for (unsigned n = 0; n < 100 && count < 250; n++) {
		struct petal_queue *table =
			&primary()->log->queues[SIM_WORK - 1];

		/* A library copies each message. A reader in place would keep all later records. */
		while (petal_queue_take(table, 9, PETAL_S(3600), &item, &lease,
					&redelivered) == 0)
			count += petal_queue_leave(table, &lease);
		assert_true(petal_room_has_more(primary()->log, SIM_WORK));
		sim_run(sim, PETAL_MS(200));
	}
	assert_in_range(count, 250, DEEP);
}

static void purge__drops_whole_packs(void)
{
	begin_deep(3);
	assert_ok(sim_order(sim, first, PURGE));
	assert_true(petal_shelves_count(primary(), 0).purged > 0);
	assert_int_equal(petal_shelves_count(primary(), 0).lost, 0);
	sim_kill(sim, first, SIM_POWER);
	assert_int_equal(waiting(SIM_WORK), 0);
	assert_no_packs();
}

static void deleted_ring__leaves_no_packs(void)
{
	begin_deep(3);
	sim_kill(sim, last, SIM_PROCESS);
	assert_ok(sim_order(sim, first,
			    "{'op':'ring-delete','discard':true,'name':'r0'}"));
	sim_start(sim, last);
	assert_no_packs();
}

/* A pack lands after the last survey has read the folder, and before that survey has ended. */
static void delete_during_stores(bool are_fills, uint64_t store_ns)
{
	begin_deep(3);
	if (are_fills)
		sim_kill(sim, last, SIM_PROCESS);
	sim_delay_packs(sim, last, store_ns, 0);
	sim_put(sim, RING, DEEP / 4, PETAL_LEVEL_MEM2);
	if (are_fills) {
		sim_start(sim, last);
		sim_run(sim, PETAL_S(1));
	}
	assert_non_null(sim->nodes[last].drive.jobs[DAEMON_PACK_STORE]);
	assert_ok(sim_order(sim, first,
			    "{'op':'ring-delete','discard':true,'name':'r0'}"));
	sim_delay_packs(sim, last, store_ns, 5 * store_ns);
	sim_run(sim, 12 * store_ns);
	assert_no_packs();
}

static void deleted_ring__leaves_no_late_pack(void **state)
{
	(void)state;
	for (seed = 1; seed <= 4; seed++) {
		delete_during_stores(seed % 2, PETAL_MS(1000 + 200 * seed));
		sim_close(sim);
	}
}

static void purge__leaves_no_late_copy(void)
{
	begin_with(3, (struct sim_shape){ 0 });
	sim_kill(sim, last, SIM_PROCESS);
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	sim_delay_packs(sim, last, PETAL_S(4), 0);
	sim_start(sim, last);
	sim_run(sim, PETAL_S(1));
	assert_non_null(sim->nodes[last].drive.jobs[DAEMON_PACK_STORE]);
	assert_ok(sim_order(sim, first, PURGE));
	sim_run(sim, PETAL_S(20));
	assert_no_packs();
}

static bool waits(uint64_t lsn)
{
	for (unsigned n = 0; n < 3; n++) {
		assert_ok(sim_ask(sim, first,
				  "{'op':'aside','name':'r0','queue':1,"
				  "'lsn':%u,'index':0}",
				  (unsigned)lsn));
		sim_run(sim, PETAL_MS(300));
	}
	return petal_shelves_waits(primary(), 0, lsn, 0);
}

static void question__finds_only_waiting_messages(void)
{
	const struct sim_message *messages;

	begin_with(3, (struct sim_shape){ .delay_ns = PETAL_S(100) });
	sim->rings[RING].takes = true;
	sim_put(sim, RING, 4 * DEEP, PETAL_LEVEL_MEM2);
	messages = sim->rings[RING].messages.at;
	for (uint32_t number = 160; number < 2 * DEEP; number += 800) {
		assert_true(waits(messages[number].spots[0].lsn));
		assert_false(waits(messages[number + 1].spots[0].lsn));
	}
}

static void switch__is_set_while_a_node_is_away(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_kill(sim, last, SIM_PROCESS);
	sim_offer(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(5));
	assert_true(sim_unanswered(sim, RING) > 0);
	assert_int_equal(sim_pack_bytes(sim, first), 0);
	assert_ok(sim_order(sim, other, "{'op':'spill','on':true}"));
	sim_start(sim, last);
	sim_run(sim, PETAL_S(2));
	sim_put(sim, RING, 0, PETAL_LEVEL_MEM2);
	assert_ok(sim_order(sim, other, "{'op':'spill','on':false}"));
	assert_true(sim_pack_bytes(sim, first) > 0);
	assert_drains(DEEP);
}

static void states__set_the_switch(void)
{
	static const char add[] =
		"{'op':'ring-queue','name':'r0','queue':"
		"{'name':'actors','lease_ns':1000000,'state':true}}";

	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	assert_false(sim->nodes[other].d->spill.version != 0);
	assert_ok(sim_order(sim, first, add));
	sim_run(sim, PETAL_S(2));
	assert_true(sim->nodes[other].d->spill.version != 0);
	assert_false(sim->nodes[other].d->spill.is_on);
}

/* Seeds that have shown a fault, or a case that the first ones lack. */
static void chosen_seeds__pass(void **state)
{
	static const struct {
		void (*scene)(void);
		uint64_t seed;
	} list[] = {
		{ overdue_messages__do_not_stop_producers, 5 },
		{ lost_pack_of_keys__costs_only_its_messages, 4 },
		{ many_leases__may_exceed_the_reserve_of_a_stated_size, 15 },
	};

	(void)state;
	for (size_t n = 0; n < sizeof(list) / sizeof(list[0]); n++) {
		seed = list[n].seed;
		list[n].scene();
		sim_close(sim);
	}
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		SCENE(backlog__is_counted_in_each_epoch),
		SCENE(backlog__begins_in_an_older_epoch),
		SCENE(fill__has_two_packs_in_flight),
		SCENE(fill__does_not_wait_for_takers_that_left),
		SCENE(power_cut__keeps_the_backlog),
		SCENE(all_disks__are_replaced_in_turn),
		SCENE(move_to_a_small_disk__is_refused),
		SCENE(lost_member__is_replaced_by_a_node_with_room),
		SCENE(move_whose_target_fills_up__goes_back),
		SCENE(former_member__keeps_its_packs_for_the_new_one),
		SCENE(former_member__keeps_its_packs_through_a_second_fault),
		SCENE(former_member__keeps_its_packs_for_a_closed_ring),
		SCENE(new_member__yields_to_a_ring_that_waits_for_the_disk),
		SCENE(new_member_without_packs__lets_consumers_go_on),
		SCENE(new_member__keeps_its_packs_after_a_move_back),
		SCENE(new_member__keeps_its_packs_when_the_former_one_returns),
		SCENE(outsider__is_not_removed_with_the_last_copy),
		SCENE(outsider__drops_the_packs_of_a_drained_ring),
		SCENE(restored_member__catches_up_until_it_has_its_packs),
		SCENE(damaged_packs__are_repaired),
		SCENE(lost_pack__waits_for_the_operator),
		SCENE(lost_pack__is_asked_for_when_a_node_returns),
		SCENE(hung_disk__makes_no_pack_count_as_lost),
		SCENE(lost_pack__does_not_close_a_moved_ring_for_good),
		SCENE(full_disk__stops_only_producers),
		SCENE(disk_without_any_room__drains),
		SCENE(delays__spill_and_keep_their_time),
		SCENE(overdue_messages__do_not_stop_producers),
		SCENE(stuck_key__lets_the_others_pass),
		SCENE(random_delays__do_not_use_up_the_rows),
		SCENE(many_epochs__do_not_use_up_the_rows),
		SCENE(interrupted_merges__do_not_use_up_the_rows),
		SCENE(many_stuck_keys__let_the_others_pass),
		SCENE(backlog__counts_for_each_key_from_its_time_on),
		SCENE(stuck_keys__have_a_backlog_and_others_none),
		SCENE(stuck_key__does_not_keep_the_space_of_others),
		SCENE(stuck_keys__drain_without_disk_space),
		SCENE(lost_pack_of_keys__costs_only_its_messages),
		SCENE(short_retries__let_the_others_pass),
		SCENE(busy_retries__take_turns_with_the_others),
		SCENE(busy_keys__take_turns_with_the_others),
		SCENE(retries__do_not_keep_their_slots),
		SCENE(long_messages__grow_the_ring_until_they_spill),
		SCENE(longest_messages__spill),
		SCENE(long_messages__spill_in_a_ring_of_a_stated_size),
		SCENE(stopped_member__leaves_room_for_acknowledgements),
		cmocka_unit_test(stopped_member__leaves_room_in_rare_orders),
		SCENE(stopped_member__leaves_room_in_any_ring),
		SCENE(many_leases__may_exceed_the_reserve_of_a_stated_size),
		SCENE(purge__drops_whole_packs),
		SCENE(purge__leaves_no_late_copy),
		SCENE(deleted_ring__leaves_no_packs),
		cmocka_unit_test(deleted_ring__leaves_no_late_pack),
		SCENE(question__finds_only_waiting_messages),
		SCENE(switch__is_set_while_a_node_is_away),
		SCENE(states__set_the_switch),
		cmocka_unit_test(chosen_seeds__pass),
	};

	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
