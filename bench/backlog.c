/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backlog - what a backlog on disk costs, with three nodes and messages of 1 KiB
 *
 *    rates     fill a queue without consumers, and then drain it. The floor is put, take and
 *              acknowledge together, without a backlog. Our client uses a front with TLS, and has
 *              64 messages in a call. JetStream does not flush before it confirms, so it stands
 *              beside mem2. RabbitMQ does, and stands beside disk2
 *    beside    p99 of single puts at disk2: alone, beside a queue that is busy in memory, and
 *              beside one that spills. Both neighbours run at their full speed. As a control, two
 *              threads only spin, which shows what busy CPUs do to this machine's disk
 *    depth     memory, failover, restart and a new member: see backlog_depth.c
 *    delayed   the same with delayed messages, first without keys and then with a key each
 *    history   read a history again, beside cat of its files: see backlog_history.c
 *    retries   a backlog in which each message fails: see backlog_retries.c
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/backlog_petal.h"
#include "bench/method/note.h"
#include "bench/porch.h"
#include "fabric/program/signals.h"
#include "shm/error.h"

#define DEPTHS_MAX 8u
#define NUMBER_MAX UINT64_C(1000000000)

enum { FILL_MIB, DEPTH_MIB, DELAYED, LEG_MS, EXTRAS };

static const struct petal_options_extra extras[] = {
	[FILL_MIB] = { "fill-mib", "N",
		       "backlog of a round of rates (default 200; quick 50)" },
	[DEPTH_MIB] = { "depth-mib", "N,...",
			"backlogs of depth (default 200,2048; quick 200)" },
	[DELAYED] = { "delayed", "N",
		      "delayed messages (default 10000000; quick 100000)" },
	[LEG_MS] = { "leg-ms", "N",
		     "length of a leg of beside (default 3000; quick 1000)" },
	{ 0 },
};

static const char *const defaults[2][EXTRAS] = {
	{ "200", "200,2048", "10000000", "3000" },
	{ "50", "200", "100000", "1000" },
};

static const char *given[PETAL_OPTIONS_EXTRAS_MAX];
static uint64_t numbers[EXTRAS][DEPTHS_MAX];
static unsigned depth_count;
static struct petal_nest nest;

/* Rates. */

enum { FILL, DRAIN, STEPS };

static const char *const steps[STEPS] = { "fill", "drain" };

/* One of our levels, and the peer that promises about as much. */
static struct match {
	enum petal_level level;
	struct backlog_peer *peer;
	bool has_peer;
	struct backlog_series memory, ours[STEPS], theirs[STEPS];
} matches[] = {
	{ .level = PETAL_LEVEL_MEM2, .peer = &backlog_nats },
	{ .level = PETAL_LEVEL_DISK2, .peer = &backlog_rabbit },
};

#define MATCHES (sizeof(matches) / sizeof(matches[0]))

static void add_rate(struct backlog_series *rates, uint64_t count,
		     uint64_t start_ns)
{
	backlog_add(rates, (double)count * 1e9 /
				   (double)(petal_clock_now_ns() - start_ns));
}

static int time_pump(struct backlog_user *user, uint64_t puts, uint64_t takes,
		     struct backlog_series *rates)
{
	uint64_t start_ns = petal_clock_now_ns();
	int err = backlog_pump(user, puts, takes);

	add_rate(rates, puts != 0 ? puts : takes, start_ns);
	return err;
}

static void note_fault(struct trial_system *system, int err)
{
	system->fault = err;
	if (err == -ENOENT && system->package != NULL)
		snprintf(system->reason, sizeof(system->reason),
			 "%s is not installed; ./dev bench --peers installs it",
			 system->package);
	else if (err < 0 && system->reason[0] == '\0')
		snprintf(system->reason, sizeof(system->reason), "%s",
			 petal_strerror(err));
}

