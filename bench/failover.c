/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failover - time without service after kill -9 of a primary
 *
 * The question: how long does a producer, whose ring's primary is killed, wait
 * for the next acknowledgement? Three petald on the loopback, one ring, one
 * producer with 64 records under way and one taker (succession.h), nobody bound
 * to a CPU. And what does a cluster cost while nothing happens, and how long
 * does a daemon take to come back?
 *
 * The happy path: the three stand idle for a while (row idle); a backup is killed and started,
 * again and again, without load, first with its memory gone (row restart), then with its memory
 * kept (row rejoin). Then, at each level and under load: kill the primary; wait for the next
 * acknowledgement; start the killed one; wait until each member holds everything, all are
 * connected, and all know who leads the registry. A kill is of the row that it belongs to, known
 * before. Where a row has its kills and the other one needs some, the ring is given up for one that
 * is made where its primary is the registry's leader, or is not.
 *
 * With --bytes N it asks only whether the time grows with the ring's size. The rows primary and
 * leader are measured at mem2 with a ring of 16 MiB, and then with one of N bytes. The notes of the
 * second ring have the ratio of the medians. About a thousand records wait in both rings; with
 * --case full, a quarter of each ring is waiting records.
 *
 * With --case slow it asks what a slow backup costs, which gets 1 ms of each 100 ms by SIGSTOP and
 * SIGCONT. The rate counts from 3 s after that fault on. The floor is the rate while that backup is
 * killed. The speed of a disk drifts, so each such rate lies between two of the floor.
 *
 * A kill waits until each node has the memory of the next epoch ready, or says that it lacks it.
 *
 * What can go wrong: a petald does not come back or nobody follows, which ends
 * the run with its last words; something acknowledged is missing, twice or out
 * of order, which is in the rows and makes the program fail; a signal.
 */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "bench/method/median.h"
#include "bench/method/nest.h"
#include "bench/method/options.h"
#include "bench/method/ratios.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "bench/succession.h"
#include "fabric/program/signals.h"
#include "fabric/log/log.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/histogram.h"

#define RING "bench"
#define RING_BYTES (UINT64_C(1) << 20)
#define SMALL_BYTES (UINT64_C(16) << 20)
#define READY_NS PETAL_S(30)
#define LOOK_NS PETAL_MS(1)
#define IDLE_NS PETAL_S(10)
#define IDLE_QUICK_NS PETAL_S(2)
#define TICK_NS PETAL_MS(5)
#define TICKS 400u

#define KEEP_MS 3000u /* longer than a petald needs to be back */

#define SLOW_SETTLE_NS PETAL_S(3)
#define SLOW_MEASURE_NS PETAL_S(3)
#define SLOW_ROUNDS_MAX 5u
#define OFF_SETTLE_NS PETAL_MS(500)

enum kind { PRIMARY, LEADER, RESTART, REJOIN, KINDS };

static const char *const kind_names[KINDS] = { "primary", "leader", "restart",
					       "rejoin" };

struct row {
	struct petal_histogram samples;
	unsigned ticks[TICKS];
	bool wanted;
};

struct failover {
	struct petal_options options;
	struct petal_row_sink sink;
	struct petal_nest nest;
	struct petal_trio trio;
	struct petal_succession succession;
	struct row rows[KINDS];
	enum petal_level level;
	uint64_t ring_bytes;
	uint64_t small_ns[KINDS]; /* medians with SMALL_BYTES; 0: not measured */
	char journal_bytes[24];
	uint64_t acknowledged, unknown, found, again; /* of rings given up */
	unsigned rings;
	char words[160];
};

/* What the petald say. */

struct view {
	uint32_t primary; /* 0: not open, or somebody is not whole */
	uint32_t leader;  /* 0: they do not agree */
};

static uint32_t number_of(const json_t *object, const char *key)
{
	return (uint32_t)json_integer_value(json_object_get(object, key));
}

enum {
	CONNECTED = 1, /* to all other members */
	WHOLE = 2,     /* and their primary, and each holds everything */
	SETTLED = 4,   /* it makes no memory for the next epoch at the moment */
};

static bool says(const json_t *object, const char *key, const char *word)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text && strcmp(text, word) == 0;
}

static bool is_state(const json_t *member, const char *state)
{
	return says(member, "state", state);
}

