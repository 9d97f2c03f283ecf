/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_SOURCES_H
#define PETAL_FABRIC_CLI_PIPELINE_SOURCES_H

#include <jansson.h>

/**
 * DOC: sources - the files of a program
 *
 * Besides its own file, a Python program has the modules that it imports from the same directory
 * and the packages below it, directly or not. They are found by the lines that begin with "import"
 * or "from", so a program with a syntax error has them too.
 *
 * Rejected: a walk through the directory. It may have a virtualenv, data, and other programs.
 */

/**
 * cli_sources() - list the paths, beginning with @program
 *
 * The list also has the places of imported modules that do not exist there yet.
 *
 * Return: a JSON array, for json_decref(); NULL without memory.
 */
json_t *cli_sources(const char *program);

#endif
