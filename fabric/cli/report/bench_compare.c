/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/cli/report/bench.h"
#include "fabric/cli/report/bench_change.h"
#include "shm/clock.h"

#define PAIRS 24
/* How often a program calls equal builds different, over all its figures. */
#define CHANCE 0.01
/* Runs that fail are left out, but not more than so many. */
#define FAILURES_MAX 3

enum { OLD, NEW, BUILDS };
static const char *const build_names[BUILDS] = { "old", "new" };

/* The figures of a row that are compared, and how they are shown. */
static const struct figure {
	const char *key;
	const char *title;
	double unit;
	bool more_is_faster;
} figures[] = {
	{ "p50_ns", "p50, us", 1000, false },
	{ "p99_ns", "p99, us", 1000, false },
	{ "msgs_per_s", "messages/s", 1, true },
	{ "cpu_ns_per_msg", "CPU/message, us", 1000, false },
};
#define FIGURES (sizeof(figures) / sizeof(*figures))

/* Which tell a row from others. */
static const char *const name_keys[] = {
	"bench", "case",      "impl",      "wait",   "level",
	"bytes", "producers", "consumers", "window",
};
#define NAME_KEYS (sizeof(name_keys) / sizeof(*name_keys))

struct build {
	const char *path; /* as it was said */
	char programs[PATH_MAX];
	char *libraries; /* LD_LIBRARY_PATH */
	char *commands;  /* PATH, where programs look for petald */
};

struct row {
	json_t *name; /* an array, by name_keys */
	bool is_there[BUILDS][PAIRS];
	double runs[BUILDS][FIGURES][PAIRS];
};

struct compare {
	struct build builds[BUILDS];
	char *options[CLI_BENCH_OPTIONS_MAX + 1];
	unsigned option_count;
	bool json;
	struct row *rows; /* of one program */
	size_t count;
	bool some_slower;
	bool some_failed;
};

/* ---- builds ---- */

static bool is_directory(const char *path)
{
	struct stat status;

	return stat(path, &status) == 0 && S_ISDIR(status.st_mode);
}

static bool is_build_directory(struct build *build, const char *root)
{
	char petal[PATH_MAX + 16];

	snprintf(petal, sizeof(petal), "%s/fabric/petal", root);
	if (access(petal, X_OK) != 0 ||
	    snprintf(build->programs, PATH_MAX, "%s/bench", root) >= PATH_MAX ||
	    !is_directory(build->programs))
		return false;
	return asprintf(&build->libraries, "%s:%s/fabric", root, root) > 0 &&
	       asprintf(&build->commands, "%s/fabric:%s", root,
			getenv("PATH")) > 0;
}

/* Its libraries lie in lib, or below it in a folder of the architecture. */
static bool is_installed(struct build *build, const char *prefix)
{
	char pattern[PATH_MAX + 64];
	glob_t found;
	bool is;

	snprintf(pattern, sizeof(pattern),
		 "%s/{lib,lib64,lib/*}/libpetalith.so.0", prefix);
	if (snprintf(build->programs, PATH_MAX, "%s/libexec/petalith",
		     prefix) >= PATH_MAX ||
	    !is_directory(build->programs) ||
	    glob(pattern, GLOB_BRACE, NULL, &found) != 0)
		return false;
	*strrchr(found.gl_pathv[0], '/') = '\0';
	is = asprintf(&build->libraries, "%s:%s", found.gl_pathv[0],
		      build->programs) > 0 &&
	     asprintf(&build->commands, "%s/bin:%s", prefix, getenv("PATH")) >
		     0;
	globfree(&found);
	return is;
}

