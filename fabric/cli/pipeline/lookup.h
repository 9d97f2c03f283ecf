/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_LOOKUP_H
#define PETAL_FABRIC_CLI_PIPELINE_LOOKUP_H

#include <stdbool.h>

#define CLI_LOOKUP_BYTES 256u

/* The words before a pipeline's command. Not every /bin/sh has pipefail. */
#define CLI_SHELL_PATH "/bin/bash"
#define CLI_SHELL                                               \
	CLI_SHELL_PATH, "--norc", "-e", "-o", "pipefail", "-O", \
		"inherit_errexit", "-c"

/**
 * cli_lookup_lacks() - whether the shell finds no program of a command's first word
 * @dir: where the command is to run
 * @ret_word: that word
 *
 * The shell changes some words first, such as $HOME/a or A=1. Nothing is known of these.
 */
bool cli_lookup_lacks(const char *command, const char *dir,
		      char ret_word[CLI_LOOKUP_BYTES]);

#endif
