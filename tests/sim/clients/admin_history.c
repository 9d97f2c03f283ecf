/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A history of the kind "admin" has three parts:
 *
 *    1. The operator deals its actions, while faults overlap and balancing moves rings.
 *    2. The faults end. Each ring has to open, and each move has to end, with the backlog in place.
 *    3. The consumer returns. All that is owed has to arrive, and so do new jobs and timers.
 */
#include "tests/sim/clients/admin.h"

#include "fabric/log/hash_slots.h"
#include "tests/sim/clients/actors.h"

#define REST_NS PETAL_S(60) /* for each rule after the last fault */
#define LOAD_NS \
	PETAL_S(6) /* the calls go on so long after it, to reach the limits */
#define LAST_CALLS 8u

static uint64_t gap_ns; /* the longest time between two faults */

/* Faults. */

static void slow_disk(unsigned node, bool is_on)
{
	sim_disk(sim_current, node, is_on ? SIM_DISK_SLOW : SIM_DISK_WELL);
}

/* Some entries of faults[] are requests of an operator, which are actions here. */
static const struct fault *draw_fault(void)
{
	static const struct fault slow = { "slow disk", slow_disk, FAULT_LINK,
					   0 };
	const struct fault *fault;
	unsigned count = 0;

	while (faults[count].name != NULL)
		count++;
	fault = &faults[os_dice(count)];
	return fault == find_fault("planned move") ||
			       fault == find_fault("resize")
		       ? &slow
		       : fault;
}

static void disturb(void *arg, const void *bytes, size_t length)
{
	const struct fault *fault;

	(void)bytes;
	(void)length;
	if (gap_ns == 0)
		return;
	sim_after(sim_current, os_dice(gap_ns), disturb, arg, 0);
	if (os_now_ns() >= admin.calm_ns) {
		admin_block(0);
		return;
	}
	fault = draw_fault();
	fault_inflict(fault, fault->kind == FAULT_PROGRAM
				     ? (unsigned)os_dice(INSPECTOR)
				     : any_node());
}

/* These states outlast several actions. */
static void change_weather(void *arg, const void *bytes, size_t length)
{
	const bool has_consumer = sim_word(bytes) != 0;

	(void)length;
	if (gap_ns == 0)
		return;
	sim_after(sim_current, os_dice(PETAL_S(3)), change_weather, arg,
		  has_consumer);
	admin.consumes ^= has_consumer && os_dice(4) == 0;
	if (admin.is_recovering || os_now_ns() >= admin.calm_ns)
		return;
	if (admin.blocked == 0)
		admin_block(os_dice(4) == 0
				    ? any_node()
				    : sim_member(sim_current, 0,
						 1 + (unsigned)os_dice(2)));
	else if (os_dice(8) == 0)
		admin_block(0);
}

/* The beginning. */

/* A small disk on a member would only keep the backlog short. */
static void size_disks(void)
{
	static const unsigned members_kib[] = { 1 << 10, 4 << 10, 64 << 10 };
	static const unsigned spares_kib[] = { 64, 128, 256, 64 << 10 };

	for (uint32_t id = 1; id <= sim_current->options.nodes; id++) {
		uint64_t kib = petal_ring_config_member(
				       sim_config(sim_current, 0), id) >= 0
				       ? DRAW(members_kib)
				       : DRAW(spares_kib);

		sim_crowd(sim_current, id, kib << 10);
		sim_tell(sim_current, "* n%u has %" PRIu64 " KiB for packs", id,
			 kib);
	}
}

/* After the first split, all results cross from one shard to the other. */
static void draw_hot_keys(void)
{
	do {
		admin.job_key = 1 + os_dice(SHARD_KEYS);
		admin.result_key = 1 + os_dice(SHARD_KEYS);
	} while ((petal_lane(admin.job_key) < PETAL_LANES / 2) ==
		 (petal_lane(admin.result_key) < PETAL_LANES / 2));
}

static struct program *hire(unsigned place, void (*work)(struct program *p))
{
	struct program *p = cast(place, work, JOBS);

	p->has_actors = work == admin_serve || work == admin_call;
	p->timeout_ns = PETAL_MS(600) << os_dice(4);
	return p;
}

