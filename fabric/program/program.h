/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_PROGRAM_H
#define PETAL_FABRIC_PROGRAM_PROGRAM_H

#include <limits.h>
#include <stdbool.h>

/**
 * cli_program_beside() - find a program that was built or installed in petal's own directory
 * @path: where to write it, also if it is missing
 *
 * Return: whether there is one.
 */
bool cli_program_beside(const char *name, char path[PATH_MAX]);

/* The error of a command that needs petald. It takes the path of cli_program_beside(). */
#define CLI_PROGRAM_NO_PETALD                                            \
	"this command needs petald, but '%.300s' is missing: petald is " \
	"built only if C-Raft and libuv are installed"

/**
 * cli_program_find() - where a program is that petal leaves work to
 * @folder: in which it is built
 * @name: of the program
 * @path: where to write it
 *
 * Below petal's own build, or in libexec when petal was installed. An installed
 * copy may have been moved.
 *
 * Return: whether there is one.
 */
bool cli_program_find(const char *folder, const char *name,
		      char path[PATH_MAX]);

/** cli_program_find_library() - the same for a library, which packages do not make executable */
bool cli_program_find_library(const char *folder, const char *name,
			      char path[PATH_MAX]);

/**
 * cli_program_become() - run it in the place of petal
 * @argv: what it gets; ends with NULL
 *
 * Return: only when that fails, which it has said: the exit code.
 */
int cli_program_become(const char *folder, const char *name, char **argv);

#endif
