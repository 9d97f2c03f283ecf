/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal sim figures: the experiments of topology/overlay/figures.h, beside their limits.
 */
#include <getopt.h>
#include <jansson.h>
#include <math.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "shm/error.h"
#include "topology/overlay/figures.h"

enum { PAPER_NODES = 10000 };

static const struct {
	const char *key, *title;
	enum figure first, end;
} cases[FIGURE_CASES] = {
	{ "in_turn", "joins one by one", FIGURE_PATH, FIGURE_COST },
	{ "at_once", "joins within a second", FIGURE_PATH, FIGURE_COST },
	{ "sites", "three sites", FIGURE_COST, FIGURES },
};

/* One figure, over all seeds. */
struct spread {
	double least, most, mean;
};

struct report {
	uint32_t nodes, seeds;
	uint64_t events;
	unsigned failures;
	json_t *rows; /* NULL: print a table */
};

static void usage(FILE *to)
{
	fputs("Usage: petal sim figures [--nodes N] [--seeds N] [--json]\n\n"
	      "Simulates partial views and broadcasts, and prints each figure beside the paper's\n"
	      "and its tolerance. The status is 1 if a figure is outside its tolerance.\n\n"
	      "  --nodes N  the size of the network, 500 to 100000 (10000)\n"
	      "  --seeds N  the number of runs, each with other random numbers, 1 to 1000 (10)\n"
	      "  --json     print one JSON object\n",
	      to);
}

static bool read_number(const char *option, const char *text, uint32_t least,
			uint32_t most, uint32_t *ret_number)
{
	char *end;
	unsigned long number = strtoul(text, &end, 10);

	if (text[0] < '0' || text[0] > '9' || *end != 0 || number < least ||
	    number > most) {
		fprintf(stderr,
			"petal sim figures: --%s is '%s', expected %u to %u\n",
			option, text, least, most);
		return false;
	}
	*ret_number = (uint32_t)number;
	return true;
}

static void write_range(char *text, size_t size, int decimals, double least,
			double most)
{
	if (least == most)
		snprintf(text, size, "%.*f", decimals, least);
	else if (isinf(most))
		snprintf(text, size, "at least %.*f", decimals, least);
	else
		snprintf(text, size, "%.*f to %.*f", decimals, least, decimals,
			 most);
}

static void judge(struct report *r, enum figure_case which, enum figure figure,
		  struct spread s)
{
	struct figure_limit limit = figure_limit(figure, r->nodes);
	const char *paper = r->nodes == PAPER_NODES ? limit.paper : "";
	double least = limit.is_mean ? s.mean : s.least,
	       most = limit.is_mean ? s.mean : s.most;
	bool is_met = least >= limit.least && most <= limit.most;
	char ours[48], accept[48];

	r->failures += !is_met;
	if (r->rows != NULL) {
		json_array_append_new(
			r->rows,
			json_pack(
				"{s:s, s:s, s:s?, s:f, s:f, s:f, s:s, s:f, s:o?, s:b}",
				"case", cases[which].key, "figure", limit.key,
				"paper", paper[0] != 0 ? paper : NULL, "least",
				s.least, "mean", s.mean, "most", s.most,
				"limit_for", limit.is_mean ? "mean" : "each",
				"limit_least", limit.least, "limit_most",
				isinf(limit.most) ? NULL
						  : json_real(limit.most),
				"ok", is_met));
		return;
	}
	write_range(ours, sizeof(ours), limit.decimals, least, most);
	write_range(accept, sizeof(accept), limit.decimals, limit.least,
		    limit.most);
	printf("  %-31s  %-9s  %-16s  %-16s  %s\n", limit.title, paper, ours,
	       accept, is_met ? "ok" : "FAILED");
}

