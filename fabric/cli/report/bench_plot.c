/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The plots that gnuplot draws. A bench either times round trips, so that its rows have a p50, or
 * counts messages, so that they have only a rate. The first kind is plotted as three quantiles per
 * row on a logarithmic scale, the second as rates.
 */
#include <errno.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/cli/report/bench_page.h"

/* A label of its own for each row; the words of a row never hold a tab. */
static void data_row(FILE *data, const json_t *line)
{
	char label[PETAL_TABLE_LABEL_BYTES];
	struct petal_row row;

	cli_bench_row(line, &row);
	petal_table_label(&row, label);
	fprintf(data, "%s%s%s, %.0f B, %s\t%g\t%g\t%g\t%g\t0x%06x\n", row.impl,
		*label ? " " : "", label, (double)row.bytes, row.wait,
		(double)row.p50_ns / 1e3, (double)row.p99_ns / 1e3,
		(double)row.p999_ns / 1e3, row.msgs_per_s,
		cli_bench_colour(&row, 0));
}

/* How many rows there are to plot, and whether they have quantiles. */
static unsigned data_write(FILE *data, const json_t *rows, bool *ret_timed)
{
	const json_t *row;
	unsigned count = 0;
	size_t i;

	*ret_timed = false;
	json_array_foreach (rows, i, row) {
		if (cli_bench_number(row, "n") <= 0)
			continue;
		data_row(data, row);
		*ret_timed |= cli_bench_number(row, "p50_ns") > 0;
		count++;
	}
	return count;
}

static void plot_write(FILE *plot, const char *name, const char *question,
		       unsigned count, bool timed)
{
	fprintf(plot,
		"set terminal svg size 1000,%u font 'sans,12' background "
		"rgb 'white'\n"
		"set output '%s.svg'\nset datafile separator '\\t'\n"
		"set termoption noenhanced\n"
		"set title \"%s: %s\"\nset logscale x\nset grid x\n"
		"set yrange [%d.5:-0.5]\nset ytics nomirror\n"
		"set xlabel '%s'\n"
		"set lmargin 46\nset key outside right\n",
		140 + count * 22, name, name, question,
		count ? (int)count - 1 : 0,
		timed ? "microseconds" : "messages per second");
	if (timed)
		fprintf(plot,
			"plot '%s.dat' using 2:0:6:ytic(1) with points pt 7 "
			"ps 0.8 lc rgb variable title 'p50', "
			"'' using 3:0:6 with points pt 6 ps 0.8 lc rgb variable "
			"title 'p99', "
			"'' using 4:0:6 with points pt 2 ps 0.8 lc rgb variable "
			"title 'p99.9'\n",
			name);
	else
		fprintf(plot,
			"plot '%s.dat' using 5:0:6:ytic(1) with points pt 7 "
			"ps 0.8 lc rgb variable notitle\n",
			name);
}

/* A block for each impl, which is its title, with a line for each load. */
static unsigned headroom_data(FILE *data, const json_t *rows)
{
	const char *impl = "";
	const json_t *row;
	unsigned count = 0;
	size_t i;

	json_array_foreach (rows, i, row) {
		/* At its peak a transport sets the pace, not the load. */
		if (cli_bench_number(row, "n") <= 0 ||
		    cli_bench_is(row, "floor") ||
		    strcmp(cli_bench_text(row, "case"), "peak") == 0)
			continue;
		if (strcmp(impl, cli_bench_text(row, "impl")) != 0) {
			impl = cli_bench_text(row, "impl");
			fprintf(data, "%s%s\n", count++ ? "\n\n" : "", impl);
		}
		fprintf(data, "%g\t%g\t%g\n",
			cli_bench_number(row, "msgs_per_s"),
			cli_bench_number(row, "p50_ns") / 1e3,
			cli_bench_number(row, "p99_ns") / 1e3);
	}
	return count;
}

static void headroom_write(FILE *plot, const char *name, const char *question,
			   unsigned count)
{
	fprintf(plot,
		"set terminal svg size 1000,500 font 'sans,12' background "
		"rgb 'white'\n"
		"set output '%s.svg'\nset datafile separator '\\t'\n"
		"set termoption noenhanced\n"
		"set title \"%s: %s\"\nset logscale xy\nset grid\n"
		"set xlabel 'messages per second'\n"
		"set ylabel 'microseconds'\nset key outside right\n"
		"plot for [i=0:%d] '%s.dat' index i using 1:2 "
		"smooth unique with linespoints lc i+1 pt 7 "
		"title columnheader(1).' p50', "
		"for [i=0:%d] '' index i using 1:3 "
		"smooth unique with linespoints lc i+1 pt 6 dt 2 "
		"title columnheader(1).' p99'\n",
		name, name, question, (int)count - 1, name, (int)count - 1);
}