static int look_at(struct petal_node *node)
{
	json_t *answer = NULL, *ring, *member;
	unsigned in = 0, away = 0;
	bool is_settled;
	size_t i;

	if (petal_ring_list(node, &answer) < 0)
		return 0;
	ring = json_array_get(json_object_get(answer, "rings"), 0);
	is_settled = ring && !says(ring, "next_memory", "coming");
	json_array_foreach (json_object_get(ring, "members"), i, member) {
		in += is_state(member, "in") || is_state(member, "self");
		away += is_state(member, "away");
	}
	if (!says(ring, "role", "primary"))
		in = 0;
	json_decref(answer);
	return (away == 0 ? CONNECTED : 0) | (in == PETAL_TRIO ? WHOLE : 0) |
	       (is_settled ? SETTLED : 0);
}

static uint32_t leader_of(struct petal_node *node)
{
	json_t *status = NULL;
	uint32_t leader;

	if (petal_node_status(node, &status) < 0)
		return 0;
	leader = number_of(json_object_get(status, "registry"), "leader");
	json_decref(status);
	return leader;
}

static struct view look(const struct failover *run)
{
	struct view view = { 0 };

	for (unsigned i = 0; i < PETAL_TRIO; i++) {
		struct petal_node node;
		uint32_t leader;
		int seen;

		if (petal_node_attach(run->trio.dirs[i], &node) < 0)
			return (struct view){ 0 };
		seen = look_at(&node);
		leader = leader_of(&node);
		petal_node_detach(&node);
		if ((seen & CONNECTED) == 0 || (seen & SETTLED) == 0 ||
		    leader == 0 || (i > 0 && leader != view.leader))
			return (struct view){ 0 };
		if (seen & WHOLE)
			view.primary = i + 1;
		view.leader = leader;
	}
	return view;
}

static int pause_for(struct failover *run, uint64_t ns)
{
	struct timespec pause = petal_clock_timespec(ns);
	int err = petal_trio_words(&run->trio, run->words, sizeof(run->words));

	if (err < 0)
		return err;
	clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
	return petal_nest_stopped() ? -EINTR : 0;
}

static int await_whole(struct failover *run, struct view *ret_view)
{
	uint64_t end_ns = petal_clock_now_ns() + READY_NS;
	struct view view;
	int err = 0;

	while (err == 0) {
		view = look(run);
		if (view.primary != 0)
			break;
		err = petal_clock_now_ns() > end_ns
			      ? -ETIMEDOUT
			      : pause_for(run, 5 * LOOK_NS);
	}
	if (err == 0)
		*ret_view = view;
	return err;
}

static void note(struct failover *run, enum kind kind, uint64_t took_ns)
{
	uint64_t tick = took_ns / TICK_NS;

	petal_histogram_record(&run->rows[kind].samples, took_ns);
	run->rows[kind].ticks[tick < TICKS ? tick : TICKS - 1]++;
}

/* Idle and restart. */

static int make_ring(const struct failover *run, uint32_t node)
{
	return petal_succession_make_sized(run->trio.dirs[node - 1], RING,
					   run->ring_bytes);
}

/* Makes the ring at node 1, as soon as the nodes allow that. */
static int await_ring(struct failover *run)
{
	uint64_t end_ns = petal_clock_now_ns() + READY_NS;
	struct view view;
	int err = 0;

	while (err == 0) {
		err = make_ring(run, 1);
		if (err == 0 || err == -EEXIST)
			return await_whole(run, &view);
		err = petal_clock_now_ns() > end_ns
			      ? err
			      : pause_for(run, 20 * LOOK_NS);
	}
	return err;
}

static int start_ring(struct failover *run)
{
	int err = petal_trio_start(&run->trio, &run->nest);

	if (err == 0)
		err = await_ring(run);
	return err < 0 ? err : petal_steady_check_way(&run->trio);
}

static int print_idle(struct failover *run)
{
	uint64_t idle_ns = run->options.quick ? IDLE_QUICK_NS : IDLE_NS;
	uint64_t start_ns = petal_clock_now_ns(), cpu_ns;
	struct petal_row row;
	double share;
	char words[160];
	int err = 0;

	cpu_ns = petal_nest_cpu_ns(&run->nest, run->trio.first, PETAL_TRIO);
	while (err == 0 && petal_clock_now_ns() < start_ns + idle_ns)
		err = pause_for(run, idle_ns / 4);
	cpu_ns = petal_nest_cpu_ns(&run->nest, run->trio.first, PETAL_TRIO) -
		 cpu_ns;
	idle_ns = petal_clock_now_ns() - start_ns;
	share = (double)cpu_ns / (double)idle_ns / PETAL_TRIO;
	snprintf(words, sizeof(words),
		 "%.2f %% of a CPU per petald, with a ring, over %.1f s; "
		 "cpu/msg: per petald and second",
		 share * 100, (double)idle_ns / 1e9);
	petal_row_init(&row, "failover");
	row.question = "idle";
	row.impl = "petal";
	row.n = PETAL_TRIO;
	row.rounds = 1;
	row.producers = row.consumers = row.window = 0;
	row.cpu_ns_per_msg = share * 1e9;
	row.note = words;
	return err == 0 ? petal_row_print(&run->sink, &row) : err;
}

