/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Histories on simulated disks: see fabric/protocol/backlog/history.h. sim_read() compares each
 * message that it reads with the ledger, so the scenes only count them.
 */
#include <errno.h>

#include "fabric/protocol/backlog/history_private.h"
#include "fabric/replica/core/clocks.h"
#include "shm/error.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define RING_BYTES (128u << 10)
#define DEEP 1000u /* messages, of about two rings */
#define DAY_MS 86400000u
#define KEEP "{'op':'queue-keep','discard':true,'name':'r0','queue':'work'"
#define FOLLOW "{'op':'queue-follow','name':'r0','queue':'work','group':'copy'"

static struct sim_ring *ring;

static void begin_with(struct sim_shape shape)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed, .member_out_ns = MEMBER_OUT_NS, .spills = true });
	shape.data_bytes = shape.data_bytes != 0 ? shape.data_bytes
						 : RING_BYTES;
	shape.message_bytes = shape.message_bytes != 0 ? shape.message_bytes
						       : 1500;
	ring = &sim->rings[sim_create(sim, 1, &shape)];
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
}

static void flow(unsigned count)
{
	sim_offer(sim, RING, count, PETAL_LEVEL_DISK2);
	sim_take(sim, RING);
}

static void begin_deep(void)
{
	begin_with((struct sim_shape){ .keep_ms = DAY_MS });
	flow(DEEP);
}

static struct petal_primary *primary(void)
{
	assert_open(sim, RING);
	return &sim_slot(&sim->nodes[sim_primary(sim, RING)], ring)->primary;
}

static struct petal_history_counts counts(void)
{
	assert_open(sim, RING);
	sim_run(sim, PETAL_MS(300));
	return petal_history_count(primary(), 0);
}

static void fail_over(enum sim_death death)
{
	uint32_t node = sim_member(sim, RING, 0);

	sim_kill(sim, node, death);
	assert_open(sim, RING);
	sim_start(sim, node);
	assert_whole(sim, RING);
}

static bool has_no_packs(const struct sim *of, unsigned node)
{
	return sim_pack_bytes(of, node) == 0;
}

static void assert_no_packs(void)
{
	for (uint32_t node = 1; node <= 3; node++)
		assert_true(sim_await(sim, has_no_packs, node));
}

static void history__outlives_its_consumers_and_all_disks(void)
{
	begin_deep();
	assert_int_equal(counts().messages, DEEP);
	assert_int_equal(sim_read(sim, RING, 0, 0), DEEP);
	for (uint32_t node = 1; node <= 3; node++) {
		sim_kill(sim, node, SIM_DISK);
		sim_start(sim, node);
		sim_run(sim, PETAL_S(3));
		assert_whole(sim, RING);
		flow(10);
	}
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	assert_int_equal(sim_read(sim, RING, 0, 0), DEEP + 30);
}

/* Its registry lags behind the hung disk, so the primary hears of its ring from the backups. */
static void history__begins_although_the_registry_lags(void)
{
	uint32_t node = (uint32_t)seed % 3 + 1;

	sim = sim_open(&(struct sim_options){ .seed = seed, .spills = true });
	sim_run(sim, PETAL_S(3));
	sim_disk(sim, node, SIM_DISK_HUNG);
	sim_run(sim, PETAL_MS(500));
	sim_errand_create(sim, node, &(struct sim_shape){ .keep_ms = DAY_MS });
	sim_run(sim, PETAL_S(3));
	sim_disk(sim, node, SIM_DISK_WELL);
	sim_run(sim, PETAL_S(3));
	assert_whole(sim, RING);
	flow(100);
	assert_int_equal(sim_read(sim, RING, 0, 0), 100);
}

static void follower__goes_through_failovers(void)
{
	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .delay_ns = PETAL_MS(300),
				       .has_ids = true });
	sim_reader_begin(ring, 0, 0);
	ring->takes = true;
	for (unsigned n = 0; n < 4; n++) {
		sim_offer(sim, RING, DEEP / 4, PETAL_LEVEL_MEM2);
		sim_run(sim, PETAL_MS(20 * seed + 7 * n));
		fail_over(n % 2 == 0 ? SIM_PROCESS : SIM_POWER);
	}
	sim_take(sim, RING);
	sim_run(sim, PETAL_S(3));
	assert_int_equal(ring->reader.count, counts().messages);
	assert_true(ring->reader.count >= DEEP);
}

static void read__begins_at_a_name_or_a_time(void)
{
	uint64_t after, time_ns;

	begin_deep();
	assert_int_equal(sim_read(sim, RING, 0, 0), DEEP);
	after = ring->reader.after;
	sim_run(sim, PETAL_S(5));
	time_ns = SIM_DAY_NS + sim_now_ns(sim);
	flow(DEEP);
	fail_over(SIM_POWER);
	assert_int_equal(sim_read(sim, RING, after, 0), DEEP);
	assert_int_equal(sim_read(sim, RING, 0, time_ns), DEEP);
	assert_int_equal(ring->reader.first, DEEP + 1);
	assert_int_equal(sim_read(sim, RING, 0, time_ns + PETAL_S(3600)), 0);
}

