/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What can go wrong: a peer is not installed or does not start, which is a row
 * that says why; somebody breaks on the way, which is in his rows and makes
 * the program fail at the end; a signal, which ends all of it. The nest ends
 * what was started, whatever happens.
 */
#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <time.h>

#include "bench/method/limit.h"
#include "bench/method/median.h"
#include "bench/method/nest.h"
#include "bench/method/note.h"
#include "bench/method/options.h"
#include "bench/method/ratios.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/trial.h"
#include "fabric/program/signals.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/histogram.h"

#define BYTES 256u
#define BYTES_MAX (UINT64_C(16) << 10)
#define TMPFS 0x01021994
#define EXT4 0xef53
#define NOTE_BYTES 1024u
#define BUSY_LOOPS 2u

/* What one leg gave. */
struct score {
	double p50_ns;
	double p99_ns;
	double rate;
};

struct entry {
	struct petal_histogram *total;
	struct petal_ratios ratios;
	double *p50_ns; /* by round */
	double *p99_ns;
	double *rate;
	unsigned rounds;
	uint64_t records;
	uint64_t cpu_ns;
	struct petal_energy energy;
};

struct run {
	const struct trial *trial;
	struct trial_leg legs[TRIAL_LEGS_MAX];
	unsigned leg_count;
	struct petal_options options;
	struct petal_row_sink sink;
	struct petal_nest nest;
	struct petal_histogram *scratch;
	struct petal_limit *limit;
	struct entry entries[TRIAL_SYSTEMS_MAX][TRIAL_LEGS_MAX];
	uint64_t sequence;
	const char *filesystem;
	cpu_set_t allowed;
	bool is_pinned;
	unsigned loops; /* busy ones, which are the first processes of the nest */
};

static struct trial_system *system_of(const struct run *run, unsigned s)
{
	return run->trial->systems[s];
}

static const struct petal_trio *trio_of(const struct run *run,
					const struct trial_system *system)
{
	for (unsigned i = 0; i < system->count; i++)
		if (run->nest.trios[system->first + i])
			return run->nest.trios[system->first + i];
	return NULL;
}

/* A leg. */

static int end_leg(const struct run *run, struct trial_system *system)
{
	const struct petal_trio *trio = trio_of(run, system);
	int err = trio ? petal_steady_check_way(trio) : 0;

	if (system->rest)
		system->rest(system);
	return err;
}

static uint64_t cpu_ns(const struct run *run, const struct trial_system *system)
{
	struct timespec own;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &own);
	return PETAL_S(own.tv_sec) + (uint64_t)own.tv_nsec +
	       petal_nest_cpu_ns(&run->nest, system->first, system->count) +
	       (system->more_cpu_ns ? system->more_cpu_ns(system) : 0);
}

static void sleep_until(uint64_t at_ns)
{
	const struct timespec at = petal_clock_timespec(at_ns);

	clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL);
}

struct course {
	struct trial_system *system;
	unsigned window;
	uint64_t pause_ns;
	uint64_t stamps[TRIAL_WINDOW_MAX];
	uint64_t posted;
	uint64_t answered;
};

static int post_one(struct run *run, struct course *course, uint64_t stamp_ns)
{
	course->stamps[course->posted++ % course->window] = stamp_ns;
	return course->system->post(course->system, ++run->sequence);
}

static int post_some(struct run *run, struct course *course, unsigned count)
{
	int err = course->system->tidy ? course->system->tidy(course->system)
				       : 0;

	if (course->pause_ns)
		sleep_until(petal_clock_now_ns() + course->pause_ns);
	for (unsigned i = 0; i < count && err == 0; i++)
		err = post_one(run, course, petal_clock_now_ns());
	return err;
}

/* Returns how many were answered; -errno. */
static int await_some(struct course *course, unsigned least,
		      struct petal_histogram *samples)
{
	int got = course->system->await(course->system, least);
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t left = course->posted - course->answered;

	/* A device takes whole batches. */
	if (got > 0 && (uint64_t)got > left)
		got = (int)left;
	for (int i = 0; i < got; i++) {
		uint64_t *stamp =
			&course->stamps[course->answered++ % course->window];

		if (samples)
			petal_histogram_record(samples, now_ns - *stamp);
	}
	return petal_nest_stopped() ? -EINTR : got;
}

