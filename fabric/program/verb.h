/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_VERB_H
#define PETAL_FABRIC_PROGRAM_VERB_H

#include <stdio.h>

/**
 * DOC: verb - commands of two words, such as "petal ring create"
 *
 * The second word is the verb. Options may stand before the verb, so
 * "petal ring --dir DIR list" means "petal ring list --dir DIR".
 */

struct cli_verb {
	const char *name;
	/* Gets the arguments without the verb, and returns the exit code. */
	int (*run)(int argc, char **argv);
};

struct cli_verbs {
	char *command;        /* such as "petal ring"; it becomes argv[0] */
	const char *expected; /* all verbs, such as "create, delete or list" */
	const char *hint;     /* for a user who has named no verb */
	void (*usage)(FILE *to);
	const struct cli_verb *verbs; /* the name of the last one is NULL */
};

/* Runs the verb that the arguments name, and returns the exit code. */
int cli_verb_run(const struct cli_verbs *verbs, int argc, char **argv);

#endif