static int gnuplot_run(const char *directory, const char *name)
{
	char *argv[] = { (char *)"gnuplot", NULL, NULL };
	posix_spawn_file_actions_t actions;
	char script[128];
	int status, err;
	pid_t pid;

	snprintf(script, sizeof(script), "%s.gp", name);
	argv[1] = script;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_addchdir_np(&actions, directory);
	err = posix_spawnp(&pid, "gnuplot", &actions, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	if (err != 0)
		return err == ENOENT ? 1 : -err;
	if (waitpid(pid, &status, 0) < 0)
		return -errno;
	return status == 0 ? 0 : -EIO;
}

/* A block for each row that says how often samples fell where. */
static unsigned ticks_data(FILE *data, const json_t *rows, double *ret_end_ms)
{
	const json_t *row, *pair;
	unsigned count = 0;
	size_t i, j;

	*ret_end_ms = 0;
	json_array_foreach (rows, i, row) {
		const json_t *ticks = json_object_get(row, "ticks");
		double tick_ms = cli_bench_number(ticks, "tick_ns") / 1e6;

		if (!ticks)
			continue;
		fprintf(data, "%s\"%s %s\"\n", count++ ? "\n\n" : "",
			cli_bench_text(ticks, "case"),
			cli_bench_text(ticks, "level"));
		json_array_foreach (json_object_get(ticks, "counts"), j, pair) {
			double at_ms =
				json_number_value(json_array_get(pair, 0)) *
				tick_ms;

			fprintf(data, "%g\t%g\t%g\n", at_ms + tick_ms / 2,
				json_number_value(json_array_get(pair, 1)),
				tick_ms);
			if (at_ms + tick_ms > *ret_end_ms)
				*ret_end_ms = at_ms + tick_ms;
		}
	}
	return count;
}

static void ticks_script(FILE *plot, const char *name, unsigned count,
			 double end_ms)
{
	fprintf(plot,
		"set terminal svg size 1000,%u font 'sans,12' background "
		"rgb 'white'\n"
		"set output '%s.svg'\nset datafile separator '\\t'\n"
		"set termoption noenhanced\n"
		"set style fill solid 0.6\nset grid\nset xrange [0:%g]\n"
		"set yrange [0:*]\nset ylabel 'samples'\n"
		"set multiplot layout %u,1\n",
		count * 180, name, end_ms, count);
	for (unsigned i = 0; i < count; i++)
		fprintf(plot,
			"%splot '%s.dat' index %u using 1:2:3 with boxes "
			"lc %u title columnheader(1)\n",
			i + 1 == count ? "set xlabel 'milliseconds'\n" : "",
			name, i, i + 1);
	fputs("unset multiplot\n", plot);
}

/* 0: drawn; 1: no gnuplot; -errno. */
static int ticks_plot(const char *directory, const char *name,
		      const json_t *rows)
{
	FILE *data = cli_bench_file(directory, name, "dat");
	FILE *script = cli_bench_file(directory, name, "gp");
	bool written = data && script;
	unsigned count = 0;
	double end_ms;

	if (written) {
		count = ticks_data(data, rows, &end_ms);
		ticks_script(script, name, count, end_ms);
	}
	if (data && fclose(data) != 0)
		written = false;
	if (script && fclose(script) != 0)
		written = false;
	if (!written)
		return -EIO;
	return gnuplot_run(directory, name);
}

static bool has_ticks(const json_t *rows)
{
	const json_t *row;
	size_t i;

	json_array_foreach (rows, i, row)
		if (json_object_get(row, "ticks"))
			return true;
	return false;
}

void cli_bench_ticks_add(FILE *page, const char *directory, const char *program,
			 const json_t *rows)
{
	char name[64];

	snprintf(name, sizeof(name), "%s_ticks", program);
	if (has_ticks(rows) && ticks_plot(directory, name, rows) == 0)
		fprintf(page, "<p><img src=\"%s.svg\" alt=\"how often\"></p>\n",
			name);
}

int cli_bench_plot(const char *directory,
		   const struct cli_bench_program *program, const json_t *rows)
{
	FILE *data = cli_bench_file(directory, program->name, "dat");
	FILE *script = cli_bench_file(directory, program->name, "gp");
	bool timed = false, written = data && script;
	unsigned count;
	int err = -errno;

	if (written && program->headroom) {
		count = headroom_data(data, rows);
		headroom_write(script, program->name, program->question, count);
	} else if (written) {
		count = data_write(data, rows, &timed);
		plot_write(script, program->name, program->question, count,
			   timed);
	}
	if (data && fclose(data) != 0)
		written = false;
	if (script && fclose(script) != 0)
		written = false;
	return written ? gnuplot_run(directory, program->name) : err;
}
