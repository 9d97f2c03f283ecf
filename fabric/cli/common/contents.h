/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_COMMON_CONTENTS_H
#define PETAL_FABRIC_CLI_COMMON_CONTENTS_H

#include "fabric/cli/common/survey.h"
#include "fabric/replica/core/contents.h"

/**
 * DOC: contents - the data that a ring holds, for commands that report what they replace or drop
 *
 * The counts come from the ring's primary, and are those that `petal rings` shows. They include
 * the backlog on disk. The name of a ring stands for all its shards.
 */

/**
 * cli_contents_count() - count all that the ring had accepted when the call began
 *
 * The call waits for a ring that is starting or failing over, and says so after two seconds.
 *
 * Return: 0, or -ETIMEDOUT if no primary has counted the ring within ten seconds.
 */
int cli_contents_count(struct cli_survey *survey, const char *ring,
		       struct petal_contents *ret_contents);

/**
 * cli_contents_queues() - the same as a list with each queue, for json_decref(); or NULL
 *
 * With shards, each queue also has two numbers about the outboxes, whose messages may be for any
 * queue: "sending" and "oldest_send_ns".
 */
json_t *cli_contents_queues(struct cli_survey *survey, const char *ring);

void cli_contents_add(struct petal_contents *sum, const json_t *queue);

#endif