/* A new primary dates the tail by memos, also by those of loads from a backlog. */
static void time__is_not_before_the_put_after_a_load(void)
{
	unsigned count = 0;

	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .message_bytes = 700,
				       .has_long_ones = true,
				       .result_percent = 1 });
	for (unsigned n = 30; n < 70; n += 2) {
		for (unsigned i = 0; i < n; i++, count++) {
			sim_put(sim, RING, 1, PETAL_LEVEL_DISK2);
			sim_run(sim, PETAL_MS(2));
		}
		sim_run(sim, PETAL_MS(200));
		sim_take(sim, RING);
		fail_over(SIM_PROCESS);
		assert_int_equal(sim_read(sim, RING, 0, 0), count);
	}
	assert_marked(sim, "begins a ready row");
}

/* The loop reads its clock, and is stopped. The put comes before the step. */
static void time__is_not_before_the_put_after_a_stop(void)
{
	struct petal_primary *p;

	begin_with((struct sim_shape){ .keep_ms = DAY_MS });
	flow(1);
	sim_run(sim, PETAL_S(2));
	p = primary();
	sim_offer(sim, RING, 1, PETAL_LEVEL_DISK2);
	while (petal_mpsc_tail(&p->log->ring) == p->accepted.pos)
		petal_kernel_step(sim->kernel, UINT64_MAX);
	sim->local = &sim->nodes[first];
	petal_primary_step(p, p->queues.memos.now_ns);
	sim_run(sim, PETAL_S(2));
	fail_over(SIM_PROCESS);
	assert_int_equal(sim_read(sim, RING, 0, 0), 2);
}

static void age__expires_packs_and_the_tail(void)
{
	uint64_t after;

	begin_with((struct sim_shape){ .keep_ms = 20000 });
	flow(1);
	assert_int_equal(sim_read(sim, RING, 0, 0), 1);
	after = ring->reader.after;
	flow(DEEP);
	sim_run(sim, PETAL_S(10));
	flow(DEEP);
	assert_int_equal(counts().messages, 2 * DEEP + 1);
	sim_run(sim, PETAL_S(12));
	assert_in_range(sim_read(sim, RING, 0, 0), DEEP, DEEP + 100);
	assert_int_equal(counts().oldest_ns, ring->reader.first_ns);
	assert_int_equal(sim_read(sim, RING, after, 0), -ERANGE);
	after = 0;
	sim_run(sim, PETAL_S(12));
	assert_no_packs();
	fail_over(SIM_PROCESS);
	assert_int_equal(sim_read(sim, RING, after, 0), 0);
}

#define MONTH_NS ((int64_t)PETAL_S(30 * 86400))
#define VOTE_NS PETAL_S(5)

/* sim_read() also checks the time of each message. */
static void flow_and_keep(unsigned all)
{
	sim_run(sim, VOTE_NS);
	flow(10);
	assert_int_equal(sim_read(sim, RING, 0, 0), all);
}

static void wrong_clock__of_a_running_node_changes_nothing(void)
{
	int64_t wrong_ns = seed % 2 == 0 ? -MONTH_NS : MONTH_NS;

	begin_deep();
	sim_set_clock(sim, first, wrong_ns);
	flow_and_keep(DEEP + 10);
	assert_marked(sim, "so this node ignores it");
	assert_in_range(
		llabs(replica_clocks_ahead_ns(sim->nodes[other].d, first) -
		      wrong_ns),
		0, PETAL_S(1));
	assert_int_equal(replica_clocks_ahead_ns(sim->nodes[first].d, other),
			 0);
	sim_set_clock(sim, first, 0);
	flow_and_keep(DEEP + 20);

	/* A backup with a wrong clock takes over, and has only one other node to ask. */
	sim_set_clock(sim, other, wrong_ns);
	assert_ok(sim_order(sim, first,
			    "{'op':'ring-move','name':'r0','primary':%u}",
			    other));
	assert_whole(sim, RING);
	assert_int_equal(sim_primary(sim, RING), other);
	sim_kill(sim, first, SIM_POWER);
	flow_and_keep(DEEP + 30);
}

static void restart_two(int64_t first_ahead_ns, int64_t other_ahead_ns)
{
	sim_run(sim, VOTE_NS);
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	sim_set_clock(sim, first, first_ahead_ns);
	sim_set_clock(sim, other, other_ahead_ns);
	sim_start(sim, first);
	sim_start(sim, other);
}

static void wrong_clock__at_a_start_changes_nothing(void)
{
	begin_deep();
	restart_two(seed % 2 == 0 ? MONTH_NS : 0, seed % 2 == 0 ? 0 : MONTH_NS);
	sim_run(sim, VOTE_NS);
	assert_int_equal(counts().messages, DEEP);

	/* The clock is set right only after the node has read it. */
	restart_two(seed % 2 == 0 ? -MONTH_NS : MONTH_NS, 0);
	sim_set_clock(sim, first, 0);
	flow_and_keep(DEEP + 10);
}

