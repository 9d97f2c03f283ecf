/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_GRANTS_H
#define PETAL_FABRIC_CLI_LOCAL_GRANTS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

#include "fabric/node.h"

/**
 * DOC: grants - the keys of clients, for petal client and petal up
 *
 * fabric/front/keys.h describes a key. After a failure, a function has said the reason, in a
 * sentence that begins with @command.
 */

#define CLI_GRANTS_MAX 1000u

struct cli_grants {
	const char *command;
	struct petal_node node;
	json_t *status; /* of the node */
	json_t *keys; /* sorted; each has "name" and "version", and no secret */
};

/* Reads the status and all keys, as the leader of the registry has them. */
bool cli_grants_open(const char *command, const char *dir,
		     struct cli_grants *ret_grants);
void cli_grants_close(struct cli_grants *grants);

/* Return: NULL, or an element of grants->keys. */
json_t *cli_grants_find(const struct cli_grants *grants, const char *name);

/**
 * cli_grants_add() - make a key, which replaces the one that cli_grants_find() knows
 * @key: has the rights, and gets "id", "secret" and "created"
 *
 * This call and the next return when the fronts know the change. They name each node that has not
 * confirmed it. A revocation then counts as failed, although the registry has it.
 */
bool cli_grants_add(struct cli_grants *grants, const char *name, json_t *key);
bool cli_grants_revoke(struct cli_grants *grants, const json_t *key);

/* Return: the variables with which programs use @key, as an object of texts. */
json_t *cli_grants_variables(const struct cli_grants *grants,
			     const json_t *key);
/* Prints these variables as commands of a shell. */
void cli_grants_print(const json_t *variables, FILE *to);

#endif
