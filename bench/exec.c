/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exec - what unchanged programs gain under `petal exec`
 *
 * In each round, a case runs by plain TCP and by rings, and perhaps by AF_UNIX. Every second round
 * has the opposite order. The rows are followed by a line for each target.
 *
 * Each leg has new servers and a new network namespace, whose packets it counts. The rate is the
 * one that the client prints. A gain with more than half of TCP's packets is "not by rings".
 */
#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/exec_cases.h"
#include "bench/method/median.h"
#include "bench/method/note.h"
#include "bench/method/options.h"
#include "bench/method/pair.h"
#include "bench/method/row.h"
#include "fabric/program/program.h"
#include "fabric/program/signals.h"
#include "fabric/cli/report/table.h"
#include "rings/socket/report.h"

#define CASES_MAX 32u
/* A gain counts only if the rings have saved most of the packets. */
#define PACKETS_MAX 0.5
/* The most memory that the narrow rings of a process can touch. */
#define IDLE_MIB_MAX \
	((int)(PETAL_SOCKET_LINKS * (2 * PETAL_SOCKET_NARROW + 4096) >> 20))
#define IDLE_PACKETS_MAX 0.9

enum figure { RATE, CPU, PACKETS, FIGURES };

struct ratio {
	double median, low, high;
};

struct result {
	unsigned rounds;                         /* 0: not measured */
	struct ratio ratios[EXEC_WAYS][FIGURES]; /* to TCP */
	double wakes, memory_mib;                /* more than by TCP */
};

static const char *const way_names[] = { "tcp", "petal-exec", "af_unix" };
static struct exec_leg legs[EXEC_WAYS][PETAL_OPTIONS_ROUNDS_MAX];
static struct result results[CASES_MAX];
static struct exec_site site;

static double figure_of(const struct exec_leg *leg, enum figure figure)
{
	return figure == RATE  ? leg->rate
	       : figure == CPU ? leg->cpu_ns / leg->count
			       : leg->packets / leg->count;
}

static struct ratio over_rounds(enum exec_way way, enum figure figure,
				unsigned rounds, bool is_relative)
{
	double values[PETAL_OPTIONS_ROUNDS_MAX] = { 0 }, median;

	for (unsigned i = 0; i < rounds; i++) {
		double tcp = figure_of(&legs[EXEC_TCP][i], figure);

		values[i] = figure_of(&legs[way][i], figure) /
			    (is_relative && tcp > 0 ? tcp : 1);
	}
	median = petal_median(values, rounds);
	return (struct ratio){ median, values[0], values[rounds - 1] };
}

/* --- programs --- */

/* Debian keeps the servers of PostgreSQL out of PATH, and nginx out of that of users. */
static void widen_path(void)
{
	const char *path = getenv("PATH");
	glob_t found = { 0 };
	char *wider;

	glob("/usr/lib/postgresql/*/bin", 0, NULL, &found);
	if (asprintf(&wider, "%s%s%s:/usr/sbin",
		     found.gl_pathc ? found.gl_pathv[found.gl_pathc - 1] : "",
		     found.gl_pathc ? ":" : "", path ? path : "/usr/bin") > 0) {
		setenv("PATH", wider, 1);
		free(wider);
	}
	globfree(&found);
}

static bool is_installed(const char *program)
{
	char path[PATH_MAX];

	for (const char *at = getenv("PATH"); at && *at;) {
		size_t length = strcspn(at, ":");

		snprintf(path, sizeof(path), "%.*s/%s", (int)length, at,
			 program);
		if (access(path, X_OK) == 0)
			return true;
		at += length + (at[length] == ':');
	}
	return false;
}

static const char *missing(const struct exec_work *work)
{
	const char *programs[] = { work->servers[0]->program,
				   work->client->program };

	for (unsigned i = 0; i < 2; i++)
		if (programs[i] && !is_installed(programs[i]))
			return programs[i];
	return NULL;
}

/* In a build, or in an installed copy. */
static bool find_petal(void)
{
	static const char *const places[] = { "../fabric/petal",
					      "../../bin/petal" };

	for (unsigned i = 0; i < sizeof(places) / sizeof(*places); i++)
		if (cli_program_beside(places[i], site.petal))
			return true;
	fputs("exec: cannot find petal, expected it in the same build or installation\n",
	      stderr);
	return false;
}

/* --- rows --- */

static void print_row(struct petal_row_sink *sink, const struct exec_case *one,
		      enum exec_way way, const char *fault)
{
	const struct result *result = &results[one - exec_cases];
	const struct ratio *rate = &result->ratios[way][RATE];
	char note[400] = "";
	struct petal_row row;