static void begin_calls(unsigned count, uint64_t pause_ns)
{
	struct program *producer = hire(PRODUCER, admin_produce);
	struct program *caller = hire(PRODUCER + 1, admin_call);

	producer->wanted = caller->wanted = count;
	producer->pause_ns = pause_ns;
	caller->pause_ns = 4 * pause_ns;
}

static void begin(uint64_t seed)
{
	const uint64_t bits = petal_test_random(&(uint64_t){ seed });
	struct sim *sim = sim_open(&(struct sim_options){
		.seed = seed,
		.draws_ways = true,
		.nodes = 3 + seed % 2,
		.keeps = bits & 1,
		.spills = true,
		.heartbeat_ns = PETAL_MS(100),
		.member_out_ns = PETAL_S(bits >> 1 & 1 ? 5 : 30),
		.failback_ns = bits >> 2 & 3 ? PETAL_S(2) : 0,
		.journal_bytes = 8u << 20,
		.service = &petald_service });

	actors_mute_log();
	os_latency_ns = PETAL_US(200) << 2 * os_dice(3);
	sim_create(sim, any_node(),
		   &(struct sim_shape){ .data_bytes = 128u << 10,
					.shards = os_dice(4) == 0 ? 2 : 1,
					.is_followed = true });
	/* The operator leaves this ring alone. */
	sim_create(sim, any_node(), &(struct sim_shape){ .is_sparse = true });
	size_disks();
	add_key(true);
	faults_supervise();
	if (os_dice(2) == 0)
		draw_hot_keys();
	begin_calls(UINT_MAX, PETAL_MS(200));
	programs[PRODUCER].burst = (unsigned)os_dice(80);
	hire(WORKER, admin_forward);
	hire(WORKER + 1, admin_forward);
	hire(WORKER + 2, admin_serve);
	hire(CONSUMER, admin_consume);
	sim_run(sim, PETAL_S(1));
	admin_back_up();
}

/* The end. */

static bool have_calls_ended(void)
{
	return programs[PRODUCER].is_ending &&
	       programs[PRODUCER + 1].is_ending &&
	       !program_runs(&programs[PRODUCER]) &&
	       !program_runs(&programs[PRODUCER + 1]);
}

static bool await_results(void)
{
	if (!judge(AWAIT(have_calls_ended(), REST_NS), "stall",
		   "a healthy ring takes no %s",
		   programs[PRODUCER].is_ending ? "asks" : "jobs"))
		return false;
	AWAIT(admin_missing_job() == 0 && admin_missing_timer() < 0,
	      REST_NS + ADMIN_TIMER_NS);
	judge(admin_missing_job() == 0, "lost", "job %u does not arrive",
	      admin_missing_job());
	judge(admin_missing_timer() < 0, "timer",
	      "the timer of actor %d does not fire", admin_missing_timer());
	return true;
}

static void settle(void)
{
	struct program *inspector;

	admin_await(admin_is_open, REST_NS, "stays closed");
	admin_await_moves(REST_NS);
	admin.consumes = true;
	judge(admin_remove_group(REST_NS), "unfollow",
	      "the group cannot be removed");
	if (!await_results())
		return;
	begin_calls(LAST_CALLS, 0);
	if (!await_results())
		return;
	inspector = hire(INSPECTOR, admin_drain);
	judge(AWAIT(inspector->is_ending, REST_NS), "drained",
	      "a queue does not drain");
	admin_await(sim_is_whole, 2 * REST_NS, "does not get three members");
}

void admin_history_run(uint64_t seed, unsigned steps)
{
	begin(seed);
	gap_ns = PETAL_S(2) << os_dice(3);
	admin.calm_ns = PETAL_CLOCK_NEVER;
	sim_after(sim_current, os_dice(gap_ns), disturb, NULL, 0);
	sim_after(sim_current, os_dice(PETAL_S(6)), change_weather, NULL,
		  os_dice(3) == 0);
	do
		admin_deal();
	while (sim_current->steps < steps);
	gap_ns = 0;
	admin_block(0);
	end_faults();
	sim_run(sim_current, LOAD_NS);
	programs[PRODUCER].wanted = programs[PRODUCER + 1].wanted = 0;
	settle();
	met->balanced += sim_marks(sim_current, "balancing moves");
	met->steps += sim_current->steps;
	met->hash ^= petal_kernel_hash(sim_current->kernel);
}
