/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits, removals and idle backlogs on simulated nodes: see fabric/log/lifecycle.h. The
 * scenes make a program's calls themselves, outside the ledger.
 */
#include <errno.h>

#include "fabric/protocol/backlog/history.h"
#include "fabric/ring/private.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define RING_BYTES (256u << 10)
#define LIMIT_BYTES (200u << 10)
#define LENGTH 1000u
#define DEEP 600u /* messages, of more than two rings */
#define GROUP 3u
#define PATIENCE_NS PETAL_S(3)

static struct sim_program *program;

static void begin_with(struct sim_shape shape)
{
	sim = sim_open(&(struct sim_options){ .seed = seed, .spills = true });
	shape.data_bytes = RING_BYTES;
	shape.result_percent = 100;
	sim_create(sim, 1, &shape);
	program = &sim->rings[RING].programs[0];
}

static struct petal_ring *ring(void)
{
	while (sim_program_handle(program) == NULL)
		sim_run(sim, PETAL_MS(10));
	return &program->handle;
}

static struct petal_primary *primary(void)
{
	assert_open(sim, RING);
	return &sim_slot(&sim->nodes[sim_primary(sim, RING)], program->ring)
			->primary;
}

static void restart_all(void)
{
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	assert_whole(sim, RING);
}

/* Returns the primary's outcome, or -EAGAIN if the record has found no room. */
static int pass(const struct petal_message *input, struct petal_output output,
		uint32_t number)
{
	static uint32_t words[RING_BYTES / 4];
	uint64_t end_ns = sim_now_ns(sim) + PATIENCE_NS, lsn;
	struct petal_ring_ticket ticket;
	int err;

	words[0] = number;
	output.bytes = words;
	output.length = output.length != 0 ? output.length : LENGTH;
	do {
		err = input == NULL
			      ? petal_ring_put(ring(), &output, 0, &ticket)
			      : petal_ring_pass(ring(), input, 1, &output,
						output.queue != 0, 0, &ticket);
		if (err == -EMSGSIZE)
			petal_size_ask(&ring()->log, output.length);
		sim_program_acted(program, true);
		sim_run(sim, err == 0 ? PETAL_MS(1) : PETAL_MS(5));
	} while ((err == -EAGAIN || err == -EMSGSIZE) &&
		 sim_now_ns(sim) < end_ns);
	if (err < 0)
		return err;
	while ((err = petal_ring_outcome(&program->handle, ticket.sequence,
					 &lsn)) == 1 &&
	       sim_now_ns(sim) < end_ns)
		sim_run(sim, PETAL_MS(1));
	return err;
}

static int put(uint32_t queue, uint32_t number)
{
	return pass(NULL, (struct petal_output){ .queue = queue }, number);
}

static struct petal_message take(uint32_t queue, uint32_t number)
{
	uint64_t end_ns = sim_now_ns(sim) + PATIENCE_NS;
	struct petal_message message;

	while (petal_ring_take(ring(), queue, 0, &message) != 0) {
		SIM_EXPECT(sim, sim_now_ns(sim) < end_ns,
			   "queue %u lacks message %u", queue, number);
		sim_program_acted(program, false);
		sim_run(sim, PETAL_MS(2));
	}
	assert_int_equal(*(const uint32_t *)message.bytes, number);
	assert_ok(petal_ring_extend(ring(), &message, PETAL_S(3600)));
	return message;
}

static void finish(uint32_t queue, uint32_t number)
{
	struct petal_message message = take(queue, number);

	assert_ok(pass(&message, (struct petal_output){ 0 }, 0));
}