/*
 * The first eighth only warms up. Whoever has answers for half of the window
 * goes on: waking a source for each of 256 would measure the scheduler.
 */
static int run_course(struct run *run, struct course *course, uint64_t leg_ns,
		      double *ret_rate)
{
	uint64_t start_ns = petal_clock_now_ns(), warm_ns = 0, now_ns = 0;
	unsigned least = course->window > 1 ? course->window / 2 : 1;
	uint64_t counted = 0;
	int err = post_some(run, course, course->window), got = 0;

	while (err == 0) {
		got = await_some(course, least, warm_ns ? run->scratch : NULL);
		if (got < 0)
			return got;
		now_ns = petal_clock_now_ns();
		if (warm_ns)
			counted += (uint64_t)got;
		else if (now_ns - start_ns > leg_ns / 8)
			warm_ns = now_ns;
		if (now_ns - start_ns > leg_ns && counted > 0)
			break;
		err = post_some(run, course, (unsigned)got);
	}
	if (err < 0)
		return err;
	*ret_rate = (double)counted * 1e9 / (double)(now_ns - warm_ns);
	while (course->answered < course->posted && got >= 0)
		got = await_some(course,
				 (unsigned)(course->posted - course->answered),
				 NULL);
	return got < 0 ? got : 0;
}

static int run_leg(struct run *run, unsigned s, unsigned l,
		   struct score *ret_score)
{
	struct trial_system *system = system_of(run, s);
	struct entry *entry = &run->entries[s][l];
	struct course course = { .system = system,
				 .window = run->legs[l].window,
				 .pause_ns = run->legs[l].pause_ns };
	uint64_t leg_ns = run->options.leg_ns / (s == 0 ? 2 : 1);
	uint64_t before_ns, before_uj;
	int err = system->begin(system, &run->legs[l]);

	petal_histogram_init(run->scratch);
	before_uj = petal_machine_energy_uj();
	before_ns = cpu_ns(run, system);
	if (err == 0)
		err = run_course(run, &course, leg_ns, &ret_score->rate);
	if (err == 0 && system->end)
		err = system->end(system);
	if (err < 0)
		return err;
	entry->cpu_ns += cpu_ns(run, system) - before_ns;
	entry->records += course.answered;
	petal_energy_add(&entry->energy, before_uj, course.answered);
	petal_histogram_merge(entry->total, run->scratch);
	ret_score->p50_ns = (double)petal_histogram_quantile(
		run->scratch, PETAL_HISTOGRAM_P50);
	ret_score->p99_ns = (double)petal_histogram_quantile(
		run->scratch, PETAL_HISTOGRAM_P99);
	return end_leg(run, system);
}

/* A search. */

struct search {
	struct run *run;
	struct trial_system *system;
	unsigned window;
};

/* What is due by now, as far as the window allows. */
static int post_due(struct run *run, struct course *course, uint64_t start_ns,
		    double every_ns, uint64_t end_ns, uint64_t *ret_due_ns)
{
	uint64_t now_ns = petal_clock_now_ns(), due_ns;
	int err = 0;

	for (;;) {
		due_ns = start_ns +
			 (uint64_t)((double)course->posted * every_ns);
		if (err < 0 || due_ns > now_ns || due_ns >= end_ns ||
		    course->posted - course->answered == course->window)
			break;
		err = post_one(run, course, due_ns);
	}
	*ret_due_ns = due_ns;
	return err;
}

/* The first eighth only warms up. */
static int run_due(void *arg, double rate, struct petal_histogram *samples)
{
	struct search *search = arg;
	struct run *run = search->run;
	struct course course = { .system = search->system,
				 .window = search->window };
	uint64_t start_ns = petal_clock_now_ns(), due_ns = start_ns;
	uint64_t end_ns = start_ns + run->options.leg_ns;
	uint64_t warm_ns = start_ns + run->options.leg_ns / 8;
	int err = 0;

	while (err >= 0) {
		unsigned left;

		err = post_due(run, &course, start_ns, 1e9 / rate, end_ns,
			       &due_ns);
		left = (unsigned)(course.posted - course.answered);
		if (left == 0 && due_ns >= end_ns)
			break;
		if (err == 0 && left == 0)
			sleep_until(due_ns);
		else if (err == 0)
			err = await_some(&course, (left + 1) / 2,
					 petal_clock_has_come(warm_ns) ? samples
								       : NULL);
	}
	return err < 0 ? err : 0;
}