	petal_row_init(&row, "exec");
	row.question = one->name;
	row.impl = way_names[way];
	row.floor = way == EXEC_TCP;
	row.peer = way == EXEC_UNIX;
	row.version = way == EXEC_RINGS ? PETAL_VERSION : petal_note_kernel();
	row.note = fault ? fault : note;
	row.rounds = result->rounds;
	for (unsigned i = 0; i < result->rounds; i++)
		row.n += (uint64_t)legs[way][i].count;
	if (!fault) {
		row.msgs_per_s =
			over_rounds(way, RATE, row.rounds, false).median;
		row.cpu_ns_per_msg =
			over_rounds(way, CPU, row.rounds, false).median;
		row.floor_ratio = 1 / rate->median;
		petal_note_add(
			note, sizeof(note), "%.3f packets a message; ",
			over_rounds(way, PACKETS, row.rounds, false).median);
		if (way == EXEC_TCP)
			petal_note_add(note, sizeof(note), "%s", one->note);
		else
			petal_note_add(note, sizeof(note),
				       "ratio %.2f to %.2f in %u rounds",
				       1 / rate->high, 1 / rate->low,
				       row.rounds);
	}
	petal_row_print(sink, &row);
}

static int play(const struct exec_case *one, const struct exec_work *work,
		unsigned rounds, char *words, size_t size)
{
	const unsigned ways = one->has_unix ? EXEC_WAYS : EXEC_UNIX;

	for (unsigned turn = 0; turn < rounds * ways; turn++) {
		unsigned round = turn / ways;
		enum exec_way way = round % 2 ? ways - 1 - turn % ways
					      : turn % ways;
		struct exec_leg *leg = &legs[way][round];
		int err;

		petal_note_progress("%s: round %u of %u, %s", one->name,
				    round + 1, rounds, way_names[way]);
		err = exec_leg_run(&site, work, way, leg);
		petal_note_progress_end();
		if (err == -ENOTSUP)
			petal_note_add(words, size, "not run: %s", leg->words);
		else if (err < 0)
			petal_note_add(words, size, "failed by %s: %s",
				       way_names[way], leg->words);
		if (err < 0)
			return err;
	}
	return 0;
}

/* Returns false if a program has failed. */
static bool measure(struct petal_row_sink *sink, const struct exec_case *one,
		    const struct petal_options *options)
{
	struct result *result = &results[one - exec_cases];
	struct exec_work work = one->work;
	const char *program = missing(&work);
	unsigned rounds = work.stays ? 1 : options->rounds;
	char words[EXEC_WORDS_BYTES + 40] = "";
	int err = -ENOTSUP;

	if (options->quick && !work.stays)
		work.size /= 2;
	if (program)
		petal_note_add(words, sizeof(words),
			       "not run: %s is not installed", program);
	else
		err = play(one, &work, rounds, words, sizeof(words));
	if (err < 0) {
		print_row(sink, one, EXEC_RINGS, words);
		return err == -ENOTSUP;
	}
	result->rounds = rounds;
	result->wakes = legs[EXEC_RINGS][0].wakes - legs[EXEC_TCP][0].wakes;
	result->memory_mib = (legs[EXEC_RINGS][0].memory_bytes -
			      legs[EXEC_TCP][0].memory_bytes) /
			     (1 << 20);
	for (unsigned way = 0; way < (one->has_unix ? EXEC_WAYS : EXEC_UNIX);
	     way++) {
		for (enum figure figure = 0; figure < FIGURES; figure++)
			result->ratios[way][figure] =
				over_rounds(way, figure, rounds, true);
		print_row(sink, one, way, NULL);
	}
	return true;
}

/* --- targets --- */

static const char *verdict_of(const struct exec_case *one)
{
	const struct result *result = &results[one - exec_cases];
	const struct ratio *ours = result->ratios[EXEC_RINGS];

	if (result->rounds == 0)
		return "not measured";
	if (one->work.stays && ours[PACKETS].median > IDLE_PACKETS_MAX)
		return "not by rings";
	if (one->work.stays)
		return result->wakes <= 0 && result->memory_mib <= IDLE_MIB_MAX
			       ? "holds"
			       : "missed";
	if (ours[RATE].median < one->rate_min ||
	    (one->cpu_max > 0 && ours[CPU].median > one->cpu_max))
		return "missed";
	return one->rate_min > 1 && ours[PACKETS].median > PACKETS_MAX
		       ? "not by rings"
		       : "holds";
}

static void print_ratio(const char *name, struct ratio ratio)
{
	printf("\"%sfigure\":%.4f,\"%slow\":%.4f,\"%shigh\":%.4f,", name,
	       ratio.median, name, ratio.low, name, ratio.high);
}