static void downtime__of_all_nodes_counts(void)
{
	begin_deep();
	restart_two(MONTH_NS, MONTH_NS);
	sim_run(sim, VOTE_NS);
	assert_int_equal(counts().messages, 0);
}

static void correction__of_most_clocks_counts(void)
{
	begin_deep();
	sim_set_clock(sim, other, MONTH_NS);
	sim_set_clock(sim, last, MONTH_NS);
	sim_run(sim, PETAL_S(65));
	assert_int_equal(counts().messages, 0);
}

static void pause__of_a_restore_delays_expiry_through_failovers(void)
{
	begin_with((struct sim_shape){ .keep_ms = 20000 });
	flow(DEEP);
	sim_run(sim, PETAL_S(15));
	petal_history_pause(primary(), PETAL_S(10));
	flow(1);
	fail_over(SIM_POWER);
	sim_run(sim, PETAL_S(10));
	assert_int_equal(counts().messages, DEEP + 1);
	sim_run(sim, PETAL_S(15));
	assert_int_equal(counts().messages, 0);
}

static void size__is_kept_and_can_be_changed(void)
{
	begin_with((struct sim_shape){ .keep_bytes = 200 << 10 });
	flow(2 * DEEP);
	assert_in_range(counts().bytes, 170 << 10, 200 << 10);
	assert_ok(sim_order(sim, other, KEEP ",'keep_bytes':65536}"));
	fail_over(SIM_POWER);
	assert_in_range(counts().bytes, 40 << 10, 64 << 10);
	assert_int_equal(sim_read(sim, RING, 0, 0), counts().messages);
	assert_ok(sim_order(sim, other, KEEP "}"));
	assert_no_packs();
	flow(10);
	fail_over(SIM_POWER);
	assert_int_equal(sim_read(sim, RING, 0, 0), -EINVAL);
	assert_ok(sim_order(sim, other, KEEP ",'keep_ms':%u}", DAY_MS));
	flow(20);
	fail_over(SIM_POWER);
	assert_int_equal(sim_read(sim, RING, 0, 0), 20);
}

static void rows__outlast_many_epochs(void)
{
	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .data_bytes = 64 << 10 });
	for (unsigned n = 0; n < 70; n++) {
		flow(25);
		assert_ok(
			sim_order(sim, first,
				  "{'op':'ring-move','name':'r0','primary':%u}",
				  sim_member(sim, RING, 1)));
		assert_in_range(counts().rows, 0, 20);
	}
	assert_true(counts().packs > 70);
	assert_int_equal(sim_read(sim, RING, 0, 0), 70 * 25);
}

/* The tail is carried through the traffic of the consumers, and keeps its times. */
static void slow_queue__makes_few_files_and_sleeps(void)
{
	uint64_t time_ns, pos;

	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .message_bytes = 16,
				       .result_percent = 50000,
				       .is_sparse = true });
	flow(1);
	sim_run(sim, PETAL_S(2));
	time_ns = SIM_DAY_NS + sim_now_ns(sim);
	for (unsigned n = 0; n < 30; n++) {
		flow(1);
		sim_run(sim, PETAL_S(2));
	}
	assert_true(primary()->trim_pos > RING_BYTES);
	pos = primary()->accepted.pos;
	sim_run(sim, PETAL_S(10));
	assert_int_equal(primary()->accepted.pos, pos);
	assert_int_equal(sim_slot(&sim->nodes[sim_primary(sim, RING)], ring)
				 ->members[(primary()->self + 1) % 3]
				 .doze,
			 DAEMON_DOZE_AGREED);
	fail_over(SIM_POWER);
	assert_int_equal(counts().packs, 1);
	assert_int_equal(sim_read(sim, RING, 0, time_ns), 30);
	assert_in_range(ring->reader.first_ns, time_ns, time_ns + PETAL_S(1));
}

static void full_disk__stops_producers_until_history_expires(void)
{
	begin_with((struct sim_shape){ .keep_ms = 30000 });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_MEM2);
	sim_crowd(sim, last, 0);
	sim_offer(sim, RING, 2 * DEEP, PETAL_LEVEL_MEM2);
	ring->takes = true;
	sim_programs_wake(ring);
	sim_run(sim, PETAL_S(15));
	assert_true(sim_unanswered(sim, RING) > 0);
	assert_true(petal_load(&primary()->log->marks->is_disk_full,
			       PETAL_RELAXED));
	/* The consumers have finished all that was put. */
	assert_int_equal(primary()->queues.holds[0].bytes +
				 primary()->queues.holds[1].bytes,
			 0);
	assert_int_equal(petal_shelves_count(primary(), 0).messages, 0);
	assert_int_equal(sim_read(sim, RING, 0, 0),
			 3 * DEEP - sim_unanswered(sim, RING));
	assert_int_equal(sim_take(sim, RING), 3 * DEEP);
}

