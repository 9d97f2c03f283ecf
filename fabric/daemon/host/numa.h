/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_NUMA_H
#define PETAL_FABRIC_DAEMON_HOST_NUMA_H

#include <jansson.h>

#include "fabric/log/log.h"

/*
 * Binds the memory of all later rings and epochs to the NUMA node of the key numa_node, if the
 * file has that key. The rest of petald's memory stays near its CPU.
 *
 * Return: 0, or a failure that was logged.
 */
int daemon_numa_find(const char *config_path);

/*
 * If that NUMA node has no CPUs, as with CXL memory, moves all that precedes a new log's records
 * to the memory of the calling thread's CPU. These are the lines that nodes and programs poll.
 * Call it before the memory is registered or shared. A page that cannot move stays where it is.
 *
 * @head_bytes: of the segment's body, up to the records
 */
void daemon_numa_localize(const struct petal_segment *segment,
			  uint64_t head_bytes);

/* The NUMA nodes on which a log's marks and records lie; NULL without numa_node. */
json_t *daemon_numa_log_json(const struct petal_log *log);

/* The number of that NUMA node; NULL: there is none. */
json_t *daemon_numa_json(void);

#endif