static int run_match(struct match *match, struct backlog_user *user,
		     uint64_t count)
{
	struct backlog_peer *peer = match->peer;
	int err;

	user->level = match->level;
	err = time_pump(user, count, count, &match->memory);
	if (err == 0)
		err = time_pump(user, count, 0, &match->ours[FILL]);
	if (err == 0)
		err = time_pump(user, 0, count, &match->ours[DRAIN]);
	for (unsigned step = 0; err == 0 && step < STEPS && match->has_peer &&
				peer->system.fault == 0;
	     step++) {
		uint64_t start_ns = petal_clock_now_ns();

		note_fault(&peer->system,
			   (step == FILL ? peer->fill : peer->drain)(count));
		add_rate(&match->theirs[step], count, start_ns);
	}
	return err;
}

static struct petal_row rate_row(const struct match *match,
				 const char *question, const char *impl,
				 const struct backlog_series *rates,
				 const char *note)
{
	struct petal_row row =
		backlog_row(question, impl, match->level, rates->count, note);

	row.window = BACKLOG_WINDOW;
	row.msgs_per_s = backlog_median(rates);
	if (rates->count > 0)
		row.floor_ratio =
			backlog_median(&match->memory) / row.msgs_per_s;
	return row;
}

static int print_peer(struct petal_row_sink *sink, const struct match *match,
		      unsigned step)
{
	static const struct backlog_series none;
	const struct trial_system *system = &match->peer->system;
	char note[320] = "";
	struct petal_row row = rate_row(
		match, steps[step], system->impl,
		system->fault < 0 ? &none : &match->theirs[step], note);

	if (system->fault < 0)
		snprintf(note, sizeof(note), "%s: %s",
			 match->theirs[FILL].count > 0 ? "failed" : "not run",
			 system->reason);
	else
		snprintf(note, sizeof(note), "%s", system->remark);
	row.peer = true;
	row.version = system->version;
	return petal_row_print(sink, &row);
}

static int print_match(struct petal_row_sink *sink, const struct match *match)
{
	struct petal_row row =
		rate_row(match, "memory", "petal", &match->memory,
			 "put, take and acknowledge, without a backlog");
	int err;

	row.floor = true;
	err = petal_row_print(sink, &row);
	for (unsigned step = 0; step < STEPS && err == 0; step++) {
		char note[160] = "";

		row = rate_row(match, steps[step], "petal", &match->ours[step],
			       note);
		backlog_compare(&match->ours[step], &match->memory,
				"the rate in memory", note, sizeof(note));
		if (match->peer->system.fault == 0)
			backlog_compare(&match->ours[step],
					&match->theirs[step], "the peer's rate",
					note, sizeof(note));
		err = petal_row_print(sink, &row);
		if (err == 0 && match->has_peer)
			err = print_peer(sink, match, step);
	}
	return err;
}

static int measure_rates(struct petal_row_sink *sink,
			 const struct petal_options *options)
{
	static struct porch porch = { .trio.name = "rates-" };
	uint64_t count = numbers[FILL_MIB][0] * BACKLOG_PER_MIB;
	struct backlog_user user = { 0 };
	char words[256] = "";
	int err = porch_start(&porch, &nest, words, sizeof(words));

	if (words[0] != '\0')
		fprintf(stderr, "backlog: %s\n", words);
	if (err == 0)
		err = backlog_spill(&porch.trio, true);
	if (err == 0)
		err = porch_client(&porch,
				   petal_clock_now_ns() + BACKLOG_PATIENCE_NS,
				   &user.client);
	/* Ours always runs, because it is the measure. */
	petal_options_want(options->only, "petal");
	for (unsigned i = 0; i < MATCHES && err == 0; i++) {
		struct trial_system *system = &matches[i].peer->system;

		petal_note_progress("backlog: %s", system->impl);
		matches[i].has_peer =
			petal_options_want(options->only, system->impl);
		if (matches[i].has_peer)
			note_fault(system, system->open(system, &nest));
	}
	/* The first laps touch the ring's pages. */
	if (err == 0)
		err = backlog_pump(&user, 16 * BACKLOG_PER_MIB,
				   16 * BACKLOG_PER_MIB);
	for (unsigned i = 0; i < options->rounds * MATCHES && err == 0; i++) {
		petal_note_progress("backlog: rates, round %zu",
				    i / MATCHES + 1);
		err = run_match(&matches[i % MATCHES], &user, count);
	}
	petal_note_progress_end();
	for (unsigned i = 0; i < MATCHES; i++) {
		struct trial_system *system = &matches[i].peer->system;

		if (err == 0)
			err = print_match(sink, &matches[i]);
		if (matches[i].has_peer && system->close != NULL)
			system->close(system);
	}
	petal_client_close(user.client);
	return err;
}