static void damaged_packs__are_read_from_other_members(void)
{
	begin_deep();
	assert_true(sim_rot(sim, first, 1000, false) > 10);
	assert_int_equal(sim_read(sim, RING, 0, 0), DEEP);
	sim_run(sim, PETAL_S(10));
	assert_int_equal(sim_rotten(sim, first), 0);
}

static void lost_pack__is_reported_and_expires(void)
{
	uint64_t time_ns;

	begin_with((struct sim_shape){ .keep_ms = 40000 });
	flow(DEEP);
	for (uint32_t node = 1; node <= 3; node++)
		assert_int_equal(sim_rot(sim, node, 2, false), 2);
	time_ns = SIM_DAY_NS + sim_now_ns(sim) + 1;
	flow(DEEP);
	assert_int_equal(sim_read(sim, RING, 0, 0), -EIO);
	assert_int_equal(sim_read(sim, RING, 0, time_ns), DEEP);
	sim_run(sim, PETAL_S(45));
	assert_no_packs();
}

/* Returns the number of its messages. */
static unsigned lose_pack(uint32_t number)
{
	const struct sim_note *note = &ring->notes.at[ring->notes.count - 1];
	const struct petal_pack_head *head;

	while (note->kind != PETAL_SHELF_HISTORY)
		note--;
	sim_lose_pack(sim, RING, PETAL_SHELF_HISTORY, number);
	head = (const void *)sim_written(
		       ring, (struct petal_pack_name){ note->row, number, 0 })
		       ->pack->bytes;
	return head->count;
}

static void accept_loss(unsigned count)
{
	char words[96];

	sim_run(sim, PETAL_S(5));
	snprintf(words, sizeof(words), " %u message%s of the history of", count,
		 count == 1 ? "" : "s");
	assert_outcome(sim_ask(sim, sim_primary(sim, RING), RECOVER),
		       -PETAL_EDATALOSS);
	assert_marked(sim, words);
	assert_int_equal(config()->loss.epoch, 0);
	assert_ok(sim_ask(sim, sim_primary(sim, RING), ACCEPT_LOSS));
	assert_int_equal(config()->loss.epoch, config()->epoch);
	assert_outcome(sim_ask(sim, sim_primary(sim, RING), RECOVER),
		       -EALREADY);
}

static void replace_disk(uint32_t node)
{
	sim_kill(sim, node, SIM_DISK);
	sim_start(sim, node);
	sim_run(sim, PETAL_S(5));
}

/* The first pack, a run of more than a few, a single one, and the last one. */
static void lost_packs__are_given_up_by_the_operator(void)
{
	unsigned lost = 0, packs;

	begin_deep();
	packs = (unsigned)counts().packs;
	for (unsigned n = 0; n < packs; n++) {
		if (n == 0 || (n >= 2 && n < 14) || n == 16 || n == packs - 1)
			lost += lose_pack(n);
	}
	assert_int_equal(sim_read(sim, RING, 0, 0), -EIO);
	/* Only a new member has asked for them all. */
	replace_disk(last);
	assert_false(sim_is_whole(sim, RING));
	accept_loss(lost);
	assert_int_equal(sim_read(sim, RING, 0, 0), DEEP - lost);
	assert_int_equal(counts().messages, DEEP - lost);
	assert_whole(sim, RING);
	replace_disk(first);
	assert_whole(sim, RING);
	assert_int_equal(counts().messages, DEEP - lost);
	flow(DEEP);
	assert_int_equal(sim_read(sim, RING, 0, 0), 2 * DEEP - lost);
	assert_ok(sim_order(sim, other, KEEP ",'keep_bytes':65536}"));
	assert_int_equal(sim_read(sim, RING, 0, 0), counts().messages);
}

static void stub__that_is_lost_again_counts_once(void)
{
	unsigned lost;

	begin_deep();
	lost = lose_pack((uint32_t)seed % 3);
	assert_int_equal(sim_read(sim, RING, 0, 0), -EIO);
	accept_loss(lost);
	assert_whole(sim, RING);
	sim_run(sim, PETAL_S(5));
	lose_pack((uint32_t)seed % 3);
	assert_int_equal(sim_read(sim, RING, 0, 0), -EIO);
	sim_run(sim, PETAL_S(5));
	assert_ok(sim_ask(sim, sim_primary(sim, RING), ACCEPT_LOSS));
	assert_int_equal(sim_read(sim, RING, 0, 0), DEEP - lost);
	assert_int_equal(counts().messages, DEEP - lost);
}

/* The scene undoes the note, so the log is as after a crash that follows the stubs. */
static unsigned give_up_without_a_note(void)
{
	struct petal_note note;
	unsigned lost;

	begin_deep();
	lost = lose_pack((uint32_t)seed % 3);
	assert_int_equal(sim_read(sim, RING, 0, 0), -EIO);
	accept_loss(lost);
	/* A next primary without the stub would count only a minute later. */
	assert_whole(sim, RING);
	sim_run(sim, PETAL_S(5));
	assert_int_equal(counts().messages, DEEP - lost);
	note = history_row(primary(), 0, 0, 0)->note;
	note.lost = 0;
	assert_true(history_note(primary(), &note, 1));
	flow(1);
	assert_int_equal(counts().messages, DEEP + 1);
	return lost;
}

