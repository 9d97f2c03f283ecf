/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The percentiles of rows, as a plot and as files of HdrHistogram. The plot has the nines of a
 * percentile on x, and the latency on y, on a logarithmic scale. A plot has only rows of one size
 * that wait in the same way, and that have equally many messages under way. Rows with pauses
 * have their own plots.
 */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/report/bench_page.h"

#define LINES_MAX 24u
#define PLOTS_MAX 8u
#define MILLION 1000000u

/* Pixels. */
enum {
	WIDTH = 1080,
	LEFT = 70,
	RIGHT = 730,
	TOP = 40,
	BOTTOM = 400,
	LINE = 17
};

struct plot {
	const struct petal_table *table;
	const struct petal_row *rows[LINES_MAX]; /* the slowest median first */
	unsigned count;
	double nines;     /* at the right edge */
	double low, high; /* logarithms of the nanoseconds at the edges */
};

static bool is_paused(const struct petal_row *row)
{
	return strcmp(row->question, PETAL_ROW_PAUSE) == 0;
}

static bool belongs(const struct petal_row *row, const struct petal_row *like)
{
	return row->percentile_count > 2 && row->bytes == like->bytes &&
	       row->window == like->window &&
	       is_paused(row) == is_paused(like) &&
	       strcmp(row->wait, like->wait) == 0;
}

static double nines_of(uint32_t ppm)
{
	return -log10(1 - (double)ppm / MILLION);
}

static double log_of(uint64_t ns)
{
	return log10(ns > 0 ? (double)ns : 1);
}

static double x_of(const struct plot *plot, double nines)
{
	return LEFT + (RIGHT - LEFT) * nines / plot->nines;
}

static double y_of(const struct plot *plot, double log_ns)
{
	return BOTTOM -
	       (BOTTOM - TOP) * (log_ns - plot->low) / (plot->high - plot->low);
}

/* The maximum has no place on x, so a line ends before it. */
static const struct petal_percentile *end_of(const struct petal_row *row)
{
	return &row->percentiles[row->percentile_count - 2];
}

static void plot_add(struct plot *plot, const struct petal_row *row)
{
	unsigned at = plot->count++;

	for (; at > 0 && plot->rows[at - 1]->p50_ns < row->p50_ns; at--)
		plot->rows[at] = plot->rows[at - 1];
	plot->rows[at] = row;
	plot->nines = fmax(plot->nines, nines_of(end_of(row)->ppm));
	plot->low = fmin(plot->low, log_of(row->percentiles[0].ns) - 0.05);
	plot->high = fmax(plot->high, log_of(end_of(row)->ns) + 0.05);
}

static void grid_write(FILE *svg, const struct plot *plot)
{
	static const char *const names[] = { "50",   "90",    "99",
					     "99.9", "99.99", "99.999" };
	static const double steps[] = { 1, 2, 5 };

	for (unsigned i = 0; i < 6 && i <= plot->nines + 0.001; i++) {
		double x = x_of(plot, i ? i : nines_of(MILLION / 2));

		fprintf(svg,
			"<path d='M%.1f %dV%d' stroke='#ddd'/><text x='%.1f' "
			"y='%d' text-anchor='middle'>%s %%</text>\n",
			x, TOP, BOTTOM, x, BOTTOM + 18, names[i]);
	}
	for (unsigned i = 0; i < 3 * 13; i++) {
		unsigned decade = i / 3;
		double ns = steps[i % 3] * pow(10, decade),
		       y = y_of(plot, log10(ns));

		if (y < TOP || y > BOTTOM ||
		    (i % 3 && plot->high - plot->low > 5))
			continue;
		fprintf(svg,
			"<path d='M%d %.1fH%d' stroke='%s'/><text x='%d' "
			"y='%.1f' text-anchor='end'>%.0f %s</text>\n",
			LEFT, y, RIGHT, i % 3 ? "#f0f0f0" : "#ddd", LEFT - 8,
			y + 4,
			steps[i % 3] *
				pow(10, decade < 9 ? decade % 3 : decade - 9),
			strchr(petal_figure(PETAL_UNIT_NS, ns, " ").text, ' ') +
				1);
	}
}

