/* SPDX-License-Identifier: Apache-2.0 */
/*
 * entity - one entity behind a pool of workers that grows
 *
 * The question: what has no state is made faster by more of it, what has one is not. How
 * far do 1 to 64 workers scale, until the one entity behind them has no time left?
 *
 *    orders --> workers, 10 ms each --> commands --> entity, 0.5 ms each --> events
 *                                                                             |
 *                                          this process applies all of them <-+
 *
 * Their work is sleep, as if each had a CPU of its own. In the row `limit` the
 * commands are there already, and nobody works on orders: that is what the others come up
 * to. A row's samples are its legs, each the mean of its commands.
 *
 * After each leg the state that the events lead to here is the entity's own: the program
 * fails if a digest over all that was applied, in this order, is another one.
 *
 * What else can go wrong: a petald does not start; somebody fails, which ends the run with
 * his error; a signal.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <time.h>

#include "actors/entity.h"
#include "actors/projection.h"
#include "actors/worker.h"
#include "bench/method/median.h"
#include "bench/method/nest.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "fabric/program/signals.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/crc32c.h"
#include "shm/error.h"

#define RING "entity"
#define RING_BYTES (UINT64_C(16) << 20)
#define WAIT_NS PETAL_S(60)
#define WORK_NS PETAL_MS(10)
#define DECIDE_NS PETAL_US(500)
#define LOG_MAX PETAL_PROJECTION_LOG_MIN
#define ROWS 8u

enum { ORDERS = 1, COMMANDS, EVENTS, REPLAY }; /* queues */

struct state {
	uint64_t applied;
	uint32_t digest; /* of all events, in their order */
	uint32_t reserved;
};

/* What the entity says of itself, and others of their end. */
struct shared {
	_Atomic uint64_t applied;
	_Atomic uint64_t last_ns;
	_Atomic uint32_t digest;
	_Atomic int err;
};

struct bench {
	struct petal_nest nest;
	struct petal_trio trio;
	struct petal_node node;
	struct petal_ring ring;
	struct petal_projection replay;
	struct state state;
	struct petal_message log[LOG_MAX];
	struct shared *shared;
	unsigned workers;
};

static struct bench bench;

static uint64_t after(uint64_t ns)
{
	return petal_clock_now_ns() + ns;
}

static int find(struct petal_node *node, struct petal_ring *ring)
{
	const char *const dir = bench.trio.dirs[0];

	return petal_ring_find(&dir, 1, RING, after(WAIT_NS), node, ring);
}

static void pause_for(uint64_t ns)
{
	const struct timespec pause = petal_clock_timespec(ns);

	clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
}

/* Workers. */

static int work_on(void *state, const struct petal_message *message,
		   struct petal_outputs *outputs)
{
	(void)state;
	pause_for(WORK_NS);
	return petal_outputs_pass(outputs, COMMANDS, message->bytes,
				  message->length);
}

static void serve_orders(void *arg)
{
	static struct petal_worker worker;
	static struct petal_node node;
	static struct petal_ring ring;
	const struct petal_worker_options options = {
		.port = &petal_ring_port,
		.port_self = &ring,
		.behave = work_on,
		.queue = ORDERS,
		.level = PETAL_LEVEL_MEM2,
		.batch = 1,
		.forward_timeout_ns = WAIT_NS,
		.retry_ns = PETAL_MS(1),
		.outputs_max = 1,
	};
	int err = find(&node, &ring);

	(void)arg;
	if (err == 0)
		err = petal_worker_init(&worker, &options);
	if (err == 0)
		err = petal_worker_run(&worker, NULL, PETAL_CLOCK_NEVER);
	atomic_store(&bench.shared->err, err);
}

/* The entity. */

static void apply(void *self, const void *event, uint32_t length)
{
	struct state *state = self;

	state->applied++;
	state->digest = petal_crc32c(state->digest, event, length);
}

static int decide(void *self, const void *state,
		  const struct petal_message *command,
		  struct petal_outputs *outputs)
{
	(void)self;
	(void)state;
	pause_for(DECIDE_NS);
	return petal_entity_say(outputs, command->bytes, command->length);
}

