/* SPDX-License-Identifier: Apache-2.0 */
/* From the JSON of a bench program back to its rows. */
#include <limits.h>
#include <string.h>

#include "fabric/cli/report/bench_page.h"
#include "fabric/cli/report/topic.h"

const char *cli_bench_text(const json_t *line, const char *key)
{
	const char *text = json_string_value(json_object_get(line, key));

	return text ? text : "";
}

double cli_bench_number(const json_t *line, const char *key)
{
	return json_number_value(json_object_get(line, key));
}

bool cli_bench_is(const json_t *line, const char *key)
{
	return json_is_true(json_object_get(line, key));
}

static uint64_t count_of(const json_t *line, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(line, key));
}

void cli_bench_row(const json_t *line, struct petal_row *ret_row)
{
	const json_t *pair;
	size_t i;

	*ret_row = (struct petal_row){
		.bench = cli_bench_text(line, "bench"),
		.question = cli_bench_text(line, "case"),
		.impl = cli_bench_text(line, "impl"),
		.wait = cli_bench_text(line, "wait"),
		.level = cli_bench_text(line, "level"),
		.version = cli_bench_text(line, "version"),
		.note = cli_bench_text(line, "note"),
		.peer = cli_bench_is(line, "peer"),
		.floor = cli_bench_is(line, "floor"),
		.bytes = count_of(line, "bytes"),
		.producers = (unsigned)count_of(line, "producers"),
		.consumers = (unsigned)count_of(line, "consumers"),
		.window = (unsigned)count_of(line, "window"),
		.n = count_of(line, "n"),
		.p50_ns = count_of(line, "p50_ns"),
		.p99_ns = count_of(line, "p99_ns"),
		.p999_ns = count_of(line, "p999_ns"),
		.max_ns = count_of(line, "max_ns"),
		.msgs_per_s = cli_bench_number(line, "msgs_per_s"),
		.cpu_ns_per_msg = cli_bench_number(line, "cpu_ns_per_msg"),
		.floor_ratio = cli_bench_number(line, "floor_ratio"),
		.floor_ratio_min = cli_bench_number(line, "floor_ratio_min"),
		.floor_ratio_max = cli_bench_number(line, "floor_ratio_max"),
		.due_per_s = count_of(line, "due_per_s"),
		.two_hosts = json_object_get(line, "far_cpu_ns_per_msg") !=
			     NULL,
		.far_cpu_ns_per_msg =
			cli_bench_number(line, "far_cpu_ns_per_msg"),
		.energy_nj_per_msg =
			cli_bench_number(line, "energy_nj_per_msg"),
		.mean_ns = cli_bench_number(line, "mean_ns"),
		.deviation_ns = cli_bench_number(line, "deviation_ns"),
	};
	json_array_foreach (json_object_get(line, "percentiles"), i, pair) {
		if (i == PETAL_ROW_PERCENTILES_MAX)
			break;
		ret_row->percentiles[ret_row->percentile_count++] =
			(struct petal_percentile){
				(uint32_t)json_integer_value(
					json_array_get(pair, 0)),
				(uint64_t)json_integer_value(
					json_array_get(pair, 1)),
			};
	}
}

/* A warning, or a figure that a headline quotes. */
static bool has_needed_note(const struct petal_row *row)
{
	for (const struct petal_topic *topic = petal_topics; topic->bench;
	     topic++)
		if (topic->noted && strcmp(topic->bench, row->bench) == 0 &&
		    strstr(row->note, topic->noted))
			return true;
	return strstr(row->note, "failed") || strstr(row->note, "too slow") ||
	       strstr(row->note, "unlike ");
}

int cli_bench_table(const json_t *rows, FILE *out, struct petal_table *table)
{
	struct petal_row row;
	const json_t *line;
	size_t i;

	json_array_foreach (rows, i, line) {
		int err;

		table->busy |=
			cli_bench_is(json_object_get(line, "machine"),
				     "busy") ||
			cli_bench_is(json_object_get(line, "listener"), "busy");
		if (!json_object_get(line, "impl"))
			continue;
		cli_bench_row(line, &row);
		/* On a terminal, only some notes are worth their lines. */
		if (out && row.n > 0 && !has_needed_note(&row))
			row.note = row.version = "";
		err = petal_table_add(table, out, &row);
		if (err < 0)
			return err;
	}
	return 0;
}

void cli_bench_targets(FILE *out, const json_t *rows, bool as_html)
{
	const json_t *line;
	bool has_any = false;
	size_t i;

	json_array_foreach (rows, i, line) {
		const char *text =
			cli_bench_text(json_object_get(line, "target"), "text");

		if (!*text)
			continue;
		if (!has_any)
			fputs(as_html ? "<pre>" : "\n", out);
		has_any = true;
		if (as_html)
			cli_bench_html(out, text);
		else
			fputs(text, out);
		fputc('\n', out);
	}
	if (has_any && as_html)
		fputs("</pre>\n", out);
}

int cli_bench_print(FILE *out, const json_t *rows)
{
	struct petal_table table = { 0 };
	int err = cli_bench_table(rows, out, &table);

	petal_table_finish(&table, out);
	cli_bench_targets(out, rows, false);
	return err;
}

unsigned cli_bench_colour(const struct petal_row *row, unsigned shade)
{
	static const unsigned ours[] = { 0x0b62c4, 0x12a0c8, 0x1b2f86,
					 0x6a8fe8 };
	static const unsigned peers[] = { 0xe06c00, 0xb8321a, 0xd19a00,
					  0x8c4a12 };
	static const unsigned floors[] = { 0x555555, 0x8c8c8c, 0x222222,
					   0x707070 };

	if (row->floor)
		return floors[shade % 4];
	return (row->peer ? peers : ours)[shade % 4];
}

void cli_bench_html(FILE *page, const char *text)
{
	for (; *text; text++) {
		if (*text == '<')
			fputs("&lt;", page);
		else if (*text == '>')
			fputs("&gt;", page);
		else if (*text == '&')
			fputs("&amp;", page);
		else
			fputc(*text, page);
	}
}

FILE *cli_bench_file(const char *directory, const char *name,
		     const char *ending)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s.%s", directory, name, ending);
	return fopen(path, "we");
}