static uint64_t waiting(uint32_t queue)
{
	struct petal_queue_counts all;

	sim_run(sim, PETAL_MS(500));
	petal_queue_counts(&primary()->log->queues[queue - 1], &all);
	petal_queue_add_outside(&primary()->log->queues[queue - 1], &all);
	return all.ready + all.delayed + all.behind + all.leased;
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

static int remove_queue(const char *name)
{
	int err = sim_order(
		sim, 1 + seed % 3,
		"{'op':'queue-purge','discard':true,'name':'r0','queue':'%s','delete':true}",
		name);

	assert_whole(sim, RING);
	return err == -ENOENT ? 0 : err;
}

static int limit(const char *name, unsigned bytes)
{
	return sim_order(
		sim, 1 + seed % 3,
		"{'op':'queue-limit','name':'r0','queue':'%s','limit_bytes':%u}",
		name, bytes);
}

static uint32_t number_of(const char *name)
{
	assert_whole(sim, RING);
	for (uint32_t i = 0; i < config()->queue_count; i++) {
		if (strcmp(config()->queues[i].name, name) == 0)
			return i + 1;
	}
	return 0;
}

static uint32_t add_queue(const char *name)
{
	assert_ok(sim_order(
		sim, sim_primary(sim, RING),
		"{'op':'ring-queue','name':'r0','queue':{'name':'%s','slots':4,"
		"'lease_ns':1000000000,'known_ids':8}}",
		name));
	return number_of(name);
}

/* Leaves one place, so that each further queue is a successor there. */
static void use_up_places(void)
{
	char name[8];

	while (config()->queue_count < PETAL_LOG_QUEUES_MAX - 1) {
		snprintf(name, sizeof(name), "q%u", config()->queue_count);
		add_queue(name);
	}
}

/* Removals. */

static void removed_group__frees_the_disks_and_spares_its_leader(void)
{
	begin_with((struct sim_shape){ .more_groups = 1 });
	for (uint32_t n = 0; n < DEEP; n++) {
		assert_ok(put(SIM_WORK, n));
		if (n >= 10)
			finish(SIM_WORK, n - 10);
	}
	assert_int_equal(waiting(GROUP), DEEP);
	assert_true(sim_pack_bytes(sim, 1) > 0);
	take(GROUP, 0);
	assert_outcome(remove_queue("work"), -ENOTEMPTY);
	assert_ok(remove_queue("g0"));
	if (seed % 2 == 0)
		restart_all();
	assert_no_packs();
	assert_outcome(put(GROUP, 0), -ENXIO);
	assert_outcome(pass(NULL,
			    (struct petal_output){ .queue = GROUP, .key = 1 },
			    0),
		       -ENXIO);
	assert_ok(put(SIM_WORK, DEEP));
	assert_int_equal(waiting(GROUP), 0);
	for (uint32_t n = DEEP - 10; n <= DEEP; n++)
		finish(SIM_WORK, n);
}

static void successor__inherits_no_message_id_limit_or_history(void)
{
	const struct petal_output first_of_all = {
		.queue = PETAL_LOG_QUEUES_MAX, .id = 7
	};

	begin_with((struct sim_shape){ 0 });
	use_up_places();
	/* This message keeps the log of all rounds. */
	assert_ok(put(SIM_WORK, 0));
	for (uint32_t round = 0; round < 3; round++) {
		assert_int_equal(add_queue("last"), PETAL_LOG_QUEUES_MAX);
		if (round == seed % 3)
			restart_all();
		assert_false(petal_history_is_kept(primary(),
						   PETAL_LOG_QUEUES_MAX - 1));
		assert_ok(sim_order(
			sim, 1,
			"{'op':'queue-keep','name':'r0','queue':'last','keep_ms':9000000}"));
		assert_ok(pass(NULL, first_of_all, round));
		assert_ok(pass(NULL, first_of_all, round));
		assert_int_equal(waiting(PETAL_LOG_QUEUES_MAX), 1);
		take(PETAL_LOG_QUEUES_MAX, round);
		for (uint32_t n = 0; n < (round == 2 ? DEEP : 2); n++)
			assert_ok(put(PETAL_LOG_QUEUES_MAX, n));
		assert_ok(limit("last", 1));
		assert_ok(remove_queue("last"));
	}
	assert_no_packs();
	finish(SIM_WORK, 0);
}

static void group__can_replay_in_one_place_again_and_again(void)
{
	begin_with((struct sim_shape){ .keep_ms = 86400000 });
	use_up_places();
	for (uint32_t round = 1; round <= 3; round++) {
		assert_ok(sim_order(
			sim, 2,
			"{'op':'queue-follow','name':'r0','queue':'work','group':'replay'}"));
		assert_int_equal(number_of("replay"), PETAL_LOG_QUEUES_MAX);
		for (uint32_t n = (round - 1) * BATCH; n < round * BATCH; n++)
			assert_ok(put(SIM_WORK, n));
		if (round == seed % 3 + 1) {
			sim_run(sim, PETAL_MS(100));
			restart_all();
		}
		assert_int_equal(waiting(PETAL_LOG_QUEUES_MAX), round * BATCH);
		for (uint32_t n = 0; n < round * BATCH - 9; n++)
			finish(PETAL_LOG_QUEUES_MAX, n);
		assert_ok(remove_queue("replay"));
	}
	assert_int_equal(waiting(SIM_WORK), 3 * BATCH);
}

static uint64_t purged_lsn(void)
{
	return petal_load(&petal_states_of(primary()->log).head->purged_lsn[0],
			  PETAL_RELAXED);
}

static void purge__of_a_queue_with_states_is_known_to_later_epochs(void)
{
	const struct petal_output state = { .queue = SIM_WORK | PETAL_STATE_SET,
					    .key = 1 };
	uint64_t lsn;

	begin_with((struct sim_shape){ .has_state = true });
	assert_ok(pass(NULL, state, 0));
	assert_int_equal(purged_lsn(), 0);
	assert_ok(sim_order(
		sim, 1 + seed % 3,
		"{'op':'queue-purge','discard':true,'name':'r0','queue':'work'}"));
	lsn = purged_lsn();
	assert_int_not_equal(lsn, 0);
	for (uint32_t n = 0; n < DEEP; n++)
		assert_ok(pass(NULL, state, n));
	restart_all();
	assert_int_equal(purged_lsn(), lsn);
}

/* Limits. */

static uint32_t fill(uint32_t queue)
{
	uint32_t count = 0;

	while (count < DEEP && put(queue, count) == 0)
		count++;
	assert_in_range(count, LIMIT_BYTES / (LENGTH + 128),
			LIMIT_BYTES / LENGTH + 8);
	return count;
}

static void limit__stops_only_its_own_producers(void)
{
	uint32_t count;

	begin_with((struct sim_shape){ 0 });
	assert_ok(limit("work", LIMIT_BYTES));
	count = fill(SIM_WORK);
	for (uint32_t n = 0; n < DEEP; n++) {
		assert_ok(put(SIM_DONE, n));
		finish(SIM_DONE, n);
	}
	restart_all();
	sim_run(sim, PETAL_MS(100));
	/* A message counts a little less on disk than in memory. */
	while (put(SIM_WORK, count) == 0)
		assert_in_range(++count, 0, LIMIT_BYTES / LENGTH);
	for (uint32_t n = 0; n < 20; n++)
		finish(SIM_WORK, n);
	assert_ok(put(SIM_WORK, count));
	assert_ok(limit("work", 0));
	for (uint32_t n = 0; n < BATCH; n++)
		assert_ok(put(SIM_WORK, n));
}

static void limit__of_a_group_stops_its_leader_until_it_is_removed(void)
{
	begin_with((struct sim_shape){ .more_groups = 1 });
	assert_ok(limit("g0", LIMIT_BYTES));
	fill(SIM_WORK);
	finish(SIM_WORK, 0);
	assert_ok(put(SIM_DONE, 0));
	assert_ok(remove_queue("g0"));
	assert_ok(put(SIM_WORK, 0));
}

static void limit__stops_results_unless_they_form_a_cycle(void)
{
	const struct petal_output to_work = { .queue = SIM_WORK },
				  to_done = { .queue = SIM_DONE };
	struct petal_message work, done;

	begin_with((struct sim_shape){ 0 });
	for (uint32_t n = 0; n < 2; n++) {
		assert_ok(put(SIM_WORK, n));
		assert_ok(put(SIM_DONE, n));
	}
	assert_ok(limit("work", 1));
	assert_ok(limit("done", 1));
	work = take(SIM_WORK, 0);
	assert_ok(pass(&work, to_work, 2));
	work = take(SIM_WORK, 1);
	done = take(SIM_DONE, 0);
	assert_outcome(pass(&work, to_done, 2), -EAGAIN);
	assert_ok(pass(&done, to_work, 3));
}

/* Queues without consumers. */

static void expiry__passes_messages_that_never_expire(void)
{
	begin_with((struct sim_shape){ 0 });
	for (uint32_t n = 0; n < DEEP; n++)
		assert_ok(pass(
			NULL,
			(struct petal_output){
				.queue = SIM_WORK,
				.key = n % 200 == 0 ? n / 200 % 2 * seed : 0,
				.expires_ns = n % 200 == 0 ? 0 : PETAL_S(1) },
			n));
	sim_run(sim, PETAL_S(20));
	assert_int_equal(waiting(SIM_WORK), DEEP / 200);
	assert_no_packs();
	for (uint32_t n = 0; n < DEEP; n += 200)
		finish(SIM_WORK, n);
}

static void idle_backlog__gives_memory_to_a_ring_that_needs_it(void)
{
	const struct sim_shape shape = { .grows = true,
					 .data_bytes = 4 * RING_BYTES,
					 .message_bytes = 3000,
					 .result_percent = 100 };

	sim = sim_open(&(struct sim_options){
		.seed = seed, .journal_bytes = 8 << 20, .spills = true });
	sim_create(sim, 1, &shape);
	sim_create(sim, 2, &shape);
	sim_put(sim, RING, 3 * DEEP, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(70));
	assert_int_equal(config()->data_bytes, 4 * RING_BYTES);
	sim->nodes[1 + seed % 3].d->budget_bytes = 4 * RING_BYTES;
	program = &sim->rings[1].programs[0];
	assert_ok(pass(NULL,
		       (struct petal_output){ .queue = SIM_WORK,
					      .length = RING_BYTES / 3 },
		       0));
	assert_true(config()->data_bytes < 4 * RING_BYTES);
	assert_int_equal(sim_take(sim, RING), 3 * DEEP);
}

#define DELETE "{'op':'ring-delete','name':'r0','discard':true}"
#define CREATE                                                                               \
	"{'op':'ring-create','name':'r0','may_exist':true,'data_bytes':65536,"               \
	"'queues':[{'name':'work','slots':64,'lease_ns':1000000000}],'repeated_ns':%" PRIu64 \
	"}"

static bool is_created(const struct sim *of, unsigned ring)
{
	return sim_config(of, ring) != NULL;
}

static void repeated_swap__brings_no_deleted_ring_back(void)
{
	uint32_t node;

	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(3));
	node = sim->leader % 3 + 1;
	sim_errand_create(sim, node, &(struct sim_shape){ 0 });
	assert_true(sim_await(sim, is_created, RING));
	sim_isolate(sim, node, true);
	assert_ok(sim_order(sim, sim->leader, DELETE));
	sim_run(sim, PETAL_S(1));
	sim_isolate(sim, node, false);
	sim_run(sim, LONG_NS);
	assert_null(config());
}