static void stubs__without_a_note_are_counted_in_the_next_epoch(void)
{
	unsigned lost = give_up_without_a_note();

	fail_over(SIM_PROCESS);
	assert_int_equal(counts().messages, DEEP + 1 - lost);
}

/* A confirmation only marks the warning, which stays in the registry. */
static void stubs__are_counted_after_the_loss_is_confirmed(void)
{
	unsigned lost = give_up_without_a_note();
	char request[80];

	ring->confirmed_epoch = config()->loss.epoch;
	snprintf(request, sizeof(request),
		 "{'op':'ring-confirm-loss','name':'r0','epoch':%u}",
		 ring->confirmed_epoch);
	assert_ok(sim_order(sim, sim_primary(sim, RING), "%s", request));
	fail_over(seed % 2 == 0 ? SIM_PROCESS : SIM_POWER);
	assert_true(config()->is_loss_confirmed);
	assert_int_equal(counts().messages, DEEP + 1 - lost);
}

/* Only the dead primary has the stub, so the first count of its successor fails. */
static void stubs__are_counted_when_their_member_is_back(void)
{
	unsigned lost = give_up_without_a_note();
	struct sim_directory *directory = &sim->nodes[first].drive.directory;

	assert_whole(sim, RING);
	/* A copy of the stub that is still on its way would escape the damage. */
	sim_run(sim, PETAL_S(5));
	sim_kill(sim, first, SIM_PROCESS);
	lose_pack((uint32_t)seed % 3);
	for (size_t i = 0; i < directory->packs.count; i++) {
		struct sim_pack *file = &directory->packs.at[i];

		if (file->is_damaged && !file->is_deleted) {
			file->pack->bytes[0] ^= 1;
			file->is_damaged = false;
		}
	}
	sim_run(sim, PETAL_S(40));
	assert_int_equal(counts().messages, DEEP + 1);
	sim_start(sim, first);
	sim_run(sim, PETAL_S(70));
	assert_int_equal(counts().messages, DEEP + 1 - lost);
}

static void stubs__are_merged_like_packs(void)
{
	unsigned lost, count = 100;
	uint64_t row;

	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .data_bytes = 64 << 10 });
	flow(100);
	lost = lose_pack((uint32_t)counts().packs - 1);
	lost += lose_pack((uint32_t)counts().packs - 2);
	assert_int_equal(sim_read(sim, RING, 0, 0), -EIO);
	accept_loss(lost);
	row = history_row(primary(), 0, 0, 0)->note.row;
	/* Each failover begins a row, and the smallest similar neighbours are merged first. */
	for (unsigned n = 0;
	     n < 30 || (n < 100 && petal_history_note(primary(), row) != NULL);
	     n++) {
		fail_over(SIM_PROCESS);
		flow(n == 0 ? 100 : 200);
		count += n == 0 ? 100 : 200;
	}
	sim_run(sim, PETAL_S(1));
	assert_null(petal_history_note(primary(), row));
	assert_int_equal(counts().messages, count - lost);
	assert_int_equal(sim_read(sim, RING, 0, 0), count - lost);
}

/* Returns the number of messages. Without merges, only their reserved rows are left. */
static unsigned use_up_rows(bool has_merges)
{
	unsigned count = 0;

	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .data_bytes = 64 << 10 });
	for (; count < 60 * 200; count += 200) {
		struct petal_primary *p;

		fail_over(SIM_PROCESS);
		p = primary();
		for (unsigned n = 0;
		     !has_merges && n < p->retention.shelves->row_count; n++)
			p->retention.shelves->rows[n].rest_ns =
				p->queues.memos.now_ns + PETAL_S(5);
		/* A merge may have begun with the epoch. */
		while (!has_merges &&
		       (p->retention.shelves->unfinished.pack != NULL ||
			p->retention.shelves->merge != NULL))
			sim_run(sim, PETAL_MS(1));
		if (p->retention.shelves->row_count >= 30)
			break;
		flow(200);
	}
	return count;
}

/* No new pack can find out that the disk has room again. */
static void full_disk__leaves_no_history_without_a_row(void)
{
	unsigned count = use_up_rows(false);
	uint32_t node = sim_member(sim, RING, 2);

	sim_disk(sim, node, SIM_DISK_FULL);
	sim_run(sim, PETAL_S(7));
	/* One merge may have had all its packs when the disk filled up. */
	assert_in_range(primary()->retention.shelves->row_count, 29, 32);
	assert_true(primary()->retention.shelves->is_full);
	sim_disk(sim, node, SIM_DISK_WELL);
	flow(200);
	assert_int_equal(sim_read(sim, RING, 0, 0), count + 200);
}

/* Afterwards, merges fill the idle ring with their records. */
static void interrupted_merges__hold_up_no_producer(void)
{
	unsigned count = use_up_rows(true);

	for (unsigned n = 0; n < 30; n++) {
		sim_run(sim, PETAL_MS(n % 8));
		fail_over(SIM_PROCESS);
	}
	sim_run(sim, PETAL_S(10));
	assert_in_range(primary()->retention.shelves->row_count, 1, 12);
	flow(200);
	assert_int_equal(sim_read(sim, RING, 0, 0), count + 200);
}

