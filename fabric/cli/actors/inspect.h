/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_ACTORS_INSPECT_H
#define PETAL_FABRIC_CLI_ACTORS_INSPECT_H

#include "fabric/cli/actors/mailbox.h"

/* The options of petal actors that show and repair actors. */
struct cli_inspect {
	struct cli_mailboxes boxes;
	struct petal_durable *durable; /* for the same ring */
	const char *to;                /* "", KIND or KIND/NAME */
	uint64_t first; /* the name of the message that --message expects; 0: any */
	bool is_json, is_confirmed;
	uint64_t count; /* of the actors so far */
};

/* Each returns 0, or an error with a sentence in boxes.why. */

/* inspect.c */
int cli_inspect_show(struct cli_inspect *inspect);
int cli_inspect_blocked(struct cli_inspect *inspect);

/* repair.c */
int cli_repair_retry(struct cli_inspect *inspect);
int cli_repair_cancel(struct cli_inspect *inspect);
int cli_repair_drop(struct cli_inspect *inspect);
int cli_repair_delete(struct cli_inspect *inspect);

/* Returns the name of the message with an id such as "17.0", or 0. */
uint64_t cli_repair_name(const char *id);

#endif