static void repeated_request__brings_no_deleted_ring_back(void)
{
	const uint32_t node = 1 + seed % 3;
	uint64_t begun_ns;

	sim = sim_open(&(struct sim_options){ .seed = seed });
	sim_run(sim, PETAL_S(3));
	begun_ns = sim_now_ns(sim);
	sim_create(sim, 1, &(struct sim_shape){ 0 });
	sim_run(sim, PETAL_MS(200));
	assert_ok(sim_ask(sim, node, CREATE, sim_now_ns(sim) - begun_ns));
	assert_ok(sim_order(sim, 1, DELETE));
	assert_outcome(sim_ask(sim, node, CREATE, sim_now_ns(sim) - begun_ns),
		       -ENOENT);
	assert_null(config());
	/* A request that began after the ring's creation is another one. */
	assert_ok(sim_ask(sim, node, CREATE, PETAL_MS(1)));
	assert_non_null(config());
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(removed_group__frees_the_disks_and_spares_its_leader),
		SCENE(successor__inherits_no_message_id_limit_or_history),
		SCENE(group__can_replay_in_one_place_again_and_again),
		SCENE(purge__of_a_queue_with_states_is_known_to_later_epochs),
		SCENE(limit__stops_only_its_own_producers),
		SCENE(limit__of_a_group_stops_its_leader_until_it_is_removed),
		SCENE(limit__stops_results_unless_they_form_a_cycle),
		SCENE(expiry__passes_messages_that_never_expire),
		SCENE(idle_backlog__gives_memory_to_a_ring_that_needs_it),
		SCENE(repeated_swap__brings_no_deleted_ring_back),
		SCENE(repeated_request__brings_no_deleted_ring_back),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