/* Runs until a merge has moved a pack, and is about to move another one. False: none comes. */
static bool await_merge(void)
{
	uint64_t end_ns = sim_now_ns(sim) + PETAL_S(2);

	while (primary()->retention.history->merge.row == 0 ||
	       primary()->retention.history->merge.source == 0) {
		if (sim_now_ns(sim) >= end_ns)
			return false;
		sim_run(sim, PETAL_US(200));
	}
	return true;
}

/* Returns the number of messages in long rows, which are about to be merged. */
static unsigned begin_with_long_rows(void)
{
	unsigned count = 0;

	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .data_bytes = 64 << 10 });
	for (unsigned n = 0; n < 11; n++, count += 400) {
		flow(400);
		fail_over(SIM_PROCESS);
	}
	sim_offer(sim, RING, 20, PETAL_LEVEL_DISK2);
	assert_true(await_merge());
	return count + 20;
}

static void interrupt_merges(bool by_full_disk)
{
	unsigned count = begin_with_long_rows(), times = 0;
	uint64_t rows = petal_history_count(primary(), 0).rows;

	do {
		uint32_t node = sim_primary(sim, RING);

		if (by_full_disk) {
			sim_disk(sim, node, SIM_DISK_FULL);
			sim_run(sim, PETAL_S(1));
			sim_disk(sim, node, SIM_DISK_WELL);
			sim_offer(sim, RING, 20, PETAL_LEVEL_DISK2);
			count += 20;
		} else {
			sim_kill(sim, node,
				 times % 2 ? SIM_POWER : SIM_PROCESS);
			sim_start(sim, node);
			sim_run(sim, PETAL_MS(1));
		}
		/* The last messages may get a row, too. */
		assert_in_range(petal_history_count(primary(), 0).rows, 1,
				rows + 1);
	} while (++times < 12 && await_merge());
	assert_in_range(times, 3, 12);
	sim_take(sim, RING);
	assert_in_range(counts().rows, 1, rows);
	assert_int_equal(sim_read(sim, RING, 0, 0), count);
}

static void merge__goes_on_in_its_row_after_failovers(void)
{
	interrupt_merges(false);
}

static void merge__goes_on_in_its_row_after_a_full_disk(void)
{
	interrupt_merges(true);
}

static void merge__goes_on_in_its_row_after_a_lost_pack(void)
{
	unsigned count = begin_with_long_rows(), lost;
	uint64_t id = primary()->retention.history->merge.row;
	struct petal_note note = *petal_history_note(primary(), id);
	const struct petal_note *source =
		&history_row(primary(), 0, note.base - 1, 0)->note;
	const struct petal_pack_name name = { source->row, source->end - 1, 0 };

	lost = ((const struct petal_pack_head *)(const void *)sim_written(ring,
									  name)
			->pack->bytes)
		       ->count;
	sim_lose_named(sim, RING, name);
	sim_take(sim, RING);
	sim_run(sim, PETAL_S(15));
	assert_true(petal_note_is_merging(petal_history_note(primary(), id)));
	accept_loss(lost);
	assert_int_equal(counts().messages, count - lost);
	sim_run(sim, PETAL_S(15));
	assert_false(petal_note_is_merging(petal_history_note(primary(), id)));
	assert_int_equal(counts().messages, count - lost);
	assert_int_equal(sim_read(sim, RING, 0, 0), count - lost);
}

/* With this seed, the notes of the merges pile up behind a copy of the tail. */
static void notes_of_merges__do_not_fill_an_idle_ring(void **state)
{
	(void)state;
	seed = 6;
	interrupted_merges__hold_up_no_producer();
	sim_close(sim);
}

static uint64_t waiting(unsigned queue)
{
	struct petal_queue_counts all;

	assert_open(sim, RING);
	sim_run(sim, PETAL_MS(500));
	petal_queue_counts(&primary()->log->queues[queue - 1], &all);
	petal_queue_add_outside(&primary()->log->queues[queue - 1], &all);
	return all.ready + all.delayed + all.behind + all.leased;
}

/* The ledger checks that the group finishes each message once. */
static void group__gets_the_past_and_then_goes_live(void)
{
	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .delay_ns = PETAL_MS(400) });
	flow(DEEP);
	assert_ok(sim_order(sim, other, FOLLOW "}"));
	assert_outcome(sim_order(sim, other, KEEP "}"), -EBUSY);
	ring->takes = true;
	for (unsigned n = 0; n < 3; n++) {
		sim_offer(sim, RING, 100, PETAL_LEVEL_MEM2);
		sim_run(sim, PETAL_MS(30 * seed));
		fail_over(SIM_POWER);
	}
	flow(0);
	assert_true(ring->shape.is_followed);
	assert_ok(sim_order(sim, other, KEEP "}"));
	sim_put(sim, RING, 50, PETAL_LEVEL_MEM2);
	fail_over(SIM_POWER);
	assert_int_equal(sim_take(sim, RING), DEEP + 350);
}

