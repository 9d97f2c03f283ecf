/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_JAM_H
#define PETAL_FABRIC_CLI_PIPELINE_JAM_H

#include <stdint.h>

#include "fabric/cli/pipeline/link.h"

/**
 * DOC: jam - which queue leaves no room for new messages
 *
 * It is the queue with four fifths of all messages, if nobody has one of these, and none was
 * done since the last look.
 */

struct cli_jam {
	uint64_t ready; /* messages of all queues, at the last look */
	uint64_t done[PETAL_LOG_QUEUES_MAX]; /* at the last look */
};

/** cli_jam_look() - the number of that queue, from 1 on; 0: there is none */
uint32_t cli_jam_look(struct cli_jam *jam, const struct cli_look *look);

#endif