/* The peak is what a full window gives, in the same round. */
static int run_search(struct run *run, unsigned s, unsigned l)
{
	struct trial_system *system = system_of(run, s);
	const struct trial_leg *leg = &run->legs[l];
	struct search search = { run, system, leg->window };
	struct course course = { .system = system, .window = leg->window };
	struct entry *entry = &run->entries[s][l];
	uint64_t before_ns, sequence = run->sequence;
	double peak;
	int err = system->begin(system, leg);

	run->limit->rate = 0;
	before_ns = cpu_ns(run, system);
	if (err == 0)
		err = run_course(run, &course, run->options.leg_ns, &peak);
	if (err == 0)
		err = petal_limit_find(run->limit, leg->p99_ns, peak, run_due,
				       &search);
	if (err == 0 && system->end)
		err = system->end(system);
	if (err < 0)
		return err;
	entry->cpu_ns += cpu_ns(run, system) - before_ns;
	entry->records += run->sequence - sequence;
	entry->rate[entry->rounds++] = run->limit->rate;
	if (run->limit->rate > 0)
		petal_histogram_merge(entry->total, &run->limit->samples);
	return end_leg(run, system);
}

/* A round. */

static bool is_in(const struct run *run, unsigned s, unsigned l)
{
	const struct trial_system *system = system_of(run, s);

	if (run->legs[l].bytes > BYTES_MAX ? !system->large
					   : system->only_large)
		return false;
	if (system->window && system->window != run->legs[l].window)
		return false;
	if (system->bytes && system->bytes != run->legs[l].bytes)
		return false;
	return (system->levels >> run->legs[l].level & 1) != 0;
}

/* The first system is the measure of the others, so it always runs. */
static bool is_wanted(const struct run *run, unsigned s)
{
	return s == 0 || system_of(run, s)->floor ||
	       petal_options_want(run->options.only, system_of(run, s)->impl);
}

/* What is compared: the time of one, or the time that each of many takes. */
static double cost_ns(const struct trial_leg *leg, const struct score *score)
{
	return leg->window == 1 ? score->p50_ns : 1e9 / score->rate;
}

static void add_round(struct run *run, unsigned s, unsigned l,
		      const struct score *score, double before_ns,
		      double after_ns)
{
	struct entry *entry = &run->entries[s][l];

	entry->p50_ns[entry->rounds] = score->p50_ns;
	entry->p99_ns[entry->rounds] = score->p99_ns;
	entry->rate[entry->rounds++] = score->rate;
	petal_ratios_add(&entry->ratios, cost_ns(&run->legs[l], score),
			 before_ns, after_ns);
}

/* Rates under a bound are compared by who reads them. */
static int run_searches(struct run *run, unsigned l)
{
	for (unsigned s = 0; s < run->trial->system_count; s++) {
		struct trial_system *system = system_of(run, s);

		if (system->fault || !is_in(run, s, l) || !is_wanted(run, s))
			continue;
		system->fault = run_search(run, s, l);
		if (petal_nest_stopped())
			return -EINTR;
	}
	return system_of(run, 0)->fault;
}

static int run_turn(struct run *run, unsigned l)
{
	struct score floor, score;
	int err = run_leg(run, 0, l, &floor);

	for (unsigned s = 1; s < run->trial->system_count && err == 0; s++) {
		struct trial_system *system = system_of(run, s);
		double before_ns = cost_ns(&run->legs[l], &floor);

		if (system->fault || !is_in(run, s, l) || !is_wanted(run, s))
			continue;
		system->fault = run_leg(run, s, l, &score);
		err = petal_nest_stopped() ? -EINTR
					   : run_leg(run, 0, l, &floor);
		if (err == 0 && system->fault == 0)
			add_round(run, s, l, &score, before_ns,
				  cost_ns(&run->legs[l], &floor));
	}
	if (err == 0)
		add_round(run, 0, l, &floor, cost_ns(&run->legs[l], &floor),
			  cost_ns(&run->legs[l], &floor));
	return err;
}

