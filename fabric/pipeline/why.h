/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PIPELINE_WHY_H
#define PETAL_FABRIC_PIPELINE_WHY_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/pipeline/plan.h"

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
 * @refusal: what the node said to whoever tried to open it; or ""
 * @ret_text: the rest of a sentence that begins with "waits: "
 *
 * May take as long as a petald takes to answer.
 */
void cli_why(const struct cli_plan *plan, const char *refusal,
	     char ret_text[CLI_WHY_BYTES]);

/**
 * cli_why_stalls() - ask the nodes of this host why a producer cannot go on
 * @wants_room: the ring refuses new messages. Otherwise they do not reach @level
 * @ret_text: as of cli_why(); "" if the ring is simply full
 */
void cli_why_stalls(const struct cli_plan *plan, bool wants_room,
		    enum petal_level level, char ret_text[CLI_WHY_BYTES]);

/** cli_why_is_ready() - whether there are nodes, and a registry, for a new ring */
bool cli_why_is_ready(struct petal_node *node);

/**
 * cli_why_find() - cli_plan_find(), which tells after a while what it waits for
 * @name: of the command
 */
int cli_why_find(const char *name, struct cli_plan *plan, uint64_t deadline_ns,
		 struct petal_node *ret_node, struct petal_ring *ret_ring);

#endif