/* A queue beside another one. */

enum { ALONE, SPINS, BUSY, SPILLS, LEGS };

static struct leg {
	const char *name;
	struct backlog_user user; /* ALONE: of the queue that is measured */
	struct petal_histogram all;
	struct backlog_series p99s;
	atomic_bool is_over;
	int err;
} legs[LEGS] = { { .name = "alone" },
		 { .name = "spins" },
		 { .name = "busy" },
		 { .name = "spills" } };

static void *spin(void *arg)
{
	const struct leg *leg = arg;

	while (!atomic_load(&leg->is_over))
		continue;
	return NULL;
}

static void *run_neighbour(void *arg)
{
	struct leg *leg = arg;
	const uint64_t count = 8 * BACKLOG_PER_MIB;

	while (leg->err == 0 && !atomic_load(&leg->is_over))
		leg->err = backlog_pump(&leg->user, count,
					leg == &legs[BUSY] ? count : 0);
	return NULL;
}

/* Nobody takes the messages, so they expire. */
static int time_puts(struct leg *leg)
{
	static const uint8_t payload[BACKLOG_BYTES];
	static struct petal_histogram round;
	const struct petal_output output = { .queue = 1,
					     .length = BACKLOG_BYTES,
					     .bytes = payload,
					     .expires_ns = PETAL_MS(50) };
	uint64_t now_ns = petal_clock_now_ns(),
		 end_ns = now_ns + PETAL_MS(numbers[LEG_MS][0]);
	struct petal_row row = { 0 };
	int err;

	petal_histogram_init(&round);
	do {
		struct petal_client_call call = {
			.size = sizeof(call),
			.verb = PETAL_CLIENT_FORWARD,
			.level = PETAL_LEVEL_DISK2,
			.deadline_ns = end_ns + BACKLOG_PATIENCE_NS,
			.outputs = &output,
			.output_count = 1,
		};
		uint64_t start_ns;

		poll(NULL, 0, 1);
		start_ns = petal_clock_now_ns();
		err = petal_nest_stopped()
			      ? -EINTR
			      : petal_client_run(legs[ALONE].user.client,
						 &call);
		now_ns = petal_clock_now_ns();
		petal_histogram_record(&round, now_ns - start_ns);
		petal_histogram_record(&leg->all, now_ns - start_ns);
	} while (err == 0 && now_ns < end_ns);
	petal_row_take(&row, &round);
	backlog_add(&leg->p99s, (double)row.p99_ns);
	return err;
}

static int run_leg(struct leg *leg)
{
	bool spins = leg == &legs[SPINS];
	pthread_t threads[2];
	unsigned count = 0;
	int err = 0;

	if (leg == &legs[ALONE])
		return time_puts(leg);
	atomic_store(&leg->is_over, false);
	while (err == 0 && count < (spins ? 2 : 1)) {
		err = -pthread_create(&threads[count], NULL,
				      spins ? spin : run_neighbour, leg);
		count += err == 0;
	}
	if (err == 0)
		err = time_puts(leg);
	atomic_store(&leg->is_over, true);
	while (count > 0)
		pthread_join(threads[--count], NULL);
	/* The next round begins when the last packs are written. */
	poll(NULL, 0, 200);
	return err < 0 ? err : leg->err;
}

