/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_RING_QUEUE_H
#define PETAL_FABRIC_CLI_RING_QUEUE_H

#include <stdio.h>

/* The verbs of petal ring that empty, remove or limit a queue. Each returns the exit code. */

int cli_queue_purge(int argc, char **argv, void (*usage)(FILE *to));
int cli_queue_remove(int argc, char **argv, void (*usage)(FILE *to));
int cli_queue_unfollow(int argc, char **argv, void (*usage)(FILE *to));
int cli_queue_limit(int argc, char **argv, void (*usage)(FILE *to));
int cli_queue_encryption(int argc, char **argv, void (*usage)(FILE *to));

#endif