/* Node 1 is the primary: it made the ring, and nobody killed it yet. */
static int restart_one(struct failover *run, enum kind kind, uint32_t node)
{
	uint64_t start_ns, end_ns = petal_clock_now_ns() + READY_NS;
	struct petal_node primary;
	struct view view;
	int err;

	petal_trio_kill(&run->trio, node);
	start_ns = petal_clock_now_ns();
	err = petal_trio_restart(&run->trio, node);
	if (err == 0)
		err = petal_node_attach(run->trio.dirs[0], &primary);
	if (err < 0)
		return err;
	while (err == 0 && (look_at(&primary) & WHOLE) == 0) {
		err = petal_clock_now_ns() > end_ns ? -ETIMEDOUT
						    : pause_for(run, LOOK_NS);
	}
	note(run, kind, petal_clock_now_ns() - start_ns);
	petal_node_detach(&primary);
	return err == 0 ? await_whole(run, &view) : err;
}

/* Kills. */

static bool is_full(const struct failover *run, enum kind kind)
{
	return !run->rows[kind].wanted ||
	       run->rows[kind].samples.count >= run->options.rounds;
}

static int begin(struct failover *run)
{
	const char *dirs[PETAL_TRIO];

	for (unsigned i = 0; i < PETAL_TRIO; i++)
		dirs[i] = run->trio.dirs[i];
	run->rings++;
	return petal_succession_open(&run->succession, dirs, PETAL_TRIO, RING,
				     run->level, true, NULL);
}

/* All that was acknowledged is there, once and in order, or it fails. */
static int finish(struct failover *run)
{
	int err = petal_succession_close(&run->succession);

	run->acknowledged += run->succession.acknowledged;
	run->unknown += run->succession.counts.unknown;
	run->found += run->succession.counts.found;
	run->again += run->succession.counts.again;
	if (err < 0)
		snprintf(run->words, sizeof(run->words),
			 "%s; %" PRIu64 " missing, %" PRIu64 " twice, %" PRIu64
			 " out of order",
			 run->succession.what ? run->succession.what
					      : "some records are missing, or "
						"came twice",
			 run->succession.missing, run->succession.counts.twice,
			 run->succession.misplaced);
	return err;
}

static int delete_ring(struct failover *run, uint32_t at)
{
	struct petal_node node;
	int err = petal_node_attach(run->trio.dirs[at - 1], &node);

	if (err < 0)
		return err;
	err = petal_ring_discard(&node, RING);
	petal_node_detach(&node);
	return err;
}

static int remake_ring(struct failover *run, uint32_t at)
{
	int err = delete_ring(run, at);

	return err < 0 ? err : make_ring(run, at);
}

/* Another ring, whose primary leads the registry if this one's does not. */
static int move_ring(struct failover *run, const struct view *view)
{
	uint32_t to = view->primary == view->leader
			      ? view->primary % PETAL_TRIO + 1
			      : view->leader;
	int err = finish(run);

	if (err == 0)
		err = remake_ring(run, to);
	return err < 0 ? err : begin(run);
}

static int kill_primary(struct failover *run, const struct view *view)
{
	enum kind kind = view->primary == view->leader ? LEADER : PRIMARY;
	uint64_t at_ns = petal_clock_now_ns(), took_ns;
	uint32_t node;
	int err;

	petal_trio_kill(&run->trio, view->primary);
	petal_succession_killed(&run->succession, at_ns);
	err = petal_succession_await(&run->succession, at_ns + READY_NS,
				     &took_ns, &node);
	if (err < 0)
		return err;
	note(run, kind, took_ns);
	return petal_trio_restart(&run->trio, view->primary);
}

