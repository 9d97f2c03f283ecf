/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal sim: the prediction for a pipeline (fabric/cli/predict/), as a table, as JSON and as a
 * page.
 */
#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "fabric/cli/predict/forecast.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"

struct column {
	const char *title, *key;
	const char *part; /* of the value, if that is an object */
	double factor;
};

static const struct column queue_columns[] = {
	{ "messages/s", "rate", NULL, 1 },
	{ "mean depth", "depth", NULL, 1 },
	{ "most", "depth_most", NULL, 1 },
	{ "p50 wait ms", "wait_ms", "median", 1 },
	{ "p99 wait ms", "wait_ms", "p99", 1 },
	{ 0 },
};
static const struct column worker_columns[] = {
	{ "messages/s", "rate", NULL, 1 },
	{ "mean count", "count", NULL, 1 },
	{ "most", "count_most", NULL, 1 },
	{ "busy %", "utilisation", NULL, 100 },
	{ 0 },
};
static const struct column host_columns[] = {
	{ "CPUs", "cpu_count", NULL, 1 },
	{ "busy %", "utilisation", NULL, 100 },
	{ 0 },
};

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static void print_number(const char *format, const json_t *row,
			 const struct column *column)
{
	const json_t *value = json_object_get(row, column->key);

	if (column->part != NULL)
		value = json_object_get(value, column->part);
	printf(format, value == NULL
			       ? "-"
			       : CLI_FORECAST_NUMBER(json_number_value(value) *
						     column->factor));
}

static void print_table(const json_t *rows, const char *title,
			const struct column *columns)
{
	size_t i, width = 10;
	const json_t *row;

	if (json_array_size(rows) == 0)
		return;
	json_array_foreach (rows, i, row) {
		if (strlen(text_of(row, "name")) > width)
			width = strlen(text_of(row, "name"));
	}
	printf("%-*s", (int)width, title);
	for (const struct column *c = columns; c->title != NULL; c++)
		printf(" %11s", c->title);
	json_array_foreach (rows, i, row) {
		printf("\n%-*s", (int)width, text_of(row, "name"));
		for (const struct column *c = columns; c->title != NULL; c++)
			print_number(" %11s", row, c);
	}
	puts("\n");
}

static void print(const json_t *forecast)
{
	print_table(json_object_get(forecast, "queues"), "queue",
		    queue_columns);
	print_table(json_object_get(forecast, "workers"), "worker",
		    worker_columns);
	print_table(json_object_get(forecast, "hosts"), "host", host_columns);
	print_number("Latency in %s s", forecast,
		     &(struct column){ "", "seconds", NULL, 1 });
	print_number(": median %s ms", forecast,
		     &(struct column){ "", "latency_ms", "median", 1 });
	print_number(", p99 %s ms.\n", forecast,
		     &(struct column){ "", "latency_ms", "p99", 1 });
	for (const char *c = text_of(forecast, "verdict"); *c != '\0'; c++)
		putchar(c[0] == ' ' && c[-1] == '.' ? '\n' : c[0]);
	putchar('\n');
}

/* Only a page of ours or an empty file may be replaced. The user may also name a link or a pipe. */
static bool is_foreign(const char *path, bool is_named)
{
	struct stat status;
	bool is_page;
	FILE *file;

	if ((is_named ? stat(path, &status) : lstat(path, &status)) < 0)
		return false;
	if (!S_ISREG(status.st_mode))
		return !is_named;
	if (status.st_size == 0)
		return false;
	file = fopen(path, "re");
	if (file == NULL)
		return true;
	is_page = cli_forecast_is_page(file);
	fclose(file);
	return !is_page;
}

static int write_page(const json_t *forecast, const char *path, bool is_named)
{
	FILE *page;
	int err;

	/* The sentence of an error comes after the table. */
	fflush(stdout);
	if (is_foreign(path, is_named)) {
		fprintf(stderr,
			"petal sim: '%s' exists and is not a page of petal sim, "
			"expected another name after --page, or --no-page\n",
			path);
		return -EEXIST;
	}
	page = fopen(path, "we");
	err = page == NULL ? -errno : cli_forecast_page(forecast, page);
	if (page != NULL && (ferror(page) | fclose(page)) != 0)
		err = -errno;
	if (err < 0)
		fprintf(stderr,
			"petal sim: cannot write the page '%s': %s; use --page OUT or --no-page\n",
			path, strerror(-err));
	return err;
}

static void usage(FILE *to)
{
	fputs("Usage: petal sim [--json] [--page OUT | --no-page] [--seed N] FILE\n"
	      "       petal sim figures [OPTION]...\n\n"
	      "Predicts the depths, the latencies, the bottleneck and the highest rate of the\n"
	      "pipeline in FILE, and draws them in the page FILE.html. The file needs 'rate' in\n"
	      "a [queue], and 'wait_ms' or 'cpu_ms' in each [worker]: see petal-pipeline(5).\n"
	      "The status is 1 if the pipeline falls behind or loses 5 % of its messages,\n"
	      "and 2 after an error.\n\n"
	      "  --json       print the prediction as JSON, and write no page by default\n"
	      "  --page OUT   write the page to OUT\n"
	      "  --no-page    write no page\n"
	      "  --seed N     begin the random numbers with N (default: 1)\n\n"
	      "petal sim figures simulates overlay networks, and has a help text of its own.\n",
	      to);
}

static int predict(const char *path, const char *page, bool is_named,
		   uint64_t seed, bool as_json)
{
	static struct cli_model model;
	char error[PETAL_SETTINGS_ERROR_BYTES];
	json_t *forecast;
	int code;

	if (cli_model_load(path, &model, error) < 0) {
		fprintf(stderr, "petal sim: %s\n", error);
		return 2;
	}
	forecast = cli_forecast(&model, seed);
	if (forecast == NULL) {
		fputs("petal sim: the simulation has run out of memory\n",
		      stderr);
		return 2;
	}
	code = !json_is_true(json_object_get(forecast, "keeps_up"));
	if (as_json) {
		json_dumpf(forecast, stdout, CLI_FORECAST_JSON);
		putchar('\n');
	} else {
		print(forecast);
	}
	if (page != NULL && write_page(forecast, page, is_named) < 0)
		code = 2;
	else if (page != NULL && !as_json)
		printf("The page is %s.\n", page);
	json_decref(forecast);
	return code;
}

int cli_sim(int argc, char **argv)
{
	const char *page = NULL, *seed_text = "1";
	char beside[PATH_MAX + 8];
	bool as_json = false, no_page = false;
	const struct cli_option options[] = {
		{ "json", .flag = &as_json },
		{ "page", .text = &page },
		{ "no-page", .flag = &no_page },
		{ "seed", .text = &seed_text },
		{ 0 },
	};
	uint64_t seed;
	int code;

	if (argc > 1 && strcmp(argv[1], "figures") == 0)
		return cli_sim_figures(argc - 1, argv + 1);
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (optind != argc - 1) {
		fputs("petal sim: expected one file of a pipeline, or 'figures'\n",
		      stderr);
		return 2;
	}
	if (petal_settings_parse(seed_text, UINT32_MAX, &seed) < 0) {
		fprintf(stderr,
			"petal sim: --seed is '%s', expected a number from 0 to 4294967295\n",
			seed_text);
		return 2;
	}
	if (no_page && page != NULL) {
		fputs("petal sim: expected either --page or --no-page\n",
		      stderr);
		return 2;
	}
	snprintf(beside, sizeof(beside), "%s.html", argv[optind]);
	return predict(argv[optind],
		       page != NULL || as_json || no_page ? page : beside,
		       page != NULL, seed, as_json);
}
