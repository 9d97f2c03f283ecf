/* SPDX-License-Identifier: Apache-2.0 */
/* Rings that size themselves, and rings that are created or resized while a node is down. */
#include "fabric/replica/admin/sizing.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define RESIZE "{'op':'ring-resize','name':'r0','data_bytes':%u}"

/* Creates the ring at n1 while n3 is down. */
static void begin_with_two(const struct sim_shape *shape)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .member_out_ns = MEMBER_OUT_NS });
	sim_kill(sim, 3, SIM_POWER);
	sim_run(sim, PETAL_S(2));
	sim_errand_create(sim, 1, shape);
	sim_run(sim, PETAL_S(1));
	assert_open(sim, RING);
	assert_true(is_member(3));
}

static void ring_of_two_nodes__gets_its_third_member(void)
{
	begin_with_two(&(struct sim_shape){ .is_sparse = seed % 2 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_start(sim, 3);
	assert_whole(sim, RING);
	sim_kill(sim, 1, SIM_DISK);
	assert_open(sim, RING);
	assert_all_there(1);
}

static void ring_of_two_nodes__survives_a_lost_disk(void)
{
	begin_with_two(&(struct sim_shape){ 0 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_kill(sim, 1, SIM_DISK);
	sim_start(sim, 3);
	sim_start(sim, 1);
	assert_open(sim, RING);
	assert_all_there(1);
}

static void ring_of_two_nodes__survives_a_power_cut(void)
{
	begin_with_two(&(struct sim_shape){ .least = PETAL_LEVEL_DISK2 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	sim_kill(sim, 1, SIM_POWER);
	sim_kill(sim, 2, SIM_POWER);
	sim_start(sim, 1);
	sim_start(sim, 2);
	assert_open(sim, RING);
	assert_all_there(1);
}

/* The primary stays away, and the third node comes too late to get its log. */
static void lose_primary(enum petal_level least, bool has_power_cut)
{
	begin_with_two(
		&(struct sim_shape){ .least = least, .is_sparse = seed % 2 });
	sim_put(sim, RING, BATCH, least);
	first = sim_member(sim, RING, 0);
	sim_kill(sim, first, SIM_POWER);
	if (has_power_cut) {
		sim_kill(sim, 3 - first, SIM_POWER);
		sim_start(sim, 3 - first);
	}
	sim_start(sim, 3);
}

static void ring_of_two_nodes__fails_over_with_its_third_member(void)
{
	lose_primary(PETAL_LEVEL_MEM2, false);
	assert_open(sim, RING);
	assert_marked(sim, "has never joined");
	assert_all_there(1);
	sim_start(sim, first);
	assert_whole(sim, RING);
}

static void ring_of_two_nodes__fails_over_by_one_disk_at_disk2(void)
{
	lose_primary(PETAL_LEVEL_DISK2, true);
	assert_open(sim, RING);
	assert_all_there(1);
}

static void ring_of_two_nodes__waits_for_the_last_memory_at_mem2(void)
{
	lose_primary(PETAL_LEVEL_MEM2, true);
	sim_run(sim, LONG_NS);
	assert_closed(sim, RING);
}

static void ring_of_two_nodes__confirms_nothing_at_mem3(void)
{
	begin_with_two(&(struct sim_shape){ .least = PETAL_LEVEL_MEM3 });
	sim_offer(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	sim_run(sim, LONG_NS);
	assert_int_equal(sim_unanswered(sim, RING), BATCH);
	assert_outcome(sim_order(sim, 1, RESIZE, 128 << 10), -EHOSTDOWN);
	sim_start(sim, 3);
	sim_put(sim, RING, 0, PETAL_LEVEL_MEM2);
	assert_all_there(1);
}

/* The two nodes have not met the third one since their start. */
static void restarted_nodes__create_and_grow_a_sparse_ring(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(2));
	for (uint32_t node = 1; node <= 3; node++)
		sim_stop(sim, node);
	sim_start(sim, 1);
	sim_start(sim, 2);
	sim_errand_create(sim, 1, &(struct sim_shape){ .is_sparse = true });
	sim_run(sim, PETAL_S(8));
	assert_open(sim, RING);
	assert_ok(sim_order(sim, 1, RESIZE, 128 << 10));
}

static int answer_to_create(void)
{
	while (sim->errand.request != NULL)
		sim_run(sim, PETAL_MS(10));
	return sim->errand.status;
}

/* On a busy host, a node loses both others for a moment. */
static void short_silence__delays_a_new_ring(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(5));
	sim_isolate(sim, 1, true);
	sim_run(sim, PETAL_MS(300));
	sim_errand_create(sim, 1, &(struct sim_shape){ 0 });
	sim_run(sim, PETAL_MS(300));
	sim_isolate(sim, 1, false);
	assert_ok(answer_to_create());

	sim_isolate(sim, 1, true);
	sim_run(sim, PETAL_S(2));
	sim_errand_create(sim, 1, &(struct sim_shape){ 0 });
	assert_outcome(answer_to_create(), -PETAL_ENOQUORUM);
}

/* The node repeats its swap, and the leader then has the first one. */
static void lost_answer__does_not_say_that_a_new_ring_existed(void)
{
	for (uint32_t node = 1; node <= 3; node++) {
		size_t entries;

		if (node > 1)
			sim_close(sim);
		sim = sim_open(&(struct sim_options){ .seed = seed });
		sim_run(sim, PETAL_S(5));
		entries = sim->entries.count;
		sim_errand_create(sim, node, &(struct sim_shape){ 0 });
		while (sim->entries.count == entries)
			sim_run(sim, PETAL_US(5));
		sim_isolate(sim, node, true);
		sim_run(sim, PETAL_MS(300));
		sim_isolate(sim, node, false);
		assert_ok(answer_to_create());
	}
}

static void ring_without_a_member__grows(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_DISK2);
	sim_kill(sim, last, SIM_POWER);
	sim_run(sim, PETAL_S(2));
	assert_ok(sim_order(sim, first, RESIZE, 256 << 10));
	assert_int_equal(config()->data_bytes, 256 << 10);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_all_there(3);
}

/* Rings that size themselves. */

#define LEAST (64u << 10)
#define FULL (512u << 10)
#define QUIET_NS PETAL_S(2)
#define SLEEP_NS PETAL_S(30) /* an idle ring has had some steps by then */
#define OPEN "{'op':'ring-open','name':'r0'}"

static void begin_small(uint64_t budget_bytes)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 4 << 20,
					      .quiet_ns = QUIET_NS,
					      .budget_bytes = budget_bytes });
	sim_create(sim, 1,
		   &(struct sim_shape){ .grows = true,
					.is_sparse = seed % 2,
					.data_bytes = FULL,
					.message_bytes = 2000 });
	first = sim_member(sim, RING, 0);
	last = sim_member(sim, RING, 2);
	assert_int_equal(config()->data_bytes, LEAST);
}

static struct petal_log *primary_log(void)
{
	return &((struct daemon_ring *)sim_slot(&sim->nodes[first],
						&sim->rings[RING]))
			->log;
}

static void backlog__grows_the_ring_until_it_is_taken(void)
{
	begin_small(0);
	sim_put(sim, RING, 5 * BATCH, PETAL_LEVEL_MEM2);
	sim_run(sim, SLEEP_NS);
	assert_int_equal(config()->data_bytes, FULL);
	assert_all_there(5);
	sim_run(sim, SLEEP_NS);
	assert_int_equal(config()->data_bytes, LEAST);
	assert_int_equal(sim_member(sim, RING, 0), first);
	assert_int_equal(sim->nodes[first].d->counts.failovers, 0);
}

static void backlog__grows_the_ring_while_a_node_is_down(void)
{
	begin_small(0);
	sim_kill(sim, last, SIM_POWER);
	sim_put(sim, RING, 5 * BATCH, PETAL_LEVEL_DISK2);
	sim_start(sim, last);
	assert_whole(sim, RING);
	assert_all_there(5);
}

static void long_message__grows_the_ring_beyond_its_full_size(void)
{
	begin_small(0);
	assert_true(petal_size_ask(primary_log(), FULL / 4));
	sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
	sim_run(sim, QUIET_NS / 2);
	assert_int_equal(config()->data_bytes, 2 * FULL);
	sim_run(sim, SLEEP_NS);
	assert_int_equal(config()->data_bytes, LEAST);
}

/* The backlog is too small to be a reason, and the next message is not too long. */
static void waiting_producer__grows_the_ring(void)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .journal_bytes = 4 << 20 });
	sim_create(sim, 1,
		   &(struct sim_shape){ .grows = true,
					.is_followed = true,
					.data_bytes = FULL,
					.has_long_ones = true,
					.message_bytes = 14000 });
	sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
	assert_true(config()->data_bytes > LEAST);
	assert_int_equal(sim_take(sim, RING), 2);
}

