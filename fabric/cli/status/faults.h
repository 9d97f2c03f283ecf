/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_FAULTS_H
#define PETAL_FABRIC_CLI_STATUS_FAULTS_H

#include "fabric/cli/status/model.h"

/**
 * DOC: faults - what is wrong in a cluster, as sentences
 *
 * A message that waits for a worker is no fault, unless its kind of durable actors has none.
 * Neither is a node that is down, while its absence is announced.
 *
 * A node is ready if it has its vote and all records of its rings. Faults of other nodes do not
 * count, and neither does a full journal or ring, which all members have at the same time.
 */

/** cli_faults_judge() - the last step of cli_status_parse(): add the faults and the advice */
void cli_faults_judge(struct cli_status *status);

#endif
