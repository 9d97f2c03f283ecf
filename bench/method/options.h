/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_OPTIONS_H
#define PETAL_BENCH_METHOD_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: options - the command line of a bench program
 *
 * All take --json, --quick, --rounds N and --help; most --bytes N and --only TEXT;
 * those that place a client and a server also --wait spin|sleep, --cpus
 * CLIENT,SERVER and --one-cpu; those whose servers write files --dir DIR.
 */

#define PETAL_OPTIONS_EXTRAS_MAX 8u

/** struct petal_options_extra - an option with a value, which only one program has */
struct petal_options_extra {
	const char *name;
	const char *value;
	const char *help;
};

/**
 * struct petal_options_form - what differs between programs
 * @bytes_max: the largest --bytes; 0: it is not understood
 * @bytes_help: what --bytes means here, for --help
 * @rounds: unless said; 0: 20
 * @quick_rounds: with --quick, unless said; 0: 10
 * @rounds_help: what --rounds means here; NULL: rounds
 * @places: --wait, --cpus and --one-cpu are understood
 * @stores: --dir is understood
 * @cases: --case is understood
 * @cases_help: what --case means here; NULL: the usual text
 * @extras: up to PETAL_OPTIONS_EXTRAS_MAX, and then one without a name; may be NULL
 * @extra_values: gets the value of each extra option that is given, at its index
 */
struct petal_options_form {
	uint64_t bytes_max;
	const char *bytes_help;
	unsigned rounds;
	unsigned quick_rounds;
	const char *rounds_help;
	bool places;
	bool stores;
	bool cases;
	const char *cases_help;
	const struct petal_options_extra *extras;
	const char **extra_values;
};

/**
 * struct petal_options - what was asked for
 * @only: what the name of a contender must hold; NULL: anything
 * @question: the only case to measure; NULL: all
 * @dir: where a temporary directory is made; NULL: TMPDIR, or /tmp
 * @bytes: 0: not said
 * @rounds: 1 to 1000
 * @leg_ns: how long a leg shall be
 * @cpus: of client and server; the first two that this process may use
 * @json: rows as JSON
 * @quick: --quick was given
 * @sleep: rows whose sides sleep are wanted
 * @spin: and those whose sides spin
 * @crowd: the sides may spin even if they share a CPU
 */
struct petal_options {
	const char *only;
	const char *question;
	const char *dir;
	uint64_t bytes;
	unsigned rounds;
	uint64_t leg_ns;
	int cpus[2];
	bool json;
	bool quick;
	bool sleep;
	bool spin;
	bool crowd;
};

/* The most rounds that can be asked for. */
#define PETAL_OPTIONS_ROUNDS_MAX 1000u

/**
 * petal_options_parse() - read the command line
 * @ret_options: written only if there is something to run; @cpus only if the
 *		 program places its sides
 *
 * Prints the usage on stdout if asked, or one sentence on stderr.
 *
 * Return: 0: run; 1: the usage was all; -EINVAL: not understood.
 */
int petal_options_parse(const struct petal_options_form *form, int argc,
			char **argv, struct petal_options *ret_options);

/** petal_options_extras_print() - print the lines of --help for extra options */
void petal_options_extras_print(const struct petal_options_extra *extras);

struct petal_row_sink;

/**
 * petal_options_main() - parse, print the machine, run, and choose the exit code
 * @bench: the question, for stderr
 * @run: prints the rows; 0 or a failure
 *
 * Return: 0 fine, 1 something failed, 2 usage.
 */
int petal_options_main(const char *bench, const struct petal_options_form *form,
		       int argc, char **argv,
		       int (*run)(struct petal_row_sink *sink,
				  const struct petal_options *options));

/** petal_options_want() - ask whether a contender of that name is wanted */
bool petal_options_want(const char *only, const char *impl);

#ifdef __cplusplus
}
#endif

#endif