static void small_journal__is_named_as_the_limit(void)
{
	struct daemon_ring *ring;

	begin_small(0);
	ring = (struct daemon_ring *)sim_slot(&sim->nodes[first],
					      &sim->rings[RING]);
	assert_false(petal_size_is_cut(&ring->log));
	sim->nodes[first].d->peers[last].journal_kib = 4 * FULL >> 10;
	replica_sizing_tell(ring);
	assert_true(petal_size_is_cut(&ring->log));
}

/* The budget is that of a backup, so the primary has to ask. */
static void used_budget__stops_producers_and_says_so(void)
{
	begin_small(0);
	sim->nodes[last].d->budget_bytes = 2 * LEAST;
	sim_offer(sim, RING, 5 * BATCH, PETAL_LEVEL_MEM2);
	sim_run(sim, LONG_NS);
	assert_int_equal(config()->data_bytes, 2 * LEAST);
	assert_true(sim_unanswered(sim, RING) > 0);
	assert_marked(sim, "have used up its ring_memory");
	assert_int_equal(
		petal_load(&petal_size_marks(primary_log())->cannot_grow,
			   PETAL_RELAXED),
		PETAL_SIZE_BUDGET);
	sim->nodes[last].d->budget_bytes = FULL;
	sim_put(sim, RING, 0, PETAL_LEVEL_MEM2);
	assert_all_there(5);
}