static const struct petal_row *namesake_of(const struct petal_table *table,
					   const struct petal_row *row)
{
	const struct petal_row *first = table->rows;

	while (strcmp(first->impl, row->impl) != 0 ||
	       (!is_paused(row) &&
		strcmp(first->question, row->question) != 0) ||
	       strcmp(first->level, row->level) != 0)
		first++;
	return first;
}

/* A name has the same shade in all plots. */
static unsigned shade_of(const struct petal_table *table,
			 const struct petal_row *row)
{
	const struct petal_row *first = namesake_of(table, row);
	unsigned shade = 0;

	for (const struct petal_row *at = table->rows; at < first; at++)
		shade += namesake_of(table, at) == at &&
			 cli_bench_colour(at, 0) == cli_bench_colour(row, 0);
	return shade % 12;
}

/* Lines of one kind differ in their shade, and from the fifth one on in their dashes. */
static void line_write(FILE *svg, const struct plot *plot, unsigned at)
{
	const struct petal_row *row = plot->rows[at];
	char label[PETAL_TABLE_LABEL_BYTES];
	unsigned shade = shade_of(plot->table, row), y = TOP + 10 + at * LINE;

	fprintf(svg,
		"<path fill='none' stroke='#%06x' stroke-width='%s' "
		"stroke-dasharray='%s' stroke-linejoin='round' d='M%d %uh26",
		cli_bench_colour(row, shade),
		row->peer || row->floor ? "1.6" : "2.4",
		shade < 4   ? "none"
		: shade < 8 ? "7 3"
			    : "2 3",
		RIGHT + 20, y - 4);
	for (unsigned i = 0; i + 1 < row->percentile_count; i++)
		fprintf(svg, "%c%.1f %.1f", i ? 'L' : 'M',
			x_of(plot, nines_of(row->percentiles[i].ppm)),
			y_of(plot, log_of(row->percentiles[i].ns)));
	fprintf(svg,
		"'/>\n<text x='%d' y='%u' text-anchor='end'>%s</text>"
		"<text x='%d' y='%u' fill='#%06x'>",
		RIGHT + 106, y,
		petal_figure(PETAL_UNIT_NS, (double)row->p50_ns, " ").text,
		RIGHT + 116, y, cli_bench_colour(row, shade));
	petal_table_label(row, label);
	cli_bench_html(svg, row->impl);
	fputs(" <tspan fill='#888'>", svg);
	cli_bench_html(svg, label);
	if (petal_table_spins_first(row))
		fputs(" (spins first)", svg);
	fputs("</tspan></text>\n", svg);
}

static void plot_write(FILE *svg, const struct plot *plot)
{
	const struct petal_row *row = plot->rows[0];

	fprintf(svg,
		"<svg xmlns='http://www.w3.org/2000/svg' width='%d' height='%d' "
		"font-family='system-ui,sans-serif' font-size='12' fill='#444'>\n"
		"<rect width='100%%' height='100%%' fill='white'/>\n"
		"<text x='%d' y='26' font-size='14' font-weight='bold'>%s "
		"processes, %" PRIu64
		" B, %u in flight%s (lower is better)</text>\n"
		"<text x='%d' y='26' text-anchor='end'>median</text>\n"
		"<text x='%d' y='%d' text-anchor='middle'>share of the messages "
		"that took at most this time</text>\n",
		WIDTH, BOTTOM + 50, LEFT,
		strcmp(row->wait, "spin") == 0 ? "Spinning" : "Sleeping",
		row->bytes, row->window, is_paused(row) ? ", with pauses" : "",
		RIGHT + 106, (LEFT + RIGHT) / 2, BOTTOM + 38);
	grid_write(svg, plot);
	for (unsigned i = 0; i < plot->count; i++)
		line_write(svg, plot, i);
	fputs("</svg>\n", svg);
}