/* Lets as many records wait as the comparison of sizes needs. */
static int await_backlog(struct failover *run)
{
	uint64_t record_bytes =
		PETAL_RECORD_DURABLE_BYTES + PETAL_SUCCESSION_BYTES;
	uint64_t backlog = run->options.question != NULL
				   ? run->ring_bytes / 4 / record_bytes
				   : 1;
	uint64_t end_ns = petal_clock_now_ns() + 4 * READY_NS;
	int err = 0;

	while (err == 0 && !petal_succession_pace(&run->succession, backlog))
		err = petal_clock_now_ns() > end_ns ? -ETIMEDOUT
						    : pause_for(run, LOOK_NS);
	return err;
}

static int kill_one(struct failover *run)
{
	struct view view;
	int err = run->options.bytes != 0 ? await_backlog(run) : 0;

	if (err == 0)
		err = await_whole(run, &view);
	if (err < 0)
		return err;
	return is_full(run, view.primary == view.leader ? LEADER : PRIMARY)
		       ? move_ring(run, &view)
		       : kill_primary(run, &view);
}

/* Rows. */

static void describe(const struct failover *run, char *words, size_t size)
{
	snprintf(words, size,
		 "%" PRIu64 " acknowledged records, each found once and in "
		 "order; %" PRIu64 " with an unknown outcome: %" PRIu64
		 " found, %" PRIu64 " sent again; for both rows, on %u rings",
		 run->acknowledged, run->unknown, run->found, run->again,
		 run->rings);
}

/* Adds the ring's size to a row's name, and the ratio to its note. */
static void compare(struct failover *run, enum kind kind, struct petal_row *row)
{
	static char name[32], note[400];
	uint64_t median_ns =
		petal_histogram_quantile(&run->rows[kind].samples, 500000);

	snprintf(name, sizeof(name), "%s-%" PRIu64 "M", kind_names[kind],
		 run->ring_bytes >> 20);
	row->question = name;
	if (run->small_ns[kind] == 0) {
		run->small_ns[kind] = median_ns;
		return;
	}
	snprintf(note, sizeof(note),
		 "p50 is %.2f times that of %" PRIu64 "M; %s",
		 (double)median_ns / (double)run->small_ns[kind],
		 SMALL_BYTES >> 20, row->note);
	row->note = note;
}

static int print_row(struct failover *run, enum kind kind, const char *level,
		     const char *words)
{
	struct petal_row row;
	int err;

	if (!run->rows[kind].wanted)
		return 0;
	petal_row_init(&row, "failover");
	row.question = kind_names[kind];
	row.impl = "petal";
	row.level = level;
	row.bytes = kind >= RESTART ? 0 : PETAL_SUCCESSION_BYTES;
	row.window = kind >= RESTART ? 0 : PETAL_SUCCESSION_WINDOW;
	row.rounds = (unsigned)run->rows[kind].samples.count;
	row.note = words;
	if (run->options.bytes != 0)
		compare(run, kind, &row);
	petal_row_take(&row, &run->rows[kind].samples);
	err = petal_row_print(&run->sink, &row);
	if (err == 0)
		err = petal_row_ticks_print(&run->sink, &row,
					    run->rows[kind].ticks, TICKS,
					    TICK_NS);
	return err;
}

static void clear_rows(struct failover *run)
{
	for (unsigned kind = 0; kind < KINDS; kind++) {
		memset(run->rows[kind].ticks, 0, sizeof(run->rows[kind].ticks));
		petal_histogram_init(&run->rows[kind].samples);
		run->rows[kind].wanted =
			petal_options_want(run->options.only, kind_names[kind]);
	}
	run->acknowledged = run->unknown = run->found = run->again = 0;
	run->rings = 0;
}

static int run_restarts(struct failover *run, enum kind kind, const char *words)
{
	int err = 0;

	clear_rows(run);
	if (!run->rows[kind].wanted)
		return 0;
	for (unsigned i = 0; i < run->options.rounds && err == 0; i++)
		err = restart_one(run, kind, 2 + i % 2);
	return err < 0 ? err : print_row(run, kind, "none", words);
}

/* The backups are started anew for it, which is in no row. */
static int keep_memory(struct failover *run, unsigned ms)
{
	int err = petal_trio_keep(&run->trio, ms);

	for (uint32_t node = 2; node <= PETAL_TRIO && err == 0; node++)
		err = restart_one(run, RESTART, node);
	return err;
}