static int bind_to(const struct run *run, pid_t pid, unsigned turn)
{
	unsigned left = turn % (unsigned)CPU_COUNT(&run->allowed);
	cpu_set_t set = run->allowed;
	int cpu = 0;

	while (!CPU_ISSET(cpu, &run->allowed) || left-- > 0)
		cpu++;
	if (run->is_pinned) {
		CPU_ZERO(&set);
		CPU_SET(cpu, &set);
	}
	return sched_setaffinity(pid, sizeof(set), &set) == 0 ? 0 : -errno;
}

/* Threads beside the first one stay free. */
static int bind_all(struct run *run)
{
	int err = bind_to(run, 0, 0);

	for (unsigned s = 0; s < run->trial->system_count; s++) {
		const struct trial_system *system = system_of(run, s);

		for (unsigned i = 0; i < system->count && err == 0; i++)
			err = bind_to(run,
				      run->nest.children[system->first + i],
				      1 + i);
	}
	return err;
}

static int run_placed(struct run *run, unsigned l)
{
	const struct trial_leg *leg = &run->legs[l];
	int err = 0;

	for (unsigned i = 0; i < run->loops; i++)
		kill(run->nest.children[i],
		     leg->is_crowded ? SIGCONT : SIGSTOP);
	if (run->is_pinned != leg->is_pinned) {
		run->is_pinned = leg->is_pinned;
		err = bind_all(run);
	}
	if (err < 0)
		return err;
	return leg->p99_ns ? run_searches(run, l) : run_turn(run, l);
}

static int run_rounds(struct run *run)
{
	int err = 0;

	for (unsigned round = 0; round < run->options.rounds && err == 0;
	     round++) {
		petal_note_progress("%s: round %u of %u", run->trial->bench,
				    round + 1, run->options.rounds);
		for (unsigned l = 0; l < run->leg_count && err == 0; l++)
			err = run_placed(run, l);
	}
	petal_note_progress_end();
	return err;
}

/* The rows. */

/* Notes ours over theirs: the median and the range of the rounds. */
static void write_ratio(const char *what, const double *ours,
			const double *theirs, unsigned rounds, char *note)
{
	double ratios[PETAL_OPTIONS_ROUNDS_MAX], median;
	int digits;

	for (unsigned i = 0; i < rounds; i++)
		ratios[i] = ours[i] / theirs[i];
	/* This call also sorts them. */
	median = petal_median(ratios, rounds);
	digits = median < 0.1 ? 3 : 2;
	petal_note_add(note, NOTE_BYTES, " %s x %.*f (%.*f to %.*f)", what,
		       digits, median, digits, ratios[0], digits,
		       ratios[rounds - 1]);
}

static double p99_ns(const struct entry *entry)
{
	return (double)petal_histogram_quantile(entry->total,
						PETAL_HISTOGRAM_P99);
}

static void write_against(const struct run *run, unsigned s, unsigned l,
			  unsigned other, unsigned its_l, char *note)
{
	const struct entry *ours = &run->entries[s][l];
	const struct entry *theirs = &run->entries[other][its_l];
	unsigned rounds = ours->rounds < theirs->rounds ? ours->rounds
							: theirs->rounds;

	if (rounds == 0)
		return;
	petal_note_add(note, NOTE_BYTES,
		       "; against %s%s%s:", system_of(run, other)->impl,
		       its_l == l ? "" : " in ",
		       its_l == l ? "" : run->legs[its_l].question);
	if (run->legs[l].window > 1) {
		write_ratio("rate", ours->rate, theirs->rate, rounds, note);
		return;
	}
	write_ratio("p50", ours->p50_ns, theirs->p50_ns, rounds, note);
	petal_note_add(note, NOTE_BYTES, ", p99 x %.2f",
		       p99_ns(ours) / p99_ns(theirs));
}