/* A build directory, or the program petal in one or in an installed copy. */
static bool find_build(struct build *build, const char *path)
{
	char root[PATH_MAX];

	build->path = path;
	if (!realpath(path, root) || setenv("PATH", "/usr/bin:/bin", 0) != 0)
		return false;
	if (is_directory(root))
		return is_build_directory(build, root);
	/* Two levels up from the program, which may lie in the root itself. */
	for (unsigned up = 0; up < 2; up++) {
		char *end = strrchr(root, '/');

		if (!end)
			return false;
		*end = '\0';
	}
	return access(path, X_OK) == 0 &&
	       (is_build_directory(build, root) || is_installed(build, root));
}

static bool has_program(const struct build *build, const char *name,
			char path[PATH_MAX])
{
	int length = snprintf(path, PATH_MAX, "%s/%s", build->programs, name);

	return length < PATH_MAX && access(path, X_OK) == 0;
}

/* ---- runs ---- */

/* The first row of that name that this run has not had yet. */
static struct row *find_row(struct compare *compare, json_t *name,
			    unsigned build, unsigned pair)
{
	struct row *rows;

	for (size_t i = 0; i < compare->count; i++)
		if (!compare->rows[i].is_there[build][pair] &&
		    json_equal(compare->rows[i].name, name))
			return &compare->rows[i];
	rows = realloc(compare->rows, (compare->count + 1) * sizeof(*rows));
	if (!rows)
		return NULL;
	compare->rows = rows;
	rows += compare->count++;
	memset(rows, 0, sizeof(*rows));
	rows->name = json_incref(name);
	return rows;
}

/* Floors and peers are left out: neither build has a part in them. */
static int keep_row(struct compare *compare, const json_t *line, unsigned build,
		    unsigned pair)
{
	json_t *name;
	struct row *row;

	if (!json_object_get(line, "bench") ||
	    json_is_true(json_object_get(line, "peer")) ||
	    json_is_true(json_object_get(line, "floor")))
		return 0;
	name = json_array();
	for (unsigned i = 0; i < NAME_KEYS; i++)
		json_array_append(name, json_object_get(line, name_keys[i]));
	row = name ? find_row(compare, name, build, pair) : NULL;
	json_decref(name);
	if (!row)
		return -ENOMEM;
	row->is_there[build][pair] = true;
	for (unsigned i = 0; i < FIGURES; i++)
		if (json_integer_value(json_object_get(line, "n")) > 0)
			row->runs[build][i][pair] = json_number_value(
				json_object_get(line, figures[i].key));
	return 0;
}

static int run(struct compare *compare, const char *program, unsigned build,
	       unsigned pair)
{
	const struct build *which = &compare->builds[build];
	const struct cli_bench_run how = { .options = compare->options };
	json_t *lines = json_array(), *line;
	char path[PATH_MAX];
	size_t i;
	int err;

	if (!lines || setenv("LD_LIBRARY_PATH", which->libraries, 1) != 0 ||
	    setenv("PATH", which->commands, 1) != 0)
		return -ENOMEM;
	has_program(which, program, path);
	err = cli_bench_run(path, &how, lines);
	json_array_foreach (lines, i, line)
		if (err == 0)
			err = keep_row(compare, line, build, pair);
	json_decref(lines);
	if (err < 0)
		fprintf(stderr, "petal: bench %s of '%s': %s\n", program,
			which->path,
			err == -ECHILD ? "a run failed"
				       : strerrordesc_np(-err));
	return err;
}

/* Every other pair begins with the new build: bench_change.h. */
static int run_pairs(struct compare *compare, const char *program)
{
	uint64_t begun_ns = petal_clock_now_ns();
	unsigned failures = 0;

	fprintf(stderr, "petal: bench %s: runs each build %u times, in turn\n",
		program, PAIRS);
	for (unsigned turn = 0; turn < 2 * PAIRS; turn++) {
		unsigned pair = turn / 2, build = (turn + pair) % 2;
		double took_s;
		int err = run(compare, program, build, pair);

		if (err < 0 && ++failures > FAILURES_MAX)
			return err;
		if (turn != 1)
			continue;
		if (compare->count == 0 && failures == 0)
			break;
		took_s = (petal_clock_now_ns() - begun_ns) / 1e9;
		fprintf(stderr,
			"petal: bench %s: the first run of both took %.0f s, "
			"so all runs need %.0f s\n",
			program, took_s, took_s * PAIRS);
	}
	return 0;
}

