/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_EXEC_FIT_H
#define PETAL_FABRIC_CLI_EXEC_FIT_H

#include <limits.h>
#include <stdbool.h>

/**
 * DOC: fit - whether a program can use the preloaded library, judged by its file
 *
 * A script is judged by its interpreter. A file that cannot be read or understood counts as fit,
 * because the kernel and the loader have the last word.
 */

struct cli_fit {
	const char *
		obstacle; /* such as "is written in Go"; NULL: the program fits */
	bool is_foreign;     /* its loader would fail on the library */
	char path[PATH_MAX]; /* of the file that was judged */
};

/** cli_fit_judge() - judge the program that execvp() would run for @command */
void cli_fit_judge(const char *command, struct cli_fit *ret_fit);

#endif