static int run_case(struct report *r, enum figure_case which)
{
	uint32_t nodes = which == FIGURE_SITES &&
					 r->nodes > FIGURE_SITES_NODES_MAX
				 ? FIGURE_SITES_NODES_MAX
				 : r->nodes;
	struct spread spreads[FIGURES] = { 0 };
	bool is_terminal = isatty(STDERR_FILENO);

	for (uint32_t seed = 1; seed <= r->seeds; seed++) {
		struct figure_run run = { .which = which,
					  .nodes = nodes,
					  .seed = seed };
		int outcome;

		if (is_terminal || nodes > 2000 || seed % 4 == 2)
			fprintf(stderr, "simulating %s: seed %u of %u%c",
				cases[which].title, seed, r->seeds,
				is_terminal ? '\r' : '\n');
		outcome = figure_run(&run);
		if (is_terminal)
			fputs("\033[K", stderr);
		if (outcome < 0)
			return outcome;
		r->events += run.events;
		for (int i = 0; i < FIGURES; i++) {
			spreads[i].least = seed == 1 ? run.values[i]
						     : fmin(spreads[i].least,
							    run.values[i]);
			spreads[i].most = fmax(spreads[i].most, run.values[i]);
			spreads[i].mean +=
				(run.values[i] - spreads[i].mean) / seed;
		}
	}
	if (r->rows == NULL) {
		char title[48];

		snprintf(title, sizeof(title), "%u nodes, %s", nodes,
			 cases[which].title);
		printf("%-35s%-9s  %-16s  limit\n", title, "paper", "here");
	}
	for (enum figure i = cases[which].first; i < cases[which].end; i++)
		judge(r, which, i, spreads[i]);
	if (r->rows == NULL)
		putchar('\n');
	fflush(stdout);
	return 0;
}

static double cpu_seconds(const struct rusage *used)
{
	return (double)(used->ru_utime.tv_sec + used->ru_stime.tv_sec) +
	       (double)(used->ru_utime.tv_usec + used->ru_stime.tv_usec) / 1e6;
}

/* Speed and memory depend on the machine, so they do not change the status. */
static void conclude(const struct report *r)
{
	struct rusage self, children;
	double rate, bytes;
	json_t *all;

	getrusage(RUSAGE_SELF, &self);
	getrusage(RUSAGE_CHILDREN, &children);
	rate = (double)r->events /
	       (cpu_seconds(&self) + cpu_seconds(&children));
	bytes = 1024.0 * (double)(self.ru_maxrss + children.ru_maxrss);
	if (r->rows == NULL) {
		printf("Seeds: %u. A range covers all seeds. "
		       "The reach after 80 %% and 95 %% is their mean.\n"
		       "Speed: %.2f million events in a second of CPU (target: 1).\n"
		       "Memory: at most %.0f MiB (target: 1024 for 10000 nodes).\n",
		       r->seeds, rate / 1e6, bytes / (1 << 20));
		if (r->failures > 0)
			printf("Missed limits: %u.\n", r->failures);
		else
			puts("All figures are within their limits.");
		if (r->nodes < PAPER_NODES || r->seeds < 10)
			puts("The limits are made for 10000 nodes and 10 seeds. "
			     "A smaller run can miss one by chance.");
		return;
	}
	all = json_pack("{s:I, s:I, s:O, s:I, s:I, s:I, s:b}", "nodes",
			(json_int_t)r->nodes, "seeds", (json_int_t)r->seeds,
			"figures", r->rows, "events", (json_int_t)r->events,
			"events_per_s", (json_int_t)rate, "memory_bytes",
			(json_int_t)bytes, "ok", r->failures == 0);
	json_dumpf(all, stdout, JSON_INDENT(2) | JSON_REAL_PRECISION(8));
	putchar('\n');
	json_decref(all);
}

int cli_sim_figures(int argc, char **argv)
{
	static char name[] = "petal sim figures";
	const char *nodes = "10000", *seeds = "10";
	bool is_json = false;
	const struct cli_option options[] = {
		{ .name = "nodes", .text = &nodes },
		{ .name = "seeds", .text = &seeds },
		{ .name = "json", .flag = &is_json },
		{ 0 }
	};
	struct report r = { 0 };
	int outcome;

	argv[0] = name;
	outcome = cli_option_read(argc, argv, options, usage);
	if (outcome >= 0)
		return outcome;
	if (optind < argc) {
		fprintf(stderr,
			"petal sim figures: '%s' is no option, see --help\n",
			argv[optind]);
		return 2;
	}
	if (!read_number("nodes", nodes, 500, 100000, &r.nodes) ||
	    !read_number("seeds", seeds, 1, 1000, &r.seeds))
		return 2;
	r.rows = is_json ? json_array() : NULL;
	outcome = is_json && r.rows == NULL ? -ENOMEM : 0;
	for (enum figure_case which = 0; outcome == 0 && which < FIGURE_CASES;
	     which++)
		outcome = run_case(&r, which);
	if (outcome < 0)
		fprintf(stderr,
			"petal sim figures: cannot simulate %u nodes: %s\n",
			r.nodes, petal_strerror(-outcome));
	else
		conclude(&r);
	json_decref(r.rows);
	return outcome < 0 || r.failures > 0;
}