/* ---- verdicts ---- */

static const char *verdict_name(enum cli_bench_verdict verdict)
{
	static const char *const names[] = {
		[CLI_BENCH_SAME] = "same",
		[CLI_BENCH_SLOWER] = "slower",
		[CLI_BENCH_FASTER] = "faster",
		[CLI_BENCH_UNKNOWN] = "not comparable",
	};

	return names[verdict];
}

/* A limit that no run kept has a row, but no figure. */
static bool has_any(const struct row *row, unsigned build, unsigned figure)
{
	for (unsigned i = 0; i < PAIRS; i++)
		if (row->runs[build][figure][i] > 0)
			return true;
	return false;
}

static bool is_empty(const struct row *row)
{
	for (unsigned f = 0; f < FIGURES; f++)
		if (has_any(row, OLD, f) || has_any(row, NEW, f))
			return false;
	return true;
}

static unsigned count_figures(const struct compare *compare)
{
	unsigned count = 0;

	for (size_t i = 0; i < compare->count; i++)
		for (unsigned f = 0; f < FIGURES; f++)
			count += has_any(&compare->rows[i], OLD, f) &&
				 has_any(&compare->rows[i], NEW, f);
	return count;
}

static void print_json(const struct row *row, const struct figure *figure,
		       const struct cli_bench_change *change)
{
	json_t *line = json_object();

	for (unsigned i = 0; i < NAME_KEYS; i++)
		json_object_set(line, name_keys[i],
				json_array_get(row->name, i));
	json_object_set_new(line, "figure", json_string(figure->key));
	json_object_set_new(line, "old", json_real(change->old_median));
	json_object_set_new(line, "new", json_real(change->new_median));
	json_object_set_new(line, "ratio", json_real(change->ratio));
	json_object_set_new(line, "ratio_low", json_real(change->ratio_low));
	json_object_set_new(line, "ratio_high", json_real(change->ratio_high));
	json_object_set_new(line, "spread", json_real(change->spread));
	json_object_set_new(line, "pairs", json_integer(change->pairs));
	json_object_set_new(line, "verdict",
			    json_string(verdict_name(change->verdict)));
	json_dumpf(line, stdout, JSON_COMPACT | JSON_REAL_PRECISION(6));
	putchar('\n');
	json_decref(line);
}

/* Such as "queue w64 petal-ring sleep disk, 256 B, 1 to 1, window 64". */
static void print_name(const struct row *row)
{
	const char *before = "";
	uint64_t numbers[4];

	for (unsigned i = 0; i < 5; i++) {
		const char *word =
			json_string_value(json_array_get(row->name, i));

		if (word && *word) {
			printf("%s%s", before, word);
			before = " ";
		}
	}
	for (unsigned i = 0; i < 4; i++)
		numbers[i] = (uint64_t)json_integer_value(
			json_array_get(row->name, 5 + i));
	printf(", %" PRIu64 " B, %" PRIu64 " to %" PRIu64 ", window %" PRIu64
	       "\n",
	       numbers[0], numbers[1], numbers[2], numbers[3]);
}

static void print_text(const struct figure *figure,
		       const struct cli_bench_change *change)
{
	printf("  %-16s", figure->title);
	if (change->pairs == 0)
		printf("%52s", "");
	else
		printf("%12.1f %12.1f  x %-5.2f (%.2f to %.2f)",
		       change->old_median / figure->unit,
		       change->new_median / figure->unit, change->ratio,
		       change->ratio_low, change->ratio_high);
	printf("  %s\n", verdict_name(change->verdict));
}

