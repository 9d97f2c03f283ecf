/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_REPORT_BENCH_PAGE_H
#define PETAL_FABRIC_CLI_REPORT_BENCH_PAGE_H

#include "fabric/cli/report/bench.h"
#include "fabric/cli/report/table.h"

/**
 * DOC: bench_page - what the parts of a report share
 *
 * A function that returns an int gives 0 or -errno.
 */

/* The value of a key of a JSON object; "", 0 or false without the key. */
const char *cli_bench_text(const json_t *line, const char *key);
double cli_bench_number(const json_t *line, const char *key);
bool cli_bench_is(const json_t *line, const char *key);

/** cli_bench_row() - read a row; its strings stay those of @line */
void cli_bench_row(const json_t *line, struct petal_row *ret_row);

/** cli_bench_table() - add all rows to a table, as petal_table_add() does */
int cli_bench_table(const json_t *rows, FILE *out, struct petal_table *table);

/** cli_bench_targets() - write the line of each target that a program has judged */
void cli_bench_targets(FILE *out, const json_t *rows, bool as_html);

/** cli_bench_colour() - 0xRRGGBB: a blue for Petalith, an orange for peers, a grey for floors */
unsigned cli_bench_colour(const struct petal_row *row, unsigned shade);

/** cli_bench_html() - write text, so that HTML and SVG take it for text */
void cli_bench_html(FILE *page, const char *text);

/** cli_bench_file() - create DIRECTORY/NAME.ENDING. Return: the file, or NULL with errno. */
FILE *cli_bench_file(const char *directory, const char *name,
		     const char *ending);

/** cli_bench_plot() - draw NAME.svg. Return: also 1, if there is no gnuplot. */
int cli_bench_plot(const char *directory,
		   const struct cli_bench_program *program, const json_t *rows);

/** cli_bench_ticks_add() - draw how often samples fell where, if the program tells it */
void cli_bench_ticks_add(FILE *page, const char *directory, const char *program,
			 const json_t *rows);

/** cli_bench_percentiles_add() - draw the percentiles, for each size and each way to wait */
int cli_bench_percentiles_add(FILE *page, const char *directory,
			      const char *program,
			      const struct petal_table *table);

/** cli_bench_hgrm_add() - write a .hgrm for each row with percentiles, and link to all data */
int cli_bench_hgrm_add(FILE *page, const char *directory, const char *program,
		       const struct petal_table *table);

#endif
