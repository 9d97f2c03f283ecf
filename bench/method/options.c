/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/options.h"

#include <errno.h>
#include <getopt.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/method/pair.h"
#include "bench/method/row.h"
#include "fabric/program/begin.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A row of the usage, and of what getopt is told. */
struct line {
	const char *name;
	const char *value; /* NULL: it takes none */
	const char *help;  /* NULL: made of the form */
	int letter;
	enum { ALL, PLACES, STORES, CASES } programs; /* that have the option */
};

static const struct line lines[] = {
	{ "json", NULL, "rows as JSON, one object per line", 'j', ALL },
	{ "quick", NULL, "measure for a shorter time, in fewer rounds", 'q',
	  ALL },
	{ "bytes", "N", NULL, 'b', ALL },
	{ "rounds", "N", NULL, 'r', ALL },
	{ "only", "TEXT", "only baselines, and rows with TEXT in their name",
	  'o', ALL },
	{ "case", "NAME", "only the rows of this case, such as w1", 'a',
	  CASES },
	{ "dir", "DIR",
	  "where to put temporary files (default TMPDIR, or "
	  "/tmp)",
	  'd', STORES },
	{ "wait", "spin|sleep", "only rows that spin, or only rows that sleep",
	  'w', PLACES },
	{ "cpus", "CLIENT,SERVER",
	  "CPUs of the two sides (default: the first two allowed)", 'c',
	  PLACES },
	{ "one-cpu", NULL, "measure spinning even if both sides share a CPU",
	  '1', PLACES },
	{ "help", NULL, "print this help", 'h', ALL },
};

#define LINES (sizeof(lines) / sizeof(*lines))
/* The result of getopt for the first extra option. */
#define EXTRA 256

static bool is_known(const struct petal_options_form *form,
		     const struct line *line)
{
	if (line->letter == 'b' && form->bytes_max == 0)
		return false;
	return (line->programs != PLACES || form->places) &&
	       (line->programs != STORES || form->stores) &&
	       (line->programs != CASES || form->cases);
}

static unsigned rounds_of(const struct petal_options_form *form, bool quick)
{
	unsigned rounds = quick ? form->quick_rounds : form->rounds;

	if (rounds != 0)
		return rounds;
	return quick ? 10 : 20;
}

static void print_help(const struct petal_options_form *form,
		       const struct line *line)
{
	if (line->letter == 'a' && form->cases_help)
		puts(form->cases_help);
	else if (line->help)
		puts(line->help);
	else if (line->letter == 'r')
		printf("%s, 1 to 1000 (default %u, or %u with --quick)\n",
		       form->rounds_help ? form->rounds_help : "rounds",
		       rounds_of(form, false), rounds_of(form, true));
	else
		puts(form->bytes_help);
}

void petal_options_extras_print(const struct petal_options_extra *extras)
{
	for (; extras && extras->name; extras++)
		printf("  --%s %-*s  %s\n", extras->name,
		       17 - (int)strlen(extras->name), extras->value,
		       extras->help);
}

static void print_usage(const struct petal_options_form *form)
{
	printf("usage: %s [OPTION...]\n", program_invocation_short_name);
	for (size_t i = 0; i < LINES; i++) {
		const struct line *line = &lines[i];
		char text[40];

		if (!is_known(form, line))
			continue;
		snprintf(text, sizeof(text), "--%s%s%s", line->name,
			 line->value ? " " : "",
			 line->value ? line->value : "");
		printf("  %-20s  ", text);
		print_help(form, line);
	}
	petal_options_extras_print(form->extras);
}

static int complain(const char *what, const char *value)
{
	fprintf(stderr, "%s: %s '%s' (--help explains)\n",
		program_invocation_short_name, what, value);
	return -EINVAL;
}

/* Digits only: strtoull alone would take spaces, signs and leftovers. */
static int parse_count(const char *text, uint64_t max, uint64_t *ret_value)
{
	char *end;
	unsigned long long value;

	if (*text < '0' || *text > '9')
		return -EINVAL;
	errno = 0;
	value = strtoull(text, &end, 10);
	if (errno != 0 || *end != '\0' || value > max)
		return -EINVAL;
	*ret_value = value;
	return 0;
}

static int parse_positive(const char *text, uint64_t max, uint64_t *ret_value)
{
	uint64_t value;
	int err = parse_count(text, max, &value);

	if (err < 0 || value == 0)
		return -EINVAL;
	*ret_value = value;
	return 0;
}

static int parse_cpus(struct petal_options *options, const char *text)
{
	char first[16];
	const char *comma = strchr(text, ',');
	uint64_t client;
	uint64_t server;

	if (!comma || comma - text >= (ptrdiff_t)sizeof(first))
		return -EINVAL;
	memcpy(first, text, (size_t)(comma - text));
	first[comma - text] = '\0';
	if (parse_count(first, 65535, &client) < 0 ||
	    parse_count(comma + 1, 65535, &server) < 0)
		return -EINVAL;
	if (!petal_pair_may_use((int)client) ||
	    !petal_pair_may_use((int)server))
		return -EINVAL;
	options->cpus[0] = (int)client;
	options->cpus[1] = (int)server;
	return 0;
}

