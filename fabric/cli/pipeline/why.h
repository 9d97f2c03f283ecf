/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_WHY_H
#define PETAL_FABRIC_CLI_PIPELINE_WHY_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/cli/pipeline/plan.h"

/**
 * DOC: why - what a pipeline waits for, while its ring cannot be opened
 *
 * Each command that looks for a ring says after CLI_WHY_NS what is missing: a petald that
 * answers, nodes, a leader of the registry, the ring, or its primary.
 */

#define CLI_WHY_BYTES 512u
#define CLI_WHY_NS PETAL_S(2) /* a wait that is longer is told */

/**
 * cli_why() - ask the nodes of this host what is missing
 * @refusal: the words of the client or the node for the failure, or "". If the nodes are on other
 *	hosts, these words are the whole answer
 * @ret_text: the rest of a sentence that begins with "waits: "
 *
 * May take as long as a petald takes to answer.
 */
void cli_why(const struct cli_plan *plan, const char *refusal,
	     char ret_text[CLI_WHY_BYTES]);

/**
 * cli_why_stalls() - ask the nodes of this host why a producer cannot go on
 * @wants_room: the ring refuses new messages. Otherwise they do not reach @level
 * @ret_text: as of cli_why(); "" if the ring is simply full, or the nodes are on other hosts
 */
void cli_why_stalls(const struct cli_plan *plan, bool wants_room,
		    enum petal_level level, char ret_text[CLI_WHY_BYTES]);

/** cli_why_is_ready() - whether there are nodes, and a registry, for a new ring */
bool cli_why_is_ready(struct petal_node *node);

#endif