static int run_both_restarts(struct failover *run)
{
	int err =
		run_restarts(run, RESTART,
			     "from exec to a member that holds everything "
			     "and has its vote; kill -9 of a backup, no load; "
			     "its memory is read back from its journal");

	if (err < 0 || !petal_options_want(run->options.only, "rejoin"))
		return err;
	err = keep_memory(run, KEEP_MS);
	if (err == 0)
		err = run_restarts(run, REJOIN,
				   "the same, but its memory was kept "
				   "(keep_memory_ms)");
	return err < 0 ? err : keep_memory(run, 0);
}

static int run_level(struct failover *run, enum petal_level level)
{
	char words[320];
	int err;

	clear_rows(run);
	if (!run->rows[PRIMARY].wanted && !run->rows[LEADER].wanted)
		return 0;
	run->level = level;
	err = begin(run);
	while (err == 0 && !(is_full(run, PRIMARY) && is_full(run, LEADER)))
		err = kill_one(run);
	if (err == 0)
		err = finish(run);
	else if (run->succession.what && !*run->words)
		snprintf(run->words, sizeof(run->words), "%s",
			 run->succession.what);
	describe(run, words, sizeof(words));
	for (enum kind kind = PRIMARY; kind <= LEADER && err == 0; kind++)
		err = print_row(run, kind, petal_level_name(level), words);
	return err;
}

/* A slow backup. */

/* Lets some time pass, in which the process @slow hardly runs; 0: none is slow. */
static int throttle(pid_t slow, uint64_t for_ns)
{
	const struct timespec stopped = petal_clock_timespec(PETAL_MS(99));
	const struct timespec running = petal_clock_timespec(PETAL_MS(1));
	uint64_t end_ns = petal_clock_now_ns() + for_ns;

	while (!petal_nest_stopped() && petal_clock_now_ns() < end_ns) {
		if (slow != 0)
			kill(slow, SIGSTOP);
		clock_nanosleep(CLOCK_MONOTONIC, 0, &stopped, NULL);
		if (slow != 0)
			kill(slow, SIGCONT);
		clock_nanosleep(CLOCK_MONOTONIC, 0, &running, NULL);
	}
	return petal_nest_stopped() ? -EINTR : 0;
}

/* An unpaced producer outruns the taker. The rate would then be that of a backlog that spills. */
static int begin_paced(struct failover *run)
{
	int err = begin(run);

	if (err == 0)
		petal_succession_pace(&run->succession, 1);
	return err;
}

/* The time for a record, after @settle_ns. */
static int measure_time(struct failover *run, pid_t slow, uint64_t settle_ns,
			double *ret_ns)
{
	int err = throttle(slow, settle_ns);
	uint64_t first = run->succession.book->first;
	uint64_t start_ns = petal_clock_now_ns();

	if (err == 0)
		err = throttle(slow, SLOW_MEASURE_NS);
	if (err == 0)
		*ret_ns = (double)(petal_clock_now_ns() - start_ns) /
			  (double)MAX(run->succession.book->first - first, 1);
	return err;
}

/*
 * The same while the bad backup is killed, which ends the load. That backup then returns to a new
 * ring, because the old one may have detached it. Node 1 is the primary of both.
 */
static int measure_floor(struct failover *run, double *ret_ns)
{
	int err;

	petal_trio_kill(&run->trio, PETAL_TRIO);
	err = measure_time(run, 0, OFF_SETTLE_NS, ret_ns);
	if (err == 0)
		err = finish(run);
	if (err == 0)
		err = delete_ring(run, 1);
	if (err == 0)
		err = petal_trio_restart(&run->trio, PETAL_TRIO);
	return err < 0 ? err : await_ring(run);
}

/* @floor_ns: that of the last round, and afterwards that of this one. */
static int compare_rates(struct failover *run, struct petal_ratios *ratios,
			 double *floor_ns, double *ret_rate)
{
	pid_t slow = run->nest.children[run->trio.first + PETAL_TRIO - 1];
	double before_ns = *floor_ns, slow_ns;
	int err = begin_paced(run);

	if (err == 0)
		err = measure_time(run, slow, SLOW_SETTLE_NS, &slow_ns);
	if (err == 0)
		err = measure_floor(run, floor_ns);
	if (err < 0)
		return err;
	petal_ratios_add(ratios, slow_ns, before_ns, *floor_ns);
	*ret_rate = 1e9 / slow_ns;
	return 0;
}