static void write_comparisons(const struct run *run, unsigned s, unsigned l,
			      char *note)
{
	const struct entry *entry = &run->entries[s][l];
	const char *beside = run->legs[l].beside;

	if (run->legs[l].window == 1) {
		petal_note_add(note, NOTE_BYTES, "; against its median:");
		write_ratio("p99", entry->p99_ns, entry->p50_ns, entry->rounds,
			    note);
	}
	for (unsigned o = 0; o < run->trial->system_count; o++) {
		const struct trial_system *other = system_of(run, o);

		if (o != s &&
		    (other->peer || other == system_of(run, s)->twin ||
		     (other->floor && o > 0 && !other->spin)))
			write_against(run, s, l, o, l, note);
		for (unsigned k = 0; beside && (o == s || other->peer) && k < l;
		     k++)
			if (strcmp(run->legs[k].question, beside) == 0 &&
			    run->legs[k].level == run->legs[l].level)
				write_against(run, s, l, o, k, note);
	}
}

static unsigned count_kept(const struct entry *entry)
{
	unsigned kept = 0;

	for (unsigned i = 0; i < entry->rounds; i++)
		kept += entry->rate[i] > 0;
	return kept;
}

static void write_note(struct run *run, unsigned s, unsigned l, char *note)
{
	struct trial_system *system = system_of(run, s);
	struct entry *entry = &run->entries[s][l];

	snprintf(note, NOTE_BYTES, "%s", system->remark);
	if ((run->trial->stores >> run->legs[l].level & 1) != 0)
		petal_note_add(note, NOTE_BYTES, "; on %s", run->filesystem);
	if (run->legs[l].p99_ns) {
		petal_note_add(
			note, NOTE_BYTES,
			"; the highest rate within this limit; there was one in "
			"%u of %u rounds",
			count_kept(entry), entry->rounds);
	} else if (s > 0) {
		petal_ratios_note(&entry->ratios, false, note, NOTE_BYTES);
		petal_note_add(note, NOTE_BYTES, "; p99 x %.2f",
			       p99_ns(entry) / p99_ns(&run->entries[0][l]));
	}
	if (system->ours && !run->legs[l].p99_ns)
		write_comparisons(run, s, l, note);
	if (system->tell)
		system->tell(system, &run->legs[l], note + strlen(note),
			     NOTE_BYTES - strlen(note));
	if (system->fault)
		petal_note_add(note, NOTE_BYTES, "; failed: %s",
			       petal_strerror(system->fault));
}

static int print_entry(struct run *run, unsigned s, unsigned l)
{
	struct trial_system *system = system_of(run, s);
	struct entry *entry = &run->entries[s][l];
	const struct petal_trio *trio = trio_of(run, system);
	double rates[PETAL_OPTIONS_ROUNDS_MAX];
	unsigned rounds = entry->rounds;
	struct petal_row row;
	char note[NOTE_BYTES];

	petal_row_init(&row, run->trial->bench);
	row.question = run->legs[l].question;
	row.impl = system->impl;
	row.peer = system->peer;
	row.floor = system->floor;
	row.wait = system->spin ? "spin" : "sleep";
	row.level = run->trial->levels[run->legs[l].level];
	row.way = trio ? petal_trio_way(trio) : NULL;
	row.version = system->version;
	row.bytes = run->legs[l].bytes;
	row.window = run->legs[l].window;
	row.consumers = run->trial->consumers;
	row.rounds = rounds;
	row.note = note;
	if (rounds == 0) {
		snprintf(note, sizeof(note), "not run: %s",
			 system->reason[0] ? system->reason
					   : petal_strerror(system->fault));
		return petal_row_print(&run->sink, &row);
	}
	write_note(run, s, l, note);
	/* The notes of later rows need the rounds in their order. */
	memcpy(rates, entry->rate, rounds * sizeof(*rates));
	row.msgs_per_s = petal_median(rates, rounds);
	if (row.msgs_per_s > 0)
		petal_row_take(&row, entry->total);
	row.cpu_ns_per_msg = (double)entry->cpu_ns / (double)entry->records;
	row.energy_nj_per_msg = petal_energy_nj(&entry->energy);
	row.floor_ratio = petal_ratios_median(&entry->ratios);
	return petal_row_print(&run->sink, &row);
}

