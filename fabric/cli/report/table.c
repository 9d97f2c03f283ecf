/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/report/table.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* The name and the case share these columns. */
#define NAME_COLUMNS 19
#define WHO_COLUMNS 32
#define FIGURES " %-5s %5s %6s %6s %6s %6s %6s %6s %7s"

struct petal_figure petal_figure(enum petal_unit unit, double value,
				 const char *gap)
{
	static const char *const names[][4] = {
		[PETAL_UNIT_NS] = { "ns", "us", "ms", "s" },
		[PETAL_UNIT_NJ] = { "nJ", "uJ", "mJ", "J" },
		[PETAL_UNIT_COUNT] = { "", "k", "M", "G" },
	};
	struct petal_figure figure = { "-" };
	unsigned step = 0;

	if (!(value > 0 && value < 1e14))
		return figure;
	for (; value >= 999.5 && step < 3; step++)
		value /= 1000;
	snprintf(figure.text, sizeof(figure.text), "%.*f%s%s",
		 (value < 9.995) + (value < 99.95), value,
		 *names[unit][step] ? gap : "", names[unit][step]);
	return figure;
}

static struct petal_figure bytes_figure(uint64_t bytes)
{
	static const char *const names[] = { "", "Ki", "Mi", "Gi" };
	struct petal_figure figure;
	unsigned step = 0;

	for (; bytes > 0 && bytes % 1024 == 0 && step < 3; step++)
		bytes /= 1024;
	if (bytes >= (step ? 1000 : 100000))
		return petal_figure(PETAL_UNIT_COUNT,
				    (double)(bytes << (10 * step)), "");
	snprintf(figure.text, sizeof(figure.text), "%" PRIu64 "%s", bytes,
		 names[step]);
	return figure;
}

void petal_table_label(const struct petal_row *row,
		       char label[PETAL_TABLE_LABEL_BYTES])
{
	bool leveled = strcmp(row->level, "none") != 0;
	char parties[24] = "", window[16] = "", all[PETAL_TABLE_LABEL_BYTES];

	if (row->producers != 1 || row->consumers != 1)
		snprintf(parties, sizeof(parties), " %u:%u", row->producers,
			 row->consumers);
	if (row->window > 1)
		snprintf(window, sizeof(window), " x%u", row->window);
	snprintf(all, sizeof(all), "%.40s%s%.12s%s%s", row->question,
		 leveled ? " " : "", leveled ? row->level : "", parties,
		 window);
	snprintf(label, PETAL_TABLE_LABEL_BYTES, "%s", all + (*all == ' '));
}

void petal_table_wrap(FILE *out, const char *lead, const char *text)
{
	int indent = (int)strlen(lead);
	size_t room = (size_t)(PETAL_TABLE_COLUMNS - indent);

	for (; *text; lead = "") {
		size_t length = strlen(text);

		if (length > room) {
			const char *space = memrchr(text, ' ', room + 1);

			length = space ? (size_t)(space - text) : room;
		}
		fprintf(out, "%*s%.*s\n", indent, lead, (int)length, text);
		text += length;
		text += strspn(text, " ");
	}
}

static bool has_note(const struct petal_row *row)
{
	return *row->note || *row->version;
}

/* The first row with the same note as row @at. */
static size_t note_owner(const struct petal_table *table, size_t at)
{
	const struct petal_row *row = &table->rows[at];
	size_t i = 0;

	while (strcmp(table->rows[i].note, row->note) != 0 ||
	       strcmp(table->rows[i].version, row->version) != 0)
		i++;
	return i;
}

static unsigned note_number(const struct petal_table *table, size_t at)
{
	size_t owner = note_owner(table, at);
	unsigned number = 0;

	for (size_t i = 0; i <= owner; i++)
		number += has_note(&table->rows[i]) &&
			  note_owner(table, i) == i;
	return number;
}

/* With two hosts, the CPU time of the second one takes the column of the maximum. */
static void print_heading(FILE *out, bool two_hosts)
{
	fputc('\n', out);
	if (two_hosts)
		fprintf(out, "%*s\n", WHO_COLUMNS + 55, "CPU time/msg");
	fprintf(out, " %-*s %-*s" FIGURES " note\n", NAME_COLUMNS, "name",
		WHO_COLUMNS - NAME_COLUMNS - 1, "case", "wait", "bytes", "p50",
		"p99", "p99.9", two_hosts ? "msgs/s" : "max",
		two_hosts ? "here" : "msgs/s", two_hosts ? "there" : "CPU",
		"x floor");
}

static struct petal_figure time_figure(const struct petal_row *row, double ns)
{
	return petal_figure(PETAL_UNIT_NS, row->n > 0 ? ns : 0, "");
}