static int run_slow(struct failover *run, enum petal_level level)
{
	unsigned rounds = MIN(run->options.rounds, SLOW_ROUNDS_MAX);
	char words[160] = "a backup runs for 1 ms in 100 ms; from 3 s to 6 s "
			  "after the fault; floor: that backup is killed";
	double rates[SLOW_ROUNDS_MAX], floor_ns = 0;
	struct petal_ratios ratios;
	struct petal_row row;
	int err = petal_ratios_init(&ratios, rounds);

	run->level = level;
	if (err == 0)
		err = begin_paced(run);
	if (err == 0)
		err = measure_floor(run, &floor_ns);
	for (unsigned i = 0; err == 0 && i < rounds; i++)
		err = compare_rates(run, &ratios, &floor_ns, &rates[i]);
	if (err == 0) {
		petal_ratios_note(&ratios, false, words, sizeof(words));
		petal_row_init(&row, "failover");
		row.question = "slow";
		row.impl = "petal";
		row.level = petal_level_name(level);
		row.bytes = PETAL_SUCCESSION_BYTES;
		row.window = PETAL_SUCCESSION_WINDOW;
		row.n = row.rounds = rounds;
		row.msgs_per_s = petal_median(rates, rounds);
		row.floor_ratio = petal_ratios_median(&ratios);
		row.note = words;
		err = petal_row_print(&run->sink, &row);
	}
	petal_ratios_fini(&ratios);
	return err;
}

static int run_sizes(struct failover *run)
{
	struct view view;
	int err;

	/* A ring may have half of the journal. */
	snprintf(run->journal_bytes, sizeof(run->journal_bytes), "%" PRIu64 "M",
		 (2 * run->options.bytes >> 20) + 64);
	run->trio.journal_bytes = run->journal_bytes;
	run->ring_bytes = SMALL_BYTES;
	err = start_ring(run);
	if (err == 0)
		err = run_level(run, PETAL_LEVEL_MEM2);
	if (err == 0)
		err = await_whole(run, &view);
	run->ring_bytes = run->options.bytes;
	if (err == 0)
		err = remake_ring(run, view.primary);
	return err < 0 ? err : run_level(run, PETAL_LEVEL_MEM2);
}

static int run_all(struct failover *run)
{
	int err = petal_nest_open(&run->nest, run->options.dir);

	if (err == 0 && run->options.bytes != 0)
		return run_sizes(run);
	run->ring_bytes = RING_BYTES;
	if (err == 0)
		err = start_ring(run);
	if (err == 0 && run->options.question != NULL) {
		err = run_slow(run, PETAL_LEVEL_MEM2);
		return err < 0 ? err : run_slow(run, PETAL_LEVEL_DISK2);
	}
	if (err == 0 && petal_options_want(run->options.only, "idle"))
		err = print_idle(run);
	if (err == 0)
		err = run_both_restarts(run);
	if (err == 0)
		err = run_level(run, PETAL_LEVEL_MEM2);
	if (err == 0)
		err = run_level(run, PETAL_LEVEL_DISK2);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.bytes_max = PETAL_LOG_DATA_BYTES_MAX,
		.bytes_help =
			"compare a ring of so many bytes with one of 16 MiB",
		.rounds = 100,
		.quick_rounds = 4,
		.rounds_help = "kills in each row",
		.stores = true,
		.cases = true,
	};
	static struct failover run;
	int err;

	petal_signals_reset();
	err = petal_options_parse(&form, argc, argv, &run.options);
	if (err != 0)
		return err > 0 ? 0 : 2;
	if (run.options.bytes != 0 &&
	    (run.options.bytes < RING_BYTES ||
	     (run.options.bytes & (run.options.bytes - 1)) != 0)) {
		fprintf(stderr,
			"failover: --bytes is %" PRIu64 ", expected a power of "
			"two from 1048576 on, such as 536870912\n",
			run.options.bytes);
		return 2;
	}
	if (run.options.question != NULL &&
	    strcmp(run.options.question,
		   run.options.bytes == 0 ? "slow" : "full") != 0) {
		fprintf(stderr,
			"failover: --case is '%s', expected 'slow', or 'full' "
			"together with --bytes\n",
			run.options.question);
		return 2;
	}
	run.sink = (struct petal_row_sink){ stdout, run.options.json, false };
	err = petal_row_machine_print(&run.sink);
	if (err == 0)
		err = run_all(&run);
	if (err < 0 && !petal_nest_stopped())
		fprintf(stderr, "failover: %s%s%s\n", run.words,
			*run.words ? ": " : "", petal_strerror(err));
	petal_nest_close(&run.nest);
	return err < 0 ? 1 : 0;
}