static int print_leg(struct run *run, unsigned l)
{
	int err = print_entry(run, 0, l);

	for (unsigned s = 1; s < run->trial->system_count && err == 0; s++)
		if (is_in(run, s, l) && is_wanted(run, s))
			err = print_entry(run, s, l);
	return err;
}

static int print_all(struct run *run)
{
	int fault = 0, err = 0;

	for (unsigned l = 0; l < run->leg_count && err == 0; l++)
		err = print_leg(run, l);
	/* Never having run is an answer; breaking on the way is not. */
	for (unsigned s = 0; s < run->trial->system_count; s++)
		if (system_of(run, s)->fault && !system_of(run, s)->reason[0])
			fault = system_of(run, s)->fault;
	return err < 0 ? err : fault;
}

/* Setting up and tearing down. */

static int open_entry(struct entry *entry, unsigned rounds)
{
	int err = petal_ratios_init(&entry->ratios, rounds);

	entry->total = malloc(sizeof(*entry->total));
	entry->p50_ns = calloc(rounds, sizeof(double));
	entry->p99_ns = calloc(rounds, sizeof(double));
	entry->rate = calloc(rounds, sizeof(double));
	if (err < 0 || !entry->total || !entry->p50_ns || !entry->p99_ns ||
	    !entry->rate)
		return -ENOMEM;
	petal_histogram_init(entry->total);
	return 0;
}

static void close_entry(struct entry *entry)
{
	petal_ratios_fini(&entry->ratios);
	free(entry->total);
	free(entry->p50_ns);
	free(entry->p99_ns);
	free(entry->rate);
}

/* The floor and ours must start; a peer need not. */
static int open_system(struct run *run, unsigned s)
{
	struct trial_system *system = system_of(run, s);
	unsigned first = run->nest.count;

	if (!is_wanted(run, s))
		return 0;
	petal_note_progress("%s: %s", run->trial->bench, system->impl);
	system->fault = system->open(system, &run->nest);
	if (system->fault == -ENOENT && system->package)
		snprintf(system->reason, sizeof(system->reason),
			 "%s is not in PATH; ./dev bench --peers installs the "
			 "peers that Debian has",
			 system->package);
	else if (system->fault < 0 && !system->reason[0])
		snprintf(system->reason, sizeof(system->reason),
			 "did not start: %s", petal_strerror(system->fault));
	if (system->count == 0) {
		system->first = first;
		system->count = run->nest.count - first;
	}
	if (system->fault == 0 && system->rest)
		system->rest(system);
	if (petal_nest_stopped())
		return -EINTR;
	if (system->fault < 0 && (s == 0 || system->ours)) {
		fprintf(stderr, "%s: %s: %s\n", run->trial->bench, system->impl,
			system->reason);
		return system->fault;
	}
	return 0;
}

static const char *name_filesystem(const char *dir)
{
	struct statfs fs;

	if (statfs(dir, &fs) != 0)
		return "?";
	return fs.f_type == TMPFS  ? "tmpfs"
	       : fs.f_type == EXT4 ? "ext4"
				   : "another file system";
}

static void loop_busily(void *unused)
{
	(void)unused;
	for (;;)
		continue;
}

static int start_loops(struct run *run)
{
	int err = 0;

	for (unsigned l = 0; l < run->leg_count; l++) {
		while (err == 0 && run->legs[l].is_crowded &&
		       run->loops < BUSY_LOOPS) {
			err = petal_nest_fork(&run->nest, loop_busily, NULL);
			if (err == 0)
				kill(run->nest.children[run->loops++], SIGSTOP);
		}
	}
	return err;
}