static int turn(struct petal_entity *entity, const struct state *state)
{
	struct shared *shared = bench.shared;
	int err = petal_entity_turn(entity, after(PETAL_S(1)));

	if (err != 0)
		return err < 0 ? err : 0;
	atomic_store(&shared->last_ns, petal_clock_now_ns());
	atomic_store(&shared->digest, state->digest);
	atomic_store(&shared->applied, state->applied);
	return 0;
}

static void serve_commands(void *arg)
{
	static struct petal_entity entity;
	static struct state state, settled;
	static struct petal_node node;
	static struct petal_ring ring;
	static uint64_t memory[512];
	const struct petal_entity_options options = {
		.port = &petal_ring_port,
		.port_self = &ring,
		.decide = decide,
		.apply = apply,
		.state = &state,
		.settled = &settled,
		.state_bytes = sizeof(state),
		.commands = COMMANDS,
		.events = EVENTS,
		.level = PETAL_LEVEL_MEM2,
		.batch = 32,
		.snapshot_events = 200,
		.refresh_ns = PETAL_S(1),
		.forward_timeout_ns = WAIT_NS,
		.retry_ns = PETAL_MS(1),
		.outputs_max = 1,
		.output_bytes_max = 64,
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};
	int err = find(&node, &ring);

	(void)arg;
	if (err == 0)
		err = petal_entity_init(&entity, &options);
	while (err == 0)
		err = turn(&entity, &state);
	atomic_store(&bench.shared->err, err);
}

/* Beginning. */

static int make_ring(void)
{
	static const struct petal_node_queue queues[] = {
		{ "orders", 16384, PETAL_S(60), 0, 0 },
		{ "commands", 16384, PETAL_S(60), 0, 0 },
		{ "events", PETAL_ENTITY_LOG_MAX, PETAL_S(60), 0, 0 },
		{ "replay", LOG_MAX, PETAL_S(3600), 0, EVENTS },
	};
	struct petal_node node;
	int err = petal_node_attach(bench.trio.dirs[0], &node);

	if (err < 0)
		return err;
	err = petal_ring_create(&node, RING, RING_BYTES, queues, REPLAY);
	petal_node_detach(&node);
	return err;
}

/* The petalds start, and meet. */
static int start_trio(void)
{
	uint64_t end_ns = after(WAIT_NS);
	char words[160] = "";
	int err = petal_trio_start(&bench.trio, &bench.nest);

	while (err == 0 && make_ring() < 0) {
		pause_for(PETAL_MS(10));
		err = petal_trio_words(&bench.trio, words, sizeof(words));
		if (err == 0 && petal_nest_stopped())
			err = -EINTR;
		if (err == 0 && petal_clock_now_ns() > end_ns)
			err = -ETIMEDOUT;
	}
	if (*words != '\0')
		fprintf(stderr, "entity: %s\n", words);
	return err < 0 ? err : petal_steady_await(&bench.trio, RING);
}

