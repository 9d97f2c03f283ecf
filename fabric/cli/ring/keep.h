/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_RING_KEEP_H
#define PETAL_FABRIC_CLI_RING_KEEP_H

#include <stdio.h>

/* The verbs of petal ring for histories. Each returns the exit code. */

int cli_keep(int argc, char **argv, void (*usage)(FILE *to));
int cli_keep_follow(int argc, char **argv, void (*usage)(FILE *to));

#endif
