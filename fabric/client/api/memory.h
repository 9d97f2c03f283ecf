/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_API_MEMORY_H
#define PETAL_FABRIC_CLIENT_API_MEMORY_H

#include "actors/durable.h"

#define CLIENT_MEMORY_ADDRESS "memory:"

/* As petal_durable_open(), for an address that begins with CLIENT_MEMORY_ADDRESS. */
int client_memory_open(const char *address, struct petal_durable **ret_durable);

#endif
