/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_WELCOME_H
#define PETAL_FABRIC_CLI_LOCAL_WELCOME_H

#include "fabric/cli/local/cluster.h"

/*
 * Writes the variables with which programs use a cluster of petal up to DIR/client.env. The first
 * call adds the client key "up", which has all rights, and only that file gets its secret. A
 * failure gets a sentence, and does no harm to the cluster.
 */
void cli_welcome(const struct cli_cluster *cluster);

#endif