static void judge(struct compare *compare)
{
	double chance = CHANCE / (count_figures(compare) + 1);

	for (size_t i = 0; i < compare->count; i++) {
		const struct row *row = &compare->rows[i];

		if (!compare->json && !is_empty(row))
			print_name(row);
		for (unsigned f = 0; f < FIGURES; f++) {
			struct cli_bench_change change;

			if (!has_any(row, OLD, f) && !has_any(row, NEW, f))
				continue;
			change = cli_bench_change_judge(
				row->runs[OLD][f], row->runs[NEW][f], PAIRS,
				figures[f].more_is_faster, chance);
			if (compare->json)
				print_json(row, &figures[f], &change);
			else
				print_text(&figures[f], &change);
			compare->some_slower |= change.verdict ==
						CLI_BENCH_SLOWER;
		}
	}
	fflush(stdout);
}

static void compare_program(struct compare *compare, const char *program,
			    bool is_named)
{
	char path[PATH_MAX];

	for (unsigned i = 0; i < BUILDS; i++) {
		if (has_program(&compare->builds[i], program, path))
			continue;
		if (is_named || i == NEW)
			fprintf(stderr,
				"petal: bench %s is not comparable: the %s "
				"build does not have it\n",
				program, build_names[i]);
		return;
	}
	if (run_pairs(compare, program) < 0)
		compare->some_failed = true;
	else if (compare->count == 0)
		fprintf(stderr,
			"petal: bench %s has no rows of Petalith to compare\n",
			program);
	else
		judge(compare);
	for (size_t i = 0; i < compare->count; i++)
		json_decref(compare->rows[i].name);
	free(compare->rows);
	compare->rows = NULL;
	compare->count = 0;
}

/* ---- the command line ---- */

static int complain(const char *what, const char *value, const char *expected)
{
	fprintf(stderr, "petal: bench --compare: %s '%s', expected %s\n", what,
		value, expected);
	return 2;
}

static int parse_options(struct compare *compare, int argc, char **argv)
{
	/* Many short runs say more than a few long ones. */
	static char *const first[] = { (char *)"--quick", (char *)"--rounds",
				       (char *)"5" };

	for (unsigned i = 0; i < sizeof(first) / sizeof(*first); i++)
		compare->options[compare->option_count++] = first[i];
	for (int i = 0; i < argc; i++) {
		if (compare->option_count == CLI_BENCH_OPTIONS_MAX)
			return complain("too many options, beginning with",
					argv[i], "13 at most");
		compare->options[compare->option_count++] = argv[i];
	}
	return 0;
}

int cli_bench_compare(int argc, char **argv,
		      const struct cli_bench_program *programs, size_t count)
{
	static struct compare compare;
	int at = 1, names, end, code;

	if (at < argc && strcmp(argv[at], "--json") == 0) {
		compare.json = true;
		at++;
	}
	for (end = at; end < argc && strcmp(argv[end], "--") != 0;)
		end++;
	names = at + BUILDS;
	if (end < names) {
		fputs("petal: bench --compare needs two builds, OLD and NEW\n",
		      stderr);
		return 2;
	}
	for (unsigned i = 0; i < BUILDS; i++)
		if (!find_build(&compare.builds[i], argv[at + i]))
			return complain(
				i == OLD ? "OLD is" : "NEW is", argv[at + i],
				"a build directory or an installed petal, with "
				"bench programs");
	for (int i = names; i < end; i++)
		if (!cli_bench_named(argv[i]))
			return complain("NAME is", argv[i],
					"one that petal bench lists");
	code = end < argc
		       ? parse_options(&compare, argc - end - 1, argv + end + 1)
		       : parse_options(&compare, 0, NULL);
	if (code != 0)
		return code;
	for (int i = names; i < end; i++)
		compare_program(&compare, argv[i], true);
	for (size_t i = 0; names == end && i < count; i++)
		compare_program(&compare, programs[i].name, false);
	return compare.some_slower || compare.some_failed;
}
