/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_QUEUE_READ_H
#define PETAL_FABRIC_CLI_QUEUE_READ_H

#include <stdbool.h>

#include "fabric/client.h"

/**
 * cli_read_position() - read the value of --from: a message's name, a time, an age, or "start"
 * @command: such as "petal read"
 * @text: NULL: the option is not given
 *
 * Return: false after a sentence on standard error.
 */
bool cli_read_position(const char *command, const char *text,
		       struct petal_position *ret_position);

#endif
