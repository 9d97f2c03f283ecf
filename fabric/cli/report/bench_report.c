/* SPDX-License-Identifier: Apache-2.0 */
/* The page of a report. Each program gets its headline, its plots and its table, in this order. */
#include <errno.h>
#include <stdlib.h>

#include "fabric/cli/report/bench_page.h"

static const char page_head[] =
	"<!doctype html>\n"
	"<html lang=\"en\"><head><meta charset=\"utf-8\">\n"
	"<meta name=\"viewport\" content=\"width=device-width\">\n"
	"<title>Petalith: bench</title>\n"
	"<style>\n"
	"body{font:15px/1.5 system-ui,sans-serif;max-width:1080px;"
	"margin:2em auto;padding:0 1em;color:#222}\n"
	"h2{font-size:15px;font-weight:400;color:#666;margin:2.5em 0 .5em}\n"
	"p.headline{font-size:21px;line-height:1.35;margin:.4em 0}\n"
	"p.busy{background:#fff3cd;padding:.4em .8em}\n"
	"table{border-collapse:collapse;font-size:13px;width:100%;"
	"margin:1em 0;font-variant-numeric:tabular-nums}\n"
	"th,td{padding:.25em .6em;text-align:right;vertical-align:top;"
	"white-space:nowrap;border-bottom:1px solid #e2e2e2}\n"
	"th:first-child,td:first-child,.text,.note{text-align:left}\n"
	".note{white-space:normal;color:#666}\n"
	".floor{background:#f0f0f0}.ours{background:#e2effa}"
	".peer{background:#fdeee0}span{padding:.1em .4em}\n"
	"img{max-width:100%}p.small{color:#666;font-size:13px;margin:.3em 0}\n"
	"</style></head><body>\n";

static const char legend[] =
	"<p class=\"small\"><span class=\"ours\">Petalith</span> "
	"<span class=\"peer\">peers: what you could use instead</span> "
	"<span class=\"floor\">baselines: the least that this machine needs</span> "
	"All rows took turns in one run, so their ratios say more than their "
	"times.</p>\n";

FILE *cli_bench_report_begin(const char *directory)
{
	FILE *page = cli_bench_file(directory, "index", "html");

	if (page)
		fputs(page_head, page);
	return page;
}

static void machine_write(FILE *page, const json_t *line, const char *key)
{
	const json_t *machine = json_object_get(line, key);

	if (!machine)
		return;
	fprintf(page, "<p class=\"small\">The %s: ", key);
	cli_bench_html(page, cli_bench_text(machine, "cpu"));
	fprintf(page, ", %.0f CPUs, Linux ", cli_bench_number(machine, "cpus"));
	cli_bench_html(page, cli_bench_text(machine, "kernel"));
	fputs(", ", page);
	cli_bench_html(page, cli_bench_text(machine, "date"));
	fputs(", commit ", page);
	cli_bench_html(page, cli_bench_text(machine, "commit"));
	fputs(". <strong>", page);
	cli_bench_html(page, cli_bench_text(machine, "verdict"));
	fputs("</strong></p>\n", page);
}

static void headline_write(FILE *page, const struct petal_table *table)
{
	char text[PETAL_HEADLINE_BYTES];

	for (unsigned i = 0; petal_headline(table, i, text); i++) {
		fputs("<p class=\"headline\">", page);
		cli_bench_html(page, text);
		fputs("</p>\n", page);
	}
	if (table->busy)
		fputs("<p class=\"busy\">" PETAL_HEADLINE_BUSY "</p>\n", page);
}

static void cell(FILE *page, bool known, const char *format, double value)
{
	fputs("<td>", page);
	if (known)
		fprintf(page, format, value);
	else
		fputs("-", page);
	fputs("</td>", page);
}

static void figure(FILE *page, enum petal_unit unit, double value)
{
	fprintf(page, "<td>%s</td>", petal_figure(unit, value, " ").text);
}

static void text_cell(FILE *page, const char *text)
{
	fputs("<td class=\"text\">", page);
	cli_bench_html(page, text);
	fputs("</td>", page);
}

/* The columns that only some tables have. */
struct columns {
	bool far, energy;
};

static void row_write(FILE *page, const struct petal_row *row,
		      struct columns columns)
{
	char label[PETAL_TABLE_LABEL_BYTES];