static void print_figures(FILE *out, const struct petal_row *row,
			  bool two_hosts)
{
	double far_ns = row->far_cpu_ns_per_msg;
	struct petal_figure last[] = {
		time_figure(row, (double)row->max_ns),
		petal_figure(PETAL_UNIT_COUNT, row->n ? row->msgs_per_s : 0,
			     ""),
		time_figure(row, row->cpu_ns_per_msg - far_ns),
		time_figure(row, far_ns),
	};

	fprintf(out, FIGURES, row->wait, bytes_figure(row->bytes).text,
		time_figure(row, (double)row->p50_ns).text,
		time_figure(row, (double)row->p99_ns).text,
		time_figure(row, (double)row->p999_ns).text,
		last[two_hosts].text, last[two_hosts + 1].text,
		last[two_hosts + 2].text,
		petal_figure(PETAL_UNIT_COUNT, row->n ? row->floor_ratio : 0,
			     "")
			.text);
}

static void print_last(const struct petal_table *table, FILE *out)
{
	const struct petal_row *row = &table->rows[table->count - 1];
	char label[PETAL_TABLE_LABEL_BYTES], who[PETAL_TABLE_COLUMNS];
	int width = NAME_COLUMNS;

	if (table->count == 1)
		print_heading(out, row->two_hosts);
	/* Between two hosts, each comparison begins with its floors. */
	else if (row->two_hosts && row->floor &&
		 !petal_table_alike(row, row - 1))
		fputc('\n', out);
	petal_table_label(row, label);
	/* A long case takes the room that its name leaves. */
	while (width > 0 && (size_t)width + 1 + strlen(label) > WHO_COLUMNS)
		width--;
	snprintf(who, sizeof(who), "%-*.37s %.60s", width, row->impl, label);
	if (strlen(who) > WHO_COLUMNS)
		fprintf(out, " %s\n %*s", who, WHO_COLUMNS, "");
	else
		fprintf(out, " %-*s", WHO_COLUMNS, who);
	print_figures(out, row, table->rows->two_hosts);
	if (has_note(row))
		fprintf(out, " %3u", note_number(table, table->count - 1));
	fputc('\n', out);
}

/* All strings of a copy lie in one block, which begins with the field bench. */
static int copy_strings(struct petal_row *row)
{
	const char **strings[] = { &row->bench, &row->question, &row->impl,
				   &row->wait,  &row->level,    &row->version,
				   &row->note };
	size_t count = sizeof(strings) / sizeof(*strings), size = count;
	char *at;

	for (size_t i = 0; i < count; i++)
		size += strlen(*strings[i]);
	at = malloc(size);
	if (!at)
		return -ENOMEM;
	for (size_t i = 0; i < count; i++) {
		const char *text = *strings[i];

		*strings[i] = at;
		at = stpcpy(at, text) + 1;
	}
	return 0;
}

int petal_table_add(struct petal_table *table, FILE *out,
		    const struct petal_row *row)
{
	struct petal_row *rows =
		reallocarray(table->rows, table->count + 1, sizeof(*rows));

	if (!rows)
		return -ENOMEM;
	table->rows = rows;
	rows[table->count] = *row;
	if (copy_strings(&rows[table->count]) < 0)
		return -ENOMEM;
	table->count++;
	if (out)
		print_last(table, out);
	return 0;
}

bool petal_table_alike(const struct petal_row *one,
		       const struct petal_row *other)
{
	return strcmp(one->question, other->question) == 0 &&
	       strcmp(one->wait, other->wait) == 0 &&
	       strcmp(one->level, other->level) == 0 &&
	       one->bytes == other->bytes && one->window == other->window &&
	       one->producers == other->producers &&
	       one->consumers == other->consumers;
}

bool petal_table_spins_first(const struct petal_row *row)
{
	return strstr(row->note, "it spins for up to");
}

static void print_notes(const struct petal_table *table, FILE *out)
{
	unsigned number = 0;

	for (size_t i = 0; i < table->count; i++) {
		const struct petal_row *row = &table->rows[i];
		char lead[16], text[2048];

		if (!has_note(row) || note_owner(table, i) != i)
			continue;
		if (number == 0)
			fputc('\n', out);
		snprintf(lead, sizeof(lead), "%3u ", ++number);
		snprintf(text, sizeof(text), "%s%s%s", row->version,
			 *row->version && *row->note ? "; " : "", row->note);
		petal_table_wrap(out, lead, text);
	}
}

void petal_table_finish(struct petal_table *table, FILE *out)
{
	char text[PETAL_HEADLINE_BYTES];

	print_notes(table, out);
	for (unsigned i = 0; petal_headline(table, i, text); i++) {
		fputc('\n', out);
		petal_table_wrap(out, "", text);
		petal_headline_draw(table, i, out);
	}
	if (table->busy && table->count > 0)
		fputs("\n" PETAL_HEADLINE_BUSY "\n", out);
	petal_table_fini(table);
}

void petal_table_fini(struct petal_table *table)
{
	for (size_t i = 0; i < table->count; i++)
		free((char *)table->rows[i].bench);
	free(table->rows);
	*table = (struct petal_table){ 0 };
}
