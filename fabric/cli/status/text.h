/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_TEXT_H
#define PETAL_FABRIC_CLI_STATUS_TEXT_H

#include <stdio.h>

#include "fabric/cli/status/model.h"

/**
 * DOC: text - a status for people
 */

/** cli_status_print_nodes() - the list of nodes, and the lines about the answering node */
void cli_status_print_nodes(const struct cli_status *status);

/** cli_status_print_rings() - each ring with its members and queues */
void cli_status_print_rings(const struct cli_status *status);

/** cli_status_print_unready() - a line for each reason why the node is not ready; false: none */
bool cli_status_print_unready(FILE *to, const struct cli_status *status);

#endif