static void program_that_would_notice__gets_the_full_size(void)
{
	uint32_t epoch;

	begin_small(LEAST);
	assert_ok(sim_ask(sim, first, OPEN));
	assert_int_equal(config()->data_bytes, FULL);
	epoch = config()->epoch;
	sim_run(sim, SLEEP_NS);
	assert_int_equal(config()->epoch, epoch);
}

static void program_that_would_notice__gets_a_ring_that_cannot_grow(void)
{
	begin_small(0);
	sim_starve(sim, last, true);
	assert_ok(sim_ask(sim, first, OPEN));
	assert_int_equal(config()->data_bytes, LEAST);
}

static void stated_size__stays(void)
{
	begin_small(0);
	assert_ok(sim_order(sim, first, RESIZE, LEAST));
	sim_offer(sim, RING, 5 * BATCH, PETAL_LEVEL_MEM2);
	sim_run(sim, LONG_NS);
	assert_int_equal(config()->data_bytes, LEAST);
	assert_ok(sim_order(sim, first, RESIZE, FULL));
	sim_put(sim, RING, 0, PETAL_LEVEL_MEM2);
	assert_all_there(5);
	sim_run(sim, SLEEP_NS);
	assert_int_equal(config()->data_bytes, FULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(ring_of_two_nodes__gets_its_third_member),
		SCENE(ring_of_two_nodes__survives_a_lost_disk),
		SCENE(ring_of_two_nodes__survives_a_power_cut),
		SCENE(ring_of_two_nodes__fails_over_with_its_third_member),
		SCENE(ring_of_two_nodes__fails_over_by_one_disk_at_disk2),
		SCENE(ring_of_two_nodes__waits_for_the_last_memory_at_mem2),
		SCENE(ring_of_two_nodes__confirms_nothing_at_mem3),
		SCENE(restarted_nodes__create_and_grow_a_sparse_ring),
		SCENE(short_silence__delays_a_new_ring),
		SCENE(lost_answer__does_not_say_that_a_new_ring_existed),
		SCENE(ring_without_a_member__grows),
		SCENE(backlog__grows_the_ring_until_it_is_taken),
		SCENE(backlog__grows_the_ring_while_a_node_is_down),
		SCENE(long_message__grows_the_ring_beyond_its_full_size),
		SCENE(waiting_producer__grows_the_ring),
		SCENE(small_journal__is_named_as_the_limit),
		SCENE(used_budget__stops_producers_and_says_so),
		SCENE(program_that_would_notice__gets_the_full_size),
		SCENE(program_that_would_notice__gets_a_ring_that_cannot_grow),
		SCENE(stated_size__stays),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
