/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_RING_SPLIT_H
#define PETAL_FABRIC_CLI_RING_SPLIT_H

#include "fabric/cli/ring/reconfigure.h"

/*
 * Serves "petal ring split", one split at a time, and reports each on stdout.
 * @name: a ring, or one of its shards
 * @count: of the shards that the ring is to have; 0 halves the shard @name
 *
 * Return: the exit code.
 */
int cli_split(struct cli_reshape *reshape, const char *name, unsigned count);

#endif
