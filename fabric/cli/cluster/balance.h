/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_CLUSTER_BALANCE_H
#define PETAL_FABRIC_CLI_CLUSTER_BALANCE_H

#include <jansson.h>

/* Prints the object "balance" of a status behind @head. */
void cli_balance_print(const json_t *balance, const char *head);

#endif