/* The ledger checks that no message comes early. No program writes while the copies are made. */
static void group__keeps_the_delays_of_its_copies_through_a_failover(void)
{
	uint64_t due_ns;

	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .message_bytes = 64,
				       .delays_all = true,
				       .delay_ns = PETAL_S(20) });
	sim_put(sim, RING, DEEP, PETAL_LEVEL_DISK2);
	due_ns = sim_now_ns(sim) + PETAL_S(20);
	assert_ok(sim_order(sim, other, FOLLOW "}"));
	sim_run(sim, PETAL_S(8));
	fail_over(SIM_POWER);
	assert_int_equal(sim_take(sim, RING), DEEP);
	assert_true(sim_now_ns(sim) < due_ns + PETAL_S(3));
}

static void group__begins_at_a_name_and_holds_the_history(void)
{
	uint64_t after;

	begin_with((struct sim_shape){ .keep_ms = 20000 });
	flow(DEEP);
	assert_int_equal(sim_read(sim, RING, 0, 0), DEEP);
	after = ring->reader.after;
	flow(DEEP);
	assert_outcome(sim_order(sim, other, FOLLOW ",'after':%" PRIu64 "}",
				 2 * after + (1 << 30)),
		       -EINVAL);
	assert_ok(sim_order(sim, other, FOLLOW ",'after':%" PRIu64 "}", after));
	assert_int_equal(waiting(SIM_COPY), DEEP);
	sim_run(sim, PETAL_S(25));
	fail_over(SIM_POWER);
	assert_int_equal(waiting(SIM_COPY), DEEP);
	assert_in_range(counts().messages, DEEP - 100, DEEP + 100);
	while (sim_ask(sim, other,
		       "{'op':'queue-purge','discard':true,'name':'r0','queue':'copy'}") <
	       0)
		sim_run(sim, PETAL_MS(10));
	assert_int_equal(waiting(SIM_COPY), 0);
	assert_no_packs();
}

static void group__passes_a_lost_pack(void)
{
	const struct petal_pack_head *head;
	unsigned lost;

	begin_deep();
	head = (const void *)ring->written.at[0].pack->bytes;
	lost = lose_pack(1);
	assert_ok(sim_order(sim, other, FOLLOW ",'after':%" PRIu64 "}",
			    head->high - 1));
	accept_loss(lost);
	sim_run(sim, PETAL_S(2));
	assert_int_equal(waiting(SIM_COPY), DEEP - head->count + 1 - lost);
}

static void group__needs_a_name_of_this_history(void)
{
	const struct petal_pack_entry *entry;
	uint64_t stamp;

	begin_deep();
	entry = (const void *)(ring->written.at[0].pack->bytes +
			       sizeof(struct petal_pack_head));
	stamp = *(const uint64_t *)(const void *)(entry + 1);
	for (unsigned n = 0; n < 2; n++)
		assert_outcome(
			sim_order(sim, other,
				  FOLLOW ",'after':%" PRIu64 ",'stamp':%" PRIu64
					 "}",
				  n == 0 ? entry->name - 1
					 : (primary()->accepted.lsn << 8) - 1,
				  stamp + 1),
			-ERANGE);
	assert_outcome(sim_order(sim, other, FOLLOW ",'from_ns':%" PRIu64 "}",
				 SIM_DAY_NS + PETAL_S(86400)),
		       -EINVAL);
	assert_ok(sim_order(sim, other,
			    FOLLOW ",'after':%" PRIu64 ",'stamp':%" PRIu64 "}",
			    entry->name - 1, stamp));
	assert_int_equal(waiting(SIM_COPY), DEEP);
}

/* Two programs ask in turns, and each request would undo the other one. */
static void groups__take_turns(void)
{
	begin_deep();
	for (unsigned n = 0; n < 100 && config()->queue_count == 2; n++) {
		sim_ask(sim, first, FOLLOW "}");
		sim_ask(sim, first,
			"{'op':'queue-follow','name':'r0','queue':'work',"
			"'group':'other','from_ns':%" PRIu64 "}",
			SIM_DAY_NS + PETAL_S(50));
		sim_run(sim, PETAL_MS(10));
	}
	assert_int_equal(config()->queue_count, 3);
	assert_int_equal(waiting(SIM_COPY), DEEP);
}

static void shrink__names_a_long_message_of_the_history(void)
{
	begin_with((struct sim_shape){ .keep_ms = DAY_MS,
				       .data_bytes = 256 << 10,
				       .message_bytes = 16376,
				       .has_long_ones = true });
	flow(4);
	assert_true(counts().longest > 16376);
	assert_outcome(
		sim_order(sim, first,
			  "{'op':'ring-resize','name':'r0','data_bytes':65536}"),
		-EMSGSIZE);
}