static int open_all(struct run *run)
{
	int err = petal_nest_open(&run->nest, run->options.dir);

	if (err < 0) {
		fprintf(stderr, "%s: cannot make a directory in '%s': %s\n",
			run->trial->bench,
			run->options.dir ? run->options.dir : "TMPDIR",
			petal_strerror(err));
		return err;
	}
	run->filesystem = name_filesystem(run->nest.dir);
	run->scratch = malloc(sizeof(*run->scratch));
	run->limit = calloc(1, sizeof(*run->limit));
	if (!run->scratch || !run->limit)
		return -ENOMEM;
	if (sched_getaffinity(0, sizeof(run->allowed), &run->allowed) != 0)
		return -errno;
	err = start_loops(run);
	for (unsigned s = 0; s < run->trial->system_count; s++)
		for (unsigned l = 0; l < run->leg_count && err == 0; l++)
			err = open_entry(&run->entries[s][l],
					 run->options.rounds);
	/* Our own parts are forked before anything starts threads. */
	for (unsigned s = 0; s < run->trial->system_count && err == 0; s++)
		if (system_of(run, s)->floor)
			err = open_system(run, s);
	for (unsigned s = 0; s < run->trial->system_count && err == 0; s++)
		if (!system_of(run, s)->floor)
			err = open_system(run, s);
	petal_note_progress_end();
	return err;
}

static void close_all(struct run *run)
{
	for (unsigned s = 0; s < run->trial->system_count; s++)
		if (system_of(run, s)->close)
			system_of(run, s)->close(system_of(run, s));
	for (unsigned s = 0; s < run->trial->system_count; s++)
		for (unsigned l = 0; l < run->leg_count; l++)
			close_entry(&run->entries[s][l]);
	free(run->scratch);
	free(run->limit);
	petal_nest_close(&run->nest);
}

/* Returns a bit for each leg that the name means: CASE, or CASE:LEVEL. */
static uint32_t legs_named(const struct trial *trial, const char *name,
			   size_t length)
{
	uint32_t legs = 0;

	for (unsigned l = 0; l < trial->leg_count; l++) {
		const struct trial_leg *leg = &trial->legs[l];
		char full[64];

		snprintf(full, sizeof(full), "%s:%s", leg->question,
			 trial->levels[leg->level]);
		if ((length == strlen(full) ||
		     length == strlen(leg->question)) &&
		    strncmp(name, full, length) == 0)
			legs |= 1u << l;
	}
	return legs;
}

/* --case has names with commas between them. */
static int choose_legs(struct run *run)
{
	const char *name = run->options.question;
	const struct trial *trial = run->trial;
	uint32_t chosen = name ? 0 : UINT32_MAX;

	while (name) {
		size_t length = strcspn(name, ",");
		uint32_t legs = legs_named(trial, name, length);

		if (legs == 0) {
			fprintf(stderr,
				"%s: there is no case '%.*s', expected a name from "
				"the column \"case\", such as %s\n",
				trial->bench, (int)length, name,
				trial->legs[0].question);
			return -EINVAL;
		}
		chosen |= legs;
		name = name[length] ? name + length + 1 : NULL;
	}
	for (unsigned l = 0; l < trial->leg_count; l++) {
		struct trial_leg *leg = &run->legs[run->leg_count];

		if ((chosen >> l & 1) == 0)
			continue;
		*leg = trial->legs[l];
		leg->is_pinned |= trial->binds;
		if (leg->bytes == 0)
			leg->bytes = run->options.bytes ? run->options.bytes
							: BYTES;
		run->leg_count++;
	}
	return 0;
}

int trial_main(const struct trial *trial, int argc, char **argv)
{
	static const struct petal_options_form form = {
		.bytes_max = BYTES_MAX,
		.bytes_help = "bytes of a record, 1 to 16384 (default 256)",
		.stores = true,
		.cases = true,
	};
	static struct run run;
	int err;

	petal_signals_reset();
	err = petal_options_parse(&form, argc, argv, &run.options);
	if (err != 0)
		return err > 0 ? 0 : 2;
	run.trial = trial;
	if (choose_legs(&run) < 0)
		return 2;
	if (trial->leg_times > 0)
		run.options.leg_ns *= trial->leg_times;
	if (trial->prepare && trial->prepare() < 0)
		return 1;
	run.sink = (struct petal_row_sink){ stdout, run.options.json, false };
	err = petal_row_machine_print(&run.sink);
	if (err == 0)
		err = open_all(&run);
	if (err == 0)
		err = run_rounds(&run);
	if (err == 0)
		err = print_all(&run);
	if (err < 0 && !petal_nest_stopped())
		fprintf(stderr, "%s: %s\n", trial->bench, petal_strerror(err));
	close_all(&run);
	return err < 0 ? 1 : 0;
}