static int parse_wait(struct petal_options *options, const char *text)
{
	options->spin = strcmp(text, "spin") == 0;
	options->sleep = strcmp(text, "sleep") == 0;
	return options->spin || options->sleep ? 0 : -EINVAL;
}

static int parse_value(const struct petal_options_form *form,
		       struct petal_options *options, int letter,
		       const char *value)
{
	uint64_t rounds;

	switch (letter) {
	case 'b':
		if (parse_positive(value, form->bytes_max, &options->bytes) < 0)
			return complain("--bytes cannot be", value);
		return 0;
	case 'r':
		if (parse_positive(value, PETAL_OPTIONS_ROUNDS_MAX, &rounds) <
		    0)
			return complain("--rounds cannot be", value);
		options->rounds = (unsigned)rounds;
		return 0;
	case 'w':
		if (parse_wait(options, value) < 0)
			return complain("--wait cannot be", value);
		return 0;
	case 'c':
		if (parse_cpus(options, value) < 0)
			return complain("--cpus cannot be", value);
		return 0;
	case 'a':
		options->question = value;
		return 0;
	case 'd':
		options->dir = value;
		return 0;
	default:
		options->only = value;
		return 0;
	}
}

static int parse_one(const struct petal_options_form *form,
		     struct petal_options *options, int letter)
{
	if (letter >= EXTRA) {
		form->extra_values[letter - EXTRA] = optarg;
		return 0;
	}
	switch (letter) {
	case 'h':
		print_usage(form);
		return 1;
	case 'j':
		options->json = true;
		return 0;
	case 'q':
		options->quick = true;
		return 0;
	case '1':
		options->crowd = true;
		return 0;
	default:
		return parse_value(form, options, letter, optarg);
	}
}

static int parse_all(const struct petal_options_form *form,
		     struct petal_options *options, int argc, char **argv)
{
	struct option known[LINES + PETAL_OPTIONS_EXTRAS_MAX + 1] = { 0 };
	size_t count = 0;
	int letter;

	for (size_t i = 0; i < LINES; i++)
		if (is_known(form, &lines[i]))
			known[count++] = (struct option){
				.name = lines[i].name,
				.has_arg = lines[i].value != NULL,
				.val = lines[i].letter,
			};
	for (int i = 0; form->extras && form->extras[i].name; i++)
		known[count++] = (struct option){ .name = form->extras[i].name,
						  .has_arg = 1,
						  .val = EXTRA + i };
	while ((letter = getopt_long(argc, argv, ":", known, NULL)) != -1) {
		int err;

		if (letter == '?')
			return complain("there is no option", argv[optind - 1]);
		if (letter == ':')
			return complain("a value is missing after",
					argv[optind - 1]);
		err = parse_one(form, options, letter);
		if (err != 0)
			return err;
	}
	if (optind < argc)
		return complain("unexpected argument", argv[optind]);
	return 0;
}

int petal_options_parse(const struct petal_options_form *form, int argc,
			char **argv, struct petal_options *ret_options)
{
	struct petal_options options = { .sleep = true, .spin = true };
	int err;

	petal_begin();
	err = form->places ? petal_pair_cpus(options.cpus) : 0;
	if (err < 0)
		return complain("the CPUs cannot be read:",
				petal_strerror(err));
	err = parse_all(form, &options, argc, argv);
	if (err != 0)
		return err;
	options.leg_ns = options.quick ? PETAL_MS(40) : PETAL_MS(250);
	if (options.rounds == 0)
		options.rounds = rounds_of(form, options.quick);
	*ret_options = options;
	return 0;
}

/* Names that were held against --only, and those among them that it chose. */
static unsigned offered, chosen;

bool petal_options_want(const char *only, const char *impl)
{
	bool is_wanted = !only || strstr(impl, only);

	offered++;
	chosen += is_wanted;
	return is_wanted;
}

int petal_options_main(const char *bench, const struct petal_options_form *form,
		       int argc, char **argv,
		       int (*run)(struct petal_row_sink *sink,
				  const struct petal_options *options))
{
	struct petal_row_sink sink = { .out = stdout };
	struct petal_options options;
	int err = petal_options_parse(form, argc, argv, &options);

	if (err != 0)
		return err > 0 ? 0 : 2;
	sink.json = options.json;
	offered = chosen = 0;
	err = petal_row_machine_print(&sink);
	if (err == 0)
		err = run(&sink, &options);
	if (err < 0)
		fprintf(stderr, "%s: %s\n", bench, petal_strerror(err));
	if (err == 0 && offered > 0 && chosen == 0) {
		complain("--only expects a part of a row's name, and none has",
			 options.only);
		return 2;
	}
	return err < 0;
}