/* A later group needs a ring into which the copy of each message fits. */
static void idle_ring__shrinks_as_far_as_its_history_allows(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 4 << 20,
					      .quiet_ns = PETAL_S(2),
					      .spills = true });
	sim_create(sim, 1,
		   &(struct sim_shape){ .keep_ms = DAY_MS,
					.grows = true,
					.data_bytes = 1 << 20,
					.message_bytes = 16376,
					.has_long_ones = true });
	ring = &sim->rings[RING];
	assert_true(petal_size_ask(primary()->log, 128 << 10));
	sim_run(sim, PETAL_MS(500));
	flow(BATCH);
	assert_in_range(config()->data_bytes, 256 << 10, 1 << 20);
	sim_run(sim, PETAL_S(60));
	assert_int_equal(config()->data_bytes, 128 << 10);
}

static void deletion__leaves_no_history_to_the_next_queue(void)
{
	begin_with((struct sim_shape){ .keep_ms = DAY_MS, .has_state = true });
	assert_outcome(
		sim_order(sim, first,
			  "{'op':'queue-purge','discard':true,'name':'r0',"
			  "'queue':'work','delete':true}"),
		-ENOTEMPTY);
	assert_marked(sim, "keeps a history");
}

static void history__needs_no_spilling(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	assert_outcome(sim_order(sim, other, KEEP ",'keep_ms':-1}"), -EINVAL);
	assert_outcome(sim_order(sim, other, FOLLOW "}"), -EINVAL);
	assert_ok(sim_order(sim, other, KEEP ",'keep_ms':100000}"));
	sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_MS(500));
	assert_true(sim->nodes[other].d->spill.version != 0);
	assert_false(sim->nodes[other].d->spill.is_on);
	/* A pack makes older releases refuse the directory. */
	assert_true(sim_pack_bytes(sim, last) > 0);
}

static void retention__is_parsed_and_printed(void **state)
{
	static const char *const good[] = { "7d", "100G", "90m,1536K", "off" };
	static const char *const bad[] = {
		"",      "7",  "d",  "0d",    "7d,",
		"1d,2h", "1K", "7x", "7d 1G", "999999999999d",
		"-1d"
	};
	char text[PETAL_RETENTION_TEXT_BYTES];
	struct petal_retention retention;

	(void)state;
	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
		assert_true(petal_retention_parse(good[i], strlen(good[i]),
						  &retention));
		assert_string_equal(petal_retention_text(retention, text),
				    good[i]);
	}
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_false(petal_retention_parse(bad[i], strlen(bad[i]),
						   &retention));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(retention__is_parsed_and_printed),
		SCENE(history__outlives_its_consumers_and_all_disks),
		SCENE(history__begins_although_the_registry_lags),
		SCENE(follower__goes_through_failovers),
		SCENE(read__begins_at_a_name_or_a_time),
		SCENE(time__is_not_before_the_put_after_a_load),
		SCENE(time__is_not_before_the_put_after_a_stop),
		SCENE(age__expires_packs_and_the_tail),
		SCENE(wrong_clock__of_a_running_node_changes_nothing),
		SCENE(wrong_clock__at_a_start_changes_nothing),
		SCENE(downtime__of_all_nodes_counts),
		SCENE(correction__of_most_clocks_counts),
		SCENE(pause__of_a_restore_delays_expiry_through_failovers),
		SCENE(size__is_kept_and_can_be_changed),
		SCENE(rows__outlast_many_epochs),
		SCENE(slow_queue__makes_few_files_and_sleeps),
		SCENE(full_disk__stops_producers_until_history_expires),
		SCENE(damaged_packs__are_read_from_other_members),
		SCENE(lost_pack__is_reported_and_expires),
		SCENE(lost_packs__are_given_up_by_the_operator),
		SCENE(stub__that_is_lost_again_counts_once),
		SCENE(stubs__without_a_note_are_counted_in_the_next_epoch),
		SCENE(stubs__are_counted_after_the_loss_is_confirmed),
		SCENE(stubs__are_counted_when_their_member_is_back),
		SCENE(stubs__are_merged_like_packs),
		SCENE(full_disk__leaves_no_history_without_a_row),
		SCENE(interrupted_merges__hold_up_no_producer),
		SCENE(merge__goes_on_in_its_row_after_failovers),
		SCENE(merge__goes_on_in_its_row_after_a_full_disk),
		SCENE(merge__goes_on_in_its_row_after_a_lost_pack),
		cmocka_unit_test(notes_of_merges__do_not_fill_an_idle_ring),
		SCENE(group__gets_the_past_and_then_goes_live),
		SCENE(group__keeps_the_delays_of_its_copies_through_a_failover),
		SCENE(group__begins_at_a_name_and_holds_the_history),
		SCENE(group__passes_a_lost_pack),
		SCENE(group__needs_a_name_of_this_history),
		SCENE(groups__take_turns),
		SCENE(shrink__names_a_long_message_of_the_history),
		SCENE(idle_ring__shrinks_as_far_as_its_history_allows),
		SCENE(deletion__leaves_no_history_to_the_next_queue),
		SCENE(history__needs_no_spilling),
	};

	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