	petal_table_label(row, label);
	fprintf(page, "<tr class=\"%s\">",
		row->floor  ? "floor"
		: row->peer ? "peer"
			    : "ours");
	text_cell(page, row->impl);
	text_cell(page, label);
	text_cell(page, row->wait);
	cell(page, true, "%.0f", (double)row->bytes);
	if (row->n == 0) {
		fprintf(page, "<td class=\"note\" colspan=\"%d\">",
			8 + columns.far + columns.energy);
		cli_bench_html(page, row->note);
		fputs("</td></tr>\n", page);
		return;
	}
	figure(page, PETAL_UNIT_NS, (double)row->p50_ns);
	figure(page, PETAL_UNIT_NS, (double)row->p99_ns);
	figure(page, PETAL_UNIT_NS, (double)row->p999_ns);
	figure(page, PETAL_UNIT_NS, (double)row->max_ns);
	figure(page, PETAL_UNIT_COUNT, row->msgs_per_s);
	figure(page, PETAL_UNIT_NS,
	       row->cpu_ns_per_msg - row->far_cpu_ns_per_msg);
	if (columns.far)
		figure(page, PETAL_UNIT_NS, row->far_cpu_ns_per_msg);
	if (columns.energy)
		figure(page, PETAL_UNIT_NJ, row->energy_nj_per_msg);
	figure(page, PETAL_UNIT_COUNT, row->floor_ratio);
	fputs("<td class=\"note\">", page);
	if (*row->note || *row->version) {
		fputs("<details><summary>note</summary>", page);
		cli_bench_html(page, row->note);
		fputs("<br>", page);
		cli_bench_html(page, row->version);
		fputs("</details>", page);
	}
	fputs("</td></tr>\n", page);
}

static void table_write(FILE *page, const struct petal_table *table)
{
	struct columns columns = { 0 };

	for (size_t i = 0; i < table->count; i++) {
		columns.far |= table->rows[i].two_hosts;
		columns.energy |= table->rows[i].energy_nj_per_msg > 0;
	}
	fprintf(page,
		"<table><tr><th>name</th><th class=\"text\">case</th>"
		"<th class=\"text\">wait</th><th>bytes</th><th>p50</th>"
		"<th>p99</th><th>p99.9</th><th>max</th><th>msgs/s</th>%s%s"
		"<th>x floor</th><th></th></tr>\n",
		columns.far ? "<th>CPU here</th><th>CPU there</th>"
			    : "<th>CPU</th>",
		columns.energy ? "<th>energy</th>" : "");
	for (size_t i = 0; i < table->count; i++)
		row_write(page, &table->rows[i], columns);
	fprintf(page,
		"</table>\n<p class=\"small\">CPU is the processor time for each "
		"message. %s</p>\n",
		columns.energy ? "Energy is that of all CPU packages for each "
				 "message, also for other programs."
		: columns.far  ? "These machines do not tell their energy."
			       : "");
}

/* ---- how they scale ---- */

static void law_write(FILE *page, const json_t *law)
{
	fprintf(page, "<tr class=\"%s\"><td>",
		cli_bench_is(law, "peer") ? "peer" : "ours");
	cli_bench_html(page, cli_bench_text(law, "impl"));
	fputs("</td><td class=\"text\">", page);
	cli_bench_html(page, cli_bench_text(law, "case"));
	fputs("</td>", page);
	cell(page, true, "%.0f", cli_bench_number(law, "window"));
	cell(page, true, "%.4f", cli_bench_number(law, "sigma"));
	cell(page, true, "%.5f", cli_bench_number(law, "kappa"));
	cell(page, true, "%.0f", cli_bench_number(law, "lambda_per_s"));
	cell(page, true, "%.0f", cli_bench_number(law, "error") * 100);
	fputs("</tr>\n", page);
}

static void laws_write(FILE *page, const json_t *rows)
{
	const json_t *row;
	bool headed = false;
	size_t i;

	json_array_foreach (rows, i, row) {
		const json_t *law = json_object_get(row, "usl");

		if (!law)
			continue;
		if (!headed)
			fputs("<table><tr><th>impl</th>"
			      "<th class=\"text\">case</th><th>window</th>"
			      "<th>sigma</th><th>kappa</th>"
			      "<th>lambda msgs/s</th><th>off by %</th></tr>\n",
			      page);
		headed = true;
		law_write(page, law);
	}
	if (headed)
		fputs("</table>\n", page);
}

int cli_bench_report_add(FILE *page, const char *directory,
			 const struct cli_bench_program *program,
			 const json_t *rows)
{
	int drawn = cli_bench_plot(directory, program, rows);
	struct petal_table table = { 0 };
	int err = cli_bench_table(rows, NULL, &table);

	fprintf(page, "<h2><b>petal bench %s</b>: %s</h2>\n", program->name,
		program->question);
	headline_write(page, &table);
	if (err == 0)
		err = cli_bench_percentiles_add(page, directory, program->name,
						&table);
	fputs(legend, page);
	table_write(page, &table);
	laws_write(page, rows);
	cli_bench_targets(page, rows, true);
	if (drawn == 0)
		fprintf(page, "<p><img src=\"%s.svg\" alt=\"%s\"></p>\n",
			program->name, program->question);
	cli_bench_ticks_add(page, directory, program->name, rows);
	machine_write(page, json_array_get(rows, 0), "machine");
	machine_write(page, json_array_get(rows, 1), "listener");
	if (err == 0)
		err = cli_bench_hgrm_add(page, directory, program->name,
					 &table);
	petal_table_fini(&table);
	fflush(page);
	if (err < 0)
		return err;
	return ferror(page) ? -EIO : drawn;
}

int cli_bench_report_end(FILE *page)
{
	fputs("</body></html>\n", page);
	return fclose(page) == 0 ? 0 : -errno;
}