/* Takes the rows that belong to row @at, if it is the first of them. */
static bool plot_init(struct plot *plot, const struct petal_table *table,
		      size_t at)
{
	const struct petal_row *like = &table->rows[at];

	*plot = (struct plot){ .table = table, .nines = 1, .low = INFINITY };
	for (size_t i = 0; i < table->count && plot->count < LINES_MAX; i++) {
		if (!belongs(&table->rows[i], like))
			continue;
		if (plot->count == 0 && i != at)
			return false;
		plot_add(plot, &table->rows[i]);
	}
	/* A floor without a payload would stand alone. */
	return plot->count > 1 || (plot->count == 1 && !like->floor);
}

int cli_bench_percentiles_add(FILE *page, const char *directory,
			      const char *program,
			      const struct petal_table *table)
{
	unsigned drawn = 0;

	for (size_t i = 0; i < table->count && drawn < PLOTS_MAX; i++) {
		struct plot plot;
		char name[64];
		FILE *svg;

		if (!plot_init(&plot, table, i))
			continue;
		snprintf(name, sizeof(name), "%s_percentiles.%u", program,
			 ++drawn);
		svg = cli_bench_file(directory, name, "svg");
		if (!svg)
			return -errno;
		plot_write(svg, &plot);
		if (fclose(svg) != 0)
			return -errno;
		fprintf(page,
			"<p><img src=\"%s.svg\" alt=\"percentiles\"></p>\n",
			name);
	}
	return 0;
}

/* The values are microseconds. The buckets are those of shm/histogram.h. */
static void hgrm_write(FILE *file, const struct petal_row *row)
{
	fprintf(file, "%12s %14s %10s %14s\n\n", "Value", "Percentile",
		"TotalCount", "1/(1-Percentile)");
	for (unsigned i = 0; i < row->percentile_count; i++) {
		const struct petal_percentile *at = &row->percentiles[i];
		uint64_t rank = (row->n * at->ppm + MILLION - 1) / MILLION;

		fprintf(file, "%12.3f %2.12f %10" PRIu64, (double)at->ns / 1e3,
			(double)at->ppm / MILLION, rank ? rank : 1);
		if (at->ppm < MILLION)
			fprintf(file, " %14.2f",
				(double)MILLION / (MILLION - at->ppm));
		fputc('\n', file);
	}
	fprintf(file,
		"#[Mean    = %12.3f, StdDeviation   = %12.3f]\n"
		"#[Max     = %12.3f, Total count    = %12" PRIu64 "]\n"
		"#[Buckets = %12d, SubBuckets     = %12d]\n",
		row->mean_ns / 1e3, row->deviation_ns / 1e3,
		(double)row->max_ns / 1e3, row->n, 57, 256);
}

int cli_bench_hgrm_add(FILE *page, const char *directory, const char *program,
		       const struct petal_table *table)
{
	fprintf(page,
		"<details><summary>The data: JSON, and HdrHistogram's files in "
		"microseconds</summary><a href=\"%s.jsonl\">%s.jsonl</a>\n",
		program, program);
	for (size_t i = 0; i < table->count; i++) {
		const struct petal_row *row = &table->rows[i];
		char name[96];
		FILE *file;

		if (row->percentile_count == 0)
			continue;
		snprintf(name, sizeof(name), "%s.%zu.%s", program, i + 1,
			 row->impl);
		for (char *at = name; *at; at++)
			if (!isalnum((unsigned char)*at) && !strchr("._", *at))
				*at = '-';
		file = cli_bench_file(directory, name, "hgrm");
		if (!file)
			return -errno;
		hgrm_write(file, row);
		if (fclose(file) != 0)
			return -errno;
		fprintf(page, "<br><a href=\"%s.hgrm\">%s.hgrm</a>\n", name,
			name);
	}
	fputs("</details>\n", page);
	return 0;
}
