/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_RING_SWITCH_H
#define PETAL_FABRIC_CLI_RING_SWITCH_H

#include <jansson.h>
#include <stdio.h>

/* A command of the form "petal NAME [--dir DIR] [on|off]", for a setting of the whole cluster. */
struct cli_switch {
	const char *name; /* of the command, and of its request */
	void (*usage)(FILE *to);
	void (*print)(const json_t *answer);
};

/* Return: the exit status. */
int cli_switch_run(const struct cli_switch *command, int argc, char **argv);

#endif
