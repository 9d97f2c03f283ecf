/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_OPTION_H
#define PETAL_FABRIC_PROGRAM_OPTION_H

#include <stdbool.h>
#include <stdio.h>

#define CLI_OPTIONS_MAX 32u
#define CLI_TEXTS_MAX 256u

/* The values of an option that may be repeated, in their order. */
struct cli_texts {
	const char *at[CLI_TEXTS_MAX];
	unsigned count;
};

/* A long option of a command. Only one of @flag, @text and @texts is set. */
struct cli_option {
	const char *name;        /* without "--"; NULL ends a list */
	bool *flag;              /* becomes true if the option is given */
	const char **text;       /* gets the value of the option */
	struct cli_texts *texts; /* gets each value of the option */
};

/**
 * cli_option_read() - read the options of a command, and answer --help
 * @options: at most CLI_OPTIONS_MAX. One of them may be a letter with a value, such as "-n 3".
 *
 * Return: -1 to go on with the arguments from argv[optind], or the exit code.
 */
int cli_option_read(int argc, char **argv, const struct cli_option *options,
		    void (*usage)(FILE *to));

#endif
