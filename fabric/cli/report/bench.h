/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_REPORT_BENCH_H
#define PETAL_FABRIC_CLI_REPORT_BENCH_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

/**
 * DOC: bench - what a run of several bench programs is written down as
 *
 *    DIR/NAME.jsonl    the rows, as the program printed them
 *    DIR/NAME.dat      what is plotted, and
 *    DIR/NAME.gp       how: gnuplot can draw it again
 *    DIR/NAME.svg      the plot
 *    DIR/NAME_ticks.*  the same, of rows that say how often samples fell where
 *    DIR/NAME_percentiles.N.svg   the plots of percentiles, which need no gnuplot
 *    DIR/NAME.N.IMPL.hgrm         the percentiles of row N, as HdrHistogram prints them
 *    DIR/index.html    all of it on one page
 */

/**
 * struct cli_bench_program - a program of bench/, and what it asks
 * @headroom: its rows differ in load: the plot has throughput on x and response
 *	      time on y
 */
struct cli_bench_program {
	const char *name;
	const char *question;
	bool headroom;
	unsigned group; /* its heading in the list of petal bench */
};

#define CLI_BENCH_OPTIONS_MAX 32

/** cli_bench_named() - the program of that name, or NULL */
const struct cli_bench_program *cli_bench_named(const char *name);

/**
 * struct cli_bench_run - how a program is run
 * @options: behind --json; ends with NULL
 * @copy: takes the lines as they come, so that a run cut short is not lost; or NULL
 */
struct cli_bench_run {
	char *const *options;
	FILE *copy;
};

/**
 * cli_bench_run() - run a program, and read its rows
 * @rows: a JSON array, to which they are added
 *
 * Return: 0; -ECHILD if the program failed, with the rows it had; or -errno.
 */
int cli_bench_run(const char *path, const struct cli_bench_run *run,
		  json_t *rows);

/**
 * cli_bench_compare() - `petal bench --compare`, with argv[0] so called
 * @programs: those to run if none is named
 *
 * Return: the exit code.
 */
int cli_bench_compare(int argc, char **argv,
		      const struct cli_bench_program *programs, size_t count);

/**
 * cli_bench_report_begin() - start the page
 * @directory: exists
 *
 * Return: the page, or NULL with errno.
 */
FILE *cli_bench_report_begin(const char *directory);

/**
 * cli_bench_report_add() - add one program's table and plot to the page
 * @page: from cli_bench_report_begin()
 * @directory: where the rows are, and the plot goes
 * @program: whose
 * @rows: a JSON array: the machine, then the rows
 *
 * Return: 0; 1 when there is no gnuplot, so that the page lacks some plots; or
 * -errno.
 */
int cli_bench_report_add(FILE *page, const char *directory,
			 const struct cli_bench_program *program,
			 const json_t *rows);

/** cli_bench_print() - print the rows as the program does without --json. Return: 0 or -ENOMEM. */
int cli_bench_print(FILE *out, const json_t *rows);

/** cli_bench_report_end() - finish the page. Return: 0 or -errno. */
int cli_bench_report_end(FILE *page);

#endif