static int start(const struct petal_options *options)
{
	const struct petal_projection_options replay = {
		.port = &petal_ring_port,
		.port_self = &bench.ring,
		.queue = REPLAY,
		.apply = apply,
		.state = &bench.state,
		.state_bytes = sizeof(bench.state),
		.log_max = LOG_MAX,
		.log = bench.log,
		.keep_bytes = RING_BYTES / 16,
		.forward_timeout_ns = WAIT_NS,
	};
	int err = petal_nest_open(&bench.nest, options->dir);

	bench.shared = mmap(NULL, sizeof(*bench.shared), PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (err == 0 && bench.shared == MAP_FAILED)
		err = -errno;
	if (err == 0)
		err = start_trio();
	if (err == 0)
		err = petal_nest_fork(&bench.nest, serve_commands, NULL);
	if (err == 0)
		err = find(&bench.node, &bench.ring);
	return err == 0 ? petal_projection_init(&bench.replay, &replay) : err;
}

/* Legs. */

static int put(uint32_t queue, uint64_t count)
{
	struct petal_ring_ticket ticket;
	int err = 0;

	for (uint64_t i = 0; err == 0 && i < count; i++) {
		uint64_t order = bench.state.applied + i;

		err = petal_ring_publish_until(&bench.ring, queue, &order,
					       sizeof(order), after(WAIT_NS),
					       &ticket);
	}
	return err;
}

/* Until the entity, and we, have applied so many. */
static int replay(uint64_t applied)
{
	const struct shared *shared = bench.shared;
	uint64_t end_ns = after(WAIT_NS);
	int err = 0;

	while (err >= 0 && (bench.state.applied < applied ||
			    atomic_load(&shared->applied) < applied)) {
		err = petal_projection_turn(&bench.replay, after(PETAL_MS(10)));
		if (err >= 0)
			err = atomic_load(&shared->err);
		if (petal_nest_stopped())
			err = -EINTR;
		if (petal_clock_now_ns() > end_ns)
			err = -ETIMEDOUT;
	}
	if (err >= 0 && (bench.state.applied != applied ||
			 bench.state.digest != atomic_load(&shared->digest)))
		err = -PETAL_EDATALOSS;
	return err < 0 ? err : 0;
}

/* Of as many as the workers can do in the time of a leg. */
static int run_leg(uint64_t leg_ns, uint64_t *ret_ns)
{
	uint64_t begin_ns = petal_clock_now_ns();
	uint64_t count = bench.workers > 0 ? bench.workers * leg_ns / WORK_NS
					   : leg_ns / DECIDE_NS;
	int err = put(bench.workers > 0 ? ORDERS : COMMANDS, count);

	if (err == 0)
		err = replay(bench.state.applied + count);
	*ret_ns = (atomic_load(&bench.shared->last_ns) - begin_ns) / count;
	return err;
}

static int grow(unsigned workers)
{
	int err = 0;

	for (; err == 0 && bench.workers < workers; bench.workers++)
		err = petal_nest_fork(&bench.nest, serve_orders, NULL);
	return err;
}

/* The first leg is not counted: it finds processes that are not there yet. */
static int measure(const struct petal_options *options, struct petal_row *row)
{
	struct petal_histogram samples;
	uint64_t ns, cpu_ns, before;
	int err = run_leg(options->leg_ns, &ns);

	petal_histogram_init(&samples);
	before = bench.state.applied;
	cpu_ns = petal_nest_cpu_ns(&bench.nest, 0, bench.nest.count);
	for (unsigned i = 0; err == 0 && i < options->rounds; i++) {
		err = run_leg(options->leg_ns, &ns);
		petal_histogram_record(&samples, ns);
	}
	if (err < 0)
		return err;
	cpu_ns = petal_nest_cpu_ns(&bench.nest, 0, bench.nest.count) - cpu_ns;
	petal_row_take(row, &samples);
	row->rounds = options->rounds;
	row->msgs_per_s = 1e9 / (double)row->p50_ns;
	row->cpu_ns_per_msg =
		(double)cpu_ns / (double)(bench.state.applied - before);
	return 0;
}

/* @limit: the rate without workers, of the row that is the first */
static int run_row(struct petal_row_sink *sink,
		   const struct petal_options *options, unsigned workers,
		   double *limit)
{
	struct petal_row row;
	char words[160];
	int err = grow(workers);

	petal_row_init(&row, "entity");
	row.question = workers > 0 ? "pool" : "limit";
	row.impl = "entity";
	row.level = petal_level_name(PETAL_LEVEL_MEM2);
	row.bytes = sizeof(uint64_t);
	row.producers = workers;
	if (err == 0)
		err = measure(options, &row);
	if (err < 0)
		return err;
	if (workers == 0)
		*limit = row.msgs_per_s;
	snprintf(words, sizeof(words),
		 "%.0f %% of the limit; after %" PRIu64
		 " events both digests are %08" PRIx32,
		 100 * row.msgs_per_s / *limit, bench.state.applied,
		 bench.state.digest);
	row.note = words;
	return petal_row_print(sink, &row);
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	static const unsigned workers[ROWS] = { 0, 1, 2, 4, 8, 16, 32, 64 };
	double limit = 0;
	int err = start(options);

	for (unsigned i = 0; err == 0 && i < ROWS; i++) {
		if (i == 0 || petal_options_want(options->only, "pool"))
			err = run_row(sink, options, workers[i], &limit);
	}
	petal_nest_close(&bench.nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 5,
		.quick_rounds = 1,
		.rounds_help = "legs for each number of workers",
		.stores = true,
	};

	petal_signals_reset();
	return petal_options_main("entity", &form, argc, argv, run);
}
