/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_ASK_H
#define PETAL_FABRIC_PROGRAM_ASK_H

#include "fabric/node.h"

/**
 * DOC: ask - a command's questions to the node of this host
 */

/**
 * cli_ask_attach() - petal_node_attach(), which says on stderr why it cannot
 */
int cli_ask_attach(const char *dir, struct petal_node *ret_node);

/** cli_ask_say() - the same sentence for @err, and the node's @error, of another attempt */
void cli_ask_say(const char *dir, int err, const char *error);

/**
 * cli_ask_full_status() - petal_node_status(), as soon as the node knows which rings there are
 *
 * A node that has just started needs a moment for that. After 15 s the result is the status as it
 * is, with "complete" false.
 */
int cli_ask_full_status(struct petal_node *node, struct json_t **ret_status);

/**
 * cli_ask_ring() - one ring, as the node knows it
 *
 * Return: an object, to be released by json_decref(); NULL when there is none
 * of that name, or no answer.
 */
struct json_t *cli_ask_ring(struct petal_node *node, const char *name);

/** cli_ask_text() - a text of an object; "" when there is none, or no object */
const char *cli_ask_text(const struct json_t *object, const char *key);

/**
 * cli_ask_open_ring() - the same, once the ring is open, here or at another node
 * @epoch: not in an older one
 *
 * Return: as above; NULL also when that takes longer than @patience_ns.
 */
struct json_t *cli_ask_open_ring(struct petal_node *node, const char *name,
				 int64_t epoch, uint64_t patience_ns);

/* Room for the words below. */
#define CLI_ASK_LOSS_BYTES 160u

/**
 * cli_ask_loss() - what was lost of a ring, the last time that it began without all memory
 * @ring: as cli_ask_ring() returned it
 */
void cli_ask_loss(const struct json_t *ring,
		  char ret_words[CLI_ASK_LOSS_BYTES]);

#endif
