/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_NUMA_H
#define PETAL_FABRIC_DAEMON_NUMA_H

#include <jansson.h>

/*
 * Binds the memory of all later rings and epochs to the NUMA node of the key numa_node, if the
 * file has that key. The rest of petald's memory stays near its CPU.
 *
 * Return: 0, or a failure that was logged.
 */
int daemon_numa_find(const char *config_path);

/* The number of that NUMA node; NULL: there is none. */
json_t *daemon_numa_json(void);

#endif
