/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_REPORT_TABLE_H
#define PETAL_FABRIC_CLI_REPORT_TABLE_H

#include <stddef.h>
#include <stdio.h>

#include "fabric/cli/report/row.h"

/**
 * DOC: table - the rows of one bench program, for a person
 *
 * Each row is printed as it comes, with the number of its note. The notes and the headline follow
 * at the end. No line is wider than PETAL_TABLE_COLUMNS.
 */

#define PETAL_TABLE_COLUMNS 100
#define PETAL_TABLE_LABEL_BYTES 96u
#define PETAL_HEADLINE_BYTES 768u
#define PETAL_HEADLINE_BUSY \
	"A machine was too busy to be measured, so do not quote these figures."

/** struct petal_table - all zero: no rows yet */
struct petal_table {
	struct petal_row *rows; /* copies, with their own strings */
	size_t count;
	bool busy; /* set by the caller: a machine was too busy */
};

enum petal_unit { PETAL_UNIT_NS, PETAL_UNIT_NJ, PETAL_UNIT_COUNT };

struct petal_figure {
	char text[24];
};

/**
 * petal_figure() - write three digits and a unit, such as "21.3us"; "-" for 0
 * @gap: what stands between the two
 */
struct petal_figure petal_figure(enum petal_unit unit, double value,
				 const char *gap);

/** petal_table_label() - name a row's case: also its level, parties and window, unless usual */
void petal_table_label(const struct petal_row *row,
		       char label[PETAL_TABLE_LABEL_BYTES]);

/** petal_table_wrap() - print text in lines that fit; @lead begins the first line */
void petal_table_wrap(FILE *out, const char *lead, const char *text);

/**
 * petal_table_add() - keep a row, and print it
 * @out: NULL: only keep it
 *
 * Return: 0 or -ENOMEM.
 */
int petal_table_add(struct petal_table *table, FILE *out,
		    const struct petal_row *row);

/** petal_table_alike() - whether two rows answer the same question, and wait in the same way */
bool petal_table_alike(const struct petal_row *one,
		       const struct petal_row *other);

/** petal_table_spins_first() - whether the note of a sleeping row says that it spins first */
bool petal_table_spins_first(const struct petal_row *row);

/**
 * petal_headline() - say the result in plain words
 * @index: of the paragraph, from 0
 *
 * Each paragraph answers one of the program's topics (topic.h). It compares Petalith's row with the
 * fastest peer and the fastest floor that wait in the same way. Times are medians.
 *
 * Return: false if there is no such text.
 */
bool petal_headline(const struct petal_table *table, unsigned index,
		    char text[PETAL_HEADLINE_BYTES]);

/** petal_headline_draw() - print a bar for each contender of a paragraph, if its topic has bars */
void petal_headline_draw(const struct petal_table *table, unsigned index,
			 FILE *out);

/** petal_table_finish() - print the notes and the headline, and forget the rows */
void petal_table_finish(struct petal_table *table, FILE *out);

/** petal_table_fini() - forget the rows */
void petal_table_fini(struct petal_table *table);

#endif