static void print_target(const struct exec_case *one, bool json)
{
	const struct result *result = &results[one - exec_cases];
	const struct ratio *ours = result->ratios[EXEC_RINGS];
	char text[PETAL_TABLE_COLUMNS + 1] = "";
	char figures[80] = "", rate[40] = "";

	petal_note_add(rate, sizeof(rate), "%.2f (%.2f to %.2f)",
		       ours[RATE].median, ours[RATE].low, ours[RATE].high);
	if (result->rounds > 0 && one->work.stays)
		petal_note_add(figures, sizeof(figures),
			       "%.1f wake-ups a second, %.1f MiB",
			       result->wakes, result->memory_mib);
	else if (result->rounds > 0)
		petal_note_add(figures, sizeof(figures), "%-23s %8.2f %8.3f",
			       rate, ours[CPU].median, ours[PACKETS].median);
	if (result->rounds > 0 && one->has_unix)
		petal_note_add(figures, sizeof(figures), " %8.2f",
			       result->ratios[EXEC_UNIX][RATE].median);
	petal_note_add(text, sizeof(text), " %-14s %s", one->name,
		       result->rounds > 0 ? figures : "not measured");
	if (!json) {
		puts(text);
		return;
	}
	printf("{\"target\":{\"bench\":\"exec\",\"case\":\"%s\",\"impl\":\"%s\",",
	       one->name, way_names[EXEC_RINGS]);
	print_ratio("", ours[RATE]);
	print_ratio("cpu_", ours[CPU]);
	print_ratio("packets_", ours[PACKETS]);
	if (one->has_unix)
		print_ratio("unix_", result->ratios[EXEC_UNIX][RATE]);
	if (one->work.stays)
		printf("\"wakes_per_s\":%.1f,\"memory_mib\":%.1f,\"memory_bound\":%d,",
		       result->wakes, result->memory_mib, IDLE_MIB_MAX);
	printf("\"rounds\":%u,\"bound\":%g,\"cpu_bound\":%g,\"verdict\":\"%s\","
	       "\"text\":\"%s\"}}\n",
	       result->rounds, one->rate_min, one->cpu_max, verdict_of(one),
	       text);
}

/* --- the program --- */

static bool is_asked(const struct petal_options *options, const char *name)
{
	const char *at = options->question;

	if (!petal_options_want(options->only, name))
		return false;
	while (at && *at) {
		size_t length = strcspn(at, ",");

		if (length == strlen(name) && strncmp(at, name, length) == 0)
			return true;
		at += length + (at[length] == ',');
	}
	return !options->question;
}

/* Each name of --case must be a case, and some case must be left. */
static bool check_cases(const struct petal_options *options)
{
	unsigned named = 1, count = 0;

	for (const char *at = options->question; at && *at; at++)
		named += *at == ',';
	for (const struct exec_case *one = exec_cases; one->name; one++)
		count += is_asked(options, one->name);
	if (count >= (options->only ? 1 : named))
		return true;
	fprintf(stderr, "exec: --%s is '%s', expected some of",
		options->question ? "case" : "only",
		options->question ? options->question : options->only);
	for (const struct exec_case *one = exec_cases; one->name; one++)
		fprintf(stderr, "%s %s", one == exec_cases ? "" : ",",
			one->name);
	fputs("\n", stderr);
	return false;
}

static int run(const struct petal_options *options)
{
	struct petal_row_sink sink = { .out = stdout, .json = options->json };
	bool is_well = true;

	petal_row_machine_print(&sink);
	for (const struct exec_case *one = exec_cases; one->name; one++)
		if (is_asked(options, one->name))
			is_well &= measure(&sink, one, options);
	petal_row_finish(&sink);
	if (!options->json)
		printf("\n %-14s %-23s %8s %8s %8s\n", "times TCP's",
		       "rate (range)", "CPU time", "packets", "AF_UNIX");
	for (const struct exec_case *one = exec_cases; one->name; one++)
		if (is_asked(options, one->name))
			print_target(one, options->json);
	if (fflush(stdout) == 0 && is_well)
		return 0;
	fputs(is_well ? "exec: cannot write to standard output\n"
		      : "exec: a program has failed, and the note of its row says why\n",
	      stderr);
	return 1;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 3,
		.quick_rounds = 1,
		.cases = true,
	};
	struct petal_options options;
	int err;

	if (argc > 2 && strcmp(argv[1], "--lean") == 0)
		return exec_lean_main(argc - 2, argv + 2);
	petal_signals_reset();
	err = petal_options_parse(&form, argc, argv, &options);
	if (err != 0)
		return err > 0 ? 0 : 2;
	if (!check_cases(&options))
		return 2;
	if (!find_petal() || petal_pair_cpus(site.cpus) < 0 ||
	    !realpath("/proc/self/exe", site.self))
		return 1;
	err = petal_nest_open(&site.kept, NULL);
	if (err < 0) {
		fprintf(stderr, "exec: cannot make a directory in TMPDIR: %s\n",
			strerrordesc_np(-err));
		return 1;
	}
	widen_path();
	setenv("KEPT", site.kept.dir, 1);
	setenv("SELF", site.self, 1);
	setenv("LC_ALL", "C", 1);
	err = run(&options);
	petal_nest_close(&site.kept);
	return err;
}
