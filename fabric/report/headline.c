/* SPDX-License-Identifier: Apache-2.0 */
/* The result of a bench program in plain words: see petal_headline(). */
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "fabric/report/table.h"

/* Below this factor, two figures of one run are called equal. */
#define SAME 1.05
/* Below this share of a fixed rate, a contender works at its full speed. */
#define KEEPS_UP 0.9

enum kind { OURS, PEER, FLOOR };
enum measure { TIME, RATE, CPU };

static enum kind kind_of(const struct petal_row *row)
{
	if (row->floor)
		return FLOOR;
	return row->peer ? PEER : OURS;
}

/* With many messages under way at full speed, a latency only tells the length of the queue. */
static enum measure measure_of(const struct petal_row *row)
{
	if (row->msgs_per_s < KEEPS_UP * (double)row->due_per_s)
		return RATE;
	if (row->p50_ns > 0 &&
	    (row->window <= 1 || row->due_per_s > 0 || row->msgs_per_s <= 0))
		return TIME;
	return row->msgs_per_s > 0 ? RATE : CPU;
}

/* Nanoseconds for a message; 0: the row has no such figure. */
static double cost_of(const struct petal_row *row, enum measure measure)
{
	if (row->n == 0)
		return 0;
	if (measure == RATE)
		return row->msgs_per_s > 0 ? 1e9 / row->msgs_per_s : 0;
	return measure == TIME ? (double)row->p50_ns : row->cpu_ns_per_msg;
}

static const struct petal_row *first(const struct petal_table *table,
				     enum kind kind, const char *wait)
{
	for (size_t i = 0; i < table->count; i++) {
		const struct petal_row *row = &table->rows[i];

		if (kind_of(row) == kind && cost_of(row, measure_of(row)) > 0 &&
		    (!wait || strcmp(row->wait, wait) == 0))
			return row;
	}
	return NULL;
}

static const struct petal_row *fastest(const struct petal_table *table,
				       enum kind kind,
				       const struct petal_row *like)
{
	enum measure measure = measure_of(like);
	const struct petal_row *best = NULL;

	for (size_t i = 0; i < table->count; i++) {
		const struct petal_row *row = &table->rows[i];
		double cost = cost_of(row, measure);

		if (kind_of(row) == kind && petal_table_alike(row, like) &&
		    cost > 0 && (!best || cost < cost_of(best, measure)))
			best = row;
	}
	return best;
}

__attribute__((format(printf, 2, 3))) static void say(char *text,
						      const char *format, ...)
{
	size_t used = strlen(text);
	va_list args;

	va_start(args, format);
	vsnprintf(text + used, PETAL_HEADLINE_BYTES - used, format, args);
	va_end(args);
}

static struct petal_figure figure_of(const struct petal_row *row,
				     enum measure measure)
{
	if (measure == RATE)
		return petal_figure(PETAL_UNIT_COUNT, row->msgs_per_s, " ");
	return petal_figure(PETAL_UNIT_NS, cost_of(row, measure), " ");
}

static void say_subject(char *text, const struct petal_row *row)
{
	enum measure measure = measure_of(row);
	char label[PETAL_TABLE_LABEL_BYTES];

	petal_table_label(row, label);
	say(text, "With %s processes",
	    strcmp(row->wait, "spin") == 0 ? "spinning" : "sleeping");
	if (row->bytes > 0)
		say(text, " and %" PRIu64 " B", row->bytes);
	if (*label)
		say(text, " (%s)", label);
	if (measure == RATE)
		say(text, ", %s moves %s messages a second.", row->impl,
		    figure_of(row, measure).text);
	else
		say(text, ", %s takes %s %s.", row->impl,
		    figure_of(row, measure).text,
		    measure == TIME ? "in the median" : "of CPU time");
}

static void say_against(char *text, const struct petal_row *row,
			const struct petal_row *other)
{
	enum measure measure = measure_of(row);
	double gain = cost_of(other, measure) / cost_of(row, measure);
	double factor = gain < 1 ? 1 / gain : gain;

	if (factor < SAME)
		say(text, "about as fast");
	else
		say(text, "%.*f times as %s", factor < 9.95, factor,
		    gain < 1 ? "slow" : "fast");
	say(text, " as %s (%s%s)", other->impl,
	    other->floor ? "the floor, " : "", figure_of(other, measure).text);
}

bool petal_headline(const struct petal_table *table, unsigned index,
		    char text[PETAL_HEADLINE_BYTES])
{
	enum kind kind = first(table, OURS, NULL) ? OURS : PEER;
	const struct petal_row *row = first(table, kind, NULL), *peer, *floor;

	if (row && index == 1)
		row = first(table, kind,
			    strcmp(row->wait, "spin") == 0 ? "sleep" : "spin");
	if (!row || index > 1)
		return false;
	row = fastest(table, kind, row);
	peer = kind == OURS ? fastest(table, PEER, row) : NULL;
	floor = fastest(table, FLOOR, row);
	*text = '\0';
	say_subject(text, row);
	if (!peer && !floor)
		return true;
	say(text, " That is ");
	if (peer)
		say_against(text, row, peer);
	if (peer && floor)
		say(text, ", and ");
	if (floor)
		say_against(text, row, floor);
	say(text, ".");
	return true;
}