static int measure_beside(struct petal_row_sink *sink,
			  const struct petal_options *options)
{
	static struct petal_trio trio = { .name = "beside-" };
	int err = petal_trio_start(&trio, &nest);

	if (err == 0)
		err = backlog_spill(&trio, true);
	for (unsigned i = 0; i < LEGS && err == 0; i++) {
		petal_histogram_init(&legs[i].all);
		err = backlog_create(&trio, legs[i].name, &legs[i].user.client);
	}
	for (unsigned i = 0; i < options->rounds * LEGS && err == 0; i++) {
		petal_note_progress("backlog: beside, round %u", i / LEGS + 1);
		err = run_leg(&legs[i % LEGS]);
	}
	petal_note_progress_end();
	for (unsigned i = 0; i < LEGS; i++) {
		char note[96] = "";
		struct petal_row row = backlog_row("beside", legs[i].name,
						   PETAL_LEVEL_DISK2,
						   options->rounds, note);

		petal_client_close(legs[i].user.client);
		if (err < 0)
			continue;
		petal_row_take(&row, &legs[i].all);
		row.floor = i == ALONE;
		if (i != ALONE)
			backlog_compare(&legs[i].p99s, &legs[ALONE].p99s,
					"the p99 alone", note, sizeof(note));
		err = petal_row_print(sink, &row);
	}
	return err;
}

/* The command line. */

static bool read_numbers(unsigned extra, bool is_quick)
{
	const char *text = given[extra] != NULL ? given[extra]
						: defaults[is_quick][extra],
		   *at = text;
	unsigned most = extra == DEPTH_MIB ? DEPTHS_MAX : 1, count = 0;
	char *end;

	while (count < most && *at >= '1' && *at <= '9' &&
	       (numbers[extra][count++] = strtoull(at, &end, 10)) <=
		       NUMBER_MAX) {
		if (extra == DEPTH_MIB)
			depth_count = count;
		if (*end == '\0')
			return true;
		if (*end != ',')
			break;
		at = end + 1;
	}
	fprintf(stderr,
		"backlog: --%s is '%s', expected %s from 1 to %" PRIu64 "\n",
		extras[extra].name, text,
		most > 1 ? "up to 8 numbers" : "a number", NUMBER_MAX);
	return false;
}

static bool wants(const struct petal_options *options, const char *name)
{
	return options->question == NULL ||
	       strcmp(options->question, name) == 0;
}

static int in_nest(int (*measure)(struct petal_row_sink *sink,
				  const struct petal_options *options),
		   struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	err = measure(sink, options);
	petal_nest_close(&nest);
	return err;
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	bool has_depth = wants(options, "depth"),
	     has_delays = wants(options, "delayed");
	int err = 0;

	for (unsigned i = 0; i < EXTRAS; i++) {
		if (!read_numbers(i, options->quick))
			exit(2);
	}
	if (!has_depth && !has_delays && !wants(options, "rates") &&
	    !wants(options, "beside") && !wants(options, "history") &&
	    !wants(options, "retries")) {
		fprintf(stderr,
			"backlog: --case is '%s', "
			"expected rates, beside, history, retries, depth or delayed\n",
			options->question);
		exit(2);
	}
	if (wants(options, "rates"))
		err = in_nest(measure_rates, sink, options);
	if (err == 0 && wants(options, "beside"))
		err = in_nest(measure_beside, sink, options);
	if (err == 0 && wants(options, "history"))
		err = backlog_history(sink, options, numbers[FILL_MIB][0]);
	if (err == 0 && wants(options, "retries"))
		err = backlog_retries(sink, options, numbers[FILL_MIB][0]);
	if (err == 0 && (has_depth || has_delays))
		err = backlog_depths(sink, options, numbers[DEPTH_MIB],
				     has_depth ? depth_count : 0,
				     has_delays ? numbers[DELAYED][0] : 0);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 5,
		.quick_rounds = 3,
		.stores = true,
		.cases = true,
		.cases_help =
			"only rates, beside, history, retries, depth or delayed",
		.extras = extras,
		.extra_values = given,
	};

	petal_signals_reset();
	return petal_options_main("backlog", &form, argc, argv, run);
}
